"""A member gets another address or name."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.chain import Chain, Stage
from nornir_stack.errors import RefusedError
from nornir_stack.results import Survey
from nornir_stack.tasks.galera.change_address import AddressState, plan_address_change
from nornir_stack.tasks.galera.restart_preflight import MemberMaintenance, RollingTarget
from tests.unit.galera.shorthand import cluster

if TYPE_CHECKING:
    from collections.abc import Mapping

WELL = {"db1": "synced A 9", "db2": "synced A 9", "db3": "synced A 9"}
NEW = "10.0.0.99"
LEARN = ("update names", "open ports", "update other members", "update arbitrators")
FORGET = ("forget old address", "forget old address on arbitrators", "write test row", "verify")


def seen(rows: Mapping[str, str] = WELL, *, drained: str = "", **words: Any) -> Survey[AddressState]:
    """Return three members that have their declared addresses. `words` changes the state of db2."""
    members = cluster(rows)
    found = {}
    for number, (name, member) in enumerate(members.items(), 1):
        address = f"10.0.0.{number}"
        upkeep = MemberMaintenance(member, drained=name == drained)
        found[name] = AddressState(RollingTarget(upkeep), address, address, name, ("127.0.0.1", address))
    if words and "db2" in found:
        found["db2"] = replace(found["db2"], **words)
    return Survey(found, members.missing, members.hosts)


def parts(chain: Chain) -> list[str]:
    return [part.name for part in chain.parts]


def test_the_address_is_current() -> None:
    """The member is not drained. The other hosts are checked, because an earlier run may have been interrupted."""
    chain = plan_address_change(seen(), name="db2")
    assert parts(chain) == ["encryption", *LEARN, *FORGET]
    assert chain.reasons[0] == "db2 has the address 10.0.0.2 already. The other hosts are checked."


def test_another_address() -> None:
    """The other members accept the new address first. Then the member restarts. The old address is removed at the end."""
    chain = plan_address_change(seen(address=NEW, host_addresses=("10.0.0.2", NEW)), name="db2")
    assert parts(chain) == ["encryption", *LEARN, "db2", *FORGET]
    assert chain.reasons[0] == "db2: the address changes from 10.0.0.2 to 10.0.0.99."
    turn = next(part for part in chain.parts if isinstance(part, Chain))
    assert parts(turn) == [
        "drain in load balancers",
        "set drain flag",
        "restart",
        "health endpoint",
        "update load balancers",
        "undrain",
    ]


def test_an_address_that_is_only_declared() -> None:
    """networking.links adds the address to the host first."""
    assert parts(plan_address_change(seen(address=NEW, declared_addresses=(NEW,)), name="db2"))[:2] == [
        "encryption",
        "add address",
    ]


def test_another_name() -> None:
    """Load balancers have the old name, so the member is drained and restarts."""
    chain = plan_address_change(seen(running_name="old2"), name="db2")
    assert chain.reasons[0] == "The name changes from old2 to db2."
    assert "db2" in parts(chain)


def test_arbitrators() -> None:
    """Arbitrators get the new address in addition to the old one. If an arbitrator does not answer, the run is refused."""
    here = seen(address=NEW, host_addresses=("10.0.0.2", NEW))
    with_one = Survey({**here, "arb1": AddressState(RollingTarget())}, {}, (*here.hosts, "arb1"))
    told = {part.name: part for part in plan_address_change(with_one, name="db2").parts if isinstance(part, Stage)}
    assert told["update arbitrators"].bound[0].parameters == {"also": ("10.0.0.2",)}
    assert told["forget old address on arbitrators"].bound[0].parameters == {}
    with pytest.raises(RefusedError, match="No answer from arb1"):
        plan_address_change(Survey(here, {"arb1": "unreachable"}, (*here.hosts, "arb1")), name="db2")


@pytest.mark.parametrize("words", [{"config_is_current": False}, {"running_address": ""}])
def test_an_interrupted_change(words: dict[str, Any]) -> None:
    """A member that is stopped, or that has an old configuration, still restarts."""
    assert "db2" in parts(plan_address_change(seen(WELL, **words), name="db2"))


def test_a_member_that_stayed_drained() -> None:
    """A member that already has its new address returns to service."""
    assert "db2" in parts(plan_address_change(seen(drained="db2"), name="db2"))
    down = seen({**WELL, "db2": "down A 8"}, drained="db2", address=NEW, host_addresses=(NEW,), running_address="")
    assert "db2" in parts(plan_address_change(down, name="db2"))


@pytest.mark.parametrize(
    ("now", "part"),
    [
        (seen(address=NEW), "db2: the host does not have the address 10.0.0.99"),
        (seen(address="10.0.0.3", host_addresses=("10.0.0.2", "10.0.0.3")), "10.0.0.3 is in use on db3"),
        (seen({**WELL, "db3": "down A 9"}), "db3 is down"),
        (seen({**WELL, "db3": "gone"}), "No answer from db3"),
        (seen({**WELL, "db2": "gone"}), "unreachable"),
        (seen(drained="db1"), "Other members are drained: db1"),
        (seen({"db2": "synced A 9"}), "No other member would remain in service"),
    ],
)
def test_refused(now: Survey[AddressState], part: str) -> None:
    """The change is refused if another member is unhealthy, or if the new address is missing on the host or in use elsewhere."""
    with pytest.raises(RefusedError) as refused:
        plan_address_change(now, name="db2")
    assert part in str(refused.value)
