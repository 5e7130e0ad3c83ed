"""Tasks that start, stop and change a member. Each reads its state first. `planning.bootstrap` decides who is bootstrapped."""

from nornir.core.task import Task

from nornir_stack import DatabaseError, MySqlClient, Node, RefusedError, Result, command, join_words, read_script, refuse, sh
from nornir_stack.tasks.galera.member.datadir import archive_datadir, archive_grastate, set_safe_to_bootstrap
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.disk_space import start_blockers
from nornir_stack.tasks.galera.member.inspect_links import inspect_member
from nornir_stack.tasks.galera.member.observe import (
    forget_position,
    get_member_settings,
    read_member,
    require_no_leftovers,
    require_position,
)
from nornir_stack.tasks.galera.member.position import run_wsrep_recover
from nornir_stack.tasks.galera.member.server_unit import (
    run_while_progressing,
    start_service,
    stop_service,
    wait_for_mariadb_upgrade,
    wait_for_transition,
)
from nornir_stack.tasks.galera.member.time_limits import REMERGE_SECONDS
from nornir_stack.tasks.galera.planning.health import describe_state
from nornir_stack.tasks.galera.planning.member import Member, Position
from nornir_stack.tasks.galera.planning.plan import BootstrapTarget
from nornir_stack.tasks.galera.planning.stalls import must_be_killed
from nornir_stack.tasks.loadbalancer.door import health_check_ports

_KILL_STALE_SST = read_script("kill_stale_sst.sh")
# An SST keeps the certificates, which belong to the member.
_EMPTY_DATADIR = "find -H \"$1\" -mindepth 1 -maxdepth 1 ! -name lost+found ! -name '*.pem' -exec rm -rf -- {} +"
# A server that looks for a component ignores SIGTERM, and systemd would wait 15 minutes. It has not opened its data yet.
_KILL = read_script("kill_server.sh")
_SET_PC_BOOTSTRAP = "SET GLOBAL wsrep_provider_options = 'pc.bootstrap=YES'"
_SET_PC_BOOTSTRAP_PLUGIN = "SET GLOBAL wsrep_provider_pc_bootstrap = ON"
# The provider refused the option: ER_WRONG_ARGUMENTS, or ER_WRONG_VALUE_FOR_VAR (sql/wsrep_plugin.cc) with the plugin.
_OPTION_REFUSED = frozenset({1210, 1231})


def bootstrap(task: Task, *, target: BootstrapTarget) -> Result[Member]:
    """Start this member as the first of its cluster.

    Raises:
        RefusedError: The member has changed since the plan was made, or the server of another member answers.
    """
    node = Node(task)
    _require_target(node, target)
    now = read_member(node, ask=DB.resolve(task.nornir.inventory))
    if now.primary:
        return node.result(now)
    if now.answers and not node.dry_run:  # in a dry run the members that will stop first are still running
        others = join_words(dict.fromkeys(name for name, _ in now.answers))
        raise RefusedError(f"{node.name}: the database server of {others} is alive, so no member may be bootstrapped.")
    if now.running:
        raise RefusedError(f"{describe_state(node.name, now)}, but was down when the plan was made. Run the command again.")
    # The operator may have chosen data that Galera marked as unsafe.
    here = now.recovered_position if now.state_unsafe and now.recovered_position else now.position
    require_position(node, here, target.position)
    galera, product = get_member_settings(node)
    if not now.has_data:
        initialize = sh(galera.vendor.initialize, galera.datadir, label=f"initialize {galera.datadir}")
        node.change(initialize, diff=f"+system tables in {galera.datadir}")
    set_safe_to_bootstrap(node, now, safe=True)
    run_while_progressing(node, command(*product.bootstrap), diff=f"+{node.name} starts a cluster")
    wait_for_mariadb_upgrade(node)
    return node.result(lambda: read_member(node))


def _require_target(node: Node, target: BootstrapTarget) -> None:
    if target.host != node.name:
        raise RefusedError(f"{node.name}: the plan bootstraps {target.host}, not this host. Run the command again.")


