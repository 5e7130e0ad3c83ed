"""All combinations of member states, UUIDs and seqno ranks, for clusters of 2, 3 and 5: no plan breaks a safety rule.

The expectations come from the short forms, not from the tested code. Only the declared order distinguishes members, so clusters
of 3 and 5 are combinations, each in a different order.
"""

from __future__ import annotations

import random
from contextlib import suppress
from dataclasses import dataclass
from itertools import chain, combinations_with_replacement, islice, product
from typing import TYPE_CHECKING

import pytest

from nornir_stack.errors import RefusedError
from nornir_stack.reports.survey import Survey
from nornir_stack.tasks.galera.planning.bootstrap import plan_deploy
from nornir_stack.tasks.galera.planning.health import deployment_problems
from nornir_stack.tasks.galera.planning.plan import (
    Blocked,
    BootstrapTarget,
    Decision,
    NoChange,
    Promote,
    RecoverPositions,
    StartPlan,
    Stop,
    Wait,
)
from nornir_stack.tasks.galera.planning.recovery import plan_recovery
from nornir_stack.tasks.galera.planning.restart_order import plan_restart_order, stop_blockers
from nornir_stack.tasks.galera.steps.read_restart_facts import MemberMaintenance, RollingTarget
from tests.unit.galera.shorthand import LIVE, member, sentences, told

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Sequence

    from nornir_stack.tasks.galera.planning.member import Member


WITH_POSITION: tuple[str, ...] = (
    "synced",
    "synced new",
    "synced upgrading",
    "alone",
    "donor",
    "joined",
    "unready",
    "outside",
    "outside v=11.8.2",
    "down",
    "down flag",
)
WITH_POSITION += ("recovered", "recovered xa=1", "standalone")
WITH_UUID = ("starting", "receiving", "silent", "crashing", "crashed", "recovered -1", "stale")
OTHERS: tuple[str, ...] = (
    "unsafe",
    "unsafe recovered=A:3",
    "unsafe databases=app",
    "unsafe databases=app recovered=A:3",
    "never",
    "never databases=app",
    "empty",
    "empty flag",
)
OTHERS += ("never databases=own recovered=0:-1", "standalone", "standalone databases=own", "outside 0")
OTHERS += ("empty unmounted", "empty uninstalled", "gone", "lost")
SIDES = ("A", "B")
RANKS = (1, 2, 3)


@dataclass(frozen=True)
class Variant:
    """The short form of a member, and the properties that a person reads from it."""

    line: str
    state: str
    letter: str = "0"
    seqno: int = -1

    @property
    def primary(self) -> bool:
        return self.state in LIVE and self.state != "outside"

    @property
    def up(self) -> bool:
        return self.state in LIVE or self.state in {"starting", "receiving", "silent", "crashing", "standalone"}

    @property
    def hidden(self) -> bool:
        """Whether the state is too uncertain to change any member."""
        foreign = self.state == "standalone" and (self.letter != "0" or "databases" in self.line)
        return self.state in {"gone", "silent"} or "unmounted" in self.line or "uninstalled" in self.line or foreign

    @property
    def busy(self) -> bool:
        return self.state in {"starting", "receiving", "joined", "joining", "donor"} or "upgrading" in self.line

    @property
    def unread(self) -> bool:
        """Whether only --wsrep-recover can find the position."""
        marked = self.line == "unsafe databases=app"
        return (self.state == "crashed" and "recovered" not in self.line) or self.line == "never databases=app" or marked

    @property
    def databases(self) -> frozenset[str]:
        own = self.line.partition("databases=")[2].split(" ")[0]
        return frozenset([own] if own else ["app"] if self.letter != "0" else [])


