"""A backup of the cluster as a part of a larger one, which has its own store and its own expiry."""

from collections.abc import Callable
from dataclasses import dataclass

from nornir_stack import Chain, LaterFormatError, Node, Run
from nornir_stack.tasks.galera.backup import backup_chain, read_backup_hosts
from nornir_stack.tasks.galera.backups.backup_plan import BackupPlan, choose_source, rolling_targets
from nornir_stack.tasks.galera.backups.catalog import MANIFEST, cluster_folder, parse_manifest
from nornir_stack.tasks.galera.compare_members import compare
from nornir_stack.tasks.galera.comparison.compare import Comparison
from nornir_stack.tasks.galera.planning.restart_order import member_survey


@dataclass(frozen=True)
class EmbeddedBackup:
    """A planned full backup, which `steps` leave on its member. `timeline` is the UUID of the cluster."""

    plan: BackupPlan
    timeline: str
    comparison: Comparison
    steps: Chain


def plan_embedded_backup(run: Run, folder: str) -> EmbeddedBackup:
    """Choose a member that agrees with the majority. Raise RefusedError if none can take the backup."""
    survey = read_backup_hosts(run, "databases", folder=folder, storage_host="")
    members = member_survey(rolling_targets(survey))
    comparison = compare(run, members, quick=True)
    plan = choose_source(survey, avoid=comparison.odd_members)
    return EmbeddedBackup(plan, members[plan.member].position.uuid, comparison, backup_chain(survey, plan, folder=folder))


def manifest_problem(node: Node, folder: str, label: str, read: Callable[[str], str]) -> str:
    """Say why a restore would refuse the manifest of a backup, or return ''. `read` returns the stored text of a path."""
    try:
        parse_manifest(read(f"{cluster_folder(node, folder)}/{label}/{MANIFEST}"), label)
    except (ValueError, LaterFormatError) as error:
        return f"{str(error).removesuffix('.')}."
    return ""
