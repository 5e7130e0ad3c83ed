"""`galera.deploy`: create a cluster on prepared or empty hosts, or complete an existing one."""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from nornir_stack import RefusedError, Run, Survey, bind, chain, hosts, join_words
from nornir_stack.tasks import system
from nornir_stack.tasks.galera.backups.restore_markers import require_no_unfinished_restore
from nornir_stack.tasks.galera.check_tls import tls_preflight
from nornir_stack.tasks.galera.client_view.heartbeat import create_heartbeat
from nornir_stack.tasks.galera.member.declared import DB, get_vendor
from nornir_stack.tasks.galera.member.observe import last_member_status, member_status, member_status_for_start
from nornir_stack.tasks.galera.planning.bootstrap import plan_deploy
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.galera.planning.plan import Blocked, Decision
from nornir_stack.tasks.galera.planning.upgrade_blockers import parse_version
from nornir_stack.tasks.galera.settings import PARSEC_RELEASE
from nornir_stack.tasks.galera.setup.accounts import account_differences, sync_accounts
from nornir_stack.tasks.galera.setup.certificates import certificates
from nornir_stack.tasks.galera.setup.clear_text import require_encryption
from nornir_stack.tasks.galera.setup.install import (
    check_secrets,
    enable_service,
    install_packages,
    open_galera_ports,
    write_config,
)
from nornir_stack.tasks.galera.setup.lone_member import bootstrap_at_each_start
from nornir_stack.tasks.galera.setup.lost_clients import setup_blockers
from nornir_stack.tasks.galera.steps.alive_check import lost_member_stages
from nornir_stack.tasks.galera.steps.checks import (
    check_replication,
    describe_cluster,
    first_synced,
    health_stage,
    is_complete,
    members_except,
    require_members_admitted,
    require_result,
)
from nornir_stack.tasks.galera.steps.plan_to_stages import PlanContext, start_members
from nornir_stack.tasks.galera.steps.read_restart_facts import MemberMaintenance, observe_maintenance


@chain("galera.deploy", hosts=DB)
def deploy(run: Run, *, lost: Sequence[str] = ()) -> None:
    """Create the Galera cluster, or complete it.

    The members of the role `db` are installed and configured. One is bootstrapped, and the others join. A running
    cluster is never bootstrapped again, and existing data is never overwritten. If a member does not answer, the run stops.
    A member that is the whole cluster bootstraps at each start, until the inventory has a second one. If members replicate without
    TLS, the run fails at its end, unless the inventory has `galera.tls: false`.

    Args:
        lost: Members that are lost. The cluster starts without them. The run stops if one of them is alive.
    """
    prepare_members(run, tuple(lost))
    form_cluster(run, tuple(lost))
    known = run.read(last_member_status, members_except(lost), name="members", allow_missing=True)
    require_encryption(run, [name for name, member in known.items() if member.in_service])
    members = run.read(observe_maintenance, members_except(lost), name="result", allow_missing=True)
    require_result(run, members)
    run.explain(restart_advice(members))
    states = Survey({name: state.member for name, state in members.items()}, members.missing, members.hosts)
    run.conclude(describe_cluster(states, lost))


def restart_advice(members: Survey[MemberMaintenance]) -> list[str]:
    """Name the running members whose new configuration is not in effect yet."""
    waiting = [name for name, state in members.items() if state.member.running and state.configured > state.started]
    if not waiting:
        return []
    command = (
        "galera.rolling_restart" if len(members.hosts) > 1 else f"system.restart_service unit=mariadb --limit {waiting[0]}"
    )
    return [f"The new configuration of {join_words(waiting)} takes effect at the next start. Run {command}."]


def prepare_members(run: Run, lost: tuple[str, ...]) -> None:
    """Run the first half of `galera.deploy`: refuse what cannot work, then install the servers."""
    members = members_except(lost)
    members.resolve(run.inventory)  # an unknown host is a usage error
    survey = run.read(member_status, DB, name="preflight", allow_missing=True)
    run.explain(get_vendor(run.inventory).caveats)
    require_no_unfinished_restore(survey)
    require_possible_start(survey, lost)
    has_primary = any(member.primary for member in survey.values())
    if not has_primary and set(survey.missing) <= set(lost):
        for stage in lost_member_stages(lost, confirm=""):
            run.include(stage)

    tls_preflight(run, lost)
    blockers = run.read(setup_blockers, members, name="clients", allow_missing=True)
    run.refuse([blocker for of_host in blockers.values() for blocker in of_host])
    run.refuse(blockers.describe_missing(host) for host in blockers.missing if host in survey)
    require_members_admitted(run, members - hosts(*survey.missing))

    run.stage(
        "prepare",
        [last_member_status, check_secrets, system.hosts_file, install_packages, open_galera_ports],
        members,
    )


def form_cluster(run: Run, lost: tuple[str, ...]) -> None:
    """Run the second half of `galera.deploy`: configure and start the members, and create databases and users."""
    members = members_except(lost)
    run.include(certificates(lost))
    run.stage("configure", [write_config], members)
    context = PlanContext(partial(_plan_prepared, lost=lost), lost, keeps_data=True, final_checks=(check_replication(lost),))
    start_members(run, "cluster", context, observe=member_status_for_start)
    run.include(_sync_databases())
    run.include(health_stage(members))
    run.stage(
        "verify",
        [bootstrap_at_each_start, enable_service],
        members,
        after=replace(is_complete(lost), observe=last_member_status),
    )


@chain("accounts", hosts=DB)
def _sync_databases(run: Run) -> None:
    """Create databases and users. The dry run of a new cluster finds no Synced member, which ends only this chain."""
    members = run.read(last_member_status, DB, name="databases", allow_missing=True)
    writer = first_synced(members)
    versions = [parse_version(member.version) for member in members.values()]
    has_parsec = all(version and version.release >= PARSEC_RELEASE for version in versions)
    run.stage("write", [bind(sync_accounts, has_parsec=has_parsec), create_heartbeat], writer)
    differences = run.read(account_differences, writer, name="differences", allow_missing=True)
    require_result(run, differences)
    for remarks in differences.values():
        run.explain(remarks)


def require_possible_start(survey: Survey[Member], lost: tuple[str, ...]) -> None:
    """Stop before any change if a start is impossible already. Otherwise `prepare` would write configuration on foreign servers.

    If a member does not answer, `prepare` runs on the others, and `cluster` stops.
    """
    plan = _plan_prepared(survey, lost=(*lost, *survey.missing))
    if isinstance(plan, Blocked) and len(survey):
        raise RefusedError(plan.reason, run=plan.run)


def _plan_prepared(survey: Survey[Member], *, lost: tuple[str, ...]) -> Decision:
    """Plan as if `prepare` had installed all servers. In a dry run it did not."""
    installed = {name: replace(member, installed=True) for name, member in survey.items()}
    return plan_deploy(replace(survey, answers=installed), lost=lost)
