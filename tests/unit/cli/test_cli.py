"""The command line: its input, output and exit codes."""

from __future__ import annotations

import errno
import getpass
import json
import os
import pty
import select
import shutil
import signal
import subprocess
import sys
import time
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.cli import find_tasks as catalogue
from nornir_stack.cli.completion import complete_names
from nornir_stack.cli.find_tasks import Entry
from nornir_stack.cli.list_command import COMMON, GROUPS
from nornir_stack.cli.main import main, report_error
from nornir_stack.inventory import load
from nornir_stack.lab import Lab
from nornir_stack.reports.report import Interrupted, Report
from nornir_stack.results.status import Status
from nornir_stack.selection.limit_patterns import parse_selection
from tests import ROOT
from tests.unit.shells import until

if TYPE_CHECKING:
    from collections.abc import Callable


FORM = "tests.unit.made_up:form"
TOUCH = "tests.unit.made_up:touch"


def last_report(place: Path) -> Report:
    return Report.from_json(max((place / "state").rglob("report.json")).read_text())


def program(*words: str) -> list[str]:
    """Return the command line of a separate process that uses the test's lock file."""
    lock = "import os, nornir_stack.execution.locks as locks; locks.HOST_LOCK = os.environ['MADE_UP_LOCK']"
    hangup = "import signal; signal.signal(signal.SIGHUP, signal.SIG_DFL)"  # nohup ignores SIGHUP
    code = f"import sys; {hangup}; {lock}; from nornir_stack.cli.main import main; sys.exit(main())"
    return [sys.executable, "-c", code, *words]


# run and check


