"""Models of systemd and apt for scripted hosts, and stub programs for the real scripts."""

from __future__ import annotations

import subprocess
from typing import TYPE_CHECKING

from nornir_stack.secret import reveal

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from pathlib import Path

    from nornir_stack.commands import Command
    from tests.unit.scripted import ScriptedHost, Site

ROCKY_9 = 'ID=rocky\nID_LIKE="rhel centos fedora"\nVERSION_ID="9.4"\n'
_STOPPED = {"LoadState": "loaded", "ActiveState": "inactive", "SubState": "dead", "UnitFileState": "disabled"}
RUNNING = {"ActiveState": "active", "UnitFileState": "enabled", "ActiveEnterTimestampMonotonic": "5000000"}
MISSING = {"LoadState": "not-found", "UnitFileState": ""}
STALE = "Thu 1970-01-01 00:00:10 UTC\n20\n"  # the start of a unit, and the later time of its file
_EFFECTS = {
    "start": {"ActiveState": "active"},
    "restart": {"ActiveState": "active"},
    "stop": {"ActiveState": "inactive"},
    "enable": {"UnitFileState": "enabled"},
    "disable": {"UnitFileState": "disabled"},
}


class Systemd:
    """The units of a host that booted a day ago.

    Attributes:
        units: The properties that differ from a stopped and disabled unit, by its name without `.service`.
    """

    def __init__(self, host: ScriptedHost, **units: Mapping[str, str]) -> None:
        self.units = {name: dict(properties) for name, properties in units.items()}
        host.answer("ActiveEnterTimestampMonotonic", self._show)
        host.answer("cat /proc/uptime", "86400.00 1.00")
        host.answer("journalctl", "the journal")
        for verb in _EFFECTS:
            host.answer(f"systemctl {verb} -- ", self._change)

    def is_running(self, unit: str) -> bool:
        return self._properties(unit).get("ActiveState") == "active"

    def _properties(self, unit: str) -> dict[str, str]:
        return self.units.setdefault(unit.removesuffix(".service"), {})

    def _show(self, command: Command) -> str:
        unit = command.argv[4]
        properties = {"Id": unit, **_STOPPED, **self._properties(unit)}
        return "".join(f"{name}={value}\n" for name, value in properties.items())

    def _change(self, command: Command) -> None:
        *_, verb, _, unit = command.argv
        self._properties(unit).update(_EFFECTS[verb])


class Apt:
    """The packages of a Debian host. Its repositories have every package.

    Attributes:
        installed: The names of the installed packages.
        not_started: Those of them that a task installed without starting their services.
        held: The names of the held packages.
        simulation: What `apt-get -s install` prints.
    """

    def __init__(self, host: ScriptedHost, *installed: str) -> None:
        self.installed = set(installed)
        self.not_started: set[str] = set()
        self.held: set[str] = set()
        self.simulation = ""
        host.answer("DEBIAN_FRONTEND", self._change)
        host.answer("read the state of packages", self._query)
        host.answer("simulate apt-get install", lambda _: f"stale no\nsimulation\n{self.simulation}")

    def _query(self, _: Command) -> str:
        lines = [f"ii \t{name}\t1.0\n" for name in self.installed - self.held]
        lines += [f"hi \t{name}\t1.0\n" for name in self.held]
        return "".join(lines)

    def _change(self, command: Command) -> None:
        action, *words = command.argv[5:]
        if action == "hold":
            count, *names = words
            self.held.update(names[: int(count)])
            self.held.difference_update(names[int(count) :])
        elif action == "install":
            self.installed.update(name for name in words[3:] if not name.endswith("-"))
            self.installed.difference_update(name[:-1] for name in words[3:] if name.endswith("-"))
            if words[0] == "yes":
                self.not_started.update(words[2].split())


def list_changes(site: Site) -> list[str]:
    """List the changes of a site, without the names of copies. Scripted files do not keep a mode, so its changes are left out."""
    return [change.partition(", and keep the")[0] for change in site.changes if ": mode 0" not in change]


def run_with_stubs(
    command: Command, folder: Path, stubs: Mapping[str, str], *, moved: Sequence[str] = ()
) -> tuple[int, list[str]]:
    """Run a real script in a folder. Return its exit code, and the calls of the stubs.

    Args:
        command: The script and its arguments.
        folder: The working directory.
        stubs: The programs to replace, each with a line of shell.
        moved: Absolute paths that the command finds below `folder` instead.
    """
    programs, log = folder / "stubs", folder / "calls"
    programs.mkdir(exist_ok=True)
    log.write_text("")
    for name, body in stubs.items():
        (programs / name).write_text(f'#!/bin/sh\necho "{name} $*" >>{log}\n{body}\n')
        (programs / name).chmod(0o755)
    words = [word.replace("\nPATH=/", f"\nPATH={programs}:/") for word in command.argv]  # a script can set its own PATH
    for path in moved:
        words = [word.replace(path, f"{folder}{path}") for word in words]
    environment = {"PATH": f"{programs}:/usr/bin:/bin"}
    process = subprocess.run(words, input=reveal(command.stdin), cwd=folder, env=environment, capture_output=True, check=False)
    return process.returncode, log.read_text().splitlines()
