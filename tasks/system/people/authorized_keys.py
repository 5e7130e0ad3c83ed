"""SSH keys that can log in."""

import re
from collections.abc import Sequence
from dataclasses import dataclass

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, UsageError, continues_dry_run, read_script, sh
from nornir_stack.tasks.keys.door import find_public_key
from nornir_stack.tasks.system.people.read_accounts import find_planned_user

_PROBE = read_script("authorized_keys_probe.sh")


@dataclass(frozen=True)
class _KeyPlace:
    """Where sshd looks for the keys of a user.

    Attributes:
        files: All files from which it reads them.
        is_unsafe: sshd rejects the home directory.
        links: The parts of `path` in the home directory that are symbolic links.
    """

    home: str
    group: str
    files: Sequence[str]
    is_unsafe: bool = False
    links: Sequence[str] = ()

    @property
    def path(self) -> str:
        return f"{self.home}/.ssh/authorized_keys"


@continues_dry_run
def authorized_keys(
    task: Task, *, user: str, keys: Sequence[str] = (), revoked: Sequence[str] = (), exclusive: bool = False
) -> Result[tuple[str, ...]]:
    """Allow SSH keys to log in as a user, or revoke them. Return all keys that can log in.

    Raises RefusedError if sshd does not read ~/.ssh/authorized_keys, or if a key that must go is also in another file.
    After a change of an existing file, the task tries a new login, and restores the file if that fails.

    Args:
        user: An existing user of the host.
        keys: Lines as in authorized_keys, with optional options and comment. They replace those of the same key. An entry
            may be the text of a file with several keys.
        revoked: Keys to remove, whatever options and comment they have. Open sessions stay.
        exclusive: Remove all other keys.
    """
    keys, revoked = split_keys(keys), split_keys(revoked)
    if set(map(parse_public_key, keys)) & set(map(parse_public_key, revoked)):
        raise UsageError("A key cannot be both in keys and in revoked.")
    if exclusive and not keys:
        raise UsageError(f"exclusive: without keys, {user} could not log in. Set at least one key.")
    node = Node(task)
    with node.gate.planning():
        place = _find_place(node, user)
        if place is None:
            if keys:
                raise RefusedError(f"{node.name}: the user {user} does not exist. Create it with system.user.")
            return node.result(())
        _check_place(node, user, place, adds_keys=bool(keys))
        _check_other_files(node, user, place, revoked, exclusive=exclusive)
        current = (node.read_file(place.path) or "").splitlines()
        lines = merge_keys(without_keys(current, revoked), keys, exclusive=exclusive)
        if keys or lines != current:
            owner = f"{user}:{place.group}"
            node.make_directory(f"{place.home}/.ssh", mode="0700", owner=owner)
            node.write_file(place.path, "".join(f"{line}\n" for line in lines), mode="0600", owner=owner)
    return node.result(active_keys(lines))


def _find_place(node: Node, user: str) -> _KeyPlace | None:
    """Return None if the user does not exist."""
    match node.read(sh(_PROBE, user, label=f"read the SSH directory of {user}")).lines:
        case [entry, group, option, *flags]:
            home = entry.split(":")[5]
            return _KeyPlace(
                home=home,
                group=group.removeprefix("group "),
                files=key_files(option.partition(" ")[2], user, home),
                is_unsafe="unsafe" in flags,
                links=[flag.removeprefix("link ") for flag in flags if flag.startswith("link ")],
            )
    if planned := find_planned_user(node, user):
        return _KeyPlace(planned.home, planned.group, key_files("", user, planned.home))
    return None


def _check_place(node: Node, user: str, place: _KeyPlace, *, adds_keys: bool) -> None:
    if place.is_unsafe and adds_keys:
        raise RefusedError(
            f"{node.name}: sshd ignores the keys of {user}, because other users can write to {place.home} (StrictModes). "
            f"Run `chown {user} {place.home}` and `chmod go-w {place.home}`."
        )
    if place.links and user != "root":  # the user could make root write to any file
        raise RefusedError(f"{node.name}: {place.links[0]} is a symbolic link. Replace it by a directory or a file.")
    if place.path not in place.files:
        raise RefusedError(
            f"{node.name}: sshd reads the keys of {user} from {' and '.join(place.files)}, not from {place.path}. "
            "Change them there."
        )


def _check_other_files(node: Node, user: str, place: _KeyPlace, revoked: Sequence[str], *, exclusive: bool) -> None:
    """Refuse if a key that must go would still work."""
    if not (exclusive or revoked):
        return
    for path in place.files:
        lines = [] if path == place.path else (node.read_file(path) or "").splitlines()
        if exclusive and lines:
            raise RefusedError(f"{node.name}: {user} can also log in with the keys in {path}. Remove this file first.")
        if without_keys(lines, revoked) != lines:
            raise RefusedError(f"{node.name}: a revoked key of {user} is also in {path}. Remove it there first.")


def without_keys(lines: Sequence[str], revoked: Sequence[str]) -> list[str]:
    """Return the lines of authorized_keys that do not let one of these keys in."""
    unwanted = set(map(parse_public_key, revoked))
    return [line for line in lines if line.lstrip().startswith("#") or find_public_key(line) not in unwanted]


def active_keys(lines: Sequence[str]) -> tuple[str, ...]:
    """Return the lines that have a key and are not comments."""
    return tuple(line for line in lines if find_public_key(line) and not line.lstrip().startswith("#"))


def key_files(option: str, user: str, home: str) -> list[str]:
    """Return the paths of `AuthorizedKeysFile`, sshd_config(5). Without an answer of sshd, this is its default file."""
    values = {"%h": home, "%u": user, "%%": "%"}
    paths = [re.sub("%[hu%]", lambda token: values[token[0]], word) for word in option.split() or [".ssh/authorized_keys"]]
    return [path if path.startswith("/") else f"{home}/{path}" for path in paths]


def split_keys(texts: Sequence[str]) -> list[str]:
    """List the keys of texts, without comments and empty lines. Raise UsageError for another line, and for a text without a key."""
    keys = []
    for text in texts:
        lines = [line for line in map(str.strip, text.split("\n")) if line and not line.startswith("#")]
        for line in lines or [""]:
            parse_public_key(line)
        keys += lines
    return keys


def parse_public_key(line: str) -> tuple[str, str]:
    """Return the type and the key, without options and comment."""
    found = find_public_key(line)
    if found is None or len(line.splitlines()) > 1:
        raise UsageError(f"{line[:40]!r} is not a public key, or a part is missing. Write it as `ssh-ed25519 AAAA... name`.")
    return found


def merge_keys(current: Sequence[str], keys: Sequence[str], *, exclusive: bool) -> list[str]:
    """Return the lines of authorized_keys with each of `keys` once. A known key keeps its place.

    One key can have several lines with different options. sshd uses the first line whose options allow the login.
    """
    desired: dict[tuple[str, str], list[str]] = {}
    for line in dict.fromkeys(key.strip() for key in keys):
        desired.setdefault(parse_public_key(line), []).append(line)
    result, placed = [], set()
    for line in current:
        is_comment = line.lstrip().startswith("#")
        key = None if is_comment else find_public_key(line)
        if key in desired:
            if key not in placed:
                result += desired[key]
                placed.add(key)
        elif not exclusive or is_comment or not line.strip():
            result.append(line)
    return result + [line for key, lines in desired.items() if key not in placed for line in lines]
