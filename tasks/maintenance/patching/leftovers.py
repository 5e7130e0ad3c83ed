"""What updates leave to the operator: configuration files that were not installed."""

from collections.abc import Mapping, Sequence

from nornir.core.task import Task

from nornir_stack import Node, Result, sh

_FIND_FILES = r"find /etc -xdev \( -name '*.dpkg-dist' -o -name '*.ucf-dist' -o -name '*.rpmnew' \) 2>/dev/null | sort"


def read_leftovers(task: Task) -> Result[tuple[str, ...]]:
    """Show the new versions of configuration files that an operator has changed."""
    node = Node(task)
    return node.result(tuple(node.read(sh(_FIND_FILES, label="look for new configuration files")).lines))


def leftover_warnings(leftovers: Mapping[str, Sequence[str]]) -> list[str]:
    """Say what the operator should do with the files of each host."""
    return [
        f"{host}: compare your configuration with these new versions, then delete them: {', '.join(files)}."
        for host, files in leftovers.items()
        if files
    ]
