"""`vm.deploy` on a host without libvirt."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack.tasks.vm.deploy import deploy
from nornir_stack.tasks.vm.hypervisor.install import PACKAGES
from tests.integration.cloud_lab import enter, well
from tests.integration.conftest import nornir

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_stack.lab import Lab

SETTINGS = {
    "networks": {"control": {"mode": "nat", "bridge": "vbr-control", "address": "192.168.10.1"}, "data": {}},
    "pools": {"default": {"path": "/var/lib/libvirt/images"}},
}


@pytest.mark.parametrize("suite", ["bookworm", "trixie"])
def test_a_plain_debian_becomes_a_hypervisor(boot: Callable[..., Lab], suite: str) -> None:
    """The chain installs libvirt, and creates the networks and pools. A second run changes nothing."""
    lab = boot("h1", offered=PACKAGES, suite=suite)
    data = {"networks": {"control": {"cidr": "192.168.10.0/24"}}}
    nr = nornir(lab, {"hypervisor": ["h1"], "vm": []}, {"defaults": data, "hypervisor": {"hypervisor": SETTINGS}})
    assert deploy().run(nr, dry_run=True).exit_code == 3
    well(deploy().run(nr))
    assert "192.168.10.1/24" in enter(lab, "h1", "ip -br address show vbr-control")
    assert well(deploy().run(nr)).changed == ()
