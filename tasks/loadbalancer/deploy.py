"""`loadbalancer.deploy`: HAProxy with a virtual IP, on one or more load balancers."""

from __future__ import annotations

from functools import partial
from typing import TYPE_CHECKING

from nornir_stack import Chain, Check, ConnectError, Node, Plan, Stage, bind, hosts, settings_of
from nornir_stack.tasks.loadbalancer.haproxy import haproxy
from nornir_stack.tasks.loadbalancer.haproxy_config import list_backends
from nornir_stack.tasks.loadbalancer.haproxy_runtime import backend_problems, backend_status
from nornir_stack.tasks.loadbalancer.keepalived import (
    change_blockers,
    change_order,
    keepalived,
    virtual_ip_problems,
    virtual_ip_status,
)
from nornir_stack.tasks.loadbalancer.settings import LOADBALANCER, LoadBalancer
from nornir_stack.tasks.system.hostnames import hosts_file

if TYPE_CHECKING:
    from nornir.core.task import Task

    from nornir_stack import Result, Survey
    from nornir_stack.tasks.loadbalancer.keepalived import VirtualIpStatus

FAILOVER_SECONDS = 20.0  # until keepalived takes a free address after its start: four seconds, with reserve
_CHECK_SECONDS = 10.0  # a backend may restart its health endpoint just now


def deploy(*, timeout: float = 60.0) -> Chain:
    """Deploy HAProxy and its virtual IP.

    Backends stay unchanged. Each must answer at its check port before a load balancer changes. Load balancers change one at a time,
    and the one with a shared virtual IP is last.

    Args:
        timeout: Seconds until all backends must be up.
    """
    return Chain(
        "loadbalancer.deploy",
        Stage(
            "backends",
            [],
            LOADBALANCER,
            before=Check(closed_check_ports, check_port_problems, LOADBALANCER, timeout=_CHECK_SECONDS),
        ),
        Plan("haproxy", virtual_ip_status, partial(plan_load_balancers, timeout=timeout), LOADBALANCER),
        Stage(
            "virtual IP",
            [keepalived],
            LOADBALANCER,
            after=Check(virtual_ip_status, virtual_ip_problems, LOADBALANCER, timeout=FAILOVER_SECONDS),
        ),
    )


def closed_check_ports(task: Task) -> Result[dict[str, str]]:
    """List the backends that this load balancer cannot check: `ADDRESS:PORT` by host."""
    node = Node(task)
    mine = settings_of(task.host, LoadBalancer)
    backends = {
        backend.check: backend.name
        for listener in mine.listeners.values()
        for backend in list_backends(mine, listener, task.nornir.inventory)
    }
    closed = {
        name: f"{address}:{port}"
        for (address, port), name in backends.items()
        if not node.gate.read(f"connect to {address}:{port}", partial(_accepts, node, (address, port)))
    }
    return node.result(closed)


def _accepts(node: Node, target: tuple[str, int]) -> bool:
    try:
        node.connection.open_socket(target).close()
    except ConnectError:
        if not node.connection.alive:
            raise
        return False
    return True


def check_port_problems(survey: Survey[dict[str, str]]) -> list[str]:
    """Return a problem for each backend without a health endpoint."""
    return survey.missing_problems() + [
        f"{name}: no health endpoint answers {host} at {target}. Deploy the service on {name} first (a Galera member: galera.deploy)."
        for host, closed in survey.items()
        for name, target in closed.items()
    ]


def plan_load_balancers(survey: Survey[VirtualIpStatus], *, timeout: float) -> Chain:
    """Build a stage for each load balancer."""

    def others_serve(host: str) -> Check[VirtualIpStatus] | None:
        blockers = partial(change_blockers, host=host, before=survey)
        return Check(virtual_ip_status, blockers, LOADBALANCER) if len(survey.hosts) > 1 else None

    stages = [
        Stage(
            host,
            [hosts_file, haproxy, bind(keepalived, join=False)],
            hosts(host),
            before=others_serve(host),
            after=Check(backend_status, backend_problems, hosts(host), timeout=timeout),
        )
        for host in change_order(survey)
    ]
    return Chain("load balancers", *stages)
