"""`loadbalancer.deploy` and its tasks keep the virtual IP on exactly one load balancer that serves."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import bind, hosts
from nornir_stack.tasks.loadbalancer.deploy import deploy
from nornir_stack.tasks.loadbalancer.haproxy import haproxy
from nornir_stack.tasks.loadbalancer.keepalived import keepalived, virtual_ip_status
from nornir_stack.tasks.loadbalancer.keepalived_config import ALIVE_SCRIPT, CONFIG, RELEASE_SCRIPT
from nornir_stack.tasks.loadbalancer.settings import LOADBALANCER
from nornir_stack.tasks.loadbalancer.single_virtual_ip import UNIT, virtual_address
from nornir_stack.tasks.system.systemd.services import restart_service
from tests.unit.loadbalancer.model import BACKEND, LISTENERS, VIRTUAL_IP, Balancer, create_site, declare, vrrp
from tests.unit.scripted import Reply, Site, reasons
from tests.unit.system.models import list_changes

if TYPE_CHECKING:
    from tests.unit.scripted import Script

Pair = tuple[Site, Balancer, Balancer]
OTHER_PORT = {**LISTENERS, "reads": {"port": 3308}}
UNIT_FILE = f"/etc/systemd/system/{UNIT}"
FOREIGN_CONFIG = "vrrp_instance shop {\n}\n"


@pytest.fixture
def pair(scripted: Script) -> Pair:
    """Return two deployed load balancers. lb1 has the virtual IP, and lb2 is the standby."""
    site, (owner, standby) = create_site(scripted, "lb1", "lb2", keepalived=vrrp())
    owner.has_address = True
    assert reasons(site.run(deploy())) == ""
    owner.load_keepalived()
    standby.load_keepalived()
    site.changes.clear()
    return site, owner, standby


def changes_with(site: Site, text: str) -> list[str]:
    return [change for change in site.changes if text in change]


def test_a_second_deployment_changes_nothing(pair: Pair) -> None:
    """No service is reloaded or stopped."""
    site, _, _ = pair
    assert site.run(deploy()).ok
    assert list_changes(site) == []


def test_the_owner_of_the_virtual_ip_is_changed_last(pair: Pair) -> None:
    """The standby shows first that the new configuration works."""
    site, _, _ = pair
    declare(site, listeners=OTHER_PORT)
    assert site.run(deploy()).ok
    assert [change[:3] for change in list_changes(site)] == ["lb2", "lb2", "lb1", "lb1"]


def test_backends_must_answer_before_any_change(pair: Pair) -> None:
    """HAProxy would mark them as down."""
    site, _, _ = pair
    declare(site, listeners=OTHER_PORT)
    del site["lb1"].sockets[BACKEND, 9200]
    assert "db1: no health endpoint answers lb1" in site.refusal(deploy())


def test_a_host_outside_of_the_public_network_is_refused(pair: Pair) -> None:
    """keepalived would give it an address that no user reaches."""
    site, _, _ = pair
    declare(site, name="api.shop.internal", public={"address": "203.0.113.9", "name": "cloud.example.org"})
    site["lb2"].answer("route show match 203.0.113.9")
    assert "no NIC is in the network of 203.0.113.9" in site.refusal(keepalived, on=hosts("lb2"))


def test_the_owner_stays_unchanged_if_the_standby_loses_its_backends(pair: Pair) -> None:
    """Clients keep the load balancer that works."""
    site, _, standby = pair
    declare(site, listeners=OTHER_PORT)
    standby.backend_status = "DOWN"
    assert "db1 is DOWN" in reasons(site.run(deploy()))
    assert changes_with(site, "lb1:") == []


def test_the_owner_stays_unchanged_if_haproxy_stops_on_the_standby(pair: Pair) -> None:
    """The standby passed its own check, and failed afterwards."""
    site, _, _ = pair
    declare(site, listeners=OTHER_PORT)
    site["lb2"].answer("read the state of the virtual IP", lambda _: "" if site.changes else "haproxy\nkeepalived")
    assert "lb1 stays unchanged, because lb2 does not run HAProxy" in reasons(site.run(deploy()))
    assert changes_with(site, "lb1:") == []


def test_a_virtual_ip_on_both_hosts_fails_the_deployment(pair: Pair) -> None:
    """Each load balancer alone looks healthy."""
    site, _, standby = pair
    standby.has_address = True
    assert "both have the virtual IP" in reasons(site.run(deploy()))


def test_the_standby_waits_for_a_new_router_id(pair: Pair) -> None:
    """With different IDs, both would take the virtual IP. So the standby starts again only after the owner has the new ID."""
    site, _, standby = pair
    declare(site, keepalived=vrrp(52))
    site["lb2"].answer(
        "systemctl stop keepalived", lambda _: standby.systemd.units["keepalived"].update(ActiveState="inactive")
    )
    site["lb2"].answer("find the host with", lambda _: "interface eth0" if site.changes else "interface eth0\nloaded 1")
    assert site.run(deploy()).ok
    assert list_changes(site) == [
        f"lb2: write {CONFIG}",
        "lb2: stop keepalived until its peers have the same settings",
        f"lb1: write {CONFIG}",
        "lb1: systemctl try-reload-or-restart keepalived.service",
        "lb2: systemctl start -- keepalived.service",
    ]


def test_a_stopped_standby_does_not_join_in_the_same_task(pair: Pair) -> None:
    """Its peer still has the old router ID."""
    site, _, standby = pair
    declare(site, keepalived=vrrp(52))
    site["lb2"].answer(
        "systemctl stop keepalived", lambda _: standby.systemd.units["keepalived"].update(ActiveState="inactive")
    )
    assert site.run(keepalived, on=hosts("lb2")).ok
    assert not standby.systemd.is_running("keepalived")


def test_a_stopped_keepalived_starts_after_its_peer_has_changed(pair: Pair) -> None:
    """An interrupted run leaves the standby like this. With the new router ID, it would take the virtual IP, too."""
    site, _, standby = pair
    declare(site, keepalived=vrrp(52))
    standby.systemd.units["keepalived"]["ActiveState"] = "inactive"
    site["lb2"].answer("find the host with", "interface eth0")
    assert site.run(deploy()).ok
    assert changes_with(site, "systemctl") == [
        "lb1: systemctl try-reload-or-restart keepalived.service",
        "lb2: systemctl start -- keepalived.service",
    ]


def test_a_compatible_setting_only_reloads_keepalived(pair: Pair) -> None:
    """The peers understand each other before and after the change."""
    site, _, _ = pair
    declare(site, keepalived=vrrp(preempt=True))
    assert site.run(keepalived, on=hosts("lb2")).ok
    assert list_changes(site) == [f"lb2: write {CONFIG}", "lb2: systemctl try-reload-or-restart keepalived.service"]


def test_keepalived_stops_on_one_host_at_a_time(pair: Pair) -> None:
    """lb2 keeps its keepalived, because the stop failed on lb1."""
    site, owner, _ = pair
    owner.has_address = False
    declare(site, keepalived=vrrp(52))
    site["lb1"].answer("systemctl stop keepalived", Reply(exit_code=1))
    site.run(keepalived, on=LOADBALANCER)
    assert [change[:3] for change in changes_with(site, "stop keepalived")] == ["lb1"]


@pytest.mark.parametrize("unit", ["haproxy", "keepalived"])
def test_the_owner_is_interrupted_only_if_the_standby_serves(pair: Pair, unit: str) -> None:
    """The engine asks the guard of the role before a task that interrupts a load balancer."""
    site, _, standby = pair
    restart = bind(restart_service, unit="haproxy")
    assert site.run(restart, on=hosts("lb1")).ok
    standby.systemd.units[unit]["ActiveState"] = "inactive"
    assert "no load balancer would take the virtual IP" in site.refusal(restart, on=hosts("lb1"))


def test_keepalived_takes_nothing_from_others(scripted: Script) -> None:
    """Another program wrote its file, or another host has the virtual IP."""
    site, _ = create_site(scripted, "lb1", "lb2", keepalived=vrrp())
    site["lb1"].files[CONFIG] = FOREIGN_CONFIG
    assert f"others wrote {CONFIG}" in site.refusal(keepalived, on=hosts("lb1"))
    site["lb2"].answer("find the host with", f"interface eth0\nneighbour {VIRTUAL_IP} aa:bb:cc:dd:ee:ff")
    assert "another host (aa:bb:cc:dd:ee:ff) already answers" in site.refusal(keepalived, on=hosts("lb2"))


def test_tasks_leave_out_hosts_without_their_settings(scripted: Script) -> None:
    """lb1 does not share its virtual IP, and db1 is not a load balancer."""
    site, _ = create_site(scripted, "lb1")
    assert site.run(keepalived, on=LOADBALANCER).ok
    assert "is not a load balancer" in site.refusal(virtual_ip_status, on=hosts("db1"))
    assert site.changes == []


@pytest.mark.parametrize(
    ("names", "settings", "probe", "reason"),
    [
        (["lb1", "lb2"], {}, "arp_ignore 0", "lb2 has the same virtual IP"),
        (["lb1"], {"virtual_address": "fd00::20"}, "arp_ignore 0", "is IPv6"),
        (["lb1"], {}, "arp_ignore 0\nelsewhere", "another host already answers"),
        (["lb1"], {}, "arp_ignore 1", "arp_ignore is not 0"),
    ],
)
def test_a_virtual_ip_that_would_not_work_is_refused(
    scripted: Script, names: list[str], settings: dict[str, Any], probe: str, reason: str
) -> None:
    """Two hosts would answer at the address, or none."""
    site, _ = create_site(scripted, *names, **settings)
    site["lb1"].answer("find the host with", probe)
    assert reason in site.refusal(virtual_address, on=hosts("lb1"))


def test_a_new_virtual_ip_replaces_the_old_one(scripted: Script) -> None:
    """The unit stops while its file has the old address. A keepalived of others stays."""
    site, _ = create_site(scripted, "lb1")
    site["lb1"].files[CONFIG] = FOREIGN_CONFIG
    assert site.run(virtual_address, on=LOADBALANCER).ok
    declare(site, virtual_address="10.0.0.21")
    assert site.run(virtual_address, on=LOADBALANCER).ok
    write = [f"lb1: write {UNIT_FILE}", "lb1: systemctl daemon-reload"]
    start = [f"lb1: systemctl enable -- {UNIT}", f"lb1: systemctl start -- {UNIT}"]
    assert list_changes(site) == [*write, *start, f"lb1: systemctl stop {UNIT}", *write]


def test_only_one_program_manages_the_virtual_ip(pair: Pair) -> None:
    """A load balancer that leaves the pair loses our keepalived. When it returns, it loses the unit with the address."""
    site, _, _ = pair
    host = site.nr.inventory.hosts["lb2"]
    shared = host.data["loadbalancer"]
    host.data["loadbalancer"] = {"virtual_address": "10.0.0.21", "listeners": LISTENERS}
    files = set(site["lb2"].files)
    assert site.run(virtual_address, on=hosts("lb2")).ok
    assert site.changes[0] == "lb2: systemctl disable --now keepalived.service"
    drop_in = "/etc/systemd/system/keepalived.service.d/nornir-stack.conf"
    assert files - set(site["lb2"].files) == {CONFIG, ALIVE_SCRIPT, RELEASE_SCRIPT, drop_in}
    site.changes.clear()
    host.data["loadbalancer"] = shared
    assert site.run(haproxy, on=hosts("lb2")).ok
    assert list_changes(site) == []  # clients keep the address until keepalived is ready to start
    assert site.run(keepalived, on=hosts("lb2")).ok
    assert {f"lb2: systemctl disable --now {UNIT}", f"lb2: remove {UNIT_FILE}"} <= set(list_changes(site))


@pytest.mark.parametrize(("has_address", "changes"), [(True, []), (False, [f"lb1: add {VIRTUAL_IP} again"])])
def test_only_a_lost_virtual_ip_is_added_again(scripted: Script, *, has_address: bool, changes: list[str]) -> None:
    """The restart of the unit removes the address for a moment."""
    site, (balancer,) = create_site(scripted, "lb1")
    assert site.run(virtual_address, on=LOADBALANCER).ok
    site.changes.clear()
    balancer.has_address = has_address
    assert site.run(virtual_address, on=LOADBALANCER).ok
    assert site.changes == changes
