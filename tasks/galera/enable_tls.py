"""`galera.enable_tls`: encrypt the replication traffic of a running cluster while clients write."""

from __future__ import annotations

from dataclasses import dataclass
from typing import TYPE_CHECKING

from nornir_stack import Chain, Node, Plan, RefusedError, Stage, Survey, hosts, settings_of
from nornir_stack.tasks.galera.checks import replication_checks
from nornir_stack.tasks.galera.planning.restart_order import left_drained, plan_restart_order
from nornir_stack.tasks.galera.restart_preflight import RollingTarget, observe_target
from nornir_stack.tasks.galera.rolling import member_chain
from nornir_stack.tasks.galera.settings import Galera
from nornir_stack.tasks.galera.setup.certificates import (
    CertificateState,
    accept_plain,
    certificate_stage,
    find_authority,
    observe_certificates,
    refuse_plain,
)
from nornir_stack.tasks.galera.setup.install import write_config
from nornir_stack.tasks.galera.tls_check import TlsState, certificate_problems, observe_tls
from nornir_stack.tasks.galera.vendors import DB
from nornir_stack.tasks.loadbalancer.settings import LOADBALANCER
from nornir_stack.tasks.system.authority import new_authority
from nornir_stack.text import join_words

if TYPE_CHECKING:
    from collections.abc import Sequence

    from nornir.core.task import Task

    from nornir_stack import Result

COMMAND = "galera.enable_tls"


@dataclass(frozen=True)
class ConversionState:
    """A host during the conversion. Load balancers have only `target`."""

    target: RollingTarget
    tls: TlsState | None = None
    certificates: CertificateState | None = None


def enable_tls() -> Chain:
    """Encrypt the replication traffic of a running cluster.

    All members restart twice, one at a time, while the others serve clients. After the first restart a member encrypts, and also accepts
    members that do not. After the second restart it accepts only members with a certificate. If a run was interrupted, run the command
    again. The library creates the certificates, unless `galera.tls` names files.
    """
    selector = DB | LOADBALANCER
    return Chain(
        COMMAND,
        Plan("encrypt", observe_conversion, plan_encryption, selector),
        Plan("refuse unencrypted", observe_conversion, plan_enforcement, selector),
    )


def observe_conversion(task: Task) -> Result[ConversionState]:
    """Read whether a member encrypts now, and whether it may restart."""
    node = Node(task)
    target = observe_target(task).value
    if target.maintenance is None:
        return node.result(ConversionState(target))
    if settings_of(node.host, Galera).tls is False:
        raise RefusedError(f"{node.name}: galera.tls is false in the inventory. Remove it, and run the command again.")
    return node.result(ConversionState(target, observe_tls(task).value, observe_certificates(task).value))


def plan_encryption(survey: Survey[ConversionState]) -> Chain:
    """Plan the first restart of each member that does not encrypt yet.

    Raises:
        RefusedError: A host does not answer, the cluster is not healthy, or the certificates of the operator have problems.
    """
    members = {host: one for host, one in survey.items() if one.tls}
    plain = [host for host, one in members.items() if one.tls and not one.tls.encrypted]
    if not plain:
        survey.require_all()  # a member without an answer may not encrypt
        return Chain("no change", reasons=["All members encrypt replication traffic."])
    restarts = _restart_chains(survey, plain)
    if problems := certificate_problems(Survey({host: one.tls for host, one in members.items() if one.tls})):
        raise RefusedError("\n".join(problems))
    managed = {host: one.certificates for host, one in members.items() if one.certificates and one.certificates.managed}
    authority = find_authority(Survey(managed)) or new_authority()
    return Chain(
        "encrypt",
        Stage("accept both", [accept_plain], hosts(*members)),
        *([certificate_stage(list(managed), authority)] if managed else []),
        Stage("configure", [write_config], hosts(*members)),
        *restarts,
        reasons=["All members restart twice, one at a time."],
    )


def plan_enforcement(survey: Survey[ConversionState]) -> Chain:
    """Plan the second restart: members stop accepting connections without a certificate.

    Raises:
        RefusedError: The cluster is not healthy, or a member does not encrypt yet.
    """
    members = {host: one for host, one in survey.items() if one.tls}
    if plain := [host for host, one in members.items() if one.tls and not one.tls.encrypted]:
        raise RefusedError(f"{join_words(plain)} would lose the cluster, because they do not encrypt yet. Run {COMMAND} again.")
    open_members = [host for host, one in members.items() if one.tls and one.tls.dynamic]
    targets = _targets(survey)
    if (
        not open_members
        and not left_drained(targets)
        and not any(one.tls and one.tls.accepts_plain for one in members.values())
    ):
        return Chain("no change")
    restarts = _restart_chains(survey, open_members)
    return Chain(
        "refuse unencrypted",
        Stage("configure", [refuse_plain, write_config], hosts(*members)),
        *restarts,
        *replication_checks(),
    )


def _targets(survey: Survey[ConversionState]) -> Survey[RollingTarget]:
    return Survey(
        {host: one.target for host, one in survey.items()}, survey.missing, survey.hosts, connect_reasons=survey.connect_reasons
    )


def _restart_chains(survey: Survey[ConversionState], names: Sequence[str]) -> list[Chain]:
    """Restart these members. Without names, complete what an interrupted run left: drained members, or a new configuration."""
    targets = _targets(survey)
    members = [one.maintenance.member for _, one in targets.items() if one.maintenance]
    if names and any(member.wsrep and member.wsrep.arbitrators for member in members):
        # After its restart a member could not connect to the arbitrator, and so not join.
        raise RefusedError(
            "The cluster has an arbitrator. Stop it during the conversion (systemctl disable --now garb), run this command again, and"
            " then run galera.deploy_arbitrator, which gives the arbitrator a certificate."
        )
    return [member_chain(step, command=COMMAND) for step in plan_restart_order(targets, members=names)]
