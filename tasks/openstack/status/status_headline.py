"""What the state of its parts means for a cloud. No host is contacted."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from nornir_stack.text import join_words, shorten_list


@dataclass(frozen=True, kw_only=True)
class Part:
    """A part of a cloud, such as its database.

    Attributes:
        machines: Each host that should run it, and the machine of that host.
        working: The hosts on which it works.
        needed: How many of them it needs.
        risk: Why it would stop with a machine, although enough hosts would remain.
    """

    name: str
    machines: Mapping[str, str]
    working: Sequence[str]
    needed: int
    risk: str = ""

    @property
    def works(self) -> bool:
        return len(self.working) >= self.needed

    @property
    def survives(self) -> bool:
        """Whether it would go on working after the loss of any one machine."""
        for machine in self.machines.values():
            remaining = [host for host in self.working if self.machines[host] != machine]
            if len(remaining) < self.needed:
                return False
        return not self.risk


def format_parts(parts: Sequence[Part]) -> list[str]:
    """Return a table with a line for each part."""
    lines = [f"{'part':<11}  {'works':<5}  {'hosts':<6}  survives the loss of a machine"]
    for part in parts:
        count = f"{len(part.working)} of {len(part.machines)}"
        down = [host for host in part.machines if host not in part.working]
        reason = f"it is already without {join_words(down)}" if down else part.risk
        survives = "yes" if part.survives else ": ".join(filter(None, ("no", reason)))
        lines.append(f"{part.name:<11}  {'yes' if part.works else 'no':<5}  {count:<6}  {survives}")
    return lines


def part_problems(parts: Sequence[Part], *, silent: Collection[str]) -> list[str]:
    """List what is down or at risk. The `silent` hosts are reported elsewhere, and explain every risk."""
    problems = []
    for part in parts:
        down = [host for host in part.machines if host not in part.working and host not in silent]
        if down:
            problems.append(f"{part.name}: down on {join_words(down)}.")
        elif not silent and part.risk:
            problems.append(f"{part.name}: {part.risk}.")
    return problems


def describe_cloud(
    parts: Sequence[Part], *, is_outage: bool, has_problems: bool, unknown: Sequence[str] = (), lacking: Sequence[str] = ()
) -> str:
    """Answer both questions in one sentence, the severity first.

    Args:
        parts: All parts of the cloud.
        is_outage: A client got no answer.
        has_problems: Something is down on some host.
        unknown: Hosts that run, but whose parts could not be read. They may well work.
        lacking: Services that work on no host.
    """
    down = [part.name for part in parts if not part.works]
    if down and unknown:
        return f"Cloud may be down: the state of {join_words(unknown)} could not be read."
    if down:
        return f"Cloud down: it is without {join_words(down)}."
    if is_outage:
        return "Cloud down: its APIs do not answer at the virtual IP."
    if lacking:
        return f"Cloud degraded: it is without {shorten_list(lacking)}."
    return _describe_redundancy(parts, "Cloud degraded: it works" if has_problems else "The cloud works")


def _describe_redundancy(parts: Sequence[Part], state: str) -> str:
    machines = {machine for part in parts for machine in part.machines.values()}
    if len(machines) == 1:
        return f"{state}. It has one machine, and stops with it."
    if weak := [part.name for part in parts if not part.survives]:
        return f"{state}, but the loss of a machine would take its {join_words(weak)}."
    return f"{state}, and would survive the loss of any machine."
