"""Create databases, users and grants on one member, and prove that they are replicated.

Galera replicates CREATE USER and GRANT (total order isolation), but not writes to the mysql tables.
"""

import json
from collections.abc import Collection, Mapping
from contextlib import suppress
from dataclasses import replace
from functools import partial

from nornir.core.task import Task

from nornir_stack import (
    DatabaseError,
    MySqlClient,
    Node,
    RefusedError,
    Result,
    Secret,
    SecretError,
    join_words,
    read_rows,
    refuse,
)
from nornir_stack.secret import describe_doubt, require_no_doubt
from nornir_stack.tasks.galera.member.observe import get_member_settings, read_member
from nornir_stack.tasks.galera.member.vendors import Accounts
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.galera.settings import Galera, User
from nornir_stack.tasks.galera.setup.account_record import Account, read_former_accounts, read_removals, record_accounts
from nornir_stack.tasks.galera.setup.grants import list_databases, narrowing_blockers, read_grants, sync_grants
from nornir_stack.tasks.galera.setup.own_tables import NO_TABLE, SCHEMA, create_table, read_table, require_known_format
from nornir_stack.tasks.galera.setup.password_hashes import native_hash, password_hash
from nornir_stack.tasks.galera.setup.privileges import split_privileges, undeclared_grants

PROBE_SCHEMA = SCHEMA
_WITH_OPTION = " WITH GRANT OPTION"
_LIBRARIES = {"ed25519": "auth_ed25519", "parsec": "auth_parsec"}
_SST_GRANTS = "RELOAD, PROCESS, LOCK TABLES, BINLOG MONITOR, REPLICA MONITOR ON *.*"  # mariabackup's manual
_LOCK_WAIT_TIMEOUT = 1205  # also of a causal read, after repl.causal_read_timeout (30 s)
_PROBE = f"{SCHEMA}.probe"
_LOCAL_HOSTS = frozenset({"localhost", "127.0.0.1", "::1"})
_SYNC_WAIT = "SET SESSION wsrep_sync_wait = %s"


def sync_accounts(task: Task, *, has_parsec: bool = True) -> Result[tuple[str, ...]]:
    """Create the declared databases and users, with exactly these passwords and at least these grants. Return the users.

    Run this on one member, and Galera replicates it. Other users stay as they are. A user without a declared plugin keeps the one
    that the server has. A new user needs TLS, unless the inventory says otherwise.

    Args:
        has_parsec: All members have the plugin parsec. A member without it would leave the cluster when another one loads it.

    Raises:
        RefusedError: A user needs TLS, and the server does not offer it to clients, or parsec, and a member does not have it.
            Or a user would lose a database that it has through `_` as a wildcard, or has another password in an undeclared plugin.
    """
    node = Node(task)
    galera, _ = get_member_settings(node)
    accounts = galera.vendor.accounts
    sql = MySqlClient(node)
    if not has_parsec and any(user.plugin == "parsec" for user in galera.users):
        raise RefusedError("galera.users has the plugin parsec, which needs MariaDB 11.6 on all members. Use ed25519.")
    for user in galera.users:
        refuse(narrowing_blockers(sql, user.name, user.host, user.grants))
        refuse(password_blockers(user, _read_login(sql, user)))
    users = _with_tls_rules(node, sql, galera)
    have = list_databases(sql)
    for schema in galera.databases:
        if schema not in have:
            sql.change(f"CREATE SCHEMA IF NOT EXISTS {quote_identifier(schema)}", idempotent=True)
    if galera.sst_method == "mariabackup":
        _ensure_socket_login(sql)
    if galera.root_password is not None:
        _sync_root(sql, accounts, galera.root_password)
    _load_plugins(sql, [name for name in _LIBRARIES if any(user.plugin == name for user in galera.users)])
    record_accounts(sql, galera.users)
    for user in users:
        sync_user(sql, accounts, user)
    return node.result(tuple(f"{user.name}@{user.host}" for user in galera.users))


