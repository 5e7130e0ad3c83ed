"""Read the users and groups of a host. A dry run sees those that its earlier tasks would have changed."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from nornir_stack import Node, RefusedError, Secret, UsageError, read_script, sh
from nornir_stack.tasks.system.settings import DEFAULT_SHELL
from nornir_stack.text import parse_lists

_PROBE = read_script("read_accounts.sh")
FORMER_USERS = "/etc/nornir-stack-former-users"  # NAME:UID:GID in each line. read_accounts.sh reads it
_NAME = re.compile(r"[A-Za-z_][A-Za-z0-9_.-]{0,31}")  # useradd(8)
_LARGEST_ID = 2**32 - 2
_PLANNED_USERS, _PLANNED_GROUPS = "users", "groups"


@dataclass(frozen=True, kw_only=True)
class User:
    """A user of a host.

    Attributes:
        uid: None if a dry run does not know it yet.
        group: The primary group.
        groups: The other groups.
        locked: The account has expired, so that neither a password nor a key logs in.
    """

    name: str
    uid: int | None = None
    group: str = ""
    groups: tuple[str, ...] = ()
    home: str = ""
    shell: str = ""
    comment: str = ""
    locked: bool = False

    def contains(self, path: str) -> bool:
        """Tell whether a path is the home of this user, or is in it."""
        return f"{path}/".startswith(f"{self.home.rstrip('/')}/")


@dataclass(frozen=True, kw_only=True)
class Group:
    """A group of a host.

    Attributes:
        gid: None if a dry run does not know it yet.
        members: Without the users whose primary group it is.
    """

    name: str
    gid: int | None = None
    members: tuple[str, ...] = ()


@dataclass(frozen=True, kw_only=True)
class Accounts:
    """All local users and groups, and those of a directory that were asked for.

    Attributes:
        remote_users: The users that come from a directory such as LDAP.
        remote_groups: The same for groups.
        login: The user as which the run logs in.
        homes: The folder of new home directories.
        flags: The words that read_accounts.sh prints about the user, such as `has-processes`.
        home_owner: The UID of the user's home directory. None if it does not exist.
        former: The last UID of each user that `system.user` has removed.
        retired: All UIDs and GIDs of those users.
        numbers: The range for new users.
        system_numbers: The range for new users of services.
    """

    users: Mapping[str, User]
    groups: Mapping[str, Group]
    remote_users: frozenset[str]
    remote_groups: frozenset[str]
    login: str
    homes: str
    flags: frozenset[str]
    home_owner: int | None
    home_is_folder: bool
    former: Mapping[str, int]
    retired: frozenset[int]
    numbers: range
    system_numbers: range


def read_accounts(
    node: Node,
    *,
    user: str = "",
    uid: int | None = None,
    home: str = "",
    shell: str = "",
    password_hash: Secret | None = None,
    groups: Sequence[str] = (),
) -> Accounts:
    """Read the accounts in one round trip, with details about `user`. `groups` has names or numbers."""
    words = (user, "" if uid is None else str(uid), home, shell, DEFAULT_SHELL, *groups)
    probe = sh(_PROBE, *words, stdin=password_hash or "", label="read the users and groups")
    accounts = parse_accounts(node.read(probe).stdout, user)
    return replace(
        accounts,
        users=_with_planned(accounts.users, node.gate.planned.get(_PLANNED_USERS, {})),
        groups=_with_planned(accounts.groups, node.gate.planned.get(_PLANNED_GROUPS, {})),
    )


def parse_accounts(text: str, asked_user: str) -> Accounts:
    """Parse the output of read_accounts.sh."""
    lines = parse_lists(text)
    local_groups = _split_entries(lines["local-group"], fields=3)
    groups = {}
    for name, (gid, members) in (_split_known(lines["known-group"], fields=3) | local_groups).items():
        groups[name] = Group(name=name, gid=int(gid), members=tuple(filter(None, members.split(","))))
    group_names = {str(group.gid): group.name for group in reversed(groups.values())}
    local_users = _split_entries(lines["local-user"], fields=6)
    users = {}
    for name, (uid, gid, comment, home, shell) in (_split_known(lines["known-user"], fields=6) | local_users).items():
        users[name] = User(
            name=name,
            uid=int(uid),
            group=group_names.get(gid, gid),
            groups=tuple(sorted(group.name for group in groups.values() if name in group.members)),
            home=home,
            shell=shell,
            comment=comment,
            locked=name == asked_user and "expired" in lines,
        )
    owner, _, kind = "".join(lines["home"]).partition(" ")
    former, retired = {}, set()
    for name, uid, gid in re.findall(r"^(.+):(\d+):(\d+)$", "\n".join(lines["former"]), re.MULTILINE):
        former[name] = int(uid)
        retired |= {int(uid), int(gid)}

    def limit(key: str, default: int) -> int:
        return int(lines[key][-1]) if lines[key] else default

    lowest = limit("UID_MIN", 1000)  # the defaults are those of login.defs(5)
    return Accounts(
        users=users,
        groups=groups,
        remote_users=frozenset(users.keys() - local_users.keys()),
        remote_groups=frozenset(groups.keys() - local_groups.keys()),
        login="".join(lines["login"]),
        homes="".join(lines["homes"]),
        flags=frozenset(name for name, values in lines.items() if values == [""]),
        home_owner=int(owner) if owner else None,
        home_is_folder=kind == "directory",
        former=former,
        retired=frozenset(retired),
        numbers=range(lowest, limit("UID_MAX", 60000) + 1),
        system_numbers=range(limit("SYS_UID_MIN", 101), limit("SYS_UID_MAX", lowest - 1) + 1),
    )


def _split_entries(lines: Sequence[str], *, fields: int) -> dict[str, list[str]]:
    """Map names to their other fields, the first of which is a number. Comments and the `+` lines of NIS are left out."""
    entries: dict[str, list[str]] = {}
    for line in lines:
        name, *values = line.split(":")
        if len(values) == fields - 1 and values[0].isdecimal() and not name.startswith(("#", "+", "-")):
            entries.setdefault(name, values)
    return entries


def _split_known(lines: Sequence[str], *, fields: int) -> dict[str, list[str]]:
    """Split the lines of getent, which also have the field of the password."""
    return _split_entries([re.sub(":[^:]*", "", line, count=1) for line in lines], fields=fields)


def _with_planned[T](real: Mapping[str, T], planned: Mapping[str, T | None]) -> dict[str, T]:
    return {name: account for name, account in {**real, **planned}.items() if account is not None}


def note_user(node: Node, name: str, user: User | None) -> None:
    """Tell the later tasks of a dry run how the user would be. None: removed."""
    if node.dry_run:
        node.gate.planned.setdefault(_PLANNED_USERS, {})[name] = user


def note_group(node: Node, name: str, group: Group | None) -> None:
    """Tell the later tasks of a dry run how the group would be. None: removed."""
    if node.dry_run:
        node.gate.planned.setdefault(_PLANNED_GROUPS, {})[name] = group


def find_planned_user(node: Node, name: str) -> User | None:
    """Return a user that an earlier task of this dry run would have created."""
    user: User | None = node.gate.planned.get(_PLANNED_USERS, {}).get(name)
    return user


def refuse_missing(node: Node, problem: str, remedy: str) -> None:
    """Raise RefusedError for something that is missing. A dry run only tells it, if an earlier change may bring it."""
    if not node.gate.follows_unknown_change:
        raise RefusedError(f"{node.name}: {problem}. {remedy}")
    node.explain([f"The real run fails unless an earlier step repairs this: {problem}."])


def require_user(node: Node, name: str) -> None:
    """Refuse unless a user exists."""
    if name != "root" and name not in read_accounts(node, user=name).users:
        refuse_missing(node, f"the user {name} does not exist", "Create it with system.user.")


def check_name(parameter: str, name: str) -> None:
    """Raise UsageError unless a user or group can have this name."""
    if not _NAME.fullmatch(name):
        raise UsageError(
            f"{parameter}: {name!r} is not a name. Use up to 32 letters, digits and _ . -, and begin with a letter."
        )


def check_id(parameter: str, number: int | None) -> None:
    """Raise UsageError unless a user or group can have this number."""
    if number is not None and not 0 <= number <= _LARGEST_ID:
        raise UsageError(f"{parameter}: {number!r} is not a number from 0 to {_LARGEST_ID}.")
