"""A libvirt inside the test process: its API is real, its VMs are simulated."""

from __future__ import annotations

from typing import TYPE_CHECKING

import libvirt
import pytest

if TYPE_CHECKING:
    from collections.abc import Iterator

    from libvirt import virConnect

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
