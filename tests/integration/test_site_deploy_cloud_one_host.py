"""The control plane of Debian 13 on one host, with OVN. Nova and Cinder use their fake drivers."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack.tasks.site import deploy_cloud
from tests.integration.cloud_lab import asked, cloud, well
from tests.integration.cloud_site import CINDER, PROJECTS, PUBLIC, SETTINGS
from tests.integration.test_site_deploy_cloud_empty_host import ROLES
from tests.integration.test_site_deploy_cloud_ovn import OFFERED

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_stack.lab import Lab

pytestmark = [pytest.mark.cloud, pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")]


def test_all_roles_on_one_host(boot: Callable[..., Lab], tmp_path: Path) -> None:
    """site.deploy_cloud creates two instances with floating IPs. A second run changes nothing."""
    lab = boot("c1", image="cloud", suite="trixie", nics={"c1": {"ex1": "outside"}}, offered=OFFERED)
    (tmp_path / "disk").write_text("a disk")
    instance = {"project": "test", "image": "tiny", "flavor": "tiny", "floating_ip_network": "public"}
    data = {
        "openstack": {**SETTINGS, "https": False, "telemetry": False, "network_driver": "ovn", "balancer_driver": None},
        "cinder": CINDER,
        "neutron": {"provider_networks": {"public": PUBLIC}, "projects": {"test": PROJECTS["test"]}},
        "nova": {
            "images": {"tiny": {"file": f"{tmp_path}/disk", "format": "raw"}},
            "flavors": {"tiny": {"vcpus": 1, "ram": 64, "disk": 1}},
            "instances": {"a": instance, "b": instance},
        },
    }
    nr = cloud(lab, tmp_path, ROLES, {"defaults": data})
    well(deploy_cloud().run(nr))
    assert asked(nr, lambda c: [one.status for one in c.compute.servers(all_projects=True)]) == ["ACTIVE", "ACTIVE"]
    assert asked(nr, lambda c: len(list(c.network.ips()))) == 2
    assert well(deploy_cloud().run(nr)).changed == ()
