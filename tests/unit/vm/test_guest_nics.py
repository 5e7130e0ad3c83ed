"""NICs that were attached after the first boot."""

from __future__ import annotations

import subprocess
from ipaddress import ip_interface
from typing import TYPE_CHECKING

import pytest

from nornir_stack.tasks.vm.guest.new_nics import _PROBE, FOLDER, unconfigured_nics
from nornir_stack.tasks.vm.guest.seed_disk import FIRST_BOOT_STAMP, GuestNic, networkd_file

if TYPE_CHECKING:
    from pathlib import Path

_MAC = "52:54:00:00:00:01"


@pytest.mark.parametrize(
    ("lines", "new"),
    [
        ([f"nic {_MAC} eth1"], ["data"]),
        ([f"nic {_MAC} eth1", f"MACAddress={_MAC.upper()}"], []),
        ([f"nic {_MAC} eth1", f"MACAddress=52:54:00:00:00:02 {_MAC}"], []),
        ([f"nic {_MAC} eth1", "Name=eth1"], []),
        ([f"nic {_MAC} eth1", "Name=eth10", "MACAddress=52:54:00:00:00:02"], ["data"]),
        (["nic 52:54:00:00:00:09 eth1"], []),
        ([], []),
    ],
)
def test_nic_without_a_file_is_new(lines: list[str], new: list[str]) -> None:
    """A file can match a NIC by its MAC address or by its device."""
    assert unconfigured_nics([("data", _MAC)], lines) == new


def test_probe_lists_nics_and_their_files(tmp_path: Path) -> None:
    """Bridges are left out. A VM that cloud-init configured prints nothing."""
    for name in ("eth1", "br-ex"):
        (tmp_path / "sys/class/net" / name).mkdir(parents=True)
        (tmp_path / "sys/class/net" / name / "address").write_text(f"{_MAC}\n")
    (tmp_path / "sys/class/net/eth1/device").mkdir()

    def output() -> list[str]:
        run = ["sh", "-c", _PROBE, "sh", str(tmp_path), FIRST_BOOT_STAMP, FOLDER]
        return subprocess.run(run, check=True, capture_output=True, text=True).stdout.splitlines()

    assert output() == []
    (tmp_path / FIRST_BOOT_STAMP).parent.mkdir(parents=True)
    (tmp_path / FIRST_BOOT_STAMP).touch()
    assert output() == [f"nic {_MAC} eth1"]
    folder = tmp_path / "etc/systemd/network"
    folder.mkdir(parents=True)
    (folder / "10-nic0.network").write_text(networkd_file(GuestNic(_MAC)))
    assert output() == [f"nic {_MAC} eth1", f"PermanentMACAddress={_MAC}"]
    (folder / "10-nic0.network").write_text(f"[Match]\nMACAddress={_MAC}\n")  # of an older VM
    assert output() == [f"nic {_MAC} eth1", f"MACAddress={_MAC}"]


def test_new_nic_has_no_gateway() -> None:
    """The VM already has a default gateway."""
    nic = GuestNic(_MAC, ip_interface("10.0.1.5/24"), "10.0.1.1")
    assert "Gateway=10.0.1.1" in networkd_file(nic)
    assert "Gateway" not in networkd_file(nic, use_gateway=False)
