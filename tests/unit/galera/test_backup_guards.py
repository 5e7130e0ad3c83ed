"""`galera.backup` deletes only what has expired, and only after the new backup is complete."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import Secret, bind, hosts
from nornir_stack.tasks.galera.backup import backup, backup_before_change
from nornir_stack.tasks.galera.backups.backup_plan import choose_source
from nornir_stack.tasks.galera.backups.bucket import delete_copies, upload_backups
from nornir_stack.tasks.galera.backups.catalog import BackupStore
from nornir_stack.tasks.galera.backups.encryption import password_id, stream_key
from nornir_stack.tasks.galera.backups.locked_copies import format_notes, owner_ids
from nornir_stack.tasks.galera.backups.observe import has_site_backup
from nornir_stack.tasks.galera.backups.take_backup import install_tools, take_backup
from nornir_stack.tasks.galera.backups.verify_and_delete import delete_backups
from nornir_stack.tasks.galera.list_backups import list_backups
from nornir_stack.tasks.galera.settings import BACKUP_FOLDER
from tests.unit.fleets import fleet
from tests.unit.galera.backed_up_cluster import (
    BUCKET,
    DONOR,
    FAILURE,
    HOME,
    INCREMENT,
    NEW,
    OLDEST,
    PASSWORD,
    RECENT,
    Cluster,
    unit_arguments,
)
from tests.unit.galera.model_cluster import steps
from tests.unit.galera.shorthand import uuid
from tests.unit.galera.test_backup import NOW, TOLD, listing, seen
from tests.unit.scripted import Reply, lose_answer, reasons
from tests.unit.system.models import Apt

if TYPE_CHECKING:
    from nornir_stack.commands import Command
    from tests.unit.scripted import Answer, Script

ALL = [OLDEST.label, INCREMENT.label, RECENT.label]
STREAM_UNIT = "/etc/systemd/system/galera-binlogs.service"
RECEIVER_UNIT = "/etc/systemd/system/galera-binlogs-receiver.service"


@pytest.fixture
def cluster(scripted: Script) -> Cluster:
    return Cluster(scripted)


def test_the_backup_before_a_change_is_taken(cluster: Cluster) -> None:
    """It deletes no older backup."""
    cluster["db3"].add(OLDEST)
    assert cluster.site.run(backup_before_change()).exit_code == 0
    assert cluster.site.changes[-1] == f"db3: mark {NEW} as complete"


def test_the_program_that_encrypts_is_installed_first(scripted: Script) -> None:
    cluster = Cluster(scripted, backup_password=Secret(literal="long enough"))
    Apt(cluster.site["db3"])
    assert cluster.site.run(backup()).exit_code == 0
    changes = "\n".join(cluster.site.changes)
    assert changes.index("rclone") < changes.index("full backup")


def test_a_backup_is_complete_before_old_ones_are_deleted(cluster: Cluster) -> None:
    """An increment is deleted before its base. The member leaves flow control, and the cleanup of its unit reverts that."""
    cluster["db3"].add(OLDEST, INCREMENT, RECENT)
    assert cluster.site.run(backup(keep_full=2)).exit_code == 0
    assert cluster.site.changes[:6] == [
        f"db3: create {HOME}/.unfinished-{NEW}",
        "db3: mariadb-backup on db3: full backup",
        f"db3: mariadb-backup --prepare of {NEW}, and its checksums",
        f"db3: write {HOME}/.unfinished-{NEW}/manifest.json",
        f"db3: mark {NEW} as complete",
        f"db3: delete {INCREMENT.label}, {OLDEST.label}",
    ]
    (unit,) = cluster.site["db3"].commands("db3: full backup")
    assert unit_arguments(unit)[2:] == ("yes", "mbstream", "-x", "-C", f"{HOME}/.unfinished-{NEW}/data")
    assert "SET GLOBAL wsrep_desync = OFF" in unit.argv[8]


@pytest.mark.parametrize(
    ("rules", "kept"),
    [
        ({}, [*ALL, NEW]),
        ({"keep_full": 3}, [*ALL, NEW]),
        ({"keep_full": 2}, [RECENT.label, NEW]),
        ({"keep_full": 1}, [NEW]),
        ({"keep_days": 10}, [RECENT.label, NEW]),
        ({"keep_full": 1, "keep_days": 20}, [*ALL, NEW]),
        ({"keep_full": 1, "incremental": True}, [RECENT.label, NEW.replace("full", "incremental")]),
    ],
)
def test_only_expired_backups_are_deleted(cluster: Cluster, rules: dict[str, Any], kept: list[str]) -> None:
    """The base of a new increment stays, and so do other files and the backups of another cluster."""
    cluster["db3"].add(OLDEST, INCREMENT, RECENT)
    cluster.site["db3"].files |= {f"{HOME}/notes/a": "text", f"{BACKUP_FOLDER}/other/{OLDEST.label}/manifest.json": "{}"}
    assert cluster.site.run(backup(**rules)).exit_code == 0
    assert cluster["db3"].list_folder() == [*kept, "notes"]
    assert cluster["db3"].list_folder(f"{BACKUP_FOLDER}/other") == [OLDEST.label]


@pytest.mark.parametrize(
    ("schedule", "words", "kept"),
    [
        ({"backup_host": "store", "keep_backups": 2}, {}, [RECENT.label, NEW]),
        ({"keep_backups": 2}, {"storage_host": "store"}, [*ALL, NEW]),
        ({"backup_host": "store"}, {}, [*ALL, NEW]),
        ({"backup_host": "store", "keep_backups": 2}, {"keep_full": "0"}, [*ALL, NEW]),
        ({"backup_host": "store", "keep_backups": 2}, {"keep_full": "1"}, [NEW]),
        ({"backup_host": "store", "keep_backups": 3}, {"keep_days": 10}, [RECENT.label, NEW]),
        ({"backup_host": "db1", "keep_backups": 2}, {"storage_host": "store"}, [*ALL, NEW]),
        ({"backup_host": "store", "backup_folder": "/srv", "keep_backups": 2}, {"folder": BACKUP_FOLDER}, [*ALL, NEW]),
    ],
)
def test_a_typed_backup_follows_the_declared_retention(cluster, schedule, words, kept):
    """A typed rule replaces it. Nothing expires in another place, or if the inventory declares none."""
    cluster.site.nr.inventory.defaults.data["schedule"] = schedule
    cluster.store.add(OLDEST, INCREMENT, RECENT)
    assert cluster.site.run(backup(**words)).exit_code == 0
    assert cluster.store.list_folder() == kept


def test_each_host_deletes_its_own_expired_backups(cluster: Cluster) -> None:
    """The rules count the backups of all members together."""
    cluster["db1"].add(OLDEST)
    cluster["db2"].add(RECENT)
    assert cluster.site.run(backup(keep_full=2)).exit_code == 0
    assert [member.list_folder() for member in cluster.members.values()] == [[], [RECENT.label], [NEW]]


def test_a_backup_notes_its_successor(cluster: Cluster) -> None:
    """So a restore notices if the newest backup has disappeared."""
    cluster["db3"].add(replace(RECENT, origin=uuid("A")))
    assert cluster.site.run(backup()).exit_code == 0
    assert cluster["db3"].list_folder(f"{HOME}/{RECENT.label}") == [f"followed-by.{NEW}", "manifest.json"]


def test_a_backup_that_is_gone_is_not_deleted_again(cluster: Cluster) -> None:
    """The other backups stay."""
    cluster.store.add(RECENT)
    assert (
        cluster.site.run(bind(delete_backups, folder=BACKUP_FOLDER, labels=(OLDEST.label,)), on=hosts("store")).exit_code == 0
    )
    assert cluster.site.changes == []


def test_a_dry_run_deletes_nothing(cluster: Cluster) -> None:
    """The rules would delete all old backups."""
    cluster["db3"].add(OLDEST, INCREMENT, RECENT)
    assert OLDEST.label in " ".join(cluster.site.run(backup(keep_full=1), dry_run=True).changed)
    assert cluster["db3"].list_folder() == ALL
    assert cluster.site.changes == []


@pytest.mark.parametrize(
    ("host", "step"),
    [
        ("db3", "db3: full backup"),
        ("store", "check that the transfer is complete"),
        ("store", "--prepare of"),
        ("store", "read the position of"),
        ("store", f"encrypt {NEW}"),
        ("store", "as complete"),
    ],
)
def test_a_failed_backup_deletes_only_itself(scripted: Script, host: str, step: str) -> None:
    """No backup expires without a new one."""
    cluster = Cluster(scripted, backup_password=Secret(literal="long enough"))
    cluster.store.add(OLDEST, INCREMENT, RECENT)
    cluster.site[host].answer(step, FAILURE)
    assert FAILURE.err in reasons(cluster.site.run(backup(storage_host="store", keep_full=1)))
    assert cluster.site.changes[-1] == f"store: remove .unfinished-{NEW}"
    assert cluster.store.list_folder() == ALL


def test_the_rest_of_an_interrupted_run_is_removed(cluster: Cluster) -> None:
    """Complete backups and other hidden folders stay."""
    cluster["db3"].add(RECENT)
    cluster.site["db3"].folders |= {f"{HOME}/{name}" for name in (".unfinished-x", ".deleting-y", ".snapshots")}
    assert cluster.site.run(backup()).exit_code == 0
    assert cluster["db3"].list_folder() == [".snapshots", RECENT.label, NEW]


@pytest.mark.parametrize("fails", [False, True])
def test_the_member_must_be_synced_again(cluster: Cluster, *, fails: bool) -> None:
    """A member that stays desynced is reported, even after a failed backup. No old backup is deleted."""

    def stay_desynced(_: Command) -> Reply | str:
        cluster["db3"].state = DONOR
        return FAILURE if fails else ""

    cluster["db3"].add(OLDEST)
    cluster.site["db3"].answer("db3: full backup", stay_desynced)
    assert "not Synced" in reasons(cluster.site.run(backup(keep_full=1)))
    assert OLDEST.label in cluster["db3"].list_folder()


@pytest.mark.parametrize(
    ("text", "answer", "reason"),
    [
        ("read the age of the server", "backup mydumper", "another backup is running (mydumper)"),
        ("list the backups in /", "free 1 1\nnow 1", "are free, but a full backup of db3 needs"),
    ],
)
def test_refusals(cluster: Cluster, text: str, answer: str, reason: str) -> None:
    """A second backup would slow down the cluster, and a full disk would stop the member."""
    cluster.site["db3"].answer(text, answer)
    assert reason in cluster.site.refusal(backup(keep_full=1))


def test_a_relative_folder_is_refused(cluster: Cluster) -> None:
    """The scripts would delete in the working directory of the shell."""
    assert "'backups' is not an absolute path" in cluster.site.refusal(backup(folder="backups"))


def test_an_inventory_without_members(scripted: Script) -> None:
    """The reason is the inventory, so the error does not advise a recovery."""
    site = scripted(fleet({"db": [], "storage": ["store"]}))
    assert "no host with the role 'db'" in site.refusal(backup())


def test_the_cluster_is_checked_again_before_the_backup(cluster: Cluster) -> None:
    """Another backup starts after the preflight."""
    answers = iter([""])
    cluster.site["db1"].answer("read the age of the server", lambda _: next(answers, "backup mydumper"))
    assert "db1: another backup is running" in cluster.site.refusal(backup())


def test_a_member_that_restarted_is_not_backed_up(cluster: Cluster) -> None:
    """An SST may have replaced the data that an increment continues."""
    answers = iter(["boot:7"])
    cluster.site["db3"].answer("read the start time of the server", lambda _: next(answers, "boot:8"))
    assert "its server restarted since the preflight" in cluster.site.refusal(backup())


def test_a_member_that_became_a_donor_is_not_backed_up(cluster: Cluster) -> None:
    """The task reads the state itself."""
    plan = choose_source(seen())
    cluster["db3"].state = DONOR
    take = bind(take_backup, plan=plan, folder=BACKUP_FOLDER, server_start="boot:7", identity=None)
    assert "the member is not Synced" in cluster.site.refusal(take, on=hosts("db3"))


def test_a_storage_host_gets_the_backup_and_the_binary_logs(cluster: Cluster) -> None:
    """The old receiver stops before its folder is deleted. The stream of another member ends after the new one has caught up."""
    cluster.store.add(OLDEST)
    cluster.site["store"].files[RECEIVER_UNIT] = "old"
    cluster.site["db1"].files[STREAM_UNIT] = "old"
    cluster.site["db1"].answer("size of /", "data 1024\nlogin")  # without binary logs, it has no stream
    assert cluster.site.run(backup(storage_host="store", keep_full=1)).exit_code == 0
    assert [change for change in cluster.site.changes if " /" not in change] == [
        "store: listen on port 4569",
        "store: wait until port 4569 is open",
        "db3: mariadb-backup on db3: full backup",
        "store: check that the transfer is complete",
        f"store: mariadb-backup --prepare of {NEW}, and its checksums",
        f"store: mark {NEW} as complete",
        "store: systemctl stop galera-binlogs-receiver",
        f"store: delete {OLDEST.label}",
        "store: start galera-binlogs-receiver",
        "db3: start galera-binlogs",
        "db3: wait until the binary logs are in the store",
        "db2: start galera-binlogs",
        "db1: stop the stream of binary logs",
    ]
    assert "/galera-binlogs db2\n" in cluster.site["db2"].files["/usr/local/sbin/galera-binlogs"]
    assert cluster["db3"].list_folder() == []
    assert f"set -- {HOME}/{NEW}/stream " in cluster.site["store"].files["/usr/local/sbin/galera-binlogs-receiver"]
    (stop,) = cluster.site["db1"].commands("stop the stream")
    own_files = [f"{folder}/galera-binlogs" for folder in ("/usr/local/sbin", "/etc/nornir-stack", "/var/lib/nornir-stack")]
    assert stop.argv[4:] == ("galera-binlogs", STREAM_UNIT, *own_files)


@pytest.mark.parametrize(
    ("host", "text", "answer", "exit_code"),
    [
        ("db3", "wait until the binary logs are in the store", FAILURE, 1),
        ("store", "read the position of", TOLD.partition("mysql-bin.000012")[0], 0),
    ],
    ids=["the new stream fails", "no binary logs"],
)
def test_the_old_stream_stays_without_a_new_one(cluster: Cluster, host: str, text: str, answer: Answer, exit_code: int) -> None:
    """Otherwise no member would copy its binary logs."""
    cluster.site["db1"].files[STREAM_UNIT] = "old"
    cluster.site[host].answer(text, answer)
    assert cluster.site.run(backup(storage_host="store")).exit_code == exit_code
    assert cluster.site["db1"].commands("stop the stream") == []


def test_the_old_stream_never_has_the_new_key(cluster: Cluster) -> None:
    """It reads the key for each upload, so it would write its parts into the folder of the new backup."""
    cluster.site["db3"].files[STREAM_UNIT] = "old"
    assert cluster.site.run(backup(storage_host="store")).exit_code == 0
    changes = [change for change in cluster.site.changes if change.startswith("db3: ") and "galera-binlogs" in change]
    assert changes[0] == "db3: systemctl stop galera-binlogs"
    assert "/etc/nornir-stack/galera-binlogs" in changes[1]


@pytest.mark.parametrize("settings", [{}, {"backup_bucket": BUCKET}], ids=["storage host", "bucket"])
def test_no_host_keeps_the_password(scripted: Script, settings: dict[str, Any]) -> None:
    """The members get the key of the new stream instead."""
    cluster = Cluster(scripted, backup_password=PASSWORD, **settings)
    assert cluster.site.run(backup(storage_host="store")).exit_code == 0
    for name in (*cluster.members, "store"):
        assert not any(PASSWORD.reveal() in text for text in cluster.site[name].files.values())
    for name in cluster.members:
        assert (
            cluster.site[name].files["/etc/nornir-stack/galera-binlogs"].startswith(f"{stream_key(PASSWORD.reveal(), NEW)}\n\n")
        )


def test_the_receiver_of_another_cluster_is_not_replaced(cluster: Cluster) -> None:
    """A storage host has one receiver."""
    script = f"set -- {BACKUP_FOLDER}/other/{OLDEST.label}/stream 10.0.0.4:4570"
    cluster.site["store"].files["/usr/local/sbin/galera-binlogs-receiver"] = script
    assert cluster.site.run(backup(storage_host="store")).exit_code == 0
    assert cluster.site.changes[-1] == f"store: mark {NEW} as complete"
    assert '"is_streamed": false' in cluster.site["store"].files[f"{HOME}/{NEW}/manifest.json"]


def test_the_receiver_of_another_cluster_is_not_stopped(cluster: Cluster) -> None:
    """This run would not start it again, so the other cluster would lose its binary logs."""
    script = f"set -- {BACKUP_FOLDER}/other/{OLDEST.label}/stream 10.0.0.4:4570"
    cluster.site["store"].files |= {"/usr/local/sbin/galera-binlogs-receiver": script, RECEIVER_UNIT: "old"}
    cluster.store.add(OLDEST)
    assert cluster.site.run(backup(storage_host="store", keep_full=1)).exit_code == 0
    assert cluster.site.changes[-2:] == [f"store: mark {NEW} as complete", f"store: delete {OLDEST.label}"]


@pytest.fixture
def with_bucket(scripted: Script) -> Cluster:
    cluster = Cluster(scripted, backup_bucket=BUCKET, backup_password=PASSWORD)
    cluster.bucket |= {backup.label: backup for backup in (OLDEST, INCREMENT, RECENT)}
    return cluster


def test_only_expired_copies_are_deleted_in_the_bucket(with_bucket: Cluster) -> None:
    """The deletion is the last step."""
    assert with_bucket.site.run(backup(keep_full=2)).exit_code == 0
    assert list(with_bucket.bucket) == [RECENT.label, NEW]
    assert with_bucket.site.changes[-1] == f"db3: delete {INCREMENT.label}, {OLDEST.label} in the bucket"
    (delete,) = with_bucket.site["db3"].commands("rclone deletefile")
    assert delete.argv[7].startswith("backups/shop.")


EARLIER = "shop.0123456789ab"


def change_the_password(cluster: Cluster, owners: tuple[str, ...]) -> None:
    """Move the copies to the folder of an earlier password, with the notes of these owners."""
    notes = format_notes(BackupStore(tuple(cluster.bucket.values())), "", owners) if owners else ()
    lines = [f"file {EARLIER}/{label}/manifest.json.bin" for label in cluster.bucket]
    lines += [f"note {EARLIER}/{note}" for note in notes]
    for member in cluster.members:
        cluster.site[member].answer("list the backups in the bucket", f"{listing()}folder {EARLIER}/\nfolder shop.x/")
        cluster.site[member].answer("list the copies with other passwords", "\n".join(lines))


@pytest.mark.parametrize(
    ("owners", "rules", "deleted"),
    [
        (owner_ids(uuid("A"), ["10.0.0.1", "10.0.0.9"]), {"keep_full": 2}, (INCREMENT.label, OLDEST.label)),
        (owner_ids(uuid("A"), ["10.0.0.1"]), {"keep_days": 10}, (INCREMENT.label, OLDEST.label)),
        (owner_ids(uuid("A"), ["10.0.0.1"]), {"keep_full": 3}, ()),
        (owner_ids(uuid("A"), ["10.0.0.1"]), {}, ()),
        (owner_ids(uuid("A"), ["10.9.9.9"]), {"keep_full": 1}, ()),
        (owner_ids(uuid("B"), ["10.0.0.1"]), {"keep_full": 1}, ()),
        ((), {"keep_full": 1}, ()),
    ],
    ids=["count", "age", "kept", "no rule", "test system", "earlier cluster", "no note"],
)
def test_copies_with_an_earlier_password_expire(with_bucket, owners, rules, deleted):
    """But only those that a note proves to be of this cluster."""
    change_the_password(with_bucket, owners)
    assert with_bucket.site.run(backup(**rules)).exit_code == 0
    commands = with_bucket.site["db3"].commands("rclone deletefile")
    assert [command.argv[7:] for command in commands] == ([(f"backups/{EARLIER}", *deleted)] if deleted else [])
    (note,) = with_bucket.site["db3"].commands("note the copies")
    assert note.argv[9:] == (f"1 {NEW} - {NOW} {' '.join(owner_ids(uuid('A'), ['10.0.0.1', '10.0.0.2', '10.0.0.3']))}",)


def test_copies_with_an_earlier_password_are_listed(with_bucket):
    change_the_password(with_bucket, ("a1",))
    said = reasons(with_bucket.site.run(list_backups()))
    assert all(f"bucket {label}: in the folder {EARLIER}, not restorable" in said for label in ALL)


def test_copies_without_a_password_expire(with_bucket):
    def list_folder(command):
        return listing(OLDEST, RECENT) if command.argv[7] == "backups/shop" else f"{listing()}folder shop/"

    with_bucket.site["db3"].answer("list the backups in the bucket", list_folder)
    assert with_bucket.site.run(backup(keep_full=2)).exit_code == 0
    (delete,) = with_bucket.site["db3"].commands("rclone deletefile")
    assert delete.argv[7:] == ("backups/shop", OLDEST.label)


def test_hosts_delete_before_the_upload(with_bucket: Cluster) -> None:
    """A failed upload must not fill their disks."""
    with_bucket["db3"].add(OLDEST)
    assert steps(with_bucket.site.run(backup(keep_full=1))) == [
        "preflight",
        "compare",
        "tables",
        "take backup",
        "delete on db3",
        "copy to the bucket",
        "versions of the bucket",
        "safety of the bucket",
        "binary logs",
        "stream binary logs",
        "streams of other members",
        "delete in the bucket",
    ]


@pytest.mark.parametrize(("server", "requests"), [("AmazonS3", 1), ("SeaweedFS 30GB", 0)])
def test_the_bucket_gets_versions_if_rclone_can_use_them(with_bucket: Cluster, server: str, requests: int) -> None:
    with_bucket.site["db3"].answer("write a test object", f"HTTP/1.1 200 OK\nServer: {server}\n\n")
    with_bucket.site.run(backup())
    assert len(with_bucket.site["db3"].commands("switch on the versions")) == requests


def test_a_failed_upload_deletes_no_copy(with_bucket: Cluster) -> None:
    """The bucket would have no backup left."""
    with_bucket.site["db3"].answer("rclone copyto", FAILURE)
    assert FAILURE.err in reasons(with_bucket.site.run(backup(keep_full=1)))
    assert list(with_bucket.bucket) == ALL


def test_a_copy_in_the_bucket_is_not_overwritten(with_bucket: Cluster) -> None:
    """No command is sent if the bucket has all copies."""
    assert with_bucket.site.run(bind(upload_backups, folder=BACKUP_FOLDER, labels=ALL), on=hosts("store")).exit_code == 0
    assert with_bucket.site.changes == []


def test_no_deletion_without_a_declared_bucket(cluster: Cluster) -> None:
    """The task names the missing setting."""
    delete = bind(delete_copies, labels=ALL)
    assert "galera.backup_bucket is not declared" in cluster.site.refusal(delete, on=hosts("store"))


def test_a_password_of_several_lines_is_refused(scripted: Script) -> None:
    """The scripts would encrypt with its first line only."""
    cluster = Cluster(scripted, backup_password=Secret(literal="first line\nsecond line"))
    assert "has several lines" in cluster.site.refusal(backup())


def test_the_tools_start_no_server_on_a_storage_host(cluster: Cluster) -> None:
    """Their packages can depend on a database server."""
    apt = Apt(cluster.site["store"])
    assert cluster.site.run(install_tools, on=hosts("store")).ok
    assert "mariadb-backup" in apt.not_started


@pytest.mark.parametrize(("roles", "expected"), [("db", False), ("db cloud", False), ("db cloud ceph", True)])
def test_a_cloud_with_ceph_has_its_own_advice_on_backups(roles: str, *, expected: bool) -> None:
    assert has_site_backup(fleet({name: [f"{name}1"] for name in roles.split()}).inventory) == expected


def test_a_backup_goes_to_the_place_of_the_schedule(cluster: Cluster) -> None:
    cluster.site.nr.inventory.defaults.data["schedule"] = {"backup_host": "store"}
    assert cluster.site.run(backup()).exit_code == 0
    assert f"store: mark {NEW} as complete" in cluster.site.changes


def test_a_silent_storage_host_is_named(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    assert lose_answer(monkeypatch, "binary logs", "store") in reasons(cluster.site.run(backup(storage_host="store")))


@pytest.mark.parametrize("storage_host", ["", "store"])
def test_nothing_reaches_the_bucket_without_a_password(scripted: Script, storage_host: str) -> None:
    """The local backup goes on. A stream that an earlier release started to the bucket ends, or goes to the storage host."""
    cluster = Cluster(scripted, backup_bucket=BUCKET)
    cluster.bucket[OLDEST.label] = OLDEST
    cluster.site["db3"].files[STREAM_UNIT] = "old"
    report = cluster.site.run(backup(storage_host=storage_host, keep_full=1))
    assert (report.exit_code, "Declare galera.backup_password" in reasons(report)) == (1, True)
    assert f"{storage_host or 'db3'}: mark {NEW} as complete" in cluster.site.changes
    assert list(cluster.bucket) == [OLDEST.label]
    assert bool(cluster.site["db3"].commands("stop the stream")) == (not storage_host)
    assert "s3.example.org" not in cluster.site["db3"].files.get("/usr/local/sbin/galera-binlogs", "")


UNIT = "Id=mariadb.service\nLoadState=loaded\nActiveState={}\nSubState=dead\nUnitFileState={}\n"
UPGRADES_THE_SERVER = "simulation\nInst mariadb-server [1:10.11] (1:11.8 Debian)\n"


@pytest.mark.parametrize("states", [("active", "disabled"), ("inactive", "enabled")])
def test_a_server_that_the_storage_host_uses_is_not_upgraded(scripted, states):
    cluster = Cluster(scripted)
    store = cluster.site["store"]
    store.answer("read the state of mariadb.service", UNIT.format(*states))
    store.answer("simulate apt-get install", UPGRADES_THE_SERVER)
    report = cluster.site.run(bind(install_tools, release="12.3"), on=hosts("store"))
    assert "the version of mariadb-server would change" in reasons(report)


@pytest.mark.parametrize(("versions", "problem"), [(["10.11.19", "11.8.3"], ""), (["10.11.19"] * 2, "cannot verify a backup")])
def test_the_storage_host_follows_an_upgrade(scripted: Script, versions: list[str], problem: str) -> None:
    """It gets the repository of the members, and the newer tool."""
    source = {"uri": "https://example.org/11.8", "suite": "bookworm", "key": "/etc/apt/keyrings/db.asc"}
    cluster = Cluster(scripted, release={"version": "11.8", "repository": source})
    store = cluster.site["store"]
    store.files[source["key"]] = "key"
    store.answer("let apt check")
    store.answer("read the state of mariadb.service", UNIT.format("inactive", "disabled"))
    store.answer("simulate apt-get install", UPGRADES_THE_SERVER)
    store.answer("read the release of mariadb-backup", lambda _: versions.pop(0))
    report = cluster.site.run(bind(install_tools, release="11.8"), on=hosts("store"))
    assert (report.ok, problem in reasons(report)) == (not problem, True)
    assert "store: install mariadb-backup, without starting services" in cluster.site.changes
    assert source["uri"] in store.files["/etc/apt/sources.list.d/nornir-stack-mariadb.sources"]


def test_a_doubtful_password_is_refused_unless_a_backup_has_it(scripted, monkeypatch):
    monkeypatch.setenv("WORD", "long enough ")
    cluster = Cluster(scripted, backup_password=Secret("env:WORD"))
    Apt(cluster.site["db3"])
    assert "a space at one end" in cluster.site.refusal(backup())
    cluster["db3"].add(replace(OLDEST, password_id=password_id("long enough ")))
    assert cluster.site.run(backup()).exit_code == 0
