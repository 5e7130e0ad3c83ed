"""The token on a host that shows whether a task began to change it.

A worker claims the token as BEGAN before the first change. If the worker is lost, this machine claims it as REVOKED.
"""

from dataclasses import dataclass

from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_stack.commands import read_script, sh
from nornir_stack.connections import get_shell
from nornir_stack.execution import locks

BEGAN, REVOKED = "began", "revoked"
_SCRIPT = read_script("token.sh")
_SECONDS = 20.0


@dataclass(frozen=True)
class RunLock:
    """The owner of a host's lock, and the folder of its tokens."""

    owner: str
    folder: str


def claim_token(host: Host, config: Config, *, folder: str, key: str, word: str) -> str:
    """Claim a token. Return the word of the first claim, or '' if the host cannot answer."""
    return _run(host, config, "claim", folder, key, word)


def create_folder(host: Host, config: Config, *, folder: str) -> None:
    """Create the folder for the tokens of a run, if the host can."""
    _run(host, config, "create", folder)


def delete_folder_and_unlock(host: Host, config: Config, *, lock: RunLock) -> None:
    """End a run on a host. A host without a connection keeps its tokens until it reboots."""
    if "ssh" in host.connections and host.connections["ssh"].connection.alive:
        _run(host, config, "delete", lock.folder)
    locks.unlock_host(host, lock.owner)


def _run(host: Host, config: Config, *words: str) -> str:
    try:
        return get_shell(host, config).run(sh(_SCRIPT, *words), timeout=_SECONDS).text
    except Exception:  # noqa: BLE001  the next use of the connection raises it again
        return ""
