"""Public keys of SSH, as settings and authorized_keys have them."""

import base64
import re
from binascii import Error as Base64Error
from typing import Annotated

from pydantic import AfterValidator, BeforeValidator

from nornir_stack.settings import Text

_PUBLIC_KEY = re.compile(r"(?:^|\s)((?:ssh-|ecdsa-|sk-)[A-Za-z0-9@.-]+)\s+([A-Za-z0-9+/]{16,}={0,3})(?:\s|$)")


def find_public_key(line: str) -> tuple[str, str] | None:
    """Return the type and the key in a line of authorized_keys, or None. sshd ignores a key that is not complete."""
    found = _PUBLIC_KEY.search(line)
    return (found[1], found[2]) if found and _is_complete(found[1], found[2]) else None


def _is_complete(kind: str, key: str) -> bool:
    """Check that a key consists of whole parts with their lengths, and that the first part is its type (RFC 4253, 6.6)."""
    try:
        rest = base64.b64decode(key, validate=True)
    except Base64Error:
        return False
    parts = []
    while rest:
        length = int.from_bytes(rest[:4], "big")
        part, rest = rest[4 : 4 + length], rest[4 + length :]
        if len(part) != length:
            return False
        parts.append(part)
    return len(parts) > 1 and parts[0] == kind.encode()


def _check_public_key(line: str) -> str:
    if find_public_key(line) is None:
        raise ValueError(f"{line[:40]!r} is not a public key, or a part is missing. Write it as `ssh-ed25519 AAAA... name`.")
    return line


# A line of authorized_keys, with options and comment. A block of YAML ends with a line break.
PublicKey = Annotated[
    Text, BeforeValidator(lambda key: key.rstrip("\n") if isinstance(key, str) else key), AfterValidator(_check_public_key)
]
