"""The scripts that delete or set up links, in a real shell."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack.tasks.networking.backends import ifcfg, ifupdown
from nornir_stack.tasks.networking.devices import changed_vlans, ovs_bridge
from tests.unit.script_shell import Shell

if TYPE_CHECKING:
    from pathlib import Path


@pytest.fixture
def shell(tmp_path: Path) -> Shell:
    shell = Shell(tmp_path, "ip", "ifup", "ifdown", "ovs-vsctl")
    for program, script in {"systemctl": "exit 5", "systemd-run": 'shift 4; exec "$@"'}.items():
        shell.write({f"bin/{program}": f"#!/bin/sh\n{script}\n"})  # their calls stay out of the log
        (tmp_path / "bin" / program).chmod(0o755)
    shell.write({"sys/class/net/eth1/address": "", "sys/class/net/eth2/address": ""})
    return shell


def test_ifupdown_touches_only_the_named_links(shell: Shell) -> None:
    """Their DHCP clients stop, and link-local addresses stay. After a failure the next link keeps its addresses."""
    shell.write({"run/dhclient.eth0.pid": "10", "run/dhclient.eth1.pid": "11"})
    shell.replace("ifup", "exit 1")
    script = 'kill() { echo "kill $*" >>"$LOG"; }\n' + shell.move(ifupdown._APPLY, "/run/dhclient", "/sys/class")
    assert shell.run(script, "eth1", "eth2").returncode == 1
    assert shell.calls("") == ["kill 11", "ip address flush dev eth1 scope global", "ifup --force eth1"]
    assert shell.read("run") == {"dhclient.eth0.pid": "10"}


def test_dhcpcd_stops_before_its_link_loses_the_address(shell: Shell) -> None:
    """It would put the address back on the port of a bridge, and the host would stop answering."""
    shell.write({"run/dhcpcd/eth0.pid": "10", "run/dhcpcd/eth1.pid": "11"})
    script = 'dhcpcd() { echo "dhcpcd $*" >>"$LOG"; }\n' + shell.move(ifupdown._APPLY, "/run/dhcpcd", "/sys/class")
    assert shell.run(script, "eth1").returncode == 0
    assert shell.calls("") == ["dhcpcd --exit eth1", "ip address flush dev eth1 scope global", "ifup --force eth1"]


def test_ifenslave_does_not_touch_a_running_bond(shell: Shell) -> None:
    """Its hook would leave the ports down."""
    shell.write({"sys/class/net/bond0/bonding/slaves": "eth1"})
    shell.replace("ifquery", "echo bond-slaves: eth1")
    assert shell.run(shell.move(ifupdown._APPLY, "/sys/class"), "bond0", "bond1").returncode == 0
    assert shell.calls("ifup") == ["ifup --force --no-scripts bond0", "ifup --force bond1"]


def test_a_rollback_of_network_scripts_starts_dhcp_again(shell):
    """ifdown has ended the client. A static link needs nothing, because the rollback restores its addresses."""
    folder = "etc/sysconfig/network-scripts"
    shell.write({f"{folder}/ifcfg-eth1": "BOOTPROTO=none", f"{folder}/ifcfg-eth2": 'BOOTPROTO="dhcp"'})
    assert shell.run(shell.move(ifcfg._ROLLBACK, "/sys/class", "/etc/sysconfig"), "eth1", "eth2", "br0").returncode == 0
    assert shell.calls("ifup") == ["ifup eth2", "ifup br0"]


def test_a_vlan_is_made_again_on_its_parent(shell: Shell) -> None:
    """The parent is not deleted."""
    assert shell.run(shell.move(changed_vlans._RECREATE, "/sys/class"), "lan", "eth1", "5").returncode == 0
    assert shell.calls("") == ["ip link delete dev lan", "ip link add link eth1 name lan type vlan id 5"]


@pytest.mark.parametrize("failing", ["add-br", "add-port"])
def test_a_bridge_that_is_not_complete_fails(shell: Shell, failing: str) -> None:
    """The failure starts the rollback."""
    shell.replace("ovs-vsctl", f'[ "$3" != {failing} ]')
    assert shell.run(ovs_bridge._CREATE, "br-ex", "system", "eth1", "eth2").returncode == 1
    assert failing in shell.calls("")[-1]
    assert shell.calls("eth2") == []
