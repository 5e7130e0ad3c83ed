"""SSH keys that can log in."""

import re
from collections.abc import Sequence
from contextlib import nullcontext

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, UsageError, checked_by_login, read_script, sh
from nornir_stack.tasks.system.settings import find_public_key

_PROBE = read_script("authorized_keys_probe.sh")


def authorized_keys(task: Task, *, user: str, keys: Sequence[str], exclusive: bool = False) -> Result[tuple[str, ...]]:
    """Allow SSH keys to log in as a user. Return all keys that can log in.

    Raises RefusedError if sshd does not read ~/.ssh/authorized_keys, or if `exclusive` cannot remove all other keys.
    If a key is removed or gets other options, the task tries a new login, and restores the file if that fails.

    Args:
        user: An existing user of the host.
        keys: Lines as in authorized_keys, with optional options and comment. They replace those of the same key.
        exclusive: Remove all other keys.
    """
    for key in keys:
        parse_public_key(key)
    if exclusive and not keys:
        raise UsageError(f"exclusive: without keys, {user} could not log in. Set at least one key.")
    node = Node(task)
    found = node.read(sh(_PROBE, user, label=f"read the SSH directory of {user}")).lines
    if not found:
        raise RefusedError(f"{node.name}: the user {user} does not exist. Create the user first.")
    home = found[0].split(":")[5]
    group = found[1].removeprefix("group ")
    if "unsafe" in found:
        raise RefusedError(
            f"{node.name}: sshd ignores the keys of {user}, because other users can write to {home} (StrictModes). "
            f"Run `chown {user} {home}` and `chmod go-w {home}`."
        )
    if found[3:] and user != "root":  # the user could make root write to any file
        raise RefusedError(
            f"{node.name}: {found[3].removeprefix('link ')} is a symbolic link. Replace it by a directory or a file."
        )
    owner, path = f"{user}:{group}", f"{home}/.ssh/authorized_keys"
    files = key_files(found[2].partition(" ")[2], user, home)
    if path not in files:
        raise RefusedError(
            f"{node.name}: sshd reads the keys of {user} from {' and '.join(files)}, not from {path}. Add them there."
        )
    if exclusive and (others := [each for each in files if each != path and node.read_file(each)]):
        raise RefusedError(
            f"{node.name}: {user} can also log in with the keys in {' and '.join(others)}. Remove these files first."
        )
    current = (node.read_file(path) or "").splitlines()
    lines = merge_keys(current, keys, exclusive=exclusive)
    node.make_directory(f"{home}/.ssh", mode="0700", owner=owner)
    loses_a_line = not set(current) <= set(lines)
    with checked_by_login(node, path) if loses_a_line else nullcontext():
        node.write_file(path, "".join(f"{line}\n" for line in lines), mode="0600", owner=owner)
    return node.result(active_keys(lines))


def active_keys(lines: Sequence[str]) -> tuple[str, ...]:
    """Return the lines that have a key and are not comments."""
    return tuple(line for line in lines if find_public_key(line) and not line.lstrip().startswith("#"))


def key_files(option: str, user: str, home: str) -> list[str]:
    """Return the paths of `AuthorizedKeysFile`, sshd_config(5). Without an answer of sshd, this is its default file."""
    values = {"%h": home, "%u": user, "%%": "%"}
    paths = [re.sub("%[hu%]", lambda token: values[token[0]], word) for word in option.split() or [".ssh/authorized_keys"]]
    return [path if path.startswith("/") else f"{home}/{path}" for path in paths]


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
