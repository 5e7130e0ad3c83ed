"""`galera.rotate_password`: change the password of a database user while clients still use the old one."""

import json
from collections.abc import Mapping
from typing import Any

from nornir.core.task import Task

from nornir_stack import MySqlClient, Node, RefusedError, Result, Run, bind, chain, read_rows
from nornir_stack.secret import require_no_doubt
from nornir_stack.tasks.galera.member.declared import DB, experimental_blockers
from nornir_stack.tasks.galera.member.observe import get_member_settings, member_status
from nornir_stack.tasks.galera.setup.accounts import require_hashes_accepted
from nornir_stack.tasks.galera.setup.password_hashes import native_hash
from nornir_stack.tasks.galera.steps.checks import first_synced

_NATIVE = "mysql_native_password"
_NEW = "only the new password"
_BOTH = "the new and the old password. Update the clients, then run this again with drop_old_password=yes"


@chain("galera.rotate_password", hosts=DB)
def rotate_password(run: Run, *, user: str, drop_old_password: bool = False) -> None:
    """Change the password of a database user in two steps.

    1. Write the new password into the inventory, and run this command. Both passwords work now.
    2. Update the clients, and run this command with `drop_old_password=yes`. Only this removes the old password.

    Between the steps, `galera.deploy` keeps both passwords, and `galera.status` warns about the user.

    Args:
        user: Name of the user. All its hosts in the inventory are included.
        drop_old_password: True removes the old password.
    """
    run.refuse(experimental_blockers(run.inventory, "two passwords for a user", "galera.deploy sets the new password."))
    members = run.read(member_status, DB, name="password", allow_missing=True)
    run.stage("write", [bind(set_password, user=user, drop_old_password=drop_old_password)], first_synced(members))


def set_password(task: Task, *, user: str, drop_old_password: bool) -> Result[dict[str, str]]:
    """Set the passwords of a user on one member. Replication brings them to the others.

    Returns:
        The passwords that work, by `user@host`.

    Raises:
        RefusedError: The user does not exist, or the new password is not set yet.
    """
    node = Node(task)
    galera, _ = get_member_settings(node)
    found = [one for one in galera.users if one.name == user]
    if not found:
        raise RefusedError(f"{node.name}: the inventory has no user {user!r}. Add it to galera.users.")
    sql = MySqlClient(node)
    result: dict[str, str] = {}
    for one in found:
        account = f"{one.name}@{one.host}"
        query = "SELECT Priv FROM mysql.global_priv WHERE User = %s AND Host = %s"
        rows = read_rows(sql, query, one.name, one.host)
        if not rows:
            raise RefusedError(f"{node.name}: the database has no user {account}.", run="galera.deploy")
        new = native_hash(one.password.reveal())
        privileges = json.loads(rows[0]["Priv"])
        if new not in password_hashes(privileges, account):
            require_no_doubt(one.password)
        hashes = target_hashes(privileges, new, account, drop_old_password=drop_old_password)
        result[account] = _NEW if len(hashes or password_hashes(privileges, account)) == 1 else _BOTH
        if hashes:
            require_hashes_accepted(sql, galera.vendor.accounts)
            via = " OR ".join([f"{_NATIVE} USING %s"] * len(hashes))
            description = f"set the new password of {account}{'' if drop_old_password else ' and keep the old one'}"
            sql.change(
                f"ALTER USER %s@%s IDENTIFIED VIA {via}", one.name, one.host, *hashes, description=description, idempotent=True
            )
    return node.result(result)


def password_hashes(privileges: Mapping[str, Any], account: str) -> list[str]:
    """Return the password hashes in a row of mysql.global_priv. In `auth_or`, `{}` means the row's own hash.

    Raises:
        RefusedError: The user logs in by another plugin, which the change would remove.
    """
    methods = [method or privileges for method in privileges.get("auth_or", [{}])]
    others = sorted({str(method.get("plugin")) for method in methods} - {_NATIVE})
    if others:
        raise RefusedError(f"{account} logs in by {', '.join(others)}. Only passwords ({_NATIVE}) are supported.")
    return [str(method.get("authentication_string", "")) for method in methods]


def target_hashes(privileges: Mapping[str, Any], new: str, account: str, *, drop_old_password: bool) -> list[str]:
    """Return the hashes to set, the new one first. Return none if nothing has to change."""
    present = password_hashes(privileges, account)
    if drop_old_password:
        if new not in present:
            raise RefusedError(f"{account} does not have the new password yet. First run this without drop_old_password.")
        return [] if present == [new] else [new]
    return [] if new in present else [new, *present]
