"""Switch off transmit checksum offload, now and at each boot. Open vSwitch in userspace drops TCP otherwise."""

from collections.abc import Sequence

from nornir_stack import Command, sh

UNIT = "nornir-stack-offload.service"
UNIT_FILE = f"/etc/systemd/system/{UNIT}"
ENABLED_LINK = f"/etc/systemd/system/multi-user.target.wants/{UNIT}"


def render_unit(names: Sequence[str]) -> str:
    """Return a unit that switches the offload off at each boot. It works with every network manager."""
    lines = [
        "[Unit]",
        "Description=Checksums written by the sender, as Open vSwitch in userspace needs them",
        "After=network.target openvswitch-switch.service openvswitch.service",
        "[Service]",
        "Type=oneshot",
        "RemainAfterExit=yes",
        *(f"ExecStart=/bin/sh -c 'exec ethtool -K {name} tx off'" for name in names),
        "[Install]",
        "WantedBy=multi-user.target",
        "",
    ]
    return "\n".join(lines)


def apply_commands(names: Sequence[str]) -> list[Command]:
    """Return the command that switches the offload of these links off now."""
    script = 'for link; do ethtool -K "$link" tx off || exit; done'
    return [sh(script, *names, label=f"ethtool -K {' '.join(names)} tx off")] if names else []
