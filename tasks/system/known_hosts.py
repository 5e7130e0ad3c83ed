"""SSH host keys of new VMs. We generate them, so the first login already checks the key."""

from __future__ import annotations

import fcntl
import os
from collections.abc import Sequence
from pathlib import Path

from nornir.core.inventory import Host

from nornir_stack import Node, Secret, login_parameters
from nornir_stack.text import format_diff

_DEFAULT_FILE = Path("~/.ssh/known_hosts")


def generate_host_key() -> tuple[Secret, str]:
    """Generate a host key. Return the private key for sshd, and the public key for known_hosts."""
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey  # noqa: PLC0415  slow to import
    from cryptography.hazmat.primitives.serialization import (  # noqa: PLC0415
        Encoding,
        NoEncryption,
        PrivateFormat,
        PublicFormat,
    )

    key = Ed25519PrivateKey.generate()
    private = key.private_bytes(Encoding.PEM, PrivateFormat.OpenSSH, NoEncryption()).decode()
    return Secret(literal=private), key.public_key().public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH).decode()


def add_known_host(node: Node, vm: Host, public_key: str) -> None:
    """Add the host key of a VM to the known_hosts file of its SSH connection, on this machine. Remove its other keys.

    The key comes from the hypervisor, through a connection with a checked host key.
    """
    given = login_parameters(vm, "ssh")
    path = Path((given.get("extras") or {}).get("known_hosts") or _DEFAULT_FILE).expanduser()
    label = known_hosts_name(str(given["hostname"] or vm.name), given.get("port"))
    current = path.read_text().splitlines() if path.exists() else []
    if with_key(current, label, public_key) == current:
        return
    if node.dry_run and node.gate.pending:
        public_key = "(the future key)"
    node.gate.change(
        f"add the host key of {vm.name} to {path}",
        lambda: _replace_file(path, label, public_key),
        diff=format_diff(str(path), added=[f"{label} {public_key}"]),
        idempotent=True,
    )


def known_hosts_name(hostname: str, port: int | None) -> str:
    """Return the name of a host in known_hosts, sshd(8), "SSH_KNOWN_HOSTS FILE FORMAT"."""
    return hostname if port in {None, 22} else f"[{hostname}]:{port}"


def with_key(lines: Sequence[str], label: str, public_key: str) -> list[str]:
    """Return the lines with one key for a host. Lines of other hosts, and lines with a marker or a hashed name, stay."""
    wanted = f"{label} {public_key}"
    kept = []
    for line in lines:
        names, _, rest = line.strip().partition(" ")
        if names.startswith(("#", "@", "|")) or label not in names.split(",") or line == wanted:
            kept.append(line)
        elif others := [each for each in names.split(",") if each != label]:
            kept.append(f"{','.join(others)} {rest}")
    return kept if wanted in kept else [*kept, wanted]


def _replace_file(path: Path, label: str, public: str) -> None:
    """Replace the file under a lock. Threads for other hypervisors write to it at the same time."""
    path = path.resolve()
    path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    while True:
        with path.open("a+") as locked:
            fcntl.flock(locked, fcntl.LOCK_EX)
            if not path.exists() or os.fstat(locked.fileno()).st_ino != path.stat().st_ino:
                continue  # another thread replaced the file while this one waited
            locked.seek(0)
            lines = with_key(locked.read().splitlines(), label, public)
            new = path.with_name(f".{path.name}.nornir-stack-new")
            with new.open("w") as file:
                os.fchmod(file.fileno(), os.fstat(locked.fileno()).st_mode & 0o777)
                file.write("".join(f"{line}\n" for line in lines))
                file.flush()
                os.fsync(file.fileno())
            new.replace(path)
            return
