"""A host that is only a compute node gets nothing that opens the store. store_on_loopback.py moves its files with restic and tar."""

import json
import os
import subprocess
import tarfile
from dataclasses import replace
from importlib import import_module
from pathlib import Path

import pytest

from nornir_stack import Chain, Node, Stage, chain, hosts, testing
from nornir_stack.secret import reveal
from nornir_stack.tasks import site
from nornir_stack.tasks.openstack.services.nova import COMPUTE_ID
from nornir_stack.tasks.site.backups import keyless
from nornir_stack.tasks.site.backups.catalog import parse_backups
from nornir_stack.tasks.site.backups.files import IN_PLACE, OLD_SYSTEM
from nornir_stack.tasks.site.backups.host_state import RESTORE_MARKER
from nornir_stack.tasks.site.backups.relay import copy_from
from nornir_stack.tasks.site.backups.restore_plan import missing_host_warnings, with_earlier_systems
from nornir_stack.tasks.site.backups.store import SSH_FOLDER, read_backups
from nornir_stack.tasks.site.backups.store_access import renew_store_access
from nornir_stack.tasks.site.settings import RELAY_PIECE_BYTES
from nornir_stack.tasks.system.software.packages import packages
from tests.unit.maintenance.models import stand_in
from tests.unit.scripted import Reply, reasons
from tests.unit.site import test_backup, test_restore
from tests.unit.site.scripted_site import MANIFEST, NEW, OLD, PARTS, READ_HOST, SavedCloud, snapshots

new_cloud, ssh_host = test_backup.new_cloud, testing.ssh_host
ARCHIVE, UUID = b"\x00the files of a node\xff", "5b0c3f0e-6f53-4d0c-9d3a-1c2f4e5a6b7c"
PACKED, TREES = ("packed-system:node", "packed-files:node"), ("system:node", "files:node")


def answer_copies(cloud):
    for name in ("host1", "node"):
        cloud.site[name].answer("stat -c %s", f"{len(ARCHIVE)}\n")
        cloud.site[name].answer('--output=avail -- "$1"', f"Avail\n{2 * len(ARCHIVE)}\n")
        cloud.site[name].answer(
            "read a piece of", lambda command: Reply(ARCHIVE[int(command.argv[5]) :][: int(command.argv[6])])
        )


@pytest.fixture
def running(new_cloud):
    cloud = new_cloud(node="compute", host="vault")
    answer_copies(cloud)
    return cloud


@pytest.fixture
def restored(scripted, monkeypatch, tmp_path):
    """Return a function that creates empty hosts, and a backup with these parts of the node."""

    def create(parts, roles="compute"):
        cloud = test_restore.with_empty_hosts(SavedCloud(scripted, monkeypatch, tmp_path, node=roles), monkeypatch)
        cloud.stored = snapshots(OLD, *PARTS, *parts, "manifest")
        cloud.manifest = replace(MANIFEST, parts=(*PARTS, *parts), compute_ids={"node": UUID})
        answer_copies(cloud)
        return cloud

    return create


def assert_node_got_no_access(cloud):
    node = cloud.site["node"]
    assert node.commands("RESTIC_PASSWORD") == []
    assert [path for path in node.files if path.startswith(SSH_FOLDER)] == []


def received(cloud, host):
    return b"".join(reveal(command.stdin) for command in cloud.site[host].commands("write a piece of"))


def test_the_manager_saves_the_files_of_a_node(running, monkeypatch):
    monkeypatch.setattr(import_module("nornir_stack.tasks.site.backups.relay"), "RELAY_PIECE_BYTES", 8)
    assert running.site.run(site.backup()).exit_code == 0
    assert_node_got_no_access(running)
    assert received(running, "host1") == 2 * ARCHIVE
    assert [part for part in test_backup.saved_manifest(running).parts if "node" in part] == list(PACKED)
    assert running.site["host1"].commands("tar -x") == []
    system, files = (command.argv[5:] for command in running.site["node"].commands("tar -c"))
    assert system == ("/etc/ssh/ssh_host_*_key", "/etc", "/var/lib/ovn")
    assert "/var/lib/nova/instances/_base" in files[0]
    assert files[1:] == ("/etc/nova", COMPUTE_ID, "/var/lib/nova/instances")


def test_a_network_node_has_only_its_system(new_cloud):
    cloud = new_cloud(node="network", host="vault")
    answer_copies(cloud)
    assert cloud.site.run(site.backup()).ok
    assert_node_got_no_access(cloud)
    assert [part for part in test_backup.saved_manifest(cloud).parts if "node" in part] == ["packed-system:node"]


