"""SSH connections: logins, host keys, errors, and lost connections."""

from __future__ import annotations

import os
import socket
import sys
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from ipaddress import ip_network
from pathlib import Path
from typing import TYPE_CHECKING, Any

import asyncssh
import pytest
from asyncssh.constants import MSG_IGNORE
from nornir.core.configuration import Config
from nornir.core.inventory import ConnectionOptions, Defaults, Group, Groups, Host, Hosts, Inventory, ParentGroups
from nornir.core.plugins.connections import ConnectionPluginRegister

from nornir_stack.commands import command, sh
from nornir_stack.connections import acquire_lock, get_connection, get_shell, interrupt_command, login_parameters
from nornir_stack.connections.jump_hosts import RoutedDefaults
from nornir_stack.connections.netmiko import get_device
from nornir_stack.connections.ssh import SshPlugin
from nornir_stack.errors import (
    AuthenticationError,
    ConnectError,
    ConnectionLostError,
    ConnectReason,
    HostKeyError,
    TimedOutError,
    UsageError,
)
from nornir_stack.secret import Secret
from nornir_stack.settings import Route
from nornir_stack.testing.ssh_server import PASSWORD, USER, Guard, SshServer, serving
from tests.unit.shells import until

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir_stack.connections.shell.connection import ShellConnection


@pytest.fixture
def server(tmp_path: Path) -> Iterator[SshServer]:
    ConnectionPluginRegister.auto_register()
    with serving(tmp_path) as running:
        yield running


def opened(server: SshServer, password: str | Secret | None = None, **extras: Any) -> ShellConnection:
    plugin = SshPlugin()
    plugin.open("127.0.0.1", USER, password, server.port, None, server.extras(**extras))
    return plugin.connection


def host_of(server: SshServer, **extras: Any) -> Host:
    options = {"ssh": ConnectionOptions(extras=server.extras(**extras))}
    return Host("db1", hostname="127.0.0.1", port=server.port, username=USER, connection_options=options)


def test_key_login(server: SshServer) -> None:
    """A key opens a root shell."""
    shell = opened(server)
    assert shell.root == (os.geteuid() == 0)
    assert shell.run(command("id", "-u"), timeout=60).text == str(os.geteuid())
    shell.close()
    assert not shell.alive


def test_named_keys_are_offered_without_the_agent(server: SshServer, monkeypatch: pytest.MonkeyPatch) -> None:
    """The keys of an agent would use up the attempts that sshd allows. Without named keys the agent is asked.

    Source: https://github.com/ansible/ansible/issues/26749
    """
    monkeypatch.setenv("SSH_AUTH_SOCK", "/run/agent")
    asked: list[str] = []

    async def open_agent(path: str) -> None:
        asked.append(path)
        raise FileNotFoundError(path)

    monkeypatch.setattr("asyncssh.agent.open_agent", open_agent)
    opened(server).close()
    assert "/run/agent" not in asked
    opened(server, PASSWORD, client_keys=None).close()
    assert "/run/agent" in asked


