"""Health checks before and after each step."""

from dataclasses import replace

import pytest

from nornir_stack.errors import ConnectReason
from nornir_stack.tasks.galera.planning.components import membership_problems, primary_components, unknown_state_problems
from nornir_stack.tasks.galera.planning.health import (
    client_problems,
    completion_problems,
    deployment_problems,
    describe_state,
    health_problems,
    interruption_problems,
    join_problems,
    promotion_problems,
    readiness_problems,
    removal_problems,
    settling_problems,
    transition_problems,
)
from nornir_stack.tasks.galera.planning.member import Member, Wsrep
from nornir_stack.tasks.galera.recover import plan_recover
from tests.unit.galera.shorthand import cluster

ALL = {"db1": "synced A 9", "db2": "synced A 9", "db3": "synced A 9"}


def test_a_complete_cluster_has_no_problem() -> None:
    """A complete cluster passes every check. A cluster without a member passes if that member was declared lost."""
    seen = cluster(ALL)
    assert (
        deployment_problems(seen),
        health_problems(seen),
        transition_problems(seen),
        readiness_problems(seen, "db2"),
        join_problems(seen, "db3"),
    ) == (
        [],
        [],
        [],
        [],
        [],
    )
    assert deployment_problems(cluster(ALL | {"db3": "gone"}), lost=["db3"]) == []
    assert deployment_problems(cluster(ALL | {"db3": "down A 9"}), lost=["db3"]) == []


@pytest.mark.parametrize(
    ("line", "problem"),
    [
        ("down A 9", "db3 is down."),
        (
            "gone",
            (
                "No answer from db3 (unreachable). It could be part of a running cluster. Repair the connection, or declare the member"
                " lost: lost=db3."
            ),
        ),
        ("donor A 9", "db3 is a donor (wsrep_local_state 2), not Synced."),
        ("synced A 9 upgrading", "db3 is upgrading its system tables (mariadb-upgrade). Wait until this ends."),
        ("donor A 9 upgrading", "db3 is upgrading its system tables (mariadb-upgrade), not Synced."),
        ("outside A 9 upgrading", "db3 is running but non-Primary (wsrep_cluster_status), not Synced."),
        ("joined A 9", "db3 is Primary but not ready (wsrep_ready), not Synced."),
        ("outside A 9", "db3 is running but non-Primary (wsrep_cluster_status), not Synced."),
        ("starting A", "db3 is starting, not Synced."),
        ("receiving A", "db3 is starting and receives an SST, not Synced."),
        ("silent A", "db3 is running but does not answer SQL, not Synced."),
        ("crashing A", "db3 crashes and restarts in a loop, not Synced."),
        ("standalone", "db3 runs without Galera, not Synced."),
        ("synced A 9 conf=4", "The members report different values of wsrep_cluster_conf_id: 3 and 4."),
        (
            "synced A 9 size=4 incoming=db1.net,db2.net,db3.net,db4.net",
            "db3 reports wsrep_cluster_size 4 instead of 3 (running members and arbitrators).",
        ),
        ("synced A 9 lists=db1,db3,dbX", "db3 does not list db2 in wsrep_incoming_addresses."),
        ("synced A 9 residue", "db3 is still in bootstrap mode: the file /run/mysqld/wsrep-new-cluster exists."),
    ],
)
def test_what_makes_it_incomplete(line: str, problem: str) -> None:
    """Each problem of a member has its own message."""
    assert problem in deployment_problems(cluster(ALL | {"db3": line}))


def test_a_member_in_bootstrap_mode_is_healthy() -> None:
    """A member in bootstrap mode may restart, because a restart ends this mode."""
    seen = cluster(ALL | {"db1": "synced A 9 new"})
    assert health_problems(seen) == []
    assert len(deployment_problems(seen)) == 1


def test_join_while_another_member_is_down() -> None:
    """While the third member is down, the second member has joined if both running members list both."""
    assert join_problems(cluster(ALL | {"db3": "empty"}), "db2") == []
    assert join_problems(cluster(ALL | {"db3": "empty"}), "db3") == ["db3 is down, not Synced."]
    early = cluster({"db1": "synced A 9 lists=db1", "db2": "synced A 9 lists=db1,db2"})
    assert join_problems(early, "db2") == ["db1 reports wsrep_cluster_size 1 instead of 2 (running members and arbitrators)."]


def test_unreachable_members_may_run() -> None:
    """A member without an answer is never called stopped."""
    assert health_problems(cluster({"db1": "gone", "db2": "gone"}))[-1] == "No member is known to run."


