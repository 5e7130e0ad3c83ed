"""Typed settings of a role, from the inventory data of a host.

    @dataclass(frozen=True, kw_only=True)
    class GaleraSettings:
        key: ClassVar[str] = "galera"  # the key in the data of hosts, groups and defaults
        cluster_name: str
        buffer_pool_size: Literal["auto"] | Size = "auto"

    settings_of(task.host, GaleraSettings).buffer_pool_size

A settings class may have six more methods:

- `from_host(host) -> Mapping`: values from the host itself, for keys that are not in the data.
- `login_addresses(self) -> tuple[str, str]`: the hostname of a host that has none, and where this machine's SSH connects to.
- `addresses(self) -> Iterable[AddressClaim]`: the addresses that the host uses. The field `network` has the name of their network.
- `names(self) -> Mapping[str, str]`: DNS names with their addresses, for /etc/hosts of all hosts and for the connection `openstack`.
- `check(mine, inventory) -> Iterable[SettingsProblem]`, a static method: problems that show only in the settings of all hosts.
- `jump_routes(mine, inventory) -> Iterable[Route]`, a static method: networks that this machine reaches only through a host.

Values reach configuration files, scripts and units on the hosts. So a field for text has the type `Line`, `Text`, `AbsolutePath`, or one
with a stricter pattern (`matching`), not `str`. tests/unit/test_injection.py checks this for all settings.

Import the types of the fields outside of `if TYPE_CHECKING`, since they are evaluated at run time.
"""

import math
import os
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from fractions import Fraction
from ipaddress import IPv4Address, IPv4Network, IPv6Address, IPv6Network
from typing import Annotated, Any, ClassVar, Literal, Protocol

from nornir.core.inventory import Host
from pydantic import (
    AfterValidator,
    BeforeValidator,
    Field,
    GetCoreSchemaHandler,
    GetJsonSchemaHandler,
    Strict,
    StringConstraints,
)
from pydantic_core import CoreSchema, core_schema

from nornir_stack.errors import InventoryError
from nornir_stack.validation import DataPath, ValidationProblem, list_keys, validate
from nornir_stack.value_parsers import (
    DEVICE_NAME,
    HOST_NAME,
    LAST_PORT,
    as_address,
    parse_address,
    parse_duration,
    parse_network,
    parse_switch,
)


class Settings(Protocol):
    """A frozen dataclass with the inventory key of its data."""

    key: ClassVar[str]


def address_from_hostname(host: Host) -> Mapping[str, Any]:
    """Return the hostname as the default of the setting `address`, if it is an address. This is a `from_host`."""
    address = as_address(host.hostname)
    return {} if address is None else {"address": address}


def _address(value: Any) -> Any:
    # pydantic would take the number 10 as 0.0.0.10
    return parse_address(str(value)) if isinstance(value, (str, int, float)) else value


def check_network(value: Any) -> Any:
    """Parse the network of a setting. `10.0.0.0` alone is refused, because it hardly means one address."""
    if not isinstance(value, (str, int, float)):
        return value
    text = str(value)
    network = parse_network(text)
    if "/" not in text and text.endswith((".0", "::")):
        raise ValueError(f"{text} has no prefix length. Add that of the network, or /{network.prefixlen} for one address")
    return network


def _seconds(value: Any) -> Any:
    return parse_duration(str(value), bare_unit="s") if isinstance(value, (str, bool)) else value


def _whole_seconds(value: Any) -> Any:
    seconds = _seconds(value)
    return int(seconds) if isinstance(seconds, float) and seconds.is_integer() else seconds


def _switch(value: Any) -> Any:
    with suppress(ValueError):
        return parse_switch(value) if isinstance(value, str) else value
    return value


def _fraction_as_text(value: Any) -> Any:
    return str(value) if isinstance(value, float) and math.isfinite(value) and not value.is_integer() else value


@dataclass(frozen=True)
class _Matching(AfterValidator):
    """A validator that also appears in the JSON schema for editors."""

    pattern: str
    what: str

    def __get_pydantic_json_schema__(self, schema: CoreSchema, handler: GetJsonSchemaHandler) -> dict[str, Any]:
        return {
            **handler(schema),
            "pattern": f"^(?:{self.pattern})$",
            "patternErrorMessage": f"expected {self.what}",
        }


def matching(pattern: str, what: str) -> AfterValidator:
    """Create a validator for text that matches a pattern as a whole.

    Args:
        pattern: A regular expression of Python and also of JavaScript, because editors use it too.
        what: The text as errors describe it: "an absolute path".
    """
    compiled = re.compile(pattern, re.ASCII)

    def check(value: str) -> str:
        if not compiled.fullmatch(value):
            raise ValueError(f"expected {what}, found {value!r}")
        return value

    return _Matching(check, pattern, what)


