"""`maintenance.unpack_archive`: get files back from an encrypted archive of `maintenance.backup`."""

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, UsageError, has_file, parses_arguments
from nornir_stack.tasks import system
from nornir_stack.tasks.maintenance.archives.encryption import decrypt, find_key
from nornir_stack.tasks.maintenance.archives.list_and_expire import ARCHIVE_NAME, inspect_files


@parses_arguments
def unpack_archive(task: Task, *, archive: str, path: str, to: str = "/") -> Result[None]:
    """Get files back from an encrypted archive of `maintenance.backup`. They replace those of the same names.

    The host gets the key of only this archive. A damaged or forged archive changes nothing.

    Args:
        archive: The file on the host, with the name that it has on the storage host.
        path: A file or folder in the archive, such as `etc/keystone/fernet-keys`.
        to: The folder below which that path is created.
    """
    name = ARCHIVE_NAME.fullmatch(archive.rpartition("/")[2])
    if name is None:
        raise UsageError(f"archive: {archive} is not named HOST-TIME-DIGEST.tar.gz. Give it the name that it was stored with.")
    if not archive.startswith("/") or not to.startswith("/"):
        raise UsageError("archive and to must be absolute paths.")
    if not path.strip("/"):
        raise UsageError("path: name a file or folder in the archive, such as etc.")
    node = Node(task)
    if not has_file(node, archive):
        raise RefusedError(f"{node.name}: {archive} does not exist. Copy it from the storage host to this one.")
    (content,) = inspect_files(node, [archive])
    if content is None:
        raise RefusedError(f"{node.name}: {archive} is damaged. Copy it again, or use another archive.")
    if not content.secret_id:
        raise RefusedError(f"{node.name}: {archive} is not encrypted. If you trust it, unpack it with `tar -xzf`.")
    host = name["node"]
    secrets_of = host if host in node.inventory.hosts else node.name
    key = find_key(node.inventory, secrets_of, host=host, digest=content.digest, secret_id=content.secret_id)
    system.packages(task, present=("openssl",))
    decrypt(node, archive, key=key, digest=content.digest, path=path.strip("/"), to=to)
    return node.result()
