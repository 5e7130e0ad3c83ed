"""`networking.static_routes` removes only stale routes to our networks, and saves only routes that the router uses."""

from __future__ import annotations

from dataclasses import dataclass, field
from typing import TYPE_CHECKING

import pytest

from nornir_stack import DeviceError, role
from nornir_stack.tasks.networking.static_routes import static_routes
from tests.unit.fleets import fleet
from tests.unit.scripted import _CLOCK, reasons

if TYPE_CHECKING:
    from collections.abc import Sequence

    from tests.unit.scripted import Script, Site

ROUTER = role("router")
DECLARED = "ip route 111.0.0.0 255.255.255.240 203.0.113.10"
STALE = "ip route 111.0.0.0 255.255.255.240 203.0.113.9"
DEFAULT = "ip route 0.0.0.0 0.0.0.0 203.0.113.1"


@dataclass
class Cisco:
    """The command line of a router. It uses its routes only `delay` seconds after the first question about them."""

    running: list[str]
    saved: list[str] = field(default_factory=list)
    delay: int = 0
    asked_at: float = 0.0
    rejects: tuple[str, ...] = ()

    def read(self, command: str, **_: object) -> str:
        if command.startswith("show ip route"):
            self.asked_at = self.asked_at or _CLOCK.monotonic()
            if self.delay > _CLOCK.monotonic() - self.asked_at:
                return ""
            routes = [line.split() for line in self.running]
            return "\n".join(f"S {words[2]} [1/0] via {words[4]}" for words in routes)
        return "\n".join(self.saved if "startup" in command else self.running)

    def change(self, lines: Sequence[str], **_: object) -> str:
        for line in lines:
            if line in self.rejects:
                raise DeviceError("r1", line, "% Invalid input")
            if line.startswith("no "):
                self.running.remove(line.removeprefix("no "))
            else:
                self.running.append(line)
        return ""

    def save(self, _: str) -> str:
        self.saved = list(self.running)
        return ""


@pytest.fixture
def router(monkeypatch: pytest.MonkeyPatch) -> Cisco:
    router = Cisco([DEFAULT, STALE])
    monkeypatch.setattr("nornir_stack.connections.netmiko.get_device", lambda *_: router)
    return router


@pytest.fixture
def site(scripted: Script) -> Site:
    uplink = {"mode": "routed", "interface": "eth0", "bridge": "virbr2"}
    nr = fleet({"router": ["r1"], "hypervisor": ["hv1"]}, {"hv1": {"uplinks": {"networks": {"external": uplink}}}})
    nr.inventory.defaults.data["networks"] = {"external": {"cidr": "111.0.0.0/28", "kind": "public", "gateway": "111.0.0.1"}}
    nr.inventory.hosts["hv1"].hostname = "203.0.113.10"
    for host in nr.inventory.hosts.values():
        host.defaults = nr.inventory.defaults
    return scripted(nr)


def test_only_the_stale_route_is_replaced(site: Site, router: Cisco) -> None:
    """The router needs a moment to use the new route. A second run changes nothing."""
    router.delay = 2
    assert site.run(static_routes, on=ROUTER).ok
    assert router.saved == [DEFAULT, DECLARED]
    router.asked_at = 0.0
    assert site.run(static_routes, on=ROUTER).changed == ()


def test_a_route_that_the_router_does_not_use_is_rolled_back(site: Site, router: Cisco) -> None:
    """The router has its former routes, and saves nothing."""
    router.delay = 1000
    assert "has its former routes again" in reasons(site.run(static_routes, on=ROUTER))
    assert (router.running, router.saved) == ([DEFAULT, STALE], [])


def test_an_unused_route_of_an_earlier_run_is_not_saved(site: Site, router: Cisco) -> None:
    """The task has nothing to roll back."""
    router.running, router.delay = [DECLARED], 1000
    refusal = site.refusal(static_routes, on=ROUTER)
    assert "is configured, but not in use" in refusal
    assert "former routes" not in refusal


def test_a_rejected_line_is_rolled_back(site: Site, router: Cisco) -> None:
    """The router has taken the new route before it rejects the next line."""
    router.rejects = (f"no {STALE}",)
    assert f"rejected 'no {STALE}': % Invalid input. The router has its former" in reasons(site.run(static_routes, on=ROUTER))
    assert (router.running, router.saved) == ([DEFAULT, STALE], [])


def test_a_rejected_rollback_names_what_is_left(site: Site, router: Cisco) -> None:
    """The error has the first cause, and the route that stays."""
    router.rejects = (f"no {STALE}", f"no {DECLARED}")
    reason = reasons(site.run(static_routes, on=ROUTER))
    assert f"rejected 'no {STALE}'" in reason
    assert "not all former routes came back: the route 111.0.0.0/28 via 203.0.113.10 was not removed" in reason
