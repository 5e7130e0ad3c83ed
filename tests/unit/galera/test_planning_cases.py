"""The cases of tests/cases/galera/edge_cases.yaml, which docs/reference/galera-cases.md lists."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest
from ruamel.yaml import YAML

from nornir_stack.tasks.galera.planning.bootstrap import plan_deploy
from nornir_stack.tasks.galera.planning.recovery import plan_recovery
from tests import CASES_DIR
from tests.unit.galera.shorthand import cluster, sentences, told

if TYPE_CHECKING:
    from nornir_stack.reports.survey import Survey
    from nornir_stack.tasks.galera.planning.member import Member

CASES: list[dict[str, Any]] = YAML(typ="safe").load(CASES_DIR / "galera/edge_cases.yaml")


def seen_in(case: dict[str, Any]) -> Survey[Member]:
    seen = cluster(case["seen"])
    values = {
        host: replace(seen[host], has_data=host not in case.get("without_data", ()) and seen[host].has_data) for host in seen
    }
    return replace(seen, answers=values)


@pytest.mark.parametrize("case", CASES, ids=[case["case"] for case in CASES])
def test_edge_case(case: dict[str, Any]) -> None:
    """Both plans and their messages match the case."""
    seen, lost = seen_in(case), case.get("lost", ())
    form = plan_deploy(seen, lost=lost)
    recover = plan_recovery(seen, lost=lost, keep=case.get("keep"))
    expected, got = {}, {}
    for name, decision in (("form", form), ("recover", recover)):
        if name in case:
            expected[name] = parts(case[name])
            got[name] = parts(told(decision))
    assert got == expected
    said = f"{sentences(form)} {sentences(recover)}"
    assert [part for part in case.get("says", ()) if part not in said] == [], said
    assert [part for part in case.get("says_not", ()) if part in said] == [], said


def parts(line: str) -> str:
    return "; ".join(sorted(line.split("; ")))
