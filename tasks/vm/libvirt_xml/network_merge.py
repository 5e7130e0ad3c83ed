"""Keep the settings of an existing libvirt network that the inventory cannot declare."""

from collections.abc import Collection
from xml.etree import ElementTree as ET

from nornir_stack import RefusedError
from nornir_stack.tasks.vm.guest.names_and_macs import mac_of
from nornir_stack.tasks.vm.libvirt_xml.diff import parse_xml
from nornir_stack.tasks.vm.libvirt_xml.network import has_own_bridge

# These elements of `network` come from the inventory. Their other attributes and elements stay.
_DECLARED = frozenset({"name", "forward", "bridge", "ip"})
# These stay even if another program now creates the bridge. All others are only valid for one kind of network.
_FOR_ALL = frozenset({"uuid", "title", "description", "metadata"})


def merge_network(desired: str, current: str) -> str:
    """Add to the desired XML of a network what its current XML has, and the inventory cannot declare.

    These are, among others, the UUID, `virtualport`, port groups, DNS, the domain, PXE, addresses of the other IP version, and DHCP
    reservations that this library did not write.

    Args:
        desired: The XML by the inventory.
        current: The definition of the network, or '' if it does not exist.

    Raises:
        RefusedError: If a reservation has the address of a declared VM.
    """
    if not current:
        return desired
    root, now = parse_xml(desired), parse_xml(current)
    same_kind = has_own_bridge(desired) == has_own_bridge(current)
    for element in now:
        if element.tag not in _DECLARED and (same_kind or element.tag in _FOR_ALL) and root.find(element.tag) is None:
            # A tag can appear several times, such as `portgroup`.
            root.extend(now.findall(element.tag))
    if not same_kind:
        return ET.tostring(root, encoding="unicode")
    root.attrib.update({key: value for key, value in now.attrib.items() if key != "connections"})
    forward, old_forward = root.find("forward"), now.find("forward")
    if forward is not None and old_forward is not None and forward.get("mode") == old_forward.get("mode", "nat"):
        # The first `interface` must be `dev`.
        is_moved = forward.get("dev", old_forward.get("dev")) != old_forward.get("dev")
        _keep_others(forward, old_forward, skip={"interface"} if is_moved else ())
    bridge, old_bridge = root.find("bridge"), now.find("bridge")
    if old_bridge is not None:
        _keep_others(ET.SubElement(root, "bridge") if bridge is None else bridge, old_bridge)
    _merge_addresses(root, now)
    return ET.tostring(root, encoding="unicode")


def _keep_others(element: ET.Element, old: ET.Element, skip: Collection[str] = ()) -> None:
    """Add the attributes and elements of `old` that `element` does not have."""
    for key, value in old.attrib.items():
        if key not in element.attrib and key not in skip:
            element.set(key, value)
    present = {child.tag for child in element} | set(skip)
    element.extend([child for child in old if child.tag not in present])


def _merge_addresses(root: ET.Element, now: ET.Element) -> None:
    """Merge the declared `ip` element with the one that it replaces. The others stay. Without a declared address, none stays."""
    ip = root.find("ip")
    if ip is None:
        return
    old = now.findall("ip")
    family = [each for each in old if _family(each) == _family(ip)]
    replaced = next((each for each in family if each.get("address") == ip.get("address")), family[0] if family else None)
    root.extend([each for each in old if each is not replaced])
    if replaced is None:
        return
    dhcp, old_dhcp = ip.find("dhcp"), replaced.find("dhcp")
    _keep_others(ip, replaced, skip={"netmask", "prefix", "dhcp"})
    if dhcp is not None and old_dhcp is not None:
        reservations = _foreign_reservations(root.findtext("name", ""), dhcp, old_dhcp)
        _keep_others(dhcp, old_dhcp, skip={"host", "range"})
        dhcp.extend(reservations)


def _family(ip: ET.Element) -> str:
    return ip.get("family", "ipv4")


def _foreign_reservations(network: str, dhcp: ET.Element, old_dhcp: ET.Element) -> list[ET.Element]:
    """Return the reservations that this library did not write. Its own ones have a MAC address that follows from the name.

    A reservation with the name of a declared VM is replaced.
    """
    declared = {host.get("ip"): host.get("name") for host in dhcp.iterfind("host")}
    found = []
    for host in old_dhcp.iterfind("host"):
        mac, name, address = (host.get(key, "") for key in ("mac", "name", "ip"))
        is_own = mac.lower() == mac_of(name, network) or (not mac and address in declared)  # those for IPv6 have no MAC address
        if is_own or name in declared.values():
            continue
        if address in declared:
            raise RefusedError(
                f"network {network}: {address} of {declared[address]} is reserved for {name or mac}. Give {declared[address]} "
                f"another address, or delete the reservation (virsh net-update {network} delete ip-dhcp-host)."
            )
        found.append(host)
    return found
