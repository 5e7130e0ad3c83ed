"""The chain that galera.recover builds from a plan: its stages, their order and its refusals. No host is contacted."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.chains.chain import Chain
from nornir_stack.errors import RefusedError
from nornir_stack.execution.chain_parts import BoundTask, Check, Plan, Stage
from nornir_stack.reports.survey import Survey
from nornir_stack.tasks.galera.member.disk_space import DiskSpace, archive_blockers
from nornir_stack.tasks.galera.planning.health import primary_exists_problems, promotion_problems
from nornir_stack.tasks.galera.planning.member import BootstrapLeftover
from nornir_stack.tasks.galera.planning.plan import Blocked
from nornir_stack.tasks.galera.planning.recovery import plan_recovery
from nornir_stack.tasks.galera.recover import plan_recover, recover
from nornir_stack.tasks.galera.steps.checks import check_replication, replication_problems
from nornir_stack.tasks.galera.steps.plan_to_stages import PlanContext, build_chain
from tests.unit.galera.shorthand import cluster, sentences
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from collections.abc import Sequence

    from nornir_stack.tasks.galera.planning.member import Member
    from tests.unit.galera.model_cluster import NewCluster


def course(*, keep: str | None = None, lost: Sequence[str] = ()) -> PlanContext:
    return PlanContext(
        partial(plan_recover, lost=tuple(lost), keep_data_of=keep),
        tuple(lost),
        saves_state=True,
        keeps_data=True,
        final_checks=(check_replication(lost),),
    )


@pytest.mark.parametrize(
    ("rows", "lost", "command"),
    [
        ({"db1": "down A 9", "db2": "gone", "db3": "down A 9"}, (), "galera.recover lost=db2"),
        ({"db1": "down A 9", "db2": "gone", "db3": "gone"}, ("db3",), "galera.recover lost=db3,db2"),
        ({"db1": "gone", "db2": "gone", "db3": "gone"}, (), ""),
        ({"db1": "down A 9", "db2": "gone", "db3": "crashing"}, (), ""),
    ],
)
def test_the_command_that_continues_without_a_member(rows: dict[str, str], lost: tuple[str, ...], command: str) -> None:
    """If only members without an answer prevent the recovery, the refusal has the command that leaves them out.

    It says that their own data are lost then.
    """
    plan = plan_recover(cluster(rows), lost=lost, keep_data_of=None)
    assert isinstance(plan, Blocked)
    assert plan.run == command
    assert ("Data that exist only on db2 are lost then." in plan.reason) == bool(command)


def test_a_dry_run_does_not_test_replication(galera: NewCluster) -> None:
    """The test row is read after it was written. A dry run writes no row, and checks no result of a pending change."""
    members = galera()
    members["db2"].replicates = False
    assert reasons(members.site.run(check_replication(), dry_run=True)) == ""
    assert members.site.changes == []
    assert "Replication does not work" in members.fail(check_replication())
    assert replication_problems(Survey({"db1": "row"}, {"db2": "db2: no row"}, ("db1", "db2"))) == ["db2: no row"]


def parts(chain: Chain) -> list[str]:
    """List the names of a chain's parts with their hosts."""
    return [f"{part.name} @ {part.hosts}" if isinstance(part, (Stage, Plan)) else part.name for part in chain.parts]


