"""Files with secrets that any user of a host can read."""

import shlex

from nornir.core.task import Task

from nornir_stack import Node, Result, read_script, sh
from nornir_stack.tasks.system.upkeep import HealthProblem

_SEARCH = read_script("readable_secrets.sh")
_SECONDS = 300.0


def readable_secrets(task: Task) -> Result[tuple[HealthProblem, ...]]:
    """Search the configuration of this host for passwords and private keys, as the user nobody."""
    node = Node(task)
    paths = node.read(sh(_SEARCH, label="search for readable secrets"), timeout=_SECONDS).lines
    return node.result(tuple(map(_problem, sorted(paths))))


def _problem(path: str) -> HealthProblem:
    remedy = f"Give it to the group of its program, run `chmod o= {shlex.quote(path)}`, and change that password."
    remedy += " For those of a cloud, that is site.change_secret."
    return HealthProblem("severe", "secret", f"All users can read a secret in {path}. {remedy}")
