"""Keep a restore from bringing back the passwords of a cloud's earlier secret. Only `site.restore` can replace them."""

from nornir.core.task import Task

from nornir_stack import Node, Result, Run, role
from nornir_stack.tasks.galera.backups.catalog import Backup
from nornir_stack.tasks.galera.backups.point_in_time import Target
from nornir_stack.tasks.galera.member.declared import serves_cloud
from nornir_stack.tasks.keys.door import UNFINISHED_SECRET, read_secret_time
from nornir_stack.text import format_utc

CONTROLLER = role("controller")
_ADVICE = "The restored data has the passwords of its time. Run site.deploy_cloud if the secret of the cloud has changed since."


def check_age_of_secret(run: Run, backup: Backup, until: Target) -> None:
    """Refuse a restore that ends before the cloud got its secret. Warn if one of the two times is unknown."""
    if not serves_cloud(run.inventory):
        return
    answers = run.read(read_time_of_secret, CONTROLLER, name="secret of the cloud", allow_missing=True)
    times = [time for time in answers.values() if time is not None]
    if not times:
        run.warn([_ADVICE])
        return
    # A controller that was added later has a later time, or is not finished.
    changed = min((time for time in times if time != UNFINISHED_SECRET), default=None)
    if changed is not None and max(backup.started, until.time or 0) >= changed:
        return
    if until and until.time is None:
        run.warn([_ADVICE])
        return
    others = "copy single tables with galera.restore_database, or use site.restore."
    if changed is None:
        problem = "The cloud has got its secret only in part, so this restore could bring back old passwords."
        run.refuse([f"{problem} Run the interrupted command again, choose until=latest, {others}"])
    else:
        problem = f"The cloud has had its secret since {format_utc(changed)} UTC,"
        run.refuse([f"{problem} so this restore would bring back the old passwords. Choose a later time, {others}"])


def read_time_of_secret(task: Task) -> Result[int | None]:
    """Show since when the passwords follow the present secret, as `read_secret_time` returns it."""
    node = Node(task)
    return node.result(read_secret_time(node))
