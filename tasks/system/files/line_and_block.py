"""Edit a line or a block of any text file, and keep the rest."""

import re
from collections.abc import Callable, Sequence
from functools import partial

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, UsageError, parses_arguments


@parses_arguments
def line(task: Task, *, path: str, text: str = "", replaces: str = "", present: bool = True) -> Result[bool]:
    """Make sure that a text file has a line, or does not have it. Return whether the file changed.

    A new line goes to the end. A missing file is created.

    Args:
        path: The file on the host.
        text: The whole line.
        replaces: A regular expression, such as `^#?Port `. The first line in which it is found becomes `text`, and the others go.
        present: With `no`, remove each line that is `text` or that has `replaces`.
    """
    if "\n" in text or "\r" in text:
        raise UsageError("text has several lines. Use system.block for them.")
    if not text and (present or not replaces):
        raise UsageError("text is empty. Give the line, or remove lines with replaces=PATTERN present=no.")
    try:
        pattern = re.compile(replaces) if replaces else None
    except re.PatternError as error:
        raise UsageError(f"replaces: {replaces!r} is not a regular expression: {error}.") from None
    if pattern and pattern.search("") and pattern.search("any other line"):
        raise UsageError(f"replaces: {replaces!r} is found in every line. To replace the whole file, use system.template.")
    return _edit(task, path, partial(with_line, text=text, pattern=pattern, present=present))


@parses_arguments
def block(task: Task, *, path: str, purpose: str, text: str = "", comment: str = "#", present: bool = True) -> Result[bool]:
    """Make sure that a text file has some lines between two marks, or does not have them. Return whether the file changed.

    A new block goes to the end, and an old one stays in its place. A missing file is created.

    Args:
        path: The file on the host.
        purpose: Tells the blocks of a file apart. It is in the marks.
        text: The lines.
        comment: What begins a comment in this file.
        present: With `no`, remove the block and its marks.
    """
    for parameter, value in (("purpose", purpose), ("comment", comment)):
        if not value.strip() or not value.isprintable():
            raise UsageError(f"{parameter}: expected text in one line, found {value!r}.")
    if present and not text:
        raise UsageError("text is empty. Give the lines, or remove the block with present=no.")
    begin, end = f"{comment} BEGIN nornir-stack: {purpose}", f"{comment} END nornir-stack: {purpose}"
    content = re.split(r"\r?\n", text.removesuffix("\n").removesuffix("\r"))
    if begin in content or end in content:
        raise UsageError("text has a mark of the block. Give only the lines between the marks.")
    new = [begin, *content, end] if present else []
    return _edit(task, path, partial(with_block, begin=begin, end=end, new=new, where=f"{task.host.name}: {path}"))


def _edit(task: Task, path: str, edit: Callable[[list[str]], list[str]]) -> Result[bool]:
    node = Node(task)
    if node.dry_run and not _is_readable(node, path):
        node.gate.change(f"edit {path}, if needed", lambda: None, idempotent=True)
        return node.result(True)
    return node.result(node.edit_lines(path, edit, ignore_pending=True))


def _is_readable(node: Node, path: str) -> bool:
    """Return whether a dry run knows the lines. A step that it has left out may bring the file, such as a package or a download."""
    state = node.file_state(path, ignore_pending=True)
    if state is None:
        return not node.gate.pending
    return "://" not in state.source


def with_line(lines: Sequence[str], *, text: str, pattern: re.Pattern[str] | None, present: bool) -> list[str]:
    """Return the lines of a file as `line` leaves them."""
    if present and not pattern and text in lines:
        return list(lines)  # a line such as `}` may be there many times
    result = []
    is_missing = present
    for old in lines:
        is_meant = (text and old == text) or (pattern and pattern.search(old))
        if not is_meant:
            result.append(old)
        elif is_missing:
            result.append(text)
            is_missing = False
    return [*result, text] if is_missing else result


def with_block(lines: Sequence[str], *, begin: str, end: str, new: Sequence[str], where: str) -> list[str]:
    """Return the lines of a file with `new` instead of the marks and the lines between them."""
    marks = [old for old in lines if old in {begin, end}]
    if not marks:
        return [*lines, *new]
    if marks != [begin, end]:
        raise RefusedError(
            f"{where} must have `{begin}` once, and `{end}` once after it. Repair the marks, or remove the block."
        )
    return [*lines[: lines.index(begin)], *new, *lines[lines.index(end) + 1 :]]
