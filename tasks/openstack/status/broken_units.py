"""Find the services that should work, but are stopped, have failed, or are frozen."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass
from enum import StrEnum

from nornir_stack import Node, read_script, sh
from nornir_stack.tasks.system.door import FROZEN_UNITS, UNIT_PROPERTIES, is_stopped_service
from nornir_stack.text import parse_pairs

_PROPERTIES = f"{UNIT_PROPERTIES},LoadState,RemainAfterExit,WantedBy,ActiveEnterTimestamp"
_READ = FROZEN_UNITS + read_script("read_units.sh")
_START_SECONDS = 120  # a program that has just started may still be loading
_BOOT_SECONDS = 900  # a boot that takes longer waits for something that will not come


class Fault(StrEnum):
    """What is wrong with a unit."""

    FROZEN = "is frozen"
    FAILED = "has failed"
    STARTING = "has not finished its start"
    STOPPED = "is stopped"
    MISSING = "is not set up"


@dataclass(frozen=True)
class BrokenUnits:
    """The services of a host that work, and those that do not.

    Attributes:
        young: The working units that have started in the last two minutes.
    """

    working: tuple[str, ...]
    broken: Mapping[str, Fault]
    is_booting: bool
    young: tuple[str, ...] = ()


def read_broken_units(node: Node, units: Sequence[str], *, required: Collection[str]) -> BrokenUnits:
    """Read these units in one round trip. One that is not `required` must work only if it starts at boot."""
    text = node.read(sh(_READ, _PROPERTIES, *units, label="find stopped and frozen services")).text
    host, *blocks = (parse_pairs(block, "=") for block in text.split("\n\n"))
    working, young, broken = [], [], {}
    for name, unit in zip(units, blocks, strict=True):
        if unit.get("Id", name) != name:  # an alias
            continue
        if name in host.get("Frozen", "").split():
            broken[name] = Fault.FROZEN
        elif unit["ActiveState"] in {"active", "reloading"}:
            working.append(name)
            if _seconds_since(unit.get("ActiveEnterTimestamp"), host) < _START_SECONDS:
                young.append(name)
        elif fault := _find_fault(name, unit, required=required, sockets=host.get("Sockets", "").split()):
            broken[name] = fault
    is_starting = host["SystemState"] in {"initializing", "starting"}
    is_booting = is_starting and _seconds_since(host.get("UserspaceTimestamp"), host) < _BOOT_SECONDS
    return BrokenUnits(tuple(working), broken, is_booting, tuple(young))


def _seconds_since(timestamp: str | None, host: Mapping[str, str]) -> int:
    """Return the age of a time such as `@1700000000`, by the clock of the host."""
    return int(host["Now"]) - int((timestamp or "0").removeprefix("@"))


def _find_fault(name: str, unit: Mapping[str, str], *, required: Collection[str], sockets: Collection[str]) -> Fault | None:
    """Judge a unit that is not active. `sockets` are those that listen, and would start their service."""
    state, file_state = unit["ActiveState"], unit.get("UnitFileState")
    if state in {"failed", "activating"} and (name in required or file_state == "enabled"):
        return Fault.FAILED if state == "failed" else Fault.STARTING
    if any(trigger in sockets for trigger in unit.get("TriggeredBy", "").split()):
        return None
    if name not in required:  # a package may have brought it along, so that it first starts at the next boot
        has_run = bool(int(unit.get("ActiveEnterTimestampMonotonic") or 0))
        is_pulled_in = file_state == "disabled" and any(other in required for other in unit.get("WantedBy", "").split())
        is_undone = file_state == "enabled" and unit.get("RemainAfterExit") == "yes"
        return Fault.STOPPED if has_run and (is_pulled_in or is_undone or is_stopped_service(unit)) else None
    return Fault.MISSING if unit.get("LoadState") == "not-found" else Fault.STOPPED


def thaw_unit(node: Node, unit: str) -> None:
    """Let a frozen service continue, whatever has frozen it."""
    thaw = sh('systemctl thaw -- "$1"; systemctl kill --signal=CONT -- "$1"', unit)
    node.change(thaw, description=f"let {unit} continue", idempotent=True)
