"""The report that users get from a run, and the errors that carry one. It shows itself in terminals and notebooks."""

from __future__ import annotations

import json
import logging
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, cast

from nornir.core.exceptions import NornirExecutionError
from nornir.core.task import AggregatedResult, MultiResult
from nornir.core.task import Result as NornirResult
lazy from pydantic import TypeAdapter
lazy from rich.console import Console
lazy from rich.text import Text

from nornir_stack.errors import LaterFormatError, NornirStackError, UsageError
from nornir_stack.results.plain_data import import_pandas
from nornir_stack.results.report_data import REPORT_VERSION, ReportData, TaskReport
from nornir_stack.stored_formats import StoredFormat
lazy from nornir_stack.reports.html import render_fragment
lazy from nornir_stack.reports.is_notebook import is_shown
lazy from nornir_stack.reports.terminal import report_text, write_report

if TYPE_CHECKING:  # pandas is optional
    from pandas import DataFrame

_FORMAT = StoredFormat("the report", REPORT_VERSION)


class _PlainText(str):
    """A text in which rich does not look for markup. A diff of an ini file has `[mysqld]`."""

    __slots__ = ()

    def __rich__(self) -> Text:
        return Text(self)


if TYPE_CHECKING:
    _Printable = object  # type checkers would offer all attributes of a Result for a Report
else:

    class _Printable(NornirResult):
        """Makes a report a Result. `print_result` of nornir-utils and nornir-rich silently prints nothing for other types."""

        host = exception = stdout = stderr = None
        diff = ""

        def __str__(self) -> str:
            return report_text(self)

        @property
        def name(self) -> str:
            return self.chain

        @property
        def severity_level(self) -> int:
            return logging.ERROR if self.failed else logging.INFO

        @property
        def result(self) -> str:
            return _PlainText(report_text(self, verbose=True))  # as for any result, Nornir's tools print all of it


@dataclass(frozen=True)
class Report(ReportData, _Printable):
    """The report of a run.

        report.stage("prepare").host("db1").status
        report.value(member_status, "db1")

    As for the result of `nr.run`, there are `failed`, `failed_hosts` and `raise_on_error`, and `print_result` prints it.

    Attributes:
        unfinished: What an interruption or a failure left unfinished: first parts that must not be interrupted (such as a
            member that is still drained), then hosts that stages did not reach.
        warnings: Problems of the run itself, such as a listener that failed.
        command: The command line that runs this again, if it is known.
        answer: What the chain concluded (`Run.conclude`), or an empty text.
        is_outage: The answer says that a whole service is down.
        down: The hosts whose service is down, according to the answer.
    """

    @property
    def failed_hosts(self) -> dict[str, MultiResult]:
        """The hosts that failed in a stage or were not reached, as in Nornir. Each has a result for each such stage."""
        found: dict[str, MultiResult] = {}
        for stage in self.stages:
            for host in stage.failed_hosts:
                text = _PlainText(host.error or host.reason or host.status)
                result = NornirResult(
                    None, text, changed=host.changed, failed=True, severity_level=logging.ERROR, name=stage.name
                )
                result.exception = NornirStackError(text)
                found.setdefault(host.host, MultiResult(self.chain)).append(result)
        return found

    def raise_on_error(self) -> None:
        """Raise RunFailedError, which is also Nornir's NornirExecutionError, unless the run is `ok`."""
        if self.failed:
            raise RunFailedError(self)

    def _repr_html_(self) -> str:
        """Render the report for a notebook."""
        return render_fragment(self)

    def _ipython_display_(self) -> None:
        """Show nothing if the cell already shows this run. Otherwise, the exception makes IPython use the other methods."""
        if not is_shown(self.run):
            raise NotImplementedError

    def _repr_pretty_(self, printer: Any, _cycle: bool) -> None:
        """Show the text of the report in IPython, and in the text version that a notebook file keeps."""
        printer.text(report_text(self))

    def to_pandas(self) -> DataFrame:
        """Return a DataFrame with a row for each task on each host, and for each host that ran no task of a stage.

        The columns are `stage`, `host`, `task`, `status`, `changes` (their number), `seconds`, and `message` (an error or reason).

        Raises:
            UsageError: pandas is not installed.
        """
        rows = []
        for stage in self.stages:
            for host in stage.hosts:
                for task in host.tasks or (TaskReport("", host.status, reason=host.reason),):
                    changes = len(task.changes) or int(task.changed)
                    message = task.error or task.reason
                    rows.append((stage.name, host.host, task.task, str(task.status), changes, task.duration, message))
        columns = ["stage", "host", "task", "status", "changes", "seconds", "message"]
        return cast("DataFrame", import_pandas().DataFrame(rows, columns=columns))

    @classmethod
    def from_json(cls, text: str) -> Report:
        """Read a report. The values stay plain data.

        Raises:
            UsageError: The text is not a report, or one of another version.
        """
        try:
            data = json.loads(text)
            _FORMAT.check_version(data["version"], where=str(data.get("run", "The file")))
            report: Report = TypeAdapter(cls).validate_python(data)
        except (ValueError, KeyError, TypeError) as error:
            raise UsageError(f"The file is not the report of a run: {error!r}") from None
        except LaterFormatError as error:
            raise UsageError(str(error)) from None
        return report


def print_report(report: Report, console: Console | None = None, *, verbose: bool = False, stages: bool = True) -> None:
    """Print a report: the stages that did something, or the changes of a dry run, and then a summary whose first line is the answer.

    Args:
        report: The report.
        console: Where to print. By default, stdout.
        verbose: Print every stage, decision, change, diff and field.
        stages: False leaves out the stages of a real run, which `show_progress` has printed already.

    Raises:
        UsageError: `report` is the result of `nr.run`.
    """
    if isinstance(report, dict):
        raise UsageError(
            "print_report prints the report of a chain. For the result of nr.run, use print_result of nornir_utils."
        )
    write_report(report, console, verbose=verbose, stages=stages)


class Interrupted(KeyboardInterrupt):
    """A run or a survey was interrupted (exit code 130). As a KeyboardInterrupt it also stops the script that started it.

    `report` has the results until then. The report of a survey or of `nr.run` has one stage.
    """

    def __init__(self, report: Report) -> None:
        super().__init__("interrupted")
        self.report = report

    def _render_traceback_(self) -> list[str]:
        """Return what IPython shows in place of a traceback."""
        kind = "survey" if self.report.chain == "survey" else "run"
        return [f"The {kind} was interrupted. Its report is `sys.last_value.report`."]


class RunFailedError(NornirStackError, NornirExecutionError):
    """A run failed, and the caller asked for an error. The message is the text of the report.

    Attributes:
        report: The report of the run.
    """

    def __init__(self, report: Report) -> None:
        Exception.__init__(self, report_text(report))  # the two base classes have different parameters
        self.report = report

    @property
    def result(self) -> AggregatedResult:  # not stored, since a MultiResult cannot be unpickled
        """The failed hosts, as Nornir's error has them."""
        return AggregatedResult(self.report.chain, **self.report.failed_hosts)

    def __str__(self) -> str:
        return str(self.args[0])
