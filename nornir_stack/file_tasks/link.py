"""Symbolic links on a host."""

from nornir_stack.commands import read_script, sh
from nornir_stack.errors import RefusedError, UsageError
from nornir_stack.file_tasks.argument_checks import file_path
from nornir_stack.file_tasks.upload import create_parent
from nornir_stack.node import Node
from nornir_stack.node.login_checks import guard_logins
from nornir_stack.remote_files.shell import file_commands
from nornir_stack.remote_files.states import LINK, FileState, with_attributes
from nornir_stack.text import format_diff

_READ = file_commands.PATH_FUNCTIONS + read_script("read_link.sh")
_WRITE = file_commands.STAGE_FUNCTIONS + read_script("write_link.sh")


def write_link(node: Node, path: str, target: str) -> bool:
    """Do the work of `system.link`."""
    path = file_path(path)
    if not target or "\n" in target:
        raise UsageError(f"{path}: the target of the link must be a path in one line.")
    kind, old_target = _read_entry(node, path)
    if kind not in {"", LINK}:
        raise RefusedError(f"{node.name}: {path} is not a link but a {kind}. If you do not need it, move it away.")
    if old_target == target:
        return False
    if not kind:
        create_parent(node, path, None)
    with guard_logins(node, [path]):
        replace_link(node, path, old_target, target, owner="")
    return True


def replace_link(node: Node, path: str, old_target: str, target: str, *, owner: str) -> None:
    """Create a link, or replace one."""
    command = sh(_WRITE, path, target, owner, label=f"link {path} to {target}")
    removed = [f"a link to {old_target}"] if old_target else []
    diff = format_diff(path, removed, [f"a link to {target}"])
    node.host_files.change(command.line, lambda: node.host_files.send(command), diff=diff, path=f"{path}/")
    place = node.host_files.behind_links(path, follow_last=False)
    node.host_files.overlay[place] = with_attributes(new_link(place, target), mode="", owner=owner)


def new_link(path: str, target: str) -> FileState:
    """Return the state of a link that a dry run has made."""
    return FileState(path, LINK, "777", "root", "root", len(target), None, link=True, target=target)


def _read_entry(node: Node, path: str) -> tuple[str, str]:
    """Return the kind of an entry, or '', and the target of a link."""
    place = node.host_files.behind_links(path, follow_last=False)
    if place in node.host_files.overlay:
        noted = node.host_files.overlay[place]
        if noted is None:
            return "", ""
        if noted.target or not noted.link:
            return noted.kind, noted.target
    kind, _, target = node.host_files.read(sh(_READ, place, label=f"read the link {path}")).stdout.partition("\n")
    return kind, target
