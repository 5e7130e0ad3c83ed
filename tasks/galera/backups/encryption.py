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
READ_PASSWORD = f"IFS= read -r password\n{USE_CRYPT}"
"""The beginning of a script that has the password in the first line of its standard input."""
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
def password_id(password: str, salt: str = "galera.backup") -> str:
    """Return a short hash that tells passwords apart, or '' for no password.

    The hash is as slow as that of rclone's own keys (scrypt with these parameters), so it does not help to guess the password.
    """
    return password and hashlib.scrypt(password.encode(), salt=salt.encode(), n=16384, r=8, p=1, dklen=6).hex()


def with_password(inventory: Inventory, script: str, *values: str, label: str) -> Command:
    """Build the command for a script that may call `use_crypt`."""
    password = get_password(inventory)
    return sh(READ_PASSWORD + script, *values, stdin=Secret(literal=f"{password}\n") if password else "\n", label=label)
