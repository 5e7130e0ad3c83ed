"""The controller remembers its secret. A run with another one would change all passwords, and lose what depends on the old one."""

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, Run, Secret, has_file, read_text, sh, write_own_file
from nornir_stack.secret import describe_doubt, require_no_doubt
from nornir_stack.stored_formats import StoredFormat
from nornir_stack.tasks.keys.door import SECRET_RECORD, UNFINISHED_SECRET, read_secret_time, write_secret_time
from nornir_stack.tasks.openstack.services.topology_values import derive_password
from nornir_stack.tasks.openstack.topology import CONTROLLER, cloud_secret

RESTORE_MARKER = "/var/lib/nornir-stack/site-restore"  # from site.restore, until the cloud is deployed again
_FORMAT = StoredFormat("the record of the secret")


def _fingerprint(secret: Secret) -> Secret:
    return derive_password(secret, "fingerprint")


def _read_fingerprint(node: Node) -> str:
    return _FORMAT.parse_text(read_text(node, SECRET_RECORD), where=SECRET_RECORD)


def require_same_secret(node: Node, *secrets: Secret) -> None:
    """Raise RefusedError if the cloud on this controller has none of these secrets."""
    recorded = _read_fingerprint(node)
    if recorded and all(recorded != _fingerprint(secret).reveal() for secret in secrets):
        raise RefusedError(
            f"{node.name}: this cloud has another secret than openstack.secret. Put the current one back, from your copy or from"
            " your colleagues. Its data depend on it, and even a change of the secret needs it."
        )


def check_secret(task: Task, *, old_secrets: tuple[Secret, ...] = ()) -> Result[None]:
    """Check that the cloud on this controller has the secret of the inventory, or the one before an interrupted change."""
    node = Node(task)
    require_same_secret(node, cloud_secret(task.nornir.inventory), *old_secrets)
    return node.result()


def refuse_doubtful_new_secret(run: Run) -> None:
    """Raise SecretError if the secret has invisible characters, and no controller shows that the cloud exists already."""
    secret = cloud_secret(run.inventory)
    if describe_doubt(secret, secret.reveal()):
        controllers = run.read(has_cloud, CONTROLLER, name="secret", allow_missing=True)
        if not any(controllers.values()):
            require_no_doubt(secret)


def has_cloud(task: Task) -> Result[bool]:
    """Tell whether this controller belongs to a cloud that was deployed, or that is being restored."""
    node = Node(task)
    return node.result(any(has_file(node, path) for path in (SECRET_RECORD, RESTORE_MARKER)))


def record_secret(task: Task) -> None:
    """Note on the controller which secret the cloud has."""
    node = Node(task)
    node.make_directory(SECRET_RECORD.rpartition("/")[0])
    fingerprint = _fingerprint(cloud_secret(task.nornir.inventory)).reveal()
    if _read_fingerprint(node) != fingerprint:
        write_secret_time(node, UNFINISHED_SECRET)
        write_own_file(node, SECRET_RECORD, _FORMAT.format_text(fingerprint), mode="0600", owner="root:root")


def record_secret_time(task: Task, *, ends_change: bool = False) -> None:
    """Note on the controller that all passwords now follow the secret, unless it has a time for that.

    Args:
        ends_change: Replace the time of the deployment within a change of the secret, after which more passwords have changed.
    """
    node = Node(task)
    time = read_secret_time(node)
    if ends_change or time == UNFINISHED_SECRET:
        write_secret_time(node, int(float(node.read("date", "+%s.%N").text)))
    elif time is None:  # an earlier release has deployed this cloud
        read = sh('stat -c %Y -- "$1"', SECRET_RECORD, label="read the time of the cloud's secret")
        write_secret_time(node, int(node.read(read).text))
