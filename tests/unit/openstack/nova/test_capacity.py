"""Compute nodes are interrupted only while the others are up."""

import pytest

from nornir_stack import Survey
from nornir_stack.tasks.openstack.nova.capacity import ComputeService, capacity_problems

BUSY = ComputeService(enabled=True, running=True, has_instances=True)
EMPTY = ComputeService(enabled=True, running=True, has_instances=False)
DOWN = ComputeService(enabled=True, running=False, has_instances=True)
NEW = ComputeService(enabled=False, running=False, has_instances=False)


@pytest.mark.parametrize(
    ("nodes", "names", "problem"),
    [
        ({"n1": BUSY, "n2": BUSY}, ["n1"], ""),
        ({"n1": BUSY, "n2": NEW}, ["n1"], ""),
        ({"n1": NEW, "n2": NEW}, ["n1"], ""),
        ({"n1": BUSY, "n2": DOWN}, ["n1"], "n2: nova-compute is enabled, but does not run."),
        ({"n1": EMPTY, "n2": DOWN}, ["n1"], ""),
        ({"n1": DOWN, "n2": BUSY}, ["n1"], ""),
        ({"n1": DOWN, "n2": BUSY}, ["n1", "n2"], "n1: nova-compute is enabled, but does not run."),
        ({"n1": BUSY}, ["n1"], "No answer from n2: timeout."),
        ({"n1": EMPTY}, ["n1"], ""),
    ],
)
def test_a_node_with_instances_needs_the_others(nodes: dict[str, ComputeService], names: list[str], problem: str) -> None:
    """A new or empty node can always be interrupted, and a node that is down can be repaired."""
    found = capacity_problems(Survey(nodes, {} if "n2" in nodes else {"n2": "timeout"}), names=names)
    assert [text[: len(problem)] for text in found] == ([problem] if problem else [])
