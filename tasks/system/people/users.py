"""Create, change and remove users."""

import re
from collections.abc import Iterator, Sequence
from contextlib import AbstractContextManager, nullcontext
from dataclasses import replace

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, Secret, UsageError, checked_by_login, continues_dry_run
from nornir_stack.tasks.system.people.authorized_keys import authorized_keys, split_keys
from nornir_stack.tasks.system.people.former_users import choose_number, close_home, retire
from nornir_stack.tasks.system.people.read_accounts import (
    Accounts,
    Group,
    User,
    check_id,
    check_name,
    note_group,
    note_user,
    read_accounts,
    refuse_missing,
)
from nornir_stack.tasks.system.people.user_plan import (
    NO_HOME,
    DesiredUser,
    account_options,
    change_blockers,
    creation_blockers,
    has_closed_home,
    plan_user,
    removal_blockers,
    user_diff,
)
from nornir_stack.text import did_you_mean, format_diff

_HASH = re.compile(r"\$[0-9a-z]+\$[!-9;-~]+")  # crypt(5)
_PATH = re.compile(r"/[^:\x00-\x1f]*")
_COMMENT = re.compile(r"[^:\x00-\x1f]*")


@continues_dry_run
def user(
    task: Task,
    *,
    user: str,
    present: bool = True,
    keys: Sequence[str] = (),
    groups: Sequence[str] = (),
    exclusive: bool = False,
    group: str = "",
    shell: str = "",
    comment: str | None = None,
    password_hash: Secret | None = None,
    locked: bool | None = None,
    uid: int | None = None,
    home: str = "",
    system: bool = False,
    remove_home: bool = False,
) -> Result[User | None]:
    """Create, change or remove a user. Return it, or None after its removal. What you leave out stays as it is.

    The task does not remove or lock the user as which it logs in, and does not take a group from it. After a change of its shell or
    password, the task tries a new login, and restores the old value if that fails.

    Args:
        user: The user.
        present: With no, remove the user. The task refuses while it has processes. A home in /home stays, and only root can
            enter it. This task and `system.group` do not choose its numbers again, because its files keep them.
        keys: SSH keys to add, as for `system.authorized_keys`.
        groups: Existing groups to join.
        exclusive: Leave all other groups.
        group: The primary group. By default a new user gets one with its own name.
        shell: By default a new user gets bash, or else sh.
        comment: Usually the full name.
        password_hash: As `openssl passwd -6` prints it. By default a new user has no password, and logs in by key.
        locked: Refuse each new login, also by key. Open sessions stay.
        uid: By default the next free number. Only for a new user.
        home: By default in /home. Only for a new user.
        system: A new user is for a service. It gets a low number, no shell, and a home only if you name one.
        remove_home: Delete the home directory and the mailbox together with the user.
    """
    desired = DesiredUser(
        name=user,
        uid=uid,
        group=group,
        groups=tuple(groups),
        exclusive=exclusive,
        home=home.rstrip("/") or home,
        shell=shell,
        comment=comment,
        locked=locked,
        system=system,
    )
    _check_arguments(desired, keys, password_hash)
    if remove_home and present:
        raise UsageError("remove_home is only valid with present=no.")
    node = Node(task)
    with node.gate.planning():
        accounts = _read(node, desired, password_hash)
        old = accounts.users.get(user)
        if not present:
            if old:
                _remove(node, old, accounts, remove_home=remove_home)
            return node.result(None)
        new = plan_user(desired, accounts)
        needs_password = password_hash is not None and "has-password" not in accounts.flags
        if new != old or needs_password:
            _refuse(node, change_blockers(old, new, accounts) if old else creation_blockers(new, accounts, system=system))
            _require_parts(node, desired, accounts)
        if old is None:
            _create(node, desired, new, accounts)
        elif new != old:
            with _guard(node, user, accounts, "/etc/passwd"):
                node.change("usermod", *account_options(old, new), "--", user, diff=user_diff(user, old, new), idempotent=True)
        note_user(node, user, new)
        if password_hash is not None and needs_password:
            _set_password(node, user, password_hash, accounts)
        if node.gate.changes and not node.dry_run:
            new = read_accounts(node, user=user).users[user]
        if keys:
            authorized_keys(task, user=user, keys=keys)
    return node.result(new)


