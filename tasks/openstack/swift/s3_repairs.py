"""A filter for Swift's proxy. It corrects the requests that s3api makes to Swift. Written by nornir_stack.

s3api keeps the parts of an upload in the container BUCKET+segments, and the finished object only refers to them. It overwrites or deletes
parts that an object or a version still needs, and keeps those of an object that it replaces. It also loses track of versions when it
deletes or lists them.

The filter comes after the authentication, so its own requests have the rights of the client. The proxy imports this file, so it needs
only Python's standard library. The corrections follow swift/common/middleware/s3api of Swift 2.35.
"""

from __future__ import annotations

import json
import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from dataclasses import dataclass
from io import BytesIO
from typing import Any
from urllib.parse import parse_qsl, unquote, urlencode

from .s3_filter import EXCHANGE, Application, Exchange, read_all

_PARTS = "+segments"
_DELETE_MARKER = "application/x-deleted"
_BEFORE_ALL_VERSIONS = "9999999999.99999"  # Swift's last timestamp. It lists the newest version first
_CHECK_PARTS = "swift.callback.slo_manifest_hook"
_ACLS = ("read", "write")
_ACL_HEADERS = {
    "HTTP_X_CONTAINER_READ",
    "HTTP_X_CONTAINER_WRITE",
    "HTTP_X_REMOVE_CONTAINER_READ",
    "HTTP_X_REMOVE_CONTAINER_WRITE",
}
_ARCHIVES = {"x-versions-location", "x-history-location"}  # Swift's older kinds of versioning copy the manifest there
_PRIVATE = "."  # s3api's ACL that matches no user


@dataclass
class Answer:
    """Swift's whole answer to a request. The names of the headers are in lower case."""

    status: str
    headers: dict[str, str]
    body: bytes = b""

    @property
    def is_success(self) -> bool:
        """Whether the status is 2xx."""
        return self.status.startswith("2")

    @property
    def is_missing(self) -> bool:
        """Whether the status is 404."""
        return self.status.startswith("404")


class _StoppedError(Exception):
    """The request must not go on, and gets this answer."""

    def __init__(self, answer: Answer) -> None:
        self.answer = answer


class Request:
    """A request to Swift's own API. Like all texts of WSGI, its names have one character for each byte."""

    def __init__(self, application: Application, environment: dict[str, Any]) -> None:
        self.application, self.environment = application, environment
        self.method = environment["REQUEST_METHOD"]
        self.query = dict(parse_qsl(environment.get("QUERY_STRING", ""), keep_blank_values=True, encoding="latin-1"))
        names = environment["PATH_INFO"].split("/", 4)
        self.account = "/".join(names[:3])
        self.container, self.key = [*names[3:], "", ""][:2]

    def send(self) -> Answer:
        """Pass the request on, with its present query."""
        self.environment["QUERY_STRING"] = urlencode(self.query, encoding="latin-1")
        return self._call(self.environment)

    def ask(self, method: str, path: str, query: dict[str, str] | None = None, **headers: str) -> Answer:
        """Make another request in the account. Any other failure than 404 stops the client's request."""
        environment = {key: value for key, value in self.environment.items() if not key.startswith(("HTTP_", "CONTENT_"))}
        environment |= {"REQUEST_METHOD": method, "PATH_INFO": f"{self.account}/{path}", "wsgi.input": BytesIO()}
        environment |= {"QUERY_STRING": urlencode(query or {}, encoding="latin-1"), "CONTENT_LENGTH": "0", **headers}
        answer = self._call(environment)
        if not (answer.is_success or answer.is_missing):
            raise _StoppedError(answer)
        return answer

    def _call(self, environment: dict[str, Any]) -> Answer:
        answer = Answer("", {})

        def start(status: str, headers: list[tuple[str, str]], *_error: object) -> None:
            answer.status = status
            answer.headers = {name.lower(): value for name, value in headers}

        answer.body = read_all(self.application(environment, start))
        return answer


@dataclass
class OldObject:
    """An object in parts that a request may replace or delete. `query` selects it, and `timestamp` is its ID as a version."""

    request: Request
    query: dict[str, str]
    upload: str
    timestamp: str


