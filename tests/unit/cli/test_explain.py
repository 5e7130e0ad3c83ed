"""`explain` shows a chain without contacting a host."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack import Chain, Stage, all_hosts, hosts
from nornir_stack.cli.main import main
from tests.unit.cli.test_cli import FORM

if TYPE_CHECKING:
    from pathlib import Path


def test_explain_contacts_no_host(place: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    """It lists parameters, stages, plans, checks and hosts."""
    monkeypatch.setattr("nornir_stack.connections.get_connection", None)
    assert main(["explain", FORM, "bad=db2", "--limit", "db1,lb1"]) == 0
    assert capsys.readouterr().out == (
        f"{FORM}: Form it.\n\nThe most advanced member goes first.\n\n"
        "Parameters\n  bad=db2\n  until: not set\n  missing: not set\n  changes=yes (default)\n\nSteps\n"
        "  1. prepare: on db1\n     look: Look.\n     touch: Write /etc/a.conf.\n"
        "  2. elect: read db1, db2, then decide on the next steps\n"
        "  3. verify: on db1, lb1\n     look: Look.\n     check after: read db1, db2, lb1\n"
        f"\nThe decisions depend on the hosts. To see their stages: nornir-stack check {FORM} bad=db2 --limit db1,lb1\n"
    )
    assert not (place / "state").exists()


def test_explain_asks_for_required_parameters(capsys: pytest.CaptureFixture[str]) -> None:
    """It shows the help, since the stages depend on them."""
    assert main(["explain", "tests.unit.made_up:login"]) == 0
    out = capsys.readouterr().out
    assert "password=secret (required)" in out
    assert out.endswith("To see the stages, add password=...\n")


def with_repair() -> Chain:
    return Chain("c", Stage("work", [], all_hosts), Stage("repair", [], all_hosts, always=True))


@pytest.mark.usefixtures("place")
def test_explain_marks_a_stage_that_always_runs(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["explain", f"{__name__}:with_repair"]) == 0
    assert capsys.readouterr().out.endswith(
        "  1. work: on db1, db2, lb1\n  2. repair: on db1, db2, lb1, even after a failure\n"
    )


def on_databases() -> Chain:
    return Chain("c", Stage("work", [], hosts("db1", "db2")))


@pytest.mark.usefixtures("place")
def test_explain_refuses_a_limit_that_a_run_would_refuse(capsys: pytest.CaptureFixture[str]) -> None:
    assert main(["explain", f"{__name__}:on_databases", "--limit", "lb1"]) == 2
    assert "--limit lb1 leaves no host. c runs on db1, db2" in capsys.readouterr().err
