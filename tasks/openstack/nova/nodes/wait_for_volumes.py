"""Let a compute node wait at boot for the storage hosts of its volumes.

nova-compute tries only once to resume an instance, and then sets it to ERROR (nova/compute/manager.py, `_resume_guests_state`). For a
volume, os-brick gives up after three logins (os_brick/initiator/connectors/iscsi.py, `_connect_single_volume`).
"""

from nornir_stack import Node, read_script, write_own_file
from nornir_stack.tasks import system
from nornir_stack.tasks.openstack.settings import VOLUME_WAIT_SECONDS
from nornir_stack.tasks.system.door import write_unit_file

UNIT = "nova-wait-for-volumes.service"
PROGRAM = "/usr/local/lib/nova-wait-for-volumes.sh"
_HEADER = "# Written by nornir_stack (openstack.deploy)."
_SCRIPT = read_script("wait_for_volumes.sh")
# nova-compute does not want this unit, so only a boot waits. After the time limit, it starts the instances that it can.
_UNIT_TEXT = f"""\
{_HEADER}
[Unit]
Description=Wait for the storage hosts of attached volumes
Wants=network-online.target
After=network-online.target tgt.service
Before=nova-compute.service

[Service]
Type=oneshot
ExecStart=-/usr/bin/timeout {VOLUME_WAIT_SECONDS} /bin/sh {PROGRAM}

[Install]
WantedBy=multi-user.target
"""


def wait_for_volumes_at_boot(node: Node) -> None:
    """Install and enable the unit. A node without attached volumes does not wait."""
    write_own_file(node, PROGRAM, f"{_HEADER}\n{_SCRIPT}")
    write_unit_file(node, UNIT, _UNIT_TEXT)
    node.run_task(system.service, unit=UNIT, enabled=True)
