"""How restored databases come to agree with the guests and the disks that have survived."""

import json
import re
from dataclasses import replace

import pytest

from nornir_stack.tasks.openstack.backups.ceph_disks import Disk, parse_disks
from nornir_stack.tasks.openstack.backups.compare_disks import loss_warnings, unknown_disk_advice
from nornir_stack.tasks.openstack.backups.guests import _READ, GuestPort, GuestVolume, parse_guests, tap_name
from nornir_stack.tasks.openstack.backups.plan.agreement import plan_agreement, twin_blockers
from nornir_stack.tasks.openstack.backups.plan.changes import Changes, NewPort, NewSnapshot, NewVolume
from nornir_stack.tasks.openstack.backups.plan.ports import report_new_ports
from nornir_stack.tasks.openstack.backups.records import Attachment, BlockDevice, Network, Records, Snapshot, Volume
from tests import ROOT
from tests.unit.openstack.survivors import TINY, guest, instance
from tests.unit.script_shell import Shell

GIB = 1 << 30
DEFINITION = (ROOT / "tests/cases/openstack/guest.xml").read_text()
DATA, YOUNG, SNAPSHOT = (f"{digit * 8}-0000-4000-8000-000000000000" for digit in "abc")
DATA_DISK = f"volumes/volume-{DATA}"
HAS_DATA = (GuestVolume(id=DATA, device="/dev/vdb"),)
NIC = GuestPort(id="port-web", mac="fa:16:3e:00:00:01", addresses=("10.1.0.11",))
NEW_NIC = GuestPort(id="port-new", mac="fa:16:3e:00:00:02", addresses=("10.1.0.12",))
NETWORK = Network(projects={"p1"}, cidrs=["10.1.0.0/24"], taken={"10.1.0.11"})
VOLUME = Volume(id=DATA, disk_id=DATA, project="p1", size=1)
DEVICE = BlockDevice(instance="web", volume=DATA, device="/dev/vdb", attachment="a1")
ATTACHMENT = Attachment(id="a1", instance="web", volume=DATA)
# At the time of the backup, the instance `web` has a volume and a port, and `db` has nothing.
RECORDS = Records(
    projects={"p0": "admin", "p1": "main"},
    admin_project="p0",
    instances={"web": instance("web"), "db": instance("db")},
    block_devices=(DEVICE,),
    volumes={DATA: VOLUME},
    attachments=(ATTACHMENT,),
    images={"i1": {"kernel_id": "k1"}, "i2": {}},
    ports={NIC.id: "web"},
    networks={"n1": NETWORK},
)
WEB, DB = guest("web", volumes=HAS_DATA, ports=(NIC,)), guest("db", number=2)
DISKS = {"vms/web_disk": Disk(size=GIB), "vms/db_disk": Disk(size=GIB), DATA_DISK: Disk(size=GIB)}


def plan(*guests, disks=DISKS, survivors=("host1", "host2"), **records):
    """Each port in the metadata of a guest has a NIC."""
    guests = [replace(each, nics={tap_name(port.id): port.mac for port in each.ports} | each.nics) for each in guests]
    return plan_agreement(replace(RECORDS, **records), guests, disks, survivors)


def holders(changes):
    return [(attachment.instance, attachment.volume.id) for attachment in changes.attachments]


def read_guest(folder, state, *, is_saved=False, definition=DEFINITION):
    """Run the script on a node that has a guest of Nova and another VM."""
    shell = Shell(folder)
    shell.write({"ours": definition, "other": "<domain><name>db1</name></domain>"})
    shell.write({"var/lib/nova/instances/ours/unrescue.xml": DEFINITION})
    answers = {
        "hostname": "echo node1.example.net",
        "with-managed-save": "echo ours" if is_saved else ":",
        "list": "echo other; echo ours",
        "domstate": f"echo '{state}'",
        "dumpxml": 'cat "$5"',
    }
    shell.replace("virsh", 'case "$*" in ' + " ".join(f"*{word}*) {answer} ;;" for word, answer in answers.items()) + " esac")
    (found,) = parse_guests(shell.run(shell.move(_READ, "/var/lib/nova")).stdout, "host1")
    return found


