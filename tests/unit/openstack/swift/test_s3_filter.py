"""The filter for Swift's proxy passes the requests of S3 that Swift implements, and no others."""

from xml.etree import ElementTree as ET

import pytest

from nornir_stack.tasks.openstack.swift.s3_filter import filter_factory

SIGNED = {"Authorization": "AWS4-HMAC-SHA256 Credential=a", "X-Amz-Date": "1", "X-Amz-Content-Sha256": "2"}
URL_V4 = "X-Amz-Algorithm=a&X-Amz-Credential=b&X-Amz-Date=1&X-Amz-Expires=1&X-Amz-SignedHeaders=host&X-Amz-Signature=c"
URL_V2 = "AWSAccessKeyId=a&Signature=b&Expires=1"


def ask(request, headers, **options):
    """Return the body of a refusal, or None if the request has reached Swift."""
    method, _, query = request.partition(" ")
    environment = {f"HTTP_{name.upper().replace('-', '_')}": value for name, value in headers.items()}
    statuses = []
    proxy = filter_factory({}, **options)(lambda *_: [b"Swift"])
    body = b"".join(
        proxy({**environment, "REQUEST_METHOD": method, "QUERY_STRING": query}, lambda *words: statuses.append(words[0]))
    )
    assert statuses == ([] if body == b"Swift" else ["501 Not Implemented"])
    return body if statuses else None


@pytest.mark.parametrize(
    ("request_line", "headers"),
    [
        ("PUT x-id=PutObject", {"x-amz-meta-a_b": "1", "x-amz-acl": "private", "x-amz-checksum-crc32": "1"}),
        ("PUT partNumber=1&uploadId=2", {"x-amz-copy-source": "a/b"}),
        ("PUT", {"x-amz-bucket-object-lock-enabled": "False"}),
        ("PUT versioning", {}),
        ("POST uploads=", {}),
        ("POST delete", {}),
        ("DELETE versionId=1", {}),
        ("GET list-type=2&prefix=retention&encoding-type=url", {"x-amz-te": "append-md5"}),
        ("HEAD", {"If-Match": "1"}),
    ],
)
def test_what_swift_implements_passes(request_line, headers) -> None:
    assert ask(request_line, {**SIGNED, **headers}) is None


@pytest.mark.parametrize(
    ("request_line", "headers", "named"),
    [
        ("PUT retention", {}, "retention"),
        ("PUT %72etention=", {}, "retention"),
        ("PUT legal-hold&versionId=1", {}, "legal-hold"),
        ("PUT invented-next-year", {}, "invented-next-year"),
        ("PUT versionId=1", {}, "versionId"),
        ("DELETE lifecycle", {}, "lifecycle"),
        ("DELETE versions", {}, "versions"),
        ("GET attributes", {}, "attributes"),
        ("GET <a>%FF", {}, "<a>"),
        ("PUT", {"x-amz-object-lock-mode": "COMPLIANCE"}, "x-amz-object-lock-mode"),
        ("PUT", {"x-amz-bucket-object-lock-enabled": "true"}, "x-amz-bucket-object-lock-enabled"),
        ("PUT", {"x-amz-server-side-encryption-customer-key": "secret"}, "customer-key"),
        ("PUT", {"x-amz-write-offset-bytes": "5"}, "x-amz-write-offset-bytes"),
        ("PUT", {"x-amz-grant-read": "id=1"}, "x-amz-grant-read"),
        ("DELETE", {"If-Match": "1"}, "if-match"),
        ("POST uploadId=1", {"If-None-Match": "*"}, "if-none-match"),
    ],
)
def test_the_rest_is_refused_by_name(request_line, headers, named) -> None:
    error = ET.fromstring(ask(request_line, {**SIGNED, **headers}))  # noqa: S314  our own answer
    assert error.findtext("Code") == "NotImplemented"
    assert named in error.findtext("Message", "")
    assert "secret" not in error.findtext("Message", "")


@pytest.mark.parametrize("signature", [URL_V4, URL_V2])
def test_signed_urls(signature) -> None:
    """Swift reads the source of a copy only from a header, so it would store an empty object."""
    assert ask(f"PUT {signature}", {}) is None
    assert ask(f"PUT retention&{signature}", {})
    assert ask(f"PUT x-amz-copy-source=a/b&{signature}", {})
    assert ask(f"HEAD retention&{signature}", {}) == b""


def test_swift_keeps_its_own_api_and_its_grants() -> None:
    assert ask("PUT multipart-manifest=put", {"X-Auth-Token": "a"}) is None
    assert ask("PUT acl", {**SIGNED, "x-amz-grant-read": "id=1"}, s3_acl="True") is None
