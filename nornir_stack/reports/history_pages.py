"""The history as static pages: runs, hosts and failures that come back. They need no server."""

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, field
from urllib.parse import quote

from nornir_stack.reports.headline import Failure, find_failures, headline
from nornir_stack.reports.html import Cell, render_page, render_table, verdict
from nornir_stack.reports.symbols_and_colors import status_symbol, status_text
from nornir_stack.results.report_data import ReportData
from nornir_stack.results.status import Status
from nornir_stack.text import format_duration, format_time

_PAGES = {"Runs": "index.html", "Hosts": "hosts.html", "Failures": "failures.html"}


@dataclass(frozen=True)
class _Run:
    """What the lists show of a run. The whole history does not fit into memory."""

    run: str
    chain: str
    dry_run: bool
    started: float
    duration: float
    kind: str
    headline: str
    hosts: Mapping[str, Status]
    failures: tuple[Failure, ...]

    @property
    def when(self) -> str:
        return format_time(self.started)

    @property
    def address(self) -> str:
        return quote(_run_page(self.run))


@dataclass
class FailureHistory:
    """A failure of a host in a stage of a chain, with all runs that had it.

    Attributes:
        solved: The first later run of the chain without a failure on the host, or None.
    """

    chain: str
    failure: Failure
    runs: list[_Run] = field(default_factory=list)
    solved: _Run | None = None


def build_pages(reports: Iterable[ReportData], unreported: Iterable[str] = ()) -> Iterator[tuple[str, str]]:
    """Yield all pages, as path and HTML.

    Args:
        reports: The reports of all runs, the oldest first. Each is read only when its page is built.
        unreported: The names of runs without a report.
    """
    runs = []
    for report in reports:
        runs.append(_summarize(report))
        yield _run_page(report.run), render_page(report, _links("../"))
    failures = trace_failures(runs)
    yield "index.html", _runs_page(runs, failures, unreported)
    yield "hosts.html", _hosts_page(runs)
    yield "failures.html", _failures_page(failures)
    for host in dict.fromkeys(host for run in runs for host in run.hosts):
        yield _host_page(host), _runs_of_host(host, runs)


def trace_failures(runs: Iterable[_Run]) -> list[FailureHistory]:
    """Group the failures of all runs. Open ones come first, then those that came back most often.

    A dry run cannot show that the failure of a real run is solved.
    """
    found: dict[tuple[str, str, str], FailureHistory] = {}
    for run in runs:
        for past in found.values():
            is_tried = run.chain == past.chain and (past.runs[-1].dry_run or not run.dry_run)
            host = past.failure.host
            is_fine = run.kind != "failed" if not host else host in run.hosts and not run.hosts[host].is_failure
            if is_tried and is_fine and not past.solved:
                past.solved = run
        for failure in run.failures:
            past = found.setdefault((run.chain, failure.stage, failure.host), FailureHistory(run.chain, failure))
            past.failure, past.solved = failure, None
            past.runs.append(run)
    return sorted(found.values(), key=lambda past: (past.solved is not None, -len(past.runs), -past.runs[-1].started))


def _summarize(report: ReportData) -> _Run:
    return _Run(
        report.run,
        report.chain,
        report.dry_run,
        report.started,
        report.duration,
        verdict(report),
        headline(report),
        dict(report.hosts),
        tuple(find_failures(report)) if not (report.ok or report.interrupted) else (),
    )


def _runs_page(runs: list[_Run], failures: list[FailureHistory], unreported: Iterable[str]) -> str:
    still_open = [past for past in failures if not past.solved]
    text = "No failure is open."
    if still_open:
        count = "1 failure is" if len(still_open) == 1 else f"{len(still_open)} failures are"
        text = f"{count} open. {_where(still_open[0])}: {still_open[0].failure.reason}"
    rows = [[Cell(run), Cell(""), Cell("no report: still running, or killed", kind="unknown")] for run in unreported]
    return render_table(
        "Runs",
        ("failed" if still_open else "ok", text),
        ["started", "chain", "result", "time"],
        [*rows, *(_run_row(run, run.address) for run in reversed(runs))],
        _links(""),
    )


def _run_row(run: _Run, address: str) -> list[Cell]:
    chain = f"{run.chain} (dry run)" if run.dry_run else run.chain
    return [Cell(run.when, address), Cell(chain), Cell(run.headline, kind=run.kind), Cell(format_duration(run.duration))]


def _hosts_page(runs: list[_Run]) -> str:
    rows, bad = [], []
    for host in sorted({host for run in runs for host in run.hosts}):
        mine = [run for run in runs if host in run.hosts]
        failed = sum(any(failure.host == host for failure in run.failures) for run in mine)
        last = mine[-1]
        bad += [host] if last.hosts[host].is_failure else []
        rows.append(
            [
                Cell(host, quote(_host_page(host))),
                _status(last.hosts[host], dry_run=last.dry_run),
                Cell(f"{last.when}, {last.chain}", f"{last.address}#host-{quote(host)}"),
                Cell(str(len(mine))),
                Cell(str(failed or "")),
            ]
        )
    text = f"The last run failed on {', '.join(bad)}." if bad else "The last run of each host had no failure."
    return render_table(
        "Hosts", ("failed" if bad else "ok", text), ["host", "status", "last run", "runs", "failed"], rows, _links("")
    )


def _runs_of_host(host: str, runs: list[_Run]) -> str:
    mine = [run for run in reversed(runs) if host in run.hosts]
    rows = []
    for run in mine:
        started, chain, _, duration = _run_row(run, f"../{run.address}#host-{quote(host)}")
        rows.append([started, chain, _status(run.hosts[host], dry_run=run.dry_run), duration])
    last = mine[0]
    text = f"{len(mine)} runs. The last one: {status_text(last.hosts[host], dry_run=last.dry_run)}."
    kind = "failed" if last.hosts[host].is_failure else "ok"
    return render_table(host, (kind, text), ["started", "chain", "status", "time"], rows, _links("../"))


def _failures_page(failures: list[FailureHistory]) -> str:
    rows = [
        [
            Cell(f"solved {past.solved.when}", past.solved.address, "ok") if past.solved else Cell("open", kind="failed"),
            Cell(_where(past)),
            Cell(past.failure.reason),
            Cell(str(len(past.runs))),
            Cell(past.runs[0].when, past.runs[0].address),
            Cell(past.runs[-1].when, past.runs[-1].address),
        ]
        for past in failures
    ]
    still_open = sum(not past.solved for past in failures)
    text = f"Open failures: {still_open}. Solved: {len(failures) - still_open}."
    columns = ["state", "where", "reason", "runs", "first", "last"]
    return render_table("Failures", ("failed" if still_open else "ok", text), columns, rows, _links(""), only="open failures")


def _where(past: FailureHistory) -> str:
    return " in ".join(filter(None, (past.failure.host, f"{past.chain}, {past.failure.stage}")))


def _status(status: Status, *, dry_run: bool) -> Cell:
    kind = str(status).replace(" ", "-")
    return Cell(f"{status_symbol(status, 'utf-8')} {status_text(status, dry_run=dry_run)}", kind=kind)


def _links(up: str) -> dict[str, str]:
    return {title: up + page for title, page in _PAGES.items()}


def _run_page(run: str) -> str:
    return f"runs/{run}.html"


def _host_page(host: str) -> str:
    return f"hosts/{host.replace('/', '-')}.html"
