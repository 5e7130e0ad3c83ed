"""The registration of services in Keystone."""

from __future__ import annotations

from types import SimpleNamespace
from typing import TYPE_CHECKING

from nornir_stack.chains.chain import Chain
from nornir_stack.errors import AuthenticationError
from nornir_stack.execution.chain_parts import Stage
from nornir_stack.selection.selectors import role
from nornir_stack.tasks.openstack.keystone import register
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    import pytest


def test_a_changed_admin_password_has_a_remedy(monkeypatch: pytest.MonkeyPatch) -> None:
    """Other installers set a new password in each run. Here Keystone keeps the first one.

    Source: https://docs.openstack.org/kolla-ansible/2023.2/admin/password-rotation.html
    """

    def refuse(*_: object, **__: object) -> None:
        raise AuthenticationError("trial: the login was refused")

    monkeypatch.setattr("nornir_stack.connections.openstack.get_openstack", lambda *_: SimpleNamespace(read=refuse))
    monkeypatch.setattr(register, "get_topology", lambda _: None)
    monkeypatch.setattr(register, "service_entries", lambda _: ())
    nr = fleet({"cloud": ["cloud1"]}, {"cloud1": {"connection": "openstack"}})
    error = Chain("c", Stage("s", [register.register_services], role("cloud"))).run(nr).stage("s").host("cloud1").error
    assert "the login was refused. Keystone gets 'admin_password' only at its first start" in error