def _check_arguments(desired: DesiredUser, keys: Sequence[str], password_hash: object) -> None:
    check_name("user", desired.name)
    check_id("uid", desired.uid)
    for name in filter(None, (desired.group, *desired.groups)):
        check_name("group", name)
    for parameter, path in (("home", desired.home), ("shell", desired.shell)):
        if path and not _PATH.fullmatch(path):
            raise UsageError(f"{parameter}: {path!r} is not an absolute path without a colon.")
    if not _COMMENT.fullmatch(desired.comment or ""):
        raise UsageError("comment: write one line without a colon.")
    split_keys(keys)
    if keys and desired.system and not desired.home:
        raise UsageError("keys: a user for a service has no home for them. Set home and shell.")
    if password_hash is not None and not (isinstance(password_hash, Secret) and _HASH.fullmatch(password_hash.reveal())):
        raise UsageError("password_hash: pass a Secret with the output of `openssl passwd -6`, not the password itself.")


def _read(node: Node, desired: DesiredUser, password_hash: Secret | None) -> Accounts:
    return read_accounts(
        node,
        user=desired.name,
        uid=desired.uid,
        home=desired.home,
        shell=desired.shell,
        password_hash=password_hash,
        groups=[desired.group or desired.name, *desired.groups],
    )


def _refuse(node: Node, blockers: Iterator[str]) -> None:
    if reason := next(blockers, ""):
        raise RefusedError(f"{node.name}: {reason}")


def _require_parts(node: Node, desired: DesiredUser, accounts: Accounts) -> None:
    for name in filter(None, (desired.group, *desired.groups)):
        if name not in accounts.groups:
            hint = did_you_mean(name, accounts.groups).removeprefix(". ")
            refuse_missing(node, f"the group {name} does not exist", hint or "Create it with system.group.")
    if "no-shell" in accounts.flags and not node.would_change(desired.shell):
        refuse_missing(node, f"the shell {desired.shell} does not exist", "Install it first.")


def _guard(node: Node, name: str, accounts: Accounts, path: str) -> AbstractContextManager[None]:
    return checked_by_login(node, path) if name == accounts.login else nullcontext()


def _create(node: Node, desired: DesiredUser, new: User, accounts: Accounts) -> None:
    needs_own_group = not desired.group and new.name not in accounts.groups
    options = account_options(User(name=new.name, group=new.name if needs_own_group else ""), new)
    options.append("--user-group" if needs_own_group else "--no-user-group")
    options.append("--no-create-home" if new.home == NO_HOME else "--create-home")
    if desired.system:
        options.append("--system")
    if new.uid is None:
        uids = (other.uid for other in accounts.users.values())
        if number := choose_number(node, accounts, uids, system=desired.system):
            options.append(f"--uid={number}")
    elif has_closed_home(new, accounts):
        node.make_directory(new.home, owner=str(new.uid))
    # Without PAM, sshd refuses a user with the default password, which means "locked".
    node.change(
        "useradd",
        *options,
        "--password=*",
        "--",
        new.name,
        description=f"create the user {new.name}",
        diff=user_diff(new.name, None, new),
    )
    if needs_own_group:
        note_group(node, new.name, Group(name=new.name))


def _set_password(node: Node, name: str, password_hash: Secret, accounts: Accounts) -> None:
    with _guard(node, name, accounts, "/etc/shadow"):
        node.change(
            "chpasswd",
            "--encrypted",
            stdin=Secret(literal=f"{name}:{password_hash.reveal()}\n"),
            description=f"set the password of {name}",
            diff=format_diff(f"user {name}", added=["a new password"]),
            idempotent=True,
        )


def _remove(node: Node, old: User, accounts: Accounts, *, remove_home: bool) -> None:
    _refuse(node, removal_blockers(old, accounts, remove_home=remove_home))
    retire(node, old, accounts)
    if remove_home:
        description = f"remove the user {old.name}, and delete {old.home} and the mailbox"
        node.change("userdel", "--remove", "--", old.name, description=description, diff=user_diff(old.name, old, None))
    else:
        close_home(node, old, accounts)
        node.change("userdel", "--", old.name, diff=user_diff(old.name, replace(old, home=""), None))
    note_user(node, old.name, None)
    own_group = accounts.groups.get(old.name)
    if own_group and old.group == old.name and not own_group.members:  # userdel removes it too
        note_group(node, old.name, None)
