"""Compare the declared network of a host with its current state."""

from collections.abc import Collection, Iterator

from nornir_stack import RefusedError
from nornir_stack.tasks.networking.devices import bond_mode
from nornir_stack.tasks.networking.devices.ovs_database import PortState
from nornir_stack.tasks.networking.link_settings import Link, Route, Rule
from nornir_stack.tasks.networking.planning.link_order import bridge_of, kernel_devices, link_of_route, master_of, rules_of
from nornir_stack.tasks.networking.planning.settings_problems import OVS_KINDS
from nornir_stack.tasks.networking.settings import NetworkSettings
from nornir_stack.tasks.networking.state.observe import LinkState, NetworkState, is_virtual_ip

_TABLES = {None: "main", 253: "default", 254: "main", 255: "local"}
_KERNEL_KINDS = {"bridge", "bond", "vlan"}


def problems_by_link(settings: NetworkSettings, now: NetworkState) -> dict[str, list[str]]:
    """Return what differs, for each link that differs. `settings` include implicit links."""
    found: dict[str, list[str]] = {}
    for name, link in settings.links.items():
        texts = [*_ovs_problems(name, link, settings, now)]
        if link.kind not in {"ovs-bond", "ovs-patch"}:
            texts = [*_device_problems(name, link, settings, now), *texts]
        texts += [f"no rule {text}" for rule in rules_of(name, settings) if (text := format_rule(rule)) not in now.rules]
        if texts:
            found[name] = texts
    for route in settings.routes:
        link_name = link_of_route(route, settings)
        if not has_route(route, link_name, now):
            gateway = f" via {route.via}" if route.via else ""
            found.setdefault(link_name, []).append(f"no route to {route.to}{gateway}")
    return found


def problems(settings: NetworkSettings, now: NetworkState) -> list[str]:
    """Return all differences as text, each with its link."""
    return [f"{name}: {text}" for name, texts in problems_by_link(settings, now).items() for text in texts]


def carrier_problems(settings: NetworkSettings, now: NetworkState) -> list[str]:
    """Name the NICs that differ and do not have a carrier. A network manager does not configure such a NIC."""
    nics = [name for name in problems_by_link(settings, now) if settings.links[name].kind == "ethernet" and name in now.links]
    return [f"{name}: no carrier. Check its cable" for name in nics if now.links[name].up and not now.links[name].carrier]


def virtual_ip_blockers(
    names: Collection[str], settings: NetworkSettings, former: NetworkSettings, now: NetworkState
) -> Iterator[str]:
    """Yield the virtual IPs on these links. A network manager removes the addresses of other programs when it applies a link."""
    ours = {*settings.declared_addresses, *former.declared_addresses}
    for name, state in now.links.items():
        for address in state.addresses if name in names else ():
            if is_virtual_ip(address) and address.ip not in ours:
                yield (
                    f"this change would remove the virtual IP {address} from {name}. Move it to another host first, for example"
                    " with `systemctl stop keepalived`. If no program manages this address, declare it or delete it."
                )


def has_route(route: Route, link: str, now: NetworkState) -> bool:
    """Return whether the kernel has a route on a link. If no metric is declared, the manager chooses it."""
    table = _TABLES.get(route.table, str(route.table))
    via = str(route.via) if route.via is not None else ""
    return any(
        (one.target, one.via, one.link, one.table) == (route.target, via, link, table) and route.metric in {None, one.metric}
        for one in now.routes
    )


def format_rule(rule: Rule) -> str:
    """Format a policy rule as in `NetworkState.rules`."""
    words = [f"{rule.priority}:"]
    words += [f"from {rule.source}"] if rule.source is not None else []
    words += [f"to {rule.target}"] if rule.target is not None else []
    return " ".join([*words, f"table {_TABLES.get(rule.table, str(rule.table))}"])


def _device_problems(name: str, link: Link, settings: NetworkSettings, now: NetworkState) -> Iterator[str]:
    state = now.links.get(name)
    if state is None:
        yield "the device does not exist"
        return
    if not state.up:
        yield "the link is down"
    if link.mtu is not None and state.mtu != link.mtu:
        yield f"the MTU is {state.mtu}, not {link.mtu}"
    if link.mac is not None and state.mac != link.mac:
        yield f"the MAC address is {state.mac}, not {link.mac}"
    if link.tx_checksum_offload is False and name not in now.tx_checksum_offload_disabled:
        yield "transmit checksum offload is on"
    if link.kind == "bond":
        yield from _bond_problems(name, link, state, now)
    yield from _address_problems(link, state)
    master = master_of(name, settings)
    kernel_master = master if master is not None and settings.links[master].kind not in OVS_KINDS else None
    if kernel_master is not None and state.master != kernel_master:
        yield f"not a port of {kernel_master}"
    elif master is None and state.master in settings.links:
        yield f"still a port of {state.master}"
    if link.kind == "vlan" and (state.parent, state.vlan) != (link.parent, link.vlan):
        yield f"VLAN {state.vlan} on {state.parent or 'no device'}, not VLAN {link.vlan} on {link.parent}"


