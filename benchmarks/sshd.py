"""An sshd on the loopback interface, with its own keys. The package openssh-server is necessary, but no service."""

from __future__ import annotations

import contextlib
import os
import shutil
import socket
import subprocess
import sys
import time
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

# Root's sshd sees an empty /var/lib, so that no command leaves anything there.
_PRIVATE = 'mount -t tmpfs none /var/lib && mount -t tmpfs none /run/lock && exec "$@"'


def loopback_addresses(count: int) -> list[str]:
    """Return different addresses of this machine."""
    return [f"127.0.{1 + number // 250}.{1 + number % 250}" for number in range(count)]


@contextlib.contextmanager
def silent_port() -> Iterator[int]:
    """Yield a port of 127.0.0.1 that does not answer. Linux drops new connections while the queue of a socket is full."""
    with socket.create_server(("127.0.0.1", 0), backlog=0) as server, socket.create_connection(server.getsockname()):
        yield server.getsockname()[1]


@contextlib.contextmanager
def sshd(folder: Path, addresses: Sequence[str] = ("127.0.0.1",)) -> Iterator[int]:
    """Run an sshd that accepts the key `folder/client` for this user. Yield its port. `folder/known_hosts` has the host key.

    Each address has its own sshd. Root also gives it its own lock file, as real hosts have: hosts that share one ask for it before
    each command.
    """
    program = shutil.which("sshd", path=f"{os.environ['PATH']}:/usr/sbin")
    if program is None:
        sys.exit("There is no sshd. Install the package openssh-server.")
    for key in ("host", "client"):
        subprocess.run(["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", str(folder / key)], check=True)
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = int(free.getsockname()[1])
    (folder / "authorized").write_bytes((folder / "client.pub").read_bytes())
    (folder / "authorized").chmod(0o600)
    (folder / "sshd_config").write_text(
        f"Port {port}\nHostKey {folder}/host\nAuthorizedKeysFile {folder}/authorized\n"
        f"PidFile none\nPermitRootLogin yes\nPasswordAuthentication no\nUsePAM no\nStrictModes no\n"
        f"MaxStartups 1000\nSubsystem sftp internal-sftp\n"
        f"KexAlgorithms curve25519-sha256,curve25519-sha256@libssh.org\n"  # the same for all: OpenSSH prefers a much slower one
        f"SetEnv HOME={folder}\n",  # without the user's .bashrc, whose time would count for each command
        "utf-8",
    )
    public = " ".join((folder / "host.pub").read_text("utf-8").split()[:2])
    (folder / "known_hosts").write_text("".join(f"[{address}]:{port} {public}\n" for address in addresses), "utf-8")
    private = []
    if os.getuid() == 0:
        private = ["unshare", "--mount", "sh", "-c", _PRIVATE, "sshd"]
        Path("/run/sshd").mkdir(exist_ok=True)
    with contextlib.ExitStack() as stack:
        for address in addresses:
            command = [*private, program, "-D", "-e", "-f", str(folder / "sshd_config"), f"-oListenAddress={address}"]
            stack.enter_context(_running(command, folder / f"log {address}"))
        yield port


@contextlib.contextmanager
def _running(command: Sequence[str], log: Path) -> Iterator[None]:
    with log.open("wb") as stderr:
        process = subprocess.Popen(command, stderr=stderr)
    try:
        while b"listening" not in log.read_bytes():
            if process.poll() is not None:
                sys.exit(log.read_text("utf-8"))
            time.sleep(0.02)
        yield
    finally:
        process.terminate()
        process.wait()
