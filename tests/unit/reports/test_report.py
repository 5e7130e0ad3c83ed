"""Reports: statuses, exit codes, values and the JSON form."""

import dataclasses
import json
import pickle
import sys

import pytest
from nornir.core.task import Task

import nornir_stack
from nornir_stack.errors import ApiError, InventoryError, TimedOutError, UsageError
from nornir_stack.lock_held_error import LockedError
from nornir_stack.reports.report import Report
from nornir_stack.reports.survey import Survey
from nornir_stack.results.plain_data import to_plain_data
from nornir_stack.results.report_data import Attempt, HostReport, StageReport, TaskReport
from nornir_stack.results.status import Status, worst_status
from nornir_stack.results.task_result import Result, function_name
from nornir_stack.secret import Secret
from nornir_stack.tasks import openstack, system
from nornir_stack.tasks.vm.deploy_uplinks import uplink_rules


@dataclasses.dataclass(frozen=True)
class Member:
    state: str


def observe(task: Task) -> Result[Member]:
    """Return the state of a member."""
    return Result(task.host, Member("Synced"))


def task_report(status: Status = Status.OK, **more: object) -> TaskReport:
    return dataclasses.replace(TaskReport("observe", status, function=function_name(observe)), **more)  # type: ignore[arg-type]


def report_of(*statuses: Status, dry_run: bool = False, **more: object) -> Report:
    hosts = tuple(HostReport(f"db{n}", status, tasks=(task_report(status),)) for n, status in enumerate(statuses, 1))
    stage = StageReport("prepare", "stage", worst_status(statuses), hosts)
    return dataclasses.replace(Report("made.form", "r1", dry_run, (stage,)), **more)  # type: ignore[arg-type]


@pytest.mark.parametrize(
    ("statuses", "expected"),
    [
        ([], Status.SKIPPED),
        ([Status.OK, Status.SKIPPED], Status.OK),
        ([Status.OK, Status.CHANGED], Status.CHANGED),
        ([Status.CHANGED, Status.UNKNOWN], Status.UNKNOWN),
        ([Status.UNREACHABLE, Status.FAILED, Status.OK], Status.FAILED),
    ],
)
def test_the_worst_status_stands_for_several(statuses: list[Status], expected: Status) -> None:
    """The worst status of several hosts is the status of the stage."""
    assert worst_status(statuses) is expected


@pytest.mark.parametrize(
    ("report", "code"),
    [
        (report_of(Status.OK), 0),
        (report_of(Status.CHANGED), 0),
        (report_of(Status.OK, Status.FAILED), 1),
        (report_of(Status.UNREACHABLE), 1),
        (report_of(Status.NOT_REACHED), 1),
        (report_of(Status.OK, error="no lock"), 1),
        (report_of(Status.OK, dry_run=True), 0),
        (report_of(Status.UNKNOWN, dry_run=True), 3),
        (report_of(Status.FAILED, dry_run=True), 1),
        (report_of(Status.OK, interrupted=True), 130),
    ],
)
def test_exit_codes(report: Report, code: int) -> None:
    """0: all hosts are as declared. 1: a host failed. 3: a dry run found pending changes. 130: the run was interrupted."""
    assert report.exit_code == code


@pytest.mark.parametrize(("kind", "code"), [("stage", 1), ("plan", 0)])
def test_a_host_that_was_tolerated_is_not_as_wanted(kind: str, code: int) -> None:
    """A stage that tolerates an unreachable host still gives exit code 1. A plan decides itself about missing hosts."""
    stage = StageReport("prepare", kind, Status.OK, (HostReport("db1", Status.OK), HostReport("db2", Status.UNREACHABLE)))
    assert Report("c", "r", stages=(stage,)).exit_code == code


def test_a_pending_change_is_3_only_in_a_dry_run() -> None:
    """After a real run, a changed host is as declared. After a dry run, the change is still pending."""
    changed = HostReport("db1", Status.CHANGED, tasks=(task_report(Status.CHANGED, changed=True, changes=("write /a",)),))
    stage = StageReport("prepare", "stage", Status.CHANGED, (changed,))
    assert [Report("c", "r", dry, (stage,)).exit_code for dry in (False, True)] == [0, 3]
    assert Report("c", "r", stages=(stage,)).changed == ("prepare db1: write /a",)


def test_a_value_is_found_by_task_and_host() -> None:
    """The last value counts. If the task did not run on the host, this is a UsageError, not None."""
    hosts = tuple(HostReport("db1", Status.OK, tasks=(task_report(value=Member(state)),)) for state in ("Joined", "Synced"))
    report = Report("c", "r", stages=tuple(StageReport(f"s{n}", "stage", Status.OK, (host,)) for n, host in enumerate(hosts)))
    assert report.value(observe, "db1") == Member("Synced")
    with pytest.raises(UsageError, match="has no value for host 'db2'"):
        report.value(observe, "db2")


def test_a_stored_value_is_found_after_its_task_has_moved() -> None:
    """The names are those in the reports of release 0.1.0. A namesake in another place is a different task."""

    def stored(function: str) -> Report:
        task = TaskReport("task", Status.OK, function=f"nornir_stack.tasks.{function}", value="found")
        stage = StageReport("s", "stage", Status.OK, (HostReport("db1", Status.OK, tasks=(task,)),))
        return Report.from_json(Report("c", "r", stages=(stage,)).to_json())

    assert stored("system.services.service_status").value(system.service_status, "db1") == "found"
    assert stored("vm.uplinks.uplink_rules").value(uplink_rules, "db1") == "found"  # that module is now a folder
    for other in ("system.services.service_status", "openstack.cinder.volume_node.service_status", "openstack.gone.other"):
        with pytest.raises(UsageError, match="has no value"):
            stored(other).value(openstack.service_status, "db1")


