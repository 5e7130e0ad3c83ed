"""Words, sizes and dates for people."""

import difflib
import hashlib
import json
import re
import time
from collections import defaultdict
from collections.abc import Iterable
from datetime import datetime, timedelta

from nornir_stack.errors import RefusedError, UsageError
from nornir_stack.value_parsers import parse_duration, parse_time

_MINUTE, _HOUR, _DAY = 60, 3600, 86400
_AGE = re.compile(r"[0-9]{1,5} ?d")  # only days: `6m` would be minutes, but mean months

_SLIP = 0.8  # difflib's ratio for one wrong letter of five
# YAML does not allow these characters, or reads them as the end of a line.
_NOT_IN_YAML = re.compile("[\x7f-\x9f\u2028\u2029\ufeff\ufffe\uffff]")


def parse_cutoff(text: str, now: datetime) -> datetime:
    """Parse a date in UTC (`2016-03-18` or `2016-03-18T19:30:07Z`) or an age (`90d`).

    >>> parse_cutoff("90d", datetime(2026, 4, 1, tzinfo=timezone.utc)).date().isoformat()
    '2026-01-01'

    Raises:
        UsageError: The text is not a date, or the date is in the future. Then everything would be older.
    """
    if _AGE.fullmatch(text):
        return now - timedelta(seconds=parse_duration(text))
    try:
        when = parse_time(text).replace(microsecond=0)
    except ValueError as error:
        raise UsageError(f"{error} An age such as 90d works too.") from None
    if when >= now:
        raise UsageError(f"{text!r} is in the future, so everything is older. Give a date in the past.")
    return when


def confirmation_token(lines: Iterable[str]) -> str:
    """Compute the token that confirms exactly these lines, such as the names and disks that a command deletes."""
    return hashlib.sha256("\n".join(lines).encode()).hexdigest()[:8]


def require_confirmation(confirm: str, question: str, lines: Iterable[str]) -> None:
    """Raise RefusedError unless `confirm` is the token of the question and its lines. The error shows all of them.

    The token changes with every line. So an old token never confirms an unread line.
    """
    lines = list(lines)
    token = confirmation_token([question, *lines])
    if confirm != token:
        shown = "".join(f"\n  {line}" for line in lines)
        raise RefusedError(f"{question}{shown}\nTo do this, repeat the command with confirm={token}")


def did_you_mean(name: str, known: Iterable[str]) -> str:
    """Suggest the nearest known name: the end of an error message, `. Did you mean 'db1'?`, or an empty string.

    >>> did_you_mean("bd", ["web", "db"])
    ". Did you mean 'db'?"
    """
    names = list(known)
    # difflib does not recognize short names with two letters exchanged
    same_letters = [one for one in names if sorted(one.lower()) == sorted(name.lower())]
    found = same_letters or difflib.get_close_matches(name, names, n=1)
    return f". Did you mean {found[0]!r}?" if found else ""


def near_miss(name: str, known: Iterable[str]) -> str:
    """Like `did_you_mean`, but only for a slip of the pen. For places where a name may also be the user's own.

    >>> near_miss("galerra", ["galera"]), near_miss("role", ["router"])
    (". Did you mean 'galera'?", '')
    """
    names = list(known)
    same_letters = [one for one in names if sorted(one) == sorted(name.lower())]
    return did_you_mean(name.lower(), same_letters or difflib.get_close_matches(name.lower(), names, cutoff=_SLIP))


def parse_lists(text: str) -> defaultdict[str, list[str]]:
    r"""Parse lines of a name and its value, where names may repeat. A missing name has no values.

    >>> parse_lists("log a\nlog b\nmounted")["log"]
    ['a', 'b']
    """
    found: defaultdict[str, list[str]] = defaultdict(list)
    for line in text.splitlines():
        name, _, value = line.partition(" ")
        found[name].append(value)
    return found


def parse_pairs(text: str, separator: str | None = None) -> dict[str, str]:
    r"""Parse lines of a name and its value. The last line of a name wins, and a name without a value has ''.

    >>> parse_pairs("uuid 1-2\nseqno  7\nempty")
    {'uuid': '1-2', 'seqno': '7', 'empty': ''}
    """
    pairs = (line.split(separator, 1) for line in text.splitlines() if line.strip())
    return {pair[0].strip(): pair[1].strip() if len(pair) > 1 else "" for pair in pairs}


def join_words(words: Iterable[str]) -> str:
    """Join words as in a sentence.

    >>> join_words(["db1", "db2", "db3"])
    'db1, db2 and db3'
    """
    listed = list(words)
    return " and ".join([", ".join(listed[:-1]), listed[-1]] if listed[2:] else listed)


def shorten_list(words: Iterable[str], most: int = 4) -> str:
    """List some words, and how many more there are.

    >>> shorten_list(["a", "b", "c"], 2)
    'a, b and 1 more'
    """
    listed = list(words)
    more = f" and {len(listed) - most} more" if len(listed) > most else ""
    return ", ".join(listed[:most]) + more


def url_host(address: object) -> str:
    """Return a name or an address as it is written before a port: `db1`, `10.0.0.1`, `[fd00::1]` (RFC 3986)."""
    return f"[{address}]" if ":" in str(address) else str(address)


