"""Backups: their source, disk space, retention and manifests."""

from __future__ import annotations

import json
import re
from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from nornir_stack.chains.chain import Chain
from nornir_stack.errors import RefusedError, UsageError
from nornir_stack.execution.chain_parts import Stage
from nornir_stack.reports.survey import Survey
from nornir_stack.tasks.galera.backup import (
    backup,
    backup_chain,
    bucket_after,
    describe_aftercare,
    plan_aftercare,
    plan_backup_before_change,
)
from nornir_stack.tasks.galera.backups import take_backup as backup_take
from nornir_stack.tasks.galera.backups.backup_plan import (
    BackupInputs,
    BackupPlan,
    backup_blockers,
    choose_source,
    expired_backups,
    rolling_targets,
)
from nornir_stack.tasks.galera.backups.bucket import copies_folder
from nornir_stack.tasks.galera.backups.catalog import (
    Backup,
    BackupStore,
    add_bucket,
    newest_backup,
    parse_manifest,
    parse_store,
    restore_chain,
)
from nornir_stack.tasks.galera.backups.observe import parse_sizes
from nornir_stack.tasks.galera.backups.stream_marks import Stream
from nornir_stack.tasks.galera.backups.verify_and_delete import build_manifest
from nornir_stack.tasks.galera.list_backups import age_problems, describe_backups, place_problems
from nornir_stack.tasks.galera.member.vendors import PRODUCTS
from nornir_stack.tasks.galera.settings import BACKUP_FOLDER
from nornir_stack.tasks.galera.steps.read_restart_facts import MemberMaintenance, RollingTarget
from nornir_stack.tasks.loadbalancer.backend_states import BackendState, HaproxyState
from nornir_stack.tasks.storage.backups.between_hosts import COMMON_NAME, new_tls_identity, socat_receive, socat_send
from nornir_stack.tasks.storage.backups.expiry import parse_age
from tests.unit.fleets import fleet
from tests.unit.galera.shorthand import cluster, uuid

if TYPE_CHECKING:
    from collections.abc import Mapping

WELL = {"db1": "synced A 9", "db2": "synced A 9", "db3": "synced A 9"}
MIB = 1 << 20
DAY = 86400
NOW = 1795000000
FULL = Backup(
    label="20261101T000000Z-full",
    cluster="t",
    kind="full",
    base="",
    member="db3",
    server="10.11.19-MariaDB",
    uuid=uuid("A"),
    seqno=9,
    gtid="0-1-18",
    binlog="mysql-bin.000013",
    offset=385,
    from_lsn=0,
    to_lsn=100,
    server_start="boot:7",
    started=NOW - 60,
    finished=NOW,
    size=20 * MIB,
    logs=("mysql-bin.000012", "mysql-bin.000013"),
    checksum="c0ffee",
)


def increment(label: str, base: str, **more: object) -> Backup:
    return replace(FULL, label=label, kind="incremental", base=base, from_lsn=100, to_lsn=200, **more)  # type: ignore[arg-type]


ONE = increment("20261102T000000Z-incremental", FULL.label)
TWO = increment("20261103T000000Z-incremental", ONE.label)


def listing(*backups: Backup) -> str:
    """Return what the scripts print for a store with these backups."""
    return f"now {NOW}\n" + "".join(f"manifest {one.label} {json.dumps(json.loads(one.as_json()))}\n" for one in backups)


def shelf(*backups: Backup, free: int = 1000 * MIB, now: int = NOW) -> BackupStore:
    return BackupStore(backups, free_bytes=free, now=now)


