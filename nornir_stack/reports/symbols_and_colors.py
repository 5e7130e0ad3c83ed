"""Texts, symbols and colors of statuses and times, the same in the progress display and in reports."""

import re
from collections import Counter
from collections.abc import Sequence

lazy from rich.text import Text

from nornir_stack.redaction.masking import MASK
from nornir_stack.results.status import Status
from nornir_stack.text import format_duration, format_size

ABORTING = "Aborting the running steps."

_MASKED_LINES = re.compile(rf"^([-+ ]{re.escape(MASK)}\n)\1+", re.MULTILINE)
_DIFF_STYLES = (("+++", "bold"), ("---", "bold"), ("@@", "cyan"), ("+", "green"), ("-", "red"))
_SHORTEST_RANGE = 4
_STYLES = {
    Status.OK: "green",
    Status.CHANGED: "yellow",
    Status.SKIPPED: "dim",
    Status.UNKNOWN: "magenta",
    Status.NOT_REACHED: "dim",
}
# A cross marks only the cause of a failure, not what was left undone after it.
_MARKS = {Status.OK: "✔", Status.CHANGED: "✔", Status.SKIPPED: "-", Status.UNKNOWN: "?", Status.NOT_REACHED: "○"}
_PLAIN_MARKS = {Status.OK: "+", Status.CHANGED: "+", Status.SKIPPED: "-", Status.UNKNOWN: "?", Status.NOT_REACHED: "o"}


def status_style(status: Status) -> str:
    """Return the color of a status."""
    return _STYLES.get(status, "bold red")


def status_symbol(status: Status, encoding: str) -> str:
    """Return a symbol for a status that the terminal can show."""
    return _MARKS.get(status, "✘") if encoding.lower().startswith("utf") else _PLAIN_MARKS.get(status, "x")


def escape_unencodable(text: str, encoding: str | None) -> str:
    r"""Escape what a stream cannot write: characters outside its encoding, and bytes that are not text.

    >>> escape_unencodable("naïve \udce9", "ascii")
    'na\\xefve \\udce9'
    """
    encoding = encoding or "utf-8"
    return text.encode(encoding, "backslashreplace").decode(encoding)


def format_transfer(*, done_bytes: int, total_bytes: int, bytes_per_second: float) -> str:
    """Format the data of the event `progress`. The total is an estimate, so it is left out when the transfer has exceeded it.

    >>> format_transfer(done_bytes=1 << 30, total_bytes=5 << 30, bytes_per_second=40 << 20)
    '1G of about 5G, 40M/s, about 1 min 42 s left'
    >>> format_transfer(done_bytes=6 << 30, total_bytes=5 << 30, bytes_per_second=40 << 20)
    '6G, 40M/s'
    >>> format_transfer(done_bytes=1 << 30, total_bytes=5 << 30, bytes_per_second=0)
    '1G of about 5G'
    """
    left = total_bytes - done_bytes
    text = format_size(done_bytes)
    if left > 0:
        text += f" of about {format_size(total_bytes)}"
    if bytes_per_second:
        text += f", {format_size(bytes_per_second)}/s"
    if bytes_per_second and left > 0:
        text += f", about {format_duration(left / bytes_per_second)} left"
    return text


def status_text(status: Status, *, dry_run: bool) -> str:
    """Return the text of a status. In a dry run, `changed` is `would change`."""
    return "would change" if dry_run and status is Status.CHANGED else str(status)


def stage_status(status: Status, hosts: list[Status], encoding: str, *, dry_run: bool) -> tuple[str, str, str]:
    """Return the symbol, the text and the color for the status of a stage.

    A plan can succeed without the hosts that did not answer. Its status must not look as if all were well.
    """
    if not status.is_failure and any(host.is_failure for host in hosts):
        return status_symbol(Status.UNKNOWN, encoding), "incomplete", status_style(Status.UNKNOWN)
    return status_symbol(status, encoding), status_text(status, dry_run=dry_run), status_style(status)


def count_hosts(status: Status, hosts: list[Status], *, dry_run: bool) -> str:
    """Count the hosts of a stage by status. If the stage has another result than its hosts, these have only answered."""
    counts = count_statuses(hosts, dry_run=dry_run)
    is_same = status.is_failure == any(host.is_failure for host in hosts)
    return counts if is_same else counts.replace(f" {Status.OK}", " answered")


def count_statuses(statuses: list[Status], *, dry_run: bool) -> str:
    """Count statuses: `1 ok, 2 changed`."""
    counted = Counter(statuses)
    return ", ".join(f"{counted[status]} {status_text(status, dry_run=dry_run)}" for status in Status if counted[status])


def color_diff(diff: str) -> Text:
    """Return a unified diff in colors. The masked lines of a key become one line."""
    text = Text()
    for line in _MASKED_LINES.sub(r"\1", diff).rstrip("\n").split("\n"):
        style = next((style for start, style in _DIFF_STYLES if line.startswith(start)), "dim")
        text.append(line + "\n", style)
    text.rstrip()
    return text


def format_hosts(names: Sequence[str]) -> str:
    """List all hosts. Names with consecutive numbers become a range.

    >>> format_hosts(["db1", "db2", "db3", "db4", "lb1", "lb2"])
    'db1 to db4, lb1, lb2'
    """
    runs: list[list[str]] = []
    for name in names:
        if runs and name == _next_name(runs[-1][-1]):
            runs[-1].append(name)
        else:
            runs.append([name])
    parts = []
    for run in runs:
        parts += run if len(run) < _SHORTEST_RANGE else [f"{run[0]} to {run[-1]}"]
    return ", ".join(parts)


def on_hosts(names: Sequence[str], path: str) -> str:
    """Return the words ` on db1, db2` for a stage, unless its path names these hosts."""
    if set(names) <= set(re.split(r"[ ,/]", path)):
        return ""
    return f" on {format_hosts(names)}"


def _next_name(name: str) -> str:
    """Increase the first number in a name, and keep its leading zeros."""
    return re.sub(r"\d+", lambda found: str(int(found[0]) + 1).zfill(len(found[0])), name, count=1)
