"""Requests of S3 for which Swift alone loses data, shows it to others, or answers wrongly. Each check gets a client and an empty bucket."""

import base64
import time
import uuid
import zlib
from contextlib import suppress
from urllib.parse import quote

import pytest
from botocore.exceptions import ClientError

CONTENT = b"the only copy"
GROUPS = "http://acs.amazonaws.com/groups/global"


def run_in_bucket(client, check):
    bucket = {"Bucket": f"promises-{uuid.uuid4().hex[:8]}"}
    client.create_bucket(**bucket)
    check(client, bucket)
    for key, version, _ in sorted(list_versions(client, bucket), key=lambda entry: entry[1] != "null"):
        client.delete_object(**bucket, Key=key, VersionId=version)
    client.delete_bucket(**bucket)


def assert_error(code, call, **arguments):
    with pytest.raises(ClientError, match=rf"\({code}\)"):
        call(**arguments)


def read(client, **target):
    return client.get_object(**target)["Body"].read()


def set_versioning(client, bucket, status="Enabled"):
    client.put_bucket_versioning(**bucket, VersioningConfiguration={"Status": status})


def start_upload(client, target):
    """Upload one part. Return the arguments for further requests, and the list of parts."""
    upload = {**target, "UploadId": client.create_multipart_upload(**target)["UploadId"]}
    tag = client.upload_part(**upload, PartNumber=1, Body=CONTENT)["ETag"]
    return upload, {"Parts": [{"ETag": tag, "PartNumber": 1}]}


def put_in_parts(client, target):
    upload, parts = start_upload(client, target)
    client.complete_multipart_upload(**upload, MultipartUpload=parts)
    return upload


def list_versions(client, bucket, **options):
    entries = []
    for page in client.get_paginator("list_object_versions").paginate(**bucket, **options):
        for entry in page.get("Versions", []) + page.get("DeleteMarkers", []):
            entries.append((entry["Key"], entry["VersionId"], entry["IsLatest"]))
        entries += [(entry["Prefix"], "", False) for entry in page.get("CommonPrefixes", [])]
        assert len(entries) < 50, "the listing does not end"
    return sorted(entries)


def a_finished_upload_stays_as_it_is(client, bucket):
    target = {**bucket, "Key": "a/ü"}
    upload, parts = start_upload(client, target)
    spare = client.upload_part(**upload, PartNumber=2, Body=b"spare")["ETag"]
    assert client.complete_multipart_upload(**upload, MultipartUpload=parts)["Location"].startswith(client.meta.endpoint_url)
    client.complete_multipart_upload(**upload, MultipartUpload=parts)  # as after a lost answer
    assert_error("NoSuchUpload", client.upload_part, **upload, PartNumber=1, Body=b"late")
    other_parts = {"Parts": [{"ETag": spare, "PartNumber": 2}]}
    assert_error("NoSuchUpload", client.complete_multipart_upload, **upload, MultipartUpload=other_parts)
    with suppress(ClientError):
        client.abort_multipart_upload(**upload)
    assert read(client, **target) == CONTENT


def an_upload_is_checked_or_refused(client, bucket):
    target = {**bucket, "Key": "a"}
    checksum = base64.b64encode(zlib.crc32(b"other").to_bytes(4)).decode()
    assert_error("BadDigest", client.put_object, **target, Body=CONTENT, ChecksumCRC32=checksum)
    assert_error("BadDigest", client.put_object, **target, Body=CONTENT, ChecksumCRC64NVME="AAAAAAAAAAA=")
    upload, parts = start_upload(client, target)
    complete = client.complete_multipart_upload
    assert_error("NotImplemented", complete, **upload, MultipartUpload=parts, ChecksumCRC32=checksum)
    assert_error("InvalidRequest", complete, **upload, MultipartUpload=parts, MpuObjectSize=1)
    assert_error("NoSuchKey", client.get_object, **target)
    complete(**upload, MultipartUpload=parts, MpuObjectSize=len(CONTENT))
    assert read(client, **target) == CONTENT


def a_part_is_copied_whole(client, bucket):
    source = {**bucket, "Key": "ü %41"}
    client.put_object(**source, Body=CONTENT)
    upload, _ = start_upload(client, {**bucket, "Key": "a"})
    part = {**upload, "PartNumber": 2, "CopySource": source}
    assert_error("InvalidRange", client.upload_part_copy, **part, CopySourceRange=f"bytes=1-{len(CONTENT)}")
    client.upload_part_copy(**part, CopySourceRange=f"bytes=1-{len(CONTENT) - 1}")
    assert client.list_parts(**upload)["Parts"][1]["Size"] == len(CONTENT) - 1