def seen(
    rows: Mapping[str, str] = WELL,
    *,
    writer: str = "",
    shelves: Mapping[str, BackupStore] | None = None,
    backups: Mapping[str, tuple[str, ...]] | None = None,
    **more: BackupInputs,
) -> Survey[BackupInputs]:
    """Return members with 100 MiB of data and binary logs. By default, each member has an empty backup store."""
    members = cluster(rows)
    kept = dict.fromkeys(members.hosts, shelf()) if shelves is None else shelves
    sights = {
        name: replace(
            more.get(
                name,
                BackupInputs(
                    data_bytes=100 * MIB, server_start="boot:7", binlogs=(("mysql-bin.000013", MIB), ("mysql-bin.000014", MIB))
                ),
            ),
            target=RollingTarget(MemberMaintenance(member, backups=(backups or {}).get(name, ()))),
            store=kept.get(name),
        )
        for name, member in members.items()
    }
    sights |= {name: BackupInputs(store=one) for name, one in kept.items() if name not in rows}
    if writer:
        order = [writer, *(name for name in rows if name != writer)]
        servers = tuple(BackendState("w", name, "", "UP", "ready", 1, place > 0, "", 0, 0) for place, name in enumerate(order))
        sights["lb1"] = BackupInputs(RollingTarget(haproxy=HaproxyState(running=True, backends=servers, declared=())))
    return Survey(sights, members.missing, (*rows, *(name for name in sights if name not in rows)))


def test_the_writer_is_the_last_choice() -> None:
    """The source is the last declared member without writes. It is the writer only if no other member is Synced."""
    assert choose_source(seen()).member == "db3"
    assert choose_source(seen(writer="db3")).member == "db2"
    alone = choose_source(seen({"db1": "down A 8", "db2": "down A 8", "db3": "synced A 9 lists=db3"}, writer="db3"))
    assert (alone.member, alone.desync) == ("db3", False)
    assert "takes the writes" in " ".join(alone.reasons)
    assert choose_source(seen()).desync


def test_a_member_that_will_be_removed_is_the_last_choice() -> None:
    """A member that will be removed is the source or the storage only if no other member can be."""
    assert choose_source(seen(), avoid=["db3"]).member == "db2"
    assert choose_source(seen({"db1": "synced A 9"}), avoid=["db1"]).member == "db1"
    assert choose_source(seen(writer="db1"), avoid=["db2", "db3"]).member == "db1"
    first = plan_backup_before_change(seen(), folder=BACKUP_FOLDER, storage_host="", avoid=["db3"])
    assert first.reasons == ("Full backup from db2 to db2.",)
    with pytest.raises(RefusedError, match=r"No backup is possible: no member is Synced.*use backup_first=no"):
        plan_backup_before_change(seen({"db1": "down A 9"}), folder=BACKUP_FOLDER, storage_host="")


def test_the_error_names_the_way_without_a_backup(monkeypatch: pytest.MonkeyPatch) -> None:
    """If the backup tool cannot be installed before a change, the error names backup_first=no."""

    def newer(*_: object) -> None:
        raise RefusedError("db2: to install mariadb-backup would also bring another version of mariadb-server: first that")

    monkeypatch.setattr(backup_take, "install_without_server_upgrade", newer)
    monkeypatch.setattr(backup_take, "get_member_settings", lambda _: (None, PRODUCTS["mariadb", "debian"]))
    first = plan_backup_before_change(seen(), folder=BACKUP_FOLDER, storage_host="", avoid=["db3"])
    alone = backup_chain(seen(), choose_source(seen()), folder=BACKUP_FOLDER)
    said = []
    for chain in (first, alone):
        stage = next(part for part in chain.parts if isinstance(part, Stage) and part.name == "install tools")
        report = Chain("one", replace(stage, before=None)).run(fleet({"db": ["db1", "db2", "db3"]}), dry_run=True)
        said += [host.error for one in report.stages for host in one.hosts if host.error]
    assert [text.partition(": first that")[2] for text in said] == [
        ". To continue without a backup, use backup_first=no. Then you cannot undo a failure.",
        "",
    ]