def variant(word: str, letter: str = "0", seqno: int = -1) -> Variant:
    state, _, more = word.partition(" ")
    if state == "recovered":
        seqno = -1 if more == "-1" else seqno
        line = f"crashed {letter} recovered={letter}:{seqno} {'' if more == '-1' else more}".strip()
        return Variant(line, "crashed", letter, seqno)
    if state == "stale":  # a crashed member whose file has the seqno of an earlier partition
        return Variant(f"down {letter} 2 gvwstate", "crashed", letter)
    if state == "alone":
        return Variant(f"synced {letter} {seqno} lists=ME", "synced", letter, seqno)
    where = "" if letter == "0" else f" {letter}" if seqno < 0 else f" {letter} {seqno}"
    return Variant(f"{state}{where} {more}".strip(), state, letter, seqno)


def variants(letters: Sequence[str], ranks: Sequence[int], positioned: Iterable[str] = WITH_POSITION) -> list[Variant]:
    return [
        *(variant(word, letter, rank) for word in positioned for letter in letters for rank in ranks),
        *(variant(word, letter) for word in WITH_UUID for letter in letters),
        *(variant(word) for word in OTHERS),
    ]


def seen_as(names: Sequence[str], fleet: Sequence[Variant]) -> Survey[Member]:
    values: dict[str, Member] = {}
    for host, one in zip(names, fleet, strict=True):
        if one.state not in {"gone", "lost"}:
            together = tuple(
                name
                for name, other in zip(names, fleet, strict=True)
                if other.primary and other.letter == one.letter and "ME" not in other.line
            )
            values[host] = member(host, one.line.replace("ME", host), together)
    return Survey(values, {name: "unreachable" for name in names if name not in values}, tuple(names))


def problems(names: Sequence[str], fleet: Sequence[Variant], decision: Decision, keep: str | None) -> Iterator[str]:
    """List the rules that a plan breaks."""
    by = dict(zip(names, fleet, strict=True))
    present = {host: one for host, one in by.items() if one.state != "lost"}
    primary = [host for host, one in present.items() if one.primary]
    loops = not primary and any(one.state == "crashing" for one in present.values())
    if not isinstance(decision, Blocked) and (any(one.hidden for one in present.values()) or loops or not present):
        yield "acts although something is hidden"
    if not isinstance(decision, (Blocked, Wait)) and any(one.busy for one in present.values()):
        yield "acts although someone is busy"
    histories = {one.letter for one in present.values() if one.letter != "0"}
    if keep is None and len(histories) > 1 and not isinstance(decision, (Blocked, Wait)):
        yield "acts on diverged histories"
    if isinstance(decision, Stop) and (primary or any(present[host].state != "outside" for host in decision.members)):
        yield "stops a member although another is Primary, or one that does not run"
    if isinstance(decision, RecoverPositions) and any(present[host].up for host in decision.members):
        yield "runs --wsrep-recover under a running server"
    if isinstance(decision, RecoverPositions) and primary and any(present[host].state != "unsafe" for host in decision.members):
        yield "looks for a leader although one lives"
    if isinstance(decision, (StartPlan, Promote)) and decision.target:
        yield from bad_leader(present, decision.target, keep)
    if isinstance(decision, StartPlan):
        yield from bad_form(present, decision, primary, keep)


def bad_leader(present: dict[str, Variant], mandate: BootstrapTarget, keep: str | None) -> Iterator[str]:
    leader = present[mandate.host]
    others = [one for host, one in present.items() if host != mandate.host]
    if any(one.primary for one in present.values()):
        yield "bootstraps a member although another is Primary"
    kept_unmarked = keep == mandate.host and (leader.state in {"unsafe", "never"})
    if leader.letter == "0" and not kept_unmarked and any(one.letter != "0" or one.databases for one in (leader, *others)):
        yield "a member without history leads over someone's data"
    if mandate.new_cluster and any(one.letter != "0" or one.databases for one in (leader, *others)):
        yield "called fresh, but there is data"
    if any(one.unread for one in (leader, *others)):
        yield "leads while a position is not known"
    if not kept_unmarked and any(one.letter == leader.letter and one.seqno > leader.seqno for one in others):
        yield "leads behind another"
    if leader.letter != "0" and leader.seqno < 0 and not kept_unmarked and leader.databases:
        yield "leads without a seqno over databases"


