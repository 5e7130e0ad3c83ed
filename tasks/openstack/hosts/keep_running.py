"""Run a service of OpenStack, and let systemd start it again however it ends."""

from collections.abc import Sequence

from nornir_stack import Node
from nornir_stack.tasks import system
from nornir_stack.tasks.system.door import write_drop_in

# Debian's units restart only after a failure. But oslo.service ends with exit code 0 if its start fails, as nova-compute does when
# an update restarts libvirt just then.
_DROP_IN = """\
# Written by nornir_stack (openstack.deploy).
[Service]
Restart=always
"""


def keep_running(node: Node, unit: str, files: Sequence[str]) -> None:
    """Start a service such as `nova-compute`, or restart it if one of its files is newer."""
    write_drop_in(node, f"{unit}.service", _DROP_IN, name="nornir-stack-restart")
    node.run_task(system.restart_if_stale, unit=f"{unit}.service", files=files)
