"""`neutron.deploy_projects` adds what a project lacks, and changes nothing of other projects."""

from __future__ import annotations

from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import Secret, bind
from nornir_stack.tasks.openstack.keystone.member_passwords import RECORD, format_record
from nornir_stack.tasks.openstack.neutron.deploy import deploy_projects
from nornir_stack.tasks.openstack.neutron.projects_and_quotas import project
from tests.unit.openstack.cloud_hosts import cloud_fleet
from tests.unit.openstack.memory_cloud import MemoryCloud
from tests.unit.openstack.neutron.examples import PUBLIC

if TYPE_CHECKING:
    from collections.abc import Callable

    from tests.unit.scripted import Script, Site

SHOP = {
    "cidr": "10.1.0.0/24",
    "provider_network": "public",
    "users": {"ann": Secret(literal="the-word-of-ann")},
    "quotas": {"cores": 8, "ram": 1024},
}
ANNS_RECORD = format_record(Secret(literal="the-word-of-ann"))


def answer_for_users(cloud: MemoryCloud) -> None:
    """Let Keystone show and change the attributes of users, and check their passwords."""

    def user_at(path: str) -> Any:
        return cloud.item("user", path.removeprefix("/users/"))

    def log_in(_path: str, json: Any, **_: object) -> Any:
        login = json["auth"]["identity"]["password"]["user"]
        cloud.add("login", login["id"])
        return SimpleNamespace(status_code=201 if cloud.item("user", login["id"]).password == login["password"] else 401)

    cloud.effects["get"] = lambda path, **_: SimpleNamespace(json=lambda: {"user": user_at(path)})
    cloud.effects["patch"] = lambda path, json, **_: user_at(path).update(json["user"])
    cloud.effects["post"] = log_in


@pytest.fixture
def cloud(monkeypatch: pytest.MonkeyPatch) -> MemoryCloud:
    """Return a cloud with the complete project `shop`. Another project has objects of the same names."""
    cloud = MemoryCloud(monkeypatch)
    cloud.add("project", "shop", domain_id="default")
    cloud.add("role", "member")
    cloud.add("user", "ann", domain_id="default", password="the-word-of-ann", **{RECORD: ANNS_RECORD})
    answer_for_users(cloud)
    cloud.add("role_assignment", "a", scope_project_id="shop", role_id="member", user={"id": "ann"})
    cloud.add("network", "public")
    for owner in ("other", "shop"):
        cloud.add("network", owner, name="shop", project_id=owner)
        cloud.add("subnet", owner, name="shop", project_id=owner, cidr="10.1.0.0/24", dns_nameservers=["192.0.2.53"])
        cloud.add("router", owner, name="shop", project_id=owner, external_gateway_info={"network_id": "public"})
        cloud.add("security_group", owner, name="default", project_id=owner)
    cloud.add("port", "p", device_id="shop", fixed_ips=[{"subnet_id": "shop"}])
    cloud.add("security_group_rule", "all", security_group_id="shop", direction="ingress", ether_type="IPv4")
    cloud.effects["get_compute_quotas"] = lambda _: {"cores": 8, "ram": 1024}
    return cloud


def build(scripted: Script, **settings: Any) -> Site:
    neutron = {"provider_networks": {"public": PUBLIC}, "projects": {"shop": SHOP | settings}}
    return scripted(cloud_fleet({}, {"cloud1": {"neutron": neutron}}))


@pytest.mark.parametrize(
    ("settings", "event", "requests"),
    [
        ({}, lambda _: None, []),
        ({"provider_network": None}, lambda _: None, []),
        ({"dns": ["192.0.2.54"]}, lambda _: None, ["update_subnet shop dns_nameservers=['192.0.2.54']"]),
        ({"quotas": {"cores": 9, "ram": 1024}}, lambda _: None, ["set_compute_quotas shop cores=9"]),
        ({}, lambda cloud: cloud.items["role_assignment"].clear(), ["assign_project_role_to_user shop ann member"]),
        ({}, lambda cloud: cloud.items["port"].clear(), ["add_interface_to_router shop subnet_id=shop"]),
        (
            {},
            lambda cloud: cloud.item("router", "shop").update(external_gateway_info=None),
            ["update_router shop external_gateway_info={'network_id': 'public'}"],
        ),
    ],
)
def test_only_the_difference_is_sent(
    scripted: Script, cloud: MemoryCloud, settings: dict[str, Any], event: Callable[[MemoryCloud], None], requests: list[str]
) -> None:
    """Passwords stay, and so do name servers and gateways that the inventory does not declare."""
    event(cloud)
    site = build(scripted, **settings)
    assert site.run(deploy_projects()).ok
    assert cloud.requests == requests
    assert len(site.changes) == len(requests)


