"""Choose the mode of a file, so that other users cannot read a secret in it."""

from collections.abc import Iterator

from nornir_stack.errors import RefusedError, UsageError
from nornir_stack.redaction.masking import SecretText, contains_secret
from nornir_stack.remote_files.states import DIFF_BYTES, FileState, mode_bits
from nornir_stack.secret import Secret, reveal

_OVERLAP_BYTES = 1 << 16  # more than the length of a secret
_OTHERS = 0o007


def choose_mode(
    path: str, content: str | bytes | Secret, now: FileState | None, *, mode: str, owner: str, has_reveal: bool = False
) -> str:
    """Return the mode for a write, so that other users cannot read a secret. '' keeps the default of `write_command`.

    `has_reveal` states that a revealed secret went into a content that is not a SecretText.

    Raises:
        UsageError: `mode` lets all users read the secret.
        RefusedError: Only root could read the file afterwards, but it may belong to a service that runs as another user.
    """
    if not mode_bits(path, mode or (now.mode if now else "644")) & _OTHERS:
        return mode
    is_traced = has_reveal or (isinstance(content, SecretText) and content.is_private)
    is_secret = isinstance(content, Secret) or (is_traced and not mode)
    if not is_secret and not any(contains_secret(text, escaped=not mode) for text in split_windows(reveal(content))):
        return mode
    if mode:
        raise UsageError(f"{path} has a secret, and mode {mode} lets all users read it. Use 0600, or 0640 with a group.")
    if now is None:
        return "0640" if ":" in owner else "0600"
    if not owner and now.owner == now.group == "root":
        raise RefusedError(
            f"{path} would have a secret, but all users can read this file. Give it to the group of its program first:"
            f" chgrp GROUP {path}; chmod 0640 {path}"
        )
    return f"{int(now.mode, 8) & ~_OTHERS:04o}"


def split_windows(content: bytes) -> Iterator[str]:
    """Yield pieces that overlap, for a search. The text of a large content needs several times its memory."""
    for start in range(0, len(content), DIFF_BYTES):
        yield content[start : start + DIFF_BYTES + _OVERLAP_BYTES].decode("utf-8", "replace")
