"""What a restore may replace, where it continues, and how far binary logs reach."""

from __future__ import annotations

import subprocess
from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from nornir_stack.errors import ConnectReason, RefusedError, UsageError
from nornir_stack.reports.survey import Survey
from nornir_stack.tasks.galera.backups.backup_plan import BackupInputs
from nornir_stack.tasks.galera.backups.catalog import Backup, BackupStore
from nornir_stack.tasks.galera.backups.choose_backup import Recovery
from nornir_stack.tasks.galera.backups.fetch import SEND_FILES, fetch_stages
from nornir_stack.tasks.galera.backups.find_binlogs import NO_END, LiveLog, LiveLogs, next_binlog
from nornir_stack.tasks.galera.backups.point_in_time import Target, future_problems, parse_target, parse_time
from nornir_stack.tasks.galera.backups.private_restore import choose_private_restore
from nornir_stack.tasks.galera.backups.replace_data import running_problems
from nornir_stack.tasks.galera.backups.restore_markers import RestoreMarker, parse_marker
from nornir_stack.tasks.galera.backups.restore_plan import (
    RestoreInputs,
    RestoreRequest,
    decide_restore,
    least_space,
    require_space,
)
from nornir_stack.tasks.galera.planning.recovery import plan_recovery
from nornir_stack.tasks.galera.restore_database import find_complete_copy, restore_database
from nornir_stack.tasks.galera.restore_drill import RestoredTables, count_tables, record_warnings, table_problems
from nornir_stack.tasks.galera.steps.read_restart_facts import MemberMaintenance, RollingTarget
from nornir_stack.text import format_utc
from tests.unit.fleets import fleet
from tests.unit.galera.shorthand import cluster, uuid
from tests.unit.galera.test_backup import DAY, FULL, MIB, NOW, ONE, WELL, shelf

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

EMPTY = dict.fromkeys(WELL, "empty")
DOWN = dict.fromkeys(WELL, "down A 9")
KEPT = {"store": shelf(FULL, ONE)}
LATER = NOW + 3600
LATEST = Target(is_latest=True)


def seen(
    rows: Mapping[str, str] = WELL,
    *,
    kept: Mapping[str, object] = KEPT,
    free: int = 1000 * MIB,
    logs: Mapping[str, tuple[str, ...]] | None = None,
    **marks: RestoreInputs,
) -> Survey[RestoreInputs]:
    """Return members from their lines. `marks` has by host what an earlier run left there."""
    members = cluster(rows)
    found: dict[str, RestoreInputs] = {}
    for name, member in members.items():
        known = replace(member, free_bytes=free)
        sight = BackupInputs(RollingTarget(MemberMaintenance(known)), kept.get(name), data_bytes=MIB, server_start="b:1")  # type: ignore[arg-type]
        present = tuple(LiveLog(log, NOW - 100) for log in (logs or {}).get(name, ()))
        live = LiveLogs(present, end=NO_END if member.in_service else 0)
        found[name] = replace(marks.get(name, RestoreInputs()), inputs=sight, cluster="t", members=tuple(rows), binlogs=live)
    others = {name: one for name, one in kept.items() if name not in rows}
    found |= {name: RestoreInputs(BackupInputs(store=one), members=tuple(rows)) for name, one in others.items()}  # type: ignore[arg-type]
    return Survey(found, members.missing, (*rows, *(name for name in kept if name not in rows)))


def transfers_of(where: Survey[RestoreInputs], wish: RestoreRequest) -> list[str]:
    plan = decide_restore(where, wish)
    return [stage.name for stage in fetch_stages(plan.recovery, plan.member, folder="/b")]


@pytest.mark.parametrize(
    ("full", "later", "sources"),
    [("", "old", [FULL]), ("new", "old", [FULL]), ("new", "new", [FULL, ONE]), ("", "new", [FULL, ONE]), ("old", "new", [])],
)
def test_a_restore_needs_the_password(full: str, later: str, sources: list[Backup]) -> None:
    """The declared password, `new`, must open the backup. The binary logs of a later backup with another password are left out."""
    kept = shelf(replace(FULL, password_id=full), replace(ONE, password_id=later, logs=("mysql-bin.000014",)))
    found = seen(EMPTY, kept={"store": kept})
    survey = Survey({host: replace(one, inputs=replace(one.inputs, password_id="new")) for host, one in found.items()})
    wish = RestoreRequest(backup=FULL.label, until=LATEST)
    if not sources:
        with pytest.raises(RefusedError, match=f"{FULL.label} is encrypted. Set galera.backup_password"):
            decide_restore(survey, wish)
        return
    assert decide_restore(survey, wish).recovery.sources[0].labels == {one.label for one in sources}
    assert ("decrypt backup" in transfers_of(survey, wish)) == ("new" in {full, later})


