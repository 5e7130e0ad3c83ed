"""`site.deploy_cloud` on a cloud with virtual IPs that release 0.1.0 has deployed. Each test continues where the last one ended."""

import socket

import pytest

import nornir_stack
from nornir_stack.tasks import maintenance, nova, site
from scripts.demo_cloud import ask_instance
from tests.integration import saved_labs
from tests.integration import test_cloud_security as security
from tests.integration.cloud_lab import well
from tests.integration.cloud_updates import BOOT_ID
from tests.integration.cluster_lab import measured
from tests.integration.released import Release
from tests.integration.s3_refusals import check_s3_promises, check_s3_refusals
from tests.integration.tenant_cloud import HELLO, boot_cloud, create_instance, wait_for_answer
from tests.integration.test_site_deploy_cloud_members import node_of

pytestmark = [pytest.mark.cloud, pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")]
TEXT = "written with the release"
READ_DISKS = "cat /kept; head -n 1 /dev/vdb"


@pytest.fixture(scope="module")
def cloud(boot, tmp_path_factory):
    cloud = boot_cloud(boot, tmp_path_factory.mktemp("cloud"), saved="released")
    saved_labs.wait_for_boot(cloud.lab)
    # After a load too, because only the deployment writes the CA for this machine.
    Release(cloud.folder / "release").run(cloud.folder, "site.deploy_cloud")
    if not saved_labs.is_saved(cloud.lab):
        fill(cloud)
        saved_labs.save(cloud.lab)
        saved_labs.wait_for_boot(cloud.lab)
    wait_for_answer(cloud.address(HELLO), READ_DISKS, f"{TEXT}\n{TEXT}")
    return cloud


@pytest.fixture(scope="module")
def before(cloud):
    return read_state(cloud)


def fill(cloud):
    """Let a member write to the disk of an instance, to a volume, and to an object."""

    def create(api):
        volume = api.block_storage.wait_for_status(api.block_storage.create_volume(size=1, name="kept"), "available", wait=300)
        api.compute.create_volume_attachment(api.compute.find_server("hello"), volume)
        api.block_storage.wait_for_status(volume, "in-use", wait=300)
        api.object_store.create_container("kept")
        api.object_store.upload_object("kept", "text", data=TEXT.encode())

    wait_for_answer(cloud.address(HELLO), "hostname", "hello")
    cloud.login("alice")(create)
    wait_for_answer(cloud.address(HELLO), f"[ -b /dev/vdb ] && echo {TEXT} | tee /kept /dev/vdb && sync", TEXT)


def read_state(cloud):
    """Return what a member sees, and the boot of the instance. All data must be there."""

    def look(api):
        assert api.object_store.download_object("text", container="kept") == TEXT.encode()
        return {
            "user": api.current_user_id,
            "instances": {server.id: server.status for server in api.compute.servers()},
            "volumes": {volume.id: volume.status for volume in api.block_storage.volumes()},
        }

    wait_for_answer(cloud.address(HELLO), READ_DISKS, f"{TEXT}\n{TEXT}")
    return {**cloud.login("alice")(look), "boot": ask_instance(BOOT_ID, address=cloud.address(HELLO), timeout=60)}


def test_the_dry_run_changes_nothing(cloud, before):
    assert cloud.run(site.deploy_cloud(), dry_run=True).exit_code == 3
    assert read_state(cloud) == before


def test_the_deployment_keeps_all_and_restarts_no_instance(cloud, before):
    report = well(cloud.run(site.deploy_cloud()))
    measured(f"the deployment on a cloud of the release: {report.duration:.0f} s")
    assert read_state(cloud) == before
    assert cloud.run(site.status(), dry_run=True).answer.startswith("The cloud works")
    assert well(cloud.run(site.deploy_cloud())).changed == ()


def test_it_keeps_the_promises_of_a_new_cloud(cloud, monkeypatch):
    security.test_defaults(cloud)
    security.test_a_busy_user_of_the_dashboard_waits_alone(cloud)
    security.test_a_compute_node_has_only_what_it_needs(cloud)
    well(cloud.run(maintenance.audit()))
    well(cloud.run(site.probe()))
    resolve, names = socket.getaddrinfo, {"services.demo.internal": cloud.address(security.INTERNAL_ADDRESS)}
    monkeypatch.setattr(socket, "getaddrinfo", lambda host, *rest, **more: resolve(names.get(host, host), *rest, **more))
    with nornir_stack.open(cloud.folder) as nr:
        check_s3_refusals(nr)
        check_s3_promises(nr)


def test_the_old_instance_moves_and_reboots(cloud, before):
    """Its node now has other accounts, and its volume was attached with those of the release."""
    source = node_of(cloud, "hello")
    well(cloud.run(nova.drain_node(node=source)))
    assert node_of(cloud, "hello") != source
    assert read_state(cloud) == before

    def reboot(api):
        server = api.compute.find_server("hello")
        api.compute.reboot_server(server, "HARD")
        api.compute.wait_for_server(api.compute.get_server(server), wait=400)

    cloud.login("alice")(reboot)
    assert read_state(cloud)["boot"] not in {"", before["boot"]}


def test_a_member_gets_a_new_instance(cloud):
    def create(api):
        port = next(api.network.ports(device_id=create_instance(api, "new").id))
        public = api.network.find_network("public")
        return api.network.create_ip(floating_network_id=public.id, port_id=port.id).floating_ip_address

    wait_for_answer(cloud.login("alice")(create), "hostname", "new")
