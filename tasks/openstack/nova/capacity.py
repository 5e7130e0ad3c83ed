"""Keep the capacity of the cloud while compute nodes are interrupted."""

from collections.abc import Sequence
from dataclasses import dataclass
from functools import partial

from nornir.core.task import Task

from nornir_stack import Check, Node, Result, Survey, read_script, sh
from nornir_stack.tasks.openstack.nova.nodes.deregister import COMPUTE_UNITS
from nornir_stack.tasks.openstack.topology import COMPUTE

_RETURN_SECONDS = 60.0  # until nova-compute runs again after a restart
_STATE = read_script("read_compute_state.sh")


@dataclass(frozen=True)
class ComputeService:
    """The state of nova-compute on a host, and whether instances run there."""

    enabled: bool
    running: bool
    has_instances: bool


def compute_service(task: Task) -> Result[ComputeService]:
    """Show whether nova-compute and instances run on this host."""
    node = Node(task)
    found = node.read(sh(_STATE, *COMPUTE_UNITS, label="read the state of nova-compute")).lines
    return node.result(ComputeService("enabled" in found, "running" in found, "instances" in found))


def capacity_problems(survey: Survey[ComputeService], *, names: Sequence[str]) -> list[str]:
    """Say why compute nodes may not be interrupted now: another one is down. A node without instances can always be interrupted."""
    down = {
        host: survey.describe_missing(host, "If this compute node is out of service, set 'skip' for it in the inventory.")
        for host in survey.unreachable
    }
    down |= {
        host: f"{host}: nova-compute is enabled, but does not run."
        for host, one in survey.items()
        if one.enabled and not one.running
    }
    in_use = {name for name in names if name in survey and survey[name].has_instances}
    return [problem for host, problem in down.items() if in_use - {host}]


def guard(names: Sequence[str]) -> Check[ComputeService]:
    """Check that the other compute nodes are up. The engine asks this (`interrupts_host`)."""
    return Check(
        compute_service, partial(capacity_problems, names=tuple(names)), COMPUTE, timeout=_RETURN_SECONDS, allow_missing=True
    )
