"""`loadbalancer.deploy`: HAProxy with a virtual IP, on one or more load balancers."""

from functools import partial

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Check, Duration, Node, Result, Run, Survey, bind, chain, hosts, join_words, probe_port, settings_of
from nornir_stack.tasks import system
from nornir_stack.tasks.loadbalancer.backend_states import backend_problems, backend_status
from nornir_stack.tasks.loadbalancer.haproxy import haproxy
from nornir_stack.tasks.loadbalancer.haproxy_config import list_backends
from nornir_stack.tasks.loadbalancer.keepalived import (
    change_blockers,
    change_order,
    keepalived,
    virtual_ip_problems,
    virtual_ip_status,
)
from nornir_stack.tasks.loadbalancer.keepalived_config import require_vrrp_secrets
from nornir_stack.tasks.loadbalancer.settings import FAILOVER_SECONDS, LOADBALANCER, LoadBalancer, load_balancers

_CHECK_SECONDS = 10.0  # a backend may restart its health endpoint just now


@chain("loadbalancer.deploy", hosts=LOADBALANCER)
def deploy(run: Run, *, timeout: Duration = 60.0) -> None:
    """Deploy HAProxy and its virtual IP.

    Backends stay unchanged. Each must answer at its check port before a load balancer changes. Load balancers change one at a time,
    and the one with a shared virtual IP is last.

    Args:
        timeout: Seconds until all backends must be up.
    """
    require_vrrp_secrets(run.inventory)
    backends_answer = Check(closed_check_ports, check_port_problems, LOADBALANCER, timeout=_CHECK_SECONDS)
    run.stage("backends", [], LOADBALANCER, before=backends_answer)

    balancers = run.read(virtual_ip_status, LOADBALANCER, name="haproxy", allow_missing=True)
    tasks = (system.hosts_file, haproxy, bind(keepalived, join=False))
    for host in change_order(balancers):
        others_serve = None
        if len(balancers.hosts) > 1:
            others_serve = Check(
                virtual_ip_status, partial(change_blockers, host=host, before=balancers), LOADBALANCER, allow_missing=True
            )
        backends_are_up = Check(backend_status, backend_problems, hosts(host), timeout=timeout)
        run.stage(host, tasks, hosts(host), before=others_serve, after=backends_are_up)

    has_one_owner = Check(virtual_ip_status, virtual_ip_problems, LOADBALANCER, timeout=FAILOVER_SECONDS)
    run.stage("virtual IP", [keepalived], LOADBALANCER, after=has_one_owner)
    run.conclude(describe_listeners(run.inventory))


def describe_listeners(inventory: Inventory) -> str:
    """Say where clients connect. The text is empty without a load balancer."""
    listeners = []
    for balancer in load_balancers(inventory).values():
        address = balancer.virtual_address
        listeners += [f"{name} at {address} port {listener.port}" for name, listener in balancer.listeners.items()]
    return f"Clients can connect: {join_words(list(dict.fromkeys(listeners)))}." if listeners else ""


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
        if node.gate.read(f"connect to {address}:{port}", partial(probe_port, node, (address, port)))
    }
    return node.result(closed)


def check_port_problems(survey: Survey[dict[str, str]]) -> list[str]:
    """Return a problem for each backend without a health endpoint."""
    return survey.missing_problems() + [
        f"{name}: no health endpoint answers {host} at {target}. Deploy the service on {name} first (a Galera member: galera.deploy)."
        for host, closed in survey.items()
        for name, target in closed.items()
    ]
