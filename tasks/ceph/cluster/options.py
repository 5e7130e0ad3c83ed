"""The options of the cluster, which the monitors store, and its limits of space."""

import json
from collections.abc import Mapping

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Node, refuse
from nornir_stack.tasks.ceph.cluster.members import read_crush_hosts
from nornir_stack.tasks.ceph.health.state import CephState, read_state
from nornir_stack.tasks.ceph.settings import count_copies
from nornir_stack.tasks.ceph.space_limits import BACKFILLFULL, FREE_PERCENT, FULL, NEARFULL
from nornir_stack.tasks.ceph.users.clients import CEPH_COMMAND

_LIMITS = {"nearfull": NEARFULL, "backfillfull": BACKFILLFULL, "full": FULL}
# Seconds. With Ceph's defaults, disks wait 25 seconds for a silent host. The values are written as `ceph config dump` prints them.
_FAILOVER = {
    "osd_heartbeat_interval": "1",
    "osd_heartbeat_grace": "8",
    "mon_osd_adjust_heartbeat_grace": "false",
    "mon_lease": "3.000000",
    "mon_election_timeout": "3.000000",
    "mon_client_ping_interval": "2.000000",
    "mon_client_ping_timeout": "6.000000",
}


def declared_options(inventory: Inventory) -> dict[tuple[str, str], str]:
    """Map the daemons and the name of each option to its value."""
    copies = count_copies(inventory)
    options = {
        ("global", "osd_pool_default_size"): str(copies),
        ("global", "mon_allow_pool_size_one"): "true",
        ("global", "mon_warn_on_pool_no_redundancy"): "true" if copies > 1 else "false",
        # Encrypt all connections. By default, only those to the monitors are.
        **{("global", f"ms_{kind}_mode"): "secure" for kind in ("client", "cluster", "service")},
        ("mon", "auth_allow_insecure_global_id_reclaim"): "false",  # CVE-2021-20288
        ("mon", "mon_data_avail_warn"): str(FREE_PERCENT),
        # The default scheduler runs a benchmark on each new OSD, and limits the OSD by its result for good.
        ("osd", "osd_op_queue"): "wpq",
    }
    if copies > 1:
        options |= {("global", name): value for name, value in _FAILOVER.items()}
    return options


def same_name_blockers(crush_hosts: Mapping[str, str]) -> list[str]:
    """Name the hosts that Ceph takes for one host. It would wait without an end for a place for the next copy."""
    blockers = []
    first_hosts: dict[str, str] = {}
    for host, name in crush_hosts.items():
        first = first_hosts.setdefault(name, host)
        if first != host:
            remedy = f"Give {host} another name before the first dot with system.hostname, and reboot it."
            blockers.append(f"Ceph takes {first} and {host} for one host, because both call themselves {name}. {remedy}")
    return blockers


def set_options(node: Node, options: Mapping[tuple[str, str], str]) -> None:
    """Set those of these options that have another value. Each key is the daemons and the name of the option."""
    current = {}
    for row in json.loads(node.read(*CEPH_COMMAND, "--format=json", "config", "dump").stdout):
        daemons = f"{row['section']}/{row['mask']}" if row["mask"] else row["section"]
        current[daemons, row["name"]] = row["value"]
    for (daemons, name), value in options.items():
        if current.get((daemons, name)) != value:
            description = f"set {name} = {value} for {daemons}"
            node.change(*CEPH_COMMAND, "config", "set", daemons, name, value, description=description, idempotent=True)


def cluster_options(task: Task) -> None:
    """Set the options of the cluster. Other options stay."""
    node = Node(task)
    refuse(same_name_blockers(read_crush_hosts(node)))
    modules = json.loads(node.read(*CEPH_COMMAND, "--format=json", "mgr", "dump").stdout)["modules"]
    set_options(node, declared_options(task.nornir.inventory))
    if "restful" in modules:  # it needs OpenSSL, which does not load for the same reason as bcrypt
        node.change(
            *CEPH_COMMAND, "mgr", "module", "disable", "restful", description="leave out the module restful", idempotent=True
        )


def space_limits(task: Task) -> None:
    """Make Ceph warn early and keep a reserve."""
    node = Node(task)
    for name, share in plan_limits(read_state(node)).items():
        description = f"set the {name} ratio to {share}"
        node.change(*CEPH_COMMAND, "osd", f"set-{name}-ratio", str(share), description=description, idempotent=True)


def plan_limits(state: CephState) -> dict[str, float]:
    """Return the limits that must change. While Ceph is almost full they stay, because a lower limit would stop the writes."""
    if not state.total or state.fullest >= BACKFILLFULL:
        return {}
    current = dict(zip(_LIMITS, state.limits, strict=True))
    return {name: share for name, share in _LIMITS.items() if current[name] != share}
