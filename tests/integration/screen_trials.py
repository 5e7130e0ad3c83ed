"""Consoles of instances: compute nodes with contradicting settings, and a real SPICE server behind Nova's proxy."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_stack.chains.chain import Chain
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.selection.selectors import role
from nornir_stack.tasks.openstack.nova.console.console_check import probe_spice, spice_problem
from nornir_stack.tasks.openstack.nova.spice_consoles import console_url, deploy_console
from tests.integration.cloud_lab import address, asked, enter, well
from tests.integration.cloud_site import NODES, PUBLIC_NAME, virtual_ips

if TYPE_CHECKING:
    from nornir.core import Nornir

    from nornir_stack.lab import Lab

CLOUD = role("cloud")
# Nova's fake driver returns this name for every console. The proxy reads the file again every ten seconds (eventlet's
# greendns).
NAMED = "grep -q fakespiceconsole /etc/hosts || echo '127.0.0.1 fakespiceconsole.com' >>/etc/hosts"
# A real SPICE server: QEMU at the fake driver's port, stopped before its first instruction. The trigger removes a handshake
# that Nova's proxy expects only from another hypervisor.
SPICE = r"""
set -e
apt-get -q update
DEBIAN_FRONTEND=noninteractive apt-get -q -y --no-install-recommends install qemu-system-modules-spice
systemd-run -q --unit=spice qemu-system-x86_64 -S -m 64 -nodefaults -display none -vga qxl \
    -spice port=6969,addr=127.0.0.1,disable-ticketing=on
i=0; until nc -z 127.0.0.1 6969; do i=$((i + 1)); [ $i -lt 300 ] || exit 1; sleep 0.1; done
mysql nova -e 'CREATE OR REPLACE TRIGGER plain BEFORE INSERT ON console_auth_tokens
    FOR EACH ROW SET NEW.internal_access_path = NULL'
"""
AWAY = "mysql nova -e 'DROP TRIGGER IF EXISTS plain'; systemctl stop spice 2>/dev/null || :"
SPOIL = r"sed -i -E 's/^(server_proxyclient_address|server_listen) *=.*/\1 = '$1'/' /etc/nova/nova.conf"

OFF = "sed -i '/^\\[spice\\]/,/^\\[[^s]/s/^enabled *=.*/enabled = false/' /etc/nova/nova.conf && systemctl restart nova-compute"
# A VM with VNC, as Nova's libvirt driver creates it. The fake driver does not use libvirt.
FORMER = r"""
set -e
if ! grep -q ^cgroup_controllers /etc/libvirt/qemu.conf; then
    echo 'cgroup_controllers = []' >>/etc/libvirt/qemu.conf
    systemctl restart libvirtd
fi
cat >/run/former.xml <<X
<domain type="qemu">
  <name>former</name><uuid>$1</uuid>
  <metadata><nova:instance xmlns:nova="http://openstack.org/xmlns/libvirt/nova/1.1"><nova:name>$2</nova:name></nova:instance></metadata>
  <memory unit="MiB">32</memory><os><type arch="x86_64" machine="pc">hvm</type></os>
  <devices><emulator>/usr/bin/qemu-system-x86_64</emulator><graphics type="vnc" autoport="yes" listen="0.0.0.0"/></devices>
