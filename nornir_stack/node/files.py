"""The methods of `Node` that read, write, edit and remove files."""

import posixpath
from collections.abc import Callable, Mapping
from functools import partial, wraps
from typing import cast

from nornir_stack.arguments import parses_arguments
from nornir_stack.changes.run_state import overlay_of
from nornir_stack.errors import DryRunUnknownError, RefusedError, UsageError
from nornir_stack.node.commands import BaseNode
from nornir_stack.node.large_writes import write_large
from nornir_stack.node.login_checks import guard_folder, guard_logins
from nornir_stack.node.unfinished_writes import counts_as_changed
from nornir_stack.remote_files import ini
from nornir_stack.remote_files.comparison import FileChange, plan_directory, plan_removal, plan_write
from nornir_stack.remote_files.diffs import lost_lines
from nornir_stack.remote_files.lines import edit_lines
from nornir_stack.remote_files.shell import pieces_and_batches
from nornir_stack.remote_files.shell.attempts import plain_directory, plain_write
from nornir_stack.remote_files.shell.creation import join_creations
from nornir_stack.remote_files.states import DIFF_BYTES, FileState, require_regular
from nornir_stack.remote_files.user_texts import has_reveal, trace_reveals
from nornir_stack.secret import Secret, reveal, trace_secrets

_SHOWN_LINES = 10  # in an error


def _changes_a_file[M: Callable[..., bool]](method: M) -> M:
    """Add what all changes of one file share: the trial of a login, and the mark for a task that does not finish."""

    @wraps(method)
    def guarded(node: BaseNode, /, path: str, *positional: object, **named: object) -> bool:
        with guard_logins(node, [path]):
            has_changed = method(node, path, *positional, **named)
        return counts_as_changed(node.task, path, has_changed=has_changed)

    return cast("M", guarded)


