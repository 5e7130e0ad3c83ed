"""Try the SSH logins of an inventory as a unit of systemd or a job of cron does: as its user, and without any SSH agent.

The trial has its own process, because `sudo` has another home and other rights, and ProxyJump takes the agent from the environment.
"""

import json
import os
import pwd
import subprocess
import sys
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass, field
from pathlib import Path

from nornir.core import Nornir
from nornir.core.inventory import Host, Inventory

from nornir_stack.connections import get_open_shell, try_new_login
from nornir_stack.errors import AuthenticationError, HostKeyError, NornirStackError, SecretError, UsageError
from nornir_stack.inventory.loader import load
from nornir_stack.text import shorten_list

_PROGRAM = f"from {__name__} import print_trial; print_trial()"
_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
_PARALLEL = 50
KEY_ADVICE = "Authorize a key without a passphrase on the hosts, and name it as client_keys of the connection ssh."


@dataclass(frozen=True)
class LoginTrial:
    """The logins that have failed.

    Attributes:
        refused: The hosts that answered, or for which the user has no key or password. Each has the error.
        unreached: The hosts whose login is unknown.
    """

    refused: dict[str, str] = field(default_factory=dict)
    unreached: list[str] = field(default_factory=list)

    def describe_refusals(self) -> str:
        """Name the hosts, with the first error."""
        return f"the login to {shorten_list(list(self.refused))} fails: {next(iter(self.refused.values())).rstrip('.')}."


def ssh_hosts(inventory: Inventory) -> list[str]:
    """List the hosts to which this machine logs in by SSH. With Dask, only its workers do."""
    if inventory.defaults.data.get("dask"):
        return []
    return [name for name, host in inventory.hosts.items() if host.get("connection") in {None, "ssh"} and not host.get("skip")]


def logged_in_hosts(inventory: Inventory) -> list[str]:
    """List those of `ssh_hosts` to which this process has logged in."""
    return [name for name in ssh_hosts(inventory) if get_open_shell(inventory.hosts[name])]


def try_unattended_logins(inventory: Path, hosts: Sequence[str], *, user: str, folder: Path) -> LoginTrial:
    """Log in to hosts as a job of `user` that runs in `folder`. Nothing is changed.

    Raises:
        UsageError: That user cannot start this installation, or cannot read the inventory.
    """
    if not hosts:
        return LoginTrial()
    try:
        done = _run_as(user, [sys.executable, "-P", "-c", _PROGRAM, str(inventory)], folder, json.dumps(hosts))
    except (OSError, KeyError) as error:
        reason = str(error)
    else:
        if not done.returncode:
            return LoginTrial(**json.loads(done.stdout.splitlines()[-1]))
        reason = done.stderr.strip().rpartition("\n")[2]
    raise UsageError(
        f"The user {user} cannot open {inventory} without your environment: {reason.rstrip('.')}."
        " Let that user read the inventory and this installation."
    )


def _run_as(user: str, words: Sequence[str], folder: Path, text: str) -> subprocess.CompletedProcess[str]:
    account = pwd.getpwnam(user)
    switches = os.geteuid() == 0 and account.pw_uid != 0  # others see SUDO_USER after `sudo -u`, and cannot become that user
    return subprocess.run(
        words,
        input=text,
        cwd=folder,
        env={"HOME": account.pw_dir, "USER": user, "LOGNAME": user, "PATH": _PATH, "PYTHONPATH": os.pathsep.join(sys.path)},
        user=account.pw_uid if switches else None,
        group=account.pw_gid if switches else None,
        extra_groups=os.getgrouplist(user, account.pw_gid) if switches else None,
        start_new_session=True,  # a job has no terminal at which a password store could ask
        capture_output=True,
        text=True,
        check=False,
    )


def print_trial() -> None:
    """Be the process of the trial. The inventory is its argument, and the hosts are its input."""
    nr = load(sys.argv[1]).nornir()
    hosts = [nr.inventory.hosts[name] for name in json.load(sys.stdin) if name in nr.inventory.hosts]
    with ThreadPoolExecutor(_PARALLEL) as threads:
        errors = list(threads.map(lambda host: _try_login(nr, host), hosts))
    trial = LoginTrial()
    for host, error in zip(hosts, errors, strict=True):
        if isinstance(error, (AuthenticationError, HostKeyError, SecretError)):
            trial.refused[host.name] = str(error)
        elif error:
            trial.unreached.append(host.name)
    sys.stdout.write(f"\n{json.dumps(asdict(trial))}\n")


def _try_login(nr: Nornir, host: Host) -> NornirStackError | None:
    try:
        try_new_login(host, nr.config, use_agent=False)
    except NornirStackError as error:
        return error
    return None
