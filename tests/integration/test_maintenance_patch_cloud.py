"""Each package of a cloud with one controller gets an update. Each test continues where the last one ended."""

import pytest

from nornir_stack.tasks import maintenance, site
from nornir_stack.tasks.openstack.services.common_options import AUTHORITY
from scripts.demo_cloud import ask_instance
from tests.integration.cloud_lab import ADMIN, enter, well
from tests.integration.cloud_load import Clients, keeping_blocks, under_load
from tests.integration.cloud_updates import BOOT_ID, SUFFIX, list_old_packages, offer_updates
from tests.integration.cluster_lab import measured
from tests.integration.maintenance_trials import LOGIN
from tests.integration.tenant_cloud import HELLO, create_instance, deploy_cloud
from tests.integration.three_machines import attach_volume, wait_for_volume

pytestmark = [pytest.mark.cloud, pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")]
HOSTS = ("host1", "control1", "host2")
VITAL = {
    "host1": ("ovs-vswitchd", "ovn-controller"),
    "control1": ("apache2", "haproxy", "keystone", "mariadb", "nova-api", "ovn-ovsdb-server-sb", "rabbitmq-server"),
}


@pytest.fixture(scope="module")
def cloud(boot, tmp_path_factory):
    cloud = deploy_cloud(boot, tmp_path_factory.mktemp("cloud"))
    attach_volume(cloud)
    return cloud


@pytest.fixture(scope="module")
def packages(cloud):
    return offer_updates(cloud.lab, *HOSTS)


@pytest.fixture(scope="module")
def clients(cloud):
    return Clients(cloud)


def list_starts(cloud):
    """Return the ID of the last start of each service that users depend on."""
    starts = {}
    for host, units in VITAL.items():
        for unit in units:
            starts[unit] = enter(cloud.lab, host, f"systemctl is-active {unit} && systemctl show -P InvocationID {unit}")
    return starts


def test_the_dry_run_names_restarts_and_whom_they_interrupt(cloud, packages):
    before = [list_old_packages(cloud.lab, host, packages) for host in HOSTS]
    plan = cloud.run(maintenance.patch(), dry_run=True)
    assert plan.exit_code == 3
    for text in (
        SUFFIX,
        "mariadb",
        "rabbitmq-server",
        "interrupts the services of the cloud",
        "interrupts the network of instances",
    ):
        assert text in plan.to_json()
    assert [list_old_packages(cloud.lab, host, packages) for host in HOSTS] == before


def test_without_consent_nobody_is_interrupted(cloud, packages, clients):
    guest = cloud.address(HELLO)
    before = list_starts(cloud), ask_instance(BOOT_ID, address=guest)
    with under_load(clients, guest) as load:
        report = well(cloud.run(maintenance.patch()))
    measured(f"the updates that need no consent: {report.duration:.0f} s. Longest pauses: {load}")
    assert (list_starts(cloud), ask_instance(BOOT_ID, address=guest)) == before
    assert report.exit_code == 3
    assert "reboot=yes" in report.to_json()
    waiting = list_old_packages(cloud.lab, "host1", packages)
    assert "openvswitch-switch" in waiting
    assert "python3-oslo.config" not in waiting


def test_with_consent_all_is_installed_and_each_host_reboots(cloud, packages, clients):
    before = {host: enter(cloud.lab, host, BOOT_ID) for host in HOSTS}
    with keeping_blocks(cloud.address(HELLO)):
        report = well(cloud.run(maintenance.patch(reboot=True, accept=["host1:instances", "host2:instances"])))
    measured(f"the other updates, and all reboots: {report.duration:.0f} s")
    for host in HOSTS:
        assert list_old_packages(cloud.lab, host, packages) == []
        assert enter(cloud.lab, host, BOOT_ID) != before[host]
    wait_for_volume(cloud)
    clients.log_in()
    clients.assert_nothing_is_lost()


def test_nothing_is_left_to_do(cloud):
    """No process runs old code, and no script of a package has changed what the deployment declares."""
    again = cloud.run(maintenance.patch())
    assert (again.exit_code, again.changed) == (0, ())
    assert well(cloud.run(site.deploy_cloud())).changed == ()
    well(cloud.run(site.status(), dry_run=True))


def test_members_can_work(cloud, clients):
    clients.create_volume()
    clients.store_object()
    assert cloud.login("alice")(lambda api: create_instance(api, "after-the-updates")).status == "ACTIVE"
    _, home, _ = enter(cloud.lab, "host1", LOGIN, "demo.internal", ADMIN, AUTHORITY).splitlines()
    assert home.startswith("200 ")
    assert "/auth/login/" not in home
