"""Three machines lose their power, and are switched off and repaired. Each test continues where the last one ended."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks import maintenance, site
from scripts.demo_cloud import ask_instance
from tests.integration.cloud_lab import enter, well
from tests.integration.cloud_load import keeping_blocks
from tests.integration.cluster_lab import measured
from tests.integration.tenant_cloud import Cloud, prepare_containers
from tests.integration.three_machines import (
    HELLO,
    HOSTS,
    clients_of,
    deploy_three,
    find_node,
    start_machines,
    use_two_machines,
    wait_for_redundancy,
    wait_for_volume,
)

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_stack.lab import Lab

pytestmark = [pytest.mark.cloud, pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")]


@pytest.fixture(scope="module")
def cloud(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Cloud:
    cloud = deploy_three(boot, tmp_path_factory.mktemp("cloud"))
    use_two_machines(cloud)
    return cloud


def read_boot_id(cloud: Cloud) -> str:
    boot_id = ask_instance("cat /proc/sys/kernel/random/boot_id", address=cloud.address(HELLO))
    assert boot_id
    return boot_id


def test_all_machines_lose_their_power(cloud: Cloud) -> None:
    with keeping_blocks(cloud.address(HELLO)):
        cloud.lab.kill(*HOSTS)
        began = time.monotonic()
        start_machines(cloud, 1, 2, 3)
        well(cloud.run(maintenance.startup()))
        wait_for_redundancy(cloud)
    wait_for_volume(cloud)
    measured(f"from the start of all machines to the data of the instance: {time.monotonic() - began:.0f} s")
    clients_of(cloud).log_in()
    clients_of(cloud).assert_nothing_is_lost()


def test_a_machine_is_switched_off_and_returns(cloud: Cloud) -> None:
    """Its instance migrates, and runs on. In the lab its controller is a separate container, which stays on."""
    machine, boot_id = find_node(cloud, "hello"), read_boot_id(cloud)
    report = well(cloud.run(maintenance.stop_machine(machine=machine)))
    measured(f"maintenance.stop_machine: {report.duration:.0f} s")
    wait_for(lambda: not cloud.lab.container(machine).running, 300, f"the end of {machine}")
    assert read_boot_id(cloud) == boot_id
    clients_of(cloud).create_volume()
    for name in (machine, "control1"):
        refused = cloud.run(maintenance.stop_machine(machine=name))
        assert (refused.exit_code, refused.changed) == (1, ())

    cloud.lab.start(machine)
    cloud.lab.enter(machine, "systemctl", "is-system-running", "--wait")
    assert "noout" in enter(cloud.lab, machine, "ceph osd dump")
    assert f"{machine} is out of service" in cloud.run(site.status(), dry_run=True).to_json()
    well(cloud.run(maintenance.resume()))
    assert well(cloud.run(maintenance.resume())).changed == ()
    assert "noout" not in enter(cloud.lab, machine, "ceph osd dump")
    assert cloud.login("admin")(lambda c: {service.status for service in c.compute.services()}) == {"enabled"}


def test_an_empty_controller_is_rebuilt_from_the_others(cloud: Cloud) -> None:
    """Its machine has kept its data, and so has the cloud."""
    clients, boot_id = clients_of(cloud), read_boot_id(cloud)
    clients.log_in()
    clients.write_row()
    clients.store_object()
    cloud.lab.reset("control2")
    prepare_containers(cloud.lab, "control2")
    measured(f"site.deploy_cloud with an empty controller: {well(cloud.run(site.deploy_cloud())).duration:.0f} s")
    wait_for_redundancy(cloud)
    assert read_boot_id(cloud) == boot_id
    clients.assert_nothing_is_lost()
