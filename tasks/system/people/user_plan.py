"""Decide how a user changes, and what speaks against it."""

from collections.abc import Iterator
from dataclasses import dataclass, replace

from nornir_stack.tasks.system.people.read_accounts import Accounts, User
from nornir_stack.tasks.system.settings import DEFAULT_SHELL
from nornir_stack.text import format_diff

NO_HOME = "/nonexistent"
_NO_SHELL = "/usr/sbin/nologin"
_ATTRIBUTES = ("uid", "group", "groups", "home", "shell", "comment", "locked")


@dataclass(frozen=True, kw_only=True)
class DesiredUser:
    """The arguments of `system.user`. What is empty or None stays as it is."""

    name: str
    uid: int | None = None
    group: str = ""
    groups: tuple[str, ...] = ()
    exclusive: bool = False
    home: str = ""
    shell: str = ""
    comment: str | None = None
    locked: bool | None = None
    system: bool = False


def plan_user(desired: DesiredUser, accounts: Accounts) -> User:
    """Return the user as it must be."""
    base = accounts.users.get(desired.name) or _default_user(desired, accounts)
    kept_groups = () if desired.exclusive else base.groups
    return replace(
        base,
        uid=base.uid if desired.uid is None else desired.uid,
        group=desired.group or base.group,
        groups=tuple(sorted({*kept_groups, *desired.groups})),
        home=desired.home or base.home,
        shell=desired.shell or base.shell,
        comment=base.comment if desired.comment is None else desired.comment,
        locked=base.locked if desired.locked is None else desired.locked,
    )


def _default_user(desired: DesiredUser, accounts: Accounts) -> User:
    name = desired.name
    if desired.system:
        return User(name=name, group=name, home=NO_HOME, shell=_NO_SHELL)
    shell = DEFAULT_SHELL if "has-default-shell" in accounts.flags else "/bin/sh"
    return User(name=name, group=name, home=f"{accounts.homes}/{name}", shell=shell)


def creation_blockers(new: User, accounts: Accounts, *, system: bool) -> Iterator[str]:
    """Yield the reasons why a user must not be created like this."""
    for other in accounts.users.values():
        if new.uid is not None and other.uid == new.uid:
            yield f"the user {other.name} has the number {new.uid}. Choose another uid."
    owner = accounts.former[new.name] if has_closed_home(new, accounts) else accounts.home_owner
    if owner is None or new.home == NO_HOME:
        return
    if not accounts.home_is_folder:
        yield f"{new.home} is not a directory. Choose another home."
    if owner != new.uid and not system:
        remedy = f"To give it back to {new.name}, set uid={owner}. Otherwise move it away." if owner else "Move it away."
        yield f"{new.home} exists, and belongs to the number {owner}. {remedy}"


def has_closed_home(new: User, accounts: Accounts) -> bool:
    """Tell whether the home of a new user went to root when a user with this name was removed."""
    return accounts.home_owner == 0 and new.name in accounts.former and new.home.startswith(f"{accounts.homes}/")


def change_blockers(old: User, new: User, accounts: Accounts) -> Iterator[str]:
    """Yield the reasons why a user must not be changed like this."""
    name = new.name
    if name in accounts.remote_users:
        yield f"the user {name} comes from a directory such as LDAP. Change it there."
    if new.uid != old.uid:
        yield f"{name} has the number {old.uid}, which its files would keep. Leave out uid, or run `usermod -u {new.uid} {name}`."
    if new.home != old.home:
        yield f"the files and keys of {name} are in {old.home}. Leave out home, or run `usermod -m -d {new.home} {name}`."
    loses_a_group = not {old.group, *old.groups} <= {new.group, *new.groups}
    if name == accounts.login and (loses_a_group or new.locked):
        yield f"this run logs in as {name}, and could lock itself out. Log in as another user."


def removal_blockers(old: User, accounts: Accounts, *, remove_home: bool) -> Iterator[str]:
    """Yield the reasons why a user must not be removed."""
    name = old.name
    if name in accounts.remote_users:
        yield f"the user {name} comes from a directory such as LDAP. Remove it there."
    if old.uid == 0:
        yield f"{name} has the number 0, and the system needs it. Set locked=yes instead."
    if name == accounts.login:
        yield f"this run logs in as {name}, and would lock itself out. Log in as another user."
    if "has-processes" in accounts.flags:
        yield f"{name} still has processes. Set locked=yes, stop its services, and run `loginctl terminate-user {name}`."
    if not remove_home or accounts.home_owner is None:
        return
    if accounts.home_owner != old.uid:
        yield f"{old.home} does not belong to {name}. Leave out remove_home."
    for other in accounts.users.values():
        if other.name != name and old.contains(other.home):
            yield f"{old.home} also has the home of {other.name}. Leave out remove_home."


def account_options(old: User, new: User) -> list[str]:
    """List the options of useradd and usermod for what differs."""
    values = {
        "--uid": (old.uid, new.uid),
        "--gid": (old.group, new.group),
        "--groups": (",".join(old.groups), ",".join(new.groups)),
        "--home-dir": (old.home, new.home),
        "--shell": (old.shell, new.shell),
        "--comment": (old.comment, new.comment),
        # A locked password would still let keys in. An account that has expired lets nothing in.
        "--expiredate": ("1970-01-02" if old.locked else "", "1970-01-02" if new.locked else ""),
    }
    return [f"{option}={after}" for option, (before, after) in values.items() if before != after]


def user_diff(name: str, old: User | None, new: User | None) -> str:
    """Format the attributes that differ."""
    before, after = _describe(old), _describe(new)
    return format_diff(
        f"user {name}",
        removed=[line for line in before if line not in after],
        added=[line for line in after if line not in before],
    )


def _describe(user: User | None) -> list[str]:
    lines = []
    for attribute in _ATTRIBUTES if user else ():
        match getattr(user, attribute):
            case None | False | "" | ():
                pass
            case True:
                lines.append(attribute)
            case tuple(names):
                lines.append(f"{attribute} {','.join(names)}")
            case value:
                lines.append(f"{attribute} {value}")
    return lines
