"""Connect public networks to the instances behind a hypervisor: bridged, routed, by proxy ARP, or by NAT."""

import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from ipaddress import ip_network

from nornir.core.inventory import Host, Inventory
from nornir.core.task import Task

from nornir_stack import (
    Chain,
    Command,
    DeviceClient,
    Node,
    RefusedError,
    Result,
    Rollback,
    Stage,
    WriteFile,
    apply_with_rollback,
    command,
    interrupts_host,
    observe,
    read_script,
    refuse,
    role,
    settings_of,
    sh,
)
from nornir_stack.inventory import Network as PlannedNetwork
from nornir_stack.inventory import declared_by, networks_of
from nornir_stack.settings import join_path
from nornir_stack.tasks.networking.door import (
    PRIVATE_RANGES,
    NetworkSettings,
    NetworkState,
    Uplink,
    UplinkSettings,
    check_network_settings,
    configure_links,
    has_nft_tables,
    nft_reload_drop_in,
    read_network,
    static_routes,
)
from nornir_stack.tasks.system.door import write_drop_in
from nornir_stack.tasks.vm.hypervisor.virsh import ASK_LIBVIRT
from nornir_stack.tasks.vm.libvirt_xml.network import bridge_of, has_own_bridge
from nornir_stack.tasks.vm.networks import check_management_path, list_bridge_ports
from nornir_stack.tasks.vm.settings import HYPERVISORS, HypervisorSettings, contains
from nornir_stack.tasks.vm.uplinks.firewall_rules import (
    FAMILIES,
    NO_ROUTER,
    TABLE,
    Isolation,
    PublicNetwork,
    docker_exceptions,
    proxied_routes,
    rules,
)
from nornir_stack.tasks.vm.uplinks.proxy_arp import is_limited, proxy_arp_interfaces, set_proxy_arp, start_lines, stop_lines
from nornir_stack.value_parsers import IPV4

# Hosts have files of these names. New names would leave the old rules loaded.
RULES = "/etc/nornir-stack/external.nft"
UNIT = "nornir-stack-external.service"
UNIT_FILE = f"/etc/systemd/system/{UNIT}"
_FORWARD = "/proc/sys/net/ipv4/ip_forward"
_RUNNING_XML = ASK_LIBVIRT + 'ask_libvirt net-list --name | grep -qxF "$1" && ask_libvirt net-dumpxml "$1"'
_RELEASE_BRIDGE = read_script("uplinks/release_bridge.sh")
_TARGETS = ("multi-user.target", "nftables.service")


@dataclass(frozen=True)
class PublicRanges:
    """The ranges of each public network, and the routes for which the host would answer ARP requests without the rules."""

    ranges: Mapping[str, tuple[str, ...]]
    blocked_proxy_arp_routes: tuple[str, ...] = ()


@dataclass(frozen=True)
class ForwardingRules:
    """The rules, the interfaces with proxy ARP, whether the host forwards packets, and what Docker must let pass.

    `addresses` are those that the rules translate. The host answers ARP requests for them.
    """

    rules: str
    interfaces: Sequence[str]
    forward: bool
    exceptions: Sequence[str]
    addresses: Sequence[str]


def deploy_uplinks() -> Chain:
    """Connect public networks to their instances, as `uplinks` in the inventory declares.

    First the network nodes and the hypervisors get their links, and the hypervisors their rules. Then the upstream routers get
    static routes.
    """
    return Chain(
        "vm.deploy_uplinks",
        Stage("network nodes", [configure_links], role("network") - HYPERVISORS, serial=1),
        Stage("hypervisors", [release_bridges, configure_links, load_uplink_rules], HYPERVISORS, serial=1),
        Stage("upstream routers", [static_routes], role("router"), serial=1),
        needs=[DeviceClient],
    )


@interrupts_host
def uplink_rules(task: Task, *, timeout: float = 60) -> Result[PublicRanges]:
    """Load the nftables rules for public networks, and enable forwarding and proxy ARP where it is declared.

    The rules keep instances and the uplink away from the private addresses of the host and of its VMs. Instances reach other
    private networks only at their declared name servers, unless `hypervisor: open_to_instances` names them.

    If the host becomes unreachable, it restores the earlier state.

    Args:
        timeout: Seconds for the host to be reachable after the change.

    Raises:
        RefusedError: If the route to a network does not lead to its bridge, or if nftables is not installed.
    """
    return load_uplink_rules(task, timeout=timeout)