@pytest.mark.parametrize(
    ("rows", "words", "expected"),
    [
        ({"db1": "synced A 9", "db2": "synced A 9", "db3": "synced A 9"}, {}, []),
        (
            {"db1": "down A 9", "db2": "down A 10", "db3": "down A 8"},
            {},
            [
                "save states @ db",
                "bootstrap db2 @ db2",
                "join db1 @ db1",
                "join db3 @ db3",
                "restart db2 normally @ db2",
                "replication",
            ],
        ),
        (
            {"db1": "down A 9 flag", "db2": "down A 10", "db3": "empty"},
            {},
            [
                "save states @ db",
                "clear safe_to_bootstrap @ db1",
                "bootstrap db2 @ db2",
                "join db1 @ db1",
                "disk space on db3 @ db3",
                "join db3 @ db3",
                "restart db2 normally @ db2",
                "replication",
            ],
        ),
        (
            {"db1": "crashed A", "db2": "down A 10", "db3": "crashed A"},
            {},
            ["save states @ db", "recover positions @ db1,db3", "check again @ db"],
        ),
        (
            {"db1": "outside A 9", "db2": "outside A 10", "db3": "down A 8"},
            {},
            ["save states @ db", "wait for reconnection @ db1,db2", "promote db2 @ db", "check again @ db"],
        ),
        (
            {"db1": "outside A 9 lists=db1,db2", "db2": "outside A 10 lists=db1,db2", "db3": "down A 8"},
            {},
            ["save states @ db", "promote db2 @ db", "check again @ db"],
        ),
        (
            {"db1": "outside A 9", "db2": "down A 9", "db3": "down A 8"},
            {},
            ["save states @ db", "promote db1 @ db", "check again @ db"],
        ),
        (
            {"db1": "outside A 9 v=11.4.2", "db2": "outside A 10 v=11.4.2", "db3": "down A 8"},
            {},
            ["save states @ db", "stop @ db1,db2", "check again @ db"],
        ),
        (
            {"db1": "outside A 9 lists=db1 garbd", "db2": "outside A 9 lists=db2 garbd", "db3": "down A 8", "db4": "down A 8"},
            {},
            ["save states @ db", "wait for reconnection @ db1,db2", "promote db1 @ db", "check again @ db"],
        ),
        ({"db1": "synced A 9", "db2": "receiving 0", "db3": "synced A 9"}, {}, ["wait for members @ db2", "check again @ db"]),
        (
            {"db1": "synced A 9 lists=db1", "db2": "synced A 9 lists=db2,db3", "db3": "synced A 9 lists=db2,db3"},
            {"keep": "db2"},
            ["disk space for the archive on db1 @ db1", "save states @ db", "stop and discard db1 @ db1", "check again @ db"],
        ),
        (
            {"db1": "synced A 9", "db2": "outside A 9", "db3": "synced A 9"},
            {},
            ["save states @ db", "stop @ db2", "check again @ db"],
        ),
    ],
    ids=[
        "healthy",
        "down",
        "down, another flag",
        "crashed",
        "cut apart",
        "non-Primary",
        "a survivor",
        "non-Primary 11.4",
        "half of the members, with arbitrators",
        "joining",
        "split, one side kept",
        "one outside",
    ],
)
def test_stages_of_each_plan(rows: dict[str, str], words: dict[str, str], expected: list[str]) -> None:
    """States are saved before the first change, but not before a wait.

    If the plan needs more information, the chain ends with another check.
    """
    chain = build_chain(cluster(rows), context=course(**words))
    assert parts(chain) == expected


@pytest.mark.parametrize("busy", ["donor A 9", "receiving 0"])
def test_the_next_step_waits_for_transfers(busy: str) -> None:
    """While a member sends or receives data, the check after the waiting stage does not pass."""
    rows = {"db1": busy, "db2": "synced A 9", "db3": "down A 8"}
    stage = build_chain(cluster(rows), context=course()).parts[0]
    assert isinstance(stage, Stage)
    assert isinstance(stage.after, Check)
    assert [problem.partition(" ")[0] for problem in stage.after.find_problems(cluster(rows))] == ["db1"]


def test_states_are_saved_once() -> None:
    """A run that has changed something does not save states again.

    It verifies the cluster at its end, even if nothing is left to do.
    """
    rows = {"db1": "crashed A", "db2": "down A 10", "db3": "down A 9"}
    first = build_chain(cluster(rows), context=course())
    again = first.parts[-1]
    assert isinstance(again, Plan)
    second = again.decide(cluster({"db1": "crashed A recovered=A:7", "db2": "down A 10", "db3": "down A 9"}))
    assert parts(second)[0] == "bootstrap db2 @ db2"
    whole = again.decide(cluster(dict.fromkeys(rows, "synced A 10")))
    assert parts(whole) == ["replication"]


def test_the_same_step_twice_is_refused() -> None:
    """If a position is still unknown after --wsrep-recover, the run ends with an error and does not repeat the step."""
    rows = {"db1": "crashed A", "db2": "down A 10", "db3": "down A 9"}
    again = build_chain(cluster(rows), context=course()).parts[-1]
    assert isinstance(again, Plan)
    with pytest.raises(RefusedError, match="did not change the cluster"):
        again.decide(cluster(rows))