# One error for a wrong address, not one for each family.
Address = Annotated[IPv4Address | IPv6Address, BeforeValidator(_address)]
Ipv4 = Annotated[IPv4Address, BeforeValidator(_address)]
Cidr = Annotated[IPv4Network | IPv6Network, BeforeValidator(check_network)]
Ipv4Cidr = Annotated[IPv4Network, BeforeValidator(check_network)]
Seconds = Annotated[float, Field(gt=0), BeforeValidator(_seconds, json_schema_input_type=Annotated[float, Field(gt=0)] | str)]
# For a setting that is a mapping, or else switched off.
Off = Annotated[Literal[False], BeforeValidator(_switch)]
PositiveInt = Annotated[int, Strict(), Field(ge=1)]
WholeSeconds = Annotated[PositiveInt, BeforeValidator(_whole_seconds, json_schema_input_type=PositiveInt | str)]
NonNegativeInt = Annotated[int, Strict(), Field(ge=0)]
Port = Annotated[int, Strict(), Field(ge=1, le=LAST_PORT)]
# A second line could be another setting of a configuration file. `str.splitlines` also ends a line at the last three characters.
_LINE = matching(r"[^\x00-\x1f\x7f\x85\u2028\u2029]*", "one line of text")
Line = Annotated[str, _LINE]
Text = Annotated[str, StringConstraints(min_length=1), _LINE]
# Of a program's option. A fraction reaches its file as text.
OptionValue = Annotated[Line | int, BeforeValidator(_fraction_as_text, json_schema_input_type=Line | float)]
# A blank, a quote, `$`, `;`, `=`, `%` or `#` has a meaning in some of these files: shells, exports(5), haproxy.cfg, systemd units,
# Galera's provider options.
AbsolutePath = Annotated[str, matching(r"/[\w./+:@~-]*", "an absolute path (letters, digits and _ . / + : @ ~ -)")]
# Of a file on this machine. It reaches no file of a host, so its folders can have any name.
LocalPath = Annotated[
    str,
    matching(r"~?/[^\x00-\x1f\x7f\x85\u2028\u2029]*", "an absolute path, or one that begins with ~/"),
    AfterValidator(os.path.expanduser),
]
PathPattern = Annotated[str, matching(r"/[\w./+:@~*?\[\]-]*", "an absolute path, also with the wildcards * ? [ ]")]
HostName = Annotated[str, matching(HOST_NAME, "a host name: letters, digits, - and dots")]
# No quote, because apt's files have the URL in quotes.
_URL_PATH = r"/[\w.~:/?\[\]@!$&()*+,;=%-]*"
URL = (
    r"(https?|ftp)://([\w.~:!$&*+,;=%-]+@)?([\w.-]+|\[[0-9A-Fa-f:.]+\])(:[1-9]\d{0,4})?" + rf"({_URL_PATH})?|file://{_URL_PATH}"
)
Url = Annotated[str, matching(URL, "a URL such as http://mirror.example.net:3142")]
Domain = Annotated[str, matching(r"[A-Za-z0-9]([A-Za-z0-9_.-]*[A-Za-z0-9])?", "a domain, such as example.net")]
Device = Annotated[str, matching(DEVICE_NAME, "the name of a network interface (up to 15 letters, digits, dots, - and _)")]


@dataclass(frozen=True)
class AddressClaim:
    """An address that a host uses by its settings.

    Attributes:
        field: The key of the address in the settings.
        network: Its network in the inventory.
        shared: Other hosts may have the same address in the same field, such as the virtual IP of two load balancers.
    """

    field: str
    address: IPv4Address | IPv6Address
    network: str = ""
    shared: bool = False


@dataclass(frozen=True)
class SettingsProblem:
    """A problem that shows only in the settings of several hosts. A warning does not stop a run."""

    host: str
    field: str
    text: str
    warning: bool = False


@dataclass(frozen=True)
class Route:
    """A network that this machine reaches only through a host, as settings declare it."""

    network: IPv4Network | IPv6Network
    jump_host: str
    is_shared: bool = False  # other hosts with this route lead to the same network, not to one with equal addresses


def settings_of[S: Settings](host: Host, cls: type[S]) -> S:
    """Get the settings of a host: the data of the host over those of its groups over the defaults, merged deeply.

    Each call reads the data again (some ten microseconds). So a script may change them.

    Raises:
        InventoryError: The data have errors, such as `db1: galera.buffer_pool_size: expected ...`.
    """
    value, problems = validate_settings(host, cls)
    if value is None:
        errors = [problem for problem in problems if not problem.is_warning]
        raise InventoryError([f"{host.name}: {join_path(cls.key, *error.path)}: {error.text}" for error in errors])
    return value


def validate_settings[S: Settings](host: Host, cls: type[S]) -> tuple[S | None, list[ValidationProblem]]:
    """Return the settings of a host, or None, and their problems.

    Null restores the default of a setting, and removes an inherited entry. A new entry without a value, such as the name of a user
    alone, stays an error.
    """

    def can_remove(path: DataPath) -> bool:
        is_inherited = any(_has_value(layer, (cls.key, *path)) for layer in data_layers(host))
        return is_inherited or path[-1] in list_keys(cls, path[:-1])

    return validate(cls, raw_settings(host, cls), can_remove=can_remove)


