"""A node for tests of waits, with a clock that the test sets."""

from __future__ import annotations

from functools import partial
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

from nornir_stack import Node

if TYPE_CHECKING:
    from collections.abc import Callable

    import pytest


def waiting_node(patch: pytest.MonkeyPatch, clock: Callable[[], float]) -> Any:
    """Return a node that can only run the real `wait_until`. Its pauses take no time."""
    patch.setattr("nornir_stack.node.commands.time", SimpleNamespace(monotonic=clock))
    node: Any = SimpleNamespace(name="db1", dry_run=False, gate=SimpleNamespace(wait=lambda *_: None))
    node.wait_until = partial(Node.wait_until, node)
    return node
