"""Placement: which compute node has which free resources."""

from nornir_stack.tasks.openstack.services.common_options import BEHIND_PROXY, authtoken
from nornir_stack.tasks.openstack.services.service_definition import (
    CatalogEntry,
    Database,
    Files,
    MigrationCommand,
    RestartRule,
    Service,
)
from nornir_stack.tasks.openstack.services.topology_values import TopologyValues

_API = CatalogEntry("placement", "https://{}:8778")


def _configuration(topology: TopologyValues) -> Files:
    return {
        "/etc/placement/placement.conf": {
            "api": {"auth_strategy": "keystone"},
            **BEHIND_PROXY,
            "placement_database": {"connection": topology.database_url("placement")},
            "keystone_authtoken": authtoken(topology, "placement", _API),
        }
    }


PLACEMENT = Service(
    name="placement",
    restart_rules=(
        RestartRule(("/etc/placement/placement.conf",), ("placement-api|apache2",), ("openstack-placement-api|httpd",)),
    ),
    needed=lambda topology: topology.runs_instances,
    packages=("placement-api",),
    units=("placement-api",),
    configuration=_configuration,
    uwsgi=("/etc/placement/placement-api-uwsgi.ini",),
    catalog_entry=_API,
    databases=(Database("placement", "placement/db/sqlalchemy/alembic/versions"),),
    migrations=(MigrationCommand(("placement-manage", "db", "sync")),),
)
