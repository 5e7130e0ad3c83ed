"""Typed settings from the data of hosts, groups and defaults, and the errors for invalid data."""

from __future__ import annotations

import re
from dataclasses import FrozenInstanceError, dataclass, fields
from ipaddress import IPv4Address, IPv6Address
from typing import TYPE_CHECKING, Any, ClassVar, Literal

import pytest
from hypothesis import assume, given
from hypothesis import strategies as st
from nornir import InitNornir
from nornir.core.inventory import Defaults, Group, Host, ParentGroups

from nornir_stack.errors import InventoryError
from nornir_stack.inventory import load
from nornir_stack.secret import Secret
from nornir_stack.settings import Address, Size, merge_data, settings_of
from nornir_stack.tasks.galera.settings import Galera
from nornir_stack.tasks.loadbalancer.settings import LoadBalancer
from nornir_stack.tasks.system.settings import System
from nornir_stack.tasks.web.settings import Web
from tests import ROOT

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

    from nornir_stack.inventory import LoadedInventory

HOW = "Write `!secret env:NAME`, `!secret file:PATH` or `!secret cmd:COMMAND`."
ROLES: dict[str, type[Any]] = {"db": Galera, "loadbalancer": LoadBalancer, "web": Web}

data = st.recursive(
    st.none() | st.integers() | st.text(max_size=3),
    lambda inner: st.lists(inner, max_size=2) | st.dictionaries(st.sampled_from("abc"), inner, max_size=3),
    max_leaves=12,
)
mappings = st.dictionaries(st.sampled_from("abc"), data, max_size=3)


@dataclass(frozen=True, kw_only=True)
class Backup:
    key: ClassVar[str] = "backup"

    where: Address
    keep: int = 7
    how: Literal["full", "incremental"] = "full"
    key_phrase: Secret | None = None


def host(
    own: Mapping[str, Any] | None = None, group: Mapping[str, Any] | None = None, defaults: Mapping[str, Any] | None = None
) -> Host:
    def under(some: Mapping[str, Any] | None) -> dict[str, Any]:
        return {} if some is None else {"backup": some}

    groups = ParentGroups([Group("site", data=under(group))])
    return Host("db1", data=under(own), groups=groups, defaults=Defaults(data=under(defaults)))


# settings_of


def test_host_over_group_over_defaults() -> None:
    """For each key, the value of the host comes first, then that of its group, then the default."""
    read = settings_of(host({"keep": 1}, {"keep": 2, "how": "incremental"}, {"keep": 3, "where": "10.0.0.9"}), Backup)
    assert read == Backup(where=IPv4Address("10.0.0.9"), keep=1, how="incremental")


def test_address_families() -> None:
    """IPv4 and IPv6 addresses are both valid."""
    assert settings_of(host({"where": "fd00::1"}), Backup).where == IPv6Address("fd00::1")


def test_secret_object_in_plain_data() -> None:
    """A script can put a Secret into the data of a host, with any inventory plugin."""
    secret = Secret(literal="correct horse")
    assert settings_of(host({"where": "10.0.0.9", "key_phrase": secret}), Backup).key_phrase == secret


def test_frozen() -> None:
    """Settings are read-only, because a change would have no effect on the inventory."""
    with pytest.raises(FrozenInstanceError):
        settings_of(host({"where": "10.0.0.9"}), Backup).keep = 1  # type: ignore[misc]


@pytest.mark.parametrize(
    ("raw", "problems"),
    [
        ({}, ("db1: backup.where: missing",)),
        (
            {"where": "10.0.0", "keeep": 3},
            (
                "db1: backup.where: expected an IP address, found '10.0.0'",
                "db1: backup.keeep: unknown key. Did you mean 'keep'?",
            ),
        ),
        ({"where": "10.0.0.9", "how": "some"}, ("db1: backup.how: expected 'full' or 'incremental', found 'some'",)),
        (
            {"where": "10.0.0.9", "key_phrase": 12345678},
            (f"db1: backup.key_phrase: expected a secret. {HOW}",),
        ),
        (
            {"where": "10.0.0.9", "key_phrase": "abc"},
            ("db1: backup.key_phrase: a secret with less than 4 characters cannot be hidden in texts. Use a longer one.",),
        ),
    ],
)
def test_refused(raw: Mapping[str, Any], problems: tuple[str, ...]) -> None:
    """One error has all problems, each with its host and key. It does not show a secret."""
    with pytest.raises(InventoryError) as caught:
        settings_of(host(raw), Backup)
    assert caught.value.problems == problems


def test_not_a_mapping() -> None:
    """The error shows the value that is not a mapping."""
    with pytest.raises(InventoryError, match="db1: backup: expected a mapping, found 7"):
        settings_of(Host("db1", data={"backup": 7}), Backup)


def test_changed_data_are_seen() -> None:
    """Settings are read from the data each time, so changes in a notebook have an effect."""
    one = host({"where": "10.0.0.9"})
    assert settings_of(one, Backup).keep == 7
    one.data["backup"]["keep"] = 30
    assert settings_of(one, Backup).keep == 30


