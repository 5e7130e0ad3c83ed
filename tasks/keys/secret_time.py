"""Since when all passwords of a cloud follow its present secret. Each controller stores this, so that a restore can refuse older data."""

from nornir_stack import Node, RefusedError, write_own_file
from nornir_stack.stored_formats import StoredFormat

SECRET_TIME = "/etc/nornir-stack/cloud-secret-time"  # noqa: S105  a path
UNFINISHED = 0  # no deployment with this secret has reached its end
_FORMAT = StoredFormat("the time of the secret")


def read_secret_time(node: Node) -> int | None:
    """Return seconds since 1970, or UNFINISHED. None: this controller has no time."""
    text = node.read_file(SECRET_TIME)
    try:
        return None if text is None else int(_FORMAT.parse_text(text, where=SECRET_TIME))
    except ValueError:
        raise RefusedError(f"{node.name}: {SECRET_TIME} is damaged. Delete it, and run site.deploy_cloud.") from None


def write_secret_time(node: Node, time: int) -> None:
    """Store seconds since 1970, or UNFINISHED."""
    write_own_file(node, SECRET_TIME, _FORMAT.format_text(f"{time}\n"), mode="0600", owner="root:root")
