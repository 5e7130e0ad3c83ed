"""Change Nova's records while Nova is stopped. Stdin has the URLs of its databases, and the fields of `Changes`."""

import json
import os
import sys
from contextlib import suppress
from typing import Any

import sqlalchemy
from nova import conf, config, context, exception, objects, utils
from nova.compute import power_state
from nova.db.main import api as database
from nova.network.model import NetworkInfo
from oslo_utils import timeutils

# At its start, nova-compute starts an instance with RUNNING whose guest is off.
POWER = {"stopped": power_state.SHUTDOWN, "suspended": power_state.SHUTDOWN, "paused": power_state.PAUSED}
SIZES = ("vcpus", "memory_mb", "root_gb", "ephemeral_gb")
RENUMBER = "UPDATE instances SET id = :id WHERE uuid = :uuid"


def find_flavor(admin: Any, wanted: dict[str, Any]) -> Any:
    """Return the flavor of a guest. An instance has its own copy, so a flavor that is younger than the backup needs no record."""
    with suppress(exception.FlavorNotFound):
        flavor = objects.Flavor.get_by_name(admin, wanted["name"])
        if all(flavor[name] == value for name, value in wanted.items()):
            return flavor
    defaults = {"id": 0, "extra_specs": {}, "rxtx_factor": 1.0, "vcpu_weight": 0, "disabled": False, "is_public": False}
    return objects.Flavor(flavorid=wanted["name"], **wanted, **defaults)


def find_node(admin: Any, guest: dict[str, Any]) -> int | None:
    """Return the ID of a guest's node. A node that is younger than the backup gets a service, without which it would not start."""
    if not objects.Service.get_by_host_and_binary(admin, guest["host"], "nova-compute"):
        objects.Service(admin, host=guest["host"], binary="nova-compute", topic="compute", report_count=0).create()
    with suppress(exception.ComputeHostNotFound):
        return int(objects.ComputeNode.get_by_host_and_nodename(admin, guest["host"], guest["node"]).id)
    return None  # nova-compute fills it in


def follow_guest(admin: Any, instance: Any, change: dict[str, Any]) -> None:
    """Set the fields that a guest determines."""
    guest = change["guest"]
    instance.host, instance.node, instance.compute_id = guest["host"], guest["node"], find_node(admin, guest)
    instance.vm_state, instance.task_state = change["state"], None
    instance.power_state = POWER.get(change["state"], power_state.RUNNING)
    if change["is_new"] or not instance.launched_at:
        instance.launched_at = timeutils.utcnow()
    if change["is_new"] or any(instance.flavor[name] != value for name, value in guest["flavor"].items()):
        instance.flavor = find_flavor(admin, guest["flavor"])
        instance.instance_type_id = instance.flavor.id
        instance.update({name: instance.flavor[name] for name in SIZES})
    if (image := change["image"]) is not None:
        instance.image_ref = guest["image"]
        instance.kernel_id, instance.ramdisk_id = image.get("kernel_id", ""), image.get("ramdisk_id", "")
        others = {name: value for name, value in instance.system_metadata.items() if not name.startswith("image_")}
        inherited = utils.get_system_metadata_from_image({"properties": image}, instance.flavor)
        instance.system_metadata = {**others, **inherited, "image_base_image_ref": guest["image"]}


def update_instance(admin: Any, change: dict[str, Any]) -> None:
    """Let an instance describe its guest. The scheduler takes its flavor from the request."""
    instance = objects.Instance.get_by_uuid(admin, change["guest"]["id"], expected_attrs=["flavor", "system_metadata"])
    follow_guest(admin, instance, change)
    instance.save()
    spec = objects.RequestSpec.get_by_instance_uuid(admin, instance.uuid)
    spec.flavor = instance.flavor
    spec.save()


def create_instance(admin: Any, change: dict[str, Any]) -> None:
    """Create the records that the API and the conductor have for each instance."""
    guest = change["guest"]
    instance = objects.Instance(
        admin,
        uuid=guest["id"],
        display_name=guest["name"],
        hostname=utils.sanitize_hostname(guest["name"], "server"),
        project_id=change["project"],
        user_id=guest["user"],
        reservation_id=utils.generate_uid("r"),
        launch_index=0,
        availability_zone=conf.CONF.default_availability_zone,
        root_device_name=guest["root_device"],
        config_drive="True" if "disk.config" in guest["disks"] else "",
        system_metadata={},
        metadata={},
        keypairs=objects.KeyPairList(objects=[]),
        pci_requests=objects.InstancePCIRequests(requests=[]),
        info_cache=objects.InstanceInfoCache(instance_uuid=guest["id"], network_info=NetworkInfo()),
    )
    follow_guest(admin, instance, change)
    instance.create()
    if change["number"]:  # Nova makes the name of the guest from it, and `create` refuses an ID. Other tables refer to the UUID
        with database.get_engine().begin() as connection:
            connection.execute(sqlalchemy.text(RENUMBER), {"id": change["number"], "uuid": guest["id"]})
    create_own_disks(admin, guest)

    # The API may have accepted the instance just before the backup.
    for kind in (objects.BuildRequest, objects.RequestSpec, objects.InstanceMapping):
        with suppress(exception.NotFound):
            kind.get_by_instance_uuid(admin, instance.uuid).destroy()
    owner = {"project_id": instance.project_id, "user_id": instance.user_id}
    arguments: dict[str, Any] = {
        "numa_topology": None,
        "filter_properties": {},
        "instance_group": None,
        "availability_zone": None,
    }
    spec = objects.RequestSpec.from_components(
        admin, instance.uuid, instance.image_meta, instance.flavor, pci_requests=instance.pci_requests, **arguments, **owner
    )
    spec.is_bfv = not guest["image"]
    spec.create()
    cell = next(cell for cell in objects.CellMappingList.get_all(admin) if not cell.is_cell0())
    objects.InstanceMapping(admin, instance_uuid=instance.uuid, cell_mapping=cell, queued_for_delete=False, **owner).create()


