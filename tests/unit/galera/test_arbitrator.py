"""Arbitrators: the members must count their votes."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack.chains.chain import Chain
from nornir_stack.execution.chain_parts import Stage
from nornir_stack.reports.survey import Survey
from nornir_stack.selection.selectors import all_hosts
from nornir_stack.tasks.galera import arbitrator
from nornir_stack.tasks.galera.arbitrator import deploy_garbd, expected_votes, missing_arbitrators
from nornir_stack.tasks.galera.member.vendors import Arbitrator
from tests.unit.galera.shorthand import cluster

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core import Nornir

    from nornir_stack.tasks.galera.planning.member import Member

PAIR = ("db1", "db2")


def members(votes: int) -> Survey[Member]:
    incoming = ",".join(["db1.net:3306", "db2.net:3306", *[""] * votes])
    return cluster(dict.fromkeys(PAIR, f"synced A 9 incoming={incoming} size={2 + votes}"))


@pytest.mark.parametrize("votes", [0, 1, 2])
def test_every_arbitrator_is_counted(votes: int) -> None:
    """A missing arbitrator is reported, even if other arbitrators joined."""
    assert missing_arbitrators(members(votes), votes) == []
    assert len(missing_arbitrators(members(votes), votes + 1)) == len(PAIR)


@pytest.mark.parametrize(
    ("runs", "enough"),
    [
        ({"arb1": False, "arb2": False}, [1, 2]),
        ({"arb1": True, "arb2": True}, [2, 2]),
        ({"arb1": False, "arb2": True}, [2, 2]),
    ],
    ids=["none yet", "both run", "the second runs"],
)
def test_one_arbitrator_after_the_other(runs: dict[str, bool], enough: list[int]) -> None:
    """After each stage the members must count this arbitrator and those that ran before."""
    assert list(expected_votes(Survey(runs)).items()) == [("arb1", enough[0]), ("arb2", enough[1])]


def test_an_arbitrator_of_another_cluster_stays(nr: Nornir, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """If others configured garbd on the host, the task refuses before its first change, and lists the settings."""
    path = tmp_path / "garb"
    path.write_text('# the shop\nGALERA_GROUP="shop"\n')
    monkeypatch.setattr(arbitrator, "_garbd_of", lambda _: Arbitrator("galera-arbitrator-4", "garb.service", str(path)))
    nr.inventory.hosts["one"].data["galera"] = {"cluster_name": "bank", "address": "10.0.0.1"}
    report = Chain("c", Stage("s", [deploy_garbd], all_hosts)).run(nr)
    assert f'others wrote {path}, and these lines would be lost: GALERA_GROUP="shop".' in report.stages[0].hosts[0].error
    assert report.changed == ()