def list_reset_blockers(task: Task) -> Result[tuple[str, ...]]:
    """Say what this running member knows against `reset_passwords`. Which passwords a backup has, shows only after its restore."""
    node = Node(task)
    galera, _ = get_member_settings(node)
    accounts, root = galera.vendor.accounts, galera.root_password
    sql = MySqlClient(node)
    try:
        if root is not None or galera.users:
            require_hashes_accepted(sql, accounts)
        if root is not None and describe_doubt(root, root.reveal()) and not _has_root_password(sql, accounts, root):
            require_no_doubt(root)
    except (RefusedError, SecretError) as error:
        return node.result((f"A restore must set the passwords of the inventory. {error}",))
    return node.result(())


def reset_passwords(task: Task) -> None:
    """Give root and the declared users that exist only the passwords of the inventory. Their plugins and grants stay.

    Restored data has the passwords of its time, which may have leaked since. It also has the accounts that have left the inventory
    since, so these are locked.

    Raises:
        RefusedError: Some accounts keep their old passwords. All others have the new ones.
    """
    node = Node(task)
    galera, _ = get_member_settings(node)
    accounts = galera.vendor.accounts
    sql = MySqlClient(node)
    resets = {f"{user.name}@{user.host}": partial(_reset_password, sql, accounts, user) for user in galera.users}
    if galera.root_password is not None:
        resets = {"root": partial(_sync_root, sql, accounts, galera.root_password), **resets}
    for account in read_former_accounts(sql, galera.users):
        resets["@".join(account)] = partial(_lock_account, sql, accounts, account)
    failures = {}
    for label, reset in resets.items():
        try:
            reset()
        except (RefusedError, SecretError, DatabaseError) as error:
            failures[label] = str(error)
    if failures:
        causes = " ".join(dict.fromkeys(failures.values()))
        raise RefusedError(
            f"The data is restored and in service, but with the old password of {join_words(failures)}. {causes}"
            " Correct this, and run the restore again to continue."
        )


def try_reset_passwords(task: Task) -> None:
    """Do what `reset_passwords` can do, and leave its refusal to a later stage."""
    with suppress(RefusedError):
        reset_passwords(task)


def describe_former_accounts(task: Task) -> Result[tuple[str, ...]]:
    """Return a sentence for each account that `reset_passwords` has locked."""
    node = Node(task)
    galera, _ = get_member_settings(node)
    sentences = [
        f"The restored account {user}@{host} is no longer in the inventory, so it is locked. Run galera.remove_accounts,"
        " or declare it and use ALTER USER with ACCOUNT UNLOCK."
        for user, host in read_former_accounts(MySqlClient(node), galera.users)
    ]
    return node.result(tuple(sentences))


def _lock_account(sql: MySqlClient, accounts: Accounts, account: Account) -> None:
    """Lock an account instead of dropping it, because views and routines may run with its rights."""
    if not any(state["locked"] for state in read_rows(sql, accounts.state_query, *account)):
        description = f"lock {'@'.join(account)}, which is no longer in the inventory"
        sql.change("ALTER USER %s@%s ACCOUNT LOCK", *account, description=description, idempotent=True)


def _reset_password(sql: MySqlClient, accounts: Accounts, user: User) -> None:
    login = _read_login(sql, user)
    plugin = login.get("plugin", "")
    if plugin not in {accounts.password_plugin, *_LIBRARIES}:
        return
    wanted = password_hash(plugin, user.password.reveal(), login["way"])
    states = read_rows(sql, accounts.state_query, user.name, user.host)
    if wanted != login["way"] or any(state["has_two_passwords"] for state in states):
        require_hashes_accepted(sql, accounts)
        statement = f"ALTER USER %s@%s {accounts.identified.format(plugin=plugin)}"
        description = f"replace the restored password of {user.name}@{user.host}"
        sql.change(statement, user.name, user.host, wanted, description=description, idempotent=True)


