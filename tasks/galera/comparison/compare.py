"""Compare schema, accounts and rows between members, and say which members differ."""

from collections.abc import Collection, Sequence
from dataclasses import dataclass, field

from nornir.core.task import Task

from nornir_stack import DatabaseError, Node, Result, join_words
from nornir_stack.tasks.galera.comparison.definitions import COLUMNS, compare_definitions
from nornir_stack.tasks.galera.comparison.readings import Groups, Servers
from nornir_stack.tasks.galera.comparison.record import read_record
from nornir_stack.tasks.galera.comparison.rows import Chunk, NoKeyError, Table, compare_chunk, list_chunks, list_tables
from nornir_stack.tasks.galera.member.declared import get_vendor

_QUICK_CHUNKS = 20  # of all large tables together. They take a few seconds
_SHOWN = 20


@dataclass(frozen=True)
class Difference:
    """An object, such as a table or an account, that differs in some of its parts."""

    name: str
    parts: tuple[str, ...]
    groups: Groups

    @property
    def odd_members(self) -> list[str]:
        """The members that differ from the majority. Without a majority, all members."""
        members = [name for group in self.groups for name in group]
        has_majority = 2 * len(self.groups[0]) > len(members)
        return [name for name in members if not has_majority or name not in self.groups[0]]

    def __str__(self) -> str:
        sides = " | ".join(", ".join(group) for group in self.groups)
        return f"{self.name} differs between the members ({sides}): {join_words(self.parts)}."


@dataclass
class Comparison:
    """The result of a comparison.

    Attributes:
        tables: The number of tables whose rows were compared to the end, or to the first difference.
        errors: A sentence for each thing that could not be read.
        gaps: A sentence for each thing that cannot be compared.
        postponed: The large tables that a quick comparison has not finished.
    """

    differences: list[Difference] = field(default_factory=list)
    tables: int = 0
    errors: list[str] = field(default_factory=list)
    gaps: list[str] = field(default_factory=list)
    postponed: list[str] = field(default_factory=list)

    @property
    def odd_members(self) -> list[str]:
        """The members whose data may be wrong."""
        return sorted({name for difference in self.differences for name in difference.odd_members})

    def backup_doubts(self, member: str) -> list[str]:
        """Say why a backup of this member is not verified. The list is empty if it has the data of the majority."""
        if member not in self.odd_members and not self.errors:
            return []
        verdict = f"The backup is stored, but not verified: {member} may not have the data of the cluster."
        return [verdict, *self.describe_differences(), *self.errors]

    def describe_differences(self) -> list[str]:
        """Return a sentence for each difference, and the way to end them."""
        if not self.differences:
            return []
        sentences = [str(difference) for difference in self.differences[:_SHOWN]]
        if len(self.differences) > _SHOWN:
            sentences.append(f"{len(self.differences) - _SHOWN} more objects differ.")
        member = self.odd_members[0] if len(self.odd_members) == 1 else "MEMBER"
        remedy = f"Find out which data is right. Then replace the other: galera.replace_member member={member} full_copy=yes."
        return [*sentences, remedy]


def compare_servers(
    task: Task, *, members: Sequence[str], ignore: Collection[str] = (), quick: bool = False, has_one_release: bool = True
) -> Result[Comparison]:
    """Compare these members. The host of the task does not matter.

    Args:
        ignore: Names of tables and other objects that may differ.
        quick: Read only the beginning of large tables, unless they differed last time, and only the tables of InnoDB.
        has_one_release: False leaves out schema and accounts, which each release shows in its own way.
    """
    node = Node(task)
    servers, result = Servers(node, members), Comparison()
    with servers.causal_reads():
        if has_one_release:
            result.differences = _compare_definitions(servers, is_mariadb=get_vendor(task.nornir.inventory).own_options)
        else:
            result.gaps.append("Schema and accounts were not compared, because the members have different releases.")
        unreadable = {difference.name for difference in result.differences if COLUMNS in difference.parts}
        result.differences = [difference for difference in result.differences if difference.name not in ignore]
        known = read_record(servers.first)
        budget = _Budget(_QUICK_CHUNKS)
        for table in list_tables(servers.first):
            is_wanted = str(table) not in ignore and (not quick or table.engine == "InnoDB")
            if is_wanted and str(table) not in unreadable:
                _compare_table(servers, table, result, budget if quick and str(table) not in known else None)
    return node.result(result)


def _compare_definitions(servers: Servers, *, is_mariadb: bool) -> list[Difference]:
    parts: dict[tuple[str, Groups], list[str]] = {}
    for name, part, groups in compare_definitions(servers, is_mariadb=is_mariadb):
        parts.setdefault((name, groups), []).append(part)
    return [Difference(name, tuple(dict.fromkeys(labels)), groups) for (name, groups), labels in parts.items()]


@dataclass
class _Budget:
    """How many more chunks of large tables a quick comparison reads."""

    chunks: int


def _compare_table(servers: Servers, table: Table, result: Comparison, budget: _Budget | None) -> None:
    """Add the result for one table. A schema change can abort a statement, or remove the table, so try it twice."""
    for is_last_try in (False, True):
        try:
            _compare_rows(servers, table, result, budget)
        except NoKeyError:
            result.gaps.append(f"The rows of {table} were not compared, because it is large and has no usable primary key.")
        except DatabaseError as error:
            if not is_last_try:
                continue
            if str(table) in map(str, list_tables(servers.first)):
                result.errors.append(f"The rows of {table} could not be compared: {error}")
        return


def _compare_rows(servers: Servers, table: Table, result: Comparison, budget: _Budget | None) -> None:
    """Compare the chunks of a table until one differs."""
    for chunk in list_chunks(servers.first, table):
        if budget and not chunk.is_last:
            budget.chunks -= 1
            if budget.chunks < 0:
                result.postponed.append(str(table))
                return
        if rows := compare_chunk(servers, chunk):
            examples = {groups: key for key, groups in reversed(rows.items())}
            result.differences += [
                Difference(str(table), (_name_rows(chunk, key),), groups) for groups, key in examples.items()
            ]
            break
    result.tables += 1


def _name_rows(chunk: Chunk, key: tuple[object, ...]) -> str:
    """Give an example if the key has only numbers. A text may be a secret, such as the token of a session."""
    if chunk.key and all(isinstance(value, int) for value in key):
        return f"rows, such as that with the key {', '.join(map(str, key))}"
    return "rows"
