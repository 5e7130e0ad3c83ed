"""A model of the scripts that run a network change on a scripted host, and roll it back."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_stack.rollback import apply, scripts
from tests.unit.scripted import _CLOCK

if TYPE_CHECKING:
    import pytest

    from nornir_stack.commands import Command
    from tests.unit.scripted import ScriptedHost


class NetworkChanges:
    """The network changes of one host. The host gets each step as a command, when the run first asks for the state.

    Attributes:
        started: The changes, with their steps and what a rollback restores.
        verdict: `confirmed` or `rolled-back`, for the last change. It is empty while that change is pending.
    """

    def __init__(self, host: ScriptedHost, patch: pytest.MonkeyPatch) -> None:
        self.started: list[scripts.NetworkChange] = []
        self.verdict = ""
        self._host = host
        self._waiting: list[Command] = []
        write_script = scripts.start_script

        def start_script(change: scripts.NetworkChange) -> str:
            if f" on {host.name}," in change.owner:
                self.started.append(change)
                self._waiting, self.verdict = list(change.steps), ""
            return write_script(change)

        patch.setattr(scripts, "start_script", start_script)  # the script has the steps only in base64
        patch.setattr(apply, "time", _CLOCK)
        host.answer(scripts.SNAPSHOT, "")
        host.answer(scripts.READ_STATE, self._read_state)
        host.answer(scripts.CONFIRM, lambda _: setattr(self, "verdict", "confirmed"))
        host.answer(scripts.ROLL_BACK_NOW, lambda _: setattr(self, "verdict", "rolled-back"))

    @property
    def steps(self) -> list[str]:
        """The steps of the last change."""
        return [step.line for step in self.started[-1].steps]

    @property
    def restore(self) -> list[str]:
        """The commands that roll back the last change."""
        return [step.line for step in self.started[-1].restore]

    def _read_state(self, _: Command) -> str:
        if self.verdict == "rolled-back":
            return "rolled-back 0 timer"
        while self._waiting:
            self._host.run(self._waiting.pop(0))
        return "pending 0"
