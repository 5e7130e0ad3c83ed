"""What a teardown deletes, and what it leaves."""

from __future__ import annotations

import re
from dataclasses import replace
from importlib import import_module
from unittest.mock import Mock

import pytest

from nornir_stack.errors import RefusedError
from nornir_stack.results import Survey
from nornir_stack.tasks.vm.teardown import ManagedResources, _remove_pool, plan_teardown

teardown = import_module("nornir_stack.tasks.vm.teardown")


def test_teardown_needs_the_token_of_everything_shown() -> None:
    """The refusal lists VMs, disks and networks. With other disks, the token is another."""
    found = ManagedResources({"vm1": ("/pool/vm1-root.qcow2",)}, {"control": ("vm1",)}, ("default",))
    with pytest.raises(RefusedError, match=r"(?s)VM vm1 with /pool/vm1-root\.qcow2.*network control") as refusal:
        plan_teardown(Survey({"hv1": found}), confirm="")
    token = re.findall(r"confirm=(\w+)", str(refusal.value))[0]
    assert [part.name for part in plan_teardown(Survey({"hv1": found}), confirm=token).parts] == ["hv1"]
    with pytest.raises(RefusedError, match="more"):
        plan_teardown(Survey({"hv1": ManagedResources({"vm1": ("/pool/more",)}, {}, ())}), confirm=token)
    with pytest.raises(RefusedError, match="snapshot before"):
        plan_teardown(Survey({"hv1": replace(found, states={"vm1": ("snapshot before",)})}), confirm=token)


def test_teardown_refuses_disks_that_were_attached_after_the_confirmation(monkeypatch: pytest.MonkeyPatch) -> None:
    """Each hypervisor is read again before its first deletion."""
    confirmed = ManagedResources({"vm1": ("/pool/vm1-root.qcow2",)}, {}, ())
    now = replace(confirmed, vms={"vm1": ("/pool/vm1-root.qcow2", "/pool/vm1-data.qcow2")})
    monkeypatch.setattr(teardown, "find_managed", lambda _: Mock(value=now))
    monkeypatch.setattr(teardown, "Node", Mock())
    with pytest.raises(RefusedError, match="disks, networks or pools have changed since the confirmation"):
        teardown.tear_down(Mock(), expected=confirmed)


def test_teardown_refuses_networks_of_other_vms() -> None:
    """A VM that stays could not start without its network."""
    found = ManagedResources({}, {"control": ("other",)}, ())
    with pytest.raises(RefusedError, match="other is not declared, and has a NIC on control"):
        plan_teardown(Survey({"hv1": found}), confirm="")


def test_logical_pool_with_volumes_stays() -> None:
    """When such a pool stops, libvirt deactivates every volume of the group (vgchange -an)."""
    link = Mock()
    pool = link.storagePoolLookupByName.return_value
    pool.XMLDesc.return_value = "<pool type='logical'>\n</pool>"
    volumes: list[str] = []
    pool.listAllVolumes.return_value = volumes
    pool.refresh.side_effect = lambda: volumes.append("swap")  # libvirt does not know yet what lvcreate has made
    _remove_pool("vg")(link)
    assert not pool.destroy.called
    pool.refresh.side_effect = volumes.clear
    _remove_pool("vg")(link)
    assert (pool.destroy.called, pool.undefine.called, pool.delete.called) == (True, True, False)
