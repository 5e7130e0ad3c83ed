"""Check out a revision of a git repository on a host."""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import PurePosixPath

from nornir_stack.command_limits import CHANGE_SECONDS, LONG_SECONDS
from nornir_stack.commands import Command, CommandError, read_script, sh
from nornir_stack.errors import RefusedError, UsageError
from nornir_stack.file_tasks.argument_checks import check_attributes, clean_path
from nornir_stack.node import Node
from nornir_stack.node.login_checks import guard_keys_in
from nornir_stack.redaction.masking import redact_line
from nornir_stack.remote_files.shell import file_commands
from nornir_stack.remote_files.states import has_other_attributes
from nornir_stack.text import format_diff, parse_lists, shorten_list

_READ = file_commands.PATH_FUNCTIONS + read_script("git.sh", "read_checkout.sh")
_CHECK_OUT = file_commands.PATH_FUNCTIONS + read_script("git.sh", "check_out.sh")
_LIST = file_commands.PATH_FUNCTIONS + read_script("git.sh", "list_checkout.sh")
_COMMIT = re.compile(r"[0-9a-fA-F]{40}")


@dataclass(frozen=True)
class Checkout:
    """The commit of a checkout, and the one before this task. That is empty for a new checkout.

    `commit` is empty in a dry run that could not ask the repository yet.
    """

    commit: str
    before: str
    changed: bool


def check_out(node: Node, repository: str, path: str, *, revision: str, owner: str) -> Checkout:
    """Do the work of `system.checkout`."""
    path = clean_path(path)
    check_attributes(path, owner=owner)
    _check_names(repository, revision)
    folder = node.host_files.state(path, ignore_pending=True)
    if folder is not None and folder.kind != "directory":
        raise UsageError(f"{node.name}: {path} is not a directory but a {folder.kind}.")
    if folder is not None and has_other_attributes(folder, mode="", owner=owner):
        raise RefusedError(f"{node.name}: {path} belongs to {folder.owner}:{folder.group}. Run: chown -R {owner} {path}")

    name = "" if _COMMIT.fullmatch(revision) else revision
    user = owner.partition(":")[0]
    read = sh(_READ, node.host_files.behind_links(path), repository, name, user, label=f"compare {path} with {repository}")
    facts = _read_facts(node, read)
    if facts is None:
        description = f"check out {revision} of {repository} in {path}, if needed"
        node.host_files.change(description, lambda: None, diff=format_diff(path, added=[revision]), path="")
        return Checkout("", "", changed=True)
    _require_own_checkout(node, path, repository, facts)
    commit = _find_commit(repository, name, facts["reference"]) if name else revision.lower()
    before = "".join(facts["head"])
    if before == commit:
        if facts["edited"]:
            node.explain([f"Somebody has edited {shorten_list(facts['edited'])} in {path}."])
        return Checkout(commit, before, changed=False)
    if facts["edited"]:
        raise RefusedError(
            f"{node.name}: somebody has edited {shorten_list(facts['edited'])} in {path}. Keep the edits with `git stash` there."
        )
    if before:
        _require_free_names(node, path, repository, commit)

    if folder is None:
        node.make_directory(path, owner=owner, ignore_pending=True)
    command = sh(_CHECK_OUT, path, repository, commit, label=f"check out {revision} of {repository} in {path}")
    diff = format_diff(path, [f"commit {before}"] if before else [], [f"commit {commit}"])
    with guard_keys_in(node, path):
        node.host_files.change(command.line, lambda: node.host_files.send(command, timeout=LONG_SECONDS), diff=diff, path="")
    return Checkout(commit, before, changed=True)


def _check_names(repository: str, revision: str) -> None:
    if re.match(r"\w+://[^/@]*:[^/]*@", repository):
        raise UsageError("repository: the password would stay in .git/config. Use an SSH key or a credential helper of git.")
    if not re.fullmatch(r"/.+|[^\s/-][^\s/]*:\S+", repository):
        raise UsageError(f"repository: expected a URL, USER@HOST:PATH, or an absolute path on the host, found {repository!r}.")
    if not re.fullmatch(r"[^\s*?\[\\^~:-][^\s*?\[\\^~:]*", revision):
        raise UsageError(f"revision: expected a branch, a tag, or the 40 digits of a commit, found {revision!r}.")


def _read_facts(node: Node, read: Command) -> Mapping[str, list[str]] | None:
    """Return None if the dry run cannot ask, since it has left out a step that may bring git, the user or a key."""
    is_incomplete = node.gate.pending or node.host_files.overlay
    try:
        facts = parse_lists(node.host_files.read(read, timeout=CHANGE_SECONDS).stdout)
    except CommandError:
        if is_incomplete:
            return None
        raise
    if not facts["lacks"]:
        return facts
    if node.gate.pending:
        return None
    raise RefusedError(f"{node.name} lacks {facts['lacks'][0]}. Add it first.")


def _require_own_checkout(node: Node, path: str, repository: str, facts: Mapping[str, list[str]]) -> None:
    if facts["foreign"]:
        raise RefusedError(f"{node.name}: {path} has files, but is not a checkout. Choose another folder, or move them away.")
    origin = "".join(facts["origin"])
    if origin not in {"", repository}:
        raise RefusedError(
            f"{node.name}: {path} is a checkout of {redact_line(origin)}. If the repository has moved, run there:"
            f" git remote set-url origin {repository}"
        )


def _require_free_names(node: Node, path: str, repository: str, commit: str) -> None:
    """Refuse if an untracked file is in the way of a commit. git would refuse too, but not in a dry run."""
    place = node.host_files.behind_links(path)
    read = sh(_LIST, place, repository, commit, label=f"list the untracked files of {path}")
    words = node.host_files.read(read, timeout=CHANGE_SECONDS).stdout.split("\0")
    end = words.index("")
    untracked = []
    for name in words[:end]:
        is_removed = node.host_files.overlay.get(f"{place}/{name}", True) is None
        if not (is_removed or name.endswith("/")):  # a slash marks another repository
            untracked.append(PurePosixPath(name))
    new_files: set[PurePosixPath] = set()
    new_folders: set[PurePosixPath] = set()
    for entry in words[end + 1 : -1]:
        details, _, name = entry.partition("\t")
        if " blob " in details:
            new_files.add(PurePosixPath(name))
            new_folders.update(PurePosixPath(name).parents)
    if untracked and not new_files and node.dry_run:
        node.explain([f"{path} has untracked files. Only the real run fetches the commit, and fails if one is in its way."])
    in_the_way = [str(name) for name in untracked if name in new_folders or not new_files.isdisjoint((name, *name.parents))]
    if in_the_way:
        raise RefusedError(f"{node.name}: the checkout would overwrite {shorten_list(in_the_way)} in {path}. Move that away.")


def _find_commit(repository: str, name: str, lines: Sequence[str]) -> str:
    """Find a name in the output of `git ls-remote`, in the order of gitrevisions(7). `^{}` marks the commit of a tag."""
    commits = {}
    for line in lines:
        commit, _, reference = line.partition("\t")
        commits[reference] = commit
    for reference in (name, f"refs/tags/{name}", f"refs/heads/{name}"):
        if reference in commits:
            return commits.get(f"{reference}^{{}}", commits[reference])
    raise UsageError(f"{repository} has no branch or tag {name!r}. For a commit, give all its 40 digits.")
