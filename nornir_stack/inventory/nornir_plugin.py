"""The Nornir inventory plugin `StackInventory`, for InitNornir."""

from pathlib import Path

from nornir.core.inventory import Inventory

from nornir_stack.inventory.declared_secrets import hide_declared_secrets
from nornir_stack.inventory.loader import load
from nornir_stack.inventory.roles import ExtraSettings


class StackInventory:
    """Load an inventory folder with all checks.

    Use it as `InitNornir(inventory={"plugin": "StackInventory", "options": {"path": "inventory"}})`.
    """

    def __init__(self, path: str | Path = "inventory", roles: ExtraSettings | None = None) -> None:
        self.path = path
        self.roles = roles

    def load(self) -> Inventory:
        """Load the inventory.

        Raises:
            InventoryError: The files have errors. The exception lists all of them.
        """
        inventory = load(self.path, roles=self.roles).require().inventory
        hide_declared_secrets(inventory, run_commands=True)
        return inventory
