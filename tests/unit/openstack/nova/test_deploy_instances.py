"""`nova.deploy_instances` adds what is missing, and takes no volume or address from others."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any
from unittest.mock import Mock

import pytest

from nornir_stack import ConnectError, UsageError, bind
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD
from nornir_stack.tasks.openstack.nova.create_instances import deploy_instances, instance, missing_instances
from tests.unit.maintenance.models import stand_in
from tests.unit.openstack.cloud_hosts import cloud_fleet
from tests.unit.openstack.memory_cloud import MemoryCloud
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir.core.task import Task

    from tests.unit.scripted import Script, Site

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFxCyS7oTl9v6Yc6iZ7i9p0V0k1N6k0uDq7oU9m2bJ5s"
CONSOLE = f"-----BEGIN SSH HOST KEY KEYS-----\n{KEY}\n-----END SSH HOST KEY KEYS-----"
WEB = {"project": "shop", "image": "debian", "flavor": "small", "address": "10.1.0.11"}
FLOATING = {"floating_ip_network": "public", "floating_ip": "203.0.113.101"}
VIRTUAL = {"virtual_ip": "10.1.0.9", "virtual_floating_ip": "203.0.113.109"}
DATA = {"volumes": {"data": 1}}


class InstanceCloud(MemoryCloud):
    """A cloud with the project `shop`. Nova needs some time to build an instance."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        super().__init__(monkeypatch)
        self.console = CONSOLE
        self.built = {"status": "ACTIVE"}
        self.add("project", "shop", domain_id="default")
        self.add("role", "member")
        self.add("image", "debian")
        self.add("flavor", "small")
        self.add("network", "inner", name="shop", project_id="shop")
        self.add("network", "public", is_router_external=True)
        self.add("subnet", "outer", network_id="public", cidr="203.0.113.0/24")
        self.effects = {
            "create_server": self._boot,
            "start_server": lambda name: self.item("server", name).update(status="ACTIVE"),
            "create_volume": lambda name, size, **_: self.add_volume(name, size=size),
            "create_volume_attachment": self._attach,
            "get_server_console_output": lambda _: {"output": self.console},
            "set_server_metadata": lambda name, **metadata: self.item("server", name).update(metadata=metadata),
        }

    def add_web(self, status: str = "ACTIVE") -> None:
        self.add("server", "web", project_id="shop", status=status, flavor={"name": "small"}, image={"id": "debian"})
        pairs = [{"ip_address": "10.1.0.77"}]
        port = self.add_port("port-web", "10.1.0.11", device_id="web")
        port.update(allowed_address_pairs=pairs, is_port_security_enabled=True)

    def add_port(self, name: str, address: str, **attributes: str) -> dict[str, Any]:
        return self.add("port", name, network_id="inner", project_id="shop", fixed_ips=[{"ip_address": address}], **attributes)

    def add_ip(self, address: str, port: str | None, project: str = "shop") -> None:
        self.add("ip", address, floating_ip_address=address, floating_network_id="public", port_id=port, project_id=project)

    def add_volume(self, name: str, **attributes: Any) -> None:
        volume = self.add("volume", name, project_id="shop", size=1, status="available")
        volume.update(attributes, volume_image_metadata={"image_name": "debian"})

    def _boot(self, block_device_mapping: tuple[dict[str, Any], ...] = (), **_: object) -> None:
        self.add_web("BUILD")
        for device in block_device_mapping:
            self._attach("web", device["uuid"])
        self.work.append(lambda: self.item("server", "web").update(self.built))

    def _attach(self, server: str, volume_id: str) -> None:
        self.item("volume", volume_id).update(attachments=[{"server_id": server}])


@pytest.fixture
def cloud(monkeypatch: pytest.MonkeyPatch) -> InstanceCloud:
    return InstanceCloud(monkeypatch)


