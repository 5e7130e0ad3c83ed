"""OVN on each network and compute node (a chassis), and the listeners of its databases.

The databases do not have passwords, so each chassis needs a certificate.
"""

import json
from collections.abc import Mapping, Sequence

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, observe, read_script, sh, write_own_file
from nornir_stack.tasks import system
from nornir_stack.tasks.keys.door import derive_authority, write_host_certificate
from nornir_stack.tasks.loadbalancer.door import LAN_WATCH_HOOK
from nornir_stack.tasks.openstack.config.apply import edit_config
from nornir_stack.tasks.openstack.hosts.keep_running import keep_running
from nornir_stack.tasks.openstack.services.neutron import (
    OVN_CONTROLLER,
    OVN_FOLDER,
    OVN_HOST,
    OVN_METADATA_AGENT,
    OVN_METADATA_INI,
    OVN_METADATA_PACKAGES,
    SOUTHBOUND_PORT,
    metadata_options,
    ovn_probe,
    ovn_probe_option,
    ovn_remote,
)
from nornir_stack.tasks.openstack.services.service_definition import Section
from nornir_stack.tasks.openstack.topology import CONTROLLER, NETWORK, address_of, cloud_password, get_topology
from nornir_stack.text import format_diff, parse_pairs

AUTHORITY = f"{OVN_FOLDER}/ca.pem"
CERTIFICATE = f"{OVN_FOLDER}/host.pem"  # with its key
_TIMEOUT = "--timeout=60"
# ovsdb-tool reads the database of Open vSwitch from its file, so it also answers while Open vSwitch is stopped.
_QUERY = json.dumps(
    [
        "Open_vSwitch",
        {"op": "select", "table": "Open_vSwitch", "where": [], "columns": ["external_ids"]},
        {"op": "select", "table": "SSL", "where": [], "columns": ["certificate"]},
    ]
)
_READ_CHASSIS = '[ ! -s /etc/openvswitch/conf.db ] || ! command -v ovsdb-tool >/dev/null || ovsdb-tool query "$1"'
_CHASSIS_ROLE = "ovn-controller"
_GATEWAY = "enable-chassis-as-gw"
_GATEWAY_HOOK = "#!/bin/sh\n# Written by nornir_stack.\n" + read_script("ovn_gateway.sh")
CENTRAL_UNITS = ("ovn-ovsdb-server-nb.service", "ovn-ovsdb-server-sb.service", "ovn-northd.service")
# Milliseconds. With the default of five seconds, OVN disconnects a busy client, which then reads the whole database again.
_LISTENER_PROBE = 60000
_CONTROLLER_PROBE = 5000


def require_own_chassis(node: Node, *controllers: str) -> None:
    """Raise RefusedError if Open vSwitch belongs to another OVN installation, or uses a certificate of others.

    Args:
        controllers: The addresses of this cloud's controllers.
    """
    answer = observe(node, sh(_READ_CHASSIS, _QUERY, label="read the database of Open vSwitch")).text
    switches, certificates = (table["rows"] for table in json.loads(answer)) if answer else ([], [])
    remote = dict(pair for row in switches for pair in row["external_ids"][1]).get("ovn-remote")
    certificate = next((row["certificate"] for row in certificates), None)
    members = set(ovn_remote(controllers, SOUTHBOUND_PORT).split(","))
    if remote and (members.isdisjoint(remote.split(",")) or certificate != CERTIFICATE):
        raise RefusedError(
            f"{node.name}: this host belongs to the OVN installation at '{remote}'. Its instances and routers would lose their"
            " networks. Move them away, then run on the host: ovs-vsctl del-ssl -- remove Open_vSwitch . external_ids ovn-remote"
        )
    _require_own_certificate(node, certificate)


def join_chassis(task: Task, *, kernel: bool) -> None:
    """Connect the Open vSwitch of this host to OVN. `kernel`: the host has the kernel module of Open vSwitch."""
    node, topology = Node(task), get_topology(task.nornir.inventory)
    # Each start of Open vSwitch takes the name from this file. OVN refuses a known address under a new name.
    write_own_file(node, "/etc/openvswitch/system-id.conf", f"{node.name}\n")
    _use_certificate(node)
    wanted = {
        "system-id": node.name,
        "hostname": node.name,  # Neutron binds a port to the chassis with the name that Nova uses.
        "ovn-remote": ovn_remote(topology.addresses, SOUTHBOUND_PORT),
        "ovn-remote-probe-interval": str(ovn_probe(topology)),
        "ovn-encap-type": "geneve",
        "ovn-encap-ip": address_of(task.host),
        "ovn-bridge-datapath-type": "system" if kernel else "netdev",
    }
    if task.host.has_parent_group("network"):
        options = read_external_ids(node).get("ovn-cms-options", "").split(",")
        wanted["ovn-cms-options"] = ",".join(dict.fromkeys(filter(None, (*options, _GATEWAY))))
    set_external_ids(node, wanted)
    # Only controllers watch the LAN, and any of them may be the one that still reaches it.
    if topology.is_redundant and CONTROLLER.matches(task.host) and not (CONTROLLER - NETWORK).resolve(node.inventory):
        write_own_file(node, LAN_WATCH_HOOK, _GATEWAY_HOOK, mode="0755")
    else:
        node.remove_file(LAN_WATCH_HOOK)
    if task.host.has_parent_group("compute"):
        listen(node, "ovs-vsctl", "manager", "ptcp:6640:127.0.0.1")  # Nova adds the ports of instances there.
    node.run_task(system.service, unit=f"{OVN_HOST}.service", state="started", enabled=True)
    start_parts(node, [f"{OVN_CONTROLLER}.service"])


