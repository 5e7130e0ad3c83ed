"""`ceph.status`: check the health and the space of Ceph, for people and the schedule."""

from nornir_stack import Run, chain
from nornir_stack.tasks.ceph.health.problems import (
    all_problems,
    answering_state,
    cluster_warnings,
    describe_effect,
    describe_space,
    list_down_hosts,
)
from nornir_stack.tasks.ceph.health.state import cluster_state
from nornir_stack.tasks.ceph.settings import CEPH, count_copies

_SILENT_HOST = "Start the hosts that do not answer. If one is lost for good, see site.replace_machine, or ceph.replace_host."


@chain("ceph.status", hosts=CEPH)
def status(run: Run) -> None:
    """Check the health and the space of Ceph. Fail with exit code 1 and a sentence for each problem.

    Exit code 3 means warnings, for example that Ceph is 70 % full. Nova calls an instance ACTIVE even while it waits for a Ceph
    that is full or stopped, so this is the check to trust.
    """
    declared_copies = count_copies(run.inventory)
    states = run.read(cluster_state, CEPH, name="hosts", allow_missing=True)
    state = answering_state(states)
    if state:
        run.warn(cluster_warnings(state))

    problems = all_problems(states)
    down = list_down_hosts(states)
    if state and not problems:
        run.conclude(describe_space(state, state.copies or declared_copies))
        return
    effect, is_outage = describe_effect(states)
    run.conclude(effect, is_outage=is_outage, down=down)
    if state and state.is_full:
        run.refuse(problems, run="ceph.unfreeze")
    if states.missing:  # ceph.deploy would refuse
        run.refuse([*problems, _SILENT_HOST] if states.unreachable.keys() - states.failed else problems)
    run.refuse(problems, run="ceph.deploy" if down or state is None else "")
