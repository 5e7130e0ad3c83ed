"""The first check of `site.deploy_cloud`: do the machines suit the inventory? One refusal names all problems."""

from collections.abc import Callable, Mapping
from ipaddress import ip_address

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Node, Result, Run, Selector, Survey, settings_of
from nornir_stack.inventory import networks_of
from nornir_stack.tasks.networking.door import UplinkSettings
from nornir_stack.tasks.openstack.installation.free_space import read_space, space_blockers, space_warnings
from nornir_stack.tasks.openstack.topology import CLOUD_CEPH, COMPUTE, NETWORK, get_topology
from nornir_stack.tasks.vm.door import HYPERVISORS, VMS, check_hardware, check_networks


def check_machines(run: Run) -> list[str]:
    """Refuse machines whose name, hardware, network or free space does not fit. Return those that cannot try KVM yet."""
    run.refuse(root_blockers(_read_all(run, is_root, (HYPERVISORS | NETWORK | COMPUTE | CLOUD_CEPH) - VMS, name="logins")))
    blockers = hostname_blockers(_read_all(run, read_hostname, (NETWORK | COMPUTE) - VMS, name="host names"))
    topology = get_topology(run.inventory)
    kvm_hosts = COMPUTE.resolve(run.inventory) if topology.compute_driver == "kvm" else []
    problems, untried_kvm = check_hardware(run, (HYPERVISORS | COMPUTE) - VMS, kvm_hosts, name="hardware")
    blockers += problems
    blockers += check_networks(run, [topology.virtual_ips.public_address])
    blockers += virtual_ip_blockers(run.inventory)
    warnings = []
    for name, systems in _read_all(run, read_space, (HYPERVISORS | CLOUD_CEPH) - VMS, name="space").items():
        blockers += space_blockers(name, systems)
        warnings += space_warnings(name, systems)
    run.refuse(blockers)
    run.warn(warnings)
    return untried_kvm


def _read_all[T](run: Run, task: Callable[..., Result[T]], machines: Selector, *, name: str) -> Survey[T]:
    """Read machines, and refuse if one has no answer. It would pass every check."""
    answers = run.read(task, machines, name=name)
    run.refuse(answers.unreachable_problems())
    return answers


def is_root(task: Task) -> Result[bool]:
    """Tell whether the commands on a host run as root."""
    node = Node(task)
    return node.result(node.connection.root)


def root_blockers(logins: Mapping[str, bool]) -> list[str]:
    """Name the hosts on which the deployment would have no rights. Its other checks would not see enough there."""
    remedy = "Start nornir-stack with sudo if it runs on that machine. Otherwise log in as root, or as a user with sudo."
    return [f"{host}: the commands do not run as root. {remedy}" for host, has_rights in logins.items() if not has_rights]


def read_hostname(task: Task) -> Result[str]:
    """Show the name that a host has itself."""
    node = Node(task)
    return node.result(node.read("uname", "-n").text)


def hostname_blockers(hostnames: Mapping[str, str]) -> list[str]:
    """Name the hosts with another name than in the inventory. Nova and Neutron know a host by its own name."""
    wrong = [f"{host} calls itself {name}" for host, name in hostnames.items() if name != host]
    if not wrong:
        return []
    return [f"{', '.join(wrong)}. Use this name in the inventory, or change it: system.hostname to=NAME --limit HOST"]


def virtual_ip_blockers(inventory: Inventory) -> list[str]:
    """Name a public virtual IP that the address plan lacks. A bridged uplink would drop its packets."""
    topology = get_topology(inventory)
    address = ip_address(topology.virtual_ips.public_address)
    bridged = set()
    for machine in HYPERVISORS.resolve(inventory):
        uplinks = settings_of(inventory.hosts[machine], UplinkSettings).networks
        bridged |= {name for name, uplink in uplinks.items() if uplink.mode == "bridged"}
    for name, network in networks_of(inventory.defaults).items():
        is_planned = address in network.static.values() or any(address in pool for pool in network.floating)
        if name in bridged and network.floating and address in network.cidr and not is_planned:
            remedy = f"Add 'static: {{{topology.controller}: {address}}}' to the network {name} in defaults.yaml."
            return [f"The bridged uplink would not let the public virtual IP pass. {remedy}"]
    return []
