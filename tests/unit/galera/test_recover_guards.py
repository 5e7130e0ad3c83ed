"""`galera.recover` on scripted hosts: which member is bootstrapped, and what happens to the data of the others."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.tasks.galera.deploy import deploy
from nornir_stack.tasks.galera.member import start_and_stop
from nornir_stack.tasks.galera.member.observe import read_member
from nornir_stack.tasks.galera.recover import recover
from tests.unit.galera.model_cluster import HEALTHY
from tests.unit.galera.model_server import DATADIR, GIB, GRASTATE, GVWSTATE, VIEW
from tests.unit.scripted import Reply

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_stack import Chain, Node
    from nornir_stack.tasks.galera.planning.member import Member
    from tests.unit.galera.model_cluster import NewCluster


STOPPED = ("down A 7", "down A 9 last", "down A 8")
STARTED_FROM_DB2 = ["db2: bootstrap", "db3: start", "db1: start", "db2: restart while drained"]
DB3_DOWN = ("synced A 9", "synced A 9", "down A 7")
DB3_DIVERGED = ("synced A 9", "synced A 9", "down B 20")
NON_PRIMARY = ("outside A 8", "outside A 9", "outside A 8")


@pytest.mark.parametrize(
    ("lines", "options", "expected"),
    [
        (HEALTHY, {}, []),
        (STOPPED, {}, STARTED_FROM_DB2),
        (DB3_DOWN, {}, ["db3: start"]),
        (("down A 7 last", "crashed A 9", "down A 8"), {}, ["db2: wsrep-recover", *STARTED_FROM_DB2]),
        (("synced A 9", "synced A 9", "crashed A 7"), {}, ["db3: wsrep-recover", "db3: start"]),
        (("synced A 9", "synced A 9", "outside A 7"), {}, ["db3: stop", "db3: start"]),
        (("outside A 7", "down A 9", "down A 8"), {}, ["db1: stop", *STARTED_FROM_DB2]),
        (("seeking A 7", "down A 9", "down A 8"), {}, ["db1: kill", "db1: wsrep-recover", *STARTED_FROM_DB2]),
        (("outside A 8", "outside A 9", "down A 7"), {}, ["db2: promote", "db3: start"]),
        (("down A 7", "down A 9 last", "gone"), {"lost": ["db3"]}, ["db2: bootstrap", "db1: start", STARTED_FROM_DB2[-1]]),
        (DB3_DIVERGED, {"keep_data_of": "db1"}, ["db3: archive", "db3: start by SST"]),
        (
            DB3_DIVERGED,
            {"keep_data_of": "db1", "backup_first": False},
            ["db3: rename to grastate.dat.given-up", "db3: wsrep-recover", "db3: start by SST"],
        ),
        (
            ("synced A 9", "synced A 9", "split A 12"),
            {"keep_data_of": "db1"},
            ["db3: stop", "db3: archive", "db3: start by SST"],
        ),
        (
            ("synced A 9", "synced A 9", "split A 12"),
            {"keep_data_of": "db1", "backup_first": False},
            ["db3: stop", "db3: give up grastate.dat", "db3: wsrep-recover", "db3: start by SST"],
        ),
        (
            ("down A 7", "unsafe A 9"),
            {"keep_data_of": "db2"},
            ["db2: wsrep-recover", "db1: archive", "db2: bootstrap", "db1: start by SST", "db2: restart while drained"],
        ),
    ],
)
def test_the_steps_of_a_recovery(
    galera: NewCluster, lines: tuple[str, ...], options: dict[str, Any], expected: list[str]
) -> None:
    """The most advanced member is bootstrapped. Only data that the operator gave up are replaced, by default after an archive."""
    cluster = galera(*lines)
    cluster.succeed(recover(**options))
    assert cluster.actions == expected


@pytest.mark.parametrize(
    ("lines", "options", "reason"),
    [
        (("down A 7", "down A 9", "gone"), {}, "No answer from db3"),
        (("down A 7", "down A 9", "gone"), {"lost": ["db3"]}, "db3 may have run longer"),
        (("down A 7", "down B 9", "down A 8"), {}, "different cluster UUIDs"),
        (("synced A 9", "synced A 9", "down A 12"), {}, "Joining would erase its latest transactions"),
        (("synced A 9", "synced A 9", "split A 12"), {}, "Split brain"),
        (("empty", "empty", "empty"), {}, "nothing to recover"),
    ],
)
def test_a_recovery_that_could_lose_data(
    galera: NewCluster, lines: tuple[str, ...], options: dict[str, Any], reason: str
) -> None:
    """The run changes nothing, and leaves the choice to the operator."""
    assert reason in galera(*lines).refuse(recover(**options))


def test_a_member_that_seeks_in_vain_is_awaited_once(galera: NewCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each wait is a minute of the outage."""
    waits: list[str] = []

    def wait(node: Node, **_: bool) -> Member:
        waits.append(node.name)
        return read_member(node)

    monkeypatch.setattr(start_and_stop, "wait_for_transition", wait)
    cluster = galera("seeking A 7", "down A 9", "down A 8")
    assert cluster.site.run(recover()).exit_code == 0
    assert (waits, cluster.actions[0]) == (["db1"], "db1: kill")


