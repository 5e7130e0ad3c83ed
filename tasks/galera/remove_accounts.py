"""`galera.remove_accounts`: drop the users and revoke the grants that are no longer in the inventory."""

from nornir.core.task import Task

from nornir_stack import MySqlClient, Node, RefusedError, Result, Run, bind, chain, refuse
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.observe import get_member_settings, member_status
from nornir_stack.tasks.galera.setup.account_record import (
    definer_problems,
    forget_account,
    read_removals,
    write_account,
)
from nornir_stack.tasks.galera.setup.grants import narrowing_blockers, sync_grants
from nornir_stack.tasks.galera.setup.privileges import declared_privileges
from nornir_stack.tasks.galera.steps.checks import first_synced
from nornir_stack.text import require_confirmation


@chain("galera.remove_accounts", hosts=DB)
def remove_accounts(run: Run, *, confirm: str = "") -> None:
    """Drop the database users, and revoke the grants, that were removed from `galera.users`.

    The first run only lists them, and the token that confirms them. Users and grants that were never in the inventory stay.

    Args:
        confirm: The token. It is valid until the list changes.
    """
    members = run.read(member_status, DB, name="accounts", allow_missing=True)
    run.stage("write", [bind(drop_former_accounts, confirm=confirm)], first_synced(members))


def drop_former_accounts(task: Task, *, confirm: str) -> Result[tuple[str, ...]]:
    """Remove the former accounts and grants on one member. Replication removes them on the others. Return what was removed.

    Raises:
        RefusedError: The token is missing or wrong, or a view or routine runs with the rights of a user to drop.
    """
    node = Node(task)
    galera, _ = get_member_settings(node)
    sql = MySqlClient(node)
    removals = read_removals(sql, galera.users)
    lines = tuple(one.description for one in removals)
    if problems := definer_problems(sql, removals):
        raise RefusedError("\n".join([*problems, "Change the definer first, or keep the user in the inventory."]))
    if removals:
        for user in galera.users:
            refuse(narrowing_blockers(sql, user.name, user.host, user.grants))
        require_confirmation(confirm, f"This removes from the cluster {galera.cluster_name}:", lines)
    for one in removals:
        sql.change(one.statement, one.user, one.host, description=one.description, idempotent=True)
    declared = {(user.name, user.host): user for user in galera.users}
    for account in dict.fromkeys((one.user, one.host) for one in removals):
        if account in declared:
            # REVOKE SELECT ON a table also revokes SELECT on its columns.
            sync_grants(sql, *account, declared[account].grants)
            write_account(sql, account, declared_privileges(declared[account].grants))
        else:
            forget_account(sql, account)
    return node.result(lines)
