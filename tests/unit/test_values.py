"""Each kind of value has one parser. It gives what the writer meant, or names the right spelling."""

import socket
from contextlib import suppress
from datetime import UTC, datetime, timedelta, timezone
from ipaddress import ip_interface

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_stack import UsageError
from nornir_stack.remote_files.secret_modes import choose_mode
from nornir_stack.remote_files.states import new_directory
from nornir_stack.settings import Size
from nornir_stack.tasks.galera.backups.point_in_time import parse_target
from nornir_stack.value_parsers import (
    as_address,
    is_device_name,
    is_host_name,
    parse_address,
    parse_duration,
    parse_host,
    parse_interface,
    parse_mode,
    parse_network,
    parse_number,
    parse_port,
    parse_switch,
    parse_time,
    parse_whole_number,
)


@pytest.mark.parametrize(
    "text",
    ["2031-05-09 14:45", "2031-05-09t14:45:00z", " 2031-05-09 14:45:00 UTC ", "2031-05-09 16:45 +0200", "20310509T144500"],
)
def test_spellings_of_a_time(text):
    assert parse_time(text) == datetime(2031, 5, 9, 14, 45, tzinfo=UTC)


@pytest.mark.parametrize(
    ("text", "advice"),
    [
        ("2031-05-09 14.45", "2031-05-09 14:45"),
        ("2031-05-09 14,45", "2031-05-09 14:45"),
        ("2031-05-09 14:45.30", "such as"),
        ("2031-05-09+02:00", "such as"),
        ("2031-05-09 14:00-15:00", "not a range"),
        ("03/04/2027", "day and month"),
        ("2031-25-09", "Did you mean 2031-09-25"),
    ],
)
def test_a_restore_refuses_a_doubtful_time(text, advice):
    with pytest.raises(UsageError, match=advice):
        parse_target(text)


@pytest.mark.parametrize(("text", "count"), [("1.5G", 3 << 29), ("4 GiB", 4 << 30), ("512Mi", 1 << 29), ("100B", 100), (0, 0)])
def test_spellings_of_a_size(text, count):
    assert Size.parse_large(text) == count


@pytest.mark.parametrize(
    ("text", "advice"), [(4096, "4096M or 4096G"), ("20", "20M"), ("4GB", "write 4G"), ("1.500G", "512M"), ("1,5G", "512M")]
)
def test_an_ambiguous_size_is_refused(text, advice):
    with pytest.raises(ValueError, match=advice):
        Size.parse_large(text)


@pytest.mark.parametrize("text", ["90", "1M", "1,5h", "-1h", "infs", "²h"])
def test_an_ambiguous_duration_is_refused(text):
    with pytest.raises(ValueError, match="26h"):
        parse_duration(text)


@given(st.datetimes(datetime(1971, 1, 1), datetime(9000, 1, 1)), st.integers(-48, 56), st.sampled_from("T "))  # noqa: DTZ001
def test_a_time_survives_its_text(when, quarters, separator):
    when = when.replace(tzinfo=timezone(timedelta(minutes=15 * quarters)))
    assert parse_time(when.isoformat(separator)) == when


@given(st.integers(0, 1 << 60), st.integers(0, 0o7777))
def test_numbers_survive_their_text(count, mode):
    assert Size.parse(str(Size(count))) == count
    assert parse_mode(f"{mode:04o}") == mode
    assert parse_duration(f"{mode}m") == mode * 60


@given(st.integers(-(10**20), 10**20), st.floats(allow_nan=False, allow_infinity=False), st.integers(1, 65535))
def test_a_number_survives_its_text(whole, number, port):
    assert (parse_whole_number(str(whole)), parse_number(str(number)), parse_port(str(port))) == (whole, number, port)


@given(st.ip_addresses(), st.integers(0, 32))
def test_an_address_survives_its_text(address, length):
    interface = ip_interface((address, length))
    assert parse_address(str(address)) == as_address(parse_host(address.exploded)) == address
    assert parse_interface(str(interface)) == interface
    assert parse_network(str(interface.network)) == interface.network


@given(st.lists(st.sampled_from(["0", "1", "10", "010", "0x7f", "256", "a"]), min_size=1, max_size=5).map(".".join))
def test_no_host_is_another_address_for_the_resolver(text):
    with suppress(OSError, ValueError):
        resolved = socket.inet_ntoa(socket.inet_aton(text))
        assert not is_host_name(text)
        assert parse_host(text) == resolved


@pytest.mark.parametrize(
    ("parse", "text", "advice"),
    [
        (parse_whole_number, "10,000", "write 10000"),
        (parse_whole_number, "٣", "expected a whole number"),
        (parse_number, "1e999", "expected a number"),
        (parse_port, "65536", "from 1 to 65535"),
        (parse_address, "192.0.2.5/24", "Write 192.0.2.5,"),
        (parse_address, "192.000.002.005", "write 192.0.2.5"),
        (parse_network, "192.0.2.5/24", "Write 192.0.2.0/24"),
        (parse_network, "fe80::%eth0/64", "has a zone"),
        (parse_interface, "192.0.2.5", "192.0.2.5/24"),
    ],
)
def test_the_error_has_the_right_spelling(parse, text, advice):
    with pytest.raises(ValueError, match=advice):
        parse(text)


def test_names():
    assert list(filter(is_host_name, ["db1.example.net", "1a", "db-", "a..b", "a_b", "db1\n", "a" * 64])) == [
        "db1.example.net",
        "1a",
    ]
    assert list(filter(is_device_name, ["eno1.99", "-a", "..", "é", "a" * 16])) == ["eno1.99"]


NUMBER_PARSERS = (parse_whole_number, parse_number, parse_port, parse_duration, parse_mode, Size.parse, Size.parse_large)
ADDRESS_PARSERS = (parse_address, parse_interface, parse_network, parse_host)


@given(st.text("0123456789-+:.,/%_ TZMGBehms²٣\n", max_size=25))
def test_parsers_raise_only_value_errors(text):
    for parse in (parse_time, parse_switch, *NUMBER_PARSERS, *ADDRESS_PARSERS):
        with suppress(ValueError):
            parse(text)


@pytest.mark.parametrize("mode", ["rw-r--r--", "u+x", "0689", "0o644"])
def test_a_mode_is_octal(mode):
    with pytest.raises(UsageError, match=r"/a: .* such as 0640"):
        choose_mode("/a", "", None, mode=mode, owner="")
    with pytest.raises(UsageError, match="such as 0640"):
        new_directory("/a", mode=mode, owner="")
