"""The clock of a host."""

import time
from dataclasses import dataclass

from nornir.core.task import Task

from nornir_stack import Node, Result, read_script, sh
from nornir_stack.text import parse_pairs

_PROBE = read_script("clock_probe.sh")
_CONTAINER = "the host"


@dataclass(frozen=True)
class Clock:
    """A clock, compared with the clock of this machine."""

    offset: float  # seconds ahead of this machine
    uncertainty: float  # seconds, half a round trip
    service: str  # sets the clock: `chrony`, `the host` in a container, or nothing
    is_synchronized: bool  # as the service reports it


def clock(task: Task) -> Result[Clock]:
    """Show the offset of the clock and the service that sets it."""
    node = Node(task)
    service, is_synchronized = parse_time_service(node.read(sh(_PROBE, label="read the time service")).stdout)
    before = time.time()
    remote = float(node.read("date", "+%s.%N").text)
    after = time.time()
    return node.result(Clock(remote - (before + after) / 2, (after - before) / 2, service, is_synchronized))


def parse_time_service(text: str) -> tuple[str, bool]:
    """Return the service, and whether the clock is synchronized. chrony knows this itself, for others the kernel does."""
    values = parse_pairs(text)
    service = values.get("service", "")
    if service in {"chrony", "chronyd"} and values.get("leap"):
        return service, values["leap"] != "Not synchronised"
    return service, service == _CONTAINER or (bool(service) and values.get("synchronized") == "yes")
