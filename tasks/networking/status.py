"""`networking.status`: show the network of a host."""

from nornir.core.task import Task

from nornir_stack import Node, Result
from nornir_stack.tasks.networking.state.observe import NetworkState, read_network


def status(task: Task) -> Result[NetworkState]:
    """Read links, addresses, routes, rules, Open vSwitch and forwarding."""
    node = Node(task)
    return node.result(read_network(node))
