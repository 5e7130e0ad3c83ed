"""Find out which TCP ports accept a connection."""

import json
from collections.abc import Sequence
from functools import partial
from pathlib import Path

from nornir_stack.commands import command
from nornir_stack.connections import port_probe_worker
lazy from nornir_stack.node import Node

_SECONDS = 300.0


def find_open_ports(
    node: Node, targets: Sequence[tuple[str, int]], *, source: str = "", device: str = "", from_this_machine: bool = False
) -> dict[tuple[str, int], str]:
    """Connect to ports, and close each connection without sending anything. A port counts as closed after three seconds.

    Args:
        node: The host that connects. It needs python3.
        targets: Addresses with their ports.
        source: The address from which to connect. By default the routes decide.
        device: The device through which to connect.
        from_this_machine: Connect from the machine that runs nornir_stack instead.

    Returns:
        The targets that accepted, each with the address from which the connection came.
    """
    if from_this_machine:
        found = node.gate.read("connect from this machine", partial(port_probe_worker.try_all, list(targets), source, device))
    else:
        request = json.dumps({"targets": list(targets), "source": source, "device": device})
        program = Path(port_probe_worker.__file__).read_text(encoding="utf-8")
        found = json.loads(node.read(command("python3", "-", request, stdin=program), timeout=_SECONDS).stdout)
    return {(address, port): own for address, port, own in found}