def load_uplink_rules(task: Task, *, timeout: float = 60) -> Result[PublicRanges]:
    """Load the rules for public networks, and wait for the host's turn only if something differs.

    `configure_links` has the reason.
    """
    node = Node(task)
    settings = settings_of(task.host, UplinkSettings)
    if not has_public_network(task.host) and node.file_state(RULES) is None:
        return node.result(PublicRanges({}))
    plan = networks_of(task.host.defaults)
    problems = [
        f"{node.name}: {join_path(UplinkSettings.key, 'networks', name)}: {text}"
        for name in settings.networks
        for text in settings.list_problems(name, plan)
    ]
    refuse(problems)
    state = read_network(node)
    networks = {name: _public_network(task, name, state) for name in settings.networks}
    blocked = [route for network in networks.values() for route in check_routes(network, state, node.name)]
    refuse(_foreign_proxy_blockers(node, networks.values(), state))
    was_router = state.forwarding and NO_ROUTER not in (node.read_file(RULES) or "")
    name_servers = _list_name_servers(task.nornir.inventory)
    isolation = replace(plan_isolation(task.host, plan, state), was_router=was_router, name_servers=name_servers)
    has_docker = node.read(sh("command -v dockerd || true", label="look for Docker")).text
    desired = ForwardingRules(
        rules=rules(list(networks.values()), routed_vm_networks(task.host, plan), isolation),
        interfaces=sorted({network.interface for network in networks.values() if network.mode == "proxy_arp"}),
        forward=any(network.mode != "bridged" for network in networks.values()),
        exceptions=docker_exceptions(networks.values()) if has_docker else (),
        addresses=[address for network in networks.values() for address in network.translated],
    )
    _apply(node, desired, state, timeout)
    write_drop_in(node, "docker.service", docker_drop_in(networks.values()))
    return node.result(PublicRanges({name: each.ranges for name, each in networks.items()}, tuple(dict.fromkeys(blocked))))


def release_bridges(task: Task) -> None:
    """Take the bridge of an uplink from libvirt, before that uplink becomes bridged. Its VMs stay attached.

    Otherwise the hypervisor would keep the address of the gateway, and libvirt's firewall rules.

    Raises:
        RefusedError: The inventory still gives the bridge to libvirt, or the hypervisor's own connection depends on it.
    """
    node = Node(task)
    uplinks = settings_of(task.host, UplinkSettings).networks
    for name, network in networks_of(task.host.defaults).items():
        if name in uplinks:
            _isolated_ranges(uplinks[name], network)  # it refuses before instances are on the LAN
    nics = {uplink.bridge: uplink.interface for uplink in uplinks.values() if uplink.mode == "bridged"}
    for name, declared in settings_of(task.host, HypervisorSettings).networks.items():
        bridge = str(declared.bridge)
        if bridge not in nics:
            continue
        if declared.mode != "bridge":
            raise RefusedError(f"{node.name}: the uplink is bridged, so give the network {name} 'mode: bridge' and no address.")
        # Not by the client: a new machine has no libvirt yet.
        live = observe(node, sh(_RUNNING_XML, name, label=f"read the network {name}"), exit_codes=None).text
        if not live or not has_own_bridge(live) or bridge_of(live) != bridge:
            continue
        ports = list_bridge_ports(node)
        if nics[bridge] in ports.on(bridge):
            raise RefusedError(
                f"{node.name}: {nics[bridge]} is already a port of {bridge}, which libvirt would delete. Run"
                f" `virsh net-autostart --disable {name}` there, and reboot it."
            )
        check_management_path(node.name, name, live, ports)
        _check_next_links(node, bridge)
        node.run_task(uplink_rules)  # the old ones take all that comes from this bridge for an instance, also the operator
        description = f"stop routing the network {name}. Its addresses pause until your router is their gateway"
        node.change(sh(_RELEASE_BRIDGE, name, bridge, *ports.on(bridge)), description=description, keeps_connection=True)


def _check_next_links(node: Node, bridge: str) -> None:
    """Refuse the settings that `networking.links` would refuse only when the network has stopped."""
    now = read_network(node)
    others = {name: link for name, link in now.links.items() if name != bridge}
    check_network_settings(node, replace(now, links=others), {})


def has_public_network(host: Host) -> bool:
    """Tell whether a hypervisor has an uplink, or a network of libvirt for public addresses."""
    plan = networks_of(host.defaults)
    names = [network.network or name for name, network in settings_of(host, HypervisorSettings).networks.items()]
    return bool(settings_of(host, UplinkSettings).networks) or any(
        plan[name].kind == "public" for name in names if name in plan
    )