def test_states_are_saved_once_before_the_first_change(galera: NewCluster) -> None:
    """A later round does not save them again."""
    cluster = galera("down A 7", "crashed A 9", "down A 8")
    cluster.succeed(recover())
    saved = [entry for entry in cluster.log if entry.endswith("save state")]
    assert sorted(cluster.log[:3]) == sorted(saved) == ["db1: save state", "db2: save state", "db3: save state"]


@pytest.mark.parametrize("lines", [STOPPED, ("synced A 9", "synced A 9", "outside A 7")])
def test_states_are_saved_before_a_start_or_a_stop(galera: NewCluster, lines: tuple[str, ...]) -> None:
    """The copies show what the members had before the run."""
    cluster = galera(*lines)
    cluster.succeed(recover())
    assert sorted(cluster.log[:3]) == ["db1: save state", "db2: save state", "db3: save state"]


@pytest.mark.parametrize(
    ("witness", "reason"),
    [("members", "db3 is alive: it answers db1 and db2"), ("HAProxy", "HAProxy on lb1 sends clients to it")],
)
@pytest.mark.parametrize("command", [recover, deploy])
def test_a_lost_member_that_is_alive(galera: NewCluster, command: Callable[..., Chain], witness: str, reason: str) -> None:
    """Only its SSH server is dead. One witness is enough to prevent a second cluster."""
    cluster = galera("down A 7", "down A 9 last", "synced A 12")
    cluster.site["db3"].reachable = False
    cluster["db3"].is_filtered = witness != "members"
    cluster.backends["db3"].is_reachable = witness == "HAProxy"
    assert reason in cluster.refuse(command(lost=["db3"]))


def test_a_member_that_cannot_ask_a_lost_member(galera: NewCluster) -> None:
    """Without its answer, the lost member could be alive."""
    cluster = galera("down A 7", "down A 9 last", "gone")
    cluster.when("step lost members", lambda: cluster.site["db1"].answer("10.0.0.3/3306", Reply(exit_code=69)))
    assert "db1 could not ask db3" in cluster.refuse(recover(lost=["db3"]))


@pytest.mark.parametrize(
    ("state", "reason"), [("synced", "db3 is already Primary"), ("outside", "the database server of db3 is alive")]
)
def test_a_server_that_starts_before_the_bootstrap(galera: NewCluster, state: str, reason: str) -> None:
    """Somebody starts another member after the plan was made. No member is bootstrapped."""
    cluster = galera(*STOPPED)
    cluster.when("step bootstrap db2", lambda: cluster["db3"].run_as(state))
    assert reason in cluster.fail(recover())
    assert cluster.actions == []


@pytest.mark.parametrize(
    ("lines", "options", "step", "name"),
    [
        (STOPPED, {}, "bootstrap db2", "db2"),
        (DB3_DOWN, {}, "join db3", "db3"),
        (NON_PRIMARY, {}, "make Primary", "db2"),
        (DB3_DIVERGED, {"keep_data_of": "db1"}, "discard db3", "db3"),
    ],
)
def test_data_that_change_after_the_plan(
    galera: NewCluster, lines: tuple[str, ...], options: dict[str, Any], step: str, name: str
) -> None:
    """The decision was about other data, so the member is left alone."""
    cluster = galera(*lines)
    cluster.when(f"step {step}", lambda: cluster[name].move_to(30))
    assert "when the plan was made, and is now" in cluster.fail(recover(**options))
    assert cluster.actions == []


