"""The controller remembers its secret. A run with another one would change all passwords, and lose what depends on the old one."""

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, Run, Secret, has_file, read_text, write_own_file
from nornir_stack.secret import describe_doubt, require_no_doubt
from nornir_stack.stored_formats import StoredFormat
from nornir_stack.tasks.keys.door import SECRET_RECORD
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
        write_own_file(node, SECRET_RECORD, _FORMAT.format_text(fingerprint), mode="0600", owner="root:root")
