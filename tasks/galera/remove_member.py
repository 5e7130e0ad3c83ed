"""Remove a member: `galera.remove_member`."""

from functools import partial

from nornir.core.task import Task

from nornir_stack import Chain, Check, Node, RefusedError, Run, Stage, Survey, bind, chain, hosts, join_words
from nornir_stack.tasks.galera.arbitrator import ARBITRATOR, update_members
from nornir_stack.tasks.galera.backup import backup_before_change
from nornir_stack.tasks.galera.backups.binlog_stream import stop_stream
from nornir_stack.tasks.galera.backups.observe import choose_place
from nornir_stack.tasks.galera.health_endpoint import drain
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.observe import get_member_settings, member_status, read_member
from nornir_stack.tasks.galera.member.server_unit import stop_service
from nornir_stack.tasks.galera.member.time_limits import AGREE_SECONDS
from nornir_stack.tasks.galera.planning.health import removal_problems
from nornir_stack.tasks.galera.planning.restart_order import start_command, stop_blockers
from nornir_stack.tasks.galera.setup.cluster_address import update_cluster_address
from nornir_stack.tasks.galera.steps.drain_and_restart import safe_to_stop, still_drained
from nornir_stack.tasks.galera.steps.read_restart_facts import RollingTarget, observe_target
from nornir_stack.tasks.loadbalancer.door import LOADBALANCER, set_backend_state


@chain("galera.remove_member", hosts=DB | LOADBALANCER)
def remove_member(run: Run, *, member: str, backup_first: bool = True, folder: str = "", storage_host: str = "") -> None:
    """Remove a member from the running cluster.

    The member is drained, stopped and disabled, and the others forget its address. Its data stays on its disk. Afterwards remove the
    host from the inventory, and run `loadbalancer.deploy`. A full backup is taken first from another member.

    Args:
        member: Host of the member.
        backup_first: False skips the backup.
        folder: Folder of the backup. The default is `schedule.backup_folder`, or else /var/backups/galera.
        storage_host: Host that stores the backup. The default is `schedule.backup_host`, or else the member that it is from.
    """
    folder, storage_host = choose_place(run.inventory, folder, storage_host)
    survey = run.read(observe_target, DB | LOADBALANCER, name="members", allow_missing=True)
    require_removable(survey, member)
    run.explain(describe_removal(survey, member))
    if backup_first and _is_running(survey, member):
        run.include(backup_before_change(folder=folder, storage_host=storage_host, avoid=[member]))
    run.include(removal_chain(survey, member))
    run.stage("update other members", [bind(update_cluster_address, without=member)], DB - hosts(member))
    run.stage("update arbitrators", [bind(update_members, without=member)], ARBITRATOR)


def require_removable(survey: Survey[RollingTarget], name: str) -> None:
    """Raise RefusedError if the host is not a member, or if the others are not healthy."""
    if name not in survey.hosts or (name in survey and survey[name].maintenance is None):
        raise RefusedError(f"{name} is not a member of the cluster.")
    if problems := stop_blockers(survey, name):
        raise RefusedError(f"{name} cannot be removed: {' '.join(problems)}", run=start_command(survey, name))


def describe_removal(survey: Survey[RollingTarget], name: str) -> list[str]:
    """Say which members remain, and whether the number of their votes is even."""
    members = {host: target.maintenance.member for host, target in survey.items() if target.maintenance}
    remaining = [host for host in members if host != name]
    reasons = [
        f"{join_words(remaining)} remain. Remove {name} from the inventory afterwards, or the next deployment adds it again."
    ]
    votes = len(remaining) + max((one.wsrep.arbitrators for one in members.values() if one.wsrep), default=0)
    if votes % 2 == 0:
        reasons.append(f"The cluster then has {votes} votes. If the network splits it into halves, both stop.")
    return reasons


def _is_running(survey: Survey[RollingTarget], name: str) -> bool:
    if name not in survey:
        return False
    state = survey[name].maintenance
    return state is not None and state.member.running


def removal_chain(survey: Survey[RollingTarget], name: str) -> Chain:
    """Drain a member in the load balancers that know it, and stop it. The first Ctrl-C does not interrupt this."""
    balancers = [
        host for host, one in survey.items() if one.haproxy and name in {backend.name for backend in one.haproxy.backends}
    ]
    is_removed = Check(member_status, partial(removal_problems, name=name), DB, timeout=AGREE_SECONDS, allow_missing=True)
    safe = safe_to_stop(name)
    return Chain(
        name,
        Stage("drain in load balancers", [bind(set_backend_state, server=name, state="drain")], hosts(*balancers), before=safe),
        Stage("set drain flag", [bind(drain, drained=True)], hosts(name)),
        Stage("stop", [stop_and_disable], hosts(name), before=safe, after=is_removed),
        uninterruptible=True,
        unfinished=f"{still_drained(name, 'galera.remove_member')} Or run galera.rolling_restart to return it to service.",
    )


def stop_and_disable(task: Task) -> None:
    """Stop this member, and disable its start at boot."""
    node = Node(task)
    _, product = get_member_settings(node)
    now = read_member(node)
    enabled = node.read("systemctl", "is-enabled", product.unit, exit_codes=None).text == "enabled"
    if now.running or enabled:
        stop_service(node, product.unit, verb=("disable", "--now"), diff=f"-{node.name} serves clients")
    node.run_task(stop_stream)