def format_endpoint(address: object, port: int) -> str:
    """Join an address and a port: `10.0.0.1:3306`, `[fd00::1]:3306`."""
    return f"{url_host(address)}:{port}"


def format_count(number: int, noun: str) -> str:
    """Return `1 host` or `2 hosts`."""
    return f"{number} {noun}" if number == 1 else f"{number} {noun}s"


def first_line(error: BaseException) -> str:
    """Return the first line of an error's message, or the name of its type if it has none."""
    return next((line for line in str(error).splitlines() if line.strip()), type(error).__name__)


def format_size(count: float, *, precisely: bool = False) -> str:
    """Format a number of bytes. A message that compares two sizes formats them precisely, so that they do not look equal.

    >>> format_size(1536), format_size(40 << 30), format_size(12)
    ('1.5K', '40G', '12 bytes')
    >>> format_size(12.5 * (1 << 30), precisely=True), format_size(16 << 20, precisely=True)
    ('12.5 GiB', '16 MiB')
    """
    if precisely:
        return f"{count / (1 << 30):.1f} GiB" if count >= 1 << 30 else f"{round(count / (1 << 20), 1):g} MiB"
    for factor, unit in ((1 << 40, "T"), (1 << 30, "G"), (1 << 20, "M"), (1 << 10, "K")):
        if count >= factor:
            number = count / factor
            return f"{number:.1f}{unit}" if number < 10 and number % 1 else f"{number:.0f}{unit}"  # noqa: PLR2004
    return f"{count:.0f} bytes"


def format_duration(seconds: float, *, roughly: bool = False) -> str:
    """Format a duration: `41.2 s`, `3 min 05 s`, `1 h 02 min`, `3 d 04 h`. Roughly, it is whole minutes, hours or days.

    >>> format_duration(185.2), format_duration(185.2, roughly=True)
    ('3 min 05 s', '3 minutes')
    """
    if roughly:
        return _format_roughly(seconds)
    if round(seconds, 1) < _MINUTE:
        return f"{seconds:.1f} s"
    whole = round(seconds)
    if whole < _HOUR:
        return f"{whole // _MINUTE} min {whole % _MINUTE:02d} s"
    if whole < 2 * _DAY:
        return f"{whole // _HOUR} h {whole % _HOUR // _MINUTE:02d} min"
    return f"{whole // _DAY} d {whole % _DAY // _HOUR:02d} h"


def _format_roughly(seconds: float) -> str:
    unit, length = "minute", _MINUTE
    if seconds >= _DAY:
        unit, length = "day", _DAY
    elif seconds >= 2 * _HOUR:
        unit, length = "hour", _HOUR
    count = max(round(seconds / length), 1)
    return f"1 {unit}" if count == 1 else f"{count} {unit}s"


def format_time(when: float, *, with_seconds: bool = False) -> str:
    """Format seconds since 1970 in the time zone of this machine."""
    return time.strftime("%Y-%m-%d %H:%M:%S" if with_seconds else "%Y-%m-%d %H:%M", time.localtime(when))


def format_utc(when: float, *, with_seconds: bool = True) -> str:
    """Format seconds since 1970 in UTC, as database servers write a time and as `parse_time` reads it.

    >>> format_utc(0)
    '1970-01-01 00:00:00'
    """
    return time.strftime("%Y-%m-%d %H:%M:%S" if with_seconds else "%Y-%m-%d %H:%M", time.gmtime(when))


def format_clock(when: float) -> str:
    """Format the time of day in the time zone of this machine."""
    return time.strftime("%H:%M:%S", time.localtime(when))


def format_days(count: float) -> str:
    """Format a number of days.

    >>> format_days(12.2), format_days(1), format_days(0.2)
    ('12 days', '1 day', '5 hours')
    """
    return format_duration(count * _DAY, roughly=True)


def format_diff(title: str, removed: Iterable[str] = (), added: Iterable[str] = ()) -> str:
    r"""Format lines as the diff of a change, or nothing if there are no lines.

    >>> format_diff("packages", ["socat 1.7"], ["socat 1.8"])
    '--- packages\n+++ packages\n-socat 1.7\n+socat 1.8\n'
    """
    lines = [*(f"-{line}" for line in removed), *(f"+{line}" for line in added)]
    return "".join(f"{line}\n" for line in (f"--- {title}", f"+++ {title}", *lines)) if lines else ""


def advised_chain(message: str) -> str:
    """Return the chain that the last sentence of a message advises, or ''.

    >>> advised_chain("A reboot is required. Run maintenance.patch."), advised_chain("Run ip netns delete NAME.")
    ('maintenance.patch', '')
    """
    found = re.search(r"\bRun ([a-z]+\.[a-z_]+)\.$", message)
    return found[1] if found else ""


def short_name(name: str) -> str:
    """Return a host name up to its first dot. Ceph and RabbitMQ know a host by this name."""
    return name.partition(".")[0]


def format_yaml(data: object, *, indent: int | None = None) -> str:
    """Format data as JSON that every YAML parser reads as the same data.

    By default, `json` writes an emoji as two escapes. YAML reads them as two invalid characters.
    """
    text = json.dumps(data, indent=indent, ensure_ascii=False)
    return _NOT_IN_YAML.sub(lambda found: f"\\u{ord(found[0]):04x}", text)
