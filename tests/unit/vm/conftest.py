"""A libvirt inside the test process: its API is real, its VMs are simulated."""

from __future__ import annotations

from typing import TYPE_CHECKING

import libvirt
import pytest

from tests.unit.vm.hypervisors import KEY, connect_hypervisors, inventory

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping
    from pathlib import Path

    from libvirt import virConnect

    from tests.unit.scripted import Script, Site
    from tests.unit.vm.hypervisors import Hypervisor

POOL = "/default-pool"
_VM = """<domain type='test'><name>{name}</name><memory>65536</memory><os><type>hvm</type></os>
<devices>{disks}</devices></domain>"""


@pytest.fixture
def link() -> Iterator[virConnect]:
    """Connect to libvirt's test driver."""
    link = libvirt.open("test:///default")
    yield link
    link.close()


def vm_xml(name: str, *disks: str) -> str:
    return _VM.format(name=name, disks="".join(disks))


def disk_xml(volume: str, target: str, more: str = "", device: str = "disk") -> str:
    return f"<disk type='file' device='{device}'><source file='{POOL}/{volume}'/><target dev='{target}'/>{more}</disk>"


def create_volume(link: virConnect, name: str, backing: str = "") -> None:
    inner = f"<backingStore><path>{POOL}/{backing}</path></backingStore>" if backing else ""
    xml = f"<volume><name>{name}</name><capacity>1024</capacity>{inner}</volume>"
    link.storagePoolLookupByName("default-pool").createXML(xml)


@pytest.fixture
def _hypervisors(scripted: Script, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> tuple[Site, Mapping[str, Hypervisor]]:
    monkeypatch.setenv("HOME", str(tmp_path))  # tasks write host keys to ~/.ssh/known_hosts
    (tmp_path / ".ssh").mkdir()
    (tmp_path / ".ssh/known_hosts").write_text(f"10.0.0.11 {KEY}\n")
    site = scripted(inventory())
    site["vm1"].answer("uname -r", "6.12.0")
    return site, connect_hypervisors(site, tmp_path, monkeypatch)


@pytest.fixture
def site(_hypervisors: tuple[Site, Mapping[str, Hypervisor]]) -> Site:
    """Return three hypervisors without VMs. See hypervisors.py."""
    return _hypervisors[0]


@pytest.fixture
def hv1(_hypervisors: tuple[Site, Mapping[str, Hypervisor]]) -> Hypervisor:
    return _hypervisors[1]["hv1"]


@pytest.fixture
def hv2(_hypervisors: tuple[Site, Mapping[str, Hypervisor]]) -> Hypervisor:
    return _hypervisors[1]["hv2"]


@pytest.fixture
def hv3(_hypervisors: tuple[Site, Mapping[str, Hypervisor]]) -> Hypervisor:
    return _hypervisors[1]["hv3"]
