"""Encrypt the archives that leave their host, so that the storage host cannot read them.

Each archive has its own key, which derives from the secret, the name of the host and the SHA-256 of the content. So a host learns
only the keys for its archives. And a forger needs the secret, because other content would need another key.
"""

import shlex

from nornir.core.inventory import Inventory

from nornir_stack import Node, RefusedError, Secret, read_script, role, settings_of, sh
from nornir_stack.stored_formats import StoredFormat
from nornir_stack.tasks.keys.door import derive_all
from nornir_stack.tasks.maintenance.settings import ARCHIVE_SECONDS, Care
lazy from nornir_stack.tasks.openstack.door import controller_settings

ENCRYPTED_FORMAT = StoredFormat("the archive", version=2)
_CIPHER = "cipher='-aes-256-ctr -pbkdf2 -iter 10000 -md sha256'\n"  # a part of the format
_ENCRYPT = f"format={shlex.quote(ENCRYPTED_FORMAT.format_text(''))}\n" + _CIPHER + read_script("encrypt.sh")
_DECRYPT = _CIPHER + read_script("decrypt.sh")
_ID_BYTES = 8
_WORK = "/var/lib/nornir-stack"


def archive_secrets(inventory: Inventory, host: str) -> list[Secret]:
    """Return the secrets that may have encrypted an archive of a host. The first one encrypts new archives."""
    secrets = []
    archive = settings_of(inventory.hosts[host], Care).archive
    if archive and archive.secret:
        secrets.append(archive.secret)
    if role("controller").resolve(inventory) and (of_cloud := controller_settings(inventory).secret):
        secrets.append(of_cloud)
    return secrets


def secret_ids(secret: Secret) -> list[str]:
    """Return the names by which archives refer to a secret and to its predecessors. The present one is last."""
    return [digest[:_ID_BYTES].hex() for digest in derive_all(secret, "archive secret")]


def _derive_keys(secret: Secret, host: str, digest: str) -> list[Secret]:
    return [Secret(literal=key.hex()) for key in derive_all(secret, f"archive key {host} {digest}")]


def encrypt(node: Node, folder: str, *, plain: str, digest: str, archive: str) -> None:
    """Replace the file `plain` of a folder by an encrypted archive. `digest` is the SHA-256 of its tar stream."""
    secret = archive_secrets(node.inventory, node.name)[0]
    key = _derive_keys(secret, node.name, digest)[-1]
    command = sh(_ENCRYPT, folder, plain, archive, f"{digest}:{secret_ids(secret)[-1]}", stdin=key, label=f"encrypt {archive}")
    node.change(command, timeout=ARCHIVE_SECONDS, description="encrypt the archive")


def find_key(inventory: Inventory, secrets_of: str, *, host: str, digest: str, secret_id: str) -> Secret:
    """Return the key of an archive of `host`, from the secrets of the host `secrets_of`.

    Raises:
        RefusedError: Another secret has encrypted the archive.
    """
    for secret in archive_secrets(inventory, secrets_of):
        keys = dict(zip(secret_ids(secret), _derive_keys(secret, host, digest), strict=True))
        if secret_id in keys:
            return keys[secret_id]
    raise RefusedError(
        f"The inventory does not have the secret that encrypted this archive. Give it to {secrets_of} as"
        " 'maintenance: archive: secret'."
    )


def decrypt(node: Node, archive: str, *, key: Secret, digest: str, path: str, to: str) -> None:
    """Unpack a path of an encrypted archive into a folder, after its content is verified."""
    command = sh(_DECRYPT, archive, digest, path, to, _WORK, stdin=key, label=f"decrypt {archive}")
    node.change(command, timeout=ARCHIVE_SECONDS, description=f"unpack {path} to {to}", idempotent=True)