def test_a_named_key_with_a_passphrase_needs_the_agent(
    server: SshServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The agent has the key. Without an agent, the error names the passphrase.

    Source: https://github.com/ansible/ansible/issues/2155
    """
    key = asyncssh.read_private_key(server.client_key)
    key.write_private_key(tmp_path / "locked", "pkcs8-pem", passphrase=PASSWORD)
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    with pytest.raises(AuthenticationError, match="Passphrase"):
        opened(server, client_keys=[str(tmp_path / "locked")])

    async def get_keys(*_: object) -> object:
        return asyncssh.load_keypairs([key])

    monkeypatch.setenv("SSH_AUTH_SOCK", "/run/agent")
    monkeypatch.setattr(asyncssh.SSHAgentClient, "get_keys", get_keys)
    opened(server, client_keys=[str(tmp_path / "locked")]).close()


def test_an_rsa_key_is_not_validated(server: SshServer, tmp_path: Path) -> None:
    """The validation takes longer than ten logins. A second key with a wrong number shows that it is left out."""
    key: Any = asyncssh.generate_private_key("ssh-rsa", key_size=1024)
    numbers = bytearray(key.encode_ssh_private())
    numbers[200] ^= 1  # in the private exponent
    key.encode_ssh_private = lambda: bytes(numbers)
    key.write_private_key(tmp_path / "id_rsa")
    opened(server, client_keys=[server.client_key, str(tmp_path / "id_rsa")]).close()


@pytest.mark.parametrize("password", [PASSWORD, Secret(literal=PASSWORD)])
def test_password_login(server: SshServer, password: str | Secret) -> None:
    """The password can be a text or a Secret."""
    shell = opened(server, password, client_keys=[])
    assert shell.run(command("true"), timeout=60).ok
    shell.close()


def test_a_refused_password_is_not_in_the_error(server: SshServer) -> None:
    """The error names the user and what to check."""
    with pytest.raises(AuthenticationError, match="'root' was refused") as caught:
        opened(server, "wrong horse", client_keys=[])
    assert "wrong horse" not in str(caught.value)


def test_a_wrong_host_key_is_refused(server: SshServer) -> None:
    """The error names the file, the line, and the command that removes the old key."""
    other = asyncssh.generate_private_key("ssh-ed25519").export_public_key().decode()
    Path(server.known_hosts).write_text(f"# first\n[127.0.0.1]:{server.port} {other}", "utf-8")
    with pytest.raises(HostKeyError, match=r"known_hosts line 2\. .*ssh-keygen -R '\[127\.0\.0\.1\]:"):
        opened(server)


def test_an_unknown_host_key_is_refused(server: SshServer) -> None:
    """There is no trust on first use."""
    Path(server.known_hosts).write_text("", "utf-8")
    with pytest.raises(HostKeyError, match="does not contain this host"):
        opened(server)


def test_a_changed_file_of_host_keys_is_read_again(server: SshServer) -> None:
    """The keys are read once for many connections. A key that is removed from the file counts for the next connection."""
    opened(server).close()
    keys = Path(server.known_hosts).read_text("utf-8")
    Path(server.known_hosts).write_text("", "utf-8")
    with pytest.raises(HostKeyError, match="does not contain this host"):
        opened(server)
    Path(server.known_hosts).write_text(keys, "utf-8")
    opened(server).close()


def test_a_damaged_line_of_known_hosts_is_skipped(server: SshServer) -> None:
    """The other lines still count, as for OpenSSH. A comment need not be UTF-8.

    Source: https://github.com/ronf/asyncssh/issues/36
    """
    file = Path(server.known_hosts)
    keys = file.read_bytes()
    file.write_bytes(b"=\n# M\xfcller\n" + keys)
    opened(server).close()
    file.write_bytes(keys)


def test_a_banner_need_not_be_utf_8(server: SshServer, monkeypatch: pytest.MonkeyPatch) -> None:
    """OpenSSH also logs in if the banner is in Latin-1.

    Source: https://github.com/ansible/ansible/issues/6309
    """

    def begin_auth(*_: object) -> bool:
        server.connections[-1].send_auth_banner(b"Zutritt f\xfcr Befugte\n")  # type: ignore[arg-type]
        return True

    monkeypatch.setattr(Guard, "begin_auth", begin_auth)
    opened(server).close()


@pytest.mark.parametrize(("setting", "cipher"), [("", "aes128-gcm@openssh.com"), ("Ciphers aes256-ctr\n", "aes256-ctr")])
def test_the_cipher(server: SshServer, tmp_path: Path, setting: str, cipher: str) -> None:
    """The cipher is the one that costs least, unless ssh_config has another."""
    config = tmp_path / "config"
    config.write_text(setting, "utf-8")
    plugin = SshPlugin()
    plugin.open("127.0.0.1", USER, None, server.port, None, server.extras(config=[str(config)]))
    assert plugin.connection._transport._connection.get_extra_info("send_cipher") == cipher  # type: ignore[attr-defined]
    plugin.close()


def test_the_host_key_check_cannot_be_disabled(server: SshServer, tmp_path: Path) -> None:
    """`UserKnownHostsFile none` in ssh_config is an error."""
    config = tmp_path / "config"
    config.write_text("Host *\n  UserKnownHostsFile none\n", "utf-8")
    with pytest.raises(UsageError, match="disables the check of the host key"):
        opened(server, known_hosts=None, config=[str(config)])


def test_files_of_ssh_config_need_not_exist(server, tmp_path):
    """OpenSSH skips them too."""
    config = tmp_path / "config"
    keys = f"IdentityFile {tmp_path}/retired\nIdentityFile {server.client_key}\n"
    config.write_text(f"{keys}UserKnownHostsFile {tmp_path}/gone {server.known_hosts}\n")
    opened(server, known_hosts=None, client_keys=None, config=[str(config)]).close()


def test_ssh_config_is_read(server: SshServer, tmp_path: Path) -> None:
    """An alias with another address, port and user works as a hostname."""
    config = tmp_path / "config"
    config.write_text(f"Host alias\n  HostName 127.0.0.1\n  Port {server.port}\n  User {USER}\n", "utf-8")
    plugin = SshPlugin()
    plugin.open("alias", None, None, None, None, server.extras(config=[str(config)]))
    assert plugin.connection.run(command("true"), timeout=60).ok
    plugin.close()


RELAY = """
import os, socket, sys, threading
far = socket.create_connection(("127.0.0.1", int(sys.argv[1])))
def back():
    while piece := far.recv(65536):
        os.write(1, piece)
threading.Thread(target=back, daemon=True).start()
while piece := os.read(0, 65536):
    far.sendall(piece)
"""


def test_a_host_behind_a_proxy_command(server: SshServer, tmp_path: Path) -> None:
    """Errors name the host's own address and port."""
    relay, config = tmp_path / "relay.py", tmp_path / "config"
    relay.write_text(RELAY, "utf-8")
    config.write_text(f"Host *\n  ProxyCommand {sys.executable} {relay} {server.port}\n", "utf-8")
    shell = opened(server, config=[str(config)])
    with pytest.raises(TimedOutError, match=rf"127\.0\.0\.1:{server.port}: "):
        shell.run(command("sleep", "60"), timeout=0.2)
    shell.close()


class JumpHost:
    """A shell that connects from this machine."""

    def __init__(self) -> None:
        self.targets: list[object] = []

    def open_socket(self, target: tuple[str, int]) -> socket.socket:
        """Connect, and remember the target."""
        self.targets.append(target)
        return socket.create_connection(target)


@pytest.mark.parametrize(
    ("own", "uses"), [("", 1), ("ProxyCommand {command}", 0), ("ProxyJump none", 0), ("ProxyCommand none", 0)]
)
def test_a_host_behind_a_jump_host(server: SshServer, tmp_path: Path, own: str, uses: int) -> None:
    """The library connects through the jump host, unless ssh_config says something else. The host's key is checked."""
    relay, config, jump = tmp_path / "relay.py", tmp_path / "config", JumpHost()
    relay.write_text(RELAY, "utf-8")
    config.write_text(f"Host *\n  {own.format(command=f'{sys.executable} {relay} {server.port}')}\n", "utf-8")
    shell = opened(server, config=[str(config)], open_shell=lambda: jump)
    assert shell.run(command("id", "-u"), timeout=60).text == str(os.geteuid())
    shell.close()
    assert jump.targets == [("127.0.0.1", server.port)] * uses
    Path(server.known_hosts).write_text("", "utf-8")
    with pytest.raises(HostKeyError):
        opened(server, open_shell=lambda: jump)


def test_jump_hosts_have_their_own_connection(server: SshServer, monkeypatch: pytest.MonkeyPatch) -> None:
    """The hosts behind a hypervisor keep their connections when the hypervisor's own is closed. Errors name both hosts."""
    monkeypatch.setattr("nornir_stack.connections.jump_hosts._own_address", lambda _: None)
    defaults = RoutedDefaults()
    behind, jump = host_of(server), host_of(server)
    known = Path(server.known_hosts)
    known.write_text(f"{known.read_text('utf-8')}\n{known.read_text('utf-8').replace('127.0.0.1', 'localhost')}", "utf-8")
    jump.name, jump.hostname, behind.defaults = "hv1", "localhost", defaults
    defaults.hosts, defaults.routes = Hosts({"hv1": jump}), (Route(ip_network("127.0.0.1/32"), "hv1"),)
    shell = get_shell(behind, Config())
    assert shell.run(command("id", "-u"), timeout=60).text == str(os.geteuid())
    assert len(server.connections) == 2
    get_shell(jump, Config())
    jump.close_connection("ssh")
    assert shell.run(command("id", "-u"), timeout=60).text == str(os.geteuid())
    for host in (behind, jump):
        host.close_connections()
    jump.port = 1
    with pytest.raises(ConnectError, match=r"localhost:1: the port is closed.* reaches 127\.0\.0\.1 only through hv1"):
        get_shell(behind, Config())


def test_a_closed_port_is_a_connect_error() -> None:
    """The error names the host and the port."""
    with socket.create_server(("127.0.0.1", 0)) as taken:
        port = taken.getsockname()[1]
    with pytest.raises(ConnectError, match=rf"127\.0\.0\.1:{port}: the port is closed"):
        SshPlugin().open("127.0.0.1", USER, None, port, None, {"client_keys": []})


def test_a_missing_route_does_not_blame_the_host() -> None:
    """Linux answers a TCP connection to a multicast address as it does without a route, and sends nothing."""
    with pytest.raises(ConnectError, match="Check the network of this machine first"):
        SshPlugin().open("224.0.0.1", USER, None, 22, None, {"client_keys": []})


def test_a_silent_port_times_out(tmp_path: Path) -> None:
    """The server accepts the connection but does not answer."""
    with socket.create_server(("127.0.0.1", 0)) as silent:
        (tmp_path / "known_hosts").touch()
        extras = {"known_hosts": str(tmp_path / "known_hosts"), "connect_timeout": 0.3}
        with pytest.raises(ConnectError, match=r"no answer within 0\.3 s"):
            SshPlugin().open("127.0.0.1", USER, None, silent.getsockname()[1], None, extras)


def test_a_missing_known_hosts_file_is_a_host_key_error(server: SshServer, tmp_path: Path) -> None:
    """A missing file contains no host."""
    with pytest.raises(HostKeyError, match="none does not contain this host"):
        opened(server, known_hosts=str(tmp_path / "none"))


def test_an_unknown_option_is_refused() -> None:
    """A misspelled option is not ignored."""
    with pytest.raises(UsageError, match="Unknown option 'known_host'"):
        SshPlugin().open("127.0.0.1", USER, None, 22, None, {"known_host": "x"})


def test_missing_sudo_is_an_authentication_error(server: SshServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The error names the setting for sudo."""
    monkeypatch.setenv("PATH", str(tmp_path))
    with pytest.raises(AuthenticationError, match=r"sudo refused the password.*sudo_password"):
        opened(server, sudo=True, sudo_password="swordfish")


def test_a_connection_that_is_lost_while_a_command_runs(server: SshServer, tmp_path: Path) -> None:
    """The error says that the command may still run. The connection is not alive any more."""
    shell, begun = opened(server), tmp_path / "begun"

    def cut() -> None:
        until(begun.exists)
        server.cut()

    thread = threading.Thread(target=cut)
    thread.start()
    with pytest.raises(ConnectionLostError, match=r"the connection was lost while .* may still run"):
        shell.run(sh(f"echo >{begun}; exec sleep 3"), timeout=20)
    thread.join()
    assert not shell.alive
    with pytest.raises(ConnectionLostError):
        shell.run(command("true"), timeout=5)
    shell.close()


def test_a_slow_pam_session_is_not_a_lost_connection(server: SshServer, monkeypatch: pytest.MonkeyPatch) -> None:
    """PAM may need 25 seconds if logind is broken. A connection that hangs later is still noticed."""
    monkeypatch.setattr("nornir_stack.connections.ssh._KEEPALIVE_SECONDS", 0.3)
    monkeypatch.setattr(Guard, "auth_completed", lambda _: time.sleep(1.5), raising=False)
    shell, woken = opened(server), threading.Event()
    assert shell.run(command("id", "-u"), timeout=60).text == str(os.geteuid())
    server.loop.call_soon_threadsafe(woken.wait)
    with pytest.raises(ConnectionLostError):
        shell.run(command("true"), timeout=20)
    woken.set()
    shell.close()


def test_connect_timeout_always_tries_again(server: SshServer, monkeypatch: pytest.MonkeyPatch) -> None:
    """Other callers get the last error again. The confirmation of a network change uses this."""
    monkeypatch.setattr("nornir_stack.connections._SLOW_SECONDS", 0.0)
    host = host_of(server)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        host.port = silent.getsockname()[1]
        with pytest.raises(ConnectError, match="no answer"):
            get_connection(host, "ssh", Config(), connect_timeout=0.2)
    host.port = server.port
    with pytest.raises(ConnectError, match="no answer"):
        get_connection(host, "ssh", Config())
    assert get_connection(host, "ssh", Config(), connect_timeout=10).alive
    host.close_connections()


def test_threads_share_one_connection(server: SshServer) -> None:
    """Many threads that need a connection open only one."""
    host, found = host_of(server), set()
    threads = [threading.Thread(target=lambda: found.add(get_shell(host, Config()))) for _ in range(8)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    assert len(found) == len(server.connections) == 1
    host.close_connections()


def test_a_lost_connection_is_replaced_with_its_lock(server: SshServer, tmp_path: Path) -> None:
    """The new connection has no facts of the old one."""
    host, path = host_of(server), str(tmp_path / "lock")
    first = get_shell(host, Config())
    first.facts["kernel"] = "old"
    acquire_lock(host, Config(), path, "ann")
    server.cut()
    until(lambda: not first.alive)
    second = get_shell(host, Config())
    assert (second is not first, second.facts, second.locks) == (True, {}, {path: "ann"})
    host.close_connections()


def test_a_filtered_inventory_shares_the_connection(server: SshServer) -> None:
    """`filter()` keeps the host objects."""
    host = host_of(server)
    inventory = Inventory(Hosts({"db1": host}))
    shell = get_shell(host, Config())
    assert get_shell(inventory.filter(name="db1").hosts["db1"], Config()) is shell
    host.close_connections()


def test_interrupt_of_a_host_without_connection_does_nothing(server: SshServer) -> None:
    """An interrupt does not open a connection."""
    interrupt_command(host_of(server))
    assert not server.connections


def test_extras_merge_key_by_key() -> None:
    """A host that adds one option keeps the inherited options. None removes an option.

    Source: https://github.com/nornir-automation/nornir/issues/452
    """
    defaults = Defaults(connection_options={"ssh": ConnectionOptions(extras={"known_hosts": "/k", "client_keys": ["/a"]})})
    group = Group("db", connection_options={"ssh": ConnectionOptions(extras={"client_keys": ["/b"], "sudo": True})})
    own = {"ssh": ConnectionOptions(extras={"connect_timeout": 3, "sudo": None})}
    host = Host("db1", groups=ParentGroups([group]), defaults=defaults, connection_options=own)
    assert login_parameters(host, "ssh")["extras"] == {"known_hosts": "/k", "client_keys": ["/b"], "connect_timeout": 3}


def test_options_are_inherited_and_not_written_into_the_host() -> None:
    """The order is: the host, its groups, the defaults, and the host's attributes."""
    group = Group("db", connection_options={"ssh": ConnectionOptions(port=23, extras={"sudo": True})})
    defaults = Defaults(connection_options={"ssh": ConnectionOptions(username="ann", port=24)})
    own = {"ssh": ConnectionOptions(hostname="10.0.0.1")}
    host = Host("db1", groups=ParentGroups([group]), defaults=defaults, connection_options=own, password="x")
    Inventory(Hosts({"db1": host}), Groups({"db": group}), defaults)
    found = login_parameters(host, "ssh")
    wanted = {
        "hostname": "10.0.0.1",
        "port": 23,
        "username": "ann",
        "password": "x",
        "platform": None,
        "extras": {"sudo": True},
    }
    assert found == wanted
    assert own["ssh"].port is None


def forbid_forwarding(monkeypatch: pytest.MonkeyPatch) -> None:
    """Answer as sshd does with `DisableForwarding yes`."""

    def refuse(code: int) -> Callable[..., bool]:
        def refused(*_: object) -> bool:
            raise asyncssh.ChannelOpenError(code, "open failed")

        return refused

    monkeypatch.setattr(Guard, "connection_requested", refuse(asyncssh.OPEN_ADMINISTRATIVELY_PROHIBITED))
    monkeypatch.setattr(Guard, "unix_connection_requested", refuse(asyncssh.OPEN_CONNECT_FAILED))


@pytest.mark.parametrize("forwarding", [True, False])
@pytest.mark.parametrize("kind", ["tcp", "unix", "sudo"])
def test_open_socket_connects_from_the_host(
    server: SshServer, tmp_path: Path, kind: str, monkeypatch: pytest.MonkeyPatch, *, forwarding: bool
) -> None:
    """TCP and Unix sockets work in both directions, even after a login by sudo, and if sshd forbids forwarding."""
    if not forwarding:
        forbid_forwarding(monkeypatch)
    (tmp_path / "sudo").write_text('#!/bin/sh\nshift 2; exec "$@"\n', "utf-8")  # sudo -n -- COMMAND...
    (tmp_path / "sudo").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    shell = opened(server, sudo=kind == "sudo")
    path, last = str(tmp_path / "socket"), os.urandom(3_000_000)
    listener = socket.create_server(("127.0.0.1", 0)) if kind == "tcp" else socket.socket(socket.AF_UNIX)
    if kind != "tcp":
        listener.bind(path)
        listener.listen()
    with listener, shell.open_socket(listener.getsockname() if kind == "tcp" else path) as ours:
        theirs, _ = listener.accept()
        with theirs:
            ours.sendall(b"ping")
            assert theirs.recv(10) == b"ping"
            theirs.sendall(b"pong")
            assert ours.recv(10) == b"pong"
            with ThreadPoolExecutor(1) as pool:
                sent = pool.submit(theirs.sendall, last)
                sent.add_done_callback(lambda _: theirs.close())
                assert b"".join(iter(lambda: ours.recv(1 << 20), b"")) == last
    for nothing in (str(tmp_path / "nothing"), ("127.0.0.1", 1)):
        with pytest.raises(ConnectError, match="no answer at") as caught:
            shell.open_socket(nothing)
        assert caught.value.reason is ConnectReason.CLOSED
    shell.close()


def test_an_error_has_a_reason(server: SshServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Code can tell a refused login from a missing key, an unknown name, a closed port and a foreign host key."""
    (tmp_path / "none").touch()
    asyncssh.generate_private_key("ssh-ed25519").write_private_key(tmp_path / "other")
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("SSH_AUTH_SOCK", raising=False)
    cases: list[tuple[str, int, dict[str, Any], ConnectReason]] = [
        ("127.0.0.1", server.port, {"client_keys": [str(tmp_path / "other")]}, ConnectReason.REFUSED),
        ("127.0.0.1", server.port, {"client_keys": []}, ConnectReason.NO_KEY),
        ("127.0.0.1", server.port, {"client_keys": ["/no/such/key"]}, ConnectReason.NO_KEY),
        ("127.0.0.1", server.port, {"known_hosts": str(tmp_path / "none")}, ConnectReason.HOST_KEY),
        ("127.0.0.1", 1, {}, ConnectReason.CLOSED),
        ("no-such-host.invalid", 22, {}, ConnectReason.NAME),
    ]
    for hostname, port, extras, reason in cases:
        with pytest.raises(ConnectError) as caught:
            SshPlugin().open(hostname, USER, None, port, None, server.extras(**extras))
        assert caught.value.reason is reason, str(caught.value)


async def _router(process: asyncssh.SSHServerProcess[bytes]) -> None:
    """Behave like a Cisco IOS device with a prompt, an echo and a configuration mode."""
    mode, lines = b"", []
    process.stdout.write(b"router#")
    while True:
        line = (await process.stdin.readuntil(b"\n")).strip()
        if line == b"exit":
            break
        if line == b"reload":
            continue
        if line.startswith(b"configure"):
            mode = b"(config)"
        elif line == b"end":
            mode = b""
        elif mode:
            lines.append(line)
        said = b"hostname " + b"/".join(lines) + b"\r\n" if line == b"show running-config" else b""
        process.stdout.write(line + b"\r\n" + said + b"router" + mode + b"#")
    process.exit(0)


def test_a_network_device_is_read_and_configured(tmp_path: Path) -> None:
    """The host key is checked."""
    ConnectionPluginRegister.auto_register()
    with serving(tmp_path, _router) as server:
        extras: dict[str, Any] = {"alt_key_file": server.known_hosts, "password": Secret(literal=PASSWORD)}
        options = {"netmiko": ConnectionOptions(platform="ios", extras=extras)}
        host = Host("r1", hostname="127.0.0.1", port=server.port, username=USER, connection_options=options)
        router = get_device(host, Config())
        router.change(["vlan 7"])
        assert "hostname /vlan 7/" in router.read("show running-config")
        with pytest.raises(TimedOutError, match=r"no prompt within 0\.3 s after: reload"):
            router.read("reload", timeout=0.3)
        host.close_connections()
        Path(server.known_hosts).write_text("", "utf-8")
        with pytest.raises(HostKeyError, match="r1: the host key is not trusted"):
            get_device(host, Config())


def test_connection_by_name(server: SshServer) -> None:
    """All of Nornir's connection plugins can be opened by name."""
    host = host_of(server)
    assert get_connection(host, "ssh", Config()) is get_shell(host, Config())
    host.close_connections()


@pytest.mark.parametrize(
    ("key", "remedy"), [("nornir-stack/lab/demo/id_ed25519", "nornir-stack lab up"), (".ssh/cloud", "Correct 'client_keys'.")]
)
def test_the_remedy_for_a_missing_key(tmp_path: Path, key: str, remedy: str) -> None:
    """`lab up` writes the key of a lab, so the inventory of the demo needs no correction."""
    with pytest.raises(AuthenticationError) as raised:
        SshPlugin().open("127.0.0.1", USER, None, 22, None, {"client_keys": [str(tmp_path / key)], "config": []})
    assert str(raised.value).endswith(remedy)


@pytest.mark.parametrize("end", [" J\u00fcrgen's laptop".encode(), b" J\xfcrgen", b" # new\r", b"\t"])
def test_a_host_key_can_have_any_comment(server, end):
    file = Path(server.known_hosts)
    file.write_bytes(b" ".join(file.read_bytes().split()[:3]) + end + b"\n")
    opened(server).close()


@pytest.mark.parametrize("line", ["# J\u00fcrgen".encode(), b"Compression no # slow\r", b"Include /nowhere/*"])
def test_ssh_config_as_openssh_takes_it(server, tmp_path, line):
    config = tmp_path / "config"
    config.write_bytes(line + b"\n")
    opened(server, config=[str(config)]).close()


def test_ssh_config_in_another_encoding_is_named(server, tmp_path):
    config = tmp_path / "config"
    config.write_bytes(b"# J\xfcrgen\n")
    with pytest.raises(UsageError, match=r"/config or a file .* Save it as UTF-8"):
        opened(server, config=[str(config)])


@pytest.mark.parametrize(("config", "has_empty_packets"), [("", False), ("Ciphers aes128-ctr", True)])
def test_aes_gcm_needs_no_empty_packets(server, tmp_path, monkeypatch, config, has_empty_packets):
    """This fails if asyncssh renames its private method, and uploads become slow again."""
    kinds, send = [], asyncssh.SSHClientConnection._send_packet

    def note(connection, kind, *rest):
        kinds.append(kind)
        send(connection, kind, *rest)

    monkeypatch.setattr(asyncssh.SSHClientConnection, "_send_packet", note)
    (tmp_path / "config").write_text(config)
    shell = opened(server, config=[str(tmp_path / "config")])
    kinds.clear()
    assert shell.run(command("cat", stdin="x" * 100_000)).text == "x" * 100_000
    assert (MSG_IGNORE in kinds) == has_empty_packets
    shell.close()