def build(scripted: Script, **settings: Any) -> Site:
    return scripted(cloud_fleet({"controller": ["c1"]}, {"cloud1": {"nova": {"instances": {"web": WEB | settings}}}}))


def test_a_new_instance_is_created_once(scripted: Script, cloud: InstanceCloud) -> None:
    """Its boot volume outlives it, and its metadata allow `nova.delete_instances` to delete it."""
    site = build(scripted, disk=1, **DATA, **FLOATING)
    for _ in range(2):
        assert site.run(deploy_instances()).ok
        assert site.changes == [
            "cloud1: create volume web-disk",
            "cloud1: create instance web",
            "cloud1: add 203.0.113.101 of public to web",
            "cloud1: create volume web-data",
            "cloud1: attach volume web-data to web",
        ]
    (boot,) = [request for request in cloud.requests if request.startswith("create_server")]
    assert "'delete_on_termination': False" in boot
    assert "metadata={'created_by': 'nornir-stack'}" in boot


def test_no_instance_is_created_if_the_firewall_would_admit_it(
    scripted: Script, cloud: InstanceCloud, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("nornir_stack.tasks.openstack.nova.create_instances.has_private_floating_ips", lambda _: True)
    monkeypatch.setattr("nornir_stack.tasks.openstack.nova.create_instances.update_firewall", lambda run: run.refuse(["Open."]))
    assert build(scripted, **FLOATING).refusal(deploy_instances()) == "Open."
    assert cloud.requests == []


def test_an_existing_instance_gets_its_own_volume_and_address_back(scripted: Script, cloud: InstanceCloud) -> None:
    """A volume of the same name in another project stays where it is."""
    cloud.add_web("SHUTOFF")
    cloud.add("volume", "foreign", name="web-data", project_id="other", size=1, status="available")
    cloud.add_volume("web-data")
    cloud.add_ip("203.0.113.101", None)
    assert build(scripted, **DATA, **FLOATING).run(deploy_instances()).ok
    assert cloud.requests == [
        "start_server web",
        "update_ip 203.0.113.101 port_id=port-web",
        "create_volume_attachment web volume_id=web-data",
    ]


@pytest.mark.parametrize(
    ("settings", "event", "reason"),
    [
        ({"image": "ubuntu"}, lambda _: None, "has the image debian, not ubuntu"),
        ({"flavor": "large"}, lambda _: None, "has the flavor small, not large"),
        ({"address": "10.1.0.12"}, lambda _: None, "has the address 10.1.0.11"),
        ({"disk": 1}, lambda _: None, "does not boot from the volume web-disk"),
        ({"project": "shoop"}, lambda _: None, "does not have the project shoop"),
        ({}, lambda cloud: cloud.add_web(), "has 2 instances web"),
        (DATA, lambda cloud: cloud.add_volume("web-data", attachments=[{"server_id": "db"}]), "attached to another instance"),
        (DATA, lambda cloud: cloud.add_volume("web-data", size=5), "has 5 GiB, not 1"),
        (DATA, lambda cloud: [cloud.add_volume("web-data") for _ in range(2)], "2 volumes have the name web-data"),
        (FLOATING, lambda cloud: cloud.add_ip("203.0.113.101", "port-db"), "203.0.113.101 is already used"),
        (FLOATING, lambda cloud: cloud.add_ip("203.0.113.101", None, "other"), "203.0.113.101 is already used"),
        (FLOATING, lambda cloud: cloud.add_ip("203.0.113.150", "port-web"), "has the floating IP 203.0.113.150"),
        ({"floating_ip_network": "publik"}, lambda _: None, "does not have the network publik"),
        (VIRTUAL, lambda cloud: cloud.add_port("p", "10.1.0.9", device_id="db", device_owner="compute:nova"), "of a device"),
        (VIRTUAL, lambda cloud: (cloud.add_port("p", "10.1.0.9"), cloud.add_ip("203.0.113.150", "p")), "has the floating IP"),
        ({}, lambda cloud: setattr(cloud, "reachable", False), "Keystone does not answer"),
    ],
)
def test_a_conflict_changes_nothing(
    scripted: Script, cloud: InstanceCloud, settings: dict[str, Any], event: Callable[[InstanceCloud], object], reason: str
) -> None:
    """The instance exists already."""
    cloud.add_web()
    event(cloud)
    assert reason in reasons(build(scripted, **settings).run(deploy_instances()))
    assert cloud.requests == []


@pytest.mark.parametrize(
    ("kind", "reason"),
    [
        ("flavor", "does not have the flavor small"),
        ("image", "does not have the image debian"),
        ("network", "does not have the network shop"),
        ("role", "does not have a role for members"),
    ],
)
def test_no_instance_is_created_without_its_parts(scripted: Script, cloud: InstanceCloud, kind: str, reason: str) -> None:
    """The error names the missing part."""
    cloud.items[kind].clear()
    assert reason in reasons(build(scripted).run(deploy_instances()))
    assert cloud.requests == []


def test_a_failed_instance_gets_no_volume(scripted: Script, cloud: InstanceCloud) -> None:
    """The task waits for the end of the build."""
    cloud.built = {"status": "ERROR"}
    site = build(scripted, **DATA)
    assert "has the status ERROR" in reasons(site.run(bind(instance, instance="web"), on=CLOUD))
    assert site.changes == ["cloud1: create instance web"]


def test_a_virtual_ip_is_added_to_the_allowed_addresses(scripted: Script, cloud: InstanceCloud) -> None:
    """Neutron replaces the whole list, and drops the packets of an address that is missing there."""
    cloud.add_web()
    site = build(scripted, **VIRTUAL)
    for _ in range(2):
        assert site.run(deploy_instances()).ok
        assert [request.split()[0] for request in cloud.requests] == ["create_port", "update_port", "create_ip"]
    assert cloud.item("port", "port-web").allowed_address_pairs == [{"ip_address": "10.1.0.77"}, {"ip_address": "10.1.0.9"}]
    assert cloud.item("ip", "new-ip").port_id == "new-port"


def test_a_virtual_floating_ip_needs_a_provider_network(scripted: Script, cloud: InstanceCloud) -> None:
    """No floating IP is created."""
    cloud.add_web()
    site = build(scripted, **VIRTUAL | {"virtual_floating_ip": "198.51.100.9"})
    assert "198.51.100.9 is not in a provider network" in reasons(site.run(deploy_instances()))
    assert cloud.items["ip"] == []


@pytest.mark.parametrize(
    ("scan", "reason"),
    [(f"10.1.0.11 {KEY}\n", ""), ("", "no answer by SSH"), ("10.1.0.11 ssh-ed25519 AAAA\n", "Another server has this address")],
)
def test_the_server_at_the_address_must_be_the_instance(scripted: Script, cloud: InstanceCloud, scan: str, reason: str) -> None:
    """The chain compares its host key with the keys on the console."""
    cloud.add_web()
    site = build(scripted, check_ssh_from="c1")
    site["c1"].answer("ssh-keyscan", scan)
    report = site.run(deploy_instances())
    assert report.ok == (not reason)
    assert reason in reasons(report)


def test_a_cloud_that_fails_before_the_check_by_ssh_is_an_error(scripted: Script, cloud: InstanceCloud) -> None:
    """Without the addresses, the chain would have nothing to check."""
    cloud.add_web()
    cloud.effects["get_server_console_output"] = Mock(side_effect=ConnectError("Nova does not answer."))
    assert "No answer from cloud1" in build(scripted, check_ssh_from="c1").refusal(deploy_instances())


def test_a_host_is_trusted_with_the_key_on_its_console(
    scripted: Script, cloud: InstanceCloud, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The chain waits for the key, saves it once, and fails while the host does not answer."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    cloud.add_web()
    cloud.console = "booting"
    cloud.work.append(lambda: setattr(cloud, "console", CONSOLE))
    site = scripted(cloud_fleet({"instance": ["web"]}, {"web": {"instance": WEB}}))
    site["web"].answer("uname -r", "6.12")
    report = site.run(deploy_instances())
    assert (report.ok, [stage.name for stage in report.stages]) == (True, ["new instances", "instances", "host keys"])
    assert (tmp_path / "nornir-stack/known_hosts").read_text().endswith(f" {KEY}\n")
    site["web"].reachable = False
    assert "web: no answer" in site.refusal(deploy_instances())


def test_the_chain_creates_parts_then_instances_then_checks_ssh(scripted: Script, cloud: InstanceCloud) -> None:
    """Only instances with `check_ssh_from` are checked."""
    cloud.add_web()
    cloud.add("server", "db", project_id="shop", status="ACTIVE", flavor={"name": "small"}, image={"id": "debian"})
    cloud.add_port("port-db", "10.1.0.12", device_id="db")
    instances = {"web": WEB | {"check_ssh_from": "c1"}, "db": WEB | {"address": "10.1.0.12"}}
    nova = {"instances": instances, "flavors": {"large": {"vcpus": 2, "ram": 2048, "disk": 10}}}
    site = scripted(cloud_fleet({"controller": ["c1"]}, {"cloud1": {"nova": nova}}))
    site["c1"].answer("ssh-keyscan", f"10.1.0.11 {KEY}\n")
    report = site.run(deploy_instances())
    assert report.ok
    assert [stage.name for stage in report.stages] == [
        "images, flavors and key pairs",
        "instances",
        "addresses",
        "web answers by SSH",
        "host keys of web",
        "console of web",
    ]


@pytest.mark.parametrize(
    ("roles", "settings", "reason"),
    [
        ({"cloud": ["cloud1", "cloud2"]}, {}, "The inventory has 2 hosts of the role cloud: cloud1 and cloud2"),
        ({"instance": ["web"]}, {"floating_ip": "203.0.113.101"}, "203.0.113.101 is in no provider network"),
        ({"instance": ["web"]}, {"check_ssh_from": "c9"}, "unknown host 'c9'"),
        ({"instance": ["web"]}, {"virtual_floating_ip": "203.0.113.109"}, "needs a virtual IP"),
    ],
)
def test_an_incomplete_inventory_is_a_usage_error(
    scripted: Script, cloud: InstanceCloud, roles: dict[str, list[str]], settings: dict[str, str], reason: str
) -> None:
    """The chain does not guess a cloud, a network or a host."""
    site = scripted(cloud_fleet(roles, {"web": {"instance": WEB | settings}}))
    with pytest.raises(UsageError, match=reason):
        site.run(deploy_instances())
    assert cloud.requests == []


@pytest.mark.parametrize(
    ("data", "reason"),
    [({}, "Add hosts with the role instance"), ({"nova": {"instances": {"web": WEB}}, "skip": "moving"}, "skips this host")],
)
def test_a_run_that_can_create_nothing_is_refused(scripted: Script, data: dict[str, Any], reason: str) -> None:
    """Its success would mean that the instances exist."""
    assert reason in scripted(cloud_fleet({}, {"cloud1": data})).refusal(deploy_instances())


@pytest.mark.usefixtures("cloud")
def test_nothing_is_created_if_the_instances_are_unknown(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """Only the host keys of new instances may replace known ones."""

    def fail(_: Task, **__: object) -> None:
        raise ConnectError("Nova does not answer")

    stand_in(monkeypatch, missing_instances, fail)
    site = scripted(cloud_fleet({"instance": ["web"]}, {"web": {"instance": WEB}}))
    report = site.run(deploy_instances())
    assert ("No answer from cloud1" in reasons(report), site.changes) == (True, [])
