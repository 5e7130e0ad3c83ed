"""`galera.restore` stops no member before the new data is ready, and keeps the old data."""

from __future__ import annotations

import re
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import Node, Secret, bind, hosts
from nornir_stack.tasks.galera.backups import return_to_service
from nornir_stack.tasks.galera.backups.encryption import password_id
from nornir_stack.tasks.galera.backups.restore_markers import UNFINISHED_RESTORE, RestoreMarker
from nornir_stack.tasks.galera.backups.restore_run import mark_complete, swap_datadir
from nornir_stack.tasks.galera.client_view.heartbeat import Attempt
from nornir_stack.tasks.galera.deploy import deploy
from nornir_stack.tasks.galera.list_backups import list_backups
from nornir_stack.tasks.galera.recover import recover
from nornir_stack.tasks.galera.restore import restore
from nornir_stack.tasks.galera.restore_database import restore_database
from nornir_stack.tasks.galera.restore_drill import test_restore as drill
from nornir_stack.tasks.galera.setup.password_hashes import native_hash
from nornir_stack.tasks.keys.secret_time import SECRET_TIME, UNFINISHED
from nornir_stack.text import format_utc
from tests.unit.galera.backed_up_cluster import (
    BOOTSTRAP,
    BUCKET,
    DATADIR,
    DONOR,
    FAILURE,
    GRASTATE,
    MARKER,
    MEMBERS,
    NEW,
    OLD_DATA,
    OLDEST,
    PASSWORD,
    RECENT,
    STAGING,
    Cluster,
    unit_arguments,
)
from tests.unit.galera.model_cluster import steps
from tests.unit.galera.shorthand import uuid
from tests.unit.galera.test_backup import NOW, listing
from tests.unit.scripted import Reply, lose_answer, reasons

if TYPE_CHECKING:
    from nornir_stack import Chain
    from tests.unit.scripted import Script

STAMP = "20261124184000"
PRESENT = ["present rows"] * 3
RESTORED = [f"rows of {RECENT.label}"] * 3
SWAP = f"db3: replace {DATADIR} by {STAGING}/data"


@pytest.fixture(autouse=True)
def attempts(monkeypatch: pytest.MonkeyPatch) -> list[Attempt]:
    """Return what a client finds after the restore."""
    found = [Attempt("10.0.0.100:3306")]
    monkeypatch.setattr(return_to_service, "try_as_client", lambda task, **_: Node(task).result(tuple(found)))
    monkeypatch.setattr(return_to_service, "create_heartbeat", lambda task: Node(task).result())
    monkeypatch.setattr(return_to_service, "RETURN_SECONDS", 0.0)
    return found


@pytest.fixture
def cluster(scripted: Script) -> Cluster:
    cluster = Cluster(scripted)
    cluster["db3"].add(RECENT)
    return cluster


def confirmed(**arguments: Any) -> Chain:
    return restore(**{"backup": RECENT.label, "replace_cluster": "shop", "backup_first": False, **arguments})


def assert_untouched(cluster: Cluster) -> None:
    assert len(cluster.list_running()) == 3
    assert cluster.data == PRESENT


def cloud(scripted: Script, *times: int | None) -> Cluster:
    """Return the cluster of a cloud whose controllers got their secret at these times."""
    names = [f"ctl{number}" for number in range(len(times))]
    cluster = Cluster(scripted, {"controller": names})
    cluster["db3"].add(RECENT)
    for name, time in zip(names, times, strict=True):
        if time is not None:
            cluster.site[name].files[SECRET_TIME] = f"format 1\n{time}\n"
    return cluster


@pytest.mark.parametrize("until", ["", format_utc(NOW - 31)])
def test_a_cloud_does_not_go_back_to_its_earlier_secret(scripted: Script, until: str) -> None:
    """That secret may have leaked, and Keystone's tables have its passwords."""
    cluster = cloud(scripted, NOW - 30, UNFINISHED, None)
    serve_logs(cluster)
    assert "would bring back the old passwords" in cluster.site.refusal(confirmed(until=until))


