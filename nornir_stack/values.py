"""Parse the values that people write in files and on command lines. Each kind has one parser.

A parser raises ValueError with the right spelling, and the caller adds the place. `settings.Size` parses sizes.
"""

import re
from datetime import UTC, datetime, timedelta

_SWITCHES = dict.fromkeys(("true", "yes", "on", "y", "t", "1"), True) | dict.fromkeys(
    ("false", "no", "off", "n", "f", "0"), False
)
_MODE = re.compile(r"0*[0-7]{1,4}")
_DURATION = re.compile(r"([0-9]{1,12}(?:\.[0-9]+)?) ?([a-z]*)")
_SECONDS = {"s": 1, "m": 60, "min": 60, "h": 3600, "d": 86400}
# Python also takes any character between date and time, and reads `18.30` as a fraction of the hour, which it then drops.
_TIME = re.compile(
    r"(?P<date>(?P<year>\d{4})-?(?P<month>\d\d)-?(?P<day>\d\d))"
    r"(?:[T_ ] *(?P<time>\d\d(?::?\d\d(?::?\d\d(?:[.,]\d+)?)?)?) ?(?P<zone>Z|UTC|[+-]\d\d(?::?[0-5]\d)?)?|Z)?",
    re.ASCII | re.IGNORECASE,
)
_DOTTED_TIME = re.compile(r"(\d{4}-\d\d-\d\d)[T ](\d\d?)[.,h](\d\d)")
_SLASHED_DATE = re.compile(r"\d\d?[/.-]\d\d?[/.-]\d{2,4}\b")
_MONTHS = 12
_LARGEST_OFFSET = timedelta(hours=14)  # of any time zone


def parse_switch(text: str) -> bool:
    """Parse yes or no. The spellings are those of the settings.

    >>> parse_switch("No"), parse_switch("on")
    (False, True)
    """
    if text.lower() not in _SWITCHES:
        raise ValueError(f"expected true or false, found {text!r}")
    return _SWITCHES[text.lower()]


def parse_mode(text: str) -> int:
    """Parse the mode of a file.

    >>> oct(parse_mode("0640"))
    '0o640'
    """
    if not _MODE.fullmatch(text):
        raise ValueError(f"{text!r} is not a mode. Write octal digits, such as 0640.")
    return int(text, 8)


def parse_duration(text: str, *, bare_unit: str = "") -> float:
    """Parse a duration into seconds. A number without a unit is refused, unless `bare_unit` gives it one.

    >>> parse_duration("1.5h"), parse_duration("90", bare_unit="s")
    (5400.0, 90.0)
    """
    match = _DURATION.fullmatch(text.strip())
    unit = (match[2] or bare_unit) if match else ""
    if not match or unit not in _SECONDS:
        raise ValueError(f"{text!r} is not a duration. Write a number with s, m, h or d, such as 26h.")
    return float(match[1]) * _SECONDS[unit]


def parse_time(text: str) -> datetime:
    """Parse a date with an optional time. Without an offset such as +01:00 it is UTC.

    >>> parse_time("2026-11-24 18:30 +01:00").isoformat()
    '2026-11-24T17:30:00+00:00'
    """
    match = _TIME.fullmatch(text.strip())
    if not match:
        raise ValueError(f"{text!r} is not a time. {_advise_spelling(text.strip())}")
    zone = (match["zone"] or "Z").upper().replace("UTC", "Z")
    try:
        when = datetime.fromisoformat(f"{match['date']}T{match['time'] or '00'}{zone}")
        in_utc = when.astimezone(UTC)
    except (ValueError, OverflowError) as error:
        is_swapped = int(match["month"]) > _MONTHS >= int(match["day"]) >= 1
        hint = f" Did you mean {match['year']}-{match['day']}-{match['month']}?" if is_swapped else ""
        raise ValueError(f"{text!r} is not a time ({error}).{hint}") from None
    if abs(when.utcoffset() or timedelta()) > _LARGEST_OFFSET:
        raise ValueError(f"{text!r} is not a time: no time zone has the offset {zone}. Write one time, not a range.")
    return in_utc


def _advise_spelling(text: str) -> str:
    if dotted := _DOTTED_TIME.fullmatch(text):
        return f"Write a colon before the minutes: {dotted[1]} {dotted[2]:0>2}:{dotted[3]}."
    cause = "The order of day and month differs by country. " if _SLASHED_DATE.match(text) else ""
    return f"{cause}Write year, month and day, such as 2026-11-24 18:00:00. That is UTC, unless you add an offset (+01:00)."
