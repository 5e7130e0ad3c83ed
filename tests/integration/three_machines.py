"""A lab for a cloud on three machines. A machine is two containers: the compute node with Ceph and a gateway, and its controller."""

from __future__ import annotations

import re
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import cache
from typing import TYPE_CHECKING

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks import site
from tests.integration.cloud_lab import address
from tests.integration.cloud_load import Clients
from tests.integration.tenant_cloud import Cloud, boot_cloud, prepare_containers

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from nornir_stack.lab import Lab

HOSTS = tuple(f"{kind}{number}" for kind in ("host", "control") for number in (1, 2, 3))
HELLO = 100  # the floating IP of the demo's instance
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


def boot_machines(boot: Callable[..., Lab], folder: Path, *others: str) -> Cloud:
    """Boot three machines. The inventory has only the first one, and the empty hosts `others`."""
    cloud = boot_cloud(boot, folder, *others, spare=("control2", "host3", "control3"), disk_mib=100 << 10)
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