@pytest.mark.parametrize(
    ("rows", "said"),
    [
        ({**WELL, "db1": "joining A 9"}, "Wait until"),
        ({**WELL, "db1": "receiving A 9"}, "Wait until"),
        ({**WELL, "db1": "donor A 9"}, "db1 is a donor"),
        (dict.fromkeys(WELL, "outside A 9"), "no member is Synced"),
        (dict.fromkeys(WELL, "down A 9"), "no member is Synced"),
        (dict.fromkeys(WELL, "gone"), "no member is Synced"),
        ({"db1": "synced A 9 lists=db1", "db2": "synced B 9 lists=db2", "db3": "synced B 9 lists=db2,db3"}, "Split brain"),
    ],
)
def test_refuses_without_a_stable_cluster(rows: dict[str, str], said: str) -> None:
    """No backup starts during a state transfer, without a Synced member, or in a split brain."""
    with pytest.raises(RefusedError, match=said):
        choose_source(seen(rows))


def test_refuses_while_another_backup_runs() -> None:
    """A running backup on any member, also of another tool, prevents the next one.

    The check directly before the backup repeats this.
    """
    busy = seen(backups={"db1": ("mydumper",)})
    with pytest.raises(RefusedError, match=r"db1: another backup is running \(mydumper\)"):
        choose_source(busy)
    assert backup_blockers(rolling_targets(busy), "db3")
    assert backup_blockers(rolling_targets(seen()), "db3") == []
    assert backup_blockers(rolling_targets(seen({**WELL, "db3": "outside A 9"})), "db3") == ["db3 is not Synced."]


def test_a_degraded_cluster_is_backed_up() -> None:
    """A backup also runs while a member is down."""
    rows = {"db1": "synced A 9 lists=db1,db2", "db2": "synced A 9 lists=db1,db2", "db3": "down A 8"}
    assert choose_source(seen(rows)).member == "db2"


def test_root_has_to_log_in_by_the_socket() -> None:
    """Commands have no passwords, so the source must let root log in by the socket."""
    locked = BackupInputs(data_bytes=MIB, root_can_log_in=False)
    assert choose_source(seen(db3=locked)).member == "db2"
    with pytest.raises(RefusedError, match="root cannot log in by the socket on db1, db2 and db3"):
        choose_source(seen(db1=locked, db2=locked, db3=locked))


def test_disk_space() -> None:
    """The copy and its binary logs must fit. An increment also needs space for a copy of its base. The error has the figures."""
    with pytest.raises(RefusedError, match=r"store: only 50 MiB are free, but a full backup of db3 needs up to 166.1 MiB"):
        choose_source(seen(shelves={"store": shelf(free=50 * MIB)}), storage_host="store")
    assert choose_source(seen(shelves={"store": shelf(free=167 * MIB)}), storage_host="store").storage_host == "store"
    with pytest.raises(RefusedError, match="an increment with a copy of its base"):
        choose_source(seen(shelves={"store": shelf(FULL, free=200 * MIB)}), storage_host="store", incremental=True)
    with pytest.raises(RefusedError, match="No answer from the storage host store"):
        choose_source(Survey(seen(shelves={}), {"store": "unreachable"}), storage_host="store")


def test_an_increment_continues_the_last_backup() -> None:
    """An increment needs a backup of the same member, from the same run of its server.

    An SST can replace the data only at a start.
    """
    kept = {"store": shelf(FULL, ONE)}
    choice = choose_source(seen(shelves=kept), storage_host="store", incremental=True)
    assert choice.base == ONE
    assert choice.first_binlog == "mysql-bin.000013"
    assert choice.label.endswith("-incremental")
    elsewhere = seen(shelves={"db1": shelf(replace(FULL, member="db1")), "db2": shelf(), "db3": shelf()})
    assert choose_source(elsewhere, incremental=True).member == "db1", "a member's own increments stay with their base"


@pytest.mark.parametrize(
    ("kept", "why"),
    [
        (shelf(), "there is no earlier backup"),
        (shelf(replace(FULL, server_start="boot:6")), "db3 restarted after"),
        (shelf(replace(FULL, member="db1")), "not available now"),
        (shelf(TWO), "there is no earlier backup"),
        (shelf(replace(FULL, password_id="old")), "galera.backup_password changed after"),
    ],
)
def test_a_full_backup_if_no_increment_is_possible(kept: BackupStore, why: str) -> None:
    """The plan has the reason why an increment is not possible."""
    choice = choose_source(seen(shelves={"store": kept}, writer="db1"), storage_host="store", incremental=True)
    assert choice.base is None
    assert why in " ".join(choice.reasons)


