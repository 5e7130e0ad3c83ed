"""The cloud of the demo with a second compute node, a member, and an image to which Tempest can log in."""

from __future__ import annotations

import base64
import shutil
import socket
from collections import Counter
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

import nornir_stack
from nornir_stack import AuthenticationError
from nornir_stack.connections.openstack import OpenStackConnection
from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks import site
from nornir_stack.tasks.openstack.topology import get_topology
from scripts.demo_cloud import INVENTORY, ask_instance
from tests import ROOT
from tests.integration import saved_labs
from tests.integration.cloud_lab import ADMIN, NODE, address, enter, well
from tests.integration.cloud_site import ALICE, MASTER
from tests.integration.cluster_lab import measured

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence

    from nornir_stack import Chain, Report
    from nornir_stack.lab import Lab

HELLO = 100  # the floating IP of the demo's instance
TUNNEL_ENDS = {"host1": "172.16.99.1", "host2": "172.16.99.2", "host3": "172.16.99.3"}
_STATE = "~/.local/state/nornir-stack/lab/stack"
_HOST2 = """host2:
  hostname: 10.77.32.13
  groups: [compute]
  data:
    openstack: {address: 172.16.99.2}

control1:"""
# The console proxy reaches the instances at the addresses of their nodes. Open vSwitch in userspace does not complete checksums.
_CONTROLLER = """set -e
dpkg -i /srv/mirror/ethtool_*.deb
cat >/etc/systemd/system/data1.service <<END
[Unit]
Before=network.target
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=ip address add 172.16.99.1$1/24 dev data1
ExecStart=ip link set data1 up
ExecStart=ethtool -K data1 tx off
[Install]
WantedBy=multi-user.target
END
systemctl enable --quiet --now data1.service
"""
_PROOF_OF_CAPTURE = "sent in clear text on purpose"
_START_CAPTURE = """set -e
mkdir /root/capture && cd /root/capture && printf '%s\\n' "$1" >texts && shift
for device; do
    systemd-run --quiet --same-dir --setenv=LC_ALL=C --unit "capture-$device" sh -c \\
        "tcpdump -i $device -B 65536 -U -w - 2>$device.log | grep -aoFf texts >$device.found"
    until grep -qs listening "$device.log"; do sleep 0.1; done
done
"""
_STOP_CAPTURE = """sleep 2; pkill tcpdump
while systemctl is-active --quiet 'capture-*'; do sleep 0.1; done
systemctl reset-failed 'capture-*'; cat /root/capture/*.found; rm -r /root/capture
"""


@dataclass(frozen=True)
class Cloud:
    """A deployed cloud. `folder` has its inventory."""

    lab: Lab
    folder: Path

    def address(self, number: int) -> str:
        """Return an address of the lab's network, which is also the provider network."""
        return str(self.lab.spec.network[number])

    def run(self, chain: Chain, *, dry_run: bool = False) -> Report:
        with nornir_stack.open(self.folder) as nr:
            report = chain.run(nr, dry_run=dry_run)
        nornir_stack.print_report(report)
        return report

    def edit(self, name: str, old: str, new: str) -> None:
        """Replace a text in a file of the inventory."""
        file = self.folder / f"{name}.yaml"
        assert old in file.read_text()
        file.write_text(file.read_text().replace(old, new))

    def login(self, cloud: str) -> Callable[[Callable[[Any], Any]], Any]:
        """Return a function that calls the public endpoints, as `alice` or as `admin`."""
        names = {"demo.internal": self.address(20)}
        return OpenStackConnection(cloud, str(self.folder / "users.yaml"), names=names).change


def deploy_cloud(boot: Callable[..., Lab], folder: Path, *others: str) -> Cloud:
    """Return the deployed cloud. It starts from a saved lab."""
    cloud = boot_cloud(boot, folder, *others, saved="tenant")
    deploy_and_save(cloud)
    return cloud


def deploy_and_save(cloud: Cloud) -> None:
    """Deploy a cloud of one controller on empty hosts, or bring its saved lab to the present code."""
    saved_labs.wait_for_boot(cloud.lab)
    report = well(cloud.run(site.deploy_cloud()))
    measured(f"the deployment on {'saved' if saved_labs.is_saved(cloud.lab) else 'empty'} hosts: {report.duration:.0f} s")
    wait_for_answer(cloud.address(HELLO), "hostname", "hello")
    saved_labs.save(cloud.lab)


def boot_cloud(
    boot: Callable[..., Lab], folder: Path, *others: str, spare: Sequence[str] = (), disk_mib: int = 0, saved: str = ""
) -> Cloud:
    """Boot the hosts of the cloud, and write its inventory. It has neither the `spare` hosts of a cloud nor the empty `others`."""
    names = ("host1", "control1", "host2", *spare)
    own = {name: {"ex1": "lab", "data1": "data"} if name in TUNNEL_ENDS else {"data1": "data"} for name in names}
    lab = boot(*own, *others, image=dict.fromkeys(own, "cloud"), nics=own, disk_mib=disk_mib, saved=saved)
    if not saved_labs.is_saved(lab):
        prepare_containers(lab, *own)
        for script in (ROOT / "scripts/demo_image.sh", Path(__file__).with_name("login_guest.sh")):
            enter(lab, "host1", script.read_text())
    for name in ("vmlinuz", "initrd", "disk"):
        shutil.copy(lab.container("host1").root / "root/image" / name, folder)
    cloud = Cloud(lab, folder)
    _write_inventory(cloud)
    return cloud