def start_parts(node: Node, units: Sequence[str]) -> None:
    """Start the programs of ovn-central or ovn-host. These two units stay active if one of their programs stops."""
    for unit in units:
        node.run_task(system.service, unit=unit, state="started")


def metadata_agent(task: Task) -> None:
    """Install the agent that answers the instances of this compute node at 169.254.169.254."""
    node, topology = Node(task), get_topology(task.nornir.inventory)
    system.packages(task, present=OVN_METADATA_PACKAGES, no_start=True)
    sections: dict[str, Section] = {
        "DEFAULT": metadata_options(topology),
        "ovs": {"ovsdb_connection": "unix:/run/openvswitch/db.sock"},
        "ovn": {
            "ovn_sb_connection": ovn_remote(topology.addresses, SOUTHBOUND_PORT),
            "ovn_sb_private_key": CERTIFICATE,
            "ovn_sb_certificate": CERTIFICATE,
            "ovn_sb_ca_cert": AUTHORITY,
            **ovn_probe_option(topology),
        },
    }
    # The secret signs requests for the user data of any instance, and the package lets all users read this file.
    edit_config(node, OVN_METADATA_INI, sections, owner="root:neutron", mode="0640")
    keep_running(node, OVN_METADATA_AGENT, [OVN_METADATA_INI, CERTIFICATE])


def read_external_ids(node: Node) -> dict[str, str]:
    """Read the options of ovn-controller, which are in the database of Open vSwitch."""
    table = node.read("ovs-vsctl", _TIMEOUT, "--format=json", "--columns=external_ids", "list", "Open_vSwitch")
    (((_, pairs),),) = json.loads(table.stdout)["data"]
    return dict(pairs)


def set_external_ids(node: Node, wanted: Mapping[str, str]) -> None:
    """Set options of ovn-controller, which applies them without a restart. Other options stay."""
    present = read_external_ids(node)
    if new := {key: value for key, value in wanted.items() if present.get(key) != value}:
        node.change(
            *("ovs-vsctl", _TIMEOUT, "set", "Open_vSwitch", "."),
            *(f"external_ids:{key}={json.dumps(value)}" for key, value in new.items()),
            description="set options of ovn-controller",
            diff=format_diff(
                "external_ids",
                removed=[f"{key}={present[key]}" for key in new if key in present],
                added=[f"{key}={value}" for key, value in new.items()],
            ),
            idempotent=True,
            keeps_connection=True,  # OVN does not change the NICs and addresses of the host.
        )


def _require_own_certificate(node: Node, certificate: str | None) -> None:
    """Refuse to replace a certificate of others. A database has only one for all its connections."""
    if certificate and certificate != CERTIFICATE:
        raise RefusedError(
            f"{node.name}: ovs-vsctl shows the certificate '{certificate}'. The cloud would replace it, and cut the connections"
            " that use it. If you no longer need them, run on the host: ovs-vsctl del-ssl"
        )


def write_chassis_certificate(node: Node) -> None:
    """Write the certificate of this host for the southbound database, and that of its CA."""
    authority = derive_authority(cloud_password(node.inventory, "ovn authority"))
    write_host_certificate(node, authority, node.name, ca=AUTHORITY, path=CERTIFICATE, owner="root:root")


def _use_certificate(node: Node) -> None:
    certificate = parse_pairs(node.read("ovs-vsctl", _TIMEOUT, "get-ssl").stdout, ": ").get("Certificate")
    _require_own_certificate(node, certificate)
    write_chassis_certificate(node)
    if not certificate:
        node.change(
            "ovs-vsctl", _TIMEOUT, "set-ssl", CERTIFICATE, CERTIFICATE, AUTHORITY, idempotent=True, keeps_connection=True
        )


def listen_for_chassis(node: Node, target: str) -> None:
    """Let the southbound database listen with the role of a chassis, which may change only its own rows (ovn-architecture(7))."""
    role, client = f"role={_CHASSIS_ROLE}", _client(node, "ovn-sbctl")
    if f'read-write role="" {target}' in node.read(*client, "get-connection").lines:
        node.change(*client, "set", "connection", target, role, idempotent=True, keeps_connection=True)
    listen(node, "ovn-sbctl", "connection", target, role)


def listen(node: Node, program: str, table: str, target: str, *columns: str) -> None:
    """Let a database listen at a further address. `set-connection` and `set-manager` would remove the others."""
    root, column = {
        "ovn-nbctl": ("NB_Global", "connections"),
        "ovn-sbctl": ("SB_Global", "connections"),
        "ovs-vsctl": ("Open_vSwitch", "manager_options"),
    }[program]
    client = _client(node, program)
    if target not in node.read(*client, f"get-{table}").stdout.split():
        node.change(
            *(*client, "--", "--id=@new", "create", table, f'target="{target}"', f"inactivity_probe={_LISTENER_PROBE}"),
            *columns,
            *("--", "add", root, ".", column, "@new"),
            description=f"{program}: listen at {target}",
            keeps_connection=True,
        )


def probe_controllers(node: Node, target: str) -> None:
    """Let the southbound database give up a silent controller soon. Until then, its ovn-northd keeps the others from working."""
    client, wanted = _client(node, "ovn-sbctl"), str(_CONTROLLER_PROBE)
    if node.read(*client, "get", "connection", target, "inactivity_probe").text != wanted:
        node.change(*client, "set", "connection", target, f"inactivity_probe={wanted}", idempotent=True, keeps_connection=True)


def _client(node: Node, program: str) -> tuple[str, ...]:
    """Return the beginning of a command. OVN's clients would refuse a member that is not the leader."""
    is_cluster = program != "ovs-vsctl" and len(CONTROLLER.resolve(node.inventory)) > 1
    return (program, _TIMEOUT, "--no-leader-only") if is_cluster else (program, _TIMEOUT)
