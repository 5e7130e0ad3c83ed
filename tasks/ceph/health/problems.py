"""What the state of Ceph means for its users. No host is contacted."""

from collections.abc import Sequence
from functools import partial

from nornir_stack import Check, Survey, format_size
from nornir_stack.tasks.ceph.health.state import IS_FULL, CephState, cluster_state
from nornir_stack.tasks.ceph.settings import CEPH, RECOVERY_SECONDS
from nornir_stack.tasks.ceph.space_limits import FULL

MORE_SPACE = "Delete volumes, snapshots or images, or add space in the inventory (ceph: disks, file_size) and run ceph.deploy."
NO_ANSWER = "The monitors of Ceph do not answer. To start them, run ceph.deploy."
_PAUSED = "Ceph is paused, so instances wait for their disks. Run `ceph osd unpause` on one of its hosts."
_ALMOST_FULL = frozenset({"OSD_BACKFILLFULL", "POOL_BACKFILLFULL"})
_FILLING = frozenset({"OSD_NEARFULL", "POOL_NEARFULL"})
# These are only warnings for Ceph, but one more failure may stop it, or its space is unknown.
_SEVERE = frozenset({"MGR_DOWN", "MON_DOWN", "OSD_DOWN", "PG_AVAILABILITY"})


def answering_state(states: Survey[CephState]) -> CephState | None:
    """Return the state from the first host that reaches the monitors."""
    return next((state for state in states.values() if state.health), None)


def cluster_problems(state: CephState) -> list[str]:
    """List what stops clients, or soon will."""
    if not state.health:
        return [NO_ANSWER]
    problems = [_PAUSED] if state.is_paused else []
    if state.is_full:
        problems.append(f"Ceph is full ({_percent(state.fullest)}), and has stopped all writes. Run ceph.unfreeze.")
    elif _ALMOST_FULL.intersection(state.checks):
        problems.append(_describe_filling(state))
    if state.is_laggy and "SLOW_OPS" in state.checks:  # either alone also happens under load, and passes
        problems.append("Requests to Ceph hang in laggy placement groups. Run ceph.rolling_restart.")
    severe = {*_SEVERE, *state.errors} - IS_FULL
    return problems + [f"Ceph reports {name}: {message}." for name, message in state.checks.items() if name in severe]


def cluster_warnings(state: CephState) -> list[str]:
    """List what an operator should fix before it becomes a problem."""
    warnings = []
    if _FILLING.intersection(state.checks) and not (IS_FULL | _ALMOST_FULL).intersection(state.checks):
        warnings.append(_describe_filling(state))
    if state.full_ratio > FULL:
        warnings.append(f"Ceph may use its reserve, up to {_percent(state.full_ratio)}. After you made room, run ceph.deploy.")
    explained = {*IS_FULL, *_ALMOST_FULL, *_FILLING, *_SEVERE, *state.errors}
    return warnings + [f"Ceph reports {name}: {message}." for name, message in state.checks.items() if name not in explained]


def osd_problems(host: str, state: CephState) -> list[str]:
    """List the OSDs of a host that do not serve clients."""
    return [
        f"{host}: osd.{number} is {status} (see /var/log/ceph/ceph-osd.{number}.log)."
        for number, status in state.own_osds.items()
        if status != "active"
    ]


def all_problems(states: Survey[CephState]) -> list[str]:
    """List the problems of the cluster and of all its hosts."""
    problems = states.missing_problems()
    if states:
        problems += cluster_problems(answering_state(states) or CephState())
    for host, state in states.items():
        problems += [
            f"{problem} To start it, run ceph.deploy. If its disk is broken, run ceph.replace_disk."
            for problem in osd_problems(host, state)
        ]
    return problems


def list_down_hosts(states: Survey[CephState]) -> list[str]:
    """List the hosts that do not answer, or that have an OSD out of service."""
    return [*states.missing, *(host for host, state in states.items() if osd_problems(host, state))]


def describe_effect(states: Survey[CephState]) -> tuple[str, bool]:
    """Say what the problems mean for clients, the severity first. The flag tells whether this is an outage."""
    state, down = answering_state(states), list_down_hosts(states)
    if not states:  # the fault may be that of this computer
        return "Storage may be down: no host of Ceph could be read.", True
    if state is None:
        return "Storage down: Ceph does not answer, so instances wait for their disks.", True
    if state.is_full:
        return "Storage down: Ceph is full, so instances that write are frozen.", True
    if state.is_paused or "PG_AVAILABILITY" in state.checks or (down and len(down) >= state.copies):
        return "Storage down: data are not available, so instances wait for their disks.", True
    if down:
        return f"Storage degraded: Ceph works with {len(states.hosts) - len(down)} of {len(states.hosts)} hosts.", False
    return "Storage at risk: Ceph works, but has problems.", False


def describe_space(state: CephState, copies: int) -> str:
    """Say how much space clients have used, and how much they can use."""
    space = f"{format_size(state.used / copies, precisely=True)} of {format_size(state.total * FULL / copies, precisely=True)} are used"
    if copies == 1:
        return f"Ceph works: {space}. It has one copy, so a lost disk loses the data."
    return f"Ceph works: {space}, with {copies} copies."


def service_problems(states: Survey[CephState]) -> list[str]:
    """List why Ceph does not serve all data yet. Unlike `all_problems`, this accepts a Ceph that is full."""
    problems = states.missing_problems()
    for host, state in states.items():
        problems += osd_problems(host, state)
    answer = answering_state(states)
    if answer is None:
        return [*problems, NO_ANSWER]
    if not answer.total:
        problems.append("The manager of Ceph does not know the space of the OSDs yet.")
    return problems + [f"Ceph reports {name}: {message}." for name, message in answer.checks.items() if name in _SEVERE]


def redundancy_problems(states: Survey[CephState]) -> list[str]:
    """List why a host may not stop: the others might not have all data."""
    problems = service_problems(states)
    state = answering_state(states)
    if state and not state.is_clean:
        problems.append("Ceph is still copying data. `ceph status` on one of its hosts shows the progress.")
    return problems


def guard(names: Sequence[str]) -> Check[CephState]:
    """Check that a host of Ceph may be interrupted. The only host always may, because waiting would not help."""
    problems = partial(interruption_problems, names=tuple(names))
    return Check(cluster_state, problems, CEPH, timeout=RECOVERY_SECONDS, allow_missing=True)


def interruption_problems(states: Survey[CephState], *, names: Sequence[str]) -> list[str]:
    """List why these hosts may not be interrupted. A host that has the role, but no Ceph yet, is not a member."""
    new = [host for host, state in states.items() if not (state.health or state.own_osds)]
    members = [host for host in states.hosts if host not in new]
    if len(members) <= 1 or set(names).issubset(new):
        return []
    return redundancy_problems(states)


def _describe_filling(state: CephState) -> str:
    return f"Ceph is {_percent(state.fullest)} full. At {_percent(state.full_ratio)}, instances that write freeze. {MORE_SPACE}"


def _percent(share: float) -> str:
    return f"{share * 100:.0f} %"
