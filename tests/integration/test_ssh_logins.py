"""Logins to real hosts with sudo, with an ssh-agent, and through a jump host."""

from __future__ import annotations

import os
import subprocess
import time
from typing import TYPE_CHECKING

import pytest
from nornir.core.inventory import ConnectionOptions

from benchmarks.sshd import loopback_addresses, sshd
from nornir_stack.chains.chain import Chain
from nornir_stack.cli.main import main
from nornir_stack.commands import sh
from nornir_stack.connections import get_shell
from nornir_stack.connections.libvirt import _ssh_program, jump_config
from nornir_stack.errors import ConnectError, ConnectReason, TimedOutError
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.inventory import load
from nornir_stack.lab.host_system import wait_for
from nornir_stack.secret import Secret
from nornir_stack.selection.selectors import all_hosts
from nornir_stack.tasks.system.facts import facts
from nornir_stack.tasks.system.sysctl import sysctl
from tests.integration.conftest import nornir
from tests.integration.logins import PASSWORD, create_logins

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path
    from typing import Any

    from nornir_stack.lab import Lab
    from nornir_stack.reports.report import Report

# only the jump host can connect to its sshd
BEHIND = r"""
nft add table inet behind
nft add chain inet behind in '{ type filter hook input priority 0; }'
nft add rule inet behind in ip saddr "$1" tcp dport 22 drop
"""


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    lab = boot("door", "inner", nics={name: {"virbr1": "virtual"} for name in ("door", "inner")})
    create_logins(lab, "door", "inner")
    return lab


def run(lab: Lab, host: str, user: str, extras: dict[str, Any], *, fresh: str = "0") -> Report:
    """Set a sysctl and read the facts with this login."""
    nr = nornir(lab, {"any": [host]})
    known = {"known_hosts": str(lab.spec.state / "known_hosts")}
    nr.inventory.hosts[host].username = user
    nr.inventory.hosts[host].connection_options["ssh"] = ConnectionOptions(None, None, None, None, None, {**known, **extras})
    stage = Stage("login", hosts=all_hosts, tasks=(bind(facts), bind(sysctl, values={"net.ipv4.ip_forward": fresh})))
    report = Chain("trial.login", stage).run(nr)
    nr.close_connections()
    return report


def key(lab: Lab) -> dict[str, Any]:
    return {"client_keys": [str(lab.spec.state / "id_ed25519")]}


@pytest.mark.parametrize(("user", "extras"), [("ops", {}), ("asked", {"sudo_password": Secret(literal=PASSWORD)}), ("pty", {})])
def test_sudo(lab: Lab, user: str, extras: dict[str, Any]) -> None:
    """A login that is not root uses sudo, with a password if the host asks for one. A second run changes nothing.

    The password is in no log of the host.
    """
    value = "0" if user == "asked" else "1"
    assert run(lab, "door", user, {**key(lab), **extras}, fresh=value).exit_code == 0
    assert lab.enter("door", "cat", "/proc/sys/net/ipv4/ip_forward").stdout.strip() == value
    assert run(lab, "door", user, {**key(lab), **extras}, fresh=value).changed == ()
    told = lab.enter("door", "sh", "-c", 'grep -rF -- "$1" /var/log/[!j]* /root; journalctl | grep -F -- "$1"', "sh", PASSWORD)
    assert told.stdout == ""


@pytest.mark.parametrize(("user", "sudo"), [("root", False), ("ops", True), ("pty", True), ("ops", False)])
def test_the_lock_of_a_silent_client_expires(lab: Lab, monkeypatch: pytest.MonkeyPatch, user: str, *, sudo: bool) -> None:
    """The host finds the sshd of each kind of login. The first client sends keepalive messages, and the second one none."""
    monkeypatch.setattr("nornir_stack.connections.shell.locks.EXPIRY_SECONDS", 3.6)
    monkeypatch.setattr("nornir_stack.connections.ssh._KEEPALIVE_COUNT", 60)
    nr = nornir(lab, {"any": ["door"]})
    host = nr.inventory.hosts["door"]
    host.username = user
    host.connection_options["ssh"].extras = {**(host.connection_options["ssh"].extras or {}), "sudo": sudo}
    monkeypatch.setattr("nornir_stack.connections.ssh._KEEPALIVE_SECONDS", 0.3)
    living = get_shell(host, nr.config)
    living.lock("/run/lock/expiry", f"{user} {sudo}")
    time.sleep(8)
    assert living.alive
    living.unlock("/run/lock/expiry")
    host.close_connections()

    monkeypatch.setattr("nornir_stack.connections.ssh._KEEPALIVE_SECONDS", 0)
    silent = get_shell(host, nr.config)
    silent.lock("/run/lock/expiry", f"{user} {sudo}")
    wait_for(lambda: not silent.alive, 60, "the end of the silent connection")
    get_shell(host, nr.config).lock("/run/lock/expiry", "bob")
    get_shell(host, nr.config).unlock("/run/lock/expiry")
    host.close_connections()
    lab.enter("door", "sh", "-c", "rm -rf /run/lock/expiry* /tmp/expiry-*")


