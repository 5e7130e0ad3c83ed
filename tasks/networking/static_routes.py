"""Configure the static routes to public networks on the upstream router."""

from dataclasses import dataclass
from typing import ClassVar, Literal

from nornir.core.task import Task

from nornir_stack import Node, Result, settings_of
from nornir_stack.tasks.networking.links import links
from nornir_stack.tasks.networking.router.command_line import RouterCli
from nornir_stack.tasks.networking.router.dialects import DIALECTS
from nornir_stack.tasks.networking.router.frr_host import change_frr_routes
from nornir_stack.tasks.networking.router.uplink_routes import upstream_routes


@dataclass(frozen=True, kw_only=True)
class RouterSettings:
    """An upstream router. `linux` is a router with a shell: its routes are in the same files as its `networking`."""

    key: ClassVar[str] = "router"

    dialect: Literal["cisco", "frr", "vyos", "linux"] = "cisco"


def static_routes(task: Task) -> Result[tuple[str, ...]]:
    """Configure static routes to all public networks that hosts of the inventory route.

    Routes to networks that are no longer routed are removed. Routes to other networks stay. The configuration is saved after
    the router uses all routes and a new login has worked. The value has the routes.

    Raises:
        RolledBackError: The router refused a route or a login, or does not use a route. It has its former routes again.
        RollbackError: The same, but some former routes did not come back.
        RefusedError: Nothing changed. A route is not in use, or no timer would undo a lockout.
    """
    node = Node(task)
    dialect = settings_of(task.host, RouterSettings).dialect
    desired, managed = upstream_routes(task.nornir.inventory)
    if dialect == "linux":
        node.run_task(links)
    elif dialect == "frr" and task.host.get("connection") != "netmiko":
        change_frr_routes(node, desired, managed)
    else:
        RouterCli(node, DIALECTS[dialect], managed).change_routes(desired)
    return node.result(tuple(map(str, desired)))
