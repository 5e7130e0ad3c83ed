"""`galera.enable_tls`: two restarts of each member, and how an interrupted run continues."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack.reports.survey import Survey
from nornir_stack.tasks.galera.check_tls import TlsState
from nornir_stack.tasks.galera.enable_tls import (
    ConversionState,
    accepting_members,
    enable_tls,
    enforcement_blockers,
    is_enforced,
    plain_members,
)
from tests.unit.galera.test_rolling_restart import DB, seen

if TYPE_CHECKING:
    from tests.unit.galera.model_cluster import NewCluster

PLAIN = TlsState("10.0.0.1", managed=True, encrypted=False)
BOTH = TlsState("10.0.0.1", managed=True, tls=True, encrypted=True, dynamic=True, accepts_plain=True)
ENCRYPTED = TlsState("10.0.0.1", managed=True, tls=True, encrypted=True)


@pytest.mark.parametrize(
    ("states", "first", "second"),
    [
        ((PLAIN, PLAIN, PLAIN), ["db1", "db2", "db3"], None),
        ((BOTH, PLAIN, PLAIN), ["db2", "db3"], None),
        ((BOTH, BOTH, BOTH), [], ["db1", "db2", "db3"]),
        ((ENCRYPTED, BOTH, BOTH), [], ["db2", "db3"]),
        ((ENCRYPTED, ENCRYPTED, ENCRYPTED), [], []),
    ],
    ids=["nothing done", "stopped in the first pass", "between", "stopped in the second pass", "done"],
)
def test_a_run_continues_where_the_last_one_stopped(
    states: tuple[TlsState, ...], first: list[str], second: list[str] | None
) -> None:
    """The first pass restarts members that do not encrypt. The second restarts those that accept both, and refuses before that."""
    members = Survey(dict(zip(DB, states, strict=True)))
    assert plain_members(members) == first
    if second is None:
        (blocker,) = enforcement_blockers(members)
        assert "do not encrypt yet" in blocker
        return
    assert enforcement_blockers(members) == []
    assert accepting_members(members) == second
    survey = Survey({name: ConversionState(target, members[name]) for name, target in seen().items()})
    assert is_enforced(survey) is (second == [])


def test_members_accept_both_before_they_have_certificates(galera: NewCluster) -> None:
    """If the run stops at any point, the next start of a member can connect to encrypted and to unencrypted members."""
    cluster = galera("synced A 9", "synced A 9")
    cluster.succeed(enable_tls())
    cluster.assert_order(
        "db2: write accept-unencrypted", "db2: write member.pem", "db2: write zz-nornir-stack-galera.cnf", "db2: drain"
    )


def test_a_cluster_with_a_problem_is_not_changed(galera: NewCluster) -> None:
    """If a member is down, no member gets another configuration."""
    assert "No member was restarted" in galera("synced A 9", "synced A 9", "down A 9").refuse(enable_tls())
