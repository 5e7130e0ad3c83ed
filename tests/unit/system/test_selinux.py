"""SELinux with stub programs in the PATH of a real shell. tests/integration/test_system_selinux_mode.py has a real host."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.chains.chain import Chain
from nornir_stack.connections.plugins import register_connections
from nornir_stack.connections.shell import protocol as framing
from nornir_stack.connections.shell import session
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.reports.report import Report
from nornir_stack.results.status import Status
from nornir_stack.selection.selectors import all_hosts
from nornir_stack.tasks.system.selinux import file_context, parse_file_context, selinux_mode
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from nornir.core import Nornir

# Each program keeps its state in files next to it, and logs its arguments.
STUBS = {
    "getenforce": 'cat "$here/mode"',
    "semanage": 'case "$*" in *--list*) cat "$here/contexts" ;;'
    ' *) printf "%s all files u:r:%s:s0\\n" "$5" "$4" >"$here/contexts" ;; esac',
    "restorecon": 'case "$*" in *-n*) cat "$here/wrong" ;; *) : >"$here/wrong" ;; esac',
}


class Stubs:
    """The directory of the stub programs: the state of SELinux, and the log."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        for name, body in STUBS.items():
            program = folder / name
            log = f'case "{name} $*" in getenforce*|*--list*|*-n*) ;; *) echo "{name} $*" >>"$here/log" ;; esac'
            program.write_text(f"#!/bin/sh\nhere={folder}\n{log}\n{body}\n")
            program.chmod(0o755)
        for name in ("contexts", "wrong", "log"):
            (folder / name).touch()
        self.mode = "Enforcing"

    @property
    def mode(self) -> str:
        return (self.folder / "mode").read_text().strip()

    @mode.setter
    def mode(self, mode: str) -> None:
        (self.folder / "mode").write_text(f"{mode}\n")

    @property
    def calls(self) -> list[str]:
        return (self.folder / "log").read_text().splitlines()


@pytest.fixture
def stubs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Stubs:
    folder = tmp_path / "bin"
    folder.mkdir()
    # The shell of a connection sets its own PATH.
    monkeypatch.setattr(session, "PRELUDE", framing.PRELUDE.replace("PATH=/usr/local/sbin", f"PATH={folder}", 1))
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    return Stubs(folder)


@pytest.fixture
def nr(stubs: Stubs) -> Iterator[Nornir]:
    del stubs  # they must exist before the shell starts
    register_connections()
    nr = fleet({"db": ["db1"]}, {"db1": {"connection": "local"}})
    yield nr
    nr.close_connections()


def run(nr: Nornir, function: Callable[..., Any], *, dry_run: bool = False, **arguments: Any) -> Report:
    return Chain("test", Stage("it", [bind(function, **arguments)], all_hosts)).run(nr, dry_run=dry_run)


def test_file_context(nr: Nornir, stubs: Stubs) -> None:
    """The policy and the files get the type once. A file without its label is labelled again."""
    wanted: dict[str, Any] = {"path": "/data/mysql", "type": "mysqld_db_t"}
    assert run(nr, file_context, dry_run=True, **wanted).exit_code == 3
    assert stubs.calls == []
    assert run(nr, file_context, **wanted).hosts["db1"] is Status.CHANGED
    assert stubs.calls == ["semanage fcontext --add --type mysqld_db_t /data/mysql(/.*)?", "restorecon -R /data/mysql"]
    assert run(nr, file_context, **wanted).hosts["db1"] is Status.OK
    (stubs.folder / "wrong").write_text("Would relabel /data/mysql/x\n")
    assert run(nr, file_context, **wanted).changed == ("it db1: restorecon -R /data/mysql",)
    stubs.mode = "Disabled"
    assert run(nr, selinux_mode).value(selinux_mode, "db1") == "disabled"
    assert run(nr, file_context, **wanted).hosts["db1"] is Status.SKIPPED


def test_the_mode_of_a_host_without_selinux(nr: Nornir, stubs: Stubs) -> None:
    """It denies nothing already, and cannot enforce."""
    stubs.mode = "Disabled"
    assert run(nr, selinux_mode, to="permissive").hosts["db1"] is Status.OK
    assert "SELinux is disabled" in run(nr, selinux_mode, to="enforcing").stage("it").host("db1").error


def test_semanage_is_missing(nr: Nornir, stubs: Stubs) -> None:
    """The error names the package."""
    (stubs.folder / "semanage").write_text("#!/bin/sh\nexit 127\n")
    assert (
        "Install the package policycoreutils-python-utils"
        in run(nr, file_context, path="/data", type="x_t").stage("it").host("db1").error
    )


def test_parse_file_context() -> None:
    """Only the exact pattern counts."""
    listed = "/data/mysql2(/.*)?   all files   system_u:object_r:etc_t:s0\n"
    listed += "/data/mysql(/.*)?  all files  system_u:object_r:mysqld_db_t:s0\n"
    assert parse_file_context(listed, "/data/mysql(/.*)?") == "mysqld_db_t"
    assert not parse_file_context(listed, "/data(/.*)?")
