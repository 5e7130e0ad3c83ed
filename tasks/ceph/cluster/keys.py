"""Give the monitors, the managers and client.admin the keys of a new secret. The OSDs have random keys."""

from dataclasses import dataclass
from typing import Literal

from nornir.core.task import Task

from nornir_stack import Check, Node, Result, Run, Survey, chain, hosts, join_words, sh, succeeds, write_own_file
from nornir_stack.tasks.ceph.cluster.monitors import (
    ADMIN_CAPS,
    HAVE_QUORUM,
    MONITOR_CAPS,
    START_SECONDS,
    manager,
    monitor_folder,
    monitor_state,
    quorum_problems,
    restart_for_key,
    start_monitor,
    write_admin_keyring,
)
from nornir_stack.tasks.ceph.health.problems import service_problems
from nornir_stack.tasks.ceph.health.state import cluster_state
from nornir_stack.tasks.ceph.settings import CEPH
from nornir_stack.tasks.ceph.users.clients import CEPH_COMMAND, keyring_path
from nornir_stack.tasks.ceph.users.derived_keys import derive_first_key, derive_key, format_keyring
from nornir_stack.tasks.ceph.users.service_users import connected_users
from nornir_stack.tasks.keys.door import read_secret_file

_ANSWERS = 'timeout 20 ceph daemon "/run/ceph/ceph-mon.$1.asok" version'


@dataclass(frozen=True)
class HostKeys:
    """The keys of a host of Ceph.

    Attributes:
        monitor: The secret from which the key of its monitor derives, or `none` if the host does not have a monitor.
        has_admin: The host has the current key of client.admin. It gets that one last.
    """

    monitor: Literal["none", "current", "first", "other"]
    has_admin: bool

    @property
    def is_outdated(self) -> bool:
        """Whether a change of the keys is due, or is not complete."""
        return self.monitor != "none" and not (self.monitor == "current" and self.has_admin)


@chain("keys of Ceph", hosts=CEPH)
def change_keys(run: Run) -> None:
    """Replace the keys of any earlier secret. The caller must know that the inventory has the newest secret."""
    keys = read_keys(run)
    monitors = hosts(*(host for host, own in keys.items() if own.monitor != "none"))
    replace_monitor_keys(run, keys)
    run.stage("admin", [write_admin_keyring], monitors)
    run.stage("managers", [manager], monitors, after=Check(cluster_state, service_problems, monitors, timeout=START_SECONDS))


def check_key_change(run: Run) -> None:
    """Refuse a new secret unless all hosts take part, and all monitors are in the quorum."""
    _require_all_hosts(run)
    monitors = run.read(monitor_state, CEPH, name="monitors").require_all()
    run.refuse(quorum_problems(monitors), run="ceph.status")


def check_lone_ceph(run: Run, *, is_continued: bool) -> None:
    """Refuse a new secret for a Ceph without a cloud. Its clients are unknown, and one that is client.admin would lose its disks.

    `is_continued`: an interrupted run has written the new secret, so a monitor may be down or have another key.
    """
    _require_all_hosts(run)
    if not is_continued:
        check_key_change(run)
        run.refuse(other_secret_blockers(read_keys(run)))
    monitors = run.read(connected_users, CEPH, name="clients", allow_missing=True)
    if not is_continued:
        monitors.require_all()
    addresses: set[str] = set()
    for users in monitors.values():
        addresses.update(users.get("admin", ()))
    if addresses:
        problem = (
            f"client.admin is connected from {join_words(sorted(addresses))}, and its new key would cut these clients off."
        )
        run.refuse([f"{problem} Stop them, or give them their own user with `ceph auth get-or-create`."])


def _require_all_hosts(run: Run) -> None:
    run.refuse(f"Ceph's new keys need all its hosts, but this run leaves out {host}." for host in run.left_out(CEPH))


def read_keys(run: Run) -> Survey[HostKeys]:
    """Return the keys of all hosts."""
    return run.read(host_keys, CEPH, name="keys").require_all()


def other_secret_blockers(keys: Survey[HostKeys]) -> list[str]:
    """Report monitors whose key may be newer than the secret. An old copy of the secret would bring back keys that have leaked."""
    return [
        f"{host}: Ceph has the keys of another secret than ceph.secret. Put the current one back. If site.change_secret was"
        " interrupted, run it again."
        for host, own in keys.items()
        if own.monitor == "other"
    ]


def replace_monitor_keys(run: Run, keys: Survey[HostKeys]) -> None:
    """Restart the monitors with their new key, and let them accept only the new key of client.admin.

    A monitor knows only one key for its peers (Ceph's src/mon/Monitor.cc, handle_auth_request). So the quorum moves from the monitors
    with the old key to those with the new one, and a check between two restarts would fail. The OSDs serve their clients meanwhile.
    """
    if not any(own.is_outdated for own in keys.values()):
        return
    _require_all_hosts(run)
    if not any(own.monitor == "current" for own in keys.values()):
        run.stage("quorum", [], CEPH, after=HAVE_QUORUM)  # with a broken monitor, neither key might have a majority
    monitors = [host for host, own in keys.items() if own.monitor != "none"]
    run.stage("key of the monitors", [restart_with_new_key], hosts(*monitors), serial=1)
    run.stage("new quorum", [], CEPH, after=HAVE_QUORUM)
    run.stage("key of admin", [set_admin_key], hosts(monitors[0]))


def host_keys(task: Task) -> Result[HostKeys]:
    """Show from which secret the keys of this host derive."""
    node, inventory = Node(task), task.nornir.inventory
    admin = read_secret_file(node, keyring_path("admin"))
    has_admin = admin is not None and derive_key(inventory, "client.admin").reveal() in admin.reveal()
    keyring = read_secret_file(node, f"{monitor_folder(node)}/keyring")
    if keyring is None:
        return node.result(HostKeys("none", has_admin))
    if derive_key(inventory, "mon.").reveal() in keyring.reveal():
        return node.result(HostKeys("current", has_admin))
    is_first = derive_first_key(inventory, "mon.").reveal() in keyring.reveal()
    return node.result(HostKeys("first" if is_first else "other", has_admin))


def restart_with_new_key(task: Task) -> None:
    """Give the monitor of this host its new key, and wait until it runs with it."""
    node = Node(task)
    path = f"{monitor_folder(node)}/keyring"
    write_own_file(node, path, format_keyring(task.nornir.inventory, "mon.", MONITOR_CAPS), mode="0600", owner="ceph:ceph")
    restart_for_key(node, f"ceph-mon@{node.name}.service", path)
    start_monitor(node)
    if not node.dry_run:
        answers = sh(_ANSWERS, node.name, label="ask the monitor for its version")
        node.wait_until("the monitor answers", lambda: succeeds(node, answers), bool, timeout=START_SECONDS, pause=0.5)


def set_admin_key(task: Task) -> None:
    """Set the key of client.admin. The task logs in as a monitor, because that works with any present key of client.admin."""
    node = Node(task)
    login = ("--name=mon.", f"--keyring={monitor_folder(node)}/keyring")
    keyring = format_keyring(task.nornir.inventory, "client.admin", ADMIN_CAPS)
    description = "set the key of client.admin"
    node.change(*CEPH_COMMAND, *login, "auth", "import", "-i", "-", stdin=keyring, description=description, idempotent=True)
