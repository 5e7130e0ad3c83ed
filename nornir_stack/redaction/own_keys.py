"""Recognize secrets in plain text among any data, also where no setting expects a secret."""

import re
from collections.abc import Mapping
from urllib.parse import unquote

from nornir_stack.redaction.masking import PRIVATE_KEY_MARKER, hide_possible_word, is_harmless_value

# Narrower than the rule that hides values in diffs, because a false warning would come back at each check.
_SECRET_KEY = re.compile(
    r"(password|passwd|passphrase|secret|token|(secret|private|api)_key|(^|_)(pw|pass|psk))$", re.IGNORECASE
)
URL_WITH_PASSWORD = re.compile(r"://[^:/@\s]*:([^/@\s]+)@")
_KEY_LINE = re.compile(r"[A-Za-z0-9+/=]{16,}")


def is_plain_password(key: object, value: str) -> bool:
    """Tell whether the name of a key says that its text is a secret."""
    return bool(_SECRET_KEY.search(str(key))) and not is_harmless_value(value)


def hide_plain_secrets(data: Mapping[str, object]) -> None:
    """Hide the passwords and private keys of these data in all outputs from now on. They make no file private."""
    waiting: list[tuple[object, object]] = [("", data)]
    visited: set[int] = set()  # a script's data can contain themselves
    while waiting:
        key, value = waiting.pop()
        if isinstance(value, str):
            for secret in _list_secrets(key, value):
                hide_possible_word(secret)
        elif isinstance(value, (Mapping, list)) and id(value) not in visited:
            visited.add(id(value))
            waiting += value.items() if isinstance(value, Mapping) else enumerate(value)


def _list_secrets(key: object, text: str) -> list[str]:
    """List only the secret parts of a text. The other lines of a file, or the host of a URL, are in many outputs."""
    if marker := PRIVATE_KEY_MARKER.search(text):
        return _KEY_LINE.findall(text[marker.end() :].partition("-----END")[0])
    if passwords := URL_WITH_PASSWORD.findall(text):
        return [*passwords, *map(unquote, passwords)]
    return [text] if is_plain_password(key, text) else []
