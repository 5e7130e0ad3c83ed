"""Reports and surveys as HTML: a fragment for notebooks, and a page without external resources.

Everything can be read without scripts. The page has a script that filters, and opens what a link names.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

from jinja2 import Environment, FileSystemLoader, StrictUndefined
from markupsafe import Markup
from nornir.core import Nornir

from nornir_stack.reports.headline import advice, answer_of, headline, short_summary
from nornir_stack.reports.summary import summary_line
from nornir_stack.reports.symbols_and_colors import status_symbol, status_text
from nornir_stack.reports.terminal import count_changes, format_start_time, sections
from nornir_stack.reports.timeline import build_timeline
from nornir_stack.reports.value_tables import answer_table, cell_style, final_values, rows_by_field, split_table, value_fields
from nornir_stack.results.plain_data import to_plain_data
from nornir_stack.results.report_data import HostReport, ReportData, StageReport, TaskReport
from nornir_stack.results.status import Status
from nornir_stack.text import format_duration

_TEMPLATES = Path(__file__).parent / "templates"
_URGENT = frozenset({"Failed", "Unfinished", "Warnings"})
_LONGEST_OUTPUT = 20_000  # characters. A notebook file keeps all that it shows
_MOST_LINES = 8  # of an output. A longer one is folded
_CELL_KINDS = {"green": "ok", "red": "failed", "": ""}
_PAPER_WIDTH = 100  # characters in the 718 pixels of A4 with margins, at the 8 points of a printed row
_LONGEST_DIFF = 20  # lines. A longer diff is folded, but not in a dry run, which is read for its diffs


@dataclass(frozen=True)
class Cell:
    """A cell of a table. `kind` is a status, for the color."""

    text: str
    address: str = ""
    kind: str = ""


def render_page(report: ReportData, links: Mapping[str, str] | None = None) -> str:
    """Return a whole page. It can be sent by mail.

    Args:
        report: The report.
        links: Other pages, as title to address.
    """
    first, command = advice(report)
    contents = _contents(report, {}, has_details=True)
    top = {"summary": short_summary(report), "headline": first or headline(report), "command": command}
    body = _render("report.html.j2", **contents, **top, page=True)
    return render_document(f"{report.chain}: {headline(report)}", body, links)


def render_document(title: str, body: str, links: Mapping[str, str] | None = None) -> str:
    """Return a page that loads nothing. `body` is escaped HTML with its styles."""
    safe = Markup(body)  # noqa: S704  escaped there
    return _render(
        "page.html.j2", title=title, body=safe, links=links or {}, page_style=_own("page.css"), script=_own("page.js")
    )


def render_table(
    title: str,
    summary: tuple[str, str],
    columns: Sequence[str],
    rows: Sequence[Sequence[Cell]],
    links: Mapping[str, str],
    *,
    only: str = "changes and failures",
) -> str:
    """Return a page with one table. `summary` is a status, for the color, and a line above the table.

    `only` names the rows that the checkbox keeps.
    """
    kind, text = summary
    return render_document(
        title, _render("table.html.j2", title=title, kind=kind, headline=text, columns=columns, rows=rows, only=only), links
    )


def render_fragment(report: ReportData, *, running: Mapping[tuple[str, str], str] | None = None, notice: str = "") -> str:
    """Return the part of a page that a notebook shows. All texts are escaped.

    Args:
        report: The report, which may be incomplete.
        running: For a run that goes on: what hosts do now, by stage and host. Such a report has no details to open, because the
            next update would close them.
        notice: For a run that goes on: its state, in place of the summary.
    """
    contents = _contents(report, running or {}, has_details=running is None)
    if notice:
        contents |= {"closing": notice, "verdict": "running"}
    return _render("report.html.j2", **contents, page=False, headline="", command="")


def _contents(report: ReportData, running: Mapping[tuple[str, str], str], *, has_details: bool) -> dict[str, Any]:
    hosts = list(report.hosts)
    parts = [(title, [line.plain for line in lines]) for title, lines in sections(report) if lines]
    stages = [_stage(stage, hosts, running, dry_run=report.dry_run, has_details=has_details) for stage in report.stages]
    _add_anchors(stages)
    widths = _column_widths(hosts, stages)
    whole_answer = report.answer if report.failed else next(iter(answer_of(report)), "")
    answer, _, answer_details = whole_answer.partition("\n")
    table, answer_details = split_table(answer_details)
    return {
        "report": report,
        "started": format_start_time(report),
        "closing": summary_line(report).plain.partition(": ")[2],
        "verdict": verdict(report),
        "urgent": [part for part in parts if part[0] in _URGENT],
        "others": [part for part in parts if part[0] not in _URGENT],
        "hosts": hosts,
        "stages": stages,
        "by_host": _by_host(report, stages),
        "columns": f"grid-template-columns: {' '.join(f'{width}ch' for width in widths)}",
        "is_wide": sum(widths) > _PAPER_WIDTH,
        "timeline": build_timeline(report, running),
        "label": max(map(len, hosts), default=0) + 2,
        "most_lines": _MOST_LINES,
        "answer": answer,
        "table": table,
        "answer_details": answer_details,
        **_answers(final_values(report)),
    }


def verdict(report: ReportData) -> str:
    """Return the status that colors a report: `failed`, `changed` or `ok`."""
    return "failed" if not report.ok else "changed" if report.changed else "ok"


def render_survey(answers: Mapping[str, Any], missing: Mapping[str, str]) -> str:
    """Return the answers of hosts as a table with a row for each host. It has the fields that matter, and all on request."""
    return _render("survey.html.j2", missing=missing, **_answers(answers))


def render_inventory(nr: Nornir) -> str:
    """Return the hosts of a Nornir object as a table, with their addresses and roles."""
    hosts = {}
    for name, host in nr.inventory.hosts.items():
        hosts[name] = {"address": host.hostname or "", "roles": [group.name for group in host.extended_groups()]}
    return render_survey(hosts, {})


def _answers(values: Mapping[str, Any]) -> dict[str, Any]:
    """Return what answers.html.j2 needs."""
    table = answer_table(values)
    rows = {host: [(cell, _CELL_KINDS[cell_style(cell)]) for cell in cells] for host, cells in table.rows.items()}
    plain = {host: to_plain_data(value) for host, value in values.items()}
    return {"answer_columns": table.columns, "answer_rows": rows, "fields": rows_by_field(plain) if table.has_more else []}


@cache
def _environment() -> Environment:
    environment = Environment(
        autoescape=True, undefined=StrictUndefined, loader=FileSystemLoader(_TEMPLATES), trim_blocks=True, lstrip_blocks=True
    )
    environment.filters["keep_units"] = _keep_units
    return environment


def _keep_units(text: str) -> str:
    """Keep a number of seconds on the same line as its unit."""
    return re.sub(r"(?<=\d) (?=s\b)", "\N{NO-BREAK SPACE}", text)


def _render(template: str, **values: Any) -> str:
    return _environment().get_template(template).render(style=_own("report.css"), **values)


@cache
def _own(name: str) -> Markup:
    """Return a file of this package, which needs no escaping."""
    return Markup((_TEMPLATES / name).read_text(encoding="utf-8"))  # noqa: S704


def _column_widths(hosts: list[str], stages: list[dict[str, Any]]) -> list[int]:
    """Return the widths of the columns, in characters. Each row is a separate grid, so its contents cannot set them."""
    name = max([len(stage["name"]) for stage in stages], default=0) + 5  # a symbol, spaces and wide letters
    widths = [
        max(len(host), *(len(stage["cells"][number]["text"]) + 2 for stage in stages)) for number, host in enumerate(hosts)
    ]
    time = max([len("time"), *(len(stage["time"]) for stage in stages)])
    return [name, *(width + 2 for width in widths), 9, time + 1]


def _stage(
    stage: StageReport, hosts: list[str], now: Mapping[tuple[str, str], str], *, dry_run: bool, has_details: bool
) -> dict[str, Any]:
    found = {host.host: host for host in stage.hosts}
    return {
        "name": stage.name,
        "cell": _cell(stage.status, now.get((stage.name, ""), ""), dry_run=dry_run),
        "cells": [
            _cell(found[host].status, now.get((stage.name, host), ""), found[host].reason or found[host].error, dry_run=dry_run)
            if host in found
            else {"kind": "", "symbol": "", "text": "", "title": ""}
            for host in hosts
        ],
        "changes": count_changes(stage),
        "time": format_duration(stage.duration) if stage.duration else "",
        "details": _details(stage, dry_run=dry_run) if has_details else [],
        "open": dry_run and stage.changed,
    }


def _cell(status: Status, now: str, title: str = "", *, dry_run: bool) -> dict[str, str]:
    """Return what a cell shows. `now` replaces the status of a host that has not ended."""
    if now:
        return {"kind": now, "symbol": "…", "text": now, "title": title}
    text = status_text(status, dry_run=dry_run)
    return {"kind": _kind(status), "symbol": status_symbol(status, "utf-8"), "text": text, "title": title}


def _details(stage: StageReport, *, dry_run: bool) -> list[dict[str, Any]]:
    """List what the tasks of a stage did. Hosts on which a task did the same share an entry."""
    entries: dict[str, dict[str, Any]] = {}
    for host in stage.hosts:
        for entry in [_entry(task, dry_run=dry_run) for task in host.tasks] or _reason(host):
            entries.setdefault(repr(entry), {**entry, "hosts": []})["hosts"].append(host.host)
    return list(entries.values())


def _add_anchors(stages: list[dict[str, Any]]) -> None:
    """Give each stage and each of its entries an address in the page. It is the same in each run of a chain."""
    used: set[str] = set()
    counts: Counter[str] = Counter()

    def anchor(*words: str) -> str:
        name = re.sub(r"[^a-z0-9]+", "-", " ".join(words).lower()).strip("-")
        free = name
        while free in used:
            counts[name] += 1
            free = f"{name}-{counts[name] + 1}"
        used.add(free)
        return free

    for stage in stages:
        stage["id"] = anchor("stage", stage["name"])
        for entry in stage["details"]:
            entry["id"] = anchor(stage["name"], entry["task"])


def _by_host(report: ReportData, stages: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """List what each host did, in all stages."""
    steps = defaultdict(list)
    for stage in stages:
        for entry in stage["details"]:
            for host in dict.fromkeys(entry["hosts"]):
                steps[host].append((stage, entry))
    return [
        {
            "name": host,
            "cell": _cell(status, "", dry_run=report.dry_run),
            "steps": steps[host],
        }
        for host, status in report.hosts.items()
    ]


def _entry(task: TaskReport, *, dry_run: bool) -> dict[str, Any]:
    attempts = [f"{len(task.attempts)} attempts"] if len(task.attempts) > 1 else []
    changes = (task.changes or ("(no description)",)) if task.changed else ()
    diff = [(_diff_kind(line), line) for line in task.diff.rstrip("\n").split("\n")] if task.diff else []
    return {
        "task": task.task,
        "kind": _kind(task.status),
        "status": status_text(task.status, dry_run=dry_run),
        "notes": [*filter(None, (task.error, task.reason)), *attempts, *changes],
        "diff": diff,
        "folded": len(diff) > _LONGEST_DIFF and not dry_run,
        "output": _output(task.value),
    }


def _reason(host: HostReport) -> list[dict[str, Any]]:
    """Return an entry for a host without tasks, with the reason."""
    notes = [host.reason] if host.reason else []
    entry = {"task": "", "kind": _kind(host.status), "status": str(host.status), "notes": notes}
    return [{**entry, "diff": [], "folded": False, "output": ""}]


def _output(value: Any) -> str:
    plain = to_plain_data(value)
    if plain is None:
        return ""
    fields = {"": plain} if isinstance(plain, str) else value_fields(plain)
    text = "\n".join(f"{field}: {text}" if field else text for field, text in fields.items())
    return (
        text if len(text) <= _LONGEST_OUTPUT else f"{text[:_LONGEST_OUTPUT]}\n({len(text) - _LONGEST_OUTPUT} more characters)"
    )


def _kind(status: Status) -> str:
    return str(status).replace(" ", "-")


def _diff_kind(line: str) -> str:
    if line.startswith(("+++", "---", "@@")):
        return "head"
    return "plus" if line.startswith("+") else "minus" if line.startswith("-") else "dim"