@pytest.mark.parametrize(
    ("times", "until", "warns"),
    [
        ((RECENT.started, NOW), "", False),
        ((NOW - 30,), format_utc(NOW - 30), False),
        ((NOW - 30,), "latest", True),
        ((None,), "", True),
        ((UNFINISHED,), "latest", True),
    ],
    ids=["later backup", "later time", "unknown end", "installed by others", "unfinished"],
)
def test_a_cloud_is_restored_with_its_present_secret(scripted: Script, times: tuple[Any, ...], until: str, warns: bool) -> None:
    cluster = cloud(scripted, *times)
    serve_logs(cluster, f"commits 1 3 10 {STAMP}")
    report = cluster.site.run(confirmed(until=until))
    assert "prepare data" in steps(report)
    assert any("site.deploy_cloud" in warning for stage in report.stages for warning in stage.warnings) == warns


def test_no_backup_counts_while_a_change_of_the_secret_is_unfinished(scripted: Script) -> None:
    """A backup of that time has some of the old passwords."""
    assert "only in part" in cloud(scripted, UNFINISHED).site.refusal(confirmed())


def test_a_controller_that_is_down_does_not_stop_a_restore(scripted: Script) -> None:
    cluster = cloud(scripted, RECENT.started, RECENT.started)
    cluster.site["ctl0"].reachable = False
    assert cluster.site.run(confirmed()).ok
    assert cluster.data == RESTORED


@pytest.mark.parametrize("plugin", ["mysql_native_password", "ed25519"])
def test_restored_passwords_are_replaced_before_the_others_join(scripted: Script, plugin: str) -> None:
    cluster = with_old_passwords(scripted)
    cluster.site["db3"].answer_sql("AS way", [{"plugin": plugin, "way": "*LEAKED"}])
    assert cluster.site.run(confirmed()).exit_code == 0
    changes = cluster.site.changes
    first_join = next(number for number, change in enumerate(changes) if "systemctl start mariadb" in change)
    assert changes.index("db3: galera_new_cluster") < changes.index("db3: replace the restored password of app@%") < first_join


def with_old_passwords(scripted: Script, **settings: Any) -> Cluster:
    """Return a cluster in which root and app have other passwords than the inventory."""
    cluster = Cluster(scripted, users=[{"name": "app", "password": PASSWORD}], **settings)
    cluster["db3"].add(RECENT)
    for name in cluster.members:
        cluster.site[name].answer_sql("AS way", [{"plugin": "mysql_native_password", "way": "*LEAKED"}])
        for query in ("AS locked", "PASSWORD VALIDATION", "SELECT Priv"):
            cluster.site[name].answer_sql(query, [])
    return cluster


def test_strict_validation_of_passwords_stops_no_member(scripted: Script) -> None:
    cluster = with_old_passwords(scripted)
    cluster.site["db3"].answer_sql("PASSWORD VALIDATION", [{"name": "simple_password_check"}])
    assert "strict_password_validation" in cluster.site.refusal(confirmed())


@pytest.mark.parametrize("is_in_use", [False, True])
def test_a_doubtful_password_of_root_is_refused_first_if_it_is_new(scripted: Script, monkeypatch: Any, is_in_use: bool) -> None:
    monkeypatch.setenv("ROOT_WORD", "long enough ")
    cluster = with_old_passwords(scripted, root_password=Secret("env:ROOT_WORD"))
    if is_in_use:
        for name in cluster.members:
            cluster.site[name].answer_sql("SELECT Priv", [{"Priv": f'["{native_hash("long enough ")}"]'}])
        assert cluster.site.run(confirmed()).ok
    else:
        assert "a space at one end" in cluster.site.refusal(confirmed())


