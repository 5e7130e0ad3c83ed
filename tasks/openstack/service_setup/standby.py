"""Run a program only on the controller that has the internal virtual IP. Its unit is active on all, and waits on the others."""

from nornir_stack import Node, read_script, write_own_file
from nornir_stack.tasks.openstack.topology import Topology
from nornir_stack.tasks.system.door import drop_in_path, write_drop_in

_PROGRAM = "/usr/local/sbin/while-address"
_SCRIPT = read_script("while_address.sh")
_DROP_IN_NAME = "nornir-stack-standby"
_DROP_IN = """\
# Written by nornir_stack (openstack.deploy).
[Unit]
StartLimitIntervalSec=0

[Service]
ExecStart=
ExecStart={program} {address} /etc/init.d/{unit} systemd-start
Restart=always
RestartSec=1
"""


def follow_virtual_ip(node: Node, topology: Topology, unit: str) -> list[str]:
    """Let a unit of Debian's OpenStack packages follow the virtual IP. Return the files after whose change it must restart."""
    write_own_file(node, _PROGRAM, f"#!/bin/sh\n{_SCRIPT}", mode="0755")
    text = _DROP_IN.format(program=_PROGRAM, address=topology.virtual_ips.internal_address, unit=unit)
    write_drop_in(node, f"{unit}.service", text, name=_DROP_IN_NAME)
    return [drop_in_path(f"{unit}.service", _DROP_IN_NAME)]
