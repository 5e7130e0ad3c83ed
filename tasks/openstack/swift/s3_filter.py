"""A filter for Swift's proxy. It refuses the requests of S3 that Swift does not implement. Written by nornir_stack.

Swift's s3api ignores the parameters and headers that it does not know. So `PUT /bucket/object?retention` replaces the object by the
XML of the request, `DELETE /bucket?lifecycle` deletes the bucket, and an object with a lock or a customer's key gets no protection.
The lists follow swift/common/middleware/s3api of Swift 2.35.

The proxy imports this file, so it needs only Python's standard library.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from html import escape
from typing import Any
from urllib.parse import parse_qsl

Application = Callable[..., Iterable[bytes]]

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
# Swift implements these options, or they ask for nothing that Swift would have to do. A signed URL has them in its query.
_OPTIONS = (
    *("x-amz-acl", "x-amz-meta-", "x-amz-metadata-directive", "x-amz-tagging-directive"),
    *("x-amz-checksum-", "x-amz-sdk-checksum-algorithm", "x-amz-trailer", "x-amz-mp-object-size"),
    *("x-amz-content-sha256", "x-amz-date", "x-amz-decoded-content-length", "x-amz-security-token"),
    *("x-amz-api-version", "x-amz-optional-object-attributes", "x-amz-request-payer", "x-amz-te", "x-amz-user-agent"),
)
# Swift reads these only from headers. It refuses the values that it does not implement.
_HEADERS = {
    *("x-amz-copy-source", "x-amz-copy-source-range", "x-amz-copy-source-if-match", "x-amz-copy-source-if-none-match"),
    *("x-amz-copy-source-if-modified-since", "x-amz-copy-source-if-unmodified-since"),
    *("x-amz-server-side-encryption", "x-amz-storage-class"),
}
_DEFAULTS = {("x-amz-bucket-object-lock-enabled", "false"), ("x-amz-storage-class", "standard")}
_CONDITIONS = ("if-match", "if-none-match")  # Swift refuses them itself only for PUT
_ERROR = (
    '<?xml version="1.0" encoding="UTF-8"?>\n<Error><Code>NotImplemented</Code>'
    "<Message>This object store does not implement {}. Nothing was changed.</Message></Error>"
)


def filter_factory(_global_options: object, **options: str) -> Callable[[Application], Application]:
    """Return the filter for Paste. The option `s3_acl` is that of s3api, which implements grants only with it."""
    has_grants = options.get("s3_acl", "").lower() in {"true", "1", "yes", "on", "t", "y"}

    def wrap(application: Application) -> Application:
        def answer(environment: dict[str, Any], start_response: Callable[..., object]) -> Iterable[bytes]:
            missing = list_unimplemented(environment, has_grants=has_grants)
            if not missing:
                return application(environment, start_response)
            body = _ERROR.format(escape(", ".join(map(ascii, missing)), quote=False)).encode()
            start_response("501 Not Implemented", [("Content-Type", "application/xml"), ("Content-Length", str(len(body)))])
            return [] if environment["REQUEST_METHOD"] == "HEAD" else [body]

        return answer

    return wrap


def list_unimplemented(environment: dict[str, Any], *, has_grants: bool) -> list[str]:
    """List the parameters and headers of a request that Swift would ignore. A request to Swift's own API has none."""
    query = dict(parse_qsl(environment.get("QUERY_STRING", ""), keep_blank_values=True))
    is_signed_url = "AWSAccessKeyId" in query or "X-Amz-Credential" in query
    if not (is_signed_url or environment.get("HTTP_AUTHORIZATION", "").startswith("AWS")):
        return []
    return [*_unknown_parameters(environment["REQUEST_METHOD"], query), *_unknown_headers(environment, has_grants=has_grants)]


def _unknown_parameters(method: str, query: dict[str, str]) -> list[str]:
    operation = set()
    for name, value in query.items():
        lower = name.lower()
        is_for_logs = lower.startswith("x-") and not lower.startswith("x-amz-")  # S3 ignores these too, such as x-id
        if not (is_for_logs or lower in _SIGNATURE or _is_option(lower, value)):
            operation.add(name)
    if method not in _CHANGES:
        return sorted(operation - _READS)
    return [] if operation in _CHANGES[method] else sorted(operation)


def _unknown_headers(environment: dict[str, Any], *, has_grants: bool) -> Iterator[str]:
    for key, value in environment.items():
        if not key.startswith("HTTP_"):
            continue
        name = key.removeprefix("HTTP_").lower().replace("_", "-")
        if name in _CONDITIONS and environment["REQUEST_METHOD"] in {"POST", "DELETE"}:
            yield name
        is_grant = has_grants and name.startswith("x-amz-grant-")
        if name.startswith("x-amz-") and not (is_grant or name in _HEADERS or _is_option(name, value)):
            yield name


def _is_option(name: str, value: str) -> bool:
    prefixes = tuple(option for option in _OPTIONS if option.endswith("-"))
    return name in _OPTIONS or name.startswith(prefixes) or (name, value.lower()) in _DEFAULTS
