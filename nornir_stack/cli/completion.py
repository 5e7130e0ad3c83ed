"""The command `completion`, and what a user can complete with Tab.

argcomplete calls the functions `complete_*`. The parser needs them, so this module imports nothing heavy.
"""

from argparse import Namespace
from pathlib import Path

lazy from argcomplete.shell_integration import shellcode

lazy from nornir_stack.cli.find_tasks import entries, find
lazy from nornir_stack.cli.output import print_line
lazy from nornir_stack.cli.parameters import parameters
lazy from nornir_stack.errors import NornirStackError
lazy from nornir_stack.execution.history import list_runs
lazy from nornir_stack.inventory import load
lazy from nornir_stack.scheduler.jobs_and_times import JOBS

SHELLS = ("bash", "zsh", "fish")
# The parameters of chains and tasks that take hosts of the inventory
HOST_PARAMETERS = frozenset({"keep_data_of", "lost", "member", "members", "new", "node", "nodes", "old", "storage_host", "vm"})


def command(args: Namespace) -> int:
    """Print the completion script for a shell."""
    print_line(shellcode(["nornir-stack"], shell=args.shell))
    return 0


def complete_names(**_: object) -> list[str]:
    return [entry.name for entry in entries()]


def complete_parameters(prefix: str, parsed_args: Namespace, **_: object) -> list[str]:
    """Complete the name of a parameter, and after `=` its value: choices, or the hosts of the inventory."""
    if not parsed_args.name:  # argcomplete also asks while the user types the name
        return []
    try:
        known = {one.name: one for one in parameters(find(parsed_args.name).load())}
    except NornirStackError:
        return []
    name, equals, text = prefix.partition("=")
    if not equals:
        return [f"{one}=" for one in known]
    if name not in known:
        return []
    before = text[: text.rfind(",") + 1]
    values = known[name].choices or (complete_hosts(parsed_args) if name in HOST_PARAMETERS else [])
    return [f"{name}={before}{value}" for value in values]


def complete_limit(prefix: str, parsed_args: Namespace, **_: object) -> list[str]:
    """Complete hosts and roles after commas and minus signs: `db,-db3`."""
    before = prefix[: prefix.rfind(",") + 1]
    minus = "-" if prefix[len(before) :].startswith("-") else ""
    inventory = load(parsed_args.inventory).inventory
    return [f"{before}{minus}{name}" for name in (*inventory.hosts, *inventory.groups)]


def complete_hosts(parsed_args: Namespace, **_: object) -> list[str]:
    return list(load(parsed_args.inventory).inventory.hosts)


def complete_folders(prefix: str, **_: object) -> list[str]:
    folder, slash, _name = prefix.rpartition("/")
    try:
        return [f"{folder}{slash}{one.name}/" for one in Path(f"{folder}{slash}" or ".").expanduser().iterdir() if one.is_dir()]
    except OSError:
        return []


def complete_runs(**_: object) -> list[str]:
    return list_runs()


def complete_jobs(**_: object) -> list[str]:
    return [job.name for job in JOBS]
