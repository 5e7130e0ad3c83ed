"""Parse the values that people write in files and on command lines. Each kind has one parser.

A parser raises ValueError with the right spelling, and the caller adds the place. `settings.Size` parses sizes.
"""

import math
import re
import unicodedata
from datetime import UTC, datetime, timedelta
from ipaddress import (
    IPv4Address,
    IPv4Interface,
    IPv4Network,
    IPv6Address,
    IPv6Interface,
    IPv6Network,
    ip_address,
    ip_interface,
    ip_network,
)

# Editors use these patterns too, so they are also valid in JavaScript.
_LABEL = "[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?"
DNS_NAME = rf"(?=.{{1,253}}$){_LABEL}(\.{_LABEL})*"  # RFC 1123, section 2.1
# The resolver reads a name of numbers as an address: 10.0.0.010 as 10.0.0.8, 10.1 as 10.0.0.1, and 0x7f.1 as 127.0.0.1.
_NUMBERS = r"((0[xX][0-9A-Fa-f]*|[0-9]+)(\.|$))+"
HOST_NAME = rf"(?!{_NUMBERS}$){DNS_NAME}"
DEVICE_NAME = r"[A-Za-z0-9_][A-Za-z0-9_.-]{0,14}"  # IFNAMSIZ of the kernel is 16, including the NUL byte
AnyAddress = IPv4Address | IPv6Address
AnyNetwork = IPv4Network | IPv6Network
LAST_PORT = 65535
MYSQL_PORT = 3306
IPV4, IPV6 = 4, 6  # the `version` of an address

_SWITCHES = dict.fromkeys(("true", "yes", "on", "y", "t", "1"), True) | dict.fromkeys(
    ("false", "no", "off", "n", "f", "0"), False
)
_WHOLE_NUMBER = re.compile(r"[+-]?(0|[1-9](_?[0-9]){0,29})")
_LEADING_ZERO = re.compile(r"0+([0-9]+)")
_THOUSANDS = re.compile(r"[1-9][0-9]{0,2}([.,'\s][0-9]{3})+")
_NUMBER = re.compile(r"[+-]?([0-9](_?[0-9])*(\.[0-9]*)?|\.[0-9]+)([eE][+-]?[0-9]+)?")
_INVISIBLE = {"Zs", "Zl", "Zp", "Cf"}  # Unicode's spaces, and its marks without a width
_MODE = re.compile(r"0*[0-7]{1,4}")
_DURATION = re.compile(r"([0-9]{1,12}(?:\.[0-9]+)?) ?([a-z]*)")
_SECONDS = {"s": 1, "m": 60, "min": 60, "h": 3600, "d": 86400, "w": 7 * 86400}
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


class WrittenNumber:
    """A number that prints as it was written. `1.10` may be a version or a factor, and only its user knows which."""

    text: str

    def __repr__(self) -> str:
        return self.text


class WrittenInt(WrittenNumber, int):
    """A whole number such as `0640`."""


class WrittenFloat(WrittenNumber, float):
    """A fraction such as `1.10`."""


def as_written(number: float, text: str) -> float:
    """Return a number that prints as the text.

    >>> version = as_written(1.1, "1.10")
    >>> f"{version}", version * 2
    ('1.10', 2.2)
    """
    if str(number) == text:
        return number
    written = WrittenInt(number) if isinstance(number, int) else WrittenFloat(number)
    written.text = text
    return written


def parse_switch(text: str) -> bool:
    """Parse yes or no. The spellings are those of the settings.

    >>> parse_switch("No"), parse_switch("on")
    (False, True)
    """
    if text.lower() not in _SWITCHES:
        raise ValueError(f"expected true or false, found {text!r}")
    return _SWITCHES[text.lower()]


def parse_whole_number(text: str) -> int:
    """Parse a whole number. Programs disagree about `010`, and countries about `1.000`, so both are refused.

    >>> parse_whole_number("-1"), parse_whole_number("10_000")
    (-1, 10000)
    """
    if _WHOLE_NUMBER.fullmatch(text):
        return int(text)
    advice = ""
    if padded := _LEADING_ZERO.fullmatch(text):
        advice = f". A leading zero can mean octal. For a decimal number, write {padded[1]}"
    elif _THOUSANDS.fullmatch(text):
        advice = f". For thousands, write {re.sub('[^0-9]', '', text)}"
    raise ValueError(f"expected a whole number, found {text!r}{advice}")


