"""Reports for other programs: JSON, YAML, and JUnit's XML, which CI systems read."""

import io
import json
import re
from typing import NamedTuple
from xml.etree import ElementTree as ET

lazy from ruamel.yaml import YAML
lazy from ruamel.yaml.scalarstring import walk_tree

from nornir_stack.reports.report import Report
from nornir_stack.results.report_data import HostReport
from nornir_stack.results.status import Status

_NOT_XML = re.compile("[\ud800-\udfff\ufffe\uffff]")  # redaction has escaped the other forbidden characters


def format_report(report: Report, kind: str) -> str:
    """Format a report as `json`, `yaml` or `junit`, without secrets."""
    return report.to_json() + "\n" if kind == "json" else to_yaml(report) if kind == "yaml" else to_junit(report)


def to_yaml(report: Report) -> str:
    """Format a report as YAML. Diffs are blocks of lines."""
    data = json.loads(report.to_json())
    walk_tree(data)
    stream = io.StringIO()
    yaml = YAML()
    yaml.width = 4096
    yaml.dump(data, stream)
    return stream.getvalue()


def to_junit(report: Report) -> str:
    """Format a report as JUnit's XML: a suite for each stage, and a test for each host.

    A test fails if the host failed, or if a dry run has pending changes.
    """
    root = ET.Element("testsuites", name=report.chain, time=f"{report.duration:.3f}")
    for stage in report.stages:
        suite = ET.SubElement(root, "testsuite", name=stage.name, time=f"{stage.duration:.3f}")
        for host in stage.hosts:
            seconds = sum(task.duration for task in host.tasks)
            _add_test(suite, host.host, _outcome(host, dry_run=report.dry_run), seconds)
        if stage.problems and not any(host.status.is_failure for host in stage.hosts):
            _add_test(suite, "check", _Outcome("failure", str(stage.status), "\n".join(stage.problems)))
        _count(suite)
    if report.error:
        suite = ET.SubElement(root, "testsuite", name=report.chain)
        _add_test(suite, "run", _Outcome("failure", "failed", report.error))
        _count(suite)
    ET.indent(root)
    return f'<?xml version="1.0" encoding="UTF-8"?>\n{ET.tostring(root, encoding="unicode")}\n'


class _Outcome(NamedTuple):
    """Why a test did not pass. `element` is `failure` or `skipped`."""

    element: str
    kind: str
    text: str


def _outcome(host: HostReport, *, dry_run: bool) -> _Outcome | None:
    if host.status.is_failure:
        return _Outcome("failure", str(host.status), host.error or host.reason)
    if host.changed and dry_run:
        lines = [line for task in host.tasks for line in (*task.changes, task.diff) if line]
        if host.is_incomplete:
            lines.append(f"More changes may follow: {host.why_incomplete}")
        return _Outcome("failure", "changes pending", "\n".join(lines))
    if host.status in {Status.SKIPPED, Status.UNKNOWN}:
        reason = host.reason or next((task.reason for task in host.tasks if task.reason), "")
        return _Outcome("skipped", str(host.status), reason)
    return None


def _add_test(suite: ET.Element, name: str, outcome: _Outcome | None, seconds: float = 0.0) -> None:
    test = ET.SubElement(suite, "testcase", classname=suite.get("name", ""), name=name, time=f"{seconds:.3f}")
    if outcome:
        text = _NOT_XML.sub(lambda found: found[0].encode("unicode_escape").decode(), outcome.text)
        message = ": ".join(filter(None, [outcome.kind, text.partition("\n")[0]]))
        ET.SubElement(test, outcome.element, type=outcome.kind, message=message).text = text


def _count(suite: ET.Element) -> None:
    suite.set("tests", str(len(suite)))
    suite.set("failures", str(len(suite.findall("*/failure"))))
    suite.set("skipped", str(len(suite.findall("*/skipped"))))
