"""Decide how a file changes. Each function returns None if the file is as desired."""

from dataclasses import dataclass

from nornir_stack.commands import Command
from nornir_stack.errors import UsageError
from nornir_stack.remote_files.diffs import removal_diff, write_diff
from nornir_stack.remote_files.secret_modes import choose_mode
from nornir_stack.remote_files.shell import file_commands
from nornir_stack.remote_files.states import FileState, after_write, has_other_attributes, new_directory, with_attributes
from nornir_stack.secret import Secret, reveal


@dataclass(frozen=True)
class FileChange:
    """A command that changes the file `path` from the state `now` to `then`. None means: no file."""

    command: Command
    path: str
    now: FileState | None
    then: FileState | None
    diff: str


def plan_write(
    path: str, now: FileState | None, content: str | bytes | Secret, *, mode: str, owner: str, backup: bool = False
) -> FileChange | None:
    """Plan the content, mode and owner of a regular file."""
    require_text_mode(path, mode)
    wanted = reveal(content)
    mode = choose_mode(path, content, now, mode=mode, owner=owner)
    if now is not None and now.content == wanted:
        return plan_attributes(path, now, mode=mode, owner=owner)
    command = file_commands.write_command(path, wanted, mode=mode, owner=owner, now=now, backup=backup)
    then = after_write(now, path, wanted, mode=mode, owner=owner)
    return FileChange(command, path, now, then, write_diff(path, now, content if isinstance(content, str) else wanted))


def plan_attributes(path: str, now: FileState, *, mode: str, owner: str) -> FileChange | None:
    """Plan the mode and the owner of a file that exists."""
    if not has_other_attributes(now, mode=mode, owner=owner):
        return None
    old = f"mode {now.mode} owner {now.owner}:{now.group}"
    diff = f"--- {path}\n+++ {path}\n-{old}\n+mode {mode or now.mode} owner {owner or now.owner}\n"
    then = with_attributes(now, mode=mode, owner=owner)
    return FileChange(file_commands.attributes_command(path, mode=mode, owner=owner), path, now, then, diff)


def plan_directory(path: str, now: FileState | None, *, mode: str, owner: str) -> FileChange | None:
    """Plan a directory with its parents."""
    require_text_mode(path, mode)
    if now is not None:
        return plan_attributes(path, now, mode=mode, owner=owner)
    diff = f"--- /dev/null\n+++ {path}\n+directory, mode {mode or '0755'}, owner {owner or 'root'}\n"
    then = new_directory(path, mode=mode, owner=owner)
    return FileChange(file_commands.directory_command(path, mode=mode, owner=owner), path, None, then, diff)


def plan_removal(path: str, now: FileState) -> FileChange:
    """Plan the removal of a file, or of a link but not its target."""
    return FileChange(file_commands.remove_command(path, now), path, now, None, removal_diff(path, now))


def require_text_mode(path: str, mode: object) -> None:
    """Raise UsageError for a number. It is unclear whether 420 means 0o644."""
    if not isinstance(mode, str):
        raise UsageError(f'{path}: write the mode as text, such as mode="0644".')
