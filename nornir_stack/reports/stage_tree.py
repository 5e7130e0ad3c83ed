"""The stages of a run that did something, as a tree. The progress and the report show the same lines."""

from collections.abc import Mapping, Sequence

from rich.text import Text

from nornir_stack.reports.symbols_and_colors import on_hosts, stage_status
from nornir_stack.results.report_data import ReportData
from nornir_stack.results.status import Status
from nornir_stack.text import format_duration

_INDENT = "  "


class Tree:
    """Turns stages into lines, one after the other. A chain gets its heading with its first line."""

    def __init__(self, encoding: str) -> None:
        self._encoding = encoding
        self._chains: list[str] = []
        self._decisions: list[tuple[list[str], Sequence[str]]] = []

    def note_decision(self, path: str, reasons: Sequence[str]) -> None:
        """Keep the reasons of a decision until its chain changes something."""
        self._decisions.append((path.split("/")[:-1], reasons))

    def before_change(self, path: str) -> list[Text]:
        """Return the reasons that led to a change of this stage, unless they were shown already."""
        names = path.split("/")
        lines = []
        for chains, reasons in tuple(self._decisions):
            if reasons and names[: len(chains)] == chains:
                self._decisions.remove((chains, reasons))
                lines += self._enter(chains)
                lines += [Text(_INDENT * len(chains) + reason, "cyan") for reason in reasons]
        return lines

    def end_stage(self, path: str, status: Status, hosts: Mapping[str, Status], duration: float) -> list[Text]:
        """Return the line of a stage that changed a host or failed, after the headings that it needs."""
        changed = [host for host, own in hosts.items() if own is Status.CHANGED]
        if status is Status.NOT_REACHED or not (changed or status.is_failure):
            return []
        *chains, name = path.split("/")
        symbol, _, style = stage_status(status, list(hosts.values()), self._encoding, dry_run=False)
        line = Text.assemble(_INDENT * len(chains), (f"{symbol} ", style), name)
        failed = [host for host, own in hosts.items() if own.is_failure and own is not Status.NOT_REACHED]
        line.append(on_hosts(failed if status.is_failure else changed, path))
        line.append(f"  {format_duration(duration)}", "dim")
        return [*self._enter(chains), line]

    def _enter(self, chains: list[str]) -> list[Text]:
        """Return the headings of those chains that the last line was not in."""
        headings = []
        for depth, name in enumerate(chains):
            if chains[: depth + 1] != self._chains[: depth + 1]:
                headings.append(Text(_INDENT * depth + name, "bold"))
        self._chains = chains
        return headings


def tree_lines(report: ReportData, encoding: str) -> list[Text]:
    """Return the lines of a run that has ended."""
    tree = Tree(encoding)
    lines = []
    for stage in report.stages:
        if stage.kind == "plan":
            tree.note_decision(stage.name, stage.decided)
        if stage.changed:
            lines += tree.before_change(stage.name)
        hosts = {host.host: host.status for host in stage.hosts}
        lines += tree.end_stage(stage.name, stage.status, hosts, stage.duration)
    return lines
