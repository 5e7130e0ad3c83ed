"""An application rolls out, and goes back if it is not healthy: nornir-stack run rollout:shop version=2.0."""

from nornir.core.task import Task

from nornir_stack.tasks import system

HEALTH = "http://localhost:8080/health"


def shop(task: Task, *, version: str, timeout: float = 30) -> None:
    """Change the version on one host after the other. The first host that fails goes back, and ends the run."""
    system.roll_out(task, package="shop", version=version, unit="shop", url=HEALTH, timeout=timeout)
