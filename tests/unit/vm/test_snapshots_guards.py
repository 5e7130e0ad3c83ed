"""What `vm.snapshot` and `vm.revert` do to a VM, and what they refuse."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import bind
from nornir_stack.tasks.vm.snapshots import revert, snapshot
from tests.unit.scripted import reasons
from tests.unit.vm.hypervisors import DATA_DISK, HV1, NOVAS, ROOT_DISK, disk, token_in

if TYPE_CHECKING:
    from collections.abc import Callable

    from tests.unit.scripted import Site
    from tests.unit.vm.hypervisors import Hypervisor


def test_existing_snapshot_is_not_replaced(site: Site, hv1: Hypervisor) -> None:
    """It has the state that the operator wants to keep."""
    hv1.add_vm()
    for _ in range(2):
        assert reasons(site.run(bind(snapshot, vm="vm1", snapshot="monday"), on=HV1)) == ""
    assert site.changes == ["hv1: take snapshot monday of vm1"]


def test_snapshot_that_cannot_be_restored_is_refused(site: Site, hv1: Hypervisor) -> None:
    """QEMU reads a number as an ID, and a raw disk would keep its later writes."""
    hv1.add_vm("vm1", disk("data", DATA_DISK, format="raw"))
    assert "QEMU reads a number" in site.refusal(bind(snapshot, vm="vm1", snapshot="1"), on=HV1)
    assert "Disk vdb is raw" in site.refusal(bind(snapshot, vm="vm1", snapshot="monday"), on=HV1)


def test_revert_needs_the_token_of_this_snapshot(site: Site, hv1: Hypervisor) -> None:
    """All later writes are lost."""
    hv1.add_vm()
    for name in ("monday", "tuesday", "1"):
        hv1.vm().snapshotCreateXML(f"<domainsnapshot><name>{name}</name></domainsnapshot>")
    token = token_in(site.refusal(bind(revert, vm="vm1", snapshot="monday"), on=HV1))
    for name, reason in (("tuesday", ROOT_DISK), ("friday", "has no snapshot 'friday'"), ("1", "QEMU reads a number")):
        assert reason in site.refusal(bind(revert, vm="vm1", snapshot=name, confirm=token), on=HV1)
    site.run(bind(revert, vm="vm1", snapshot="monday", confirm=token), on=HV1)
    assert hv1.calls == ["revertToSnapshot vm1"]
    assert hv1.vm().snapshotCurrent().getName() == "monday"


@pytest.mark.parametrize("task", [snapshot, revert])
def test_instance_of_nova_is_refused(site: Site, hv1: Hypervisor, task: Callable[..., Any]) -> None:
    """Only Nova may change its instances."""
    hv1.add_vm(metadata=NOVAS)
    assert "is an instance of Nova" in site.refusal(bind(task, vm="vm1", snapshot="monday"), on=HV1)
