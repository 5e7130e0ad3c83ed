"""Cinder: volumes, on the controller and on storage nodes."""

from nornir_stack.tasks.ceph.door import CEPH_CONF
from nornir_stack.tasks.openstack.ceph import pools
from nornir_stack.tasks.openstack.services.common_options import (
    AUTHORITY,
    BEHIND_PROXY,
    ONE_THREAD,
    authtoken,
    keystone_login,
    merge_sections,
    messaging,
)
from nornir_stack.tasks.openstack.services.service_definition import (
    CatalogEntry,
    Database,
    Files,
    MigrationCommand,
    Port,
    Purge,
    PurgeCommand,
    RestartRule,
    Section,
    Service,
)
from nornir_stack.tasks.openstack.services.topology_values import CephStorage, TopologyValues
from nornir_stack.tasks.openstack.settings import CEPH_SHARE, CinderSettings

_API = CatalogEntry("volumev3", "https://{}:8776/v3/%(project_id)s")
CINDER_CONF = "/etc/cinder/cinder.conf"
VOLUME_PACKAGES = ("cinder-volume", "lvm2", "tgt")
BACKEND = "lvm"
CEPH_BACKEND = "ceph"  # also its host, so that the volumes do not belong to one controller
BACKUP = "cinder-backup"  # a package, and its unit
# Without cinder-backup the API accepts a backup, which then ends in `error`.
BACKUP_POLICY = "/etc/cinder/policy.d/50-nornir-stack-backups.yaml"
NO_BACKUPS = '"backup:create": "!"\n'
_BACKUPS_IN_SWIFT: dict[str, Section] = {
    "DEFAULT": {
        "backup_driver": "cinder.backup.drivers.swift.SwiftBackupDriver",
        "swift_catalog_info": "object-store:swift:internalURL",
        "backup_swift_service_auth": True,  # a long backup outlasts the token of its user
    }
}
# Cinder's own list, and `signature_verified`. If that is the only other property of a volume, Cinder 26 cannot upload the volume as an
# image: it filters the property out, and sends Glance an empty mapping (cinder/image/glance.py, _translate_to_glance).
_CORE_PROPERTIES = "checksum,container_format,disk_format,image_name,image_id,min_disk,min_ram,name,size,signature_verified"
# The APIs of Cinder and Nova call each other. If all their processes do so at the same time, only a timeout ends the wait.
_NOVA_SECONDS = 30
_FILTERS = (
    "AvailabilityZoneFilter,CapacityFilter,CapabilitiesFilter,DriverFilter"  # Cinder's own, and that for `filter_function`
)
# CapacityFilter adds up only the sizes of volumes. This counts what the pool really stores, so also the old blocks of snapshots.
_HAS_ROOM = f"capabilities.free_capacity_gb * 100 >= capabilities.total_capacity_gb * {100 - CEPH_SHARE}"
_DRIVERS = {
    "lvm": "cinder.volume.drivers.lvm.LVMVolumeDriver",
    "fake": "cinder.tests.fake_driver.FakeLoggingVolumeDriver",
}


def _common(topology: TopologyValues, address: str) -> dict[str, Section]:
    return {
        "DEFAULT": {
            "my_ip": address,
            "transport_url": topology.private_transport_url,
            "auth_strategy": "keystone",
            "glance_api_servers": f"https://{topology.internal_host}:9292",
            "glance_ca_certificates_file": AUTHORITY,
        },
        "database": {"connection": topology.database_url("cinder")},
        "keystone_authtoken": authtoken(topology, "cinder", _API),
        "service_user": {**keystone_login(topology, "cinder"), "send_service_user_token": True, "region_name": None},
        "nova": {**keystone_login(topology, "cinder"), "interface": "internal", "timeout": _NOVA_SECONDS},
        **BEHIND_PROXY,
        **messaging(topology),
    }


def _configuration(topology: TopologyValues) -> Files:
    if own := topology.volume_nodes.get(topology.controller):
        # cinder-volume reads the same file, which must not change after the other services started.
        return volume_configuration(topology, topology.address, own)
    sections = _common(topology, topology.address)
    if topology.ceph:
        sections = merge_sections(sections, _in_ceph(topology.ceph), _BACKUPS_IN_SWIFT)
    return {CINDER_CONF: sections}


