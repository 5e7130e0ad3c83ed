"""The users of Ceph, and the files with which a host reaches it."""

import re
from collections.abc import Mapping

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, read_text, sh, write_own_file
from nornir_stack.tasks import system
from nornir_stack.tasks.ceph.settings import ceph_hosts
from nornir_stack.tasks.ceph.users.derived_keys import derive_user, derive_uuid, format_keyring

CONFIG = "/etc/ceph/ceph.conf"
CEPH_COMMAND = ("ceph", "--connect-timeout=20")  # without it, the command waits five minutes for a monitor
# Ceph's own files are indented, and a name may have blanks for `_`.
_FSID = re.compile(r"^\s*fsid\s*=\s*([\w-]+)", re.MULTILINE)
_MONITORS = re.compile(r"^\s*mon[ _-]host\s*=", re.MULTILINE)
_HAS_USER = '[ "$(ceph --connect-timeout=20 auth get "$1" 2>/dev/null)" = "$(cat)" ]'


def require_own_config(node: Node) -> None:
    """Raise RefusedError if ceph.conf names another cluster, whose clients and daemons on this host would lose it."""
    text = read_text(node, CONFIG)
    named = _FSID.findall(text)
    fsid = derive_uuid(node.inventory, "fsid")
    if named and set(named) != {fsid}:
        raise RefusedError(
            f"{node.name}: {CONFIG} belongs to the Ceph cluster {named[-1]}, not to {fsid}. If you changed 'ceph: secret', set"
            " the old value again. Otherwise use another host, or remove that Ceph first."
        )
    if not named and _MONITORS.search(text):
        raise RefusedError(
            f"{node.name}: {CONFIG} names the monitors of another Ceph. Use another host, or move the file away."
        )


def write_config(node: Node) -> None:
    """Name the cluster and its monitors in ceph.conf. Other options stay."""
    require_own_config(node)
    monitors = ",".join(str(host.address) for host in ceph_hosts(node.inventory).values())
    options = {"fsid": derive_uuid(node.inventory, "fsid"), "mon_host": monitors}
    node.edit_ini(CONFIG, "global", options, ignore_pending=True)


def keyring_path(user: str) -> str:
    """Return the file in which Ceph's programs look for the key of `client.USER`."""
    return f"/etc/ceph/ceph.client.{user}.keyring"


def write_keyring(node: Node, user: str, *, group: str) -> str:
    """Write the key of `client.USER` for the programs of a Unix group. Return the path of the file."""
    path = keyring_path(user)
    keyring = format_keyring(node.inventory, f"client.{user}", {})
    write_own_file(node, path, keyring, mode="0640", owner=f"root:{group}")
    return path


def install_client(node: Node, service: str) -> str:
    """Let the Unix group `service` of this host reach Ceph as the user of that service. Return the path of its keyring."""
    require_own_config(node)
    node.run_task(system.packages, present=("ceph-common",), no_start=True)
    write_config(node)
    return write_keyring(node, derive_user(node.inventory, service), group=service)


def ceph_user(task: Task, *, entity: str, caps: Mapping[str, str]) -> None:
    """Create a user with its derived key, or set what it may do. Run this on a host of Ceph."""
    node = Node(task)
    keyring = format_keyring(task.nornir.inventory, entity, caps)
    if not node.read(sh(_HAS_USER, entity, stdin=keyring, label=f"compare the user {entity}"), exit_codes=None).ok:
        node.change(
            *CEPH_COMMAND, "auth", "import", "-i", "-", stdin=keyring, description=f"set the user {entity}", idempotent=True
        )
