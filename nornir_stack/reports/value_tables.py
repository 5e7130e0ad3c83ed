"""The values that the last stage of a run returned, or the answers of a survey, as tables."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from nornir_stack.results.plain_data import to_plain_data
from nornir_stack.results.report_data import ReportData

_WIDEST_VALUE = 200
_MOST_COLUMNS = 6
_FEWEST_COLUMNS = 3  # two are names with their values, and have no titles
_STATE_STYLES = {
    **dict.fromkeys(("active", "ok", "online", "primary", "running", "synced", "up"), "green"),
    **dict.fromkeys(("crashing", "down", "error", "failed", "no answer", "non-primary", "offline", "stopped"), "red"),
}


@dataclass(frozen=True)
class AnswerTable:
    """The answers of hosts in a few columns.

    Attributes:
        columns: Their titles. An answer without fields has one empty title.
        rows: Host to its cells.
        has_more: The answers have further fields.
    """

    columns: list[str]
    rows: dict[str, tuple[str, ...]]
    has_more: bool


def final_values(report: ReportData) -> dict[str, Any]:
    """Return what the last task of the last stage returned, by host.

    The result is empty if changes are pending, for a run that failed early, and for a decision that gave a reason, which is enough.
    """
    if (report.dry_run and report.changed) or not (report.ok or [stage.kind for stage in report.stages] == ["stage"]):
        return {}
    if report.stages and report.stages[-1].kind == "plan" and report.stages[-1].decided:
        return {}
    return {
        host.host: host.tasks[-1].value
        for stage in report.stages[-1:]
        for host in stage.hosts
        if host.tasks and host.tasks[-1].value is not None
    }


def answer_table(values: Mapping[str, Any]) -> AnswerTable:
    """Choose the fields that matter: those that the type of an answer names in `COLUMNS`, or else its first simple ones."""
    chosen = {host: _chosen_fields(value) for host, value in values.items()}
    columns = list(dict.fromkeys(name for fields in chosen.values() for name in fields))
    if not any(hasattr(value, "COLUMNS") for value in values.values()):
        columns = columns[:_MOST_COLUMNS]
    rows = {host: tuple(fields.get(name, "") for name in columns) for host, fields in chosen.items()}
    has_more = any(value_fields(to_plain_data(value)).keys() - columns for value in values.values())
    return AnswerTable([name.replace("_", " ") for name in columns], rows, has_more)


def _chosen_fields(value: Any) -> dict[str, str]:
    if names := getattr(value, "COLUMNS", ()):
        return value_fields(to_plain_data({name: getattr(value, name, None) for name in names}))
    plain = to_plain_data(value)
    if not isinstance(plain, dict) or len(plain) <= _MOST_COLUMNS:
        return value_fields(plain)
    simple = {name: one for name, one in plain.items() if not isinstance(one, (dict, list))}
    return value_fields(simple or plain)


def split_table(text: str) -> tuple[list[list[str]], str]:
    r"""Return the rows of the table with which a text begins, and the rest. Two or more spaces separate the columns.

    >>> split_table("part   works  hosts\ndisks  yes    3 of 3\nA remark.")
    ([['part', 'works', 'hosts'], ['disks', 'yes', '3 of 3']], 'A remark.')
    >>> split_table("Login:  admin")
    ([], 'Login:  admin')
    """
    lines = text.splitlines()
    rows = []
    for line in lines:
        cells = re.split(" {2,}", line.strip())
        if len(cells) < _FEWEST_COLUMNS:
            break
        rows.append(cells)
    return rows, "\n".join(lines[len(rows) :])


def cell_style(text: str) -> str:
    """Return `green` or `red` for the usual words of a good or bad state, and otherwise an empty text."""
    return _STATE_STYLES.get(text.lower(), "")


def value_fields(value: Any) -> dict[str, str]:
    """Return a value as texts by field. A value that is not a mapping has one field without a name."""
    if not isinstance(value, dict):
        return {"": short_text(value)}
    return {str(key): short_text(one) for key, one in value.items()}


def short_text(value: Any) -> str:
    """Return plain data as a text of 200 characters at most."""
    if isinstance(value, bool):
        return "yes" if value else "no"
    if isinstance(value, (list, tuple)):
        between = "; " if any(isinstance(one, (dict, list)) for one in value) else ", "
        value = between.join(map(short_text, value)) or "none"
    elif isinstance(value, dict):
        value = ", ".join(f"{key}={short_text(one)}" for key, one in value.items()) or "none"
    text = "none" if value is None else str(value)
    return text if len(text) <= _WIDEST_VALUE else text[: _WIDEST_VALUE - 3] + "..."


def value_rows(report: ReportData) -> list[tuple[str, str, str]]:
    """Return rows of field, value and hosts for the values of the last stage."""
    return rows_by_field({host: to_plain_data(value) for host, value in final_values(report).items()})


def rows_by_field(values: Mapping[str, Any]) -> list[tuple[str, str, str]]:
    """Return rows of field, value and hosts. Hosts with the same value share a row.

    Args:
        values: Host to value, as plain data.
    """
    by_host = {host: value_fields(value) for host, value in values.items()}
    rows = []
    for field in dict.fromkeys(field for fields in by_host.values() for field in fields):
        having: dict[str, list[str]] = {}
        for host, fields in by_host.items():
            having.setdefault(fields.get(field, ""), []).append(host)
        agreed = len(having) == 1 and len(values) > 1
        rows += [(field, text, f"all {len(values)}" if agreed else ", ".join(hosts)) for text, hosts in having.items()]
    return rows
