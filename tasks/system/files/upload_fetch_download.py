"""Bring files to a host and back."""

from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any

from nornir.core.task import Task

from nornir_stack import Node, Result, UsageError, file_tasks, parses_arguments
from nornir_stack.file_tasks import Checkout, Fetched, TreeChanges
lazy from nornir_stack.tasks.system.files.templates import render_file

__all__ = ["Checkout", "Fetched", "TreeChanges", "checkout", "download", "fetch", "link", "tree", "unpack", "upload"]


@parses_arguments
def upload(task: Task, *, source: str, path: str, mode: str = "", owner: str = "") -> Result[bool]:
    """Copy a file from this machine to the host. Return whether anything changed.

    The file is replaced atomically, and missing folders are created. After an interruption, the next run sends only the rest.

    Args:
        source: The file on this machine.
        path: The file on the host.
        mode: Such as `0640`. By default an old file keeps its mode, and a new one gets that of the source, at most 0755.
        owner: Such as `root:app`. By default the file keeps its owner.
    """
    node = Node(task)
    return node.result(file_tasks.upload_file(node, source, path, mode=mode, owner=owner))


@parses_arguments
def fetch(task: Task, *, path: str, to: str) -> Result[Fetched]:
    """Copy a file from the host to this machine, as `TO/HOST/PATH`.

    Only you can read the copy. After an interruption, the next run receives only the rest. Of a log that grows, the copy has the
    bytes that were there at the start.

    Args:
        path: The file on the host.
        to: A folder on this machine.
    """
    node = Node(task)
    return node.result(file_tasks.fetch_file(node, path, to))


@parses_arguments
def tree(
    task: Task,
    *,
    source: str,
    path: str,
    delete: bool = False,
    exclude: Sequence[str] = (),
    templates: bool = False,
    values: Mapping[str, Any] | None = None,
    owner: str = "",
) -> Result[TreeChanges]:
    """Copy the content of a folder from this machine to the host.

    Files are compared by their checksums, and each is replaced atomically. They get the mode of their source, at most 0755, and
    less if they have a secret. Links are copied as links. The host keeps a copy of each file of others that is replaced or deleted.

    Args:
        source: The folder on this machine.
        path: The folder on the host. If it has files, it keeps its own mode and owner.
        delete: Remove what the source does not have. Excluded entries and other file systems stay.
        exclude: Patterns for names at any depth, such as `*.pyc`. One with a slash is for the path in the tree, such as `/logs`.
        templates: Render the files that end with `.j2`, and leave that ending out. They can include any file of the source.
        values: The variables of the templates. `host` is the host.
        owner: Such as `root:app`. By default old files keep their owner.
    """
    if values and not templates:
        raise UsageError("values are for templates. Add templates=yes.")
    render = partial(render_file, folder=source, values={"host": task.host, **(values or {})}) if templates else None
    wanted = file_tasks.scan_tree(source, exclude, render)
    node = Node(task)
    return node.result(file_tasks.write_tree(node, wanted, path, delete=delete, owner=owner))


@parses_arguments
def download(task: Task, *, url: str, path: str, sha256: str, mode: str = "", owner: str = "") -> Result[bool]:
    """Let the host load a file with curl or wget, unless it has it. Return whether anything changed.

    The file appears only with the right checksum. After an interruption, the next run loads only the rest.

    Args:
        url: With http, https or ftp.
        path: The file on the host.
        sha256: The checksum, as sha256sum prints it.
        mode: Such as `0755`. By default an old file keeps its mode, and a new one gets 0644.
        owner: Such as `root:app`. By default the file keeps its owner.
    """
    node = Node(task)
    return node.result(file_tasks.download_file(node, url, path, sha256=sha256, mode=mode, owner=owner))


@parses_arguments
def unpack(task: Task, *, archive: str, path: str, strip: bool = False, owner: str = "") -> Result[bool]:
    """Unpack a tar or zip archive on the host as a new folder. Return whether anything changed.

    The folder appears complete or not at all. A later run recognizes it by a hidden file, and leaves edits in it alone.

    Args:
        archive: The file on the host.
        path: A folder that is missing or empty. Give each version its own, and switch between them with `system.link`.
        strip: Leave out the single folder at the top of the archive.
        owner: Such as `app:app`. By default root. The owners in the archive are ignored.
    """
    node = Node(task)
    return node.result(file_tasks.unpack_archive(node, archive, path, strip=strip, owner=owner))


@parses_arguments
def link(task: Task, *, path: str, target: str) -> Result[bool]:
    """Create a symbolic link, or switch it atomically. Return whether it changed.

    Args:
        path: The link. A file or a folder there is refused.
        target: What it points to. That may be relative to the folder of the link, and need not exist.
    """
    node = Node(task)
    return node.result(file_tasks.write_link(node, path, target))


@parses_arguments
def checkout(task: Task, *, repository: str, path: str, revision: str = "HEAD", owner: str = "") -> Result[Checkout]:
    """Check out a revision of a git repository on the host, without submodules.

    git runs as the owner of the folder, with the SSH keys of that user. If somebody has edited a tracked file there, another
    commit is refused. Commits that were made there stay in a branch.

    Args:
        repository: A URL, or a path on the host.
        path: The folder on the host.
        revision: A branch, a tag, or all 40 digits of a commit. `HEAD` is the default branch of the repository.
        owner: Such as `app:app`. By default a new folder belongs to root.
    """
    node = Node(task)
    return node.result(file_tasks.check_out(node, repository, path, revision=revision, owner=owner))
