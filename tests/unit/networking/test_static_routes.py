"""`networking.static_routes` removes only stale routes to our networks, never locks us out, and saves only what works.

The client is netmiko, and the routers are scripted. FRR itself is in tests/integration.
"""

from __future__ import annotations

from contextlib import ExitStack
from dataclasses import dataclass
from importlib import import_module
from typing import TYPE_CHECKING

import pytest
from nornir.core.inventory import ConnectionOptions

from nornir_stack import Chain, Stage, role
from nornir_stack.connections.netmiko import DeviceConnection
from nornir_stack.connections.plugins import register_connections
from nornir_stack.tasks.networking.router import command_line, frr_host
from nornir_stack.testing.ssh_server import PASSWORD, USER, serving
from tests.unit.fleets import fleet
from tests.unit.networking.scripted_routers import Cisco, Router, VyOs
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from nornir.core import Nornir

    from nornir_stack.reports.report import Report
    from nornir_stack.testing.ssh_server import SshServer
    from tests.unit.scripted import Script

static_routes = import_module("nornir_stack.tasks.networking.static_routes").static_routes
PUBLIC = "111.0.0.0/28"
DECLARED, STALE, DEFAULT = f"{PUBLIC} 203.0.113.10", f"{PUBLIC} 203.0.113.9", "0.0.0.0/0 203.0.113.1"
OLD, NEW = [DEFAULT, STALE], [DEFAULT, DECLARED]
NO_STALE, NO_DECLARED = (f"no ip route 111.0.0.0 255.255.255.240 203.0.113.{last}" for last in (9, 10))
BOTH = pytest.mark.parametrize("kind", [Cisco, VyOs])


def inventory(router: dict[str, object], cidr: str = PUBLIC) -> Nornir:
    uplink = {"mode": "routed", "interface": "eth0", "bridge": "virbr2", "next_hop": "203.0.113.10"}
    hypervisor = {"uplinks": {"networks": {"external": uplink}}, "skip": "only its uplink counts"}
    nr = fleet({"router": ["r1"], "hypervisor": ["hv1"]}, {"r1": router, "hv1": hypervisor})
    gateway = cidr.replace("0/28", "1")
    nr.inventory.defaults.data["networks"] = {"external": {"cidr": cidr, "kind": "public", "gateway": gateway}}
    for host in nr.inventory.hosts.values():
        host.defaults = nr.inventory.defaults
    return nr


@dataclass
class Upstream:
    nr: Nornir
    server: SshServer

    def run(self, *, dry_run: bool = False) -> Report:
        return Chain("routes", Stage("routes", [static_routes], role("router"))).run(self.nr, dry_run=dry_run)


type Connect = Callable[..., Upstream]


@pytest.fixture
def connect(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Connect]:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setattr(command_line, "_ROLLBACK_PAUSE", 0.1)
    monkeypatch.setattr(command_line, "_ROLLBACK_SECONDS", 20)
    monkeypatch.setattr(command_line, "_ACTIVATION_SECONDS", 1)
    monkeypatch.setattr("nornir_stack.connections.netmiko._QUIET_SECONDS", 0.05)
    register_connections()

    def serve(router: Router, cidr: str = PUBLIC) -> Upstream:
        dialect, platform = ("cisco", "cisco_ios") if isinstance(router, Cisco) else ("vyos", "vyos")
        server = stack.enter_context(serving(tmp_path, router.serve))
        nr = inventory({"connection": "netmiko", "router": {"dialect": dialect}}, cidr)
        extras = {"alt_key_file": server.known_hosts, "read_timeout_override": 10}  # a login to VyOS waits for 2 s of silence
        login = ConnectionOptions("127.0.0.1", server.port, USER, PASSWORD, platform, extras)
        nr.inventory.hosts["r1"].connection_options["netmiko"] = login
        stack.callback(nr.close_connections)
        return Upstream(nr, server)

    with ExitStack() as stack:
        yield serve