def bad_form(present: dict[str, Variant], form: StartPlan, primary: list[str], keep: str | None) -> Iterator[str]:
    leader = form.target.host if form.target else None
    if leader is None and not primary:
        yield "has neither a leader nor a living cluster"
    served = [host for host in form.stop_first if host in primary]
    if served and keep is None:
        yield "stops who serves"
    if keep in served or keep in form.discard:
        yield "stops or discards the one to keep"
    if any(not present[host].up for host in form.stop_first):
        yield "stops who is down"
    staying = [host for host in primary if host not in form.joiners]
    if sorted([*staying, *form.joiners, *([leader] if leader else [])]) != sorted(present):
        yield "does not end with everyone"
    yield from bad_joins(present, form, staying, keep)
    if form.discard and (keep is None or len(form.losses) < len(form.discard)):
        yield "discards without a word"
    new = [host for host in staying if "new" in present[host].line] if not leader else [leader] if form.joiners else []
    newer = [host for host, one in present.items() if "v=" in one.line]  # they could not accept a member of the default release
    if sorted(form.restart_without_bootstrap) != sorted(host for host in new if host in newer or not newer):
        yield "restarts the wrong ones"


def bad_joins(present: dict[str, Variant], form: StartPlan, staying: list[str], keep: str | None) -> Iterator[str]:
    leader = form.target.host if form.target else None
    if any(host in form.joiners and host not in form.stop_first for host, one in present.items() if one.up):
        yield "starts who runs"
    heads = [leader] if leader else staying
    head = present[heads[0]] if heads else None
    if head and keep is None:
        for host in form.joiners:
            one = present[host]
            beyond = one.letter == head.letter and one.seqno > max(present[name].seqno for name in heads)
            if one.letter not in {"0", head.letter} or beyond:
                yield f"{host} loses its history"
            if one.letter == "0" and one.databases - head.databases:
                yield f"{host} loses databases"
    if leader and any(
        "flag" in one.line and one.state == "down" and host not in (*form.clear_safe_to_bootstrap, leader)
        for host, one in present.items()
    ):
        yield "leaves a second flag"
    newer = [host for host in form.joiners if "v=11.8.2" in present[host].line]  # an unknown release counts as the newest
    way = [present[host] for host in form.joiners if present[host].state in {"down", "outside"}]
    gaps = [(bool(newer) and (one.state == "down" or "v=11.8.2" in one.line), -one.seqno) for one in way]
    if gaps != sorted(gaps):
        yield "does not take the older release first, and then the nearest"


def judged(fleet: Sequence[Variant], *, keeping: bool) -> Iterator[str]:
    names = [f"db{number}" for number in range(1, len(fleet) + 1)]
    seen = seen_as(names, fleet)
    lost = [host for host, one in zip(names, fleet, strict=True) if one.state == "lost"]
    complete = not deployment_problems(seen, lost=lost)
    decisions: list[tuple[str, str | None, Decision]] = [
        ("form", None, plan_deploy(seen, lost=lost)),
        ("recover", None, plan_recovery(seen, lost=lost)),
    ]
    decisions += [("recover", name, plan_recovery(seen, lost=lost, keep=name)) for name in names if keeping]
    for verb, keep, decision in decisions:
        if isinstance(decision, NoChange) and not complete:
            yield f"{lines(fleet)}: {verb} leaves it as it is"
        if not sentences(decision):
            yield f"{lines(fleet)}: {verb} says nothing"
        for problem in problems(names, fleet, decision, keep):
            yield f"{lines(fleet)}: {verb} keep={keep} {problem}: {told(decision)}"


def lines(fleet: Sequence[Variant]) -> str:
    return " | ".join(one.line for one in fleet)


def turned(fleets: Iterable[tuple[Variant, ...]]) -> Iterator[tuple[Variant, ...]]:
    """Return each combination in a different order."""
    for number, fleet in enumerate(fleets):
        turn = number % len(fleet)
        yield (*fleet[turn:], *fleet[:turn]) if number % 2 else (*fleet[turn:], *fleet[:turn])[::-1]


