"""A member that holds up the others, and members that depend on a relay: what the commands say, refuse and repair."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from nornir_stack import Survey, TimedOutError, bind, hosts
from nornir_stack.tasks import galera as commands
from nornir_stack.tasks.galera.client_view.status_headline import ClientView
from nornir_stack.tasks.galera.member.inspect_links import inspect_member
from nornir_stack.tasks.galera.planning.health import readiness_problems, stop_problems
from nornir_stack.tasks.galera.planning.member import Member, Session
from nornir_stack.tasks.galera.planning.plan import Blocked, Evict, Resync
from nornir_stack.tasks.galera.planning.recovery import plan_recovery, plan_unblocking
from nornir_stack.tasks.galera.planning.restart_order import stop_blockers
from nornir_stack.tasks.galera.planning.stalls import (
    eviction_blockers,
    link_problems,
    list_expelled_members,
    stall_problems,
    stop_risks,
)
from nornir_stack.tasks.galera.status import explain_problems
from nornir_stack.tasks.galera.steps.read_restart_facts import MemberMaintenance, RollingTarget
from nornir_stack.tasks.system.systemd.services import restart_service
from tests.unit.galera.shorthand import cluster
from tests.unit.galera.test_rolling_restart import WELL
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from nornir_stack import Chain
    from tests.unit.galera.model_cluster import NewCluster

APPLIER = Session(2, "system user", 6, "Waiting for table metadata lock", "INSERT INTO beat VALUES")
DUMP = Session(31, "root", 7, "Sending data", "SELECT * FROM beat")
ALTER = Session(40, "app", 9, "copy to tmp table", "ALTER TABLE orders FORCE")
PLANNED_STOPS = {
    "restart": lambda: commands.rolling_restart(members=["db2"]),
    "removal": lambda: commands.remove_member(member="db2"),
}


def changed(rows: dict[str, str], **members: dict[str, object]) -> Survey[Member]:
    survey = cluster(rows)
    answers = {host: replace(member, **members.get(host, {})) for host, member in survey.items()}  # type: ignore[arg-type]
    return replace(survey, answers=answers)


@pytest.mark.parametrize("name", PLANNED_STOPS)
def test_the_relay_is_not_stopped(galera: NewCluster, name: str) -> None:
    """db2 relays between db1 and db3, which would both lose the quorum."""
    model = galera()
    model["db1"].cut_from = {"db3"}
    chain: Chain = PLANNED_STOPS[name]()
    assert "db1 and db3 do not reach each other" in model.refuse(chain)


@pytest.mark.parametrize("name", PLANNED_STOPS)
def test_no_stop_while_the_cluster_does_not_commit(galera: NewCluster, name: str) -> None:
    model = galera()
    model["db3"].is_stalled = True
    assert "db3 does not apply writes" in model.refuse(PLANNED_STOPS[name]())


def test_the_guard_of_the_role_looks_too(galera: NewCluster) -> None:
    """The engine asks it before any task interrupts a member."""
    model = galera()
    model["db1"].cut_from = {"db3"}
    assert "do not reach each other" in model.site.refusal(bind(restart_service, unit="mariadb"), on=hosts("db2"))


def test_the_pause_after_a_crash_is_not_a_stall(galera: NewCluster) -> None:
    """db1 still lists db3, but the connection is gone. Its first causal read takes too long."""
    model = galera()
    model["db1"].cut_from = {"db3"}
    answers = [TimedOutError("no answer"), None]

    def read_causally() -> None:
        if error := answers.pop(0):
            raise error

    model["db1"].sql("AS causal_read", read_causally)
    assert not model.site.run(inspect_member, on=hosts("db1")).value(inspect_member, "db1").is_stalled


def test_a_member_with_a_broken_link_may_leave(galera: NewCluster) -> None:
    model = galera()
    model["db1"].cut_from = {"db3"}
    model.succeed(commands.remove_member(member="db3", backup_first=False))


@pytest.mark.parametrize(("leaving", "is_refused"), [("db1", False), ("db2", True), ("db3", False)])
def test_only_the_links_of_the_remaining_members_count(leaving: str, is_refused: bool) -> None:
    """db2 relays between db1 and db3."""
    members = changed(WELL, db1={"links": [(12, 21)]}, db2={"links": [(21, 12), (23, 32)]}, db3={"links": [(32, 23)]})
    targets = Survey({host: RollingTarget(MemberMaintenance(member)) for host, member in members.items()})
    assert bool(stop_risks(members, [leaving])) is is_refused
    assert bool(eviction_blockers(members, leaving)) is is_refused
    assert bool(stop_blockers(targets, leaving)) is is_refused


def test_a_member_without_its_arbitrator_may_leave() -> None:
    rows = dict.fromkeys(("db1", "db2"), "synced A 9 garbd")
    assert link_problems(changed(rows, db1={"links": [(1, 2)]}, db2={"links": [(2, 1), (4, 9)]}), ["db1"]) == []


def test_a_server_that_stops_meanwhile_is_not_judged() -> None:
    """It still has connections, but no status."""
    assert link_problems(changed({**WELL, "db3": "down A 9"}, db3={"links": [(3, 9)]})) == []


def test_a_connection_of_a_server_to_itself_is_not_a_link() -> None:
    """So both ends of the others are unknown, as behind a NAT."""
    assert link_problems(changed(WELL, db1={"links": [(1, 2), (2, 1)]}, db2={"links": [(3, 4), (4, 3)]})) == []


def test_two_connections_can_have_the_same_ports(galera: NewCluster) -> None:
    """db2 connects to both others, and the kernel chooses the same port twice."""
    model = galera()
    listings = {
        "db1": "0 0 db1:4567 db2:40000\n0 0 db1:4567 db3:50000\n",
        "db2": "0 0 db2:40000 db1:4567\n0 0 db2:40000 db3:4567\n",
        "db3": "0 0 db3:4567 db2:40000\n0 0 db3:50000 db1:4567\n",
    }
    for name, listing in listings.items():
        model[name].host.answer("list the server's connections", listing)
    model.succeed(commands.rolling_restart(members=["db3"]))


def test_a_lost_member_does_not_prevent_a_stop() -> None:
    assert stop_problems(cluster({**WELL, "db3": "gone"}), lost=["db3"]) == []


@pytest.mark.parametrize(
    ("first", "second", "problems"),
    [
        ([(1, 2), (3, 9)], [(2, 1), (4, 9)], []),
        ([(1, 2)], [(2, 1), (4, 9)], ["db1 and an arbitrator"]),
        ([(3, 9)], [(4, 9)], ["db1 and db2"]),
        ([(1, 7), (3, 9)], [(2, 8), (4, 9)], []),  # behind a NAT
        ([], [], []),  # ss is not allowed to show them
    ],
)
def test_links_next_to_an_arbitrator(first: list[object], second: list[object], problems: list[str]) -> None:
    members = changed(dict.fromkeys(("db1", "db2"), "synced A 9 garbd"), db1={"links": first}, db2={"links": second})
    assert [problem.partition(" do not reach")[0] for problem in link_problems(members)] == problems


@pytest.mark.parametrize(
    ("line", "sessions", "text"),
    [
        (
            "stalled full",
            (),
            "db3 does not apply writes, because the data disk is full. Delete files there, or run galera.evict",
        ),
        (
            "stalled",
            (DUMP, APPLIER),
            "session 31 of root has run 'SELECT * FROM beat' for 7 s. If it holds a lock, end it with 'KILL 31'",
        ),
        ("stalled", (APPLIER,), "db3 does not apply writes (Waiting for table metadata lock). An idle session"),
        ("stalled", (replace(APPLIER, state="Executing"),), "db3 does not apply writes. An idle session"),
        ("stalled", (replace(DUMP, statement=""),), "db3 does not apply writes. An idle session"),
        ("stalled", (ALTER,), "db3: session 40 of app has run 'ALTER TABLE orders FORCE' for 9 s. No member commits"),
        ("stalled", (replace(ALTER, state=APPLIER.state), DUMP), "'KILL 31'"),
    ],
)
def test_the_cause_of_a_stall(line: str, sessions: tuple[Session, ...], text: str) -> None:
    (problem,) = stall_problems(changed({**WELL, "db3": f"synced A 9 {line}"}, db3={"sessions": sessions}))
    assert text in problem


def test_a_read_only_server_does_not_have_a_full_disk() -> None:
    (problem,) = stall_problems(changed(WELL, db3={"is_stalled": True, "client_blockers": ("read_only = ON",)}))
    assert "An idle session" in problem


@pytest.mark.parametrize(("words", "remedy"), [("desynced idle", "Run galera.recover."), ("idle", "End that session")])
def test_the_remedy_for_an_idle_donor(words: str, remedy: str) -> None:
    (problem,) = readiness_problems(cluster({**WELL, "db3": f"donor A 9 {words}"}), "db3")
    assert remedy in problem


@pytest.mark.parametrize(
    "members",
    [cluster({**WELL, "db2": "down A 9"}), cluster({**WELL, "db3": "receiving 0"})],
    ids=["an orderly stop keeps the quorum", "the joiner itself"],
)
def test_an_eviction_that_is_allowed(members: Survey[Member]) -> None:
    assert eviction_blockers(members, "db3") == []


def test_the_quorum_after_a_kill_is_counted_in_votes() -> None:
    """db1 has two votes, so it does not need db3."""
    members = cluster({"db1": "synced A 9", "db3": "synced A 9 stalled"})
    view = members["db1"].wsrep
    assert view
    weighted = replace(members, answers={**members.answers, "db1": replace(members["db1"], wsrep=replace(view, weight=3))})
    assert eviction_blockers(weighted, "db3") == []


@pytest.mark.parametrize(
    ("members", "blocker"),
    [
        (cluster({"db1": "down A 9", "db3": "synced A 9"}), "no member would serve"),
        (cluster({"db1": "synced A 9 lists=db1,db3", "db3": "silent A"}), "would lose the quorum"),
        (cluster({**WELL, "db3": "gone"}), "No answer from db3"),
        (cluster({**WELL, "db1": "synced A 9 drained", "db2": "synced A 9 drained"}), "the others are drained"),
        (cluster(dict.fromkeys(WELL, "synced A 9 stalled")), "no member would serve"),
        (cluster({**WELL, "db2": "down A 9", "db3": "synced A 9 stalled"}), "would lose the quorum"),
        (cluster({**WELL, "db2": "receiving 0"}), "db2 is joining"),
        (changed(WELL, db1={"sessions": (ALTER,)}), "Wait until it ends"),
        (
            changed(WELL, db3={"is_stalled": True, "options": {"wsrep_provider_options": "pc.weight=2"}}),
            "would lose the quorum",
        ),
    ],
)
def test_an_eviction_that_would_not_help(members: Survey[Member], blocker: str) -> None:
    assert blocker in " ".join(eviction_blockers(members, "db3"))


def test_a_hanging_server_that_the_others_have_expelled() -> None:
    """Its vote no longer counts, so its kill cannot cost the quorum. The status advises that kill."""
    members = cluster({"db1": "synced A 9 lists=db1,db2", "db2": "synced A 9 lists=db1,db2", "db3": "silent A"})
    assert eviction_blockers(members, "db3") == []
    assert explain_problems(ClientView(members), [], lost=()).run == "galera.evict member=db3"
    still_listed = cluster({**dict.fromkeys(WELL, "synced A 9 lists=db1,db2,db3"), "db3": "silent A"})
    assert explain_problems(ClientView(still_listed), [], lost=()).run == ""


@pytest.mark.parametrize(
    ("others", "expelled"),
    [
        (("synced A 9 lists=db1,db2 size=3", "synced A 9 lists=db1,db2 size=3"), ["db3"]),  # the third is an arbitrator
        (("synced A 9 lists=db1,db2", "synced A 9 lists=db1,db2,db3"), []),
        (("outside A 9 lists=db1,db2", "outside A 9 lists=db1,db2"), []),
    ],
)
def test_only_a_whole_primary_component_expels(others: tuple[str, str], expelled: list[str]) -> None:
    assert list_expelled_members(cluster({"db1": others[0], "db2": others[1], "db3": "silent A"})) == expelled


def test_several_members_search_a_table_without_a_key() -> None:
    """The eviction of one helps only if it is the last that searches."""
    searching: dict[str, object] = {"is_stalled": True, "keyless_tables": ("shop.log",)}
    both = changed(WELL, db2=searching, db3={**searching, "keyless_tables": ("shop.other",)})
    assert stall_problems(both)[0].startswith("db2 and db3 search the whole table shop.log")
    assert eviction_blockers(both, "db3") == stall_problems(both)
    assert eviction_blockers(changed(WELL, db3=searching), "db3") == []


def test_an_eviction_needs_one_other_member_that_gets_clients() -> None:
    assert eviction_blockers(cluster({**WELL, "db1": "synced A 9 drained"}), "db3") == []
    assert eviction_blockers(cluster({"db3": "synced A 9"}), "db3") == ["Without db3, no member would serve clients."]


def test_an_unfinished_restore_is_given_up_only_by_name() -> None:
    """Otherwise the recovery would bring back the data that the operator wanted to replace."""
    members = cluster({"db1": "unsafe restoring databases=app", "db2": "down A 9 flag", "db3": "down A 9"})
    blocked = plan_recovery(members)
    assert isinstance(blocked, Blocked)
    assert blocked.reason.startswith("db1 has the data of an unfinished restore")
    assert not isinstance(plan_recovery(members, keep="db2"), Blocked)
    has_started = cluster({"db1": "down B 3 flag restoring", "db2": "empty", "db3": "empty"})
    assert not isinstance(plan_recovery(has_started), Blocked)


def test_a_server_that_gives_no_answer_is_not_a_silent_host(galera: NewCluster) -> None:
    def hang(*_: object) -> list[dict[str, object]]:
        raise TimedOutError("no answer")

    model = galera()
    model.site["db3"].answer_sql("SHOW GLOBAL STATUS LIKE 'wsrep%'", hang)
    model.site["db3"].answer("read which forwarding")
    assert "could not be asked: no answer within 15 s" in model.refuse(commands.recover())


@pytest.mark.parametrize(("is_stalled", "action"), [(True, "db3: kill"), (False, "db3: stop while drained")])
def test_an_eviction(galera: NewCluster, is_stalled: bool, action: str) -> None:
    """Only a server whose stop would hang is killed. A second run changes nothing."""
    model = galera()
    model["db3"].is_stalled = is_stalled
    for _ in range(2):
        model.succeed(commands.evict(member="db3"))
    assert model.actions == [action]


def test_the_plan_of_an_eviction_has_its_refusal(galera: NewCluster) -> None:
    """The operator learns it from the first stage."""
    model = galera("synced A 9", "down A 9", "synced A 9")
    model["db3"].is_stalled = True
    report = model.site.run(commands.evict(member="db3"), dry_run=True)
    assert "would lose the quorum" in reasons(report)
    assert [stage.name for stage in report.stages] == ["members"]


def test_an_eviction_looks_again(galera: NewCluster) -> None:
    """db2 fails after the first look."""
    model = galera()
    model["db3"].is_stalled = True
    model.when("step evict db3", model["db2"].crash)
    assert "would lose the quorum" in model.refuse(commands.evict(member="db3"))
    assert "lb1 is not a member" in model.refuse(commands.evict(member="lb1"))


@pytest.mark.parametrize(
    ("rows", "kind"),
    [
        ({"db3": "synced A 9 stalled full"}, Evict),
        ({"db2": "down A 9", "db3": "synced A 9 stalled full"}, Blocked),
        ({"db3": "synced A 9 stalled"}, Blocked),
        ({"db3": "synced A 9 full"}, type(None)),
        ({"db3": "donor A 9 desynced idle"}, Resync),
        ({"db3": "donor A 9 desynced"}, type(None)),
        ({"db3": "donor A 9 idle"}, type(None)),
    ],
)
def test_what_a_recovery_does_first(rows: dict[str, str], kind: type) -> None:
    assert isinstance(plan_unblocking(cluster({**WELL, **rows})), kind)


def test_nothing_waits_for_a_read_lock() -> None:
    plan = plan_recovery(cluster({**WELL, "db1": "donor A 9 idle", "db3": "down A 8"}))
    assert isinstance(plan, Blocked)
    assert "A session may hold a read lock" in plan.reason


def test_a_forgotten_desync_is_turned_off(galera: NewCluster) -> None:
    model = galera("donor A 9", "synced A 9", "down A 8")
    model["db1"].variables["wsrep_desync"] = "ON"
    model["db1"].has_backup = False
    model.succeed(commands.recover())
    assert model.actions == ["db1: resync", "db3: start"]


def test_a_recovery_evicts_the_member_with_a_full_disk(galera: NewCluster) -> None:
    """Then it looks again, and says why that member cannot return yet."""
    model = galera()
    model["db3"].is_stalled, model["db3"].free_bytes = True, 0
    assert "db3: only 0 MiB are free" in model.fail(commands.recover())
    assert model.actions == ["db3: kill"]


def test_an_eviction_ends_only_when_the_member_has_left(galera: NewCluster) -> None:
    """Something starts its server again."""
    model = galera()
    model["db3"].is_stalled = True
    model.when("db3: kill", lambda: model["db3"].run_as("synced"))
    assert "db3 is still running" in model.fail(commands.evict(member="db3"))


def test_a_table_without_a_primary_key(galera: NewCluster) -> None:
    """All appliers search it, so an eviction helps only if the others have finished."""
    model = galera()
    applier = {"id": 2, "user": "system user", "seconds": 9, "state": "Delete_rows_log_event::find_row(7)", "statement": None}
    for name in ("db2", "db3"):
        model[name].is_stalled = True
        model.site[name].answer_sql("information_schema.PROCESSLIST\nWHERE COMMAND", [applier])
        model.site[name].answer_sql("SHOW OPEN TABLES", [{"Database": "shop", "Table": "log"}])
        model.site[name].answer_sql("TABLE_CONSTRAINTS", [])
    assert "db2 and db3 search the whole table shop.log" in model.refuse(commands.evict(member="db2"))
    model.site["db3"].answer_sql("TABLE_CONSTRAINTS", [{"1": 1}])
    assert "db2 does not apply writes" in model.refuse(commands.rolling_restart(members=["db1"]))


def test_a_server_without_a_free_connection_is_not_blamed_on_the_login() -> None:
    full: dict[str, object] = {"is_crowded": True, "sql_error": "all its connections are in use"}
    problems = " ".join(stop_problems(changed({**WELL, "db3": "silent A"}, db3=full)))
    assert ("Restart the busiest one" in problems, "Check the login" in problems) == (True, False)
