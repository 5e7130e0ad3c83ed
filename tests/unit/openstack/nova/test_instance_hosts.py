"""Instances that are hosts of the inventory."""

from __future__ import annotations

import json
import re
from copy import deepcopy
from ipaddress import IPv4Address
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest
from ruamel.yaml import YAML

from nornir_stack import Chain, Stage, bind, role, settings_of
from nornir_stack.cli.inventory.sync import format_drift
from nornir_stack.connections import jump_hosts, login_parameters
from nornir_stack.connections.jump_hosts import find_jump_hosts
from nornir_stack.inventory import load
from nornir_stack.tasks.galera.settings import Galera
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD_DB
from nornir_stack.tasks.openstack.declared.nova_settings import NovaSettings
from nornir_stack.tasks.openstack.nova.create_instances import trust_host_keys
from nornir_stack.tasks.openstack.nova.instances.declared import declared_instances
from nornir_stack.tasks.openstack.nova.instances.instance_plan import InstanceState
from nornir_stack.tasks.openstack.nova.undeclared_instances import CloudInstance, InstanceDrift, find_drift
from nornir_stack.tasks.openstack.service_probe import SERVICE_HOSTS
from nornir_stack.validation import validate

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_stack.inventory import LoadedInventory

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFxCyS7oTl9v6Yc6iZ7i9p0V0k1N6k0uDq7oU9m2bJ5s ops"
PUBLIC = {
    "physical_network": "physnet1",
    "bridge": "br-ex",
    "nic": "eth2",
    "cidr": "203.0.113.0/24",
    "gateway": "203.0.113.1",
    "allocation_pool": {"start": "203.0.113.100", "end": "203.0.113.200"},
}
HOSTS: dict[str, Any] = {
    "c1": {"hostname": "198.51.100.7", "groups": ["controller"]},
    "cloud1": {
        "groups": ["cloud"],
        "data": {
            "connection": "openstack",
            "neutron": {"provider_networks": {"public": PUBLIC}},
            "nova": {"keypairs": {"ops": KEY}},
        },
    },
    "db1": {"groups": ["instance", "db"], "data": {"instance": {"address": "10.1.0.11", "floating_ip": "203.0.113.101"}}},
    "db2": {"groups": ["instance", "db"], "data": {"instance": {"address": "10.1.0.12"}}},
}
COMMON = {"project": "main", "image": "debian", "flavor": "small", "keypair": "ops"}
GROUPS = {
    "controller": {},
    "cloud": {},
    "loadbalancer": {},
    "instance": {"username": "debian", "data": {"instance": COMMON}},
    "db": {"data": {"galera": {"network": "main", "cluster_name": "x"}}},
}
NETWORKS = {"lan": {"cidr": "198.51.100.0/24"}, "main": {"cidr": "10.1.0.0/24"}, "public": {"cidr": "203.0.113.0/24"}}


def inventory(folder: Path, hosts: dict[str, Any]) -> LoadedInventory:
    defaults = {"data": {"networks": NETWORKS, "openstack": {"secret": "!secret env:A", "admin_password": "!secret env:B"}}}
    for name, content in (("hosts", hosts), ("groups", GROUPS), ("defaults", defaults)):
        (folder / f"{name}.yaml").write_text(re.sub(r'"(!secret env:\w)"', r"\1 ", json.dumps(content, indent=1)))
    return load(folder)