@pytest.mark.parametrize(
    ("kind", "start", "confirm"),
    [(Cisco, "configure terminal revert timer 3", "configure confirm"), (VyOs, "commit-confirm 3", "confirm")],
)
def test_the_stale_route_is_replaced_under_the_timer(connect: Connect, kind: type[Router], start: str, confirm: str) -> None:
    """A new login comes before the confirmation. A dry run and a second run change nothing."""
    router = kind(list(OLD), list(OLD), is_near=False)
    upstream = connect(router)
    assert upstream.run(dry_run=True).exit_code == 3
    assert (router.running, router.before_timer) == (OLD, None)
    report = upstream.run()
    assert report.ok, reasons(report)
    assert (router.saved, router.before_timer) == (NEW, None)
    assert [line for line in router.lines if line in {"LOGIN", start, confirm}] == ["LOGIN", start, "LOGIN", confirm]
    assert upstream.run().changed == ()


def test_vyos_risks_no_reboot_for_a_harmless_change(connect: Connect) -> None:
    router = VyOs(list(OLD), list(OLD))
    assert connect(router).run().ok
    assert router.saved == NEW
    assert "commit-confirm 3" not in router.lines


@pytest.mark.parametrize(("kind", "last"), [(Cisco, NO_STALE), (VyOs, "y")])
def test_the_timer_undoes_a_lockout(connect: Connect, monkeypatch: pytest.MonkeyPatch, kind: type[Router], last: str) -> None:
    """The run waits until it has seen the former routes."""
    router = kind(list(OLD), list(OLD), is_near=False, locks_out=DECLARED)
    upstream = connect(router)
    router.hooks[last] = lambda: upstream.server.connections[0].abort()  # noqa: PLW0108  no connection exists yet
    find_remains = command_line.RouterCli._find_remains
    monkeypatch.setattr(command_line.RouterCli, "_find_remains", lambda *args: (find_remains(*args), router.end_timer())[0])
    assert "The router has its former routes again" in reasons(upstream.run())
    assert (router.running, router.saved) == (OLD, OLD)


@BOTH
def test_a_change_that_breaks_new_logins_is_undone(connect: Connect, kind: type[Router]) -> None:
    """The router may no longer reach its TACACS+ server. The open session undoes the change, and then stops the timer."""
    router = kind(list(OLD), list(OLD), is_near=False, locks_out=DECLARED)
    assert "no new login was possible" in reasons(connect(router).run())
    assert (router.running, router.saved, router.before_timer) == (OLD, OLD, None)


@BOTH
@pytest.mark.parametrize(("saved", "before_timer"), [(OLD, OLD), ([*NEW, STALE], None)], ids=["timer", "stale route saved"])
def test_a_run_completes_one_that_was_killed(
    connect: Connect, kind: type[Router], saved: list[str], before_timer: list[str] | None
) -> None:
    router = kind(list(NEW), saved, before_timer)
    assert connect(router).run().ok
    assert (router.saved, router.before_timer, router.lines.count("LOGIN")) == (NEW, None, 2)


@BOTH
def test_the_timer_of_another_change_is_not_confirmed(connect: Connect, kind: type[Router]) -> None:
    router = kind(list(OLD), list(OLD), before_timer=[])
    assert "another change waits for its confirmation" in reasons(connect(router).run())
    assert (router.running, router.before_timer) == (OLD, [])


def test_nothing_changes_if_the_timer_does_not_start(connect: Connect) -> None:
    router = Cisco(list(OLD), list(OLD))
    router.hooks["configure terminal revert timer 3"] = router.end_timer
    assert "its timer did not start" in reasons(connect(router).run())
    assert NO_STALE not in router.lines


@pytest.mark.parametrize(("is_late", "reason"), [(True, "the timer ended before"), (False, "the timer did not stop")])
def test_a_confirmation_without_effect_saves_nothing(connect: Connect, reason: str, *, is_late: bool) -> None:
    router = Cisco(list(OLD), [])
    router.hooks["configure confirm"] = lambda: setattr(router, "running" if is_late else "before_timer", list(OLD))
    assert reason in reasons(connect(router).run())
    assert router.saved == []


