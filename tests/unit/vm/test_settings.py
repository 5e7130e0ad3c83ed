"""Declarations that cannot work are refused when the inventory is loaded."""

from dataclasses import replace

import pytest

from nornir_stack.settings import Size
from nornir_stack.tasks.vm.settings import VirtualNetwork, VmSettings, _collision_problems


def test_two_vms_cannot_have_the_same_disk() -> None:
    """The name of a volume consists of two names, so that two pairs can give the same one."""
    more = {"hypervisor": "hv1", "authorized_keys": ("k",)}
    web = VmSettings(disks={"data-root": Size(1 << 30)}, networks={"a": None}, **more)  # type: ignore[arg-type]
    data = VmSettings(networks={"a": None}, **more)  # type: ignore[arg-type]
    found = [(each.host, each.text) for each in _collision_problems({"web": web, "web-data": data})]
    text = "the disk root would be web-data-root, and so is a disk of web: choose another name"
    assert found == [("web-data", text)]
    assert not [*_collision_problems({"web": replace(web, hypervisor="hv2"), "web-data": data})]


@pytest.mark.parametrize(
    "given",
    [
        {"mode": "bridge"},
        {"mode": "nat"},
        {"mode": "isolated", "uplink": "eth0"},
        {"dhcp": True},
        {"mode": "bridge", "bridge": "br0", "dhcp": True},
    ],
)
def test_impossible_networks_are_refused(given: dict[str, object]) -> None:
    """Each mode has its own options."""
    with pytest.raises(ValueError, match=r"bridge|address|uplink"):
        VirtualNetwork(**given)  # type: ignore[arg-type]
