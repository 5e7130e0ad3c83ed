"""The cloud of `init --cloud` grows to three machines, as its guide says. Each test continues where the last one ended."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks import maintenance, monitoring, openstack, site
from scripts.demo_cloud import ask_instance
from tests.integration.cloud_lab import enter, well
from tests.integration.cloud_load import keeping_blocks
from tests.integration.cluster_lab import measured
from tests.integration.machines_with_vms import (
    NUMBERS,
    USE_DEBIAN,
    Cloud,
    add_machines,
    boot_lab,
    init_cloud,
    powered_on,
    reinstall,
    replacing_vms,
)
from tests.integration.one_host import debian_mirror
from tests.integration.security_updates import ASKS_FOR_A_BOOT
from tests.integration.tenant_cloud import wait_for_answer
from tests.integration.three_machines import SURVIVES

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir_stack.lab import Lab

pytestmark = [pytest.mark.cloud, pytest.mark.filterwarnings("ignore::PendingDeprecationWarning")]
_TEXT = "before the growth"


@pytest.fixture(scope="module")
def cloud(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cloud]:
    lab = boot_lab(boot)
    with debian_mirror(lab):
        cloud = init_cloud(lab, tmp_path_factory.mktemp("cloud"))
        with replacing_vms(cloud, 1):
            well(cloud.run(site.deploy_cloud()))
        yield cloud


def read_boot_id(cloud: Cloud) -> str:
    wait_for_answer(cloud.floating_ip, "hostname", "hello")
    return ask_instance("cat /proc/sys/kernel/random/boot_id", address=cloud.floating_ip)


def wait_for_status(cloud: Cloud, answer: str) -> None:
    wait_for(lambda: cloud.run(site.status(), dry_run=True).answer.startswith(answer), 900, f"the status '{answer}'")


def move_virtual_ips(cloud: Cloud, number: int) -> None:
    others = [f"control{other}" for other in NUMBERS if other != number]
    for name in others:
        enter(cloud.lab, name, "systemctl stop keepalived")
    show = f"ip -o address show to {cloud.virtual_ip}"
    wait_for(lambda: bool(enter(cloud.lab, f"control{number}", show)), 60, "the virtual IPs")
    for name in others:
        enter(cloud.lab, name, "systemctl start keepalived")


def assert_nothing_is_lost(cloud: Cloud) -> None:
    wait_for_answer(cloud.floating_ip, "head -n 1 /dev/vdb", _TEXT)
    assert cloud.call(lambda api: api.object_store.download_object("note", "kept")) == _TEXT.encode()


def test_one_machine_is_in_use(cloud: Cloud) -> None:
    def use(api: Any) -> None:
        volume = api.create_volume(1, name="data", timeout=300)
        api.compute.create_volume_attachment(api.compute.find_server("hello"), volume)
        api.object_store.create_container("kept")
        api.object_store.upload_object("kept", "note", data=_TEXT.encode())

    wait_for_answer(cloud.floating_ip, "hostname", "hello")
    cloud.call(use)
    wait_for_answer(cloud.floating_ip, f"[ -b /dev/vdb ] && echo {_TEXT} | dd of=/dev/vdb conv=fsync && echo done", "done")


def test_it_grows_to_three(cloud: Cloud) -> None:
    """The instance runs on, and a second run changes nothing."""
    boot_id = read_boot_id(cloud)
    add_machines(cloud)
    assert well(cloud.run(site.deploy_cloud(), dry_run=True)).exit_code == 3
    with replacing_vms(cloud, 2, 3):
        measured(f"the growth: {well(cloud.run(site.deploy_cloud())).duration:.0f} s")
    assert well(cloud.run(site.deploy_cloud())).changed == ()
    wait_for_status(cloud, SURVIVES)
    assert read_boot_id(cloud) == boot_id
    assert_nothing_is_lost(cloud)


def test_the_instance_reaches_the_apis_on_another_machine(cloud: Cloud) -> None:
    """Its router stays, while the virtual IPs leave and return. The router of the lab's LAN does not forward packets back into it."""
    request = f"curl -sk -m 10 -o /dev/null -w '%{{http_code}}' https://{cloud.virtual_ip}/identity/v3"
    for number in (1, 2, 1):
        move_virtual_ips(cloud, number)
        wait_for_answer(cloud.floating_ip, request, "200")


def find_gateway(cloud: Cloud) -> str:
    """Return the controller that has the router."""
    script = """
    chassis=$(ovn-sbctl --no-leader-only --bare --columns=chassis find Port_Binding type=chassisredirect)
    [ -z "$chassis" ] || ovn-sbctl --no-leader-only --bare --columns=name list Chassis $chassis
    """
    return enter(cloud.lab, "control1", script).strip()


