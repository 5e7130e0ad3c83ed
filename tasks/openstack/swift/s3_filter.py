"""A filter for Swift's proxy. It refuses the requests of S3 that Swift does not implement. Written by nornir_stack.

Swift's s3api ignores the parameters and headers that it does not know. So `PUT /bucket/object?retention` replaces the object by the
XML of the request, `DELETE /bucket?lifecycle` deletes the bucket, and an object with a lock or a customer's key gets no protection.
The lists follow swift/common/middleware/s3api of Swift 2.35.

The proxy imports this file, so it needs only Python's standard library.
"""

from __future__ import annotations

import re
import threading
from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field
from html import escape, unescape
from io import BytesIO
from typing import Any
from urllib.parse import parse_qsl, quote
from xml.etree import ElementTree as ET

Application = Callable[..., Iterable[bytes]]
EXCHANGE = "nornir_stack.s3"  # the key in the environment, which s3api copies into its requests to Swift

# The parameters that choose an operation. A change must have exactly one of these combinations.
_CHANGES: dict[str, list[set[str]]] = {
    "PUT": [set(), {"acl"}, {"versioning"}, {"partNumber", "uploadId"}],
    "POST": [{"delete"}, {"uploads"}, {"uploadId"}],
    "DELETE": [set(), {"versionId"}, {"uploadId"}],
}
_READS = {
    *("acl", "location", "logging", "object-lock", "tagging", "versioning"),
    *("partNumber", "uploadId", "uploads", "versionId", "versions"),
    *("continuation-token", "delimiter", "encoding-type", "fetch-owner", "list-type", "prefix", "start-after"),
    *("key-marker", "marker", "part-number-marker", "upload-id-marker", "version-id-marker"),
    *("max-buckets", "max-keys", "max-parts", "max-uploads"),
    *("response-cache-control", "response-content-disposition", "response-content-encoding"),
    *("response-content-language", "response-content-type", "response-expires"),
}
_SIGNATURE = {
    *("awsaccesskeyid", "content-md5", "content-type", "expires", "signature", "timestamp"),
    *("x-amz-algorithm", "x-amz-credential", "x-amz-expires", "x-amz-signature", "x-amz-signedheaders"),
}
_ALGORITHMS = ("crc32", "crc32c", "crc64nvme", "sha1", "sha256")
_NAME_AN_ALGORITHM = ("x-amz-checksum-algorithm", "x-amz-sdk-checksum-algorithm", "x-amz-trailer")
# Swift implements these options, or they ask for nothing that Swift would have to do. A signed URL has them in its query.
_OPTIONS = (
    *("x-amz-bypass-governance-retention", "x-amz-tagging-directive"),
    *(f"x-amz-checksum-{name}" for name in (*_ALGORITHMS, "mode", "type")),
    *("x-amz-content-sha256", "x-amz-date", "x-amz-decoded-content-length", "x-amz-security-token"),
    *("x-amz-api-version", "x-amz-optional-object-attributes", "x-amz-request-payer", "x-amz-te", "x-amz-user-agent"),
)
# Swift reads these only from headers. It refuses the values that it does not implement.
_HEADERS = (
    *("x-amz-meta-", "x-amz-metadata-directive", "x-amz-mp-object-size"),
    *("x-amz-copy-source", "x-amz-copy-source-range", "x-amz-copy-source-if-match", "x-amz-copy-source-if-none-match"),
    *("x-amz-copy-source-if-modified-since", "x-amz-copy-source-if-unmodified-since"),
    *("x-amz-server-side-encryption", "x-amz-storage-class"),
)
_GRANTS = ("x-amz-acl", "x-amz-grant-")
_DEFAULTS = {
    ("x-amz-bucket-object-lock-enabled", "false"),
    ("x-amz-storage-class", "standard"),
    # Swift ignores the ACL of an object. And a bucket's `public-read` opens all objects, while in S3 it only opens the listing.
    *(("x-amz-acl", name) for name in ("private", "bucket-owner-read", "bucket-owner-full-control")),
}
_HIDES_OBJECT = "x-amz-meta-deleted"  # s3api stores such an object, and then answers NoSuchKey
_CONDITIONS = ("if-match", "if-none-match")  # Swift refuses them itself only for PUT
_CHECKSUM = re.compile("x-amz-checksum-(?!algorithm|mode|type)")
_API_VERSION = re.compile(r"/v\d")
_DOCUMENTS = {("PUT", "acl"), ("PUT", "versioning"), ("POST", "delete")}
_MAX_DOCUMENT = 2_048_000  # bytes, s3api's limit for a list of objects to delete
_ERROR = '<?xml version="1.0" encoding="UTF-8"?>\n<Error><Code>{}</Code><Message>{} Nothing was changed.</Message></Error>'


