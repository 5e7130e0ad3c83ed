"""Objects count as copied only after a complete pass of the replicators with the present rings."""

import json

import pytest

from nornir_stack.tasks.openstack.swift.replication import is_complete_pass

RING_CHANGED = 1000


@pytest.mark.parametrize(
    ("server", "ended", "duration", "failures", "is_complete"),
    [
        ("container", 1100, 2, 0, True),
        ("object", 1100, 1, 0, True),
        ("object", 1100, 2, 0, False),  # minutes, so it began with the old ring
        ("container", 1010, 2, 0, False),  # the daemon may not have read the new ring
        ("container", 900, 2, 0, False),
        ("account", 1100, 2, 1, False),
    ],
)
def test_the_last_pass(server: str, ended: float, duration: float, failures: int, is_complete: bool) -> None:
    recon = {"replication_last": ended, "replication_time": duration, "replication_stats": {"failure": failures}}
    assert is_complete_pass(f"{server} {RING_CHANGED} {json.dumps(recon)}") is is_complete


@pytest.mark.parametrize("recon", ["", '{"object_updater_sweep": 0.1}'])
def test_a_replicator_without_a_pass(recon: str) -> None:
    assert not is_complete_pass(f"object {RING_CHANGED} {recon}")
