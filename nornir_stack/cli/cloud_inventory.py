"""`init --cloud`: the inventory of a cloud on one machine, from a few answers."""

from __future__ import annotations

import re
import socket
import sys
from dataclasses import dataclass
from ipaddress import IPv4Address, IPv4Network
from pathlib import Path
from typing import TYPE_CHECKING, Any

from jinja2 import Environment, FileSystemLoader, StrictUndefined

from nornir_stack.cli.output import print_line
from nornir_stack.errors import UsageError
from nornir_stack.inventory.writer import to_host_names
from nornir_stack.lab.keys import create_key_pair, create_password

if TYPE_CHECKING:
    from argparse import Namespace
    from collections.abc import Mapping

FILES = ("hosts.yaml", "groups.yaml", "defaults.yaml", "clouds.yaml")
IMAGE_URL = "https://cloud.debian.org/images/cloud/trixie/latest/debian-13-genericcloud-amd64.qcow2"
_TEMPLATES = Path(__file__).with_name("templates")
_LOCAL_RANGE = "172.24.4.0/24"  # floating IPs that only the machine itself reaches
# In the folder itself, so that it also holds if the root of the repository is further up.
_IGNORE_ALL = "\n# Passwords and keys do not belong in git. Keep a copy in another place.\n*\n"
_NAME_SERVER = "9.9.9.9"
_DNS_NAME = re.compile(r"([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)+[a-z]{2,63}")
_PRIVATE = tuple(map(IPv4Network, ("192.168.10.0/24", "172.16.99.0/24", "10.1.0.0/24")))  # of VMs and instances
# Groups and hosts of the templates
TAKEN_NAMES = frozenset(
    "hypervisor compute controller network storage ceph db loadbalancer cloud vm instance control1 instance1".split()  # noqa: SIM905
)
_MIN_ADDRESSES = 8  # network, gateway, virtual IP, router, broadcast, and some for instances
_MIN_MEMORY = 12  # GiB: the control VM needs 6, and the machine itself with Ceph 3
_MAX_MEMORY = 8191  # GiB. A larger number was meant as MiB
_MIN_DISK = 30  # GiB: instances may use 38 % of it, and the first one needs 10
# Option, question and default.
QUESTIONS = {
    "name": ("Name of the cloud", ""),
    "address": ("Address of the machine, or nothing for this machine", ""),
    "public_addresses": ("Public addresses for the dashboard and for instances, such as 203.0.113.8/29, or nothing", ""),
    "memory": ("Memory of the machine in GiB", "64"),
    "disk": ("GiB for Ceph, which has images, volumes and instances", "100"),
}


@dataclass(frozen=True)
class Sizes:
    """The memory of the control VM, the part of it for the database, and the processes of each API."""

    memory: str
    buffer_pool: str
    workers: int


@dataclass(frozen=True, kw_only=True)
class CloudMachine:
    """A machine that becomes a cloud.

    Attributes:
        name: The cloud's name.
        host: The machine's host name.
        address: Its address for SSH. Empty: the commands run on this machine.
        interface: The NIC with its public addresses. Empty: it has none for instances.
        public: The addresses of the provider network.
        memory: GiB.
        disk: GiB for Ceph.
    """

    name: str
    host: str
    address: str
    interface: str
    public: IPv4Network
    memory: int
    disk: int


def sizes_for(memory: int) -> Sizes:
    """Return the sizes of the control VM on a machine with this memory in GiB. Instances get the rest."""
    if memory < 32:  # noqa: PLR2004
        return Sizes("6G", "256M", 1)
    return Sizes("10G", "512M", 2) if memory < 128 else Sizes("20G", "2G", 4)  # noqa: PLR2004


def ask(args: Namespace, folder: Path) -> CloudMachine:
    """Take the answers from the options. Ask for the others in a terminal, and otherwise use their defaults.

    Raises:
        UsageError: An answer is not valid.
    """
    answers = {}
    for option, (question, default) in QUESTIONS.items():
        if option == "name":
            default = "my-cloud" if folder.name in TAKEN_NAMES else folder.name  # noqa: PLW2901
        answer = getattr(args, option)
        if answer is None and sys.stdin.isatty():
            answer = input(f"{question}{f' [{default}]' if default else ''}: ").strip()
        answers[option] = answer or default
    return parse_answers(answers)


