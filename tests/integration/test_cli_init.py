"""`nornir-stack init` describes what runs, and the first check finds nothing to change."""

from __future__ import annotations

from typing import TYPE_CHECKING

import libvirt
import pytest

from nornir_stack import role, survey
from nornir_stack.cli.main import main
from nornir_stack.inventory import load
from nornir_stack.tasks.site.deploy_cloud import deploy_cloud
from nornir_stack.tasks.vm.deploy import deploy
from nornir_stack.tasks.vm.lifecycle import status
from tests.integration.cloud_lab import enter
from tests.integration.conftest import nornir
from tests.integration.hypervisors import sockets
from tests.integration.libvirtd import reason_against
from tests.unit.cli.clouds import init_cloud
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_stack.lab import Lab

# libvirt's own default network has the first form.
NETWORKS = (
    """<network><name>default</name><forward mode='nat'/><bridge name='hvi-nat' stp='on' delay='0'/><domain name='lab'/>
    <ip address='10.77.71.1' netmask='255.255.255.0'><dhcp><range start='10.77.71.2' end='10.77.71.254'/>
    <host mac='52:54:00:00:00:07' name='printer' ip='10.77.71.7'/></dhcp></ip></network>""",
    "<network><name>inside</name><bridge name='hvi-in'/></network>",
    "<network><name>open</name><forward mode='open'/><bridge name='hvi-open'/><ip address='10.77.72.1' prefix='24'/></network>",
)
POOL = "<pool type='dir'><name>images</name><target><path>{}</path></target></pool>"
VM = """<domain type='qemu'><name>old_web</name><memory unit='MiB'>64</memory><os><type arch='x86_64' machine='q35'>hvm</type></os>
<devices><interface type='network'><source network='default'/><model type='virtio'/></interface></devices></domain>"""


@pytest.mark.skipif(bool(reason_against()), reason=reason_against())
def test_a_hypervisor_stays_as_it_is(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Networks, pools and VMs that somebody else created are declared with their values. What cannot be declared is named."""
    with sockets(tmp_path, "hv1") as found:
        uri = f"qemu:///system?socket={found['hv1']}"
        link = libvirt.open(uri)
        for xml in NETWORKS:
            network = link.networkDefineXML(xml)
            network.create()
            network.setAutostart(1)
        (tmp_path / "images").mkdir()
        pool = link.storagePoolDefineXML(POOL.format(tmp_path / "images"))
        pool.create()
        pool.setAutostart(1)
        link.defineXML(VM)
        link.close()
        assert main(["init", str(tmp_path / "new"), "--from-libvirt", uri]) == 0
        assert "cannot describe them as they are: network open." in capsys.readouterr().out
        loaded = load(tmp_path / "new" / "inventory").require()
        assert (sorted(loaded.inventory.hosts), sorted(loaded.networks)) == (["hv1", "old-web"], ["default"])
        nr = loaded.nornir()
        report = deploy().run(nr, dry_run=True)
        vms = survey(nr, status, role("hypervisor"))
        nr.close_connections()
        assert list(vms["hv1"]) == ["old_web"]
        assert (report.exit_code, report.changed) == (0, ())


def check_cloud(lab: Lab, folder: Path) -> str:
    """Return the reasons for which a dry run refuses the inventory of `init --cloud` on host1."""
    nr = load(folder / "inventory").require().nornir()
    host, reachable = nr.inventory.hosts["host1"], nornir(lab, {"hypervisor": ["host1"]}).inventory.hosts["host1"]
    host.hostname, host.connection_options = reachable.hostname, reachable.connection_options
    report = deploy_cloud().run(nr, dry_run=True)
    nr.close_connections()
    assert (report.exit_code, report.changed) == (1, ())
    return reasons(report)


def test_a_cloud_is_checked_against_its_machine(boot: Callable[..., Lab], tmp_path: Path) -> None:
    """The inventory is guessed. One dry run names the NIC, the LAN and the disk of the real machine."""
    lab = boot("host1", image="cloud", nics={"host1": {"lan0": "lan"}})
    enter(lab, "host1", "ip link set lan0 up && ip address add 192.168.10.50/24 dev lan0")
    enter(lab, "host1", "mkdir -p /var/lib/libvirt/images && mount -t tmpfs -o size=3G small /var/lib/libvirt/images")
    init_cloud(tmp_path, "--public-addresses", "203.0.113.5,203.0.113.77", "--memory", "12")
    refusal = check_cloud(lab, tmp_path)
    for problem in ("eth0 does not exist", "collides with 192.168.10.0/24 on lan0", "only 3.0 GiB are free"):
        assert problem in refusal


def test_the_address_of_a_neighbour_is_not_taken(boot: Callable[..., Lab], tmp_path: Path) -> None:
    """The router answers for its address too, as some do for every address."""
    lab = boot("host1", "printer", image={"host1": "cloud"})
    router, printer, free = (lab.spec.network[number] for number in (1, 12, 99))
    enter(lab, "host1", f"ip route replace default via {router}")
    init_cloud(tmp_path, "--public-addresses", f"{router},{printer},{free}", "--interface", "host0", "--memory", "12")
    assert f"other machines already have the public addresses {printer}." in check_cloud(lab, tmp_path)