def rows_of(*backups: Backup, now: int = NOW) -> Survey[BackupStore]:
    return Survey({"store": shelf(*backups, now=now)})


SECOND = replace(FULL, label="20261110T000000Z-full", finished=NOW + 9 * DAY)
THIRD = replace(FULL, label="20261120T000000Z-full", finished=NOW + 19 * DAY)


def gone(found: list[tuple[str, Backup]]) -> list[str]:
    return [one.label for _, one in found]


def test_retention() -> None:
    """Backups expire by number, by age, or by both.

    Increments are deleted together with their base, and before it. Without a rule no backup expires.
    """
    all_ = rows_of(FULL, ONE, TWO, SECOND, THIRD, now=THIRD.finished)
    assert expired_backups(all_) == []
    assert gone(expired_backups(all_, keep_full=2)) == [TWO.label, ONE.label, FULL.label]
    assert gone(expired_backups(all_, keep_full=1)) == [SECOND.label, TWO.label, ONE.label, FULL.label]
    assert gone(expired_backups(all_, keep_days=15)) == [TWO.label, ONE.label, FULL.label]
    assert gone(expired_backups(all_, keep_full=1, keep_days=15)) == [TWO.label, ONE.label, FULL.label]
    young = replace(TWO, finished=THIRD.finished - DAY)
    assert expired_backups(rows_of(FULL, ONE, young, THIRD, now=THIRD.finished), keep_days=15) == []


def test_retention_keeps_the_last_backup() -> None:
    """The last full backup stays at any age. The base of the newest increment stays, even if there is a newer full backup."""
    assert expired_backups(rows_of(FULL, now=NOW + 1000 * DAY), keep_full=1, keep_days=1) == []
    late = increment("20261121T000000Z-incremental", FULL.label)
    assert expired_backups(rows_of(FULL, SECOND, late), keep_full=1) == []


def test_negative_limits_are_refused() -> None:
    """A negative number of backups or days is an error."""
    for words in ({"keep_full": -1}, {"keep_days": -1}):
        with pytest.raises(UsageError):
            backup(**words)  # type: ignore[arg-type]


def test_increments_without_their_base_expire() -> None:
    """An increment without its base cannot be restored."""
    assert gone(expired_backups(rows_of(FULL, TWO), keep_full=3)) == [TWO.label]


def aftercare_of(survey: Survey[BackupInputs], *, storage_host: str = "store", incremental: bool = False) -> list[str]:
    """Return the sentences about what follows a backup with keep_full=1."""
    plan = choose_source(survey, storage_host=storage_host, incremental=incremental)
    return describe_aftercare(plan, plan_aftercare(survey, plan, folder="/b", keep_full=1, keep_days=0))


def test_the_plan_names_expired_backups() -> None:
    """The plan counts the new backup, which is the newest. A new increment keeps its base."""
    kept = seen(shelves={"store": shelf(FULL, now=NOW + DAY)})
    assert f"Afterwards {FULL.label} on store is deleted." in aftercare_of(kept)
    assert "deleted" not in " ".join(aftercare_of(kept, incremental=True))


def test_a_backup_on_its_member_needs_no_receiver() -> None:
    """If there is no other member, the plan says that the backup does not leave this one."""
    local = backup_chain(seen(), choose_source(seen()), folder="/b")
    assert "receive" not in [part.name for part in local.parts]
    assert "The backup stays on db1, the member" in " ".join(aftercare_of(seen({"db1": "synced A 9"}), storage_host=""))


