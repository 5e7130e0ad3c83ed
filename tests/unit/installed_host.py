"""A scripted host without a firewall, on which all packages are installed."""

from __future__ import annotations

from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from nornir_stack.commands import Command
    from tests.unit.scripted import ScriptedHost


class InstalledHost:
    """Answers the questions about packages, units and the firewall.

    Attributes:
        running_units: `systemctl start` adds a unit.
    """

    def __init__(self, host: ScriptedHost) -> None:
        self.host = host
        self.running_units: set[str] = set()
        host.answer("read the state of ", self._show_unit)
        host.answer("read the state of packages", self._list_packages)
        host.answer("read the firewall")
        host.answer("systemctl start -- ", lambda command: self.running_units.add(command.argv[-1]))

    def _show_unit(self, command: Command) -> str:
        unit = command.argv[4]
        state = "active" if unit in self.running_units else "inactive"
        return f"Id={unit}\nLoadState=loaded\nActiveState={state}\nSubState=\nUnitFileState=enabled\nCanReload=yes\n"

    def _list_packages(self, command: Command) -> str:
        status = "ii \t" if "dpkg-query" in command.argv[2] else ""
        return "".join(f"{status}{name}\t1:11.8.3\n" for name in command.argv[4:])
