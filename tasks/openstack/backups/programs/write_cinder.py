"""Change Cinder's records while Cinder is stopped. Stdin has the URL of the database, and the fields of `Changes`."""

import json
import sys

from cinder.cmd import manage  # it registers all options

# isort: split
from cinder import context, db, objects
from cinder.volume import volume_types
from oslo_config import cfg

request = json.load(sys.stdin)
cfg.CONF([], project="cinder")
cfg.CONF.set_override("connection", request["database"], "database")
objects.register_all()
admin = context.get_admin_context()

for volume in request["volumes"]:
    service = objects.Service.get_by_args(admin, request["backend"].partition("#")[0], "cinder-volume")
    values = {
        "id": volume["id"],
        "display_name": "recovered",
        "project_id": volume["project"],
        "size": volume["size"],
        "bootable": volume["is_bootable"],
        "status": "available",
        "attach_status": "detached",
        "host": request["backend"],
        "service_uuid": service.uuid,
        "availability_zone": service.availability_zone,
        "volume_type_id": volume_types.get_default_volume_type()["id"],
        "shared_targets": False,
    }
    db.volume_create(admin, values)

for uuid, size in request["sizes"].items():
    db.volume_update(admin, uuid, {"size": size})

for uuid, project in request["volume_owners"].items():
    db.volume_update(admin, uuid, {"project_id": project})
    for snapshot in db.snapshot_get_all_for_volume(admin, uuid):
        db.snapshot_update(admin, snapshot["id"], {"project_id": project})

for snapshot in request["snapshots"]:
    volume = db.volume_get(admin, snapshot["volume"])
    values = {name: volume[name] for name in ("project_id", "user_id", "volume_type_id")}
    values |= {"id": snapshot["id"], "volume_id": snapshot["volume"], "volume_size": snapshot["size"]}
    db.snapshot_create(admin, {**values, "display_name": "recovered", "status": "available", "progress": "100%"})

for uuid in request["lost_snapshots"]:
    db.snapshot_update(admin, uuid, {"status": "error"})

for uuid, volume in request["old_attachments"].items():
    db.volume_detached(admin, volume, uuid)

for attachment in request["attachments"]:
    volume, host = attachment["volume"], attachment["host"]
    values = {
        "id": attachment["id"],
        "volume_id": volume["id"],
        "connection_info": json.dumps({**volume["connection"], "driver_volume_type": "rbd", "attachment_id": attachment["id"]}),
        "connector": json.dumps({"host": host, "mountpoint": volume["device"]}),
    }
    db.volume_attach(admin, values)
    db.volume_attached(
        admin, attachment["id"], attachment["instance"], host, volume["device"], volume["connection"]["access_mode"]
    )

manage.QuotaCommands().sync(None)
