"""A line that a network device rejects is an error. The device is an SSH server with a prompt, and the client is netmiko."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

import pytest
from nornir_netmiko import netmiko_send_command

import nornir_stack
from nornir_stack import Chain, ConnectError, DeviceClient, DeviceError, Node, Result, Stage, UsageError, all_hosts
from nornir_stack.connections.device_answers import change_error, read_error
from nornir_stack.connections.netmiko import get_device
from nornir_stack.testing.ssh_server import PASSWORD, USER, serving

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    import asyncssh
    from nornir.core import Nornir
    from nornir.core.task import Task

ROUTE, TYPO, LATER = "ip route 192.0.2.0/26 blackhole", "ip rout3 192.0.2.64/26 blackhole", "ip route 192.0.2.128/26 blackhole"


@dataclass
class Router:
    """The command line of FRR."""

    lines: list[str] = field(default_factory=list)
    is_configuring: bool = False
    is_in_banner: bool = False
    logins: int = 0

    async def serve(self, process: asyncssh.SSHServerProcess[bytes]) -> None:
        self.logins += 1
        process.stdout.write(b"router#")
        while (received := await process.stdin.readline()) and (line := received.decode().strip("\0\r\n")) != "exit":
            answer = self.answer(line)
            prompt = "router(config)#" if self.is_configuring else "router#"
            process.stdout.write(f"{line}\r\n{answer}{'' if self.is_in_banner else prompt}".encode())
        process.exit(0)

    def answer(self, line: str) -> str:
        if "rout3" in line:
            return f"% Unknown command: {line}\r\n"
        if line == "write memory":
            return "%Error opening nvram:/startup-config\r\n"
        if line in {"configure terminal", "end"}:
            self.is_configuring = line != "end"
        elif line and self.is_configuring:
            self.lines.append(line)
            self.is_in_banner ^= line.endswith("^")
        return "".join(f"{one}\r\n" for one in self.lines) if line == "show running-config" else ""


@pytest.fixture
def router() -> Router:
    return Router()


@pytest.fixture
def nr(router: Router, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Nornir]:
    monkeypatch.setenv("ROUTER_PASSWORD", PASSWORD)
    with serving(tmp_path, router.serve) as server:
        (tmp_path / "hosts.yaml").write_text(
            f"rt1: {{hostname: 127.0.0.1, port: {server.port}, username: {USER}, password: !secret env:ROUTER_PASSWORD,"
            f" platform: cisco_ios, data: {{connection: netmiko}},"
            f" connection_options: {{netmiko: {{extras: {{alt_key_file: {server.known_hosts}}}}}}}}}"
        )
        with nornir_stack.open(tmp_path) as opened:
            yield opened


def test_a_rejected_line_fails_the_run(nr: Nornir, router: Router) -> None:
    """Later lines are not sent. The same session has left configuration mode, and works."""

    def typo(task: Task) -> Result[None]:
        node = Node(task)
        DeviceClient(node).change([ROUTE, TYPO, LATER])
        return node.result()

    report = Chain("typo", Stage("typo", [typo], all_hosts)).run(nr)
    assert report.exit_code == 1
    assert report.stage("typo").host("rt1").error == f"rt1: the device rejected '{TYPO}': % Unknown command: {TYPO}"
    assert (router.lines, router.is_configuring) == ([ROUTE], False)
    device = get_device(nr.inventory.hosts["rt1"], nr.config)
    device.change([LATER])
    assert device.read("show running-config").splitlines() == [ROUTE, LATER]
    assert (router.logins, router.is_configuring) == (1, False)


def test_a_rejected_read_or_save(nr: Nornir) -> None:
    """The error is not returned as output."""
    device = get_device(nr.inventory.hosts["rt1"], nr.config)
    with pytest.raises(DeviceError) as caught:
        device.read("show ip rout3")
    assert (caught.value.line, caught.value.answer) == ("show ip rout3", "% Unknown command: show ip rout3")
    with pytest.raises(DeviceError, match="Error opening nvram"):
        device.save("write memory")


@pytest.mark.parametrize(
    ("address", "advice"), [("127.0.0.1", "the port is closed"), ("224.0.0.1", "Check the network of this machine first")]
)
def test_a_failed_connection_says_what_to_check(nr: Nornir, address: str, advice: str) -> None:
    """Linux answers a TCP connection to a multicast address as it does without a route, and sends nothing."""
    host = nr.inventory.hosts["rt1"]
    host.hostname, host.port = address, 1
    with pytest.raises(ConnectError, match=advice):
        get_device(host, nr.config)


def test_a_device_with_another_prompt_is_not_reached(nr):
    """Its `platform` is wrong, so netmiko waits for a prompt that never comes."""
    options = nr.inventory.hosts["rt1"].connection_options["netmiko"]
    options.platform = "hp_comware"
    options.extras["read_timeout_override"] = 0.5
    with pytest.raises(ConnectError, match="no prompt after the login"):
        get_device(nr.inventory.hosts["rt1"], nr.config)


def test_a_device_without_a_hostname_is_refused(nr: Nornir) -> None:
    host = nr.inventory.hosts["rt1"]
    host.hostname = None
    with pytest.raises(UsageError, match="needs a hostname"):
        get_device(host, nr.config)


def test_the_echo_of_a_banner_is_not_an_error(nr: Nornir, router: Router) -> None:
    """Its lines also get no prompt."""
    banner = ["banner motd ^", "% Invalid logins are recorded ^"]
    get_device(nr.inventory.hosts["rt1"], nr.config).change(banner, timeout=20)
    assert (router.lines, router.is_configuring) == (banner, False)


def test_a_task_of_nornir_netmiko_logs_in_with_a_secret(nr: Nornir, router: Router) -> None:
    """The plugin needs the password as text."""
    router.lines = [ROUTE]
    assert nr.run(netmiko_send_command, command_string="show running-config")["rt1"].result == ROUTE


@pytest.mark.parametrize(
    "error",
    [
        "% Invalid input detected at '^' marker.",
        "% Incomplete command.",
        '% Ambiguous command:  "sh i"',
        "% Command incomplete: ip route",
        "% [ZEBRA] Unknown command: ip rout3",
        "Command authorization failed.",
        "syntax error, expecting <command>.",
        "unknown command.",
        "Invalid command: [sett]",
        "Error: Unrecognized command found at '^' position.",
    ],
)
def test_commands_that_a_device_does_not_understand(error: str) -> None:
    """Further down in the output of a show command, the same text is content."""
    assert change_error(f"\n        ^\n{error}\n\nrouter(config)#") == read_error(f"        ^\n{error}\n") == error
    assert read_error(f"Log Buffer:\none\ntwo\n{error}") == ""


@pytest.mark.parametrize(
    "error",
    [
        "%Inconsistent address and mask",
        "% 192.0.2.0 overlaps with GigabitEthernet0/1",
        "Bad mask /24 for address 192.0.2.0",
        "error: configuration check-out failed",
        "Configuration path: [protocols statik] is not valid",
        "Commit failed",
    ],
)
def test_changes_that_a_device_refuses(error: str) -> None:
    """A remark before the error does not hide it."""
    assert change_error(f"% Warning: slow\n{error}\nrouter(config)#") == error


@pytest.mark.parametrize(
    "remark",
    [
        "%No matching route to delete",
        "% Refusing to remove a non-existent route",
        "%Default route without gateway, if not a point-to-point interface, may impact performance",
        "%Warning: portfast should only be enabled on ports connected to a single host.",
        "% Access VLAN does not exist. Creating vlan 7",
        "%LINK-3-UPDOWN: Interface Loopback0, changed state to up",
        "Building Configuration...\nIntegrated configuration saved to /etc/frr/frr.conf\n[OK]",
    ],
)
def test_remarks_are_not_errors(remark: str) -> None:
    """Nor is the answer that a table does not have an entry."""
    assert change_error(remark) == read_error(remark) == read_error("% Network not in table") == ""
