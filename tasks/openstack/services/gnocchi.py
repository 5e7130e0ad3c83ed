"""Gnocchi: measured values over time."""

from nornir_stack.tasks.openstack.services.common_options import authtoken, workers
from nornir_stack.tasks.openstack.services.service_definition import (
    CatalogEntry,
    Database,
    Files,
    MigrationCommand,
    RestartRule,
    Service,
)
from nornir_stack.tasks.openstack.services.topology_values import TopologyValues

_API = CatalogEntry("metric", "https://{}:8041")


def _configuration(topology: TopologyValues) -> Files:
    return {
        "/etc/gnocchi/gnocchi.conf": {
            "api": {"auth_mode": "keystone", "enable_proxy_headers_parsing": True},
            "indexer": {"url": topology.database_url("gnocchi")},
            "storage": {"driver": "file", "file_basepath": "/var/lib/gnocchi"},
            "metricd": workers(topology, "workers"),
            "keystone_authtoken": authtoken(topology, "gnocchi", _API),
        }
    }


GNOCCHI = Service(
    name="gnocchi",
    restart_rules=(
        RestartRule(
            ("/etc/gnocchi/gnocchi.conf",),
            ("gnocchi-api|apache2", "gnocchi-metricd", "gnocchi-statsd"),
            ("openstack-gnocchi-api|httpd", "openstack-gnocchi-metricd", "openstack-gnocchi-statsd"),
        ),
    ),
    needed=lambda topology: topology.telemetry,
    is_redundant=False,
    packages=("gnocchi-api", "gnocchi-metricd"),
    units=("gnocchi-api", "gnocchi-metricd"),
    configuration=_configuration,
    uwsgi=("/etc/gnocchi/gnocchi-api-uwsgi.ini",),
    catalog_entry=_API,
    # gnocchi-upgrade creates the index, then the storage, and at its end the first archive policies.
    databases=(Database("gnocchi", "gnocchi/indexer/alembic/versions", filled_last="archive_policy"),),
    # 128 is the default of Gnocchi's authors. With Debian's 32768 sacks, gnocchi-metricd and MariaDB never rest.
    migrations=(MigrationCommand(("gnocchi-upgrade", "--config-file=/etc/gnocchi/gnocchi.conf", "--sacks-number=128")),),
    saved_paths={"controller": ("/var/lib/gnocchi",)},
)
