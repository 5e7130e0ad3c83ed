"""Files with secrets that any user of a host can read."""

import shlex

from nornir.core.task import Task

from nornir_stack import Node, Result, read_script, sh
from nornir_stack.tasks.system.door import Finding

_SEARCH = read_script("readable_secrets.sh")
_FOLDERS = ("/etc", "/root", "/usr/local/etc", "/var/spool/cron")
_SECONDS = 300.0


def readable_secrets(task: Task) -> Result[tuple[Finding, ...]]:
    """Search the configuration of this host for passwords and private keys, as the user nobody."""
    node = Node(task)
    paths = node.read(sh(_SEARCH, *_FOLDERS, label="search for readable secrets"), timeout=_SECONDS).lines
    return node.result(tuple(_describe(node.name, path) for path in sorted(paths)))


def _describe(host: str, path: str) -> Finding:
    remedy = f"Give it to the group of its program, run `chmod o= {shlex.quote(path)}`, and change that password."
    remedy += " For those of a cloud, that is site.change_secret."
    return Finding("severe", host, "secret", f"All users can read a secret in {path}. {remedy}")