def test_an_account_that_has_left_the_inventory_is_locked_and_named(cluster):
    member = cluster.site["db3"]
    member.answer_sql("FROM nornir_stack.accounts", [{"user": "old", "host": "%", "privileges": ""}])
    member.answer_sql("SELECT User AS user, Host AS host", [{"user": "old", "host": "%"}])
    member.answer_sql("AS locked", [{"locked": 0}])
    report = cluster.site.run(confirmed())
    assert any("ACCOUNT LOCK" in statement for statement, _ in member.statements)
    (warning,) = report.stage("former accounts").warnings
    assert "old@% is no longer in the inventory, so it is locked" in warning


def test_a_password_that_cannot_be_replaced_leaves_a_whole_cluster(scripted: Script) -> None:
    """Only the restored data loads the plugin. The second run sets the password, and does not restore again."""
    cluster = with_old_passwords(scripted)
    member = cluster.site["db3"]
    member.answer_sql("PASSWORD VALIDATION", lambda _: [{"name": "cracklib"}] if cluster.data[2] == RESTORED[2] else [])
    problem = reasons(cluster.site.run(confirmed()))
    assert (len(cluster.list_running()), cluster.data) == (3, RESTORED)
    assert all(words in problem for words in ("app@%", "cracklib", "the restore again"))
    member.answer_sql("PASSWORD VALIDATION", [])
    for store in cluster.members.values():
        store.now += 60  # the next backup has another label
    report = cluster.site.run(confirmed())
    assert (report.exit_code, "replace" in steps(report)) == (0, False)
    assert "db3: replace the restored password of app@%" in cluster.site.changes


def test_a_missing_password_stops_no_member(scripted: Script) -> None:
    cluster = Cluster(scripted, users=[{"name": "app", "password": Secret("file:/no/such/password")}])
    cluster["db3"].add(RECENT)
    assert "/no/such/password" in cluster.site.refusal(confirmed())


def test_a_restore_of_a_running_cluster(cluster: Cluster) -> None:
    """The present data is backed up, and one member keeps it. A second run changes nothing."""
    chain = restore(backup=RECENT.label, replace_cluster="shop")
    cluster.site["db3"].answer(BOOTSTRAP, lambda command: cluster["db3"].bootstrap(command, seconds=1))
    assert cluster.site.run(chain).exit_code == 0
    changes = cluster.site.changes
    before_the_swap = changes[changes.index(f"db3: mark {NEW} as complete") + 1 : changes.index(SWAP)]
    assert [change for change in before_the_swap if "/var/lib/nornir-stack" not in change] == [
        f"db3: create {STAGING}",
        f"db3: send {RECENT.label} to db3",
        f"db3: prepare {RECENT.label} in {STAGING}",
        f"db3: write {STAGING}/replay.txt",
        "db3: test the data with a private server",
        f"db3: write {STAGING}/progress.json",
        f"db3: write {STAGING}/data/grastate.dat",
        f"db3: write {STAGING}/data/restore_in_progress",
        f"db3: write {STAGING}/staged.json",
        *(f"{name}: stop mariadb.service and discard its state file" for name in cluster.members),
    ]
    assert [change for change in changes if "galera_new_cluster" in change] == ["db3: galera_new_cluster"]
    assert cluster.data == RESTORED
    assert cluster.site["db3"].files[f"{OLD_DATA}/ibdata1"] == "present rows"
    assert cluster["db3"].list_folder("/var/lib/mysql") == ["mysql_data", "mysql_data.before-now"]
    assert cluster["db3"].list_folder() == [RECENT.label, NEW, NEW.replace("40Z", "41Z")]
    assert unit_arguments(cluster.site["db3"].commands(f" in {STAGING}")[0]) == (STAGING, f"{RECENT.checksum} ", RECENT.label)
    changes.clear()
    assert cluster.site.run(chain).exit_code == 0
    assert changes == []
    cluster.site["db2"].answer_sql("SELECT mark FROM", [])
    assert "Replication does not work" in cluster.site.refusal(chain)


