"""Install Swift on a storage node."""

from collections.abc import Sequence

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, find_text, observe, read_script, read_text, settings_of, sh, write_own_file
from nornir_stack.remote_files.ini import parse_ini
from nornir_stack.tasks import system
from nornir_stack.tasks.openstack.config.apply import edit_config
from nornir_stack.tasks.openstack.config.operator_options import with_defaults
from nornir_stack.tasks.openstack.hosts.systems import require_debian_13
from nornir_stack.tasks.openstack.services.common_options import LOOPBACK
from nornir_stack.tasks.openstack.services.service_definition import Files
from nornir_stack.tasks.openstack.services.swift import SWIFT
from nornir_stack.tasks.openstack.settings import SwiftSettings, Value
from nornir_stack.tasks.openstack.swift import proxy_config
from nornir_stack.tasks.openstack.swift.proxy import GROUP, PROXY_CONF, write_proxy_config
from nornir_stack.tasks.openstack.swift.rings import SERVERS, get_layout, make_rings, ring_status
from nornir_stack.tasks.openstack.topology import address_of, get_topology
from nornir_stack.tasks.system.door import one_uptime_check

_MOUNTED_DEVICES = read_script("list_devices.sh")
# Auditors find damaged files. Replicators also remove the remains of deleted objects and containers, so one device needs them too.
BACKGROUND_PROGRAMS = (
    "container-updater",
    "object-updater",
    "account-reaper",
    *(f"{kind}-auditor" for kind in SERVERS),
    *(f"{kind}-replicator" for kind in SERVERS),
)
_EXPIRER_CONF = "/etc/swift/object-expirer.conf"
_SYNC_REALMS = "/etc/swift/container-sync-realms.conf"
HASHES, OBJECTS = "/etc/swift/swift.conf", "/etc/swift/object-server.conf"
# Seconds between two passes, as for the other auditors. With Swift's 30, a small store would read all of its objects without a rest.
_DEFAULTS: Files = {OBJECTS: {"object-auditor": {"interval": 1800}}}
RSYNCD, MODULES = "/etc/rsyncd.conf", "/etc/rsyncd.d/swift.conf"
_INCLUDE = "&include /etc/rsyncd.d"  # rsyncd.conf(5)
_TRUE = frozenset({"true", "1", "yes", "on", "t", "y"})  # swift.common.utils.config_true_value
# Values in the package. They are public, so everyone could compute where an object is.
_UNSET = frozenset({"", "changeme"})


def prepare_storage(task: Task) -> None:
    """Install Swift's packages, and create the folders of its devices and its secret hash values. The rings need them.

    Raises:
        RefusedError: A device is not mounted, and Swift is configured to use mounted devices only.
    """
    node = Node(task)
    system.packages(task, present=SWIFT.packages)
    node.run_task(system.service, unit="memcached.service", state="started", enabled=True)
    devices = settings_of(task.host, SwiftSettings).devices
    mounted = _list_mounted(node, devices)
    folders = [device for device in devices if device not in mounted]
    conf = read_text(node, OBJECTS)
    if folders and proxy_config.get_section(conf, "DEFAULT").get("mount_check", "").lower() in _TRUE:
        # As a plain folder the device would fill the system disk.
        raise RefusedError(
            f"{node.name}: /srv/node/{folders[0]} is not mounted, but Swift needs mounted devices. Mount it, also in /etc/fstab, or"
            f" set mount_check = false in {OBJECTS}."
        )
    for device in folders:
        node.make_directory(f"/srv/node/{device}", owner="swift:swift")
    _set_hash_values(node)


