"""The inventory of `init --cloud` for tests that have no machine."""

from __future__ import annotations

from dataclasses import replace
from ipaddress import IPv4Network
from typing import TYPE_CHECKING
from unittest.mock import patch

from nornir_stack import ConnectError
from nornir_stack.cli.init.cloud_files import render
from nornir_stack.cli.init.questions import USUAL_NETWORKS, CloudMachine
from nornir_stack.cli.init.three_machines import DataLink, Hypervisor
from nornir_stack.cli.init.uplink import CloudUplink
from nornir_stack.cli.main import main

if TYPE_CHECKING:
    from pathlib import Path

KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIFxCyS7oTl9v6Yc6iZ7i9p0V0k1N6k0uDq7oU9m2bJ5s ops@example.net"
ONE_MACHINE = CloudMachine(
    name="cloud1",
    host="host1",
    address="",
    interface="eno1",
    networks=USUAL_NETWORKS | {"public": IPv4Network("203.0.113.8/29")},
    memory=64,
    disk=200,
)
LAN = IPv4Network("192.168.1.0/24")
THREE_MACHINES = replace(
    ONE_MACHINE,
    address="192.168.1.21",
    networks=USUAL_NETWORKS | {"public": LAN},
    uplink=CloudUplink(mode="bridged", network=LAN, own=(LAN[1], *IPv4Network("192.168.1.192/27").hosts())),
    hypervisors=tuple(Hypervisor(host=f"host{n}", address=f"192.168.1.2{n}", interface="eno1") for n in (1, 2, 3)),
    data_link=DataLink("eno2"),
)


def write_cloud(folder: Path, answers: CloudMachine) -> Path:
    """Write the inventory of the cloud `cloud1` into a folder, without its secrets."""
    files = render(answers, folder=str(folder), secrets=str(folder), image="/srv/images/debian.qcow2", public_key=KEY)
    for name, text in files.items():
        (folder / name).write_text(text)
    return folder


def init_cloud(folder: Path, *options: str) -> None:
    """Write the cloud `shop` on 198.51.100.7. No packet is sent there."""
    with patch("nornir_stack.cli.init.questions.read_machine", side_effect=ConnectError("No route to host")):
        assert main(["init", str(folder), "--cloud", "--name", "shop", "--address", "198.51.100.7", *options]) == 0
