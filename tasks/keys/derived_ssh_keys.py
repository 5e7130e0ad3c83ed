"""SSH keys that are derived from a secret, so that no key is copied between hosts."""

import hashlib

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from cryptography.hazmat.primitives.serialization import (
    Encoding,
    NoEncryption,
    PrivateFormat,
    PublicFormat,
    load_ssh_private_key,
)

from nornir_stack import Node, Secret, write_own_file
from nornir_stack.tasks.keys.certificate_authority import read_secret_file


def derive_public_key(secret: Secret) -> str:
    """Return the public key that belongs to a secret, as in authorized_keys."""
    return _derive_key(secret).public_key().public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH).decode()


def write_private_key(node: Node, path: str, secret: Secret, *, owner: str) -> str:
    """Write the private key that belongs to a secret, and return its public key."""
    public_key = derive_public_key(secret)
    # OpenSSH's format has random bytes, so the same key never gives the same file.
    content = read_secret_file(node, path)
    if content is None or _public_key_of(content) != public_key:
        content = Secret(
            literal=_derive_key(secret).private_bytes(Encoding.PEM, PrivateFormat.OpenSSH, NoEncryption()).decode()
        )
    write_own_file(node, path, content, mode="0600", owner=owner)
    return public_key


def _derive_key(secret: Secret) -> Ed25519PrivateKey:
    return Ed25519PrivateKey.from_private_bytes(hashlib.sha256(secret.reveal().encode()).digest())


def _public_key_of(private_key: Secret) -> str:
    """Return the public key, or '' for a damaged file."""
    try:
        key = load_ssh_private_key(private_key.reveal().encode(), None)
    except ValueError, TypeError:
        return ""
    return key.public_key().public_bytes(Encoding.OpenSSH, PublicFormat.OpenSSH).decode()
