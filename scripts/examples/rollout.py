"""An application rolls out, and goes back if it is not healthy: nornir-stack run rollout:shop version=2.0."""

from nornir.core.task import Task

from nornir_stack import Node, NornirStackError, interrupts_host
from nornir_stack.tasks import system


@interrupts_host
def shop(task: Task, *, version: str, timeout: float = 30) -> None:
    """Change the version on one host after the other. The first host that fails goes back, and ends the run."""
    before = system.packages(task, present=["shop"]).value
    try:
        run_version(task, version, timeout)
    except NornirStackError:
        run_version(task, before["shop"], timeout)
        raise


def run_version(task: Task, version: str, timeout: float) -> None:
    """Install a version, and wait until it is healthy."""
    system.packages(task, present=[f"shop={version}"])
    Node(task).run_task(system.restart_if_stale, unit="shop", files=["/opt/shop"])
    system.wait_for(task, url="http://localhost:8080/health", timeout=timeout)
