"""Keep a restore from bringing back the passwords of a cloud's earlier secret. Only `site.restore` can replace them."""

from nornir.core.task import Task

from nornir_stack import Node, Result, Run, role, sh
from nornir_stack.tasks.galera.backups.catalog import Backup
from nornir_stack.tasks.galera.backups.target import Target
from nornir_stack.tasks.galera.member.declared import serves_cloud
from nornir_stack.tasks.keys.door import SECRET_RECORD
from nornir_stack.text import format_utc

CONTROLLER = role("controller")
_ADVICE = "The restored data has the passwords of its time. Run site.deploy_cloud if the secret of the cloud has changed since."


def check_age_of_secret(run: Run, backup: Backup, until: Target) -> None:
    """Refuse a restore that ends before the cloud got its secret. Warn if one of the two times is unknown."""
    if not serves_cloud(run.inventory):
        return
    answers = run.read(read_time_of_secret, CONTROLLER, name="secret of the cloud", allow_missing=True)
    times = [time for time in answers.values() if time]
    if not times:
        run.warn([_ADVICE])
        return
    changed = min(times)  # a controller that was added later has a later time
    if max(backup.started, until.time or 0) >= changed:
        return
    if until and until.time is None:
        run.warn([_ADVICE])
        return
    problem = (
        f"The cloud has had its secret since {format_utc(changed)} UTC, so this restore would bring back the old passwords."
    )
    run.refuse([f"{problem} Choose a later time, copy single tables with galera.restore_database, or use site.restore."])


def read_time_of_secret(task: Task) -> Result[int]:
    """Return when this controller got the present secret, in seconds since 1970. 0: the library has not deployed it."""
    node = Node(task)
    read = sh('[ ! -e "$1" ] || stat -c %Y -- "$1"', SECRET_RECORD, label="read the time of the cloud's secret")
    return node.result(int(node.read(read).text or 0))
