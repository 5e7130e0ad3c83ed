"""What `vm.migrate` does to both hypervisors, and what it refuses. The inventory declares vm1 on hv1, and hv2 has it."""

from __future__ import annotations

import hashlib
from typing import TYPE_CHECKING

import libvirt
import pytest

from nornir_stack.tasks.keys.certificate_authority import new_authority, sign_certificate
from nornir_stack.tasks.vm.libvirt_xml.domain import nic_xml
from nornir_stack.tasks.vm.migrate import migrate
from nornir_stack.tasks.vm.migration import tls
from nornir_stack.tasks.vm.migration.preflight import PARTIAL_SUFFIX
from tests.unit.scripted import reasons
from tests.unit.vm.hypervisors import DATA_DISK, IMAGE, ROOT_DISK, declare, disk, token_in

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_stack import Chain
    from nornir_stack.commands import Command
    from tests.unit.scripted import Site
    from tests.unit.vm.hypervisors import Hypervisor

_PARTIAL = ROOT_DISK + PARTIAL_SUFFIX
_OLD_DATA = f"hv2:{ROOT_DISK}".encode()
_COPY = f"hv1: copy {ROOT_DISK} from hv2 to {ROOT_DISK}"


def migration(*, confirm: str = "", live: bool = False) -> Chain:
    return migrate(vm="vm1", timeout=10, confirm=confirm, live=live)


def run_until_token(site: Site) -> str:
    """Migrate vm1, forget the changes, and return the token for the deletion of the old VM."""
    report = site.run(migration())
    assert reasons(report) == ""
    site.changes.clear()
    return token_in(" ".join(sentence for stage in report.stages for sentence in stage.decided))


def test_vm_is_stopped_copied_and_started_and_the_old_one_stays(site: Site, hv1: Hypervisor, hv2: Hypervisor) -> None:
    """The copy gets its name only when it is complete. The old VM does not start with its hypervisor any more."""
    hv2.add_vm()
    assert reasons(site.run(migration())) == ""
    assert site.changes == [
        "hv2: shut down vm1",
        "hv2: start vm1 only by hand",
        _COPY,
        "hv1: define vm1",
        f"hv1: rename the copies of {ROOT_DISK}",
        "hv1: refresh the pools",
        "hv1: start vm1 with libvirt",
        "hv1: start vm1",
    ]
    assert (hv1.vms, hv2.vms, hv2.vm().autostart()) == ({"vm1": True}, {"vm1": False}, 0)
    assert hv1.files == hv2.files == {ROOT_DISK: _OLD_DATA}


def test_both_hypervisors_are_checked_before_the_shutdown(site: Site, hv2: Hypervisor) -> None:
    """First the files of the VM are read, then the new hypervisor is checked. Only then the VM stops."""
    hv2.add_vm()
    report = site.run(migration())
    steps = {stage.name: [host.host for host in stage.hosts] for stage in report.stages}
    assert list(steps) == ["preflight", "source", "target", "stop", "checksums", "copy", "start", "cleanup"]
    assert (steps["source"], steps["target"], steps["stop"]) == (["hv2"], ["hv1"], ["hv2"])


def test_migrated_vm_is_left_alone(site: Site, hv1: Hypervisor, hv2: Hypervisor) -> None:
    """It runs on its declared hypervisor. The old one stays without a confirmation."""
    hv1.add_vm()
    hv2.add_vm(state="off")
    assert site.run(migration()).stage("preflight").decided == ("vm1 is on hv1.",)
    assert site.changes == []


