"""`octavia.deploy_load_balancers` deletes only undeclared members, and only after the new ones are complete."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import UsageError, bind
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD
from nornir_stack.tasks.openstack.octavia.load_balancers import deploy_load_balancers, load_balancer
from tests.unit.openstack.cloud_hosts import cloud_fleet
from tests.unit.openstack.memory_cloud import MemoryCloud
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from tests.unit.scripted import Script, Site

DB = {"project": "shop", "members": {"10.1.0.11": 1, "10.1.0.13": 1}}
CREATE = "create_member db address=10.1.0.13 protocol_port=3306 weight=1"


@pytest.fixture
def cloud(monkeypatch: pytest.MonkeyPatch) -> MemoryCloud:
    """Return a cloud whose load balancer `db` has the members 10.1.0.11 and 10.1.0.12. Two other listeners come first."""
    cloud = MemoryCloud(monkeypatch)
    active = {"provisioning_status": "ACTIVE", "protocol": "TCP"}
    cloud.add("project", "shop", domain_id="default")
    cloud.add("load_balancer", "foreign", name="db", project_id="other", **active)
    cloud.add("load_balancer", "db", project_id="shop", vip_address="10.1.0.9", **active)
    for name, balancer, port in (("foreign", "foreign", 3306), ("reads", "db", 3307), ("db", "db", 3306)):
        cloud.add("listener", name, load_balancers=[{"id": balancer}], protocol_port=port, default_pool_id=name, **active)
        cloud.add("pool", name, lb_algorithm="ROUND_ROBIN", health_monitor_id=name, **active)
        cloud.add("health_monitor", name, type="TCP", delay=5, timeout=3, max_retries=3, **active)
    for address in ("10.1.0.11", "10.1.0.12"):
        cloud.add("member", address, address=address, weight=1, **active)

    def create_member(_: str, **attributes: Any) -> None:
        member = cloud.add("member", "new", provisioning_status="PENDING_CREATE", **attributes)
        cloud.work.append(lambda: member.update(active))

    cloud.effects["create_member"] = create_member
    return cloud


def build(scripted: Script, driver: str = "fake", **settings: Any) -> Site:
    data = {"cloud1": {"octavia": {"load_balancers": {"db": DB | settings}}}}
    return scripted(cloud_fleet({"controller": ["c1"]}, data, network_driver="ovn", balancer_driver=driver))


def test_the_undeclared_member_is_deleted_last(scripted: Script, cloud: MemoryCloud) -> None:
    """The pools of other ports and projects stay, and a second run sends nothing."""
    site = build(scripted)
    for _ in range(2):
        assert site.run(deploy_load_balancers()).ok
        assert cloud.requests == [CREATE, "delete_member 10.1.0.12 db"]


def test_the_old_member_stays_if_the_new_one_fails(scripted: Script, cloud: MemoryCloud) -> None:
    """Octavia accepts the request first, and reports the error later."""
    cloud.work.append(lambda: cloud.item("load_balancer", "db").update(provisioning_status="ERROR"))
    assert "has the status ERROR" in reasons(build(scripted).run(deploy_load_balancers()))
    assert cloud.requests == [CREATE]


@pytest.mark.parametrize(
    ("settings", "kind", "attributes", "reason"),
    [
        ({}, "load_balancer", {"provisioning_status": "ERROR"}, "has the status ERROR"),
        ({}, "pool", {"provisioning_status": "PENDING_UPDATE"}, "is still PENDING_UPDATE"),
        ({}, "pool", {"protocol": "HTTP"}, "uses HTTP, not TCP"),
        ({"vip": "10.1.0.8"}, "pool", {}, "has the address 10.1.0.9"),
        ({"driver": "ovn"}, "pool", {}, "OVN does not support the algorithm"),
        ({"floating_ip_network": "publik"}, "pool", {}, "does not have the network publik"),
        ({}, "load_balancer", {"name": "renamed"}, "does not have the subnet shop"),
    ],
)
def test_a_conflict_changes_no_member(
    scripted: Script, cloud: MemoryCloud, *, settings: dict[str, Any], kind: str, attributes: dict[str, str], reason: str
) -> None:
    """The load balancer may be another one than the operator means."""
    cloud.item(kind, "db").update(attributes)
    assert reason in build(scripted, **settings).refusal(deploy_load_balancers())


def test_an_undeclared_load_balancer_is_refused(scripted: Script) -> None:
    """The error suggests the declared name."""
    assert "Did you mean 'db'" in build(scripted).refusal(bind(load_balancer, load_balancer="bd"), on=CLOUD)


def test_an_incomplete_inventory_is_refused(scripted: Script) -> None:
    """The chain does not succeed without work. The message says where to declare load balancers."""
    assert "Add `octavia: load_balancers:`" in scripted(cloud_fleet({})).refusal(deploy_load_balancers())


def test_the_inventory_must_have_one_cloud(scripted: Script) -> None:
    """The chain does not guess."""
    with pytest.raises(UsageError, match="2 hosts of the role cloud"):
        scripted(cloud_fleet({"cloud": ["cloud1", "cloud2"]})).run(deploy_load_balancers())


def test_a_skipped_cloud_is_refused(scripted: Script) -> None:
    """A success would mean that the load balancers exist."""
    site = build(scripted)
    site.nr.inventory.hosts["cloud1"].data["skip"] = "moving"
    assert "cloud1: the inventory skips this host" in site.refusal(deploy_load_balancers())
