"""The queues of the APIs. The real HAProxy and Apache stand in front of an API that holds requests, in a network namespace."""

import resource
import socket
import ssl
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from http.client import HTTPSConnection
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks.keys.certificate_authority import authority_certificate, sign_certificate
from nornir_stack.tasks.openstack.proxies import haproxy, https, memcached_tls, request_limits
from nornir_stack.tasks.openstack.security.install_certificates import PROXY_CERTIFICATE, cloud_authority
from nornir_stack.tasks.openstack.services.common_options import AUTHORITY
from nornir_stack.tasks.openstack.topology import get_topology
from tests.unit.own_network import own_network, running
from tests.unit.readers import read
from tests.unit.site.three_machines import open_cloud

pytestmark = pytest.mark.heavy
NOISY, QUIET, COMPUTE_NODE, CONTROLLER = "192.0.2.201", "192.0.2.202", "192.0.2.31", "192.0.2.41"
PUBLIC, INTERNAL = "192.0.2.20", "192.0.2.10"
LOGIN = "/v3/auth/tokens"
WAYS = {
    "public": (PUBLIC, 443, "/identity"),
    "Apache": (CONTROLLER, 443, "/identity"),
    "internal": (INTERNAL, 5000, ""),
    "controller": (CONTROLLER, 5000, ""),
    "nova": (PUBLIC, 443, "/compute"),
    "glance": (PUBLIC, 443, "/image"),
}
APACHE = """
{modules}
ServerName localhost
User nobody
Group nogroup
MaxRequestWorkers 150
PidFile {folder}/apache.pid
ErrorLog {folder}/apache.log
"""


class Api(BaseHTTPRequestHandler):
    """Records the body of each request. It holds `slow`, and refuses `wrong`."""

    def do_POST(self):
        body = self.rfile.read(int(self.headers["Content-Length"])).decode()
        self.server.cloud.arrived.append(body)
        if body == "slow":
            self.server.cloud.answers.acquire()
        self.send_response(401 if body == "wrong" else 201)
        self.send_header("Content-Length", "0")
        self.end_headers()

    def log_message(self, *_):
        pass


class Cloud:
    def __init__(self, folder, pool):
        self.folder, self.pool = folder, pool
        self.arrived, self.sent = [], []
        self.answers = threading.Semaphore(0)

    def post(self, source, way, body, headers=None, path=LOGIN):
        address, port, prefix = WAYS[way]
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.load_verify_locations(self.folder / "ca.pem")
        connection = HTTPSConnection(address, port, timeout=60, source_address=(source, 0), context=context)
        try:
            connection.request("POST", prefix + path, body, headers or {})
            return connection.getresponse().status
        finally:
            connection.close()

    def start(self, *request, **options):
        self.sent.append(self.pool.submit(self.post, *request, **options))

    def stall(self, stack, source, port, count):
        """Open connections that begin a TLS handshake, and never finish it. Each one that reaches Apache holds a thread."""
        for _ in range(count):
            link = stack.enter_context(socket.create_connection((PUBLIC, port), 60, (source, 0)))
            link.sendall(b"\x16")

    def ask(self, line):
        with socket.socket(socket.AF_UNIX) as link:
            link.connect(str(self.folder / "admin.sock"))
            link.sendall(f"{line}\n".encode())
            return b"".join(iter(lambda: link.recv(1 << 16), b"")).decode()

    def wait(self, *, queued, arrived):
        def count_queued():
            return sum(int(row.split(",")[2]) for row in self.ask("show stat -1 4 -1").splitlines()[1:] if row)

        wait_for(lambda: (count_queued(), len(self.arrived)) == (queued, arrived), 30, f"{queued} queued requests")

    def finish(self):
        """Let the API answer everything, and return the statuses."""
        for _ in self.sent:
            self.answers.release()
        statuses = [request.result() for request in self.sent]
        self.arrived, self.sent = [], []
        self.answers = threading.Semaphore(0)
        return statuses


