"""`inventory/cloud`, and a Galera cluster with two load balancers on its instances, by the command line. The tests build on each other.

Emulated instances are too slow for this. So Nova uses its fake driver, and three containers are connected to the ports of the
instances. Their packets pass OVN's DHCP, security groups and router. This machine is the client in the provider network.
"""

from __future__ import annotations

import urllib.request
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import TYPE_CHECKING

import pymysql
import pytest

from nornir_stack.cli.main import main
from nornir_stack.execution.history import list_runs, read_report
from nornir_stack.lab.host_system import run, wait_for
from nornir_stack.tasks.openstack.services.neutron import OVN_HOST
from tests import ROOT
from tests.integration.cloud_lab import ADMIN, enter, mask_controller_services, well
from tests.integration.cloud_site import MASTER, resolve_names
from tests.integration.cluster_lab import measured

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir_stack.lab import Lab
    from nornir_stack.reports.report import Report

pytestmark = [
    pytest.mark.cloud,
    pytest.mark.filterwarnings("ignore::PendingDeprecationWarning"),
]
MEMBERS = {"db1": "10.1.0.11", "db2": "10.1.0.12", "db3": "10.1.0.13"}
PAGE, DATABASE = "10.77.199.211", "10.77.199.220"  # the floating IPs of db1 and of the virtual IP
CONSOLES = """
echo 'FakeDriver.get_console_output = lambda self, context, instance: open(f"/srv/{instance.display_name}").read()' \
    >>/usr/lib/python3/dist-packages/nova/virt/fake.py
printf '[Match]\nName=db*\n[Network]\nLinkLocalAddressing=no\nIPv6AcceptRA=no\n' >/etc/systemd/network/20-instances.network
networkctl reload
"""
CONSOLE = r"""printf '%s\n' '-----BEGIN SSH HOST KEY KEYS-----' "$2" '-----END SSH HOST KEY KEYS-----' >"/srv/$1" """
PORTS = "ovn-nbctl --format=csv --data=bare --no-headings --columns=name,addresses list logical_switch_port 2>/dev/null || :"
BOOT = r"""
sed -i /^Gateway/d /etc/systemd/network/10-host0.network
printf '[Match]\nName=eth0\n[Link]\nMACAddress=%s\n[Network]\nDHCP=ipv4\n[DHCPv4]\nUseMTU=yes\n' "$1" \
    >/etc/systemd/network/10-eth0.network
ip route del default
systemctl restart systemd-networkd
"""


def disable_offloads(lab: Lab) -> None:
    """Let the kernel complete the checksums. Open vSwitch in userspace does not."""
    for bridge in lab.spec.segments.values():
        for link in Path(f"/sys/class/net/{bridge}/brif").iterdir():
            run("ethtool", "-K", link.name, "tx", "off")


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    nics = {
        "c1": {},
        "n1": {"ex1": "outside", **{name: name for name in MEMBERS}},
        **{name: {"eth0": name} for name in MEMBERS},
    }
    images = {"c1": "cloud", "n1": "cloud", **dict.fromkeys(MEMBERS, "db")}
    lab = boot(*nics, image=images, nics=nics)
    outside = lab.spec.segments["outside"]
    run("ip", "address", "add", "10.77.199.1/24", "dev", outside)
    Path(f"/proc/sys/net/ipv4/conf/{outside}/arp_ignore").write_text("1")
    disable_offloads(lab)
    mask_controller_services(lab, "n1")
    enter(lab, "n1", CONSOLES)
    for name in MEMBERS:
        enter(lab, "n1", CONSOLE, name, (lab.spec.state / f"hosts/{name}.pub").read_text().strip())
    return lab


def copy_inventory(source: Path, target: Path, changes: dict[str, str]) -> None:
    for file in source.glob("*.yaml"):
        text = file.read_text()
        for old, new in changes.items():
            text = text.replace(old, new)
        (target / file.name).write_text(text)


