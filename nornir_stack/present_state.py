"""Read the host as it is now, also in a dry run that has left out earlier changes.

Use these functions if the answer does not depend on those changes, or if the task plans correctly from an old answer. For
example, the configuration of a package that a dry run has not installed counts as empty, so the plan has all its options.
"""

from collections.abc import Collection
from typing import Any

from nornir_stack.commands import Command, Output
from nornir_stack.node import Node
from nornir_stack.secret import Secret
lazy from nornir_stack.connections.mysql import MySqlClient


def observe(node: Node, *argv: str | Command, exit_codes: Collection[int] | None = (0,), timeout: float = 60) -> Output:
    """Run a command as `Node.read` does, even if a dry run has left out earlier changes."""
    return node.read(*argv, exit_codes=exit_codes, timeout=timeout, ignore_pending=True)


def succeeds(node: Node, *argv: str | Command) -> bool:
    """Return whether a command that changes nothing has the exit code 0."""
    return observe(node, *argv, exit_codes=None).ok


def is_active(node: Node, unit: str) -> bool:
    """Return whether a unit of systemd runs."""
    return succeeds(node, "systemctl", "is-active", "--quiet", unit)


def has_file(node: Node, path: str) -> bool:
    """Return whether a file or folder exists."""
    return node.file_state(path, ignore_pending=True) is not None


def find_text(node: Node, path: str) -> str | None:
    """Return the text of a file, or None if it does not exist."""
    return node.read_file(path, ignore_pending=True)


def read_text(node: Node, path: str) -> str:
    """Return the text of a file. A missing one counts as empty."""
    return find_text(node, path) or ""


def read_rows(sql: MySqlClient, query: str, *values: object) -> list[dict[str, Any]]:
    """Return the rows of a query. A change of one account or table says nothing about the next one."""
    return sql.read(query, *values, ignore_pending=True)


def write_own_file(node: Node, path: str, content: str | bytes | Secret, *, mode: str = "", owner: str = "") -> bool:
    """Write a file whose content no earlier change affects, so that a dry run always plans it. Return whether it changed."""
    return node.write_file(path, content, mode=mode, owner=owner, ignore_pending=True)
