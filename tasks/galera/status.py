"""`galera.status`: check the health of the cluster, for people, cron and Prometheus."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from nornir.core.task import Task

from nornir_stack import Duration, Node, RefusedError, Result, Run, Survey, bind, chain, hosts, join_words
from nornir_stack.tasks.galera.backups.catalog import BackupStore
from nornir_stack.tasks.galera.backups.restore_markers import unfinished_restore_problems
from nornir_stack.tasks.galera.client_view.heartbeat import read_heartbeat_password, try_as_client
from nornir_stack.tasks.galera.client_view.status_headline import (
    ClientView,
    client_path_problems,
    describe_effect,
    describe_writes,
    login_warnings,
)
from nornir_stack.tasks.galera.comparison.record import list_recorded_differences
from nornir_stack.tasks.galera.list_backups import local_backups, place_problems
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.ist_window import describe_ist_window
from nornir_stack.tasks.galera.member.metrics_and_thresholds import (
    MemberMetrics,
    Thresholds,
    format_metrics,
    is_busy_donor,
    metric_problems,
    metrics,
)
from nornir_stack.tasks.galera.member.observe import get_member_settings
from nornir_stack.tasks.galera.planning.components import NO_MEMBERS
from nornir_stack.tasks.galera.planning.given_up import given_up_members
from nornir_stack.tasks.galera.planning.health import describe_state
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.galera.planning.stalls import eviction_blockers, list_expelled_members, stalled_members
from nornir_stack.tasks.galera.setup.accounts import find_blocked_logins
from nornir_stack.tasks.galera.setup.clear_text import clear_text_problems
from nornir_stack.tasks.loadbalancer.door import LOADBALANCER, backend_status, virtual_ip_status
from nornir_stack.tasks.system.door import write_textfile

METRICS_FILE = "galera.prom"


@chain("galera.status", hosts=DB, locks=False)
def status(
    run: Run,
    *,
    lost: Sequence[str] = (),
    flow_control: float = 0.1,
    receive_queue: int = 100,
    certification_failures: int = 10,
    disk_free: float = 0.1,
    clock: Duration = 1.0,
    join: Duration = 1800.0,
    window: Duration = 2.0,
    textfile: str = "",
) -> None:
    """Check that clients can write, and the health of members and load balancers. Fail with a sentence for each problem.

    The run commits a row to a table of the library, through the virtual IP. A dry run only logs in there, and asks each member
    whether it applies writes. Both take no lock, so they work during other runs. Exit code 3 means warnings: the newest backup is
    only on its member, binary logs are no longer copied, the time for an IST is short, a declared user cannot log in or has two
    passwords, members replicate without TLS, or the last `galera.compare_members` found a difference.

    Args:
        lost: Members that are lost.
        flow_control: Maximum share of time, 0 to 1, in which replication is paused.
        receive_queue: Maximum number of waiting write sets on a member. Donors are not checked.
        certification_failures: Maximum number of transactions that fail certification within the window.
        disk_free: Minimum free share of the data disk and of its inodes, 0 to 1.
        clock: Maximum difference between the members' clocks, in seconds.
        join: Maximum time for starting, joining, sending an SST or a backup, in seconds.
        window: Seconds over which events are counted.
        textfile: Folder of node_exporter's textfile collector on the members. Each member writes its metrics to galera.prom there.
    """
    thresholds = Thresholds(flow_control, receive_queue, certification_failures, disk_free, clock, join)
    if textfile:  # first, because a problem ends the chain
        states = run.read(bind(read_status, window=window), DB, name="metrics", allow_missing=True)
        count = count_problems(states, thresholds=thresholds, lost=lost)
        write = bind(write_metrics, folder=textfile, problems=count, window=window)
        # If a member cannot write, for example on a full disk, the checks must still follow.
        run.stage("write", [write], hosts(*states) - hosts(*lost), max_failures=len(states))

    stores = run.read(local_backups, DB, name="backups", allow_missing=True)
    run.warn(place_problems(stores))

    members = run.read(bind(metrics, window=window), DB, name="members", allow_missing=True)
    run.refuse([] if members.hosts else [NO_MEMBERS])
    view = _look_as_client(run, members)
    run.warn(login_warnings(view))
    if problems := unfinished_restore_problems(view.members):
        run.conclude(describe_effect(view), is_outage=view.is_outage)
        run.refuse(problems)
    if problems := metric_problems(members, thresholds=thresholds, lost=lost) + client_path_problems(view, lost):
        down = [name for name in members.hosts if name not in view.available]
        run.conclude(describe_effect(view), is_outage=view.is_outage, down=down)
        raise explain_problems(view, problems, lost=lost)
    run.refuse(stores.describe_missing(name) for name in stores.unreachable if name not in lost)
    for name, task in (("differences", list_recorded_differences), ("users", find_blocked_logins)):
        remarks = run.read(task, hosts(*view.available[:1]), name=name)
        run.refuse(remarks.missing_problems())
        for sentences in remarks.values():
            run.warn(sentences)
    run.warn(clear_text_problems(run, view.available))
    health = describe_health(members, thresholds)
    run.explain(health)
    ist_window, is_too_short = _ist_window(members)
    if is_too_short:
        run.warn([ist_window])
    elif ist_window:
        run.explain([ist_window])

    lines = {name: format_metrics(member) for name, member in members.items()}
    run.stage("summary", [bind(show_summary, lines=lines)], hosts(*lines))  # the report ends with these lines
    run.conclude(" ".join([describe_writes(view), *health]))


def _look_as_client(run: Run, measured: Survey[MemberMetrics]) -> ClientView:
    """Read the load balancers, and connect from them as a client. If none answers, the members do that."""
    members = Survey({name: one.member for name, one in measured.items()}, measured.missing, measured.hosts, measured.skipped)
    crowded = tuple(name for name, one in measured.items() if one.is_crowded)
    view = ClientView(members, commits=not run.dry_run, crowded=crowded)
    if LOADBALANCER.resolve(run.inventory):
        view = replace(view, balancers=run.read(backend_status, LOADBALANCER, name="load balancers", allow_missing=True))
    if view.balancers and not view.balancers.missing:  # a silent one may have the address, and is reported anyway
        view = replace(view, addresses=run.read(virtual_ip_status, LOADBALANCER, name="virtual IPs", allow_missing=True))
    if not view.available:
        return view
    passwords = run.read(read_heartbeat_password, hosts(*view.available), name="login", allow_missing=True)
    password = next(filter(None, passwords.values()), None)
    if password is None:
        return replace(view, attempts=Survey({}, passwords.missing))
    of_members = [name for name, state in view.balancers.items() if any(backend in members for _, backend in state.declared)]
    attempt = bind(try_as_client, password=password, commits=view.commits)
    return replace(view, attempts=run.read(attempt, hosts(*(of_members or view.available)), name="clients", allow_missing=True))


def read_status(task: Task, *, window: float) -> Result[tuple[MemberMetrics, BackupStore]]:
    """Read all that galera.status checks on this member."""
    return Node(task).result((metrics(task, window=window).value, local_backups(task).value))


def count_problems(survey: Survey[tuple[MemberMetrics, BackupStore]], *, thresholds: Thresholds, lost: Sequence[str]) -> int:
    """Count the problems and warnings of the cluster. Each member that answers writes this number with its own metrics."""
    members = Survey({name: one for name, (one, _) in survey.items()}, survey.missing, survey.hosts, survey.skipped)
    stores = Survey({name: store for name, (_, store) in survey.items()})
    problems = metric_problems(members, thresholds=thresholds, lost=lost) + place_problems(stores)
    ist_window, is_too_short = _ist_window(members)
    if is_too_short:
        problems.append(ist_window)
    return len(problems)


def _ist_window(survey: Survey[MemberMetrics]) -> tuple[str, bool]:
    return describe_ist_window(member.counters for member in survey.values() if member.counters)


def explain_problems(view: ClientView, problems: Sequence[str], *, lost: Sequence[str]) -> RefusedError:
    """Return the error for a cluster with problems. It begins with the members that serve clients, and ends with the remedy."""
    members = view.members
    advice = _start_advice(members, lost)
    silent = [name for name in members.unreachable if name not in lost]
    boot = [_boot_advice(silent)] if silent else []
    service = [] if view.is_outage and view.available else [_describe_service(members)]
    return RefusedError("\n".join([*service, *problems, *boot, *advice]), run=_remedy(view, has_stopped=bool(advice)))


def _boot_advice(silent: Sequence[str]) -> str:
    return f"Start {join_words(silent)} or repair the connection first, and then run galera.recover."


def _remedy(view: ClientView, *, has_stopped: bool) -> str:
    members = view.members
    for name in (*stalled_members(members), *list_expelled_members(members)):
        if not eviction_blockers(members, name):
            return f"galera.evict member={name}"
    is_left_desynced = any(member.is_idle_donor and member.desynced for member in members.values())
    if has_stopped or is_left_desynced or given_up_members(members):
        return "galera.recover"
    has_other_cause = stalled_members(members) or view.at_limit or view.is_drained
    is_path_broken = view.is_outage and view.available and not has_other_cause
    return "loadbalancer.deploy" if is_path_broken and view.balancers.hosts else ""


def describe_health(survey: Survey[MemberMetrics], thresholds: Thresholds) -> list[str]:
    """Describe a cluster without problems: how many members are Synced, which are donors, and which were not checked."""
    ignored = [f"{name} was not checked: {why}." for name, why in survey.missing.items()]
    donors = [f"{describe_state(name, one.member)}." for name, one in survey.items() if is_busy_donor(one, thresholds)]
    synced = len(survey) - len(donors)
    complete = "1 member is Synced" if synced == 1 else f"{synced} members are Synced"
    first = f"{complete}." if ignored else f"The cluster is complete: {complete}."
    drained = [f"{name} is drained." for name, one in survey.items() if one.member.is_drained]
    return [first, *donors, *drained, *ignored]


def _describe_service(survey: Survey[Member]) -> str:
    """Say which members serve clients now. This decides how urgent a problem is."""
    serving = [name for name, member in survey.items() if member.synced and not member.client_blockers]
    return f"Members that serve clients: {join_words(serving) or ('unknown' if survey.missing else 'none')}."


def _start_advice(survey: Survey[Member], lost: Sequence[str]) -> list[str]:
    """Say in one sentence how to start all members that are down."""
    down = [name for name, member in survey.items() if not member.running and name not in lost]
    if not down:
        return []
    it, name = ("it", down[0]) if len(down) == 1 else ("a member", "MEMBER")
    start = f"To start {join_words(down)}, run galera.recover."
    return [f"{start} To ignore {it} here, use lost={name}, or 'skip' in the inventory during maintenance."]


def show_summary(task: Task, *, lines: Mapping[str, str]) -> Result[str]:
    """Show the line of this member. No host is contacted."""
    node = Node(task)
    return node.result(lines[node.name])


def write_metrics(task: Task, *, folder: str, problems: int, window: float = 2.0) -> Result[str]:
    """Write this member's metrics for Prometheus into a folder on its host. Return their text.

    Raises:
        RefusedError: The folder does not exist.
    """
    node = Node(task)
    galera, _ = get_member_settings(node)
    text = format_prometheus(metrics(task, window=window).value, cluster=galera.cluster_name, name=node.name, problems=problems)
    write_textfile(node, folder, METRICS_FILE, text)
    return node.result(text)


def format_prometheus(one: MemberMetrics, *, cluster: str, name: str, problems: int) -> str:
    """Format metrics in Prometheus' text format. If the server does not answer, galera_up is 0 and its own metrics are missing."""
    wsrep, counters = one.member.wsrep, one.counters
    found: list[tuple[str, str, float]] = [
        ("galera_up", "The server answers SQL", float(wsrep is not None)),
        ("galera_status_problems", "Problems and warnings that galera.status found in the cluster", problems),
        ("galera_disk_free_bytes", "Free bytes on the data disk", one.disk_free),
        ("galera_disk_size_bytes", "Size of the data disk", one.disk_size),
        ("galera_clock_offset_seconds", "Difference to the clock of the monitoring machine", one.clock_offset),
        (
            "galera_transition_seconds",
            "Time since the member began to start, to join or to send an SST",
            one.transition_seconds,
        ),
    ]
    if wsrep is not None:
        found += [
            ("galera_primary", "The member is in the Primary component", float(wsrep.primary)),
            ("galera_synced", "The member is Primary, Synced, ready and connected", float(one.member.synced)),
            ("galera_cluster_size", "Number of members that this member lists", wsrep.size),
            ("galera_local_state", "wsrep_local_state", wsrep.state),
            ("galera_last_committed", "wsrep_last_committed", wsrep.position.seqno),
        ]
    if counters is not None:
        found += [
            ("galera_flow_control_paused_ratio", "Share of the window in which replication was paused", counters.flow_control),
            ("galera_receive_queue", "Write sets that wait for an applier", counters.receive_queue),
            ("galera_send_queue", "Write sets that wait for the network", counters.send_queue),
            ("galera_certification_failures", "Certification failures in the window", counters.certification_failures),
            ("galera_replicated", "Write sets sent in the window", counters.replicated),
            ("galera_uptime_seconds", "Time since the start of the server", counters.uptime),
        ]
    label = f'{{cluster="{cluster}",member="{name}"}}'
    return "".join(f"# HELP {key} {what}.\n# TYPE {key} gauge\n{key}{label} {_number(value)}\n" for key, what, value in found)


def _number(value: float) -> str:
    return str(int(value)) if value == int(value) else repr(value)
