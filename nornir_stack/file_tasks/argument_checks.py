"""Check the arguments that all file operations have, before anything changes."""

import posixpath
import re

from nornir_stack.errors import UsageError
from nornir_stack.remote_files.comparison import require_text_mode
from nornir_stack.remote_files.states import require_absolute


def clean_path(path: str) -> str:
    """Return an absolute path on a host without needless slashes and dots."""
    require_absolute(path)
    if ".." in path.split("/") or "\n" in path:
        raise UsageError(f"{path!r}: write the path without '..' and in one line.")
    cleaned = posixpath.normpath("/" + path.lstrip("/"))
    if cleaned == "/":
        raise UsageError("The path is /. Name a file or a folder below it.")
    return cleaned


def file_path(path: str) -> str:
    """Return the path of a file, as `clean_path` does. Unlike cp, no operation takes a folder for it."""
    if path.endswith("/"):
        raise UsageError(f"{path} is a folder. Add the name of the file.")
    return clean_path(path)


def check_attributes(path: str, *, mode: str = "", owner: str = "") -> None:
    """Raise UsageError for a mode or an owner that the host would refuse, or would never report as it was given."""
    require_text_mode(path, mode)
    if not re.fullmatch(r"([0-7]{3,4})?", mode):
        raise UsageError(f"{path}: write the mode as an octal number, such as 0640, not as {mode!r}.")
    if not re.fullmatch(r"([^\s:]+(:[^\s:]+)?)?", owner):
        raise UsageError(f"{path}: write the owner as USER or USER:GROUP, not as {owner!r}.")
