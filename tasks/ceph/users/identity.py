"""The ID of the cluster and the keys of its users. All are derived from one secret, so no key is copied between hosts."""

import struct
from base64 import b64encode
from collections.abc import Mapping
from uuid import UUID

from nornir.core.inventory import Inventory

from nornir_stack import Secret
from nornir_stack.tasks.ceph.settings import ceph_hosts
from nornir_stack.tasks.system.door import derive_lasting

# The type AES, a time of creation in seconds and nanoseconds, and the length of the key (Ceph's src/auth/Crypto.h, CryptoKey).
_KEY_HEADER = struct.pack("<HIIH", 1, 1, 0, 16)


def derive_uuid(inventory: Inventory, purpose: str) -> str:
    """Return the UUID for a purpose. That of `fsid` is the ID of the cluster."""
    return str(UUID(bytes=_derive(inventory, f"uuid {purpose}"), version=4))


def derive_key(inventory: Inventory, entity: str) -> Secret:
    """Return the CephX key of an entity, such as `client.admin`."""
    return Secret(literal=b64encode(_KEY_HEADER + _derive(inventory, f"key {entity}")).decode())


def format_keyring(inventory: Inventory, entity: str, caps: Mapping[str, str]) -> Secret:
    """Return the keyring of an entity, as `ceph auth get` prints it. `caps` maps a kind of daemon to what the entity may do."""
    lines = [f"[{entity}]", f"\tkey = {derive_key(inventory, entity).reveal()}"]
    lines += [f'\tcaps {daemon} = "{caps[daemon]}"' for daemon in sorted(caps)]
    return Secret(literal="\n".join([*lines, ""]))


def _derive(inventory: Inventory, purpose: str) -> bytes:
    secret = next(iter(ceph_hosts(inventory).values())).secret
    return derive_lasting(secret, f"ceph {purpose}")[:16]
