"""Boot a host again after its own reboot. A container ends then, and after_exit.sh runs this module."""

import fcntl
import pickle
import sys
from pathlib import Path


def boot_again(note: Path) -> None:
    """Boot the host as its note says. `lab stop`, `kill` and `down` delete the note, and then the host stays off."""
    try:
        container, image, mirror = pickle.loads(note.read_bytes())  # noqa: S301  `Container.start` wrote it, in root's folder
        lock = (container.spec.state / "lock").open()
    except FileNotFoundError:
        return
    with lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        if note.exists():
            container.start(image, mirror)


if __name__ == "__main__":
    boot_again(Path(sys.argv[1]))