def account_differences(task: Task) -> Result[tuple[str, ...]]:
    """List what `sync_accounts` leaves to the operator: what is not in the inventory, and passwords of other plugins."""
    node = Node(task)
    galera, _ = get_member_settings(node)
    accounts = galera.vendor.accounts
    sql = MySqlClient(node)
    removals = read_removals(sql, galera.users)
    remarks = [f"No longer in the inventory: {one.description}. Run galera.remove_accounts." for one in removals]
    former = {(one.user, one.host) for one in removals}
    for user in galera.users:
        label = f"{user.name}@{user.host}"
        login = _read_login(sql, user)
        if not login:
            continue
        if user.plugin is None and login["plugin"] not in {"", accounts.password_plugin, *_LIBRARIES}:
            remarks.append(f"{label} logs in by {login['plugin']}, so its password was not compared with the inventory.")
        if _should_use_tls(galera, user) and not login["ssl_type"]:
            remarks.append(f"{label} may log in without TLS. When all its clients use TLS, declare 'require_ssl: true'.")
        remarks += _login_remarks(sql, accounts, user)
        have = split_privileges(read_grants(sql, user.name, user.host))
        if (user.name, user.host) not in former and (more := undeclared_grants(user.grants, have)):
            remarks.append(f"{label} also has {', '.join(more)}. This is not in the inventory. Use REVOKE to remove it.")
    return node.result(tuple(remarks))


def find_blocked_logins(task: Task) -> Result[tuple[str, ...]]:
    """Say which declared users are locked, have an expired password, or still have two passwords."""
    node = Node(task)
    galera, _ = get_member_settings(node)
    sql = MySqlClient(node)
    remarks = []
    for user in galera.users:
        remarks += _login_remarks(sql, galera.vendor.accounts, user)
    return node.result(tuple(remarks))


def _login_remarks(sql: MySqlClient, accounts: Accounts, user: User) -> list[str]:
    """Say why a user cannot log in with the declared password, or also with another one. An operator may want this."""
    label = f"{user.name}@{user.host}"
    remarks = []
    for state in read_rows(sql, accounts.state_query, user.name, user.host):
        if state["locked"]:
            remarks.append(f"{label} is locked and cannot log in. Use ALTER USER with ACCOUNT UNLOCK.")
        if state["expired"]:
            remarks.append(f"The password of {label} has expired. Declare a new one, or set it again with ALTER USER.")
        if state["has_two_passwords"]:
            remarks.append(
                f"{label} still has two passwords. When all clients have the new one, remove the old password:"
                f" galera.rotate_password user={user.name} drop_old_password=yes."
            )
    return remarks


def _ensure_socket_login(sql: MySqlClient) -> None:
    """Create mysql@localhost, as which mariabackup logs in on a donor, if an old installation does not have this user."""
    if not read_rows(sql, "SELECT User FROM mysql.user WHERE User = 'mysql' AND Host = 'localhost'"):
        sql.change("CREATE USER mysql@localhost IDENTIFIED VIA unix_socket", idempotent=True)
        sql.change(f"GRANT {_SST_GRANTS} TO mysql@localhost", idempotent=True)


def read_first_value(sql: MySqlClient, column: str, table: str) -> list[str] | None:
    """Return a list with the first value in a table of the library, or None if the table does not exist."""
    rows = read_table(sql, f"{column} AS value", table)
    return None if rows is None else [str(row["value"]) for row in rows[:1]]


def quote_identifier(name: str) -> str:
    """Return an identifier in backticks."""
    return "`" + name.replace("`", "``") + "`"


def require_hashes_accepted(sql: MySqlClient, accounts: Accounts) -> None:
    """Refuse to set a password if the server accepts only clear text. The library sends hashes, so that no log has a password."""
    if accounts.validators_query and (rows := read_rows(sql, accounts.validators_query)):
        raise RefusedError(
            f"The plugin {rows[0]['name']} validates passwords, so the server refuses their hashes. Set"
            " 'strict_password_validation: 0' in galera.server_options, and run 'SET GLOBAL strict_password_validation = 0' on each"
            " member. The plugin still validates passwords in clear text."
        )


