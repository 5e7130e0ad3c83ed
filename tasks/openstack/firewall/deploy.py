"""`openstack.deploy_firewall`: close the ports of the cloud to all but their clients."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from nornir.core.inventory import Host, Inventory
from nornir.core.task import Task

from nornir_stack import (
    Command,
    Node,
    Result,
    Rollback,
    Run,
    WriteFile,
    apply_with_rollback,
    chain,
    command,
    find_text,
    has_file,
    hosts,
    observe,
    read_script,
    settings_of,
    sh,
)
from nornir_stack.tasks import system
from nornir_stack.tasks.loadbalancer.door import LoadBalancer
from nornir_stack.tasks.networking.door import has_nft_tables, nft_reload_drop_in
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD_BALANCERS
from nornir_stack.tasks.openstack.existing.shape import check_shape
from nornir_stack.tasks.openstack.firewall.ports import (
    CLIENTS,
    CLOUD_HOSTS,
    DATABASE_HOSTS,
    ROLES,
    Address,
    HostPorts,
    host_ports,
    is_shared_with_instances,
    list_provider_networks,
    own_addresses,
    parse_address,
    service_addresses,
)
from nornir_stack.tasks.openstack.firewall.rules import TABLE, render_rules
from nornir_stack.tasks.openstack.hosts.systems import OPENSTACK_HOSTS
from nornir_stack.tasks.openstack.settings import FIREWALL_ROLLBACK_SECONDS, OpenStackSettings
from nornir_stack.tasks.openstack.topology import CLOUD_CEPH, CONTROLLER, NETWORK, get_topology, is_own_cloud

RULES = "/etc/nornir-stack/ports.nft"
_UNKNOWN_RULES = "Its rules may admit the new addresses. Run openstack.deploy_firewall when it answers."
UNIT = "nornir-stack-ports.service"
_UNIT_FILE, _UNIT_LINK = f"/etc/systemd/system/{UNIT}", f"/etc/systemd/system/sysinit.target.wants/{UNIT}"
_UNIT_SOURCE = Path(__file__).with_name("templates") / "ports.service"
_READ = read_script("read_sources.sh")
_DATABASE_ROLES = frozenset({"db", "loadbalancer"})
_OWN_OPENINGS = frozenset({"any", "ceph", *_DATABASE_ROLES})  # their domains open the ports in other firewalls


@dataclass(frozen=True)
class Connection:
    """An open TCP connection. `address` and `port` are its end on this host."""

    peer: Address
    address: Address
    port: int


@dataclass(frozen=True)
class HostAddresses:
    """The addresses that a host really has.

    Attributes:
        devices: The device of each address.
        sources: For each service address of the cloud, the address from which this host connects to it.
        operator: The address of the SSH client, if the host knows it.
        connections: The open connections, as long as no rules close the private ports of the host.
    """

    devices: Mapping[Address, str]
    sources: Mapping[Address, Address]
    operator: Address | None = None
    connections: tuple[Connection, ...] = ()


@chain("openstack.deploy_firewall", hosts=CLOUD_HOSTS)
def deploy_firewall(run: Run, *, lost: Sequence[str] = ()) -> None:
    """Close the ports of the cloud's services on each host, to all but the hosts that need them.

    `openstack.deploy` and `nova.add_node` include this chain. The rules are a table of nftables that only denies, so other ports and
    other firewalls stay as they are. If a host has ufw, firewalld or its own rules, the needed ports are opened there.

    The database cluster may serve more than the cloud. So the chain refuses its first rules if they would deny a client that is connected.
    If the hosts are in no declared network, that holds for the clients of Ceph and of the APIs too, and for this machine.
    It also refuses an inventory that gives an existing cloud another network driver, or adds or removes Ceph.

    Args:
        lost: Hosts that are down. They keep their old rules.
    """
    get_topology(run.inventory)  # wrong settings raise here, and not on each host
    remaining = CLOUD_HOSTS - hosts(*lost)
    survey = run.read(read_addresses, remaining, name="addresses", allow_missing=True)
    # The cloud works without one member of its database. No rule of such a host names a node, so its old rules harm no new one.
    optional = (DATABASE_HOSTS - OPENSTACK_HOSTS - CLOUD_CEPH).resolve(run.inventory)
    silent = [name for name in survey.unreachable if name in optional and name not in survey.failed]
    run.refuse(survey.describe_missing(name) for name in survey.unreachable if name not in silent)
    run.warn([f"{name} does not answer, and keeps its rules. Run openstack.deploy_firewall later." for name in silent])
    for name, addresses in survey.items():
        run.refuse(source_blockers(run.inventory, name, addresses))
        run.refuse(client_blockers(run.inventory, name, addresses))
        run.refuse(operator_blockers(run.inventory, name, addresses))
        run.explain(operator_notes(run.inventory, name, addresses))
    # The rules for another shape would close ports that are in use, such as those of the tunnels, or leave them unguarded.
    run.read(check_shape, CONTROLLER - hosts(*lost), name="shape").require_all()
    run.stage("firewall", [close_ports], remaining - hosts(*silent))


def update_firewall(run: Run) -> None:
    """Update the rules before hosts join, or tenants get addresses that the present rules may admit. A cloud without rules gets none."""
    if run.has_included(deploy_firewall()):  # a dry run would show the same changes again
        return
    outdated = run.read(has_old_rules, CLOUD_HOSTS, name="firewall rules", allow_missing=True)
    run.warn([outdated.describe_missing(host, _UNKNOWN_RULES) for host in outdated.unreachable])
    if any(outdated.values()):
        run.include(deploy_firewall())


def has_old_rules(task: Task) -> Result[bool]:
    """Show whether this host has rules that differ from those of the inventory."""
    node, inventory = Node(task), task.nornir.inventory
    present = find_text(node, RULES)
    if present is None:
        return node.result(False)
    if not is_own_cloud(inventory):  # `deploy_firewall` then says what the inventory lacks
        return node.result(True)
    return node.result(
        present != desired_rules(inventory, task.host, host_ports(inventory, task.host), read_addresses(task).value)
    )


def read_addresses(task: Task) -> Result[HostAddresses]:
    """Show the addresses of this host, and which of them it uses towards the other hosts of the cloud."""
    node, inventory = Node(task), task.nornir.inventory
    others = [inventory.hosts[name] for name in CLOUD_HOSTS.resolve(inventory) if name != node.name]
    targets = sorted(str(address) for host in others for address in service_addresses(host))
    lines = observe(node, sh(_READ, RULES, *targets, label="read addresses and routes")).lines
    devices, sources, connections, operator = {}, {}, [], None
    for kind, name, text in map(str.split, lines):
        if kind == "device":
            devices[parse_address(text)] = name
        elif kind == "source":
            sources[parse_address(name)] = parse_address(text)
        elif kind == "connection":
            address, port = _parse_socket(name)
            peer, _ = _parse_socket(text)
            connections.append(Connection(peer, address, port))
        else:
            operator = parse_address(text)
    return node.result(HostAddresses(devices, sources, operator, tuple(connections)))


def _parse_socket(text: str) -> tuple[Address, int]:
    """Parse an end of a connection as `ss` prints it: `10.0.0.1:3306`, `[::ffff:10.0.0.1]:3306` or `[fe80::1]%eth0:22`."""
    address, _, port = text.rpartition(":")
    return parse_address(address.partition("%")[0].strip("[]").removeprefix("::ffff:")), int(port)


def client_blockers(inventory: Inventory, name: str, addresses: HostAddresses) -> list[str]:
    """Report the clients that the rules of this host would deny: of the database, or without a declared network of all private ports."""
    ports = host_ports(inventory, inventory.hosts[name])
    denied = set()
    for connection in addresses.connections:
        is_local = connection.peer.is_loopback or connection.peer in addresses.devices
        declared = ports.find("tcp", connection.address, connection.port)
        is_database = any(port.on in _DATABASE_ROLES for port in declared)
        is_unplanned = not ports.has_network and any(port.clients == "private" for port in declared)
        if is_local or not (is_database or is_unplanned):
            continue
        if not ports.allows(connection.peer, connection.address, connection.port):
            denied.add(f"{connection.peer} (port {connection.port})")
    if not denied:
        return []
    problem = f"{name}: the firewall would deny these clients: {', '.join(sorted(denied))}."
    return [f"{problem} Declare their addresses as a private network under 'networks', or stop them."]


def source_blockers(inventory: Inventory, name: str, addresses: HostAddresses) -> list[str]:
    """Report that a host connects to another one from an address that the firewall there would not know."""
    declared = own_addresses(inventory.hosts[name])
    for other in CLOUD_HOSTS.resolve(inventory):
        for target in service_addresses(inventory.hosts[other]):
            source = addresses.sources.get(target)
            if source and source not in declared and not _is_enough_to_be_private(inventory, (name, other), source):
                problem = (
                    f"{name} reaches {other} from {source}, which the inventory does not declare. So {other} would deny it."
                )
                return [f"{problem} Declare the address for {name}, as 'openstack: address' or under 'static' in its network."]
    return []


def _is_enough_to_be_private(inventory: Inventory, ends: tuple[str, str], source: Address) -> bool:
    """Tell whether a source is in a private network, and that suffices. Only OpenStack's own ports admit single hosts."""
    client, server = (inventory.hosts[name] for name in ends)
    if OPENSTACK_HOSTS.matches(client) and OPENSTACK_HOSTS.matches(server):
        return False
    return host_ports(inventory, server).is_private(source)


