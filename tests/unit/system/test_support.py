"""A run names an untested system once, and the README says what the table says."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack import Chain, Stage, all_hosts
from nornir_stack.execution.dask import tokens
from nornir_stack.tasks.system.facts import facts
from scripts.reference import support_line
from tests import ROOT
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from tests.unit.scripted import Script


@pytest.mark.usefixtures("both_runners")
@pytest.mark.parametrize(
    ("release", "named"),
    [
        ("ID=debian\nVERSION_ID=13", []),
        ("ID=debian\nVERSION_ID=12", []),
        ("ID=debian\nVERSION_ID=11", ["Debian 11: untested"]),
        ("ID=ubuntu\nVERSION_ID=24.04", ["Ubuntu 24.04: untested"]),
        ("ID=rocky\nVERSION_ID=9.4", ["Rocky 9.4: untested"]),
    ],
)
def test_the_first_stage_names_an_untested_system(scripted: Script, release: str, named: list[str]) -> None:
    """Other hosts and later stages do not repeat it. It is no problem, so cron stays quiet."""
    site = scripted(fleet({"web": ["web1", "web2"]}))
    for name in ("web1", "web2"):
        site[name].files["/etc/os-release"] = release
        site[name].answer(tokens._SCRIPT)  # a run through Dask creates and deletes their folder
    report = site.run(Chain("test", Stage("first", [facts], all_hosts), Stage("second", [facts], all_hosts)))
    first, second = report.stages
    assert [line.partition(" with ")[0] for line in first.decided] == named
    assert second.decided == ()
    assert report.exit_code == 0


def test_the_readme_has_the_line_of_the_table() -> None:
    """Copy it there after a change of the table."""
    assert support_line() in " ".join((ROOT / "README.md").read_text().split())
