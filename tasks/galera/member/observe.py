"""Read the state of a member: one round trip for everything except SQL, and SQL if a server runs."""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace

from nornir.core.task import Task
from pymysql.constants import ER

from nornir_stack import (
    DatabaseError,
    MySqlClient,
    Node,
    RefusedError,
    Result,
    TimedOutError,
    observe,
    parses_arguments,
    read_script,
    settings_of,
    sh,
)
from nornir_stack.tasks import system
from nornir_stack.tasks.galera.member import probe
from nornir_stack.tasks.galera.member.client_access import blocks_clients
from nornir_stack.tasks.galera.member.declared import has_one_vote, member_addresses
from nornir_stack.tasks.galera.member.exclusions import RECORD, parse_exclusions
from nornir_stack.tasks.galera.member.time_limits import ANSWER_SECONDS
from nornir_stack.tasks.galera.member.vendors import Product, product_on
from nornir_stack.tasks.galera.planning.member import DONOR, ZERO_UUID, Member, Position, with_recovered_position
from nornir_stack.tasks.galera.settings import Galera

_VARIABLES = (
    "SHOW GLOBAL VARIABLES WHERE Variable_name IN ('version', 'datadir', 'innodb_flush_log_at_trx_commit', 'wsrep_on', "
    "'wsrep_provider', 'wsrep_provider_pc_bootstrap', 'wsrep_node_name', 'wsrep_node_address', "
    "'wsrep_cluster_name', 'wsrep_cluster_address', 'wsrep_desync', 'max_connections') OR "
)
_VIEW = "SELECT node_uuid AS Variable_name, node_incoming_address AS Value FROM mysql.wsrep_cluster_members ORDER BY node_uuid"
# SQL goes through the SSH connection. A refusal looks like a server that does not answer.
_CROWDED, _CROWDED_ATTEMPTS = "all its connections are in use (max_connections)", 5
_Answer = tuple[Mapping[str, str] | None, Mapping[str, str] | None, str]  # status, variables, and why there are none
_FORWARDING = sh(
    "/usr/sbin/sshd -T 2>/dev/null | grep -xE 'disableforwarding yes|allow(tcp|streamlocal)forwarding (no|remote)'",
    label="read which forwarding sshd refuses",
)
RUNNING_BACKUPS = read_script("running_backups.sh")
_STATE = "galera.member"
_OPTIONS = "galera.options"
_RECOVERED = "galera.recovered"
_SQL_PORT = 3306
_MEMBER_PORTS = (_SQL_PORT, 4567)


@parses_arguments
def member_status(task: Task, *, ask: Sequence[str] = ()) -> Result[Member]:
    """Show the state of this member.

    Args:
        ask: Other members, or addresses of servers. This host tries to connect to their database ports.
    """
    node = Node(task)
    return node.result(read_member(node, ask=ask))


def last_member_status(task: Task) -> Result[Member]:
    """Show the state of this member. The state can be three seconds old."""
    node = Node(task)
    return node.result(read_last_member(node))


def member_status_for_start(task: Task) -> Result[Member]:
    """Show the state of this member. Only the state Synced can be three seconds old, since it rules out a bootstrap."""
    node = Node(task)
    return node.result(node.gate.recent(_STATE, lambda: _read_member(node, ()), is_usable=lambda member: member.synced))


def read_last_member(node: Node) -> Member:
    """Read the member's state, or reuse a recent answer. Do not decide a start or a stop of a server with it."""
    return node.gate.recent(_STATE, lambda: _read_member(node, ()))


def read_member(node: Node, *, ask: Sequence[str] = ()) -> Member:
    """Read the member's state, for tasks that depend on it. For `ask`, see `member_status`.

    Raises:
        RefusedError: The server has its data in another folder than the inventory says, or belongs to another cluster.
    """
    return node.gate.recent(_STATE, lambda: _read_member(node, ask), max_age=0)


