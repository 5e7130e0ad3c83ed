"""Decide whether a secret went into a text that a user's code has built after `reveal()`.

A line is secret if it has a revealed value in some spelling. A task can also hash or compress the value. So once a task has
revealed a secret, a word of its texts is harmless only if its origin is known: the task's source, its arguments or its host.
"""

import inspect
import linecache
import re
from collections.abc import Collection
from itertools import takewhile
from types import FrameType

from nornir.core.task import Task

from nornir_stack.redaction.masking import MASK, SecretText, contains_secret
from nornir_stack.redaction.reveals import frames_from, is_library, revealed_by, revealed_for
from nornir_stack.redaction.secret_encodings import find_spellings, is_weak
from nornir_stack.remote_files.secret_modes import split_windows
from nornir_stack.secret import Secret, reveal

_WORD = re.compile(r"(?:[^\W_]|[\udc80-\udcff])+")
# The result of a hash or an encoding: letters and digits in turn, or bytes that are not text. Not `ed25519` or `ExecStart`.
_ENCODED = re.compile(r"(?=.{8})(?=.*\d[A-Za-z]+\d|.*\d[A-Za-z]{4}|.*[a-z][A-Z]{2,}[a-z]+[A-Z]{2})|.*[\udc80-\udcff]")
_KEY = re.compile(r"\s*(?:export )?[\"'<]?(?P<name>[A-Za-z][\w.-]*)[\"']?(?:\s*[=:>]\s*|\s+)")
_WRITING_MODULES = {__name__, "nornir_stack.arguments", "nornir_stack.node.files", "nornir_stack.rollback.apply"}


def has_secret(task: Task, text: str) -> bool:
    """Tell whether a secret certainly went into a text, by a template or by `reveal()`."""
    return isinstance(text, SecretText) or contains_secret(text) or has_reveal(task, text)


def has_reveal(task: Task, content: str | bytes | Secret) -> bool:
    """Tell whether a content of any size certainly has a revealed secret. A weak one may be there by chance."""
    values = [value for value in revealed_for(task.host.name) if not is_weak(value)]
    return bool(values) and any(find_spellings([text], values) for text in split_windows(reveal(content)))


def trace_reveals[C: (str | bytes | Secret)](task: Task, content: C, old: bytes | None, *, is_edit: bool = False) -> C | str:
    """Return the content for a file, as a SecretText if a revealed secret may have gone into it.

    Args:
        task: The task that writes the file.
        content: The new content.
        old: The current content, or None for a new file. An old file keeps its mode, unless the secret in it is certain.
        is_edit: The lines of `old` did not come from the task.
    """
    values = revealed_for(task.host.name)
    if not values or isinstance(content, Secret):
        return content
    writer = _find_writer()
    if is_library(writer):  # its own texts can have a word such as `admin`
        values = {value for value in values if not is_weak(value) or value in revealed_by(task) or value in repr(task.params)}
    text = reveal(content).decode("utf-8", "surrogateescape")
    lines = text.splitlines()
    old_lines = set((old or b"").decode("utf-8", "surrogateescape").splitlines())
    hidden = find_spellings(lines, values)
    has_new_secret = any(lines[index] not in old_lines for index in hidden)
    is_private = has_new_secret or (bool(hidden) and has_reveal(task, content))
    known_words = _known_words(task, writer)
    if revealed_by(task) and not is_library(writer):
        for index, line in enumerate(lines):
            unknown = set(_WORD.findall(line)) - known_words
            if unknown and not (is_edit and line in old_lines):
                hidden.add(index)
                is_private |= old is None and any(map(_ENCODED.match, unknown))
    if not hidden:
        return content
    traced = SecretText(text)
    traced.shown = list(content.shown if isinstance(content, SecretText) else lines)
    traced.is_private = is_private or (isinstance(content, SecretText) and content.is_private)
    for index in hidden:
        traced.shown[index] = _mask_value(lines[index], known_words, values)
    return traced


def _find_writer() -> FrameType:
    """Return the frame that has asked for the write."""
    frames = frames_from(inspect.currentframe())
    return next(frame for frame in frames if frame.f_globals.get("__name__") not in _WRITING_MODULES)


def _known_words(task: Task, writer: FrameType) -> set[str]:
    """Return the words that existed before the task began."""
    texts = [task.host.name, str(task.host.hostname), repr(task.host.extended_data())]
    if not (task.parent_task and revealed_by(task.parent_task)):  # or else the arguments may come from a secret
        texts.append(repr(task.params))
    for frame in takewhile(_is_users, frames_from(writer)):
        texts += linecache.getlines(frame.f_code.co_filename)
        texts.append(repr(frame.f_code.co_consts))  # code from stdin has no file
    return set(_WORD.findall(re.sub(r"\\[nrt]", " ", " ".join(texts))))


def _is_users(frame: FrameType) -> bool:
    return not is_library(frame) and not str(frame.f_globals.get("__name__")).startswith("nornir.")


def _mask_value(line: str, known_words: Collection[str], values: Collection[str]) -> str:
    """Mask the plain values in a line. If that may not be enough, mask all but the name of its key."""
    masked = line
    for value in sorted(values, key=len, reverse=True):
        masked = masked.replace(value, MASK)
    is_known = all(word in known_words for word in _WORD.findall(masked))
    if masked != line and is_known and not find_spellings([masked], values):
        return masked
    key = _KEY.match(line)
    if not key or any(key["name"] in value or value in key["name"] for value in values):
        return MASK
    return key[0] + MASK if all(word in known_words for word in _WORD.findall(key["name"])) else MASK
