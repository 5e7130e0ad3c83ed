"""The host of the role cloud, which represents the API, and the roles that depend on it."""

from collections.abc import Collection

from nornir.core.inventory import Inventory

from nornir_stack import UsageError, join_words, role, settings_of
from nornir_stack.settings import Settings

CLOUD = role("cloud")
INSTANCES = role("instance")  # hosts that run in this cloud, so its own services cannot need them
CLOUD_DB, CLOUD_BALANCERS = role("db") - INSTANCES, role("loadbalancer") - INSTANCES


def cloud_settings[S: Settings](inventory: Inventory, settings: type[S]) -> S:
    """Return settings of the host of the role cloud.

    Raises:
        UsageError: The inventory does not have exactly one such host.
    """
    names = CLOUD.resolve(inventory)
    if len(names) != 1:
        raise UsageError(describe_cloud_count(names))
    return settings_of(inventory.hosts[names[0]], settings)


def describe_cloud_count(names: Collection[str]) -> str:
    """Say what to do about an inventory that has no host of the role cloud, or several."""
    if not names:
        return "The inventory has no host of the role cloud. Declare exactly one."
    count = f"The inventory has {len(names)} hosts of the role cloud: {join_words(names)}."
    return f"{count} Declare exactly one, because all machines share one API."


def skipped_cloud_blockers(inventory: Inventory) -> list[str]:
    """Report a cloud that the inventory skips. A chain would change the other hosts, but leave out the steps of the API."""
    skipped = [name for name in CLOUD.resolve(inventory) if inventory.hosts[name].get("skip")]
    return [f"{name}: the inventory skips this host, but the chain needs its API. Remove 'skip'." for name in skipped]
