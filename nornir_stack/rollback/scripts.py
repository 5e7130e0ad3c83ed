"""The shell scripts by which a host rolls back a network change.

They need a POSIX shell, coreutils, sed, iproute2 and systemd. All state is in one folder, which exists exactly as long as a
change is pending. The first to create the link
`verdict` there decides: the controller (confirmed) or the host (rolled back).
"""

import base64
import shlex
from collections.abc import Sequence
from dataclasses import dataclass

from nornir_stack.commands import Command, read_script
from nornir_stack.paths import HOST_FOLDER, ROLLBACK_FOLDER
from nornir_stack.secret import reveal
from nornir_stack.stored_formats import StoredFormat

RECORD = f"{HOST_FOLDER}/rolled-back"
UNIT = "nornir-stack-rollback"
LOCK = "/run/lock/nornir-stack"  # the lock of a host, as in execution/locks.py
PENDING, NO_SYSTEMD, TOO_LATE, LATER_FORMAT = 75, 76, 77, 78  # exit codes of the scripts
STATE_FORMAT = StoredFormat("the state of a network change")


def _assign(**values: str) -> str:
    return "".join(f"{name}={shlex.quote(value)}\n" for name, value in values.items())


def _read(*names: str) -> str:
    """Join scripts of this folder, after the variables and functions that all of them use."""
    variables = _assign(BASE=HOST_FOLDER, STATE=ROLLBACK_FOLDER, RECORD=RECORD, UNIT=UNIT, LOCK=LOCK)
    return variables + read_script("common.sh", *names)


CONFIRM = _read("confirm.sh")
READ_STATE = _read("read_state.sh")
SNAPSHOT = read_script("snapshot.sh")
ROLL_BACK_NOW = f"systemctl start --no-block {UNIT}.service"
DELETE_RECORD = f"rm -rf -- {RECORD}; rmdir {HOST_FOLDER} 2>/dev/null; :"


@dataclass(frozen=True)
class NetworkChange:
    """The steps of a change, and how the host rolls them back.

    Attributes:
        files: Absolute paths of the files and folders to restore.
        restore: Commands that run after the files are restored.
        timeout: Seconds until the rollback.
        owner: One line that names the change to others who find the host locked.
    """

    steps: Sequence[Command]
    files: Sequence[str]
    restore: Sequence[Command]
    timeout: float
    owner: str


def start_script(change: NetworkChange) -> str:
    """Write the script that saves the state, starts the timer, and starts the steps apart from the connection.

    Its exit code is PENDING if another change is pending (the script prints the owner), NO_SYSTEMD without systemd, and
    LATER_FORMAT if a later release has left its state (the script prints the version).
    """
    scripts = {
        "rollback.sh": _read("network_state.sh", "rollback.sh"),
        "apply.sh": _read("apply.sh"),
        "hold_lock.sh": _read("hold_lock.sh"),
        "steps.sh": steps_script(change.steps),
        "restore.sh": steps_script(change.restore, note_failures=True),
    }
    return "".join(
        [
            _assign(OWNER=change.owner, TIMEOUT=f"{change.timeout:.3f}", FORMAT=str(STATE_FORMAT.version)),
            _read("network_state.sh", "start.sh"),
            "prepare\n",
            *(f"put_script {name} <<'END'\n{_encode(text)}\nEND\n" for name, text in scripts.items()),
            *(f"save_file {shlex.quote(path)}\n" for path in change.files),
            "start\n",
        ]
    )


def steps_script(commands: Sequence[Command], *, note_failures: bool = False) -> str:
    """Write a script that runs commands one after the other, each with its stdin.

    With `note_failures`, a command that fails is added to the problems of the rollback.
    """
    return "".join(f"{_step(command, note_failures=note_failures)}\n" for command in commands)


def _step(command: Command, *, note_failures: bool) -> str:
    words = shlex.join(command.argv)
    stdin = reveal(command.stdin)
    if note_failures:
        words += f" || echo {shlex.quote(f'`{command.line}` ended with exit code')} $? | tee -a {ROLLBACK_FOLDER}/problems"
    return f"base64 -d <<'END' | {words}\n{base64.encodebytes(stdin).decode()}END" if stdin else f"</dev/null {words}"


def _encode(text: str) -> str:
    return base64.encodebytes(text.encode("utf-8", "surrogateescape")).decode().rstrip()