def test_the_definition_of_a_guest_tells_what_nova_knew(tmp_path):
    found = read_guest(tmp_path, "running (booted)")
    assert (found.name, found.number, found.node, found.flavor, found.state) == (
        "hello",
        26,
        "node1.example.net",
        TINY,
        "active",
    )
    assert (found.project[:8], found.image[:8]) == ("976e5bd1", "c5800d8c")
    assert (list(found.disks), found.hardware) == (["disk", "disk.config"], {"hw_disk_bus": "virtio"})
    assert [(port.mac, port.addresses) for port in found.ports] == [("fa:16:3e:e8:ee:0e", ("10.1.0.11",))]
    (volume,) = found.volumes
    assert (volume.id, volume.device, volume.connection["auth_username"]) == (DATA, "/dev/vdb", "cinder")


@pytest.mark.parametrize(
    ("text", "state"),
    [
        ("shut off (shutdown)", "stopped"),
        ("shut off (unknown)", "off"),
        ("shut off (saved)", "suspended"),
        ("paused (user)", "paused"),
        ("paused (I/O error)", "active"),
    ],
)
def test_a_shutdown_differs_from_a_power_cut(tmp_path, text, state):
    assert read_guest(tmp_path, text, is_saved=state == "suspended").state == state


@pytest.mark.parametrize(("text", "state"), [("running (booted)", "rescued"), ("shut off (shutdown)", "stopped")])
def test_a_rescued_guest_has_the_disks_that_it_gets_back(tmp_path, text, state):
    rescue_disk = "<disk><source name='vms/ours_disk.rescue'/><target dev='vda'/></disk>"
    found = read_guest(tmp_path, text, definition=re.sub(r"(?s)<disk .*</disk>", rescue_disk, DEFINITION))
    assert (found.state, [volume.id for volume in found.volumes]) == (state, [DATA])
    assert found.disks == {"disk": "/dev/vda", "disk.config": "/dev/hdb"}


def test_only_a_host_without_libvirt_has_no_guests(tmp_path):
    shell = Shell(tmp_path)
    assert parse_guests(shell.run(f"PATH=bin\n{_READ}").stdout, "host1") == ()
    shell.replace("virsh", "exit 1")
    output = shell.run(_READ)
    assert (output.returncode, "systemctl start libvirtd" in output.stderr) == (1, True)


def test_nothing_changes_if_nothing_has_happened():
    assert plan(WEB, DB) == Changes(next_number=3)


def test_the_backup_is_right_if_no_node_has_survived():
    assert plan(survivors=()) == Changes()


@pytest.mark.parametrize(("project", "owner"), [("p1", "p1"), ("younger", "p0")])
def test_a_younger_guest_becomes_an_instance(project, owner):
    changes = plan(WEB, DB, guest("new", number=17, project=project, hardware={"hw_disk_bus": "scsi"}))
    (change,) = changes.instances
    assert (change.is_new, change.project, change.image) == (True, owner, {"kernel_id": "k1", "hw_disk_bus": "scsi"})
    assert changes.next_number == 18


@pytest.mark.parametrize(("numbers", "expected"), [([17], [17]), ([2], [0]), ([0], [0]), ([17, 17], [17, 0])])
def test_a_younger_instance_keeps_the_name_of_its_guest_or_needs_a_reboot(numbers, expected):
    guests = [guest(f"new{index}", number=number) for index, number in enumerate(numbers)]
    changes = plan(WEB, DB, *guests, numbers=frozenset({1, 2}))
    assert [change.number for change in changes.instances] == expected
    assert str(changes.warnings).count("server reboot --hard") == expected.count(0)


def test_the_guest_of_a_deleted_instance_is_left_to_nova():
    assert plan(WEB, DB, guest("old", number=5), deleted_instances=frozenset({"old"})) == Changes(next_number=6)


