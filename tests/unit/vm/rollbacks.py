"""The part of a scripted host in a network change with a rollback."""

from __future__ import annotations

import base64
import re
from typing import TYPE_CHECKING

from nornir_stack.rollback import scripts
from nornir_stack.secret import reveal

if TYPE_CHECKING:
    from tests.unit.scripted import ScriptedHost


def accept_network_change(host: ScriptedHost) -> None:
    """Report that the steps succeeded. If the task asks for the rollback, report that too."""

    def state(_: object) -> str:
        return "rolled-back 0 timer" if host.commands(scripts.ROLL_BACK_NOW) else "pending 0"

    host.answer(scripts.SNAPSHOT, "")
    host.answer(scripts.READ_STATE, state)


def start_script(host: ScriptedHost) -> str:
    """Return the script that started the last network change, or ''."""
    inputs = [reveal(command.stdin).decode() for command in host.sent if command.argv == ("sh",)]
    return inputs[-1] if inputs else ""


def saved_files(host: ScriptedHost) -> list[str]:
    """List the files that the rollback restores."""
    return re.findall(r"^save_file (/\S+)$", start_script(host), flags=re.MULTILINE)


def sent_script(host: ScriptedHost, name: str) -> str:
    """Return the commands of `steps.sh` or `restore.sh`."""
    text = start_script(host).partition(f"put_script {name} <<'END'\n")[2]
    return base64.b64decode(text.partition("\nEND\n")[0]).decode()


def written_text(host: ScriptedHost) -> str:
    """Return the contents of all files that the steps write."""
    blocks = re.findall(
        r"^base64 -d <<'END'.*?\n([\w+/=\n]+)\nEND$", sent_script(host, "steps.sh"), flags=re.MULTILINE | re.DOTALL
    )
    return "".join(base64.b64decode(block).decode() for block in blocks)