def filter_factory(_global_options: object, **_options: str) -> Callable[[Application], Application]:
    """Return the filter for Paste."""

    def wrap(application: Application) -> Application:
        cleaning = threading.Lock()  # a list of objects to delete must not start a thousand parallel requests

        def respond(environment: dict[str, Any], start_response: Callable[..., object]) -> Iterable[bytes]:
            old = _find_old_object(Request(application, dict(environment)), environment.get(EXCHANGE))
            if old is None:
                return _forward(application, environment, start_response)
            return replace(old, environment, start_response)

        def replace(old: OldObject, environment: dict[str, Any], start_response: Callable[..., object]) -> Iterator[bytes]:
            answer = Answer("", {})

            def start(status: str, *rest: object) -> object:
                answer.status = status
                return start_response(status, *rest)

            body = _forward(application, environment, start)
            try:
                yield from body
            finally:
                if hasattr(body, "close"):
                    body.close()
                if answer.is_success:  # a failed write may have reached one disk, while the others still have the old object
                    # The client would not wait for 10,000 deletions. In the proxy, this is a thread of eventlet.
                    threading.Thread(target=clean, args=(old,), daemon=True).start()

        def clean(old: OldObject) -> None:
            with cleaning, suppress(_StoppedError):
                if _is_gone(old) and not _is_version(old) and not _is_open(old):
                    _delete_parts(old)

        return respond

    return wrap


def _forward(application: Application, environment: dict[str, Any], start_response: Callable[..., object]) -> Iterable[bytes]:
    try:
        answer = _repair(Request(application, environment), environment.get(EXCHANGE))
    except _StoppedError as stop:
        answer = stop.answer
    if answer is None:
        return application(environment, start_response)
    start_response(answer.status, list({**answer.headers, "content-length": str(len(answer.body))}.items()))
    return [answer.body]


def _repair(request: Request, client: Exchange | None) -> Answer | None:
    """Return the answer, or None if Swift shall answer the request itself."""
    if request.container and not request.key and request.method in {"PUT", "POST"} and _ACL_HEADERS & set(request.environment):
        return _set_acl(request, client)
    if client is None:
        return None
    if request.key:
        return _repair_object(request, client)
    if request.method == "GET" and not request.container and "prefix" in client.query:
        request.query["prefix"] = client.query["prefix"].encode().decode("latin-1")
        return request.send()
    if request.method == "GET" and "versions" in request.query:
        return _list_versions(request)
    if client.method == "DELETE" and "uploadId" not in client.query and request.method in {"GET", "DELETE"}:
        _check_bucket_deletion(request, client)
    return None


def _repair_object(request: Request, client: Exchange) -> Answer | None:
    if request.method == "PUT" and "uploadId" in client.query:
        _check_upload(request, client)
        _check_source_range(request, client)
    elif request.method == "HEAD" and client.method == "PUT":
        # For the conditions of a copy, s3api forgets that an object in parts has another ETag in S3 than in Swift.
        request.environment.setdefault("HTTP_X_BACKEND_ETAG_IS_AT", "X-Object-Sysmeta-S3Api-Etag")
    elif request.method == "DELETE" and "version-id" in request.query:
        with client.lock:  # s3api deletes the objects of a list in parallel
            return _delete_version(request, client)
    elif request.method == "DELETE" and "multipart-manifest" in request.query and _keeps_versions(request):
        request.query = {}  # the object becomes an old version, which needs its parts
        return request.send()
    return None


def _find_old_object(request: Request, client: Exchange | None) -> OldObject | None:
    """Return the object in parts that a request would remove. Swift deletes only the parts in a manifest, and none for a PUT."""
    if client is None or not request.key or request.container.endswith(_PARTS):
        return None
    is_deletion = request.method == "DELETE" and "multipart-manifest" in request.query
    if not (is_deletion or request.method == "PUT"):
        return None
    query = {"symlink": "get"}
    if is_deletion and "version-id" in request.query:  # that of a PUT selects the source
        query["version-id"] = request.query["version-id"]
    with suppress(_StoppedError):  # a client may have the right to write, but not to read
        head = request.ask("HEAD", f"{request.container}/{request.key}", query)
        if upload := _upload_of(head):
            return OldObject(request, query, upload, head.headers["x-timestamp"])
    return None