@pytest.mark.parametrize("change", [{"host": "host2"}, {"flavor": replace(TINY, vcpus=2)}])
def test_a_moved_or_resized_instance_is_counted_again(change):
    moved = replace(DB, **change)
    changes = plan(WEB, moved)
    assert ([change.guest for change in changes.instances], changes.reallocated, changes.warnings) == ([moved], ["db"], [])


@pytest.mark.parametrize(("image", "expected"), [("i2", [{}]), ("shelved", [])])
def test_a_rebuilt_instance_gets_its_image_if_the_cloud_has_that(image, expected):
    assert [change.image for change in plan(WEB, replace(DB, image=image)).instances] == expected


@pytest.mark.parametrize(
    ("saved", "task", "now", "expected"),
    [
        ("active", "", "stopped", ["stopped"]),
        ("stopped", "", "active", ["active"]),
        ("active", "", "suspended", ["suspended"]),
        ("building", "spawning", "active", ["active"]),
        ("active", "powering-off", "active", ["active"]),
        ("active", "", "off", []),  # after a power cut, Nova starts it
        ("stopped", "", "off", []),
        ("paused", "", "off", ["stopped"]),
        ("resized", "", "active", []),
        ("active", "deleting", "active", []),
        ("soft-delete", "", "stopped", []),
    ],
)
def test_an_instance_takes_the_state_of_its_guest(saved, task, now, expected):
    instances = {**RECORDS.instances, "db": instance("db", state=saved, task=task)}
    assert [change.state for change in plan(WEB, replace(DB, state=now), instances=instances).instances] == expected


@pytest.mark.parametrize("state", ["active", "stopped"])
def test_the_old_definition_of_an_unconfirmed_resize_is_ignored(state):
    old, new = replace(DB, state="stopped", defined="2026-11-01"), replace(DB, host="host2", state=state, defined="2026-11-02")
    assert [change.guest for change in plan(old, WEB, new).instances] == [new]
    assert twin_blockers([old, new]) == []


def test_a_deleted_instance_comes_back_stopped_with_its_free_volume():
    changes = plan(DB)
    assert (changes.stopped, changes.old_block_devices, changes.port_owners) == (["web"], [], {})
    assert "`openstack server start web`" in changes.warnings[0]


@pytest.mark.parametrize(
    ("survivors", "disks", "kept"),
    [
        (["host1"], DISKS, [("web", DATA)]),
        ([], {DATA_DISK: Disk(size=GIB)}, [("web", DATA)]),  # it has lost its own disk
        ([], DISKS, []),  # it starts as it was
        (["host1"], {"vms/web_disk": Disk(size=GIB)}, []),  # the record of the lost volume is deleted
    ],
)
def test_the_advised_deletion_of_an_instance_takes_no_volume_along(survivors, disks, kept):
    assert plan(DB, survivors=survivors, disks=disks).kept_volumes == kept


def test_the_warnings_say_where_the_data_of_a_shelved_instance_are():
    assert "If it was shelved, its newer data are in an image" in plan(DB).warnings[0]
    warnings = loss_warnings([], {"images/i9": Disk(size=GIB), "vms/old_disk": Disk(size=GIB)})
    assert ["the only copy" in warning for warning in warnings] == [True, False]


def test_a_deleted_instance_comes_back_with_its_root_volume():
    instances, root = {"web": instance("web", image="")}, replace(DEVICE, is_root=True)
    changes = plan(instances=instances, block_devices=(root,), disks={DATA_DISK: Disk(size=GIB)})
    assert (changes.stopped, "`openstack server start web`" in changes.warnings[0]) == (["web"], True)


@pytest.mark.parametrize("saved", [{"task": "deleting"}, {"state": "building"}])
def test_nova_finishes_what_had_no_guest_yet_or_should_have_none(saved):
    assert plan(WEB, instances={**RECORDS.instances, "db": instance("db", **saved)}) == Changes(next_number=2)


def test_a_reverted_resize_cannot_be_confirmed():
    instances = {**RECORDS.instances, "db": instance("db", state="resized", host="host2")}
    assert [change.state for change in plan(WEB, DB, instances=instances).instances] == ["active"]


def test_no_start_is_advised_for_an_instance_without_its_disk():
    assert plan(WEB, disks={DATA_DISK: Disk(size=GIB)}).warnings == []