def test_a_missing_key_is_not_a_lost_member() -> None:
    """The mistake is on this machine, so the refusal does not advise `lost=`."""
    survey = seen(EMPTY)
    answers = {host: one for host, one in survey.items() if host != "db2"}
    survey = replace(survey, answers=answers, missing={"db2": "no key"}, connect_reasons={"db2": ConnectReason.NO_KEY})
    with pytest.raises(RefusedError, match=r"No answer from db2: no key\.$"):
        decide_restore(survey, RestoreRequest(backup=ONE.label))


def test_to_empty_members() -> None:
    """Empty members need no confirmation and no backup. One member gets the restored data, and the others join."""
    found = decide_restore(seen(EMPTY), RestoreRequest(backup=ONE.label))
    assert (found.member, found.recovery.place, found.backup_first, found.phase) == ("db3", "store", False, "")
    assert [one.label for one in found.recovery.backups] == [FULL.label, ONE.label]


@pytest.mark.parametrize("rows", [WELL, DOWN, {**EMPTY, "db2": "down A 9"}, {**EMPTY, "db1": "unsafe databases=app"}])
def test_replacing_a_cluster_needs_its_name(rows: dict[str, str]) -> None:
    """A restore over existing data needs the name of the cluster."""
    for wish in (
        RestoreRequest(backup=FULL.label, backup_first=False),
        RestoreRequest(backup=FULL.label, replace_cluster="u", backup_first=False),
    ):
        with pytest.raises(RefusedError, match=r"To do this, add replace_cluster=t"):
            decide_restore(seen(rows), wish)
    assert (
        decide_restore(seen(rows), RestoreRequest(backup=FULL.label, replace_cluster="t", backup_first=False)).member == "db3"
    )


def test_a_backup_is_taken_first() -> None:
    """A running cluster is backed up first. A stopped cluster needs backup_first=no."""
    assert decide_restore(seen(), RestoreRequest(backup=FULL.label, replace_cluster="t")).backup_first
    assert not decide_restore(seen(), RestoreRequest(backup=FULL.label, replace_cluster="t", backup_first=False)).backup_first
    with pytest.raises(RefusedError, match="use backup_first=no"):
        decide_restore(seen(DOWN), RestoreRequest(backup=FULL.label, replace_cluster="t"))


@pytest.mark.parametrize(
    ("rows", "keepers"),
    [
        (WELL, ()),
        (DOWN, ()),
        ({**WELL, "db3": "down A 5"}, ("db2",)),
        ({"db1": "down A 12", "db2": "down A 11", "db3": "down A 9"}, ("db1",)),
        ({"db1": "down B 3", "db2": "down A 8", "db3": "down A 9"}, ("db1",)),
    ],
)
def test_the_latest_old_data_is_kept(rows: dict[str, str], keepers: tuple[str, ...]) -> None:
    """The member that gets the backup may have fallen behind. An SST would erase the only copy of the later commits."""
    plan = decide_restore(seen(rows), RestoreRequest(backup=FULL.label, replace_cluster="t", backup_first=False))
    assert (plan.member, plan.keepers) == ("db3", keepers)


def test_a_silent_member_may_still_run() -> None:
    members = cluster({**DOWN, "db3": "gone"})
    assert running_problems(members) == ["No answer from db3: unreachable"]
    assert running_problems(members, lost=["db3"]) == []


def test_a_private_restore() -> None:
    """A member without writes restores the newest backup, or a named one. An unfinished galera.restore keeps its data."""
    plan = choose_private_restore(seen(), "", Target())
    assert (plan.label, plan.recovery.place, plan.member, len(plan.recovery.backups)) == (ONE.label, "store", "db3", 2)
    assert choose_private_restore(seen(kept={"db2": shelf(FULL)}), FULL.label, Target()).member == "db2"
    begun = RestoreInputs(staged=RestoreMarker(FULL.label))
    for where, label, said in (
        (seen(), "x", "There is no backup x"),
        (seen(DOWN), "", "No member is Synced"),
        (seen(free=MIB), "", "are free next to the data"),
        (seen(db3=begun), "", "unfinished galera.restore"),
    ):
        with pytest.raises(RefusedError, match=said):
            choose_private_restore(where, label, Target())