def parse_answers(answers: Mapping[str, str]) -> CloudMachine:
    """Check the answers to QUESTIONS, by option.

    Raises:
        UsageError: An answer is not valid.
    """
    address, public = answers["address"], answers["public_addresses"]
    numbers = {}
    for option in ("memory", "disk"):
        text = answers[option].upper().removesuffix("G")
        if not text.isascii() or not text.isdigit() or not int(text):
            raise UsageError(f"--{option}: expected a number of GiB, found '{answers[option]}'")
        numbers[option] = int(text)
    if numbers["memory"] < _MIN_MEMORY:
        raise UsageError(f"--memory: a cloud on one machine needs {_MIN_MEMORY} GiB, found {numbers['memory']}")
    if numbers["memory"] > _MAX_MEMORY:
        raise UsageError(f"--memory: expected GiB, but {numbers['memory']} looks like MiB")
    if numbers["disk"] < _MIN_DISK:
        raise UsageError(f"--disk: a cloud with one instance needs {_MIN_DISK} GiB for Ceph, found {numbers['disk']}")
    name = next(iter(to_host_names([answers["name"]]).values()))
    host = "host1" if address else socket.gethostname()
    if host in TAKEN_NAMES:
        raise UsageError(f"This machine is called {host}, like a part of the cloud. Rename it: hostnamectl set-hostname host1")
    if name in {host, *TAKEN_NAMES} or not re.search("[A-Za-z]", name):
        raise UsageError(
            f"--name: '{name}' is a number, or the name of a part of the cloud. Choose another one, such as my-cloud."
        )
    network = _parse_public_addresses(public or _LOCAL_RANGE)
    if address:
        _check_address(address, network)
    return CloudMachine(
        name=name,
        host=host,
        address=address,
        interface=("eth0" if address else _default_interface()) if public else "",
        public=network,
        **numbers,
    )


def _parse_public_addresses(text: str) -> IPv4Network:
    try:
        network = IPv4Network(text)
    except ValueError as error:
        raise UsageError(f"--public-addresses: {error}. Write a network as 203.0.113.8/29.") from None
    if network.num_addresses < _MIN_ADDRESSES:
        raise UsageError(
            f"--public-addresses: {network} has {network.num_addresses} addresses. A cloud needs {_MIN_ADDRESSES}."
        )
    for used in _PRIVATE:
        if network.overlaps(used):
            raise UsageError(f"--public-addresses: {network} overlaps {used}, which the cloud uses.")
    return network


def _check_address(text: str, public: IPv4Network) -> None:
    try:
        address = IPv4Address(text)
    except ValueError:
        raise UsageError(f"--address: expected the IPv4 address of the machine, found '{text}'") from None
    for used in (*_PRIVATE, public):
        if address in used:
            raise UsageError(f"--address: {address} is in {used}, which the cloud uses.")


def _domain_of(name: str) -> str:
    """Return the DNS name of a cloud: its own name if that is one, and otherwise a name below `internal`."""
    if _DNS_NAME.fullmatch(name.lower()):
        return name.lower()
    return f"{re.sub('[^a-z0-9]+', '-', name.lower()).strip('-')[:63]}.internal"


def _default_interface() -> str:
    """Return the interface of the default route (proc(5), /proc/net/route)."""
    lines = [line.split() for line in Path("/proc/net/route").read_text("ascii").splitlines()[1:]]
    return next((words[0] for words in lines if words[1] == "00000000"), "eth0")


def render(machine: CloudMachine, *, folder: str, secrets: str, image: str, public_key: str) -> dict[str, str]:
    """Write the files of the inventory.

    Args:
        machine: The answers.
        folder: The path of the inventory.
        secrets: The path of the folder with the keys and passwords.
        image: The path of the image for instances.
        public_key: The SSH key for VMs and instances.
    """
    templates = Environment(
        loader=FileSystemLoader(_TEMPLATES),
        undefined=StrictUndefined,
        trim_blocks=True,
        keep_trailing_newline=True,
        autoescape=False,  # noqa: S701  YAML
    )
    addresses = list(machine.public.hosts())
    values: dict[str, Any] = {
        **vars(machine),
        "gateway": addresses[0],
        "virtual_ip": addresses[1],
        "domain": _domain_of(machine.name),
        "first": addresses[2],
        "last": addresses[-1],
        "pool_end": addresses[len(addresses) // 2],
        "sizes": sizes_for(machine.memory),
        "name_server": _NAME_SERVER,
        "folder": folder,
        "secrets": secrets,
        "image": image,
        "image_url": IMAGE_URL,
        "public_key": public_key,
    }
    return {name: templates.get_template(f"cloud-{name}.j2").render(values) for name in FILES}


def create_secrets(folder: Path) -> str:
    """Write random passwords and an SSH key pair, unless they exist. Git ignores them. Return the public key."""
    folder.mkdir(parents=True, exist_ok=True, mode=0o700)
    ignored = folder / ".gitignore"
    ignored.touch(mode=0o600)
    if _IGNORE_ALL not in ignored.read_text("utf-8", "replace"):
        with ignored.open("a", encoding="utf-8") as file:
            file.write(_IGNORE_ALL)
    for name in ("master", "admin"):
        create_password(folder / name)
    return create_key_pair(folder / "id_ed25519").strip()


def print_next_steps(folder: Path, machine: CloudMachine) -> None:
    """Print the commands that create the cloud."""
    lines = [
        f"{folder} has the inventory of the cloud {machine.name}, and its passwords in secrets/.",
        "Git ignores that folder. Keep a copy of it in a safe place.",
        "",
        "Next steps:",
        f"  cd {folder}",
        "  edit inventory/hosts.yaml      # the cloud's DNS name under `public`, and a spare disk under `ceph`",
        "  nornir-stack inventory check",
        "  nornir-stack run site.deploy_cloud",
    ]
    if machine.address:
        lines += ["", f"Before that, rename host1 to the host name of {machine.address}."]
    print_line("\n".join(lines))
