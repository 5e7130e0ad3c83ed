"""The results of tasks and chains, with the real nornir-utils, nornir-rich and nornir-jinja2."""

from __future__ import annotations

import pickle
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

import nornir_rich.functions
import pytest
from nornir.core.exceptions import NornirExecutionError
from nornir_jinja2.plugins.tasks import template_string
from nornir_rich.progress_bar import RichProgressBar
from nornir_utils.plugins.tasks.data import load_yaml
from nornir_utils.plugins.tasks.files import write_file

from nornir_stack import Chain, Check, Node, RefusedError, Report, Result, RunFailedError, Secret, Stage, bind, hosts
from nornir_stack.redaction.masking import MASK
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir.core import Nornir
    from nornir.core.task import Task

    Printed = Callable[[object], str]

WORD = "correct-horse"
ONE = hosts("one")


@dataclass(frozen=True)
class Account:
    name: str
    line: str


@pytest.fixture(params=["nornir-utils", "nornir-rich"])
def printed(request: pytest.FixtureRequest, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch) -> Printed:
    """Return a function that calls `print_result`, and returns its output."""
    monkeypatch.setattr("colorama.init", lambda **_: None)  # on import, nornir-utils would replace sys.stdout for good
    from nornir_utils.plugins.functions import print_result  # noqa: PLC0415

    monkeypatch.setenv("COLUMNS", "400")
    monkeypatch.setattr("rich._console", None)
    show: Any = print_result if request.param == "nornir-utils" else nornir_rich.functions.print_result

    def call(result: object) -> str:
        show(result)
        return capsys.readouterr().out

    return call


def configure(task: Task, *, path: str) -> Result[Account]:
    node = Node(task)
    line = f"login app {Secret(literal=WORD).reveal()}"
    node.write_file(path, f"[client]\n{line}\n")
    return node.result(Account("app", line))


def refuse(task: Task) -> Result[None]:
    raise RefusedError(f"{task.host.name}: [/etc/app] has {Secret(literal=WORD).reveal()}")


def unpickled(value: object) -> Any:
    return pickle.loads(pickle.dumps(value))  # noqa: S301  the test's own data


def run(nr: Nornir, *tasks: Any, dry_run: bool = False) -> Report:
    return Chain("work", Stage("step", tasks, ONE)).run(nr, dry_run=dry_run)


def test_a_printed_value_has_no_secret(nr: Nornir, tmp_path: Path, printed: Printed) -> None:
    """`value` stays exact.

    Source: https://github.com/nornir-automation/nornir/issues/724
    """
    results = nr.run(configure, path=str(tmp_path / "app.conf"))
    text = printed(results)
    assert f"login app {MASK}" in text
    assert WORD not in text
    assert results["one"].changed
    assert f"+login app {MASK}" in results["one"].diff
    assert results["one"].value == Account("app", f"login app {WORD}")


def test_a_result_without_a_secret_is_the_value(nr: Nornir) -> None:
    """A script may also replace it. A host's control characters do not reach the terminal."""
    account = Account("app", "")
    result: Result[Any] = Result(nr.inventory.hosts["one"], account, diff="+\x1b[2J")
    assert result.result is account
    result.result = "\x1b[2J"
    assert (result.value, result.result, result.diff) == ("\x1b[2J", "\\x1b[2J", "+\\x1b[2J")


@pytest.mark.parametrize("printed", ["nornir-utils"], indirect=True)
def test_print_result_shows_why_there_is_no_value(nr: Nornir, printed: Printed) -> None:
    """The task was skipped, its value is unknown in a dry run, or it failed."""
    assert "skipped: no disk" in printed(nr.run(lambda task: Node(task).skipped("no disk")))
    assert "unknown: the size" in printed(nr.run(lambda task: Result(task.host, None, unknown="the size")))
    text = printed(nr.run(refuse))
    assert f"RefusedError: one: [/etc/app] has {MASK}" in text
    assert WORD not in text


def test_print_result_prints_a_report(nr: Nornir, tmp_path: Path, printed: Printed) -> None:
    """Brackets are not markup."""
    text = printed(run(nr, bind(configure, path=str(tmp_path / "app.conf")), refuse))
    assert f"[/etc/app] has {MASK}" in text
    assert "app.conf" in text
    assert WORD not in text


