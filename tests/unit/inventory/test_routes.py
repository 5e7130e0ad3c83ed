"""Which hosts are reached through another host of the inventory."""

from __future__ import annotations

import copy
from ipaddress import IPv4Address, IPv4Network
from typing import TYPE_CHECKING, Any

import pytest
from ruamel.yaml import YAML

from nornir_stack.connections import jump_hosts
from nornir_stack.connections.jump_hosts import choose_jump_hosts, jump_hosts_of
from nornir_stack.connections.libvirt import jump_config
from nornir_stack.errors import InventoryError
from nornir_stack.inventory import load
from nornir_stack.settings import Route

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core.inventory import Inventory

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFxCyS7oTl9v6Yc6iZ7i9p0V0k1N6k0uDq7oU9m2bJ5s ops"
NETWORKS = {"lan": {"cidr": "198.51.100.0/24"}, "control": {"cidr": "192.168.10.0/24"}, "second": {"cidr": "192.168.20.0/24"}}


def hypervisor(hostname: str, mode: str = "nat", **more: Any) -> dict[str, Any]:
    control = {"mode": mode, "bridge": "br0"} | ({} if mode == "bridge" else {"address": "192.168.10.1"})
    return {
        "hostname": hostname,
        "groups": ["hypervisor"],
        "data": {"hypervisor": {"networks": {"control": control}}, **more},
    }


def vm(on: str, address: str, hostname: str = "") -> dict[str, Any]:
    declared = {"hypervisor": on, "networks": {"control": address}, "authorized_keys": [KEY]}
    return {"hostname": hostname or address, "groups": ["vm"], "data": {"vm": declared}}


def inventory(folder: Path, hosts: dict[str, Any]) -> Inventory:
    for name, content in (
        ("hosts", hosts),
        ("groups", {"hypervisor": {}, "vm": {}}),
        ("defaults", {"username": "root", "data": {"networks": NETWORKS}}),
    ):
        with (folder / f"{name}.yaml").open("w") as file:
            YAML(typ="safe", pure=True).dump(content, file)
    return load(folder).require().inventory


HOSTS = {
    "hv1": hypervisor("198.51.100.7"),
    "hv2": hypervisor("198.51.100.8"),
    "vm1": vm("hv1", "192.168.10.11"),
    "vm2": vm("hv2", "192.168.10.12"),
}
CASES: dict[str, tuple[dict[str, Any], str]] = {
    "behind NAT": ({}, "hv1"),
    "in an isolated network": ({"hv1": hypervisor("198.51.100.7", "isolated")}, "hv1"),
    "of another hypervisor with the same network": ({"vm1": vm("hv2", "192.168.10.11")}, "hv2"),
    "the hypervisor is this machine": ({"hv1": hypervisor("192.168.10.1", connection="local"), "hv2": None, "vm2": None}, ""),
    "this machine reaches the hypervisor in that network": ({"hv1": hypervisor("192.168.10.1"), "hv2": None, "vm2": None}, ""),
    "a network with a route": ({"hv1": hypervisor("198.51.100.7", "route"), "hv2": None, "vm2": None}, ""),
    "a bridge to the LAN": ({"hv1": hypervisor("198.51.100.7", "bridge"), "hv2": None, "vm2": None}, ""),
    "a port of another address leads to the VM": ({"vm1": vm("hv1", "192.168.10.11", "198.51.100.9")}, ""),
    "a name": ({"vm1": vm("hv1", "192.168.10.11", "vm1.example.net")}, ""),
}


@pytest.mark.parametrize("case", CASES)
def test_a_vm_is_reached_through_its_hypervisor(case: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The declared networks decide. No connection is tried."""
    monkeypatch.setattr(jump_hosts, "_own_address", lambda _: IPv4Address("203.0.113.5"))
    changed, expected = CASES[case]
    declared = {name: host for name, host in {**copy.deepcopy(HOSTS), **changed}.items() if host}
    found = inventory(tmp_path, declared)
    jumps = {name: next(iter(jump_hosts_of(host, host.hostname)), None) for name, host in found.hosts.items()}
    assert getattr(jumps["vm1"], "name", "") == expected
    assert jumps["hv1"] is None


CONTROL, DATA = IPv4Network("192.168.10.0/24"), IPv4Network("172.16.0.0/16")


@pytest.mark.parametrize(
    ("own", "expected"), [("203.0.113.5", "hv2"), ("192.168.10.9", ""), ("172.16.0.9", "hv2"), ("", "hv2")], ids=str
)
def test_no_jump_within_a_network(own: str, expected: str) -> None:
    """A machine with an address in the network connects directly. The smallest network decides about the others."""
    declared = [Route(CONTROL, "hv1"), Route(IPv4Network("192.168.10.11/32"), "hv2"), Route(DATA, "hv3")]
    address = IPv4Address(own) if own else None
    assert choose_jump_hosts(IPv4Address("192.168.10.11"), declared, address) == expected.split()


def test_hypervisors_behind_each_other(tmp_path: Path) -> None:
    """Two VMs cannot be the hypervisors of each other."""
    hosts = {}
    for name, other, own, address in (("a", "b", "control", "192.168.20.11"), ("b", "a", "second", "192.168.10.11")):
        network = {own: {"mode": "nat", "address": str(IPv4Network(NETWORKS[own]["cidr"])[1])}}
        hosts[name] = vm(other, address)
        hosts[name]["groups"] = ["hypervisor", "vm"]
        hosts[name]["data"]["hypervisor"] = {"networks": network}
        hosts[name]["data"]["vm"]["networks"] = {"control" if own == "second" else "second": address}
    with pytest.raises(InventoryError, match="can only be reached through itself: a <- b <- a"):
        inventory(tmp_path, hosts)


def test_libvirts_ssh_uses_the_jump_hosts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """ssh reads the user's file first, so a ProxyJump in it wins."""
    monkeypatch.setattr(jump_hosts, "_own_address", lambda _: None)
    hosts = copy.deepcopy(HOSTS)
    hosts["hv1"]["port"] = 2222
    hosts["hv1"]["connection_options"] = {"ssh": {"extras": {"client_keys": ["~/a key"], "known_hosts": "/k"}}}
    found = inventory(tmp_path, hosts).hosts
    assert jump_config(found["hv1"]) == ""
    assert (
        jump_config(found["vm1"])
        == """\
Include ~/.ssh/config
Host 192.168.10.11
  ProxyJump 198.51.100.7
Host 198.51.100.7
  User "root"
  Port "2222"
  IdentityFile "~/a key"
  UserKnownHostsFile "/k"
  StrictHostKeyChecking "yes"
Host *
Include /etc/ssh/ssh_config
"""
    )
