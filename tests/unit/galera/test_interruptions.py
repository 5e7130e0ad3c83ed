"""Deployment and recovery, interrupted after each step, still end in one complete cluster."""

from __future__ import annotations

import random
from itertools import product
from typing import TYPE_CHECKING

import pytest

from nornir_stack.tasks.galera.planning.bootstrap import plan_deploy
from nornir_stack.tasks.galera.planning.plan import (
    Blocked,
    Decision,
    NoChange,
    Promote,
    RecoverPositions,
    StartPlan,
    Stop,
    Wait,
)
from nornir_stack.tasks.galera.planning.recovery import plan_recovery
from tests.unit.galera.shorthand import cluster, short, told

if TYPE_CHECKING:
    from nornir_stack.reports.survey import Survey
    from nornir_stack.tasks.galera.planning.member import Member

TRUTH = {"db1": 5, "db2": 7, "db3": 6}
"""What --wsrep-recover finds on each of them."""

STARTS = (
    "empty",
    "empty flag",
    "never",
    "down A",
    "down A flag",
    "crashed A",
    "unsafe",
    "standalone",
    "gvbroken",
    "residue",
    "new",
    "cut",
)


class World:
    """A simulated cluster that runs a plan step by step, and fails if a step must not happen."""

    def __init__(self, rows: dict[str, str]) -> None:
        self.rows = rows
        self.bootstraps = 0
        self.newest = max((TRUTH[host] for host, line in rows.items() if " A" in line), default=1)

    def look(self) -> Survey[Member]:
        return cluster(self.rows)

    def live(self) -> list[str]:
        return [host for host, line in self.rows.items() if line.startswith("synced")]

    def step(self, decision: Decision) -> None:
        """Run only the first step of the plan, as if the run was interrupted after it."""
        if isinstance(decision, Wait):
            for host in decision.members:
                new = " new" if " new" in self.rows[host] else ""
                self.rows[host] = f"synced A {self.newest}{new}"
        elif isinstance(decision, RecoverPositions):
            host = decision.members[0]
            self.rows[host] += f" recovered=A:{TRUTH[host]}"
            self.distrust(host)
        elif isinstance(decision, Stop):
            host = decision.members[0]
            self.rows[host] = f"down A {TRUTH[host]}"
        elif isinstance(decision, Promote):
            self.rows[decision.target.host] = self.rows[decision.target.host].replace("outside", "synced")
        elif isinstance(decision, StartPlan):
            self.form(decision)

    def form(self, plan: StartPlan) -> None:
        if plan.clear_leftovers:
            self.drop(plan.clear_leftovers[0], " residue")
        elif plan.stop_first:
            was = self.rows[plan.stop_first[0]]
            self.rows[plan.stop_first[0]] = was.replace("outside", "down") if was.startswith("outside") else "never"
        elif plan.set_aside_gvwstate:
            self.drop(plan.set_aside_gvwstate[0], " gvbroken")
            self.distrust(plan.set_aside_gvwstate[0])
        elif plan.clear_safe_to_bootstrap:
            self.drop(plan.clear_safe_to_bootstrap[0], " flag")
        elif plan.target:
            assert not self.live()
            self.bootstraps += 1
            self.rows[plan.target.host] = f"starting A new{' databases=' if plan.target.new_cluster else ''}"
        elif plan.joiners:
            assert self.live()
            self.rows[plan.joiners[0]] = "receiving 0"
        else:
            host = plan.restart_without_bootstrap[0]
            assert len(self.live()) > 1, "the last one that serves is restarted"
            self.rows[host] = f"down A {self.newest}"

    def distrust(self, host: str) -> None:
        """Remove the seqno of a member that did not stop cleanly."""
        self.rows[host] = self.rows[host].replace(f"down A {TRUTH[host]}", "crashed A")

    def drop(self, host: str, word: str) -> None:
        self.rows[host] = self.rows[host].replace(word, "")


def start(host: str, word: str) -> str:
    there = f"down A {TRUTH[host]}"
    return {
        "down A": there,
        "down A flag": f"{there} flag",
        "gvbroken": f"{there} gvbroken",
        "residue": f"{there} residue",
        "new": f"synced A {TRUTH[host]} new",
        "cut": f"outside A {TRUTH[host]}",
    }.get(word, word)


@pytest.mark.parametrize("decide", [plan_deploy, plan_recovery])
@pytest.mark.parametrize("first", STARTS)
def test_interrupted_after_every_step(decide: object, first: str, seed: int, *, campaign: bool) -> None:
    """Single steps end in a complete cluster with at most one bootstrap, from each start that the first plan does not refuse."""
    assert callable(decide)
    others = list(product(STARTS, repeat=2))
    draw = random.Random(f"{seed} {first}")  # noqa: S311  a sample
    for second, third in others if campaign else draw.sample(others, 20):
        world = World({host: start(host, word) for host, word in zip(TRUTH, (first, second, third), strict=True)})
        begin = dict(world.rows)
        decision = decide(world.look())
        if isinstance(decision, Blocked):
            continue
        for _ in range(60):
            if isinstance(decision, (NoChange, Blocked)):
                break
            world.step(decision)
            decision = decide(world.look())
        assert isinstance(decision, NoChange), f"{begin} ended as {world.rows}: {told(decision)}"
        assert world.bootstraps <= 1, begin
        assert all(line == f"synced A {world.newest}" for line in world.rows.values()), (begin, world.rows)


def test_the_plan_has_the_bootstrap_position() -> None:
    """The plan has the position of the bootstrap member, so that the bootstrap can compare it with the host."""
    decision = plan_deploy(cluster({"db1": "down A 5", "db2": "down A 7", "db3": "empty"}))
    assert isinstance(decision, StartPlan)
    assert decision.target is not None
    assert (decision.target.host, short(decision.target.position), decision.target.new_cluster) == ("db2", "A:7", False)
