"""`galera.upgrade`: upgrade the cluster to a new MariaDB release, one member at a time."""

from collections.abc import Collection, Sequence
from dataclasses import replace
from functools import partial

from nornir.core.task import Task

from nornir_stack import Check, MySqlClient, Node, Result, Run, Survey, UsageError, bind, chain
from nornir_stack.tasks.galera.backup import backup_after_change, backup_before_change
from nornir_stack.tasks.galera.backups.catalog import unread_store_problems
from nornir_stack.tasks.galera.backups.observe import choose_place
from nornir_stack.tasks.galera.backups.same_release import release_of
from nornir_stack.tasks.galera.check_tls import tls_preflight
from nornir_stack.tasks.galera.list_backups import read_stores
from nornir_stack.tasks.galera.member.declared import DB, experimental_blockers, serves_cloud
from nornir_stack.tasks.galera.member.observe import get_member_settings, read_member, require_no_leftovers
from nornir_stack.tasks.galera.member.time_limits import RETURN_SECONDS
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.tasks.galera.planning.restart_order import RestartStep, stop_blockers
from nornir_stack.tasks.galera.planning.upgrade_blockers import (
    SNAPSHOT_ISOLATION,
    UpgradePreflight,
    downgrade_problems,
    format_release,
    refuse_upgrade,
    unsupported_path_problems,
    upgrade_blockers,
    upgrade_warnings,
)
from nornir_stack.tasks.galera.planning.upgrade_order import (
    NO_RELEASE,
    UpgradeState,
    before_repositories,
    down_until_upgrade,
    member_preflights,
    none_upgraded,
    plan_upgrade_order,
)
from nornir_stack.tasks.galera.settings import LIBRARY_TLS
from nornir_stack.tasks.galera.setup.my_cnf import quote_value
from nornir_stack.tasks.galera.setup.package_upgrade import read_upgrade, replace_server
from nornir_stack.tasks.galera.setup.refused_options import normalize_name
from nornir_stack.tasks.galera.setup.repository import configure_repository
from nornir_stack.tasks.galera.steps.checks import check_replication
from nornir_stack.tasks.galera.steps.drain_and_restart import member_chain
from nornir_stack.tasks.galera.steps.read_restart_facts import observe_target
from nornir_stack.tasks.galera.steps.read_upgrade_facts import observe_preflight
from nornir_stack.tasks.loadbalancer.door import LOADBALANCER

_PREFLIGHT_SECONDS = 300.0  # package managers may answer slowly
# innodb_fast_shutdown: 0 merges the change buffer and purges everything, 1 writes all pages. Never 2: a new release cannot read the
# old redo log.
_MERGE_ALL, _WRITE_PAGES = 0, 1
# my.cnf.j2 sets these only for MariaDB 10.11. Later releases create a certificate of their own.
_CLIENT_TLS = {"ssl_ca": LIBRARY_TLS.ca, "ssl_cert": LIBRARY_TLS.cert, "ssl_key": LIBRARY_TLS.private_key}


@chain("galera.upgrade", hosts=DB | LOADBALANCER)
def upgrade(run: Run, *, backup_first: bool = True, folder: str = "", storage_host: str = "") -> None:
    """Upgrade the cluster to the release in the inventory, one member at a time.

    Set the release first: `galera: release: {version: '11.8'}`. The preflight of all members checks their options, plugins, tables,
    packages and disk space. Then each member is drained, upgraded, and returned to service, and the member that takes the writes is
    last. The first problem ends the run, and the other members keep serving clients. A new run continues there. A downgrade is not
    possible, so a full backup is taken first. The new release cannot restore older backups, so another one follows at the end.

    Args:
        backup_first: False skips the first backup.
        folder: Folder of the backup. The default is `schedule.backup_folder`, or else /var/backups/galera.
        storage_host: Host that stores the backup. The default is `schedule.backup_host`, or else the member that it is from.
    """
    run.refuse(experimental_blockers(run.inventory, "upgrades to another release", "Follow the manual of that product."))
    tls_preflight(run)
    observe = bind(observe_upgrade).with_timeout(_PREFLIGHT_SECONDS)
    survey = run.read(observe, DB | LOADBALANCER, name="members", allow_missing=True)
    early = before_repositories(survey)
    first_steps = plan_upgrade_order(early)  # it refuses before the first change
    is_due = bool(first_steps)
    needs_backup = backup_first and is_due and none_upgraded(survey)
    folder, storage_host = choose_place(run.inventory, folder, storage_host)
    first_backup = partial(_back_up_first, run, first_steps, early, folder=folder, storage_host=storage_host)

    if is_due and not all(preflight.has_repository for preflight in member_preflights(early).values()):
        run.explain(["First configure the package repositories of the new release."])
        if needs_backup:  # now, because it uses the tools of the old release
            first_backup()
            needs_backup = False
        run.stage("repositories", [configure_repository], DB)
        survey = run.read(observe, DB | LOADBALANCER, name="check again", allow_missing=True)

    steps = plan_upgrade_order(survey)
    if not steps:
        run.explain(["All members run the release in the inventory."])
        _protect_new_release(run, survey, folder=folder, storage_host=storage_host)
        return
    run.explain(describe_upgrade(steps, survey))
    if needs_backup:
        first_backup()
    for position, step in enumerate(steps):
        waiting = down_until_upgrade(steps[position + 1 :], survey)
        run.include(member_chain(step, command="galera.upgrade", upgrade=upgrade_release, waiting=waiting))
    run.include(check_replication())
    _protect_new_release(run, survey, folder=folder, storage_host=storage_host)


