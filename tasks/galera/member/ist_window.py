"""Estimate how long a member may be away and still catch up by IST."""

from collections.abc import Iterable

from nornir_stack.settings import Size
from nornir_stack.tasks.galera.member.metrics_and_thresholds import Counters
from nornir_stack.text import format_duration

_SHORTEST = 600  # A reboot with updates takes up to ten minutes.
_MEASURED = 3600  # The average of a shorter time may only show the import of a dump.


def describe_ist_window(members: Iterable[Counters]) -> tuple[str, bool]:
    """Say how long a member may be away before it needs an SST, and whether this is too short. The text is empty if it is unknown.

    All members write the same data. So the one that runs longest has the best average rate, and the smallest gcache counts.
    """
    known = [one for one in members if one.gcache_size and one.written and one.uptime]
    if not known:
        return "", False
    longest = max(known, key=lambda one: one.uptime)
    rate = longest.written / longest.uptime
    seconds = min(one.gcache_size for one in known) / rate
    if seconds >= _SHORTEST or longest.uptime < _MEASURED:
        return f"A member can be away for about {format_duration(seconds, roughly=True)} and catch up by IST.", False
    enough = Size(1 << int(rate * 3600).bit_length())
    return (
        f"A member can be away for only about {format_duration(seconds, roughly=True)}. After that it needs a complete copy (SST)."
        f" For one hour, set galera.gcache_size to {enough}."
    ), True
