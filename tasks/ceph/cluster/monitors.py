"""The monitor and the manager of each host. The monitors form a cluster: the first bootstraps, and the others join."""

import json

from nornir.core.task import Task

from nornir_stack import (
    Check,
    Cluster,
    MemberState,
    Node,
    Result,
    Secret,
    Survey,
    has_file,
    observe,
    read_script,
    settings_of,
    sh,
    write_own_file,
)
from nornir_stack.inventory import networks_of
from nornir_stack.tasks import system
from nornir_stack.tasks.ceph.settings import CEPH, PORTS, Ceph, ceph_hosts
from nornir_stack.tasks.ceph.users.clients import CONFIG, ceph_user, write_config, write_keyring
from nornir_stack.tasks.ceph.users.derived_keys import derive_uuid, format_keyring
from nornir_stack.tasks.system.door import is_stale, write_drop_in

_PACKAGES = ("ceph-common", "ceph-mgr", "ceph-mon", "ceph-osd")
_READ = read_script("read_monitor.sh")
_CREATE = read_script("create_monitor.sh")
_ALL = "allow *"
MONITOR_CAPS = {"mon": _ALL}
ADMIN_CAPS = dict.fromkeys(("mds", "mgr", "mon", "osd"), _ALL)
START_SECONDS = 300.0
_MODULES = "/usr/local/lib/ceph-mgr"
# The packaged units give up after a few starts in 30 minutes, for example while a disk is full.
_KEEP_TRYING = "[Unit]\nStartLimitIntervalSec=0\n"
_DROP_INS = {
    "mon": _KEEP_TRYING,
    # Debian's manager loads none of its modules, because they import bcrypt in subinterpreters, which PyO3 refuses. Only the
    # passwords of Ceph's dashboard need bcrypt, so the manager gets an empty module of that name.
    "mgr": f"{_KEEP_TRYING}\n[Service]\nEnvironment=PYTHONPATH={_MODULES}\n",
    # After a boot, a disk belongs to root again.
    "osd": f"{_KEEP_TRYING}\n[Service]\nExecStartPre=/usr/bin/chown ceph: /var/lib/ceph/osd/ceph-%i/block\n",
}


def install(task: Task) -> None:
    """Install Ceph's packages and files on this host, and start its monitor if it has one."""
    node = Node(task)
    address = str(settings_of(task.host, Ceph).address)
    if system.packages(task, present=_PACKAGES, no_start=True).changed:
        # Ceph depends on this service, which would be reported as stopped until the next boot. Ceph also works without it.
        node.change("systemctl", "start", "--", "smartmontools.service", exit_codes=None, idempotent=True)
    write_config(node)
    for daemon in _DROP_INS:
        node.edit_ini(CONFIG, daemon, {"public_addr": address}, ignore_pending=True)
    node.edit_ini(CONFIG, "osd", {"cluster_addr": address}, ignore_pending=True)
    _write_drop_ins(node)
    node.run_task(_open_ports)
    for target in ("ceph", "ceph-mon", "ceph-mgr", "ceph-osd"):
        node.run_task(system.service, unit=f"{target}.target", enabled=True)
    if has_file(node, monitor_folder(node)):
        start_monitor(node)


def monitor_folder(node: Node) -> str:
    """Return the folder with the data and the key of this host's monitor."""
    return f"/var/lib/ceph/mon/ceph-{node.name}"


def write_admin_keyring(task: Task) -> None:
    """Let root on this host log in as client.admin."""
    write_keyring(Node(task), "admin", group="root")


def _write_drop_ins(node: Node) -> None:
    """Write the additions to Ceph's units."""
    node.make_directory(_MODULES)
    write_own_file(node, f"{_MODULES}/bcrypt.py", "# Written by nornir_stack (ceph.deploy). This module is empty on purpose.\n")
    for daemon, text in _DROP_INS.items():
        write_drop_in(node, f"ceph-{daemon}@.service", text)