def _upload_of(head: Answer) -> str:
    """Return the upload whose parts an object needs, or an empty text. A copy has the ID too, but its own data."""
    if head.headers.get("x-static-large-object", "").lower() != "true":
        return ""
    return head.headers.get("x-object-sysmeta-s3api-upload-id", "")


def _is_gone(old: OldObject) -> bool:
    """Tell whether Swift has something newer in the place of an object."""
    request = old.request
    head = request.ask("HEAD", f"{request.container}/{request.key}", old.query, HTTP_X_NEWEST="true")
    # A 404 without a time does not prove a deletion: the servers with the object may be down.
    if float(head.headers.get("x-backend-timestamp", "0").partition("_")[0]) <= float(old.timestamp):
        return False
    return _upload_of(head) != old.upload


def _is_version(old: OldObject) -> bool:
    """Tell whether Swift may have made a version of an object."""
    request = old.request
    bucket = request.ask("HEAD", request.container, HTTP_X_NEWEST="true")
    if bucket.is_missing or _ARCHIVES & set(bucket.headers):
        return True
    if "x-versions-enabled" not in bucket.headers:
        return False
    if bucket.headers["x-versions-enabled"].lower() == "true" and "version-id" not in old.query:
        return True  # its ID may differ from the time that we have read, because each change of metadata sets a new one
    query = {"symlink": "get", "version-id": old.timestamp}
    return request.ask("HEAD", f"{request.container}/{request.key}", query, HTTP_X_NEWEST="true").is_success


def _is_open(old: OldObject) -> bool:
    """Tell whether the upload of an object still has its marker. Its client can then complete it again."""
    request = old.request
    return request.ask("HEAD", f"{request.container}{_PARTS}/{request.key}/{old.upload}", HTTP_X_NEWEST="true").is_success


def _delete_parts(old: OldObject) -> None:
    request = old.request
    container = request.container + _PARTS
    query = {"prefix": f"{request.key}/{old.upload}/", "delimiter": "/", "format": "json"}
    listing = request.ask("GET", container, query)  # a page has 10,000 names, as many as an upload has parts
    for entry in [] if listing.is_missing else json.loads(listing.body):
        number = entry.get("name", "").rpartition("/")[2]
        if number.isdecimal():
            request.ask("DELETE", f"{container}/{query['prefix']}{number}")


def _keeps_versions(request: Request) -> bool:
    bucket = request.ask("HEAD", request.container).headers
    return bucket.get("x-versions-enabled", "").lower() == "true" or "x-history-location" in bucket


def _refusal(client: Exchange, message: str, *error: str) -> _StoppedError:
    if "delete" not in client.query:  # there, s3api reports an error for each object
        client.refuse(message, *error)
    return _StoppedError(Answer("400 Bad Request", {}, message.encode()))


def _set_acl(request: Request, client: Exchange | None) -> Answer | None:
    """Change a container's ACL. s3api has copied it to the container of the parts, which would stay open to the former readers."""
    if client and request.method == "PUT":
        # A new bucket is private anyway. An existing one would lose its ACL, although the client gets an error.
        for header in _ACL_HEADERS:
            if request.environment.get(header) == _PRIVATE:
                del request.environment[header]
        return None
    answer = request.send()
    if answer.is_success:
        parts = request.ask("HEAD", request.container + _PARTS).headers
        inherited = [name for name in _ACLS if f"x-container-{name}" in parts]
        if inherited:
            bucket = request.ask("HEAD", request.container, HTTP_X_NEWEST="true").headers
            acls = {f"HTTP_X_CONTAINER_{name.upper()}": bucket.get(f"x-container-{name}", "") for name in inherited}
            request.ask("POST", request.container + _PARTS, None, **acls)
    return answer


def _check_upload(request: Request, client: Exchange) -> None:
    """Refuse to change a finished upload, and let Swift compare the size of the parts with the size that the client expects."""
    if client.method == "PUT":
        upload = f"{request.container}/{request.key.rpartition('/')[0]}"
    else:
        upload = f"{request.container}{_PARTS}/{request.key}/{client.query['uploadId']}"
    if request.ask("HEAD", upload).is_missing:
        raise _refusal(client, "The upload is already complete.", "NoSuchUpload", "404 Not Found")
    size = request.environment.get("HTTP_X_AMZ_MP_OBJECT_SIZE")
    check_parts = request.environment.get(_CHECK_PARTS)
    if not (size and check_parts):
        return

    def check_size(parts: list[dict[str, Any] | None]) -> list[tuple[str, str]]:
        problems = list(check_parts(parts))
        if all(parts) and str(sum(part["bytes"] for part in parts if part)) != size:
            problems.append(("x-amz-mp-object-size", "The parts have another size."))
        return problems

    request.environment[_CHECK_PARTS] = check_size


