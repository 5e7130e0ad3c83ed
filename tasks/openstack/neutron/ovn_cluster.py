"""OVN's two databases as Raft clusters of the controllers, and ovn-northd.

Members and clients use TLS. A chassis has a certificate of another CA than a controller, which only the southbound database accepts.
"""

import json
import re
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Cluster, MemberState, Node, RefusedError, Result, observe, read_script, read_text, sh, write_own_file
from nornir_stack.tasks import system
from nornir_stack.tasks.keys.door import derive_authority, write_host_certificate
from nornir_stack.tasks.openstack.hosts.restart_in_turn import MemberUnit, start_member
from nornir_stack.tasks.openstack.neutron.ovn import (
    AUTHORITY,
    CENTRAL_UNITS,
    CERTIFICATE,
    listen,
    listen_for_chassis,
    probe_controllers,
    start_parts,
    write_chassis_certificate,
)
from nornir_stack.tasks.openstack.services.neutron import (
    CONTROLLER_PORTS,
    OVN_AUTHORITIES,
    OVN_FOLDER,
    SOUTHBOUND_ADMIN_PORT,
    SOUTHBOUND_PORT,
    ovn_certificate,
)
from nornir_stack.tasks.openstack.topology import CONTROLLER, address_of, cloud_password

OVN_CLIENTS = ("neutron", "octavia")
_CONTROLLER_AUTHORITY = f"{OVN_FOLDER}/controller-ca.pem"
_OPTIONS = "/etc/default/ovn-central"
_HEADER = "# Written by nornir_stack (openstack.deploy)."
# CENTRAL_UNITS are parts of this one. Without a restart they would go on trusting an old CA.
OVN_UNIT = MemberUnit("ovn-central.service", (_OPTIONS, OVN_AUTHORITIES))
_READ = read_script("read_ovn_cluster.sh")
_DATABASES = {"nb": "OVN_Northbound", "sb": "OVN_Southbound"}
_KICK_SECONDS = 60.0
_ROUTER_UPLINKS = ("find", "Logical_Router_Port", 'external_ids:"neutron:is_ext_gw"=True')
_MEMBER = re.compile(r"^ +\w+ \(\w+ at ssl:([\d.]+):\d+\)", re.MULTILINE)


def write_client_certificate(node: Node, user: str) -> str:
    """Write the certificate by which a Unix user of this controller reaches the databases. Return its path."""
    authority = derive_authority(cloud_password(node.inventory, "ovn controller authority"))
    path = ovn_certificate(user)
    write_host_certificate(node, authority, node.name, ca=_CONTROLLER_AUTHORITY, path=path, owner=f"root:{user}")
    return path


def write_member_certificates(node: Node) -> None:
    """Write the certificates of the databases and of ovn-northd. They read new files without a restart."""
    write_chassis_certificate(node)
    write_client_certificate(node, "root")
    authorities = [read_text(node, path) for path in (_CONTROLLER_AUTHORITY, AUTHORITY)]
    write_own_file(node, OVN_AUTHORITIES, "".join(authorities))


def prepare_ovn(task: Task) -> None:
    """Install OVN's databases with their certificates. Start them only if they have been members already.

    Raises:
        RefusedError: The host has databases of others. Our options would convert them.
    """
    node = Node(task)
    has_data = node.file_state("/var/lib/ovn/ovnnb_db.db") is not None
    if has_data and _HEADER not in (node.read_file(_OPTIONS) or ""):
        raise RefusedError(f"{node.name}: /var/lib/ovn has the databases of another OVN. Use another host, or remove that OVN.")
    system.packages(task, present=("ovn-central",), no_start=True)
    write_member_certificates(node)
    if has_data:
        _start(node, seed="")


def format_options(address: str, addresses: list[str], seed: str) -> str:
    """Return /etc/default/ovn-central for the controller at `address`. A new member joins the one at the address `seed`."""
    own = ovn_certificate("root")
    # Files, not the table SSL: a new member needs its certificate before it has the database.
    files = {"nb-db": (own, _CONTROLLER_AUTHORITY), "sb-db": (CERTIFICATE, OVN_AUTHORITIES), "northd": (own, OVN_AUTHORITIES)}
    options = []
    for program, (certificate, authority) in files.items():
        options += [f"--ovn-{program}-ssl-{kind}={certificate}" for kind in ("key", "cert")]
        options.append(f"--ovn-{program}-ssl-ca-cert={authority}")
    for database, port in CONTROLLER_PORTS.items():
        options += [f"--db-{database}-cluster-local-addr={address}", f"--db-{database}-cluster-local-proto=ssl"]
        if seed:
            options += [f"--db-{database}-cluster-remote-addr={seed}", f"--db-{database}-cluster-remote-proto=ssl"]
        options.append(f"--ovn-northd-{database}-db={','.join(f'ssl:{member}:{port}' for member in addresses)}")
    return f'{_HEADER}\nOVN_CTL_OPTS="{" ".join(options)}"\n'


