"""Reports for other programs."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING
from xml.etree import ElementTree as ET

from ruamel.yaml import YAML

from nornir_stack.cli.main import main
from nornir_stack.cli.report_formats import format_report
from nornir_stack.reports.report import Report
from nornir_stack.results.report_data import HostReport, StageReport, TaskReport
from nornir_stack.results.status import Status
from tests.unit.cli.test_cli import FORM

if TYPE_CHECKING:
    import pytest


def test_reports_for_other_programs(capsys: pytest.CaptureFixture[str]) -> None:
    """`run`, `check`, `exec` and `report` print the same formats."""
    assert main(["run", FORM, "--output", "yaml"]) == 0
    assert YAML(typ="safe", pure=True).load(capsys.readouterr().out)["chain"] == "made.form"
    assert main(["report", "--output", "json"]) == 0
    assert json.loads(capsys.readouterr().out)["chain"] == "made.form"
    assert main(["exec", "echo up", "--limit", "db1", "--output", "json"]) == 0
    assert json.loads(capsys.readouterr().out)["stages"][0]["hosts"][0]["tasks"][0]["value"]["output"] == "up"
    assert main(["check", FORM, "--output", "junit"]) == 3
    suites = ET.fromstring(capsys.readouterr().out)  # noqa: S314  our own output
    assert [suite.get("failures") for suite in suites] == ["2", "0", "1", "1", "0"]


def test_a_junit_test_for_each_host() -> None:
    """Failed hosts, pending changes and failed checks are failures. Bytes that XML forbids are escaped."""
    failed = TaskReport("t", Status.FAILED, error="no <disk> \udce9\nmore")
    hosts = (
        HostReport("db1", Status.OK),
        HostReport("db2", Status.FAILED, tasks=(failed,)),
        HostReport("db3", Status.SKIPPED, "disk swap"),
    )
    stages = (
        StageReport("prepare", "stage", Status.FAILED, hosts),
        StageReport("verify", "stage", Status.FAILED, (HostReport("db1", Status.OK),), ("db1 is not Synced",)),
    )
    text = format_report(Report("c", "1", stages=stages, error="lost lock"), "junit")
    tests = ET.fromstring(text).iter("testcase")  # noqa: S314  our own output
    found = [(test.get("classname"), test.get("name"), *((one.tag, one.get("message")) for one in test)) for test in tests]
    assert found == [
        ("prepare", "db1"),
        ("prepare", "db2", ("failure", "failed: no <disk> \\udce9")),
        ("prepare", "db3", ("skipped", "skipped: disk swap")),
        ("verify", "db1"),
        ("verify", "check", ("failure", "failed: db1 is not Synced")),
        ("c", "run", ("failure", "failed: lost lock")),
    ]
