"""Causes in the logs of Cinder, keystonemiddleware and puppet, and in the configuration."""

from __future__ import annotations

import re
import subprocess
from typing import TYPE_CHECKING

import pytest

from nornir_stack.reports.survey import Survey
from nornir_stack.tasks.openstack.cinder.diagnose import (
    CONF,
    LOG_SIGNS,
    Cause,
    HostDiagnosis,
    find_causes,
    to_grep_pattern,
    volume_problems,
)

if TYPE_CHECKING:
    from nornir_stack.tasks.openstack.cinder.volume_node import CinderServices

API, VOLUME = "/var/log/cinder/cinder-api.log", "/var/log/cinder/cinder-volume.log"
PUPPET = "/var/tmp/packstack/20141120-1/manifests/10.0.0.4_cinder.pp.log"  # noqa: S108  packstack's own
REFUSED = (
    "2026-11-29 22:40:01.123 812 CRITICAL keystonemiddleware.auth_token [-] Unable to validate token: Identity server"
    " rejected authorization necessary to fetch token data: keystonemiddleware.auth_token._exceptions.ServiceError"
)
UNKNOWN = (
    "2026-11-29 22:56:14.826 3463 ERROR cinder.cmd.volume oslo_config.cfg.ConfigFileValueError: Value for option target_helper"
    " from LocationInfo(location=<Locations.user: (4, True)>, detail='/etc/cinder/cinder.conf') is not valid: Valid values are"
    " [tgtadm, lioadm], but found 'iscsi'"
)
ALIVE: CinderServices = ("c1", "cinder-scheduler", "up"), ("s1@lvm", "cinder-volume", "up")
DOWN: CinderServices = ("c1", "cinder-scheduler", "up"), ("s1@lvm", "cinder-volume", "down")
PROGRAMS = "\n== programs\ntgtadm\n"


@pytest.mark.parametrize(
    ("output", "expected"),
    [
        ("", []),
        (f"== {API}\n{REFUSED}\n", ["Keystone refuses Cinder's user", "last at 2026-11-29 22:40:01"]),
        (f"== {API}\n{REFUSED}\n*** Starting uWSGI 2.0.21 ***\n", []),
        (
            f"== {PUPPET}\nError: Unsupported iscsi helper: . at cinder/manifests/volume/iscsi.pp:58\n",
            ["does not support the iSCSI helper ''"],
        ),
        (
            f"== {VOLUME}\n{UNKNOWN}\n",
            ["Cinder does not support the iSCSI helper 'iscsi'"],
        ),
        (f"== {VOLUME}\nFailed to create iscsi target for volume id:volume-1.\n", ["includes /var/lib/cinder/volumes/*"]),
        (
            f"== {VOLUME}\nVolume Group cinder-volumes does not exist\n",
            ["the volume group cinder-volumes does not exist. Create"],
        ),
        (
            f'== {VOLUME}\nStderr: \'  Volume group "cinder-volumes" not found\\n',
            ["the volume group cinder-volumes does not exist. Create"],
        ),
        (f"== {VOLUME}\nConnection.open: (403) ACCESS_REFUSED - Login was refused\n", ["RabbitMQ refuses"]),
        (f"== {API}\n(1045, \"Access denied for user 'cinder'@'10.0.0.4'\n", ["the database refuses the user cinder"]),
        ("== /etc/cinder/cinder.conf\ntgtadm" + PROGRAMS, []),
        ("== /etc/cinder/cinder.conf\nfake" + PROGRAMS, []),
        (
            "== /etc/cinder/cinder.conf\nlioadm" + PROGRAMS,
            ["needs the program cinder-rtstool", "or set target_helper to tgtadm."],
        ),
        (
            "== /etc/cinder/cinder.conf\niscsi" + PROGRAMS,
            ["does not support the target_helper 'iscsi'. Set target_helper to tgtadm."],
        ),
    ],
)
def test_causes(output: str, expected: list[str]) -> None:
    """The two failures of the operators' notebook are found, and others. Log lines from before the last start do not count."""
    found = "\n".join(map(str, find_causes(output)))
    assert all(each in found for each in expected)
    assert bool(found) == bool(expected)


def test_grep_finds_the_same_lines() -> None:
    """The host searches with grep, which has a different syntax for patterns."""
    lines = [
        REFUSED,
        "Unsupported iscsi helper: iscsi.",
        "Value for option target_helper from x but found 'iscsi'",
        "Failed to create iscsi target for volume id:1",
        "Volume Group cinder-volumes does not exist",
        "ACCESS_REFUSED",
        "Access denied for user 'cinder'@'h'",
    ]
    for sign, line in zip(LOG_SIGNS, lines, strict=True):
        assert re.search(sign.pattern, line)
        argv = ["grep", "-aE", to_grep_pattern(sign.pattern)]
        assert subprocess.run(argv, input=line, text=True, capture_output=True, check=False).stdout.strip() == line


def test_old_log_lines_are_not_problems() -> None:
    """A log explains a service that is not ready. Errors in the configuration are always problems."""
    logged = HostDiagnosis(has_volume_group=True, causes=(Cause("the group is gone", "Create it.", VOLUME),))
    configured = HostDiagnosis(has_volume_group=False, causes=(Cause("no program", "Install it.", CONF),))
    assert volume_problems(Survey({"s1": logged}), services=Survey({"cloud1": ALIVE})) == []
    assert volume_problems(Survey({"c1": configured}), services=Survey({"cloud1": ALIVE})) == [
        f"c1: no program. Install it. (Source: {CONF})"
    ]
    assert volume_problems(Survey({"s1": logged}, {"s2": "no route"}), services=Survey({"cloud1": DOWN})) == [
        f"s1: cinder-volume no longer reports to Cinder. Read {VOLUME} there.",
        "No answer from s2: no route",
        f"s1: the group is gone. Create it. (Source: {VOLUME})",
    ]