@pytest.mark.parametrize(
    ("arguments", "reason"),
    [
        ({"replace_cluster": ""}, "add replace_cluster=shop"),
        ({"replace_cluster": "other"}, "add replace_cluster=shop"),
        ({"lost": ["db1"]}, "db1 is running, but lost= excludes it"),
        ({"backup": "x"}, "There is no backup x"),
    ],
)
def test_refused_arguments(cluster: Cluster, arguments: dict[str, Any], reason: str) -> None:
    """Nothing is changed."""
    assert reason in cluster.site.refusal(confirmed(**arguments))


@pytest.mark.parametrize(
    ("attribute", "value", "reason"),
    [
        ("state", DONOR, "db3 is a donor"),
        ("free_mib", 20, "are free next to the data"),
        ("probe_lines", ["mounted no"], "the data disk is not mounted"),
        ("restore_lines", ["mounted"], "cannot keep its old data"),
        ("probe_lines", ["outside innodb_undo_directory=/srv"], "also uses innodb_undo_directory=/srv"),
    ],
)
def test_refused_states(cluster: Cluster, attribute: str, value: object, reason: str) -> None:
    """Nothing is changed."""
    setattr(cluster["db3"], attribute, value)
    assert reason in cluster.site.refusal(confirmed(member="db3"))


def test_an_unreachable_member_is_refused(cluster: Cluster) -> None:
    """It may still serve the old data."""
    cluster.site["db1"].reachable = False
    assert "exclude it with lost=db1" in cluster.site.refusal(confirmed())


def test_a_lost_member_that_answers_is_refused(cluster: Cluster) -> None:
    """Only its SSH server is down."""
    cluster.site["db1"].reachable = False
    assert "db1 is alive" in cluster.site.refusal(confirmed(lost=["db1"]))


def test_a_lost_member_keeps_its_data(cluster: Cluster) -> None:
    """The member is down, and its host answers."""
    cluster["db1"].stop()
    assert cluster.site.run(confirmed(lost=["db1"])).exit_code == 0
    assert [change for change in cluster.site.changes if change.startswith("db1")] == []
    assert cluster.data == [PRESENT[0], *RESTORED[1:]]


def test_members_that_could_not_join_again_are_not_stopped(scripted: Script) -> None:
    """The files of the certificates are missing."""
    cluster = Cluster(scripted, tls={"ca": "/ca.pem", "cert": "/cert.pem", "private_key": "/key.pem"})
    cluster["db3"].add(RECENT)
    for name in cluster.members:
        cluster.site[name].answer("read the certificate", f"now {NOW}\nabsent /ca.pem")
    assert "/ca.pem does not exist" in cluster.site.refusal(confirmed())


@pytest.mark.parametrize(
    ("host", "step"),
    [
        ("db3", "db3: full backup"),
        ("store", "--prepare of"),
        ("store", f"send {RECENT.label}"),
        ("db3", "check that the transfer is complete"),
        ("db3", f"prepare {RECENT.label}"),
        ("db3", "test the data"),
    ],
)
def test_no_member_stops_after_a_failed_preparation(cluster: Cluster, host: str, step: str) -> None:
    """This includes the backup of the present data."""
    cluster.store.add(RECENT)
    cluster.site[host].answer(step, FAILURE)
    assert FAILURE.err in reasons(cluster.site.run(confirmed(storage_host="store", backup_first=True)))
    assert_untouched(cluster)


def serve_logs(cluster: Cluster, *summaries: str) -> None:
    """Let db3 have a log after the backup. Each verification of it prints the next summary."""
    cluster["db3"].restore_lines = [f"log mysql-bin.000013 9 {NOW} 1"]
    answers = iter(summaries)

    def verify(command) -> str:
        if "logs.0" in command.argv:
            return f"future 3\nlog backup/mysql-bin.000013\nstart\ncommits 1 1 10 {STAMP}"
        return f"future 3\nlog logs.1/mysql-bin.000013\n{next(answers)}\nsize 9"

    cluster.site["db3"].answer("verify the binary logs", verify)