def _in_ceph(ceph: CephStorage) -> dict[str, Section]:
    """Return the options for volumes in Ceph."""
    return {
        "DEFAULT": {"enabled_backends": CEPH_BACKEND, "scheduler_default_filters": _FILTERS},
        CEPH_BACKEND: {
            "volume_driver": "cinder.volume.drivers.rbd.RBDDriver",
            "volume_backend_name": CEPH_BACKEND,
            "backend_host": CEPH_BACKEND,
            "rbd_pool": pools.VOLUMES,
            "rbd_user": ceph.users["cinder"],
            "rbd_ceph_conf": CEPH_CONF,
            "rbd_secret_uuid": ceph.secrets["cinder"],
            # Cinder's default is 20 times the space. A full Ceph freezes all instances.
            "max_over_subscription_ratio": "1.0",
            "reserved_percentage": 100 - CEPH_SHARE,
            "filter_function": _HAS_ROOM,
        },
    }


def _ceph_programs(topology: TopologyValues) -> tuple[str, ...]:
    if not topology.ceph:
        return ()
    return ("cinder-volume", BACKUP) if topology.has_backups else ("cinder-volume",)


def volume_configuration(topology: TopologyValues, address: str, own: CinderSettings) -> Files:
    """Return the options of a storage node that exports volumes by iSCSI from its own address."""
    sections = merge_sections(_common(topology, address), {"DEFAULT": {"enabled_backends": BACKEND}}, _BACKUPS_IN_SWIFT)
    sections[BACKEND] = {
        "volume_driver": _DRIVERS[own.backend],
        "volume_backend_name": BACKEND,
        "volume_group": own.volume_group,
        # Cinder's default is 20 times the space. A full thin pool breaks the file systems of all its volumes.
        "max_over_subscription_ratio": "1.0",
        "target_protocol": "iscsi",
        # Must be the installed helper. With another helper Cinder reports no iSCSI type.
        "target_helper": "tgtadm",
        "target_ip_address": address,
    }
    return {CINDER_CONF: sections}


def _ports(topology: TopologyValues) -> tuple[Port, ...]:
    if not topology.volume_nodes:  # cinder-volume depends on the package of tgt, even if the volumes are in Ceph
        return (Port("iSCSI", "3260/tcp", "controller", "controller", all_addresses=True),)
    # Storage nodes attach volumes too, for backups and copies.
    return (
        Port("iSCSI", "3260/tcp", "storage", "compute", all_addresses=True),
        Port("iSCSI", "3260/tcp", "storage", "storage", all_addresses=True),
    )


CINDER = Service(
    name="cinder",
    restart_rules=(
        RestartRule(
            (CINDER_CONF,),
            ("cinder-api|apache2", "cinder-scheduler", "cinder-volume", "cinder-backup"),
            ("openstack-cinder-api", "openstack-cinder-scheduler", "openstack-cinder-volume", "openstack-cinder-backup"),
        ),
    ),
    needed=lambda topology: topology.has_volumes,
    packages=("cinder-api", "cinder-scheduler"),
    units=("cinder-api", "cinder-scheduler"),
    driver_packages=_ceph_programs,
    driver_units=_ceph_programs,
    single_units=("cinder-volume",),  # several would need a service for locks
    configuration=_configuration,
    defaults={CINDER_CONF: {"DEFAULT": {"glance_core_properties": _CORE_PROPERTIES}}},
    uwsgi=("/etc/cinder/cinder-api-uwsgi.ini",),
    threads=ONE_THREAD,
    catalog_entry=_API,
    ports=_ports,
    private_files=("cinder.conf", "api-paste.ini", "rootwrap.conf"),
    databases=(Database("cinder", "cinder/db/migrations/versions"),),
    migrations=(MigrationCommand(("cinder-manage", "db", "sync")),),
    # cinder-manage(1), "db purge". Its argument is an age in days.
    purge=Purge(databases="^cinder$", commands=(PurgeCommand(("cinder-manage", "db", "purge", "{days}")),)),
)