def test_run_changes_and_reports(place: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """The summary goes to stdout, the progress to stderr, and the report to disk. The exit code is 0."""
    assert main(["run", FORM]) == 0
    out, err = capsys.readouterr()
    assert out.splitlines()[0].startswith("made.form: 4 changed on 2 hosts in ")
    assert "+ prepare on db1, db2" in err
    assert last_report(place).stage("prepare").host("db3").status is Status.SKIPPED


def test_a_run_without_changes(capsys: pytest.CaptureFixture[str]) -> None:
    """The summary line says "0 changed"."""
    assert main(["run", FORM, "changes=no"]) == 0
    assert capsys.readouterr().out.splitlines()[0].startswith("made.form: 0 changed in ")


def test_parameters_between_options(place: Path) -> None:
    """Parameters and options can have any order."""
    assert main(["run", FORM, "missing=db1", "--wait", "1", "missing=db2", "-v", "bad=nobody"]) == 0
    assert [stage.name for stage in last_report(place).stages] == ["prepare", "elect", "verify"]


def test_list_begins_with_the_common_commands(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["list"]) == 0
    lines = capsys.readouterr().out.splitlines()
    assert [line.split()[0] for line in lines[1:16]] == list(COMMON)
    assert "octavia" in "".join(lines[16:])
    assert len(lines) <= 25


def test_a_host_that_failed_is_exit_code_1(capsys: pytest.CaptureFixture[str]) -> None:
    """The output has the task's error and the stages that were not reached."""
    assert main(["run", FORM, "bad=db2"]) == 1
    out = capsys.readouterr().out
    assert "made.form failed: db2 in 'prepare': db2 holds the data of another cluster: name it as lost" in out
    assert "Skipped 2 later steps.\nMade 2 changes on db1, db2." in out


def test_check_is_a_dry_run_with_diffs(place: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """The exit code is 3 with pending changes and 0 without. The output has the diffs."""
    assert main(["check", FORM]) == 3
    assert "+a = 2" in capsys.readouterr().out
    assert last_report(place).dry_run
    assert main(["check", FORM, "changes=no"]) == 0
    assert main(["run", FORM, "--dry-run"]) == 3


def test_one_task_runs_on_the_hosts_that_are_named(place: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """With `--limit`, the report contains only these hosts. The output shows the task's value."""
    assert main(["run", TOUCH, "--limit", "db1,lb1", "size=3"]) == 0
    report = last_report(place)
    assert list(report.hosts) == ["db1", "lb1"]
    out = capsys.readouterr().out
    assert "db1, lb1  3     Synced" in out


def test_one_task_runs_everywhere_if_no_host_is_named(place: Path) -> None:
    """Without `--limit`, the task runs on all hosts except those with `skip`."""
    assert main(["run", TOUCH]) == 0
    assert last_report(place).hosts == {
        "db1": Status.CHANGED,
        "db2": Status.CHANGED,
        "db3": Status.SKIPPED,
        "lb1": Status.CHANGED,
    }


def test_limit_restricts_a_chain(place: Path) -> None:
    """The report contains a chain's other hosts as skipped, with the reason."""
    assert main(["run", FORM, "--limit=-db2"]) == 0
    assert "the run is limited to" in last_report(place).stage("prepare").host("db2").reason


@pytest.mark.parametrize(
    ("typed", "meant"),
    [
        ("member,lb1", ("db1", "db2", "db3", "lb1")),
        ("member,-db2", ("db1", "db3")),
        ("-db2,member", ("db1", "db3")),
        ("-member", ("lb1",)),
        ("-db2,lb1", ("lb1",)),
    ],
)
def test_excluded_hosts(typed: str, meant: tuple[str, ...], place: Path) -> None:
    """A minus excludes a host or role at any position. If all words have a minus, the other hosts are selected."""
    inventory = load(place / "inventory").inventory
    assert parse_selection(typed, inventory).resolve(inventory) == meant


def test_json_goes_to_a_file_or_to_stdout(place: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """With a file, stdout has the tables. With `-`, stdout has only the JSON."""
    assert main(["run", FORM, "--json", str(place / "r.json")]) == 0
    assert Report.from_json((place / "r.json").read_text()).chain == "made.form"
    assert "4 changed" in capsys.readouterr().out
    assert main(["check", FORM, "--json", "-"]) == 3
    assert Report.from_json(capsys.readouterr().out).dry_run


def test_a_secret_is_never_shown(place: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    """A task can use the secret. The output and the recorded files do not contain it."""
    monkeypatch.setenv("MADE_UP_PASSWORD", "correct-horse-battery")
    assert main(["run", "tests.unit.made_up:login", "password=env:MADE_UP_PASSWORD", "--limit", "db1"]) == 0
    out, err = capsys.readouterr()
    assert "as ********" in out
    kept = "".join(path.read_text() for path in (place / "state").rglob("*.json*"))
    assert "correct-horse-battery" not in out + err + kept


# bad input


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["run"], "Name a chain or task: nornir-stack run NAME."),
        (["run", "made.from"], "Unknown chain or task 'made.from'"),
        (["run", FORM, "bda=db1"], "unknown parameter 'bda'. Did you mean 'bad'?"),
        (["run", FORM, "changes=perhaps"], "changes=perhaps: expected true or false"),
        (["run", FORM, "--limit", "db9"], "Unknown host or role 'db9'. Did you mean"),
        (["run", FORM, "-i", "/nowhere"], "The inventory '/nowhere' does not exist"),
        (["run", FORM, "--json", "/nowhere/r.json"], "Cannot write /nowhere/r.json: No such file or directory"),
        (["run", "tests.unit.made_up:no_chain"], "returned str, not a Chain"),
        (["run", "tests.unit.made_up:login"], "parameter 'password' is required: password=... (secret)"),
        (
            ["run", "tests.unit.made_up:login", "password=hunter2222"],
            "password is a secret. Other users can read command lines",
        ),
        (["report"], "No runs are recorded in"),
        (["inventory", "show", "db9"], "Unknown host 'db9'. Did you mean"),
    ],
)
def test_bad_input_has_exit_code_2(words: list[str], said: str, capsys: pytest.CaptureFixture[str]) -> None:
    """The error says what is wrong, without a traceback."""
    assert main(words) == 2
    err = capsys.readouterr().err
    assert said in err
    assert "Traceback" not in err
    assert "hunter2222" not in err


@pytest.mark.parametrize(
    ("words", "said"),
    [
        (["run", FORM, "--bad=db1"], f"unknown option --bad=db1. Write parameters of {FORM} without dashes: bad="),
        (["list", "--jsno"], "unknown option --jsno"),
        (["rnu"], "invalid choice: 'rnu'"),
    ],
)
def test_a_wrong_option_has_exit_code_2(words: list[str], said: str, capsys: pytest.CaptureFixture[str]) -> None:
    """argparse ends the program. The message names the wrong option."""
    with pytest.raises(SystemExit) as caught:
        main(words)
    assert caught.value.code == 2
    assert said in capsys.readouterr().err


def test_inventory_errors_have_lines(place: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Each problem has its file and line. The exit code is 2, and no run is recorded."""
    (place / "inventory" / "hosts.yaml").write_text("db1:\n  hostnam: localhost\n  groups: [nobody]\n")
    assert main(["run", FORM]) == 2
    err = capsys.readouterr().err
    assert "hosts.yaml:2: " in err
    assert "hosts.yaml:3: " in err
    assert main(["inventory", "check"]) == 2
    assert not (place / "state").exists()


def test_an_internal_error(capsys: pytest.CaptureFixture[str]) -> None:
    """The message has the exception and its file, and asks the user to report it. The exit code is 1."""
    assert main(["run", "tests.unit.made_up:broken"]) == 1
    err = capsys.readouterr().err
    assert "ZeroDivisionError" in err
    assert "made_up.py" in err
    assert "Please report it" in err


def test_an_exception_in_a_task_fails_its_host(place: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """The output has the exception's type and message. There is no traceback and no nornir.log."""
    assert main(["run", "tests.unit.made_up:faulty", "--limit", "db1"]) == 1
    out, err = capsys.readouterr()
    assert "ZeroDivisionError: db1" in out
    assert "Traceback" not in out + err
    assert not Path("nornir.log").exists()
    assert not list(place.rglob("nornir.log"))


# help, list, inventory, report


def test_help_of_a_chain_shows_its_parameters(capsys: pytest.CaptureFixture[str]) -> None:
    """Help shows the docstring and the parameters with their types and defaults. It does not read the inventory."""
    assert main(["run", FORM, "--help", "-i", "/nowhere"]) == 0
    out = capsys.readouterr().out
    assert "The most advanced member goes first." in out
    assert "missing=str,..." in out
    assert "changes=yes|no (default: yes)" in out


@pytest.mark.parametrize("words", [["lab", "status"], ["lab", "up"]])
def test_an_inventory_without_a_lab(words: list[str], capsys: pytest.CaptureFixture[str]) -> None:
    """The `lab` commands fail with exit code 2 and say what is missing."""
    assert main(words) == 2
    assert "The inventory does not describe a lab" in capsys.readouterr().err


def test_lab_says_what_it_did_with_which_hosts(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    """`lab kill` takes several hosts, and kills them at the same time."""
    killed: list[tuple[str, ...]] = []
    monkeypatch.setattr(Lab, "kill", lambda _, *names: killed.append(names))
    assert main(["lab", "kill", "db1", "db2", "-i", str(ROOT / "inventory")]) == 0
    assert (killed, capsys.readouterr().out) == ([("db1", "db2")], "Killed db1 and db2.\n")


def test_lab_ssh_takes_the_inventory_after_the_host(monkeypatch: pytest.MonkeyPatch) -> None:
    """Later options belong to the command on the host."""
    started: list[list[str]] = []
    monkeypatch.setattr(Lab, "ssh_command", lambda lab, host: ["ssh", lab.spec.name, host])
    monkeypatch.setattr("os.execvp", lambda _, words: started.append(words))
    assert main(["lab", "ssh", "db1", "-i", str(ROOT / "inventory"), "df", "-i"]) == 0
    assert started == [["ssh", "demo", "db1", "df", "-i"]]


def test_every_group_of_the_list_has_a_description() -> None:
    """`list` shows it next to the name of the group."""
    assert {entry.name.partition(".")[0] for entry in catalogue.entries()} <= GROUPS.keys()


def test_help_without_a_chain(capsys: pytest.CaptureFixture[str]) -> None:
    """`run --help` shows the options."""
    assert main(["run", "--help"]) == 0
    assert "--dry-run" in capsys.readouterr().out


def test_list_shows_what_can_be_run(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    """`list` shows names with their summary. It marks names that cannot be imported as unusable."""
    gone = Entry("made.gone", "task", "tests.unit.made_up:gone")
    known = [Entry("made.form", "chain", FORM), gone, Entry("made.touch", "task", TOUCH)]
    monkeypatch.setattr("nornir_stack.cli.list_command.entries", lambda: known)
    assert main(["list", "--all"]) == 0
    out = capsys.readouterr().out
    assert "made:\n  form   Form it.\n" in out
    assert "  gone   unusable: Cannot import" in out
    assert main(["list", "form"]) == 0
    out = capsys.readouterr().out
    assert ("Form it." in out, "bad=str" in out, "touch" in out) == (True, True, False)
    assert main(["list", "mede"]) == 2
    assert "No name contains 'mede'. Did you mean 'made'?" in capsys.readouterr().err
    assert main(["list", "--json"]) == 0
    data = {one["name"]: one for one in json.loads(capsys.readouterr().out)}
    assert data["made.touch"]["parameters"][-1] == {"name": "size", "type": "int", "required": False, "default": "1"}


def test_inventory_check_and_show(capsys: pytest.CaptureFixture[str]) -> None:
    """`check` counts the hosts. `show` prints all hosts, one host, or the networks."""
    assert main(["inventory", "check"]) == 0
    assert "4 hosts in 2 roles, no errors" in capsys.readouterr().out
    assert main(["inventory", "show"]) == 0
    assert "disk swap" in capsys.readouterr().out
    assert main(["inventory", "show", "db3"]) == 0
    assert "skip: disk swap" in capsys.readouterr().out
    assert main(["inventory", "show", "--network"]) == 0
    assert "No networks are declared" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("words", "code", "said"),
    [
        (["inventory", "check"], 2, "hosts.yaml'. Run the command as the owner of the file, or with sudo"),
        (["run", FORM], 2, "Permission denied: "),
        (["report"], 2, "has no report (Permission denied)"),
        (["report", "--list"], 0, ""),
    ],
)
def test_files_of_another_user(
    words: list[str], code: int, said: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """The error says that the permission is missing. `report --list` also shows runs that it cannot read."""
    assert main(["run", FORM]) == 0
    capsys.readouterr()
    monkeypatch.setattr("nornir_stack.execution.history._read_note", lambda _: "")  # as in a folder of another user

    def guarded(look: Callable[..., Any]) -> Callable[..., Any]:
        def guard(path: Path, *how: Any, **more: Any) -> Any:
            if path.name in {"hosts.yaml", "report.json"}:
                raise PermissionError(errno.EACCES, os.strerror(errno.EACCES), str(path))
            return look(path, *how, **more)

        return guard

    monkeypatch.setattr(Path, "exists", guarded(Path.exists))
    monkeypatch.setattr(Path, "read_text", guarded(Path.read_text))
    assert main(words) == code
    told = capsys.readouterr()
    assert said in told.err
    assert "fault" not in told.err
    if not said:
        assert "Permission denied" in told.out


def test_a_failed_run_begins_with_its_cause_and_a_command(place: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Later, `report` shows the same lines."""
    assert main(["run", FORM, "bad=db2", "--limit", "db2"]) == 1
    lines = capsys.readouterr().out.splitlines()
    assert lines[0] == "made.form failed: db2 in 'prepare': db2 holds the data of another cluster: name it as lost"
    assert lines[-1] == f"  nornir-stack run {FORM} bad=db2 --limit db2"
    main(["report"])
    assert lines[0] in capsys.readouterr().out


def test_report_finds_runs_by_a_part_of_their_name(place: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """The default is the last run. An ambiguous part is an error. A report can be printed as JSON or HTML."""
    assert [main(["run", FORM]), main(["check", TOUCH])] == [0, 3]
    capsys.readouterr()
    assert main(["report"]) == 0
    assert "3 changes pending" in capsys.readouterr().out
    assert main(["report", "made.form", "--json"]) == 0
    assert Report.from_json(capsys.readouterr().out).chain == "made.form"
    assert main(["report", "--html", str(place / "r.html")]) == 0
    assert capsys.readouterr().out == f"Wrote {place / 'r.html'}.\n"
    assert (place / "r.html").read_text().startswith("<!doctype html>")
    assert main(["report", "--list"]) == 0
    assert len(capsys.readouterr().out.splitlines()) == 2
    assert main(["report", "--list", "--output", "json"]) == 2
    assert main(["report", "made"]) == 2
    assert "2 runs match 'made'" in capsys.readouterr().err


def test_report_shows_the_runs_of_its_inventory(place: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """A run of another inventory is shown only by its name. Outside of an inventory, `report` shows all runs."""
    other = str(shutil.copytree(place / "inventory", place / "other"))
    main(["run", FORM])
    main(["check", TOUCH, "-i", other])
    capsys.readouterr()

    def listed(*words: str) -> list[str]:
        main(["report", "--list", *words])
        return [line.split("-")[1].rpartition(":")[2] for line in capsys.readouterr().out.splitlines()]

    assert listed() == ["made.form"]
    assert listed("-i", other) == ["touch"]
    assert listed("-i", "nowhere") == ["made.form", "touch"]
    assert main(["report"]) == 0
    assert "made.form" in capsys.readouterr().out
    assert main(["report", "touch"]) == 0
    assert main(["report", "--site", str(place / "pages")]) == 0
    assert capsys.readouterr().out.endswith(f"Wrote {place}/pages/index.html.\n")


def test_a_killed_run_is_shown_from_its_events(place: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """A killed run has no report. `report` shows its recorded events and has exit code 1."""
    main(["run", FORM])
    next((place / "state").rglob("report.json")).unlink()
    capsys.readouterr()
    assert main(["report"]) == 1
    out = capsys.readouterr().out
    assert "it is still running, or was killed" in out
    assert "+ prepare  2 changed" in out


# locks


def test_a_locked_host_has_exit_code_4(place: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """The error and `lock show` name the owner of the lock. `lock break` releases the lock."""
    process = started("run", FORM, f"until={place / 'go'}")
    until((place / "go.db1").exists)
    assert main(["run", FORM, "--wait", "0"]) == 4
    err = capsys.readouterr().err
    assert f"pid {process.pid} since " in err
    assert "(made.form)" in err
    assert main(["lock", "show"]) == 0
    assert f"lb1: locked by {getpass.getuser()}@" in capsys.readouterr().out
    assert main(["lock", "break", "lb1"]) == 0
    assert f"pid {process.pid} since " in capsys.readouterr().out
    assert main(["lock", "show", "lb1"]) == 0
    assert capsys.readouterr().out == "lb1: not locked\n"
    assert main(["lock", "show", "lb9"]) == 2
    (place / "go").touch()
    process.communicate(timeout=30)


# signals, pipes and terminals need a separate process


def started(*words: str, stdout: int = subprocess.PIPE, **more: str) -> subprocess.Popen[str]:
    env = {**os.environ, **more}
    try:
        return subprocess.Popen(program(*words), cwd=ROOT, env=env, stdout=stdout, stderr=subprocess.PIPE, text=True)
    finally:
        if stdout >= 0:
            os.close(stdout)


def said(process: subprocess.Popen[str], wanted: str) -> None:
    assert process.stderr is not None
    for line in process.stderr:
        if wanted in line:
            return
    raise AssertionError(f"it never said {wanted!r}")


@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM, signal.SIGHUP])
def test_an_interrupted_run_has_exit_code_130(place: Path, number: signal.Signals) -> None:
    """After SIGINT, SIGTERM or SIGHUP, running steps finish and no other step starts. The report is printed and recorded."""
    process = started("run", FORM, f"until={place / 'go'}")
    until((place / "go.db1").exists)
    until((place / "go.db2").exists)
    process.send_signal(number)
    said(process, "Stopping after the running steps")
    (place / "go").touch()
    out, err = process.communicate(timeout=30)
    assert process.returncode == 130, err
    assert out.startswith("made.form was interrupted.\n")
    assert "Made 2 changes on db1, db2." in out
    assert "Traceback" not in err
    assert last_report(place).interrupted


@pytest.mark.parametrize(("run", "printed"), [("20270131T0300-c", ""), ("", "interrupted")], ids=["run", "survey"])
def test_ctrl_c_always_leaves_a_message(run: str, printed: str, capsys: pytest.CaptureFixture[str]) -> None:
    """A run has printed its report before. A survey, as in `inventory show --observe`, has printed nothing."""
    assert report_error(Interrupted(Report("c", run, interrupted=True))) == 130
    assert capsys.readouterr().err.strip().removeprefix("nornir-stack: ") == printed


@pytest.mark.parametrize("words", [(), ("--json", "-")])
@pytest.mark.parametrize(("bad", "code"), [("db2", 1), ("", 0)])
def test_a_closed_stdout_does_not_change_the_exit_code(words: tuple[str, ...], bad: str, code: int) -> None:
    """As in `nornir-stack run ... | head -1`. This holds for tables and for JSON."""
    process = started("run", FORM, f"bad={bad}", *words, stdout=closed_pipe())
    _, err = process.communicate(timeout=30)
    assert (process.returncode, "Traceback" in err, "BrokenPipe" in err) == (code, False, False)


def closed_pipe() -> int:
    reader, writer = os.pipe()
    os.close(reader)
    return writer


@pytest.mark.parametrize("words", [(), ("--json", "-")])
def test_a_report_that_cannot_be_printed(place: Path, words: tuple[str, ...]) -> None:
    """If stdout is on a full disk, the exit code is 1. The error names the command that shows the recorded report."""
    process = started("run", FORM, *words, stdout=os.open("/dev/full", os.O_WRONLY))
    _, err = process.communicate(timeout=30)
    assert process.returncode == 1
    assert err.splitlines()[-1].startswith("nornir-stack: Cannot print the report: No space left on device. `nornir-stack")
    assert "Traceback" not in err
    assert last_report(place).ok


def test_a_report_that_cannot_be_written_is_printed(capsys: pytest.CaptureFixture[str]) -> None:
    """If the disk fills up during the run, stdout still has the report."""
    assert main(["run", FORM, "--json", "/dev/full"]) == 1
    out, err = capsys.readouterr()
    assert out.splitlines()[0].startswith("made.form: 4 changed on 2 hosts in ")
    assert "Cannot write /dev/full: No space left on device. `nornir-stack report " in err


def test_an_unwritable_json_file_prevents_the_run(place: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """The path is checked before the run. A command that fails neither changes nor creates the file."""
    kept = place / "kept.json"
    kept.write_text("kept")
    for path, said in ((place, "Is a directory"), ("/nowhere/r.json", "No such file or directory")):
        assert main(["run", FORM, "--json", str(path)]) == 2
        assert f"Cannot write {path}: {said}" in capsys.readouterr().err
    assert not (place / "state").exists()
    for path in (kept, place / "none.json"):
        assert main(["run", FORM, "--limit", "db9", "--json", str(path)]) == 2
    assert (kept.read_text(), (place / "none.json").exists()) == ("kept", False)


@pytest.mark.parametrize(("encoding", "shown"), [("ascii", "na\\xefve caf\\udce9"), ("utf-8", "na\u00efve caf\\udce9")])
def test_unprintable_output_is_escaped(place: Path, encoding: str, shown: str) -> None:
    """Under cron, stdout may accept only ASCII. The output of a host may be invalid UTF-8."""
    words = ("run", "tests.unit.made_up:babble", "--limit", "db1", "--json", str(place / "r.json"))
    process = started(*words, PYTHONIOENCODING=encoding)
    out, err = process.communicate(timeout=30)
    assert (process.returncode, "Traceback" in err) == (0, False), err
    assert shown in out
    assert main(["report", "--html", str(place / "r.html")]) == 0
    assert "na\u00efve caf\\udce9" in (place / "r.html").read_text(encoding="utf-8")


def test_a_lost_terminal_does_not_lose_the_report(place: Path) -> None:
    """After a dropped SSH session, running steps finish and the report is recorded."""
    controller, worker = pty.openpty()
    env = {**os.environ, "TERM": "xterm-256color", "COLUMNS": "80"}
    words = program("run", FORM, f"until={place / 'go'}")
    process = subprocess.Popen(words, cwd=ROOT, env=env, stdin=worker, stdout=worker, stderr=worker)
    os.close(worker)
    until((place / "go.db1").exists)
    until((place / "go.db2").exists)
    os.close(controller)
    process.send_signal(signal.SIGHUP)
    process.send_signal(signal.SIGHUP)
    journal = next((place / "state").rglob("events.jsonl"))
    until(lambda: '"interrupt"' in journal.read_text())
    (place / "go").touch()
    assert process.wait(timeout=30) != 0
    report = last_report(place)
    assert report.interrupted
    assert report.stage("prepare").host("db1").status is Status.CHANGED


def test_head_may_close_the_pipe() -> None:
    """A closed pipe causes no error message."""
    process = started("inventory", "show", PYTHONUNBUFFERED="1")
    assert process.stdout is not None
    process.stdout.close()
    assert process.stderr is not None
    assert (process.stderr.read(), process.wait(timeout=30)) == ("", 0)
    process.stderr.close()


def test_progress_on_a_terminal() -> None:
    """The live progress ends and restores the cursor. The tables remain."""
    controller, worker = pty.openpty()
    env = {**os.environ, "TERM": "xterm-256color", "COLUMNS": "80"}
    process = subprocess.Popen(program("run", FORM), cwd=ROOT, env=env, stdin=worker, stdout=worker, stderr=worker)
    os.close(worker)
    text, end = b"", time.monotonic() + 30
    while time.monotonic() < end and select.select([controller], [], [], 10)[0]:
        try:
            text += os.read(controller, 65536)
        except OSError:  # the last writer is gone
            break
    os.close(controller)
    assert process.wait(timeout=30) == 0
    assert b"\x1b[?25l" in text
    assert b"4 changed on 2 hosts" in text
    assert text.count(b"\x1b[?25h") == text.count(b"\x1b[?25l")


# completion


@pytest.mark.parametrize(
    ("line", "wanted"),
    [
        ("nornir-stack ", {"run", "check", "list", "report"}),
        ("nornir-stack run ", {"galera.deploy", "system.swap_file"}),
        ("nornir-stack run --", {"--dry-run", "--limit", "--json"}),
        (f"nornir-stack run {FORM} ch", {"changes="}),
        ("nornir-stack completion ", {"bash", "zsh", "fish"}),
    ],
)
def test_the_tabulator_key_completes(line: str, wanted: set[str], place: Path) -> None:
    """Completion offers commands, options, and the parameters of the given chain."""
    answers = place / "answers"
    env = {
        **os.environ,
        "_ARGCOMPLETE": "1",
        "_ARGCOMPLETE_SHELL": "fish",
        "_ARGCOMPLETE_DFS": "\t",
        "_ARGCOMPLETE_IFS": "\n",
        "_ARGCOMPLETE_STDOUT_FILENAME": str(answers),
        "COMP_LINE": line,
        "COMP_POINT": str(len(line)),
    }
    subprocess.run(program(), cwd=ROOT, env=env, check=False, timeout=30)
    found = {answer.partition("\t")[0].strip() for answer in answers.read_text().splitlines()}
    assert wanted <= found


@pytest.mark.parametrize("shell", ["bash", "zsh", "fish"])
def test_the_code_for_a_shell_names_the_command(shell: str, capsys: pytest.CaptureFixture[str]) -> None:
    """`completion` prints a script for each supported shell."""
    assert main(["completion", shell]) == 0
    assert "nornir-stack" in capsys.readouterr().out


def test_names_complete_from_the_catalogue(monkeypatch: pytest.MonkeyPatch) -> None:
    """Completion offers the names that `list` shows."""
    monkeypatch.setattr("nornir_stack.cli.completion.entries", lambda: [Entry("made.form", "chain", FORM)])
    assert complete_names() == ["made.form"]


def test_a_user_without_a_name(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    """A container can run with an ID that is not in /etc/passwd. A run needs only HOME, and asks for it.

    Source: https://github.com/ronf/asyncssh/issues/346
    """
    for name in ("LOGNAME", "USER", "LNAME", "USERNAME"):
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setattr("pwd.getpwuid", {}.__getitem__)
    monkeypatch.setenv("HOME", "/")
    assert main(["run", FORM]) == 0
    monkeypatch.delenv("HOME")
    assert main(["run", FORM]) == 2
    assert "does not have a home folder. Set the variable HOME." in capsys.readouterr().err


def test_a_slow_reader_of_a_non_blocking_pipe_gets_the_whole_report() -> None:
    """The report is larger than the pipe, and the reader begins late.

    Source: https://github.com/ansible/ansible/pull/77639
    """
    reader, writer = os.pipe()
    os.set_blocking(writer, False)
    words = program("exec", "seq 40000", "--limit", "db1", "--output", "json")
    with subprocess.Popen(words, cwd=ROOT, stdout=writer) as process, os.fdopen(reader, "rb") as pipe:
        os.close(writer)
        select.select([pipe], [], [], 60)
        time.sleep(0.3)
        text = pipe.read()
    assert (process.returncode, json.loads(text)["chain"]) == (0, "exec")


def test_an_empty_report_counts_as_missing(place: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """A power cut can leave an empty file. The run counts as killed, and the pages of the history are still written.

    Source: https://github.com/frerich/clcache/pull/199
    """
    main(["run", FORM])
    next((place / "state").rglob("report.json")).write_text("")
    assert main(["report", "--site", str(place / "pages")]) == 0
    assert main(["report"]) == 1
    assert "it is still running, or was killed" in capsys.readouterr().out


def test_a_run_with_closed_streams(place: Path) -> None:
    """A daemon can start the command without stdin, stdout and stderr. The run works and has its report.

    Source: https://github.com/ansible/ansible/issues/6657
    """
    done = subprocess.run(["/bin/sh", "-c", 'exec "$@" <&- >&- 2>&-', "sh", *program("run", FORM)], cwd=ROOT, check=False)
    assert (done.returncode, last_report(place).ok) == (0, True)


def test_a_print_of_a_task_does_not_spoil_the_json(
    place: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """If stdout has a report for programs, the output of tasks goes to stderr.

    Source: https://github.com/ansible/ansible/issues/17122
    """
    (place / "loud_tasks.py").write_text("def greet(task):\n    print('hello')\n")
    monkeypatch.syspath_prepend(place)
    main(["run", "loud_tasks:greet", "--limit", "db1", "--output", "json"])
    out, err = capsys.readouterr()
    assert (json.loads(out)["chain"], "hello" in err) == ("loud_tasks:greet", True)


def test_a_width_of_zero_is_ignored(monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    """With `COLUMNS=0`, a terminal still gets the report.

    Source: https://github.com/concourse/concourse/issues/4961
    """
    monkeypatch.setenv("COLUMNS", "0")
    monkeypatch.setenv("FORCE_COLOR", "1")
    monkeypatch.setenv("TERM", "xterm")
    main(["run", FORM])
    assert "4 changed" in capsys.readouterr().out


def test_a_tilde_in_the_path_of_the_inventory(place: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Cron and systemd do not expand `~` in a variable.

    Source: https://github.com/ansible/ansible/issues/65262
    """
    monkeypatch.setenv("HOME", str(place))
    monkeypatch.setenv("NORNIR_STACK_INVENTORY", "~/inventory")
    assert main(["run", FORM]) == 0


@pytest.mark.parametrize("words", [("inventory", "check"), ("run", FORM)])
def test_a_file_as_the_inventory(place: Path, capsys: pytest.CaptureFixture[str], words: tuple[str, ...]) -> None:
    """Ansible takes a file after `-i`. The error names the folder to use.

    Source: https://github.com/hashicorp/vagrant/pull/2035
    """
    assert main([*words, "-i", str(place / "inventory" / "hosts.yaml")]) == 2
    assert f"not a config.yaml of Nornir. Name the folder of the inventory: {place}/inventory" in capsys.readouterr().err


def test_a_parent_that_ignores_sigchld(place: Path) -> None:
    """The setting is inherited. The output of a failed command would become a secret.

    Source: https://github.com/enricai/leerie/pull/58
    """
    (place / "inventory" / "hosts.yaml").write_text(
        "db1: {hostname: 127.0.0.1, port: 1, password: !secret 'cmd:sh -c \"echo locked; exit 7\"', data: {connection: ssh}}"
    )
    words = ["/usr/bin/env", "--ignore-signal=CHLD", *program("exec", "true", "--read-only")]
    done = subprocess.run(words, cwd=ROOT, capture_output=True, text=True, check=False)
    assert "the command ended with exit code 7" in done.stdout
