"""Unpack an archive on a host as a new folder."""

import hashlib

from nornir_stack.command_limits import LONG_SECONDS
from nornir_stack.commands import Command, read_script, sh
from nornir_stack.errors import RefusedError, UsageError
from nornir_stack.file_tasks.argument_checks import check_attributes, clean_path, file_path
from nornir_stack.file_tasks.upload import create_parent, read_target
from nornir_stack.node import Node
from nornir_stack.node.login_checks import guard_keys_in
from nornir_stack.remote_files.shell import file_commands
from nornir_stack.remote_files.states import FileState, after_write, has_other_attributes, new_directory
from nornir_stack.text import format_diff

_FIRST_ENTRY = file_commands.PATH_FUNCTIONS + read_script("first_entry.sh")
_UNPACK = file_commands.STAGE_FUNCTIONS + read_script("unpack.sh")
_GIVE = file_commands.PATH_FUNCTIONS + read_script("give_folder.sh")


def unpack_archive(node: Node, archive: str, path: str, *, strip: bool, owner: str) -> bool:
    """Do the work of `system.unpack`."""
    archive, path = file_path(archive), clean_path(path)
    check_attributes(path, owner=owner)
    content = read_target(node, archive)
    if content is None and not node.gate.pending:
        raise UsageError(
            f"{node.name}: {archive} does not exist on the host. Bring it there with system.upload or system.download."
        )
    mark = _name_of_mark(content.sha256 if content else "", strip=strip)
    folder, marked = node.host_files.states([path, f"{path}/{mark}"], ignore_pending=True)
    if folder is not None and folder.kind != "directory":
        raise UsageError(f"{node.name}: {path} is not a directory but a {folder.kind}.")
    if folder is not None and marked is not None:
        return _give_folder(node, path, folder, owner)
    if folder is not None and content is not None and not _is_empty(node, path):
        raise RefusedError(
            f"{node.name}: {path} has files that are not from this archive. Unpack it into a new folder, and point to that with"
            " system.link."
        )
    create_parent(node, path, folder)
    command = sh(_UNPACK, archive, path, "yes" if strip else "", owner, mark, label=f"unpack {archive} as {path}")
    _change(node, command, format_diff(path, added=[f"the content of {archive}"]))
    node.host_files.note(path, folder, new_directory(path, mode="", owner=owner))
    node.host_files.note(f"{path}/{mark}", None, after_write(None, f"{path}/{mark}", b"", mode="", owner=owner))
    return True


def _name_of_mark(checksum: str, *, strip: bool) -> str:
    """Return the name of the empty file that says what a folder was made of. It stays with the folder, also in a backup."""
    recipe = f"{checksum} strip" if strip else checksum
    return f".nornir-stack.unpacked.{hashlib.sha256(recipe.encode()).hexdigest()[:32]}"


def _is_empty(node: Node, path: str) -> bool:
    place = node.host_files.behind_links(path)
    if any(state and name.startswith(f"{place}/") for name, state in node.host_files.overlay.items()):
        return False
    return not node.host_files.read(sh(_FIRST_ENTRY, place, label=f"list {path}")).out


def _give_folder(node: Node, path: str, folder: FileState, owner: str) -> bool:
    if not has_other_attributes(folder, mode="", owner=owner):
        return False
    diff = format_diff(path, [f"owner {folder.owner}:{folder.group}"], [f"owner {owner}"])
    with guard_keys_in(node, path):
        _change(node, sh(_GIVE, path, owner, label=f"give {path} and its content to {owner}"), diff)
    return True


def _change(node: Node, command: Command, diff: str) -> None:
    """Make a change without a path, since a dry run does not know the files of the archive."""
    node.host_files.change(command.line, lambda: node.host_files.send(command, timeout=LONG_SECONDS), diff=diff, path="")