def _denied_operator(inventory: Inventory, name: str, addresses: HostAddresses) -> Address | None:
    """Return the address of this machine, if the internal endpoints of a host would deny it."""
    operator = addresses.operator
    if operator is None or operator.is_loopback or not CONTROLLER.matches(inventory.hosts[name]):
        return None
    return None if host_ports(inventory, inventory.hosts[name]).is_private(operator) else operator


def operator_blockers(inventory: Inventory, name: str, addresses: HostAddresses) -> list[str]:
    """Report that the rules would take this machine for an instance, or that the inventory does not say where it is."""
    operator = _denied_operator(inventory, name, addresses)
    if operator is None:
        return []
    if is_shared_with_instances(inventory, operator):
        problem = f"{name} would deny this machine, because an instance could get its address {operator} as a floating IP."
        return [f"{problem} Declare it in its network, outside of the pool, as in 'static: {{laptop: {operator}}}'."]
    if not host_ports(inventory, inventory.hosts[name]).has_network:
        problem = f"{name} is in no declared network, so its internal ports would deny this machine."
        example = f"networks: {{laptop: {{cidr: {operator}/{operator.max_prefixlen}}}}}"
        return [f"{problem} Declare it and all other clients in defaults.yaml, as in '{example}'."]
    return []


def operator_notes(inventory: Inventory, name: str, addresses: HostAddresses) -> list[str]:
    """Say if the internal endpoints would deny this machine."""
    operator = _denied_operator(inventory, name, addresses)
    if operator is None:
        return []
    problem = (
        f"This machine ({operator}) is not in a private network of the inventory, so it can use only the public endpoints."
    )
    return [f"{problem} For the internal ones, declare its network under 'networks'."]


