"""The filter behind s3api keeps parts and versions whole. tests/integration/s3_promises.py has the same cases with a real Swift."""

import json
from urllib.parse import parse_qsl

import pytest

from nornir_stack.tasks.openstack.swift.s3_filter import EXCHANGE, Exchange
from nornir_stack.tasks.openstack.swift.s3_repairs import filter_factory

LIST = "GET b?versions=&prefix=k&limit=1&format=json"
HOOK = "swift.callback.slo_manifest_hook"
OLD = {"X-Static-Large-Object": "True", "X-Object-Sysmeta-S3Api-Upload-Id": "u", "X-Timestamp": "1.00000"}
NEWER = {"X-Backend-Timestamp": "2.00000"}
PARTS = [{"name": "k/u/1"}, {"name": "k/u/an-upload-of-another-key"}, {"subdir": "k/u/2/"}]


@pytest.fixture(autouse=True)
def without_threads(monkeypatch):
    monkeypatch.setattr("threading.Thread.start", lambda thread: thread.run())


class Swift:
    """Answers each request with the next of its answers, and then with 404. `old` is the object that a request would remove."""

    def __init__(self, *answers, old=404):
        self.answers, self.requests, self.old = list(answers), [], old

    def __call__(self, environment, start_response):
        if "symlink=get" in environment["QUERY_STRING"] and not self.requests:
            start_response(
                f"{self.old if isinstance(self.old, int) else 200} Reason", list(OLD.items()) if self.old is OLD else []
            )
            return []
        self.environment = environment
        path = environment["PATH_INFO"].removeprefix("/v1/a").lstrip("/")
        self.requests.append(f"{environment['REQUEST_METHOD']} {path}?{environment['QUERY_STRING']}".rstrip("?"))
        answer = self.answers.pop(0) if self.answers else 404
        headers = answer if isinstance(answer, dict) else {}
        start_response(f"{answer if isinstance(answer, int) else 200} Reason", list(headers.items()))
        return [json.dumps(answer).encode()] if isinstance(answer, list) else []

    def get(self, client, request, environment=None):
        """Pass the request that s3api makes for a client's request. Return the status, or the code of a refusal."""
        method, _, query = client.partition(" ")
        exchange = Exchange(method, dict(parse_qsl(query, keep_blank_values=True))) if client else None
        method, _, url = request.partition(" ")
        path, _, query = url.partition("?")
        environment = {"REQUEST_METHOD": method, "PATH_INFO": f"/v1/a/{path}", "QUERY_STRING": query, **(environment or {})}
        started = []
        self.body = b"".join(
            filter_factory({})(self)({**environment, EXCHANGE: exchange}, lambda *words: started.extend(words))
        )
        self.headers = dict(started[1])
        return exchange.refusal[1] if exchange and exchange.refusal else int(started[0][:3])


def version(number, *, latest=False, name="k", content_type="text/plain"):
    return {"name": name, "version_id": str(number), "is_latest": latest, "content_type": content_type}


@pytest.mark.parametrize(
    ("client", "request_line"),
    [("PUT uploadId=u&partNumber=1", "PUT b+segments/k/u/1"), ("POST uploadId=u", "PUT b/k?multipart-manifest=put")],
)
def test_only_an_open_upload_changes(client, request_line):
    for marker, outcome, passed in ((200, 201, [request_line]), (404, "NoSuchUpload", []), (503, 503, [])):
        swift = Swift(marker, 201)
        assert swift.get(client, request_line) == outcome
        assert swift.requests == ["HEAD b+segments/k/u", *passed]


def test_the_expected_size_is_compared():
    swift = Swift(200, 201)
    swift.get("POST uploadId=u", "PUT b/k", {"HTTP_X_AMZ_MP_OBJECT_SIZE": "3", HOOK: lambda _: ["small"]})
    assert swift.environment[HOOK]([{"bytes": 1}, {"bytes": 2}]) == ["small"]
    assert len(swift.environment[HOOK]([{"bytes": 1}])) == 2


@pytest.mark.parametrize(("last", "outcome"), [(4, 201), (5, "InvalidRange")])
def test_a_range_lies_in_its_source(last, outcome):
    copy = {"HTTP_X_COPY_FROM": "/b/source", "HTTP_RANGE": f"bytes=0-{last}"}
    assert Swift(200, {"Content-Length": "5"}, 201).get("PUT uploadId=u", "PUT b+segments/k/u/1", copy) == outcome


@pytest.mark.parametrize(
    ("bucket", "sent"),
    [
        ({"X-Versions-Enabled": "True"}, "DELETE b/k"),
        ({"X-History-Location": "old"}, "DELETE b/k"),
        ({"X-Versions-Enabled": "False"}, "DELETE b/k?multipart-manifest=delete"),
    ],
)
def test_an_old_version_keeps_its_parts(bucket, sent):
    swift = Swift(bucket, 204)
    swift.get("DELETE", "DELETE b/k?multipart-manifest=delete")
    assert swift.requests[-1] == sent


def test_a_copy_compares_the_etag_of_s3():
    swift = Swift(200)
    swift.get("PUT", "HEAD b/source", {"HTTP_IF_MATCH": "abc-2"})
    assert swift.environment["HTTP_X_BACKEND_ETAG_IS_AT"] == "X-Object-Sysmeta-S3Api-Etag"


def test_only_an_empty_bucket_loses_its_parts():
    assert Swift([version(1)]).get("DELETE", "GET b+segments") == "BucketNotEmpty"
    assert Swift([], []).get("DELETE", "GET b+segments") == 200
    assert Swift([version(1)]).get("DELETE uploadId=u", "GET b+segments") == 200
    assert Swift(204).get("DELETE versionId=1", "DELETE b") == "NotImplemented"