@pytest.mark.parametrize(
    ("summary", "until", "reason"),
    [
        (f"commits 1 3 10 {STAMP}\nproblem it is damaged", "latest", f"can be restored is until={uuid('A')}:12"),
        (f"commits 1 3 10 {STAMP}\nclosed {STAMP}", "2026-11-24 18:40:01", "do not reach until=2026-11-24 18:40:01"),
        (f"commits 1 3 10 {STAMP}", "13", "do not reach until=13"),
        (f"commits 1 3 10 {STAMP}\ncommits 4 1 14 {STAMP}", "latest", "sql_log_bin = 0 cannot be restored"),
    ],
    ids=["damage", "time", "position", "unlogged"],
)
def test_binary_logs_must_reach_the_target(cluster: Cluster, summary: str, until: str, reason: str) -> None:
    """Otherwise the cluster would silently lose transactions."""
    serve_logs(cluster, summary)
    assert reason in reasons(cluster.site.run(confirmed(until=until)))
    assert_untouched(cluster)


def test_the_last_commits_are_replayed_after_the_stop(cluster: Cluster) -> None:
    """No member gives up its data before that."""
    serve_logs(cluster, f"commits 1 3 10 {STAMP}", f"commits 1 7 10 {STAMP}")
    db3, slices = cluster.site["db3"], []
    db3.answer(
        "replay the binary logs", lambda _: slices.append((len(cluster.list_running()), db3.files[f"{STAGING}/replay.txt"]))
    )
    report = cluster.site.run(confirmed(until="latest"))
    assert (report.exit_code, cluster.data) == (0, RESTORED)
    assert [(running, text.split()[-2:]) for running, text in slices] == [(3, []), (0, ["2", "7"])]
    assert f"The last restored transaction is {uuid('A')}:16 of " in report.answer


def test_a_dry_run_shows_all_steps(cluster: Cluster) -> None:
    serve_logs(cluster)
    report = cluster.site.run(confirmed(until="latest"), dry_run=True)
    assert (report.exit_code, cluster.site.changes) == (3, [])
    assert SWAP.removeprefix("db3: ") in report.to_json()


def test_damage_in_the_last_commits_keeps_all_data(cluster: Cluster) -> None:
    """The members are stopped then. Only the operator can give up the restore."""
    serve_logs(cluster, f"commits 1 3 10 {STAMP}", f"commits 1 4 10 {STAMP}\nproblem it is damaged")
    assert "it is damaged" in reasons(cluster.site.run(confirmed(until="latest")))
    assert cluster.data == PRESENT
    assert all(GRASTATE in cluster.site[name].files for name in MEMBERS)
    assert "A restore is unfinished" in reasons(cluster.site.run(recover()))


def test_a_restore_is_complete_only_if_a_client_can_commit(cluster: Cluster, attempts: list[Attempt]) -> None:
    """A second run does not restore again."""
    attempts[:] = [Attempt("10.0.0.100:3306", "Connection refused")]
    for _ in range(2):
        assert "clients cannot write" in reasons(cluster.site.run(confirmed()))
    assert cluster.site.changes.count(SWAP) == 1
    assert not any(UNFINISHED_RESTORE in cluster.site[name].files for name in MEMBERS)


@pytest.mark.parametrize(("events", "enabled", "exit_code"), [(("73.61",), 1, 0), ((), 0, 0), (None, 0, 3)])
def test_only_events_that_ran_are_enabled(cluster: Cluster, events, enabled: int, exit_code: int) -> None:
    """A disabled event looks the same on the member of the backup. An old backup does not tell them apart, so the report warns."""
    cluster["db3"].add(replace(RECENT, events=events))
    cluster.site["db1"].answer_sql("FROM mysql.event", [{"event": "73.61", "definer": b"app@%".hex()}])
    assert cluster.site.run(confirmed()).exit_code == exit_code
    assert cluster.site.changes.count("db1: ALTER DEFINER = `app`@`%` EVENT `s`.`a` ENABLE") == enabled