def stop(task: Task, *, has_waited: bool = False) -> Result[None]:
    """Stop a member that is in no Primary component. Skip a member that has found the cluster meanwhile.

    A server in a crash loop looks for moments like one that starts, so its start is waited for.

    Args:
        has_waited: The step before has given the server its time to find a Primary component.
    """
    node = Node(task)
    now = read_member(node)
    if not (has_waited and now.seeks_component):
        now = wait_for_transition(node, has_primary=False)
    if now.primary or (now.starting and not now.seeks_component):
        return node.skipped(f"{describe_state(node.name, now)}: it found the cluster by itself.")
    _, product = get_member_settings(node)
    if now.seeks_component:
        description = f"kill {join_words(product.units)}, which ignores a normal stop while it looks for a Primary component"
        node.change(sh(_KILL, *product.units), description=description, idempotent=True)
    elif now.running:
        stop_service(node, *product.units)
    return node.result()


def evict_member(task: Task) -> None:
    """Drain and stop this member. Kill its server if a normal stop would hang."""
    node = Node(task)
    _, product = get_member_settings(node)
    diff = f"-{node.name} serves clients"
    if must_be_killed(inspect_member(task).value):
        description = f"kill {product.unit}, which would not finish a normal stop"
        node.change(sh(_KILL, *product.units), description=description, diff=diff, idempotent=True)
    else:
        run_while_progressing(node, command("systemctl", "stop", *product.units), diff=diff, drained=True)


def discard_data(task: Task, *, keep: bool = True) -> None:
    """Stop this member and empty its data directory, so that it gets a full copy.

    Args:
        keep: Rename the directory. False deletes its files.
    """
    node = Node(task)
    now = read_member(node)
    galera, product = get_member_settings(node)
    diff = f"-{node.name} runs"
    if now.wsrep:
        run_while_progressing(node, command("systemctl", "stop", *product.units), diff=diff, drained=True)
    elif now.running:
        description = f"kill {product.unit}, which ignores a normal stop while it looks for a Primary component"
        node.change(sh(_KILL, *product.units), description=description, diff=diff, idempotent=True)
    if not node.dry_run and read_member(node).running:
        raise RefusedError(f"{node.name}: a server still runs outside of {product.unit}. Stop it, and run the command again.")
    if keep:
        archive_datadir(node)
    else:
        _empty_datadir(node, f"delete the old data in {galera.datadir}")
    forget_position(node)


def _empty_datadir(node: Node, description: str) -> None:
    datadir = get_member_settings(node)[0].datadir
    node.change(sh(_EMPTY_DATADIR, datadir, label=description), description=description, diff=f"-{datadir}/*", idempotent=True)


def resync(task: Task) -> Result[Member]:
    """Return this member to flow control. Wait until it has caught up."""
    node = Node(task)
    MySqlClient(node).change("SET GLOBAL wsrep_desync = OFF", idempotent=True)
    return node.result(lambda: wait_for_transition(node))


def wait_until_settled(task: Task, *, has_primary: bool = True) -> Result[Member]:
    """Wait while a member starts or receives data, as long as it makes progress.

    Args:
        has_primary: A Primary component exists. Otherwise a server that looks for one is left to the next step.

    Raises:
        RefusedError: The member makes no progress. It is left as it is.
    """
    node = Node(task)
    now = wait_for_transition(node, has_primary=has_primary)
    if now.starting and not node.dry_run and (has_primary or not now.seeks_component):
        raise RefusedError(
            f"{describe_state(node.name, now)}, but makes no progress. Read its error log, and that of its donor."
        )
    return node.result(now)


def wait_for_remerge(task: Task) -> Result[Member]:
    """Give a non-Primary member time to find the others, as it does after a partition.

    Without this wait, a member could be made Primary while the others regain a majority by themselves. When two Primary components
    meet, the one with the older view aborts ("aborting due to conflicting prims", gcomm/src/pc_proto.cpp).
    """
    node = Node(task)
    now = node.wait_until(
        "it is in a Primary component",
        lambda: read_member(node),
        lambda member: not member.non_primary,
        timeout=REMERGE_SECONDS,
        check=False,
    )
    return node.result(now)


