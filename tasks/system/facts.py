"""Facts about a host, read in one round trip. The host does not need Python."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import ClassVar, Literal

from nornir.core.task import Task

from nornir_stack import Node, Result, format_size, parses_arguments, read_script, sh
from nornir_stack.tasks.system.distributions import DEBIAN, REDHAT, Family, detect_family, parse_os_release
from nornir_stack.tasks.system.supported_systems import system_notes

SelinuxMode = Literal["enforcing", "permissive", "disabled", "absent"]

_PROBE = read_script("facts_probe.sh")
_CACHE_KEY = "system.facts"
_SELINUX_MODES: dict[str, SelinuxMode] = {"1": "enforcing", "0": "permissive", "off": "disabled", "": "absent"}


@dataclass(frozen=True)
class Mount:
    """A mounted file system."""

    target: str
    source: str
    type: str
    size: int  # bytes
    free: int  # bytes for normal users
    uuid: str = ""


@dataclass(frozen=True)
class Facts:
    """Facts about a host."""

    COLUMNS: ClassVar = ("os", "version", "kernel", "cpus", "memory_size", "virtualization")

    os: str
    version: str
    codename: str
    family: Literal["debian", "redhat"]
    kernel: str
    architecture: str
    hostname: str
    init: str
    cpus: int
    memory: int  # bytes, or the limit of the cgroup if that is less
    swap: int  # bytes
    addresses: Mapping[str, tuple[str, ...]]
    mounts: tuple[Mount, ...]
    selinux: SelinuxMode
    virtualization: str  # as systemd-detect-virt prints it, `none` on bare metal
    machine_id: str
    boot_id: str  # changes with each boot

    @property
    def family_table(self) -> Family:
        """The names of packages, services and files in this family."""
        return DEBIAN if self.family == "debian" else REDHAT

    def find_mount(self, path: str) -> Mount | None:
        """Find the mount that contains a path."""
        above = [m for m in self.mounts if m.target in {"/", path} or path.startswith(f"{m.target}/")]
        return max(reversed(above), key=lambda mount: len(mount.target), default=None)

    @property
    def memory_size(self) -> str:
        """`memory` for people."""
        return format_size(self.memory)


@parses_arguments
def facts(task: Task, *, fresh: bool = False) -> Result[Facts]:
    """Show the distribution, hardware, addresses and mounts of a host.

    Args:
        fresh: Read the facts again. Otherwise they are read once for each connection, so free space and others can be old.
    """
    node = Node(task)
    if fresh:
        node.connection.facts.pop(_CACHE_KEY, None)
    return node.result(read_facts(node, ignore_pending=not fresh))


def read_facts(node: Node, *, ignore_pending: bool = True) -> Facts:
    """Return the cached facts. Works at any time in a dry run. If the host's system is not tested, the run says so once."""
    known = node.cached(
        _CACHE_KEY, lambda: parse_facts(node.read(sh(_PROBE, label="read facts"), ignore_pending=ignore_pending).stdout)
    )
    node.explain(system_notes(known.os, known.version, known.family))
    return known


def get_family(node: Node) -> Family:
    """Return the distribution family of a host."""
    return read_facts(node).family_table


def parse_facts(text: str) -> Facts:
    """Parse the output of facts_probe.sh."""
    at = {name: body for name, _, body in (part.partition("\n") for part in text.split("\x1e")[1:])}

    def line(name: str) -> str:
        return at[name].strip().partition("\n")[0]

    release = parse_os_release(at["os"])
    memory = {key: int(value) * 1024 for key, value in re.findall(r"^(\w+):\s+(\d+) kB$", at["memory"], re.MULTILINE)}
    return Facts(
        os=release.get("ID", ""),
        version=release.get("VERSION_ID", ""),
        codename=release.get("VERSION_CODENAME", ""),
        family=detect_family(release).name,
        kernel=line("kernel"),
        architecture=line("architecture"),
        hostname=line("hostname"),
        init=line("init"),
        cpus=int(line("cpus")),
        memory=min([memory["MemTotal"], *(int(limit) for limit in at["limit"].split() if limit.isdigit())]),
        swap=memory.get("SwapTotal", 0),
        addresses=_parse_addresses(at["addresses"]),
        mounts=_parse_mounts(at["mounts"]),
        selinux=_SELINUX_MODES[line("selinux")],
        virtualization=line("virtualization"),
        machine_id=line("machine-id"),
        boot_id=line("boot-id"),
    )


def _parse_addresses(text: str) -> dict[str, tuple[str, ...]]:
    found: dict[str, list[str]] = {}
    for words in (line.split() for line in text.splitlines()):
        if len(words) > 3 and words[2] in {"inet", "inet6"}:  # noqa: PLR2004  number, interface, family, address
            found.setdefault(words[1], []).append(words[3])
    return {name: tuple(addresses) for name, addresses in found.items()}


def _parse_mounts(text: str) -> tuple[Mount, ...]:
    """Parse the output of findmnt. File systems without a size, such as proc, are left out."""
    found = []
    for line in text.splitlines():
        row = dict(re.findall(r'(\w+)="([^"]*)"', line))  # a quote is \x22
        if row.get("SIZE", "0") not in {"", "0"}:
            path = re.sub(r"\\x([0-9a-f]{2})", lambda hit: chr(int(hit[1], 16)), row["TARGET"])
            size, free = int(row["SIZE"]), int(row["AVAIL"] or 0)
            found.append(Mount(path, row["SOURCE"], row["FSTYPE"], size, free, row.get("UUID", "")))
    return tuple(found)