def _open_ports(task: Task) -> None:
    """Open the firewall for the network of Ceph, or for its hosts if the inventory does not declare that network."""
    network = networks_of(task.host.defaults).get(settings_of(task.host, Ceph).network)
    peers = [str(host.address) for host in ceph_hosts(task.nornir.inventory).values()]
    system.firewall(task, purpose="ceph", ports=PORTS, sources=[str(network.cidr)] if network else peers)


def monitor_state(task: Task) -> Result[MemberState]:
    """Show whether this host has data of Ceph, and which monitors it sees in the quorum."""
    node = Node(task)
    return node.result(parse_monitor(observe(node, sh(_READ, node.name, label="read the monitor")).text))


def parse_monitor(text: str) -> MemberState:
    """Parse the output of read_monitor.sh: a line about data, then the JSON of `mon_status` if the monitor answers."""
    data, _, answer = text.partition("\n")
    if not answer:
        return MemberState(has_data=data == "data", healthy=False)
    status = json.loads(answer)
    quorum = [monitor["name"] for monitor in status["monmap"]["mons"] if monitor["rank"] in status["quorum"]]
    return MemberState(has_data=True, healthy=status["state"] in {"leader", "peon"}, members=quorum)


def quorum_problems(monitors: Survey[MemberState]) -> list[str]:
    """List the existing monitors that are not in the quorum. They need a moment after their start."""
    return [
        f"{host} has data of Ceph, but its monitor is not in the quorum. Read /var/log/ceph/ceph-mon.{host}.log there."
        for host, monitor in monitors.items()
        if monitor.has_data and not monitor.healthy
    ]


def bootstrap_monitor(task: Task) -> Result[None]:
    """Create a new cluster, with this host as its only monitor."""
    return _create_monitor(Node(task), seed="")


def join_monitor(task: Task, *, seed: str) -> Result[None]:
    """Add a monitor on this host to the cluster of the host `seed`."""
    return _create_monitor(Node(task), seed=str(ceph_hosts(task.nornir.inventory)[seed].address))


def _create_monitor(node: Node, *, seed: str) -> Result[None]:
    inventory = node.inventory
    own = format_keyring(inventory, "mon.", MONITOR_CAPS)
    admin = format_keyring(inventory, "client.admin", ADMIN_CAPS)
    address = str(settings_of(node.host, Ceph).address)
    keyring = Secret(literal=own.reveal() + admin.reveal())
    create = sh(_CREATE, node.name, derive_uuid(inventory, "fsid"), address, seed, stdin=keyring)
    node.change(create, description=f"create the monitor {node.name}")
    start_monitor(node)
    return node.result()


def start_monitor(node: Node) -> None:
    """Start the monitor of this host, now and at each boot."""
    node.run_task(system.service, unit=f"ceph-mon@{node.name}.service", state="started", enabled=True)


def manager(task: Task) -> None:
    """Run a manager on this host. One of the managers is active, and knows how full the OSDs are."""
    node = Node(task)
    entity, folder = f"mgr.{node.name}", f"/var/lib/ceph/mgr/ceph-{node.name}"
    unit = f"ceph-mgr@{node.name}.service"
    node.run_task(ceph_user, entity=entity, caps={"mds": _ALL, "mon": "allow profile mgr", "osd": _ALL})
    node.make_directory(folder, owner="ceph:ceph")
    keyring = format_keyring(task.nornir.inventory, entity, {})
    write_own_file(node, f"{folder}/keyring", keyring, mode="0600", owner="ceph:ceph")
    restart_for_key(node, unit, f"{folder}/keyring")
    node.run_task(system.service, unit=unit, state="started", enabled=True)


def restart_for_key(node: Node, unit: str, keyring: str) -> None:
    """Restart a daemon that runs with an earlier key. Ceph is not healthy until all have the new one, so no guard is asked."""
    if is_stale(node, unit, [keyring], ignore_pending=True):
        node.change("systemctl", "restart", "--", unit)


HAVE_QUORUM = Check(monitor_state, quorum_problems, CEPH, timeout=START_SECONDS)
MONITORS = Cluster("ceph", CEPH, observe=monitor_state, bootstrap=bootstrap_monitor, join=join_monitor, guards_hosts=False)