def test_stages_and_hosts_are_read_by_name() -> None:
    """The error for an unknown name lists the existing ones."""
    report = report_of(Status.OK)
    assert report.stage("prepare").host("db1").status is Status.OK
    with pytest.raises(UsageError, match="The report has: prepare"):
        report.stage("verify")
    with pytest.raises(UsageError, match="did not select host 'db9'"):
        report.stage("prepare").host("db9")


def test_json_gives_the_report_back() -> None:
    """The JSON form keeps everything except for the types of values, which become plain data."""
    attempt = Attempt(Status.FAILED, "busy", 1.0, 2.0)
    task = task_report(Status.CHANGED, changed=True, diff="-a\n+b", value=Member("Synced"), changes=("w",), attempts=(attempt,))
    stage = StageReport("prepare", "stage", Status.CHANGED, (HostReport("db1", Status.CHANGED, tasks=(task,)),), ("p",))
    report = Report("c", "r", stages=(stage,), unfinished=("db2 is drained",), warnings=("w",), duration=float("inf"))
    back = Report.from_json(report.to_json())
    assert back.stage("prepare").host("db1").tasks[0].value == {"state": "Synced"}
    plain = dataclasses.replace(task, value={"state": "Synced"})
    hosts = (dataclasses.replace(stage.hosts[0], tasks=(plain,)),)
    assert back == dataclasses.replace(report, stages=(dataclasses.replace(stage, hosts=hosts),))


@pytest.mark.parametrize("text", ["", "[]", "{}", '{"version": 99}', '{"version": 1, "more": 1}', "null"])
def test_what_is_no_report_is_a_usage_error(text: str) -> None:
    """The text has another version of the format, or is not a report."""
    with pytest.raises(UsageError):
        Report.from_json(text)


def test_no_secret_leaves_by_json() -> None:
    """A revealed secret is redacted in values, errors and keys."""
    word = Secret(literal="correct horse battery").reveal()
    task = task_report(Status.FAILED, value={"password": word, word: 1}, error=f"access denied for {word}")
    stage = StageReport("s", "stage", Status.FAILED, (HostReport("db1", Status.FAILED, "", (task,)),))
    report = Report("c", "r", stages=(stage,))
    assert word not in report.to_json()
    assert json.loads(report.to_json())["stages"][0]["hosts"][0]["tasks"][0]["error"] == "access denied for ********"
    assert to_plain_data([word, {word: word}, 3]) == ["********", {"********": "********"}, 3]


def test_a_result_reads_as_its_value() -> None:
    """The text of a result is its value, the reason why it was skipped, or the error, as `print_result` shows it."""
    host: object = None
    assert str(Result(host, "Synced")) == "Synced"  # type: ignore[arg-type]
    assert str(Result(host, None, skipped="no disk")) == "skipped: no disk"  # type: ignore[arg-type]


SURVEY = Survey({"db1": Member("Synced"), "db2": Member("Joined")}, {"db3": "unreachable"})


def test_a_survey_is_a_mapping() -> None:
    """It has the hosts that answered. `values` is a mapping, too."""
    assert dict(SURVEY) == {"db1": Member("Synced"), "db2": Member("Joined")}
    assert list(SURVEY.keys()) == ["db1", "db2"]
    assert list(SURVEY.values()) == [Member("Synced"), Member("Joined")]
    assert SURVEY.get("db3") is None
    assert dataclasses.replace(SURVEY, answers={"db1": Member("Donor")})["db1"] == Member("Donor")


def test_a_survey_becomes_a_table_of_pandas() -> None:
    """Each field is a column. An answer without fields is in the column `value`."""
    assert SURVEY.to_pandas().to_csv() == "host,state\ndb1,Synced\ndb2,Joined\n"
    assert Survey({"db1": 3}).to_pandas().to_csv() == "host,value\ndb1,3\n"


def test_without_pandas_the_error_has_the_command(monkeypatch: pytest.MonkeyPatch) -> None:
    """pandas is optional."""
    monkeypatch.setitem(sys.modules, "pandas", None)
    with pytest.raises(UsageError, match="pip install pandas"):
        SURVEY.to_pandas()


def test_the_package_offers_its_public_names() -> None:
    """Completion in a notebook reads `dir`. `import *` does not replace Python's `open`."""
    starred = vars(nornir_stack)["__all__"]
    assert set(dir(nornir_stack)) == {*starred, "open"}
    assert "open" not in starred


@pytest.mark.parametrize(
    "error",
    [LockedError("db1", "ops", host="db1"), InventoryError(["a", "b"]), ApiError("nova", 409, "busy"), TimedOutError("late")],
    ids=lambda error: type(error).__name__,
)
def test_an_error_can_be_pickled(error: Exception) -> None:
    """A pool of processes pickles the error of a worker. It hangs if the parent cannot load the error.

    Source: https://github.com/nornir-automation/nornir/pull/995
    """
    loaded = pickle.loads(pickle.dumps(error))  # noqa: S301  our own data
    assert (type(loaded), str(loaded), vars(loaded)) == (type(error), str(error), vars(error))


def test_nan_is_null_in_json() -> None:
    """Parsers of other languages refuse NaN and Infinity.

    Source: https://github.com/SlopDotCash/asi/issues/915
    """
    task = TaskReport("ratio", Status.OK, value={"hits": float("nan"), "days": [float("inf"), 1.5]})
    stage = StageReport("a", "stage", Status.OK, hosts=(HostReport("db1", Status.OK, tasks=(task,)),))
    assert '{"hits": null, "days": [null, 1.5]}' in Report("c", "r", stages=(stage,)).to_json(indent=None)
