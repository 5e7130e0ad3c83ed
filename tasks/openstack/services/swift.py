"""Swift: object storage, on storage nodes. The task `storage_node` installs it."""

from nornir_stack.tasks.openstack.services.service_definition import CatalogEntry, Port, RestartRule, Service
from nornir_stack.tasks.openstack.services.topology_values import TopologyValues

# Clients of S3 sign the path of each request. So Apache must not change the path, and Swift has its own port.
OBJECT_STORE = CatalogEntry("object-store", "https://{}:8080/v1/AUTH_%(project_id)s", https_port=8443)
RESELLER_ROLE = "ResellerAdmin"  # only its users may set the quota of a project (keystoneauth's `reseller_admin_role`)
# Server to the programs that run next to it.
_PROGRAMS = {
    "account": ("auditor", "reaper", "replicator"),
    "container": ("auditor", "replicator", "sync", "updater"),
    "object": ("auditor", "replicator", "updater", "reconstructor"),
}


def _units(server: str) -> tuple[str, ...]:
    return (f"swift-{server}", *(f"swift-{server}-{program}" for program in _PROGRAMS.get(server, ())))


def _rule(files: tuple[str, ...], *servers: str) -> RestartRule:
    units = tuple(unit for server in servers for unit in _units(server))
    return RestartRule(files, units, tuple(f"openstack-{unit}" for unit in units))


def _ports(_: TopologyValues) -> tuple[Port, ...]:
    return (
        Port("swift", f"{OBJECT_STORE.port}/tcp", "storage", "private"),
        Port("Swift's back end", "6200-6202/tcp", "storage", "storage"),  # it asks for no token
        Port("Swift's rsync", "873/tcp", "storage", "storage", all_addresses=True),
    )


SWIFT = Service(
    name="swift",
    restart_rules=(
        _rule(("/etc/swift/proxy-server.conf",), "proxy"),
        *(_rule((f"/etc/swift/{name}-server.conf", f"/etc/swift/{name}-server/*.conf"), name) for name in _PROGRAMS),
        _rule(("/etc/swift/object-expirer.conf",), "object-expirer"),
        _rule(("/etc/swift/swift.conf",), "proxy", *_PROGRAMS, "object-expirer"),
    ),
    packages=(
        "swift-proxy",
        "swift-account",
        "swift-container",
        "swift-object",
        "swift-object-expirer",
        "python3-keystonemiddleware",
        "libisal2",  # without it, s3api refuses the checksum CRC64NVME, which aws-cli sends by default
        "memcached",
        "rsync",
    ),
    catalog_entry=OBJECT_STORE,
    ports=_ports,
    private_files=("swift.conf", "proxy-server.conf"),
    saved_paths={"storage": ("/etc/swift", "/srv/node")},
    unsaved_paths=(
        "/srv/node/*/tmp",
        "/srv/node/**/*.db",
        "/srv/node/**/*.db-journal",
        "/srv/node/**/*.db.pending",
    ),  # saved as copies
)
