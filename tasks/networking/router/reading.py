"""Read the static routes of a router: those that it has, uses and has saved."""

from collections.abc import Callable, Sequence
from ipaddress import IPv4Network

from nornir_stack.tasks.networking.router.dialects import RouterDialect, StaticRoute, parse_active_routes, plan_static_routes


class RouterRoutes:
    """The static routes to `managed` networks. `show` returns the output of a command of the router."""

    def __init__(self, show: Callable[[str], str], dialect: RouterDialect, managed: Sequence[IPv4Network]) -> None:
        self._show, self._dialect, self._managed = show, dialect, managed

    def read_configured(self) -> list[StaticRoute]:
        """Read the routes of the running configuration."""
        return self._read(self._dialect.show)

    def is_saved(self) -> bool:
        """Return whether a restart keeps the configured routes, and brings back no others."""
        if self._dialect.unsaved_mark:
            return self._dialect.unsaved_mark not in self._show(self._dialect.show)
        return set(self._read(self._dialect.show_saved)) == set(self.read_configured())

    def plan(self, desired: Sequence[StaticRoute]) -> tuple[list[StaticRoute], list[StaticRoute]]:
        """Return the routes to add and to remove."""
        return plan_static_routes(self.read_configured(), desired, self._managed)

    def find_difference(self, desired: Sequence[StaticRoute]) -> str:
        """Return what differs from these routes; '' if nothing does."""
        missing, extra = self.plan(desired)
        texts = [f"the route {route} is missing" for route in missing]
        return ", ".join([*texts, *(f"the route {route} was not removed" for route in extra)])

    def find_inactive(self, desired: Sequence[StaticRoute]) -> str:
        """Return a message about the first route that is not in use; '' if all are."""
        active = parse_active_routes(self._show(self._dialect.show_active))
        for route in desired:
            if (route.target.network_address, route.via) not in active:
                return (
                    f"the route {route} is configured, but not in use. Check that {route.via} is in a network of the router,"
                    " and that its link is up"
                )
        return ""

    def _read(self, command: str) -> list[StaticRoute]:
        return [route for route in self._dialect.parse(self._show(command)) if route.target in self._managed]


def describe_change(add: Sequence[StaticRoute], remove: Sequence[StaticRoute]) -> list[str]:
    """Describe a change for the report."""
    return [*(f"route {route}" for route in add), *(f"no route {route}" for route in remove)]