def test_an_instance_needs_no_hostname(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Other members reach it at its own address, and this machine at its floating IP or through another instance."""
    monkeypatch.setattr(jump_hosts, "_own_address", lambda _: None)
    found = inventory(tmp_path, HOSTS).require().inventory
    db1, db2 = found.hosts["db1"], found.hosts["db2"]
    assert [login_parameters(host, "ssh")["hostname"] for host in (db1, db2)] == ["203.0.113.101", "10.1.0.12"]
    assert [str(settings_of(host, Galera).address) for host in (db1, db2)] == ["10.1.0.11", "10.1.0.12"]
    assert (find_jump_hosts("203.0.113.101", found.defaults), find_jump_hosts("10.1.0.12", found.defaults)) == ([], [db1])
    monkeypatch.setattr(jump_hosts, "_own_address", lambda _: IPv4Address("10.1.0.99"))  # nornir-stack runs on an instance
    assert find_jump_hosts("10.1.0.12", found.defaults) == []


def test_hosts_are_declared_instances(tmp_path: Path) -> None:
    """The provider network follows from the floating IP. The cloud's own databases are not on its instances."""
    found = inventory(tmp_path, HOSTS).require().inventory
    declared = declared_instances(found)
    assert {name: each.floating_ip_network for name, each in declared.items()} == {"db1": "public", "db2": None}
    assert CLOUD_DB.resolve(found) == ()


@pytest.mark.parametrize(
    ("host", "changes", "message"),
    [
        ("db1", {"keypair": "obs"}, "instance.keypair: unknown key pair 'obs'. Did you mean 'ops'?"),
        ("db1", {"floating_ip": None, "floating_ip_network": "public"}, "Set floating_ip, too"),
        ("db2", {"address": "10.1.0.11"}, "10.1.0.11 is already used: hostname of db1"),
        ("db2", {"address": None}, "instance.address"),
        ("cloud1", None, "exactly one host of the role cloud. The inventory has none"),
        ("cloud1", {"db1": COMMON}, "nova.instances of cloud1 has an instance of this name, too"),
    ],
)
def test_wrong_instances_are_found_by_the_check(
    host: str, changes: dict[str, Any] | None, message: str, tmp_path: Path
) -> None:
    """The message names the setting."""
    hosts = deepcopy(HOSTS)
    if changes is None:
        del hosts[host]
    elif host == "cloud1":
        hosts[host]["data"]["nova"]["instances"] = changes
    else:
        hosts[host]["data"]["instance"].update(changes)
    assert message in "\n".join(map(str, inventory(tmp_path, hosts).problems))


OLD = CloudInstance(
    name="old",
    id="i",
    project="main",
    image="debian",
    flavor="small",
    address="10.1.0.9",
    floating_ip="203.0.113.109",
    is_ours=True,
)
FOREIGN = CloudInstance(name="theirs", id="j", project="main", flavor="small", address="10.1.0.8")
ELSEWHERE = CloudInstance(name="amphora", id="k", project="service")


def test_drift_between_the_cloud_and_the_inventory() -> None:
    """Instances of other projects are not shown."""
    known = CloudInstance(name="db1", id="d", project="main")
    drift = find_drift([known, OLD, FOREIGN, ELSEWHERE], {("main", "db1"): None, ("main", "db2"): None}, {"main"})
    assert drift == InstanceDrift((OLD, FOREIGN), ("db2",))
    told = "\n".join(format_drift(drift))
    assert "Declared, but not in the cloud: db2" in told
    assert "Delete old: nornir-stack run nova.delete_instances" in told
    entry = YAML(typ="safe", pure=True).load(told.partition("\n\n")[2])["old"]["data"]["instance"]
    assert (entry["address"], entry["floating_ip"]) == ("10.1.0.9", "203.0.113.109")
    assert list(format_drift(InstanceDrift())) == []


def test_a_public_key_in_a_block_of_yaml() -> None:
    """The line break at the end is not part of the key. A second line is still an error.

    Source: https://github.com/terraform-provider-openstack/terraform-provider-openstack/issues/1555
    """
    settings, _ = validate(NovaSettings, {"keypairs": {"ops": f"{KEY}\n"}})
    assert settings is not None
    assert settings.keypairs == {"ops": KEY}
    assert validate(NovaSettings, {"keypairs": {"ops": f"{KEY}\n{KEY}\n"}})[0] is None


class StubCloud:
    """A cloud with one instance. Its console shows the host keys from the second read on, and later only other lines."""

    def __init__(self) -> None:
        block = f"-----BEGIN SSH HOST KEY KEYS-----\nssh-rsa AA x\n{KEY}\n-----END SSH HOST KEY KEYS-----"
        self.consoles = ["booting", block]
        self.metadata: dict[str, str] = {}
        self.compute = self

    def read(self, function: Callable[[Any], Any], *, timeout: float | None = None) -> Any:
        del timeout
        return function(self)

    change = read

    def get_server(self, _: str) -> Any:
        return SimpleNamespace(metadata=self.metadata)

    def set_server_metadata(self, _: str, **metadata: str) -> None:
        self.metadata.update(metadata)

    def read_console(self, *_: object) -> tuple[InstanceState, str]:
        return InstanceState(id="i"), self.consoles.pop(0) if self.consoles else "login:"


def test_host_keys_come_from_the_console(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The library waits for them. A second run, or another machine, finds the key in the metadata."""
    cloud = StubCloud()
    monkeypatch.setattr("nornir_stack.connections.openstack.get_openstack", lambda *_: cloud)
    monkeypatch.setattr("nornir_stack.tasks.openstack.nova.instances.instance_api.read_console", cloud.read_console)
    monkeypatch.setattr("nornir_stack.tasks.openstack.nova.create_instances._PAUSE", 0.01)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    nr = inventory(tmp_path, HOSTS).nornir()
    chain = Chain("c", Stage("keys", [bind(trust_host_keys, instances=("db1",))], role("cloud")))
    changes = []
    for is_copied in (False, True, False):
        if not is_copied:
            (tmp_path / "known_hosts").unlink(missing_ok=True)
        report = chain.run(nr)
        assert report.ok, report
        changes.append(len(report.changed))
        assert (tmp_path / "known_hosts").read_text().startswith("203.0.113.101 ssh-ed25519 AAAA")
    assert changes == [2, 0, 1]


def test_a_load_balancer_may_use_its_virtual_ip(tmp_path: Path) -> None:
    """The virtual IP is declared once, for the load balancers. Both may name the same floating IP. The cloud does not need them."""
    balancer = {
        "virtual_address": "10.1.0.5",
        "network": "main",
        "listeners": {"writes": {"port": 3306}},
        "keepalived": {"virtual_router_id": 7, "secret": "!secret env:A"},
    }
    hosts = deepcopy(HOSTS)
    for name, address in (("lb1", "10.1.0.21"), ("lb2", "10.1.0.22")):
        own = {"address": address, "virtual_floating_ip": "203.0.113.211"}
        hosts[name] = {"groups": ["instance", "loadbalancer"], "data": {"instance": own, "loadbalancer": balancer}}
    loaded = inventory(tmp_path, hosts)
    assert loaded.problems == ()
    found = {name: str(each.virtual_ip) for name, each in declared_instances(loaded.inventory).items() if each.virtual_ip}
    assert found == {"lb1": "10.1.0.5", "lb2": "10.1.0.5"}
    assert SERVICE_HOSTS.resolve(loaded.inventory) == ("c1",)
