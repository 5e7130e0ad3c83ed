"""The services' databases: create them with their users, and migrate them to the installed release."""

import re
import ssl
from collections.abc import Iterable, Sequence
from typing import Any

import pymysql
from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding
from nornir.core.task import Task

from nornir_stack import (
    ConnectError,
    MySqlClient,
    Node,
    RefusedError,
    Result,
    TimedOutError,
    find_text,
    observe,
    read_rows,
    read_script,
    sh,
    write_own_file,
)
from nornir_stack.tasks.galera.door import create_owned_databases, quote_identifier
from nornir_stack.tasks.openstack.services.service_definition import Database, Service
from nornir_stack.tasks.openstack.services.topology_values import DATABASE_AUTHORITY, database_user
from nornir_stack.tasks.openstack.topology import Topology, get_topology

_TIMEOUT = 30
_NO_TABLE, _NO_DATABASE, _DENIED = 1146, 1049, (1044, 1045)  # ER_NO_SUCH_TABLE, ER_BAD_DB_ERROR, ER_*_ACCESS_DENIED
_REVISIONS = read_script("alembic_revisions.sh")


def databases(task: Task) -> Result[tuple[str, ...]]:
    """Create the databases of all services, with their users and passwords.

    Run this task on one member of a cluster. The other members get the databases by replication.

    Returns:
        The names of the databases.
    """
    node = Node(task)
    topology = get_topology(task.nornir.inventory)
    names = tuple(database.name for service in topology.services for database in service.databases)
    owners = {name: database_user(name) for name in names}
    passwords = {user: topology.password(f"database {user}") for user in owners.values()}
    create_owned_databases(MySqlClient(node), owners, passwords)
    return node.result(names)


def read_database_authority(task: Task) -> Result[str]:
    """Show the certificate of the CA by which clients can check this member.

    Raises:
        RefusedError: The member has no such CA.
    """
    node = Node(task)
    path = read_rows(MySqlClient(node), "SELECT @@ssl_ca AS path")[0]["path"]
    text = find_text(node, str(path)) if path else None
    try:
        certificates = x509.load_pem_x509_certificates((text or "").encode())
    except ValueError:
        raise RefusedError(
            f"{node.name}: MariaDB does not offer TLS with a CA, which the services need. Run galera.enable_tls, then"
            " galera.deploy and galera.rolling_restart.",
            run="galera.enable_tls",
        ) from None
    return node.result("".join(certificate.public_bytes(Encoding.PEM).decode() for certificate in certificates))


def trust_database(task: Task, *, authority: str) -> None:
    """Give the services of this host the certificate of the CA of Galera's members."""
    node = Node(task)
    node.make_directory(DATABASE_AUTHORITY.rpartition("/")[0], mode="0755", owner="root:root")
    write_own_file(node, DATABASE_AUTHORITY, authority, mode="0644", owner="root:root")


def migrate(node: Node, topology: Topology, service: Service) -> None:
    """Migrate a service's databases to the release of its installed packages."""
    if not service.databases:
        return
    folders = list(dict.fromkeys(database.migrations for database in service.databases))
    heads = alembic_heads(observe(node, sh(_REVISIONS, *folders, label="read the migrations")).stdout)
    current = all(_is_current(node, topology, database, heads) for database in service.databases)
    cells = {command.cell for command in service.migrations if command.cell}
    if current and cells <= _read_cells(node, topology, cells):
        return
    for command in service.migrations:
        if command.cell and not node.dry_run and command.cell in _read_cells(node, topology, cells):
            continue
        node.change(
            "runuser",
            *("-u", service.name, "--", *command.argv),
            description=" ".join(command.argv[:3]),
            idempotent=not command.cell,
        )