def test_a_backup_of_another_release_is_not_promised(cluster: Cluster) -> None:
    cluster["db3"].add(replace(RECENT, server="10.11.19-MariaDB"))
    assert "is from MariaDB 10.11, but db3 has 11.8" in cluster.site.refusal(confirmed())
    assert "There is no restorable backup" in cluster.site.refusal(list_backups(max_age="99d"))


def test_a_bucket_without_a_password_does_not_fail_a_restore(scripted: Script) -> None:
    """The backup at its end stays on the member, and the report warns."""
    cluster = Cluster(scripted, backup_bucket=BUCKET)
    cluster.bucket[RECENT.label] = RECENT
    assert (cluster.site.run(confirmed()).exit_code, cluster.data, list(cluster.bucket)) == (3, RESTORED, [RECENT.label])


def test_older_copies_without_a_password_still_restore(scripted: Script) -> None:
    """They are in another folder of the bucket."""
    cluster = Cluster(scripted, backup_bucket=BUCKET, backup_password=PASSWORD)
    for name in MEMBERS:
        folders = {True: listing(RECENT), False: f"{listing()}folder shop/"}
        cluster.site[name].answer(
            "list the backups in the bucket", lambda command, f=folders: f[command.argv[7] == "backups/shop"]
        )
    assert reasons(cluster.site.run(confirmed())) == ""
    assert cluster.site["db3"].commands("from the bucket")[0].argv[7] == "backups/shop"


def test_the_data_is_not_replaced_while_another_member_runs(cluster: Cluster) -> None:
    """The member db1 ignores its stop."""
    cluster.site["db1"].answer("and discard its state file")
    assert "It must stop before the restore" in reasons(cluster.site.run(confirmed()))
    assert cluster.data == PRESENT


def test_the_data_of_a_running_server_is_not_replaced(cluster: Cluster) -> None:
    """The task reads the state itself."""
    assert "Stop it before its data is replaced" in cluster.site.refusal(bind(swap_datadir), on=hosts("db3"))


def test_half_prepared_data_is_not_used(cluster: Cluster) -> None:
    """The marker is missing."""
    cluster["db3"].stop()
    cluster.site["db3"].files[f"{STAGING}/data/ibdata1"] = "half of the rows"
    assert "no data is prepared" in cluster.site.refusal(bind(swap_datadir), on=hosts("db3"))


@pytest.mark.parametrize(
    ("name", "step", "remaining"),
    [
        ("db3", f"replace {DATADIR} by", ["replace", "bootstrap db3"]),
        ("db3", BOOTSTRAP, ["bootstrap db3"]),
        ("db1", "systemctl start mariadb", []),
    ],
    ids=["replacement", "bootstrap", "join"],
)
def test_an_interrupted_restore_continues(cluster: Cluster, name: str, step: str, remaining: list[str]) -> None:
    """The second run does not prepare the data again, and the old data survives both runs."""
    cluster.site[name].answer(step, FAILURE)
    cluster.site[name].answer("journal of")
    assert FAILURE.err in reasons(cluster.site.run(confirmed()))
    cluster[name].answer_changes()
    report = cluster.site.run(confirmed())
    assert report.exit_code == 0
    assert steps(report) == [
        "certificates",
        "preflight",
        "secrets",
        *remaining,
        *(["passwords", "join"] if remaining else ["join", "passwords"]),
        "in service",
        "restored data",
        "open to clients",
        "end of the replacement",
        "protect",
        "check passwords",
        "former accounts",
        "clients",
        "mark as complete",
        "copy to db2",
        "result",
    ]
    assert cluster.site.changes.count(f"db3: create {STAGING}") == 1
    assert cluster.data == RESTORED
    assert cluster.site["db3"].files[f"{OLD_DATA}/ibdata1"] == "present rows"


