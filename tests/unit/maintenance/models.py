"""Models of what most scripted hosts have: systemd and packages. Also stand-ins for functions and programs."""

from __future__ import annotations

import inspect
import subprocess
from typing import TYPE_CHECKING, Any

from nornir_stack import Node, Stage, hosts
from nornir_stack.signatures import signature_of
from nornir_stack.tasks.loadbalancer.backend_states import BackendState, HaproxyState
from nornir_stack.tasks.system.facts import _PROBE as FACTS_PROBE
from nornir_stack.tasks.system.systemd import services

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    import pytest
    from nornir.core.task import Task

    from nornir_stack import Result
    from nornir_stack.commands import Command
    from tests.unit.scripted import ScriptedHost, Site

_START = "Tue 2026-11-24 18:20:36 UTC"
_EARLIER, _LATER = "1", "9999999999"


class Systemd:
    """The units of a host. All of them exist and are enabled. The host also has every package.

    Attributes:
        running: Each running unit, with the files that the host had at its start.
    """

    def __init__(self, host: ScriptedHost, *running: str) -> None:
        self._host = host
        self.running = {unit: dict(host.files) for unit in running}
        host.answer(services._STATE, self._show)
        host.answer("systemctl is-active -- ", self._list_states)
        host.answer("systemctl start -- ", self._start)
        host.answer("systemctl restart -- ", self._start)
        host.answer("systemctl stop -- ", self._stop)
        host.answer("and the times of its files", self._list_times)
        host.answer("read the times of files and services", "boot 0\n")
        host.answer("read the state of packages", self._list_packages)

    def _state(self, unit: str) -> str:
        return "active" if unit in self.running else "inactive"

    def _show(self, command: Command) -> str:
        unit = command.argv[4]
        return f"Id={unit}\nLoadState=loaded\nActiveState={self._state(unit)}\nSubState=running\nUnitFileState=enabled\n"

    def _list_states(self, command: Command) -> str:
        return "\n".join(map(self._state, operands(command)))

    def _start(self, command: Command) -> None:
        for unit in operands(command):
            self.running[unit] = dict(self._host.files)

    def _stop(self, command: Command) -> None:
        for unit in operands(command):
            del self.running[unit]

    def _list_times(self, command: Command) -> str:
        unit, *paths = command.argv[4:]
        if unit not in self.running:
            return "n/a"
        changed = {path for path, _ in self.running[unit].items() ^ self._host.files.items()}
        is_current = not any(path in paths or path.rpartition("/")[0] in paths for path in changed)
        return f"{_START}\n{_EARLIER if is_current else _LATER}\n"

    def _list_packages(self, command: Command) -> str:
        return "".join(f"ii \t{name}\t1.0\n" for name in command.argv[4:])


def operands(command: Command) -> tuple[str, ...]:
    """Return the words after `--`. A script has none."""
    if command.argv[0] == "sh":
        return ()
    return command.argv[command.argv.index("--") + 1 :]


def set_host_name(host: ScriptedHost, name: str) -> None:
    """Answer `uname -n`. The probe of the facts has these words too, and keeps its answer."""
    host.answer("uname -n", name)
    host.answer(FACTS_PROBE, host._facts)


def plain_changes(site: Site) -> list[str]:
    """Return the changes without the names of the copies that hosts keep of replaced files."""
    return [change.partition(", and keep the old file")[0] for change in site.changes]


def _forward(*arguments: Any, _stand_in: Any, **options: Any) -> Any:
    return _stand_in(*arguments, **options)


def stand_in(monkeypatch: pytest.MonkeyPatch, function: Callable[..., Any], other: Callable[..., Any]) -> None:
    """Let a function of another domain call `other` instead. This holds for all modules that import the function."""
    function = inspect.unwrap(function)
    monkeypatch.setattr(function, "__signature__", signature_of(function), raising=False)
    monkeypatch.setattr(function, "__code__", _forward.__code__)
    monkeypatch.setattr(function, "__kwdefaults__", {"_stand_in": other})


def run_script(script: str, *arguments: object, folder: Path, stdin: str = "", **programs: str) -> tuple[int, str]:
    """Run a real script in `folder`, and return its exit code and output. `programs` are the scripts of stand-ins."""
    stand_ins = folder / "programs"
    stand_ins.mkdir(exist_ok=True)
    for name, text in programs.items():
        program = stand_ins / name.replace("_", "-")
        program.write_text(f"#!/bin/sh\n{text}\n")
        program.chmod(0o755)
    argv = ["sh", "-c", script, "sh", *map(str, arguments)]
    environment = {"PATH": f"{stand_ins}:/usr/bin:/bin"}
    done = subprocess.run(argv, cwd=folder, env=environment, input=stdin, capture_output=True, text=True, check=False)
    return done.returncode, done.stdout + done.stderr


def note_task(name: str) -> Callable[..., Result[None]]:
    """Return a task whose only change is its name, with the values of its arguments."""

    def note(task: Task, **arguments: object) -> Result[None]:
        node = Node(task)
        node.gate.change(" ".join([name, *map(str, arguments.values())]), lambda: None)
        return node.result()

    return note


def note_step(name: str, host: str) -> Stage:
    """Return a stage whose only change is its name."""
    return Stage(name, [note_task(name)], hosts(host))


def with_drained(name: str) -> HaproxyState:
    """Return a load balancer that has drained this backend."""
    backend = BackendState(
        "writes", name, "10.0.0.1", "DRAIN", "drain", 1, backup=False, check_result="", sessions=0, total_sessions=0
    )
    return HaproxyState(running=True, backends=(backend,), declared=())
