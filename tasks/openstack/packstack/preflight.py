"""Check that all hosts have what packstack needs, before it runs."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Node, Result, Survey, read_script, settings_of, sh
from nornir_stack.tasks.openstack.declared.cloud_host import cloud_settings
from nornir_stack.tasks.openstack.declared.neutron_settings import NeutronSettings
from nornir_stack.tasks.openstack.packstack.answers import VOLUME_GROUP
from nornir_stack.tasks.openstack.packstack.settings import PackstackSettings, get_controller
from nornir_stack.tasks.openstack.topology import COMPUTE, NETWORK, STORAGE, address_of
from nornir_stack.tasks.storage.door import Storage
from nornir_stack.text import parse_lists

_READ_FACTS = read_script("read_host_facts.sh")
_TIMEOUT = 300.0


@dataclass(frozen=True)
class HostFacts:
    """The state of a host before packstack runs.

    Attributes:
        network_manager: `active`, `enabled`, or both.
        nics: Names of its NICs.
        hostname: Its own name.
        addresses: Addresses to which its own name resolves.
        volume_groups: Its volume groups.
        program: The host has packstack.
        key: root has an SSH key.
        reaches: Addresses at which root can log in by SSH. Only on the controller.
    """

    network_manager: tuple[str, ...] = ()
    nics: tuple[str, ...] = ()
    hostname: str = ""
    addresses: tuple[str, ...] = ()
    volume_groups: tuple[str, ...] = ()
    program: bool = False
    key: bool = False
    reaches: tuple[str, ...] = ()


@dataclass(frozen=True)
class Requirements:
    """What packstack requires of the hosts.

    Attributes:
        controller: The host that runs packstack.
        addresses: Host to address.
        nics: Host to the NICs that it must have.
        volume_group: Hosts that must have Cinder's volume group.
        program: Path of packstack.
    """

    controller: str
    addresses: Mapping[str, str]
    nics: Mapping[str, tuple[str, ...]]
    volume_group: tuple[str, ...]
    program: str


def preflight(task: Task) -> Result[HostFacts]:
    """Read from a host what packstack needs of it."""
    node = Node(task)
    inventory = task.nornir.inventory
    arguments = ["-"]
    if node.name == get_controller(inventory).name:
        addresses = [address_of(inventory.hosts[name]) for name in packstack_hosts(inventory)]
        arguments = [settings_of(task.host, PackstackSettings).program, *dict.fromkeys(addresses)]
    script = sh(_READ_FACTS, *arguments, label="read what packstack needs")
    return node.result(parse_facts(node.read(script, timeout=_TIMEOUT).stdout))


def packstack_hosts(inventory: Inventory) -> tuple[str, ...]:
    """Return the hosts on which packstack installs services."""
    names = {
        get_controller(inventory).name,
        *(name for one in (NETWORK, COMPUTE, STORAGE) for name in one.resolve(inventory)),
    }
    return tuple(name for name in inventory.hosts if name in names)


def parse_facts(text: str) -> HostFacts:
    """Parse the output of read_host_facts.sh."""
    found = parse_lists(text)
    return HostFacts(
        network_manager=tuple(found["networkmanager"]),
        nics=tuple(found["nic"]),
        hostname="".join(found["hostname"]),
        addresses=tuple(dict.fromkeys(found["address"])),
        volume_groups=tuple(found["group"]),
        program="program" in found,
        key="key" in found,
        reaches=tuple(found["reaches"]),
    )


def get_requirements(inventory: Inventory) -> Requirements:
    """Return what packstack requires of the declared hosts."""
    controller = get_controller(inventory)
    own = settings_of(controller, PackstackSettings)
    network, compute = NETWORK.resolve(inventory) or (controller.name,), COMPUTE.resolve(inventory)
    provider = [one.nic for one in cloud_settings(inventory, NeutronSettings).provider_networks.values()]
    tunnel = [own.tunnel_nic] if own.tunnel_nic else []
    nics = {name: [*(provider if name in network else ()), *tunnel] for name in (*network, *compute)}
    return Requirements(
        controller=controller.name,
        addresses={name: address_of(inventory.hosts[name]) for name in packstack_hosts(inventory)},
        nics={name: tuple(dict.fromkeys(several)) for name, several in nics.items()},
        volume_group=tuple(
            name
            for name in STORAGE.resolve(inventory)
            if VOLUME_GROUP in settings_of(inventory.hosts[name], Storage).volume_groups
        ),
        program=own.program,
    )


def preflight_problems(hosts: Survey[HostFacts], required: Requirements) -> list[str]:
    """Return why packstack would fail, and what to do."""
    return hosts.missing_problems() + [
        f"{host}: {problem}" for host, facts in hosts.items() for problem in _host_problems(host, facts, required)
    ]


def _host_problems(host: str, facts: HostFacts, required: Requirements) -> Iterator[str]:
    if facts.network_manager:
        state = " and ".join(facts.network_manager)
        yield f"NetworkManager is {state}, which breaks Neutron. Use another network service, and disable NetworkManager."
    if required.addresses[host] not in facts.addresses:
        found = ", ".join(facts.addresses) or "no address"
        yield f"its name {facts.hostname!r} resolves to {found}, not to {required.addresses[host]}. Run system.hosts_file."
    for nic in required.nics.get(host, ()):
        if nic not in facts.nics:
            names = ", ".join(name for name in facts.nics if name != "lo")
            yield f"{nic} does not exist (found: {names}). packstack needs the same NIC name on all hosts. Rename the NIC."
    if host in required.volume_group and VOLUME_GROUP not in facts.volume_groups:
        yield f"the volume group {VOLUME_GROUP} does not exist. Run storage.volume_group."
    if host == required.controller:
        yield from _controller_problems(facts, required)


def _controller_problems(facts: HostFacts, required: Requirements) -> Iterator[str]:
    if not facts.program:
        yield f"{required.program} does not exist. Install openstack-packstack from RDO, or set packstack.program."
    if not facts.key:
        yield "/root/.ssh/id_rsa.pub does not exist. packstack logs in to all hosts with this key. Run ssh-keygen."
        return
    for name, address in required.addresses.items():
        if address not in facts.reaches:
            yield f"root cannot log in to {name} ({address}) by SSH without a password. Run system.authorized_keys."