def test_only_one_member_is_safe_to_bootstrap(galera: NewCluster) -> None:
    """The others lose the mark first. Members without it keep their state file as it is."""
    cluster = galera("down A 7 last", "down A 9", "down A 8")
    cluster.succeed(recover())
    assert cluster.log[3:6] == ["db1: write grastate.dat", "db2: write grastate.dat", "db2: bootstrap"]


def test_an_old_view_is_set_aside(galera: NewCluster) -> None:
    """The seqno next to gvwstate.dat is outdated. It becomes -1 before --wsrep-recover, and the view before the bootstrap."""
    cluster = galera("down A 7", "down A 9", "down A 8")
    cluster["db2"].host.files[GVWSTATE] = VIEW
    states = []
    cluster.when("db2: wsrep-recover", lambda: states.append(cluster["db2"].host.files[GRASTATE]))
    cluster.succeed(recover())
    assert cluster.actions == ["db2: wsrep-recover", "db2: rename to gvwstate.dat.set-aside", *STARTED_FROM_DB2]
    assert "seqno: -1" in states[0]


def test_leftovers_of_a_bootstrap_are_removed_first(galera: NewCluster) -> None:
    """Otherwise the start of db1 or db3 would bootstrap a second cluster."""
    cluster = galera(*STOPPED)
    cluster["db1"].leave_bootstrap_file()
    cluster["db3"].printed.append("environment _WSREP_NEW_CLUSTER=--wsrep-new-cluster")
    cluster.succeed(recover())
    assert cluster.actions == ["db3: unset _WSREP_NEW_CLUSTER", *STARTED_FROM_DB2]
    cluster.assert_order("db1: remove wsrep-new-cluster", "db2: bootstrap")


@pytest.mark.parametrize(
    ("name", "field", "value", "reason"),
    [
        ("db3", "overrides", {"wsrep_cluster_address": "gcomm://"}, "would bootstrap a second cluster"),
        ("db3", "printed", ['holder users:(("nginx",pid=41,fd=3))'], "does not belong to Galera"),
        ("db3", "printed", ["elsewhere /srv/mysql"], "/srv/mysql has the data of a server"),
        ("db3", "free_bytes", 1 << 20, "db3: only 1 MiB are free"),
        ("db2", "free_bytes", 1 << 20, "db2: only 1 MiB are free"),
        ("db2", "version", "11.8.2", "cannot take an SST from a newer donor"),
    ],
)
def test_a_member_that_could_not_start(galera: NewCluster, name: str, field: str, value: object, reason: str) -> None:
    """The run finds the problem before it bootstraps a member."""
    cluster = galera(*STOPPED)
    setattr(cluster[name], field, value)
    assert reason in cluster.refuse(recover())


@pytest.mark.parametrize("variable", ["datadir", "wsrep_cluster_name"])
def test_a_server_that_the_inventory_does_not_describe(galera: NewCluster, variable: str) -> None:
    """Its data are in another folder, or it belongs to another cluster."""
    cluster = galera(*DB3_DOWN)
    cluster["db1"].variables[variable] = "other"
    assert "db1: the running server has the" in cluster.refuse(recover())


@pytest.mark.parametrize(
    ("lines", "moment", "name"), [(DB3_DOWN, "step join db3", "db3"), (STOPPED, "db1: start", "db2")], ids=["join", "restart"]
)
def test_a_leftover_that_appears_before_a_start(galera: NewCluster, lines: tuple[str, ...], moment: str, name: str) -> None:
    """The member is not started again."""
    cluster = galera(*lines)
    cluster.when(moment, cluster[name].leave_bootstrap_file)
    assert f"{name}: the next start would bootstrap a second cluster" in cluster.fail(recover())
    assert not {f"{name}: start", f"{name}: restart while drained"} & set(cluster.actions)


@pytest.mark.parametrize(
    ("size", "reason"), [("size 1048576", "the old data are archived, so an SST needs"), ("mounted yes", "is a mount point")]
)
@pytest.mark.parametrize("line", ["down B 20", "split A 12"])
def test_data_that_cannot_be_archived(galera: NewCluster, line: str, size: str, reason: str) -> None:
    """The member keeps its data, and is not stopped."""
    cluster = galera("synced A 9", "synced A 9", line)
    cluster["db3"].free_bytes = GIB // 2
    cluster.site["db3"].answer(f"size of {DATADIR}", size)
    assert reason in cluster.refuse(recover(keep_data_of="db1"))


