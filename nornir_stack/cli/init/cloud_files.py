"""`init --cloud`: the inventory of a cloud on one or three machines, from a few answers."""

import json
import re
from dataclasses import dataclass
from pathlib import Path
from secrets import token_hex
from typing import Any

from jinja2 import Environment, FileSystemLoader, StrictUndefined

from nornir_stack.cli.init.backup_place import describe_backup_place
from nornir_stack.cli.init.three_machines import Hypervisor
from nornir_stack.cli.output import print_line
from nornir_stack.lab.keys import create_key_pair, create_password
from nornir_stack.value_parsers import as_address
lazy from nornir_stack.cli.init.questions import CloudMachine

FILES = ("hosts.yaml", "groups.yaml", "defaults.yaml", "clouds.yaml")
IMAGE_URL = "https://cloud.debian.org/images/cloud/trixie/latest/debian-13-genericcloud-amd64.qcow2"
_TEMPLATES = Environment(
    loader=FileSystemLoader(Path(__file__).with_name("templates")),
    undefined=StrictUndefined,
    trim_blocks=True,
    keep_trailing_newline=True,
    autoescape=False,  # noqa: S701  YAML
)
# In the folder itself, so that it also holds if the root of the repository is further up.
_IGNORE_ALL = "\n# Passwords and keys do not belong in git. Keep a copy in another place.\n*\n"
_PLAIN = re.compile(r"([A-Za-z/]|~/)[\w./+@=~-]*([ :][\w./+@=~-]+)*", re.ASCII)
_YAML_WORDS = {"null", "true", "false", "yes", "no", "on", "off"}  # openstacksdk reads YAML 1.1, which has the last four
_NAME_SERVER = "9.9.9.9"
_TOP_LEVEL_DOMAIN = re.compile(r"\.[a-z]{2,}$")


@dataclass(frozen=True)
class Sizes:
    """The memory of the control VM, the part of it for the database, and the processes of each API."""

    memory: str
    buffer_pool: str
    workers: int


def _quoted(text: str) -> str:
    """Quote a text, unless YAML reads it as this text at any place. A folder can be called `a, b` or `#1`, and a cloud `null`."""
    is_plain = _PLAIN.fullmatch(text) and text.lower() not in _YAML_WORDS
    return text if is_plain else json.dumps(text, ensure_ascii=False)


_TEMPLATES.filters["quoted"] = _quoted


def sizes_for(memory: int) -> Sizes:
    """Return the sizes of the control VM on a machine with this memory in GiB. Instances get the rest."""
    if memory < 32:  # noqa: PLR2004
        return Sizes("6G", "256M", 1)
    return Sizes("10G", "512M", 2) if memory < 128 else Sizes("20G", "2G", 4)  # noqa: PLR2004


def _domain_of(name: str) -> str:
    """Return the DNS name of a cloud: its own name if that is one, and otherwise a name below `internal`."""
    if _TOP_LEVEL_DOMAIN.search(name.lower()):
        return name.lower()
    return f"{re.sub('[^a-z0-9]+', '-', name.lower())[:63].strip('-')}.internal"


def render(machine: CloudMachine, *, folder: str, secrets: str, image: str, public_key: str) -> dict[str, str]:
    """Write the files of the inventory.

    Args:
        machine: The answers.
        folder: The path of the inventory.
        secrets: The path of the folder with the keys and passwords.
        image: The path of the image for instances.
        public_key: The SSH key for VMs and instances.
    """
    addresses = list(machine.uplink.own or machine.networks["public"].hosts())
    inside = [addresses[1], *reversed(addresses)]  # the virtual IP, the floating IP of instance1, and those below it
    first = Hypervisor(
        host=machine.host, address=machine.address, interface=machine.interface, has_dhcp_bridge=machine.uplink.has_dhcp_bridge
    )
    hypervisors = machine.hypervisors or (first,)
    values: dict[str, Any] = {
        **vars(machine),
        **machine.networks,
        "gateway": addresses[0],
        "virtual_ip": addresses[1],
        "translated": dict(zip(machine.uplink.translated, inside, strict=False)),
        "hypervisors": hypervisors,
        "outside": [hypervisor.address for hypervisor in hypervisors if _is_outside(hypervisor.address, machine)],
        "has_backup_network": _is_outside(machine.backups.address, machine),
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
    return {name: _TEMPLATES.get_template(f"cloud-{name}.j2").render(values) for name in FILES}


def _is_outside(address: str, machine: CloudMachine) -> bool:
    """Tell whether a host needs a network for its address in the inventory. A host with a DNS name does not."""
    parsed = as_address(address)
    return parsed is not None and parsed not in machine.networks["public"]


def create_secrets_folder(folder: Path) -> None:
    """Create a folder that only this user can read, and that Git ignores."""
    folder.mkdir(parents=True, exist_ok=True, mode=0o700)
    ignored = folder / ".gitignore"
    ignored.touch(mode=0o600)
    if _IGNORE_ALL not in ignored.read_text("utf-8", "replace"):
        with ignored.open("a", encoding="utf-8") as file:
            file.write(_IGNORE_ALL)


def create_secrets(folder: Path) -> str:
    """Write random passwords and an SSH key pair, unless they exist. Git ignores them. Return the public key."""
    create_secrets_folder(folder)
    for name in ("master", "admin"):
        create_password(folder / name)
    vrrp = folder / "vrrp"  # also for one machine, which may grow
    vrrp.touch(mode=0o600)
    if not vrrp.stat().st_size:
        vrrp.write_text(f"{token_hex(4)}\n", encoding="utf-8")  # VRRP takes 8 characters
    return create_key_pair(folder / "id_ed25519").strip()


def print_next_steps(folder: Path, machine: CloudMachine) -> None:
    """Print the commands that create the cloud."""
    lines = [
        f"{folder} has the inventory of the cloud {machine.name}, and its passwords in secrets/.",
        "Git ignores that folder. Keep a copy of it and of the inventory away from the machine:",
        "without secrets/master, no backup can be restored.",
        describe_backup_place(machine.backups),
        "",
        "Next steps:",
        f"  cd {folder}",
        "  edit inventory/hosts.yaml      # the cloud's DNS name under `public`, and a spare disk under `ceph`",
        "  nornir-stack inventory check",
        "  nornir-stack run site.deploy_cloud",
        "  nornir-stack schedule install  # nightly backups, and checks. Set `schedule` in defaults.yaml first",
    ]
    if machine.guessed:
        lines += ["", "Before that, correct the lines of inventory/ that are marked as guessed."]
    print_line("\n".join(lines))
