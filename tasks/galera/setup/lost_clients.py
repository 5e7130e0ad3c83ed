"""Find the clients of a running server that its next start would lock out, because an option has another value."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from pathlib import PurePosixPath

from nornir.core.task import Task

from nornir_stack import DatabaseError, MySqlClient, Node, Result, Size, join_words, sh
from nornir_stack.tasks.galera.member.observe import read_member
from nornir_stack.tasks.galera.setup.install import declared_config, read_config_options
from nornir_stack.tasks.galera.setup.release_check import release_blockers

# One row. Names of hosts have letters, unlike IPv4 addresses; IPv6 addresses have colons. A server also knows users by its own name.
_QUERY = """
SELECT IF(@@log_bin, @@log_bin_basename, '') AS log_bin, @@datadir AS datadir, @@skip_name_resolve AS skip_name_resolve,
@@max_connections AS max_connections, @@lower_case_table_names AS lower_case_table_names, @@innodb_page_size AS innodb_page_size,
(SELECT GROUP_CONCAT(SUBSTRING_INDEX(HOST, ':', 1)) FROM information_schema.PROCESSLIST WHERE COMMAND LIKE 'Binlog Dump%') AS replicas,
(SELECT GROUP_CONCAT(User, '@', Host) FROM mysql.user
 WHERE Host REGEXP '[a-z]' AND Host NOT LIKE '%:%' AND Host NOT IN ('localhost', @@hostname)) AS users
"""
# The server's addresses that clients use now, with the addresses of the clients. A load balancer on this host has the same port,
# and `ss` shows its newest connections without a program.
_CONNECTIONS = """
ss -H -t -n -p state established 'sport = :3306' 2>/dev/null | grep -E '"(mariadbd|mysqld)"' |
    while read -r _ _ here there _; do echo "${here%:*} ${there%:*}"; done
"""
_ALL_ADDRESSES = frozenset({"", "*", "::", "0.0.0.0"})  # noqa: S104  compared only
_TRUE = frozenset({"1", "on", "true", "yes"})
_DEFAULT_CONNECTIONS = "151"
# The files of the server depend on these options. Each has its default here.
_FIXED_BY_DATA = {"lower_case_table_names": "0", "innodb_page_size": "16384"}


@dataclass(frozen=True)
class ServerUse:
    """How clients use a running server.

    Attributes:
        log_bin: The path of the binary log without its number, or ''.
        replicas: Addresses of the replicas that read the binary log.
        named_users: Users such as `shop@web1.example.org`, whose host is a name.
        connections: Pairs of an address of this server and a client.
        most_connections: The largest number of connections since the server's start.
        fixed_options: The values with which the data was created.
        error: Why a server that is in service did not say this.
    """

    log_bin: str = ""
    datadir: str = ""
    resolves_names: bool = False
    replicas: tuple[str, ...] = ()
    named_users: tuple[str, ...] = ()
    connections: tuple[tuple[str, str], ...] = ()
    max_connections: int = 0
    most_connections: int = 0
    fixed_options: Mapping[str, int] = field(default_factory=dict)
    error: str = ""


def read_server_use(node: Node) -> ServerUse:
    """Read how clients use the server. A server that is not in service has none."""
    try:
        sql = MySqlClient(node)
        (row,) = sql.read(_QUERY)
        most = sql.pairs("SHOW GLOBAL STATUS LIKE 'Max_used_connections'")
    except DatabaseError as error:
        return ServerUse(error=error.message) if read_member(node).in_service else ServerUse()
    pairs = [line.split() for line in node.read(sh(_CONNECTIONS, label="read the clients' connections")).lines]
    return ServerUse(
        log_bin=row["log_bin"],
        datadir=row["datadir"],
        resolves_names=not row["skip_name_resolve"],
        replicas=tuple(dict.fromkeys(filter(None, str(row["replicas"] or "").split(",")))),
        named_users=tuple(filter(None, str(row["users"] or "").split(","))),
        connections=tuple((here.removeprefix("[::ffff:").strip("[]"), there.strip("[]")) for here, there in pairs),
        max_connections=int(row["max_connections"]),
        most_connections=sum(map(int, most.values())),
        fixed_options={name: int(row[name]) for name in _FIXED_BY_DATA if name in row},
    )


def lost_clients(use: ServerUse, options: Mapping[str, str]) -> list[str]:
    """Name the clients that lose the server if it starts with `options`, each with the option that prevents this."""
    if use.error:
        return [f"clients may be locked out, because the server could not be asked who uses it: {use.error}."]
    problems = []
    new_log = _next_binary_log(use, options)
    if use.replicas and use.log_bin and new_log != use.log_bin:
        problems.append(
            f"the binary log {use.log_bin} would become {new_log or 'disabled'}, and the replicas on"
            f" {join_words(use.replicas)} would stop with error 1236. Set galera.server_options.log_bin to {use.log_bin}."
        )
    if use.named_users and use.resolves_names and options.get("skip_name_resolve", "").lower() in _TRUE:
        problems.append(
            f"skip_name_resolve = ON would lock out {join_words(use.named_users)}, because their hosts are names. Give these users"
            " addresses, or set galera.server_options.skip_name_resolve to 'OFF'."
        )
    limit = options.get("max_connections", _DEFAULT_CONNECTIONS)
    if limit.isdigit() and int(limit) < min(use.max_connections, use.most_connections):
        problems.append(
            f"max_connections = {limit} would lock out clients, because up to {use.most_connections} were connected at a time. Set"
            f" galera.max_connections to {use.max_connections}."
        )
    for name, present in use.fixed_options.items():
        value = options.get(name, _FIXED_BY_DATA[name])
        if int(Size.parse("1" if value.lower() in _TRUE else value.upper())) != present:
            problems.append(
                f"{name} = {value} would make the tables unreadable. Set galera.server_options.{name} to {present}."
            )
    bound = {address.strip() for address in options.get("bind_address", "").split(",")}
    if not bound & _ALL_ADDRESSES:
        lost = {here: there for here, there in use.connections if here not in bound | {"::1"}}  # programs also try 127.0.0.1
        problems += [
            f"the server would not listen on {here}, which the client {there} uses. Set galera.server_options.bind_address."
            for here, there in lost.items()
        ]
    return problems


def _next_binary_log(use: ServerUse, options: Mapping[str, str]) -> str:
    """Return the path of the next binary log without its number, or '' if there will be none. The server ignores an extension."""
    log = options.get("log_bin", "")
    if "skip_log_bin" in options:
        return ""
    if log in {"", "on"}:
        return use.log_bin
    path = PurePosixPath(use.datadir, log)
    return str(path.with_name(path.name.partition(".")[0]))


def setup_blockers(task: Task) -> Result[tuple[str, ...]]:
    """List why this host must not get the declared server: its release, or clients that the new configuration locks out."""
    node = Node(task)
    if blockers := release_blockers(task).value:
        return node.result(blockers)
    use = read_server_use(node)
    lost = [] if use == ServerUse() else lost_clients(use, read_config_options(node, declared_config(task)))
    return node.result(tuple(f"{node.name}: at the next start {problem}" for problem in lost))