def test_comparison_with_the_record() -> None:
    """Each table needs the recorded rows and checksum. Later tables are not in the record."""
    tables = "`shop`.`orders`\t1200\nshop.orders\t77\n`shop`.`log`\t3\n"
    record = f"Binlog_snapshot_file\tbin.000002\nBinlog_snapshot_position\t9\n{tables}"
    assert table_problems(record, tables) == []
    assert count_tables("x", tables) == RestoredTables("x", tables=2, rows=1203, checksums=1)
    assert table_problems(record, "`shop`.`orders`\t1199\nshop.orders\t78\n") == [
        "shop.orders has 1199 instead of 1200 rows.",
        "shop.orders has another checksum.",
        "shop.log has no instead of 3 rows.",
    ]


def test_a_backup_without_a_record() -> None:
    """The test of a restore warns if it compares no table, unless the cluster has no binary logs."""
    (warning,) = record_warnings(Survey({"db3": True}), backup=FULL)
    assert warning.startswith(f"{FULL.label} has no record of its tables")
    assert record_warnings(Survey({"db3": False}), backup=FULL) == []
    assert record_warnings(Survey({"db3": True}), backup=replace(FULL, logs=())) == []


def test_a_new_database_for_old_tables() -> None:
    """A second run changes nothing. Another database of this name is an error, and so are names that need quotes."""

    def check(comment: str | None, label: str = "", until: str = "") -> str:
        return find_complete_copy(
            Survey({"db1": None, "db2": comment}), target="r", source="shop", label=label, until=parse_target(until)
        )

    assert check(None) == check("unfinished restore") == ""
    complete = f"shop from {FULL.label}"
    assert check(complete) == check(complete, FULL.label) == complete
    assert check(f"{complete} until 12", until="12")
    for other, label in (
        ("", ""),
        (f"{complete} until 12", ""),
        (f"shop.orders from {FULL.label}", ""),
        (f"shop from {FULL.label}", ONE.label),
    ):
        with pytest.raises(RefusedError, match="exists already"):
            check(other, label)
    with pytest.raises(UsageError, match="not a plain name"):
        restore_database(database="shop", target="a'b").run(fleet({"db": ["db1"]}), dry_run=True)


@pytest.mark.parametrize(
    ("can_punch_holes", "password_id", "needed"), [(True, "", 110), (False, "", 187), (True, "id", 154)], ids=str
)
def test_a_restore_needs_room_for_one_copy(can_punch_holes: bool, password_id: str, needed: int) -> None:
    """The archive is freed while it is unpacked. An encrypted one first exists twice."""
    backup = replace(FULL, size=70 * MIB, packed_size=70 * MIB, unpacked_size=100 * MIB, password_id=password_id)
    member = RestoreInputs(can_punch_holes=can_punch_holes)
    require_space(seen(free=(needed + 1) * MIB, db1=member), "db1", Recovery((backup,), "store", Target()))
    with pytest.raises(RefusedError, match=f"needs {needed} MiB"):
        require_space(seen(free=(needed - 1) * MIB, db1=member), "db1", Recovery((backup,), "store", Target()))


def test_the_fullest_member_limits_a_copy() -> None:
    """A copy into the cluster goes to all members. One of them also has the restored backup next to its data."""
    found = seen(free=100 * MIB)
    assert least_space(found, "db2", Recovery((FULL,), "store", Target())) == ("db2", 78 * MIB)
    assert least_space(found, "db2", Recovery((), "store", Target())) == ("db1", 100 * MIB)


def test_a_copy_from_the_bucket() -> None:
    """A restore uses the copy in the bucket if no host has the backup. The error says why a bucket cannot be read."""
    kept = {"db1": replace(shelf(), bucket=shelf(FULL, ONE)), "db2": shelf()}
    steps = transfers_of(seen(EMPTY, kept=kept), RestoreRequest(backup=ONE.label))
    assert "copy backup" in steps
    assert "receive backup" not in steps
    assert decide_restore(seen(EMPTY, kept=kept), RestoreRequest(backup=ONE.label)).recovery.place == "bucket"
    both = seen(EMPTY, kept={**kept, "db3": shelf(FULL, ONE)})
    assert decide_restore(both, RestoreRequest(backup=ONE.label)).recovery.place == "db3"
    closed = BackupStore(unreadable=("rclone is not installed on db1",))
    with pytest.raises(RefusedError, match=r"^rclone is not installed on db1"):
        decide_restore(seen(EMPTY, kept={"db1": replace(shelf(), bucket=closed)}), RestoreRequest(backup=FULL.label))


