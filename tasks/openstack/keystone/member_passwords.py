"""Notice that the operator has edited the password of a member in the inventory.

Keystone does not tell whether a member has chosen a password. So no run replaces one. Instead each user has an extra attribute with a
salted hash of the declared password. Only that user and administrators can read it, and a backup has it together with the password.
"""

import hashlib
import secrets
from collections.abc import Mapping
from functools import partial
from http import HTTPStatus
from typing import Any

from nornir_stack import Node, OpenStackClient, RefusedError, Secret

RECORD = "nornir_stack_declared"
_SCRYPT = {"n": 1 << 14, "r": 8, "p": 1}  # RFC 7914, for interactive logins


def format_record(password: Secret, salt: str = "") -> str:
    """Return `SALT:HASH` of a password. The default is a new salt."""
    salt = salt or secrets.token_hex(16)
    digest = hashlib.scrypt(password.reveal().encode(), salt=salt.encode(), **_SCRYPT)
    return f"{salt}:{digest.hex()}"


def check_passwords(node: Node, passwords: Mapping[str, Secret], users: Mapping[str, str]) -> list[str]:
    """Return the existing users whose declared password is not recorded yet. `users` maps names to IDs.

    Raises:
        RefusedError: A password was edited in the inventory, and the user cannot log in with it.
    """
    cloud = OpenStackClient(node)
    unrecorded = []
    for name, password in passwords.items():
        if name not in users:
            continue
        record = cloud.read(f"the user {name}", partial(_read_record, user=users[name]), ignore_pending=True)
        if record and record == format_record(password, record.partition(":")[0]):
            continue
        unrecorded.append(name)
        # Only now, because wrong passwords lock a user out.
        if cloud.read(f"the login of {name}", partial(_can_log_in, user=users[name], password=password), ignore_pending=True):
            continue
        set_it = f"`openstack user set --password-prompt {users[name]}`"
        if record:
            raise RefusedError(
                f"The password of {name} has changed in the inventory. No run replaces a password, because {name} may have chosen"
                f" it. Set the new one with {set_it} and run this again, or declare the old one again."
            )
        node.explain([f"{name} has another password than the inventory declares, and keeps it. To replace it, run {set_it}."])
    return unrecorded


def create_user(cloud: OpenStackClient, name: str, password: Secret) -> None:
    """Create a user of the domain `Default`, with the record of its password."""

    def create(api: Any) -> None:
        user = api.identity.create_user(name=name, password=password.reveal(), domain_id="default")
        _write_record(api, user=user.id, password=password)

    cloud.change(f"create the user {name}", create)


def record_password(cloud: OpenStackClient, name: str, user: str, password: Secret) -> None:
    """Record which password is declared for the user with this ID. The password in Keystone stays."""
    write = partial(_write_record, user=user, password=password)
    cloud.change(f"record which password is declared for {name}", write, idempotent=True)


# The class User of openstacksdk drops extra attributes.
def _read_record(api: Any, *, user: str) -> str:
    return str(api.identity.get(f"/users/{user}", raise_exc=True).json()["user"].get(RECORD) or "")


def _write_record(api: Any, *, user: str, password: Secret) -> None:
    api.identity.patch(f"/users/{user}", json={"user": {RECORD: format_record(password)}}, raise_exc=True)


def _can_log_in(api: Any, *, user: str, password: Secret) -> bool:
    from openstack.exceptions import raise_from_response  # noqa: PLC0415  an extra

    identity = {"methods": ["password"], "password": {"user": {"id": user, "password": password.reveal()}}}
    answer = api.identity.post("/auth/tokens", json={"auth": {"identity": identity}}, authenticated=False, log=False)
    if answer.status_code == HTTPStatus.UNAUTHORIZED:
        return False
    raise_from_response(answer)
    return True