def test_no_member_runs() -> None:
    """Hosts without data are not a healthy cluster, even if all of them were declared lost."""
    assert health_problems(cluster({"db1": "empty"}), lost=["db1"]) == ["No member is running."]
    assert readiness_problems(cluster({"db1": "gone"}), "db1") == ["No answer from db1: unreachable."]


def test_starting_members() -> None:
    """The check waits for starting members, for joiners and for upgrades of system tables, but not for non-Primary members."""
    seen = cluster({"db1": "synced A 9", "db2": "receiving 0", "db3": "outside A 9"})
    assert transition_problems(seen) == ["db2 is starting and receives an SST. Wait until this ends."]
    upgrading = "db1 is upgrading its system tables (mariadb-upgrade)"
    assert transition_problems(cluster({"db1": "synced A 9 upgrading"})) == [f"{upgrading}. Wait until this ends."]
    assert readiness_problems(cluster({"db1": "synced A 9 upgrading"}), "db1") == [f"{upgrading}. Wait until this ends."]


def test_plans_wait_for_donors() -> None:
    """A plan also waits for donors. Synced members are not listed."""
    seen = cluster({"db1": "donor A 9", "db2": "receiving 0", "db3": "synced A 9"})
    assert transition_problems(seen) == [
        "db1 is a donor (wsrep_local_state 2). Wait until this ends.",
        "db2 is starting and receives an SST. Wait until this ends.",
    ]


def test_a_server_that_looks_for_a_component_is_not_awaited() -> None:
    """While no member is Primary, such a server cannot finish its start. Donors and other starting members can finish."""
    seen = cluster({"db1": "starting A 9", "db2": "donor A 9", "db3": "synced A 9"})
    looking = replace(seen["db1"], ports=(4567,))
    waits = ["db1 is starting. Wait until this ends.", "db2 is a donor (wsrep_local_state 2). Wait until this ends."]
    assert settling_problems(seen) == waits
    assert settling_problems(replace(seen, answers={**seen, "db1": looking})) == waits[1:]


@pytest.mark.parametrize(
    ("changes", "is_complete"),
    [
        ({"db3": "donor A 9 desynced"}, True),
        ({"db3": "donor A 9"}, False),
        ({"db3": "outside A 9 desynced"}, False),
        ({"db3": "skipped"}, True),
        ({"db3": "gone"}, False),
        ({"db1": "down A 9", "db2": "down A 9", "db3": "skipped"}, False),
    ],
)
def test_a_cluster_is_complete_during_maintenance(changes: dict[str, str], *, is_complete: bool) -> None:
    """A member that a backup has desynced has joined. While others run, a skipped member is under maintenance."""
    assert (completion_problems(cluster(ALL | changes)) == []) == is_complete


def test_a_promotion_waits_for_all_members() -> None:
    """While another member joins, the check names that member.

    While the promoted member is non-Primary, the check names only the promoted one.
    """
    joining = promotion_problems(cluster({"db1": "synced A 9", "db2": "joined A 9"}), "db1", 2)
    assert joining == ["db2 is Primary but not ready (wsrep_ready), not Synced."]
    assert len(promotion_problems(cluster({"db1": "outside A 9", "db2": "outside A 9"}), "db1", 2)) == 1


def test_split_brain() -> None:
    """The message names the members of both Primary components, with equal or different UUIDs."""
    seen = cluster({"db1": "synced A 9 lists=db1", "db2": "synced A 9 lists=db2"})
    assert "Split brain. Separate Primary components: db1; db2." in health_problems(seen)
    apart = health_problems(cluster({"db1": "synced A 9 lists=db1", "db2": "synced B 9 lists=db2"}))
    assert any("different cluster UUIDs" in sentence for sentence in apart)


def test_the_state_of_a_member_in_words() -> None:
    """The message distinguishes a lost connection, a joining member and an SST."""
    wsrep = Wsrep(primary=True, state=3, ready=True, connected=True, comment="Joined")
    said = [
        describe_state("db1", Member(unit="active", wsrep=one))
        for one in (wsrep, replace(wsrep, comment=""), replace(wsrep, connected=False))
    ]
    assert said == [
        "db1 is Joined (wsrep_local_state 3)",
        "db1 is in state (wsrep_local_state 3)",
        "db1 is Primary but not connected (wsrep_connected)",
    ]
    starting = Member(unit="activating", sst_marker=True)
    assert describe_state("db1", starting) == "db1 is starting and receives an SST"