def storage_node(task: Task) -> Result[None]:
    """Install Swift's servers and its proxy on this host. Existing rings stay as they are.

    Raises:
        RefusedError: The host has no rings, and other hosts may have some. Only `openstack.deploy` compares all hosts.
    """
    node = Node(task)
    inventory = task.nornir.inventory
    topology, wanted, address = get_topology(inventory), get_layout(inventory), address_of(task.host)
    if node.name not in wanted.nodes:
        return node.skipped("it has no devices for Swift (swift: devices)")
    require_debian_13(node)
    alone = wanted.nodes == (node.name,)
    if not alone and not node.dry_run and set(SERVERS) - set(have := ring_status(task).value.rings):
        lacking = ", ".join(kind for kind in SERVERS if kind not in have)
        raise RefusedError(
            f"{node.name}: no ring of {lacking}, but other hosts may have one. Run openstack.deploy, which compares all hosts.",
            run="openstack.deploy",
        )
    node.run_task(prepare_storage)
    if alone:
        node.run_task(make_rings)
    devices = settings_of(task.host, SwiftSettings).devices
    common: dict[str, Value] = {"bind_ip": address, "mount_check": _list_mounted(node, devices) == set(devices)}
    if topology.workers is not None:
        common["workers"] = topology.workers
    configuration: Files = {f"/etc/swift/{kind}-server.conf": {"DEFAULT": common} for kind in SERVERS}
    for path, sections in with_defaults(node, configuration, _DEFAULTS).items():
        edit_config(node, path, sections)
    proxy_files = _configure_proxy(node)
    if len(wanted.devices) > 1:
        _start_rsync(node, sorted({place for _, place, _ in wanted.devices}))
    with one_uptime_check(node):
        for name in (*SERVERS, *BACKGROUND_PROGRAMS):
            _run_unit(node, name)
        node.run_task(system.restart_if_stale, unit="swift-object-expirer.service", files=[_EXPIRER_CONF, HASHES])
        node.run_task(system.restart_if_stale, unit="swift-proxy.service", files=[*proxy_files, HASHES])
    return node.result()


def _run_unit(node: Node, name: str) -> None:
    conf = f"/etc/swift/{name.partition('-')[0]}-server.conf"
    node.run_task(system.restart_if_stale, unit=f"swift-{name}.service", files=[conf, HASHES])


def _list_mounted(node: Node, devices: Sequence[str]) -> set[str]:
    lines = observe(node, sh(_MOUNTED_DEVICES, *devices, label="list Swift's devices")).stdout.splitlines()
    return {device for device in devices if f"mounted {device}" in lines}


def _start_rsync(node: Node, addresses: Sequence[str]) -> None:
    """Start rsync for the replicators. It accepts copies from storage nodes only."""
    node.make_directory("/etc/rsyncd.d")
    write_own_file(node, MODULES, rsync_modules(addresses))
    node.run_task(system.line, path=RSYNCD, text=_INCLUDE)
    node.run_task(system.restart_if_stale, unit="rsync.service", files=[RSYNCD, MODULES])


def rsync_modules(addresses: Sequence[str]) -> str:
    """Return rsync's modules for copies from these addresses (Swift's manual, rsyncd.conf(5))."""
    shared = [
        "path = /srv/node",
        "uid = swift",
        "gid = swift",
        "read only = false",
        "reverse lookup = no",
        f"hosts allow = {' '.join(addresses)}",
    ]
    blocks = [[f"[{kind}]", *shared, "max connections = 8", f"lock file = /run/lock/rsync-{kind}.lock"] for kind in SERVERS]
    return "\n".join("".join(f"{line}\n" for line in block) for block in blocks)


def _set_hash_values(node: Node) -> None:
    """Set Swift's two secret hash values, if they are not set. With other values Swift would not find existing objects."""
    topology = get_topology(node.inventory)
    have = proxy_config.get_section(read_text(node, HASHES), "swift-hash")
    words = {
        key: topology.lasting_password(f"swift {key}")
        for key in ("swift_hash_path_suffix", "swift_hash_path_prefix")
        if have.get(key, "") in _UNSET
    }
    if words:
        edit_config(node, HASHES, {"swift-hash": words}, owner=GROUP)


def _configure_proxy(node: Node) -> list[str]:
    topology = get_topology(node.inventory)
    text = find_text(node, PROXY_CONF)
    if text is None:
        raise RefusedError(f"{node.name}: {PROXY_CONF} does not exist. Install Swift's proxy first.")
    by = proxy_config.KeystoneLogin(topology.keystone_url, "swift", "service", topology.password("keystone swift").reveal())
    new = proxy_config.with_keystone(text, by, topology.keystone_url)
    new = proxy_config.with_defaults(new, LOOPBACK, topology.workers)
    new = proxy_config.with_access_rules(new)
    realms = parse_ini(read_text(node, _SYNC_REALMS), dialect="paste")
    if not set(realms) - {"DEFAULT"}:
        new = proxy_config.without_container_sync(new)
    return write_proxy_config(node, new)
