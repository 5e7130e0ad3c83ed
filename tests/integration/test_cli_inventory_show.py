"""`inventory show --observe` compares the address plan with running hosts: as planned, then changed by hand."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack.cli.main import main
from tests.integration.link_trials import inside

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_stack.lab import Lab

ADDRESS = "172.16.1.12"
BRIDGE = "172.16.1.2"


@pytest.fixture
def inventory(boot: Callable[..., Lab], tmp_path: Path) -> tuple[Lab, Path]:
    """Two hosts in the lab's network. The second also has a NIC with a declared address in another network."""
    lab = boot("n1", "n2", nics={"n1": {"eth2": "data"}, "n2": {"eth2": "data"}})
    addresses = {node.name: node.address.partition("/")[0] for node in lab.spec.hosts}
    card = f"{{networking: {{links: {{eth2: {{addresses: [{ADDRESS}/24]}}}}}}}}"
    (tmp_path / "hosts.yaml").write_text(
        f"n1:\n  hostname: {addresses['n1']}\n  groups: [network]\n"
        f"n2:\n  hostname: {addresses['n2']}\n  groups: [network]\n  data: {card}\n"
    )
    (tmp_path / "groups.yaml").write_text("network: {}\n")
    state = lab.spec.state
    ssh = f"{{ssh: {{extras: {{known_hosts: {state}/known_hosts, client_keys: [{state}/id_ed25519]}}}}}}"
    pool = "[{first: 172.16.1.100, last: 172.16.1.199}]"
    (tmp_path / "defaults.yaml").write_text(
        f"username: root\nconnection_options: {ssh}\ndata:\n  networks:\n    management: {{cidr: {lab.spec.network}}}\n"
        f"    data: {{cidr: 172.16.1.0/24, pools: {pool}, bridge: br-data, bridge_address: {BRIDGE}}}\n"
    )
    return lab, tmp_path


def shown(folder: Path, capsys: pytest.CaptureFixture[str], *words: str) -> str:
    """Run the command and return its output."""
    capsys.readouterr()
    assert main(["inventory", "show", "-i", str(folder), "--observe", *words]) == 0
    return capsys.readouterr().out


def red_parts(diagram: str) -> set[str]:
    """Return the labels of red edges, and the boxes of red networks."""
    lines = diagram.splitlines()
    edges = [line.split('"')[1] for line in lines if "---" in line]
    red = {edges[int(line.split()[1])] for line in lines if line.startswith("  linkStyle")}
    return red | {line.split()[1] for line in lines if line.startswith("  style network")}


def test_plan_and_hosts(inventory: tuple[Lab, Path], capsys: pytest.CaptureFixture[str]) -> None:
    """The output lists differences from the plan. They are red in the diagram, where an unreachable host has a dashed box."""
    lab, folder = inventory
    missed = f"n2 does not have {ADDRESS}."
    no_bridge = "No host has bridge br-data of network data."
    said = shown(folder, capsys, "--network")
    assert (missed in said, no_bridge in said) == (True, True), said
    assert red_parts(shown(folder, capsys, "--diagram")) == {ADDRESS, "network1"}
    inside(lab, "n1", f"ip link add br-data type bridge && ip address add {BRIDGE}/24 dev br-data")
    assert main(["run", "networking.links", "-i", str(folder), "--limit", "n2"]) == 0
    said = shown(folder, capsys, "--network")
    assert said.endswith("The hosts match the plan.\n"), said
    plain = shown(folder, capsys, "--diagram")
    assert f'  network1 ---|"{ADDRESS}"| host1\n' in plain
    assert red_parts(plain) == set()
    assert "stroke-dasharray" not in plain

    inside(lab, "n2", f"ip address delete {ADDRESS}/24 dev eth2")
    inside(lab, "n1", f"ip address add 172.16.1.150/24 dev eth2; ip address delete {BRIDGE}/24 dev br-data")
    strange = "n1 has 172.16.1.150 on eth2. In the plan this address is: pool."
    no_address = f"No host has {BRIDGE}, the address of bridge br-data."
    said = shown(folder, capsys, "--network")
    assert "Differences from the plan:" in said
    assert [text for text in (missed, strange, no_address) if text not in said] == [], said
    assert red_parts(shown(folder, capsys, "--diagram")) == {ADDRESS, "172.16.1.150", "network1"}

    lab.stop("n1")
    said = shown(folder, capsys, "--network")
    assert "No answer from n1: " in said
    assert "bridge br-data." not in said  # n1 may have its address
    marked = shown(folder, capsys, "--diagram")
    assert "  style host0 stroke-dasharray:4" in marked
    assert marked.count("stroke-dasharray") == 1
