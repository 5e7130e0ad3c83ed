"""What `vm.teardown` deletes, and what it refuses."""

from __future__ import annotations

from typing import TYPE_CHECKING

import libvirt
import pytest

from nornir_stack.tasks.vm.libvirt_xml.domain import nic_xml
from nornir_stack.tasks.vm.teardown import teardown
from tests.unit.scripted import reasons
from tests.unit.vm.hypervisors import DATA_DISK, IMAGE, NOVAS, ROOT_DISK, declare, disk, token_in

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_stack import Chain
    from tests.unit.scripted import Site
    from tests.unit.vm.hypervisors import Hypervisor


def confirmed_teardown(site: Site) -> Chain:
    return teardown(confirm=token_in(site.refusal(teardown())))


def test_only_what_the_inventory_declares_is_deleted(site: Site, hv1: Hypervisor, hv2: Hypervisor) -> None:
    """VMs go before their networks and pools. The folder of a pool goes only if it is empty."""
    hv1.add_vm()
    hv1.add_volume(IMAGE)
    hv1.add_network("other", "virbr2")
    hv1.add_pool("other", "/other")
    hv1.add_vm("web", state="off")
    hv1.vm("web").detachDeviceFlags(nic_xml("web", "control"), libvirt.VIR_DOMAIN_AFFECT_CONFIG)
    assert reasons(site.run(confirmed_teardown(site))) == ""
    network = ["destroy control", "undefine control"]
    assert hv1.calls == ["destroy vm1", f"delete {ROOT_DISK}", "undefine vm1", *network, "destroy default", "undefine default"]
    assert hv2.calls == [*network, "destroy default", "delete default", "undefine default"]
    site.changes.clear()
    assert reasons(site.run(teardown())) == ""
    assert site.changes == []


def test_refusal_shows_everything_that_the_token_confirms(site: Site, hv1: Hypervisor) -> None:
    """It lists VMs, disks and networks. After a new snapshot, the token is another."""
    hv1.add_vm()
    refusal = site.refusal(teardown())
    assert f"hv1: VM vm1 with {ROOT_DISK}\n  hv1: network control" in refusal
    hv1.vm().snapshotCreateXML("<domainsnapshot><name>before</name></domainsnapshot>")
    assert "snapshot before" in site.refusal(teardown(confirm=token_in(refusal)))


def test_volume_group_with_volumes_stays_active(site: Site, hv1: Hypervisor) -> None:
    """libvirt would deactivate all its volumes, also those of the hypervisor itself."""
    declare(site, "hv1", networks={}, images={}, pools={"vg": {"volume_group": "vg"}})
    hv1.add_pool("vg", "/dev/vg")
    hv1.add_volume("/dev/vg/swap")
    assert reasons(site.run(confirmed_teardown(site))) == ""
    assert hv1.calls == []


def test_disk_that_another_vm_has_too_stays(site: Site, hv1: Hypervisor) -> None:
    """The other VM is not declared."""
    declare(site, "hv1", networks={})
    hv1.add_vm()
    hv1.add_vm("web", disk("borrowed", ROOT_DISK))
    assert reasons(site.run(confirmed_teardown(site))) == ""
    assert (hv1.vms, ROOT_DISK in hv1.files) == ({"web": True}, True)


_BY_VOLUME = "<disk type='volume'><source pool='default' volume='web'/><target dev='vdb'/></disk>"


@pytest.mark.parametrize(
    ("prepare", "reason"),
    [
        (lambda hv1: hv1.add_vm(metadata=NOVAS), "vm1 is an instance of Nova"),
        (lambda hv1: hv1.add_vm(metadata=""), "the VM vm1 was not created by vm.create"),
        (lambda hv1: hv1.add_vm("web", _BY_VOLUME), "web is not declared, and has disks in pool default"),
        (lambda hv1: hv1.add_vm("web"), "web is not declared, and has a NIC on control"),
        (lambda hv1: hv1.add_vm("web", state="off"), "web is not declared, and has a NIC on control"),
        (lambda hv1: setattr(hv1.shell, "reachable", False), "hv1: no answer"),
    ],
)
def test_no_token_is_offered_for_what_others_need(
    site: Site, hv1: Hypervisor, prepare: Callable[[Hypervisor], None], reason: str
) -> None:
    """A hypervisor that does not answer may have anything."""
    prepare(hv1)
    refusal = site.refusal(teardown())
    assert reason in refusal
    assert "confirm=" not in refusal


def attach_data_disk(hypervisor: Hypervisor) -> None:
    hypervisor.add_volume(DATA_DISK)
    hypervisor.vm().attachDeviceFlags(disk("data", DATA_DISK), libvirt.VIR_DOMAIN_AFFECT_CONFIG)


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        (attach_data_disk, f"VM vm1 with {ROOT_DISK}, {DATA_DISK}"),
        (lambda hv1: hv1.before("look for other users", lambda: attach_data_disk(hv1)), "changed since the confirmation"),
        (lambda hv1: hv1.locked.add(ROOT_DISK), f"a running VM has {ROOT_DISK} open"),
        (lambda hv1: hv1.shell.answer("read the ports", "management virbr1"), "virbr1 carries your SSH connection"),
    ],
)
def test_token_does_not_override_the_last_checks(
    site: Site, hv1: Hypervisor, change: Callable[[Hypervisor], None], reason: str
) -> None:
    """They come before the first deletion."""
    hv1.add_vm(state="off")
    chain = confirmed_teardown(site)
    change(hv1)
    assert reason in site.refusal(chain)