@dataclass
class Exchange:
    """A request of an S3 client. The filter of s3_repairs.py gets it with each request that s3api makes of it, and can refuse it."""

    method: str
    query: dict[str, str]
    refusal: tuple[str, ...] = ()
    lock: Any = field(default_factory=threading.Lock)

    def refuse(self, message: str, code: str = "NotImplemented", status: str = "501 Not Implemented") -> None:
        """Replace Swift's answer by this error."""
        self.refusal = (status, code, message)


def filter_factory(_global_options: object, **options: str) -> Callable[[Application], Application]:
    """Return the filter for Paste. The option `s3_acl` is that of s3api, which implements grants only with it."""
    has_grants = options.get("s3_acl", "").lower() in {"true", "1", "yes", "on", "t", "y"}

    def wrap(application: Application) -> Application:
        def answer(environment: dict[str, Any], start_response: Callable[..., object]) -> Iterable[bytes]:
            query = dict(parse_qsl(environment.get("QUERY_STRING", ""), keep_blank_values=True))
            is_signed_url = "AWSAccessKeyId" in query or "X-Amz-Credential" in query
            if not (is_signed_url or environment.get("HTTP_AUTHORIZATION", "").startswith("AWS")):
                return _forward_unsigned(application, environment, start_response)
            if environment.get("HTTP_X_FORWARDED_PROTO") == "https":
                environment["wsgi.url_scheme"] = "https"  # for the URL of a finished upload
            exchange = environment[EXCHANGE] = Exchange(environment["REQUEST_METHOD"], query)
            _check(exchange, environment, has_grants=has_grants)
            if exchange.refusal:
                return _send_refusal(exchange, start_response)
            return _forward(application, exchange, environment, start_response)

        return answer

    return wrap


def _check(exchange: Exchange, environment: dict[str, Any], *, has_grants: bool) -> None:
    headers = {}
    for key, value in environment.items():
        if key.startswith("HTTP_"):
            headers[key.removeprefix("HTTP_").lower().replace("_", "-")] = value
    missing = [*_unknown_parameters(exchange, headers), *_unknown_headers(exchange, headers, has_grants=has_grants)]
    if not missing and any((exchange.method, name) in _DOCUMENTS for name in exchange.query):
        try:
            missing = _unknown_elements(_peek_body(environment), has_grants=has_grants)
        except (ET.ParseError, LookupError, ValueError):  # the last two for an unknown encoding
            exchange.refuse("The XML of the request is not valid.", "MalformedXML", "400 Bad Request")
    if missing:
        exchange.refuse(f"This object store does not implement {', '.join(map(ascii, missing))}.")


def _forward(
    application: Application, exchange: Exchange, environment: dict[str, Any], start_response: Callable[..., object]
) -> Iterable[bytes]:
    """Return Swift's answer, unless the request is refused on the way. s3api has made its requests when it starts an answer."""
    lists_versions = exchange.method == "GET" and "versions" in exchange.query and "encoding-type" in exchange.query

    def start(status: str, headers: list[tuple[str, str]], *error: object) -> None:
        if lists_versions:
            headers = [header for header in headers if header[0].lower() != "content-length"]
        if not exchange.refusal:
            start_response(status, headers, *error)

    body = application(environment, start)
    if exchange.refusal:
        read_all(body)
        return _send_refusal(exchange, start_response)
    return [_encode_next_key(read_all(body).decode()).encode()] if lists_versions else body


def _forward_unsigned(
    application: Application, environment: dict[str, Any], start_response: Callable[..., object]
) -> Iterable[bytes]:
    """Return Swift's answer. It takes a public link or an upload form of S3 for a bad URL of the Swift API."""
    if _API_VERSION.search(environment.get("PATH_INFO", "")):
        return application(environment, start_response)
    started: list[Any] = []
    body = read_all(application(environment, lambda *arguments: started.extend(arguments)))
    if started[0].startswith(("400", "412")):
        exchange = Exchange(environment["REQUEST_METHOD"], {})
        exchange.refuse("This object store does not implement S3 without a signature in the header or the URL.")
        return _send_refusal(exchange, start_response)
    start_response(*started[:2])
    return [body]