@pytest.mark.parametrize(
    ("cidr", "way", "risk"),
    [("127.0.0.0/28", "near", "has the address 127.0.0.1 in"), (PUBLIC, "far", "NAT may turn"), (PUBLIC, "proxy", "a proxy")],
)
def test_without_a_timer_a_risky_change_is_refused(
    connect: Connect, monkeypatch: pytest.MonkeyPatch, cidr: str, way: str, risk: str
) -> None:
    if way == "proxy":
        monkeypatch.setattr(DeviceConnection, "read_addresses", lambda _: None)
    router = Cisco(list(OLD), list(OLD), has_archive=False, is_near=way != "far")
    reason = reasons(connect(router, cidr).run())
    assert risk in reason
    assert "Give the router a configuration archive" in reason
    assert "configure terminal" not in router.lines


def test_without_a_timer_a_neighbour_changes_routes(connect: Connect) -> None:
    router = Cisco(list(OLD), list(OLD), rejects=("show archive",))
    assert connect(router).run().ok
    assert router.saved == NEW


def test_a_route_that_the_router_does_not_use_is_rolled_back(connect: Connect) -> None:
    router = Cisco(list(OLD), [], uses_routes=False)
    assert "has its former routes again" in reasons(connect(router).run())
    assert (router.running, router.saved, router.before_timer) == (OLD, [], None)


def test_an_unused_route_of_an_earlier_run_is_not_saved(connect: Connect) -> None:
    """The task has nothing to roll back."""
    router = Cisco(list(NEW), [], uses_routes=False)
    refusal = reasons(connect(router).run())
    assert "is configured, but not in use" in refusal
    assert "former routes" not in refusal
    assert router.saved == []


def test_a_rejected_line_is_rolled_back(connect: Connect) -> None:
    """The router has taken the new route before it rejects the next line."""
    router = Cisco(list(OLD), [], rejects=(NO_STALE,))
    assert f"rejected '{NO_STALE}': % Invalid input. The router has its former" in reasons(connect(router).run())
    assert (router.running, router.saved) == (OLD, [])


def test_a_rejected_rollback_names_what_is_left(connect: Connect) -> None:
    """The error has the first cause, and the route that stays."""
    reason = reasons(connect(Cisco(list(OLD), [], rejects=(NO_STALE, NO_DECLARED), has_archive=False)).run())
    assert f"rejected '{NO_STALE}'" in reason
    assert "not all former routes came back: the route 111.0.0.0/28 via 203.0.113.10 was not removed" in reason


MARK = "ip prefix-list nornir-stack-unsaved seq 5 deny any"
ACTIVE = f"S>* {PUBLIC} [1/0] via 203.0.113.10"


def test_frr_with_a_shell_uses_the_rollback_of_the_host(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """The rollback brings back the old route first, and removes the mark."""
    site = scripted(inventory({"router": {"dialect": "frr"}}))
    site["r1"].answer("show running-config", f"ip route {STALE}")
    found = {}

    def apply(node, steps, *, rollback, check, **_):
        found.update(steps=[step.argv[-1] for step in steps], undo=[step.argv[-1] for step in rollback.restore])
        found["problems"] = check(node)

    monkeypatch.setattr(frr_host, "apply_with_rollback", apply)
    assert site.run(static_routes, on=role("router")).ok
    assert found["steps"] == [MARK, f"ip route {DECLARED}", f"no ip route {STALE}"]
    assert found["undo"] == [f"ip route {STALE}", f"no ip route {DECLARED}", f"no {MARK}"]
    assert "is missing" in found["problems"][0]


@pytest.mark.parametrize(
    ("mark", "active", "changes"),
    [(MARK, ACTIVE, ["write memory", f"no {MARK}", "write memory"]), ("", ACTIVE, []), (MARK, "", [])],
)
def test_frr_saves_what_a_killed_run_has_marked(scripted: Script, mark: str, active: str, changes: list[str]) -> None:
    """Unless the route is not in use."""
    site = scripted(inventory({"router": {"dialect": "frr"}}))
    site["r1"].answer("show running-config", f"ip route {DECLARED}\n{mark}")
    site["r1"].answer("show ip route", active)
    assert site.run(static_routes, on=role("router")).ok == bool(active)
    assert [change.split("'")[-2] for change in site.changes] == changes
