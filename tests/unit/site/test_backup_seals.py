"""Signed seals decide which backups count, which expire, and which cloud may add some."""

import json
from dataclasses import replace
from datetime import UTC, datetime, timedelta

import pytest

from nornir_stack import Secret
from nornir_stack.tasks.keys.master_secret import derive, derive_all, derive_lasting, next_secret
from nornir_stack.tasks.site.backups.catalog import choose_backup, parse_backups
from nornir_stack.tasks.site.backups.detect_copy import signs_of_a_copy
from nornir_stack.tasks.site.backups.expiry import expired_backups
from nornir_stack.tasks.site.settings import BackupSettings
from nornir_stack.tasks.storage.door import LABEL_TIME
from tests.unit.site.scripted_site import ELSEWHERE, OLD, complete, sealed, snapshots

KEY = b"of the operator"
NOW = datetime(2027, 1, 8, 1, 30, tzinfo=UTC)  # a Friday
RESTORED = "f6426035-09a6-11f2-b160-e3b6a6f8a1d1"  # Galera created it two days earlier


def aged(days, **changes):
    return replace(OLD, label=(NOW - timedelta(days=days)).strftime(LABEL_TIME), **changes)


def parse(*backups):
    return parse_backups(json.dumps([snapshot for backup in backups for snapshot in backup]), key=KEY)


def remaining(*stored):
    """Return the ages of the backups that the default rules keep."""
    backups = parse(*stored)
    expired = expired_backups(backups, BackupSettings(), origin=OLD.origin, now=NOW.timestamp())
    return sorted((NOW - datetime.fromisoformat(backup.label)).days for backup in backups if backup not in expired)


def test_days_and_weeks_count_back_from_the_newest_backup():
    assert remaining(*(sealed(aged(days), KEY) for days in range(40))) == [0, 1, 2, 3, 4, 5, 6, 7, 12, 19]
    assert remaining(sealed(aged(300), KEY), snapshots(aged(1), "databases")) == [1, 300]


def test_backups_that_a_host_has_added_push_out_none():
    real = [sealed(aged(days), KEY) for days in (10, 11, 20, 27, 34)]
    added = [sealed(aged(days), b"guessed") for days in (-400, 0, 5, 12, 19)]
    assert remaining(*real, *added) == sorted([*remaining(*real), 0, 5, 12, 19])
    assert choose_backup(parse(*real, *added), "").label == aged(10).label


def test_a_seal_from_a_wrong_clock_pushes_out_none():
    assert remaining(sealed(aged(-400), KEY), sealed(aged(1), KEY), sealed(aged(2), KEY)) == [-400, 1, 2]


def test_backups_without_a_seal_stay_for_the_longest_rule():
    released = [complete(aged(days)) for days in (28, 30)]
    assert remaining(*released) == [28, 30]
    assert remaining(*released, sealed(aged(1), KEY)) == [1, 28]


def test_failed_runs_are_deleted_and_an_earlier_cloud_stays():
    earlier = sealed(aged(90, origin="earlier"), KEY)
    assert remaining(earlier, snapshots(aged(2), "databases"), sealed(aged(1), KEY)) == [1, 90]


def test_a_later_snapshot_does_not_replace_a_part():
    (real,) = parse(sealed(OLD, KEY))
    (backup,) = parse(snapshots(OLD, "databases", "disk:vms/other"), sealed(OLD, KEY))
    assert (backup.parts, len(backup.strays)) == (real.parts, 2)


def test_a_seal_fits_only_its_own_backup():
    moved = json.dumps(sealed(OLD, KEY)).replace(OLD.label, aged(0).label)
    assert parse(json.loads(moved))[0].seal is None


@pytest.mark.parametrize(
    ("ages", "timeline", "changes", "is_copy"),
    [
        ([3], RESTORED, {}, False),
        ([3], RESTORED, {"machines": ("192.0.2.2", "192.0.2.3")}, False),
        ([3], RESTORED, {"machines": ("192.0.2.3",)}, True),
        ([3], RESTORED, {"public": "192.0.2.21"}, True),
        ([3], OLD.timeline, {"public": "192.0.2.21"}, False),
        ([3, 1], RESTORED, {}, True),
        ([1], RESTORED, {}, False),
    ],
)
def test_a_copy_runs_elsewhere_or_while_its_original_does(ages, timeline, changes, is_copy):
    backups = parse(*(sealed(aged(days), KEY) for days in ages))
    assert bool(signs_of_a_copy(backups, timeline=timeline, place=replace(ELSEWHERE, **changes))) == is_copy


def test_a_secret_knows_the_keys_of_all_earlier_ones():
    secrets = [Secret(literal="q8Zr1mVx4Tn7Lb0Wc5Hk2Jd9")]
    for _ in range(3):
        secrets.append(next_secret(secrets[-1]))
    keys = [derive(secret, "backups") for secret in secrets]
    assert (derive_all(secrets[-1], "backups"), len(set(keys))) == (keys, 4)
    assert derive_lasting(secrets[-1], "backups") == keys[0]