def _start(node: Node, *, seed: str) -> None:
    """Write the options and start the programs. A member that has joined keeps its seed, so that it does not restart for that."""
    addresses = list(_controllers(node.inventory))
    earlier = re.search(r"--db-nb-cluster-remote-addr=(\S+)", read_text(node, _OPTIONS))
    text = format_options(address_of(node.host), addresses, seed or (earlier[1] if earlier else ""))
    node.check_replaceable(_OPTIONS, text, header=_HEADER)
    write_own_file(node, _OPTIONS, text)
    start_member(node, OVN_UNIT)
    start_parts(node, CENTRAL_UNITS)


def _controllers(inventory: Inventory) -> dict[str, str]:
    """Map the address of each controller to its name."""
    return {address_of(inventory.hosts[name]): name for name in CONTROLLER.resolve(inventory)}


def ovn_state(task: Task) -> Result[MemberState]:
    """Show whether this host has OVN's databases, and which members both of them have."""
    node = Node(task)
    text = observe(node, sh(_READ, label="read the clusters of OVN")).stdout
    return node.result(parse_ovn(text, _controllers(task.nornir.inventory)))


def parse_ovn(text: str, names: Mapping[str, str]) -> MemberState:
    """Parse the output of read_ovn_cluster.sh. `names` maps addresses to hosts."""
    data, northbound, southbound = text.split("==\n")
    healthy = all("Status: cluster member" in status and "Leader: unknown" not in status for status in (northbound, southbound))
    addresses = set(_MEMBER.findall(northbound)) & set(_MEMBER.findall(southbound))
    members = [names.get(address, address) for address in sorted(addresses)]
    return MemberState(has_data=data.strip() == "data", healthy=healthy, members=members)


def has_router_without_standby(node: Node) -> bool:
    """Tell whether a router has fewer than two gateways. Neutron adds a chassis to the routers only at the moment when it appears."""
    client = ("ovn-nbctl", "--timeout=20", "--no-leader-only", "--format=json", "--columns=gateway_chassis")
    ports = json.loads(node.read(*client, *_ROUTER_UPLINKS).stdout)["data"]
    return any(_count_members(gateways) <= 1 for (gateways,) in ports)


def _count_members(value: list[Any]) -> int:
    """Count the members of a set of OVSDB. A set with one member is written as that member (RFC 7047, section 5.1)."""
    kind, content = value
    return len(content) if kind == "set" else 1


def bootstrap_ovn(task: Task) -> None:
    """Create both databases as clusters of this host."""
    _start(Node(task), seed="")


def join_ovn(task: Task, *, seed: str) -> None:
    """Let both databases of this host join the clusters of `seed`."""
    _start(Node(task), seed=address_of(task.nornir.inventory.hosts[seed]))


def forget_ovn_member(task: Task, *, member: str) -> None:
    """Remove a member that has lost its data from both clusters. They accept no second server at its address."""
    node = Node(task)
    address = address_of(task.nornir.inventory.hosts[member])
    for short, database in _DATABASES.items():
        ask = ("ovn-appctl", "--timeout=20", "-t", f"/run/ovn/ovn{short}_db.ctl")
        find = partial(_find_server, node, (*ask, "cluster/status", database), address)
        if server := find():
            node.change(*ask, "cluster/kick", database, server, description=f"remove the lost member {member} from {database}")
            node.wait_until(
                f"{database} has removed {member}", find, lambda found: not found, timeout=_KICK_SECONDS, check=not node.dry_run
            )


def _find_server(node: Node, status: Sequence[str], address: str) -> str:
    """Return the ID of the member at an address, or ''."""
    match = re.search(rf"^ +(\w+) \(\w+ at ssl:{re.escape(address)}:", observe(node, *status).stdout, re.MULTILINE)
    return match[1] if match else ""


def open_ovn_databases(task: Task) -> None:
    """Let both databases accept clients with a certificate. All members share this setting, so it cannot name an address."""
    node = Node(task)
    for database, port in CONTROLLER_PORTS.items():
        listen(node, f"ovn-{database}ctl", "connection", f"pssl:{port}")
    listen_for_chassis(node, f"pssl:{SOUTHBOUND_PORT}")
    if len(_controllers(task.nornir.inventory)) > 1:
        probe_controllers(node, f"pssl:{SOUTHBOUND_ADMIN_PORT}")


OVN = Cluster(
    "ovn", CONTROLLER, observe=ovn_state, bootstrap=bootstrap_ovn, join=join_ovn, forget=forget_ovn_member, guards_hosts=False
)
