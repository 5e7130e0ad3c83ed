"""SELinux: its mode, and the types of files."""

from typing import Literal

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, observe, parses_arguments, read_script, sh
from nornir_stack.tasks.system.facts import SelinuxMode
from nornir_stack.text import format_diff

_READ_MODE = read_script("read_selinux_mode.sh")
_MODES: dict[str, SelinuxMode] = {
    "enforcing": "enforcing",
    "1": "enforcing",
    "permissive": "permissive",
    "0": "permissive",
    "disabled": "disabled",
    "absent": "absent",
}


@parses_arguments
def selinux_mode(task: Task, *, to: Literal["enforcing", "permissive"] | None = None) -> Result[SelinuxMode]:
    """Show the mode of SELinux: enforcing, permissive, disabled or absent.

    Args:
        to: Change the mode until the next boot.

    Raises:
        RefusedError: The host should enforce, but its SELinux is disabled or absent.
    """
    node = Node(task)
    mode = _read_mode(node)
    is_active = mode in {"enforcing", "permissive"}
    if to == "enforcing" and not is_active:
        raise RefusedError(f"{node.name}: SELinux is {mode}. It needs a policy, labels on all files and a reboot.")
    if to and is_active and to != mode:
        node.change("setenforce", to, description=f"make SELinux {to} until the next boot", idempotent=True)
        mode = to
    return node.result(mode)


@parses_arguments
def file_context(task: Task, *, path: str, type: str) -> Result[str] | Result[None]:  # noqa: A002  the word of SELinux
    """Give a directory and its contents an SELinux type, in the policy and on the files.

    Hosts without active SELinux are skipped. Raises RefusedError if semanage is not installed.

    Args:
        path: The directory.
        type: Such as `mysqld_db_t`.
    """
    node = Node(task)
    mode = _read_mode(node)
    if mode in {"disabled", "absent"}:
        return node.skipped(f"SELinux is {mode}")
    listed = node.read("semanage", "fcontext", "--list", "--locallist", "--noheading", exit_codes=(0, 127))
    if not listed.ok:
        raise RefusedError(f"{node.name}: semanage is not installed. Install the package policycoreutils-python-utils.")
    directory = path.rstrip("/")
    pattern = f"{directory}(/.*)?"
    current = parse_file_context(listed.stdout, pattern)
    if current != type:
        option = "--modify" if current else "--add"
        diff = format_diff("file contexts", [f"{pattern} {current}"] if current else [], [f"{pattern} {type}"])
        node.change("semanage", "fcontext", option, "--type", type, pattern, diff=diff, idempotent=True)
    # With -n, restorecon only lists the files that it would change.
    wrong = observe(node, "restorecon", "-R", "-n", "-v", directory, exit_codes=None).lines
    if current != type or wrong:
        node.change("restorecon", "-R", directory, idempotent=True)
    return node.result(type)


def parse_file_context(listed: str, pattern: str) -> str:
    """Find the type of a pattern in the output of `semanage fcontext --list --locallist`. Return nothing if it has none."""
    for line in listed.splitlines():
        words = line.split()
        if words and words[0] == pattern:
            return words[-1].split(":")[2]
    return ""


def _read_mode(node: Node) -> SelinuxMode:
    return _MODES[node.read(sh(_READ_MODE, label="read the mode of SELinux")).text.lower()]