def test_a_split_brain_is_explained() -> None:
    """The error has both sides with their positions, and the option that chooses a side."""
    rows = {"db1": "synced A 9 lists=db1", "db2": "synced A 12 lists=db2,db3", "db3": "synced A 12 lists=db2,db3"}
    with pytest.raises(RefusedError, match=r"Split brain.*: db2 and db3 .*:12\); db1 .*:9\).*keep_data_of="):
        build_chain(cluster(rows), context=course())


def test_members_without_data_are_not_recovered() -> None:
    """Members without a cluster UUID and without databases need galera.deploy."""
    with pytest.raises(RefusedError, match=r"galera\.deploy"):
        build_chain(cluster(dict.fromkeys(("db1", "db2", "db3"), "empty")), context=course())


def test_discarded_data_is_archived() -> None:
    """The member keeps an archive of its data, and its disk space is checked before any change.

    Without data, or with backup_first=no, there is no archive.
    """
    rows = {"db1": "down A 9", "db2": "down B 12", "db3": "empty"}
    chain = build_chain(cluster(rows), context=course(keep="db1"))
    assert parts(chain)[:3] == ["disk space for the archive on db2 @ db2", "save states @ db", "discard db2 @ db2"]
    assert "db2: the old data stays" in chain.reasons[-1]
    plain = build_chain(cluster(rows), context=replace(course(keep="db1"), keeps_data=False))
    assert parts(plain)[:2] == ["save states @ db", "discard db2 @ db2"]
    assert "old data stays" not in plain.reasons[-1]


@pytest.mark.parametrize(
    "rows",
    [
        {"db1": "synced A 9", "db2": "never databases=app", "db3": "synced A 9"},
        {"db1": "down A 9", "db2": "never databases=app recovered=0:-1", "db3": "down A 9"},
        {"db1": "down A 9", "db2": "unsafe databases=app recovered=0:-1", "db3": "down A 9"},
    ],
    ids=["beside a living cluster", "in no cluster before", "unreadable"],
)
def test_databases_of_unknown_origin_are_archived(rows: dict[str, str]) -> None:
    """Databases of unknown origin are archived. With backup_first=no the SST overwrites them."""
    chain = build_chain(cluster(rows), context=course())
    assert parts(chain)[0] == "disk space for the archive on db2 @ db2"
    assert parts(chain).index("discard db2 @ db2") < parts(chain).index("join db2 @ db2")
    assert "db2: the old data stays" in chain.reasons[-1]
    plain = parts(build_chain(cluster(rows), context=replace(course(), keeps_data=False)))
    assert not [name for name in plain if "archive" in name or "discard" in name]


def test_space_for_an_archive() -> None:
    """An SST must fit next to the archive, and the data directory must not be a mount point."""
    rows = cluster({"db1": "synced A 9", "db2": "down B 9"})
    big = DiskSpace(rows["db1"], 10 << 30)
    for free, said in ((12 << 30, ""), (None, ""), (10 << 30, "an SST needs 11.0 GiB, but only 10.0 GiB are free")):
        here = Survey({"db1": big, "db2": DiskSpace(replace(rows["db2"], free_bytes=free), 90 << 30)}, {}, rows.hosts)
        assert archive_blockers(here, "db2") == [] if not said else said in archive_blockers(here, "db2")[0]
    mounted = Survey({"db1": big, "db2": DiskSpace(rows["db2"], 0, mounted=True)}, {}, rows.hosts)
    assert "the data directory is a mount point" in archive_blockers(mounted, "db2")[0]
    assert "backup_first=no" in archive_blockers(mounted, "db2")[0]
    assert archive_blockers(mounted, "db9") == []


def test_a_discarded_member_joins_without_its_uuid() -> None:
    """After its side was stopped and discarded, the member joins without a cluster UUID, whatever its position was before."""
    rows = {"db1": "never databases=app", "db2": "synced A 12", "db3": "synced A 12"}
    chain = build_chain(cluster(rows), context=course(keep="db2"))
    assert "join db1 @ db1" in parts(chain)


HELD: dict[str, Any] = {"sst_listeners": ((71, "socat"),)}


