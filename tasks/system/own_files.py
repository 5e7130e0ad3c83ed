"""Files whose content only a task of this library decides.

No package and no command writes them. So a dry run can plan them even after changes that it has left out.
"""

from nornir_stack import Node, Secret


def write_own_file(node: Node, path: str, content: str | bytes | Secret, *, mode: str = "", owner: str = "") -> bool:
    """Write such a file as `Node.write_file` does, and return whether it changed."""
    return node.write_file(path, content, mode=mode, owner=owner, ignore_pending=True)


def read_own_file(node: Node, path: str) -> str | None:
    """Return the text of such a file, or None if it does not exist."""
    return node.read_file(path, ignore_pending=True)
