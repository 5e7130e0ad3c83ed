"""Who may read the metrics of a host: the hosts with the role `monitoring`."""

from nornir.core.inventory import Inventory

from nornir_stack.inventory import addresses_of


def metrics_clients(inventory: Inventory) -> tuple[str, ...]:
    """Return all addresses of the monitoring hosts. Without such a host, return ()."""
    monitors = [host for host in inventory.hosts.values() if host.has_parent_group("monitoring")]
    return tuple(sorted({str(address) for host in monitors for address in addresses_of(host)}))