def promote(task: Task, *, target: BootstrapTarget) -> Result[Member]:
    """Make the running component of this member Primary (pc.bootstrap). It keeps its gcache, so others can join by IST.

    If the wsrep-provider plugin is loaded (MariaDB 11.8), each provider option is a variable. Setting them as one string fails with
    ERROR 1210, "wsrep_provider_options cannot be changed while the wsrep-provider plugin is loaded".

    Raises:
        RefusedError: The member has changed since the plan was made.
    """
    node = Node(task)
    _require_target(node, target)
    now = read_member(node)
    if now.primary:
        return node.result(now)
    if not now.non_primary:
        raise RefusedError(f"{describe_state(node.name, now)}. Only a running non-Primary member can become Primary.")
    require_position(node, now.position, target.position)
    try:
        statement = _SET_PC_BOOTSTRAP_PLUGIN if now.provider_plugin else _SET_PC_BOOTSTRAP
        MySqlClient(node).change(statement, description=f"make the component of {node.name} Primary")
    except DatabaseError as error:
        # The provider refuses the option while members are finding each other. The check after this stage sees the result.
        if error.code not in _OPTION_REFUSED:
            raise
    return node.result(lambda: read_member(node))


def join(task: Task, *, seen: Position, by_rsync: bool = False) -> Result[Member]:
    """Start this member, so that it joins the running cluster. Return when the server is ready.

    An SST may replace the member's data, so its position must still be the planned one (`seen`).

    Members with prepared XA transactions always take an SST. No other member has these transactions, and their row locks survive a
    restart. They would block the member's appliers forever, and by flow control the whole cluster (measured, MariaDB 10.11).

    Args:
        by_rsync: Prefer rsync to mariabackup for this SST. It blocks the donor, so the cluster must not have clients yet.
    """
    node = Node(task)
    now = read_member(node)
    if now.running:
        return node.result(now)
    require_no_leftovers(node, now)
    require_position(node, now.position, seen)
    prepare_to_join(node, now)
    _, product = get_member_settings(node)
    return start_service(node, product.unit, diff=f"+{node.name} joins", by_rsync=by_rsync and product.forms_by_rsync)


def prepare_to_join(node: Node, now: Member) -> None:
    """Clean up a member that is down, so that it can join.

    Remove what an interrupted SST left. After a crash, replay InnoDB's log. With prepared XA transactions, force an SST.
    """
    _kill_stale_sst(node, now)
    datadir = get_member_settings(node)[0].datadir
    if now.is_partial_sst:
        _empty_datadir(node, f"remove the rest of an interrupted SST from {datadir}")
        return
    may_have_xa = now.ran_without_galera and now.position.is_known and now.recovered_position is None
    if (
        now.needs_wsrep_recover or may_have_xa
    ) and not node.dry_run:  # a dry run would end here, and not show that the member joins
        try:
            now = run_wsrep_recover(node, now)
        except RefusedError as error:
            raise RefusedError(
                f"{error}\nIf the data cannot be repaired, move {datadir} away and run galera.replace_member member={node.name}."
                " The member then takes an SST."
            ) from None
    if now.prepared_xa and now.grastate is not None:
        archive_grastate(node, now, lost=f"{now.prepared_xa} prepared XA transactions that exist only on {node.name}")


def _kill_stale_sst(node: Node, now: Member) -> None:
    """Free the SST port. Otherwise a donor would send its data to the old process, and the new one could not listen."""
    if not now.stale_sst_listeners:
        return
    refuse(start_blockers(node.name, now))
    pids = [str(pid) for pid, _ in now.stale_sst_listeners]
    names = ", ".join(f"{program} (PID {pid})" for pid, program in now.stale_sst_listeners)
    what = f"kill {names}, left from an interrupted SST"
    node.change(sh(_KILL_STALE_SST, *pids, label=what), description=what, idempotent=True)


def restart_without_bootstrap(task: Task, *, bootstrapped: bool = False) -> Result[Member]:
    """Restart a member that was started in bootstrap mode, so that it is a member like the others.

    It is in service until then, so its drain flag first makes load balancers send clients elsewhere.

    Args:
        bootstrapped: An earlier stage bootstraps this member. A dry run then shows the restart, although no server runs.
    """
    node = Node(task)
    now = read_member(node)
    if not now.in_bootstrap_mode and not (bootstrapped and node.dry_run):
        return node.result(now)
    require_no_leftovers(node, now)
    _, product = get_member_settings(node)
    drained = bool(health_check_ports(task.host, task.nornir.inventory))
    if product.bootstrap_unit:
        stopping = command("systemctl", "stop", product.bootstrap_unit)
        run_while_progressing(node, stopping, diff=f"-{node.name} in service", drained=drained)
        drained = False
    return start_service(node, product.unit, verb="restart", diff=f"+{node.name} restarts normally", drained=drained)