def read_all(body: Iterable[bytes]) -> bytes:
    """Read the body of an answer, and close it."""
    try:
        return b"".join(body)
    finally:
        if hasattr(body, "close"):
            body.close()


def _send_refusal(exchange: Exchange, start_response: Callable[..., object]) -> list[bytes]:
    status, code, message = exchange.refusal
    body = _ERROR.format(code, escape(message, quote=False)).encode()
    # The server closes a connection with an unread body. Without the header, the client's next request would fail on it.
    start_response(status, [("Content-Type", "application/xml"), ("Content-Length", str(len(body))), ("Connection", "close")])
    return [] if exchange.method == "HEAD" else [body]


def _encode_next_key(listing: str) -> str:
    """Encode the key at which the next page starts. s3api forgets it, but clients decode it, and then skip or repeat versions."""
    marker = re.search("<NextKeyMarker>([^<]*)<", listing)
    if not marker:
        return listing
    encoded = quote(unescape(marker[1]))
    if f">{encoded}</Key>" not in listing and f">{encoded}</Prefix>" not in listing:
        return listing  # this release of Swift has encoded it
    return listing.replace(marker[0], f"<NextKeyMarker>{encoded}<")


def _unknown_parameters(exchange: Exchange, headers: dict[str, str]) -> list[str]:
    operation = set()
    for name, value in exchange.query.items():
        lower = name.lower()
        is_for_logs = lower.startswith("x-") and not lower.startswith("x-amz-")  # S3 ignores these too, such as x-id
        is_also_header = lower.startswith("x-amz-") and lower.replace("_", "-") in headers
        if not (is_for_logs or is_also_header or lower in _SIGNATURE or _is_option(lower, value)):
            operation.add(name)
    if exchange.method not in _CHANGES:
        return sorted(operation - _READS)
    return [] if operation in _CHANGES[exchange.method] else sorted(operation)


def _unknown_headers(exchange: Exchange, headers: dict[str, str], *, has_grants: bool) -> Iterator[str]:
    completes_upload = exchange.method == "POST" and "uploadId" in exchange.query
    for name, value in headers.items():
        is_condition = name in _CONDITIONS and exchange.method in {"POST", "DELETE"}
        is_unchecked = completes_upload and _CHECKSUM.match(name)  # Swift checks each part, but not the whole object
        is_known = _is_listed(name, _HEADERS) or _is_option(name, value) or (has_grants and _is_listed(name, _GRANTS))
        if is_condition or is_unchecked or name == _HIDES_OBJECT or (name.startswith("x-amz-") and not is_known):
            yield name


def _peek_body(environment: dict[str, Any]) -> bytes:
    """Return the body of the request, and leave it for Swift. A longer body than the limit is cut, so it is not valid XML."""
    length = _MAX_DOCUMENT if "HTTP_TRANSFER_ENCODING" in environment else int(environment.get("CONTENT_LENGTH") or 0)
    body: bytes = environment["wsgi.input"].read(min(length, _MAX_DOCUMENT)) if length > 0 else b""
    environment["wsgi.input"] = BytesIO(body)
    return body


def _unknown_elements(body: bytes, *, has_grants: bool) -> list[str]:
    if not body:
        return []
    document = ET.fromstring(body)  # noqa: S314  Expat limits the expansion of entities, and loads no external ones
    unknown = {element.tag.rpartition("}")[2] for element in document.iterfind("{*}Object/*")} - {"Key", "VersionId"}
    if document.findtext("{*}MfaDelete", "").strip() == "Enabled":
        unknown.add("MfaDelete")
    # s3api drops a grant to another user, and takes each group for the whole world.
    for grant in document.iterfind(".//{*}Grant"):
        is_for_owner = grant.findtext("{*}Grantee/{*}ID") == document.findtext("{*}Owner/{*}ID", "")
        if not (has_grants or (is_for_owner and grant.findtext("{*}Permission") == "FULL_CONTROL")):
            unknown.add("Grant")
    return sorted(unknown)


def _is_option(name: str, value: str) -> bool:
    if name in _NAME_AN_ALGORITHM:
        return value.strip().lower().removeprefix("x-amz-checksum-") in _ALGORITHMS
    return _is_listed(name, _OPTIONS) or (name, value.lower()) in _DEFAULTS


def _is_listed(name: str, names: tuple[str, ...]) -> bool:
    """Return whether a name is in the list. An entry that ends in a dash is a prefix."""
    return name in names or name.startswith(tuple(entry for entry in names if entry.endswith("-")))
