"""Who did what when: the tasks of a run as bars, with the moments at which hosts waited for each other."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from nornir_stack.results.report_data import HostReport, ReportData, StageReport, TaskReport
from nornir_stack.text import format_clock, format_duration

_NARROWEST_TEXT = 3.0  # percent. Narrower bars have their text only as a tooltip


@dataclass(frozen=True)
class Bar:
    """A task or a stage. `left` and `width` are percentages of the run."""

    text: str
    kind: str
    left: float
    width: float
    title: str


@dataclass(frozen=True)
class Timeline:
    """The bars of all hosts.

    Attributes:
        barriers: Where a stage or a batch began, in percent. All hosts before it had ended.
    """

    stages: list[Bar] = field(default_factory=list)
    tracks: dict[str, list[Bar]] = field(default_factory=dict)
    barriers: list[float] = field(default_factory=list)
    start: str = ""
    end: str = ""


def build_timeline(report: ReportData, running: Mapping[tuple[str, str], str]) -> Timeline:
    """Place all tasks of a report on a scale from 0 to 100. `running` has the state of hosts that have not ended a stage."""
    begun = [stage for stage in report.stages if any(map(_begun_tasks, stage.hosts))]
    ends = [task.started + task.duration for stage in begun for host in stage.hosts for task in _begun_tasks(host)]
    if not ends:
        return Timeline()
    start, end = min(stage.started for stage in begun), max(ends)
    scale = 100 / max(end - start, 0.001)

    def bar(text: str, kind: str, started: float, duration: float, where: str) -> Bar:
        title = f"{where}, {format_clock(started)}, {format_duration(duration)}"
        left = _percent((started - start) * scale)
        width = min(_percent(duration * scale), round(100 - left, 2))  # a stage ends a little later than its last task
        return Bar(text if width >= _NARROWEST_TEXT else "", kind, left, width, title)

    tracks: dict[str, list[Bar]] = {}
    for stage in begun:
        for host in stage.hosts:
            for task in _begun_tasks(host):
                is_running = task is host.tasks[-1] and running.get((stage.name, host.host)) == "running"
                kind = "running" if is_running else str(task.status).replace(" ", "-")
                where = f"{host.host}: {task.task} in {stage.name}"
                tracks.setdefault(host.host, []).append(bar(task.task, kind, task.started, task.duration, where))
    return Timeline(
        stages=[bar(stage.name.rpartition("/")[2], "", stage.started, stage.duration, stage.name) for stage in begun],
        tracks=tracks,
        barriers=sorted({_percent((at - start) * scale) for stage in begun for at in batch_starts(stage)}),
        start=format_clock(start),
        end=format_clock(end),
    )


def batch_starts(stage: StageReport) -> list[float]:
    """Return when the batches of a stage began: a host that starts after all earlier hosts have ended begins a batch."""
    spans = sorted(_span(tasks) for tasks in map(_begun_tasks, stage.hosts) if tasks)
    starts, last_end = [], float("-inf")
    for started, ended in spans:
        if started > last_end:
            starts.append(started)
        last_end = max(last_end, ended)
    return starts


def _begun_tasks(host: HostReport) -> list[TaskReport]:
    """List the tasks that a host began. An interruption cancels others before their start."""
    return [task for task in host.tasks if task.started]


def _span(tasks: list[TaskReport]) -> tuple[float, float]:
    return min(task.started for task in tasks), max(task.started + task.duration for task in tasks)


def _percent(value: float) -> float:
    return round(min(max(value, 0.0), 100.0), 2)
