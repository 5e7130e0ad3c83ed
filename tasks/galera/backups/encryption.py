"""Encrypt backups with `galera.backup_password`, by rclone on the host.

The manifest, the checksums and the position of a backup stay readable. So a list of the backups needs no password.
"""

import hashlib
from functools import cache

from nornir.core.inventory import Inventory

from nornir_stack import Command, RefusedError, Secret, read_script, settings_of, sh
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.settings import Galera

USE_CRYPT = read_script("encryption.sh")
READ_PASSWORD = f"IFS= read -r password\nread -r stream_secret\n{USE_CRYPT}"
"""The beginning of a script whose standard input begins with `password_lines` or `stream_lines`."""
ENCRYPT = read_script("encrypt.sh")
DECRYPT = read_script("decrypt.sh")


def declared_password(inventory: Inventory) -> Secret | None:
    """Return `galera.backup_password`."""
    members = DB.resolve(inventory)
    return settings_of(inventory.hosts[members[0]], Galera).backup_password if members else None


def get_password(inventory: Inventory) -> str:
    """Return the declared password of the backups, or ''. Raise RefusedError if it has several lines."""
    password = declared_password(inventory)
    text = password.reveal() if password else ""
    if "\n" in text:
        raise RefusedError("galera.backup_password has several lines. Use a password of one line.")
    return text


@cache
def _slow_hash(password: str, salt: str, length: int) -> str:
    """Hash a password as slowly as rclone does for its own keys, so that the result does not help to guess it. '' stays ''."""
    return password and hashlib.scrypt(password.encode(), salt=salt.encode(), n=16384, r=8, p=1, dklen=length).hex()


def password_id(password: str, salt: str = "galera.backup") -> str:
    """Return a short hash that tells passwords apart, or '' for no password."""
    return _slow_hash(password, salt, 6)


def _stream_secret(password: str) -> str:
    return _slow_hash(password, "galera.binlogs", 32)


def stream_key(password: str, label: str) -> str:
    """Return the key of the binary logs after a backup, or '' for no password. `use_stream_key` in encryption.sh derives it too.

    The members keep this key instead of the password. It opens no backup, and no logs after another one.
    """
    return password and hashlib.sha256(f"{label} {_stream_secret(password)}".encode()).hexdigest()


def mark_key(password: str) -> str:
    """Return the key of the marks in the bucket. They have no data, and with one key a single request reads those of all streams."""
    return stream_key(password, "marks")


def password_lines(password: str) -> str:
    """Return the input of a script that may open all backups and streams. No host may store it."""
    return f"{password}\n{_stream_secret(password)}\n"


def stream_lines(password: str, label: str) -> str:
    """Return the input of a script that writes the stream after a backup."""
    return f"{stream_key(password, label)}\n\n"


def with_password(inventory: Inventory, script: str, *values: str, label: str) -> Command:
    """Build the command for a script that may call `use_crypt`."""
    password = get_password(inventory)
    lines = password_lines(password)
    return sh(READ_PASSWORD + script, *values, stdin=Secret(literal=lines) if password else lines, label=label)
