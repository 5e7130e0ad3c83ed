"""Tell members, arbitrators and load balancers which members are given up, and which may return."""

from collections.abc import Sequence
from datetime import UTC, datetime

from nornir_stack import Chain, Run, Survey, bind, chain, hosts, role, settings_of
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.exclusions import apply_exclusions, read_exclusions
from nornir_stack.tasks.galera.planning.given_up import known_exclusions
from nornir_stack.tasks.galera.planning.member import Exclusion, Member
from nornir_stack.tasks.galera.settings import Galera
from nornir_stack.tasks.loadbalancer.door import LOADBALANCER, BackendAdminState, backend_status, set_backend_state


def share_exclusions(
    survey: Survey[Member], lost: Sequence[str], *, give_up: Sequence[str] = (), seqno: int = -1, readmit: Sequence[str] = ()
) -> list[Chain]:
    """Return the step that gives all hosts the same exclusions. A cluster that never gave up a member needs none.

    Args:
        give_up: Members to exclude from now on.
        seqno: Where the cluster goes on without them.
        readmit: Members whose exclusion ends.
    """
    known = known_exclusions(survey, ending=readmit)
    if not known and not give_up:
        return []

    @chain("given-up members", hosts=DB)
    def share(run: Run) -> None:
        now = datetime.now(UTC).isoformat()
        exclusions = list(known)
        for name in give_up:
            address = settings_of(run.inventory.hosts[name], Galera).address
            exclusions.append(Exclusion(name, str(address), now, seqno))

        # An arbitrator would relay the messages of a member that the others do not talk to.
        arbitrators = run.read(read_exclusions, role("arbitrator"), name="arbitrators", allow_missing=True)
        if not all(exclusion.has_ended for exclusion in exclusions) or readmit:
            advice = "It does not know which members are given up. When it is back, run galera.recover."
            run.warn([arbitrators.describe_missing(name, advice) for name in arbitrators.missing])
        _change_backends(run, readmit, "drain", "ready", lost=lost)
        members = [name for name in survey if name not in lost]
        run.stage("record", [bind(apply_exclusions, exclusions=tuple(exclusions))], hosts(*members, *arbitrators))
        _change_backends(run, give_up, "ready", "drain", lost=lost)

    return [share()]


def _change_backends(
    run: Run, names: Sequence[str], old: BackendAdminState, new: BackendAdminState, *, lost: Sequence[str]
) -> None:
    """Change the state of members in the load balancers that answer.

    A given-up member is drained, because it would pass the health checks if it formed a cluster apart from the others.
    """
    if not names:
        return
    balancers = run.read(backend_status, LOADBALANCER - hosts(*lost), name=f"load balancers before {new}", allow_missing=True)
    run.explain(balancers.missing_problems())
    for name in names:
        selected = [host for host, haproxy in balancers.items() if old in haproxy.states_of(name)]
        if selected:
            run.stage(f"{new} {name}", [bind(set_backend_state, server=name, state=new)], hosts(*selected))
