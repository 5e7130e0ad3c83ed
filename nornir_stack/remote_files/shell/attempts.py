"""Read a file and change it in one round trip. The host makes the change only if it needs no decision, which attempt.sh defines."""

from dataclasses import replace

from nornir_stack.commands import Command, Output
from nornir_stack.remote_files.comparison import require_text_mode
from nornir_stack.remote_files.secret_modes import choose_mode
from nornir_stack.remote_files.shell import file_commands
from nornir_stack.remote_files.states import DIFF_BYTES, FileState, new_directory
from nornir_stack.secret import Secret, reveal

_SMALL_BYTES = 16 * 1024  # the content travels even if the host has it, and a longer stdin costs a round trip (INLINE_STDIN)


def plain_write(path: str, content: str | bytes | Secret, *, mode: str, owner: str) -> Command | None:
    """Return the command that writes a small file, or None if its mode depends on the old file."""
    require_text_mode(path, mode)
    wanted = reveal(content)
    if len(wanted) > _SMALL_BYTES or choose_mode(path, content, None, mode=mode, owner=owner) != mode:
        return None
    return file_commands.write_command(path, wanted, mode=mode, owner=owner)


def plain_directory(path: str, *, mode: str, owner: str) -> Command:
    """Return the command that creates a directory."""
    require_text_mode(path, mode)
    new_directory(path, mode=mode, owner=owner)  # refuses a wrong mode
    return file_commands.directory_command(path, mode=mode, owner=owner)


def has_begun(output: Output) -> bool:
    """Return whether the host has begun the change of `file_commands.attempt_command`."""
    return output.out.startswith(b"yes\n")


def old_state(output: Output) -> FileState | None:
    """Return the state of the file before a successful attempt."""
    return file_commands.parse_state(output.out.partition(b"\n")[2], DIFF_BYTES)


def without_content(output: Output) -> Output:
    """Remove the old content, which an error would show if stderr is empty."""
    return replace(output, out=b"")


def describe(output: Output) -> list[str]:
    """Describe an attempt for the log of commands."""
    if not output.ok:
        return [without_content(output).summary()]
    state = file_commands.describe_state(replace(output, out=output.out.partition(b"\n")[2]))
    return [*state, "changed"] if has_begun(output) else state
