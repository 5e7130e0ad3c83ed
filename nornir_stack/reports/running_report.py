"""The report of a run that goes on, built from its events."""

import time
from dataclasses import dataclass, field, replace

from nornir_stack.reports.symbols_and_colors import ABORTING, format_transfer
from nornir_stack.results.events import Event
from nornir_stack.results.report_data import HostReport, ReportData, StageReport, TaskReport
from nornir_stack.results.status import Status, worst_status

_STOPPING = "Stopping after the running steps. Interrupt the kernel again to abort them."


@dataclass
class _Stage:
    """A stage or plan. Of each task, the last attempt on a host counts."""

    kind: str
    hosts: tuple[str, ...]
    started: float
    ended: float = 0.0
    status: Status = Status.OK
    statuses: dict[str, Status] = field(default_factory=dict)
    problems: tuple[str, ...] = ()
    decided: tuple[str, ...] = ()
    done: dict[str, dict[str, TaskReport]] = field(default_factory=dict)
    running: dict[str, TaskReport] = field(default_factory=dict)


class PartialReport:
    """Collects events. `report` has what is known now, and `running` what hosts do now, by stage and host."""

    def __init__(self) -> None:
        self._report = ReportData("", "")
        self._stages: dict[str, _Stage] = {}
        self._waiting = ""
        self._interrupted = ""
        self._transfers: dict[str, str] = {}  # by host

    def add(self, event: Event) -> None:
        """Add an event of the run."""
        data, stage = event.data, self._stages.get(event.path)
        if event.kind == "run":
            self._report = ReportData(data["chain"], data["run"], data["dry_run"], started=event.at)
        elif event.kind == "part":
            self._stages[event.path] = _Stage(data["kind"], tuple(data["hosts"]), event.at)
        elif event.kind == "interrupt":
            self._interrupted = ABORTING if data["aborted"] else _STOPPING
        elif event.kind in {"waiting", "check", "part-end"}:
            self._waiting = "; ".join(data["problems"]) if event.kind == "waiting" else ""
        elif event.kind == "progress":
            self._transfers[event.host] = format_transfer(**data)
        elif event.kind in {"change", "task-end"}:
            self._transfers.pop(event.host, None)
        if stage:
            self._add_to_stage(stage, event)

    @staticmethod
    def _add_to_stage(stage: _Stage, event: Event) -> None:
        data, host = event.data, event.host
        if event.kind == "task":
            stage.running[host] = TaskReport(data["task"], Status.OK, started=event.at)
        elif event.kind == "change" and host in stage.running:
            task = stage.running[host]
            stage.running[host] = replace(task, changed=True, changes=(*task.changes, data["description"]))
        elif event.kind == "task-end" and host in stage.running:
            task = replace(
                stage.running.pop(host), status=Status(data["status"]), error=data["error"], duration=data["duration"]
            )
            stage.done.setdefault(host, {})[task.task] = task
        elif event.kind == "decided":
            stage.decided += tuple(data["reasons"])
        elif event.kind == "part-end":
            stage.ended, stage.status, stage.problems = event.at, Status(data["status"]), tuple(data["problems"])
            stage.statuses = {name: Status(status) for name, status in data["hosts"].items()}

    @property
    def notice(self) -> str:
        """What happens now, in a sentence."""
        if self._interrupted:
            return self._interrupted
        if self._waiting:
            return f"Waiting: {self._waiting}"
        return " ".join(["Running.", *(f"{host}: {text}." for host, text in self._transfers.items())])

    @property
    def running(self) -> dict[tuple[str, str], str]:
        """`running` or `waiting` for each stage, and for each of its hosts, that has not ended."""
        found = {}
        for path, stage in self._stages.items():
            if not stage.ended:
                found[path, ""] = "running"
                found |= {(path, host): "waiting" for host in stage.hosts if host not in stage.done}
                found |= {(path, host): "running" for host in stage.running}
        return found

    def report(self) -> ReportData:
        """Return the report until now."""
        now = time.time()
        stages = tuple(_stage_report(path, stage, now) for path, stage in self._stages.items())
        return replace(self._report, stages=stages, duration=now - self._report.started)


def _stage_report(path: str, stage: _Stage, now: float) -> StageReport:
    hosts = []
    for host in stage.hosts:
        tasks = tuple(stage.done.get(host, {}).values())
        status = stage.statuses.get(host, worst_status([task.status for task in tasks]))
        running = [replace(task, duration=now - task.started) for task in [stage.running.get(host)] if task]
        hosts.append(HostReport(host, status, tasks=(*tasks, *running)))
    return StageReport(
        name=path,
        kind=stage.kind,
        status=stage.status,
        hosts=tuple(hosts),
        problems=stage.problems,
        decided=stage.decided,
        started=stage.started,
        duration=(stage.ended or now) - stage.started,
    )
