"""`nova.delete_instances` deletes only confirmed instances that this library created, and that left the inventory."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack.tasks.openstack.nova.undeclared_instances import delete_instances
from tests.unit.openstack.cloud_hosts import cloud_fleet
from tests.unit.openstack.memory_cloud import MemoryCloud
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from nornir_stack import Chain
    from tests.unit.scripted import Script, Site

INSTANCE = {"project": "shop", "image": "debian", "flavor": "small"}
OURS = {"created_by": "nornir-stack"}


def add_server(cloud: MemoryCloud, name: str, metadata: dict[str, str], floating_ip: str = "") -> None:
    cloud.add("server", name, project_id="shop", flavor={}, metadata=metadata)
    cloud.add("port", f"port-{name}", device_id=name)
    if floating_ip:
        cloud.add("ip", f"ip-{name}", port_id=f"port-{name}", floating_ip_address=floating_ip)


@pytest.fixture
def cloud(monkeypatch: pytest.MonkeyPatch) -> MemoryCloud:
    """Return a cloud in which `old` and `older` left the inventory. Nova needs some time for a deletion."""
    cloud = MemoryCloud(monkeypatch)
    cloud.add("project", "shop")
    add_server(cloud, "web", OURS, "203.0.113.101")
    add_server(cloud, "db1", OURS)
    add_server(cloud, "by-hand", {}, "203.0.113.102")
    add_server(cloud, "by-tool", {"created_by": "terraform"})
    add_server(cloud, "old", OURS, "203.0.113.103")
    add_server(cloud, "older", OURS)

    def delete(name: str) -> None:
        cloud.work.append(lambda: cloud.items["server"].remove(cloud.item("server", name)))

    cloud.effects["delete_server"] = delete
    return cloud


@pytest.fixture
def site(scripted: Script) -> Site:
    cloud1 = {"nova": {"instances": {"web": INSTANCE}}}
    db1 = {"instance": {**INSTANCE, "address": "10.1.0.11"}}
    return scripted(cloud_fleet({"instance": ["db1"]}, {"cloud1": cloud1, "db1": db1}))


def confirmed(site: Site) -> Chain:
    """Return the chain with the token that its refusal shows."""
    token = site.refusal(delete_instances()).partition("confirm=")[2].split()[0]
    return delete_instances(confirm=token)


def test_exactly_the_undeclared_instances_are_deleted(site: Site, cloud: MemoryCloud) -> None:
    """The floating IP goes first, and the chain waits until each instance is gone. Then no token is necessary."""
    assert site.run(confirmed(site)).ok
    assert cloud.requests == ["delete_ip ip-old", "delete_server old", "delete_server older"]
    assert len(site.changes) == 3
    assert [server.name for server in cloud.items["server"]] == ["web", "db1", "by-hand", "by-tool"]
    assert site.run(delete_instances()).ok


def test_a_token_does_not_confirm_a_further_instance(site: Site, cloud: MemoryCloud) -> None:
    """The operator has not read its name."""
    chain = confirmed(site)
    add_server(cloud, "new", OURS)
    assert "new in the project shop" in site.refusal(chain)


def test_an_instance_that_changes_during_the_run_stays(site: Site, cloud: MemoryCloud) -> None:
    """A user locks it while Nova deletes another instance."""
    cloud.work.append(lambda: cloud.item("server", "older").update(is_locked=True))
    assert "older has changed since the confirmation" in reasons(site.run(confirmed(site)))
    assert cloud.requests == ["delete_ip ip-old", "delete_server old"]


def test_a_deletion_that_does_not_end_stops_the_chain(site: Site, cloud: MemoryCloud) -> None:
    """The next instance stays."""
    cloud.effects["delete_server"] = lambda _: None
    assert "Nova has not deleted old yet" in reasons(site.run(confirmed(site)))
    assert cloud.requests == ["delete_ip ip-old", "delete_server old"]


def test_a_failed_deletion_is_reported_with_its_reason(site: Site, cloud: MemoryCloud) -> None:
    """Nova has given up, so there is nothing to wait for."""
    cloud.effects["delete_server"] = lambda name: cloud.item("server", name).update(
        status="ERROR", fault={"message": "DBError"}
    )
    assert "Nova failed to delete old: DBError" in reasons(site.run(confirmed(site)))


def test_an_instance_in_error_is_deleted(site: Site, cloud: MemoryCloud) -> None:
    """It keeps its status while Nova deletes it."""
    cloud.item("server", "old").update(status="ERROR", task_state="deleting")
    assert site.run(confirmed(site)).ok


def test_a_cloud_that_does_not_answer_is_not_an_empty_cloud(site: Site, cloud: MemoryCloud) -> None:
    """The chain does not report that all instances are declared."""
    cloud.reachable = False
    assert "No answer from cloud1" in site.refusal(delete_instances())


def test_the_confirmation_names_own_instances_and_their_locks(site: Site, cloud: MemoryCloud) -> None:
    """Nova lets an admin delete a locked instance, so the operator must see the lock.

    Source: https://github.com/gophercloud/gophercloud/issues/1222
    """
    cloud.item("port", "port-old").update(fixed_ips=[{"ip_address": "10.1.0.9"}])
    cloud.item("server", "older").update(is_locked=True)
    refusal = site.refusal(delete_instances())
    assert "old in the project shop (10.1.0.9, 203.0.113.103, old)\n" in refusal
    assert "older in the project shop (without an address, older), which a user locked" in refusal
    assert "by-hand" not in refusal
