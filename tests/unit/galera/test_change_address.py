"""A member gets another address or name."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.errors import RefusedError
from nornir_stack.reports.survey import Survey
from nornir_stack.tasks.galera.change_address import (
    AddressState,
    address_chain,
    change_address,
    describe_change,
    needs_turn,
    require_changeable,
)
from nornir_stack.tasks.galera.deploy import deploy
from nornir_stack.tasks.galera.steps.read_restart_facts import MemberMaintenance, RollingTarget
from tests.unit.galera.model_cluster import steps
from tests.unit.galera.shorthand import cluster

if TYPE_CHECKING:
    from collections.abc import Mapping

    from tests.unit.galera.model_cluster import NewCluster

WELL = {"db1": "synced A 9", "db2": "synced A 9", "db3": "synced A 9"}
NEW = "10.0.0.99"
BEGIN = ("certificates", "addresses", "tls")
LEARN = ("update names", "open ports", "update other members", "update arbitrators")
FORGET = ("forget old address", "forget old address on arbitrators", "replication")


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


def gets_turn(survey: Survey[AddressState]) -> bool:
    require_changeable(survey, "db2")
    return needs_turn(survey, "db2")


def test_the_address_is_current(galera: NewCluster) -> None:
    """The member is not drained. The other hosts are checked, because an earlier run may have been interrupted."""
    members = galera(tls=False)
    members.succeed(deploy())  # it writes the declared configuration
    report = members.succeed(change_address(member="db2"))
    assert steps(report) == [*BEGIN, *LEARN, *FORGET]
    assert report.stage("addresses").decided[0] == "db2 has the address 10.0.0.2 already. The other hosts are checked."


def test_another_address(galera: NewCluster) -> None:
    """The other members accept the new address first. Then the member restarts. The old address is removed at the end."""
    members = galera(data={"db2": {"galera": {"address": NEW}}})
    members.systems["db2"].addresses.append(NEW)
    report = members.succeed(change_address(member="db2"))
    assert steps(report) == [*BEGIN, *LEARN, "db2", *FORGET]
    assert report.stage("addresses").decided[0] == "db2: the address changes from 10.0.0.2 to 10.0.0.99."
    assert [part.name for part in address_chain("db2", seen()["db2"]).parts] == [
        "drain in load balancers",
        "set drain flag",
        "restart",
        "health endpoint",
        "update load balancers",
        "undrain",
    ]


def test_an_address_that_is_only_declared(galera: NewCluster) -> None:
    """networking.links adds the address to the host first."""
    networking = {"links": {"eth0": {"addresses": ["10.0.0.2/24", f"{NEW}/24"]}}}
    members = galera(data={"db2": {"galera": {"address": NEW}, "networking": networking}})
    assert steps(members.succeed(change_address(member="db2"))) == [*BEGIN, "add address", *LEARN, "db2", *FORGET]


def test_another_name() -> None:
    """Load balancers have the old name, so the member is drained and restarts."""
    renamed = seen(running_name="old2")
    assert describe_change("db2", renamed["db2"])[0] == "The name changes from old2 to db2."
    assert gets_turn(renamed)


def test_an_arbitrator_without_an_answer() -> None:
    """It would not get the new address, so the run is refused."""
    here = seen(address=NEW, host_addresses=("10.0.0.2", NEW))
    assert gets_turn(Survey({**here, "arb1": AddressState(RollingTarget())}, {}, (*here.hosts, "arb1")))
    with pytest.raises(RefusedError, match="No answer from arb1"):
        require_changeable(Survey(here, {"arb1": "unreachable"}, (*here.hosts, "arb1")), "db2")


@pytest.mark.parametrize("words", [{"config_is_current": False}, {"running_address": ""}])
def test_an_interrupted_change(words: dict[str, Any]) -> None:
    """A member that is stopped, or that has an old configuration, still restarts."""
    assert gets_turn(seen(WELL, **words))


def test_a_member_that_stayed_drained() -> None:
    """A member that already has its new address returns to service."""
    assert gets_turn(seen(drained="db2"))
    down = seen({**WELL, "db2": "down A 8"}, drained="db2", address=NEW, host_addresses=(NEW,), running_address="")
    assert gets_turn(down)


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
        require_changeable(now, "db2")
    assert part in str(refused.value)