def _sync_root(sql: MySqlClient, accounts: Accounts, password: Secret) -> None:
    """Let root log in without a password by the socket, and with the password by TCP to 127.0.0.1."""
    if not accounts.has_several_logins:
        sync_user(sql, accounts, _root_by_tcp(password))
    elif not _has_root_password(sql, accounts, password):
        require_no_doubt(password)
        require_hashes_accepted(sql, accounts)
        sql.change(
            "ALTER USER 'root'@'localhost' IDENTIFIED VIA unix_socket OR mysql_native_password USING %s",
            native_hash(password.reveal()),
            description="set the password of root@localhost",
            idempotent=True,
        )


def _root_by_tcp(password: Secret) -> User:
    return User(name="root", host="127.0.0.1", password=password, grants=(f"ALL ON *.*{_WITH_OPTION}",))


def _has_root_password(sql: MySqlClient, accounts: Accounts, password: Secret) -> bool:
    if not accounts.has_several_logins:
        root = _root_by_tcp(password)
        return login_change(root, _read_login(sql, root), accounts.password_plugin) is None
    rows = read_rows(sql, "SELECT Priv FROM mysql.global_priv WHERE User = 'root' AND Host = 'localhost'")
    ways = json.loads(rows[0]["Priv"]) if rows else {}
    return native_hash(password.reveal()) in json.dumps(ways)


def _with_tls_rules(node: Node, sql: MySqlClient, galera: Galera) -> list[User]:
    """Return the declared users, of whom the new ones need TLS. An existing one keeps its rule, so its clients keep working.

    Raises:
        RefusedError: A user needs TLS, and no client could use it.
    """
    users = []
    for user in galera.users:
        gets_default = _should_use_tls(galera, user) and not _read_login(sql, user)
        users.append(replace(user, require_ssl=True) if gets_default else user)
    names = [f"{user.name}@{user.host}" for user in users if user.require_ssl]
    if names and read_rows(sql, galera.vendor.accounts.tls_query)[0]["tls"] != "YES":
        raise RefusedError(
            f"{node.name}: {join_words(names)} must log in by TLS, but the server offers no TLS to clients. Run"
            " galera.rolling_restart, and then this command again. If the members do not encrypt their own traffic, run"
            " galera.enable_tls instead. To allow clear text, declare 'require_ssl: false'."
        )
    return users


def _should_use_tls(galera: Galera, user: User) -> bool:
    """Tell whether a user logs in over the network, and the inventory neither has a rule for it nor switches TLS off."""
    return user.require_ssl is None and user.host not in _LOCAL_HOSTS and galera.tls is not False


def _load_plugins(sql: MySqlClient, plugins: Collection[str]) -> None:
    """Load authentication plugins. Galera replicates this (measured with 10.11 and 11.8)."""
    rows = read_rows(sql, "SELECT PLUGIN_NAME AS name FROM information_schema.PLUGINS") if plugins else []
    for plugin in sorted(set(plugins) - {row["name"] for row in rows}):
        sql.change(f"INSTALL SONAME '{_LIBRARIES[plugin]}'")


def _read_login(sql: MySqlClient, user: User) -> Mapping[str, str]:
    """Return the `plugin`, the hash `way` and the `ssl_type` of a user. Empty: the user does not exist."""
    query = "SELECT plugin, authentication_string AS way, ssl_type FROM mysql.user WHERE User = %s AND Host = %s"
    rows = read_rows(sql, query, user.name, user.host)
    return rows[0] if rows else {}


def password_blockers(user: User, row: Mapping[str, str]) -> list[str]:
    """Refuse a password that would be ignored, because the user keeps a plugin that the inventory does not declare."""
    plugin = row.get("plugin", "")
    if user.plugin or plugin not in _LIBRARIES or password_hash(plugin, user.password.reveal(), row["way"]) == row["way"]:
        return []
    return [
        (
            f"{user.name}@{user.host} logs in by {plugin}, with another password than the inventory has. To set that one, declare"
            f" 'plugin: {plugin}' for this user. Otherwise correct the inventory."
        )
    ]