@pytest.mark.parametrize(
    ("rows", "groups"),
    [
        ({"db1": "synced A 9 lists=db1,db2", "db2": "synced A 9 lists=db1,db2"}, [["db1", "db2"]]),
        ({"db1": "synced A 9 lists=db1,db2", "db2": "synced B 9 lists=db1,db2"}, [["db1"], ["db2"]]),
        ({"db1": "synced A 9 lists=db1", "db2": "synced A 9 lists=db1,db2"}, [["db1", "db2"]]),
        ({"db1": "synced A 9 lists=db1,db2", "db2": "synced A 9 lists=db2"}, [["db1", "db2"]]),
        ({"db1": "synced A 9 lists=db1", "db2": "synced A 9 lists=db2"}, [["db1"], ["db2"]]),
        ({"db1": "synced A 9 incoming=AUTO", "db2": "synced A 9 incoming=AUTO,AUTO"}, [["db1", "db2"]]),
        ({"db1": "synced A 9 incoming=AUTO", "db2": "synced A 9 incoming=AUTO"}, [["db1"], ["db2"]]),
        (
            {"db1": "synced A 9 lists=db1,db2", "db2": "synced A 9 lists=db1,db2,db3", "db3": "synced A 9 lists=db3"},
            [["db1", "db2", "db3"]],
        ),
    ],
    ids=[
        "together",
        "UUIDs differ",
        "older list",
        "newer list",
        "split",
        "no addresses",
        "no addresses, split",
        "one lists all",
    ],
)
def test_primary_components(rows: dict[str, str], groups: list[list[str]]) -> None:
    """Members are in one component if they have one cluster UUID, and one of them lists the other."""
    assert primary_components(cluster(rows)) == groups


def test_a_removed_member() -> None:
    """A member has left when it is down and the others list only each other."""
    left = {"db1": "synced A 9 lists=db1,db2", "db2": "synced A 9 lists=db1,db2"}
    assert removal_problems(cluster({**left, "db3": "down A 9"}), "db3") == []
    assert removal_problems(cluster({**left, "db3": "gone"}), "db3") == []
    assert removal_problems(cluster(ALL), "db3") == ["db3 is still running."]
    stale = removal_problems(cluster({"db1": "synced A 9 lists=db1,db2,db3", "db2": left["db2"], "db3": "down A 9"}), "db3")
    assert stale == ["db1 reports wsrep_cluster_size 3 instead of 2 (running members and arbitrators)."]


@pytest.mark.parametrize(
    ("listed", "is_known"), [("db1", False), ("db1,db2", True), ("db1,db2,db3", True), ("db1,db2,db3,db4", False)]
)
def test_a_member_that_the_inventory_skips(listed: str, *, is_known: bool) -> None:
    """The check does not read a skipped member. Other members may list it or not."""
    rows = dict.fromkeys(("db1", "db2"), f"synced A 9 size={listed.count(',') + 1} lists={listed}")
    seen = replace(cluster({**rows, "db3": "gone"}), skipped=frozenset({"db3"}))
    assert (membership_problems(seen, "db1", ["db1", "db2"]) == []) == is_known


@pytest.mark.parametrize(
    ("names", "is_safe"), [(["db1"], False), (["db2"], True), (["db2", "db1"], False), (["web1"], True), ([], True)]
)
def test_members_that_may_be_cut_off(names: list[str], *, is_safe: bool) -> None:
    """While another member is down, the connection of a running member must not be interrupted. Other hosts do not matter."""
    seen = cluster({**ALL, "db2": "down A 9"})
    assert (interruption_problems(seen, names=names) == []) == is_safe


@pytest.mark.parametrize(
    ("configured", "first", "second", "is_safe"),
    [
        ("10.0.0.1", "size=1 lists=db1", "gone", True),
        ("10.0.0.1,10.0.0.2,10.0.0.3", "size=1 lists=db1", "gone", False),
        ("10.0.0.1", "size=2 lists=db1,db2", "gone", False),
        ("10.0.0.1", "size=1 lists=db1", "synced B 9 size=1 lists=db2", False),
    ],
)
def test_the_only_member_may_be_cut_off_before_it_gets_peers(
    configured: str, first: str, second: str, *, is_safe: bool
) -> None:
    """Its machine needs another network before their VMs can exist. The last survivor of a cluster must not be cut off."""
    seen = cluster({"db1": f"synced A 9 {first}", "db2": second, "db3": "gone"})
    members = {"db1": replace(seen["db1"], node_address="10.0.0.1", cluster_address=f"gcomm://{configured}")}
    if "db2" in seen:
        members["db2"] = replace(seen["db2"], node_address="10.0.0.2", cluster_address="gcomm://10.0.0.2")
    problems = interruption_problems(replace(seen, answers=members), names=["db1"])
    if is_safe:
        assert problems == []
    else:
        assert any("db3" in problem for problem in problems)


