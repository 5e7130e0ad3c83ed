"""Look closer at a running member: does it apply writes, and with whom is it connected? Galera's status shows neither."""

import re
from dataclasses import replace

from nornir.core.task import Task

from nornir_stack import DatabaseError, MySqlClient, Node, Result, TimedOutError, read_script, sh
from nornir_stack.tasks.galera.member.observe import read_member
from nornir_stack.tasks.galera.member.time_limits import PAUSE_SECONDS, STALL_SECONDS
from nornir_stack.tasks.galera.planning.member import Member, Session

_LINKS = read_script("list_links.sh")
_SYNC_WAIT = "SET SESSION wsrep_sync_wait = %s"
_SESSIONS = """
SELECT ID AS id, USER AS user, TIME AS seconds, STATE AS state, LEFT(INFO, 200) AS statement FROM information_schema.PROCESSLIST
WHERE COMMAND NOT IN ('Daemon', 'Binlog Dump') AND STATE != '' AND ID != CONNECTION_ID() ORDER BY TIME DESC, ID
"""
_HAS_KEY = """
SELECT 1 FROM information_schema.TABLE_CONSTRAINTS WHERE TABLE_SCHEMA = %s AND TABLE_NAME = %s AND CONSTRAINT_TYPE = 'PRIMARY KEY'
"""
_SEARCHES_ROWS = re.compile(r"(Delete|Update)_rows_log_event")  # the state of an applier that looks for the rows of a write set
_FIRST_WORDS = re.compile(r"[\w\s.`,*]{0,60}")  # it ends before a quote or a parenthesis


def inspect_member(task: Task) -> Result[Member]:
    """Show the state of this member, with its connections to the others, and whether it applies writes."""
    node = Node(task)
    member = read_member(node)
    if not member.in_service:
        return node.result(member)
    try:
        # A donor may fall behind, because it is outside of flow control.
        is_stalled = member.synced and not _applies_writes(node, STALL_SECONDS)
        if is_stalled and len(_read_links(node, member)) < (member.cluster_size or 0) - 1:
            # A peer has just failed. All members pause until they have expelled it.
            is_stalled = not _applies_writes(node, PAUSE_SECONDS)
            member = read_member(node)
        if is_stalled:
            member = replace(member, is_stalled=True, sessions=_read_sessions(node))
        if any(_SEARCHES_ROWS.search(session.state) for session in member.sessions):
            member = replace(member, keyless_tables=_list_busy_keyless_tables(node))
    except DatabaseError:  # the server has stopped or left the cluster meanwhile
        member = read_member(node)
    return node.result(replace(member, links=_read_links(node, member)))


def _read_links(node: Node, member: Member) -> tuple[tuple[int, int], ...]:
    lines = node.read(sh(_LINKS, str(member.main_pid), label="list the server's connections")).lines
    return tuple(map(parse_link, lines))


def parse_link(line: str) -> tuple[int, int]:
    """Return both ports of a connection.

    >>> parse_link('0  0  10.0.0.1:4567  10.0.0.2:40312  users:(("mariadbd",pid=7,fd=9))')
    (4567, 40312)
    """
    local, remote = line.split()[2:4]
    return int(local.rpartition(":")[2]), int(remote.rpartition(":")[2])


def _applies_writes(node: Node, seconds: float) -> bool:
    """Send a causal read. It waits until the server has applied all writes that the cluster has accepted (Galera manual)."""
    sql = MySqlClient(node)
    sql.read(_SYNC_WAIT, 1)
    try:
        sql.read("SELECT 1 AS causal_read", timeout=seconds)
    except TimedOutError:
        return False
    finally:
        sql.read(_SYNC_WAIT, 0)
    return True


def _read_sessions(node: Node) -> tuple[Session, ...]:
    return tuple(
        Session(int(row["id"]), row["user"], int(row["seconds"]), row["state"], first_words(row["statement"] or ""))
        for row in MySqlClient(node).read(_SESSIONS)
    )


def _list_busy_keyless_tables(node: Node) -> tuple[str, ...]:
    sql = MySqlClient(node)
    busy = [(row["Database"], row["Table"]) for row in sql.read("SHOW OPEN TABLES WHERE In_use > 0")]
    return tuple(f"{database}.{table}" for database, table in busy if not sql.read(_HAS_KEY, database, table))


def first_words(statement: str) -> str:
    """Return the beginning of a statement, without comments and quoted values.

    >>> first_words("/* job 7 */ ALTER USER app IDENTIFIED BY 'secret'")
    'ALTER USER app IDENTIFIED BY'
    """
    words = _FIRST_WORDS.match(re.sub(r"/\*.*?\*/", "", statement, flags=re.DOTALL).strip())
    return " ".join(words[0].split()) if words else ""
