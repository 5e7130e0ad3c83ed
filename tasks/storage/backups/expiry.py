"""The age of backups, and which of them expire."""

from dataclasses import dataclass

from nornir_stack import UsageError
from nornir_stack.value_parsers import parse_duration

LABEL_TIME = "%Y%m%dT%H%M%SZ"  # in UTC, so that the names of backups sort by time
_DAY = 86400


@dataclass(frozen=True)
class Retention:
    """The backups that stay: the newest `count`, and those that are younger than `days`. A rule of 0 is off."""

    count: int = 0
    days: int = 0

    def keeps(self, *, newer: int, age: float = 0) -> bool:
        """Tell whether a backup of this age in seconds stays, if there are so many `newer` ones. The newest always stays."""
        is_recent = self.days > 0 and age < self.days * _DAY
        return newer < max(self.count, 1) or is_recent


def parse_age(text: str) -> int:
    """Parse an age such as `90m`, `26h` or `2w` into seconds."""
    try:
        return int(parse_duration(text))
    except ValueError as error:
        raise UsageError(str(error)) from None
