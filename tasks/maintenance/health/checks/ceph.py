"""Ceph: its health and its space. Only on hosts that have a monitor, with or without the role."""

from collections.abc import Iterator

from nornir_stack.tasks.maintenance.health.check_definition import Context, Gauge, HealthCheck, HealthProblem
lazy from nornir_stack.tasks.ceph.door import CephState, ceph_state, find_ceph_problems, find_ceph_warnings

_HAS_MONITOR = """\
set -- /var/lib/ceph/mon/ceph-*
[ -d "$1" ] && [ -r /etc/ceph/ceph.client.admin.keyring ] && echo monitor
"""


def ceph_problems(state: CephState | None, _context: Context) -> Iterator[HealthProblem]:
    """Report what `ceph.status` reports about the cluster, and the OSDs of this host that do not serve."""
    if state is None:
        return
    stopped = [f"osd.{number} is {status}. Run ceph.deploy." for number, status in state.own_osds.items() if status != "active"]
    yield from (HealthProblem("severe", "ceph", text) for text in (*find_ceph_problems(state), *stopped))
    yield from (HealthProblem("warning", "ceph", text) for text in find_ceph_warnings(state))


def ceph_gauges(state: CephState | None) -> Iterator[Gauge]:
    """Give Prometheus the space of the cluster."""
    if state and state.total:
        yield Gauge("ceph_used_ratio", "Used share of the fullest OSD", state.fullest)
        yield Gauge("ceph_full_ratio", "Share of an OSD at which Ceph stops all writes", state.full_ratio)


CEPH: HealthCheck[CephState | None] = HealthCheck(
    name="ceph",
    script=_HAS_MONITOR,
    parse=lambda _: None,
    follow_up=lambda node: ceph_state(node.task).value,
    find_problems=ceph_problems,
    gauges=ceph_gauges,
)