@pytest.mark.parametrize(
    ("event", "reason"),
    [
        (lambda cloud: cloud.items["role"].clear(), "does not have a role for members"),
        (lambda cloud: cloud.item("subnet", "shop").update(cidr="10.2.0.0/24"), "is 10.2.0.0/24, not 10.1.0.0/24"),
        (lambda cloud: cloud.item("security_group_rule", "all").update(remote_ip_prefix="192.0.2.0/24"), "from all addresses"),
        (lambda cloud: cloud.item("router", "other").update(project_id="shop"), "2 routers shop in one project"),
        (lambda cloud: (cloud.items["network"].clear(), cloud.items["router"].clear()), "does not have the network public"),
    ],
)
def test_a_conflict_changes_nothing(
    scripted: Script, cloud: MemoryCloud, event: Callable[[MemoryCloud], object], reason: str
) -> None:
    """The new quota is not set either."""
    event(cloud)
    assert reason in build(scripted, quotas={"cores": 9}).refusal(deploy_projects())


@pytest.mark.usefixtures("cloud")
def test_an_undeclared_project_is_refused(scripted: Script) -> None:
    """The error suggests the declared name."""
    assert "Did you mean 'shop'" in build(scripted).refusal(bind(project, project="shoop"))


def test_a_port_that_leaves_the_inventory_is_closed(scripted: Script, cloud: MemoryCloud) -> None:
    """The rules of members stay."""
    cloud.item("security_group_rule", "all").update(protocol="tcp", port_range_min=80, port_range_max=80)
    assert build(scripted, allow_ssh_and_icmp=False, allow_tcp=[23]).run(deploy_projects()).ok
    assert build(scripted, allow_ssh_and_icmp=False, allow_tcp=[23]).run(deploy_projects()).changed == ()
    assert build(scripted, allow_ssh_and_icmp=False).run(deploy_projects()).ok
    assert [rule.port_range_min for rule in cloud.items["security_group_rule"]] == [80]


def test_an_edited_password_is_refused_until_it_is_set(scripted: Script, cloud: MemoryCloud) -> None:
    """No run replaces a password, which the member may have chosen."""
    edited = {"users": {"ann": Secret(literal="the-next-word")}}
    assert "`openstack user set --password-prompt ann`" in build(scripted, **edited).refusal(deploy_projects())
    cloud.item("user", "ann")["password"] = "the-next-word"
    site = build(scripted, **edited)
    assert site.run(deploy_projects()).ok
    assert site.changes == ["cloud1: record which password is declared for ann"]
    assert site.run(deploy_projects()).changed == ()


@pytest.mark.parametrize(("record", "logins"), [({}, 1), ({RECORD: ANNS_RECORD}, 0)])
def test_a_chosen_password_stays(scripted: Script, cloud: MemoryCloud, record: dict[str, str], logins: int) -> None:
    """Users of release 0.1.0 have no record. Repeated logins with the declared password would lock a member out."""
    ann = cloud.item("user", "ann")
    del ann[RECORD]
    ann.update(record, password="her-own-word")
    site = build(scripted)
    assert site.run(deploy_projects()).ok
    assert site.run(deploy_projects()).changed == ()
    assert (ann.password, len(cloud.items["login"])) == ("her-own-word", logins)


def test_a_new_user_gets_the_record(scripted: Script, cloud: MemoryCloud) -> None:
    """It does not contain the password."""
    cloud.items["user"].clear()
    assert build(scripted).run(deploy_projects()).ok
    (ann,) = cloud.items["user"]
    assert ann[RECORD] != ANNS_RECORD
    assert ann[RECORD] == format_record(Secret(literal=ann.password), ann[RECORD].partition(":")[0])


@pytest.mark.usefixtures("cloud")
def test_a_user_has_one_password(scripted: Script) -> None:
    """One of the two would be ignored."""
    projects = {"shop": SHOP, "blog": {"cidr": "10.2.0.0/24", "users": {"ann": Secret(literal="another-word")}}}
    site = scripted(cloud_fleet({}, {"cloud1": {"neutron": {"provider_networks": {"public": PUBLIC}, "projects": projects}}}))
    assert "ann has different passwords in shop and blog" in site.refusal(bind(project, project="shop"))
