"""`run --quiet` and `check --quiet`, for cron."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_stack import Chain, RefusedError, Result, all_hosts
from nornir_stack.cli.main import main
from nornir_stack.cli.report import resolve_run
from nornir_stack.execution.chain_parts import Plan
from nornir_stack.execution.history import job_of, list_runs

if TYPE_CHECKING:
    from pathlib import Path

    import pytest
    from nornir.core.task import Task

FORM = "tests.unit.made_up:form"


def test_a_problem_is_printed_once(capsys: pytest.CaptureFixture[str], place: Path) -> None:
    """The message says what is wrong, since when, and has a command to copy. The exit code stays that of `check`."""
    assert main(["check", FORM, "--quiet"]) == 3
    shown = capsys.readouterr()
    first, *lines = shown.out.splitlines()
    assert first.startswith(f"{FORM}: problem since 20")
    assert lines[0] == "  db1 would change: write /etc/a.conf"
    assert any(line.endswith(f"run {FORM} --ask --inventory {place}/inventory") for line in lines)
    assert main(["check", FORM, "--quiet"]) == 3
    assert capsys.readouterr().out + shown.err == ""


def test_nothing_is_printed_if_all_is_well(capsys: pytest.CaptureFixture[str]) -> None:
    """This holds for a check without changes, and for a run that changes something."""
    assert main(["check", FORM, "changes=no", "--quiet"]) == 0
    assert main(["run", FORM, "--quiet"]) == 0
    assert capsys.readouterr() == ("", "")


def test_an_error_before_the_run_is_also_printed_once(capsys: pytest.CaptureFixture[str], place: Path) -> None:
    """A broken inventory does not send a mail every five minutes."""
    (place / "inventory" / "hosts.yaml").write_text("db1: {hostnam: x}\n")
    assert main(["check", FORM, "--quiet"]) == 2
    assert "  The inventory has errors:" in capsys.readouterr().out
    assert main(["check", FORM, "--quiet"]) == 2
    assert capsys.readouterr() == ("", "")


def test_scheduled_runs_have_a_history_of_their_own() -> None:
    """`report` shows the last run that a person started, and `report @JOB` that of a job."""
    assert main(["run", FORM]) == 0
    assert main(["check", FORM, "--quiet"]) == 3
    typed, scheduled = list_runs()
    assert job_of(typed) == ""
    assert resolve_run(None, [typed, scheduled]) == typed
    assert resolve_run(f"@{job_of(scheduled)}", [typed, scheduled]) == scheduled


def refuse(task: Task) -> Result[None]:
    """Fail, and name the chain that helps."""
    raise RefusedError(f"{task.host} is down.", run="galera.recover")


def test_a_failure_has_the_command_that_solves_it(capsys: pytest.CaptureFixture[str], place: Path) -> None:
    """The command works in any folder, and asks before it changes a host."""
    assert main(["check", f"{__name__}:refuse", "--limit", "db1", "--quiet"]) == 1
    assert f"run galera.recover --ask --inventory {place}/inventory\n" in capsys.readouterr().out


def warn() -> Chain:
    """Warn as maintenance.check_health does."""
    warnings = ["A reboot is required. Run maintenance.patch.", "Updates are pending. Run maintenance.patch.", "Run rm.sh."]
    return Chain("warn", Plan("hosts", refuse, lambda _: Chain("warnings", warnings=warnings), all_hosts))


def test_a_warning_has_the_command_that_it_names(capsys: pytest.CaptureFixture[str]) -> None:
    """Each chain is listed once. Other text does not become a command, because it may come from a host."""
    assert main(["check", f"{__name__}:warn", "--quiet"]) == 3
    out = capsys.readouterr().out
    assert (out.count(" run maintenance.patch --ask "), out.count("--ask")) == (1, 1)
