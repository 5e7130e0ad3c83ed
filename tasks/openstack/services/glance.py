"""Glance: images."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_stack.tasks.openstack.services.common_options import BEHIND_PROXY, authtoken, notifications, workers
from nornir_stack.tasks.openstack.services.service import (
    CatalogEntry,
    Database,
    Files,
    MigrationCommand,
    Purge,
    PurgeCommand,
    RestartRule,
    Service,
)

if TYPE_CHECKING:
    from nornir_stack.tasks.openstack.topology import Topology


def _configuration(topology: Topology) -> Files:
    return {
        "/etc/glance/glance-api.conf": {
            "DEFAULT": {
                "enabled_backends": "files:file",
                **({"transport_url": topology.transport_url} if topology.telemetry else {}),
                **workers(topology, "workers"),
            },
            **notifications(topology),
            **BEHIND_PROXY,
            "database": {"connection": topology.database_url("glance")},
            "keystone_authtoken": authtoken(topology, "glance"),
            "paste_deploy": {"flavor": "keystone"},
            "glance_store": {"default_backend": "files"},
            "files": {"filesystem_store_datadir": "/var/lib/glance/images"},
        }
    }


GLANCE = Service(
    name="glance",
    restart_rules=(
        RestartRule(
            ("/etc/glance/glance-api.conf", "/etc/glance/glance-api-paste.ini"), ("glance-api",), ("openstack-glance-api",)
        ),
    ),
    needed=lambda topology: topology.runs_instances,
    packages=("glance-api",),
    units=("glance-api",),
    configuration=_configuration,
    uwsgi="/etc/glance/glance-api-uwsgi.ini",
    catalog_entry=CatalogEntry("image", "http://{}:9292"),
    databases=(Database("glance", "glance/db/sqlalchemy/alembic_migrations/versions"),),
    migrations=(MigrationCommand(("glance-manage", "db_sync")),),
    # glance-manage(1), "db purge". It keeps the table of images on purpose: the id of a removed image could be given to another
    # image (OSSN-0075). So `db purge_images_table` is left to people.
    purge=Purge(
        databases="^glance$",
        commands=(PurgeCommand(("glance-manage", "db", "purge", "--age_in_days={days}", "--max_rows={rows}")),),
        kept_tables=frozenset({"images"}),
    ),
)
