"""The session of a cloud with a real HTTP server, and a host without a shell in a chain."""

from __future__ import annotations

import json
import ssl
import time
from collections import Counter
from contextlib import closing, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from socket import MSG_PEEK, create_connection
from threading import Event, Thread
from typing import TYPE_CHECKING, Any, ClassVar
from unittest.mock import Mock

import pytest

from nornir_stack.chains.chain import Chain
from nornir_stack.connections.openstack import OpenStackClient, OpenStackConnection
from nornir_stack.errors import ApiError, ConnectError, RefusedError, SecretError, TimedOutError, UsageError
from nornir_stack.execution.chain_parts import Stage
from nornir_stack.node import Node
from nornir_stack.results.status import Status
from nornir_stack.results.task_result import Result
from nornir_stack.secret import Secret
from nornir_stack.selection.selectors import all_hosts
from nornir_stack.tasks.keys.certificate_authority import derive_authority, sign_certificate
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from nornir.core.task import Task
    from openstack.connection import Connection

    Asked = list[tuple[str, str]]

# openstacksdk warns about deprecated calls in its own code
pytestmark = pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")


class Server(BaseHTTPRequestHandler):
    """Answers a login, and any other request."""

    asked: ClassVar[Asked] = []

    def answer(self) -> None:
        self.rfile.read(int(self.headers.get("Content-Length") or 0))
        self.asked.append((self.command, self.path))
        token = {"token": {"expires_at": "2100-01-01T00:00:00Z", "methods": [], "user": {}, "catalog": [], "project": {}}}
        status = 201 if self.path.endswith("/auth/tokens") else 409 if self.path == "/conflict" else 200
        body = json.dumps(token).encode()
        self.send_response(status)
        self.send_header("X-Subject-Token", "a-token")
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(body)))
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002  the base class has this name
        pass


class Closing(Server):
    """Behaves like uWSGI's http-socket. It promises to keep an HTTP/1.1 connection, but closes it after each answer."""

    protocol_version = "HTTP/1.1"

    def answer(self) -> None:
        super().answer()
        self.close_connection = True


class Late(Closing):
    """Closes a connection late. `met` has the requests that a client sent on a connection before it was closed."""

    met: ClassVar[Asked] = []

    def answer(self) -> None:
        super().answer()
        self.wfile.flush()
        if self.connection.recv(1, MSG_PEEK):
            self.met.append((self.command, self.path))


for each in (Server, Closing, Late):
    for method in ("GET", "POST", "PATCH", "DELETE"):
        setattr(each, f"do_{method}", each.answer)


@contextmanager
def serving(handler: type[Server], tls: ssl.SSLContext | None = None) -> Iterator[str]:
    """Run a server and return its URL."""
    server = ThreadingHTTPServer(("127.0.0.1", 0), handler)
    if tls:
        server.socket = tls.wrap_socket(server.socket, server_side=True)
    Server.asked = []
    thread = Thread(target=server.serve_forever, kwargs={"poll_interval": 0.01})
    thread.start()
    try:
        yield f"{'https' if tls else 'http'}://127.0.0.1:{server.server_port}"
    finally:
        server.shutdown()
        thread.join()
        server.server_close()


@pytest.fixture
def clouds(tmp_path: Path) -> Iterator[tuple[Path, str]]:
    """Return a clouds.yaml for a running server, and the server's URL."""
    with serving(Server) as url:
        yield written(tmp_path, url), url


def written(folder: Path, url: str) -> Path:
    auth = f"{{auth_url: {url}/v3, username: u, project_name: p, user_domain_name: Default, project_domain_name: Default}}"
    (folder / "clouds.yaml").write_text(f"clouds:\n  one:\n    auth: {auth}\n")
    return folder / "clouds.yaml"


def test_a_read_sends_only_get_and_the_login(clouds: tuple[Path, str]) -> None:
    """POST, PATCH and DELETE reach the server only in `change`."""
    path, url = clouds
    api = OpenStackConnection("one", str(path), Secret(literal="a-password"))
    assert api.read(lambda c: c.session.get(f"{url}/x").status_code) == 200
    for method in ("post", "patch", "delete"):
        with pytest.raises(RefusedError, match=f"can change something: {method.upper()}"):
            api.read(lambda c, method=method: getattr(c.session, method)(f"{url}/x"))  # type: ignore[misc]
    api.change(lambda c: c.session.delete(f"{url}/x"))
    with pytest.raises(RefusedError):
        api.read(lambda c: c.session.delete(f"{url}/x"))
    api.close()
    sent = [(method, path) for method, path in Server.asked if method != "GET"]
    assert sent == [("POST", "/v3/auth/tokens"), ("DELETE", "/x")]


