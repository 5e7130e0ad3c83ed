"""Checks on the whole cluster, and small steps that several commands share."""

from collections.abc import Sequence
from functools import partial
from typing import Any

from nornir_stack import Check, RefusedError, Run, Selector, Stage, Survey, chain, hosts, settings_of
from nornir_stack.tasks.galera.health_endpoint import health_endpoint, open_ports_for_load_balancers, set_tcp_retries
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.inspect_links import inspect_member
from nornir_stack.tasks.galera.member.observe import last_member_status, member_status
from nornir_stack.tasks.galera.member.time_limits import AGREE_SECONDS
from nornir_stack.tasks.galera.planning.health import (
    completion_problems,
    interruption_problems,
    join_problems,
    readiness_problems,
)
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.galera.planning.stalls import UNDRAIN
from nornir_stack.tasks.galera.settings import Galera
from nornir_stack.tasks.galera.setup.accounts import check_replication_probe, write_replication_probe
from nornir_stack.tasks.system.door import require_admitted


def members_except(lost: Sequence[str]) -> Selector:
    """Select all members except the lost ones."""
    return DB - hosts(*lost) if lost else DB


def require_members_admitted(run: Run, members: Selector) -> None:
    """Refuse if the firewall of a cloud would keep one of these members away from another."""
    inventory = run.inventory
    addresses = {name: str(settings_of(inventory.hosts[name], Galera).address) for name in members.resolve(inventory)}
    require_admitted(run, members, service="Galera", addresses=addresses)


def is_complete(lost: Sequence[str] = (), *, timeout: float = AGREE_SECONDS) -> Check[Member]:
    """Check that all members except the lost ones form one healthy cluster."""
    return Check(member_status, partial(completion_problems, lost=tuple(lost)), DB, timeout=timeout)


def guard(names: Sequence[str]) -> Check[Member]:
    """Check that these members may be cut off for a moment, one after the other. The engine asks this (`interrupts_host`)."""
    return Check(
        inspect_member, partial(interruption_problems, names=tuple(names)), DB, timeout=AGREE_SECONDS, allow_missing=True
    )


def has_joined(*names: str) -> Check[Member]:
    """Check that these members are Synced, and that all running members list them."""
    return Check(member_status, lambda seen: join_problems(seen, *names), DB, timeout=AGREE_SECONDS)


def is_ready(name: str, *, timeout: float = 0.0) -> Check[Member]:
    """Check that a member is Synced and ready for clients."""
    return Check(member_status, partial(readiness_problems, name=name), hosts(name), timeout=timeout)


@chain("replication", hosts=DB)
def check_replication(run: Run, lost: Sequence[str] = ()) -> None:
    """Write a row on one member, read it on all others, and check the whole cluster."""
    members = run.read(member_status, DB, name="write test row", allow_missing=True)
    replicated = Check(check_replication_probe, replication_problems, members_except(lost))
    run.stage("write", [write_replication_probe], first_synced(members), after=replicated)
    run.stage("verify", [], members_except(lost), after=is_complete(lost))


def conclude_with_members(run: Run, lost: Sequence[str] = ()) -> None:
    """End a command with the state of the cluster."""
    members = run.read(last_member_status, members_except(lost), name="result", allow_missing=True)
    require_result(run, members)
    run.conclude(describe_cluster(members, lost))


def require_result(run: Run, survey: Survey[Any]) -> None:
    """Fail if a host has not answered a read that follows changes. In a dry run, a host may lack what the read needs."""
    if not run.dry_run:
        run.refuse(survey.unreachable_problems())


def describe_cluster(members: Survey[Member], lost: Sequence[str]) -> str:
    """Say how many of the declared members are Synced, and whether all of them are drained."""
    synced = [member for member in members.values() if member.synced]
    declared = len(members.hosts) + len(lost)
    state = "complete" if len(synced) == declared else "not complete"
    text = f"The cluster is {state}: {len(synced)} of {declared} members are Synced."
    if synced and all(member.is_drained for member in synced):
        return f"{text} They are drained, so load balancers send them no clients. {UNDRAIN}"
    return text


def replication_problems(survey: Survey[str]) -> list[str]:
    """List the members that did not receive the test row."""
    return [f"{host}: {why.removeprefix(f'{host}: ')}" for host, why in survey.unreachable.items()]


def first_synced(survey: Survey[Member]) -> Selector:
    """Select the first Synced member. Replication brings its changes to the others. Raise RefusedError if there is none."""
    synced = [host for host, member in survey.items() if member.synced]
    if not synced and survey.missing:
        raise RefusedError("\n".join(["No member is known to be Synced.", *survey.missing_problems()]), run="galera.status")
    if not synced:
        raise RefusedError("No member is Synced, so no member accepts writes.", run="galera.recover")
    return hosts(synced[0])


def health_stage(selector: Selector) -> Stage:
    """Install the endpoint at which load balancers check a member."""
    return Stage("health endpoint", [open_ports_for_load_balancers, set_tcp_retries, health_endpoint], selector)
