"""Change the static routes of FRR on a host with a shell, which has the same rollback as any other host."""

from collections.abc import Sequence
from ipaddress import IPv4Network

from nornir_stack import Command, Node, RefusedError, Rollback, apply_with_rollback, command
from nornir_stack.tasks.networking.router.dialects import DIALECTS, StaticRoute
from nornir_stack.tasks.networking.router.reading import RouterRoutes, describe_change
from nornir_stack.tasks.networking.settings import ROLLBACK_SECONDS

_FRR = DIALECTS["frr"]


def change_frr_routes(node: Node, desired: Sequence[StaticRoute], managed: Sequence[IPv4Network]) -> None:
    """Configure exactly these routes to the `managed` networks, and save them."""
    routes = RouterRoutes(lambda line: node.read("vtysh", "-c", line).stdout, _FRR, managed)
    add, remove = routes.plan(desired)
    is_saved = routes.is_saved()

    def find_problems(_: Node) -> list[str]:
        problem = routes.find_difference(desired) or routes.find_inactive(desired)
        return [problem] if problem else []

    if add or remove:
        undo = _FRR.lines(remove, add)
        if is_saved:
            undo.append(f"no {_FRR.unsaved_mark}")
        apply_with_rollback(
            node,
            [_configure(line) for line in (_FRR.unsaved_mark, *_FRR.lines(add, remove))],
            rollback=Rollback(restore=[_configure(line) for line in undo]),
            check=find_problems,
            timeout=ROLLBACK_SECONDS,
            why=describe_change([], remove),
        )
    elif problem := routes.find_inactive(desired):
        raise RefusedError(f"{node.name}: {problem}")
    elif is_saved:
        return
    # The mark goes only when the routes are saved.
    node.change("vtysh", "-c", _FRR.save)
    node.change(_configure(f"no {_FRR.unsaved_mark}"))
    node.change("vtysh", "-c", _FRR.save)


def _configure(line: str) -> Command:
    return command("vtysh", "-c", "configure terminal", "-c", line)
