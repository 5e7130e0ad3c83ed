"""The settings that `networking.links` applied last on a host. Later runs delete what is not declared any more."""

from collections.abc import Sequence
from dataclasses import dataclass, field, replace
from functools import partial

from pydantic import TypeAdapter

from nornir_stack import RefusedError
from nornir_stack.stored_formats import StoredFormat
from nornir_stack.tasks.networking.link_settings import Route
from nornir_stack.tasks.networking.planning.drift import format_rule, has_route
from nornir_stack.tasks.networking.planning.link_order import ip_route, ip_rule, ip_version, kernel_devices, link_of_route
from nornir_stack.tasks.networking.settings import NetworkSettings
from nornir_stack.tasks.networking.state.observe import NetworkState

APPLIED_STATE_FILE = "/etc/nornir-stack/network.json"
_FORMAT = StoredFormat("the applied network")


@dataclass(frozen=True)
class AppliedState:
    """Our files on a host, and the settings (with implicit links) that they contain."""

    files: tuple[str, ...] = ()
    settings: NetworkSettings = field(default_factory=NetworkSettings)
    inherited: NetworkSettings = field(default_factory=NetworkSettings)  # the part of them that others configured first
    taken_over: tuple[str, ...] = ()  # the links that others had configured before they were declared

    @property
    def devices(self) -> dict[str, str]:
        """The devices that we created, with their kind."""
        return {name: link.kind for name, link in kernel_devices(self.settings).items() if link.kind != "ethernet"}

    @property
    def ethernets(self) -> list[str]:
        """The NICs that we configured."""
        return [name for name, link in self.settings.links.items() if link.kind == "ethernet"]


def list_taken_over(settings: NetworkSettings, now: NetworkState, applied: AppliedState) -> tuple[str, ...]:
    """List the declared links that others had configured first. Only the run that first declares a link can see that."""
    in_use = {name for _, name in now.configured_links}
    in_use |= {name for name, link in now.links.items() if link.addresses or link.dynamic or link.master}
    newly_taken = in_use.difference(applied.settings.links)
    return tuple(name for name in settings.links if name in applied.taken_over or name in newly_taken)


def format_applied_state(
    settings: NetworkSettings, files: Sequence[str], inherited: NetworkSettings, taken_over: Sequence[str] = ()
) -> str:
    """Return the content of the state file."""
    dump = partial(TypeAdapter(NetworkSettings).dump_python, mode="json", exclude_defaults=True)
    fields = {"files": list(files), "settings": dump(settings), "inherited": dump(inherited), "taken_over": list(taken_over)}
    return _FORMAT.format_json(fields)


def parse_applied_state(text: str | None) -> AppliedState:
    """Parse the state file. Without a file, the state is empty.

    Raises:
        RefusedError: The file is damaged, or a later release wrote it.
    """
    if text is None:
        return AppliedState()
    load = TypeAdapter(NetworkSettings).validate_python
    try:
        fields = _FORMAT.parse_json(text, where=APPLIED_STATE_FILE)
        state = AppliedState(tuple(fields["files"]), load(fields["settings"]), load(fields.get("inherited", {})))
        # An older file does not say it. Then any NIC may have had a definition.
        return replace(state, taken_over=tuple(fields.get("taken_over", state.ethernets)))
    except ValueError, KeyError, TypeError:
        raise RefusedError(
            f"{APPLIED_STATE_FILE} is damaged. Put back a copy. Or delete it, and remove by hand the links that you no longer declare."
        ) from None


def stale_routes_and_rules(applied: AppliedState, settings: NetworkSettings, now: NetworkState) -> list[str]:
    """Return the arguments of `ip` that delete routes and rules that are no longer declared but still exist."""
    declared = [(replace(route, link=None), link_of_route(route, settings)) for route in settings.routes]
    former = [(replace(route, link=None), link_of_route(route, applied.settings)) for route in applied.settings.routes]
    routes = [
        f"-{ip_version(route)} route delete {ip_route(route, link)}"
        for route, link in former
        if (route, link) not in declared and not _belongs_to_address(route, link, settings) and has_route(route, link, now)
    ]
    rules = [rule for rule in applied.settings.rules if rule not in settings.rules and format_rule(rule) in now.rules]
    return [*routes, *(f"-{ip_version(rule)} rule delete {ip_rule(rule)}" for rule in rules)]


def released_ports(applied: AppliedState, settings: NetworkSettings, now: NetworkState) -> dict[str, str]:
    """Return NICs that are no longer declared but still ports of a declared bridge or bond, with that bridge or bond."""
    found = {}
    for nic in applied.ethernets:
        state = now.links.get(nic)
        if nic in settings.links or state is None:
            continue
        master = next((name for name, one in now.bridges.items() if nic in one.ports), "") or state.master
        if master in settings.links:
            found[nic] = master
    return found


def _belongs_to_address(route: Route, link: str, settings: NetworkSettings) -> bool:
    """Return whether the kernel adds this route for a declared address."""
    addresses = settings.links[link].addresses if link in settings.links else ()
    return route.via is None and any(address.network == route.target for address in addresses)
