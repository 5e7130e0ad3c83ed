"""A member in a few words."""

from nornir_stack import Node
from nornir_stack.tasks.galera.member.observe import read_last_member
from nornir_stack.tasks.galera.planning.health import describe_state


def summarize_member(node: Node) -> str:
    """Give the size of the cluster if this member is Synced, and otherwise its state."""
    member = read_last_member(node)
    if member.synced and member.wsrep:
        return f"Synced, cluster size {member.wsrep.size}"
    return describe_state(node.name, member)
