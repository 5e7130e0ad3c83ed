"""`nornir-stack exec`: a shell command on many hosts."""

from __future__ import annotations

from contextlib import closing
from typing import TYPE_CHECKING

import pytest
from nornir import InitNornir

import nornir_stack
from nornir_stack.cli import exec as exec_command
from nornir_stack.cli.main import main
from nornir_stack.connections.local import LocalTransport
from nornir_stack.connections.shell.connection import ShellConnection
from nornir_stack.redaction.masking import MASK, redact, remember_secret
from nornir_stack.reports.report import Report
from nornir_stack.results.report_data import HostReport, StageReport, TaskReport
from nornir_stack.results.status import Status

if TYPE_CHECKING:
    from pathlib import Path


def printed(capsys: pytest.CaptureFixture[str], *words: str) -> tuple[int, str]:
    code = main(["exec", *words])
    return code, capsys.readouterr().out


def test_hosts_with_the_same_output_are_shown_together(capsys: pytest.CaptureFixture[str]) -> None:
    """One block per output, and a host that the inventory skips has the reason."""
    assert printed(capsys, "echo up; echo down") == (0, "db1, db2, lb1\nup\ndown\n\ndb3: skipped: disk swap\n")


def test_a_command_without_output(capsys: pytest.CaptureFixture[str]) -> None:
    """The hosts have the remark "no output". The report does not claim that the command changed them."""
    assert printed(capsys, "true", "--limit", "db1,db2") == (0, "db1, db2: no output\n")
    assert printed(capsys, "false", "--limit", "db1") == (1, "db1: exit code 1, no output\n")
    main(["report", "-v"])
    assert "db1 command, change: ran `false`, which may have changed the host" in capsys.readouterr().out