def test_token_deletes_exactly_the_old_vm(site: Site, hv1: Hypervisor, hv2: Hypervisor) -> None:
    """Its image stays, and so does a disk that another VM has too. A further run has nothing to do."""
    hv2.add_volume(IMAGE)
    hv2.add_volume(DATA_DISK)
    hv2.add_vm("vm1", disk("data", DATA_DISK), state="off")
    hv2.add_vm("web", disk("data", DATA_DISK), state="off")
    hv2.add_volume(ROOT_DISK, backing=IMAGE)
    token = run_until_token(site)
    refusal = site.refusal(migration(confirm="other"))
    assert "this deletes the old vm1" in refusal
    assert f"confirm={token}" in refusal
    for _ in range(2):
        assert reasons(site.run(migration(confirm=token))) == ""
    assert site.changes == ["hv2: delete vm1 with 1 disks"]
    assert hv2.calls == [f"delete {ROOT_DISK}", "undefine vm1"]
    assert hv1.vms == {"vm1": True}


def attach_data_disk(hypervisor: Hypervisor) -> None:
    hypervisor.add_volume(DATA_DISK)
    hypervisor.vm().attachDeviceFlags(disk("data", DATA_DISK), libvirt.VIR_DOMAIN_AFFECT_CONFIG)


@pytest.mark.parametrize(
    ("event", "reason"),
    [
        (lambda hv2: hv2.vm().create(), "vm1 runs on hv2 again"),
        (attach_data_disk, f"vm1 got {DATA_DISK} after the confirmation"),
        (lambda hv2: hv2.locked.add(ROOT_DISK), f"a running VM has {ROOT_DISK} open"),
    ],
)
def test_old_vm_is_checked_again_before_its_deletion(
    site: Site, hv2: Hypervisor, event: Callable[[Hypervisor], None], reason: str
) -> None:
    """The event happens while the run waits for the answer of the new VM."""
    hv2.add_vm()
    token = run_until_token(site)

    def answer(_: Command) -> str:
        event(hv2)
        return "6.12.0"

    site["vm1"].answer("uname -r", answer)
    assert reason in site.refusal(migration(confirm=token))


def test_old_vm_stays_while_the_new_one_does_not_answer(site: Site, hv2: Hypervisor) -> None:
    """Then the old disks may be the only ones that work."""
    hv2.add_vm()
    token = run_until_token(site)
    site["vm1"].reachable = False
    assert "vm1: no answer" in site.refusal(migration(confirm=token))


def test_old_vm_stays_if_the_new_one_stops(site: Site, hv1: Hypervisor, hv2: Hypervisor) -> None:
    """Another machine may answer at its address."""
    hv2.add_vm()
    token = run_until_token(site)
    hv1.vm().destroy()
    site["vm1"].answer("uname -r", lambda _: str(hv1.vm().destroy()))
    assert "vm1 does not run on hv1. The old one was not deleted" in reasons(site.run(migration(confirm=token)))
    assert ROOT_DISK in hv2.files


def test_migration_fails_if_the_new_vm_does_not_answer(site: Site, hv2: Hypervisor) -> None:
    """It offers no token then."""
    hv2.add_vm()
    site["vm1"].reachable = False
    assert "vm1: no answer" in reasons(site.run(migration()))


@pytest.mark.parametrize("live", [False, True])
@pytest.mark.parametrize(
    ("states", "reason"),
    [
        ({}, "No hypervisor has vm1"),
        ({"hv1": "off", "hv2": "running"}, "hv1 has an outdated one that is off"),
        ({"hv1": "running", "hv2": "running"}, "vm1 runs on hv1 and on hv2"),
        ({"hv2": "running", "hv3": "off"}, "vm1 is on hv2, hv3"),
        ({"hv2": "paused"}, "vm1 is paused"),
    ],
)
def test_unclear_state_is_left_to_the_operator(
    site: Site, request: pytest.FixtureRequest, states: dict[str, str], reason: str, live: bool
) -> None:
    """`states` has the state of vm1 on each hypervisor."""
    for name, state in states.items():
        request.getfixturevalue(name).add_vm(state=state)
    assert reason in site.refusal(migration(live=live))


def test_undeclared_vm_is_refused(site: Site, hv2: Hypervisor) -> None:
    """The inventory names the new hypervisor."""
    hv2.add_vm("web")
    assert "The inventory has no VM 'web'" in site.refusal(migrate(vm="web"))