def write_files(folder, inventory):
    authority = cloud_authority(inventory)
    names = (get_topology(inventory).internal_host, PUBLIC, INTERNAL, CONTROLLER)
    (folder / "server.pem").write_text(sign_certificate(authority, *names, for_browsers=True).reveal())
    (folder / "ca.pem").write_bytes(authority_certificate(authority))
    (folder / "services").write_text("\n".join([*request_limits.list_service_addresses(inventory), ""]))
    (folder / "pause.lua").write_text(request_limits._TEMPLATE.read_text())
    (folder / "clear-text").write_text(memcached_tls._NOBODY)
    # Two threads may both admit a request in the same moment. That does no harm, but the tests count exactly.
    text = haproxy.render_config(inventory, "control1").replace("log /dev/log local0 notice", "nbthread 1")
    files = {
        PROXY_CERTIFICATE: "server.pem",
        AUTHORITY: "ca.pem",
        request_limits.SERVICE_ADDRESSES: "services",
        memcached_tls.CLEAR_TEXT_CLIENTS: "clear-text",
        request_limits.PAUSE_ACTION: "pause.lua",
        request_limits.ADMIN_SOCKET: "admin.sock",
    }
    for path, name in files.items():
        text = text.replace(path, str(folder / name))
    (folder / "haproxy.cfg").write_text(text)
    modules = [
        f"LoadModule {name}_module /usr/lib/apache2/modules/mod_{name}.so" for name in ("mpm_event", "authz_core", "alias")
    ]
    site = https.render_site(inventory, *[str(folder / "server.pem")] * 2, host="control1")
    (folder / "apache.conf").write_text(APACHE.format(modules="\n".join(modules), folder=folder) + site)


@pytest.fixture(scope="module", params=[1, 3], ids=["one controller", "three controllers"])
def proxies(request, tmp_path_factory):
    folder = tmp_path_factory.mktemp("q")
    write_files(folder, open_cloud(folder, request.param, {"10.77.32.": "192.0.2."}).inventory)
    with own_network(), ExitStack() as stack:
        cloud = Cloud(folder, stack.enter_context(ThreadPoolExecutor(80)))
        for port in (5000, 8774, 9292):
            server = stack.enter_context(ThreadingHTTPServer(("127.0.0.1", port), Api))
            server.cloud = cloud
            server.socket.listen(100)
            threading.Thread(target=server.serve_forever).start()
            stack.callback(server.shutdown)
        stack.enter_context(running("apache2", "-DFOREGROUND", "-d", folder, "-f", "apache.conf"))
        wait_for(lambda: ":8444" in read("ss", "-tln"), 60, "Apache")
        stack.enter_context(running("haproxy", "-f", folder / "haproxy.cfg"))
        wait_for(lambda: "127.0.0.2:5000" in read("ss", "-tln") and (folder / "admin.sock").exists(), 60, "HAProxy")
        yield cloud


@pytest.fixture
def cloud(proxies):
    yield proxies
    proxies.finish()
    proxies.ask("clear table refused-logins")


@pytest.mark.parametrize("way", WAYS)
def test_a_client_gets_one_process(cloud, way):
    """Its other requests wait, whatever its headers say. Another client passes them, and none is refused."""
    for number in range(20):
        cloud.start(NOISY, way, "slow", {"X-Forwarded-For": f"10.9.9.{number}", "Forwarded": f"for=10.9.9.{number};by=x"})
    cloud.wait(queued=19, arrived=1)
    assert cloud.post(QUIET, way, "quick") == 201
    assert cloud.finish() == [201] * 20


def test_another_user_at_the_same_address_goes_first(cloud):
    for _ in range(20):
        cloud.start(NOISY, "public", "slow")
    cloud.wait(queued=19, arrived=1)
    cloud.start(NOISY, "public", "quick")
    cloud.wait(queued=20, arrived=1)
    cloud.answers.release(10)
    assert cloud.sent[-1].result() == 201


@pytest.mark.parametrize("source", [COMPUTE_NODE, CONTROLLER, INTERNAL])
def test_services_have_no_queue(cloud, source):
    for _ in range(5):
        cloud.start(source, "internal", "slow")
    cloud.wait(queued=0, arrived=5)


def test_horizon_waits_in_the_queue_of_the_browser(cloud):
    """It sends the header of keystoneauth's `original_ip`."""
    cloud.start(NOISY, "public", "slow")
    cloud.wait(queued=0, arrived=1)
    cloud.start(CONTROLLER, "internal", "slow", {"Forwarded": f"for={NOISY};by=keystoneauth1/5.10 (a, b)"})
    cloud.wait(queued=1, arrived=1)
    assert cloud.post(CONTROLLER, "internal", "quick", {"Forwarded": f"for={QUIET};by=keystoneauth1"}) == 201


def test_the_form_for_expired_passwords_has_a_queue(cloud):
    """Anybody can try passwords there, and Horizon does not name the browser."""
    for _ in range(3):
        cloud.start(CONTROLLER, "internal", "slow", path="/v3/users/1/password")
    cloud.wait(queued=2, arrived=1)


