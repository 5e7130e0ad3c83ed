"""Each package of a cloud on three machines gets an update. Each test continues where the last one ended."""

import pytest

from nornir_stack.tasks import maintenance, site
from scripts.demo_cloud import ask_instance
from tests.integration.cloud_lab import enter, well
from tests.integration.cloud_load import under_load
from tests.integration.cloud_updates import BOOT_ID, SUFFIX, list_old_packages, offer_updates
from tests.integration.cluster_lab import measured
from tests.integration.three_machines import (
    HELLO,
    HOSTS,
    SECOND,
    SURVIVES,
    clients_of,
    deploy_three,
    restarting_containers,
    use_two_machines,
    wait_for_volume,
)

pytestmark = [pytest.mark.cloud, pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")]
LONGEST_SECONDS_WITHOUT_NETWORK = 5


@pytest.fixture(scope="module")
def cloud(boot, tmp_path_factory):
    cloud = deploy_three(boot, tmp_path_factory.mktemp("cloud"))
    use_two_machines(cloud)
    return cloud


@pytest.fixture(scope="module")
def packages(cloud):
    return offer_updates(cloud.lab, *HOSTS)


def read_boots_of_instances(cloud):
    boots = [ask_instance(BOOT_ID, address=cloud.address(number)) for number in (HELLO, SECOND)]
    assert all(boots)
    return boots


def test_the_dry_run_names_restarts_and_who_takes_over(cloud, packages):
    before = [list_old_packages(cloud.lab, host, packages) for host in HOSTS]
    plan = cloud.run(maintenance.patch(), dry_run=True)
    assert plan.exit_code == 3
    for text in (SUFFIX, "rabbitmq-server", "interrupts the network of instances", "The other machines take its work"):
        assert text in plan.to_json()
    assert [list_old_packages(cloud.lab, host, packages) for host in HOSTS] == before


def test_all_machines_are_updated_and_reboot_in_turn(cloud, packages):
    """The instances migrate, so they do not notice it. Nobody is asked."""
    instances = read_boots_of_instances(cloud)
    boots = {host: enter(cloud.lab, host, BOOT_ID) for host in HOSTS}
    with restarting_containers(cloud.lab), under_load(clients_of(cloud), cloud.address(HELLO)) as load:
        report = well(cloud.run(maintenance.patch()))
    measured(f"the updates and reboots of all machines: {report.duration:.0f} s. Longest pauses: {load}")
    for host in HOSTS:
        assert list_old_packages(cloud.lab, host, packages) == []
        assert enter(cloud.lab, host, BOOT_ID) != boots[host]
    assert read_boots_of_instances(cloud) == instances
    wait_for_volume(cloud)
    clients_of(cloud).assert_nothing_is_lost()
    assert load.pauses["floating IP"] <= LONGEST_SECONDS_WITHOUT_NETWORK


def test_nothing_is_left_to_do(cloud):
    """No process runs old code, and no script of a package has changed what the deployment declares."""
    again = cloud.run(maintenance.patch())
    assert (again.exit_code, again.changed) == (0, ())
    assert cloud.run(site.status(), dry_run=True).answer.startswith(SURVIVES)
    assert well(cloud.run(site.deploy_cloud())).changed == ()
