"""`site.backup` and the chains that read its store. The proof `cloud-restore` runs them with restic and Ceph."""

from __future__ import annotations

import json
import os
import re
import subprocess
from dataclasses import replace
from functools import partial
from importlib import import_module
from threading import Lock
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest

import nornir_stack
from nornir_stack import Chain, Node, Secret, Stage, Survey, UsageError, chain, hosts
from nornir_stack.secret import reveal
from nornir_stack.tasks import site
from nornir_stack.tasks.galera.comparison.compare import Comparison, Difference
from nornir_stack.tasks.galera.list_backups import local_backups
from nornir_stack.tasks.keys.master_secret import RECORD, next_secret
from nornir_stack.tasks.openstack.backups.backup_blockers import silent_host_warnings
from nornir_stack.tasks.openstack.backups.resources import compute_ids
from nornir_stack.tasks.site.backup import silent_host_blockers
from nornir_stack.tasks.site.backups.catalog import parse_manifest
from nornir_stack.tasks.site.backups.files import WORK
from nornir_stack.tasks.site.backups.space import _READ_SPACE
from nornir_stack.tasks.site.backups.store import SSH_CONFIG, get_store
from nornir_stack.tasks.site.backups.store_access import renew_store_access, with_login
from nornir_stack.tasks.site.list_backups import FAILED_CHECK
from nornir_stack.tasks.storage.backups.last_backup import LAST_BACKUP
from nornir_stack.tasks.storage.backups.versions import _SURVIVOR
from tests import ROOT
from tests.unit.maintenance.models import note_task, stand_in
from tests.unit.openstack.test_deploy import Rings
from tests.unit.scripted import Reply, reasons
from tests.unit.site.scripted_site import (
    LIST_BACKUPS,
    NEW,
    OLD,
    PARTS,
    READ_HOST,
    UNREADABLE,
    SavedCloud,
    complete,
    sealed,
    snapshots,
)
from tests.unit.site.three_machines import open_cloud

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_stack import Command
    from tests.unit.scripted import Script

    NewCloud = Callable[..., SavedCloud]

STORE = "host1:/var/backups/cloud/shop"
BUCKET = {
    "url": "https://s3.example.org",
    "name": "backups",
    "access_key": "key",
    "secret_key": Secret(literal="of the bucket"),
}


