"""The one secret from which the passwords and keys of a cloud are derived.

After `site.change_secret` it has two parts: `NEW+first=FIRST`. Passwords and certificates follow the new part. Values on which
stored data depend follow the first secret for good. From the second change on, the new part ends with `+earlier=` and the one that it
replaced, because each secret has its own backups.
"""

import hashlib
import hmac
import secrets

from nornir_stack import Secret, UsageError
from nornir_stack.stored_formats import StoredFormat

RECORD = "/etc/nornir-stack/cloud-secret-check"  # on each controller that the library has deployed: a fingerprint of the secret
_FORMAT = StoredFormat("the secret")  # format 1 has no line with a version, because people copy the secret
_FIRST, _EARLIER = "+first=", "+earlier="
# Users see values that are derived from the secret, such as the key of the CA. So they can test guesses as fast as they like.
_MIN_LENGTH, _MIN_DISTINCT = 24, 10
_RANDOM_BYTES = 32


def require_strong(secret: Secret) -> None:
    """Raise UsageError if a secret is short or repeats a few characters, and LaterFormatError if it has a later format."""
    _FORMAT.parse_text(secret.reveal(), where=secret.where or "The inventory")
    current = secret.reveal().partition(_FIRST)[0]
    if len(current) < _MIN_LENGTH or len(set(current)) < _MIN_DISTINCT:
        raise UsageError(
            f"{secret.where or 'The inventory'}: the secret is easy to guess, and all keys of the cloud are derived from it. It"
            f" needs at least {_MIN_LENGTH} random characters. For a new cloud, create one with: openssl rand -base64 32."
            " Keep the secret of a cloud that exists, and run site.change_secret."
        )


def derive(secret: Secret, purpose: str) -> bytes:
    """Return 32 bytes for a purpose. They change with the secret."""
    require_strong(secret)
    return _digest(secret.reveal().partition(_FIRST)[0], purpose)


def derive_lasting(secret: Secret, purpose: str) -> bytes:
    """Return 32 bytes for a purpose. They are the same for the secret and for all its successors."""
    require_strong(secret)
    return _digest(_first_secret(secret), purpose)


def derive_all(secret: Secret, purpose: str) -> list[bytes]:
    """Return what `derive` has returned for a purpose, from the first secret to the present one."""
    require_strong(secret)
    current, _, first = secret.reveal().partition(_FIRST)
    keys = []
    while current:
        keys.append(current)
        current = current.partition(_EARLIER)[2]
    if first:
        keys.append(first)
    return [_digest(key, purpose) for key in reversed(keys)]


def has_changed(secret: Secret) -> bool:
    """Tell whether a secret is the successor of another one."""
    return _FIRST in secret.reveal()


def next_secret(secret: Secret) -> Secret:
    """Generate the successor of a secret."""
    separator = _EARLIER if _FIRST in secret.reveal() else _FIRST
    return Secret(literal=f"{secrets.token_urlsafe(_RANDOM_BYTES)}{separator}{secret.reveal()}")


def _first_secret(secret: Secret) -> str:
    current, _, first = secret.reveal().partition(_FIRST)
    return first or current


def _digest(key: str, purpose: str) -> bytes:
    return hmac.new(key.encode(), purpose.encode(), hashlib.sha256).digest()