def sync_user(sql: MySqlClient, accounts: Accounts, user: User) -> None:
    """Create a user, or give it its password and the grants that it lacks."""
    label = f"{user.name}@{user.host}"
    row = _read_login(sql, user)
    login, secret = "", []
    if change := login_change(user, row, accounts.password_plugin):
        require_no_doubt(user.password)
        require_hashes_accepted(sql, accounts)
        plugin, stored = change
        login, secret = f" {accounts.identified.format(plugin=plugin)}", [stored]
    require = tls_clause(user, str(row.get("ssl_type", "")))
    if login or require:
        what = (f"set the password of {label}" if login else f"alter {label}:{require}") if row else f"create the user {label}"
        statement = f"{'ALTER' if row else 'CREATE'} USER %s@%s{login}{require}"
        sql.change(statement, user.name, user.host, *secret, description=what, idempotent=True)
    sync_grants(sql, user.name, user.host, user.grants)


def login_change(user: User, row: Mapping[str, str], default: str) -> tuple[str, str] | None:
    """Return the authentication plugin and the hash to set. None: the server has them, or the inventory does not declare the plugin.

    Args:
        row: `plugin` and the hash `way` of the existing user. Empty: the user does not exist.
        default: The server's plugin for passwords.
    """
    current = row.get("plugin") or default
    if user.plugin is None and current != default:
        return None
    plugin = user.plugin or default
    stored = row.get("way", "") if current == plugin else ""
    wanted = password_hash(plugin, user.password.reveal(), stored)
    return None if wanted == stored else (plugin, wanted)


def tls_clause(user: User, ssl_type: str) -> str:
    """Return what CREATE USER or ALTER USER needs about TLS. A stricter rule, such as a client certificate, stays."""
    if user.require_ssl and not ssl_type:
        return " REQUIRE SSL"
    return " REQUIRE NONE" if user.require_ssl is False and ssl_type == "ANY" else ""


# The replication probe: one member writes a row for the current configuration of the cluster, and all others read it.


def write_replication_probe(task: Task) -> Result[str]:
    """Write a row that names the cluster's current configuration, unless it exists. Return its text."""
    node = Node(task)
    mark = _probe_text(read_member(node))
    sql = MySqlClient(node)
    if mark in _read_probe_rows(sql):
        return node.result(mark)
    create_table(sql, _PROBE, "mark VARCHAR(120) PRIMARY KEY")
    sql.change(f"DELETE FROM {_PROBE}", description="clear the test row", idempotent=True)  # noqa: S608  a constant
    sql.change(f"INSERT INTO {_PROBE} (mark) VALUES (%s)", mark, idempotent=True)  # noqa: S608  a constant
    return node.result(mark)


def check_replication_probe(task: Task) -> Result[str]:
    """Read the probe row after all earlier writes of other members.

    Raises:
        RefusedError: The row is missing.
    """
    node = Node(task)
    mark = _probe_text(read_member(node))
    if mark not in _read_probe_rows(MySqlClient(node)):
        raise RefusedError(f"{node.name}: a row that another member wrote is missing. Replication does not work.")
    return node.result(mark)


def _probe_text(now: Member) -> str:
    if now.wsrep is None or not now.primary:
        raise RefusedError("The replication probe needs a Primary member.", run="galera.recover")
    return f"{now.wsrep.position.uuid} configuration {now.wsrep.conf_id} of {now.wsrep.size}"


def _read_probe_rows(sql: MySqlClient) -> frozenset[str]:
    """Read the probe rows. wsrep_sync_wait waits for the writes of other members (Galera manual)."""
    require_known_format(sql, _PROBE)
    sql.read(_SYNC_WAIT, 1)
    try:
        rows = sql.read(f"SELECT mark FROM {_PROBE}")  # noqa: S608  a constant
    except DatabaseError as error:
        if error.code in NO_TABLE:
            return frozenset()
        if error.code == _LOCK_WAIT_TIMEOUT:
            raise RefusedError(
                "This member did not apply the writes of others within 30 s. SHOW PROCESSLIST shows what its appliers wait for."
            ) from error
        raise
    finally:
        read_rows(sql, _SYNC_WAIT, 0)
    return frozenset(str(row["mark"]) for row in rows)