@pytest.mark.parametrize(
    ("device", "reason"),
    [
        (disk("data", "/home/data.qcow2"), "/home/data.qcow2 is in no active pool"),
        ("<disk><source file='/pool/vm1-root.qcow2'/><target dev='vdb'/><shareable/></disk>", "it shares a disk"),
        (nic_xml("vm1", "data"), "the inventory declares no such network for hv1"),
    ],
)
def test_vm_with_a_device_that_cannot_move_is_not_stopped(site: Site, hv2: Hypervisor, device: str, reason: str) -> None:
    """It keeps running on its old hypervisor."""
    hv2.add_vm("vm1", device)
    assert reason in site.refusal(migration())


@pytest.mark.parametrize(
    ("prepare", "reason"),
    [
        (lambda site, _: setattr(site["hv3"], "reachable", False), "hv3: no answer"),
        (lambda site, _: declare(site, "hv1", reserved="8G"), "not enough memory"),
        (lambda site, _: declare(site, "vm1", pool="fast"), "declares no pool 'fast'"),
        (lambda site, _: declare(site, "hv1", images={}, pools={"default": {"volume_group": "vg"}}), "of the same type"),
        (lambda _, hv1: setattr(hv1, "free", 1), "its disks need"),
        (lambda _, hv1: hv1.add_volume(ROOT_DISK), f"{ROOT_DISK} exists already"),
        (lambda _, hv1: hv1.link.networkLookupByName("control").destroy(), "network control does not run"),
        (lambda _, hv1: hv1.link.storagePoolLookupByName("default").destroy(), "pool default does not run"),
        (lambda _, hv1: hv1.add_vm("web", nic_xml("vm1", "control")), "web has the same MAC address"),
    ],
)
def test_vm_is_not_stopped_unless_it_can_run_on_the_new_hypervisor(
    site: Site, hv1: Hypervisor, hv2: Hypervisor, prepare: Callable[[Site, Hypervisor], None], reason: str
) -> None:
    """It keeps running on its old hypervisor."""
    hv2.add_vm()
    prepare(site, hv1)
    assert reason in site.refusal(migration())


def test_vm_with_a_snapshot_is_not_stopped(site: Site, hv2: Hypervisor) -> None:
    """libvirt's record of the snapshot does not move with the disks."""
    hv2.add_vm()
    hv2.vm().snapshotCreateXML("<domainsnapshot><name>monday</name></domainsnapshot>")
    assert "snapshot monday would be lost" in site.refusal(migration())


def test_guest_that_does_not_shut_down_is_not_switched_off_or_copied(site: Site, hv2: Hypervisor) -> None:
    """A copy of its disks would be inconsistent."""
    hv2.add_vm()
    hv2.guests_obey = False
    assert "vm1 still runs" in reasons(site.run(migration()))
    assert site.changes == ["hv2: shut down vm1"]


