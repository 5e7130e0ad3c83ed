"""A small cloud on scripted hosts: Keystone's catalog, and the services that answer."""

from __future__ import annotations

from types import SimpleNamespace
from typing import TYPE_CHECKING, Any
from unittest.mock import Mock

from nornir_stack import Secret
from nornir_stack.connections.openstack import get_openstack
from nornir_stack.tasks.openstack.api.http_probe import ProbeResult, http_get
from tests.unit.fleets import fleet
from tests.unit.maintenance.models import stand_in
from tests.unit.openstack.cloud_hosts import VIRTUAL_IP_STATE, add_virtual_ips

if TYPE_CHECKING:
    from collections.abc import Callable

    import pytest

    from nornir_stack import Node
    from nornir_stack.commands import Command
    from nornir_stack.tasks.openstack.api.http_probe import BaseUrl
    from tests.unit.scripted import Script

ADDRESSES = {"ctl": "10.0.0.5", "st1": "10.0.0.6", "st2": "10.0.0.7", "n1": "10.0.0.8", "ctl2": "10.0.0.9"}
KEYSTONE = "http://10.0.0.5:5000/v3"


class Cloud:
    """The controller `ctl`, the API `cloud1`, and the hosts of `roles`. It is also the connection to the API.

    Attributes:
        api: Instead of openstacksdk's connection. It records the calls.
        services: Name to type.
        endpoints: The endpoints of the catalog.
        listening: Host and port to the type of the service that answers there.
        blocked: Hosts that reach no other host.
    """

    def __init__(
        self,
        scripted: Script,
        monkeypatch: pytest.MonkeyPatch,
        roles: dict[str, list[str]] | None = None,
        openstack: dict[str, Any] | None = None,
        *,
        virtual_ips: bool = False,
        **settings: Any,
    ) -> None:
        secrets = {"secret": Secret(literal="master-word-q8Zr1mVx4Tn7Lb0W"), "admin_password": Secret(literal="admin-word")}
        data: dict[str, dict[str, Any]] = {"cloud1": {"connection": "openstack", **settings}}
        for name, address in ADDRESSES.items():
            data[name] = {"openstack": {**secrets, "address": address, **(openstack or {})}, **settings}
        self.site = scripted(fleet({"controller": ["ctl"], "cloud": ["cloud1"], **(roles or {})}, data))
        if virtual_ips and "ctl" in self.site.nr.inventory.hosts:
            add_virtual_ips(self.site.nr, "10.0.0.100", "10.0.1.100")
            self.site["ctl"].answer(VIRTUAL_IP_STATE, "haproxy\npresent")
        self.services = {"keystone": "identity"}
        self.endpoints: list[SimpleNamespace] = []
        self.listening = {("ctl", 5000): "identity"}
        self.blocked: set[str] = set()
        self.api = Mock()
        self.api.identity.services = self._list_services
        self.api.identity.endpoints = lambda: self.endpoints
        self.api.identity.create_endpoint = self.add_endpoint
        self.api.identity.update_endpoint = lambda key, **values: vars(self.endpoints[int(key)]).update(values)
        self.add_endpoint(service_id="keystone", interface="public", url=KEYSTONE)
        stand_in(monkeypatch, get_openstack, lambda *_: self)
        stand_in(monkeypatch, http_get, self._get)
        for name in ADDRESSES.keys() & self.site.nr.inventory.hosts.keys():
            self.site[name].answer("list listeners and addresses", self._listeners_of(name))

    def add_endpoint(self, *, region_id: str = "RegionOne", **values: str) -> None:
        self.endpoints.append(SimpleNamespace(id=str(len(self.endpoints)), region_id=region_id, is_enabled=True, **values))

    def read(self, call: Callable[[Any], Any], **_: Any) -> Any:
        return call(self.api)

    change = read

    def renew(self) -> None:
        """Do nothing. The model has no tokens."""

    def _list_services(self) -> list[SimpleNamespace]:
        return [SimpleNamespace(id=name, name=name, type=kind) for name, kind in self.services.items()]

    def _listeners_of(self, name: str) -> Callable[[Command], str]:
        def answer(_: Command) -> str:
            listeners = "".join(f"LISTEN 0 9 *:{port} *:*\n" for host, port in self.listening if host == name)
            return f"{listeners}----\n2: eth0 inet {ADDRESSES[name]}/24\n"

        return answer

    def _get(self, node: Node, base: BaseUrl, _: str = "/") -> ProbeResult:
        names = {address: name for name, address in ADDRESSES.items()} | {"127.0.0.1": node.name}
        target = names.get(base.host, "")
        kind = self.listening.get((target, base.port))
        if kind is None or (node.name in self.blocked and target != node.name):
            return ProbeResult(why=f"nothing listens on {base.host}:{base.port}")
        return ProbeResult(kind, 200)
