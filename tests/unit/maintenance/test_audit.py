"""`maintenance.audit`. The proofs of the cloud run it against real ports."""

from __future__ import annotations

import json
import socket
import subprocess
from typing import TYPE_CHECKING

import pytest

import nornir_stack
from nornir_stack import Node
from nornir_stack.connections.port_probe_worker import try_all
from nornir_stack.tasks.maintenance import audit
from nornir_stack.tasks.maintenance.health import readable_secrets
from nornir_stack.tasks.openstack.audit import security_guide
from tests.unit.cli.clouds import init_cloud
from tests.unit.fleets import fleet
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_stack import Command
    from tests.unit.scripted import Script, Site

HOSTS = {
    "host1": (["198.51.100.7", "172.16.99.1", "203.0.113.9"], ["0.0.0.0:22", "172.16.99.1:5900", "127.0.0.1:6640"]),
    "control1": (["192.168.10.11", "172.16.99.11", "203.0.113.10"], ["0.0.0.0:22", "172.16.99.11:11211", "203.0.113.10:443"]),
}


class Network:
    """Answers the connections of the audit. `open` has the client, the address and the port of those that succeed."""

    def __init__(self, site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
        self.site = site
        self.open = {
            ("203.0.113.9", "203.0.113.10", 443),
            ("203.0.113.10", "198.51.100.7", 22),
            ("198.51.100.9", "198.51.100.7", 22),
        }
        self.tried: set[tuple[str, str, int]] = set()
        for name, (addresses, sockets) in HOSTS.items():
            self.listen(name, *sockets)
            site[name].answer("search for readable secrets")
            site[name].answer("python3", lambda command, own=addresses[1]: self._from_host(command, own))  # type: ignore[misc]
        monkeypatch.setattr(
            "nornir_stack.connections.port_probe_worker.try_all", lambda targets, *_: self._connect("198.51.100.9", targets)
        )
        monkeypatch.setattr(security_guide, "run_checklist", lambda task: Node(task).result(self.outcomes))
        self.outcomes: list[security_guide.Outcome] = [
            security_guide.Outcome("Block-01", "a", passed=True),
            security_guide.Outcome("Block-09", "b", passed=False, excuse="no Barbican"),
        ]

    def listen(self, name: str, *sockets: str) -> None:
        lines = [f'tcp LISTEN 0 9 {local} *:* users:(("server",pid=1,fd=3))' for local in sockets]
        addresses = [f"2: eth0 inet {address}/24" for address in HOSTS[name][0]]
        self.site[name].answer("list the listening ports", "\n".join([*lines, "----", *addresses]))

    def _from_host(self, command: Command, own: str) -> str:
        request = json.loads(command.argv[-1])
        return json.dumps(self._connect(request["source"] or own, request["targets"]))

    def _connect(self, source: str, targets: list[tuple[str, int]]) -> list[tuple[str, int, str]]:
        self.tried |= {(source, *target) for target in targets}
        return [(*target, source) for target in targets if (source, *target) in self.open]


@pytest.fixture
def network(scripted: Script, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Network:
    init_cloud(tmp_path, "--public-addresses", "203.0.113.8/29")
    return Network(scripted(nornir_stack.open(tmp_path / "inventory")), monkeypatch)


def test_a_closed_cloud_passes(network: Network) -> None:
    """HTTPS and the machine's own SSH are meant to be open. This machine does not try private addresses, which may be a stranger's."""
    report = network.site.run(audit())
    assert (report.exit_code, report.answer, network.site.changes) == (0, "The audit found nothing.", [])
    assert "Block-09: no Barbican" in report.to_json()
    assert {address for source, address, _ in network.tried if source == "198.51.100.9"} == {"198.51.100.7", "203.0.113.10"}


@pytest.mark.parametrize(
    ("connection", "finding"),
    [
        (
            ("203.0.113.10", "172.16.99.1", 5900),
            "host1  port 5900/tcp  server answers the network of instances at 172.16.99.1. Run site.",
        ),
        (("203.0.113.10", "203.0.113.9", 22), "host1  port 22/tcp  server answers the network of instances at 203.0.113.9"),
        (
            ("203.0.113.9", "192.168.10.11", 22),
            "control1  port 22/tcp  server answers the network of instances at 192.168.10.11",
        ),
        (("198.51.100.9", "203.0.113.10", 22), "control1  port 22/tcp  server answers this machine at 203.0.113.10"),
        (("172.16.99.1", "172.16.99.11", 11211), "server answers host1 at 172.16.99.11. Run openstack.deploy_firewall."),
    ],
)
def test_a_wrong_client_is_severe(network: Network, connection: tuple[str, str, int], finding: str) -> None:
    network.open.add(connection)
    assert finding in network.site.refusal(audit())


def test_many_open_ports_of_one_address_are_one_finding(network: Network) -> None:
    network.open |= {("203.0.113.10", "172.16.99.1", port) for port in (22, 5900)}
    refusal = network.site.refusal(audit())
    assert ("has 1 severe" in refusal, "The rules seem to be missing" in refusal) == (True, True)


def test_an_undeclared_port_is_a_warning_until_it_is_known(network: Network) -> None:
    network.listen("host1", "*:9000", "[::1]:9001")
    report = network.site.run(audit())
    assert (report.exit_code, "port 9000/tcp" in report.to_json(), "9001/tcp" in report.to_json()) == (3, True, False)
    network.site.nr.inventory.hosts["host1"].data["maintenance"] = {"known_ports": [9000]}
    assert network.site.run(audit()).exit_code == 0


def test_a_failed_check_of_the_guide_is_a_warning(network: Network) -> None:
    network.outcomes.append(security_guide.Outcome("Identity-06", "admin_token is not set", passed=False))
    report = network.site.run(audit())
    assert (report.exit_code, "asks that admin_token is not set" in report.to_json()) == (3, True)


def test_a_silent_host_is_not_a_closed_one(network: Network) -> None:
    network.site["control1"].reachable = False
    assert "control1  host  Not checked" in network.site.refusal(audit())


def test_hosts_without_a_cloud_are_searched_for_secrets(scripted: Script) -> None:
    site = scripted(fleet({"web": ["web1"]}))
    site["web1"].answer("search for readable secrets", "/etc/my app.conf\n")
    assert "chmod o= '/etc/my app.conf'" in reasons(site.run(audit()))


def test_the_search_finds_secrets_and_no_placeholders(tmp_path: Path) -> None:
    secrets = [
        "password = 0f3a9c1d5e7b2a4c",
        "admin_password: 'Zx81kd-02mfQpw7A'",
        "connection = mysql://nova:0f3a9c1d5e7b2a4c@db/nova",
        "\tkey = AQABAAAAAAAAABAAq8Zr1mVx4Tn7Lb0Wc5Hk2J==",
        "-----BEGIN PRIVATE KEY-----",
    ]
    harmless = [
        "# password = 0f3a9c1d5e7b2a4c",
        "password = %SERVICE_PASSWORD%",
        "secret = /etc/keys/2026-secret",
        "passwd: files systemd",
    ]
    for number, line in enumerate([*secrets, *harmless]):
        (tmp_path / str(number)).write_text(f"[section]\n{line}\n")
    script = readable_secrets._SEARCH.replace("setpriv --reuid=65534 --regid=65534 --clear-groups ", "")
    found = subprocess.run(["sh", "-c", script, "sh", tmp_path], check=True, capture_output=True, text=True).stdout.split()
    assert sorted(found) == [f"{tmp_path}/{number}" for number in range(len(secrets))]


def test_only_a_listening_port_is_open() -> None:
    """A source address that the host does not have is an error, not a closed port."""
    with socket.create_server(("127.0.0.1", 0)) as server, socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        assert try_all([server.getsockname(), closed.getsockname()], "127.0.0.2") == [(*server.getsockname(), "127.0.0.2")]
        with pytest.raises(OSError, match="assign"):
            try_all([server.getsockname()], "192.0.2.254")
