"""Compare a folder of this machine with one of a host."""

import posixpath
import re
from dataclasses import dataclass, field

from nornir_stack.errors import RefusedError
from nornir_stack.file_tasks.tree.local import Entry, Folder, Link, LocalTree
from nornir_stack.file_tasks.tree.on_host import HostEntry, HostTree
from nornir_stack.file_tasks.upload import safe_mode
from nornir_stack.remote_files.states import LINK, FileState, has_other_attributes

# Folders of file-hierarchy(7) that many packages or users share
_SHARED_FOLDER = re.compile(
    r"/|/(bin|boot|dev|etc|home|lib|lib64|opt|proc|root|run|sbin|srv|sys|tmp|usr|var)"
    r"|/usr/(bin|include|lib|lib64|libexec|local|sbin|share)|/var/(cache|lib|log|spool|tmp)"
)


@dataclass
class TreePlan:
    """Relative paths in the order of their changes.

    Attributes:
        in_the_way: Entries of another kind than the wanted one, with their content.
        new: Entries that are missing after that.
        different: Entries with another content, target, mode or owner.
        surplus: Entries that the source does not have.
    """

    in_the_way: list[str] = field(default_factory=list)
    new: list[str] = field(default_factory=list)
    different: list[str] = field(default_factory=list)
    surplus: list[str] = field(default_factory=list)


def plan_tree(host: str, wanted: LocalTree, now: HostTree, *, delete: bool, owner: str) -> TreePlan:
    """Decide what changes. Raise RefusedError if something would be lost that the caller has not given up."""
    if delete:
        _require_safe_deletion(host, wanted, now)
    kept = _kept_entries(wanted, now) if delete else set(now.entries)
    plan = TreePlan()
    conflicts = set()
    for name, entry in wanted.entries.items():
        listed = now.entries.get(name)
        if listed is None:
            plan.new.append(name)
        elif _has_kind(listed.alike, entry):
            if _differs(listed, entry, owner):
                plan.different.append(name)
        elif name in kept:
            state = now.state(name)
            advice = "It has excluded or mounted content. Move it away." if delete else "Move it away, or pass delete=yes."
            raise RefusedError(
                f"{host}: {state.path} is a {state.kind}, but the source has another kind of file there. {advice}"
            )
        else:
            conflicts.add(name)
            plan.new.append(name)
    for name in sorted(now.entries.keys() - kept, reverse=True):  # the content of a folder comes before it
        if name in conflicts or (conflicts and not conflicts.isdisjoint(_parents(name))):
            plan.in_the_way.append(name)
        elif name not in wanted.entries:
            plan.surplus.append(name)
    return plan


def mode_of(entry: Entry, owner: str) -> str:
    """Return the mode that an entry gets on the host. A link has none."""
    if isinstance(entry, Link):
        return ""
    has_secret = not isinstance(entry, Folder) and entry.has_secret
    return safe_mode(entry.rights, has_secret=has_secret, owner=owner)


def new_mode(state: FileState, entry: Entry, owner: str) -> str:
    """Return the mode that an existing entry needs, or ''. A folder keeps bits such as setgid, as it does with chmod."""
    mode = mode_of(entry, owner)
    compared = 0o777 if isinstance(entry, Folder) else 0o7777
    return mode if mode and int(mode, 8) != int(state.mode, 8) & compared else ""


def _require_safe_deletion(host: str, wanted: LocalTree, now: HostTree) -> None:
    if _SHARED_FOLDER.fullmatch(now.top):
        raise RefusedError(f"{host}: delete=yes would remove the files of others from {now.top}. Choose a folder below it.")
    if not wanted.entries and now.entries:
        raise RefusedError(
            f"{host}: {wanted.source} has nothing to copy, so delete=yes would empty {now.top}. Check the source."
        )


def _kept_entries(wanted: LocalTree, now: HostTree) -> set[str]:
    """Return the entries that must not be deleted, with the folders above them."""
    kept = set()
    for name in now.entries:
        if name in now.mounted or "\n" in name or (name not in wanted.entries and wanted.exclusions.cover(name)):
            kept.add(name)
            kept.update(_parents(name))
    return kept


def _parents(name: str) -> list[str]:
    parents = []
    while name := posixpath.dirname(name):
        parents.append(name)
    return parents


def _has_kind(state: FileState, entry: Entry) -> bool:
    match entry:
        case Folder():
            return state.kind == "directory"
        case Link():
            return state.kind == LINK
        case _:
            return state.kind.startswith("regular")


def _differs(listed: HostEntry, entry: Entry, owner: str) -> bool:
    if new_mode(listed.alike, entry, owner) or (owner and has_other_attributes(listed.alike, mode="", owner=owner)):
        return True
    match entry:
        case Folder():
            return False
        case Link(target):
            return listed.target != target
        case _:
            return listed.sha256 != entry.checksum