@pytest.mark.parametrize(
    ("rows", "wish", "said"),
    [
        ({**WELL, "db1": "gone"}, RestoreRequest(backup=FULL.label, replace_cluster="t"), "No answer from db1"),
        (WELL, RestoreRequest(backup=FULL.label, replace_cluster="t", lost=("db1",)), "db1 is running, but lost= excludes it"),
        ({**WELL, "db1": "joining A 9"}, RestoreRequest(backup=FULL.label, replace_cluster="t"), "Wait"),
        (
            {**WELL, "db1": "silent A"},
            RestoreRequest(backup=FULL.label, replace_cluster="t"),
            "db1 is running, but could not be asked",
        ),
        ({**WELL, "db1": "down A 9 unmounted"}, RestoreRequest(backup=FULL.label, replace_cluster="t"), "not mounted"),
        (EMPTY, RestoreRequest(), "Set backup=LABEL"),
        (EMPTY, RestoreRequest(backup="x"), f"There is no backup x. Backups on store: {FULL.label}"),
        (EMPTY, RestoreRequest(until=Target(time=NOW - 1)), "There is no backup before"),
        (EMPTY, RestoreRequest(backup=FULL.label, member="db9"), "'db9' is not a member that answers"),
        (dict.fromkeys(WELL, "gone"), RestoreRequest(backup=FULL.label, lost=tuple(WELL)), "No member answers"),
    ],
)
def test_refusals(rows: dict[str, str], wish: RestoreRequest, said: str) -> None:
    """Each reason to refuse has its own message."""
    with pytest.raises(RefusedError, match=said):
        decide_restore(seen(rows), wish)


def test_missing_requirements() -> None:
    """A missing base, a full disk, or a mount point as data directory stops the restore."""
    with pytest.raises(RefusedError, match="is not restorable"):
        decide_restore(seen(EMPTY, kept={"store": shelf(ONE)}), RestoreRequest(backup=ONE.label))
    with pytest.raises(RefusedError, match=r"db3: only 10 MiB are free next to the data, but .* needs 22 MiB"):
        decide_restore(seen(EMPTY, free=10 * MIB), RestoreRequest(backup=FULL.label))
    mounted = RestoreInputs(is_mount_point=True)
    assert decide_restore(seen(EMPTY, db3=mounted), RestoreRequest(backup=FULL.label)).member == "db1"
    with pytest.raises(RefusedError, match="cannot keep its old data"):
        decide_restore(seen(EMPTY, db3=mounted), RestoreRequest(backup=FULL.label, member="db3"))


def test_files_outside_of_the_data_directory() -> None:
    """The server would start with the restored tables and its old system tablespace.

    Source: https://github.com/signal18/replication-manager/issues/1303
    """
    with pytest.raises(RefusedError, match=r"db3: .* also uses innodb_data_home_dir=/srv/sys"):
        decide_restore(seen(dict.fromkeys(WELL, "empty innodb_home=/srv/sys")), RestoreRequest(backup=FULL.label))


def test_which_member_is_restored() -> None:
    """The named member gets the backup.

    Without a name it is the member that stores the backup, then its source, then the first member.
    """
    local = {"db2": shelf(FULL)}
    assert decide_restore(seen(EMPTY, kept=local), RestoreRequest(backup=FULL.label)).member == "db2"
    assert "copy backup" in transfers_of(seen(EMPTY, kept=local), RestoreRequest(backup=FULL.label))
    assert decide_restore(seen(EMPTY), RestoreRequest(backup=FULL.label, member="db1")).member == "db1"
    rows = {**EMPTY, "db3": "gone"}
    assert decide_restore(seen(rows), RestoreRequest(backup=FULL.label, lost=("db3",))).member == "db1"


MARK = RestoreMarker(FULL.label, "", (uuid("A"),), "/d.before", "")
OVER = RestoreRequest(backup=FULL.label, replace_cluster="t")