def plan_isolation(host: Host, plan: Mapping[str, PlannedNetwork], state: NetworkState) -> Isolation:
    """Decide what the rules keep apart. A hypervisor without a public network has no instances to keep out."""
    if not has_public_network(host):
        return Isolation()
    hypervisor, uplinks = settings_of(host, HypervisorSettings), settings_of(host, UplinkSettings).networks
    owners = {str(address.ip): name for name, link in state.links.items() for address in link.addresses}
    routed = {name: uplink for name, uplink in uplinks.items() if uplink.mode != "bridged"}
    bridges = {uplink.bridge: str(plan[name].cidr) for name, uplink in routed.items()}
    gateways = [str(plan[name].gateway) for name in routed]
    outside = {route.link for route in state.routes if route.table == "main" and route.target.prefixlen == 0 and route.link}
    outside |= {uplink.bridge if uplink.mode == "bridged" else uplink.interface for uplink in uplinks.values()}
    private, masqueraded = [], {}
    for name, virtual in hypervisor.networks.items():
        network = plan.get(virtual.network or name)
        if network is None or network.cidr.version != IPV4:
            continue
        if virtual.mode == "bridge":
            if _is_internal_bridge(host, str(virtual.bridge), network, outside):
                private.append(str(network.cidr))
            continue
        bridge = virtual.bridge or owners.get(str(virtual.address))
        if network.kind == "public" and bridge and virtual.address:
            bridges[bridge] = str(network.cidr)
            gateways.append(str(virtual.address))
        elif network.kind == "private" and virtual.mode != "route":
            private.append(str(network.cidr))
        if virtual.mode == "nat":
            masqueraded[str(network.cidr)] = virtual.uplink or ""

    # A default route through a VM, such as a firewall, does not make the network of that VM an uplink.
    inside = {owners.get(str(virtual.address)) for virtual in hypervisor.networks.values()}
    return Isolation(
        instance_bridges=bridges,
        gateways=tuple(dict.fromkeys(gateway for gateway in gateways if gateway != host.hostname)),
        uplinks=tuple(sorted(outside - inside - set(bridges))),
        private_networks=tuple(private),
        masqueraded=masqueraded,
        open_networks=tuple(map(str, hypervisor.open_to_instances)),
        declared_networks=tuple(
            str(each.cidr) for each in plan.values() if each.kind == "private" and each.cidr.version == IPV4
        ),
    )


def _is_internal_bridge(host: Host, bridge: str, network: PlannedNetwork, uplinks: Collection[str]) -> bool:
    """Tell whether a declared bridge only connects the machines with each other. The operator comes by another way."""
    is_declared = bridge in settings_of(host, NetworkSettings).links
    return is_declared and network.kind == "private" and bridge not in uplinks and not contains(network.cidr, host.hostname)


def routed_vm_networks(host: Host, plan: Mapping[str, PlannedNetwork]) -> list[str]:
    """Return the IPv4 networks of VMs that this hypervisor routes (`mode: route`). They can be reached from outside too."""
    networks = settings_of(host, HypervisorSettings).networks
    routed = {each.network or name for name, each in networks.items() if each.mode == "route"}
    routed -= set(settings_of(host, UplinkSettings).networks)
    return [str(plan[name].cidr) for name in sorted(routed & set(plan)) if plan[name].cidr.version == IPV4]


def _public_network(task: Task, name: str, state: NetworkState) -> PublicNetwork:
    network = networks_of(task.host.defaults)[name]
    uplink = settings_of(task.host, UplinkSettings).networks[name]
    inventory = task.nornir.inventory
    others = [inventory.hosts[other] for other in HYPERVISORS.resolve(inventory) if other != task.host.name]
    link = state.links.get(uplink.interface)
    addresses = [*link.addresses, *link.dhcp_addresses] if link else []
    return PublicNetwork(
        mode=uplink.mode,
        interface=uplink.interface,
        bridge=uplink.bridge,
        ranges=uplink.public_ranges(network),
        gateway="" if uplink.mode == "bridged" else str(network.gateway),
        guest_networks=tuple(str(address.network) for address in addresses if address.version == IPV4),
        translated={str(outside): str(inside) for outside, inside in uplink.addresses.items()},
        is_shared=any(name in settings_of(other, UplinkSettings).networks for other in others),
        isolated_ranges=_isolated_ranges(uplink, network),
        lan=str(network.cidr),
    )


