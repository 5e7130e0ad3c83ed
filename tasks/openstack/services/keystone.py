"""Keystone: users, projects, tokens and the catalog.

Keystone needs no purge. It deletes rows immediately and does not store Fernet tokens (`keystone-manage token_flush` was for the
table of UUID tokens).
"""

from nornir_stack.tasks.openstack.services.common_options import BEHIND_PROXY, CACHE_RETRY_SECONDS
from nornir_stack.tasks.openstack.services.service_definition import (
    CatalogEntry,
    Database,
    Files,
    MigrationCommand,
    RestartRule,
    Service,
)
from nornir_stack.tasks.openstack.services.topology_values import TopologyValues

KEYSTONE_CONF = "/etc/keystone/keystone.conf"


def _configuration(topology: TopologyValues) -> Files:
    return {
        KEYSTONE_CONF: {
            "database": {"connection": topology.database_url("keystone")},
            "token": {"provider": "fernet"},
            **BEHIND_PROXY,
            # Without the cache a request takes five times as long, and each request to a service causes several.
            "cache": {
                "enabled": True,
                "backend": "oslo_cache.memcache_pool",
                "memcache_servers": topology.memcached,
                "memcache_dead_retry": CACHE_RETRY_SECONDS,
            },
        }
    }


KEYSTONE = Service(
    name="keystone",
    restart_rules=(RestartRule((KEYSTONE_CONF,), ("keystone|apache2",), ("openstack-keystone|httpd",)),),
    needed=lambda _: True,
    packages=("keystone", "python3-pymysql", "python3-memcache", "memcached"),
    units=("keystone",),
    configuration=_configuration,
    # Five wrong passwords lock a user for 15 minutes. `register_services` exempts the services and the library's own user.
    defaults={KEYSTONE_CONF: {"security_compliance": {"lockout_failure_attempts": 5, "lockout_duration": 900}}},
    private_files=("keystone.conf", "logging.conf"),
    files_owner="keystone",
    uwsgi=("/etc/keystone/keystone-uwsgi.ini",),
    # AuthContextMiddleware keeps the token of a request in an attribute that all threads share. With Debian's eight threads, a
    # request can run with the token of another user.
    threads=1,
    min_processes=2,  # each API waits for Keystone, so the logins of one client must leave a process free
    catalog_entry=CatalogEntry("identity", "https://{}:5000/v3"),
    databases=(Database("keystone", "keystone/common/sql/migrations/versions"),),
    migrations=(MigrationCommand(("keystone-manage", "db_sync")),),
    unsaved_paths=("/etc/keystone/fernet-keys",),  # with them, tokens that were revoked after the backup would be valid again
)