@pytest.mark.parametrize(
    ("name", "words", "said"),
    [
        ("db3", {"sst_listeners": ((71, "nginx"),)}, "port 4444 is in use by nginx (PID 71)"),
        ("db3", {"sst_listeners": ((0, ""),)}, "port 4444 is in use by an unknown process"),
        ("db3", {"free_bytes": 15 << 20}, "db3: only 15 MiB are free"),
        ("db2", {"free_bytes": 0}, "db2: only 0 MiB are free"),
        (
            "db3",
            {"bootstrap_leftovers": (BootstrapLeftover("wsrep_new_cluster is set in /etc/my.cnf"),)},
            "db3: wsrep_new_cluster is set in /etc/my.cnf",
        ),
    ],
)
def test_refuses_if_a_member_cannot_start(name: str, words: dict[str, Any], said: str) -> None:
    """A full disk, another program on port 4444, or a bootstrap option in a file stops the run before the first change."""
    seen = cluster({"db1": "down A 9", "db2": "down A 10", "db3": "empty"})
    with pytest.raises(RefusedError) as refused:
        build_chain(replace(seen, answers={**seen, name: replace(seen[name], **words)}), context=course())
    assert said in str(refused.value)


def test_a_stale_sst_listener_will_be_killed() -> None:
    """The plan names a socat of an interrupted SST. On the bootstrap member it does not matter."""
    seen = cluster({"db1": "down A 9", "db2": "down A 10", "db3": "empty"})
    chain = build_chain(replace(seen, answers={**seen, "db3": replace(seen["db3"], **HELD)}), context=course())
    assert "db3: the SST port 4444 is in use by socat (PID 71)" in chain.reasons[-1]
    chain = build_chain(replace(seen, answers={**seen, "db2": replace(seen["db2"], **HELD)}), context=course())
    assert "4444" not in " ".join(chain.reasons)


@pytest.mark.parametrize(
    ("rows", "names"),
    [
        ({"db1": "synced A 90 cached=40", "db2": "synced A 90 cached=40", "db3": "down A 9"}, ["disk space on db3"]),
        ({"db1": "synced A 90 cached=4", "db2": "synced A 90 cached=4", "db3": "down A 9"}, []),
        ({"db1": "synced A 90 cached=4", "db2": "synced A 90 cached=4", "db3": "crashed A"}, []),
        ({"db1": "down A 90", "db2": "down A 90", "db3": "crashed A recovered=A:90 xa=1"}, ["disk space on db3"]),
        ({"db1": "down A 90", "db2": "down A 80", "db3": "empty"}, ["disk space on db3"]),
    ],
    ids=["nobody has what it missed", "an IST", "crashed", "prepared transactions", "empty"],
)
def test_disk_space_is_checked_before_an_sst(rows: dict[str, str], names: list[str]) -> None:
    """Disk space is checked for each member that certainly needs an SST."""
    found = [part.name for part in build_chain(cluster(rows), context=course()).parts]
    assert [name for name in found if name.startswith("disk space on")] == names


def test_waits_for_a_stale_view() -> None:
    """A member that hung can still report Primary and the old cluster size. The plan waits for this member, and stops none."""
    rows = {"db1": "synced A 9 lists=db1,db2,db3", "db2": "outside A 9", "db3": "down A 9"}
    chain = build_chain(cluster(rows), context=course())
    assert parts(chain) == ["wait for membership @ db2,db3", "check again @ db"]
    assert chain.reasons == ("db1 reports wsrep_cluster_size 3 instead of 1 (running members and arbitrators).",)


def test_no_second_primary_component() -> None:
    """The check before a bootstrap or a promotion names Primary members, and unreachable members that are not declared lost."""
    rows = {"db1": "synced A 9", "db2": "down A 9", "db3": "gone"}
    assert len(primary_exists_problems(cluster(rows))) == 2
    assert primary_exists_problems(cluster({"db1": "down A 9", "db2": "gone"}), lost=("db2",)) == []


def test_a_promotion_waits_for_the_whole_component() -> None:
    """All running members of the promoted component must be Synced before the next check. A member that left does not delay it."""
    assert promotion_problems(cluster({"db1": "synced A 9", "db2": "outside A 9"}), "db1", 2)
    assert promotion_problems(cluster({"db1": "synced A 9", "db2": "outside A 9"}), "db1", 1) == []
    assert promotion_problems(cluster({"db1": "synced A 9", "db2": "down A 9"}), "db1", 2) == []
    assert promotion_problems(cluster({"db1": "outside A 9"}), "db1", 1)