def test_a_user_does_not_get_the_placeholder_of_a_secret_as_password(clouds: tuple[Path, str]) -> None:
    path, url = clouds
    secret = Secret(literal="a-password")
    api = OpenStackConnection("one", str(path), secret)
    with pytest.raises(SecretError, match="without its value"):
        api.change(lambda c: c.session.post(f"{url}/users", json={"user": {"password": f"{secret}"}}))
    api.close()
    assert ("POST", "/users") not in Server.asked


@pytest.mark.parametrize(("method", "status", "attempts"), [("read", 500, 2), ("read", 404, 1), ("change", 500, 1)])
def test_only_a_read_is_repeated_after_an_internal_error(
    clouds: tuple[Path, str], method: str, status: int, attempts: int
) -> None:
    """Otherwise `site.status` would call the cloud down, minutes after a failover."""
    request = Mock(side_effect=ApiError("one", status, "an error"))
    with closing(OpenStackConnection("one", str(clouds[0]), "a-password")) as api, pytest.raises(ApiError):
        getattr(api, method)(request)
    assert request.call_count == attempts


def test_a_cloud_behind_a_jump_host(clouds: tuple[Path, str]) -> None:
    """All requests go through the shell of the jump host, also the login."""
    path, url = clouds
    targets = []

    class Shell:
        def open_socket(self, target: tuple[str, int]) -> Any:
            targets.append(target)
            return create_connection(("127.0.0.1", target[1]))

    path.write_text(path.read_text().replace("127.0.0.1", "192.0.2.1"))
    shell: Any = Shell()
    away = url.replace("127.0.0.1", "192.0.2.1")
    with closing(OpenStackConnection("one", str(path), "a-password", lambda _: shell)) as api:
        assert api.read(lambda c: c.session.get(f"{away}/x").status_code) == 200
    assert {host for host, _ in targets} == {"192.0.2.1"}
    assert ("POST", "/v3/auth/tokens") in Server.asked


class Slow(Server):
    """Answers a request for /x only after `release`."""

    release: ClassVar[Event]

    def answer(self) -> None:
        if self.path == "/x":
            self.release.wait(20)
        super().answer()


for method in ("GET", "POST"):
    setattr(Slow, f"do_{method}", Slow.answer)


def test_requests_end_by_the_deadline(tmp_path: Path) -> None:
    """The time limit applies to all requests of a call together. After the limit, no request is sent."""
    Slow.release = Event()
    with serving(Slow) as url, closing(OpenStackConnection("one", str(written(tmp_path, url)), "a-password")) as api:
        assert api.read(lambda cloud: cloud.session.get(f"{url}/w")).status_code == 200
        with pytest.raises(TimedOutError, match="no answer within the time limit"):
            api.read(lambda cloud: cloud.session.get(f"{url}/x"), timeout=0.3)

        def late(cloud: Connection) -> None:
            time.sleep(0.1)
            cloud.session.post(f"{url}/y")

        with pytest.raises(TimedOutError, match="the time limit passed before this request: POST"):
            api.change(late, timeout=0.05)
        Slow.release.set()
        assert api.read(lambda cloud: cloud.session.get(f"{url}/x")).status_code == 200
    assert "/y" not in [path for _, path in Server.asked]


@pytest.mark.parametrize("handler", [Closing, Late])
def test_a_server_that_closes_after_each_answer(tmp_path: Path, handler: type[Server]) -> None:
    """Each change and the login arrive exactly once. No request uses a connection that the server is about to close."""
    Late.met = []
    with serving(handler) as url, closing(OpenStackConnection("one", str(written(tmp_path, url)), "a-password")) as api:

        def change(cloud: Connection) -> None:
            cloud.session.get(f"{url}/x")
            cloud.session.post(f"{url}/x")
            cloud.session.patch(f"{url}/x")

        for _ in range(200):
            api.change(change)
    assert Counter(Server.asked) == {("POST", "/v3/auth/tokens"): 1, ("GET", "/v3"): 1} | dict.fromkeys(
        [("GET", "/x"), ("POST", "/x"), ("PATCH", "/x")], 200
    )
    assert Late.met == []


