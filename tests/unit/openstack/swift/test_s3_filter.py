"""The filter for Swift's proxy passes the requests of S3 that Swift implements, and no others."""

from io import BytesIO
from xml.etree import ElementTree as ET

import pytest

from nornir_stack.tasks.openstack.swift.s3_filter import EXCHANGE, filter_factory

SIGNED = {"Authorization": "AWS4-HMAC-SHA256 Credential=a", "X-Amz-Date": "1", "X-Amz-Content-Sha256": "2"}
URL_V4 = "X-Amz-Algorithm=a&X-Amz-Credential=b&X-Amz-Date=1&X-Amz-Expires=1&X-Amz-SignedHeaders=host&X-Amz-Signature=c"
URL_V2 = "AWSAccessKeyId=a&Signature=b&Expires=1"


def ask(request, headers, document="", **options):
    """Return the body of a refusal, or None if the request has reached Swift."""
    method, _, query = request.partition(" ")
    environment = {f"HTTP_{name.upper().replace('-', '_')}": value for name, value in headers.items()}
    environment |= {"PATH_INFO": "/v1/a", "CONTENT_LENGTH": str(len(document)), "wsgi.input": BytesIO(document.encode())}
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
        ("PUT", {"x-amz-sdk-checksum-algorithm": "CRC64NVME", "x-amz-trailer": "x-amz-checksum-crc64nvme"}),
        ("PUT x-amz-meta-a=1", {"x-amz-meta-a": "1"}),
        ("POST uploadId=1", {"x-amz-checksum-type": "COMPOSITE", "x-amz-mp-object-size": "1"}),
        ("POST delete", {"x-amz-bypass-governance-retention": "true"}),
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
        ("PUT", {"x-amz-acl": "public-read"}, "x-amz-acl"),
        ("PUT", {"x-amz-meta-deleted": "no"}, "x-amz-meta-deleted"),
        ("PUT x-amz-meta-a=1", {}, "x-amz-meta-a"),
        ("POST uploadId=1", {"x-amz-checksum-crc32": "1"}, "x-amz-checksum-crc32"),
        ("PUT", {"x-amz-checksum-sha512": "1"}, "x-amz-checksum-sha512"),
        ("PUT", {"x-amz-trailer": "x-amz-checksum-sha512"}, "x-amz-trailer"),
        ("POST uploads", {"x-amz-checksum-algorithm": "XXHASH64"}, "x-amz-checksum-algorithm"),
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


def acl(grantee, permission):
    grant = f"<Grant><Grantee>{grantee}</Grantee><Permission>{permission}</Permission></Grant>"
    return f'<Policy xmlns="s3"><Owner><ID>me</ID></Owner><AccessControlList>{grant}</AccessControlList></Policy>'


@pytest.mark.parametrize(
    ("request_line", "document", "is_refused"),
    [
        ("PUT acl", acl("<ID>me</ID>", "FULL_CONTROL"), False),
        ("PUT acl", acl("<ID>you</ID>", "FULL_CONTROL"), True),
        ("PUT acl", acl("<ID>me</ID>", "READ"), True),
        ("PUT acl", acl("<URI>AuthenticatedUsers</URI>", "READ"), True),
        ("PUT versioning", "<V><MfaDelete>Disabled</MfaDelete></V>", False),
        ("PUT versioning", "<V><MfaDelete>Enabled</MfaDelete></V>", True),
        ("POST delete", "<Delete><Object><Key>a</Key><VersionId>1</VersionId></Object></Delete>", False),
        ("POST delete", "<Delete><Object><Key>a</Key><ETag>1</ETag></Object></Delete>", True),
    ],
)
def test_documents(request_line, document, is_refused) -> None:
    assert bool(ask(request_line, SIGNED, document)) == is_refused


def through(status, body, environment, refusal=""):
    """Return the status and the body that the client gets if Swift answers so."""

    def swift(environment, start_response):
        if refusal:
            environment[EXCHANGE].refuse(refusal)
        start_response(status, [])
        return [body or environment["wsgi.input"].read()]

    started = []
    answer = b"".join(filter_factory({})(swift)(environment, lambda *words: started.append(words[0][:3])))
    return *started, answer


def signed(method, query, document=b""):
    request = {"REQUEST_METHOD": method, "QUERY_STRING": query, "HTTP_AUTHORIZATION": "AWS a:b"}
    return {**request, "HTTP_TRANSFER_ENCODING": "chunked", "wsgi.input": BytesIO(document)}


def test_swift_gets_a_valid_document_whole() -> None:
    assert through("200", b"", signed("POST", "delete", b"<Delete/>")) == ("200", b"<Delete/>")
    assert b"MalformedXML" in through("200", b"", signed("POST", "delete", b"9\r\n<Delete/>"))[1]


def test_a_later_refusal_replaces_the_answer() -> None:
    status, body = through("400", b"InvalidRequest", signed("DELETE", ""), refusal="Not so.")
    assert (status, b"Not so." in body) == ("501", True)


@pytest.mark.parametrize("marker", ["a+&amp;", "a%2B%26"])
def test_the_next_key_is_encoded_once(marker) -> None:
    listing = "<NextKeyMarker>{}</NextKeyMarker><Key>a%2B%26</Key>"
    _, body = through("200", listing.format(marker).encode(), signed("GET", "versions&encoding-type=url"))
    assert body.decode() == listing.format("a%2B%26")


@pytest.mark.parametrize(
    ("path", "status", "sent"), [("/bucket", "412", "501"), ("/info", "200", "200"), ("/v1/a", "412", "412")]
)
def test_s3_without_a_signature(path, status, sent) -> None:
    assert through(status, b"Swift", {"REQUEST_METHOD": "POST", "PATH_INFO": path})[0] == sent
