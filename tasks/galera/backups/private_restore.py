"""Restore a backup next to the data of a member, for a private server. The cluster continues to serve."""

from dataclasses import dataclass

from nornir_stack import RefusedError, Survey
from nornir_stack.tasks.galera.backups.backup_plan import rolling_targets
from nornir_stack.tasks.galera.backups.catalog import Backup, BackupStore
from nornir_stack.tasks.galera.backups.choose_backup import LogsByCluster, Recovery, choose_backup, plan_recovery
from nornir_stack.tasks.galera.backups.choose_cluster import choose_cluster
from nornir_stack.tasks.galera.backups.point_in_time import Target
from nornir_stack.tasks.galera.backups.restore_plan import RestoreInputs, backup_places, live_logs, member_survey, require_space
from nornir_stack.tasks.galera.backups.same_release import require_release
from nornir_stack.tasks.galera.planning.restart_order import current_writers


@dataclass(frozen=True)
class PrivateRestore:
    """A restore next to the data of a member. The cluster continues to serve."""

    recovery: Recovery
    member: str

    @property
    def label(self) -> str:
        """That of the backup."""
        return self.recovery.backup.label


def choose_private_restore(survey: Survey[RestoreInputs], label: str, target: Target) -> PrivateRestore:
    """Choose the backup, by default the newest, and a member without writes. Raise RefusedError if there is none."""
    stores, live = choose_cluster(backup_places(survey), label), live_logs(survey)
    return _plan(survey, stores, live, choose_backup(stores, live, label, target), target)


def choose_drill(survey: Survey[RestoreInputs]) -> PrivateRestore:
    """Choose the newest backup with all logs after it. If they are streamed, use these copies, as after the loss of all members."""
    stores, live = choose_cluster(backup_places(survey)), live_logs(survey)
    _, backup = choose_backup(stores, live, "", Target())
    if backup.is_streamed or any(store.list_streams(backup.label) for store in stores.values()):
        live = {}
    target = Target(is_latest=backup.binlog in backup.logs)
    return _plan(survey, stores, live, choose_backup(stores, live, backup.label, target), target)


def _plan(
    survey: Survey[RestoreInputs], stores: Survey[BackupStore], live: LogsByCluster, choice: tuple[str, Backup], target: Target
) -> PrivateRestore:
    place, backup = choice
    members = member_survey(survey)
    writers = current_writers(rolling_targets(Survey({host: one.inputs for host, one in survey.items()})))
    synced = [host for host, one in members.items() if one.synced]
    usable = [host for host in synced if host not in writers] or synced
    if not usable:
        raise RefusedError(" ".join(["No member is Synced. See galera.status.", *survey.missing_problems()]))
    member = next((host for host in (place, backup.member) if host in usable), usable[-1])
    if survey[member].staged:
        raise RefusedError(f"{member} has the prepared data of an unfinished galera.restore. Complete that first.")
    recovery = plan_recovery(stores, live, choice, target, password_id=survey[member].inputs.password_id)
    require_release(backup, member, members[member])
    require_space(survey, member, recovery)
    return PrivateRestore(recovery, member)