def test_a_machine_loses_only_the_lan(cloud: Cloud) -> None:
    """It has the router and the virtual IPs. Both move, and it is a gateway again when its cable is back."""
    controller = find_gateway(cloud)
    number = int(controller.removeprefix("control"))
    move_virtual_ips(cloud, number)
    start = time.monotonic()
    enter(cloud.lab, f"host{number}", "ip link set host0 down")
    try:
        wait_for(lambda: not enter(cloud.lab, controller, f"ip -o address show to {cloud.virtual_ip}"), 60, "the virtual IPs")
        wait_for(lambda: find_gateway(cloud) not in {"", controller}, 60, "the router")
        measured(f"the failover after a lost LAN: {time.monotonic() - start:.0f} s")
        wait_for_answer(cloud.floating_ip, "hostname", "hello")
    finally:
        enter(cloud.lab, f"host{number}", "ip link set host0 up")
    options = "ovs-vsctl get Open_vSwitch . external_ids:ovn-cms-options"
    wait_for(lambda: "enable-chassis-as-gw" in enter(cloud.lab, controller, options), 60, "the gateway's return")
    wait_for_status(cloud, SURVIVES)
    assert_nothing_is_lost(cloud)


def test_it_is_backed_up_and_audited(cloud: Cloud) -> None:
    well(cloud.run(site.backup()))
    well(cloud.run(site.verify_backups()))
    well(cloud.run(maintenance.audit(), dry_run=True))


def test_the_first_machine_dies(cloud: Cloud) -> None:
    """The commands have reached the APIs through this machine so far."""
    evacuate = openstack.nova.evacuate_node(node="host1", fenced="host1")
    with keeping_blocks(cloud.floating_ip):
        cloud.lab.kill("host1", "control1")
        wait_for_status(cloud, "Cloud degraded: it works, but")
        wait_for(lambda: cloud.run(evacuate, dry_run=True).exit_code == 3, 300, "Nova misses the node")
        well(cloud.run(evacuate))
    assert_nothing_is_lost(cloud)


def test_it_is_replaced(cloud: Cloud) -> None:
    """The new machine answers by SSH, but does not lead to the APIs yet."""
    reinstall(cloud, 1)
    replace = site.replace_machine(machine="host1")
    assert well(cloud.run(replace, dry_run=True)).exit_code == 3
    with replacing_vms(cloud, 1):
        measured(f"the replacement: {well(cloud.run(replace)).duration:.0f} s")
    assert cloud.run(site.status(), dry_run=True).answer.startswith(SURVIVES)
    assert_nothing_is_lost(cloud)


def test_a_machine_reboots_with_its_control_vm(cloud: Cloud) -> None:
    """Its instance migrates, and runs on."""
    boot_id = read_boot_id(cloud)
    (number,) = [number for number in NUMBERS if "instance-" in enter(cloud.lab, f"host{number}", "virsh list --name")]
    machine = f"host{number}"
    enter(cloud.lab, machine, ASKS_FOR_A_BOOT)
    with powered_on(cloud, number):
        measured(f"maintenance.patch with one reboot: {well(cloud.run(maintenance.patch())).duration:.0f} s")
    enter(cloud.lab, machine, "test ! -e /run/reboot-required")
    assert cloud.run(site.status(), dry_run=True).answer.startswith(SURVIVES)
    assert read_boot_id(cloud) == boot_id
    assert_nothing_is_lost(cloud)


def test_all_machines_lose_their_power(cloud: Cloud) -> None:
    controllers = [f"control{number}" for number in NUMBERS]
    with keeping_blocks(cloud.floating_ip):
        cloud.lab.kill(*controllers, "host1", "host2", "host3")
        began = time.monotonic()
        with powered_on(cloud, 1), powered_on(cloud, 2), powered_on(cloud, 3):
            wait_for(lambda: all(cloud.lab.container(name).running for name in controllers), 300, "the control VMs")
        for name in controllers:
            cloud.lab.enter(name, "systemctl", "start", "ssh")  # returns when the boot has come so far
        well(cloud.run(maintenance.startup()))
        wait_for_status(cloud, SURVIVES)
    measured(f"from the start of all machines to the data of the instance: {time.monotonic() - began:.0f} s")
    assert_nothing_is_lost(cloud)


def test_prometheus_reads_all_hosts(cloud: Cloud) -> None:
    """The chain fails if a target does not answer."""
    for host in cloud.lab.spec.hosts:
        enter(cloud.lab, host.name, USE_DEBIAN, str(cloud.lab.spec.gateway))
    with cloud.editing("hosts") as hosts, cloud.editing("groups") as groups:
        groups["monitoring"] = {"data": {"monitoring": {"email": []}}}
        hosts["host2"]["groups"].append("monitoring")
    well(cloud.run(monitoring.deploy()))