def _is_current(node: Node, topology: Topology, database: Database, heads: dict[str, frozenset[str]]) -> bool:
    rows = query_as_service(node, topology, database.name, "SELECT version_num FROM alembic_version")
    if frozenset(str(row[0]) for row in rows) != heads[database.migrations]:
        return False
    filled = f"SELECT 1 FROM {quote_identifier(database.filled_last)} LIMIT 1" if database.filled_last else ""  # noqa: S608
    return not filled or bool(query_as_service(node, topology, database.name, filled))


def _read_cells(node: Node, topology: Topology, cells: set[str]) -> frozenset[str]:
    """Return Nova's existing cells. Other services have none, and no query is necessary."""
    if not cells:
        return frozenset()
    return frozenset(
        str(row[0])
        for row in query_as_service(
            node,
            topology,
            "nova_api",
            "SELECT name FROM cell_mappings",
        )
    )


def alembic_heads(text: str) -> dict[str, frozenset[str]]:
    """Return the newest revisions of each folder: no other revision follows them or depends on them."""
    heads = {}
    for block in text.split("== ")[1:]:
        folder, _, lines = block.partition("\n")
        revisions: set[str] = set()
        earlier: set[str] = set()
        for line in lines.splitlines():
            (revisions if line.startswith("revision") else earlier).update(re.findall(r"['\"]([\w-]+)['\"]", line))
        heads[folder] = frozenset(revisions - earlier)
    return heads


def query_as_service(node: Node, topology: Topology, database: str, sql: str) -> list[tuple[Any, ...]]:
    """Query a service's database from its host, with the service's own user.

    Returns:
        The rows, or nothing if the table or the database does not exist yet.

    Raises:
        RefusedError: The database does not answer or rejects the user.
    """
    address = "{}:{}".format(*topology.database)
    tls = _tls_context(node)
    try:
        return node.gate.read(sql, lambda: list(_fetch(node, topology, database, sql, tls)), ignore_pending=True)
    except pymysql.MySQLError as error:
        code = error.args[0] if error.args else 0
        if code in {_NO_TABLE, _NO_DATABASE} or (code in _DENIED and node.dry_run):
            return []
        raise RefusedError(
            f"{address}: {database_user(database)} cannot read the database {database}: {error.args[-1] if error.args else error}"
        ) from None
    except TimedOutError:  # it is an OSError, too
        raise
    except ConnectError, OSError:
        if node.dry_run and node.connection.alive:
            return []
        raise RefusedError(f"{node.name}: cannot connect to the database at {address}. Check that it is running.") from None


def change_as_service(
    node: Node, topology: Topology, database: str, sql: str, *, values: Sequence[str], description: str
) -> None:
    """Send a statement to a service's database from its host, with the service's own user. `values` replace its `%s`."""
    tls = _tls_context(node)
    try:
        node.gate.change(description, lambda: _fetch(node, topology, database, sql, tls, values=values), idempotent=True)
    except pymysql.MySQLError as error:
        raise RefusedError(f"{node.name}: cannot {description}: {error}. Run the command again.") from None


def _tls_context(node: Node) -> ssl.SSLContext:
    """Trust what the services of this host trust."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    if authority := find_text(node, DATABASE_AUTHORITY):
        context.load_verify_locations(cadata=authority)
    return context


def _fetch(
    node: Node, topology: Topology, database: str, sql: str, tls: ssl.SSLContext, *, values: Sequence[str] | None = None
) -> Iterable[tuple[Any, ...]]:
    socket = node.connection.open_socket(topology.database)
    try:
        socket.settimeout(_TIMEOUT)
        user = database_user(database)
        connection: pymysql.Connection[pymysql.cursors.Cursor] = pymysql.Connection(
            user=user,
            password=topology.password(f"database {user}").reveal(),
            database=database,
            ssl=tls,
            defer_connect=True,
            autocommit=True,
        )
        connection.connect(socket)
        with connection, connection.cursor() as cursor:
            cursor.execute(sql, values)
            return cursor.fetchall()
    finally:
        socket.close()