class FileNode(BaseNode):
    """The part of `Node` that works on files."""

    @parses_arguments
    def file_state(self, path: str, *, ignore_pending: bool = False) -> FileState | None:
        """Read the state of a file, and the content if it has at most 1 MiB. In a dry run, earlier changes are included.

        Links are followed. The result is None if the file does not exist, or if a link leads to nothing.
        """
        return self.host_files.target_state(path, ignore_pending=ignore_pending)

    def would_change(self, path: str) -> bool:
        """Return whether this dry run has changed the file so far, or anything below the folder. In a real run: False."""
        return self.dry_run and any(f"{changed}/".startswith(f"{path.rstrip('/')}/") for changed in overlay_of(self.task))

    @parses_arguments
    def read_file(self, path: str, *, ignore_pending: bool = False) -> str | None:
        """Read a text file as UTF-8. Other bytes survive as surrogates. The result is None if the file does not exist."""
        now = self._regular_file(path, ignore_pending=ignore_pending, limit=None)
        return None if now is None else (now.content or b"").decode("utf-8", "surrogateescape")

    def _regular_file(self, path: str, *, ignore_pending: bool, limit: int | None) -> FileState | None:
        now = self.host_files.regular_file(path, ignore_pending=ignore_pending, limit=limit)
        if now and now.content is None and now.source and limit is None:
            raise DryRunUnknownError(f"read {path}", f"write {path}")
        return now

    @parses_arguments
    @_changes_a_file
    def write_file(
        self,
        path: str,
        content: str | bytes | Secret,
        *,
        mode: str = "",
        owner: str = "",
        backup: bool = False,
        ignore_pending: bool = False,
    ) -> bool:
        """Write a file, if its content, mode or owner differs. Return whether it did.

        The file is replaced atomically. If the disk is full, the old file survives. A link stays a link. The diff has no secrets.
        If others wrote the old file, or changed it since this library wrote it, the host keeps a copy, and the report names it.

        A file with a secret is never readable by all users. A new one gets the mode 0600, or 0640 if `owner` has a group. An old one
        loses the rights of others. If that would leave only root, the write is refused unless `mode` or `owner` is given.
        That includes a text that you have built with `reveal()`, in whatever spelling.

        Args:
            path: Absolute.
            content: The whole content.
            mode: Octal, such as `0640`. By default the mode of the old file, or 0644.
            owner: `USER` or `USER:GROUP`. By default the owner of the old file, or root.
            backup: Keep a copy also of a file that this library wrote.
            ignore_pending: See the class.
        """
        _require_content(path, content)
        size = len(reveal(content))
        if size > pieces_and_batches.PIECE_BYTES:
            return write_large(
                self.host_files,
                path,
                content,
                mode=mode,
                owner=owner,
                backup=backup,
                ignore_pending=ignore_pending,
                has_reveal=has_reveal(self.task, content),
            )
        is_traced = trace_reveals(self.task, content, None) is not content
        plain = None if backup or is_traced else plain_write(path, content, mode=mode, owner=owner)
        if plain:

            def plan(state: FileState | None) -> FileChange | None:
                return plan_write(path, require_regular(self.name, path, state), content, mode=mode, owner=owner)

            return self.host_files.ensure(path, plan, plain, ignore_pending=ignore_pending)
        now = self._regular_file(path, ignore_pending=ignore_pending, limit=max(size, DIFF_BYTES))
        content = trace_reveals(self.task, content, _content_of(now))
        return self.host_files.apply(plan_write(path, now, content, mode=mode, owner=owner, backup=backup))

    @parses_arguments
    def write_files(
        self, contents: Mapping[str, str | bytes | Secret], *, mode: str = "", owner: str = "", ignore_pending: bool = False
    ) -> list[str]:
        """Write several files as `write_file` does, but read and send them together. Return the paths that changed.

        This is much faster on a distant host. If one file is refused, none is written.

        Args:
            contents: The content for each absolute path.
            mode: As for `write_file`.
            owner: As for `write_file`.
            ignore_pending: See the class.
        """
        if len({posixpath.normpath(path) for path in contents}) < len(contents):
            raise UsageError("write_files: two of the paths name the same file. Keep one of them.")
        wanted = {}
        for path, content in contents.items():
            _require_content(path, content)
            wanted[path] = reveal(content)
        states = self.host_files.compare(wanted, ignore_pending=ignore_pending)
        missing = {path for path, state in zip(contents, states, strict=True) if state is None}
        changes = []
        for (path, content), state in zip(contents.items(), states, strict=True):
            now = require_regular(self.name, path, state)
            traced = trace_reveals(self.task, content, _content_of(now))
            if change := plan_write(path, now, traced, mode=mode, owner=owner):
                changes.append(change)
        with guard_logins(self, contents):
            self.host_files.apply(*changes, join=partial(join_creations, missing=missing, owner=owner))
        return [change.path for change in changes]

    def check_replaceable(self, path: str, content: str | bytes | Secret, *, header: str) -> None:
        """Refuse if others wrote a file and `write_file` would remove lines of theirs. For files that a task cannot merge.

        Args:
            path: Absolute.
            content: What the task is going to write.
            header: The text that marks the task's own files. They may be replaced even if somebody edited them.

        Raises:
            RefusedError: The error lists the lines.
        """
        now = self._regular_file(path, ignore_pending=True, limit=None)
        is_foreign = now is not None and now.is_foreign and header.encode() not in (now.content or b"")
        lost = lost_lines(now, reveal(content)) if now and is_foreign else []
        if lost:
            more = f" ... and {len(lost) - _SHOWN_LINES} more lines" if len(lost) > _SHOWN_LINES else ""
            raise RefusedError(
                f"{self.name}: others wrote {path}, and these lines would be lost: {' | '.join(lost[:_SHOWN_LINES])}{more}. If you do"
                " not need them, move the file away."
            )

    @parses_arguments
    def make_directory(self, path: str, *, mode: str = "", owner: str = "", ignore_pending: bool = False) -> bool:
        """Create a directory and its parents, or set its mode and owner. Return whether anything differed."""

        def plan(now: FileState | None) -> FileChange | None:
            if now is not None and now.kind != "directory":
                raise UsageError(f"{self.name}: {path} is not a directory but a {now.kind}.")
            return plan_directory(path, now, mode=mode, owner=owner)

        with guard_folder(self, path, mode=mode, owner=owner):
            return self.host_files.ensure(
                path, plan, plain_directory(path, mode=mode, owner=owner), ignore_pending=ignore_pending
            )

    @_changes_a_file
    def remove_file(self, path: str) -> bool:
        """Delete a file, or a link but not its target. Return whether it existed. A copy stays as for `write_file`."""
        now = self.host_files.state(path, checksum=True, any_link=True)
        if now is None:
            return False
        if now.kind == "directory" and not now.link:
            raise UsageError(f"{self.name}: {path} is not a file but a directory.")
        return self.host_files.apply(plan_removal(path, now))

    @parses_arguments
    def edit_lines(
        self,
        path: str,
        edit: Callable[[list[str]], list[str]],
        *,
        mode: str = "",
        owner: str = "",
        ignore_pending: bool = False,
    ) -> bool:
        """Edit the lines of a file with a function. Return whether they changed.

        Args:
            path: A file that does not exist has no lines. It is created if there are new ones.
            edit: Returns the new lines. Editing twice must be the same as once.
            mode: As for `write_file`.
            owner: As for `write_file`.
            ignore_pending: See the class.
        """
        return self._edit(path, lambda old: edit_lines(old, edit), mode=mode, owner=owner, ignore_pending=ignore_pending)

    @_changes_a_file
    def _edit(self, path: str, edit: Callable[[str], str], *, mode: str, owner: str, ignore_pending: bool) -> bool:
        now = self._regular_file(path, ignore_pending=ignore_pending, limit=None)
        new = edit((now.content or b"").decode("utf-8", "surrogateescape") if now else "")
        new = trace_reveals(self.task, new, _content_of(now), is_edit=True)
        return bool(now or new) and self.host_files.apply(plan_write(path, now, new, mode=mode, owner=owner))

    @parses_arguments
    def edit_ini(
        self,
        path: str,
        section: str,
        values: Mapping[str, str | Secret | None],
        *,
        mode: str = "",
        owner: str = "",
        ignore_pending: bool = False,
    ) -> bool:
        """Set keys in a section of an ini file. Comments and everything else stay. Return whether anything changed.

        `nornir_stack.remote_files.ini` reads such files.

        Args:
            path: A file that does not exist is created, unless there are only keys to remove.
            section: Without brackets.
            values: None removes a key. A secret makes the file private, as for `write_file`.
            mode: As for `write_file`.
            owner: As for `write_file`.
            ignore_pending: See the class.
        """

        def edit(old: str) -> str:
            wanted = {key: () if value is None else (str(value),) for key, value in values.items()}
            return ini.edit_ini(old, {section: wanted})

        return self._edit(
            path, lambda old: trace_secrets(lambda: edit(old)), mode=mode, owner=owner, ignore_pending=ignore_pending
        )


def _content_of(state: FileState | None) -> bytes | None:
    return None if state is None else state.content or b""


def _require_content(path: str, content: object) -> None:
    if not isinstance(content, (str, bytes, Secret)):
        raise UsageError(f"{path}: the content must be text or bytes, not {type(content).__name__}.")