PAIRS = list(product(variants(SIDES, RANKS), repeat=2))
# Only the relation of seqnos within one cluster UUID matters, so the second UUID needs only one rank.
SYMMETRIC = [one for one in variants(SIDES, RANKS) if one.letter != "B" or one.seqno in {-1, 2}]
TRIPLES = combinations_with_replacement(SYMMETRIC, 3)
KEPT = combinations_with_replacement(variants(SIDES, (2, 3), ("synced", "alone", "outside", "down", "recovered")), 3)
FIVE_POSITIONED = ("synced", "synced new", "alone", "outside", "down", "down flag", "recovered")
OF_FIVE = [
    *(variant(word, letter, rank) for word in FIVE_POSITIONED for letter, rank in (("A", 1), ("A", 2), ("A", 3), ("B", 2))),
    *(variant(word, letter) for word in ("starting", "silent", "crashed") for letter in SIDES),
    *map(variant, ("unsafe", "never databases=app", "empty", "gone", "lost")),
]
PARTS = 8  # several processes share the clusters of five
SAMPLE = 800  # clusters that a test draws without --campaign


def sample(fleets: Iterable[tuple[Variant, ...]], seed: int, *, campaign: bool) -> Iterable[tuple[Variant, ...]]:
    """Return all clusters with --campaign, else a random sample."""
    if campaign:
        return fleets
    drawn = list(fleets)
    return random.Random(seed).sample(drawn, min(SAMPLE, len(drawn)))  # noqa: S311  a sample, no secret


@pytest.mark.parametrize(
    ("fleets", "keeping"),
    [(PAIRS, True), (turned(TRIPLES), False), (turned(KEPT), True)],
    ids=["two", "three", "three, one kept"],
)
def test_no_plan_breaks_a_rule(fleets: Iterable[tuple[Variant, ...]], keeping: bool, campaign: bool, seed: int) -> None:
    """No plan breaks a rule, for any combination of states. Only a complete cluster needs no change."""
    drawn = sample(fleets, seed, campaign=campaign)
    assert list(islice(chain.from_iterable(judged(fleet, keeping=keeping) for fleet in drawn), 20)) == []


@pytest.mark.parametrize("part", range(PARTS))
def test_no_plan_for_five_members_breaks_a_rule(part: int, campaign: bool, seed: int) -> None:
    """The rules hold for clusters of five: 39 states with --campaign, else a sample of all states."""
    if campaign:
        fleets: Iterable[tuple[Variant, ...]] = islice(combinations_with_replacement(OF_FIVE, 5), part, None, PARTS)
    else:
        draw = random.Random(f"{seed} {part}")  # noqa: S311  a sample, no secret
        fleets = (tuple(draw.choices(SYMMETRIC, k=5)) for _ in range(SAMPLE // PARTS))
    assert list(islice(chain.from_iterable(judged(fleet, keeping=False) for fleet in turned(fleets)), 20)) == []


def down_together(fleet: Sequence[Variant]) -> Iterator[str]:
    """List the members that a rolling restart would stop although another member is not in service."""
    names = [f"db{number}" for number in range(1, len(fleet) + 1)]
    seen = seen_as(names, fleet)
    places = Survey({host: RollingTarget(MemberMaintenance(one)) for host, one in seen.items()}, seen.missing, seen.hosts)
    serving = {host for host, one in zip(names, fleet, strict=True) if one.state == "synced" and not one.busy}
    for name in names:
        if not {*names} - {name} <= serving and not stop_blockers(places, name):
            yield f"{lines(fleet)}: {name} may be stopped"
    with suppress(RefusedError):
        if plan_restart_order(places, only_changed=False) and not {*names} <= serving:
            yield f"{lines(fleet)}: it begins"


def test_a_rolling_restart_never_has_two_members_down(campaign: bool, seed: int) -> None:
    """A rolling restart stops no member while another one is not in service, for clusters of two and three."""
    states = variants("A", (2,))
    fleets = chain(product(states, repeat=2), turned(combinations_with_replacement(states, 3)))
    drawn = sample(fleets, seed, campaign=campaign)
    assert list(islice(chain.from_iterable(map(down_together, drawn)), 20)) == []