def _check_source_range(request: Request, client: Exchange) -> None:
    """Refuse to copy a range that ends behind its source. Swift would store a shorter part."""
    source = unquote(request.environment.get("HTTP_X_COPY_FROM", ""), encoding="latin-1").lstrip("/")
    last = request.environment.get("HTTP_RANGE", "").partition("-")[2]
    if not (source and last.isdecimal()):
        return
    original = request.ask("HEAD", source, request.query)
    if original.is_success and int(last) >= int(original.headers["content-length"]):
        raise _refusal(client, "The range ends behind the source.", "InvalidRange", "416 Range Not Satisfiable")


def _check_bucket_deletion(request: Request, client: Exchange) -> None:
    """Stop s3api before it deletes the parts of a bucket that must stay. It only looks for current objects."""
    if "versionId" in client.query:
        raise _refusal(client, "A bucket does not have versions.")
    if request.method == "GET" and _first_version(request, request.container.removesuffix(_PARTS), ""):
        raise _refusal(client, "The bucket still has versions or delete markers.", "BucketNotEmpty", "409 Conflict")


def _first_version(request: Request, bucket: str, prefix: str) -> dict[str, Any]:
    answer = request.ask(
        "GET", bucket, {"versions": "", "prefix": prefix, "limit": "1", "format": "json"}, HTTP_X_NEWEST="true"
    )
    versions = [] if answer.is_missing else json.loads(answer.body)
    return versions[0] if versions else {}


def _newest_version(request: Request) -> dict[str, Any]:
    version = _first_version(request, request.container, request.key)
    return version if version and version["name"].encode() == request.key.encode("latin-1") else {}


def _delete_version(request: Request, client: Exchange) -> Answer:
    """Delete a version. If it was the current one, the previous version takes its place."""
    version, newest = request.query["version-id"], _newest_version(request)
    if version == "null" and newest.get("version_id", "null") != "null":
        # Swift would remove the current object instead.
        raise _refusal(
            client, "The version 'null' gets an ID when it is replaced. List the versions, and delete it by this ID."
        )
    answer = request.send()
    # With this header s3api restores a version itself. It can take that of another key, and skips this step for a list of objects.
    answer.headers.pop("x-object-current-version-id", None)
    if answer.is_success and newest.get("version_id") == version and newest["is_latest"]:
        _restore_previous(request)
    return answer


def _restore_previous(request: Request) -> None:
    path = f"{request.container}/{request.key}"
    if "%" in request.key and request.ask("HEAD", path, HTTP_X_NEWEST="true").is_missing:
        # Swift decodes such a key twice, and so leaves its link to the deleted version.
        request.ask("DELETE", path, {"version-id": "null"})
    previous = _newest_version(request)
    if previous and not previous["is_latest"] and not previous["content_type"].startswith(_DELETE_MARKER):
        request.ask("PUT", path, {"version-id": previous["version_id"]})


def _list_versions(request: Request) -> Answer:
    """List a page of versions. s3api lets each page end at the version 'null', after which Swift lists no older versions at all."""
    marker = request.query.get("marker", "").encode("latin-1").decode(errors="replace")
    if request.query.get("version_marker") == "null":
        request.query["version_marker"] = _BEFORE_ALL_VERSIONS
    if "limit" in request.query:
        request.query["limit"] = str(int(request.query["limit"]) + 1)  # for the common prefix that Swift repeats
    answer = request.send()
    if not (answer.is_success and answer.body):
        return answer
    entries = [entry for entry in json.loads(answer.body) if entry.get("subdir") != marker]
    for entry in entries:
        entry["version"] = entry.get("version_id")  # s3api reads this name
        if entry.get("name") == marker:
            entry["is_latest"] = False  # the latest version was on an earlier page
    answer.body = json.dumps(entries).encode()
    return answer
