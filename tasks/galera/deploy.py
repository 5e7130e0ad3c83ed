"""`galera.deploy`: create a cluster on prepared or empty hosts, or complete an existing one."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

from nornir_stack import Chain, Plan, RefusedError, Stage, bind, hosts
from nornir_stack.tasks.galera.alive_check import lost_member_stages
from nornir_stack.tasks.galera.checks import health_stage, is_complete, members_except, on_first_synced, replication_checks
from nornir_stack.tasks.galera.member.observe import last_member_status, member_status, member_status_for_start
from nornir_stack.tasks.galera.planning.bootstrap import plan_deploy
from nornir_stack.tasks.galera.planning.compatibility import parse_version
from nornir_stack.tasks.galera.planning.plan import Blocked
from nornir_stack.tasks.galera.settings import PARSEC_RELEASE
from nornir_stack.tasks.galera.setup.accounts import account_differences, sync_accounts
from nornir_stack.tasks.galera.setup.certificates import certificates
from nornir_stack.tasks.galera.setup.install import (
    check_percona_release,
    check_secrets,
    enable_service,
    install_packages,
    open_galera_ports,
    write_config,
)
from nornir_stack.tasks.galera.setup.lost_clients import observe_new_config, refuse_lost_clients
from nornir_stack.tasks.galera.stages import PlanContext, build_chain
from nornir_stack.tasks.galera.tls_check import tls_preflight
from nornir_stack.tasks.galera.vendors import DB
from nornir_stack.tasks.system.hostnames import hosts_file

if TYPE_CHECKING:
    from collections.abc import Sequence

    from nornir_stack import Survey
    from nornir_stack.tasks.galera.planning.member import Member
    from nornir_stack.tasks.galera.planning.plan import Decision


def deploy(*, lost: Sequence[str] = ()) -> Chain:
    """Create the Galera cluster, or complete it.

    The members of the role `db` are installed and configured. One is bootstrapped, and the others join. A running
    cluster is never bootstrapped again, and existing data is never overwritten. If a member does not answer, the run stops.

    Args:
        lost: Members that are lost. The cluster starts without them. The run stops if one of them is alive.
    """
    lost = tuple(lost)
    members = members_except(lost)
    context = PlanContext(partial(_plan_prepared, lost=lost), lost, keeps_data=True, final_checks=replication_checks(lost))
    return Chain(
        "galera.deploy",
        Plan("preflight", member_status, partial(_preflight, lost=lost), DB),
        tls_preflight(lost),
        Plan("clients", observe_new_config, refuse_lost_clients, members),
        Stage(
            "prepare",
            [last_member_status, check_secrets, check_percona_release, hosts_file, install_packages, open_galera_ports],
            members,
        ),
        certificates(lost),
        Stage("configure", [write_config], members),
        Plan("cluster", member_status_for_start, partial(build_chain, context=context), DB),
        Plan("databases", last_member_status, _sync_databases, DB),
        health_stage(members),
        Stage("verify", [enable_service], members, after=replace(is_complete(lost), observe=last_member_status)),
    )


def _sync_databases(survey: Survey[Member]) -> Chain:
    versions = [parse_version(member.version) for _, member in survey.items()]
    has_parsec = all(version and version.release >= PARSEC_RELEASE for version in versions)
    chain = on_first_synced(survey, tasks=(bind(sync_accounts, has_parsec=has_parsec),), name="databases")
    writer = next(host for host, member in survey.items() if member.synced)
    return Chain("databases", *chain.parts, Plan("differences", account_differences, _name_differences, hosts(writer)))


def _name_differences(survey: Survey[tuple[str, ...]]) -> Chain:
    return Chain("differences", reasons=[remark for _, remarks in survey.items() for remark in remarks])


def _preflight(survey: Survey[Member], *, lost: tuple[str, ...]) -> Chain:
    """Stop before any change if a start is impossible already. Otherwise `prepare` would write configuration on foreign servers.

    If a member does not answer, `prepare` runs on the others, and `cluster` stops.
    """
    plan = _plan_prepared(survey, lost=(*lost, *survey.missing))
    if isinstance(plan, Blocked) and len(survey):
        raise RefusedError(plan.reason, run=plan.run)
    if set(survey.missing) - set(lost):
        return Chain("preflight")
    has_primary = any(member.primary for _, member in survey.items())
    return Chain("preflight", *([] if has_primary else lost_member_stages(lost, confirm="")))


def _plan_prepared(survey: Survey[Member], *, lost: tuple[str, ...]) -> Decision:
    """Plan as if `prepare` had installed all servers. In a dry run it did not."""
    installed = {name: replace(member, installed=True) for name, member in survey.items()}
    return plan_deploy(replace(survey, answers=installed), lost=lost)
