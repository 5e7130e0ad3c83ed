"""Change a file that decides who can log in, and restore it unless a new login works."""

import posixpath
import re
from collections.abc import Iterable, Iterator, Sequence
from contextlib import AbstractContextManager, contextmanager, suppress
from functools import partial

from nornir_stack.commands import Command, Output, command, read_script, sh
from nornir_stack.connections import try_new_login
from nornir_stack.errors import ConnectError, NornirStackError, RollbackError, RolledBackError, UsageError
from nornir_stack.node.commands import BaseNode
from nornir_stack.paths import HOST_FOLDER
from nornir_stack.remote_files.shell import file_commands
from nornir_stack.rollback.scripts import steps_script
from nornir_stack.text import shorten_list

UNDO_SECONDS = 60
UNIT_FOLDER = "/etc/systemd/system"
_SEND_TIMEOUT = 20.0
_TIMER = read_script("login_timer.sh")
_EDITS = read_script("login_edits.sh")
_RELOAD_SSHD = read_script("reload_sshd.sh")
_SSHD_SETTINGS = re.compile(r"/+etc/ssh/sshd_config(\.d/[^/]+)?")
_SUDOERS = re.compile(r"/+etc/sudoers(\.d/[^/]+)?")
_KEYS = re.compile(r".*/\.ssh/authorized_keys2?")


@contextmanager
def checked_by_login(node: BaseNode, *paths: str) -> Iterator[None]:
    """Restore files after the block, unless a new login works. Use it for a file that each login reads, such as one of PAM.

        with checked_by_login(node, path):
            node.write_file(path, text)

    From the first change, the block and the login have a minute. Then the host restores the files by itself, even if the run was
    killed or the host reboots. If they are settings of sshd, it reloads them before the login, and after a restore.
    The methods of `Node` and the file tasks do all this by themselves for authorized_keys, sudoers and the settings of sshd,
    and for the mode and the owner of the login's home and its `.ssh`.

    Raises:
        RolledBackError: The files have their old content.
        RollbackError: The login failed, and the files may still have the new content.
    """
    if not (paths and _logs_in(node)):
        yield
        return
    names = shorten_list(paths)
    has_sshd_settings = any(_SSHD_SETTINGS.fullmatch(posixpath.normpath(path)) for path in paths)
    ordered = sorted(paths)  # a folder before its files
    restore = _restore_script(node, ordered)
    if has_sshd_settings:
        restore += steps_script([sh(_RELOAD_SSHD)])
    timers: list[str] = []
    note_undone = partial(node.gate.note_undone, paths, since=len(node.gate.changes))
    try:
        with node.gate.before_first_change(lambda: timers.append(_start_timer(node, restore, ordered))):
            yield
        for folder in timers:
            _send(node, "note", folder)  # if it fails, a boot goes by the times of the files
        if timers and has_sshd_settings:
            _reload_sshd(node, names)
    except Exception:
        with suppress(NornirStackError):  # then the timer does it
            for folder in timers:
                if _send(node, "undo", folder).ok:
                    note_undone()
        raise
    try:
        for folder in timers:
            _confirm_by_login(node, folder, names)
    except RolledBackError:
        note_undone()
        raise


def guard_logins(node: BaseNode, paths: Iterable[str]) -> AbstractContextManager[None]:
    """Return `checked_by_login` for those of the paths whose change can lock the run out."""
    guarded = []
    for path in paths if _logs_in(node) else ():
        plain = posixpath.normpath(str(path))
        if _SSHD_SETTINGS.fullmatch(plain) or _SUDOERS.fullmatch(plain) or _leads_to_keys(node, plain):
            guarded.append(path)
    return checked_by_login(node, *guarded)


def guard_folder(node: BaseNode, path: str, *, mode: str, owner: str) -> AbstractContextManager[None]:
    """Return `guard_logins` for a new mode or owner of a folder, unless sshd accepts them in any case."""
    user = owner.partition(":")[0]
    has_other_owner = user and _logs_in(node) and user != node.connection.account.user
    has_other_mode = str(mode).lstrip("0") not in {"", "700", "750", "755"}
    return guard_logins(node, [path] if has_other_owner or has_other_mode else [])