def parse_number(text: str) -> float:
    """Parse a finite number, with a point before its fraction.

    >>> parse_number("1.5"), parse_number("1e3")
    (1.5, 1000.0)
    """
    if _NUMBER.fullmatch(text) and math.isfinite(float(text)):
        return float(text)
    advice = ". Write a fraction as 1.5, and thousands as 1500" if "," in text else ""
    raise ValueError(f"expected a number, found {text!r}{advice}")


def parse_port(text: str) -> int:
    """Parse a port of TCP or UDP."""
    port = parse_whole_number(text)
    if not 1 <= port <= LAST_PORT:
        raise ValueError(f"expected a port from 1 to {LAST_PORT}, found {text!r}")
    return port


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
        raise ValueError(f"{text!r} is not a duration. Write a number with s, m, h, d or w, such as 26h.")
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


def parse_address(text: str) -> IPv4Address | IPv6Address:
    """Parse an IP address."""
    address = as_address(text)
    if address is None:
        raise ValueError(f"expected an IP address, found {text!r}{_advise_address(text)}")
    return address


def as_address(text: str | None) -> IPv4Address | IPv6Address | None:
    """Return the IP address that a text is, or None for any other text, such as a name.

    A zone (`fe80::1%eth0`) is not a part of an address. Python accepts any zone, even one with a second line.

    >>> as_address("192.0.2.5"), as_address("db1")
    (IPv4Address('192.0.2.5'), None)
    """
    if not text or "%" in text:
        return None
    try:
        return ip_address(text)
    except ValueError:
        return None


def parse_interface(text: str) -> IPv4Interface | IPv6Interface:
    """Parse an address with the length of its network's prefix, such as `192.0.2.5/24`."""
    interface = _parse_with_prefix(text, "an address such as 192.0.2.5/24")
    if "/" not in text:
        raise ValueError(f"{text} has no prefix length. Write it as {text}/24.")
    return interface


def parse_network(text: str) -> IPv4Network | IPv6Network:
    """Parse a network. A single address is the network that has only this address.

    >>> parse_network("192.0.2.0/24"), parse_network("192.0.2.5")
    (IPv4Network('192.0.2.0/24'), IPv4Network('192.0.2.5/32'))
    """
    interface = _parse_with_prefix(text, "a network such as 192.0.2.0/24")
    if interface.ip != interface.network.network_address:
        raise ValueError(f"{text} has host bits set. Write {interface.network}, or {interface.ip} for one address")
    return ip_network(text)


def _parse_with_prefix(text: str, what: str) -> IPv4Interface | IPv6Interface:
    error = ValueError(f"expected {what}, found {text!r}{_advise_address(text.partition('/')[0])}")
    if "%" in text:
        raise error
    try:
        return ip_interface(text)
    except ValueError:
        raise error from None


def _advise_address(text: str) -> str:
    if "%" in text:
        return ". It has a zone: remove '%' and the text after it"
    without_zeros = re.sub(r"\b0+(?=[0-9])", "", text)
    if "." in text and without_zeros != text and as_address(without_zeros):
        return f". A leading zero can mean octal. For decimal numbers, write {without_zeros}"
    before_prefix = text.partition("/")[0]
    if before_prefix != text and as_address(before_prefix):
        return f". Write {before_prefix}, without the prefix length"
    return ""


def parse_host(text: str) -> str:
    """Check the address or name by which a host is reached. Any name is valid, because ssh_config can define it."""
    if re.fullmatch(_NUMBERS, text) or not text.strip("0123456789."):
        parse_address(text)
    if any(map(str.isspace, text)):  # also a no-break space from a web page
        raise ValueError(f"{text!r} has a space")
    if "@" in text and "://" not in text:  # other connections of Nornir take a URL
        raise ValueError(f"{text!r} has a login. Write only {text.rpartition('@')[2]}, and the user as 'username'")
    return text


def is_host_name(text: str) -> bool:
    """Tell whether a text is a name that a host can have in DNS."""
    return bool(re.fullmatch(HOST_NAME, text))


def is_device_name(text: str) -> bool:
    """Tell whether a text is a name that a network interface can have."""
    return bool(re.fullmatch(DEVICE_NAME, text))


def is_invisible(character: str) -> bool:
    """Tell whether a character looks like a space, or like nothing, without being a space of ASCII."""
    return not character.isascii() and unicodedata.category(character) in _INVISIBLE
