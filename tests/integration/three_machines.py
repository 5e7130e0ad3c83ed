"""A lab for a cloud on three machines. A machine is two containers: the compute node with Ceph and a gateway, and its controller."""

from __future__ import annotations

import re
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import cache
from typing import TYPE_CHECKING, Any

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks import maintenance, site
from tests.integration import saved_labs
from tests.integration.cloud_lab import address, well
from tests.integration.cloud_load import Clients
from tests.integration.cluster_lab import measured
from tests.integration.tenant_cloud import HELLO, Cloud, boot_cloud, create_instance, prepare_containers, wait_for_answer

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from nornir_stack.lab import Lab

HOSTS = tuple(f"{kind}{number}" for kind in ("host", "control") for number in (1, 2, 3))
SECOND = 99  # the floating IP of an instance on another machine
SURVIVES = "The cloud works, and would survive the loss of any machine."
_MACHINE = """\
host{number}:
  hostname: {host}
  groups: [compute, ceph, network]
  data:
    openstack: {{address: 172.16.99.{number}}}
    ceph: {{disks: [{disk}]}}

control{number}:
  hostname: {controller}
  groups: [controller, storage, db, loadbalancer]

"""
_BALANCER = """\
loadbalancer:
  data:
    loadbalancer:
      virtual_address: {internal}
      name: services.demo.internal
      public: {{name: demo.internal, address: {public}}}
      listeners:
        writes: {{port: 3306, mode: single-writer}}
"""


def _describe_machine(cloud: Cloud, number: int) -> str:
    lab, host = cloud.lab, f"host{number}"
    disk = lab.container(host).attach_disk()
    return _MACHINE.format(number=number, host=address(lab, host), controller=address(lab, f"control{number}"), disk=disk)


def boot_machines(boot: Callable[..., Lab], folder: Path, *others: str, saved: str = "") -> Cloud:
    """Boot three machines. The inventory has only the first one, and the empty hosts `others`."""
    cloud = boot_cloud(boot, folder, *others, spare=("control2", "host3", "control3"), disk_mib=100 << 10, saved=saved)
    hosts = folder / "hosts.yaml"
    own = "".join(f"{name}: {{hostname: {address(cloud.lab, name)}}}\n" for name in others) + _describe_machine(cloud, 1)
    hosts.write_text(own + "demo:" + hosts.read_text().partition("\ndemo:")[2])
    cloud.edit("groups", "loadbalancer: {}\n", _BALANCER.format(internal=cloud.address(10), public=cloud.address(20)))
    return cloud


def prepare_groups(cloud: Cloud) -> None:
    """Give the roles the settings that `init --cloud` writes for three machines."""
    cloud.edit("groups", "storage: {}", "storage: {data: {swift: {devices: [d1, d2]}}}")
    secret = cloud.folder / "vrrp"
    secret.touch(0o600)
    secret.write_text("kq3Zp8Lw")
    keepalived = f"keepalived: {{virtual_router_id: 51, secret: !secret 'file:{secret}'}}"
    cloud.edit("groups", "      listeners:", f"      {keepalived}\n      listeners:")


def declare_machine(cloud: Cloud, number: int) -> None:
    cloud.edit("hosts", "\ndemo:", f"\n{_describe_machine(cloud, number)}demo:")
    cloud.edit("defaults", "static: {control", f"static: {{control{number}: 172.16.99.1{number}, control")


def deploy_three(boot: Callable[..., Lab], folder: Path, *others: str) -> Cloud:
    """Return a cloud that began with three machines. It starts from a saved lab."""
    cloud = boot_machines(boot, folder, *others, saved="three")
    prepare_groups(cloud)
    declare_machine(cloud, 2)
    declare_machine(cloud, 3)
    is_loaded = saved_labs.is_saved(cloud.lab)
    if is_loaded:
        well(cloud.run(maintenance.startup()))
    report = well(cloud.run(site.deploy_cloud()))
    measured(f"the deployment on three {'saved' if is_loaded else 'empty'} machines: {report.duration:.0f} s")
    wait_for_redundancy(cloud)
    wait_for_answer(cloud.address(HELLO), "hostname", "hello")
    if not is_loaded:
        saved_labs.save(cloud.lab)
        wait_for_redundancy(cloud)  # the hosts have paused, so their connections have timed out
    return cloud


