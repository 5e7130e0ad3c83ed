"""Dates, times to live and archive policies."""

from datetime import UTC, datetime
from typing import Any

import pytest

from nornir_stack.errors import RefusedError, UsageError
from nornir_stack.remote_files.ini import edit_ini, get_values
from nornir_stack.tasks.openstack.ceilometer.retention import retention_options
from nornir_stack.tasks.openstack.config.values import format_values
from nornir_stack.tasks.openstack.gnocchi.archive_policies import (
    ArchivePolicy,
    PolicyStep,
    parse_policy,
    parse_step,
    parse_timespan,
    timespans_differ,
)
from nornir_stack.text import parse_cutoff

NOW = datetime(2016, 6, 1, tzinfo=UTC)
KILO = """\
[DEFAULT]
#verbose = false

[alarm]
# Record alarm change events. (boolean value)
#record_history=true

[database]
# Number of seconds that samples are kept in the database for
# Deprecated group/name - [database]/time_to_live
#metering_time_to_live=-1
#event_time_to_live=-1
time_to_live=99
"""
JUNO = "[database]\n# (<= 0 means forever). (integer value)\n#time_to_live=-1\n"
ZED = "[DEFAULT]\n#debug = false\n[database]\n#connection = <None>\n"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("2016-03-18", "2016-03-18T00:00:00+00:00"),
        ("2016-03-18T19:30:07.805Z", "2016-03-18T19:30:07+00:00"),
        ("2016-03-18 19:30", "2016-03-18T19:30:00+00:00"),
        ("2016-03-18T19:30:07+02:00", "2016-03-18T17:30:07+00:00"),
        ("31d", "2016-05-01T00:00:00+00:00"),
    ],
)
def test_dates(text: str, expected: str) -> None:
    """A date, a time in UTC and an age are valid."""
    assert parse_cutoff(text, NOW).isoformat() == expected


@pytest.mark.parametrize(
    ("text", "words"),
    [
        ("2016-18-03T19:30:07.805Z", r"not a time .*Did you mean 2016-03-18\?"),
        ("2016-02-30", "not a time"),
        ("2016-02-30T25:00", "not a time"),
        ("2017-01-01", "in the future"),
        ("2016-06-01", "in the future"),
        ("18.03.2016", "Write year, month and day"),
        ("", "is not a time"),
    ],
)
def test_invalid_dates(text: str, words: str) -> None:
    """Invalid dates get a suggestion. A future date would delete everything."""
    with pytest.raises(UsageError, match=words):
        parse_cutoff(text, NOW)


def test_time_to_live_by_the_names_of_the_release() -> None:
    """Each release gets its own option names, and a conflicting old option is removed."""
    wanted = retention_options(KILO, days=7, history=False)
    assert wanted == {
        "database": {"metering_time_to_live": 604800, "event_time_to_live": 604800, "time_to_live": None},
        "alarm": {"record_history": False},
    }
    new = edit_ini(KILO, format_values(KILO, wanted, dialect="oslo"))
    assert "#record_history=true\nrecord_history=false\n" in new
    assert "#metering_time_to_live=-1\nmetering_time_to_live=604800\n" in new
    assert get_values(new, "database", "time_to_live") == ()
    assert retention_options(new, days=7, history=False)["database"]["metering_time_to_live"] == 604800
    assert retention_options(JUNO, days=0.5, history=True) == {
        "database": {"time_to_live": 43200},
        "alarm": {"record_history": True},
    }


def test_todays_ceilometer_keeps_nothing() -> None:
    """Today's Ceilometer stores no samples, so the option is refused. 0 days would mean for ever."""
    with pytest.raises(RefusedError, match="archive_policy"):
        retention_options(ZED, days=7, history=False)
    with pytest.raises(UsageError, match="for ever"):
        retention_options(KILO, days=0, history=False)


API: dict[str, Any] = {
    "name": "low",
    "aggregation_methods": ["mean", "max"],
    "definition": [
        {"granularity": "1:00:00", "timespan": "365 days, 0:00:00", "points": 8760},
        {"granularity": "0:05:00", "timespan": "30 days, 0:00:00", "points": 8640},
    ],
}
LOW = ArchivePolicy("low", (PolicyStep(300, 30 * 86400), PolicyStep(3600, 365 * 86400)), ("max", "mean"))


def test_policies_of_the_api() -> None:
    """Timespans of the API become seconds."""
    assert parse_policy(API) == LOW
    assert (parse_timespan("0:00:30"), parse_timespan(300.0)) == (30, 300)
    with pytest.raises(UsageError):
        parse_timespan("a while")


@pytest.mark.parametrize("text", ["5m", "0s:1d", "5m:7s", "7m:1h", "1x:1d", ""])
def test_invalid_steps(text: str) -> None:
    """Invalid steps are refused, such as a timespan that is not a multiple of the granularity."""
    with pytest.raises(UsageError):
        parse_step(text)


def test_only_timespans_change() -> None:
    """Only timespans can change. Other granularities are refused."""
    shorter = (PolicyStep(300, 10 * 86400), LOW.steps[1])
    assert timespans_differ(LOW, shorter)
    assert not timespans_differ(LOW, LOW.steps)
    with pytest.raises(RefusedError, match=r"granularities 300 s, 3600 s"):
        timespans_differ(LOW, (PolicyStep(60, 86400),))
    assert str(shorter[0]) == "every 300 s for 10 days"