def test_failures_come_last_and_give_exit_code_1(place: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """A failure has its exit code, and stderr follows stdout."""
    script = f"mkdir {place}/first 2>/dev/null && {{ printf out; echo err >&2; exit 3; }}; echo fine"
    code, out = printed(capsys, script, "--limit", "db1,db2")
    failed = out.partition("\n\n")[2].splitlines()
    assert (code, out.partition("\n")[2].startswith("fine\n\n"), failed[1:]) == (1, True, ["out", "err"])
    assert failed[0].endswith(": exit code 3")


def test_passwords_in_outputs_are_hidden(place: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Known secrets, and values whose key names a password. The record of the run has neither."""
    remember_secret("correct-horse-battery")
    (place / "a.conf").write_text("admin_password = s3cret-one\nfree correct-horse-battery\n")
    _, out = printed(capsys, f"cat {place}/a.conf", "--limit", "db1")
    assert out == "db1\nadmin_password = ********\nfree ********\n"
    kept = "".join(path.read_text() for path in (place / "state").rglob("*.json*"))
    assert "s3cret-one" not in kept
    assert "correct-horse" not in kept


def test_a_command_that_hangs_ends_after_the_timeout(capsys: pytest.CaptureFixture[str]) -> None:
    """The host is reported as timed out."""
    code, out = printed(capsys, "sleep 60", "--limit", "db1", "--timeout", "0.3")
    assert (code, out.startswith("db1: timed out: ")) == (1, True)


def test_only_a_read_runs_next_to_another_run(place: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """The message names --read-only, which takes no lock."""
    with closing(ShellConnection(LocalTransport())) as holder:
        holder.lock(str(place / "lock"), "root@ctrl")
        assert main(["exec", "echo up", "--limit", "db1"]) == 4
        error = capsys.readouterr().err
        assert "locked by root@ctrl." in error
        assert "If your command changes nothing, repeat it with --read-only." in error
        assert printed(capsys, "echo up", "--limit", "db1", "--read-only") == (0, "db1\nup\n")


def test_a_command_without_quotes_is_an_error(capsys: pytest.CaptureFixture[str]) -> None:
    """The message has the command as it must be typed."""
    with pytest.raises(SystemExit):
        main(["exec", "ls", "-la", "/etc"])
    assert "Quote the command: nornir-stack exec 'ls -la /etc'" in capsys.readouterr().err


def test_a_command_that_can_cut_the_connection_runs_with_a_rollback(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """It runs apart from the connection. A command that only reads the network runs as usual."""
    steps: list[str] = []
    monkeypatch.setattr(
        exec_command, "apply_with_rollback", lambda node, commands, **_: steps.append(f"{node.name} {commands[0]}") or ""
    )
    code, out = printed(capsys, "ip link set eth9 mtu 9000", "--limit", "db1")
    assert (code, steps) == (0, ["db1 ip link set eth9 mtu 9000"])
    assert "the host still answers" in out
    printed(capsys, "ip link show", "--limit", "db1")
    assert len(steps) == 1


@pytest.mark.parametrize(
    ("start", "text", "has_rollback"),
    [
        ("", "#!/bin/sh\nfalse && ifdown eth9\n", True),
        ("sh -e ", "false && ifdown eth9\n", True),
        ("", "#!/bin/sh\necho ifdown eth9\n", False),
        ("", "#!/bin/cat\nroute = 1\n", False),
    ],
)
def test_a_script_file_that_can_cut_the_connection_runs_with_a_rollback(
    monkeypatch: pytest.MonkeyPatch,
    capsys: pytest.CaptureFixture[str],
    place: Path,
    *,
    start: str,
    text: str,
    has_rollback: bool,
) -> None:
    steps: list[str] = []
    monkeypatch.setattr(exec_command, "apply_with_rollback", lambda _, commands, **__: steps.append(str(commands[0])) or "")
    file = place / "script"
    file.write_text(text)
    file.chmod(0o755)
    code, out = printed(capsys, f"{start}{file}", "--limit", "db1")
    assert (code, steps) == (0, [f"{start}{file}"] if has_rollback else [])
    assert ("the host still answers" in out) is has_rollback


@pytest.mark.parametrize(
    ("is_file", "options", "seconds"), [(False, (), 60), (False, ("--timeout", "1h"), 3600), (True, (), 900)]
)
def test_a_command_with_a_rollback_keeps_its_time_and_its_output(monkeypatch, capsys, place, *, is_file, options, seconds):
    """A long script may have one line about the network. The timer must not end it halfway."""
    monkeypatch.setattr(exec_command, "apply_with_rollback", lambda *_, timeout, **__: f"it had {timeout:g} s\n")
    line = "false && ifdown eth9"
    (place / "script").write_text(line)
    assert f"it had {seconds} s" in printed(capsys, f"sh {place}/script" if is_file else line, "--limit", "db1", *options)[1]


def test_hosts_of_one_role_restart_one_after_the_other(place: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Otherwise the members of a cluster would all be down at the same time."""
    (place / "inventory/groups.yaml").write_text("member: {groups: [compute]}\ngate: {groups: [compute]}\ncompute: {}\n")
    alone = f"mkdir {place}/running && sleep 0.2 && rmdir {place}/running"
    assert printed(capsys, f"{alone} || exit 1; false && systemctl restart mariadb; true")[0] == 0


@pytest.mark.parametrize("script", ["systemctl restart mariadb", "ip link set eth9 mtu 9000"])
def test_a_change_is_not_read_only(script: str, capsys: pytest.CaptureFixture[str]) -> None:
    """With --read-only it would run on all hosts at the same time, next to another run."""
    assert main(["exec", script, "--read-only"]) == 2
    assert "Repeat it without --read-only." in capsys.readouterr().err


def test_an_unreachable_host_has_its_reason(capsys: pytest.CaptureFixture[str]) -> None:
    """The name of the host is not repeated."""
    task = TaskReport("change", Status.UNREACHABLE, error="db1: the port is closed")
    stage = StageReport("command", "stage", Status.FAILED, (HostReport("db1", Status.UNREACHABLE, tasks=(task,)),))
    exec_command.print_outputs(Report("exec", "1", stages=(stage,)))
    assert capsys.readouterr().out == "db1: unreachable: the port is closed\n"


def test_an_empty_limit_is_refused(place: Path) -> None:
    """`--limit "$HOSTS"` with an empty variable does not select all hosts.

    Source: https://github.com/ansible/ansible/issues/83264
    """
    assert main(["exec", f"touch {place}/ran", "--limit", ""]) == 2
    assert not (place / "ran").exists()
    assert main(["explain", "tests.unit.made_up:form", "--limit", ""]) == 2


def test_a_second_limit_is_refused(capsys: pytest.CaptureFixture[str]) -> None:
    """The second `--limit` would replace the first, and the command would run on the excluded host.

    Source: https://github.com/ansible/ansible/issues/24054
    """
    with pytest.raises(SystemExit, match="2"):
        main(["exec", "true", "--limit=-db2", "--limit", "member"])
    assert "--limit is given twice. Write one list: --limit=-db2,member" in capsys.readouterr().err


@pytest.mark.parametrize("reference", ["env:SHOP", "file:{file}", "cmd:cat {file}"])
def test_a_declared_secret_is_hidden_before_any_task_used_it(place, capsys, monkeypatch, reference):
    """Secrets that cannot be read do not stop the command."""
    file = place / "word"
    file.write_text("Fig-93-lantern\n")
    monkeypatch.setenv("SHOP", "Fig-93-lantern")
    secrets = f"[!secret '{reference.format(file=file)}', !secret 'env:NOT_SET', !secret 'cmd:false']"
    (place / "inventory/groups.yaml").write_text(f"member: {{}}\ngate: {{data: {{shop: {secrets}}}}}\n")
    assert printed(capsys, f"echo login $(cat {file})", "--limit", "db1") == (0, "db1\nlogin ********\n")


@pytest.mark.parametrize(
    "start",
    [
        lambda _: main(["check", "system.facts", "--limit", "db1"]),
        lambda _: main(["check", "system.facts", "--limit", "db1", "--quiet"]),
        nornir_stack.open,
        lambda folder: InitNornir(
            inventory={"plugin": "StackInventory", "options": {"path": str(folder)}}, logging={"enabled": False}
        ),
    ],
    ids=["check", "quiet", "open", "plugin"],
)
def test_each_way_to_run_tasks_hides_the_secret_of_a_command(place, start):
    (place / "inventory/groups.yaml").write_text("member: {}\ngate: {data: {shop: !secret 'cmd:printf Fig-%s 93-lantern'}}\n")
    start(place / "inventory")
    assert redact("Fig-93-lantern") == MASK


def test_report_files_are_private_until_the_operator_publishes_them(place, capsys):
    printed(capsys, "true")
    main(["report", "--html", str(place / "run.html")])
    main(["report", "--site", str(place / "site")])
    files = [place / "run.html", *(place / "site").rglob("*.html")]
    assert {file.stat().st_mode & 0o777 for file in files} == {0o600}
    (place / "site/index.html").chmod(0o640)
    printed(capsys, "true")
    main(["report", "--site", str(place / "site")])
    new = set((place / "site").rglob("*.html")) - set(files)
    assert {file.stat().st_mode & 0o777 for file in new} == {0o640}


def test_the_list_of_runs_does_not_read_their_reports(place, capsys, monkeypatch):
    """A run without a stored summary has the same line."""
    printed(capsys, "true")
    with monkeypatch.context() as patch:
        patch.delattr("nornir_stack.execution.history.read_report")
        main(["report", "--list"])
    listed = capsys.readouterr().out
    next((place / "state").rglob("summary")).unlink()
    main(["report", "--list"])
    assert capsys.readouterr().out == listed