def test_errors_of_a_cloud(clouds: tuple[Path, str], tmp_path: Path) -> None:
    """An HTTP error keeps its status. A missing answer is a ConnectError, and an unknown cloud is a UsageError."""
    path, url = clouds
    api = OpenStackConnection("one", str(path), "a-password")
    with pytest.raises(ApiError) as failed:
        api.change(lambda c: c.session.post(f"{url}/conflict"))
    assert failed.value.status == 409
    api.close()
    with pytest.raises(UsageError, match="Cloud 'two'"):
        OpenStackConnection("two", str(path))
    with pytest.raises(UsageError, match="does not exist"):
        OpenStackConnection("one", str(tmp_path / "nothing.yaml"))
    written(tmp_path, "http://127.0.0.1:1")
    away = OpenStackConnection("one", str(tmp_path / "clouds.yaml"), "a-password")
    with pytest.raises(ConnectError, match=r"^one: Unable to establish connection to \S+: Connection refused\.$"):
        away.read(lambda c: c.session.get("http://127.0.0.1:1/x"))
    away.close()


def test_a_certificate_that_is_not_trusted(tmp_path: Path) -> None:
    """The error has the reason and the next step, and nothing of the libraries in between."""
    pem = sign_certificate(derive_authority(Secret(literal="the-clouds-secret")), "cloud", "127.0.0.1")
    (tmp_path / "server.pem").write_text(pem.reveal())
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "server.pem")
    with (
        serving(Server, tls) as url,
        closing(OpenStackConnection("one", str(written(tmp_path, url)), "a-password")) as api,
        pytest.raises(ApiError, match=r"does not trust the certificate of 127.0.0.1:\d+: [a-z -]+\. In clouds.yaml, `cacert"),
    ):
        api.read(lambda c: c.session.get(url))


def test_a_cloud_in_a_chain(clouds: tuple[Path, str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A cloud has no shell, so its tasks cannot run commands. A dry run sends no change."""
    path, url = clouds
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    api = OpenStackConnection("one", str(path), "a-password")

    def delete(task: Task) -> Result[Any]:
        node = Node(task)
        cloud = OpenStackClient(node)
        cloud.read("x", lambda c: c.session.get(f"{url}/x").status_code)
        cloud.change("delete x", lambda c: c.session.delete(f"{url}/x"))
        return node.result()

    def command(task: Task) -> Result[None]:
        node = Node(task)
        node.read("true")
        return node.result()

    monkeypatch.setattr("nornir_stack.connections.openstack.get_openstack", lambda _host, _config: api)
    nr = fleet({"cloud": ["cloud1"]}, {"cloud1": {"connection": "openstack"}})
    plan = Chain("c", Stage("s", [delete], all_hosts)).run(nr, dry_run=True)
    assert plan.changed == ("s cloud1: delete x",)
    assert ("DELETE", "/x") not in Server.asked
    assert Chain("c", Stage("s", [delete], all_hosts)).run(nr).ok
    assert ("DELETE", "/x") in Server.asked
    host = Chain("c", Stage("s", [command], all_hosts)).run(nr).stage("s").host("cloud1")
    assert (host.status, "cannot run commands" in host.error) == (Status.FAILED, True)
    api.close()


def test_a_dry_run_may_log_in_again(clouds: tuple[Path, str], monkeypatch: pytest.MonkeyPatch) -> None:
    """A new login changes nothing, and a check needs it to see the current catalog."""
    path, url = clouds
    api = OpenStackConnection("one", str(path), "a-password")

    def read_twice(task: Task) -> Result[None]:
        node = Node(task)
        cloud = OpenStackClient(node)
        cloud.read("x", lambda c: c.session.get(f"{url}/x").status_code)
        cloud.renew()
        cloud.read("x", lambda c: c.session.get(f"{url}/x").status_code)
        return node.result()

    monkeypatch.setattr("nornir_stack.connections.openstack.get_openstack", lambda _host, _config: api)
    nr = fleet({"cloud": ["cloud1"]}, {"cloud1": {"connection": "openstack"}})
    report = Chain("c", Stage("s", [read_twice], all_hosts)).run(nr, dry_run=True)
    api.close()
    assert report.exit_code == 0
    assert [method for method, _ in Server.asked].count("POST") == 2


def test_the_named_file_wins_over_the_environment(
    clouds: tuple[Path, str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The operator's shell is set up for another cloud with the same name."""
    path, url = clouds
    other = tmp_path / "other.yaml"
    other.write_text(path.read_text().replace(url, "http://127.0.0.1:1"))
    monkeypatch.setenv("OS_CLIENT_CONFIG_FILE", str(other))
    with closing(OpenStackConnection("one", str(path), "a-password")) as api:
        assert api.read(lambda c: c.session.get(f"{url}/x").status_code) == 200
