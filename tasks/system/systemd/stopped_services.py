"""Recognize a service that should run, but is stopped or frozen."""

from collections.abc import Mapping

from nornir_stack import read_script

FROZEN_UNITS = read_script("frozen_units.sh")
_SHORT_RUN = 60_000_000  # microseconds. Some programs, such as irqbalance, end immediately where they are not useful
UNIT_PROPERTIES = ",".join(
    (
        *("Id", "Type", "UnitFileState", "ActiveState", "SubState", "Result", "NRestarts", "TriggeredBy", "ConditionResult"),
        *(f"{event}TimestampMonotonic" for event in ("StateChange", "Condition", "ActiveEnter", "ActiveExit", "ExecMainExit")),
    )
)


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
        int(unit.get(f"{event}TimestampMonotonic") or 0) for event in ("Condition", "ActiveEnter", "ActiveExit", "ExecMainExit")
    )
    if condition and unit.get("ConditionResult") == "no":
        return False
    # `systemctl stop` changes the state first, and then the program ends.
    return not (0 < ended <= left and left - entered < _SHORT_RUN)
