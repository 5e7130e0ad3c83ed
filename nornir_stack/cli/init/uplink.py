"""`init --cloud`: choose how the public addresses reach the cloud, from the addresses and the NIC of the machine."""

from collections.abc import Sequence
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network

from nornir_stack.errors import UsageError
from nornir_stack.tasks.networking.deny_tables import PRIVATE_RANGES
from nornir_stack.value_parsers import parse_network
lazy from nornir_stack.importers.machine import Machine

_MIN_BLOCK = 8  # network, gateway, virtual IP, router, broadcast, and some for instances
_MAX_TRANSLATED = 126  # the half of a /24 that is not for routers
_DESCRIPTIONS = {
    "bridged": "The cloud joins your LAN. Your DHCP server must not give out its addresses.",
    "routed": "Your provider or your router must send the public addresses to this machine.",
    "proxy_arp": "The machine answers for the public addresses with its own MAC address.",
    "nat": "The machine translates the first address to the dashboard, and the others to floating IPs.",
}


@dataclass(frozen=True, kw_only=True)
class CloudUplink:
    """How the public addresses reach a cloud.

    Attributes:
        mode: As under `uplinks` in the inventory.
        network: The public network. None: the cloud chooses a private one.
        own: In a LAN, its gateway and then the addresses of the cloud. Empty: the cloud has the whole network.
        translated: The addresses for NAT.
        has_dhcp_bridge: The bridge gets the machine's address by DHCP.
    """

    mode: str = "proxy_arp"
    network: IPv4Network | None = None
    own: tuple[IPv4Address, ...] = ()
    translated: tuple[IPv4Address, ...] = ()
    has_dhcp_bridge: bool = False


def parse_public_addresses(text: str) -> list[IPv4Network]:
    """Parse blocks and single addresses, with commas between them."""
    try:
        return [IPv4Network(parse_network(word)) for word in text.replace(",", " ").split()]
    except ValueError as error:
        raise UsageError(f"--public-addresses: {error}. Write 203.0.113.8/29, or 203.0.113.5,203.0.113.77.") from None


def choose_uplink(
    public: Sequence[IPv4Network], *, mode: str, machine: Machine | None, interface: str, address: str
) -> CloudUplink:
    """Choose the uplink, or check the operator's `mode`. A bridge comes first, because only that can serve more machines.

    Args:
        public: The public addresses.
        mode: The operator's choice, or ''.
        machine: None if it does not answer.
        interface: The NIC at which the addresses arrive.
        address: The machine's address for SSH, or ''.

    Raises:
        UsageError: The mode does not suit the addresses or the NIC.
    """
    if not public:
        if mode:
            raise UsageError("--uplink is only valid with --public-addresses")
        return CloudUplink()
    block = public[0]
    taken = _taken_addresses(public, machine, address)
    lan = _find_lan(block, machine, interface)
    has_dhcp = machine is not None and interface in machine.dhcp_links
    if lan == block and _is_private(lan):
        raise UsageError(f"--public-addresses: {block} is your whole LAN. Name a part of it that no other machine uses.")

    modes = []  # those that can work, the best first
    if len(public) == 1 and block.num_addresses >= _MIN_BLOCK and not any(one in block for one in taken):
        modes += ["proxy_arp"]
        modes += ["nat", "routed"] if lan else ["routed", "nat"]  # a router asks for the addresses of its LAN by ARP
        if machine and lan and interface in machine.wired_links:
            # Providers and hypervisors drop the frames of unknown MAC addresses.
            is_allowed = _is_private(lan) and not machine.is_virtual
            modes.insert(0 if is_allowed else len(modes), "bridged")
    modes = modes or ["nat"]
    mode = mode or modes[0]
    if mode not in modes:
        raise UsageError(f"--uplink: {mode} does not suit these addresses on {interface}. Choose {' or '.join(modes)}.")

    if mode == "nat":
        return CloudUplink(mode=mode, translated=_list_free(public, taken))
    if mode == "bridged" and machine and machine.gateway:
        return CloudUplink(mode=mode, network=lan, own=(machine.gateway, *block.hosts()), has_dhcp_bridge=has_dhcp)
    return CloudUplink(mode=mode, network=block)


def describe_uplink(uplink: CloudUplink) -> str:
    """Say what the uplink means for the operator."""
    return f"Uplink: {uplink.mode}. {_DESCRIPTIONS[uplink.mode]}\n"


def _taken_addresses(public: Sequence[IPv4Network], machine: Machine | None, address: str) -> set[IPv4Address]:
    """Return the addresses of the machine and of its gateway. If that is unknown, it is the first of the machine's block."""
    taken = {IPv4Address(address)} if address else set()
    if machine is None:
        return taken | {block[1] for block in public if block.num_addresses > 1 and any(one in block for one in taken)}
    for addresses in machine.addresses.values():
        taken.update(held.ip for held in addresses)
    return taken | {machine.gateway} if machine.gateway else taken


def _find_lan(block: IPv4Network, machine: Machine | None, interface: str) -> IPv4Network | None:
    """Return the network of the NIC that has both the block and the gateway."""
    if machine is None or machine.gateway is None:
        return None
    for held in machine.addresses.get(interface, ()):
        if block.subnet_of(held.network) and machine.gateway in held.network:
            return held.network
    return None


def _is_private(network: IPv4Network) -> bool:
    return any(network.subnet_of(IPv4Network(cidr)) for cidr in PRIVATE_RANGES)


def _list_free(public: Sequence[IPv4Network], taken: set[IPv4Address]) -> tuple[IPv4Address, ...]:
    free: dict[IPv4Address, None] = {}
    for block in public:
        for address in block.hosts():
            if address not in taken:
                free[address] = None
            if len(free) > _MAX_TRANSLATED:
                raise UsageError(
                    f"--public-addresses: NAT takes up to {_MAX_TRANSLATED} addresses. Name fewer, or one block without"
                    " the machine and its gateway."
                )
    if not free:
        raise UsageError("--public-addresses: the machine or its gateway has each of these. Name others, or omit the option.")
    return tuple(free)
