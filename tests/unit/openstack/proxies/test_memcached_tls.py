"""The way to memcached: the real HAProxy in a network namespace, and the upgrade of a cloud on scripted hosts."""

import socket
import socketserver
import ssl
import threading
from contextlib import ExitStack, suppress

import pytest

from nornir_stack import Node, bind, hosts
from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks.keys.certificate_authority import sign_certificate
from nornir_stack.tasks.openstack.existing.shape import PROXY_CONFIG
from nornir_stack.tasks.openstack.horizon.sessions import SESSIONS
from nornir_stack.tasks.openstack.proxies.memcached_tls import CLEAR_TEXT_CLIENTS, require_cache_tls, write_clear_text_clients
from nornir_stack.tasks.openstack.security.install_certificates import cloud_authority, erlang_authority
from nornir_stack.tasks.openstack.service_setup.first_start import without_address
from nornir_stack.tasks.openstack.topology import get_topology
from tests.unit.openstack.proxies.test_request_limits import INTERNAL, write_files
from tests.unit.own_network import own_network, running
from tests.unit.readers import read
from tests.unit.site.three_machines import open_cloud

CONTROLLER = hosts("control1")


class Cache(socketserver.StreamRequestHandler):
    def handle(self):
        if self.rfile.readline():
            self.wfile.write(b"VERSION\r\n")


def answers(address, port, context=None):
    with suppress(OSError), ExitStack() as stack:
        link = stack.enter_context(socket.create_connection((address, port), 30))
        if context:
            link = stack.enter_context(context.wrap_socket(link, server_hostname=address))
        link.sendall(b"version\r\n")
        return link.recv(100) == b"VERSION\r\n"
    return False


@pytest.fixture
def inventory(tmp_path):
    inventory = open_cloud(tmp_path, 3, {"10.77.32.": "192.0.2."}).inventory
    write_files(tmp_path, inventory)
    return inventory


@pytest.fixture
def start_proxy(tmp_path):
    with own_network(), ExitStack() as stack:
        server = stack.enter_context(socketserver.ThreadingTCPServer(("127.0.0.1", 11211), Cache))
        threading.Thread(target=server.serve_forever).start()
        stack.callback(server.shutdown)

        def start():
            stack.enter_context(running("haproxy", "-f", tmp_path / "haproxy.cfg"))
            wait_for(lambda: "127.0.0.2:5000" in read("ss", "-tln") and (tmp_path / "admin.sock").exists(), 60, "HAProxy")

        yield start


@pytest.mark.heavy
def test_the_virtual_ip_wants_a_certificate_of_the_cloud(tmp_path, inventory, start_proxy):
    start_proxy()
    host, port = get_topology(inventory).memcached.split(":")
    assert (host, answers(host, int(port))) == ("127.0.0.1", True)
    assert not answers(INTERNAL, 11211)
    assert not answers(INTERNAL, 11212)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations(tmp_path / "ca.pem")
    assert not answers(INTERNAL, 11212, context)
    context.load_cert_chain(tmp_path / "server.pem")
    assert answers(INTERNAL, 11212, context)


@pytest.mark.heavy
@pytest.mark.parametrize("is_own_authority", [True, False], ids=["a compute node", "another CA"])
def test_no_token_goes_to_another_server(tmp_path, inventory, start_proxy, is_own_authority):
    if is_own_authority:
        certificate = sign_certificate(cloud_authority(inventory), "192.0.2.31", for_browsers=True)
    else:
        certificate = sign_certificate(erlang_authority(inventory), get_topology(inventory).internal_host, for_browsers=True)
    (tmp_path / "other.pem").write_text(certificate.reveal())
    config = tmp_path / "haproxy.cfg"
    bind_line = f"bind {INTERNAL}:11212 ssl crt {tmp_path}"
    config.write_text(config.read_text().replace(f"{bind_line}/server.pem", f"{bind_line}/other.pem"))
    start_proxy()
    assert not answers("127.0.0.1", 11212)


@pytest.mark.heavy
def test_clear_text_ends_without_a_restart(tmp_path, inventory, start_proxy):
    (tmp_path / "clear-text").write_text("0.0.0.0/0\n")
    start_proxy()
    assert answers(INTERNAL, 11211)
    read("socat", "-", f"UNIX-CONNECT:{tmp_path}/admin.sock", stdin=f"clear acl {tmp_path}/clear-text\n")
    assert (answers(INTERNAL, 11211), answers("127.0.0.1", 11212)) == (False, True)


def write_list(task):
    write_clear_text_clients(Node(task))


@pytest.mark.parametrize("is_old", [True, False])
def test_only_an_upgrade_admits_clear_text(scripted, tmp_path, is_old):
    """It does so until its end, also after an interruption, and never again."""
    site = scripted(open_cloud(tmp_path))
    files = site["control1"].files
    site["control1"].answer("socat")
    if is_old:
        files[PROXY_CONFIG] = "listen memcached"
    for _ in range(2):
        assert site.run(write_list, on=CONTROLLER).ok
        files[PROXY_CONFIG] = "listen memcached"
        assert ("0.0.0.0/0" in files[CLEAR_TEXT_CLIENTS]) == is_old
    assert site.run(bind(require_cache_tls, horizon=True), on=CONTROLLER).ok
    assert ("control1: refuse clear text for memcached" in site.changes) == is_old
    assert site.run(write_list, on=CONTROLLER).changed == ()
    assert "0.0.0.0/0" not in files[CLEAR_TEXT_CLIENTS]


@pytest.mark.parametrize(("horizon", "has_dashboard", "ends"), [(False, True, False), (False, False, True), (True, True, True)])
def test_a_dashboard_that_the_run_leaves_out_keeps_its_sessions(scripted, tmp_path, horizon, has_dashboard, ends):
    site = scripted(open_cloud(tmp_path))
    site["control1"].files[CLEAR_TEXT_CLIENTS] = "0.0.0.0/0\n"
    if has_dashboard:
        site["control1"].files[SESSIONS] = f"{get_topology(site.nr.inventory).internal_host}:11211"
    report = site.run(bind(require_cache_tls, horizon=horizon), on=CONTROLLER, dry_run=True)
    assert bool(report.changed) == ends


@pytest.mark.parametrize("before", [["-l 127.0.0.1"], ["-l 127.0.0.1", "-l 10.0.0.1"], ["-l 10.0.0.1"], []])
def test_memcached_listens_only_at_the_loopback_address(before):
    assert without_address(["-m 64", *before], "10.0.0.1") == ["-m 64", "-l 127.0.0.1"]
