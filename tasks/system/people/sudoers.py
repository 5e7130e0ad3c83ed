"""Rules of sudo."""

import re

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, UsageError, continues_dry_run, read_script, sh
from nornir_stack.tasks.system.people.read_accounts import refuse_missing
from nornir_stack.text import parse_lists

_CHECK = read_script("check_sudoers.sh")
_FOLDER = "/etc/sudoers.d"
_NAME = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_-]*")  # sudo skips a file with a dot in its name


@continues_dry_run
def sudoers(task: Task, *, label: str, rules: str = "", present: bool = True) -> Result[str]:
    """Write or remove a file of rules in /etc/sudoers.d. Return its path.

    visudo checks the rules together with all others before they are written, also in a dry run. Afterwards the task tries a new login,
    and restores the file if that fails.

    Args:
        label: The name of the file, without a dot.
        rules: Its whole text, such as `%admins ALL=(ALL) NOPASSWD: ALL`.
        present: With no, remove the file.
    """
    if not _NAME.fullmatch(label):
        raise UsageError(f"label: sudo would not read a file with the name {label!r}. Use only letters, digits, _ and -.")
    if present and not rules.strip():
        raise UsageError("Set rules, or remove the file with present=no.")
    node = Node(task)
    path, text = f"{_FOLDER}/{label}", rules.removesuffix("\n") + "\n"
    with node.gate.planning():
        if present:
            _check_rules(node, label, text)
            node.write_file(path, text, mode="0440", owner="root:root")
        else:
            node.remove_file(path)
    return node.result(path)


def _check_rules(node: Node, name: str, text: str) -> None:
    answer = parse_lists(node.read(sh(_CHECK, name, stdin=text, label=f"check the rules of sudo with {name}")).stdout)
    if "no-sudo" in answer:
        refuse_missing(node, "sudo is not installed", "Run system.packages present=sudo.")
    if "not-included" in answer:
        raise RefusedError(f"{node.name}: sudo does not read {_FOLDER}. Add `@includedir {_FOLDER}` with visudo.")
    # For visudo, an unknown alias is only a warning. But the rule would match nothing.
    has_unknown_alias = any(f"{_FOLDER}/{name}:" in line and "not defined" in line for line in answer["says"])
    if "invalid" in answer or has_unknown_alias:
        output = "\n".join(answer["says"])
        raise RefusedError(f"{node.name}: visudo rejects the rules, so they were not written. Correct them:\n{output}")
