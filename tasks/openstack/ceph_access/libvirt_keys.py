"""The keys that libvirt has for Ceph, and the instances that depend on them. All tasks run on a compute node."""

from collections.abc import Iterable, Mapping, Sequence
from xml.etree import ElementTree as ET

from nornir.core.task import Task

from nornir_stack import Node, Result, Secret, has_file, observe, read_script, sh, succeeds
from nornir_stack.tasks.openstack.ceph.user_names import current_user, libvirt_secret
from nornir_stack.tasks.openstack.topology import get_topology
from nornir_stack.tasks.vm.door import ASK_LIBVIRT

_SECRETS = "/etc/libvirt/secrets"
# libvirt does not show a private secret.
_HAS_KEY = f'[ "$(cat "{_SECRETS}/$1.base64" 2>/dev/null)" = "$(cat)" ]'
_HAS_ANY_KEY = f"grep -qs \"<usage type='ceph'>\" {_SECRETS}/*.xml"
_SET_KEY = read_script("set_libvirt_secret.sh")
_FIND_DEFINITIONS = 'grep -lsF -e "$1" /etc/libvirt/qemu/*.xml || :'
_REDEFINE = ASK_LIBVIRT + read_script("redefine_instance.sh")
_PRINT_BOUND = ASK_LIBVIRT + read_script("print_bound_instances.sh")
_READ_SECONDS = 600.0


def set_libvirt_keys(node: Node, keys: Mapping[str, Secret]) -> None:
    """Give libvirt the keys of these users."""
    for user, key in keys.items():
        uuid = libvirt_secret(node.inventory, user)
        if not succeeds(node, sh(_HAS_KEY, uuid, stdin=key, label=f"compare the key of {user} in libvirt")):
            node.change(sh(_SET_KEY, uuid, user, stdin=key), description=f"give libvirt the key of {user}", idempotent=True)


def add_libvirt_keys(task: Task, *, keys: Mapping[str, Secret]) -> None:
    """Give libvirt the keys of these users, unless this node is not installed yet."""
    node = Node(task)
    if succeeds(node, sh(_HAS_ANY_KEY, label="look for keys of Ceph in libvirt")):
        set_libvirt_keys(node, keys)


def remove_libvirt_keys(task: Task, *, users: Sequence[str]) -> None:
    """Take the keys of these users from libvirt."""
    node = Node(task)
    for user in users:
        uuid = libvirt_secret(task.nornir.inventory, user)
        if has_file(node, f"{_SECRETS}/{uuid}.xml"):
            description = f"take the key of {user} from libvirt"
            node.change("virsh", "-q", "-c", "qemu:///system", "secret-undefine", uuid, description=description)


def redefine_instances(task: Task, *, old_users: Sequence[str]) -> None:
    """Put the current users into the definitions with which libvirt starts instances. Running instances do not notice that.

    Nova writes a new definition for most starts, but not for a soft reboot, nor for the end of a rescue.
    """
    node, inventory = Node(task), task.nornir.inventory
    for old in old_users:
        new = current_user(inventory, old)
        old_secret, new_secret = libvirt_secret(inventory, old), libvirt_secret(inventory, new)
        for path in observe(node, sh(_FIND_DEFINITIONS, old_secret, label=f"find the definitions with {old}")).lines:
            name = path.rpartition("/")[2].removesuffix(".xml")
            redefine = sh(_REDEFINE, name, old, old_secret, new, new_secret)
            node.change(redefine, description=f"let {name} use {new} from its next start", idempotent=True)


def bound_instances(task: Task) -> Result[dict[str, list[str]]]:
    """Show the instances that depend on each secret of libvirt: running, paused, suspended and rescued ones."""
    node = Node(task)
    if get_topology(task.nornir.inventory).compute_driver == "fake":  # it has no libvirt
        return node.result({})
    output = observe(node, sh(_PRINT_BOUND, label="read the disks of the instances"), timeout=_READ_SECONDS)
    return node.result(parse_bound_instances(output.stdout.split("\x1d")[1:]))


def parse_bound_instances(definitions: Iterable[str]) -> dict[str, list[str]]:
    """Map the UUID of each secret to the names and IDs of the instances whose disks have it."""
    instances: dict[str, list[str]] = {}
    for text in definitions:
        domain = ET.fromstring(text)  # noqa: S314  Expat limits the expansion of entities, and loads no external ones
        name = domain.findtext("metadata/{*}instance/{*}name") or domain.findtext("name")
        for secret in domain.iterfind("devices/disk//auth/secret"):
            instances.setdefault(secret.get("uuid", ""), []).append(f"{name} ({domain.findtext('uuid')})")
    return instances