def close_ports(task: Task) -> None:
    """Load the rules of this host, and open its ports in its other firewalls. If the host becomes unreachable, it rolls back."""
    node, inventory = Node(task), task.nornir.inventory
    ports = host_ports(inventory, task.host)
    node.run_task(_open_in_other_firewalls)
    node.run_task(system.packages, present=("nftables",), no_start=True)
    _load(node, desired_rules(inventory, task.host, ports, read_addresses(task).value))


def _open_in_other_firewalls(task: Task) -> None:
    ports = host_ports(task.nornir.inventory, task.host)
    for clients in CLIENTS:
        numbers = [port.numbers for port in ports.ports if port.clients == clients and port.on not in _OWN_OPENINGS]
        if numbers:
            system.firewall(task, purpose=f"os-{clients[:7]}", ports=numbers, sources=list(map(str, ports.sources[clients])))


def desired_rules(inventory: Inventory, host: Host, ports: HostPorts, addresses: HostAddresses) -> str:
    """Return the rules of a host. A device that has one of its addresses is more than a cable for instances."""
    private = sorted({*own_addresses(host), *ports.addresses}, key=str)
    in_use = {addresses.devices.get(address) for address in private}
    cables = [device for device in _outside_devices(inventory, host) if device not in in_use]
    networks = sorted({str(network.cidr) for network in list_provider_networks(inventory)})
    return render_rules(ports, cables=cables, private_addresses=private, provider_networks=networks)


def _outside_devices(inventory: Inventory, host: Host) -> list[str]:
    devices = set()
    if CLOUD_BALANCERS.matches(host) and (public := settings_of(host, LoadBalancer).public) and public.interface:
        devices.add(public.interface)
    if ROLES["nodes"].matches(host):
        devices |= set(settings_of(host, OpenStackSettings).bridge_mappings.values())
        for network in list_provider_networks(inventory):
            devices |= {network.bridge, network.nic} if NETWORK.matches(host) else {network.bridge}
    return sorted(devices)


def _load(node: Node, rules: str) -> None:
    drop_in, drop_in_text = nft_reload_drop_in(RULES)
    files = {RULES: rules, _UNIT_FILE: _UNIT_SOURCE.read_text(), drop_in: drop_in_text}
    changed = [WriteFile(path, text) for path, text in files.items() if find_text(node, path) != text]
    is_enabled = has_file(node, _UNIT_LINK)
    is_loaded = has_nft_tables(node, TABLE, rules)
    if is_loaded and is_enabled and not changed:
        return
    reload = command("systemctl", "daemon-reload")
    steps: list[Command | WriteFile] = [command("mkdir", "-p", RULES.rpartition("/")[0], drop_in.rpartition("/")[0]), *changed]
    steps += [reload, command("systemctl", "enable", UNIT), command("systemctl", "restart", UNIT)]
    apply_with_rollback(
        node,
        steps,
        rollback=Rollback([_UNIT_LINK], [reload]),
        check=lambda node: [] if has_nft_tables(node, TABLE, rules) else [f"The loaded rules are not those of {RULES}."],
        timeout=FIREWALL_ROLLBACK_SECONDS,
        why=[] if is_loaded or changed else [f"the table {TABLE} was removed or changed"],
    )