def test_a_dry_run_copies_nothing(running):
    assert running.site.run(site.backup(), dry_run=True).exit_code == 3
    assert running.site["node"].commands("read a piece of") == []


@pytest.mark.parametrize("command", [site.backup, chain("access", hosts=hosts("host1"))(renew_store_access)])
def test_the_key_of_an_earlier_run_is_deleted(running, command):
    for name in ("host1", "node"):
        running.site[name].folders |= {SSH_FOLDER, OLD_SYSTEM + SSH_FOLDER}
    assert running.site.run(command()).ok
    assert running.changes(": delete /") == [f"node: delete {SSH_FOLDER}", f"node: delete {OLD_SYSTEM}{SSH_FOLDER}"]


def test_no_task_sends_the_password_to_a_node(running):
    def look(task):
        read_backups(Node(task))

    assert "must not get the password" in reasons(running.site.run(look, on=hosts("node")))
    assert_node_got_no_access(running)


def test_no_backup_has_the_private_host_keys(running):
    """A restore does not need them, and a new secret does not change them."""
    assert reasons(running.site.run(site.backup())) == ""
    for host in ("host1", "node"):
        (command,) = [one for one in running.site[host].commands("") if "/etc" in one.argv]
        assert "/etc/ssh/ssh_host_*_key" in command.argv


@pytest.mark.parametrize(
    ("question", "answer", "reason"),
    [("stat -c %s", f"{len(ARCHIVE) + 1}\n", "more than half of the free space"), ("read a piece of", "less", "has changed")],
)
def test_an_archive_that_is_too_large_or_cut_short_is_not_saved(running, question, answer, reason):
    running.site["node"].answer(question, answer)
    assert reason in reasons(running.site.run(site.backup()))
    assert (received(running, "host1"), running.changes("of node", "manifest")) == (b"", [])


@pytest.mark.parametrize("step", ["create /var/lib/nornir-stack/site-backup/incoming", "write a piece of"])
def test_an_archive_that_cannot_be_written_is_not_saved(running, step):
    running.site["host1"].answer(step, Reply("Avail\n999\n", exit_code=1, err="No space left"))
    assert "No space left" in reasons(running.site.run(site.backup()))
    assert running.changes("of node", "manifest") == []


@pytest.mark.parametrize(("parts", "path"), [(PACKED, "/archive.tar"), (TREES, "/")])
def test_a_node_gets_its_files_back(restored, parts, path):
    """Release 0.1.0 saved them as trees, with the key for the store."""
    cloud = restored(parts)
    cloud.site["node"].answer("unpack the old /etc", lambda _: cloud.site["node"].folders.add(OLD_SYSTEM + SSH_FOLDER))
    assert cloud.site.run(site.restore()).exit_code == 0
    assert_node_got_no_access(cloud)
    exports = [command.argv[-2:] for command in cloud.site["host1"].commands("site-backup/outgoing/")[:2]]
    assert exports == [(f"{OLD.label}/{part}", path) for part in parts]
    assert received(cloud, "node") == 2 * ARCHIVE
    assert [command.argv[4] for command in cloud.site["node"].commands("tar -x")] == [OLD_SYSTEM, "/"]
    assert cloud.site["node"].commands("tar -x")[-1].argv[-2:] == IN_PLACE
    assert cloud.changes(": delete ") == ["host1: delete the archives", f"node: delete {OLD_SYSTEM}{SSH_FOLDER}"]
    assert COMPUTE_ID not in cloud.site["node"].files


def test_no_service_of_a_node_starts_before_it_has_its_files(restored, monkeypatch):
    """nova-compute would take a new identity."""
    cloud, installed = restored(PACKED), []
    stand_in(monkeypatch, packages, lambda task, **options: installed.append((task.host.name, options.get("no_start"))))
    assert cloud.site.run(site.restore()).ok
    assert [no_start for host, no_start in installed if host == "node"] == [True]


def test_the_manager_keeps_no_archive_after_a_failure(restored):
    cloud = restored(PACKED)
    cloud.site["node"].answer("write a piece of", Reply(exit_code=1))
    assert not cloud.site.run(site.restore()).ok
    assert cloud.site.changes[-1] == "host1: delete the archives"


def pack(archive, left_out, *paths):
    return subprocess.run(["sh", "-c", keyless._PACK, "sh", archive, left_out, *paths], capture_output=True, check=False)