</domain>
X
virsh -q define /run/former.xml
virsh -q start --paused former
"""
FORMER_GONE = "virsh -q destroy former; virsh -q undefine former"

# A firewall that accepts everything from the cloud's own hosts. Other hosts reach the APIs, but not the consoles.
WALL = r"""
set -e
cp /etc/nftables.conf /etc/nftables.former
cat >/etc/nftables.conf <<X
flush ruleset
table inet filter {
    chain input {
        type filter hook input priority filter; policy drop;
        ct state established,related accept
        iif "lo" accept
        ip saddr { $1 } accept
        tcp dport { 22, 80, 5000, 8774, 8776, 8778, 9292, 9696 } accept
    }
}
X
systemctl enable --now nftables
"""
WALL_GONE = "systemctl disable --now nftables; nft flush ruleset; mv /etc/nftables.former /etc/nftables.conf"


def the_notebooks_error(lab: Lab, nr: Nornir) -> None:
    """console_url reports that SPICE is off in nova-compute.

    deploy_console enables SPICE, and starts and enables a stopped proxy. It names an instance that was started without SPICE,
    and changes nothing else.
    """
    enter(lab, "c1", NAMED)
    server = asked(nr, lambda c: c.compute.get_server(c.compute.find_server("screen").id))
    host = server.compute_host
    enter(lab, host, OFF)
    enter(lab, "c1", "systemctl disable --now nova-spicehtml5proxy")
    report = Chain("trial", Stage("console", [bind(console_url, instance="screen")], CLOUD)).run(nr)
    assert f"SPICE is off in nova-compute on {host}" in report.stage("console").host("cloud1").error
    enter(lab, host, FORMER, server.id, server.name)
    try:
        report = well(deploy_console().run(nr))
    finally:
        enter(lab, host, FORMER_GONE)
    assert {line.partition(": ")[0].rpartition(" ")[2] for line in report.changed} == {host, "c1"}
    said = "\n".join(reason for stage in report.stages for reason in stage.decided)
    assert f"{host}: the instance screen was started without SPICE. Run" in said
    assert enter(lab, "c1", "systemctl is-enabled nova-spicehtml5proxy").strip() == "enabled"


def a_real_server(lab: Lab, nr: Nornir) -> None:
    """A SPICE server answers through Nova's proxy if the URL has the right token. With a wrong token no answer arrives."""
    try:
        enter(lab, "c1", SPICE)
        screen = bind(console_url, instance="screen")
        url = well(Chain("trial", Stage("console", [screen], CLOUD)).run(nr)).value(console_url, "cloud1")
        false = f"{url.partition('token')[0]}token=00000000-0000-0000-0000-000000000000"
        assert "the proxy does not reach QEMU" in spice_problem(probe_spice(false), "c1")
    finally:
        enter(lab, "c1", AWAY)


def a_file_that_was_copied(lab: Lab, nr: Nornir) -> None:
    """n2 has the console address of n1, as after a copied file.

    The chain corrects n2 alone, and a second run changes nothing.
    """
    enter(lab, "n2", SPOIL, address(lab, "n1"))
    plan = deploy_console().run(nr, dry_run=True)
    assert plan.exit_code == 3, plan
    said = "\n".join(reason for stage in plan.stages for reason in stage.decided)
    assert f"n1 and n2 have the same server_proxyclient_address: {address(lab, 'n1')}." in said
    report = well(deploy_console().run(nr))
    assert report.changed
    assert all(" n2: " in one for one in report.changed)
    assert address(lab, "n2") in enter(lab, "n2", "grep server_proxyclient_address /etc/nova/nova.conf")
    assert well(deploy_console().run(nr)).changed == ()


def behind_a_firewall(lab: Lab, nr: Nornir) -> None:
    """The chain opens the port of the consoles in the firewall. The port stays open after a restart of the firewall.

    A dry run does not open the port.
    """

    def reached() -> bool:
        return lab.enter("out1", "nc", "-z", "-w", "2", virtual_ips(lab)[PUBLIC_NAME], "443").returncode == 0

    assert reached()
    enter(lab, "c1", WALL, ", ".join(address(lab, node) for node in NODES))
    try:
        assert not reached()
        plan = deploy_console().run(nr, dry_run=True)
        assert plan.exit_code == 3, plan
        assert not reached()
        report = well(deploy_console().run(nr))
        assert report.changed
        assert all(" c1: " in line for line in report.changed)
        assert reached()
        enter(lab, "c1", "systemctl restart nftables")
        assert reached()
        assert well(deploy_console().run(nr)).changed == ()
    finally:
        enter(lab, "c1", WALL_GONE)