@pytest.mark.parametrize("forwarding", ["no", "yes"])
def test_sockets_of_a_host_are_opened_as_root(lab: Lab, forwarding: str) -> None:
    """Any login can open the sockets of databases and HAProxy, even if sshd forbids forwarding.

    A failed connection has its reason.
    """
    # systemctl waits until a restarted sshd listens, but not for a reloaded one
    script = 'echo "DisableForwarding $1" >/etc/ssh/sshd_config.d/zz.conf; systemctl restart ssh'
    assert lab.enter("door", "sh", "-c", script, "sh", "yes" if forwarding == "no" else "no").returncode == 0
    absent = str(lab.spec.network[250])
    nr = nornir(lab, {"any": ["door"]})
    host = nr.inventory.hosts["door"]
    for user in ("root", "ops", "pty", "asked"):
        extras = {"sudo_password": Secret(literal=PASSWORD)} if user == "asked" else {}
        host.username = user
        host.connection_options["ssh"].extras = {**(host.connection_options["ssh"].extras or {}), **extras}
        shell = get_shell(host, nr.config)
        shell.open_socket("/run/systemd/private").close()  # only root can connect
        with shell.open_socket(("127.0.0.1", 22)) as sshd:
            assert sshd.recv(4) == b"SSH-"
        reasons: dict[str | tuple[str, int], ConnectReason] = {
            "/run/nothing": ConnectReason.CLOSED,
            ("127.0.0.1", 1): ConnectReason.CLOSED,
        }
        if user == "root":
            reasons[absent, 22] = ConnectReason.NO_ROUTE
        for target, reason in reasons.items():
            with pytest.raises(ConnectError) as caught:
                shell.open_socket(target)
            assert caught.value.reason is reason, str(caught.value)
        host.close_connections()


@pytest.mark.parametrize("user", ["ops", "pty"])
def test_a_command_has_no_terminal_to_ask_at(lab: Lab, user: str) -> None:
    """A command has no terminal, even if sudo creates one (use_pty, the default since sudo 1.9.14).

    A timeout ends it with its child processes.
    """
    nr = nornir(lab, {"any": ["door"]})
    nr.inventory.hosts["door"].username = user
    shell = get_shell(nr.inventory.hosts["door"], nr.config)
    assert shell.by_sudo
    assert shell.run(sh("exec </dev/tty"), timeout=30).exit_code
    for stdin in (None, "few"):
        with pytest.raises(TimedOutError, match="The command was ended"):
            shell.run(sh("sleep 60 & sleep 61", stdin=stdin), timeout=0.5)
    assert shell.run(sh("pgrep -x -f 'sleep 6[01]'"), timeout=30).out == b""
    nr.close_connections()


def test_sudo_refuses_a_wrong_password(lab: Lab) -> None:
    """The error says that sudo refused the password. No report contains the password."""
    report = run(lab, "door", "asked", {**key(lab), "sudo_password": Secret(literal="wrong-password")})
    problems = " ".join(problem for stage in report.stages for problem in stage.problems)
    assert report.exit_code == 1
    assert "sudo" in problems
    assert "wrong-password" not in report.to_json()