def test_an_interrupted_run_continues() -> None:
    """A new run continues after the last completed step. A completed restore is not repeated."""
    staged = seen(DOWN, db1=RestoreInputs(staged=MARK))
    found = decide_restore(staged, OVER)
    assert (found.phase, found.member, found.backup_first) == ("staged", "db1", False)
    placed = seen({**DOWN, "db1": "unsafe restoring databases=app"}, db1=RestoreInputs(placed=MARK))
    assert decide_restore(placed, OVER).phase == "placed"
    begun = seen({**DOWN, "db1": "synced B 3 restoring lists=db1"}, db1=RestoreInputs(placed=MARK))
    assert decide_restore(begun, OVER).phase == "placed"
    done = seen(dict.fromkeys(WELL, "synced B 5"), db1=RestoreInputs(placed=replace(MARK, uuid=uuid("B"), seqno=5)))
    assert decide_restore(done, RestoreRequest(backup=FULL.label)).phase == "done"


def test_restored_data_that_an_sst_has_replaced() -> None:
    """The operator has returned to the old data. They have a new UUID too, so the marker outside of them proves nothing."""
    returned = seen(dict.fromkeys(WELL, "synced B 3"), db1=RestoreInputs(placed=MARK))
    assert decide_restore(returned, OVER).phase == ""


def test_no_recovery_during_an_unfinished_restore() -> None:
    members = cluster({"db1": "down A 9", "db2": "unsafe restoring databases=app"})
    assert "db2 has the data of an unfinished restore" in str(plan_recovery(members))
    assert "unfinished" not in str(plan_recovery(members, keep="db1"))
    assert "unfinished" not in str(plan_recovery(cluster({"db1": "down B 9", "db2": "down B 9 restoring"})))


def test_a_time_in_the_future() -> None:
    assert "Add the offset to a local time" in future_problems(Target(time=NOW + 3600), now=NOW)[0]
    assert future_problems(Target(time=NOW + 30), now=NOW) == future_problems(LATEST, now=NOW) == []


def test_the_same_restore_after_more_writes() -> None:
    """A migration has failed for the second time. The restore needs its confirmation again, and then really runs."""
    written = seen(dict.fromkeys(WELL, "synced B 6"), db1=RestoreInputs(placed=replace(MARK, uuid=uuid("B"), seqno=5)))
    with pytest.raises(RefusedError, match="add replace_cluster=t"):
        decide_restore(written, RestoreRequest(backup=FULL.label))
    plan = decide_restore(written, OVER)
    assert (plan.phase, plan.backup_first) == ("", True)


def test_a_continued_run_needs_no_binary_logs() -> None:
    """The earlier run already replayed the binary logs, and moved the old data with the originals."""
    until = NOW + 60
    mark = replace(MARK, until=format_utc(until))
    for scene in (RestoreInputs(staged=mark), RestoreInputs(placed=mark)):
        found = decide_restore(
            seen({**DOWN, "db3": "unsafe restoring databases=app"}, db3=scene),
            RestoreRequest(until=Target(time=until), backup=FULL.label, replace_cluster="t"),
        )
        assert found.phase
        assert found.recovery.sources == ()


def test_markers_of_another_restore() -> None:
    """The marker of another restore is ignored, and the run starts from the beginning."""
    for scene in (
        RestoreInputs(staged=replace(MARK, backup="x")),
        RestoreInputs(placed=replace(MARK, until="2026-11-24 18:00:00", uuid=uuid("A"))),
        RestoreInputs(placed=replace(MARK, uuid=uuid("B"))),
        RestoreInputs(placed=MARK),
    ):
        found = decide_restore(seen(db1=scene), OVER)
        assert (found.phase, found.backup_first) == ("", True)


def test_markers() -> None:
    """A marker is read as it was written. One that cannot be read does not count as none."""
    assert (parse_marker(MARK.as_json(), "m"), parse_marker(None, "m")) == (MARK, None)
    for text in ("", "{}", "[1]", MARK.as_json().replace("old_data", "other")):
        with pytest.raises(RefusedError, match="m is damaged"):
            parse_marker(text, "m")
    with pytest.raises(RefusedError, match="m: the marker of a restore has format 3"):
        parse_marker(MARK.as_json().replace('"format": 2', '"format": 3'), "m")