def guard_keys_in(node: BaseNode, folder: str) -> AbstractContextManager[None]:
    """Return `checked_by_login` for a change of unknown files in a folder, which may be a home or its `.ssh`."""
    paths = [folder + name for name in ("", "/.ssh", "/.ssh/authorized_keys", "/authorized_keys")]
    return checked_by_login(node, *(path for path in paths if _logs_in(node) and _leads_to_keys(node, path)))


def _leads_to_keys(node: BaseNode, path: str) -> bool:
    """Tell whether a path is a file of keys, the home of the login, or its `.ssh`. A new one takes no key away.

    sshd ignores the keys if others can write to one of these: see StrictModes in sshd_config(5).
    """
    if _KEYS.fullmatch(path):
        return node.host_files.target_state(path) is not None
    home, login = path.removesuffix("/.ssh"), node.connection.account
    # By its name, a home is also found behind a link, such as /home to /var/home.
    is_home = home == posixpath.normpath(login.home) or posixpath.basename(home) == login.user
    return is_home and node.host_files.target_state(f"{home}/.ssh") is not None


def _logs_in(node: BaseNode) -> bool:
    return not node.dry_run and node.host.get("connection") != "local"


def _restore_script(node: BaseNode, paths: Sequence[str]) -> str:
    """Return the script that restores the paths, except those that login_edits.sh has marked."""
    script = ""
    for number, path in enumerate(paths):
        steps = steps_script(_restore_commands(node, path))
        script += f'if [ ! -e "${{0%/*}}/edited.{number}" ]; then\n{steps}fi\n'
    return script


def _restore_commands(node: BaseNode, path: str) -> list[Command]:
    old = node.host_files.target_state(path)
    if old is None:
        return [command("rm", "-f", "--", path)]
    owner = f"{old.uid}:{old.gid}"
    link = [command("ln", "-sfT", "--", old.path, path)] if old.link else []
    if old.kind == "directory":
        return [
            command("mkdir", "-p", "--", old.path),
            file_commands.attributes_command(old.path, mode=old.mode, owner=owner),
            *link,
        ]
    if old.content is None:
        raise UsageError(f"{node.name}: cannot save {path}, because it is not a regular file of at most 1 MiB.")
    return [file_commands.write_command(old.path, old.content, mode=old.mode, owner=owner), *link]


def _start_timer(node: BaseNode, restore: str, paths: Sequence[str]) -> str:
    """Give the host the script that restores the paths. Return its folder."""
    words = ("start", str(UNDO_SECONDS), HOST_FOLDER, UNIT_FOLDER, _EDITS, *paths)
    start = sh(_TIMER, *words, stdin=restore, label=f"start the timer that restores {shorten_list(paths)}")
    return node.connection.run(start, timeout=_SEND_TIMEOUT).check().text


def _reload_sshd(node: BaseNode, names: str) -> None:
    done = node.connection.run(sh(_RELOAD_SSHD, "check", label="reload sshd"), timeout=_SEND_TIMEOUT)
    if not done.ok:
        raise RolledBackError(f"{node.name}: sshd rejects the change of {names}, so it was restored: {done.stderr.strip()}")


def _confirm_by_login(node: BaseNode, folder: str, names: str) -> None:
    try:
        try_new_login(node.host, node.task.nornir.config)
    except ConnectError as error:
        problem = f"{node.name}: no new login was possible after the change of {names}"
        if not _send(node, "undo", folder).ok:
            raise RollbackError(f"{problem}, and its restore failed. Look at the file now. {error}") from None
        raise RolledBackError(
            f"{problem}, so it was restored. Keep the port, the key and the rights with which you log in. {error}"
        ) from None
    if not _send(node, "confirm", folder).ok:
        raise RolledBackError(
            f"{node.name}: the change of {names} took over {UNDO_SECONDS} s, so it was restored. Run this again."
        )


def _send(node: BaseNode, verdict: str, folder: str) -> Output:
    """Use the old connection, which stays open whatever the file says."""
    return node.connection.run(sh(_TIMER, verdict, folder, label=f"{verdict} the change of the logins"), timeout=_SEND_TIMEOUT)
