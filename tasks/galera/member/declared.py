"""The members of a cluster, as the inventory declares them."""

from nornir.core.inventory import Inventory

from nornir_stack import role, settings_of
from nornir_stack.tasks.galera.member.vendors import VENDORS, Vendor
from nornir_stack.tasks.galera.settings import Galera

DB = role("db")


def get_vendor(inventory: Inventory) -> Vendor:
    """Return the product of the declared members. Without members it is MariaDB."""
    names = DB.resolve(inventory)
    return settings_of(inventory.hosts[names[0]], Galera).vendor if names else VENDORS["mariadb"]


def experimental_blockers(inventory: Inventory, what: str, remedy: str) -> list[str]:
    """Refuse an experimental product for a command that works only with MariaDB.

    Args:
        what: What the command does, such as `backups`.
        remedy: A sentence that says what to do instead.
    """
    vendor = get_vendor(inventory)
    if not vendor.is_experimental:
        return []
    return [f"This library has {what} only for MariaDB, not for {vendor.name}. {remedy}"]


def member_addresses(inventory: Inventory, cluster_name: str) -> dict[str, str]:
    """Map the declared members of a cluster to their addresses, in declared order.

    Raises:
        UsageError: The inventory is filtered.
    """
    mine = {name: settings_of(inventory.hosts[name], Galera) for name in DB.resolve(inventory)}
    return {name: str(galera.address) for name, galera in mine.items() if galera.cluster_name == cluster_name}


def has_one_vote(inventory: Inventory) -> bool:
    """Return whether the inventory has one member and no arbitrator. No other part of the cluster can then be alive."""
    return len((DB | role("arbitrator")).resolve(inventory)) == 1


def serves_cloud(inventory: Inventory) -> bool:
    """Tell whether the cluster has the databases of a cloud. One that runs in instances of the cloud does not."""
    return bool(role("controller").resolve(inventory) and (DB - role("instance")).resolve(inventory))