@pytest.mark.parametrize(
    ("before", "after", "restored"),
    [
        (version(2, latest=True), version(1), ["PUT b/k?version-id=1"]),
        (version(2, latest=True), version(1, name="k2"), []),
        (version(2, latest=True), version(1, content_type="application/x-deleted;swift_versions_deleted=1"), []),
        (version(2, latest=True), version(3, latest=True), []),
        (version(3, latest=True), version(1), []),
        (version(2), version(1), []),
    ],
)
def test_the_previous_version_replaces_the_current_one(before, after, restored):
    swift = Swift([before], {"X-Object-Current-Version-Id": "null"}, [after], 201)
    assert swift.get("POST delete", "DELETE b/k?version-id=2") == 200
    assert [request for request in swift.requests if request != LIST] == ["DELETE b/k?version-id=2", *restored]
    assert "x-object-current-version-id" not in swift.headers


def test_no_link_to_a_deleted_version_stays():
    swift = Swift([version(1, latest=True, name="%41")], 204, 404, 204, [])
    swift.get("DELETE versionId=1", "DELETE b/%41?version-id=1")
    assert swift.requests[3] == "DELETE b/%41?version-id=null"


@pytest.mark.parametrize(("client", "outcome"), [("DELETE versionId=null", "NotImplemented"), ("POST delete", 400)])
def test_null_does_not_delete_another_version(client, outcome):
    swift = Swift([version(1, latest=True)])
    assert swift.get(client, "DELETE b/k?version-id=null") == outcome
    assert swift.requests == [LIST]


def test_a_page_of_versions_continues_the_last():
    swift = Swift([{"subdir": "k"}, version(2, latest=True), version(1, latest=True, name="l")])
    swift.get("GET versions", "GET b?versions=&marker=k&version_marker=null&limit=2")
    assert swift.requests == ["GET b?versions=&marker=k&version_marker=9999999999.99999&limit=3"]
    assert [(entry["version"], entry["is_latest"]) for entry in json.loads(swift.body)] == [("2", False), ("1", True)]


def test_buckets_are_listed_by_prefix():
    swift = Swift([])
    swift.get("GET prefix=old-", "GET ?format=json")
    assert swift.requests == ["GET ?format=json&prefix=old-"]


@pytest.mark.parametrize("client", ["PUT acl", ""])
def test_the_parts_follow_the_acl_of_their_bucket(client):
    swift = Swift(204, {"X-Container-Read": ".r:*"}, {}, 204)
    assert swift.get(client, "POST b", {"HTTP_X_CONTAINER_READ": ""}) == 204
    assert (swift.requests[-1], swift.environment["HTTP_X_CONTAINER_READ"]) == ("POST b+segments", "")


def test_creating_a_bucket_again_keeps_its_acl():
    swift = Swift(202)
    swift.get("PUT", "PUT b", {"HTTP_X_CONTAINER_READ": "."})
    assert "HTTP_X_CONTAINER_READ" not in swift.environment


def test_swifts_own_requests_pass():
    swift = Swift(204)
    assert swift.get("", "DELETE b/k?version-id=null") == 204
    assert swift.requests == ["DELETE b/k?version-id=null"]


@pytest.mark.parametrize(
    ("old", "afterwards", "is_deleted"),
    [
        (OLD, [NEWER, {}], True),
        (OLD, [NEWER | OLD | {"X-Static-Large-Object": ""}, {}], True),  # a copy onto itself
        (OLD, [NEWER, {"X-Versions-Enabled": "False"}, 404], True),
        (OLD, [NEWER, {"X-Versions-Enabled": "False"}, 200], False),
        (OLD, [NEWER, {"X-Versions-Enabled": "True"}, 404], False),
        (OLD, [NEWER, {"X-Versions-Location": "old"}], False),
        (OLD, [NEWER, {"X-History-Location": "old"}], False),
        (OLD, [NEWER, 404], False),
        (OLD, [NEWER, {}, 200], False),  # the upload is still open
        (OLD, [NEWER | OLD, {}], False),
        (OLD, [404, {}], False),
        (OLD, [503, {}], False),
        (403, [NEWER, {}], False),
    ],
)
def test_parts_are_deleted_only_when_their_object_is_gone(old, afterwards, is_deleted):
    swift = Swift(201, *afterwards, 404, PARTS, old=old)
    assert swift.get("PUT", "PUT b/k") == 201
    deletions = [request for request in swift.requests if request.startswith("DELETE")]
    assert deletions == (["DELETE b+segments/k/u/1"] if is_deleted else [])


def test_a_failed_request_deletes_no_parts():
    """The new object may be on one disk alone."""
    swift = Swift(503, NEWER, {}, 404, PARTS, old=OLD)
    assert (swift.get("PUT", "PUT b/k"), swift.requests) == (503, ["PUT b/k"])


def test_the_version_of_a_copy_is_that_of_its_source():
    swift = Swift(201, old=OLD)
    swift.get("PUT", "PUT b/k?version-id=5", {"HTTP_X_COPY_FROM": "/other/k"})
    assert swift.requests[1] == "HEAD b/k?symlink=get"


def test_a_deleted_version_loses_its_parts():
    enabled = {"X-Versions-Enabled": "True"}
    swift = Swift([version(2, latest=True)], 204, NEWER, enabled, 404, 404, PARTS, old=OLD)
    swift.get("DELETE versionId=1", "DELETE b/k?multipart-manifest=delete&version-id=1")
    assert swift.requests[-1] == "DELETE b+segments/k/u/1"