def test_a_member_that_refuses_clients() -> None:
    """This is a problem only while the member is in service."""
    blocked = {
        name: replace(member, client_blockers=("read_only = ON",)) for name, member in cluster({"db1": "down A 9"}).items()
    }
    seen = cluster(ALL)
    assert client_problems(replace(seen, answers={**seen, **blocked})) == []
    refusing = replace(seen["db1"], client_blockers=("read_only = ON",))
    (problem,) = client_problems(replace(seen, answers={**seen, "db1": refusing}))
    assert problem.startswith("db1 is in service, but refuses clients or their writes: read_only = ON")


def test_a_desynced_member_is_no_donor() -> None:
    """A desynced member and a donor have the same wsrep_local_state. The text distinguishes them."""
    member = cluster({"db1": "donor A 9"})["db1"]
    assert describe_state("db1", member) == "db1 is a donor (wsrep_local_state 2)"
    assert describe_state("db1", replace(member, desynced=True)) == "db1 is desynced (wsrep_desync = ON)"


def test_a_host_without_an_answer() -> None:
    """The message names the next step. For a skipped host this is a change of the inventory."""
    seen = cluster({**ALL, "db3": "gone"})
    assert "Repair the connection, or declare the member lost: lost=db3." in " ".join(unknown_state_problems(seen))
    skipped = replace(seen, skipped=frozenset({"db3"}))
    assert "Remove 'skip' from the inventory, or declare the member lost: lost=db3." in " ".join(
        unknown_state_problems(skipped)
    )


def test_silent_members_share_one_message() -> None:
    """It has the advice once, and one error for each kind of failure."""
    seen = replace(
        cluster({"db1": "down A 9", "db2": "gone", "db3": "gone", "db4": "gone"}),
        missing={"db2": "b:22: no answer.", "db3": "c:22: no answer.", "db4": "d:22: the port is closed."},
        connect_reasons={"db2": ConnectReason.TIMEOUT, "db3": ConnectReason.TIMEOUT, "db4": ConnectReason.CLOSED},
    )
    (problem,) = unknown_state_problems(seen)
    assert problem == (
        "No answer from db2, db3 and db4. db2: b:22: no answer. db4: d:22: the port is closed. They could be part of a running"
        " cluster. Repair the connections, or declare the members lost: lost=db2,db3,db4."
    )


def test_errors_of_an_unknown_kind_are_all_quoted() -> None:
    seen = replace(cluster({**ALL, "db2": "gone", "db3": "gone"}), missing={"db2": "sudo failed", "db3": "the disk is full"})
    assert "db2: sudo failed. db3: the disk is full." in " ".join(unknown_state_problems(seen))


def test_a_skipped_member_is_no_problem_of_the_connection() -> None:
    (problem,) = unknown_state_problems(cluster({**ALL, "db3": "skipped"}))
    assert "Repair" not in problem


def test_each_of_several_joiners_must_be_ready() -> None:
    assert "db3" in " ".join(join_problems(cluster({**ALL, "db3": "down A 9"}), "db2", "db3"))


def test_without_any_answer_lost_is_not_advised() -> None:
    """No member would be left to continue with."""
    assert "lost=" not in " ".join(unknown_state_problems(cluster({"db1": "gone", "db2": "gone", "db3": "skipped"})))
    assert "lost=" not in " ".join(unknown_state_problems(cluster({"db1": "gone", "db2": "gone"})))


def test_a_survey_of_one_member_may_advise_lost() -> None:
    """It does not tell whether other members answer."""
    assert "lost=db1" in " ".join(unknown_state_problems(cluster({"db1": "gone"})))


@pytest.mark.parametrize("first", ["gone", "down A 9"])
def test_a_missing_key_does_not_make_a_member_lost(first: str) -> None:
    """The mistake is on this machine. Neither the message nor the next command has `lost=`."""
    seen = cluster({"db1": first, "db2": "gone", "db3": "gone"})
    seen = replace(seen, connect_reasons=dict.fromkeys(seen.missing, ConnectReason.NO_KEY))
    (problem,) = unknown_state_problems(seen)
    assert problem.startswith("This machine has no usable SSH key for ")
    assert "lost=" not in repr(plan_recover(seen, lost=(), keep_data_of=None))


def test_a_server_that_refuses_the_login() -> None:
    """The state is unknown, and the message has the reason."""
    member = cluster({"db1": "silent A 9"})["db1"]
    assert describe_state("db1", member) == "db1 is running but does not answer SQL"
    refused = replace(member, sql_error="Access denied")
    assert describe_state("db1", refused) == "db1 is running, but could not be asked (Access denied)"