def _read_member(node: Node, ask: Sequence[str]) -> Member:
    galera, product = get_member_settings(node)
    datadir = galera.datadir
    peers = _peer_ports(node, galera, ask)
    targets = " ".join(f"{address}/{port}" for address, port in peers)
    arguments = (datadir, product.unit, product.bootstrap_unit, galera.data_mount or "", targets, galera.vendor.option_groups)
    seen = probe.parse_probe(node.read(sh(probe.SCRIPT, *arguments, label="read the member's state")).out)
    if probe.LONE_BOOTSTRAP in seen.leftovers and has_one_vote(node.inventory):
        seen = replace(seen, leftovers=tuple(path for path in seen.leftovers if path != probe.LONE_BOOTSTRAP))
    node.gate.recent(_OPTIONS, lambda: seen.options, max_age=0)
    status, variables, error = _read_wsrep(node) if seen.processes else (None, None, "")
    is_member = (status or {}).get("wsrep_cluster_state_uuid", "") not in {"", ZERO_UUID}
    if variables and is_member:
        actual = variables.get("datadir", datadir).rstrip("/")  # MariaDB adds a slash
        for setting, running, declared in (
            ("datadir", actual, datadir.rstrip("/")),
            ("cluster_name", variables.get("wsrep_cluster_name"), galera.cluster_name),
        ):
            if running != declared:
                raise RefusedError(
                    f"{node.name}: the running server has the {setting} '{running}', not '{declared}'. Set galera.{setting} to this"
                    " value. galera.adopt lists all such settings."
                )
    if seen.other_datadir and (not seen.processes or (variables and not is_member)):
        raise RefusedError(
            f"{node.name}: {datadir} has no data, but {seen.other_datadir} has the data of a server. Set galera.datadir to that folder."
            f" If you do not need these data, stop the server and rename {seen.other_datadir}."
        )
    member = probe.build_member(
        seen, status, variables, unit=product.unit, bootstrap_unit=product.bootstrap_unit, address=str(galera.address)
    )
    is_crowded = error == _CROWDED
    if member.unresponsive and (refused := node.read(_FORWARDING, exit_codes=None).text):
        error = f"{error}; sshd has {', '.join(refused.splitlines())}"
    answers = tuple((peers[peer], peer[1]) for peer in seen.answers)
    if record := seen.files.get(RECORD):
        member = replace(member, exclusions=parse_exclusions(record.text))
    member = replace(member, answers=answers, sql_error=error, is_crowded=is_crowded, files=probe.find_files(seen, datadir))
    return _with_remembered_position(node, replace(member, is_idle_donor=_is_idle_donor(node, member)))


def _is_idle_donor(node: Node, member: Member) -> bool:
    if member.wsrep is None or member.wsrep.state != DONOR or member.sst_processes:
        return False
    if node.read(sh(RUNNING_BACKUPS, label="list the running backups")).text:
        return False
    status, _, _ = _read_wsrep(node)  # a backup or an IST may have ended meanwhile
    return status is not None and status.get("wsrep_local_state") == str(DONOR)


def read_next_options(node: Node) -> dict[str, str]:
    """Read the options of the server's next start, unless a recent read of the member's state has them."""
    galera, product = get_member_settings(node)
    script = f'{probe.SERVER_OPTIONS}server_options "$@"'
    read = sh(script, product.unit, galera.vendor.option_groups, label="read the options of the next start")
    return probe.parse_options(node.gate.recent(_OPTIONS, lambda: tuple(observe(node, read).lines)))


def _peer_ports(node: Node, galera: Galera, ask: Sequence[str]) -> dict[tuple[str, int], str]:
    """Map the address and port of each server in `ask` to its name there.

    A server outside of the inventory may be an arbitrator, which also listens on port 4567.
    """
    members = member_addresses(node.inventory, galera.cluster_name)
    known = {*members.values(), *node.inventory.hosts}
    found = {(members[name], port): name for name in ask if name in members and name != node.name for port in _MEMBER_PORTS}
    return found | {(name, _SQL_PORT): name for name in ask if name not in known}