def _bond_problems(name: str, link: Link, state: LinkState, now: NetworkState) -> Iterator[str]:
    if state.bond_mode != link.effective_bond_mode:
        yield f"the bond mode is {state.bond_mode}, not {link.effective_bond_mode}"
    if state.miimon == 0:
        yield "the bond does not check the carrier of its ports (miimon is 0)"
    if unused := bond_mode.unused_ports(name, now):
        hint = ". 802.3ad needs NICs that report their speed: see ethtool" if state.bond_mode == "802.3ad" else ""
        yield f"no active port, although {', '.join(unused)} {'has' if len(unused) == 1 else 'have'} a carrier{hint}"


def _address_problems(link: Link, state: LinkState) -> Iterator[str]:
    for address in link.addresses:
        if address not in state.addresses:
            yield f"no address {address}"
    # Addresses from DHCP or router advertisements are not declared. Virtual IPs move between hosts.
    for address in state.addresses:
        if address not in link.addresses and not is_virtual_ip(address):
            yield f"{address} is not declared"
    if not link.dhcp:
        for address in state.dynamic:
            if address.version == 4:  # noqa: PLR2004
                yield f"{address} is from DHCP, which is not declared"


def _ovs_problems(name: str, link: Link, settings: NetworkSettings, now: NetworkState) -> Iterator[str]:
    """Compare a bridge or port of Open vSwitch."""
    if link.kind == "ovs-bridge":
        if name not in now.bridges:
            yield "the Open vSwitch bridge does not exist"
        return
    master = master_of(name, settings)
    bridge = bridge_of(name, settings)
    if master is None or bridge is None or settings.links[master].kind not in OVS_KINDS:
        return
    is_bonded = settings.links[master].kind == "ovs-bond"
    ports = now.bridges[bridge].ports if bridge in now.bridges else {}
    port = ports.get(master if is_bonded else name)
    if port is None or (is_bonded and name not in port.interfaces):
        yield f"not a port of {master}"
    elif port.error:
        yield f"Open vSwitch reports an error: {port.error}"
    elif not is_bonded:
        yield from _ovs_port_problems(link, port)


def _ovs_port_problems(link: Link, port: PortState) -> Iterator[str]:
    if (port.tag or None) != link.vlan:
        yield f"the VLAN tag is {port.tag or 'none'}, not {link.vlan or 'none'}"
    if port.trunks != tuple(sorted(link.trunks)):
        yield f"the trunks are {list(port.trunks)}, not {sorted(link.trunks)}"
    if link.kind == "ovs-bond" and set(port.interfaces) - set(link.ports):
        yield f"{', '.join(sorted(set(port.interfaces) - set(link.ports)))} is a port, but not declared"
    if link.kind == "ovs-bond" and (port.bond_mode or "active-backup") != link.effective_bond_mode:
        yield f"the bond mode is {port.bond_mode}, not {link.effective_bond_mode}"
    if link.kind == "ovs-patch" and port.peer != link.peer:
        yield f"the peer is {port.peer or 'none'}, not {link.peer}"


def check_applicable(settings: NetworkSettings, now: NetworkState, host: str) -> None:
    """Check that the host can have the declared links.

    Raises:
        RefusedError: A NIC or Open vSwitch is missing, a name belongs to a device of another kind, or a port is in use.
    """
    for name, link in kernel_devices(settings).items():
        state = now.links.get(name)
        if link.kind == "ethernet" and state is None:
            raise RefusedError(f"{host}: the network device {name} does not exist. Check its name with 'ip link'.")
        is_foreign_bridge = link.kind == "ovs-bridge" and name not in now.bridges
        if state is not None and (is_foreign_bridge or (link.kind in _KERNEL_KINDS and state.kind != link.kind)):
            raise RefusedError(
                f"{host}: {name} is already a device of kind {state.kind or 'ethernet'}, not {link.kind}."
                " Choose another name, or delete the device."
            )
    if any(link.kind in OVS_KINDS for link in settings.links.values()) and not now.has_ovs:
        raise RefusedError(f"{host}: Open vSwitch is not installed.", run=f"networking.open_vswitch --limit {host}")
    for bridge, bridge_state in now.bridges.items():
        for port in bridge_state.ports:
            target = bridge_of(port, settings)
            link_ = settings.links.get(port)
            takes_address = (
                target is None and bridge in settings.links and link_ is not None and bool(link_.addresses or link_.dhcp)
            )
            if takes_address or (target not in {None, bridge} and bridge not in settings.links):
                raise RefusedError(
                    f"{host}: {port} is a port of the bridge {bridge}. Remove it with 'ovs-vsctl del-port {bridge} {port}'."
                )