def test_a_closed_port_does_not_leave_a_restore_unfinished(cluster: Cluster) -> None:
    """Only the second copy of the new backup is missing."""
    cluster.site["db3"].answer("to db2", FAILURE)
    report = cluster.site.run(confirmed())
    assert report.exit_code == 1
    assert "but only db3 has it" in report.to_json()
    assert cluster.data == RESTORED
    again = cluster.site.run(confirmed())
    assert again.exit_code == 0
    assert "protect" not in steps(again)


def test_restored_data_cannot_bootstrap_by_itself(cluster: Cluster) -> None:
    """If the operator does not continue, the member has no position, and the restore does not count as complete."""
    cluster.site["db3"].answer(f"rm -rf -- {STAGING}", FAILURE)
    assert cluster.site.run(confirmed()).exit_code == 1
    assert cluster.site["db3"].files[GRASTATE].endswith(f"{uuid('0')}\nseqno:   -1\nsafe_to_bootstrap: 0\n")
    assert '"uuid": ""' in cluster.site["db3"].files[MARKER]


@pytest.mark.parametrize("command", [deploy, recover])
def test_no_other_command_undoes_an_unfinished_restore(cluster, command):
    """It would bootstrap a member with the replaced data, whose SST overwrites the restored one."""
    cluster.site["db3"].answer(f"rm -rf -- {STAGING}", FAILURE)
    assert cluster.site.run(confirmed()).exit_code == 1
    assert "Run galera.restore again" in cluster.site.refusal(command())


def test_a_restore_to_empty_members(cluster: Cluster) -> None:
    """They need no confirmation and no backup. One member gets the restored data, and the others join."""
    cluster.store.add(RECENT)
    for member in cluster.members.values():
        member.erase()
    report = cluster.site.run(restore(backup=RECENT.label, storage_host="store"))
    assert cluster.data == RESTORED
    assert steps(report) == [
        "certificates",
        "preflight",
        "secrets",
        "prepare members",
        "tls",
        "configure members",
        "install tools",
        "create staging folder",
        "open port for backup",
        "send backup",
        "receive backup",
        "prepare data",
        "replace",
        "bootstrap db3",
        "passwords",
        "join",
        "in service",
        "restored data",
        "open to clients",
        "end of the replacement",
        "protect",
        "check passwords",
        "former accounts",
        "clients",
        "mark as complete",
        "result",
    ]


def test_a_restore_from_the_bucket_to_empty_members(scripted: Script) -> None:
    """Empty members need no confirmation. They are configured, and the backup is decrypted before it is prepared."""
    cluster = Cluster(scripted, backup_bucket=BUCKET, backup_password=Secret(literal="long enough"))
    cluster.bucket[RECENT.label] = replace(RECENT, password_id=password_id("long enough"))
    for member in cluster.members.values():
        member.erase()
    assert cluster.site.run(restore(backup=RECENT.label)).exit_code == 0
    download = cluster.site.changes.index(f"db3: copy {RECENT.label} from the bucket")
    assert cluster.site.changes[download + 1] == "db3: decrypt the backup"
    assert cluster.data == RESTORED


@pytest.mark.parametrize(("lacking", "is_installed"), [(MEMBERS, True), (("db1",), False), ((), False)])
def test_rclone_is_installed_first_only_if_no_host_can_list_the_bucket(
    scripted: Script, lacking: tuple[str, ...], is_installed: bool
) -> None:
    cluster = Cluster(scripted, backup_bucket=BUCKET)
    for name in lacking:
        cluster.site[name].answer("list the backups in the bucket", Reply(exit_code=127))
    report = cluster.site.run(confirmed())
    assert ("install rclone" in [stage.name for stage in report.stages]) is is_installed


