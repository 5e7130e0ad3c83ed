"""Read the same thing from all members while clients write, and tell a difference from a write that came in between.

Each read waits for all earlier commits of the cluster (wsrep_sync_wait). So if a value stays the same on db1 before and after db2 is
read, db2 must have it too. This needs no lock and no pause. A row that changes meanwhile is equal, because Galera sends whole rows.
"""

from collections.abc import Callable, Hashable, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from typing import Any

from nornir_stack import DatabaseError, MySqlClient, Node, read_rows

type Groups = tuple[tuple[str, ...], ...]
"""The members, grouped by equal values. The largest group is first."""

# A value that changes and changes back between two readings looks constant, but not so many times in a row.
_READINGS, _PAUSE_SECONDS = 8, 0.05
_SESSION = ("SET SESSION wsrep_sync_wait = 1, time_zone = '+00:00'", "SET SESSION TRANSACTION ISOLATION LEVEL REPEATABLE READ")


class Servers:
    """The servers of several members. Only one statement runs at a time."""

    def __init__(self, node: Node, members: Sequence[str]) -> None:
        self._node = node
        self.clients = {name: MySqlClient(node, host=name) for name in members}
        self.first = self.clients[members[0]]

    @contextmanager
    def causal_reads(self) -> Iterator[None]:
        """Let each read in this block wait for the earlier commits of the cluster."""
        try:
            self._prepare_sessions()
            yield
        finally:
            for sql in self.clients.values():
                with suppress(DatabaseError):  # a lost session has no settings
                    read_rows(sql, "SET SESSION wsrep_sync_wait = 0, time_zone = DEFAULT")

    def _prepare_sessions(self) -> None:
        for statement in _SESSION:
            self.read_all(statement)

    def read_all(self, statement: str, *values: object) -> dict[str, list[dict[str, Any]]]:
        """Return the rows of a statement on each member. An error names its member."""
        rows = {}
        for name, sql in self.clients.items():
            try:
                rows[name] = read_rows(sql, statement, *values)
            except DatabaseError as error:
                raise DatabaseError(name, error.code, error.message) from None
        return rows

    def find_differences[Key: Hashable](self, read: Callable[[], Mapping[str, Mapping[Key, Hashable]]]) -> dict[Key, Groups]:
        """Return the keys whose values differ between the members and do not change. `read` returns the values by member."""
        reading = read()
        keys = dict.fromkeys(key for values in reading.values() for key in values)
        suspects = {key: _values_of(key, reading) for key in keys if len(set(_values_of(key, reading))) > 1}
        for _ in range(_READINGS):
            if not suspects:
                break
            self._node.gate.wait(_PAUSE_SECONDS, "read the members again")
            self._prepare_sessions()  # a client that has reconnected has a new one
            reading = read()
            suspects = {key: values for key, values in suspects.items() if _values_of(key, reading) == values}
        return {key: self._group(values) for key, values in suspects.items()}

    def _group(self, values: Sequence[Hashable]) -> Groups:
        groups: dict[Hashable, list[str]] = {}
        for name, value in zip(self.clients, values, strict=True):
            groups.setdefault(value, []).append(name)
        return tuple(sorted(map(tuple, groups.values()), key=len, reverse=True))


def _values_of[Key: Hashable](key: Key, reading: Mapping[str, Mapping[Key, Hashable]]) -> tuple[Hashable, ...]:
    return tuple(values.get(key) for values in reading.values())