@pytest.fixture(scope="module")
def example(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Copy `inventory/cloud` with the addresses and files of the lab."""
    folder, state = tmp_path_factory.mktemp("cloud"), "~/.local/state/nornir-stack/lab/cloud"
    changes = {
        "10.77.30.": str(lab.spec.network[0]).removesuffix("0"),
        "203.0.113.": "10.77.199.",
        "[3306]": "[80, 3307]",
        f"{state}/secrets": str(folder),
        state: str(lab.spec.state),
        "inventory/cloud": str(folder),
    }
    copy_inventory(ROOT / "inventory/cloud", folder, changes)
    for name, content in {"master": MASTER, "admin": ADMIN, "vrrp": "vrrp1234", "image": "a disk"}.items():
        (folder / name).write_text(content)
        (folder / name).chmod(0o600)
    return folder


@pytest.fixture(scope="module")
def inventory(lab: Lab, example: Path, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """Write the separate inventory of the instances. It uses the public endpoints."""
    folder = tmp_path_factory.mktemp("database")
    copy_inventory(Path(__file__).with_name("cloud_database"), folder, {"LAB": str(lab.spec.state), "FOLDER": str(example)})
    with pytest.MonkeyPatch.context() as patch:
        resolve_names(lab, patch)
        yield folder


def ports(lab: Lab) -> dict[str, tuple[str, str]]:
    """Map the name of each instance that has a port to the port's ID and MAC address."""
    rows = [line.replace(",", " ").split() for line in enter(lab, "c1", PORTS).splitlines()]
    return {name: (row[0], row[1]) for name, fixed in MEMBERS.items() for row in rows if fixed in row}


def run_chain(inventory: Path, *words: str) -> Report:
    main(["run", *words, "-i", str(inventory)])
    return well(read_report(list_runs()[-1]))


def member() -> str:
    """Connect to the floating IP of the virtual IP. Return the name of the member that answers, or ''."""
    with (
        suppress(pymysql.MySQLError),
        pymysql.connect(host=DATABASE, port=3307, user="page", password=ADMIN, connect_timeout=3, read_timeout=3) as link,
    ):
        cursor = link.cursor()
        cursor.execute("SELECT @@wsrep_node_name FROM my_test_db.my_test_table")
        return str(cursor.fetchall()[0][0])
    return ""


def wait_for_all_members() -> None:
    wait_for(lambda: {member() for _ in range(6)} == set(MEMBERS), 300, "answers of all members")


def test_the_example_becomes_a_cloud(example: Path) -> None:
    """The node gets its packages while the controller is installed. A second run changes nothing."""
    report = run_chain(example, "site.deploy_cloud")
    measured(f"site.deploy_cloud: {report.duration:.0f} s")
    assert any(" n1: download " in line and OVN_HOST in line for line in report.changed)
    assert not report.stage("neutron.deploy_networks/server").changed  # a restart would take a minute
    assert run_chain(example, "site.deploy_cloud").changed == ()


def test_the_instances_are_hosts(lab: Lab, inventory: Path) -> None:
    """nova.deploy_instances creates the instances and logs in to them, also to those without a floating IP."""

    def plug_in() -> None:
        wait_for(lambda: len(ports(lab)) == len(MEMBERS), 600, "the ports of the instances")
        for name, (port, mac) in ports(lab).items():
            enter(lab, "n1", 'ovs-vsctl add-port br-int "$1" -- set interface "$1" "external_ids:iface-id=$2"', name, port)
            enter(lab, name, BOOT, mac)

    with ThreadPoolExecutor() as threads:
        plugged = threads.submit(plug_in)
        run_chain(inventory, "nova.deploy_instances")
        plugged.result()


def test_a_database_cluster_on_instances(inventory: Path) -> None:
    """The members answer in turn at the floating IP of the virtual IP, and on the page. Second runs change nothing."""
    measured(f"site.deploy_database: {run_chain(inventory, 'site.deploy_database').duration:.0f} s")
    assert {member() for _ in range(6)} == set(MEMBERS)
    with urllib.request.urlopen(f"http://{PAGE}/", timeout=60) as page:
        assert b"wsrep_cluster_size" in page.read()
    assert run_chain(inventory, "site.deploy_database").changed == ()
    assert run_chain(inventory, "nova.deploy_instances").changed == ()


def test_the_floating_ip_follows_keepalived(lab: Lab) -> None:
    """Only one load balancer has the virtual IP. If its HAProxy stops, the other one takes over."""
    for _ in range(2):
        (holder,) = [name for name in MEMBERS if "10.1.0.20/" in enter(lab, name, "ip -o address")]
        enter(lab, holder, "systemctl stop haproxy")
        wait_for_all_members()
        enter(lab, holder, "systemctl start haproxy")
        wait_for_all_members()


def test_the_database_returns_after_a_power_cut(lab: Lab, inventory: Path) -> None:
    """The cloud's network, the load balancers and the cluster return without a command."""
    lab.kill("c1", "n1", *MEMBERS)
    lab.start("c1", "n1", *MEMBERS)
    disable_offloads(lab)
    wait_for_all_members()
    assert run_chain(inventory, "site.deploy_database").changed == ()