@pytest.mark.parametrize(("streamed_until", "is_copy"), [(NOW - 5, True), (NOW - 86400, False)])
def test_the_copy_of_a_living_cluster_gets_no_backup(scripted: Script, streamed_until: int, is_copy: bool) -> None:
    """If the other cluster is gone, this one has replaced it."""
    cluster = Cluster(scripted)
    cluster["db3"].add(replace(RECENT, members=("10.9.9.9",)))
    cluster["db3"].streamed = f"mark {RECENT.label} until streamed {RECENT.label} {streamed_until}"
    assert reasons(cluster.site.run(confirmed())) == ""
    assert (f"db3: mark {NEW} as complete" not in cluster.site.changes) is is_copy


def test_leftovers_of_a_bootstrap_are_removed(cluster: Cluster) -> None:
    """With this variable, the start of db1 would create a second cluster."""
    cluster["db1"].probe_lines = ["environment _WSREP_NEW_CLUSTER=--wsrep-new-cluster"]
    cluster.site["db1"].answer("systemctl unset-environment", lambda _: cluster["db1"].probe_lines.clear())
    assert cluster.site.run(confirmed()).exit_code == 0
    changes = cluster.site.changes
    assert changes.index("db1: systemctl unset-environment _WSREP_NEW_CLUSTER") < changes.index("db3: galera_new_cluster")


def test_a_local_time_is_refused_before_any_backup(cluster: Cluster) -> None:
    assert "is in the future" in cluster.site.refusal(restore(until="2199-01-01 00:00:00", replace_cluster="shop"))


READERS = {
    "restore": restore(backup=RECENT.label, replace_cluster="shop"),
    "list": list_backups(),
    "drill": drill(),
    "table": restore_database(database="shop", target="rescue"),
}


@pytest.mark.parametrize("command", READERS)
def test_backups_are_found_on_the_host_of_the_schedule(cluster: Cluster, command: str) -> None:
    cluster.store.add(RECENT)
    for name in MEMBERS:
        cluster.site[name].answer("look for the database rescue", "")
    cluster.site.nr.inventory.defaults.data["schedule"] = {"backup_host": "store"}
    assert re.search(
        f"{RECENT.label} on store|store {RECENT.label}", cluster.site.run(READERS[command], dry_run=True).to_json()
    )


def test_a_silent_storage_host_is_not_taken_for_an_empty_one(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    lose_answer(monkeypatch, "preflight", "store")
    assert "No answer from the storage host store" in cluster.site.refusal(restore(until="latest", storage_host="store"))


@pytest.mark.parametrize("silent", ["db3", "store", "bucket"])
@pytest.mark.parametrize("command", [restore(until="latest"), *list(READERS.values())[1:]], ids=READERS)
def test_no_answer_is_never_no_backup(scripted: Script, command: Chain, silent: str) -> None:
    """The place with the newest backup cannot be asked. Another place has an older one."""
    cluster = Cluster(scripted, backup_bucket=BUCKET)
    cluster["db1"].add(OLDEST)
    for name in MEMBERS:
        cluster.site[name].answer("look for the database rescue", "")
        if silent == "bucket":
            cluster.site[name].answer("list the backups in the bucket", Reply(exit_code=1, err="No answer from S3"))
    if silent == "store":
        cluster.site.nr.inventory.defaults.data["schedule"] = {"backup_host": "store"}
    if silent != "bucket":
        cluster.site[silent].reachable = False
    refusal = cluster.site.refusal(command)
    assert ("No answer from" in refusal, "There is no" in refusal) == (True, False)


def test_a_member_that_is_down_does_not_complete_a_restore(cluster: Cluster) -> None:
    cluster.site["db3"].files[MARKER] = RestoreMarker("label").as_json()
    cluster["db3"].stop()
    assert cluster.site.run(mark_complete, on=hosts("db3")).changed == ()