def test_vm_that_starts_again_is_not_copied(
    site: Site, hv1: Hypervisor, hv2: Hypervisor, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Another program starts it just after the shutdown. A copy of its disks would be inconsistent."""
    hv2.add_vm()
    monkeypatch.setattr(libvirt.virDomain, "setAutostart", lambda vm, _: vm.create())
    site.run(migration())
    assert (hv1.calls, hv2.calls) == ([], ["shutdown vm1", "create vm1"])


def share_root_disk(hv1: Hypervisor) -> None:
    """Make hv1 see the root disk of hv2, as on NFS."""
    hv1.add_volume(ROOT_DISK)
    hv1.inode = 2


@pytest.mark.parametrize(
    ("event", "reason"),
    [
        (lambda site, _: setattr(site["hv3"], "reachable", False), "hv3: no answer"),
        (lambda site, _: declare(site, "hv1", reserved="8G"), "not enough memory"),
        (lambda _, hv1: hv1.add_volume(ROOT_DISK), f"a different file {ROOT_DISK} exists"),
        (lambda _, hv1: share_root_disk(hv1), "is the same file on both hypervisors"),
        (lambda _, hv1: hv1.add_vm(state="off"), "have different VMs named vm1"),
    ],
)
def test_new_hypervisor_is_checked_again_before_the_copy(
    site: Site, hv1: Hypervisor, hv2: Hypervisor, event: Callable[[Site, Hypervisor], None], reason: str
) -> None:
    """The event happens while the guest shuts down."""
    hv2.add_vm()
    hv2.before("shutdown vm1", lambda: event(site, hv1))
    assert reason in reasons(site.run(migration()))
    assert site.changes == ["hv2: shut down vm1", "hv2: start vm1 only by hand"]


def test_damaged_copy_is_deleted_and_never_started(site: Site, hv1: Hypervisor, hv2: Hypervisor) -> None:
    """Here the disk changes after its checksum was computed."""
    hv2.add_vm()
    hv1.before("checksum", lambda: hv2.files.update({ROOT_DISK: b"other"}))
    assert "has another SHA-256 checksum, and was deleted" in reasons(site.run(migration()))
    assert hv1.calls == [f"upload {_PARTIAL}", f"delete {_PARTIAL}"]
    assert (hv1.vms, list(hv2.files)) == ({}, [ROOT_DISK])


def test_failed_copy_is_deleted(site: Site, hv1: Hypervisor, hv2: Hypervisor) -> None:
    """The original stays."""
    hv2.add_vm()
    hv1.fail(f"upload {_PARTIAL}")
    assert site.run(migration()).exit_code == 1
    assert (hv1.files, hv2.files) == ({}, {ROOT_DISK: _OLD_DATA})


@pytest.mark.parametrize(("content", "calls"), [(_OLD_DATA, []), (b"hv2", [f"delete {_PARTIAL}", f"upload {_PARTIAL}"])])
def test_only_an_incomplete_copy_is_replaced(
    site: Site, hv1: Hypervisor, hv2: Hypervisor, content: bytes, calls: list[str]
) -> None:
    """An interrupted run left the copy. The other volumes of the pool stay."""
    hv2.add_vm()
    hv1.add_volume("/pool/vm1-root.qcow2.old")
    hv1.add_volume(_PARTIAL)
    hv1.files[_PARTIAL] = content
    run_until_token(site)
    assert hv1.calls == [*calls, "create vm1"]
    assert hv1.files[ROOT_DISK] == _OLD_DATA


def test_run_that_was_interrupted_after_the_definition_continues(site: Site, hv1: Hypervisor, hv2: Hypervisor) -> None:
    """It does not copy again. But if the old VM has run meanwhile, the copy is outdated."""
    hv2.add_vm()
    hv1.fail("rename the copies")
    assert site.run(migration()).exit_code == 1
    hv2.files[ROOT_DISK] = b"newer"
    assert "have different VMs named vm1" in site.refusal(migration())
    hv2.files[ROOT_DISK] = _OLD_DATA
    run_until_token(site)
    assert hv1.calls == [f"upload {_PARTIAL}", "create vm1"]
    assert hv1.files == {ROOT_DISK: _OLD_DATA}


@pytest.mark.parametrize(
    ("event", "reason"),
    [
        (lambda _, hv2: hv2.vm().create(), "vm1 runs on hv2 again, and was not started on hv1"),
        (lambda hv1, _: hv1.vm().undefine(), "hv1 does not have vm1"),
        (lambda hv1, _: hv1.vm().create(), ""),
    ],
)
def test_both_hypervisors_are_read_again_before_the_start(
    site: Site, hv1: Hypervisor, hv2: Hypervisor, event: Callable[[Hypervisor, Hypervisor], None], reason: str
) -> None:
    """Two VMs would have the same address. The event happens at the end of the copy."""
    hv2.add_vm()
    hv1.before("rename the copies", lambda: event(hv1, hv2))
    report = site.run(migration())
    assert reason in reasons(report)
    assert "hv1: start vm1" not in site.changes


def add_vm_with_image(hv2: Hypervisor) -> str:
    """Add vm1 with a backing file. Return the path that the image gets if another file has its name."""
    hv2.add_vm()
    hv2.add_volume(IMAGE)
    hv2.add_volume(ROOT_DISK, backing=IMAGE)
    digest = hashlib.sha256(hv2.files[IMAGE]).hexdigest()
    return IMAGE.replace("/pool/", f"/pool/{digest[:12]}-")


def test_other_image_of_the_same_name_is_not_overwritten(site: Site, hv1: Hypervisor, hv2: Hypervisor) -> None:
    """Disks are based on it. The copied disk gets the path of its own image, and -u keeps its data as they are."""
    path = add_vm_with_image(hv2)
    hv1.add_volume(IMAGE)
    run_until_token(site)
    assert hv1.files == {IMAGE: f"hv1:{IMAGE}".encode(), path: hv2.files[IMAGE], ROOT_DISK: _OLD_DATA}
    (rebase,) = hv1.shell.commands("qemu-img rebase")
    assert rebase.argv == ("qemu-img", "rebase", "-u", "-f", "qcow2", "-F", "qcow2", "-b", path, _PARTIAL)


def test_same_image_is_used_as_it_is(site: Site, hv1: Hypervisor, hv2: Hypervisor) -> None:
    """Its checksum proves that it is the same."""
    add_vm_with_image(hv2)
    hv1.add_volume(IMAGE)
    hv1.files[IMAGE] = hv2.files[IMAGE]
    run_until_token(site)
    assert hv1.calls == [f"upload {_PARTIAL}", "create vm1"]
    assert hv1.shell.commands("qemu-img rebase") == []


def test_image_is_not_copied_if_both_its_names_are_taken(site: Site, hv1: Hypervisor, hv2: Hypervisor) -> None:
    """A disk on top of another file has a damaged file system."""
    path = add_vm_with_image(hv2)
    hv1.add_volume(IMAGE)
    hv1.add_volume(path)
    assert f"a different file {path} exists" in reasons(site.run(migration()))
    assert hv1.calls == []


def test_image_never_gets_another_backing_file(site: Site, hv1: Hypervisor, hv2: Hypervisor) -> None:
    """Other VMs may use the image."""
    add_vm_with_image(hv2)
    for hypervisor in (hv1, hv2):
        hypervisor.add_volume("/pool/base")
    hv2.add_volume(IMAGE, backing="/pool/base")
    assert f"{IMAGE} needs its backing file at /pool/base" in reasons(site.run(migration()))
    assert (hv1.vms, hv1.shell.commands("qemu-img rebase")) == ({}, [])


def test_format_of_a_backing_file_is_not_guessed(
    site: Site, hv1: Hypervisor, hv2: Hypervisor, monkeypatch: pytest.MonkeyPatch
) -> None:
    """Old versions of qemu-img did not write it into the disk."""
    add_vm_with_image(hv2)
    hv1.add_volume(IMAGE)
    real_xml = libvirt.virStorageVol.XMLDesc
    monkeypatch.setattr(libvirt.virStorageVol, "XMLDesc", lambda volume: real_xml(volume).replace("<format ", "<other "))
    assert "does not name the format of its backing file" in reasons(site.run(migration()))
    assert (hv1.vms, hv1.shell.commands("qemu-img rebase")) == ({}, [])


def prepare_live(hv1: Hypervisor, hv2: Hypervisor) -> None:
    hv2.add_vm()
    share_root_disk(hv1)
    hv1.locked.add(ROOT_DISK)


def give_certificates(hypervisor: Hypervisor, name: str) -> None:
    hypervisor.shell.files[f"{tls.FOLDER}/ca-cert.pem"] = "a lasting CA"
    hypervisor.shell.answer("read the certificate of QEMU", sign_certificate(new_authority(), name, for_browsers=True).reveal())


def test_live_migration_is_encrypted(site: Site, hv1: Hypervisor, hv2: Hypervisor) -> None:
    """Both hypervisors get certificates before."""
    prepare_live(hv1, hv2)
    assert reasons(site.run(migration(live=True))) == ""
    assert hv2.migration_flags & libvirt.VIR_MIGRATE_TLS
    assert sorted(site.changes[:2]) == [f"{name}: write temporary certificates to /etc/pki/qemu" for name in ("hv1", "hv2")]


def test_lasting_certificates_stay(site: Site, hv1: Hypervisor, hv2: Hypervisor) -> None:
    """They may have replaced those of a failed migration. One hypervisor alone would not trust the other."""
    prepare_live(hv1, hv2)
    give_certificates(hv1, "10.0.0.1")
    hv1.shell.files[f"{tls.FOLDER}/nornir-stack-migration"] = "a temporary CA"
    assert "hv2 has no certificates for QEMU" in site.refusal(migration(live=True))
    give_certificates(hv2, "10.0.0.2")
    assert reasons(site.run(migration(live=True))) == ""
    assert [change for change in site.changes if "certificates" in change] == []


def test_live_migration_leaves_one_definition(site: Site, hv1: Hypervisor, hv2: Hypervisor) -> None:
    """Two definitions could start two VMs on one disk. No definition would lose the VM when it stops."""
    prepare_live(hv1, hv2)
    assert reasons(site.run(migration(live=True))) == ""
    assert (hv1.calls, hv2.calls, hv1.vm().autostart()) == ([], ["migrate3 vm1"], 1)
    needed = libvirt.VIR_MIGRATE_LIVE | libvirt.VIR_MIGRATE_PERSIST_DEST | libvirt.VIR_MIGRATE_UNDEFINE_SOURCE
    assert hv2.migration_flags & needed == needed


def test_interrupted_live_migration_is_finished(site: Site, hv1: Hypervisor) -> None:
    """libvirt does not migrate whether a VM starts with it."""
    hv1.add_vm()
    hv1.vm().setAutostart(0)
    assert reasons(site.run(migration(live=True))) == ""
    assert site.changes == ["hv1: refresh the pools", "hv1: start vm1 with libvirt"]


def test_vm_that_arrives_meanwhile_is_not_migrated_again(site: Site, hv1: Hypervisor, hv2: Hypervisor) -> None:
    """libvirt continues the migration of a run that was killed."""
    prepare_live(hv1, hv2)
    hv2.before("stat", hv1.add_vm)
    site.run(migration(live=True))
    assert [change for change in site.changes if "certificates" not in change] == []


def test_live_migration_fails_if_the_vm_does_not_answer(site: Site, hv1: Hypervisor, hv2: Hypervisor) -> None:
    """Its network may not reach the new hypervisor."""
    prepare_live(hv1, hv2)
    site["vm1"].reachable = False
    assert "vm1: no answer" in reasons(site.run(migration(live=True)))


@pytest.mark.parametrize(
    ("prepare", "reason"),
    [
        (lambda _, hv1, __: hv1.link.storageVolLookupByPath(ROOT_DISK).delete(), "does not exist there"),
        (lambda _, hv1, __: setattr(hv1, "inode", 1), "is a different file there"),
        (lambda _, hv1, __: hv1.locked.clear(), "is not locked by the running VM there"),
        (lambda _, __, hv2: hv2.vm().destroy(), "vm1 is off on hv2"),
        (lambda site, _, __: declare(site, "hv1", reserved="8G"), "not enough memory"),
    ],
)
def test_live_migration_needs_the_same_files_and_the_capacity(
    site: Site, hv1: Hypervisor, hv2: Hypervisor, prepare: Callable[[Site, Hypervisor, Hypervisor], None], reason: str
) -> None:
    """The migration tells libvirt to skip its own check of the storage."""
    prepare_live(hv1, hv2)
    prepare(site, hv1, hv2)
    assert reason in site.refusal(migration(live=True))
