"""The changes of a run, each once for all hosts that have it. For a dry run, this is its plan."""

import re
from collections.abc import Iterator
from dataclasses import dataclass, field
from itertools import groupby

lazy from rich.text import Text

from nornir_stack.reports.symbols_and_colors import color_diff, on_hosts
from nornir_stack.results.report_data import ReportData, StageReport, TaskReport
from nornir_stack.text import join_words

_HOST = "HOST"
_GAP = " ..."  # for lines of a diff that are left out
_CHECKSUM = re.compile(r"(?<=\.)[0-9a-f]{12}\b")  # in the name of the copy of a replaced file
_MOST_NEW_LINES = 5
_MOST_PLAN_LINES = 55  # with the summary, a plan fits on a large screen
_PLAIN_CHANGES_OF_A_STEP = (_MOST_PLAN_LINES, 6, 4, 3, 2)  # the first limit with which the plan fits is used
# The commands of users' tasks have no other sign. A word too many only shows a line too many.
_DESTROYING_WORDS = """dd delete destroy discard drop erase format groupdel kill lvremove mkfs mv purge remove replace revoke rm rmdir shred
truncate unlink userdel wipe wipefs"""
_DESTROYS = re.compile(
    rf"(?<![\w/.-])-?({'|'.join(_DESTROYING_WORDS.split())})\b(?!-)|--(delete|purge|remove)\b", re.IGNORECASE
)
# Only these changes are known to add something. Any other command might destroy, whatever its words are.
_ADDS = re.compile(r"(create|fetch|grant|install|write) |systemctl (daemon-reload|enable|start)\b|service\(.*\), if needed$")
_STOPS = re.compile(r"restart|stop|masked")


@dataclass
class SharedChange:
    """One change on some hosts.

    Attributes:
        lines: The description, then the diff, as on the first host.
        shown: The same, with HOST where each host has its own name.
    """

    lines: list[str]
    hosts: list[str]
    shown: list[str] = field(init=False)
    _known: set[str] = field(init=False)  # to search a list of thousands of hosts for each host is too slow

    def __post_init__(self) -> None:
        self.shown = list(self.lines)
        self._known = set(self.hosts)

    @property
    def is_destructive(self) -> bool:
        """Whether the change removes something, or overwrites a file of others."""
        return bool(_DESTROYS.search(self.lines[0])) or "keep the old file" in self.lines[0]

    @property
    def is_plain(self) -> bool:
        """Whether the change has no diff, and only creates or starts something."""
        description = self.lines[0]
        return (
            len(self.lines) == 1 and bool(_ADDS.match(description)) and not (self.is_destructive or _STOPS.search(description))
        )

    def add(self, host: str, lines: list[str]) -> bool:
        """Add a host if this is its change too. Return whether it is."""
        if host in self._known or len(lines) != len(self.lines):
            return False
        different = [number for number, line in enumerate(lines) if line != self.lines[number]]
        shown = {number: _common_line(self.lines[number], self.hosts[0], lines[number], host) for number in different}
        if not all(shown.values()):
            return False
        for number, line in shown.items():
            self.shown[number] = _GAP if self.shown[number] == _GAP else line
        self.hosts.append(host)
        self._known.add(host)
        return True


@dataclass
class Step:
    """A stage, or the stages that differ only by the name of their host."""

    name: str
    reasons: list[str]
    changes: list[SharedChange] = field(default_factory=list)

    def add(self, host: str, lines: list[str]) -> None:
        if not any(change.add(host, lines) for change in self.changes):
            self.changes.append(SharedChange(lines, [host]))


def group_changes(report: ReportData, *, diffs: bool) -> list[Step]:
    """List the steps that change something, each with the decisions before it."""
    steps: dict[str, Step] = {}
    reasons: list[str] = []
    for stage in report.stages:
        reasons += stage.decided
        if not stage.changed:
            continue
        name = _general_name(stage)
        step = steps.setdefault(name, Step(stage.name, []))
        if step.name != stage.name:
            step.name = name
        step.reasons += [reason for reason in reasons if reason not in step.reasons]
        reasons = []
        for host in stage.hosts:
            for task in host.tasks:
                for description, diff in _changes_of(task):
                    step.add(host.host, [description, *(diff if diffs else ())])
    return list(steps.values())


