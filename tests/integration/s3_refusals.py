"""Check with Amazon's library that a deployed cloud refuses the requests of S3 that Swift does not implement."""

from __future__ import annotations

import uuid
from datetime import UTC, datetime, timedelta
from functools import partial
from typing import TYPE_CHECKING, Any

import boto3
import pytest
from botocore.client import Config
from botocore.exceptions import ClientError

from nornir_stack import survey
from nornir_stack.connections.openstack import get_openstack
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD
from nornir_stack.tasks.openstack.swift.s3 import DEFAULT_REGION, find_s3_url, s3_keys
from tests.integration import s3_promises

if TYPE_CHECKING:
    from nornir.core import Nornir

CONTENT = b"the only copy"


def check_s3_refusals(nr: Nornir) -> None:
    """Assert that refused requests change nothing, and that the others work. `swift.deploy_s3` must have run."""
    client = s3_client(nr)
    bucket = {"Bucket": f"refusals-{uuid.uuid4().hex[:8]}"}
    assert_refused(client.create_bucket, **bucket, ObjectLockEnabledForBucket=True)
    client.create_bucket(**bucket)
    for name in ("lifecycle", "encryption", "replication", "ownership_controls", "cors", "policy", "tagging"):
        assert_refused(getattr(client, f"delete_bucket_{name}"), **bucket)
    assert_refused(client.delete_public_access_block, **bucket)
    assert_refused(client.get_bucket_lifecycle_configuration, **bucket)
    _check_object(client, {**bucket, "Key": "a b/ü?retention"})
    _check_usual_work(client, bucket)
    client.delete_bucket(**bucket)


def check_s3_promises(nr: Nornir) -> None:
    """Run each check of s3_promises.py in its own bucket, and then delete the bucket."""
    client = s3_client(nr)
    (name,) = CLOUD.resolve(nr.inventory)
    cloud = get_openstack(nr.inventory.hosts[name], nr.config)

    def swift(method: str, path: str, headers: dict[str, str] | None) -> int:
        options = {"headers": dict(headers or {}), "authenticated": headers is not None, "raise_exc": False}
        return cloud.change(
            lambda c: c.session.request(f"{c.object_store.get_endpoint()}/{path}", method, **options).status_code
        )

    for check in s3_promises.CHECKS:
        s3_promises.run_in_bucket(client, check)
    for check_with_swift in (s3_promises.a_private_bucket_has_private_parts, s3_promises.old_parts_are_deleted):
        s3_promises.run_in_bucket(client, partial(check_with_swift, swift=swift))


def s3_client(nr: Nornir) -> Any:
    """Return a client with the keys and the endpoint of this machine's login to the cloud."""
    (name,) = CLOUD.resolve(nr.inventory)
    keys = survey(nr, s3_keys, CLOUD)[name]
    cloud = get_openstack(nr.inventory.hosts[name], nr.config)
    return boto3.client(
        "s3",
        endpoint_url=cloud.read(find_s3_url),
        verify=cloud.read(lambda connection: connection.session.verify),
        region_name=DEFAULT_REGION,
        aws_access_key_id=keys.access,
        aws_secret_access_key=keys.secret.reveal(),
        config=Config(s3={"addressing_style": "path"}, proxies={}),
    )


def assert_refused(call: Any, **arguments: Any) -> None:
    with pytest.raises(ClientError, match=r"\(NotImplemented\)"):
        call(**arguments)


def _check_object(client: Any, target: dict[str, str]) -> None:
    tomorrow = datetime.now(UTC) + timedelta(days=1)
    client.put_object(**target, Body=CONTENT, Metadata={"my_note": "kept"})
    assert_refused(client.put_object_retention, **target, Retention={"Mode": "GOVERNANCE", "RetainUntilDate": tomorrow})
    assert_refused(client.put_object_legal_hold, **target, LegalHold={"Status": "ON"})
    assert_refused(client.get_object_retention, **target)
    assert_refused(client.put_object, **target, Body=b"x", ObjectLockMode="COMPLIANCE", ObjectLockRetainUntilDate=tomorrow)
    assert_refused(client.put_object, **target, Body=b"x", SSECustomerAlgorithm="AES256", SSECustomerKey="k" * 32)
    assert_refused(client.put_object, **target, Body=b"x", WriteOffsetBytes=len(CONTENT))
    assert_refused(client.delete_object, **target, IfMatch='"another"')
    answer = client.get_object(**target, ResponseContentType="text/plain")
    assert (answer["Body"].read(), answer["Metadata"]) == (CONTENT, {"my_note": "kept"})
    client.delete_object(**target)


def _check_usual_work(client: Any, bucket: dict[str, str]) -> None:
    upload = {**bucket, "Key": "parts"}
    upload["UploadId"] = client.create_multipart_upload(**upload)["UploadId"]
    tag = client.upload_part(**upload, PartNumber=1, Body=CONTENT)["ETag"]
    assert len(client.list_parts(**upload)["Parts"]) == len(client.list_multipart_uploads(**bucket)["Uploads"]) == 1
    client.complete_multipart_upload(**upload, MultipartUpload={"Parts": [{"ETag": tag, "PartNumber": 1}]})
    client.copy_object(**bucket, Key="copy", CopySource={**bucket, "Key": "parts"}, ACL="private")
    assert client.get_object(**bucket, Key="copy")["Body"].read() == CONTENT
    assert client.list_objects_v2(**bucket, Prefix="c", Delimiter="/", MaxKeys=5)["KeyCount"] == 1
    client.put_bucket_acl(**bucket, ACL="private")
    client.get_bucket_location(**bucket)
    client.delete_objects(**bucket, Delete={"Objects": [{"Key": "parts"}, {"Key": "copy"}]})

    client.put_bucket_versioning(**bucket, VersioningConfiguration={"Status": "Enabled"})
    version = client.put_object(**bucket, Key="versioned", Body=CONTENT)["VersionId"]
    assert [entry["VersionId"] for entry in client.list_object_versions(**bucket)["Versions"]] == [version]
    client.delete_object(**bucket, Key="versioned", VersionId=version)
