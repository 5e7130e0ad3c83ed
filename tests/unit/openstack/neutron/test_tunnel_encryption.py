"""Which tunnels are encrypted. tests/integration/test_openstack_tunnels.py has real ones."""

import pytest

from nornir_stack import Node, Run, all_hosts, chain, hosts
from nornir_stack.tasks import system
from nornir_stack.tasks.openstack.neutron import tunnel_encryption
from nornir_stack.tasks.openstack.neutron.tunnel_encryption import TunnelEnd, encrypt_tunnels
from nornir_stack.tasks.openstack.topology import COMPUTE, address_of
from tests.unit.scripted import reasons
from tests.unit.site.three_machines import open_cloud

NODES = ("host1", "control1", "host2", "control2", "host3", "control3")
THIRD = ("host3", "control3")


@chain("tunnels", hosts=COMPUTE)
def tunnels(run: Run, *, lost: tuple[str, ...] = ()) -> None:
    encrypt_tunnels(run, lost=lost)


@pytest.fixture
def encrypt(scripted, monkeypatch, tmp_path):
    """Return a function that runs the steps, and returns the peers to which each host routes its tunnels."""

    def run(*, machines=3, lost=(), skipped=(), in_userspace=(), routed_before=(), limit=all_hosts):
        nr = open_cloud(tmp_path, machines=machines)
        names = {address_of(nr.inventory.hosts[name]): name for name in NODES[: 2 * machines]}
        for name in names.values():
            nr.inventory.hosts[name].groups.add(nr.inventory.groups["network"])
        for name in skipped:
            nr.inventory.hosts[name].data["skip"] = "later"

        def read_tunnel_end(task):
            addresses = tuple(address_of(task.nornir.inventory.hosts[name]) for name in routed_before)
            return Node(task).result(TunnelEnd(task.host.name not in in_userspace, addresses))

        monkeypatch.setattr(tunnel_encryption, "machine_of", lambda _, name: name.replace("control", "host"))
        monkeypatch.setattr(tunnel_encryption, "read_tunnel_end", read_tunnel_end)
        monkeypatch.setattr(tunnel_encryption, "connect_peers", lambda *_, **__: None)
        monkeypatch.setattr(system, "restart_if_stale", lambda *_, **__: None)
        monkeypatch.setattr(tunnel_encryption, "list_connected_peers", lambda task: Node(task).result(set(NODES) - set(lost)))
        site = scripted(nr)
        for name in names.values():
            site[name].answer("read the state of packages", "ii \twireguard-tools\t1\n")
        assert reasons(site.run(tunnels(lost=lost), limit=limit)) == ""
        files = {name: site[name].files.get("/etc/nornir-stack/tunnel-peers") for name in names.values()}
        return {name: {names[address] for address in text.split()} for name, text in files.items() if text is not None}

    return run


def test_only_tunnels_that_leave_a_machine_are_encrypted(encrypt) -> None:
    routed = encrypt()
    assert routed.keys() == set(NODES)
    assert routed["host1"] == routed["control1"] == {"host2", "control2", *THIRD}


def test_one_machine_needs_no_wireguard(encrypt) -> None:
    assert encrypt(machines=1) == {}


def test_a_switch_in_userspace_is_no_peer(encrypt) -> None:
    """It would never answer through WireGuard."""
    routed = encrypt(in_userspace=THIRD)
    assert routed.keys() == set(NODES) - set(THIRD)
    assert routed["host1"] == {"host2", "control2"}


@pytest.mark.parametrize("why", ["lost", "skipped"])
def test_an_absent_node_stays_a_peer(encrypt, why) -> None:
    routed = encrypt(routed_before=THIRD, **{why: THIRD})
    assert routed.keys() == set(NODES) - set(THIRD)
    assert routed["host1"] == {"host2", "control2", *THIRD}


def test_a_lost_node_without_wireguard_is_not_cut_off(encrypt) -> None:
    assert encrypt(lost=THIRD)["host1"] == {"host2", "control2"}


def test_a_limited_run_routes_only_to_nodes_that_have_wireguard(encrypt) -> None:
    assert encrypt(limit=hosts("host1")) == {"host1": set()}
    assert encrypt(limit=hosts("host1"), routed_before=("host1",)) == {"host1": {"host2", "control2", *THIRD}}