def test_a_failed_report(nr: Nornir, capsys: pytest.CaptureFixture[str]) -> None:
    """It has the attributes of Nornir's result, and its error survives pickle."""
    report = run(nr, refuse)
    assert report.failed
    assert report.failed_hosts["one"].result == f"one: [/etc/app] has {MASK}"
    print_failed_hosts: Any = nornir_rich.functions.print_failed_hosts
    print_failed_hosts(report)
    assert "/etc/app" in capsys.readouterr().out
    with pytest.raises(NornirExecutionError, match="/etc/app") as caught:
        report.raise_on_error()
    assert list(caught.value.failed_hosts) == ["one"]
    assert unpickled(caught.value).report == report


def test_a_run_can_fail_without_a_failed_task(nr: Nornir) -> None:
    """The error has the problem that the check found."""
    check = Check(lambda task: Node(task).result(), lambda _: ["The disk is full."], hosts=ONE)
    report = Chain("work", Stage("step", [], ONE, after=check)).run(nr)
    with pytest.raises(RunFailedError, match="The disk is full"):
        report.raise_on_error()


def test_a_good_report(nr: Nornir, tmp_path: Path) -> None:
    """It raises nothing. It survives pickle, and so does the result of a task."""
    report = run(nr, bind(configure, path=str(tmp_path / "app.conf")))
    report.raise_on_error()
    assert (report.failed, report.failed_hosts) == (False, {})
    assert unpickled(report) == report
    result = nr.run(configure, path=str(tmp_path / "app.conf"))["one"][0]
    nr.close_connections()
    assert unpickled(result).value == report.value(configure, "one")


@pytest.mark.parametrize("use", [bool, len, list, lambda report: report["one"], lambda report: report.items()])
def test_other_uses_of_a_report_fail_loudly(nr: Nornir, use: Callable[[Report], object]) -> None:
    """A report is not a mapping of hosts, and `if report:` would hide a failure."""
    report = run(nr, refuse)
    with pytest.raises((TypeError, AttributeError)):
        use(report)


def test_tasks_of_nornir_utils_in_a_stage(nr: Nornir, tmp_path: Path) -> None:
    """`write_file` follows the dry run, and the report has its change and its diff."""
    file = tmp_path / "data.yaml"
    write = bind(write_file, filename=str(file), content="rack: 4\n")
    dry = run(nr, write, dry_run=True)
    assert (dry.exit_code, file.exists()) == (3, False)
    assert "+rack: 4" in dry.stage("step").host("one").tasks[0].diff
    report = run(nr, write, bind(load_yaml, file=str(file)))
    assert (len(report.changed), report.value(load_yaml, "one")) == (1, {"rack": 4})
    assert run(nr, write).changed == ()


def test_templates_of_nornir_jinja2(nr: Nornir, tmp_path: Path) -> None:
    """They work as the task of a stage and as a subtask. The diff hides a secret that a template reveals."""
    file = tmp_path / "app.conf"

    def deploy(task: Task) -> Result[None]:
        text = task.run(template_string, template="{{ host.name }} {{ word.reveal() }}", word=Secret(literal=WORD)).result
        node = Node(task)
        node.write_file(str(file), text)
        return node.result()

    report = run(nr, deploy, bind(template_string, template="{{ host.connection }}:{{ port }}", port=80))
    assert (file.read_text(), report.value(template_string, "one")) == (f"one {WORD}", "local:80")
    assert WORD not in report.to_json()
    assert "UndefinedError" in run(nr, bind(template_string, template="{{ typo }}")).failed_hosts["one"].result


@pytest.mark.usefixtures("nr")
def test_the_progress_bar_of_nornir_rich() -> None:
    """It has the name of the stage, and counts only the hosts of that stage."""

    def work(task: Task) -> Result[None]:
        if task.host.name == "b":
            raise RefusedError("no")
        assert len(task.nornir.inventory.hosts) == 3
        return Result(task.host, None, changed=True)

    bar = RichProgressBar()
    nr = fleet({"app": ["a", "b", "c"]}, {name: {"connection": "openstack"} for name in "abc"})
    report = Chain("work", Stage("step", [work], hosts("a", "b"))).run(nr.with_processors([bar]))
    assert (report.warnings, bar.exit_status_panel.title) == ((), "step")
    assert [(task.completed, task.total) for task in bar.progress_total.tasks] == [(2, 2)]
    assert [task.completed for task in bar.progress_status.tasks] == [1, 1, 1]  # successful, changed, failed