def a_copy_compares_the_etag_of_an_object_in_parts(client, bucket):
    source = {**bucket, "Key": "a"}
    put_in_parts(client, source)
    tag = client.head_object(**source)["ETag"]
    assert_error("PreconditionFailed", client.copy_object, **bucket, Key="b", CopySource=source, CopySourceIfNoneMatch=tag)
    client.copy_object(**bucket, Key="b", CopySource=source, CopySourceIfMatch=tag)
    client.delete_object(**source)
    assert read(client, **bucket, Key="b") == CONTENT


def an_upload_has_ten_thousand_parts(client, bucket):
    upload, _ = start_upload(client, {**bucket, "Key": "a"})
    client.upload_part(**upload, PartNumber=10_000, Body=CONTENT)
    client.abort_multipart_upload(**upload)


def a_delete_marker_keeps_the_parts(client, bucket):
    target = {**bucket, "Key": "a"}
    put_in_parts(client, target)
    set_versioning(client, bucket)
    marker = client.delete_object(**target)["VersionId"]
    client.delete_object(**target, VersionId=marker)
    assert read(client, **target) == CONTENT


def a_bucket_that_stays_keeps_its_parts(client, bucket):
    target = {**bucket, "Key": "a"}
    set_versioning(client, bucket)
    put_in_parts(client, target)
    version = client.head_object(**target)["VersionId"]
    client.delete_object(**target)
    assert_error("BucketNotEmpty", client.delete_bucket, **bucket)
    assert read(client, **target, VersionId=version) == CONTENT


def the_previous_version_becomes_current(client, bucket):
    target = {**bucket, "Key": "a"}
    client.put_object(**bucket, Key="ab", Body=b"neighbour")
    set_versioning(client, bucket)
    versions = [client.put_object(**target, Body=body)["VersionId"] for body in (b"1", b"2", b"3")]
    marker = client.delete_object(**target)["VersionId"]
    newest = [{"Key": "a", "VersionId": version} for version in (marker, versions[2], versions[1])]
    assert "Errors" not in client.delete_objects(**bucket, Delete={"Objects": newest})
    assert read(client, **target) == b"1"
    client.delete_object(**target, VersionId=versions[0])
    assert list_versions(client, bucket) == [("ab", "null", True)]


def only_the_named_version_is_deleted(client, bucket):
    target = {**bucket, "Key": "a"}
    set_versioning(client, bucket)
    versions = [client.put_object(**target, Body=body)["VersionId"] for body in (b"1", b"2", b"3")]
    assert_error("NotImplemented", client.delete_object, **target, VersionId="null")
    assert read(client, **target) == b"3"
    set_versioning(client, bucket, "Suspended")
    client.put_object(**target, Body=b"4")
    client.delete_object(**target, VersionId=versions[0])
    assert read(client, **target) == b"4"
    client.delete_object(**target, VersionId="null")
    assert read(client, **target) == b"3"
    client.delete_object(**target)
    client.delete_object(**target, VersionId=versions[1])
    assert_error("NoSuchKey", client.get_object, **target)


def pages_list_each_version_once(client, bucket):
    client.put_object(**bucket, Key="b", Body=CONTENT)
    set_versioning(client, bucket)
    for key in ("a+%41&", "c/d", "e", "a+%41&", "c/d", "e"):
        client.put_object(**bucket, Key=key, Body=CONTENT)
        client.delete_object(**bucket, Key="e")
    set_versioning(client, bucket, "Suspended")
    client.put_object(**bucket, Key="a+%41&", Body=CONTENT)
    for options in ({}, {"Delimiter": "/"}):
        for size in (1, 2):
            assert list_versions(client, bucket, MaxKeys=size, **options) == list_versions(client, bucket, **options)


def buckets_are_listed_by_prefix(client, bucket):
    assert [entry["Name"] for entry in client.list_buckets(Prefix=bucket["Bucket"])["Buckets"]] == [bucket["Bucket"]]
    assert client.list_buckets(Prefix=bucket["Bucket"] + "-")["Buckets"] == []


def grants_are_refused(client, bucket):
    policy = client.get_bucket_acl(**bucket)
    owner, grants = policy["Owner"], policy["Grants"]
    for grantee, permission in (
        ({"Type": "Group", "URI": f"{GROUPS}/AuthenticatedUsers"}, "READ"),
        ({"Type": "CanonicalUser", "ID": "another"}, "FULL_CONTROL"),
    ):
        wider = {"Owner": owner, "Grants": [*grants, {"Grantee": grantee, "Permission": permission}]}
        assert_error("NotImplemented", client.put_bucket_acl, **bucket, AccessControlPolicy=wider)
    assert_error("NotImplemented", client.put_bucket_acl, **bucket, ACL="public-read")
    assert_error("NotImplemented", client.create_multipart_upload, **bucket, Key="a", ACL="public-read")
    assert client.get_bucket_acl(**bucket)["Grants"] == grants
    client.put_bucket_acl(**bucket, AccessControlPolicy={"Owner": owner, "Grants": grants})