def test_an_sst_without_enough_space(galera: NewCluster) -> None:
    """An SST first deletes the old data, so it must not begin if it cannot end."""
    cluster = galera("synced A 9", "synced A 9", "empty")
    cluster["db3"].free_bytes = GIB // 2
    assert "db3: an SST needs 1.1 GiB" in cluster.fail(recover())
    assert cluster.actions == []


def test_the_rest_of_an_interrupted_sst(galera: NewCluster) -> None:
    """The old receiver is killed, and exactly the data directory is emptied."""
    cluster = galera("synced A 9", "synced A 9", "unsafe A 7")
    cluster["db3"].printed += ["marker sst_in_progress", 'holder users:(("socat",pid=41,fd=3))']
    cluster.succeed(recover())
    assert cluster.actions == ["db3: kill 41", f"db3: empty {DATADIR}", "db3: start by SST"]


@pytest.mark.parametrize(("backup_first", "action"), [(True, "db3: archive"), (False, f"db3: empty {DATADIR}")])
def test_a_failed_sst_leaves_no_marker(galera, backup_first, action):
    """The torn data must go, or the unit does not start.

    Source: MariaDB's scripts/wsrep_sst_mariabackup.sh removes the marker on any exit, and galera_recovery.sh fails with the server.
    """
    cluster = galera("synced A 9", "synced A 9", "unsafe A 7")
    cluster["db3"].recovery = Reply("InnoDB: corrupt page", 1)
    cluster.succeed(recover(backup_first=backup_first))
    assert cluster.actions == ["db3: wsrep-recover", action, "db3: start by SST"]


def test_prepared_xa_transactions(galera: NewCluster) -> None:
    """Their locks would block the cluster. The first member rolls them back before others join, and a joiner takes an SST."""
    cluster = galera("crashed A 9", "down A 8")
    cluster["db1"].prepared_xa = 1
    cluster.when("step join db2", cluster["db2"].crash)
    cluster.fail(recover())
    assert cluster.actions == ["db1: wsrep-recover", "db1: bootstrap", "db1: XA ROLLBACK"]
    cluster["db2"].prepared_xa = 1
    cluster.succeed(recover())
    assert cluster.actions[3:6] == ["db2: wsrep-recover", "db2: rename to grastate.dat.given-up", "db2: start by SST"]


@pytest.mark.parametrize(("prepared_xa", "start"), [(0, "db2: start"), (1, "db2: start by SST")])
def test_a_member_that_ran_without_galera_after_a_clean_stop(galera, prepared_xa, start):
    """Its state file has a position, but says nothing about the transactions that were prepared since."""
    cluster = galera("synced A 9", "down A 8")
    cluster["db2"].printed.append("ran_without_galera yes")
    cluster["db2"].prepared_xa = prepared_xa
    cluster.succeed(recover())
    assert (cluster.actions[0], cluster.actions[-1]) == ("db2: wsrep-recover", start)


@pytest.mark.parametrize(("line", "reads"), [("crashed A 8", 1), ("unsafe 0 -1", 0)])
def test_data_is_not_searched_for_xa_in_vain(galera, line, reads):
    """After a crash, the state file is older than the last start too."""
    cluster = galera("down A 9", line)
    cluster["db2"].printed.append("ran_without_galera yes")
    cluster["db2"].databases = ()
    cluster.succeed(recover())
    assert cluster.actions.count("db2: wsrep-recover") == reads


@pytest.mark.parametrize(
    ("line", "answer", "reason"),
    [
        ("crashed A 9", Reply("InnoDB: corrupt page", 1), "--wsrep-recover found no position"),
        ("unsafe A 9", Reply(exit_code=124, err="nothing has changed"), "nothing has changed"),
    ],
)
def test_a_position_that_cannot_be_read(galera: NewCluster, line: str, answer: Reply, reason: str) -> None:
    """The member could have the latest data, so no other member is bootstrapped."""
    cluster = galera("down A 7", line, "down A 8")
    cluster["db2"].recovery = answer
    assert reason in cluster.fail(recover())
    assert cluster.actions == ["db2: wsrep-recover"]


def test_a_start_that_fails(galera: NewCluster) -> None:
    """The unit is stopped, so that systemd does not repeat the start. No other member starts."""
    cluster = galera(*STOPPED)
    cluster["db3"].can_start = False
    assert "[ERROR] Aborting" in cluster.fail(recover())
    assert cluster.actions == ["db2: bootstrap", "db3: start fails", "db3: stop"]


