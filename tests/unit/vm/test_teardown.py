"""What a teardown deletes, and what it leaves."""

from dataclasses import replace
from importlib import import_module
from unittest.mock import Mock

import pytest

from nornir_stack.errors import RefusedError
from nornir_stack.tasks.vm.teardown import ManagedResources, _remove_pool, network_blockers

teardown = import_module("nornir_stack.tasks.vm.teardown")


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
    assert network_blockers({"hv1": found}) == ["hv1: other is not declared, and has a NIC on control. Detach that NIC first."]


def test_logical_pool_with_volumes_stays() -> None:
    """When such a pool stops, libvirt deactivates every volume of the group (vgchange -an)."""
    link = Mock()
    pool = link.storagePoolLookupByName.return_value
    pool.XMLDesc.return_value = "<pool type='logical'>\n</pool>"
    volumes: list[str] = []
    pool.listAllVolumes.return_value = volumes
    pool.refresh.side_effect = lambda: volumes.append("swap")  # libvirt does not know yet what lvcreate has made
    _remove_pool(link, name="vg")
    assert not pool.destroy.called
    pool.refresh.side_effect = volumes.clear
    _remove_pool(link, name="vg")
    assert (pool.destroy.called, pool.undefine.called, pool.delete.called) == (True, True, False)