def conditions_in_the_body_are_refused(client, bucket):
    client.put_object(**bucket, Key="a", Body=CONTENT)
    assert_error("NotImplemented", client.delete_objects, **bucket, Delete={"Objects": [{"Key": "a", "Size": 1}]})
    protection = {"Status": "Enabled", "MFADelete": "Enabled"}
    assert_error("NotImplemented", client.put_bucket_versioning, **bucket, VersioningConfiguration=protection)
    assert_error("NotImplemented", client.put_object, **bucket, Key="a", Body=b"x", Metadata={"deleted": "no"})
    assert read(client, **bucket, Key="a") == CONTENT


def a_private_bucket_has_private_parts(client, bucket, swift):
    """`swift(method, path, headers)` asks Swift's own API as the owner, or with `headers=None` as a stranger. It returns the status."""
    name = bucket["Bucket"]
    public = {"X-Container-Read": ".r:*,.rlistings"}
    swift("POST", name, public)
    put_in_parts(client, {**bucket, "Key": "a"})
    assert_error("BucketAlreadyOwnedByYou", client.create_bucket, **bucket, ACL="private")
    assert swift("GET", f"{name}/a", None) == 200
    client.put_bucket_acl(**bucket, ACL="private")
    assert swift("GET", f"{name}/a", None) == swift("GET", f"{name}+segments", None) == 401
    for container in (name, f"{name}+segments"):
        swift("POST", container, public)
    swift("POST", name, {"X-Remove-Container-Read": "x"})
    assert swift("GET", f"{name}+segments", None) == 401


def old_parts_are_deleted(client, bucket, swift):
    """The parts of an object go with it, even one that its upload did not use. A version keeps its parts."""
    target, source = {**bucket, "Key": "a/ü %41"}, {**bucket, "Key": "source"}
    client.put_object(**source, Body=CONTENT)

    def put_with_spare_part():
        upload, parts = start_upload(client, target)
        client.upload_part(**upload, PartNumber=2, Body=b"spare")
        client.complete_multipart_upload(**upload, MultipartUpload=parts)
        return upload

    def wait_for_deletion(upload):
        folder = quote(f"{bucket['Bucket']}+segments/{upload['Key']}/{upload['UploadId']}")
        for _ in range(300):
            if swift("HEAD", f"{folder}/1", {}) == swift("HEAD", f"{folder}/2", {}) == 404:
                return
            time.sleep(0.1)
        pytest.fail(f"{folder} still has parts")

    for replace in (
        lambda: put_in_parts(client, target),
        lambda: client.put_object(**target, Body=CONTENT),
        lambda: client.copy_object(**target, CopySource=source),
        lambda: client.copy_object(**target, CopySource=target, MetadataDirective="REPLACE"),
    ):
        upload = put_with_spare_part()
        replace()
        wait_for_deletion(upload)
        assert read(client, **target) == CONTENT
    for delete in (
        lambda: client.delete_object(**target),
        lambda: client.delete_objects(**bucket, Delete={"Objects": [{"Key": target["Key"]}]}),
    ):
        upload = put_with_spare_part()
        delete()
        wait_for_deletion(upload)

    put_in_parts(client, target)
    assert_error("BadDigest", client.put_object, **target, Body=b"other", ChecksumCRC32="AAAAAA==")
    set_versioning(client, bucket)
    upload = put_with_spare_part()
    client.delete_object(**target, VersionId=client.head_object(**target)["VersionId"])
    wait_for_deletion(upload)
    set_versioning(client, bucket, "Suspended")
    upload = put_with_spare_part()
    client.put_object(**target, Body=CONTENT)
    wait_for_deletion(upload)
    versions = [version for key, version, _ in list_versions(client, bucket) if key == target["Key"]]
    assert [read(client, **target, VersionId=version) for version in versions] == [CONTENT, CONTENT]


CHECKS = (
    a_finished_upload_stays_as_it_is,
    an_upload_is_checked_or_refused,
    a_part_is_copied_whole,
    a_copy_compares_the_etag_of_an_object_in_parts,
    an_upload_has_ten_thousand_parts,
    a_delete_marker_keeps_the_parts,
    a_bucket_that_stays_keeps_its_parts,
    the_previous_version_becomes_current,
    only_the_named_version_is_deleted,
    pages_list_each_version_once,
    buckets_are_listed_by_prefix,
    grants_are_refused,
    conditions_in_the_body_are_refused,
)
