"""Configure the static routes to public networks on the upstream router."""

from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import IPv4Network
from typing import ClassVar, Literal

from nornir.core.task import Task

from nornir_stack import DeviceClient, DeviceError, Node, RefusedError, Result, RollbackError, RolledBackError, settings_of
from nornir_stack.tasks.networking.links import links
from nornir_stack.tasks.networking.router.dialects import (
    DIALECTS,
    RouterDialect,
    StaticRoute,
    parse_active_routes,
    plan_static_routes,
)
from nornir_stack.tasks.networking.router.uplink_routes import upstream_routes

# FRR's staticd passes a route to zebra, which first looks for the way to the gateway.
_ACTIVATION_SECONDS = 3.0


@dataclass(frozen=True, kw_only=True)
class RouterSettings:
    """An upstream router. `linux` is a router with a shell: its routes are in the same files as its `networking`."""

    key: ClassVar[str] = "router"

    dialect: Literal["cisco", "frr", "vyos", "linux"] = "cisco"


def static_routes(task: Task) -> Result[tuple[str, ...]]:
    """Configure static routes to all public networks that hosts of the inventory route.

    Routes to networks that are no longer routed are removed. Routes to other networks stay. The configuration is saved after
    the router uses all routes. The value has the routes.

    Raises:
        RolledBackError: The router refused a route or does not use it. It has its former routes again.
        RollbackError: The same, but some former routes did not come back.
        RefusedError: No route changed, and one is not in use.
    """
    node = Node(task)
    dialect = settings_of(task.host, RouterSettings).dialect
    desired, managed = upstream_routes(task.nornir.inventory)
    if dialect == "linux":
        node.run_task(links)
    else:
        _apply(node, RouterCli(node, DIALECTS[dialect], managed), desired)
    return node.result(tuple(map(str, desired)))


def _apply(node: Node, router: RouterCli, desired: Sequence[StaticRoute]) -> None:
    former = router.routes()
    is_saved = router.is_saved(desired)
    if problem := _change_routes(router, desired):
        reason = f"{node.name}: {problem}"
        if not node.gate.changes:
            raise RefusedError(reason)
        with suppress(DeviceError):  # the next line finds out what is left
            router.apply(former)
        if remaining := router.difference(former):
            raise RollbackError(f"{reason}. The change is not saved, but not all former routes came back: {remaining}.")
        raise RolledBackError(f"{reason}. The router has its former routes again, and nothing was saved.")
    if node.gate.changes or not is_saved:
        router.save()


def _change_routes(router: RouterCli, desired: Sequence[StaticRoute]) -> str:
    """Configure the routes. Return why the router does not use them; '' if it does, and in a dry run."""
    try:
        if router.apply(desired) is None:
            return ""
        return router.difference(desired) or router.inactive_route(desired)
    except DeviceError as error:
        return f"the router rejected '{error.line}': {error.answer}"


class RouterCli:
    """The static routes to `managed` networks, through the command line of a router."""

    def __init__(self, node: Node, dialect: RouterDialect, managed: Sequence[IPv4Network]) -> None:
        self._node, self._dialect, self._managed = node, dialect, managed
        self._client = DeviceClient(node)

    def routes(self) -> list[StaticRoute]:
        """Read the configured routes."""
        configured = self._dialect.parse(self._client.read(self._dialect.show))
        return [route for route in configured if route.target in self._managed]

    def is_saved(self, desired: Sequence[StaticRoute]) -> bool:
        """Return whether a restart keeps the routes. True if the router has no command for this."""
        show_saved = self._dialect.show_saved
        return not show_saved or set(desired) <= set(self._dialect.parse(self._client.read(show_saved)))

    def apply(self, desired: Sequence[StaticRoute]) -> str | None:
        """Configure exactly these routes. Return the router's output; '' without a change, None in a dry run."""
        add, remove = plan_static_routes(self.routes(), desired, self._managed)
        if not add and not remove:
            return ""
        description = "; ".join([*(f"route {route}" for route in add), *(f"no route {route}" for route in remove)])
        return self._client.change(self._dialect.lines(add, remove), description=description, idempotent=True)

    def difference(self, desired: Sequence[StaticRoute]) -> str:
        """Return what differs from these routes; '' if nothing does."""
        missing, extra = plan_static_routes(self.routes(), desired, self._managed)
        texts = [f"the route {route} is missing" for route in missing]
        return ", ".join([*texts, *(f"the route {route} was not removed" for route in extra)])

    def inactive_route(self, desired: Sequence[StaticRoute]) -> str:
        """Return a message about the first route that is not in use; '' if all are. Wait a few seconds for the router."""

        def inactive_routes() -> list[StaticRoute]:
            active = parse_active_routes(self._client.read(self._dialect.show_active))
            return [route for route in desired if (route.target.network_address, route.via) not in active]

        inactive = self._node.wait_until(
            "it uses the routes",
            inactive_routes,
            lambda routes: not routes,
            timeout=_ACTIVATION_SECONDS,
            pause=0.5,
            check=False,
        )
        if not inactive:
            return ""
        return (
            f"the route {inactive[0]} is configured, but not in use. Check that {inactive[0].via} is in a network of the router,"
            " and that its link is up"
        )

    def save(self) -> None:
        """Save the configuration."""
        if self._dialect.saves_in_configuration_mode:
            self._client.change([self._dialect.save, "exit"], description=self._dialect.save, idempotent=True)
        else:
            self._client.save(self._dialect.save)
