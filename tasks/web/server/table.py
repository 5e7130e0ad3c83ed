"""Create the table that the test page shows."""

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import DatabaseError, DryRunUnknownError, MySqlClient, Node, Result, read_rows, role, settings_of
from nornir_stack.tasks.web.settings import Web

_NO_TABLE = (1146, 1049)  # ER_NO_SUCH_TABLE, ER_BAD_DB_ERROR
_ROW = "It works"
_CREATE = (
    "CREATE TABLE IF NOT EXISTS {} (id INT NOT NULL AUTO_INCREMENT PRIMARY KEY, test_name VARCHAR(200) NOT NULL) ENGINE=InnoDB"
)
# The condition prevents a second row, if another run inserted one in the meantime.
_INSERT = "INSERT INTO {0} (test_name) SELECT %s FROM DUAL WHERE NOT EXISTS (SELECT 1 FROM {0})"


def table(task: Task) -> Result[tuple[str, ...]] | Result[None]:
    """Create the tables of the test pages on the first member, each with a row. Replication brings them to the others.

    `galera.deploy` creates the databases and users.

    Returns:
        The names of the tables.
    """
    node = Node(task)
    first = role("db").resolve(task.nornir.inventory)[0]
    if node.name != first:
        return node.skipped(f"{first} creates the table, and the cluster replicates it")
    names = list_tables(task.nornir.inventory)
    for name in names:
        if not _has_row(node, name):
            sql = MySqlClient(node)
            sql.change(_CREATE.format(name), description=f"create {name}", idempotent=True)
            sql.change(_INSERT.format(name), _ROW, description=f"insert a row into {name}", idempotent=True)
    return node.result(names)


def list_tables(inventory: Inventory) -> tuple[str, ...]:
    """Return the tables of all test pages, quoted for SQL. The settings allow only safe names."""
    pages = [settings_of(inventory.hosts[name], Web) for name in role("web").resolve(inventory)]
    return tuple(dict.fromkeys(f"`{one.database}`.`{one.table}`" for one in pages))


def _has_row(node: Node, name: str) -> bool:
    try:
        return bool(read_rows(MySqlClient(node), f"SELECT 1 FROM {name} LIMIT 1"))  # noqa: S608  safe names, see list_tables
    except DatabaseError as error:
        if error.code in _NO_TABLE:
            return False
        if node.dry_run:
            raise DryRunUnknownError(f"whether {name} exists", "the cluster runs") from error
        raise