def test_manifest_round_trip() -> None:
    """A manifest is read as it was written. One that cannot be read is named, and its increments do not expire."""
    old = {key: value for key, value in json.loads(FULL.as_json()).items() if key not in {"events", "manifest_checksum"}}
    assert parse_manifest(json.dumps({**old, "format": 2}), FULL.label) == FULL, "a backup of release 0.1.0"
    with pytest.raises(ValueError, match="is damaged"):
        parse_manifest(json.dumps({**old, "format": 1}), FULL.label)
    found = parse_store(f"free 10 4096\n{listing(FULL)}unfinished .unfinished-x\n")
    assert found == BackupStore((FULL,), (".unfinished-x",), free_bytes=40960, now=NOW)
    changed = parse_store(listing(FULL, ONE, SECOND).replace('"seqno": 9', '"seqno": 8', 1))
    assert changed.damaged == {FULL.label: f"{FULL.label}/manifest.json is damaged"}
    assert expired_backups(Survey({"store": changed}), keep_full=1) == []


def test_copies_in_the_bucket() -> None:
    """A backup is copied with the backups that it continues, if they are missing. Old copies expire by the same rules."""
    kept = shelf(SECOND, now=NOW + 10 * DAY)
    kept = replace(kept, backups=(replace(SECOND, password_id="id"),))
    survey = seen(shelves={"store": replace(kept, bucket=BackupStore((FULL, ONE)))})
    survey = Survey({host: replace(inputs, password_id="id") for host, inputs in survey.items()})
    assert f"Afterwards {FULL.label} on bucket is deleted." in aftercare_of(survey, incremental=True)
    plan = choose_source(survey, storage_host="store", incremental=True)
    assert plan_aftercare(survey, plan, folder="/b", keep_full=1, keep_days=0).uploads == (SECOND.label, plan.label)
    after = bucket_after(replace(kept, bucket=BackupStore((FULL,))), (SECOND, ONE))
    assert after is not None
    assert [one.label for one in after.backups] == [FULL.label, ONE.label, SECOND.label]


def test_bucket_listing() -> None:
    """An upload without a manifest is not a backup. The bucket is one more place, even if some hosts have no rclone."""
    found = parse_store(listing(ONE, FULL) + f"bare {TWO.label}", is_bucket=True)
    assert found == BackupStore((FULL, ONE), now=NOW)
    without = replace(shelf(), bucket=BackupStore(unreadable=("no rclone",)))
    places = add_bucket(Survey({"db1": without, "db2": replace(shelf(), bucket=found)}))
    assert newest_backup(places) == ("bucket", ONE)
    assert add_bucket(rows_of(FULL)).hosts == ("store",)


def test_each_password_has_its_own_folder() -> None:
    """After a change of the password, new copies do not mix with those that only the old one opens. The old one finds them again."""
    places = [copies_folder("/shop", "backups", password) for password in ("", "old", "new", "old")]
    assert places[0] == "/shop"
    assert places[1] == places[3]
    assert len(set(places)) == 3
    assert all(re.fullmatch(r"/shop\.[0-9a-f]{12}", place) for place in places[1:])


def test_a_backup_on_its_own_member() -> None:
    """galera.status warns if the newest backup is on the member that it protects. A newer one may have left any member."""
    older, newer = (
        replace(shelf(), streams=(Stream(label, time=NOW),)) for label in ("19990101T000000Z-full", "29990101T000000Z-full")
    )
    for local in ({"db3": shelf(FULL)}, {"db3": shelf(FULL), "db2": older}):
        assert "only on db3" in place_problems(Survey(local))[0]
    for fine in ({"db2": shelf(FULL)}, {"db3": shelf()}, {"db3": shelf(FULL), "db2": newer}):
        assert place_problems(Survey(fine)) == []


def test_restore_chains() -> None:
    """A chain has a backup and all backups that it needs. There is no chain if one of them is missing, or if they form a loop."""
    assert restore_chain(TWO, (FULL, ONE, TWO)) == (FULL, ONE, TWO)
    assert restore_chain(TWO, (FULL, TWO)) is None
    assert restore_chain(ONE, (replace(ONE, base=ONE.label),)) is None


