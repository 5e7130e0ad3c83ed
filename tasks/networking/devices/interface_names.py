"""Keep the names of declared NICs over reboots, by their MAC address (systemd.link(5)).

udev derives a name from the slot. The name may change at a reboot if the NIC was plugged in while the host was running, or if
another NIC was removed.
"""


def name_file(name: str, mac: str) -> tuple[str, str]:
    """Return the path and text of a NIC's .link file.

    Args:
        name: The declared name.
        mac: The permanent MAC address. A bridge or VLAN above the NIC shares the current one.
    """
    return f"/etc/systemd/network/70-nornir-stack-{name}.link", f"[Match]\nPermanentMACAddress={mac}\n\n[Link]\nName={name}\n"
