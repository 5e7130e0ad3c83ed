"""Check that hosts answer by SSH."""

from nornir.core.task import Task

from nornir_stack import Check, Node, Result, Selector, Survey


def ssh_check(hosts: Selector, *, timeout: float) -> Check[str]:
    """Return a check that waits until all hosts answer by SSH."""
    return Check(ping_ssh, Survey.missing_problems, hosts, timeout=timeout)


def ping_ssh(task: Task) -> Result[str]:
    """Log in by SSH. Return the release of the kernel."""
    node = Node(task)
    return node.result(node.read("uname", "-r").text)