def test_lost_members_are_skipped(galera: NewCluster) -> None:
    """`lost=` removes a member from every stage."""
    rows = {"db1": "down A 9", "db2": "down A 10", "db3": "gone"}
    chain = build_chain(cluster(rows), context=course(lost=["db3"]))
    assert not any("db3 @" in name for name in parts(chain))
    report = galera("down A 9", "down A 10 last", "gone").succeed(recover(lost=["db3"]))
    assert [host.host for host in report.stage("certificates").hosts] == ["db1", "db2"]
    assert [host.host for host in report.stage("recover").hosts] == ["db1", "db2", "db3"]


def test_lost_members_are_asked_first() -> None:
    """Before a change that leads to a bootstrap, the other members and the load balancers look for a lost member that is alive."""
    for other in ("down A 9 flag", "crashed A", "outside A 9"):
        chain = build_chain(cluster({"db1": other, "db2": "gone"}), context=course(lost=["db2"]))
        assert parts(chain)[0] == "lost members @ db - db2"
    (first, *_) = chain.parts
    assert isinstance(first, Stage)
    assert first.before
    assert first.after
    unasked = cluster({"db1": "gone", "db2": "gone", "db3": "crashed A"})
    assert first.after.find_problems(unasked) == ["db1 could not ask db2: unreachable."]
    joined = build_chain(cluster({"db1": "synced A 9", "db2": "gone", "db3": "down A 8"}), context=course(lost=["db2"]))
    assert "lost members" not in [part.name for part in joined.parts]


def test_every_bootstrap_asks_all_other_members() -> None:
    """A cluster in containers, or an undeclared member, may be alive, even if no member is declared lost."""
    chain = build_chain(cluster({"db1": "down A 9 flag", "db2": "down A 8"}), context=course())
    bootstrap = next(part for part in chain.parts if part.name == "bootstrap db1")
    assert isinstance(bootstrap, Stage)
    assert bootstrap.before
    assert isinstance(bootstrap.before.observe, BoundTask)
    assert bootstrap.before.observe.parameters == {"ask": ("db1", "db2", "db3")}


def test_no_promotion_after_a_reconnection() -> None:
    """If a healed partition formed a Primary component in the meantime, no member is promoted."""
    chain = build_chain(cluster({"db1": "outside A 9", "db2": "outside A 9"}), context=course())
    promotion = next(part for part in chain.parts if isinstance(part, Plan) and part.name.startswith("promote"))
    healed = promotion.decide(cluster({"db1": "synced A 9", "db2": "synced A 9"}))
    assert healed.parts == ()
    assert "No promotion is necessary" in healed.reasons[0]
    still = promotion.decide(cluster({"db1": "outside A 9", "db2": "outside A 9"}))
    assert [part.name for part in still.parts] == ["make Primary"]
    with pytest.raises(RefusedError, match="No answer from db2"):
        promotion.decide(cluster({"db1": "outside A 9", "db2": "gone"}))


def test_members_that_wait_in_vain_are_stopped() -> None:
    """After a power cut the servers wait for all members of the last view, also for a lost one. They get a minute.

    If a Primary component exists, they may still find it.
    """

    def seeking(**others: str) -> Survey[Member]:
        seen = cluster({"db1": "starting A", "db2": "starting A", **others})
        return replace(seen, answers={host: replace(one, ports=(4567,)) if one.starting else one for host, one in seen.items()})

    alone, joining = seeking(db3="gone"), seeking(db3="synced A 9")
    for survey, lost, step in ((alone, ("db3",), "stop"), (joining, (), "wait for members")):
        context = PlanContext(partial(plan_recovery, lost=lost), lost)
        first = build_chain(survey, context=context)
        again = first.parts[-1]
        assert [part.name for part in first.parts][:1] == ["wait for members"]
        assert isinstance(again, Plan)
        assert step in [part.name for part in again.decide(survey).parts]


def test_empty_hosts_are_told_about_the_restore():
    """It installs the servers itself."""
    assert "run galera.restore" in sentences(plan_recover(cluster({"db1": "empty uninstalled"}), lost=(), keep_data_of=None))