def test_backup_age() -> None:
    """The newest restorable backup counts, on any host. Without a restorable backup there is a problem."""
    assert newest_backup(rows_of(FULL, TWO)) == ("store", FULL)
    assert age_problems(rows_of(FULL, now=NOW + 3600), 7200) == []
    assert "3 h 00 min old. The limit is 2 h 00 min" in age_problems(rows_of(FULL, now=NOW + 3 * 3600), 7200)[0]
    assert age_problems(rows_of(TWO), 7200) == ["There is no restorable backup."]
    said = " ".join(describe_backups(Survey({"db1": shelf(FULL, TWO)}, {"db2": "unreachable"})))
    assert "verified" in said
    assert "not restorable" in said
    assert (parse_age("26h"), parse_age("90m"), parse_age("2d")) == (93600, 5400, 172800)
    for wrong in ("26", "h", "", "1y"):
        with pytest.raises(UsageError):
            parse_age(wrong)


TOLD = f"""== checkpoints
backup_type = incremental
from_lsn = 100
to_lsn = 200
last_lsn = 210

== galera_info
{uuid("A")}:24 0
== binlog_info
mysql-bin.000013\t385\t0-1-18

== info
server_version = 10.11.19-MariaDB-log
== here
c0ffee  -
20480
81920
10240
{NOW}
mysql-bin.000012
mysql-bin.000013
"""


def test_manifest_from_the_files_of_the_tool() -> None:
    """Position, LSNs and binary logs come from the files of mariadb-backup. A backup without a Galera position is an error."""
    choice = BackupPlan("db3", "store", FULL, ONE.label, NOW - 60, desync=True, first_binlog="", needed_bytes=1, reasons=())
    made = build_manifest(TOLD, choice, cluster="t", server_start="boot:7")
    assert made == replace(
        ONE, seqno=24, unpacked_size=80 * MIB, packed_size=10 * MIB, server="10.11.19-MariaDB-log", events=()
    )
    without = TOLD.replace("== binlog_info\nmysql-bin.000013\t385\t0-1-18\n", "")
    assert build_manifest(without, choice, cluster="t", server_start="").binlog == ""
    with pytest.raises(ValueError, match="no Galera position"):
        build_manifest(TOLD.replace("galera_info", "other"), choice, cluster="t", server_start="")


@pytest.mark.parametrize(("sizes", "first"), [((0, 9, 9, 9), "mysql-bin.000013"), ((0, 0, 0, 9), ""), ((9, 9, 0, 9), "")])
def test_binary_logs_that_were_deleted_by_hand(sizes: tuple[int, ...], first: str) -> None:
    """The server still lists them, with the size 0. The next backup does not try to copy them.

    Source: https://github.com/frappe/press/pull/5181
    """
    before = seen(shelves={"db1": shelf(), "db2": shelf(), "db3": shelf(ONE)})
    logs = tuple((f"mysql-bin.{number:06}", size) for number, size in enumerate(sizes, 12))
    after = replace(before, answers={**before, "db3": replace(before["db3"], binlogs=logs)})
    assert choose_source(after).first_binlog == first


def test_sizes() -> None:
    """The probe prints the size of the data, whether root can log in, and the binary logs."""
    assert parse_sizes("data 100\nlogin\nlog 385 mysql-bin.000001\n") == (102400, True, (("mysql-bin.000001", 385),))
    assert parse_sizes("data 0\n") == (0, False, ())


def test_a_transfer_trusts_only_its_own_certificate() -> None:
    """Both ends present and require the certificate of this transfer. The private key is redacted. TLS is always on."""
    line = new_tls_identity()
    assert "PRIVATE KEY" in line.reveal()
    assert "PRIVATE" not in str(line)
    assert new_tls_identity() != line
    for words in (
        socat_send("10.0.0.1", "/run/l.pem"),
        socat_receive("10.0.0.1", "/run/l.pem"),
        socat_send("fd00::1", "/run/l.pem"),
    ):
        text = " ".join(words)
        assert "verify=1" in text
        assert "cafile=/run/l.pem" in text
        assert "OPENSSL" in text
    assert "OPENSSL:[fd00::1]:" in " ".join(socat_send("fd00::1", "/l"))
    assert COMMON_NAME in " ".join(socat_send("10.0.0.1", "/l"))
