"""Find the services that should work, but are stopped, have failed, or are frozen."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass

from nornir_stack import Node, read_script, sh
from nornir_stack.text import parse_pairs

FROZEN_UNITS = read_script("frozen_units.sh")
_SHORT_RUN = 60_000_000  # microseconds. Some programs, such as irqbalance, end immediately where they are not useful
_MONOTONIC = "TimestampMonotonic"
UNIT_PROPERTIES = ",".join(
    (
        *("Id", "Type", "UnitFileState", "ActiveState", "SubState", "Result", "NRestarts", "TriggeredBy", "ConditionResult"),
        *(f"{event}{_MONOTONIC}" for event in ("StateChange", "Condition", "ActiveEnter", "ActiveExit", "ExecMainExit")),
    )
)
_READ = f"""{FROZEN_UNITS}
echo "$(systemctl is-system-running)" $(frozen_units)
systemctl show --no-pager -p {UNIT_PROPERTIES} -- "$@"
"""


@dataclass(frozen=True)
class BrokenUnits:
    """The services of a host that work, and those that do not.

    Attributes:
        broken: For each unit, what is wrong, such as `is frozen`.
    """

    working: tuple[str, ...]
    broken: Mapping[str, str]
    is_booting: bool


def read_broken_units(node: Node, units: Sequence[str], *, required: Collection[str]) -> BrokenUnits:
    """Read these services in one round trip. One that is not `required` must work only if it starts at boot."""
    first_line, _, blocks = node.read(sh(_READ, *units, label="find stopped and frozen services")).text.partition("\n")
    system_state, *frozen = first_line.split()
    working, broken = [], {}
    for name, block in zip(units, blocks.split("\n\n"), strict=True):
        unit = parse_pairs(block, "=")
        state = unit["ActiveState"]
        is_wanted = name in required or unit.get("UnitFileState") == "enabled"
        if name in frozen:
            broken[name] = "is frozen"
        elif state in {"active", "reloading"}:
            working.append(name)
        elif is_wanted and state == "failed":
            broken[name] = "has failed"
        elif is_wanted and state == "activating":
            broken[name] = "has not finished its start"
        elif name in required or is_stopped_service(unit):
            broken[name] = "is stopped"
    return BrokenUnits(tuple(working), broken, is_booting=system_state in {"initializing", "starting"})


def is_stopped_service(unit: Mapping[str, str]) -> bool:
    """Check whether a service starts at boot and should run now, but was stopped or never started.

    These need not run: a `oneshot`, a service that waits for its socket or timer, one whose conditions the host does not meet, and a
    program that ended by itself right after its start.
    """
    if unit.get("ActiveState") != "inactive" or unit.get("UnitFileState") != "enabled":
        return False
    if unit.get("Type") == "oneshot" or unit.get("TriggeredBy"):
        return False
    condition, entered, left, ended = (
        int(unit.get(f"{event}{_MONOTONIC}") or 0) for event in ("Condition", "ActiveEnter", "ActiveExit", "ExecMainExit")
    )
    if condition and unit.get("ConditionResult") == "no":
        return False
    # `systemctl stop` changes the state first, and then the program ends.
    return not (0 < ended <= left and left - entered < _SHORT_RUN)
