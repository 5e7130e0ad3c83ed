"""Find what the domains tell about their roles. A domain is imported only if a host has one of its roles."""

from collections.abc import Callable

from nornir.core.inventory import Host, Inventory

from nornir_stack import Selector, role
from nornir_stack.tasks.system.door import Upkeep
lazy from nornir_stack.tasks.ceph.door import CEPH_UPKEEP
lazy from nornir_stack.tasks.galera.door import MEMBER_UPKEEP
lazy from nornir_stack.tasks.loadbalancer.door import BALANCER_UPKEEP
lazy from nornir_stack.tasks.openstack.door import CLOUD_UPKEEP

# A host leaves service in this order, and rejoins in the reverse one.
_DOMAINS: dict[str, tuple[Selector, Callable[[], Upkeep]]] = {
    "openstack": (role("controller") | role("network") | role("compute") | role("storage"), lambda: CLOUD_UPKEEP),
    "loadbalancer": (role("loadbalancer"), lambda: BALANCER_UPKEEP),
    "ceph": (role("ceph"), lambda: CEPH_UPKEEP),
    "galera": (role("db"), lambda: MEMBER_UPKEEP),
}


def get_upkeep(domain: str) -> Upkeep:
    """Return what a domain tells."""
    return _DOMAINS[domain][1]()


def upkeep_of(host: Host) -> dict[str, Upkeep]:
    """Return the domains of a host's roles, each with what it tells."""
    return {domain: load() for domain, (members, load) in _DOMAINS.items() if members.matches(host)}


def upkeep_in(inventory: Inventory) -> dict[str, tuple[Upkeep, tuple[str, ...]]]:
    """Return the domains of an inventory, each with what it tells and with its hosts."""
    return {
        domain: (load(), members.resolve(inventory))
        for domain, (members, load) in _DOMAINS.items()
        if members.resolve(inventory)
    }
