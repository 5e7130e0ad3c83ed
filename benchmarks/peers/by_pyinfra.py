"""pyinfra's API. Each host runs its operations without waiting for the others (`--no-wait`)."""

# ruff: noqa: E402  the patch comes before the imports of pyinfra
from gevent import monkey

monkey.patch_all()  # as pyinfra's command does. Otherwise each host blocks the others while it waits

from collections.abc import Iterable
from itertools import chain

from common import JOB, serve
from pyinfra.api import Config, Inventory, State
from pyinfra.api.connect import connect_all
from pyinfra.api.facts import get_facts
from pyinfra.api.operation import add_op
from pyinfra.api.operations import run_ops
from pyinfra.facts.hardware import Cpus, Memory
from pyinfra.facts.server import Arch, Hostname, KernelVersion, LinuxDistribution, Mounts
from pyinfra.operations import files, server

LOGIN = {"ssh_port": JOB.port, "ssh_user": JOB.user, "ssh_key": JOB.key, "ssh_known_hosts_file": JOB.known_hosts}
state = State(Inventory((JOB.hosts, LOGIN)), Config(PARALLEL=JOB.parallel))
connect_all(state)


def run(times: int) -> Iterable[str]:
    state.is_executing = False  # otherwise the second run works on one host after the other
    for host in state.inventory:
        host.op_hash_order.clear()  # and repeats the first run
    done = add_op(state, server.shell, commands=[JOB.command] * times)
    run_ops(state, no_wait=True)
    return chain(*(operation.stdout_lines for operation in done.values()))


def copy() -> None:
    for host in state.inventory:
        add_op(state, files.put, src=JOB.source, dest=JOB.target + host.name, host=host)
    run_ops(state, no_wait=True)


def kernels() -> Iterable[str]:
    """Collect a part of the facts that nornir_stack has."""
    for fact in (LinuxDistribution, Arch, Hostname, Cpus, Memory, Mounts):
        get_facts(state, fact)
    return get_facts(state, KernelVersion).values()


serve(run, copy, kernels)