@pytest.fixture
def new_cloud(scripted: Script, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> NewCloud:
    """Return a function that creates a running cloud. Each command that saves a part adds it to the store."""
    module = import_module("nornir_stack.tasks.galera.backups.in_cloud_backup")
    plan = SimpleNamespace(member="control1", label=f"{NEW.label}-full", origin=NEW.origin)
    members = {"control1": SimpleNamespace(position=SimpleNamespace(uuid=NEW.timeline))}
    galera = Chain("take backup", Stage("back up", [note_task("mariadb-backup")], hosts("control1")))
    replaced = {"read_backup_hosts": None, "rolling_targets": None, "choose_source": plan, "member_survey": members}
    for name, value in {**replaced, "backup_chain": galera, "compare": Comparison()}.items():
        monkeypatch.setattr(module, name, partial(lambda value, *_, **__: value, value))

    def create(**settings: Any) -> SavedCloud:
        cloud = SavedCloud(scripted, monkeypatch, tmp_path, **settings)
        store_lock = Lock()  # the hosts save at the same time

        def save(command: Command) -> None:
            (tags,) = [word for word in command.argv if word.startswith("label=")]
            with store_lock:
                cloud.stored = [*(cloud.stored or ()), *snapshots(NEW, tags.rpartition("part=")[2])]

        for name in cloud.site.nr.inventory.hosts:
            cloud.site[name].answer("restic backup", save)
            cloud.site[name].answer(READ_HOST, "deployed yes\n")
        return cloud

    return create


def saved_manifest(cloud: SavedCloud, manager: str = "host1") -> Any:
    (command,) = cloud.site[manager].commands("save the manifest")
    return parse_manifest(command.argv[-1])


@pytest.mark.parametrize(("others", "exit_code"), [((), 1), (("control3",), 3)])
def test_members_that_differ_are_named(new_cloud: NewCloud, monkeypatch, others, exit_code) -> None:
    """The backup is stored in any case. It fails unless its member agrees with the majority."""
    comparison = Comparison([Difference("nova.instances", ("rows",), (("control1", *others), ("control2",)))])
    monkeypatch.setattr(
        import_module("nornir_stack.tasks.galera.backups.in_cloud_backup"), "compare", lambda *_, **__: comparison
    )
    cloud = new_cloud(host="vault")
    assert cloud.site.run(site.backup()).exit_code == exit_code
    assert saved_manifest(cloud)


def test_the_manifest_comes_last_and_names_all_parts(new_cloud: NewCloud) -> None:
    """The snapshots follow the databases directly."""
    cloud = new_cloud(host="vault")
    cloud.site["host1"].answer(READ_HOST, "deployed yes\ncompute c1\n")
    cloud.site["control1"].answer(READ_HOST, "deployed yes\nmount /\nmount /srv/node/d1\nmount /srv/nodes\n")
    report = cloud.site.run(site.backup())
    assert (report.exit_code, report.answer.partition(":/")[0]) == (0, "The cloud is saved in vault")
    steps = [change.partition(": ")[2] for change in cloud.changes("mariadb", "snapshot", "the databases", "manifest", "locks")]
    assert steps == [
        "remove old locks of the store",
        "mariadb-backup",
        "take a snapshot of each disk",
        "save the databases",
        "save the manifest",
    ]
    manifest = saved_manifest(cloud)
    assert sorted(manifest.parts) == sorted(PARTS)
    assert (manifest.compute_ids, manifest.instances) == ({"host1": "c1"}, {"s1": "host1"})
    assert manifest.mounts == {"host1": [], "control1": ["/srv/node/d1"]}
    assert cloud.changes("seal", "check") == ["host1: seal the backup", "host1: check the files of the store"]
    assert cloud.site["host1"].files[LAST_BACKUP] == f"format 1\nelsewhere vault:/var/backups/cloud/shop\n{NEW.label}\n"


def test_a_dry_run_changes_nothing(new_cloud: NewCloud) -> None:
    cloud = new_cloud()
    assert cloud.site.run(site.backup(), dry_run=True).exit_code == 3
    assert cloud.site.changes == []


def test_a_failed_part_leaves_no_backup_and_no_snapshot(new_cloud: NewCloud) -> None:
    cloud = new_cloud()
    machine = cloud.site["host1"]

    def fail(_: Command) -> Reply:
        machine.answer("find the snapshots of a backup", "vms/s1_disk@nornir-stack-backup\n")
        return Reply(exit_code=1, err="no space left on device")

    machine.answer("save the volume data", fail)
    cloud.site["control1"].folders.add(WORK)
    assert cloud.site.run(site.backup()).exit_code == 1
    assert cloud.changes("manifest", "remove vms") == ["host1: remove vms/s1_disk@nornir-stack-backup"]
    assert len(cloud.changes("clean up the local copies")) == 2  # those of a killed run, and its own
    assert LAST_BACKUP not in cloud.site["control1"].files


def test_a_backup_that_reaches_the_reserve_says_so(new_cloud: NewCloud) -> None:
    cloud = new_cloud()
    machine = cloud.site["host1"]

    def fail(_: Command) -> Reply:
        machine.answer("measure the space of the store", f"{2080 << 20} {2 << 30}\n")
        return Reply(exit_code=1, err="unexpected HTTP response (500)")

    machine.answer("save the volume data", fail)
    assert "has stopped taking data, because 2G must stay free" in reasons(cloud.site.run(site.backup()))


def test_parts_that_did_not_arrive_get_no_manifest(new_cloud: NewCloud) -> None:
    cloud = new_cloud()
    for name in ("host1", "control1"):
        cloud.site[name].answer("restic backup")
    assert "have disappeared from the store" in reasons(cloud.site.run(site.backup()))


@pytest.mark.parametrize(
    ("host", "reading"), [("host1", "list the disks"), ("control1", LIST_BACKUPS), ("control1", READ_HOST)]
)
def test_a_failed_read_ends_the_backup(new_cloud: NewCloud, host: str, reading: str) -> None:
    cloud = new_cloud()
    cloud.site[host].answer(reading, Reply(exit_code=1, err="timed out"))
    assert "timed out" in reasons(cloud.site.run(site.backup()))
    assert cloud.changes("save ") == []
    assert bool(cloud.site.changes) == (reading != READ_HOST)


@pytest.mark.parametrize("limit", ["host1", "control1"])
def test_a_part_of_the_cloud_is_no_backup(new_cloud: NewCloud, limit: str) -> None:
    assert "do not use --limit" in new_cloud().site.refusal(site.backup(), limit=limit)


def test_a_disk_that_the_cloud_does_not_know_is_named(new_cloud: NewCloud) -> None:
    cloud = new_cloud(host="vault")
    cloud.disks += ["vms/younger_disk", "images/unfinished"]
    cloud.contents = replace(cloud.contents, uploads=("images/unfinished",))
    report = cloud.site.run(site.backup())
    assert (report.exit_code, "`rbd remove vms/younger_disk`" in report.to_json()) == (3, True)
    assert "rbd remove images/unfinished" not in report.to_json()


def test_what_users_delete_meanwhile_frees_its_space(new_cloud: NewCloud) -> None:
    """Ceph removes the disk of a deleted instance together with our clone. No other disk goes."""
    cloud = new_cloud()
    machine = cloud.site["host1"]
    machine.answer("take a snapshot of each disk", lambda _: cloud.disks.append("vms/nornir-stack-backup-s1_disk"))
    machine.answer("find them in the trash", "volumes 1f volume-v0\n")
    cloud.site.run(site.backup())
    assert set(cloud.changes("remove v", "finish the deletion")) == {
        "host1: remove vms/nornir-stack-backup-s1_disk",
        "host1: remove volumes/volume-v0@nornir-stack-backup",
        "host1: finish the deletion of volumes/volume-v0",
    }


def test_an_instance_is_saved_from_its_clone(new_cloud: NewCloud) -> None:
    """Its own disk has no snapshot meanwhile, so a rebuild can replace that disk."""
    cloud = new_cloud()
    cloud.site.run(site.backup())
    saved = [command.argv[-3] for command in cloud.site["host1"].commands("rbd export")]
    assert saved == [
        "images/i1",
        "volumes/volume-v1",
        "vms/nornir-stack-backup-s1_disk",
        "vms/nornir-stack-backup-s1_disk.config",
    ]


@pytest.mark.parametrize(
    ("is_saved", "gibibytes", "fits"), [(False, 7, False), (False, 8, True), (True, 2, True), (True, 1, False)]
)
def test_a_backup_does_not_fill_its_disk(new_cloud: NewCloud, is_saved: bool, gibibytes: int, fits: bool) -> None:
    """The volume and its snapshot have 6 GiB."""
    cloud = new_cloud()
    cloud.stored = cloud.stored if is_saved else []
    cloud.site["host1"].answer("measure the space of the store", f"{gibibytes << 30} {2 << 30}\n")
    report = cloud.site.run(site.backup())
    assert ("2G must stay free" not in reasons(report), bool(cloud.changes("take a snapshot"))) == (fits, fits)


def test_percona_is_refused(new_cloud: NewCloud) -> None:
    cloud = new_cloud()
    cloud.site.nr.inventory.defaults.data["galera"] |= {"product": "percona", "sst_method": "xtrabackup-v2"}
    assert "xtrabackup" in cloud.site.refusal(site.backup())


def test_the_second_run_only_saves(new_cloud: NewCloud) -> None:
    """The hosts have their access to the store by then."""
    cloud = new_cloud(host="vault")
    cloud.site["vault"].folders.add("/var/backups/cloud/shop")
    cloud.site.run(site.backup())
    assert "User cloud-backup" in cloud.site["control1"].files[SSH_CONFIG]
    cloud.site.changes.clear()
    cloud.site.run(site.backup())
    assert cloud.changes("/cloud-backup", "/backup/", "useradd", "chown") == []


def test_the_storage_host_deletes_before_the_backup(new_cloud: NewCloud) -> None:
    """So a full store can recover. If that fails, the backup is still taken."""
    cloud = new_cloud(host="vault")
    failed = replace(OLD, label="20261030T013000Z")
    cloud.stored = [*sealed(OLD, cloud.seal_key), *snapshots(failed, "databases"), {"id": "of-the-operator"}]
    cloud.site["vault"].answer("--prune", Reply(exit_code=1, err="repository contains errors"))
    report = cloud.site.run(site.backup())
    assert cloud.changes("expired", "the manifest") == ["vault: delete expired backups", "host1: save the manifest"]
    (delete,) = cloud.site["vault"].commands("--prune")
    assert delete.argv[-2:] == ("/var/backups/cloud/shop", f"{failed.label}/databases")
    assert (report.exit_code, "Expired backups stay" in report.to_json()) == (3, True)


@pytest.mark.parametrize(("mebibytes", "is_deleted"), [(2080, True), (9000, False)])
def test_a_full_store_gives_up_what_failed_runs_have_left(new_cloud: NewCloud, mebibytes: int, is_deleted: bool) -> None:
    """Otherwise no smaller backup would ever fit. The remains of a backup that was complete stay, and so do those of another cloud."""
    cloud = new_cloud(host="vault")
    failed, damaged, foreign, old = (replace(OLD, label=f"2026110{day}T013000Z") for day in range(3, 7))
    of_old_release = snapshots(old, "databases")
    of_old_release[0]["tags"] = [tag for tag in of_old_release[0]["tags"] if not tag.startswith("format=")]
    cloud.stored = [
        *sealed(OLD, cloud.seal_key),
        *snapshots(failed, "databases"),
        *snapshots(damaged, "databases", "seal"),
        *snapshots(replace(foreign, origin="other"), "databases"),
        *of_old_release,
    ]
    cloud.site["vault"].answer("measure the space of the store", f"{mebibytes << 20} {2 << 30}\n")
    cloud.site.run(site.backup())
    deleted = [command.argv[-2:] for command in cloud.site["vault"].commands("--prune")]
    assert deleted == ([("/var/backups/cloud/shop", f"{failed.label}/databases")] if is_deleted else [])


def test_the_space_of_a_closed_folder_is_measured(tmp_path: Path) -> None:
    """A network share may let only the user of the store enter its folder. Root without its capabilities is in that position."""
    folder = tmp_path / "store"
    folder.mkdir(mode=0)
    as_user = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"] if os.geteuid() == 0 else []
    done = subprocess.run([*as_user, "sh", "-c", _READ_SPACE, "sh", folder], capture_output=True, text=True, check=False)
    folder.rmdir()
    assert re.fullmatch(r"\d+ \d+\n", done.stdout), done.stderr


def test_a_copy_at_other_addresses_does_not_write(new_cloud: NewCloud) -> None:
    cloud = new_cloud(host="vault")
    cloud.stored = sealed(replace(OLD, timeline="original"), cloud.seal_key)
    refusal = reasons(cloud.site.run(site.backup()))
    assert ("looks like a copy for a test" in refusal, cloud.changes("save ", "locks", "protect")) == (True, [])
    assert cloud.site.run(site.backup(confirm=refusal.rpartition("confirm=")[2][:8])).ok


def test_the_backups_of_a_later_secret_are_not_overlooked(new_cloud: NewCloud) -> None:
    cloud = new_cloud()
    for name in ("host1", "control1"):
        cloud.site[name].answer("list the repositories", "./snapshots/1f\n./secret-3/snapshots/2f\n")
    for command in (site.backup(), site.list_backups()):
        assert "secret-3 has the backups of a later secret" in reasons(cloud.site.run(command))


@pytest.mark.parametrize(("has_keys", "is_up", "exit_code"), [(True, True, 0), (False, True, 0), (True, False, 3)])
def test_a_deployment_replaces_a_key_that_could_delete(new_cloud: NewCloud, has_keys, is_up, exit_code) -> None:
    cloud = new_cloud(host="vault")
    vault, keys = cloud.site["vault"], "/var/lib/cloud-backup/.ssh/authorized_keys"
    vault.reachable = is_up
    cloud.site.nr.inventory.hosts["vault"].data["connection"] = "local"  # no test of the login follows
    if has_keys:
        vault.files[keys] = 'restrict,command="rclone --config= serve restic --stdio /var/backups/cloud/shop" ssh-ed25519 OLD\n'
    assert cloud.site.run(chain("access", hosts=hosts("host1"))(renew_store_access)()).exit_code == exit_code
    assert ("cloud-backup/serve" in vault.files.get(keys, "")) == (has_keys and is_up)


@pytest.mark.parametrize(
    ("reading", "answer", "warning"),
    [
        ("read the test object", f"HTTP/1.1 200 OK\nx-amz-version-id: null\n\n{_SURVIVOR}", "keeps no versions"),
        ("read the test object", "HTTP/1.1 200 OK\nx-amz-version-id: 1\n\n", "can delete versions"),
        ("read the test object", "HTTP/1.1 403 Forbidden\n\n<Code>AccessDenied</Code>", "403 AccessDenied"),
        ("read the rules", "HTTP/1.1 404 Not Found\n\n", "keeps deleted backups for good"),
    ],
)
def test_a_bucket_that_does_not_protect_is_named(new_cloud: NewCloud, reading, answer, warning) -> None:
    cloud = new_cloud(bucket=BUCKET)
    cloud.site["host1"].answer(reading, answer)
    report = cloud.site.run(site.backup())
    assert (report.exit_code, warning in report.to_json()) == (3, True)


@pytest.mark.parametrize(("prefix", "additions"), [("other/", 1), ("", 0)])
def test_the_rules_of_a_bucket_stay(new_cloud: NewCloud, prefix, additions) -> None:
    cloud = new_cloud(bucket=BUCKET)
    host, rule = cloud.site["host1"], f"<Rule><Prefix>{prefix}</Prefix><NoncurrentDays>90</NoncurrentDays></Rule>"
    host.answer("test object", f"HTTP/1.1 200 OK\nx-amz-version-id: 1\n\n{_SURVIVOR}")
    host.answer("read the rules", f"HTTP/1.1 200 OK\n\n<LifecycleConfiguration>{rule}</LifecycleConfiguration>")
    cloud.site.run(site.backup())
    assert len(host.commands("let old versions")) == len(host.commands(f"{rule}<Rule><ID>nornir-stack shop/")) == additions
    assert cloud.changes("switch on") == []


def test_the_inventory_selects_projects(new_cloud: NewCloud) -> None:
    """Images are always saved. A misspelled project would leave its disks out in silence."""
    cloud = new_cloud(host="vault", projects=["main", "shpo"])
    report = cloud.site.run(site.backup())
    assert [part for part in saved_manifest(cloud).parts if "disk:" in part] == [
        "disk:images/i1",
        "disk:vms/s1_disk",
        "disk:vms/s1_disk.config",
    ]
    assert (report.exit_code, "no project 'shpo'. Did you mean 'shop'?" in report.to_json()) == (3, True)


@pytest.mark.parametrize(
    ("settings", "file_system", "exit_code"),
    [
        ({}, "xfs", 3),
        ({"host": "control1"}, "xfs", 3),
        ({}, "nfs", 0),
        ({"host": "vault"}, "xfs", 0),
        ({"bucket": BUCKET}, "", 0),
        ({"bucket": BUCKET | {"url": "http://172.16.99.11:9000"}}, "", 3),
    ],
)
def test_a_store_on_the_machine_is_a_warning(
    new_cloud: NewCloud, settings: dict[str, Any], file_system: str, exit_code: int
) -> None:
    cloud = new_cloud(**settings)
    cloud.site["host1"].answer("stat -f -c %T", file_system)
    report = cloud.site.run(site.backup())
    assert report.exit_code == exit_code
    assert report.answer.startswith("The cloud has no backup off its machines" if exit_code else "The cloud is saved")


def test_a_bucket_in_the_cloud_itself_is_refused(new_cloud: NewCloud) -> None:
    cloud = new_cloud(bucket=BUCKET | {"url": "https://shop.internal:8443"})
    assert "is in the cloud that it would save" in cloud.site.refusal(site.backup())


def test_a_store_is_created_only_where_none_has_been(new_cloud: NewCloud) -> None:
    cloud = new_cloud()
    cloud.stored = None
    cloud.site["control1"].answer(READ_HOST, f"deployed yes\nbackup on-the-machine {STORE}\n")
    assert "had backups, but is empty now" in reasons(cloud.site.run(site.backup()))
    assert cloud.changes("create the store") == []
    cloud.site["control1"].answer(READ_HOST, "deployed yes\nbackup elsewhere vault:/old\n")
    cloud.site["host1"].files[FAILED_CHECK] = STORE
    assert cloud.site.run(site.backup()).ok
    assert cloud.changes("create the store") == [f"host1: create the store {STORE}"]


@pytest.mark.parametrize(
    ("state", "reason"), [("", "control1 has no cloud"), ("deployed yes\nrestore 1 files\n", "has not ended")]
)
def test_an_incomplete_cloud_is_not_saved(new_cloud: NewCloud, state: str, reason: str) -> None:
    cloud = new_cloud()
    cloud.site["control1"].answer(READ_HOST, state)
    assert reason in cloud.site.refusal(site.backup())


def test_another_secret_saves_nothing(new_cloud: NewCloud) -> None:
    cloud = new_cloud()
    cloud.site["control1"].files[RECORD] = "of another secret"
    assert "another secret" in cloud.site.refusal(site.backup())


def test_a_cloud_without_ceph_is_refused() -> None:
    with nornir_stack.open(ROOT / "inventory/cloud") as nr, pytest.raises(UsageError, match=r"maintenance\.backup"):
        site.backup().run(nr, dry_run=True)


@pytest.mark.parametrize(
    ("reply", "reason"),
    [
        (Reply(exit_code=12), "are from a cloud with another secret"),
        (Reply(exit_code=1, err="rclone: ssh: No route to host\n{}"), "No route to host. The SSH server of host1 must accept"),
        (
            Reply(exit_code=1, err=json.dumps({"message": "Fatal: Access Denied.\nIs there a repository?"})),
            "Access Denied. The",
        ),
        (Reply(exit_code=1, err="Fatal: config or key 1f is damaged"), "Put back a copy"),
        (Reply(exit_code=10), "has no backup"),
        (Reply(json.dumps(snapshots(OLD, "databases"))), "has no backup"),
    ],
)
def test_a_store_without_readable_backups(new_cloud: NewCloud, reply: Reply, reason: str) -> None:
    cloud = new_cloud()
    cloud.site["host1"].answer(LIST_BACKUPS, reply)
    assert reason in reasons(cloud.site.run(site.list_backups()))


def test_the_backups_of_a_cloud_without_virtual_ips_stay_readable(new_cloud: NewCloud) -> None:
    """Release 0.1.0 saved such a cloud if it had Galera and Ceph. A new backup needs its conversion."""
    cloud = new_cloud()
    del cloud.site.nr.inventory.hosts["control1"].data["loadbalancer"]["public"]
    with pytest.raises(UsageError, match=r"site\.convert_cloud"):
        cloud.site.run(site.backup())
    assert cloud.site.changes == []
    for command in (site.list_backups(), site.verify_backups()):
        assert OLD.label in cloud.site.run(command).answer


def test_the_drill(new_cloud: NewCloud) -> None:
    """It finds damaged data, and a backup that has lost a part."""
    cloud = new_cloud()
    assert cloud.site.run(site.verify_backups()).exit_code == 0
    cloud.site["host1"].answer("--read-data", Reply(exit_code=1, err="repository contains errors"))
    refusal = reasons(cloud.site.run(site.verify_backups()))
    assert ("move the store aside" in refusal, f"backup={OLD.label}" in refusal) == (True, True)
    assert "may be damaged too" in reasons(cloud.site.run(site.backup()))
    cloud.site["host1"].answer("--read-data")
    assert FAILED_CHECK not in cloud.site.run(site.verify_backups(), dry_run=True).to_json()
    assert cloud.site.run(site.verify_backups()).exit_code == 0
    assert "may be damaged too" not in cloud.site.run(site.backup()).to_json()
    cloud.stored = complete(OLD)[1:]
    assert "has lost databases" in reasons(cloud.site.run(site.verify_backups()))


@pytest.mark.parametrize("command", [site.verify_backups, site.list_backups])
@pytest.mark.parametrize(("lost", "reason"), [("databases", "has lost databases"), ("manifest", "has lost its manifest")])
def test_each_backup_is_checked(new_cloud: NewCloud, command: Any, lost: str, reason: str) -> None:
    """The newest one is whole."""
    cloud = new_cloud()
    cloud.stored = [*snapshots(OLD, *{*PARTS, "manifest", "seal"} - {lost}), *complete(NEW)]
    assert f"{OLD.label} {reason}" in reasons(cloud.site.run(command()))


@pytest.mark.parametrize("command", [site.verify_backups, site.list_backups])
def test_an_interrupted_backup_is_named(new_cloud: NewCloud, command: Any) -> None:
    cloud = new_cloud()
    cloud.stored = [*complete(OLD), *snapshots(NEW, "databases")]
    assert cloud.site.run(command()).exit_code == 3


def test_no_backup_expires_while_a_snapshot_is_unreadable(new_cloud: NewCloud) -> None:
    """It may be a manifest, whose parts would count as abandoned."""
    cloud = new_cloud()
    for name in ("host1", "control1"):
        cloud.site[name].answer(LIST_BACKUPS, Reply("[]", err=UNREADABLE))
    assert "is damaged" in reasons(cloud.site.run(site.backup()))
    assert "is damaged" in reasons(cloud.site.run(site.list_backups()))
    assert cloud.changes("expire", "locks") == []


def test_a_storage_host_that_cannot_read_its_store_still_gets_backups(new_cloud):
    """Its restic may be older than that of the cloud."""
    cloud = new_cloud()

    def list_backups(command):
        is_local = "rclone:1" not in command.argv
        return Reply(exit_code=1, err="unsupported repository version") if is_local else json.dumps(cloud.stored)

    cloud.site["host1"].answer(LIST_BACKUPS, list_backups)
    report = cloud.site.run(site.backup())
    assert (report.exit_code, "No backup expires" in report.to_json()) == (3, True)
    assert LAST_BACKUP in cloud.site["control1"].files


def test_a_backup_in_a_damaged_store_does_not_count(new_cloud: NewCloud) -> None:
    cloud = new_cloud()
    cloud.site["host1"].answer("check the files", Reply(exit_code=1, err="pack 1f does not exist"))
    assert "pack 1f does not exist" in reasons(cloud.site.run(site.backup()))
    assert LAST_BACKUP not in cloud.site["control1"].files


def test_a_backup_can_do_without_a_compute_node(tmp_path: Path) -> None:
    inventory = open_cloud(
        tmp_path, 1, {"control1: {h": "host2: {hostname: 10.77.32.32, groups: [compute]}\ncontrol1: {h"}
    ).inventory
    blockers = silent_host_blockers(Survey(missing={"host2": "timed out"}), inventory, get_store(inventory))
    assert "take it out of the inventory" in blockers[-1]


def test_one_of_three_machines_may_be_down(new_cloud: NewCloud, monkeypatch: pytest.MonkeyPatch) -> None:
    """Another machine reads Ceph and the store. A restore gets the identity of the dead compute node from the manifest."""
    cloud = new_cloud(machines=3, host="vault")
    stand_in(monkeypatch, compute_ids, lambda task: Node(task).result({"host1": "c1"}))
    cloud.site["host1"].reachable = cloud.site["control2"].reachable = False
    addresses = ("10.77.32.41", "10.77.32.42", "10.77.32.43")
    Rings(cloud.site["control1"], "aa", addresses)
    cloud.site["control3"].answer("read Swift's rings", Reply(exit_code=1, err="damaged"))
    assert "damaged" in cloud.site.refusal(site.backup())
    Rings(cloud.site["control3"], "aa", addresses[:1])
    assert "control3: Swift's rings do not have all devices" in cloud.site.refusal(site.backup())
    Rings(cloud.site["control3"], "aa", addresses)
    report = cloud.site.run(site.backup())
    assert (report.exit_code, "but not the /etc of host1 and control2" in report.to_json()) == (3, True)
    manifest = saved_manifest(cloud, "host2")
    assert manifest.compute_ids == {"host1": "c1"}
    assert {"databases", "files:control3", "disk:vms/s1_disk"} <= set(manifest.parts)
    cloud.manifest, cloud.stored = manifest, snapshots(NEW, *manifest.parts, "manifest")
    assert cloud.site.run(site.verify_backups()).exit_code == 0


@pytest.mark.parametrize(
    ("down", "store", "replicas", "reason"),
    [
        (("host1",), "host1", 3, "host1 has the store"),
        (("host1", "host2"), "vault", 3, "No answer from host2"),
        (("control2", "control3"), "vault", 3, "No answer from control3"),
        (("control2",), "vault", 1, "No answer from control2"),
    ],
)
def test_the_others_must_have_all_data(
    new_cloud: NewCloud, down: tuple[str, ...], store: str, replicas: int, reason: str
) -> None:
    cloud = new_cloud(machines=3, host=store)
    cloud.site.nr.inventory.groups["storage"].data["swift"] = {"replicas": replicas}
    for name in down:
        cloud.site[name].reachable = False
    assert reason in cloud.site.refusal(site.backup())


def test_a_backup_without_the_first_controller_has_no_telemetry(tmp_path: Path) -> None:
    inventory = open_cloud(tmp_path, changes={"    workers:": "    telemetry: true\n    workers:"}).inventory
    assert ["telemetry" in silent_host_warnings([host], inventory)[-1] for host in ("control1", "control2")] == [True, False]


def test_a_host_that_fails_is_not_down(new_cloud: NewCloud) -> None:
    cloud = new_cloud(machines=3, host="vault")
    cloud.site["host3"].answer(READ_HOST, Reply(exit_code=1, err="Input/output error"))
    assert "Input/output error" in cloud.site.refusal(site.backup())


def test_a_replaced_controller_does_not_hide_a_vanished_store(new_cloud: NewCloud) -> None:
    cloud = new_cloud(machines=3)
    cloud.stored = None
    cloud.site["control2"].answer(READ_HOST, f"deployed yes\nbackup on-the-machine {STORE}\n")
    assert "had backups, but is empty now" in reasons(cloud.site.run(site.backup()))


def test_no_backup_is_taken_without_a_host(new_cloud: NewCloud) -> None:
    """It would count as complete."""
    cloud = new_cloud()
    cloud.site["host1"].reachable = False
    report = cloud.site.run(site.backup())
    assert ("No answer from host1" in reasons(report), report.stages[-1].name) == (True, "hosts")


def test_a_storage_host_that_cannot_serve(new_cloud: NewCloud) -> None:
    cloud = new_cloud(host="vault")
    cloud.site["vault"].answer("read the host keys")
    assert "Install openssh-server" in cloud.site.refusal(site.backup())
    cloud.site["vault"].answer("read the host keys", "ssh-ed25519 AAAA\n")
    cloud.site["vault"].answer("test -w", Reply(exit_code=1))
    assert "cannot enter /var/backups/cloud/shop" in reasons(cloud.site.run(site.backup()))


def test_one_key_opens_one_folder() -> None:
    """A new key replaces the old one, and a new folder the old one. Other clouds keep their lines."""
    other = with_login(["# a comment"], "/srv/other", "ssh-ed25519 OTHER")
    first = with_login(other, "/srv/shop", "ssh-ed25519 FIRST")
    assert first[-1] == 'restrict,command="sh /var/lib/cloud-backup/serve /srv/shop" ssh-ed25519 FIRST'
    released = 'restrict,command="rclone --config= serve restic --stdio /srv/shop" ssh-ed25519 OLD'
    assert with_login([*other, released], "/srv/shop", "ssh-ed25519 FIRST") == first
    assert with_login(first, "/srv/shop", "ssh-ed25519 FIRST") == first
    assert with_login(first, "/srv/shop", "ssh-ed25519 NEXT") == with_login(other, "/srv/shop", "ssh-ed25519 NEXT")
    assert with_login(first, "/srv/new", "ssh-ed25519 FIRST") == with_login(other, "/srv/new", "ssh-ed25519 FIRST")


def test_the_password_follows_the_secret_and_is_in_no_command_line(new_cloud: NewCloud, tmp_path: Path) -> None:
    """OpenSSL gives the same password, as docs/how-to/cloud-backup.md says."""
    master = tmp_path / "secrets/master"
    cloud = new_cloud(bucket=BUCKET)
    master.write_text(next_secret(next_secret(Secret(literal=master.read_text().strip()))).reveal())
    present = master.read_text().partition("+first=")[0]
    cloud.site.run(site.list_backups())
    (listing,) = cloud.site["host1"].commands(LIST_BACKUPS)
    assert "s3:https://s3.example.org/backups/shop/secret-3" in listing.argv
    password, key = reveal(listing.stdin).decode().splitlines()
    digest = subprocess.run(
        ["openssl", "dgst", "-sha256", "-r", "-hmac", present], input=b"site backup", capture_output=True, check=True
    )
    assert (password, key) == (digest.stdout.split()[0].decode(), "of the bucket")
    assert [word for word in listing.argv if password in word or key in word] == []


def test_galera_leaves_the_warning_about_the_place_to_the_site(new_cloud: NewCloud) -> None:
    """The schedule also keeps backups of the databases on their member. `galera.status` would warn every five minutes."""
    cloud = new_cloud(host="vault")
    cloud.site["control1"].answer("read how far the binary logs", "1000")
    assert cloud.site.run(local_backups, on=hosts("control1")).ok
    assert cloud.site["control1"].commands(LIST_BACKUPS) == []
