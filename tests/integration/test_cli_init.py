"""`nornir-stack init` describes what runs, and the first check finds nothing to change."""

from __future__ import annotations

from typing import TYPE_CHECKING

import libvirt
import pytest

from nornir_stack import role, survey
from nornir_stack.cli.main import main
from nornir_stack.inventory import load
from nornir_stack.tasks.vm.deploy import deploy
from nornir_stack.tasks.vm.lifecycle import status
from tests.integration.hypervisors import sockets
from tests.integration.libvirtd import reason_against

if TYPE_CHECKING:
    from pathlib import Path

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
