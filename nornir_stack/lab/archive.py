"""Pack the folder of a lab into one file, and unpack it. Holes and reserved space take neither room nor time."""

import errno
import os
import subprocess
from pathlib import Path

from nornir_stack.lab.host_system import run

# GNU tar would read the 20 GB of zeros that Ceph has reserved. An overlay marks replaced folders with extended attributes.
_TAR = ("bsdtar", "--numeric-owner", "--acls", "--xattrs")
# These belong to a running host. `root` is the mounted overlay, whose own files are in `upper`.
_OF_A_RUNNING_HOST = ("root", "work", "pid", "console.log")


def pack(folder: Path, archive: Path) -> None:
    """Write the archive. No host may write meanwhile."""
    left_out = [f"containers/{host.name}/{name}" for host in folder.glob("containers/*") for name in _OF_A_RUNNING_HOST]
    options = ["--format=pax", "--options=hdrcharset=BINARY", "--use-compress-program=zstd -1 -T0 --check"]
    options += [f"--exclude=^{path}" for path in ("lock", *left_out)]
    run(*_TAR, "--create", f"--file={archive}", f"--directory={folder}", *options, ".")


def is_intact(archive: Path) -> bool:
    """Compare an archive with its checksum. Unpacking would stop before it."""
    return subprocess.run(["zstd", "--test", "--", archive], check=False, capture_output=True).returncode == 0


def unpack(archive: Path, folder: Path) -> None:
    """Unpack into an empty folder."""
    run(*_TAR, "--extract", "--preserve-permissions", f"--file={archive}", f"--directory={folder}")


def measure(folder: Path) -> int:
    """Return the bytes that the folder needs after it is unpacked. Running hosts may delete files meanwhile."""
    large = run("find", str(folder), "-xdev", "-type", "f", "-size", "+1G", "-print0", check=False).split("\0")[:-1]
    allocated = int(run("du", "--summarize", "--one-file-system", "--block-size=1", str(folder), check=False).split()[0])
    return allocated - sum(_count_reserved(Path(path)) for path in large)


def _count_reserved(path: Path) -> int:
    """Return the bytes of a file that are allocated, but were never written."""
    with path.open("rb", buffering=0) as file:
        reserved = os.fstat(file.fileno()).st_blocks * 512
        end = 0
        try:
            while True:
                start = file.seek(end, os.SEEK_DATA)
                end = file.seek(start, os.SEEK_HOLE)
                reserved -= end - start
        except OSError as error:
            if error.errno != errno.ENXIO:  # the rest is a hole
                raise
    return reserved