def get_member_settings(node: Node) -> tuple[Galera, Product]:
    """Return the member's settings, and the names and paths of its database product on this host."""
    galera = settings_of(node.host, Galera)
    return galera, product_on(node.name, galera.product, system.facts(node.task).value.family)


def find_datadir(node: Node) -> str:
    """Return the path of the member's data directory without links. Files next to it are on the same disk."""
    return observe(node, "readlink", "-m", "--", get_member_settings(node)[0].datadir).text


def require_no_leftovers(node: Node, member: Member) -> None:
    """Raise RefusedError if the next start of this server would bootstrap a second cluster."""
    if member.bootstrap_leftovers:
        problems = "; ".join(map(str, member.bootstrap_leftovers))
        raise RefusedError(f"{node.name}: the next start would bootstrap a second cluster: {problems}.", run="galera.recover")


def require_position(node: Node, here: Position, planned: Position) -> None:
    """Raise RefusedError if the member's position has changed since the plan was made."""
    if here != planned:
        raise RefusedError(
            f"{node.name}: the position was {planned} when the plan was made, and is now {here}. Run the command again."
        )


def _read_wsrep(node: Node) -> _Answer:
    """Ask the server. A full one has a single connection for administrators, which each health check takes for a moment."""
    for _ in range(_CROWDED_ATTEMPTS):
        status, variables, error = _ask_server(node)
        if error != _CROWDED:
            break
        node.gate.wait(0.3, "wait for a free connection")
    return status, variables, error


def _ask_server(node: Node) -> _Answer:
    sql = MySqlClient(node)
    variables = _VARIABLES + blocks_clients(settings_of(node.host, Galera).server_options)
    try:
        status = sql.pairs("SHOW GLOBAL STATUS LIKE 'wsrep%'", timeout=ANSWER_SECONDS)
        return with_all_addresses(status, sql.pairs), sql.pairs(variables), ""
    except TimedOutError:
        return None, None, f"no answer within {ANSWER_SECONDS:.0f} s"
    except DatabaseError as error:
        if error.code == ER.CON_COUNT_ERROR:
            return None, None, _CROWDED
        return None, None, error.message  # the server may be starting, stopping or hanging, which the other fields show


def with_all_addresses(status: Mapping[str, str], query: Callable[[str], Mapping[str, str]]) -> Mapping[str, str]:
    """Complete a `wsrep_incoming_addresses` that is too short from the server's table of members.

    Galera skips a view that a member received within its SST (galera/src/replicator_smm.cpp). Until the next view, this member does not
    list those that joined meanwhile. They would count as arbitrators.
    """
    listed, size = status.get("wsrep_incoming_addresses", ""), status.get("wsrep_cluster_size", "")
    if status.get("wsrep_ready") != "ON" or not listed or not size.isdigit() or len(listed.split(",")) >= int(size):
        return status
    try:
        view = query(_VIEW)
    except DatabaseError:  # Galera 3 does not have the table
        return status
    return {**status, "wsrep_incoming_addresses": ",".join(view.values())} if len(view) == int(size) else status


# The output of --wsrep-recover is kept with the connection. It is valid until the server starts again. A connection can outlive a
# run, as in a notebook, so each read checks that no start happened in between.


def remember_position(node: Node, now: Member, printed: str) -> None:
    """Keep the output of `--wsrep-recover` for later reads of this member, whose state is `now`."""
    node.connection.facts[_RECOVERED] = printed, now.starts


def forget_position(node: Node) -> None:
    """Discard the output of `--wsrep-recover`."""
    node.connection.facts.pop(_RECOVERED, None)


def _with_remembered_position(node: Node, member: Member) -> Member:
    kept = node.connection.facts.get(_RECOVERED)
    if not isinstance(kept, tuple):
        return member
    printed, starts = kept
    outdated = member.starts != starts or (member.grastate is not None and member.grastate.position.is_known)
    if member.running or outdated:
        forget_position(node)
        return member
    return with_recovered_position(member, printed)
