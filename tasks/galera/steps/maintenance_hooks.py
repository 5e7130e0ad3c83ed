"""What `maintenance` must do for a member: it is drained and stopped for its upgrade, and Synced again before the next one."""

from collections.abc import Collection, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from nornir.core.task import Task

from nornir_stack import Check, Node, Result, Run, Stage, Survey, hosts
from nornir_stack.tasks.galera.backups.take_backup import transfer_address
from nornir_stack.tasks.galera.health_endpoint import DRAIN_FLAG
from nornir_stack.tasks.galera.member.declared import DB, has_one_vote
from nornir_stack.tasks.galera.member.observe import member_status
from nornir_stack.tasks.galera.member.server_unit import wait_for_mariadb_upgrade
from nornir_stack.tasks.galera.member.time_limits import AGREE_SECONDS
from nornir_stack.tasks.galera.member.vendors import PRODUCTS
from nornir_stack.tasks.galera.planning.health import join_problems
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.galera.planning.upgrade_blockers import pending_other_release
from nornir_stack.tasks.galera.steps.drain_and_restart import drain_stage, restart_member, return_to_service, safe_to_stop
from nornir_stack.tasks.galera.steps.shutdown import stop_member
from nornir_stack.tasks.loadbalancer.door import LOADBALANCER, backend_status
from nornir_stack.tasks.system.door import RoleState, Upkeep
from nornir_stack.text import shorten_list

_DRAINED = "still drained"
_REJOIN_SECONDS = 3600.0  # systemd may start the member at boot, and then an SST can follow


def stop_for_update(name: str) -> list[Stage]:
    """Drain and stop a database member. Before each step the other members must be able to serve."""
    return [drain_stage(name, safe_to_stop(name)), Stage("stop", [stop_member], hosts(name), before=safe_to_stop(name))]


def _upgrade_member(name: str, upgrading: list[Stage]) -> list[Stage]:
    """Upgrade a stopped member, and start it. The other members must be able to serve."""
    joined = Check(member_status, partial(join_problems, name=name), DB, timeout=AGREE_SECONDS)
    settled = Check(member_status, partial(rejoin_problems, name=name), DB, timeout=_REJOIN_SECONDS)
    return [
        *upgrading[:-1],
        replace(upgrading[-1], after=settled),
        Stage("start", [start_upgraded_member], hosts(name), before=safe_to_stop(name), after=joined),
    ]


def rejoin_problems(survey: Survey[Member], *, name: str) -> list[str]:
    """Wait for a member that systemd started at boot. A member that is stopped or crashes is started by the next stage."""
    if name in survey and (not survey[name].running or survey[name].crashing):
        return []
    return join_problems(survey, name)


def start_upgraded_member(task: Task) -> Result[Any]:
    """Start the member, unless systemd did. Wait until mariadb-upgrade has updated its system tables."""
    now = member_status(task)
    if not now.value.synced:
        return restart_member(task)
    wait_for_mariadb_upgrade(Node(task))
    return now


def _read_member(task: Task, packages: Sequence[str]) -> RoleState:
    """Read a member. The only one of a cluster has no other to wait for, so it is patched like any host."""
    release = pending_other_release(member_status(task).value.version, [f"+{package}" for package in packages])
    return RoleState(
        takes_turns=not has_one_vote(task.nornir.inventory),
        unfinished=_DRAINED if Node(task).file_state(DRAIN_FLAG) else "",
        blocker=f"the updates contain database release {release}. Run galera.upgrade first" if release else "",
    )


def _find_drained(run: Run, silent: Collection[str]) -> dict[str, str]:
    """Ask the load balancers, because a member loses its own flag when it reboots."""
    members, balancers = DB.resolve(run.inventory), LOADBALANCER - hosts(*silent)
    if len(members) <= 1 or not balancers.resolve(run.inventory):
        return {}
    states = run.read(backend_status, balancers, name="load balancers", allow_missing=True)
    run.warn(states.unreachable_problems())
    return {name: _DRAINED for state in states.values() for name in state.drained if name in members}


def _database_advice(stopped: Sequence[str], silent: Sequence[str]) -> list[str]:
    """Name the command for members that are down. Members that look healthy here may be waiting for a silent one."""
    if silent:
        return [f"Without {shorten_list([*silent, *stopped])}, the whole database may be down. Run galera.status."]
    return [f"The database is down on {shorten_list(stopped)}. Run galera.recover."] if stopped else []


MEMBER_UPKEEP = Upkeep(
    address=transfer_address,
    cluster_units={unit for product in PRODUCTS.values() for unit in product.units},
    advise=_database_advice,
    read=_read_member,
    find_unfinished=_find_drained,
    leave=stop_for_update,
    upgrade=_upgrade_member,
    rejoin=lambda name: [return_to_service(name)],
)
