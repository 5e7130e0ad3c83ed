"""`packstack.deploy`: install the declared cloud with packstack, on hosts of Red Hat's family."""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from nornir_stack import Chain, Check, Node, Plan, RefusedError, Stage, Survey, UsageError, hosts
from nornir_stack.tasks.openstack.packstack.answers import format_redacted, get_answers
from nornir_stack.tasks.openstack.packstack.preflight import (
    HostFacts,
    Requirements,
    get_requirements,
    preflight,
    preflight_problems,
)
from nornir_stack.tasks.openstack.packstack.run import check_end, running_messages, start, status, write_answers
from nornir_stack.tasks.openstack.topology import COMPUTE, CONTROLLER, NETWORK, STORAGE

if TYPE_CHECKING:
    from nornir.core.task import Task

    from nornir_stack import Result

PACKSTACK_HOSTS = CONTROLLER | NETWORK | COMPUTE | STORAGE


@dataclass(frozen=True)
class HostCheck:
    """The state of a host, and what packstack requires of all hosts."""

    facts: HostFacts
    requirements: Requirements


def deploy(*, hours: float = 3.0) -> Chain:
    """Install the declared cloud with packstack.

    The chain writes the answer file, checks the hosts, runs packstack, and reports its result. packstack runs as a systemd unit on
    the controller, so a lost connection does not stop it: run the chain again to continue. If packstack succeeded with the same
    answers before, it does not run again.

    Args:
        hours: Hours to wait for packstack.
    """
    if hours <= 0:
        raise UsageError(f"hours={hours:g}: must be above 0.")
    return Chain("packstack.deploy", Plan("hosts", check_host, partial(plan_run, timeout=hours * 3600), PACKSTACK_HOSTS))


def check_host(task: Task) -> Result[HostCheck]:
    """Read the state of a host before packstack runs.

    Raises:
        UsageError: packstack cannot install the declared cloud.
    """
    inventory = task.nornir.inventory
    get_answers(inventory)
    return Node(task).result(HostCheck(preflight(task).value, get_requirements(inventory)))


def read_answers(task: Task) -> Result[tuple[str, ...]]:
    """Show packstack's answer file without its secrets."""
    return Node(task).result(format_redacted(get_answers(task.nornir.inventory)))


def plan_run(checks: Survey[HostCheck], *, timeout: float) -> Chain:
    """Plan to run packstack.

    Raises:
        RefusedError: packstack would fail. The error lists all problems of the hosts.
    """
    requirements = next((one.requirements for one in checks.values()), None)
    if requirements is None:
        raise RefusedError("\n".join(["No host answered.", *checks.missing_problems()]))
    facts = Survey({host: one.facts for host, one in checks.items()}, checks.missing)
    if problems := preflight_problems(facts, requirements):
        raise RefusedError("\n".join(["packstack would fail on these hosts:", *problems]))
    controller = hosts(requirements.controller)
    return Chain(
        "packstack",
        Stage("answers", [write_answers], controller),
        Stage("run", [start], controller, after=Check(status, running_messages, controller, timeout=timeout)),
        Stage("result", [check_end], controller),
    )