def plan_lines(report: ReportData) -> list[Text]:
    """Return what a dry run would change. New files are only named, and a long plan only counts some plain changes."""
    steps = group_changes(report, diffs=True)
    for most in _PLAIN_CHANGES_OF_A_STEP:
        diffs: list[SharedChange] = []
        lines = [line for step in steps for line in _step_lines(step, most, diffs)]
        if len(lines) <= _MOST_PLAN_LINES:
            break
    return lines


def _step_lines(step: Step, most: int, diffs: list[SharedChange]) -> list[Text]:
    """Return the lines of a step. `diffs` collects those that the plan has shown, so that it does not repeat one."""
    lines = [Text(reason, "cyan") for reason in step.reasons]
    for hosts, group in groupby(step.changes, lambda change: change.hosts):
        changes = list(group)
        lines.append(Text.assemble((step.name.replace("/", " > "), "bold"), on_hosts(hosts, step.name)))
        plain = [change for change in changes if change.is_plain]
        folded = plain[most - 1 :] if len(plain) > most else []
        for change in changes:
            if change not in folded:
                lines += _change_lines(change, diffs)
        if folded:
            lines.append(Text(f"  and {len(folded)} more changes that create or start something. -v shows them.", "dim"))
    return lines


def _change_lines(change: SharedChange, diffs: list[SharedChange]) -> list[Text]:
    description, *diff = change.shown
    line = Text(f"  {description}", "red" if change.is_destructive else "yellow")
    if diff and any(_is_same_diff(change, earlier) for earlier in diffs):
        return [line.append(" (the same diff as above)", "dim")]
    diffs.append(change)
    return [line, *(Text("      ") + color_diff(text) for text in _shorten(diff))]


def _is_same_diff(one: SharedChange, other: SharedChange) -> bool:
    """Whether two diffs differ only in the name of their own host."""
    ours, theirs = one.shown[1:], other.shown[1:]
    if len(ours) != len(theirs):
        return False
    pairs = zip(ours, theirs, strict=True)
    return all(our == their or _general(our, one.hosts[0]) == _general(their, other.hosts[0]) for our, their in pairs)


def _changes_of(task: TaskReport) -> Iterator[tuple[str, list[str]]]:
    """List the changes of a task, each with the lines of its diff that are worth reading."""
    if not task.changed:
        return
    descriptions = task.changes or (task.task,)
    lines = task.diff.split("\n")
    lengths = list(task.diff_lengths)
    if len(lengths) != len(descriptions) or sum(lengths) != len(lines):  # the task has made the diff itself
        lengths = [0] * (len(descriptions) - 1) + [len(lines)]
    for description, length in zip(descriptions, lengths, strict=True):
        if description not in task.undone_changes:
            yield description, _edits(lines[:length])
        del lines[:length]


def _edits(diff: list[str]) -> list[str]:
    """Return a diff without its headers. If it only creates something, its description is enough."""
    if diff[:1] == ["--- /dev/null"] or all(line.startswith("+") or not line for line in diff):
        return []
    if len(diff) > 1 and diff[0].startswith("--- ") and diff[1].startswith("+++ "):
        if diff[0] == "--- packages" and not any(line.startswith("-") for line in diff[2:]):
            return []
        diff = diff[2:]
    lines = [_GAP if line.startswith("@@") else line for line in diff if line]
    return lines[1:] if lines[:1] == [_GAP] else lines


def _shorten(diff: list[str]) -> list[str]:
    """Fold long blocks of new lines. What is removed, and what replaces it, stays complete."""
    lines: list[str] = []
    for sign, group in groupby(diff, lambda line: line[:1]):
        block = list(group)
        replaces = bool(lines) and lines[-1].startswith("-")
        if sign == "+" and not replaces and len(block) > _MOST_NEW_LINES:
            first = block[: _MOST_NEW_LINES - 2]
            block = [*first, f"+... {len(block) - len(first) - 1} more lines", block[-1]]
        lines += block
    return lines


def _common_line(line: str, host: str, other_line: str, other_host: str) -> str:
    """Return one line for the different lines of two hosts, or '' if they mean different changes."""
    general = _general(line, host)
    if general == _general(other_line, other_host):
        return general
    return _GAP if line.startswith(" ") and other_line.startswith(" ") else ""  # unchanged lines around the change


def _general_name(stage: StageReport) -> str:
    return _general(stage.name, join_words([host.host for host in stage.hosts]))


def _general(text: str, host: str) -> str:
    """Remove from a text what differs between equal hosts."""
    return _CHECKSUM.sub("*", re.sub(rf"(?<![\w-]){re.escape(host)}(?![\w-])", _HOST, text))
