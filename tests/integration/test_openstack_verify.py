"""Tempest judges the cloud: resizes, migrations and backups, with logins to instances. Three machines get the Interop list."""

from __future__ import annotations

import re
from itertools import chain
from typing import TYPE_CHECKING

import pytest

import nornir_stack
from nornir_stack import bind, survey
from nornir_stack.tasks import openstack
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD
from nornir_stack.tasks.openstack.verification.suites import SERVICES
from nornir_stack.tasks.openstack.verification.verify import read_outcomes
from tests.integration.cloud_lab import well
from tests.integration.cluster_lab import measured
from tests.integration.tenant_cloud import Cloud, boot_cloud, deploy_and_save

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_stack.lab import Lab

pytestmark = [pytest.mark.cloud, pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")]
# The first measures a pause. The second makes Cinder call Nova, whose only process may be waiting for Cinder in another test.
ALONE = {
    "pause of a live migration": r"ServerOps\.test_server_connectivity_live_migration\[",
    "only Nova detaches volumes": r"test_server_detach_rules\[",
}
BEYOND_INTEROP = {
    "resize": r"test_server_actions\.\w+\.test_resize_server_(confirm|revert)\[",
    "cold migration": r"test_migrations\.\w+\.test_(revert_)?cold_migration\[",
    "live migration": r"test_live_migration\.LiveMigrationTest\.test_volume_backed_live_migration\[",
    "reboot": r"test_server_connectivity_reboot\[",
    "rescue": r"test_(rescue_unrescue_instance|rescued_vm_detach_volume)\[",
    "shelve": r"test_shelve_instance\[",
    "backups": r"test_volumes_backup\.VolumesBackupsTest\.",
    "scenarios": r"test_(server_basic_ops|network_basic_ops|snapshot_pattern|volume_boot_pattern)\[",
}


@pytest.fixture(scope="module")
def cloud(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Cloud:
    """Ceph gets a sparse disk, because the file of the other proofs has room for only eight instances."""
    cloud = boot_cloud(boot, tmp_path_factory.mktemp("cloud"), disk_mib=100 << 10, saved="tempest")
    cloud.edit("hosts", "file_size: 24G", f"disks: [{cloud.lab.container('host1').attach_disk()}]")
    deploy_and_save(cloud)
    return cloud


@pytest.mark.parametrize("scenario", ALONE)
def test_a_scenario_on_an_idle_cloud(cloud: Cloud, scenario: str) -> None:
    well(cloud.run(openstack.verify(suite="full", tests=ALONE[scenario], user="root")))


def test_what_the_interop_list_does_not_see(cloud: Cloud) -> None:
    """Tempest has tests for each feature, and skips none of them."""
    report = cloud.run(openstack.verify(suite="full", tests="|".join(BEYOND_INTEROP.values()), user="root"))
    measured(well(report).answer)
    with nornir_stack.open(cloud.folder) as nr:
        tempest = survey(nr, bind(read_outcomes, services=tuple(SERVICES)), CLOUD)["demo"]
    outcomes = list(chain.from_iterable(tempest.outcomes.values()))
    for feature, pattern in BEYOND_INTEROP.items():
        statuses = {outcome.status for outcome in outcomes if re.search(pattern, outcome.test)}
        assert statuses == {"passed"}, feature
