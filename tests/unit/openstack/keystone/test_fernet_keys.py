"""Rotation of Keystone's keys, and their copies on all controllers."""

from dataclasses import replace

import pytest

from nornir_stack.errors import RefusedError
from nornir_stack.reports.survey import Survey
from nornir_stack.results.plain_data import to_plain_data
from nornir_stack.secret import Secret
from nornir_stack.tasks.openstack.keystone.fernet_keys import (
    FernetKeys,
    is_rotation_due,
    key_mismatches,
    parse_fernet_keys,
    rotation_blockers,
)

A, B, C, D = (Secret(literal=f"{letter}-is-a-key=") for letter in "abcd")
OLD = FernetKeys(keys={0: B, 1: A}, age_days=31)
ROTATED = FernetKeys(keys={0: C, 1: A, 2: B}, age_days=0)


def test_parse_fernet_keys() -> None:
    """The newest key shows the last rotation. Missing options have Keystone's defaults. Reports show no key."""
    found = parse_fernet_keys("[token]\nexpiration = 14400\n", "/k", "864000\n0 432000 b-is-a-key=\n1 9 a-is-a-key=\n")
    assert found == FernetKeys("/k", {0: B, 1: A}, 5, 3, (14400 + 172800) / 86400)
    assert "is-a-key" not in str(to_plain_data(found))
    assert parse_fernet_keys("", "/k", "").keys == {}


def test_outdated_controllers_are_named() -> None:
    """They do not have the keys of the last rotation. A host without Keystone needs none."""
    assert key_mismatches(Survey({"c1": OLD, "c2": ROTATED, "c3": FernetKeys()})) == ["c1 does not have the keys of c2"]
    assert key_mismatches(Survey({"c1": OLD, "c2": OLD})) == []


def test_only_old_keys_rotate() -> None:
    """The keys are 31 days old."""
    assert is_rotation_due(OLD, days=30)
    assert rotation_blockers("c1", OLD, days=30) == []
    assert not is_rotation_due(OLD, days=32)


def test_a_nightly_job_rotates_every_night() -> None:
    """Last night's job ended a minute later than this night's job starts, so the keys are not quite a day old."""
    last_night = replace(OLD, age_days=1 - 60 / 86400, max_active=5)
    assert is_rotation_due(last_night, days=1)
    assert rotation_blockers("c1", last_night, days=1) == []
    assert not is_rotation_due(replace(last_night, age_days=0.5), days=1)


@pytest.mark.parametrize(
    ("seen", "why"),
    [
        (Survey({"c1": OLD}, {"c2": "unreachable"}), "No answer from c2"),
        (Survey({"c1": OLD, "c2": replace(OLD, keys={0: C, 1: D})}), "c1 and c2 rotated their keys independently"),
    ],
)
def test_the_newest_keys_must_be_known(seen: Survey[FernetKeys], why: str) -> None:
    """A copy of other keys would invalidate tokens."""
    with pytest.raises(RefusedError, match=why):
        key_mismatches(seen)


@pytest.mark.parametrize(
    ("keys", "why"),
    [
        (replace(OLD, max_active=2), "max_active_keys in /etc/keystone/keystone.conf to 3 (now 2)"),
        (replace(OLD, token_days=70), "to 5 (now 3)"),
    ],
)
def test_a_rotation_that_invalidates_tokens(keys: FernetKeys, why: str) -> None:
    """A rotation that would invalidate tokens is refused, with the remedy."""
    (blocker,) = rotation_blockers("c1", keys, days=30)
    assert why in blocker
