"""Glance: images."""

from pathlib import Path

from nornir_stack.tasks.ceph.door import CEPH_CONF
from nornir_stack.tasks.openstack.ceph import pools
from nornir_stack.tasks.openstack.services.common_options import (
    BEHIND_PROXY,
    LOOPBACK,
    authtoken,
    merge_sections,
    messaging,
    notifications,
    workers,
)
from nornir_stack.tasks.openstack.services.service_definition import (
    CatalogEntry,
    Database,
    Files,
    MigrationCommand,
    Purge,
    PurgeCommand,
    RestartRule,
    Section,
    Service,
)
from nornir_stack.tasks.openstack.services.topology_values import TopologyValues

_API = CatalogEntry("image", "https://{}:9292")
GLANCE_CONF = "/etc/glance/glance-api.conf"
_PASTE_INI = "/etc/glance/glance-api-paste.ini"
_FORMAT_CHECK = "nornir_stack_glance"  # the name of glance_formats.py on a host
FILE_BACKEND, CEPH_BACKEND = "files:file", "ceph:rbd"
# With `show_multiple_locations`, a member could give an own image the location of another project's private image, and download
# that. Only Nova needs to set locations, and it sends the token of a service.
LOCATION_POLICY = "/etc/glance/policy.d/50-nornir-stack-locations.yaml"
LOCATION_RULES = "set_image_location: service_roles:service\nadd_image_location: service_roles:service\n"
_IN_FILES: dict[str, Section] = {
    "DEFAULT": {"enabled_backends": FILE_BACKEND},
    "glance_store": {"default_backend": "files"},
    "files": {"filesystem_store_datadir": "/var/lib/glance/images"},
}
_IN_CEPH: dict[str, Section] = {
    # Nova and Cinder clone an image only if they see its location. Snapshots of instances need the second option.
    "DEFAULT": {"enabled_backends": CEPH_BACKEND, "show_image_direct_url": True, "show_multiple_locations": True},
    "glance_store": {"default_backend": "ceph"},
    "ceph": {
        "rbd_store_pool": pools.IMAGES,
        "rbd_store_ceph_conf": CEPH_CONF,
        "rbd_thin_provisioning": True,
    },
    # Ceph clones only raw images. Glance converts an image that is imported, and Debian's service reads these options only here.
    "image_import_opts": {"image_import_plugins": "[image_conversion]"},
    "image_conversion": {"output_format": "raw"},
}


def _configuration(topology: TopologyValues) -> Files:
    sections: dict[str, Section] = {
        "DEFAULT": {
            **({"transport_url": topology.transport_url} if topology.telemetry else {}),
            "bind_host": LOOPBACK,
            **workers(topology, "workers"),
        },
        **messaging(topology),
        **notifications(topology),
        **BEHIND_PROXY,
        "database": {"connection": topology.database_url("glance")},
        "keystone_authtoken": authtoken(topology, "glance", _API),
        "paste_deploy": {"flavor": "keystone"},
        # For imports, which Glance always announces.
        "os_glance_staging_store": {"filesystem_store_datadir": "/var/lib/glance/staging"},
        "os_glance_tasks_store": {"filesystem_store_datadir": "/var/lib/glance/tasks"},
    }
    if topology.ceph:
        sections["ceph"] = {"rbd_store_user": topology.ceph.users["glance"]}
    return {
        GLANCE_CONF: merge_sections(_IN_CEPH if topology.ceph else _IN_FILES, sections),
        _PASTE_INI: {"app:apiv2app": {"paste.app_factory": f"{_FORMAT_CHECK}:app_factory"}},
    }


GLANCE = Service(
    name="glance",
    restart_rules=(RestartRule((GLANCE_CONF, _PASTE_INI), ("glance-api",), ("openstack-glance-api",)),),
    needed=lambda topology: topology.runs_instances,
    packages=("glance-api",),
    units=("glance-api",),
    driver_packages=lambda topology: ("python3-rbd", "qemu-utils") if topology.ceph else (),
    configuration=_configuration,
    # With web-download, members could make Glance request any private address. Its filters know no networks and no redirects.
    defaults={GLANCE_CONF: {"DEFAULT": {"enabled_import_methods": "[glance-direct]"}}},
    own_files={
        f"/usr/lib/python3/dist-packages/{_FORMAT_CHECK}.py": Path(__file__).with_name("glance_formats.py").read_text("utf-8")
    },
    private_files=("glance-api.conf", "glance-api-paste.ini", "rootwrap.conf"),
    uwsgi=("/etc/glance/glance-api-uwsgi.ini",),
    catalog_entry=_API,
    databases=(Database("glance", "glance/db/sqlalchemy/alembic_migrations/versions", filled_last="metadef_namespaces"),),
    # The second command fills the catalog from which Horizon offers the properties of images and flavors.
    migrations=(MigrationCommand(("glance-manage", "db_sync")), MigrationCommand(("glance-manage", "db_load_metadefs"))),
    # glance-manage(1), "db purge". It keeps the table of images on purpose: the id of a removed image could be given to another
    # image (OSSN-0075). So `db purge_images_table` is left to people.
    purge=Purge(
        databases="^glance$",
        commands=(PurgeCommand(("glance-manage", "db", "purge", "--age_in_days={days}", "--max_rows={rows}")),),
        kept_tables=frozenset({"images"}),
    ),
)
