"""Let a host load a file from a URL."""

import re

from nornir_stack.command_limits import LONG_SECONDS
from nornir_stack.commands import read_script, sh
from nornir_stack.errors import UsageError
from nornir_stack.file_tasks.argument_checks import check_attributes, file_path
from nornir_stack.file_tasks.upload import create_parent, read_target
from nornir_stack.node import Node
from nornir_stack.node.large_writes import install
from nornir_stack.node.login_checks import guard_logins
from nornir_stack.node.transfer_progress import show_transfer
from nornir_stack.remote_files.shell import file_commands
from nornir_stack.remote_files.states import after_transfer

_DOWNLOAD = file_commands.STAGE_FUNCTIONS + file_commands.CHECKSUM_FUNCTION + read_script("download.sh")
_MEASURE = file_commands.STAGE_FUNCTIONS + read_script("measure_download.sh")


def download_file(node: Node, url: str, path: str, *, sha256: str, mode: str, owner: str) -> bool:
    """Do the work of `system.download`."""
    path = file_path(path)
    check_attributes(path, mode=mode, owner=owner)
    if not re.fullmatch(r'(https?|ftp)://[^\s"\\]+', url):
        raise UsageError("url: expected http://, https:// or ftp://, and an address without spaces, quotes and backslashes.")
    if not re.fullmatch(r"[0-9a-fA-F]{64}", sha256):
        raise UsageError(f"sha256: expected the 64 hexadecimal digits that sha256sum prints, found {sha256!r}.")
    checksum, shown = sha256.lower(), _without_secrets(url)
    now = read_target(node, path)
    create_parent(node, path, now)

    def load() -> None:
        command = sh(_DOWNLOAD, path, checksum, stdin=f"{url}\n", label=f"download {shown}")
        with show_transfer(node, sh(_MEASURE, path, checksum)):
            node.host_files.send(command, timeout=LONG_SECONDS)

    then = after_transfer(now, path, source=shown, size=0, checksum=checksum)
    with guard_logins(node, [path]):
        return install(node.host_files, path, now, then, load, mode=mode, owner=owner)


def _without_secrets(url: str) -> str:
    """Remove the login and the query from a URL."""
    return re.sub(r"://[^/]*@", "://", url.partition("?")[0])
