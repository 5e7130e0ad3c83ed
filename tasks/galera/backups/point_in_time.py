"""The point in a cluster's history at which a restore ends."""

import re
from dataclasses import dataclass

from nornir_stack import UsageError
from nornir_stack.text import format_utc
from nornir_stack.value_parsers import parse_time as parse_datetime

LATEST = "latest"
_POSITION = re.compile(r"(?:([0-9a-f-]{36}):)?([0-9]{1,18})")
_CLOCK_SECONDS = 60  # by which the clock of a member may be ahead of this machine


@dataclass(frozen=True)
class Target:
    """The value of `until=`. Without any attribute, a restore ends with its backup.

    Attributes:
        is_latest: End with the last commit that a member or a store knows.
        time: End before this time, in seconds since 1970.
        seqno: End with this position.
        uuid: The cluster UUID of that position, or '' for the present one.
    """

    is_latest: bool = False
    time: int | None = None
    seqno: int | None = None
    uuid: str = ""

    def __bool__(self) -> bool:
        return bool(str(self))

    def __str__(self) -> str:
        if self.time is not None:
            return format_utc(self.time)
        if self.seqno is not None:
            return f"{self.uuid}:{self.seqno}".removeprefix(":")
        return LATEST if self.is_latest else ""


def parse_target(text: str) -> Target:
    """Parse `latest`, a position with or without its cluster UUID, or a time."""
    if text in {"", LATEST}:
        return Target(is_latest=text == LATEST)
    if position := _POSITION.fullmatch(text):
        return Target(seqno=int(position[2]), uuid=position[1] or "")
    return Target(time=parse_time(text))


def parse_time(text: str) -> int:
    """Parse a time such as `2026-11-24 18:00:00` into seconds since 1970. Without an offset such as +01:00 it is UTC."""
    try:
        return int(parse_datetime(text).timestamp())
    except ValueError as error:
        raise UsageError(f"until: {error} A position or '{LATEST}' works too.") from None


def future_problems(target: Target, *, now: int) -> list[str]:
    """Report a point in time that has not come yet. Usually that is local time, east of Greenwich."""
    if target.time is None or target.time <= now + _CLOCK_SECONDS:
        return []
    problem = f"until: {target} UTC is in the future. It is now {format_utc(now)} UTC."
    return [f"{problem} Add the offset to a local time, such as +01:00."]
