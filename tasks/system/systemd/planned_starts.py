"""The units that `system.unit` would have started in a dry run, so that later tasks do not plan the same start."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import PurePosixPath

from nornir_stack import Node


@dataclass(frozen=True)
class PlannedStart:
    """A start or restart that a dry run has left out.

    Attributes:
        file_state: Whether the unit would be enabled, as in `UnitState`.
        files: The files that the dry run had changed until then.
    """

    file_state: str
    files: Mapping[str, object]

    def is_before_change(self, node: Node, paths: Sequence[str]) -> bool:
        """Tell whether the dry run has changed one of these files or folders since."""
        for name, state in node.host_files.overlay.items():
            is_newer = name not in self.files or self.files[name] != state
            if is_newer and any(map(PurePosixPath(name).is_relative_to, paths)):
                return True
        return False


def note_start(node: Node, unit: str, file_state: str) -> None:
    """Tell the later tasks of a dry run that a unit would run with the present files."""
    node.gate.planned[_key(unit)] = PlannedStart(file_state, dict(node.host_files.overlay))


def forget_start(node: Node, unit: str) -> None:
    """Let the later tasks of a dry run read the unit from the host again."""
    node.gate.planned.pop(_key(unit), None)


def find_planned_start(node: Node, unit: str) -> PlannedStart | None:
    """Return the start that an earlier task of this dry run would have made."""
    start: PlannedStart | None = node.gate.planned.get(_key(unit))
    return start


def _key(unit: str) -> str:
    return f"start {unit.removesuffix('.service')}"