def create_own_disks(admin: Any, guest: dict[str, Any]) -> None:
    """Record the root disk and the ephemeral disks of a guest. Nova takes the swap disk from the flavor."""
    for name, device in guest["disks"].items():
        values = {"instance_uuid": guest["id"], "destination_type": "local", "device_name": device, "device_type": "disk"}
        if name == "disk":
            values |= {"source_type": "image", "image_id": guest["image"], "boot_index": 0}
        elif name.startswith("disk.eph"):
            values |= {"source_type": "blank", "volume_size": guest["flavor"]["ephemeral_gb"], "boot_index": -1}
        else:
            continue
        objects.BlockDeviceMapping(admin, delete_on_termination=True, **values).create()


def attach_volume(admin: Any, attachment: dict[str, Any]) -> None:
    """Record a volume of an instance. An existing record keeps the wish of the owner to delete the volume with the instance."""
    volume = attachment["volume"]
    connection = {"driver_volume_type": "rbd", "data": volume["connection"], "serial": volume["id"], "volume_id": volume["id"]}
    values = {"attachment_id": attachment["id"], "device_name": volume["device"], "connection_info": json.dumps(connection)}
    try:
        device = objects.BlockDeviceMapping.get_by_volume_and_instance(admin, volume["id"], attachment["instance"])
    except exception.VolumeBDMNotFound:
        values |= {"instance_uuid": attachment["instance"], "volume_id": volume["id"], "disk_bus": volume["bus"]}
        values |= {"source_type": "volume", "destination_type": "volume", "device_type": "disk", "delete_on_termination": False}
        objects.BlockDeviceMapping(admin, boot_index=0 if attachment["is_root"] else None, **values).create()
    else:
        device.update(values)
        device.save()


def record_nics(admin: Any, uuid: str, nics: list[list[str]]) -> None:
    """Record the ports of an instance again. Nova sorts them by the IDs of these records (`_get_ordered_port_list`)."""
    for port, mac in nics:
        tag = None
        if old := objects.VirtualInterface.get_by_uuid(admin, port):
            tag = old.tag if old.instance_uuid == uuid else None
            old.destroy()
        objects.VirtualInterface(admin, uuid=port, instance_uuid=uuid, address=f"{mac}/{port}", tag=tag).create()


def main() -> None:
    """Make all changes."""
    request = json.load(sys.stdin)
    # For oslo.config, the environment comes before the files. RabbitMQ does not run yet.
    os.environ["OS_DATABASE__CONNECTION"] = request["database"]
    os.environ["OS_API_DATABASE__CONNECTION"] = request["api_database"]
    os.environ["OS_OSLO_MESSAGING_NOTIFICATIONS__TRANSPORT_URL"] = "fake:/"
    config.parse_args(["nova-manage"])
    objects.register_all()
    admin = context.get_admin_context()

    with database.get_engine().begin() as connection:  # MariaDB never lowers the counter below the highest row
        connection.execute(sqlalchemy.text(f"ALTER TABLE instances AUTO_INCREMENT = {int(request['next_number'])}"))
    for change in request["instances"]:
        if change["is_new"]:
            create_instance(admin, change)
        else:
            update_instance(admin, change)
    for uuid, nics in request["nics"].items():
        record_nics(admin, uuid, nics)
    for uuid in request["stopped"]:
        instance = objects.Instance.get_by_uuid(admin, uuid)
        instance.vm_state, instance.task_state, instance.power_state = "stopped", None, power_state.SHUTDOWN
        instance.save()
    for uuid, volume in request["old_block_devices"]:
        objects.BlockDeviceMapping.get_by_volume_and_instance(admin, volume, uuid).destroy()
    for uuid, volume in request["kept_volumes"]:
        device = objects.BlockDeviceMapping.get_by_volume_and_instance(admin, volume, uuid)
        device.delete_on_termination = False
        device.save()
    for attachment in request["attachments"]:
        attach_volume(admin, attachment)


main()
