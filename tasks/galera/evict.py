"""`galera.evict`: stop a member that holds up the others."""

from nornir_stack import Run, chain, hosts
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.inspect_links import inspect_member
from nornir_stack.tasks.galera.planning.stalls import eviction_blockers
from nornir_stack.tasks.galera.steps.plan_to_stages import eviction_stage


@chain("galera.evict", hosts=DB)
def evict(run: Run, *, member: str) -> None:
    """Stop a slow or hanging member now, so that the others can commit.

    The run refuses unless the others reach each other and keep the quorum. It kills a server that does not apply writes. No commit is
    lost, because the others have received each one. After you have repaired the cause, `galera.recover` starts the member again.

    Args:
        member: Host of the member.
    """
    hosts(member).resolve(run.inventory)  # an unknown host is a usage error
    members = run.read(inspect_member, DB, name="members", allow_missing=True)
    if member not in members.hosts:
        run.refuse([f"{member} is not a member of the cluster."])
    if member not in members or members[member].running:
        run.refuse(eviction_blockers(members, member))
        run.include(eviction_stage(member))
    run.conclude(f"{member} is stopped. Repair it, and then run galera.recover.")