def _list_name_servers(inventory: Inventory) -> tuple[str, ...]:
    servers: set[str] = set()
    for host in inventory.hosts.values():
        servers.update(*declared_by(host, "instance_name_servers"))
    return tuple(sorted(servers))


def _isolated_ranges(uplink: Uplink, network: PlannedNetwork) -> tuple[str, ...]:
    if uplink.mode != "bridged" or not uplink.isolated:
        return ()
    if not network.floating:
        raise RefusedError(
            f"A bridged uplink must know the addresses of instances, to keep them out of your LAN. Declare them as 'floating' of"
            f" {network.cidr}. If they belong in your LAN, give the uplink 'isolated: false'."
        )
    return tuple(f"{pool.first}-{pool.last}" for pool in network.floating)


def check_routes(network: PublicNetwork, state: NetworkState, host: str) -> list[str]:
    """Return the routes outside the network for which proxy ARP would answer without the rules.

    Raises:
        RefusedError: If the interface does not exist, or if the route to the network does not lead to its bridge.
    """
    if network.interface not in state.links:
        raise RefusedError(f"{host}: the interface {network.interface} does not exist. Check its name: ip link")
    if network.mode == "bridged":
        return []
    own = [ip_network(each) for each in network.ranges]
    routes = [route for route in state.routes if route.table == "main" and route.target.version == IPV4]
    for target in own:
        matching = (route for route in routes if target.subnet_of(route.target))  # type: ignore[arg-type]
        best = max(matching, key=lambda route: route.target.prefixlen, default=None)
        if best is None or best.link != network.bridge:
            where = f"leads to {best.link}, not to {network.bridge}" if best else "is missing"
            raise RefusedError(f"{host}: the route to {target} {where}.", run=f"networking.links --limit {host}")
    if network.mode != "proxy_arp":
        return []
    foreign = [
        route
        for route in proxied_routes(state, network.interface)
        if not any(route.target.subnet_of(target) for target in own)  # type: ignore[arg-type]
    ]
    return [f"{route.target} by {route.link}" for route in foreign]


def _foreign_proxy_blockers(node: Node, networks: Iterable[PublicNetwork], state: NetworkState) -> list[str]:
    """Name the public addresses of other guests for which the host already answers ARP requests. The rules would end that."""
    proxied = [network for network in networks if network.mode == "proxy_arp"]
    ours = proxy_arp_interfaces(node.read_file(UNIT_FILE) or "")
    unaffected = [*PRIVATE_RANGES, *(cidr for network in proxied for cidr in (*network.ranges, *network.guest_networks))]
    blockers = []
    for interface in sorted({network.interface for network in proxied}.difference(ours)):
        if {interface, "all"}.isdisjoint(state.proxy_arp):
            continue
        targets = [route.target for route in proxied_routes(state, interface) if route.target.prefixlen]
        guests = [str(target) for target in targets if not any(target.overlaps(ip_network(cidr)) for cidr in unaffected)]
        if guests:
            blockers.append(
                f"{node.name}: {interface} already answers ARP requests for {', '.join(guests)}, and the rules would end that."
                " Set 'mode: routed'. It leaves your proxy ARP as it is, which then also serves the instances."
            )
    return blockers


def unit_file(
    interfaces: Sequence[str], *, forward: bool = False, exceptions: Sequence[str] = (), addresses: Sequence[str] = ()
) -> str:
    """Write the systemd unit that loads the rules, then enables forwarding and proxy ARP.

    One unit does all of it, so that proxy ARP never works without the rules. nftables.service flushes all tables when it stops,
    starts or reloads. So this unit stops, starts and reloads with it. firewalld changes only its own table. Forwarding stays
    enabled when the unit stops, because other programs may need it.

    A local route makes the host answer ARP requests for each of the `addresses`. No NIC has them, so DHCP leaves them alone.
    """
    start = [f"nft -f {RULES}", *([f"echo 1 >{_FORWARD}"] if forward else [])]
    start += [line for interface in interfaces for line in start_lines(interface)]
    start += [f"ip route replace local {address} dev lo" for address in addresses]
    start += [f"iptables -C {rule} 2>/dev/null || iptables -A {rule}" for rule in exceptions]
    stop = [f"iptables -D {rule} 2>/dev/null" for rule in exceptions]
    stop += [line for interface in interfaces for line in stop_lines(interface)]
    stop += [f"ip route delete local {address} dev lo" for address in addresses]
    stop += [f"nft delete table {family} {TABLE} 2>/dev/null" for family in FAMILIES]
    return f"""[Unit]
Description=Rules and proxy ARP for public networks behind this host
After=network.target nftables.service firewalld.service
Before=libvirtd.service
PartOf=nftables.service
ReloadPropagatedFrom=nftables.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh -ec '{"; ".join(start)}'
ExecReload=/bin/sh -ec '{"; ".join(start)}'
ExecStop=/bin/sh -c '{"; ".join([*stop, ":"])}'
[Install]
WantedBy=multi-user.target nftables.service
"""


