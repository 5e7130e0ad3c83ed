"""Files whose content a task of this library decides.

No earlier command changes what they must contain. So a dry run plans them even after changes that it has left out.
"""

from nornir_stack import Node, Secret


def write_own_file(node: Node, path: str, content: str | bytes | Secret, *, mode: str = "", owner: str = "") -> bool:
    """Write such a file as `Node.write_file` does, and return whether it changed."""
    return node.write_file(path, content, mode=mode, owner=owner, ignore_pending=True)
