"""`galera.upgrade`: upgrade the cluster to a new MariaDB release, one member at a time."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Any

from nornir_stack import Chain, MySqlClient, Node, Plan, Stage, UsageError, bind
from nornir_stack.tasks.galera.backup import backup_before_change
from nornir_stack.tasks.galera.backups.catalog import FOLDER
from nornir_stack.tasks.galera.checks import replication_checks
from nornir_stack.tasks.galera.member.observe import get_member_settings, read_member, require_no_leftovers
from nornir_stack.tasks.galera.planning.compatibility import (
    downgrade_problems,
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
from nornir_stack.tasks.galera.restart_preflight import observe_target
from nornir_stack.tasks.galera.rolling import member_chain
from nornir_stack.tasks.galera.setup.package_upgrade import read_upgrade, replace_server
from nornir_stack.tasks.galera.setup.repository import configure_repository
from nornir_stack.tasks.galera.tls_check import tls_preflight
from nornir_stack.tasks.galera.upgrade_preflight import observe_preflight
from nornir_stack.tasks.galera.vendors import DB
from nornir_stack.tasks.loadbalancer.settings import LOADBALANCER

if TYPE_CHECKING:
    from collections.abc import Sequence

    from nornir.core.task import Task

    from nornir_stack import Result, Survey
    from nornir_stack.tasks.galera.planning.member import Member

_PREFLIGHT_SECONDS = 300.0  # package managers may answer slowly
# innodb_fast_shutdown: 0 merges the change buffer and purges everything, 1 writes all pages. Never 2: a new release cannot read the
# old redo log.
_MERGE_ALL, _WRITE_PAGES = 0, 1


def upgrade(*, backup_first: bool = True, folder: str = FOLDER, storage_host: str = "") -> Chain:
    """Upgrade the cluster to the release in the inventory, one member at a time.

    Set the release first: `galera: release: {version: '11.8'}`. The preflight of all members checks their options, plugins, tables,
    packages and disk space. Then each member is drained, upgraded, and returned to service, and the member that takes the writes is
    last. The first problem ends the run, and the other members keep serving clients. A new run continues there. A downgrade is not
    possible, so a full backup is taken first.

    Args:
        backup_first: False skips the backup.
        folder: Folder of the backup.
        storage_host: Host that stores the backup. The default is the member that it is from.
    """
    backups = [backup_before_change(folder=folder, storage_host=storage_host)] if backup_first else []
    observe = bind(observe_upgrade).with_timeout(_PREFLIGHT_SECONDS)
    decide = partial(plan_upgrade, backups=backups)
    return Chain("galera.upgrade", tls_preflight(), Plan("members", observe, decide, DB | LOADBALANCER))


def observe_upgrade(task: Task) -> Result[UpgradeState]:
    """Read the state of a member or a load balancer. If the inventory has a release, include the upgrade preflight."""
    node = Node(task)
    target = observe_target(task).value
    if node.name not in DB.resolve(task.nornir.inventory) or get_member_settings(node)[0].release is None:
        return node.result(UpgradeState(target))
    return node.result(UpgradeState(target, observe_preflight(task).value, declared_release(node)))


def declared_release(node: Node) -> tuple[int, int]:
    """Return the release that the inventory declares for this member."""
    galera, _ = get_member_settings(node)
    if galera.release is None:
        raise UsageError(f"{node.name}: {NO_RELEASE}")
    major, minor = galera.release.version.split(".")
    return int(major), int(minor)


def plan_upgrade(survey: Survey[UpgradeState], *, backups: Sequence[Plan[Any]]) -> Chain:
    """Check all members before the first change, then plan the backup and the package repositories.

    The backup uses the tools of the old release, so it is first. If the repositories change, a second preflight follows.
    """
    early = before_repositories(survey)
    if not plan_upgrade_order(early):
        return plan_members(survey)
    first = backups if none_upgraded(survey) else ()
    if all(one.has_repository for one in member_preflights(early).values()):
        return plan_members(survey, first=first)
    again = Plan("check again", bind(observe_upgrade).with_timeout(_PREFLIGHT_SECONDS), plan_members, DB | LOADBALANCER)
    repositories = Stage("repositories", [configure_repository], DB)
    return Chain(
        "repositories", *first, repositories, again, reasons=["First configure the package repositories of the new release."]
    )


def plan_members(survey: Survey[UpgradeState], *, first: Sequence[Plan[Any]] = ()) -> Chain:
    """Build a chain for each member that is not on the new release."""
    steps = plan_upgrade_order(survey)
    if not steps:
        return Chain("no change", reasons=["All members run the release in the inventory."])
    release = next(one.release for one in survey.values() if one.release)
    warnings = upgrade_warnings(member_preflights(survey), release)
    chains = [
        member_chain(
            step,
            command="galera.upgrade",
            upgrade=upgrade_release,
            waiting=down_until_upgrade(steps[position + 1 :], survey),
        )
        for position, step in enumerate(steps)
    ]
    reasons = [*(f"{step.why}." for step in steps), *warnings]
    return Chain("upgrade", *first, *chains, *replication_checks(), reasons=reasons)


def upgrade_release(task: Task) -> Result[Member]:
    """Upgrade this member to the release in the inventory, and restart it.

    A crashed member first replays its redo log with the old release.

    Raises:
        RefusedError: A check of the preflight fails now, or the new server rejects the configuration.
    """
    node = Node(task)
    now = read_member(node)
    require_no_leftovers(node, now)
    preflight = observe_preflight(task).value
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
    if now.running:
        mode = _WRITE_PAGES if preflight.change_buffering == "none" else _MERGE_ALL
        description = f"innodb_fast_shutdown = {mode}"
        MySqlClient(node).change("SET GLOBAL innodb_fast_shutdown = %s", mode, description=description, idempotent=True)
    replace_server(node, now, packages)
    return node.result(lambda: read_member(node))