def find_node(cloud: Cloud, instance: str) -> str:
    return str(cloud.login("admin")(lambda c: c.compute.find_server(instance, all_projects=True).compute_host))


def attach_volume(cloud: Cloud) -> None:
    """Give the first instance a volume with data."""

    def attach(api: Any) -> None:
        volume = api.create_volume(1, name="data", timeout=300)
        api.compute.create_volume_attachment(api.compute.find_server("hello"), volume)

    wait_for_answer(cloud.address(HELLO), "hostname", "hello")
    cloud.login("alice")(attach)
    write = "[ -b /dev/vdb ] && echo before the growth | dd of=/dev/vdb conv=fsync && echo written"
    wait_for_answer(cloud.address(HELLO), write, "written")


def wait_for_volume(cloud: Cloud) -> None:
    wait_for_answer(cloud.address(HELLO), "head -n 1 /dev/vdb", "before the growth")


def create_second_instance(cloud: Cloud, node: str) -> None:
    def create(api: Any) -> None:
        server = create_instance(api, "second")
        (port,) = api.network.ports(device_id=server.id)
        public = api.network.find_network("public")
        ip = cloud.login("admin")(
            lambda c: c.network.create_ip(
                floating_network_id=public.id, floating_ip_address=cloud.address(SECOND), project_id=server.project_id
            )
        )
        api.network.update_ip(ip, port_id=port.id)

    def enable_only(api: Any, *names: str) -> None:
        for service in api.compute.services(binary="nova-compute"):
            api.compute.put(
                f"/os-services/{service.id}",
                json={"status": "enabled" if service.host in names else "disabled"},
                microversion="2.53",
            )

    cloud.login("admin")(lambda c: enable_only(c, node))
    cloud.login("alice")(create)
    cloud.login("admin")(lambda c: enable_only(c, "host1", "host2", "host3"))
    wait_for_answer(cloud.address(SECOND), "hostname", "second")


def start_machines(cloud: Cloud, *numbers: int) -> None:
    cloud.lab.start(*(f"{kind}{number}" for kind in ("control", "host") for number in numbers))


def use_two_machines(cloud: Cloud) -> None:
    """Attach a volume to the first instance, and start a second instance on another machine."""
    attach_volume(cloud)
    create_second_instance(cloud, "host1" if find_node(cloud, "hello") == "host2" else "host2")


def reinstall(cloud: Cloud, *numbers: int) -> None:
    """Give machines empty disks. The disk of Ceph may get another name."""
    names = [f"{kind}{number}" for kind in ("host", "control") for number in numbers]
    cloud.lab.reset(*names)
    prepare_containers(cloud.lab, *names)
    hosts = cloud.folder / "hosts.yaml"
    for number in numbers:
        disk = cloud.lab.container(f"host{number}").attach_disk()
        hosts.write_text(re.sub(rf"(?ms)(^host{number}:.*?disks: \[)[^]]+", rf"\g<1>{disk}", hosts.read_text(), count=1))


@contextmanager
def restarting_containers(lab: Lab) -> Iterator[None]:
    """Start each container again that ends. That is what a container does when it reboots."""
    stop = threading.Event()

    def watch() -> None:
        while not stop.wait(1):
            if ended := [name for name in HOSTS if not lab.container(name).running]:
                lab.start(*ended)

    with ThreadPoolExecutor(1) as pool:
        watching = pool.submit(watch)
        try:
            yield
        finally:
            stop.set()
        watching.result()


@cache
def clients_of(cloud: Cloud) -> Clients:
    return Clients(cloud)


def wait_for_redundancy(cloud: Cloud) -> None:
    for name in HOSTS:  # the status would take the processor from hosts that boot
        cloud.lab.enter(name, "systemctl", "is-system-running", "--wait")
    wait_for(lambda: cloud.run(site.status(), dry_run=True).answer.startswith(SURVIVES), 900, "full redundancy")