def test_an_archive_has_the_existing_paths_without_those_left_out(tmp_path):
    for name in ("disk", "_base/image"):
        (tmp_path / "instances" / name).parent.mkdir(exist_ok=True)
        (tmp_path / "instances" / name).touch()
    archive = tmp_path / "out/files.tar"
    assert pack(archive, f"/none\n{tmp_path}/instances/_base", tmp_path / "absent", tmp_path / "instances").returncode == 0
    with tarfile.open(archive) as packed:
        assert [Path(name).name for name in packed.getnames()] == ["instances", "disk"]
    assert archive.parent.stat().st_mode & 0o077 == 0


@pytest.mark.parametrize(("program", "script"), [("df", "echo 100"), ("tar", "exit 2")])
def test_packing_fails_without_room_and_after_an_error_of_tar(tmp_path, monkeypatch, program, script):
    (tmp_path / program).write_text(f"#!/bin/sh\n{script}\n")
    (tmp_path / program).chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    assert pack(tmp_path / "out/files.tar", "", tmp_path / program).returncode == 1
    assert not (tmp_path / "out/files.tar").exists()


def test_the_dry_run_of_a_restore_copies_nothing(restored):
    cloud = restored(PACKED)
    report = cloud.site.run(site.restore(), dry_run=True)
    assert report.exit_code == 3, reasons(report)
    assert cloud.site["host1"].commands("read a piece of") == []


def test_a_file_travels_in_pieces_over_ssh(ssh_host, tmp_path):
    source, target = tmp_path / "source", tmp_path / "incoming/target"
    source.write_bytes(os.urandom(RELAY_PIECE_BYTES + 1))

    def copy(task):
        copy_from(Node(task), "host1", str(source), str(target))

    report = Chain("copy", Stage("copy", [copy], hosts("host1"))).run(ssh_host.nr)
    assert report.ok, reasons(report)
    assert target.read_bytes() == source.read_bytes()


def test_a_node_that_has_survived_keeps_its_files(restored):
    cloud = restored(PACKED)
    cloud.site["node"].answer(READ_HOST, "deployed yes\n")
    assert cloud.site.run(site.restore()).ok
    assert cloud.site["node"].commands("tar -x") == []


def test_a_restore_continues_until_a_node_has_all_its_files(restored):
    cloud = restored(PACKED)
    cloud.site["node"].answer("restore the files of the services", Reply(exit_code=2))
    assert not cloud.site.run(site.restore()).ok
    assert cloud.site["node"].files[RESTORE_MARKER].endswith(" begun\n")
    cloud.site["node"].answer("restore the files of the services")
    cloud.site["control1"].answer("fetch the backup of the databases", Reply(exit_code=1))
    assert not cloud.site.run(site.restore()).ok
    assert cloud.site["node"].files[RESTORE_MARKER].endswith(" files\n")
    assert len(cloud.site["node"].commands("restore the files of the services")) == 2


def test_a_node_that_was_down_gets_only_its_identity(restored):
    cloud = restored(())
    assert cloud.site.run(site.restore()).ok
    assert (cloud.site["node"].files[COMPUTE_ID], cloud.site["node"].commands("tar -x")) == (f"{UUID}\n", [])


def test_a_node_that_is_trusted_now_does_not_unpack_what_it_wrote_before(restored):
    cloud = restored(PACKED, roles="compute, storage")
    report = cloud.site.run(site.restore())
    assert (report.exit_code, report.to_json().count("had fewer roles")) == (3, 1)
    assert cloud.changes(".tar") == [f"node: write {OLD_SYSTEM}/system.tar", f"node: write {OLD_SYSTEM}/files.tar"]
    assert (cloud.site["node"].files[COMPUTE_ID], cloud.site["node"].commands("tar -x")) == (f"{UUID}\n", [])


def test_a_packed_system_counts_like_any_other():
    """A host gets the newest /etc of either kind, and is named if the inventory lacks it."""
    last = replace(NEW, label="20261103T013000Z")
    stored = [*snapshots(OLD, "system:node"), *snapshots(NEW, "packed-system:node"), *snapshots(last, "manifest")]
    backups = parse_backups(json.dumps(stored))
    assert with_earlier_systems(backups[1], backups, ["node"]) == backups[1]
    assert list(with_earlier_systems(backups[2], backups, ["node"]).parts) == ["manifest", "packed-system:node"]
    assert "the host node," in missing_host_warnings(replace(MANIFEST, parts=PACKED), ["host1"])[0]
