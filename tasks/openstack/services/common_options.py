"""Options that the configuration files of several services have."""

from collections.abc import Mapping

from nornir_stack.tasks.openstack.services.account_names import DELEGATE, NODE_PROJECT, SERVICE_PROJECT
from nornir_stack.tasks.openstack.services.service_definition import CatalogEntry, Section
from nornir_stack.tasks.openstack.services.topology_values import TopologyValues
from nornir_stack.tasks.openstack.settings import Value

# For services that eventlet patches. Its greenlets wait for each other across uWSGI's threads. After a while calls end in
# MessagingTimeout (Nova) or never (Neutron, seen with 8 threads: each further request hung in eventlet's hub).
ONE_THREAD = 1
AUTHORITY = "/etc/nornir-stack/https/ca.pem"  # the cloud's own CA
LOOPBACK = "127.0.0.1"
API_GATEWAY = "127.0.0.2"  # there Apache reaches the APIs through the queues of HAProxy
# Links in answers then have the address that the client knows, also behind HTTPS (oslo.middleware, HTTPProxyToWSGI).
BEHIND_PROXY: dict[str, Section] = {"oslo_middleware": {"enable_proxy_headers_parsing": True}}
# An idle service learns only from its next heartbeat that the virtual IP has moved. With the default of 60, that took 30 seconds.
_HEARTBEAT_SECONDS = 15
# After one error, as when the virtual IP moves, a client avoids memcached for this long. With the default of 300, each request makes
# Keystone check its token in the database, and Keystone does not tell the cache about revocations.
CACHE_RETRY_SECONDS = 2


def keystone_login(topology: TopologyValues, user: str) -> dict[str, Value]:
    """Return the options by which a service logs in to Keystone (keystoneauth). On a compute node, all log in as that node."""
    is_limited = topology.node_account or user == DELEGATE
    user = topology.node_account or user
    return {
        "auth_url": topology.keystone_url,
        "auth_type": "password",
        "project_domain_name": "Default",
        "user_domain_name": "Default",
        "project_name": NODE_PROJECT if is_limited else SERVICE_PROJECT,
        "username": user,
        "password": topology.password(f"keystone {user}"),
        "region_name": topology.region,
        "cafile": AUTHORITY,  # a client would otherwise parse all CAs of the system for each connection
    }


def access_rule_options(api: CatalogEntry) -> dict[str, str]:
    """Return the options by which an API obeys the access rules of application credentials.

    keystonemiddleware looks for the type in the catalog of the token (`validate_allowed_request`). It skips the rules if a request
    also has the token of a service. Unless it requires the role, it takes any token for that, even the restricted one.
    Cinder needs the role too: only a service may detach a volume from an instance (CVE-2023-2088).
    """
    return {"service_type": api.type, "service_token_roles": "service", "service_token_roles_required": "true"}


def authtoken(topology: TopologyValues, user: str, api: CatalogEntry) -> dict[str, Value]:
    """Return the options by which an API checks the tokens of its clients (keystonemiddleware)."""
    return {
        **keystone_login(topology, user),
        **access_rule_options(api),
        "www_authenticate_uri": topology.keystone_url,
        "memcached_servers": topology.memcached,
        "memcache_pool_dead_retry": CACHE_RETRY_SECONDS,
    }


def messaging(topology: TopologyValues) -> dict[str, Section]:
    """Return the section that makes a service use TLS and quorum queues. Classic queues have no copies."""
    quorum: Section = {"rabbit_quorum_queue": True, "rabbit_transient_quorum_queue": True}
    heartbeat: Section = {"heartbeat_timeout_threshold": _HEARTBEAT_SECONDS} if topology.is_redundant else {}
    # Without the name, each certificate of the CA would pass as the broker's, even that of a compute node (OSSN-0096).
    tls: Section = {"ssl": True, "ssl_ca_file": AUTHORITY, "ssl_enforce_hostname_verification": True}
    return {"oslo_messaging_rabbit": {**quorum, **heartbeat, **tls}}


def notifications(topology: TopologyValues) -> dict[str, Section]:
    """Return the section that makes a service send notifications, if the cloud has telemetry.

    Cinder does not send them. A security update of Debian 12 (oslo.messaging 14.0.3) removes keys from a notification's
    context. Cinder 21.3 needs these keys to build the context again, and the volume ends in error.
    """
    return {"oslo_messaging_notifications": {"driver": "messagingv2"}} if topology.telemetry else {}


def workers(topology: TopologyValues, *options: str) -> dict[str, Value]:
    """Return the options with the declared number of processes, or none to keep the packages' default."""
    return {} if topology.workers is None else dict.fromkeys(options, topology.workers)


def merge_sections(*several: Mapping[str, Section]) -> dict[str, Section]:
    """Merge sections option by option. The last value of an option wins."""
    merged: dict[str, Section] = {}
    for sections in several:
        for name, options in sections.items():
            merged[name] = {**merged.get(name, {}), **options}
    return merged
