"""`galera.replace_ca`: move the members to a new CA while clients write.

Members must be able to connect at any moment. So first all trust both CAs, then all get a new certificate, and then all forget the old
CA. A running provider can only add CAs, so that last step needs a restart (measured with Galera 26.4.23).
"""

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial

from nornir.core.task import Task

from nornir_stack import Check, Node, RefusedError, Result, Run, Secret, Survey, bind, chain, read_text, write_own_file
from nornir_stack.tasks.galera.member.declared import DB, has_one_vote, serves_cloud
from nornir_stack.tasks.galera.member.observe import get_member_settings
from nornir_stack.tasks.galera.member.time_limits import RETURN_SECONDS
from nornir_stack.tasks.galera.planning.restart_order import RestartStep, member_survey, plan_restart_order, rotation_problems
from nornir_stack.tasks.galera.settings import LIBRARY_TLS
from nornir_stack.tasks.galera.setup.certificates import (
    FOLDER,
    CertificateState,
    certificate_stage,
    find_authority,
    observe_certificates,
    reload_certificate,
)
from nornir_stack.tasks.galera.steps.checks import check_replication, is_complete
from nornir_stack.tasks.galera.steps.drain_and_restart import member_chain
from nornir_stack.tasks.galera.steps.read_restart_facts import observe_target
from nornir_stack.tasks.keys.door import choose_authority_text, is_valid_certificate, new_authority, read_secret_file
from nornir_stack.tasks.loadbalancer.door import LOADBALANCER, backend_status
from nornir_stack.tasks.system.door import restart_unit

NEXT_AUTHORITY = f"{FOLDER}/next-ca.key"  # exists until no member trusts the old CA any more
_BEGIN = "-----BEGIN CERTIFICATE-----"


@dataclass(frozen=True)
class Trust:
    """The certificates of the CAs that a member trusts at its next start, and the content of `NEXT_AUTHORITY`."""

    certificates: tuple[str, ...]
    next_authority: Secret | None


@chain("galera.replace_ca", hosts=DB | LOADBALANCER)
def replace_ca(run: Run) -> None:
    """Replace the library's CA and the certificates of all members, if one of their keys has leaked.

    Each member restarts once while the others serve clients. Afterwards no member accepts a certificate of the old CA. If a run was
    interrupted, run the command again. For the cluster of a cloud, `site.change_secret` does this.
    """
    if serves_cloud(run.inventory):
        raise RefusedError("The services of the cloud check the CA of this cluster too.", run="site.change_secret")
    if not has_library_authority(run):
        raise RefusedError(
            "The members have no CA of this library. Replace your own files, or encrypt the cluster with galera.enable_tls."
        )
    authority = _find_next_authority(run.read(read_trust, DB, name="trust").require_all()) or new_authority()
    replace_authority(run, authority, command="galera.replace_ca")
    run.conclude("The members have a new CA, and no longer accept the old one.")


def has_library_authority(run: Run) -> bool:
    """Tell whether the members have certificates of this library."""
    return find_authority(_read_certificates(run)) is not None


def check_authority_change(run: Run) -> None:
    """Refuse a cluster whose CA cannot be replaced now."""
    if has_library_authority(run):
        _plan_restarts(run)


def replace_authority(run: Run, authority: Secret, *, command: str, tell_clients: Callable[[str], None] | None = None) -> None:
    """Give all members this CA, unless they have only that one.

    Args:
        command: The command that continues after a failure.
        tell_clients: Gets the certificates of both CAs, before a member shows a new certificate.
    """
    states = _read_certificates(run)
    trusts = run.read(read_trust, DB, name="trust").require_all()
    has_it = all(state.authority and is_valid_certificate(state.authority, authority) for state in states.values())
    if has_it and not _find_next_authority(trusts):
        return
    steps = _plan_restarts(run)

    both = _join_certificates(authority, trusts)
    run.stage("trust both CAs", [bind(trust_both_authorities, authority=authority, certificates=both)], DB)
    if tell_clients:
        tell_clients(both)
    run.include(certificate_stage(list(states), authority, name="new certificates"))
    run.stage("forget the old CA", [bind(trust_only, authority=authority)], DB)
    if has_one_vote(run.inventory):
        _restart_only_member(run)
    for step in steps:
        run.include(member_chain(step, command=command))
    run.include(check_replication())
    run.stage("end of the change", [remove_next_authority], DB)


def _read_certificates(run: Run) -> Survey[CertificateState]:
    return run.read(observe_certificates, DB, name="CA of the members").require_all()


def _find_next_authority(trusts: Survey[Trust]) -> Secret | None:
    return next((trust.next_authority for trust in trusts.values() if trust.next_authority), None)


def _plan_restarts(run: Run) -> tuple[RestartStep, ...]:
    """Order the restarts of all members. A member that is the whole cluster has no order.

    Raises:
        RefusedError: A host does not answer, the cluster is not healthy, or it has an arbitrator.
    """
    if has_one_vote(run.inventory):
        run.stage("member", [], DB, after=is_complete())
        return ()
    targets = run.read(observe_target, DB | LOADBALANCER, name="members", allow_missing=True)
    if any(member.wsrep and member.wsrep.arbitrators for member in member_survey(targets).values()):
        raise RefusedError(
            "The cluster has an arbitrator, which has a certificate of the old CA. Stop it (systemctl disable --now garb), run this"
            " command again, and then run galera.deploy_arbitrator."
        )
    return plan_restart_order(targets, only_changed=False)


def _restart_only_member(run: Run) -> None:
    (name,) = DB.resolve(run.inventory)
    gets_clients = Check(backend_status, partial(rotation_problems, name=name), LOADBALANCER, timeout=RETURN_SECONDS)
    run.stage("restart", [restart_server], DB, after=is_complete())
    run.stage("load balancers", [], LOADBALANCER, after=gets_clients)


def read_trust(task: Task) -> Result[Trust]:
    """Read which CAs this member trusts, and the new CA of an interrupted change."""
    node = Node(task)
    certificates = tuple(_BEGIN + rest for rest in read_text(node, LIBRARY_TLS.ca).split(_BEGIN)[1:])
    return node.result(Trust(certificates, read_secret_file(node, NEXT_AUTHORITY)))


def _join_certificates(authority: Secret, trusts: Survey[Trust]) -> str:
    """Return the certificates of all CAs. The new one is first, because `write_certificates` keeps a file that begins with it."""
    present = dict.fromkeys(text for trust in trusts.values() for text in trust.certificates)
    old = [text for text in present if choose_authority_text(text, authority) != text]
    return choose_authority_text(None, authority) + "".join(old)


def trust_both_authorities(task: Task, *, authority: Secret, certificates: str) -> None:
    """Note the new CA, and let the running server trust it too."""
    node = Node(task)
    write_own_file(node, NEXT_AUTHORITY, authority, mode="0600", owner="root:root")
    write_own_file(node, LIBRARY_TLS.ca, certificates, mode="0644", owner="root:root")
    reload_certificate(node)


def trust_only(task: Task, *, authority: Secret) -> None:
    """Let the next start of this member trust only the new CA."""
    write_own_file(Node(task), LIBRARY_TLS.ca, choose_authority_text(None, authority), mode="0644", owner="root:root")


def restart_server(task: Task) -> None:
    """Restart a member that is the whole cluster. It bootstraps at each start."""
    _, product = get_member_settings(Node(task))
    restart_unit(task, unit=product.unit)


def remove_next_authority(task: Task) -> None:
    """Note that the change is complete."""
    Node(task).remove_file(NEXT_AUTHORITY)
