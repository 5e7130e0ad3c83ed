"""Mistakes that people make, and what the command line answers."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
from nornir.core.task import Task

from nornir_stack.chains.chain import Chain
from nornir_stack.cli.main import main
from nornir_stack.errors import UsageError
from nornir_stack.execution.chain_parts import Stage
from nornir_stack.results.task_result import Result
from nornir_stack.selection.selectors import role
from tests.unit.cli.test_cli import FORM

if TYPE_CHECKING:
    from pathlib import Path

HERE = "tests.unit.cli.test_mistakes"


def look(task: Task) -> Result[None]:
    """Look."""
    return Result(task.host, None)


def members() -> Chain:
    """Look at the members."""
    return Chain("members", Stage("look", [look], role("member")))


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["inventory", "show", "--limit", "db1"], "`inventory show` does not have the option --limit. Use it with: run, check"),
        (["check", FORM, "--ask"], "`check` does not have the option --ask. Use it with: run\n"),
        (["exec", "uptime", "--dry-run"], "`exec` does not have the option --dry-run. Use it with: run,"),
        (["run", FORM, "--check"], "unknown option --check. Use --dry-run."),
        (["run", FORM, "--diff"], "unknown option --diff. A dry run shows diffs."),
        (["exec", "df", "-h", "/", "--limit", "db"], "Quote the command: nornir-stack exec 'df -h /'\n"),
    ],
)
def test_an_option_of_another_command(words: list[str], said: str, capsys: pytest.CaptureFixture[str]) -> None:
    """The error names the commands that have the option, or what to write instead."""
    with pytest.raises(SystemExit) as caught:
        main(words)
    assert (caught.value.code, said in capsys.readouterr().err) == (2, True)


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ([f"{HERE}:members", "--limit", "lb1"], "--limit lb1 leaves no host. members runs on db1, db2, db3."),
        ([FORM, "limit=db1"], "'limit' is not a parameter. Choose the hosts with --limit db1"),
        (["gallera"], "Unknown chain or task 'gallera'. `nornir-stack list galera` shows the names in this group."),
        ([FORM, "db1"], "write parameters as name=value, and hosts as --limit HOST"),
        (["system.swap_file", "size=2GG"], "size=2GG: expected a size such as 512M"),
        (["storage.logical_volume", "group=a", "volume=b", "size=2Q"], "size=2Q: expected a size such as 512M"),
    ],
)
def test_mistakes_are_found_before_a_host_is_contacted(
    words: list[str], said: str, place: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """No run is recorded."""
    assert main(["run", *words]) == 2
    assert said in capsys.readouterr().err
    assert not (place / "state").exists()


def test_hosts_before_tasks() -> None:
    """A stage with its arguments in the wrong order says what it expects."""
    with pytest.raises(UsageError, match="is not a selector of hosts"):
        Stage("look", role("member"), [look])  # type: ignore[arg-type]