@pytest.mark.parametrize(
    ("rows", "last_log", "phase"),
    [
        (DOWN, "mysql-bin.000014", "staged"),
        (DOWN, "mysql-bin.000015", ""),
        ({**DOWN, "db1": "synced A 9 lists=db1"}, "mysql-bin.000014", ""),
    ],
)
def test_prepared_data_is_latest_only_while_no_member_has_run(rows: dict[str, str], last_log: str, phase: str) -> None:
    staged = RestoreInputs(staged=replace(MARK, until="latest", log_ends=("db3 mysql-bin.000014 0",)))
    request = RestoreRequest(until=LATEST, replace_cluster="t", backup_first=False)
    assert decide_restore(seen(rows, logs={"db3": (last_log,)}, db3=staged), request).phase == phase


# points in time


LIVE = {"db3": ("mysql-bin.000013", "mysql-bin.000014")}


def test_the_newest_backup_before_a_point_in_time() -> None:
    """A backup that ended after this time does not count.

    The member's own binary logs continue the backup, if the cluster UUID is the same.
    """
    kept = {"store": shelf(FULL, replace(ONE, finished=LATER))}
    found = decide_restore(seen(kept=kept, logs=LIVE), RestoreRequest(until=Target(time=NOW + 60), replace_cluster="t"))
    assert (found.backup.label, found.recovery.sources[1].live) == (FULL.label, "mysql-bin.000013")
    steps = transfers_of(
        seen(kept=kept, logs=LIVE),
        RestoreRequest(until=Target(time=NOW + 60), replace_cluster="t", member="db1", storage_host="store"),
    )
    assert "send logs of db3" in steps
    assert "copy logs of db3" in transfers_of(
        seen(kept=kept, logs=LIVE), RestoreRequest(until=Target(time=NOW + 60), replace_cluster="t", storage_host="store")
    )


@pytest.mark.parametrize(
    ("rows", "kept", "said"),
    [
        (EMPTY, KEPT, "reach at most"),
        (dict.fromkeys(WELL, "synced B 9"), KEPT, "reach at most"),
        (WELL, {"store": shelf(replace(FULL, binlog=""))}, "has no binary logs"),
    ],
)
def test_a_point_in_time_that_logs_do_not_reach(rows: dict[str, str], kept: Mapping[str, object], said: str) -> None:
    """The error shows that the member or the backup has no binary logs, or that the cluster UUID differs."""
    with pytest.raises(RefusedError, match=said):
        decide_restore(
            seen(rows, kept=kept, logs=LIVE),
            RestoreRequest(until=Target(time=NOW + DAY), replace_cluster="t", backup_first=False),
        )


def test_times() -> None:
    """Times are UTC unless an offset is given. Other text is refused."""
    assert (
        parse_time("1970-01-01 01:00:00")
        == parse_time("1970-01-01 02:00:00+01:00")
        == parse_time("1970-01-01T01:00:00Z")
        == 3600
    )
    assert format_utc(parse_time("2026-11-24 18:00:00")) == "2026-11-24 18:00:00"
    with pytest.raises(UsageError, match="is not a time"):
        parse_time("yesterday")
    assert next_binlog("mysql-bin.000013") == "mysql-bin.000014"
    for text in ("", "latest", "0", f"{uuid('A')}:12", "2026-11-24 18:00:00"):
        assert str(parse_target(text)) == text


@pytest.mark.parametrize(("flush", "given"), [("true", 2), ("false", 3)])
def test_the_current_binary_log_is_not_sent(flush: str, given: int, tmp_path: Path) -> None:
    """After a flush the server writes to the last log, and tar cannot read a changing file.

    If the server is down, all logs are sent.
    """
    logs = [f"db1-bin.00000{number}" for number in (1, 2, 3, 4)]
    for name in logs:
        (tmp_path / name).write_text(name)
    (tmp_path / "db1-bin.index").write_text("".join(f"./{name}\n" for name in logs))
    (tmp_path / "run").mkdir()
    (tmp_path / "mariadb").symlink_to(f"/bin/{flush}")
    words = [
        "sh",
        "-c",
        SEND_FILES,
        "sh",
        str(tmp_path / "run"),
        str(tmp_path),
        str(tmp_path / "db1-bin.index"),
        logs[1],
        "tar",
        "-t",
    ]
    done = subprocess.run(words, env={"PATH": f"{tmp_path}:/usr/bin:/bin"}, capture_output=True, text=True, check=True)
    assert done.stdout.split() == logs[1 : 1 + given]