def test_a_bootstrap_that_fails(galera: NewCluster) -> None:
    """The run ends with the error of systemd."""
    cluster = galera(*STOPPED)
    cluster["db2"].can_start = False
    assert "The job failed." in cluster.fail(recover())
    assert cluster.actions == []


@pytest.mark.parametrize(("name", "state", "place"), [("db2", "outside", 1), ("db3", "unlisted", 2)])
def test_the_next_member_waits_for_the_last_one(galera: NewCluster, name: str, state: str, place: int) -> None:
    """A member starts only when the one before is Synced, and all others list it."""
    cluster = galera(*STOPPED)
    cluster[name].after_start = [state] * 5 + ["synced"]
    cluster.succeed(recover())
    assert cluster.actions == [*STARTED_FROM_DB2[:place], f"{name}: is synced", *STARTED_FROM_DB2[place:]]


def test_each_start_waits_for_mariadb_upgrade(galera: NewCluster) -> None:
    """A write of another member could block the upgrade of the system tables for good."""
    cluster = galera("down A 9 last", "down A 8")
    cluster.succeed(recover())
    assert cluster.log[2:6] == [
        "db1: bootstrap",
        "db1: wait for mariadb-upgrade",
        "db2: start",
        "db2: wait for mariadb-upgrade",
    ]


def test_the_first_member_restarts_only_in_a_healthy_cluster(galera: NewCluster) -> None:
    """With db3 down, the restart of db2 would leave one member."""
    cluster = galera(*STOPPED)
    cluster.when("step restart db2 normally", cluster["db3"].crash)
    assert "db3 is down" in cluster.fail(recover())
    assert cluster.actions == STARTED_FROM_DB2[:-1]


def test_members_leave_bootstrap_mode_one_at_a_time(galera: NewCluster) -> None:
    """The second restart waits until the first member is back."""
    cluster = galera()
    cluster["db1"].in_bootstrap_mode = cluster["db2"].in_bootstrap_mode = True
    cluster["db1"].after_start = ["unlisted"] * 5 + ["synced"]
    cluster.succeed(recover())
    assert cluster.actions == ["db1: restart while drained", "db1: is synced", "db2: restart while drained"]


def test_percona_leaves_its_bootstrap_unit(galera: NewCluster) -> None:
    """Both units must not run on the same data."""
    options = {"pxc_encrypt_cluster_traffic": "OFF"}
    cluster = galera(*STOPPED, product="percona", sst_method="xtrabackup-v2", server_options=options)
    cluster.succeed(recover())
    assert cluster.actions[-2:] == ["db2: stop mysql@bootstrap.service while drained", "db2: restart"]


@pytest.mark.parametrize(
    ("state", "moment"), [("receiving", "step recover"), ("donor", "step recover"), ("donor", "step join db3")]
)
def test_a_state_transfer_is_left_alone(galera: NewCluster, state: str, moment: str) -> None:
    """No member starts until it has ended."""
    cluster = galera(*DB3_DOWN)
    cluster.when(moment, lambda: cluster["db2"].phases.extend([state] * 20 + ["synced"]))
    cluster.succeed(recover())
    assert cluster.actions == ["db2: is synced", "db3: start"]


def test_a_state_transfer_without_progress(galera: NewCluster) -> None:
    """The run gives up, and does not stop the member."""
    assert "db2 is starting and receives an SST, but makes no progress" in galera("synced A 9", "receiving A 7").refuse(
        recover()
    )


def test_a_member_that_still_lists_a_crashed_one(galera: NewCluster) -> None:
    """No member stops while the others disagree about who is in the cluster. They could need its vote."""
    cluster = galera("synced A 9", "synced A 9", "outside A 7")
    cluster.stale_view = list(cluster.servers.values())
    assert "reports wsrep_cluster_size 3 instead of 2" in cluster.refuse(recover())
    cluster.when("step wait for membership", lambda: setattr(cluster, "stale_view", None))
    cluster.succeed(recover())
    assert cluster.actions == ["db3: stop", "db3: start"]


def test_a_member_that_reconnects_is_not_stopped(galera: NewCluster) -> None:
    """It has clients again."""
    cluster = galera("synced A 9", "synced A 9", "outside A 7")
    cluster.when("step stop", lambda: cluster["db3"].run_as("synced"))
    cluster.succeed(recover())
    assert cluster.actions == []


