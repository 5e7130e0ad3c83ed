"""Ports that were created, attached or detached after the backup. OVN is built from Neutron's database afterwards."""

from collections.abc import Collection, Mapping, Sequence
from ipaddress import ip_address, ip_network

from nornir_stack import join_words
from nornir_stack.tasks.openstack.backups.guests import Guest, GuestPort, tap_name
from nornir_stack.tasks.openstack.backups.plan.changes import Changes, NewPort
from nornir_stack.tasks.openstack.backups.records import Network, Records


def plan_ports(changes: Changes, records: Records, guests: Mapping[str, Guest]) -> None:
    """Give each NIC its port. A new port gets the old ID, by which OVN finds the NIC, so the guest needs no reboot."""
    owners = {port: "" for port, instance in records.ports.items() if instance in guests}
    recorded = {tap_name(port): port for port in records.ports}
    seen = set()
    for guest in guests.values():
        described = {tap_name(port.id): port for port in guest.ports}
        for tap, mac in guest.nics.items():
            if tap in seen:  # the live guests come first
                continue
            seen.add(tap)
            if tap in recorded:
                owners[recorded[tap]] = guest.id
            elif tap in described:
                _adopt(changes, records, guest, described[tap])
            else:
                changes.warnings.append(_lost_port_warning(guest, mac, (), "its network is unknown"))
    for uuid, instance in owners.items():
        if instance != records.ports[uuid]:
            changes.port_owners[uuid] = instance
            changes.notes.append(
                f"The port {uuid} is now {f'attached to {guests[instance].name}' if instance else 'detached'}."
            )
    _order_nics(changes, guests, owners | {port.id: port.instance for port in changes.ports})


def _order_nics(changes: Changes, guests: Mapping[str, Guest], owners: Mapping[str, str]) -> None:
    """Tell Nova the order of a guest's NICs. It would take that of Neutron's list, and swap them at the next hard reboot."""
    ports = {tap_name(port): port for port in owners}
    receivers = {*changes.port_owners.values(), *(port.instance for port in changes.ports)}
    for guest in guests.values():
        nics = [(ports[tap], mac) for tap, mac in guest.nics.items() if tap in ports and owners[ports[tap]] == guest.id]
        if guest.id in receivers and len(nics) > 1:
            changes.nics[guest.id] = nics


def _adopt(changes: Changes, records: Records, guest: Guest, port: GuestPort) -> None:
    # libvirt does not know the network. A guess between two could put the guest into the wrong one.
    networks = [uuid for uuid, network in records.networks.items() if _fits(network, guest.project, port)]
    if len(networks) != 1:
        changes.warnings.append(_lost_port_warning(guest, port.mac, port.addresses, "its network is unknown"))
        return
    network = records.networks[networks[0]]
    # Neutron adds the automatic addresses, and would refuse them as duplicates.
    addresses = tuple(address for address in port.addresses if not _is_within(address, network.automatic))
    taken = set(network.taken)
    for other in changes.ports:
        if other.network == networks[0]:
            taken.update(other.addresses)
    conflicts = tuple(address for address in addresses if address in taken)
    changes.ports.append(
        NewPort(
            id=port.id,
            instance=guest.id,
            project=records.owner(guest.project),
            network=networks[0],
            mac=port.mac,
            addresses=() if conflicts else addresses,
            taken=conflicts,
        )
    )


def report_new_ports(changes: Changes, guests: Mapping[str, Guest], existing: Collection[str]) -> None:
    """Say what has become of the new ports. `existing` are the ports that Neutron has after the changes."""
    for port in changes.ports:
        guest = guests[port.instance]
        if port.id not in existing:
            changes.warnings.append(_lost_port_warning(guest, port.mac, port.addresses, "Neutron refused to create it"))
            continue
        changes.notes.append(f"The instance {guest.name} now has the port {port.id}, with the default security group.")
        if port.taken:
            warning = (
                f"The instance {guest.name} ({guest.id}) has a new address, because another port has {join_words(port.taken)}."
            )
            if guest.is_live:
                warning += f" Run `openstack server reboot --hard {guest.id}`, so that the guest uses the new address."
            changes.warnings.append(warning)


def _lost_port_warning(guest: Guest, mac: str, addresses: Sequence[str], reason: str) -> str:
    warning = (
        f"The instance {guest.name} ({guest.id}) has lost its port {' '.join([mac, *addresses])}, because {reason}."
        f" Attach a new one with `openstack server add network {guest.id} NETWORK`"
    )
    if guest.is_live:  # otherwise its next start removes the old NIC
        warning += f", and then run `openstack server reboot --hard {guest.id}`"
    return f"{warning}."


def _fits(network: Network, project: str, port: GuestPort) -> bool:
    if not port.addresses or not network.projects & {project, "*"}:
        return False
    return all(_is_within(address, network.cidrs) for address in port.addresses)


def _is_within(address: str, cidrs: Sequence[str]) -> bool:
    return any(ip_address(address) in ip_network(cidr) for cidr in cidrs)
