"""Compare the mounts of a host before and after a change, and roll the change back if it has lost something."""

from collections.abc import Iterator
from contextlib import contextmanager

from nornir_stack import Command, CommandError, Node, RollbackError, RolledBackError, command, read_script, sh
from nornir_stack.tasks.system.disks import fstab
from nornir_stack.tasks.system.disks.mount_losses import Mounts, find_losses, list_lasting, parse_mounts

_READ = sh(read_script("list_mounts.sh"), label="list the mounts")
_RELOAD = sh("if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi", label="systemctl daemon-reload")


@contextmanager
def keep_mounts(node: Node, announced: str) -> Iterator[None]:
    """Watch the changes of mounts, swap and /etc/fstab in a `with` block, even if one of its commands fails.

    Args:
        node: The host.
        announced: The mount point or the swap file that the block sets up.

    Raises:
        RolledBackError: The block has lost something else, and the host has it again.
        RollbackError: The host could not restore everything.
    """
    if node.dry_run:
        yield
        return
    before = _read_mounts(node)
    try:
        yield
    except CommandError as error:
        _roll_back_losses(node, before, announced, f"A step had failed: {error}")
        raise
    _roll_back_losses(node, before, announced, "Make this change by hand, or remove what may go, and run again.")


def _read_mounts(node: Node) -> Mounts:
    return parse_mounts(node.read(_READ).stdout, (node.read_file(fstab.PATH) or "").splitlines())


def _roll_back_losses(node: Node, before: Mounts, announced: str, advice: str) -> None:
    after = _read_mounts(node)
    losses = find_losses(before, after, announced)
    if not losses:
        return
    if node.edit_lines(fstab.PATH, lambda _: list(before.lines)):
        node.change(_RELOAD, exit_codes=None)
    if announced in after.active and announced not in before.active:  # it may cover other mounts
        node.change("umount", "--", announced, exit_codes=None)
    for step in _restore_commands(before, _read_mounts(node)):
        node.change(step, exit_codes=None)  # the comparison below finds what has failed
    reason = f"It removed what its dry run did not announce: {'; '.join(losses)}. {advice}"
    if missing := find_losses(before, _read_mounts(node), announced=""):
        raise RollbackError(
            f"{node.name}: the change of {announced} was not rolled back completely. Restore by hand: {'; '.join(missing)}."
            f" {reason}"
        )
    raise RolledBackError(f"{node.name}: the change of {announced} was rolled back. {reason}")


def _restore_commands(before: Mounts, now: Mounts) -> Iterator[Command]:
    declared = {entry.mount for entry in fstab.parse_fstab(list(before.lines))}
    for point, old in sorted(list_lasting(before).items()):
        options = ",".join(old.options)
        new = now.active.get(point)
        if new is None and point in declared:
            yield command("mount", "-o", options, "--", point)
        elif new is None:
            yield command("mount", "-t", old.filesystem, "-o", options, "--", old.source, point)
        elif new.source == old.source and new.options != old.options:
            # With a source, mount(8) does not add the options of /etc/fstab.
            yield command("mount", "-o", f"remount,bind,{options}", "--", old.source, point)
    for path, priority in before.swaps.items():
        if path in now.swaps and priority >= 0 and priority != now.swaps[path]:
            yield command("swapoff", "--", path)
        elif path in now.swaps:
            continue
        yield command("swapon", *([f"--priority={priority}"] if priority >= 0 else []), "--", path)
