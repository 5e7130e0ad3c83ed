"""SSH host keys of new VMs. We generate them, so the first login already checks the key."""

import fcntl
import hmac
import os
import re
from base64 import b64decode
from collections.abc import Sequence
from pathlib import Path

from nornir.core.inventory import Host
lazy from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
lazy from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat, PublicFormat

from nornir_stack import Node, RefusedError, Secret, login_parameters
from nornir_stack.inventory import learned_keys_file
from nornir_stack.tasks.keys.public_keys import find_public_key
from nornir_stack.text import format_diff

_USER_FILE = Path("~/.ssh/known_hosts")  # only read
_HASHED_NAME = re.compile(r"\|1\|([A-Za-z0-9+/]{27}=)\|([A-Za-z0-9+/]{27}=)")


def generate_host_key() -> tuple[Secret, str]:
    """Generate a host key. Return the private key for sshd, and the public key for known_hosts."""
    key = Ed25519PrivateKey.generate()
    private = key.private_bytes(Encoding.PEM, PrivateFormat.OpenSSH, NoEncryption()).decode()
    return Secret(literal=private), key.public_key().public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH).decode()


def add_known_host(node: Node, vm: Host, public_key: str, *, is_new: bool = False) -> None:
    """Trust the host key of a VM, in the inventory's file known_hosts, or in the file that its SSH connection names.

    Args:
        node: The hypervisor or the cloud that reports the key.
        vm: The VM or instance.
        public_key: Its type and the key.
        is_new: This run has created the VM, so a known key of its address belongs to an earlier one.

    Raises:
        RefusedError: The text is not exactly one key, or another key is known for a VM that is not new.
    """
    if public_key != " ".join(find_public_key(public_key) or ()) or not public_key:
        raise RefusedError(f"{node.name} reports a host key of {vm.name} that is not one key. Check who has changed {vm.name}.")
    given = login_parameters(vm, "ssh")
    path = Path(given["extras"].get("known_hosts") or learned_keys_file(vm.defaults)).expanduser()
    label = known_hosts_name(str(given["hostname"] or vm.name), given.get("port"))
    known = _lines_of(path, label)
    trusted = known or ([] if given["extras"].get("known_hosts") else _lines_of(_USER_FILE.expanduser(), label))
    if any(public_key in line for line in trusted):
        return
    if trusted and not is_new:
        file = path if known else _USER_FILE
        raise RefusedError(
            f"{node.name} reports another host key of {vm.name} than {file} has. If {vm.name} was reinstalled, remove the old key"
            f" with: ssh-keygen -R '{label}' -f {file}"
        )
    shown = "(the future key)" if node.dry_run and node.gate.pending else public_key
    node.gate.change(
        f"replace the host key of {vm.name} in {path}" if known else f"add the host key of {vm.name} to {path}",
        lambda: _replace_file(path, label, public_key),
        diff=format_diff(str(path), removed=known, added=[f"{label} {shown}"]),
        idempotent=True,
    )


def _lines_of(path: Path, label: str) -> list[str]:
    """Return the lines of a known_hosts file that name a host."""
    lines = path.read_text("utf-8", "replace").splitlines() if path.is_file() else []
    return [line for line in lines if _names_host(line.strip().partition(" ")[0], label)]


def _names_host(names: str, label: str) -> bool:
    """Tell whether the first word of a line names a host, also as `|1|SALT|HASH` (HashKnownHosts in ssh_config(5))."""
    hashed = _HASHED_NAME.fullmatch(names)
    if not hashed:
        return label in names.split(",")
    return hmac.digest(b64decode(hashed[1]), label.encode(), "sha1") == b64decode(hashed[2])


def known_hosts_name(hostname: str, port: int | None) -> str:
    """Return the name of a host in known_hosts, sshd(8), "SSH_KNOWN_HOSTS FILE FORMAT"."""
    return hostname if port in {None, 22} else f"[{hostname}]:{port}"


def with_key(lines: Sequence[str], label: str, public_key: str) -> list[str]:
    """Return the lines with one key for a host. Lines of other hosts, and lines with a marker, stay."""
    wanted = f"{label} {public_key}"
    kept = []
    for line in lines:
        names, _, rest = line.strip().partition(" ")
        if names.startswith(("#", "@")) or not _names_host(names, label) or line == wanted:
            kept.append(line)
        elif others := [name for name in names.split(",") if not _names_host(name, label)]:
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