def test_simple_inventory(tmp_path: Path) -> None:
    """Settings from Nornir's SimpleInventory are merged in the same way."""
    (tmp_path / "hosts.yaml").write_text("db1: {groups: [db], data: {backup: {keep: 1}}}\n")
    (tmp_path / "groups.yaml").write_text("db: {data: {backup: {where: 10.0.0.9, keep: 2}}}\n")
    options = {"host_file": str(tmp_path / "hosts.yaml"), "group_file": str(tmp_path / "groups.yaml")}
    options["defaults_file"] = str(tmp_path / "defaults.yaml")
    nr = InitNornir(inventory={"plugin": "SimpleInventory", "options": options}, logging={"enabled": False})
    assert settings_of(nr.inventory.hosts["db1"], Backup) == Backup(where=IPv4Address("10.0.0.9"), keep=1)


# merge


@given(mappings, mappings)
def test_merge_keeps_and_wins(below: dict[str, Any], above: dict[str, Any]) -> None:
    """The result has the keys of both. If both have a key, mappings are merged. Otherwise the value of `above` wins."""
    merged = merge_data(below, above)
    assert set(merged) == set(below) | set(above)
    for key, value in merged.items():
        if key not in above:
            assert value == below[key]
        elif key not in below or not (isinstance(below[key], dict) and isinstance(above[key], dict)):
            assert value == above[key]
        else:
            assert value == merge_data(below[key], above[key])


@given(mappings)
def test_merge_with_itself_and_nothing(one: dict[str, Any]) -> None:
    """A merge with equal or empty data changes nothing."""
    assert merge_data(one, one) == merge_data({}, one) == merge_data(one, {}) == one


@given(mappings, mappings)
def test_merge_leaves_its_arguments(below: dict[str, Any], above: dict[str, Any]) -> None:
    """A merge does not change its arguments, because many hosts share the data of a group."""
    before = repr((below, above))
    merge_data(below, above)
    assert repr((below, above)) == before


# sizes


@given(st.integers(min_value=0, max_value=1 << 60))
def test_size_round_trip(number: int) -> None:
    """The text of a size is parsed as the same number of bytes."""
    assert Size.parse(str(Size(number))) == Size.parse(number) == number


@given(st.integers(min_value=0, max_value=1 << 20), st.sampled_from("KMGT"))
def test_size_units(number: int, unit: str) -> None:
    """Units are powers of 1024, in upper or lower case."""
    factor = 1024 ** ("KMGT".index(unit) + 1)
    assert Size.parse(f"{number}{unit}") == Size.parse(f"{number}{unit.lower()}") == number * factor


@given(st.text(max_size=6) | st.integers(max_value=-1) | st.floats() | st.booleans() | st.none())
def test_size_refuses_in_words(value: Any) -> None:
    """Only whole numbers with or without a unit are valid. The error shows an example."""
    assume(not (isinstance(value, str) and re.fullmatch("[0-9]+[KMGTkmgt]?", value.strip())))
    with pytest.raises(ValueError, match=r"such as 512M"):
        Size.parse(value)


@pytest.mark.parametrize(("number", "text"), [(0, "0"), (1023, "1023"), (1024, "1K"), (96 << 20, "96M"), (1536 << 20, "1536M")])
def test_size_as_text(number: int, text: str) -> None:
    """The text is the shortest exact form, which MariaDB's configuration accepts too."""
    assert f"{Size(number)}" == text


# the inventories in this repository


@pytest.fixture(scope="module", params=["demo", "template"])
def shipped(request: pytest.FixtureRequest, all_options: Path) -> LoadedInventory:
    return load(all_options if request.param == "template" else ROOT / "inventory")


def test_shipped_fleet_is_in_order(shipped: LoadedInventory) -> None:
    """The demo and the template of `nornir-stack init`, with all its options, have neither problems nor warnings."""
    assert (shipped.problems, shipped.warnings) == ((), ())


def test_every_settings_class_loads(shipped: LoadedInventory) -> None:
    """Each host of both inventories has valid settings for its roles. Every role occurs."""
    seen: set[type[Any]] = set()
    for one in shipped.inventory.hosts.values():
        classes: list[type[Any]] = [System, *(cls for role, cls in ROLES.items() if one.has_parent_group(role))]
        for cls in classes:
            assert isinstance(settings_of(one, cls), cls)
            seen.add(cls)
    assert seen == {System, *ROLES.values()}


def test_template_shows_every_setting(all_options: Path) -> None:
    """The template contains every setting, so an operator does not need to read the code."""
    text = "".join(path.read_text() for path in all_options.glob("*.yaml"))
    missing = [
        f"{cls.__name__}.{field.name}"
        for cls in (*ROLES.values(), System)
        for field in fields(cls)
        if f"{field.name}:" not in text
    ]
    assert missing == []


def test_member_address_is_the_hostname() -> None:
    """The hostname is the default address of a member. If the hostname is a name, the address must be declared."""
    raw = {"galera": {"cluster_name": "shop"}}
    assert settings_of(Host("db1", hostname="10.0.0.1", data=raw), Galera).address == IPv4Address("10.0.0.1")
    with pytest.raises(InventoryError, match=r"db1: galera\.address: missing"):
        settings_of(Host("db1", hostname="db1.example.net", data=raw), Galera)