def docker_drop_in(networks: Iterable[PublicNetwork]) -> str:
    """Write the settings with which Docker adds the exceptions at its start. So it can be installed at any time."""
    lines = ["[Service]"]
    for rule in docker_exceptions(networks):
        lines.append(f"ExecStartPre=-/bin/sh -c 'iptables -w -C {rule} 2>/dev/null || iptables -w -A {rule}'")
    return "\n".join([*lines, ""])


def _apply(node: Node, desired: ForwardingRules, state: NetworkState, timeout: float) -> None:
    is_loaded = has_nft_tables(node, TABLE, desired.rules)
    drop_in = nft_reload_drop_in(RULES)
    unit = unit_file(desired.interfaces, forward=desired.forward, exceptions=desired.exceptions, addresses=desired.addresses)
    files = ((RULES, desired.rules), (UNIT_FILE, unit), drop_in)
    steps: list[Command | WriteFile] = [WriteFile(path, text) for path, text in files if node.read_file(path) != text]
    former_unit = node.read_file(UNIT_FILE) or ""
    former = proxy_arp_interfaces(former_unit)
    addresses = sorted({*desired.addresses, *re.findall(r"replace local (\S+)", former_unit)})
    claimed = _list_claimed(node, addresses)
    disable = [each for each in former if each not in desired.interfaces and each in state.links]
    if not steps and is_loaded and not _forwarding_problems(desired, state) and claimed == set(desired.addresses):
        return
    folders = [path.rpartition("/")[0] for path in (RULES, drop_in[0])]
    if missing := [folder for folder in folders if node.file_state(folder) is None]:
        steps.insert(0, command("mkdir", "-p", *missing))
    reload = command("systemctl", "daemon-reload")
    for interface in disable:  # the new unit does not know these
        steps += set_proxy_arp(interface, enabled=False, limited=False)
    steps += [_set_claim(address, claimed=False) for address in sorted(claimed.difference(desired.addresses))]
    steps += [reload, command("systemctl", "enable", UNIT), command("systemctl", "restart", UNIT)]
    restore = [reload]
    for interface in (*desired.interfaces, *disable):
        restore += set_proxy_arp(interface, enabled=interface in state.proxy_arp, limited=is_limited(interface, state))
    restore += [_set_claim(address, claimed=address in claimed) for address in addresses]
    if desired.forward and not state.forwarding:
        restore.append(sh('echo 0 >"$1"', _FORWARD))
    links_to_unit = [f"/etc/systemd/system/{target}.wants/{UNIT}" for target in _TARGETS]
    node.wait_for_turn()
    apply_with_rollback(
        node,
        steps,
        rollback=Rollback([RULES, UNIT_FILE, *links_to_unit], restore),
        check=lambda node: _remaining_problems(node, desired),
        timeout=timeout,
    )


def _remaining_problems(node: Node, desired: ForwardingRules) -> list[str]:
    problems = [] if has_nft_tables(node, TABLE, desired.rules) else [f"The loaded rules are not those of {RULES}."]
    return problems + _forwarding_problems(desired, read_network(node))


def _forwarding_problems(desired: ForwardingRules, state: NetworkState) -> list[str]:
    problems = ["Forwarding is disabled."] if desired.forward and not state.forwarding else []
    for interface in desired.interfaces:
        if interface not in state.proxy_arp:
            problems.append(f"Proxy ARP is disabled on {interface}.")
        if not is_limited(interface, state):
            problems.append(f"The policy rules that limit proxy ARP on {interface} are missing.")
    return problems


def _list_claimed(node: Node, addresses: Sequence[str]) -> set[str]:
    """Return those of the addresses that have a local route."""
    if not addresses:
        return set()
    routes = observe(node, "ip", "-4", "route", "show", "table", "local", "dev", "lo").text
    return set(routes.split()).intersection(addresses)


def _set_claim(address: str, *, claimed: bool) -> Command:
    if claimed:
        return command("ip", "route", "replace", "local", address, "dev", "lo")
    return sh('ip route delete local "$1" dev lo 2>/dev/null; :', address, label=f"ip route delete local {address} dev lo")
