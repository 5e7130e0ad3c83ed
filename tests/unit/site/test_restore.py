"""`site.restore` on scripted hosts. The proof `cloud-restore` restores a real cloud."""

from __future__ import annotations

import json
from dataclasses import replace
from functools import partial
from importlib import import_module
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import Chain, Node, RefusedError, Secret, Stage, Survey, hosts
from nornir_stack.secret import reveal
from nornir_stack.tasks import site, system
from nornir_stack.tasks.openstack.backups import reconcile, restore
from nornir_stack.tasks.openstack.backups.guests import GuestPort
from nornir_stack.tasks.openstack.backups.records import Network, Records
from nornir_stack.tasks.openstack.nova.capacity import ComputeService, capacity_problems
from nornir_stack.tasks.openstack.nova.nodes.node_status import ComputeNodes, NodeInstance, list_compute_nodes
from nornir_stack.tasks.openstack.services.nova import COMPUTE_ID
from nornir_stack.tasks.openstack.topology import get_topology
from nornir_stack.tasks.openstack.upkeep import stop_and_start_instances as instances
from nornir_stack.tasks.site.backups.catalog import choose_backup, parse_backups, parse_manifest
from nornir_stack.tasks.site.backups.host_state import RESTORE_MARKER
from tests.unit.maintenance.models import note_task, stand_in
from tests.unit.openstack.survivors import guest, instance
from tests.unit.scripted import Reply, reasons
from tests.unit.site.scripted_site import (
    DISKS,
    INSTANCE,
    LIST_BACKUPS,
    MANIFEST,
    NEW,
    OLD,
    PARTS,
    READ_HOST,
    UNREADABLE,
    SavedCloud,
    complete,
    galera_manifest,
    snapshots,
)

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core.task import Task

    from nornir_stack import Command, Run
    from tests.unit.scripted import Script

STEPS = (
    "convert_",
    "deploy_",
    "ceph_",
    "restore ",
    "fetch",
    "restore_galera",
    "forget_old",
    "set_database",
    "replace the passwords",
    "bind the",
)
DATA = ("restore ", "unpack", "fetch", "restore_galera")


def step(name: str, run: Run, *_: object) -> None:
    run.stage(name, [note_task(name)], hosts("host1"))


