"""Restore a backup next to the data of a member, for a private server. The cluster continues to serve."""

from __future__ import annotations

from dataclasses import dataclass

from nornir_stack import Node, RefusedError, Stage, Survey, bind, hosts, sh
from nornir_stack.tasks.galera.backups.catalog import BUCKET, DATA, Backup, newest_backup, restore_chain
from nornir_stack.tasks.galera.backups.lineage import choose_cluster
from nornir_stack.tasks.galera.backups.plan import rolling_targets
from nornir_stack.tasks.galera.backups.restore_plan import (
    RestoreInputs,
    backup_places,
    member_survey,
    require_password,
    require_space,
)
from nornir_stack.tasks.galera.backups.restore_run import UNIT, create_staging, decrypt_stages, staging_folder, transfer_stages
from nornir_stack.tasks.galera.backups.run import install_tools
from nornir_stack.tasks.galera.planning.restart_order import current_writers
from nornir_stack.tasks.system.transfer import RECEIVE_UNIT, new_tls_identity

_REMOVE = 'systemctl stop -- "$2" "$3" 2>/dev/null; rm -rf -- "$1"'


@dataclass(frozen=True)
class PrivateRestore:
    """A restore next to the data of a member. The cluster continues to serve.

    Attributes:
        backups: A full backup, then its increments.
        place: The host that has them, or the bucket.
    """

    backups: tuple[Backup, ...]
    place: str
    member: str

    @property
    def label(self) -> str:
        return self.backups[-1].label


def choose_private_restore(survey: Survey[RestoreInputs], label: str = "") -> PrivateRestore:
    """Choose the backup, by default the newest, and a member without writes. Raise RefusedError if there is none."""
    stores = choose_cluster(backup_places(survey), label)
    found = newest_backup(stores, label)
    if found is None:
        problems = [f"{problem}." for store in stores.values() for problem in store.unreadable]
        raise RefusedError(
            " ".join([*problems, f"There is no restorable backup{label and ' ' + label}. See galera.list_backups."])
        )
    place, backup = found
    members = member_survey(survey)
    writers = current_writers(rolling_targets(Survey({host: one.inputs for host, one in survey.items()})))
    synced = [host for host, one in members.items() if one.synced]
    usable = [host for host in synced if host not in writers] or synced
    if not usable:
        raise RefusedError("No member is Synced. See galera.status.")
    member = next((host for host in (place, backup.member) if host in usable), usable[-1])
    if survey[member].staged:
        raise RefusedError(f"{member} has the prepared data of an unfinished galera.restore. Complete that first.")
    backups = restore_chain(backup, stores[place].backups) or ()
    require_password(survey, member, backups)
    require_space(survey, member, backups)
    return PrivateRestore(backups, place, member)


def private_restore_stages(plan: PrivateRestore, *, folder: str) -> list[Stage]:
    """Bring the backups to the staging folder of the member."""
    identity = new_tls_identity()
    bases = [f"{one.label}/{name}" for one in plan.backups[:-1] for name in (f"{DATA}*", "files.sha256")]
    size = sum(backup.size for backup in plan.backups)
    return [
        Stage("install tools", [bind(install_tools, receiver=plan.member)], hosts(*({plan.member, plan.place} - {BUCKET}))),
        Stage("create staging folder", [create_staging], hosts(plan.member)),
        *transfer_stages(plan.place, plan.member, "backup", identity, folder=folder, paths=(*bases, plan.label), size=size),
        *decrypt_stages(plan.member, plan.backups),
    ]


def remove_staging(node: Node) -> None:
    """Stop the private server, and delete the staging folder."""
    stage = staging_folder(node)
    if node.file_state(stage) is not None:
        node.change(sh(_REMOVE, stage, UNIT, RECEIVE_UNIT, label=f"delete {stage}"), idempotent=True)
