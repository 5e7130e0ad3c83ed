"""A cloud in use grows from one machine to three. Then the first one is lost. Each test continues where the last one ended."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest
import requests

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks import maintenance, openstack, site
from scripts.demo_cloud import ask_instance
from tests.integration.cloud_lab import address, well
from tests.integration.cloud_load import keeping_blocks, under_load
from tests.integration.cluster_lab import measured
from tests.integration.tenant_cloud import deploy_and_save
from tests.integration.three_machines import (
    HELLO,
    SURVIVES,
    attach_volume,
    boot_machines,
    clients_of,
    create_second_instance,
    declare_machine,
    prepare_groups,
    reinstall,
    wait_for_redundancy,
    wait_for_volume,
)
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_stack.lab import Lab
    from tests.integration.tenant_cloud import Cloud

pytestmark = [pytest.mark.cloud, pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")]


@pytest.fixture(scope="module")
def cloud(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Cloud:
    cloud = boot_machines(boot, tmp_path_factory.mktemp("cloud"), saved="growth")
    deploy_and_save(cloud)
    return cloud


def test_one_machine_is_in_use(cloud: Cloud) -> None:
    attach_volume(cloud)
    clients_of(cloud).store_object()
    assert well(cloud.run(site.status(), dry_run=True)).answer.startswith("The cloud works")


def test_it_grows_to_three(cloud: Cloud) -> None:
    """Two machines are refused. The instance does not notice the growth, and a second run changes nothing."""
    boot_id = ask_instance("cat /proc/sys/kernel/random/boot_id", address=cloud.address(HELLO))
    prepare_groups(cloud)
    declare_machine(cloud, 2)
    assert "The cloud has 2 controllers" in reasons(cloud.run(site.deploy_cloud()))
    declare_machine(cloud, 3)
    grow(cloud)
    assert ask_instance("cat /proc/sys/kernel/random/boot_id", address=cloud.address(HELLO)) == boot_id


def grow(cloud: Cloud) -> None:
    assert cloud.run(site.deploy_cloud(), dry_run=True).exit_code == 3
    with under_load(clients_of(cloud), cloud.address(HELLO)) as load:
        report = well(cloud.run(site.deploy_cloud()))
    measured(f"the growth: {report.duration:.0f} s. Longest pauses: {load}")
    assert well(cloud.run(site.deploy_cloud())).changed == ()
    wait_for_redundancy(cloud)
    clients_of(cloud).assert_nothing_is_lost()


def test_a_revoked_token_is_refused_by_every_controller(cloud: Cloud) -> None:
    clients = clients_of(cloud)
    clients.log_in()
    headers = {"X-Auth-Token": clients.token, "X-Subject-Token": clients.token}

    def statuses() -> set[int]:
        urls = [f"https://{address(cloud.lab, f'control{number}')}:5000/v3/auth/tokens" for number in (1, 2, 3)]
        with requests.Session() as session:
            session.trust_env = False
            return {session.get(url, headers=headers, verify=str(cloud.folder / "access/ca.pem")).status_code for url in urls}

    assert statuses() == {200}
    clients.request("DELETE", "/identity/v3/auth/tokens", subject=clients.token)
    assert statuses() <= {401, 404}  # as the caller, or as the subject


def test_an_instance_starts_on_a_new_machine(cloud: Cloud) -> None:
    create_second_instance(cloud, "host2")


def test_the_first_machine_stays_dead(cloud: Cloud) -> None:
    """Its instance starts on another one, although its volume was attached when Ceph had only that machine's monitor."""
    evacuate = openstack.nova.evacuate_node(node="host1", fenced="host1")
    with keeping_blocks(cloud.address(HELLO)):
        cloud.lab.kill("host1", "control1")
        wait_for(lambda: cloud.run(evacuate, dry_run=True).exit_code == 3, 300, "Nova misses the node")
        well(cloud.run(evacuate))
    wait_for_volume(cloud)


def test_the_smoke_tests_pass_without_a_machine(cloud: Cloud) -> None:
    measured(f"with a dead machine: {well(cloud.run(openstack.verify())).answer}")


def test_the_first_machine_is_replaced(cloud: Cloud) -> None:
    reinstall(cloud, 1)
    replace = site.replace_machine(machine="host1")
    assert cloud.run(replace, dry_run=True).exit_code == 3
    with under_load(clients_of(cloud), cloud.address(HELLO)) as load:
        report = well(cloud.run(replace))
    measured(f"the replacement of machine 1: {report.duration:.0f} s. Longest pauses: {load}")
    assert well(cloud.run(replace)).changed == ()
    assert cloud.run(site.status(), dry_run=True).answer.startswith(SURVIVES)
    clients_of(cloud).assert_nothing_is_lost()


def test_it_is_backed_up_and_audited(cloud: Cloud) -> None:
    well(cloud.run(site.backup()))
    well(cloud.run(site.verify_backups()))
    well(cloud.run(maintenance.audit(), dry_run=True))