@pytest.mark.parametrize(
    "web", [[replace(WEB, volumes=())], [replace(WEB, state="stopped")], []], ids=["runs", "stale", "lost"]
)
def test_a_volume_that_was_handed_over_has_one_writer(web):
    changes = plan(*web, replace(DB, volumes=HAS_DATA), survivors=())
    assert (changes.old_block_devices, changes.old_attachments) == ([("web", DATA)], {"a1": DATA})
    assert holders(changes) == [("db", DATA)]


def test_a_volume_for_several_instances_keeps_them():
    changes = plan(replace(DB, volumes=HAS_DATA), survivors=(), volumes={DATA: replace(VOLUME, is_shared=True)})
    assert (changes.old_block_devices, holders(changes)) == ([], [("db", DATA)])


@pytest.mark.parametrize(
    ("web", "db", "is_shared", "expected"),
    [
        ("stopped", "stopped", False, []),
        ("active", "stopped", True, [("db", DATA)]),
        ("active", "active", False, [("db", DATA)]),  # the records must not hide a writer that exists
    ],
)
def test_a_volume_in_two_definitions(web, db, is_shared, expected):
    volumes = {DATA: replace(VOLUME, is_shared=is_shared)}
    changes = plan(replace(WEB, state=web), replace(DB, state=db, volumes=HAS_DATA), volumes=volumes)
    assert (changes.old_block_devices, holders(changes)) == ([], expected)


def test_a_deleted_volume_is_not_attached():
    changes = plan(WEB, DB, volumes={DATA: replace(VOLUME, is_deleted=True)}, block_devices=(), attachments=())
    assert changes.attachments == []


def test_the_record_of_a_deleted_instance_is_left_to_nova():
    assert plan(replace(DB, volumes=HAS_DATA), instances={"db": instance("db")}).old_block_devices == []


def test_a_detached_volume_is_free():
    changes = plan(replace(WEB, volumes=()), DB)
    assert (changes.old_block_devices, changes.old_attachments, changes.attachments) == ([("web", DATA)], {"a1": DATA}, [])


def test_an_instance_whose_root_volume_is_in_other_use_stays_off():
    changes = plan(replace(DB, volumes=HAS_DATA), survivors=(), block_devices=(replace(DEVICE, is_root=True),))
    assert (changes.stopped, "cannot start" in changes.warnings[0]) == (["web"], True)


def test_a_volume_without_its_disk_does_not_keep_an_instance_from_starting():
    changes = plan(survivors=(), disks={"vms/web_disk": Disk(size=GIB)})
    assert (changes.old_block_devices, changes.old_attachments, changes.stopped) == ([("web", DATA)], {"a1": DATA}, [])


@pytest.mark.parametrize(
    "records",
    [
        {"attachments": (replace(ATTACHMENT, is_complete=False),)},
        {"block_devices": ()},
        {"block_devices": (replace(DEVICE, device="/dev/vdc"),)},
    ],
)
def test_an_incomplete_attachment_is_recorded_again(records):
    changes = plan(WEB, DB, **records)
    assert (changes.old_attachments, changes.old_block_devices, holders(changes)) == ({"a1": DATA}, [], [("web", DATA)])


def test_a_younger_volume_belongs_to_the_project_that_uses_it():
    on_volume = replace(DB, volumes=(GuestVolume(id=YOUNG, device="/dev/vda"),))
    changes = plan(WEB, on_volume, disks={**DISKS, f"volumes/volume-{YOUNG}": Disk(size=2 * GIB)})
    assert changes.volumes == [NewVolume(id=YOUNG, project="p1", size=2, is_bootable=True)]
    assert (holders(changes), changes.attachments[0].is_root, changes.warnings) == ([("db", YOUNG)], True, [])


