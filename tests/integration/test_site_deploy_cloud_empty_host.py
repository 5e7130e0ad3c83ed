"""A cloud on one host whose image has no OpenStack package: the tasks install all packages."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack.lab.images import IMAGES
from nornir_stack.lab.spec import CLOUD_PACKAGES
from nornir_stack.tasks.site import deploy_cloud
from tests.integration.cloud_lab import asked, cloud, enter, well
from tests.integration.cloud_site import CINDER, PROJECTS, PUBLIC, SETTINGS

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_stack.lab import Lab

pytestmark = [
    pytest.mark.cloud,
    # openstacksdk warns about its own calls and defaults
    pytest.mark.filterwarnings("ignore::PendingDeprecationWarning"),
]
ROLES = {"controller": ["c1"], "network": ["c1"], "compute": ["c1"], "storage": ["c1"]}
INSTALLED = "dpkg-query -W -f '${db:Status-Abbrev} ${Package}\\n' | sed -n 's/^ii *//p'"


def test_a_plain_debian_becomes_a_cloud(boot: Callable[..., Lab], tmp_path: Path) -> None:
    """site.deploy_cloud installs all roles on one host, and creates a network and a project. A second run changes nothing."""
    lab = boot("c1", offered=(*IMAGES["cloud"], *CLOUD_PACKAGES), nics={"c1": {"ex1": "outside"}})
    there = set(enter(lab, "c1", INSTALLED).split())
    assert not there & {"keystone", "neutron-common", "nova-common", "swift", "mariadb-server"}
    neutron = {"provider_networks": {"public": PUBLIC}, "projects": {"test": PROJECTS["test"]}}
    nr = cloud(lab, tmp_path, ROLES, {"defaults": {"openstack": SETTINGS, "cinder": CINDER, "neutron": neutron}})
    well(deploy_cloud().run(nr))
    names = asked(nr, lambda c: {one.name for one in c.identity.services()})
    assert {"keystone", "glance", "placement", "nova", "neutron", "swift", "gnocchi", "octavia"} <= names
    assert asked(nr, lambda c: c.network.find_router("test").external_gateway_info)
    assert well(deploy_cloud().run(nr)).changed == ()