@pytest.fixture
def cloud(scripted: Script, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> SavedCloud:
    return with_empty_hosts(SavedCloud(scripted, monkeypatch, tmp_path), monkeypatch)


def with_empty_hosts(cloud: SavedCloud, monkeypatch: pytest.MonkeyPatch) -> SavedCloud:
    """Return empty hosts and a store with one backup. The instance runs as soon as its disk is back."""
    module = import_module("nornir_stack.tasks.site.restore")
    cloud.records, cloud.guests = Records(projects={"p1": "main"}), ()
    passwords = Stage("create databases", [note_task("set_database_passwords")], hosts("control1"))
    for name in ("deploy_machines", "deploy_storage", "deploy_databases", "restore_galera"):
        monkeypatch.setattr(module, name, partial(step, name))
    monkeypatch.setattr(module, "deploy_declared_services", partial(step, "deploy_services"))
    monkeypatch.setattr(reconcile, "databases_in_cluster", lambda: Chain("databases", passwords))
    stand_in(monkeypatch, reconcile.read_records, lambda task: Node(task).result(cloud.records))
    stand_in(monkeypatch, reconcile.list_guests, lambda task: Node(task).result(cloud.guests))
    monkeypatch.setattr(module, "check_site", lambda *_: None)
    monkeypatch.setattr(module, "convert_restored_cloud", partial(step, "convert_restored_cloud"))
    for name in ("ceph_pools", "ceph_users", "forget_old_databases"):
        stand_in(monkeypatch, getattr(restore, name), note_task(name))
    stand_in(monkeypatch, system.service, lambda task, **_: note_task("stop nova")(task))
    stand_in(monkeypatch, list_compute_nodes, lambda task: Node(task).result(ComputeNodes(())))
    cloud.disks = []
    cloud.site["host1"].answer("rbd import", lambda command: cloud.disks.append(command.argv[8]))
    for name in cloud.site.nr.inventory.hosts:
        cloud.site[name].answer(READ_HOST, partial(host_state, cloud, name))
    return cloud


def host_state(cloud: SavedCloud, name: str, _: Command) -> str:
    marker = cloud.site[name].files.get(RESTORE_MARKER)
    is_running = name == "host1" and "vms/s1_disk" in cloud.disks
    lines = ["deployed yes", *(f"restore {line}" for line in marker.splitlines())] if marker else []
    return "\n".join([*lines, "running s1" if is_running else ""])


def test_all_data_are_in_place_before_a_service_starts(cloud: SavedCloud) -> None:
    report = cloud.site.run(site.restore())
    assert (report.exit_code, cloud.disks) == (0, list(DISKS))
    steps = [change.partition(": ")[2].split()[0] for change in cloud.changes(*STEPS)]
    expected = [
        "deploy_machines",
        "deploy_storage",
        "ceph_pools",
        "ceph_users",
        "restore",
        "forget_old_databases",
        "fetch",
        "restore_galera",
        "convert_restored_cloud",
        "deploy_databases",
        "set_database_passwords",
        "replace",
        "deploy_services",
        "bind",
    ]
    assert list(dict.fromkeys(steps)) == expected
    assert len(cloud.changes("restore the files")) == 2
    assert [name for name in ("host1", "control1") if RESTORE_MARKER in cloud.site[name].files] == []


def test_a_compute_node_that_was_down_gets_its_identity(cloud: SavedCloud) -> None:
    """The backup does not have its files, and nova-compute would refuse to start."""
    parts, uuid = [part for part in MANIFEST.parts if "host1" not in part], "5b0c3f0e-6f53-4d0c-9d3a-1c2f4e5a6b7c"
    cloud.stored = snapshots(OLD, *parts, "manifest")
    cloud.manifest = replace(MANIFEST, parts=parts, compute_ids={"host1": uuid})
    assert cloud.site.run(site.restore()).ok
    assert cloud.site["host1"].files[COMPUTE_ID] == f"{uuid}\n"


def test_the_backup_of_a_cloud_with_another_driver_is_not_restored(cloud: SavedCloud) -> None:
    cloud.site["host1"].answer("read the network driver of the backup", "[ml2]\nmechanism_drivers = openvswitch\n")
    assert "Add the line 'network_driver: openvswitch'" in reasons(cloud.site.run(site.restore()))
    assert cloud.changes("deploy_machines", *DATA) == []


def test_a_living_cloud_is_refused_before_any_change(cloud: SavedCloud) -> None:
    cloud.site["control1"].answer(READ_HOST, "deployed yes\n")
    assert "a restore never overwrites a cloud" in cloud.site.refusal(site.restore())


@pytest.mark.parametrize(
    ("later", "reason"), [("deployed yes\n", "never overwrites"), (Reply(exit_code=1, err="gone"), "gone")]
)
def test_a_stopped_vm_is_checked_after_its_start(cloud: SavedCloud, later: str | Reply, reason: str) -> None:
    cloud.site["control1"].answer(READ_HOST, lambda _: later if cloud.changes("deploy_machines") else Reply(exit_code=1))
    assert reason in reasons(cloud.site.run(site.restore()))
    assert cloud.changes("deploy_storage", *DATA) == []


def test_a_surviving_machine_keeps_its_files_and_disks(cloud: SavedCloud) -> None:
    """Only the volume was deleted after the backup. A younger disk stays, and is named."""
    cloud.site["host1"].answer(READ_HOST, "deployed yes\ncompute c1\nrunning s1\nrunning younger\n")
    cloud.disks = ["images/i1", "vms/s1_disk", "vms/s1_disk.config", "vms/younger_disk"]
    cloud.manifest = replace(MANIFEST, mounts={"host1": ["/var/lib/nova/instances"]})
    report = cloud.site.run(site.restore())
    assert [change for change in cloud.changes("restore ", "unpack") if "host1" in change] == [
        "host1: restore volumes/volume-v1 (1 of 1)"
    ]
    assert (report.exit_code, "`rbd remove vms/younger_disk`" in report.to_json()) == (3, True)


@pytest.mark.parametrize(
    ("state", "manifest", "reason"),
    [
        ("deployed yes\ncompute other\n", {}, "host1 is a compute node of another cloud"),
        ("mount /\n", {"mounts": {"host1": ["/srv/node/d1"]}}, "a disk at /srv/node/d1. Mount one there"),
        ("", {"controller": "old"}, "is called old"),
        (f"restore {NEW.label} files\n", {}, f"Continue with backup={NEW.label}"),
    ],
)
def test_hosts_that_do_not_fit_the_backup(cloud: SavedCloud, state: str, manifest: dict[str, Any], reason: str) -> None:
    cloud.site["host1"].answer(READ_HOST, state)
    cloud.manifest = replace(MANIFEST, **manifest)
    assert reason in reasons(cloud.site.run(site.restore(backup=OLD.label)))
    assert cloud.changes("deploy_", *DATA) == []


@pytest.mark.parametrize(("state", "stops"), [("deployed yes\nrunning s1\n", 1), ("running s1\n", 0)])
def test_a_surviving_nova_starts_again(cloud: SavedCloud, state: str, stops: int) -> None:
    """It stops before the services return, and their deployment starts it."""
    cloud.site["host1"].answer(READ_HOST, state)
    assert cloud.site.run(site.restore()).exit_code == 0
    assert cloud.changes("stop nova", "deploy_services") == ["host1: stop nova"] * stops + ["host1: deploy_services"]


def test_a_stopped_nova_does_not_block_the_next_node(cloud: SavedCloud, monkeypatch: pytest.MonkeyPatch) -> None:
    """The guard of the compute nodes sees the first node as the restore has left it."""
    nodes = {"host2": ComputeService(enabled=True, running=True, has_instances=True)}

    def service(task: Task, *, unit: str, state: str, enabled: bool = True) -> None:
        nodes[task.host.name] = ComputeService(enabled=enabled, running=state != "stopped", has_instances=True)

    monkeypatch.setattr(system, "service", service)
    cloud.site["host1"].answer(READ_HOST, "deployed yes\nrunning s1\n")
    assert cloud.site.run(site.restore()).ok
    assert not nodes["host1"].running
    assert capacity_problems(Survey(nodes), names=["host2"]) == []


def test_a_mounted_disk_is_accepted(cloud: SavedCloud) -> None:
    cloud.site["control1"].answer(READ_HOST, "mount /srv/node/d1\n")
    cloud.manifest = replace(MANIFEST, mounts={"control1": ["/srv/node/d1"]})
    assert cloud.site.run(site.restore()).exit_code == 0


@pytest.mark.parametrize(
    ("phase", "expected"),
    [
        ("begun", ["unpack", "restore", "fetch"]),
        ("files", ["fetch"]),
        ("databases", []),
    ],
)
def test_an_interrupted_restore_continues_with_its_backup(cloud: SavedCloud, phase: str, expected: list[str]) -> None:
    """Once a service may have run, its files and databases stay."""
    cloud.stored = [*complete(OLD), *complete(NEW)]
    cloud.disks = list(DISKS)
    cloud.site["control1"].files[RESTORE_MARKER] = f"{OLD.label} {phase}\n"
    assert OLD.label in cloud.site.run(site.restore()).answer
    assert [change.split()[1] for change in cloud.changes(*DATA) if change.startswith("control1")] == expected


def test_a_failed_restore_keeps_its_marker(cloud: SavedCloud) -> None:
    cloud.site["control1"].answer("restore the files", Reply(exit_code=1))
    assert cloud.site.run(site.restore()).exit_code == 1
    assert (cloud.site["control1"].files[RESTORE_MARKER], cloud.changes("deploy_services")) == (
        f"format 1\n{OLD.label} begun\n",
        [],
    )


def test_the_databases_are_marked_before_a_service_starts(cloud: SavedCloud) -> None:
    cloud.site["host1"].answer("rbd list --long", lambda _: Reply(exit_code=1) if cloud.changes("deploy_services") else "[]")
    assert cloud.site.run(site.restore()).exit_code == 1
    assert cloud.site["control1"].files[RESTORE_MARKER] == f"format 1\n{OLD.label} databases\n"


def test_a_part_of_the_cloud_is_not_restored(cloud: SavedCloud) -> None:
    assert "do not use --limit" in cloud.site.refusal(site.restore(), limit="host1")


def test_disks_of_two_backups_are_not_mixed(cloud: SavedCloud) -> None:
    """The first run ends during the disks."""
    cloud.stored = [*complete(OLD), *complete(NEW)]
    cloud.site["host1"].answer("restore vms/", Reply(exit_code=1))
    assert cloud.site.run(site.restore()).exit_code == 1
    assert f"Continue with backup={NEW.label}" in reasons(cloud.site.run(site.restore(backup=OLD.label)))


def request_of(cloud: SavedCloud, program: str) -> dict[str, Any]:
    (command,) = cloud.site["control1"].commands(program)
    return json.loads(reveal(command.stdin))


def test_the_databases_agree_with_the_guests_before_a_service_starts(cloud: SavedCloud) -> None:
    """One guest is younger than the backup, and another has moved."""
    cloud.site["host1"].answer(READ_HOST, "deployed yes\nrunning s1\n")
    cloud.records = replace(cloud.records, instances={"s1": instance("s1", host="host2")})
    cloud.guests = (guest("s1"), guest("young", number=8))
    report = cloud.site.run(site.restore())
    steps = [change.split()[1] for change in cloud.changes("correct the", "free the old", "deploy_services")]
    assert steps == ["correct", "free", "deploy_services"]
    request = request_of(cloud, "write_nova.py")
    assert (request["next_number"], [change["is_new"] for change in request["instances"]]) == (9, [False, True])
    assert (report.exit_code, "`openstack server delete young`" in report.to_json()) == (3, True)
    assert request["database"] not in report.to_json()


def test_a_port_that_neutron_refuses_is_a_warning(cloud: SavedCloud) -> None:
    cloud.site["host1"].answer(READ_HOST, "deployed yes\nrunning s1\n")
    network, port = Network(projects={"p1"}, cidrs=["10.1.0.0/24"]), GuestPort(id="1", mac="m1", addresses=("10.1.0.255",))
    cloud.records = replace(cloud.records, instances={"s1": instance("s1")}, networks={"n1": network})
    cloud.guests = (guest("s1", nics={"tap1": "m1"}, ports=(port,)),)
    cloud.site["control1"].answer("write_neutron.py", "refused 10.1.0.255 is not a valid IP\n")
    report = cloud.site.run(site.restore())
    text = report.to_json()
    assert (report.exit_code, "is not a valid IP" in text, "now has the port" in text) == (3, True, False)
    assert "has lost its port m1 10.1.0.255, because Neutron refused" in text


def test_a_failed_correction_begins_again_with_the_backup(cloud: SavedCloud) -> None:
    cloud.site["host1"].answer(READ_HOST, "deployed yes\nrunning s1\n")
    cloud.guests = (guest("young"),)
    cloud.site["control1"].answer("write_nova.py", Reply(exit_code=1))
    assert cloud.site.run(site.restore()).exit_code == 1
    assert (cloud.site["control1"].files[RESTORE_MARKER].split()[-1], cloud.changes("deploy_services")) == ("files", [])


def test_a_guest_that_runs_twice_is_refused(cloud: SavedCloud) -> None:
    cloud.site["host1"].answer(READ_HOST, "deployed yes\nrunning s1\n")
    cloud.guests = (guest("s1"), guest("s1", host="host2"))
    assert "The instance s1 runs on host1 and host2" in reasons(cloud.site.run(site.restore()))
    assert cloud.changes(*DATA) == []


@pytest.mark.parametrize("name", ["list_guests", "read_records", "describe_disks"])
def test_no_answer_is_not_taken_for_nothing(cloud: SavedCloud, monkeypatch: pytest.MonkeyPatch, name: str) -> None:
    def fail(_: Task) -> None:
        raise RefusedError("It hangs.")

    cloud.site["host1"].answer(READ_HOST, "deployed yes\nrunning s1\n")
    monkeypatch.setattr(reconcile, name, fail)
    said = reasons(cloud.site.run(site.restore()))
    assert ("It hangs." in said, "KeyError" in said, cloud.changes("deploy_services")) == (True, False, [])


def test_a_restore_does_not_end_while_placement_lacks_an_instance(cloud: SavedCloud) -> None:
    cloud.site["control1"].answer("heal_allocations", Reply(exit_code=3))
    assert "`openstack server delete ID`, and run site.restore again" in reasons(cloud.site.run(site.restore()))
    cloud.site["control1"].answer("heal_allocations", Reply(exit_code=4))
    assert cloud.site.run(site.restore()).ok


@pytest.mark.parametrize("is_in_use", [True, False])
def test_the_passwords_of_the_backup_never_work_again(cloud: SavedCloud, is_in_use: bool) -> None:
    """The administrator keeps the saved one if `admin_password` is not that of the library's login."""
    inventory = cloud.site.nr.inventory
    if not is_in_use:
        inventory.hosts["shop"].connection_options["openstack"].extras["password"] = Secret(literal="a later password")
    assert cloud.site.run(site.restore()).ok
    passwords, topology = request_of(cloud, "write_keystone.py")["passwords"], get_topology(inventory)
    for user in ("nova", "nova-delegate", "compute-node.host1"):
        assert passwords[user] == topology.password(f"keystone {user}").reveal()
    assert passwords.get("admin") == (topology.admin_password.reveal() if is_in_use else None)


@pytest.mark.parametrize("is_readable", [True, False])
def test_a_host_that_was_down_gets_its_last_saved_etc(cloud: SavedCloud, is_readable: bool) -> None:
    parts = [part for part in MANIFEST.parts if "host1" not in part]
    cloud.stored = [*complete(OLD), *snapshots(NEW, *parts, "manifest")]
    cloud.manifest = replace(MANIFEST, parts=parts, compute_ids={})
    cloud.site["host1"].answer("read the part system:host1", Reply(exit_code=0 if is_readable else 1))
    assert cloud.site.run(site.restore()).ok
    unpacked = [command.argv[-2] for command in cloud.site["host1"].commands("unpack the old /etc")]
    assert unpacked == ([f"{OLD.label}/system:host1"] if is_readable else [])


def test_an_instance_that_nova_could_not_start_is_rebooted(cloud: SavedCloud, monkeypatch: pytest.MonkeyPatch) -> None:
    """The backup lacks the kernel of an instance whose machine was dead at that time."""
    rebooted = []
    monkeypatch.setattr(instances, "_select", lambda _, ids: [NodeInstance(uuid, "web", "ERROR") for uuid in ids])
    monkeypatch.setattr(instances, "_reboot_hard", lambda _, instance: rebooted.append(instance.id))
    assert cloud.site.run(site.restore()).ok
    assert rebooted == [INSTANCE.id]


def test_losses_are_listed(cloud: SavedCloud) -> None:
    """A volume and an instance were left out, a host is no longer declared, and an instance on a volume does not start."""
    parts = [part for part in MANIFEST.parts if "volume" not in part and "vms" not in part]
    cloud.manifest = replace(MANIFEST, parts=[*parts, "system:host2"])
    cloud.stored = snapshots(OLD, *cloud.manifest.parts, "manifest")
    on_volume = replace(INSTANCE, id="s2", prefix="vms/s2_disk", needs_disk=False)
    stopped = replace(on_volume, id="s3", is_active=False)
    cloud.contents = replace(cloud.contents, resources=(*cloud.contents.resources, on_volume, stopped))
    report = cloud.site.run(site.restore())
    warnings = [warning.partition(",")[0] for stage in report.stages for warning in stage.warnings]
    assert warnings == [
        "Not restored: the host host2",
        "Not restored: the volume data of shop (v1)",
        "Not restored: the instance web of main (s1)",
        "These instances have not started: s2. Try: openstack server reboot --hard ID",
    ]


@pytest.mark.parametrize("loss", ["data", "part", "manifest", "unreadable", "all", "manifest of 0.1.0"])
def test_a_damaged_backup_is_refused_with_the_newest_whole_one(cloud: SavedCloud, loss: str) -> None:
    """Nothing is deployed. The operator can then choose the older backup."""
    host = cloud.site["host1"]
    parts = {"part": [*PARTS[1:], "manifest"], "manifest": [*PARTS, "seal"], "data": [*PARTS, "manifest"]}
    cloud.stored = [*complete(OLD), *snapshots(NEW, *parts.get(loss, ()))]
    if loss == "data":
        host.answer(f"{NEW.label}/disk:vms", Reply(exit_code=1, err="ciphertext verification failed"))
    elif loss == "unreadable":
        host.answer(LIST_BACKUPS, Reply(json.dumps(cloud.stored), err=UNREADABLE))
    elif loss == "all":
        host.answer(READ_HOST, f"backup elsewhere host1:/var/backups/cloud/shop\nbackup {NEW.label}\nrunning s1\n")
    elif loss == "manifest of 0.1.0":
        cloud.stored += json.loads(json.dumps(snapshots(NEW, *PARTS)).replace('"format=1", ', ""))
    assert f"give site.restore backup={OLD.label}" in reasons(cloud.site.run(site.restore()))
    assert cloud.changes("deploy_", *DATA) == []
    assert cloud.site.run(site.restore(backup=OLD.label)).exit_code == 0


def test_a_backup_that_was_interrupted_is_named(cloud: SavedCloud) -> None:
    cloud.stored = [*complete(OLD), *snapshots(NEW, "databases")]
    report = cloud.site.run(site.restore())
    assert (report.exit_code, f"{NEW.label} has not ended" in report.to_json()) == (3, True)


def test_only_needed_data_must_be_readable(cloud: SavedCloud) -> None:
    """Ceph has survived with its disks."""
    cloud.site["host1"].answer("read the part disk:", Reply(exit_code=1))
    assert "No other backup can be restored" in reasons(cloud.site.run(site.restore()))
    cloud.site["host1"].answer(READ_HOST, "deployed yes\nrunning s1\n")
    cloud.disks = list(DISKS)
    assert cloud.site.run(site.restore()).exit_code == 0


@pytest.mark.parametrize(
    ("answer", "problem"),
    [
        ("{", "manifest.json is damaged"),
        (galera_manifest(MANIFEST.database_backup, format=99), "has format 99"),
        (Reply(exit_code=1, err="path not found"), "The part databases"),
    ],
    ids=["damaged", "later", "missing"],
)
def test_the_manifest_of_the_databases_is_read_before_the_deployment(cloud, answer, problem) -> None:
    """restic has no objection, because it stored the file as it was."""
    cloud.stored = [*complete(OLD), *complete(NEW)]
    cloud.site["host1"].answer(f"{NEW.label}/databases", answer)
    said = reasons(cloud.site.run(site.restore()))
    assert problem in said
    assert f"give site.restore backup={OLD.label}" in said
    assert cloud.changes("deploy_", *DATA) == []


@pytest.mark.parametrize("place", ["tags", "manifest"])
def test_a_backup_of_a_later_release_is_not_skipped(cloud: SavedCloud, place: str) -> None:
    if place == "tags":
        cloud.stored = [*complete(OLD), {"id": "1f", "tags": [f"label={NEW.label}", "format=2"]}]
    else:
        cloud.stored = [*complete(OLD), *complete(NEW)]
        cloud.site["host1"].answer(f"{NEW.label}/manifest", '{"format": 2}')
    assert f"{NEW.label}: the backup has format 2" in reasons(cloud.site.run(site.restore()))


def test_a_damaged_marker_skips_no_step(cloud: SavedCloud) -> None:
    cloud.site["control1"].files[RESTORE_MARKER] = f"{OLD.label} beg"
    assert f"{RESTORE_MARKER} is damaged" in reasons(cloud.site.run(site.restore()))
    assert cloud.changes(*DATA) == []


def choose(*backups: list[dict[str, Any]], label: str = "") -> str:
    return choose_backup(parse_backups(json.dumps([snapshot for backup in backups for snapshot in backup])), label).label


def test_the_newest_complete_backup_is_the_default() -> None:
    """A restore between two backups does not matter."""
    assert choose(complete(replace(NEW, timeline="two")), complete(OLD)) == NEW.label
    assert choose(complete(OLD), snapshots(NEW, "databases")) == OLD.label
    assert choose(complete(OLD), complete(replace(NEW, origin="second")), label=OLD.label) == OLD.label


@pytest.mark.parametrize(
    ("backups", "label", "reason"),
    [
        (
            [complete(OLD), snapshots(NEW, "databases")],
            NEW.label,
            f"There is no backup {NEW.label}. The newest ones: {OLD.label}",
        ),
        ([complete(OLD), complete(replace(NEW, origin="second"))], "", f"Add backup={OLD.label} or backup={NEW.label}"),
        (
            [complete(OLD), complete(replace(OLD, label="20261101T120000Z", timeline="copy")), complete(NEW)],
            "",
            "and a restored copy of it",
        ),
    ],
)
def test_a_doubtful_backup_is_refused(backups: list[Any], label: str, reason: str) -> None:
    with pytest.raises(RefusedError, match=reason):
        choose(*backups, label=label)


def test_a_manifest_of_a_later_release_is_refused() -> None:
    with pytest.raises(RefusedError, match="the backup has format 2"):
        parse_manifest('{"format": 2}')
