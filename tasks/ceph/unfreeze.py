"""`ceph.unfreeze`: let a full Ceph use a part of its reserve."""

import math

from nornir.core.task import Task

from nornir_stack import Check, Node, RefusedError, Run, Survey, bind, chain, format_size, hosts
from nornir_stack.tasks.ceph.health.problems import MORE_SPACE, NO_ANSWER, answering_state
from nornir_stack.tasks.ceph.health.state import CephState, cluster_state
from nornir_stack.tasks.ceph.settings import CEPH, count_copies
from nornir_stack.tasks.ceph.users.clients import CEPH_COMMAND

_STEP_PERCENT = 3
_HIGHEST_PERCENT = 95  # at 97 % an OSD drops all requests (osd_failsafe_full_ratio), and at 100 % it cannot start
_NOTICE_SECONDS = 60.0


@chain("ceph.unfreeze", hosts=CEPH)
def unfreeze(run: Run) -> None:
    """Let a full Ceph accept writes again, so that frozen instances continue and you can delete something.

    A full Ceph blocks deletions too. The chain gives it 3 % of its space from the reserve. Make room soon afterwards, and then run
    `ceph.deploy`, which restores the reserve. If you know which instance fills Ceph, stop it first.
    """
    copies = count_copies(run.inventory)
    states = run.read(cluster_state, CEPH, name="space", allow_missing=True)
    state = answering_state(states)
    if state is None:
        raise RefusedError(NO_ANSWER, run="ceph.deploy")
    if not state.is_full:
        run.conclude("Ceph is not full, and accepts writes.")
        return

    limit = next_limit(state)
    host = hosts(next(name for name, answer in states.items() if answer.health))
    accepts_writes = Check(cluster_state, full_problems, host, timeout=_NOTICE_SECONDS)
    run.stage("use the reserve", [bind(set_full_ratio, limit=limit)], host, after=accepts_writes)
    room = (limit - state.fullest) * state.total / copies
    run.warn([f"Ceph is full again after about {format_size(room, precisely=True)}. {MORE_SPACE}"])
    run.conclude("Ceph accepts writes again, so frozen instances continue.")


def next_limit(state: CephState) -> float:
    """Return the share of an OSD at which Ceph stops the next time.

    Raises:
        RefusedError: A higher limit would not help, or the reserve is used up.
    """
    if "OSD_FULL" not in state.checks:
        raise RefusedError(
            "A pool has reached its quota, but Ceph has space. `ceph health detail` names the pool. Raise its quota."
        )
    used = math.ceil(max(state.fullest, state.full_ratio) * 100 - 1e-6)
    if used >= _HIGHEST_PERCENT:
        raise RefusedError(
            f"Ceph is {used} % full, so its reserve is used up. Raise 'ceph: file_size', or add a disk to 'ceph: disks'."
            " On a single host, declare a larger disk in place of the old one, and run ceph.replace_disk.",
            run="ceph.deploy",
        )
    return min(used + _STEP_PERCENT, _HIGHEST_PERCENT) / 100


def set_full_ratio(task: Task, *, limit: float) -> None:
    """Set the share of an OSD at which Ceph stops all writes."""
    node = Node(task)
    description = f"let Ceph fill {limit * 100:.0f} % of each OSD"
    node.change(*CEPH_COMMAND, "osd", "set-full-ratio", str(limit), description=description, idempotent=True)


def full_problems(states: Survey[CephState]) -> list[str]:
    """Check that Ceph accepts writes."""
    state = answering_state(states)
    if state is None:
        return [NO_ANSWER]
    return ["Ceph is full again. Stop the instance that fills it, and run ceph.unfreeze again."] if state.is_full else []
