"""A cloud in memory that replaces openstacksdk's Connection, for quick tests of the tasks that act.

test_pretend.py proves the form of the requests with the real openstacksdk, which takes much longer.
"""

from __future__ import annotations

import re
from collections import defaultdict
from functools import partial
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any
from urllib.parse import parse_qsl, urlsplit

from openstack.exceptions import DuplicateResource

from nornir_stack import ApiError, ConnectError
from nornir_stack.changes.dry_run_gate import ChangeGate
from tests.unit.openstack.pretend_cloud import State, number

if TYPE_CHECKING:
    from collections.abc import Callable

    import pytest

_MAX_READS = 1000  # a wait of one hour needs 360
_NOT_FILTERS = ("details", "all_projects", "get_extra_specs", "fixed_ips")


class Item(dict[str, Any]):
    """An object of the cloud. As in openstacksdk, an attribute without a value is None."""

    def __getattr__(self, name: str) -> Any:
        return self.get(name)

    def __str__(self) -> str:
        return str(self["id"])


class MemoryCloud:
    """Has `servers`, `find_server`, `get_server`, `create_server`, `update_server` and `delete_server` for each kind of object.

    Attributes:
        items: Kind to objects.
        requests: The calls that change something, such as `update_port p1 name=web`.
        effects: Name of a method to the function that replaces its usual effect.
        work: What the cloud finishes when a task waits.
        reachable: With False, Keystone does not answer.
    """

    current_user_id = "admin"

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.items: defaultdict[str, list[Item]] = defaultdict(list)
        self.requests: list[str] = []
        self.effects: dict[str, Callable[..., Any]] = {}
        self.work: list[Callable[[], object]] = []
        self.reachable = True
        self._reads = 0
        self._can_change = False
        self.compute: Any = self
        self.identity = self.network = self.image = self.block_storage = self.load_balancer = self
        real_wait = ChangeGate.wait

        def wait(gate: ChangeGate, seconds: float, what: str) -> None:
            real_wait(gate, seconds, what)
            while self.work:
                self.work.pop(0)()

        monkeypatch.setattr(ChangeGate, "wait", wait)
        monkeypatch.setattr("nornir_stack.connections.openstack.get_openstack", lambda *_: self)

    def add(self, kind: str, item_id: str, /, **attributes: Any) -> Item:
        """Add an object. Its name is its ID, unless the attributes have a name."""
        item = Item({"id": item_id, "name": item_id, **attributes})
        self.items[kind].append(item)
        return item

    def item(self, kind: str, item_id: object) -> Item:
        return next(item for item in self.items[kind] if item.id == str(item_id))

    def read(self, function: Callable[[Any], Any], **_: object) -> Any:
        self._reads += 1
        assert self._reads < _MAX_READS, "The task polls without a pause."
        if not self.reachable:
            raise ConnectError("cloud1: Keystone does not answer.")
        return function(self)

    def change(self, function: Callable[[Any], Any], **_: object) -> Any:
        self._can_change = True
        try:
            return function(self)
        finally:
            self._can_change = False

    def connect_as(self, *, project_id: str) -> MemoryCloud:
        self.note("connect_as", project_id)
        return self

    def note(self, method: str, /, *targets: object, **attributes: object) -> None:
        assert self._can_change, f"A read called {method}."
        pairs = [f"{key}={value}" for key, value in attributes.items()]
        self.requests.append(" ".join([method, *map(str, targets), *pairs]))

    def __getattr__(self, method: str) -> Callable[..., Any]:
        verb, _, kind = method.partition("_")
        if verb in {"create", "update", "delete", "add", "remove", "assign", "set", "start"}:
            return partial(self._send, method)
        if method in self.effects:
            return self.effects[method]
        if verb == "get":
            return partial(self.item, kind)
        if verb == "find":
            return partial(self._find, kind)
        return partial(self._list, method.removesuffix("s"))

    def _send(self, method: str, /, *targets: Any, **attributes: Any) -> Any:
        self.note(method, *targets, **attributes)
        verb, _, kind = method.partition("_")
        if method in self.effects:
            return self.effects[method](*targets, **attributes)
        if verb == "create":
            return self.add(kind, f"new-{kind}", **attributes)
        if verb == "update":
            self.item(kind, targets[0]).update(attributes)
        if verb == "delete":
            self.items[kind].remove(self.item(kind, targets[0]))
        return None

    def _list(self, kind: str, *_: object, **filters: Any) -> list[Item]:
        items = list(self.items[kind])
        if "fixed_ips" in filters:
            items = [item for item in items if filters["fixed_ips"] == f"ip_address={item.fixed_ips[0]['ip_address']}"]
        for key, value in filters.items():
            if (kind, key) == ("server", "name"):
                items = [item for item in items if re.search(value, item.name)]
            elif key not in _NOT_FILTERS:
                items = [item for item in items if item.get(key) == value]
        return items

    def _find(self, kind: str, name: str, **filters: Any) -> Item | None:
        items = [item for item in self._list(kind, **filters) if name in {item.id, item.name}]
        if len(items) > 1:
            raise DuplicateResource(name)
        return next(iter(items), None)


class ComputeCloud(MemoryCloud):
    """A cloud with the compute nodes n1 and n2. Nova and Placement answer as in pretend_cloud.py."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        super().__init__(monkeypatch)
        self.state = State()
        self.compute = SimpleNamespace(servers=self._servers, services=self._services)
        self.placement: Any = SimpleNamespace()
        for method in ("get", "put", "post", "delete"):
            setattr(self.compute, method, partial(self._request, "compute", method.upper()))
            setattr(self.placement, method, partial(self._request, "placement", method.upper()))
        for host in ("n1", "n2"):
            self.add("agent", f"agent-{host}", host=host, binary="neutron-openvswitch-agent", is_alive=True)

    @property
    def places(self) -> dict[str, str]:
        """Name of each instance to its status and its host."""
        return {server["name"]: f"{server['status']} on {server['host']}" for server in self.state.servers.values()}

    def server(self, name: str) -> dict[str, Any]:
        return self.state.servers[number(name)]

    def _servers(self, **filters: bool) -> list[Item]:
        assert filters["all_projects"], "Without this filter, Nova lists only the instances of the login's project."
        return [
            Item(server, compute_host=server["host"], task_state=server["task"], image=Item(id=server.get("image_id")))
            for server in self.state.servers.values()
        ]

    def _services(self) -> list[Item]:
        return [Item(service, is_forced_down=service["forced_down"]) for service in self.state.services_shown()]

    def _request(self, service: str, method: str, url: str, *, microversion: str = "", json: Any = None) -> Any:
        parts = urlsplit(url)
        if method != "GET":
            self.note(method, url)
        if service == "compute":
            status, body = self.state.compute(method, parts.path, dict(parse_qsl(parts.query)), json, microversion)
        else:
            status, body = self.state.placement(method, parts.path, json)
        if status in {400, 409}:
            raise ApiError("cloud1", status, str(body))
        return SimpleNamespace(status_code=status, json=lambda: body)
