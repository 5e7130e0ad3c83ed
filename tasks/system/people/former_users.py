"""Keep the files of a removed user from later users and groups, which would otherwise get its numbers."""

from collections.abc import Iterable

from nornir_stack import Node, RefusedError
from nornir_stack.tasks.system.people.read_accounts import FORMER_USERS, Accounts, User


def retire(node: Node, old: User, accounts: Accounts) -> None:
    """Record the numbers of a user that is about to be removed."""
    own_group = accounts.groups.get(old.name) if old.group == old.name else None
    if old.uid is not None:  # otherwise the user exists only in this dry run
        line = f"{old.name}:{old.uid}:{own_group.gid if own_group and own_group.gid else old.uid}"
        node.edit_lines(FORMER_USERS, lambda lines: lines if line in lines else [*lines, line])


def close_home(node: Node, old: User, accounts: Accounts) -> None:
    """Give the home of a person to root. Other programs that create users do not read the record."""
    is_shared = any(other.name != old.name and old.contains(other.home) for other in accounts.users.values())
    if accounts.home_owner == old.uid and old.home.startswith(f"{accounts.homes}/") and not is_shared:
        node.make_directory(old.home, mode="0700", owner="root:root")


def choose_number(node: Node, accounts: Accounts, siblings: Iterable[int | None], *, system: bool) -> int | None:
    """Choose the number of a new user or group. None means that no former user is in the way of the usual choice.

    Args:
        node: The host.
        accounts: Its accounts.
        siblings: The numbers of all users, or of all groups. The new one is higher if that is possible, as with useradd.
        system: Take the highest free number of the range for services.
    """
    allowed = accounts.system_numbers if system else accounts.numbers
    retired = [number for number in accounts.retired if number in allowed]
    if not retired:
        return None
    taken = {*retired, *(user.uid for user in accounts.users.values()), *(group.gid for group in accounts.groups.values())}
    free = [number for number in allowed if number not in taken]
    if not free:
        raise RefusedError(f"{node.name}: no number from {allowed[0]} to {allowed[-1]} is free. Set uid or gid.")
    if system:
        return free[-1]
    highest = max([*retired, *(number for number in siblings if number is not None and number in allowed)])
    return next((number for number in free if number > highest), free[0])
