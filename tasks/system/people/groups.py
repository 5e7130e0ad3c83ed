"""Create and remove groups."""

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, continues_dry_run
from nornir_stack.tasks.system.people.former_users import choose_number
from nornir_stack.tasks.system.people.read_accounts import Accounts, Group, check_id, check_name, note_group, read_accounts
from nornir_stack.text import format_diff, join_words


@continues_dry_run
def group(
    task: Task, *, group: str, present: bool = True, gid: int | None = None, system: bool = False
) -> Result[Group | None]:
    """Create or remove a group. Return it, or None after its removal. `system.user` adds members.

    Args:
        group: The group.
        present: With no, remove it. The task refuses for a primary group, and for a group of the user that logs in.
        gid: By default the next free number. The task does not change the number of a group, because files would keep the old one.
        system: Take the number from the range for services.
    """
    check_name("group", group)
    check_id("gid", gid)
    node = Node(task)
    with node.gate.planning():
        accounts = read_accounts(node, groups=[group] if gid is None else [group, str(gid)])
        current = accounts.groups.get(group)
        if not present:
            if current:
                _remove(node, current, accounts)
            return node.result(None)
        if current is None:
            current = _create(node, Group(name=group, gid=gid), accounts, system=system)
        elif gid is not None and current.gid != gid:
            raise RefusedError(
                f"{node.name}: the group {group} has the number {current.gid}, which its files would keep. "
                f"Leave out gid, or run `groupmod -g {gid} {group}` and give the files to the group again."
            )
    return node.result(current)


def _create(node: Node, new: Group, accounts: Accounts, *, system: bool) -> Group:
    options = ["--system"] if system else []
    if new.gid is not None:
        for other in accounts.groups.values():
            if other.gid == new.gid:
                raise RefusedError(f"{node.name}: the group {other.name} has the number {new.gid}. Choose another gid.")
        options.append(f"--gid={new.gid}")
    elif number := choose_number(node, accounts, (other.gid for other in accounts.groups.values()), system=system):
        options.append(f"--gid={number}")
    node.change("groupadd", *options, "--", new.name, diff=format_diff("groups", added=[new.name]))
    note_group(node, new.name, new)
    return new if node.dry_run else read_accounts(node).groups[new.name]


def _remove(node: Node, old: Group, accounts: Accounts) -> None:
    if old.name in accounts.remote_groups:
        raise RefusedError(f"{node.name}: the group {old.name} comes from a directory such as LDAP. Remove it there.")
    if users := [user.name for user in accounts.users.values() if user.group == old.name]:
        raise RefusedError(
            f"{node.name}: {old.name} is the primary group of {join_words(users)}. Change that with system.user first."
        )
    if accounts.login in old.members:
        raise RefusedError(
            f"{node.name}: this run logs in as {accounts.login}, who may need the group {old.name} for it. Log in as another user."
        )
    members = f" with {join_words(old.members)}" if old.members else ""
    node.change("groupdel", "--", old.name, diff=format_diff("groups", removed=[f"{old.name}{members}"]))
    note_group(node, old.name, None)
