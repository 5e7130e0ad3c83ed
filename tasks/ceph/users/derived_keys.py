"""The ID of the cluster and the keys of its users. All are derived from one secret, so no key is copied between hosts.

The UUIDs follow the first secret for good. The keys change with the secret.
"""

import struct
from base64 import b64encode
from collections.abc import Iterable, Mapping
from uuid import UUID

from nornir.core.inventory import Inventory

from nornir_stack import Secret
from nornir_stack.tasks.ceph.settings import ceph_hosts
from nornir_stack.tasks.keys.door import derive_all, derive_from_secret, derive_lasting, has_changed_secret

# The type AES, a time of creation in seconds and nanoseconds, and the length of the key (Ceph's src/auth/Crypto.h, CryptoKey).
_KEY_HEADER = struct.pack("<HIIH", 1, 1, 0, 16)
USER_SUFFIX = r"(-[0-9a-f]{8})?"  # what `derive_user` adds to the name of a service


def derive_uuid(inventory: Inventory, purpose: str) -> str:
    """Return the UUID for a purpose. That of `fsid` is the ID of the cluster."""
    return str(UUID(bytes=derive_lasting(ceph_secret(inventory), f"ceph uuid {purpose}")[:16], version=4))


def derive_user(inventory: Inventory, service: str) -> str:
    """Return the name of a service's user, without `client.`.

    A user has one key, and a running guest cannot take another one. So each later secret has its own users.
    """
    secret = ceph_secret(inventory)
    if not has_changed_secret(secret):
        return service
    return _format_user(service, derive_from_secret(secret, "ceph users"))


def _format_user(service: str, digest: bytes) -> str:
    return f"{service}-{digest[:4].hex()}"


def derive_key(inventory: Inventory, entity: str) -> Secret:
    """Return the CephX key of an entity, such as `client.admin`."""
    return _encode_key(derive_from_secret(ceph_secret(inventory), f"ceph key {entity}"))


def derive_first_key(inventory: Inventory, entity: str) -> Secret:
    """Return the key that an entity had with the first secret."""
    return _encode_key(derive_lasting(ceph_secret(inventory), f"ceph key {entity}"))


def list_earlier_keys(inventory: Inventory, services: Iterable[str]) -> set[str]:
    """Return the keys that the daemons, client.admin and the users of these services had with earlier secrets."""
    secret = ceph_secret(inventory)
    entities = ["mon.", "client.admin", *(f"mgr.{host}" for host in inventory.hosts)]
    for service in services:
        entities.append(f"client.{service}")
        entities += [f"client.{_format_user(service, digest)}" for digest in derive_all(secret, "ceph users")]
    keys = set()
    for entity in entities:
        for digest in derive_all(secret, f"ceph key {entity}")[:-1]:
            keys.add(_format_key(digest))
    return keys


def format_keyring(inventory: Inventory, entity: str, caps: Mapping[str, str]) -> Secret:
    """Return the keyring of an entity, as `ceph auth get` prints it. `caps` maps a kind of daemon to what the entity may do."""
    lines = [f"[{entity}]", f"\tkey = {derive_key(inventory, entity).reveal()}"]
    lines += [f'\tcaps {daemon} = "{caps[daemon]}"' for daemon in sorted(caps)]
    return Secret(literal="\n".join([*lines, ""]))


def _encode_key(digest: bytes) -> Secret:
    return Secret(literal=_format_key(digest))


def _format_key(digest: bytes) -> str:
    return b64encode(_KEY_HEADER + digest[:16]).decode()


def ceph_secret(inventory: Inventory) -> Secret:
    """Return the secret, which is the same for all hosts."""
    return next(iter(ceph_hosts(inventory).values())).secret