def _back_up_first(
    run: Run, steps: Sequence[RestartStep], survey: Survey[UpgradeState], *, folder: str, storage_host: str
) -> None:
    """Take a backup, and wait until the load balancers use its member again. They take it for down during the backup."""
    run.include(backup_before_change(folder=folder, storage_host=storage_host))
    blockers = partial(stop_blockers, name=steps[0].name, waiting=tuple(down_until_upgrade(steps[1:], survey)))
    is_back = Check(observe_target, blockers, DB | LOADBALANCER, timeout=RETURN_SECONDS)
    run.stage("wait for the load balancers", [], DB, after=is_back)


def _protect_new_release(run: Run, survey: Survey[UpgradeState], *, folder: str, storage_host: str) -> None:
    """Take a backup if the cluster has backups, but none that its new release can restore."""
    release = format_release(next(state.release for state in survey.values() if state.release))
    stores = read_stores(run, folder=folder, storage_host=storage_host)
    releases = {release_of(one.server) for store in stores.values() for one in store.backups}
    if release not in releases and (releases or unread_store_problems(stores)):
        unfinished = f"All members are upgraded, but MariaDB {release} cannot restore the older backups. Run galera.backup."
        run.include(backup_after_change(folder=folder, storage_host=storage_host, unfinished=unfinished))


def observe_upgrade(task: Task) -> Result[UpgradeState]:
    """Read the state of a member or a load balancer. If the inventory has a release, include the upgrade preflight."""
    node = Node(task)
    target = observe_target(task).value
    if node.name not in DB.resolve(task.nornir.inventory) or get_member_settings(node)[0].release is None:
        return node.result(UpgradeState(target))
    return node.result(UpgradeState(target, _read_preflight(node), declared_release(node)))


def _read_preflight(node: Node) -> UpgradePreflight:
    preflight = without_client_tls(observe_preflight(node.task).value, get_member_settings(node)[0].server_options)
    if isolation := _missing_isolation(node, preflight.options):
        return replace(preflight, options={**preflight.options, SNAPSHOT_ISOLATION: isolation})
    return preflight


def _missing_isolation(node: Node, options: Collection[str]) -> str:
    """Return the inventory's value of innodb_snapshot_isolation, if the server's `options` lack it and our file can take it."""
    galera, product = get_member_settings(node)
    declared = {normalize_name(name): str(value) for name, value in galera.server_options.items()}
    value = declared.get(SNAPSHOT_ISOLATION, "OFF" if serves_cloud(node.task.nornir.inventory) else "")
    if SNAPSHOT_ISOLATION in options or not value or node.file_state(product.config) is None:
        return ""
    return value


def _write_isolation(node: Node, member: Member) -> None:
    """Add only this option. Other edits of the inventory need the checks of `galera.deploy`."""
    _, product = get_member_settings(node)
    if isolation := _missing_isolation(node, member.options):
        lines = f"\n[mysqld]\nloose_{SNAPSHOT_ISOLATION} = {quote_value(isolation)}\n"
        node.write_file(product.config, f"{node.read_file(product.config)}{lines}")


def without_client_tls(preflight: UpgradePreflight, declared: Collection[str]) -> UpgradePreflight:
    """Keep only those options of the old release that the operator must move. `declared` are the names in `server_options`."""
    declared = {name.replace("-", "_") for name in declared}
    harmless = {name for name, path in _CLIENT_TLS.items() if name in declared or preflight.options.get(name) == path}
    return replace(preflight, release_options=tuple(name for name in preflight.release_options if name not in harmless))


def declared_release(node: Node) -> tuple[int, int]:
    """Return the release that the inventory declares for this member."""
    galera, _ = get_member_settings(node)
    if galera.release is None:
        raise UsageError(f"{node.name}: {NO_RELEASE}")
    major, minor = galera.release.version.split(".")
    return int(major), int(minor)


def describe_upgrade(steps: Sequence[RestartStep], survey: Survey[UpgradeState]) -> list[str]:
    """Say why each member gets its turn, and what changes with the new release."""
    release = next(state.release for state in survey.values() if state.release)
    reasons = [f"{step.why}." for step in steps]
    return [*reasons, *upgrade_warnings(member_preflights(survey), release)]


def upgrade_release(task: Task) -> Result[Member]:
    """Upgrade this member to the release in the inventory, and restart it.

    A crashed member first replays its redo log with the old release.

    Raises:
        RefusedError: A check of the preflight fails now, or the new server rejects the configuration.
    """
    node = Node(task)
    now = read_member(node)
    require_no_leftovers(node, now)
    preflight = _read_preflight(node)
    preflight = replace(preflight, has_repository=preflight.has_repository or not node.dry_run)
    release = declared_release(node)
    member = {node.name: preflight}
    refuse_upgrade(
        downgrade_problems(member, release) or unsupported_path_problems(member, release) or upgrade_blockers(member, release)
    )
    on_disk, running = preflight.on_disk, preflight.running
    if on_disk and running and on_disk.release == running.release == release:
        return node.result(now)
    packages = read_upgrade(node)
    _write_isolation(node, now)
    if now.running:
        mode = _WRITE_PAGES if preflight.change_buffering == "none" else _MERGE_ALL
        description = f"innodb_fast_shutdown = {mode}"
        MySqlClient(node).change("SET GLOBAL innodb_fast_shutdown = %s", mode, description=description, idempotent=True)
    replace_server(node, now, packages)
    return node.result(lambda: read_member(node))
