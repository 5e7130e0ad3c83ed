"""What some services need once between the migration of their databases and their first start."""

from base64 import urlsafe_b64encode
from collections.abc import Callable, Iterable, Sequence
from typing import Any

from nornir_stack import Node, Secret, command, has_file, read_script, sh, write_own_file
from nornir_stack.tasks import system
from nornir_stack.tasks.ceph.door import install_ceph_client
from nornir_stack.tasks.keys.door import derive_lasting
from nornir_stack.tasks.openstack.mariadb.databases import query_as_service
from nornir_stack.tasks.openstack.services.cinder import BACKUP_POLICY, NO_BACKUPS
from nornir_stack.tasks.openstack.services.common_options import LOOPBACK
from nornir_stack.tasks.openstack.services.glance import LOCATION_POLICY, LOCATION_RULES
from nornir_stack.tasks.openstack.services.octavia import CERTIFICATES
from nornir_stack.tasks.openstack.topology import Topology
from nornir_stack.tasks.system.door import write_drop_in

_MEMCACHED_CONF = "/etc/memcached.conf"
_TOKEN_KEYS, _CREDENTIAL_KEYS = "/etc/keystone/fernet-keys", "/etc/keystone/credential-keys"
_BOOTSTRAP = read_script("bootstrap_keystone.sh")
# The bootstrap creates these last. A second bootstrap would overwrite them, and create the user admin again if it was renamed.
_KEYSTONE_ENDPOINTS = "SELECT 1 FROM endpoint JOIN service ON service.id = endpoint.service_id WHERE service.type = 'identity'"
_CREATE_CERTIFICATES = read_script("create_octavia_certificates.sh")
# The resource types that ceilometer-upgrade creates in Gnocchi: one type in each line, with the properties that were added to the
# type later.
_RESOURCE_TYPES = """
from ceilometer import gnocchi_client as client
for name in client.resources_initial: print(name)
for step in client.resources_update_operations:
    print(step["resource_type"], *(one["path"].rpartition("/")[2] for one in step["data"] if one.get("op") == "add"))
"""


def without_address(lines: list[str], address: str) -> list[str]:
    """Return the lines of memcached.conf without this address, which earlier releases added. Without any, it would listen at all."""
    remaining = [line for line in lines if line != f"-l {address}"]
    if any(line.startswith(("-l", "--listen")) for line in remaining):
        return remaining
    return [*remaining, f"-l {LOOPBACK}"]


def _prepare_keystone(node: Node, topology: Topology) -> None:
    node.edit_lines(_MEMCACHED_CONF, lambda lines: without_address(lines, topology.address), ignore_pending=True)
    node.run_task(system.restart_if_stale, unit="memcached.service", files=[_MEMCACHED_CONF])
    if not has_file(node, f"{_TOKEN_KEYS}/0"):
        node.make_directory(_TOKEN_KEYS, mode="0700", owner="keystone:keystone")
        # As root, the command would create a log file that the service cannot open.
        node.change(
            "runuser", "-u", "keystone", "--", "keystone-manage", "fernet_setup", description="keystone-manage fernet_setup"
        )
    if not has_file(node, f"{_CREDENTIAL_KEYS}/0"):
        _write_credential_keys(node, topology)
    if not query_as_service(node, topology, "keystone", _KEYSTONE_ENDPOINTS):
        script = sh(
            _BOOTSTRAP,
            topology.region,
            f"{topology.keystone_url}/v3",
            topology.public_keystone_url,
            stdin=Secret(literal=f"{topology.admin_password.reveal()}\n"),
        )
        node.change(script, description="keystone-manage bootstrap", idempotent=True)


def _write_credential_keys(node: Node, topology: Topology) -> None:
    """Write the keys that encrypt the credentials for S3 in the database. A rebuilt controller gets the same ones."""
    node.make_directory(_CREDENTIAL_KEYS, mode="0700", owner="keystone:keystone")
    for number in (1, 0):  # the primary key, and then the staged one, which marks the end
        key = urlsafe_b64encode(derive_lasting(topology.secret, f"keystone credential key {number}")).decode()
        path = f"{_CREDENTIAL_KEYS}/{number}"
        if not has_file(node, path):
            write_own_file(node, path, Secret(literal=key), mode="0600", owner="keystone:keystone")


def _prepare_glance(node: Node, topology: Topology) -> None:
    if topology.ceph:
        node.make_directory(LOCATION_POLICY.rpartition("/")[0])
        write_own_file(node, LOCATION_POLICY, LOCATION_RULES)
        install_ceph_client(node, "glance")


def _prepare_cinder(node: Node, topology: Topology) -> None:
    if topology.ceph:
        install_ceph_client(node, "cinder")
    if topology.has_backups:
        node.remove_file(BACKUP_POLICY)
    else:
        node.make_directory(BACKUP_POLICY.rpartition("/")[0])
        write_own_file(node, BACKUP_POLICY, NO_BACKUPS)


def _prepare_octavia(node: Node, topology: Topology) -> None:
    if topology.balancer_driver == "ovn":
        # The sockets of the driver agent are in /run/octavia. systemd would remove this folder when the API restarts.
        write_drop_in(node, "octavia-api.service", "[Service]\nRuntimeDirectoryPreserve=yes\n")
    elif not has_file(node, CERTIFICATES):
        passphrase = Secret(literal=f"{topology.lasting_password('octavia ca').reveal()}\n")
        script = sh(_CREATE_CERTIFICATES, CERTIFICATES, stdin=passphrase)
        node.change(script, description=f"create Octavia's certificates in {CERTIFICATES}")


def _prepare_ceilometer(node: Node, topology: Topology) -> None:
    """Create Ceilometer's resource types in Gnocchi, which must be running."""
    wanted = node.read(command("python3", "-", stdin=_RESOURCE_TYPES)).lines
    existing = query_as_service(node, topology, "gnocchi", "SELECT name, attributes FROM resource_type")
    if missing := missing_resource_types(wanted, existing):
        node.change(
            # Without --retry the command waits for Gnocchi for ever.
            *("runuser", "-u", "ceilometer", "--", "ceilometer-upgrade", "--retry=10"),
            description=f"ceilometer-upgrade: create or update {len(missing)} resource types in Gnocchi",
            idempotent=True,
        )


def missing_resource_types(wanted: Sequence[str], existing: Iterable[tuple[Any, ...]]) -> tuple[str, ...]:
    """Return the resource types that Gnocchi does not have, or has without one of their properties.

    Args:
        wanted: Lines with a type and properties.
        existing: Rows with a type and its properties in JSON.
    """
    properties = {str(name): str(attributes) for name, attributes in existing}
    missing = [
        name
        for name, *more in (line.split() for line in wanted if line.strip())
        if name not in properties or any(f'"{one}"' not in properties[name] for one in more)
    ]
    return tuple(dict.fromkeys(missing))


PREPARE: dict[str, Callable[[Node, Topology], None]] = {
    "keystone": _prepare_keystone,
    "glance": _prepare_glance,
    "cinder": _prepare_cinder,
    "octavia": _prepare_octavia,
    "ceilometer": _prepare_ceilometer,
}
