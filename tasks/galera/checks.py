"""Checks on the whole cluster, and small steps that several commands share."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING, Any

from nornir_stack import Chain, Check, Plan, RefusedError, Stage, hosts
from nornir_stack.tasks.galera.health_endpoint import health_endpoint, open_ports_for_load_balancers, set_tcp_retries
from nornir_stack.tasks.galera.member.observe import member_status
from nornir_stack.tasks.galera.planning.health import (
    completion_problems,
    interruption_problems,
    join_problems,
    readiness_problems,
)
from nornir_stack.tasks.galera.setup.accounts import check_replication_probe, write_replication_probe
from nornir_stack.tasks.galera.vendors import DB

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence

    from nornir_stack import BoundTask, Result, Selector, Survey
    from nornir_stack.tasks.galera.planning.member import Member

AGREE_SECONDS = 120.0  # until all members list a new member, after its server is ready


def members_except(lost: Sequence[str]) -> Selector:
    """Select all members except the lost ones."""
    return DB - hosts(*lost) if lost else DB


def is_complete(lost: Sequence[str] = (), *, timeout: float = AGREE_SECONDS) -> Check[Member]:
    """Check that all members except the lost ones form one healthy cluster."""
    return Check(member_status, partial(completion_problems, lost=tuple(lost)), DB, timeout=timeout)


def guard(names: Sequence[str]) -> Check[Member]:
    """Check that these members may be cut off for a moment, one after the other. The engine asks this (`interrupts_host`)."""
    return Check(member_status, partial(interruption_problems, names=tuple(names)), DB, timeout=AGREE_SECONDS)


def has_joined(*names: str) -> Check[Member]:
    """Check that these members are Synced, and that all running members list them."""
    return Check(member_status, lambda seen: join_problems(seen, *names), DB, timeout=AGREE_SECONDS)


def is_ready(name: str, *, timeout: float = 0.0) -> Check[Member]:
    """Check that a member is Synced and ready for clients."""
    return Check(member_status, partial(readiness_problems, name=name), hosts(name), timeout=timeout)


def replication_checks(lost: Sequence[str] = ()) -> tuple[Stage | Plan[Any], ...]:
    """Write a row on one member, read it on all others, and check the whole cluster."""
    replicated = Check(check_replication_probe, replication_problems, members_except(lost))
    write = partial(on_first_synced, tasks=(write_replication_probe,), name="write test row", after=replicated)
    return Plan("write test row", member_status, write, DB), Stage("verify", [], members_except(lost), after=is_complete(lost))


def replication_problems(survey: Survey[str]) -> list[str]:
    """List the members that did not receive the test row."""
    return [f"{host}: {why.removeprefix(f'{host}: ')}" for host, why in survey.unreachable.items()]


def on_first_synced(
    survey: Survey[Member],
    *,
    tasks: Sequence[Callable[..., Result[Any]] | BoundTask],
    name: str,
    after: Check[Any] | None = None,
) -> Chain:
    """Run tasks on the first Synced member. Replication brings their changes to the others, which `after` can check."""
    return Chain(name, Stage("write", tasks, hosts(first_synced(survey)), after=after))


def first_synced(survey: Survey[Member]) -> str:
    """Return the name of the first Synced member. Raise RefusedError if no member is Synced."""
    synced = [host for host, member in survey.items() if member.synced]
    if not synced:
        raise RefusedError("No member is Synced, so no member accepts writes.", run="galera.recover")
    return synced[0]


def health_stage(selector: Selector) -> Stage:
    """Install the endpoint at which load balancers check a member."""
    return Stage("health endpoint", [open_ports_for_load_balancers, set_tcp_retries, health_endpoint], selector)