def prepare_containers(lab: Lab, *names: str) -> None:
    """Do what only the lab's hosts need."""
    for name in names:
        enter(lab, name, "systemctl reset-failed")
        if name in TUNNEL_ENDS:
            enter(lab, name, (ROOT / "scripts/demo_container.sh").read_text())
            enter(lab, name, NODE, TUNNEL_ENDS[name])
        else:
            enter(lab, name, _CONTROLLER, name[-1])


def _write_inventory(cloud: Cloud) -> None:
    folder = cloud.folder
    changes = {
        "control1:": _HOST2,
        "    ceph: {file_size: 20G}": "    openstack: {address: 172.16.99.1}\n    ceph: {file_size: 24G}",
        "          nic: ex1": "          nic: ex1\n          shared: true",
        "          allow_tcp:": f"          users: {{alice: !secret 'file:{folder}/alice'}}\n          allow_tcp:",
        "      flavors:": "      flavors:\n        larger: {vcpus: 1, ram: 256, disk: 1}",
        "  networks:\n    data:": "  networks:\n    tunnels: {cidr: 172.16.99.0/24, static: {control1: 172.16.99.11}}\n    data:",
        "10.77.32.": cloud.address(0).removesuffix("0"),
        f"{_STATE}/secrets": str(folder),
        f"{_STATE}/image": str(folder),
        _STATE: str(cloud.lab.spec.state),
        INVENTORY: str(folder),
    }
    for file in (ROOT / INVENTORY).glob("*.yaml"):
        text = file.read_text()
        for old, new in changes.items():
            text = text.replace(old, new)
        (folder / file.name).write_text(text)
    for name, password in {"master": MASTER, "admin": ADMIN, "alice": ALICE}.items():
        (folder / name).write_text(password)
        (folder / name).chmod(0o600)
    users = ["clouds:"]
    for user, password, project in (("admin", ADMIN, "admin"), ("alice", ALICE, "main")):
        login = f"username: {user}, password: {password}, project_name: {project}"
        domains = "user_domain_name: Default, project_domain_name: Default"
        auth = f"{{auth_url: 'https://demo.internal/identity/v3', {login}, {domains}}}"
        users.append(f"  {user}: {{region_name: RegionOne, cacert: {folder}/access/ca.pem, auth: {auth}}}")
    (folder / "users.yaml").write_text("\n".join(users))


def password(cloud: Cloud, purpose: str) -> str:
    with nornir_stack.open(cloud.folder) as nr:
        return get_topology(nr.inventory).password(purpose).reveal()


def can_log_in(cloud: Cloud, user: str, secret: str) -> bool:
    file = cloud.folder / "trial.yaml"
    auth = f"auth_url: 'https://demo.internal/identity/v3', username: {user}, user_domain_name: Default"
    file.write_text(f"clouds: {{trial: {{cacert: {cloud.folder}/access/ca.pem, auth: {{{auth}}}}}}}")
    connection = OpenStackConnection("trial", str(file), secret, names={"demo.internal": cloud.address(20)})
    try:
        return bool(connection.change(lambda c: c.session.get_token()))
    except AuthenticationError:
        return False


def create_instance(api: Any, name: str, network: str = "main", user_data: str = "") -> Any:
    """Create an instance without a config drive, and wait until Nova has started it."""
    server = api.compute.create_server(
        name=name,
        image_id=api.image.find_image("tiny").id,
        flavor_id=api.compute.find_flavor("tiny").id,
        networks=[{"uuid": api.network.find_network(network).id}],
        user_data=base64.b64encode(f"{user_data}\n".encode()).decode(),
    )
    return api.compute.wait_for_server(server, wait=600)


def wait_for_answer(address: str, line: str, expected: str) -> None:
    wait_for(lambda: ask_instance(line, address=address, timeout=30) == expected, 400, f"'{expected}' from {address}: {line}")


@contextmanager
def capture(cloud: Cloud, host: str, *devices: str, more: Sequence[str] = ()) -> Iterator[dict[str, int]]:
    """Count the secrets that can be read in the packets of a host, and further texts. The result is complete after the block."""
    with nornir_stack.open(cloud.folder) as nr:
        topology = get_topology(nr.inventory)
    purposes = [f"{kind} {service.name}" for kind in ("keystone", "database") for service in topology.services]
    passwords = [topology.password(purpose).reveal() for purpose in (*purposes, "keystone swift", "messages", "metadata")]
    fernet_token, message, statement = "gAAAAAB", "oslo.message", "SELECT "
    texts = [*passwords, ADMIN, ALICE, fernet_token, message, statement, *more, _PROOF_OF_CAPTURE]
    enter(cloud.lab, host, _START_CAPTURE, "\n".join(texts), *devices)
    readable: dict[str, int] = {}
    try:
        yield readable
    finally:
        with socket.socket(type=socket.SOCK_DGRAM) as sender:
            sender.sendto(_PROOF_OF_CAPTURE.encode(), (address(cloud.lab, host), 9))
        readable |= Counter(enter(cloud.lab, host, _STOP_CAPTURE).splitlines())
    assert readable.pop(_PROOF_OF_CAPTURE)