def test_members_that_reconnect_are_not_promoted(galera: NewCluster) -> None:
    """After a partition they get time to form a Primary component. A second one would abort a member."""
    cluster = galera("outside A 9", "outside A 9")
    cluster.stale_view = []

    def reconnect() -> None:
        cluster.stale_view = None
        for server in cluster.servers.values():
            server.phases = ["outside", "outside", "synced"]

    cluster.when("step wait for reconnection", reconnect)
    cluster.succeed(recover())
    assert sorted(cluster.actions) == ["db1: is synced", "db2: is synced"]


def test_a_primary_component_that_forms_before_the_promotion(galera: NewCluster) -> None:
    """db1 has become Primary, so db2 joins it."""
    cluster = galera("outside A 8", "outside A 9")

    def form_component() -> None:
        cluster["db1"].seqno = 9
        cluster["db1"].run_as("synced")

    cluster.when("step promote db2", form_component)
    cluster.succeed(recover())
    assert cluster.actions == ["db2: stop", "db2: start"]


def test_a_lost_member_that_returns_before_the_promotion(galera: NewCluster) -> None:
    """It could be Primary."""
    cluster = galera("outside A 8", "outside A 9", "gone")
    cluster.when("step promote db2", lambda: setattr(cluster["db3"], "state", "synced"))
    assert "db3 is alive" in cluster.fail(recover(lost=["db3"]))
    assert cluster.actions == []


def test_members_get_time_to_follow_a_promotion(galera: NewCluster) -> None:
    """Otherwise the next round would stop a member that is about to be Synced."""
    cluster = galera(*NON_PRIMARY)
    cluster["db3"].after_start = ["outside"] * 5 + ["synced"]
    cluster.succeed(recover())
    assert cluster.actions == ["db2: promote", "db3: is synced"]


def test_a_step_without_effect_is_not_repeated(galera: NewCluster) -> None:
    """Something starts db3 again after its stop."""
    cluster = galera("synced A 9", "synced A 9", "outside A 7")
    cluster.when("db3: stop", lambda: cluster["db3"].run_as("outside"))
    assert "No progress" in cluster.fail(recover())
    assert cluster.actions == ["db3: stop"]


def test_members_that_never_settle(galera: NewCluster) -> None:
    """The number of rounds is limited. Here db2 is a donor at the beginning of each round."""
    cluster = galera("synced A 9", "synced A 9")
    for step in ("recover", "check again", *(f"check again {number}" for number in range(2, 7))):
        cluster.when(f"step {step}", lambda: cluster["db2"].phases.extend(["donor", "synced"]))
    assert "keeps changing" in cluster.refuse(recover())


def test_a_group_joins_only_with_enough_donors(galera: NewCluster) -> None:
    """Two members would join together, but a donor has failed since the plan was made."""
    cluster = galera(*HEALTHY, "empty", "empty")
    cluster.when("db3: save state", cluster["db3"].crash)
    assert "db4 and db5 cannot join together" in cluster.fail(recover())
    assert cluster.actions == []


def test_a_dry_run_changes_nothing(galera: NewCluster) -> None:
    """It shows all steps, up to the restart that ends the bootstrap mode."""
    cluster = galera(*STOPPED)
    report = cluster.site.run(recover(), dry_run=True)
    assert cluster.site.changes == []
    assert report.changed[-1].endswith("db2: systemctl restart mariadb.service")


def test_replication_is_tested_after_a_promotion(galera: NewCluster) -> None:
    """The last round has nothing to start, but the run has changed the cluster."""
    cluster = galera("outside A 8", "outside A 9")
    cluster["db2"].replicates = False
    assert "Replication does not work" in cluster.fail(recover())


def test_a_member_is_stopped_and_given_up_in_one_step(galera: NewCluster) -> None:
    """After an interruption between two steps, it would look like a member that only fell behind."""
    cluster = galera("synced A 9", "outside A 12")
    cluster.site["db2"].answer(f"size of {DATADIR}", "mounted yes")  # which prevents only an archive
    cluster.succeed(recover(keep_data_of="db1", backup_first=False))
    changes = [change for change in cluster.site.changes if "stop" in change]
    assert changes == ["db2: stop mariadb.service and discard its state file"]


def test_an_ist_needs_no_space_for_a_copy(galera: NewCluster) -> None:
    """Only an SST is refused on a small disk."""
    cluster = galera("synced A 9", "down A 7")
    cluster["db2"].free_bytes = GIB // 20
    cluster.succeed(recover())
    assert cluster.actions == ["db2: start"]