@pytest.fixture
def agent(lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """Start an ssh-agent with the lab's key."""
    socket = tmp_path / "agent"
    with subprocess.Popen(["ssh-agent", "-D", "-a", str(socket)], stdout=subprocess.DEVNULL) as process:
        environment = {**os.environ, "SSH_AUTH_SOCK": str(socket)}
        while subprocess.run(["ssh-add", "-l"], env=environment, capture_output=True, check=False).returncode > 1:
            assert process.poll() is None
        subprocess.run(["ssh-add", "-q", str(lab.spec.state / "id_ed25519")], env=environment, check=True)
        monkeypatch.setenv("SSH_AUTH_SOCK", str(socket))
        yield
        process.terminate()


@pytest.mark.usefixtures("agent")
def test_an_agent_has_the_key(lab: Lab, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Without a key file, the library logs in with the agent's key."""
    monkeypatch.setenv("HOME", str(tmp_path))  # hide the user's own keys
    assert run(lab, "door", "root", {}).exit_code == 0


def test_a_jump_through_another_node(lab: Lab, tmp_path: Path) -> None:
    """ProxyJump in ssh_config reaches a host that has no direct connection. The library checks the host keys of both hosts."""
    addresses = {name: lab.spec.host(name).address.partition("/")[0] for name in ("door", "inner")}
    closed = lab.enter("inner", "sh", "-c", BEHIND, "sh", lab.spec.gateway)
    assert closed.returncode == 0, closed.stderr
    assert run(lab, "inner", "root", {**key(lab), "connect_timeout": 3}).exit_code != 0
    config = tmp_path / "config"
    state = lab.spec.state
    config.write_text(
        f"Host {addresses['inner']}\n  ProxyJump root@{addresses['door']}\n"
        f"Host *\n  UserKnownHostsFile {state}/known_hosts\n  IdentityFile {state}/id_ed25519\n"
    )
    assert run(lab, "inner", "ops", {**key(lab), "config": [str(config)]}).exit_code == 0
    (tmp_path / "known").write_text(
        "".join(line for line in (state / "known_hosts").read_text().splitlines(keepends=True) if "inner" in line)
    )
    config.write_text(config.read_text().replace(f"{state}/known_hosts", f"{tmp_path}/known"))
    report = run(lab, "inner", "ops", {**key(lab), "config": [str(config)], "known_hosts": str(tmp_path / "known")})
    problems = " ".join(problem for stage in report.stages for problem in stage.problems)
    assert f"the host key of the jump host {addresses['door']} is not trusted" in problems


VIRTUAL = {"door": "198.18.0.1", "inner": "198.18.0.11"}
HOSTS = """
door:
  hostname: {door}
  groups: [hypervisor]
  data: {{hypervisor: {{networks: {{virtual: {{address: 198.18.0.1}}}}}}}}
inner:
  hostname: 198.18.0.11
  groups: [vm]
  data: {{vm: {{hypervisor: door, networks: {{virtual: 198.18.0.11}}, authorized_keys: [{key}]}}}}
"""
DEFAULTS = """
username: root
connection_options: {{ssh: {{extras: {{known_hosts: {known}, client_keys: [{state}/id_ed25519], config: []}}}}}}
data: {{networks: {{lan: {{cidr: {lan}}}, virtual: {{cidr: 198.18.0.0/24}}}}}}
"""


def test_a_vm_behind_its_hypervisor(lab: Lab, tmp_path: Path, capfd: pytest.CaptureFixture[str]) -> None:
    """A VM in an isolated network is reached through its hypervisor, without any ssh_config. libvirt's ssh reaches it, too."""
    for name, address in VIRTUAL.items():
        script = 'ip address replace "$1/24" dev virbr1 && ip link set virbr1 up'
        assert lab.enter(name, "sh", "-c", script, "sh", address).returncode == 0
    state, folder = lab.spec.state, tmp_path / "inventory"
    known = tmp_path / "known_hosts"
    known.write_text((state / "known_hosts").read_text().replace("inner,", "198.18.0.11,"))
    folder.mkdir()
    door = lab.spec.host("door").address.partition("/")[0]
    (folder / "hosts.yaml").write_text(HOSTS.format(door=door, key=(state / "id_ed25519.pub").read_text().strip()))
    (folder / "groups.yaml").write_text("hypervisor: {}\nvm: {}\n")
    (folder / "defaults.yaml").write_text(DEFAULTS.format(known=known, state=state, lan=lab.spec.network))
    for _ in range(2):
        assert main(["exec", "uname -n", "--limit", "inner", "-i", str(folder)]) == 0
        assert "inner" in capfd.readouterr().out.splitlines()
    assert main(["inventory", "show", "-i", str(folder)]) == 0
    assert "ssh root@198.18.0.11 through door" in capfd.readouterr().out
    inner = load(folder).require().inventory.hosts["inner"]
    program = _ssh_program(str(known), jump_config(inner))
    words = [program, "-o", "BatchMode=yes", "-i", str(state / "id_ed25519"), "root@198.18.0.11", "uname -n"]
    assert subprocess.run(words, capture_output=True, check=True, text=True).stdout == "inner\n"


def test_the_hosts_of_a_benchmark_have_their_own_locks(tmp_path, monkeypatch):
    """A script replaces sshd, which this machine need not have. Each host takes the same lock, and keeps it."""
    (tmp_path / "sshd").write_text("#!/bin/sh\nexec flock -Fn /run/lock/benchmark sh -c 'echo listening >&2; exec sleep 600'\n")
    (tmp_path / "sshd").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    with sshd(tmp_path, loopback_addresses(3)):
        assert [log.read_text() for log in tmp_path.glob("log *")] == ["listening\n"] * 3
