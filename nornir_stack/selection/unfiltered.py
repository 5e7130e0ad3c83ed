"""Find the hosts that `nr.filter` left out. Checks and guards must see them, or they would judge a cluster by some members."""

from contextlib import suppress

from nornir.core import Nornir
from nornir.core.inventory import Host, Hosts, Inventory
from nornir.core.plugins.inventory import InventoryPluginRegister
from nornir.init_nornir import load_inventory

from nornir_stack.selection.selectors import Selector, hosts


def unfiltered(nr: Nornir) -> Nornir:
    """Return a Nornir object with all hosts of the inventory. The hosts of `nr` keep their data and connections."""
    inventory = nr.inventory
    declared = _declared_hosts(nr)
    if declared.keys() <= inventory.hosts.keys():
        return nr
    whole = Inventory(Hosts({**declared, **inventory.hosts}), inventory.groups, inventory.defaults)
    return Nornir(whole, nr.config, nr.data, nr.processors, nr._runner)  # noqa: SLF001  `runner` raises if Nornir has none


def filter_of(nr: Nornir) -> Selector | None:
    """Select the hosts of a filtered Nornir object. Return None if it has all hosts."""
    return None if unfiltered(nr) is nr else hosts(*nr.inventory.hosts)


def _declared_hosts(nr: Nornir) -> dict[str, Host]:
    """Return the hosts before any filter. All filtered copies share their groups, so the answer is kept there."""
    groups = nr.inventory.groups
    declared: dict[str, Host] | None = getattr(groups, "declared", None)
    if declared is None:
        declared = _load_again(nr)
        with suppress(TypeError):  # a plugin may use a plain dict
            vars(groups)["declared"] = declared
    return declared


def _load_again(nr: Nornir) -> dict[str, Host]:
    """Ask the inventory plugin again, since Nornir does not remember what a filter removed."""
    if nr.config.inventory.plugin not in InventoryPluginRegister.available:
        return {}
    try:
        loaded = load_inventory(nr.config).hosts
    except FileNotFoundError:  # built in code. The configuration then names SimpleInventory, without its files
        return {}
    return dict(loaded) if nr.inventory.hosts.keys() & loaded.keys() else {}