def test_an_unused_younger_volume_goes_to_the_administrator_with_its_snapshots():
    disk = Disk(size=GIB, snapshots={f"snapshot-{SNAPSHOT}": GIB, f"volume-{DATA}.clone_snap": GIB})
    changes = plan(WEB, DB, disks={**DISKS, f"volumes/volume-{YOUNG}": disk, f"volumes/volume-{SNAPSHOT}.deleted": disk})
    assert changes.volumes == [NewVolume(id=YOUNG, project="p0", size=1)]
    assert changes.snapshots == [NewSnapshot(id=SNAPSHOT, volume=YOUNG, size=1)]


@pytest.mark.parametrize(("project", "owners"), [("p2", {DATA: "p2"}), ("younger", {DATA: "p0"}), ("p1", {})])
def test_a_transferred_volume_stays_with_the_project_that_uses_it(project, owners):
    holder = replace(DB, project=project, volumes=HAS_DATA)
    assert plan(replace(WEB, state="stopped"), holder, projects={**RECORDS.projects, "p2": "other"}).volume_owners == owners


def test_a_recorded_attachment_to_another_project_is_no_transfer():
    assert plan(WEB, DB, volumes={DATA: replace(VOLUME, project="p0")}).volume_owners == {}


def test_a_deleted_volume_is_not_revived_by_its_disk():
    volumes = {**RECORDS.volumes, YOUNG: Volume(id=YOUNG, disk_id=YOUNG, project="p1", size=1, is_deleted=True)}
    disks = {**DISKS, f"volumes/volume-{YOUNG}": Disk(size=2 * GIB)}
    assert plan(WEB, DB, disks=disks, volumes=volumes) == Changes(next_number=3)


