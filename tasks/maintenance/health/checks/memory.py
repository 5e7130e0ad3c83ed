"""Memory, swap, and processes that the kernel killed because memory ran out."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from nornir_stack.tasks.maintenance.health.check_definition import (
    Context,
    Gauge,
    HealthCheck,
    HealthProblem,
    severity_above,
    severity_below,
)
from nornir_stack.tasks.maintenance.health.trends import new_oom_kills
from nornir_stack.text import format_size, parse_pairs

_KIB = 1024


@dataclass(frozen=True)
class Memory:
    """Memory of a host.

    Attributes:
        pressure: Percent of the last five minutes in which a process waited for memory. None if the kernel does not count it.
        oom_kills: Processes that the kernel killed since the boot, because memory ran out.
    """

    total: int = 0
    available: int = 0
    swap: int = 0
    swap_free: int = 0
    pressure: float | None = None
    oom_kills: int = 0


def parse_memory(meminfo: str, pressure: str, vmstat: str) -> Memory:
    """Parse /proc/meminfo (KiB), /proc/pressure/memory (the kernel's Documentation/accounting/psi.rst) and /proc/vmstat."""
    sizes = {name: int(value.split()[0]) * _KIB for name, value in parse_pairs(meminfo, ":").items() if value}
    some = re.search(r"^some .*avg300=([0-9.]+)", pressure, re.MULTILINE)
    return Memory(
        total=sizes.get("MemTotal", 0),
        available=sizes.get("MemAvailable", sizes.get("MemFree", 0)),
        swap=sizes.get("SwapTotal", 0),
        swap_free=sizes.get("SwapFree", 0),
        pressure=float(some[1]) if some else None,
        oom_kills=int(parse_pairs(vmstat).get("oom_kill", 0)),
    )


def memory_problems(memory: Memory, context: Context) -> Iterator[HealthProblem]:
    """Report a lack of memory."""
    care, used = context.care, memory.swap - memory.swap_free
    if memory.total and (severity := severity_below(100 * memory.available / memory.total, care.memory_free)):
        text = f"{format_size(memory.available)} of {format_size(memory.total)} are available."
        yield HealthProblem(severity, "memory", text)
    if memory.pressure is not None and (severity := severity_above(memory.pressure, care.memory_pressure)):
        text = f"Processes waited for memory in {memory.pressure:.0f} % of the last five minutes."
        yield HealthProblem(severity, "memory", text)
    if memory.swap and (severity := severity_above(100 * used / memory.swap, care.swap_used)):
        yield HealthProblem(severity, "swap", f"{format_size(used)} of {format_size(memory.swap)} are used.")
    if (kills := new_oom_kills(context.history)) > 0:
        what = "a process" if kills == 1 else f"{kills} processes"
        text = f"Memory ran out, and the kernel killed {what} since the last check. Run journalctl -k -g oom."
        yield HealthProblem("severe", "memory", text)


MEMORY = HealthCheck(
    name="memory",
    script="""\
cat /proc/meminfo
section pressure; cat /proc/pressure/memory 2>/dev/null
section vmstat; grep '^oom_kill ' /proc/vmstat""",
    parse=lambda sections: parse_memory(sections["memory"], sections["pressure"], sections["vmstat"]),
    find_problems=memory_problems,
    gauges=lambda memory: [Gauge("memory_available_bytes", "Available memory", memory.available)],
)
