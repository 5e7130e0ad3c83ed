"""Change the static routes of a router that has only a command line, under the router's own timer if it has one."""

import re
from collections.abc import Sequence
from contextlib import suppress
from ipaddress import IPv4Network, IPv6Address
from typing import NoReturn

from nornir_stack import (
    ConnectError,
    DeviceClient,
    DeviceError,
    Node,
    RefusedError,
    RollbackError,
    RolledBackError,
    TimedOutError,
)
from nornir_stack.tasks.networking.router.dialects import TIMER_MINUTES, RouterDialect, StaticRoute, parse_connected_network
from nornir_stack.tasks.networking.router.reading import RouterRoutes, describe_change

# FRR's staticd passes a route to zebra, which first looks for the way to the gateway.
_ACTIVATION_SECONDS = 3.0
_ROLLBACK_SECONDS = TIMER_MINUTES * 60 + 300  # VyOS may reboot
_ROLLBACK_PAUSE = 10.0


class RouterCli:
    """One change of the static routes to `managed` networks."""

    def __init__(self, node: Node, dialect: RouterDialect, managed: Sequence[IPv4Network]) -> None:
        self._node, self._dialect = node, dialect
        self._client = DeviceClient(node)
        self._routes = RouterRoutes(self._client.read, dialect, managed)
        self._timer = dialect.timer if self._has_timer() else None

    def change_routes(self, desired: Sequence[StaticRoute]) -> None:
        """Configure exactly these routes, and save them after a new login has worked."""
        add, remove = self._routes.plan(desired)
        was_saved = self._routes.is_saved()
        if add or remove:
            self._change(desired, is_timed=self._choose_timer([*add, *remove]), was_saved=was_saved)
        elif problem := self._find_problem(desired):
            raise RefusedError(f"{self._node.name}: {problem}")
        elif was_saved:
            return
        else:  # an earlier run was killed
            self._client.try_new_login()
            if self._is_timer_running():
                self._confirm(desired)
        self._save()

    def _choose_timer(self, changed: Sequence[StaticRoute]) -> bool:
        """Return whether to use the timer. Refuse a change that needs one and cannot have it."""
        name = self._node.name
        if self._is_timer_running():
            raise RefusedError(
                f"{name}: another change waits for its confirmation. Run the command again after its timer has ended."
            )
        if self._timer and not self._timer.may_reboot:
            return True
        risk = self._find_risk(changed)
        if risk and not self._timer:
            raise RefusedError(
                f"{name}: the change could cut this connection, because {risk}, and the router has no timer to undo it."
                f" {self._dialect.timer_advice}, or run the command on a machine in the network of the router."
            )
        return bool(risk)

    def _find_risk(self, changed: Sequence[StaticRoute]) -> str:
        """Return why the router's answers to this machine may depend on these routes; '' if they cannot."""
        addresses = self._client.read_addresses()
        if addresses is None:
            return "it passes a proxy"
        own, router = addresses
        for route in changed:
            if own in route.target:
                return f"this machine has the address {own} in {route.target}"
        if own.is_global or (isinstance(own, IPv6Address) and not own.is_loopback):
            return ""
        with suppress(DeviceError):
            network = parse_connected_network(self._client.read(f"show ip route {own}"))
            if network and router in network:
                return ""
        return f"NAT may turn the address {own} of this machine into one of {changed[0].target}"

    def _change(self, desired: Sequence[StaticRoute], *, is_timed: bool, was_saved: bool) -> None:
        former = self._routes.read_configured()
        try:
            problem = self._send(desired, is_timed=is_timed)
            if not problem and not self._node.dry_run:
                problem = self._find_problem(desired) or self._find_login_problem()
        except DeviceError as error:
            problem = f"the router rejected '{error.line}': {error.answer}"
        except (ConnectError, TimedOutError) as error:
            if not is_timed:
                raise
            problem = f"the router stopped answering ({error})"
        if problem:
            self._roll_back(former, f"{self._node.name}: {problem}", is_timed=is_timed, was_saved=was_saved)
        if is_timed:
            self._confirm(desired)

    def _send(self, desired: Sequence[StaticRoute], *, is_timed: bool) -> str:
        """Configure exactly these routes. Return a problem, or ''."""
        add, remove = self._routes.plan(desired)
        if not add and not remove:
            return ""
        lines = self._dialect.lines(add, remove)
        if self._dialect.unsaved_mark:
            lines.insert(0, self._dialect.unsaved_mark)
        timer = self._timer if is_timed else None
        if timer and timer.start:
            self._client.execute(timer.start)
            if not self._node.dry_run and not self._is_timer_running():
                return "its timer did not start"
        if not timer:
            lines += self._dialect.commit
        self._client.change(lines, description="; ".join(describe_change(add, remove)), idempotent=True)
        if timer and timer.commit:
            self._client.execute(timer.commit)
        return ""

    def _find_problem(self, desired: Sequence[StaticRoute]) -> str:
        """Return why the router does not use these routes; '' if it does. Wait a few seconds for it."""
        return self._routes.find_difference(desired) or self._node.wait_until(
            "it uses the routes",
            lambda: self._routes.find_inactive(desired),
            lambda problem: not problem,
            timeout=_ACTIVATION_SECONDS,
            pause=0.5,
            check=False,
        )

    def _find_login_problem(self) -> str:
        try:
            self._client.try_new_login()
        except ConnectError as error:
            return f"no new login was possible ({error})"
        return ""

    def _roll_back(self, former: Sequence[StaticRoute], reason: str, *, is_timed: bool, was_saved: bool) -> NoReturn:
        """Restore the former routes. If that is not possible from here, wait for the timer."""
        with suppress(DeviceError, ConnectError, TimedOutError):  # the next lines find out what is left
            self._send(former, is_timed=False)
        remaining = self._node.wait_until(
            "it has its former routes",
            lambda: self._find_remains(former),
            lambda remains: not remains,
            timeout=_ROLLBACK_SECONDS if is_timed else 0,
            pause=_ROLLBACK_PAUSE if is_timed else 0.1,
            check=False,
        )
        if remaining:
            raise RollbackError(f"{reason}. The change is not saved, but not all former routes came back: {remaining}.")
        if is_timed and self._is_timer_running():
            self._confirm(former)
        if was_saved and not self._routes.is_saved():
            self._remove_mark()
        raise RolledBackError(f"{reason}. The router has its former routes again, and nothing was saved.")

    def _find_remains(self, former: Sequence[StaticRoute]) -> str:
        try:
            return self._routes.find_difference(former)
        except ConnectError, TimedOutError:
            return "the router does not answer"

    def _has_timer(self) -> bool:
        timer = self._dialect.timer
        if timer is None or not timer.show_ready:
            return timer is not None
        try:
            return bool(re.search(timer.ready_pattern, self._client.read(timer.show_ready)))
        except DeviceError:  # another system with the same commands for routes
            return False

    def _is_timer_running(self) -> bool:
        if self._timer is None:
            return False
        return bool(re.search(self._timer.running_pattern, self._client.read(self._timer.show_running), re.MULTILINE))

    def _confirm(self, routes: Sequence[StaticRoute]) -> None:
        """Stop the timer, and check that this was in time."""
        if self._timer is None or self._client.execute(self._timer.confirm) is None:
            return
        if self._is_timer_running():
            raise RollbackError(f"{self._node.name}: the timer did not stop, so it will undo the change. Nothing was saved.")
        if difference := self._routes.find_difference(routes):
            raise RolledBackError(f"{self._node.name}: the timer ended before the confirmation: {difference}. Run it again.")

    def _save(self) -> None:
        if self._dialect.saves_in_configuration_mode:
            self._client.change([self._dialect.save, "exit"], description=self._dialect.save, idempotent=True)
        else:
            self._client.save(self._dialect.save)
        if self._dialect.unsaved_mark:  # it goes only when the routes are saved
            self._remove_mark()
            self._client.save(self._dialect.save)

    def _remove_mark(self) -> None:
        if self._dialect.unsaved_mark:
            self._client.change([f"no {self._dialect.unsaved_mark}"], idempotent=True)