@pytest.mark.parametrize(("size", "expected"), [(3 * GIB, {DATA: 3}), (GIB // 2, {})])
def test_an_extended_volume_gets_its_size(size, expected):
    assert plan(WEB, DB, disks={**DISKS, DATA_DISK: Disk(size=size)}).sizes == expected


@pytest.mark.parametrize(("in_ceph", "lost"), [({}, [SNAPSHOT]), ({f"snapshot-{SNAPSHOT}": GIB}, [])])
def test_a_deleted_snapshot_does_not_look_available(in_ceph, lost):
    disks = {**DISKS, DATA_DISK: Disk(size=GIB, snapshots=in_ceph)}
    snapshots = {SNAPSHOT: Snapshot(volume=DATA, status="available"), "old": Snapshot(volume=DATA, status="deleted")}
    changes = plan(WEB, DB, disks=disks, snapshots=snapshots)
    assert (changes.lost_snapshots, changes.snapshots) == (lost, [])


@pytest.mark.parametrize("projects", [{"p1"}, {"p0", "*"}])
def test_a_younger_port_keeps_its_id_and_its_address(projects):
    networks = {"n1": replace(NETWORK, projects=projects), "of a stranger": replace(NETWORK, projects={"p2"})}
    changes = plan(WEB, replace(DB, ports=(NEW_NIC,)), networks=networks)
    expected = NewPort(id=NEW_NIC.id, instance="db", project="p1", network="n1", mac=NEW_NIC.mac, addresses=NEW_NIC.addresses)
    assert (changes.ports, changes.warnings) == ([expected], [])


@pytest.mark.parametrize(("projects", "owners"), [({"p0"}, []), ({"p0", "*"}, ["p0"])])
def test_a_guest_of_a_younger_project_gets_no_port_in_a_private_network_of_admin(projects, owners):
    changes = plan(
        WEB, DB, guest("new", project="younger", ports=(NEW_NIC,)), networks={"n1": replace(NETWORK, projects=projects)}
    )
    assert [port.project for port in changes.ports] == owners


@pytest.mark.parametrize(("automatic", "expected"), [(["fd00::/64"], ("10.1.0.12",)), ([], ("10.1.0.12", "fd00::1"))])
def test_an_address_from_slaac_is_left_to_neutron(automatic, expected):
    network = replace(NETWORK, cidrs=["10.1.0.0/24", "fd00::/64"], automatic=automatic)
    changes = plan(WEB, replace(DB, ports=(replace(NEW_NIC, addresses=("10.1.0.12", "fd00::1")),)), networks={"n1": network})
    assert ([port.addresses for port in changes.ports], changes.warnings) == ([expected], [])


def test_no_reboot_is_advised_for_a_stopped_guest():
    """A hard reboot would start it."""
    stopped = guest("new", number=0, state="stopped", ports=(replace(NEW_NIC, addresses=NIC.addresses),))
    changes = plan(WEB, DB, stopped)
    report_new_ports(changes, {"new": stopped}, existing=[NEW_NIC.id])
    assert ("has a new address" in changes.warnings[-1], "reboot" in str(changes.warnings)) == (True, False)


def test_no_address_is_given_twice():
    changes = plan(replace(DB, ports=(replace(NEW_NIC, addresses=NIC.addresses),)), survivors=())
    report_new_ports(changes, {"db": DB}, existing=[NEW_NIC.id])
    assert (changes.ports[0].addresses, "`openstack server reboot --hard db`" in changes.warnings[0]) == ((), True)


@pytest.mark.parametrize("networks", [{"n1": replace(NETWORK, cidrs=["10.2.0.0/24"])}, {"n1": NETWORK, "n2": NETWORK}])
def test_a_network_is_never_guessed(networks):
    changes = plan(WEB, replace(DB, ports=(NEW_NIC,)), networks=networks)
    assert (changes.ports, "`openstack server add network db NETWORK`" in changes.warnings[0]) == ([], True)


@pytest.mark.parametrize("addresses", [(), ("10.1.0.12", "fd00::1")])
def test_a_network_must_have_all_addresses_of_a_port(addresses):
    assert plan(WEB, replace(DB, ports=(replace(NEW_NIC, addresses=addresses),))).ports == []


def test_a_stopped_guest_keeps_a_port_that_its_metadata_lack(tmp_path):
    """Nova's attach_interface writes the NIC to both definitions, but the metadata only to the live one."""
    found = read_guest(tmp_path, "shut off (shutdown)", definition=re.sub(r"(?s)<nova:port .*</nova:port>", "", DEFINITION))
    stopped = replace(DB, state=found.state, nics=found.nics, ports=found.ports)
    changes = plan(WEB, stopped, ports={NIC.id: "web", "72919959-8f07-47f9-bd41-e7c8b1b82681": "db"})
    assert (changes.port_owners, changes.warnings) == ({}, [])
    (warning,) = plan(WEB, stopped).warnings
    assert ("has lost its port fa:16:3e:e8:ee:0e" in warning, "reboot" in warning) == (True, False)


def test_a_port_in_two_definitions_belongs_to_the_live_guest():
    changes = plan(replace(WEB, state="stopped"), replace(DB, ports=(NIC,)))
    assert (changes.port_owners, changes.notes[-1]) == ({NIC.id: "db"}, f"The port {NIC.id} is now attached to db.")


@pytest.mark.parametrize(("ports", "owner"), [((), ""), ((NIC,), "db")])
def test_a_port_follows_its_nic(ports, owner):
    assert plan(replace(WEB, ports=()), replace(DB, ports=ports)).port_owners == {NIC.id: owner}


@pytest.mark.parametrize("ports", [(NIC, NEW_NIC), (NEW_NIC, NIC)])
def test_the_nics_keep_their_order(ports):
    """Nova sorts only the ports of which it has a record."""
    assert plan(replace(WEB, ports=ports), DB).nics == {"web": [(port.id, port.mac) for port in ports]}
    assert plan(replace(WEB, ports=ports), DB, ports={NIC.id: "web", NEW_NIC.id: "web"}).nics == {}
    assert plan(WEB, replace(DB, ports=(NEW_NIC,))).nics == {}


def test_a_disk_is_removed_without_harm_to_its_clones():
    rows = [
        {"image": "base", "size": GIB},
        {"image": "base", "snapshot": "snap", "size": GIB, "protected": "true"},
        {"image": "clone", "size": GIB, "parent": {"pool": "images", "image": "base", "snapshot": "snap"}},
    ]
    advice = unknown_disk_advice("images/base", parse_disks(json.dumps(rows), "images"))
    assert "`rbd flatten images/clone && rbd snap unprotect images/base@snap && rbd snap purge images/base && rbd rem" in advice
