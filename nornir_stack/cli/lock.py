"""The command `lock`: show and break the locks of hosts."""

from argparse import Namespace

from nornir.core import Nornir
from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_stack.changes.run_state import RunState
from nornir_stack.cli.open_inventory import open_inventory
from nornir_stack.cli.output import print_line
from nornir_stack.connections import get_shell
from nornir_stack.errors import NornirStackError
from nornir_stack.execution import locks
from nornir_stack.execution.host_runner import HostRunner
from nornir_stack.execution.local_or_worker import placement_of
from nornir_stack.lock_held_error import LockedError
from nornir_stack.selection.selectors import has_shell, hosts


def command(args: Namespace) -> int:
    """Show the locks, or break one. The exit code is 1 if a host does not answer."""
    with open_inventory(args.inventory) as nr:
        names = hosts(args.host).resolve(nr.inventory) if args.host else tuple(nr.inventory.hosts)
        if args.verb == "break":
            holder = placement_of(nr).call(_break_lock, nr.inventory.hosts[args.host], nr.config)
            print_line(f"{args.host}: broke the lock of {holder}" if holder else f"{args.host}: not locked")
            return 0
        return _show(nr, tuple(name for name in names if has_shell(nr.inventory.hosts[name])))


def _show(nr: Nornir, names: tuple[str, ...]) -> int:
    failed = 0
    answers = HostRunner(nr, RunState()).map(names, lambda host: _holder(host, nr))
    for name in names:
        answer = answers.get(name, NornirStackError("no answer"))
        failed += isinstance(answer, NornirStackError)
        print_line(f"{name}: {f'unknown: {answer}' if isinstance(answer, NornirStackError) else answer}")
    return 1 if failed else 0


def _break_lock(host: Host, config: Config) -> str:
    return get_shell(host, config).break_lock(locks.HOST_LOCK)


def _try_lock(host: Host, config: Config) -> None:
    # The only reliable test is to take the lock.
    shell = get_shell(host, config)
    shell.lock(locks.HOST_LOCK, locks.lock_owner("none", "lock show"))
    shell.unlock(locks.HOST_LOCK)


def _holder(host: Host, nr: Nornir) -> str | NornirStackError:
    try:
        placement_of(nr).call(_try_lock, host, nr.config)
    except LockedError as locked:
        return f"locked by {locked.holder}"
    except NornirStackError as error:
        return error
    return "not locked"