def test_an_upload_does_not_block_its_client(cloud):
    cloud.start(NOISY, "glance", "slow", path="/v2/images/1/file")
    cloud.wait(queued=0, arrived=1)
    assert cloud.post(NOISY, "glance", "quick", path="/v2/images") == 201


def test_stalled_connections_of_one_client_leave_threads_for_others(cloud):
    """Its own next request waits, and is answered when they end."""
    with ExitStack() as stack:
        cloud.stall(stack, NOISY, 443, 160)
        cloud.stall(stack, NOISY, 8443, 160)
        cloud.start(NOISY, "public", "patient")
        cloud.wait(queued=321 - 96 - 32, arrived=0)
        assert cloud.post(QUIET, "public", "quick") == 201
    assert cloud.finish() == [201]


def test_connections_that_apache_has_closed_do_not_count(cloud):
    """A pool of connections notices their end only when it needs them again."""
    context = ssl.create_default_context(cafile=cloud.folder / "ca.pem")
    with ExitStack() as stack:
        for _ in range(96 + 1):
            plain = socket.create_connection((PUBLIC, 443), 30, (NOISY, 0))
            link = stack.enter_context(context.wrap_socket(plain, server_hostname=PUBLIC))
            link.sendall(b"GET / HTTP/1.0\r\n\r\n")
            assert link.recv(12) == b"HTTP/1.1 302"


def test_a_flood_of_connections_leaves_room_for_others(cloud):
    """One client is cut off. Many clients fill the public port, but never the HAProxy that the services need."""
    _, most_files = resource.getrlimit(resource.RLIMIT_NOFILE)
    resource.setrlimit(resource.RLIMIT_NOFILE, (most_files, most_files))
    with ExitStack() as stack:
        cloud.stall(stack, NOISY, 443, 512)
        cloud.wait(queued=512 - 96, arrived=0)
        with pytest.raises((ConnectionError, ssl.SSLEOFError)):
            cloud.post(NOISY, "public", "too many")
        cloud.stall(stack, QUIET, 443, 512)
        cloud.stall(stack, "192.0.2.203", 443, 10)
        cloud.wait(queued=1024 - 2 * 96, arrived=0)
        assert read("ss", "-Hltn", f"src {PUBLIC}:443").split()[1] == "10"  # not accepted
        assert cloud.post(COMPUTE_NODE, "internal", "quick") == 201
    cloud.wait(queued=0, arrived=1)


def test_a_client_has_a_limited_number_of_waiting_requests(cloud):
    for _ in range(64):
        cloud.start(NOISY, "public", "slow")
    cloud.wait(queued=63, arrived=1)
    assert (cloud.post(NOISY, "public", "quick"), cloud.post(QUIET, "public", "quick")) == (429, 201)


def test_a_guess_delays_only_the_next_login_of_that_client(cloud):
    """That login was already waiting. Others pass it, and nobody is locked out."""
    cloud.start(NOISY, "public", "slow")
    cloud.wait(queued=0, arrived=1)
    cloud.start(NOISY, "public", "wrong")
    cloud.wait(queued=1, arrived=1)
    cloud.start(NOISY, "public", "right")
    cloud.wait(queued=2, arrived=1)
    cloud.answers.release()
    assert cloud.sent[1].result() == 401
    assert [cloud.post(QUIET, "public", "other") for _ in range(2)] == [201, 201]
    assert cloud.sent[2].result() == 201
    assert cloud.arrived == ["slow", "wrong", "other", "other", "right"]


def test_a_new_node_becomes_a_service_without_a_restart(cloud):
    addresses = (cloud.folder / "services").read_text().split()

    def tell(addresses):
        commands = request_limits.replace_addresses(addresses).replace(
            request_limits.SERVICE_ADDRESSES, str(cloud.folder / "services")
        )
        assert not read("sh", "-ec", request_limits._TELL_PROXY, "sh", str(cloud.folder / "admin.sock"), commands).strip()

    tell([*addresses, QUIET])
    cloud.start(QUIET, "internal", "slow")
    cloud.start(QUIET, "internal", "slow")
    cloud.wait(queued=0, arrived=2)
    tell(addresses)
    cloud.start(QUIET, "internal", "slow")
    cloud.start(QUIET, "internal", "slow")
    cloud.wait(queued=1, arrived=3)
