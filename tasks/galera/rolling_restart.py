"""`galera.rolling_restart`: restart members one at a time, also with newer packages of the same release."""

from collections.abc import Sequence

from nornir.core.task import Task

from nornir_stack import Node, Result, Run, Survey, bind, chain
from nornir_stack.tasks.galera.check_tls import tls_preflight
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.observe import read_member, require_no_leftovers
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.galera.planning.restart_order import plan_restart_order
from nornir_stack.tasks.galera.planning.upgrade_blockers import pending_other_release
from nornir_stack.tasks.galera.setup.package_upgrade import read_upgrade, refresh_package_lists, replace_server
from nornir_stack.tasks.galera.steps.checks import check_replication, conclude_with_members
from nornir_stack.tasks.galera.steps.drain_and_restart import member_chain
from nornir_stack.tasks.galera.steps.read_restart_facts import RollingTarget, observe_target
from nornir_stack.tasks.loadbalancer.door import LOADBALANCER

_PREFLIGHT_SECONDS = 180.0  # package managers may answer slowly


@chain("galera.rolling_restart", hosts=DB | LOADBALANCER)
def rolling_restart(run: Run, *, members: Sequence[str] = (), upgrade: bool = False, only_changed: bool = True) -> None:
    """Restart members one at a time, if their configuration or their server's binary changed.

    Each member is drained, restarted, and returned to service. The member that takes the writes is last. Before each step all
    members must be Synced, without an SST or a backup, and all load balancers must be healthy. The first problem ends the run, and
    the other members keep serving clients. A new run first completes the member that is still drained.

    Args:
        members: Restart only these members, in any case.
        upgrade: Also install newer packages of the same MariaDB release.
        only_changed: False restarts all members.
    """
    tls_preflight(run)
    if upgrade:
        run.stage("package lists", [refresh_package_lists], DB)

    observe = bind(observe_target, upgrade=upgrade).with_timeout(_PREFLIGHT_SECONDS)
    survey = run.read(observe, DB | LOADBALANCER, name="members", allow_missing=True)
    steps = plan_restart_order(survey, members=tuple(members), only_changed=only_changed)
    if upgrade and (problems := release_problems(survey)):
        run.refuse([f"No member restarts: {' '.join(problems)}"])
    if not steps:
        run.explain(["No member needs a restart."])
        return
    run.explain([f"{step.why}." for step in steps])

    for step in steps:
        state = survey[step.name].maintenance
        has_packages = upgrade and state and state.pending
        run.include(member_chain(step, command="galera.rolling_restart", upgrade=upgrade_member if has_packages else None))
    run.include(check_replication())
    conclude_with_members(run)


def release_problems(survey: Survey[RollingTarget]) -> list[str]:
    """Find members whose newer packages are from another release. `galera.upgrade` has the checks for that."""
    known = {name: target.maintenance for name, target in survey.items() if target.maintenance}
    releases = {name: pending_other_release(one.member.version, one.pending) for name, one in known.items()}
    return [
        f"{name}: the newer packages are from another release ({release}). Run galera.upgrade."
        for name, release in releases.items()
        if release
    ]


def upgrade_member(task: Task) -> Result[Member]:
    """Install the newest packages on this member, and restart it."""
    node = Node(task)
    now = read_member(node)
    require_no_leftovers(node, now)
    replace_server(node, now, read_upgrade(node))
    return node.result(lambda: read_member(node))
