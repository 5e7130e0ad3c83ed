"""Find out before the first change whether this machine has the Python packages and programs that a chain needs."""

import shutil
from collections.abc import Iterator
from importlib.util import find_spec
from typing import Any

from nornir.core.inventory import Inventory

from nornir_stack.connections.client import Client
from nornir_stack.errors import UsageError
from nornir_stack.execution.chain_parts import ChainData


def require_installed(chain: ChainData, inventory: Inventory) -> None:
    """Raise UsageError if a Python package or a program that the chain needs is missing on this machine."""
    hosts = [host for host in inventory.hosts.values() if not host.get("skip")]
    kinds = {host.get("connection") for host in hosts} | {group.name for host in hosts for group in host.extended_groups()}
    clients = [client for client in chain.needs if client.only_for in {"", *kinds}]
    if problems := sorted(problem for client in clients for problem in _missing(client)):
        raise UsageError(f"{chain.name} cannot run on this machine. " + "\n".join(problems))


def _missing(client: type[Client[Any]]) -> Iterator[str]:
    if not all(map(find_spec, client.modules)):
        yield client.install_hint
    yield from (f"Install the program '{program}'." for program in client.programs if not shutil.which(program))
