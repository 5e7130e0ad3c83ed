"""Test your own tasks and chains with pytest.

Put `pytest_plugins = ["nornir_stack.testing"]` into your `conftest.py`. Tests then have two fixtures: `ssh_host` is a host in the
test process, and `boot_lab` boots the hosts of an inventory as containers. `assert_idempotent` runs a chain or a task as users do.
"""

import io
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from nornir.core import Nornir
from rich.console import Console

import nornir_stack
from nornir_stack.chains.chain import Chain
from nornir_stack.connections.shell.protocol import PRELUDE
from nornir_stack.execution.chain_parts import BoundTask, Stage
from nornir_stack.inventory import load
from nornir_stack.lab import Lab, lab_of_inventory, why_unsupported
from nornir_stack.reports.report import Report, print_report
from nornir_stack.selection.selectors import all_hosts
from nornir_stack.testing.ssh_server import USER, serving

__all__ = ["SshHost", "assert_idempotent", "boot_lab", "ssh_host"]


class SshHost:
    """A host named `host1` in the test process. Its commands run on this machine, except programs that the test replaced.

    Attributes:
        nr: The inventory with this host.
    """

    def __init__(self, nr: Nornir, folder: Path) -> None:
        self.nr = nr
        self._programs, self._log = folder / "programs", folder / "calls"

    def replace(self, program: str, script: str = "") -> None:
        """Replace a program by a shell script. Without a script it prints nothing and succeeds."""
        path = self._programs / program
        path.write_text(f'#!/bin/sh\necho "{program} $*" >>"{self._log}"\n{script}\n', "utf-8")
        path.chmod(0o755)

    @property
    def calls(self) -> list[str]:
        """The calls of replaced programs with their arguments, in order."""
        return self._log.read_text("utf-8").splitlines() if self._log.exists() else []


@pytest.fixture
def ssh_host(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[SshHost]:
    """Run an SSH server in the test process, and open an inventory with it as the host `host1`."""
    folder = tmp_path / "ssh_host"
    (folder / "programs").mkdir(parents=True)
    monkeypatch.setenv("XDG_STATE_HOME", str(folder / "state"))
    monkeypatch.setenv("NORNIR_STACK_LOCKS", str(folder / "locks"))
    monkeypatch.setattr("nornir_stack.remote_files.shell.file_commands.HOST_FOLDER", str(folder / "files"))
    monkeypatch.setattr("nornir_stack.node.login_checks.UNIT_FOLDER", str(folder / "units"))
    prelude = f"{PRELUDE}PATH='{folder / 'programs'}':$PATH\n"
    monkeypatch.setattr("nornir_stack.connections.shell.session.PRELUDE", prelude)
    with serving(folder) as server:
        extras = f"{{known_hosts: {server.known_hosts}, client_keys: [{server.client_key}], config: []}}"
        (folder / "hosts.yaml").write_text(
            f"host1: {{hostname: 127.0.0.1, port: {server.port}, username: {USER}, "
            f"connection_options: {{ssh: {{extras: {extras}}}}}}}\n",
            "utf-8",
        )
        with load(folder).nornir() as nr:
            yield SshHost(nr, folder)


@pytest.fixture(scope="module")
def boot_lab() -> Iterator[Callable[[str | Path], Nornir]]:
    """Return a function that boots the hosts of an inventory folder as containers, and opens the inventory.

    The labs are removed when the module ends. A lab that ran before stays. Without root the test is skipped.
    """
    opened: list[tuple[Nornir, Lab, bool]] = []

    def boot(path: str | Path) -> Nornir:
        if reason := why_unsupported():
            pytest.skip(reason)
        nr = nornir_stack.open(path)
        lab = Lab(lab_of_inventory(nr.inventory))
        is_new = not any(host.running for host in lab.status())
        opened.append((nr, lab, is_new))
        lab.up()
        return nr

    yield boot
    for nr, lab, is_new in opened:
        nr.close_connections()
        if is_new:
            lab.down()


def assert_idempotent(nr: Nornir, work: Chain | BoundTask) -> Report:
    """Make a dry run, then run a chain or a task twice. Fail if a run fails or has no host, or if the second one changes something.

    Returns:
        The report of the first real run.
    """
    chain = work if isinstance(work, Chain) else Chain(work.name, Stage("run", [work], all_hosts))
    dry = chain.run(nr, dry_run=True)
    first = chain.run(nr)
    second = chain.run(nr)
    for name, report in (("dry run", dry), ("first run", first), ("second run", second)):
        if not report.ok:
            pytest.fail(f"The {name} failed:\n{_printed(report)}", pytrace=False)
    if not first.hosts:
        pytest.fail(f"{chain.name} ran on no host. Give a host the role that it selects.", pytrace=False)
    if second.changed:
        pytest.fail(f"The second run changed something:\n{_printed(second)}", pytrace=False)
    return first


def _printed(report: Report) -> str:
    file = io.StringIO()
    print_report(report, Console(file=file, width=120), verbose=True)
    return file.getvalue()