def _has_value(data: Any, path: DataPath) -> bool:
    for step in path:
        data = data.get(step) if isinstance(data, Mapping) else None
    return data is not None


def raw_settings(host: Host, cls: type[Settings]) -> Any:
    """Merge the data of a host under `cls.key`, without checks. The result is a mapping if the data are correct."""
    from_host = getattr(cls, "from_host", None)
    known = dict(from_host(host)) if from_host else {}
    merged: Any = known
    for layer in reversed(list(data_layers(host))):
        if cls.key in layer:
            merged = merge_data(merged, layer[cls.key])
    if isinstance(merged, Mapping):
        return {**merged, **{key: value for key, value in known.items() if merged.get(key) is None}} if known else merged
    return known if merged is None else merged


def data_layers(host: Host) -> Iterator[Mapping[str, Any]]:
    """Yield the data of a host, of its groups (nearest first) and of the defaults. The first value wins."""
    yield host.data
    for group in host.extended_groups():
        yield group.data
    yield host.defaults.data


def merge_data(below: Any, above: Any) -> Any:
    """Merge mappings key by key. Anything else in `above`, such as a list or null, replaces the value below."""
    if isinstance(below, Mapping) and isinstance(above, Mapping):
        return {**below, **{key: merge_data(below[key], value) if key in below else value for key, value in above.items()}}
    return above


def join_path(*path: str | int) -> str:
    """Format a path for people: `galera.users.0.name`."""
    return ".".join(str(step) for step in path)


_SIZE = re.compile(r"([0-9]{1,30}(?:\.[0-9]{1,2})?) ?(?:([KMGTkmgt])(?:i|iB)?|B)?")
_DECIMAL_SIZE = re.compile(r"([0-9.]+) ?([KMGT])B", re.IGNORECASE)
_SMALLEST_BARE_SIZE = 1 << 20
_UNITS = {"": 1, "K": 1 << 10, "M": 1 << 20, "G": 1 << 30, "T": 1 << 40}


class Size(int):
    """A number of bytes. `str()` gives the shortest exact form, such as `512M`. Units are powers of 1024."""

    @classmethod
    def parse(cls, value: str | int) -> Size:
        """Parse a number of bytes, or text such as `20M`, `1.5G` or `4 GiB`."""
        if isinstance(value, int) and not isinstance(value, bool) and value >= 0:
            return cls(value)
        found = _SIZE.fullmatch(value.strip()) if isinstance(value, str) else None
        if found is None and (decimal := _DECIMAL_SIZE.fullmatch(str(value).strip())):
            raise ValueError(f"{value!r} can mean powers of 1000 or 1024. For 1024, write {decimal[1]}{decimal[2].upper()}")
        count = Fraction(found[1]) * _UNITS[(found[2] or "").upper()] if found else None
        if count is None or not count.is_integer():
            raise ValueError(f"expected a size such as 512M (units: K, M, G, T), found {value!r}")
        return cls(count)

    @classmethod
    def parse_large(cls, value: str | int) -> Size:
        """Parse the size of a memory or a disk. A small number without a unit is refused, because it hardly means bytes."""
        size = cls.parse(value)
        if not isinstance(value, Size) and str(value).strip().isdecimal() and 0 < size < _SMALLEST_BARE_SIZE:
            raise ValueError(f"{int(size)} without a unit would be bytes. Write {int(size)}M or {int(size)}G")
        return size

    def __str__(self) -> str:
        for unit, factor in reversed(_UNITS.items()):
            if self >= factor and self % factor == 0:
                return f"{self // factor}{unit}"
        return "0"

    def __repr__(self) -> str:
        return f"Size({str(self)!r})"

    @classmethod
    def __get_pydantic_core_schema__(cls, source: type[Any], handler: GetCoreSchemaHandler) -> core_schema.CoreSchema:
        return core_schema.no_info_plain_validator_function(cls.parse)

    @classmethod
    def __get_pydantic_json_schema__(cls, schema: CoreSchema, handler: GetJsonSchemaHandler) -> dict[str, Any]:
        return {"anyOf": [{"type": "integer", "minimum": 0}, {"type": "string", "pattern": f"^{_SIZE.pattern}$"}]}


def _counted_in(unit: str) -> BeforeValidator:
    """Create a validator for a setting that counts a unit. It takes a size too."""

    def convert(value: Any) -> Any:
        if not isinstance(value, str) or not value[-1:].isalpha():
            return value
        count, rest = divmod(Size.parse(value), _UNITS[unit])
        if rest:
            raise ValueError(f"expected a multiple of 1{unit}, found {value!r}")
        return count

    return BeforeValidator(convert, json_schema_input_type=int | str)


LargeSize = Annotated[Size, BeforeValidator(Size.parse_large)]
Mebibytes = Annotated[PositiveInt, _counted_in("M")]
Gibibytes = Annotated[PositiveInt, _counted_in("G")]
GibibytesOrZero = Annotated[NonNegativeInt, _counted_in("G")]
