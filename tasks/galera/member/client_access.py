"""What stops clients of a Synced member. The health endpoint, `galera.status` and all checks use the same condition."""

from collections.abc import Iterable, Mapping

# With any other value than OFF, 0, NONE or DISABLED the server refuses clients, or their writes. Not every release has each.
_VARIABLES = (
    "read_only",
    "super_read_only",
    "transaction_read_only",
    "tx_read_only",  # its name before MariaDB 11.1
    "innodb_read_only",
    "innodb_force_recovery",
    "offline_mode",
    "skip_networking",
    "wsrep_reject_queries",
    "pxc_maint_mode",  # of Percona XtraDB Cluster
)
# The server reads these only when it starts (MariaDB manual, "Server System Variables").
_STATIC = ("innodb_read_only", "innodb_force_recovery", "skip_networking")
_NORMAL_VALUES = {"wsrep_reject_queries": "NONE", "pxc_maint_mode": "DISABLED"}
FULL_DISK_BYTES = 1 << 20  # With less free space the server cannot extend a table.


def blocks_clients(declared: Iterable[str] = ()) -> str:
    """Return the condition of `SHOW GLOBAL VARIABLES WHERE ...` that selects the variables that stop clients now.

    Args:
        declared: Names in `galera.server_options`. A member that is declared read-only does what it should.
    """
    options = {name.lower().replace("-", "_") for name in declared}
    names = ", ".join(repr(name) for name in _VARIABLES if name not in options)
    return (
        f"Variable_name IN ({names}) AND Value NOT IN ('OFF', '0', 'NONE', 'DISABLED')"
        " OR Variable_name = 'wsrep_on' AND Value = 'OFF'"
    )


def client_blockers(variables: Mapping[str, str], free_bytes: int | None, other_folders: Mapping[str, int]) -> tuple[str, ...]:
    """Return what stops clients, such as `read_only = ON`.

    Args:
        variables: These include the rows that `blocks_clients` selected. A server with `wsrep_on = OFF` is not a member at all.
        free_bytes: Free space on the disk with the data. None: unknown.
        other_folders: Free space in the server's other folders.
    """
    blockers = [f"{name} = {value}" for name, value in variables.items() if name in _VARIABLES]
    if free_bytes is not None and free_bytes < FULL_DISK_BYTES:
        blockers.append("the data disk is full")
    blockers += [f"the disk of {folder} is full" for folder, free in other_folders.items() if free < FULL_DISK_BYTES]
    return tuple(blockers)


def describe_remedy(blocker: str) -> str:
    """Say how to end one of the `client_blockers` on its member."""
    name = blocker.partition(" = ")[0]
    if name not in _VARIABLES:
        return "Delete files there, or extend the disk."
    if name in _STATIC:
        return f"Remove {name} from its option files, and run galera.rolling_restart."
    return f"Run 'SET GLOBAL {name} = {_NORMAL_VALUES.get(name, 'OFF')}' there."
