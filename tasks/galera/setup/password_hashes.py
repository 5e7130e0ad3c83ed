"""Compute what a server stores instead of a password. So the password itself is never sent or logged."""

import base64
import hashlib
import secrets

from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
from nacl.bindings import crypto_scalarmult_ed25519_base

_PARSEC_ROUNDS = 3  # 1024 << 3 iterations, the most that MariaDB 11.8 accepts (plugin/auth_parsec/server_parsec.cc)
_PARSEC_SALT = 18
# caching_sha2_password stores `$A$`, the rounds in thousands as three hexadecimal digits, `$`, the salt and the digest.
_SHA2_PREFIX = "$A$005$"
_SHA2_SALT = 20  # passlib accepts only 16 bytes, so this module has its own SHA-crypt
_CRYPT_DIGITS = "./0123456789ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz"
# SHA-crypt encodes the bytes of its digest in this order, three at a time, from the last group to the first.
_CRYPT_ORDER = (
    31,
    30,
    9,
    19,
    29,
    18,
    28,
    8,
    27,
    7,
    17,
    6,
    16,
    26,
    15,
    25,
    5,
    24,
    4,
    14,
    3,
    13,
    23,
    12,
    22,
    2,
    21,
    1,
    11,
    0,
    10,
    20,
)
_CRYPT_LENGTH = 43


def password_hash(plugin: str, password: str, stored: str) -> str:
    """Return what an authentication plugin stores for a password.

    Args:
        stored: The present value, or ''. The result has the same salt, so it is equal if the password is.
    """
    if plugin == "parsec":
        return parsec_hash(password, stored)
    if plugin == "caching_sha2_password":
        return caching_sha2_hash(password, stored)
    if plugin == "ed25519":
        return ed25519_hash(password)
    return native_hash(password)


def native_hash(password: str) -> str:
    """Return the hash of mysql_native_password (MariaDB manual, PASSWORD())."""
    inner = hashlib.sha1(password.encode(), usedforsecurity=False).digest()
    return "*" + hashlib.sha1(inner, usedforsecurity=False).hexdigest().upper()


def ed25519_hash(password: str) -> str:
    """Return the public key that the plugin ed25519 stores.

    MariaDB uses the hash of the password as the private scalar. `cryptography` takes only a private key of 32 bytes.
    """
    scalar = hashlib.sha512(password.encode()).digest()[:32]
    return _encode(crypto_scalarmult_ed25519_base(scalar))


def parsec_hash(password: str, stored: str = "") -> str:
    """Return what the plugin parsec stores: the rounds, a salt and a public key.

    Args:
        stored: The present value. The result has the same salt, so it is equal if the password is.
    """
    rounds, _, rest = stored.partition(":")
    salt = base64.b64decode(rest.partition(":")[0]) if rest else secrets.token_bytes(_PARSEC_SALT)
    count = int(rounds[1:]) if rest else _PARSEC_ROUNDS
    seed = hashlib.pbkdf2_hmac("sha512", password.encode(), salt, 1024 << count, 32)
    return f"P{count}:{_encode(salt)}:{_encode(Ed25519PrivateKey.from_private_bytes(seed).public_key().public_bytes_raw())}"


def caching_sha2_hash(password: str, stored: str = "") -> str:
    """Return what MySQL's plugin caching_sha2_password stores. For `stored`, see `password_hash`."""
    start = len(_SHA2_PREFIX)
    prefix = stored[:start] or _SHA2_PREFIX
    salt = stored[start : start + _SHA2_SALT] or secrets.token_hex(_SHA2_SALT // 2)
    rounds = 1000 * int(prefix.split("$")[2], 16)
    return prefix + salt + _sha256_crypt(password.encode(), salt.encode(), rounds)


def _sha256_crypt(password: bytes, salt: bytes, rounds: int) -> str:
    """Compute SHA-crypt (Drepper, "Unix crypt using SHA-256 and SHA-512"). Libraries cut the salt at 16 bytes, but MySQL has 20."""

    def digest(*parts: bytes) -> bytes:
        return hashlib.sha256(b"".join(parts)).digest()

    def repeat(value: bytes, length: int) -> bytes:
        return (value * length)[:length]

    alternate = digest(password, salt, password)
    bits = [alternate if bit == "1" else password for bit in reversed(f"{len(password):b}")]
    result = digest(password, salt, repeat(alternate, len(password)), *bits)
    long_password = repeat(digest(password * len(password)), len(password))
    long_salt = repeat(digest(salt * (16 + result[0])), len(salt))
    for number in range(rounds):
        first, last = (long_password, result) if number % 2 else (result, long_password)
        result = digest(first, long_salt if number % 3 else b"", long_password if number % 7 else b"", last)
    value = int.from_bytes(bytes(result[index] for index in _CRYPT_ORDER), "big")
    return "".join(_CRYPT_DIGITS[value >> 6 * place & 63] for place in range(_CRYPT_LENGTH))


def _encode(value: bytes) -> str:
    return base64.b64encode(value).decode().rstrip("=")
