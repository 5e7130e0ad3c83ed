"""`galera.enable_tls`: encrypt the replication traffic of a running cluster while clients write."""

from collections.abc import Sequence
from dataclasses import dataclass

from nornir.core.task import Task

from nornir_stack import Chain, Node, RefusedError, Result, Run, Survey, chain, hosts, join_words, settings_of
from nornir_stack.tasks.galera.check_tls import TlsState, certificate_problems, observe_tls
from nornir_stack.tasks.galera.member.declared import DB, experimental_blockers
from nornir_stack.tasks.galera.planning.restart_order import RestartStep, left_drained, plan_restart_order, restart_targets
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
from nornir_stack.tasks.galera.steps.checks import check_replication
from nornir_stack.tasks.galera.steps.drain_and_restart import member_chain
from nornir_stack.tasks.galera.steps.read_restart_facts import RollingTarget, observe_target
from nornir_stack.tasks.keys.door import new_authority
from nornir_stack.tasks.loadbalancer.door import LOADBALANCER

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
    return Chain(COMMAND, _encrypt(), _refuse_unencrypted())


@chain("first restart", hosts=DB | LOADBALANCER)
def _encrypt(run: Run) -> None:
    """Restart each member that does not encrypt yet."""
    remedy = "Stop all members, set galera.tls, and run galera.deploy."
    run.refuse(experimental_blockers(run.inventory, "the change to TLS without a pause", remedy))
    survey = run.read(observe_conversion, DB | LOADBALANCER, name="encrypt", allow_missing=True)
    members = _tls_states(survey)
    plain = plain_members(members)
    if not plain:
        survey.require_all()  # a member without an answer may not encrypt
        run.explain(["All members encrypt replication traffic."])
        return
    steps = restart_steps(survey, plain)
    run.refuse(certificate_problems(members))
    run.explain(["All members restart twice, one at a time."])

    managed = _managed_certificates(survey)
    authority = find_authority(managed) or new_authority()
    run.stage("accept both", [accept_plain], hosts(*members))
    if managed:
        run.include(certificate_stage(list(managed), authority))
    run.stage("configure", [write_config], hosts(*members))
    for step in steps:
        run.include(member_chain(step, command=COMMAND))


@chain("second restart", hosts=DB | LOADBALANCER)
def _refuse_unencrypted(run: Run) -> None:
    """Restart each member that still accepts connections without a certificate."""
    survey = run.read(observe_conversion, DB | LOADBALANCER, name="refuse unencrypted", allow_missing=True)
    members = _tls_states(survey)
    run.refuse(enforcement_blockers(members))
    if is_enforced(survey):
        return
    steps = restart_steps(survey, accepting_members(members))

    run.stage("configure", [refuse_plain, write_config], hosts(*members))
    for step in steps:
        run.include(member_chain(step, command=COMMAND))
    run.include(check_replication())


def observe_conversion(task: Task) -> Result[ConversionState]:
    """Read whether a member encrypts now, and whether it may restart."""
    node = Node(task)
    target = observe_target(task).value
    if target.maintenance is None:
        return node.result(ConversionState(target))
    if settings_of(node.host, Galera).tls is False:
        raise RefusedError(f"{node.name}: galera.tls is false in the inventory. Remove it, and run the command again.")
    return node.result(ConversionState(target, observe_tls(task).value, observe_certificates(task).value))


def plain_members(members: Survey[TlsState]) -> list[str]:
    """List the members that do not encrypt, or that are stopped."""
    return [host for host, tls in members.items() if not tls.encrypted]


def accepting_members(members: Survey[TlsState]) -> list[str]:
    """List the members whose running server also accepts members without a certificate."""
    return [host for host, tls in members.items() if tls.dynamic]


def enforcement_blockers(members: Survey[TlsState]) -> list[str]:
    """Name the members that the second restart of the others would lock out."""
    plain = plain_members(members)
    if not plain:
        return []
    return [f"{join_words(plain)} would lose the cluster, because they do not encrypt yet. Run {COMMAND} again."]


def is_enforced(survey: Survey[ConversionState]) -> bool:
    """Return whether no member accepts unencrypted connections, now or after its next start, and none is still drained."""
    accepts_plain = any(tls.dynamic or tls.accepts_plain for tls in _tls_states(survey).values())
    return not accepts_plain and not left_drained(restart_targets(survey))


def _tls_states(survey: Survey[ConversionState]) -> Survey[TlsState]:
    return Survey({host: state.tls for host, state in survey.items() if state.tls})


def _managed_certificates(survey: Survey[ConversionState]) -> Survey[CertificateState]:
    managed = {}
    for host, state in survey.items():
        if state.certificates and state.certificates.managed:
            managed[host] = state.certificates
    return Survey(managed)


def restart_steps(survey: Survey[ConversionState], names: Sequence[str]) -> tuple[RestartStep, ...]:
    """Order the restarts of these members. Without names, complete what an interrupted run left: drained members, or a new configuration.

    Raises:
        RefusedError: A host does not answer, the cluster is not healthy, or it has an arbitrator.
    """
    targets = restart_targets(survey)
    members = [one.maintenance.member for _, one in targets.items() if one.maintenance]
    if names and any(member.wsrep and member.wsrep.arbitrators for member in members):
        # After its restart a member could not connect to the arbitrator, and so not join.
        raise RefusedError(
            "The cluster has an arbitrator. Stop it during the conversion (systemctl disable --now garb), run this command again, and"
            " then run galera.deploy_arbitrator, which gives the arbitrator a certificate."
        )
    return plan_restart_order(targets, members=names)
