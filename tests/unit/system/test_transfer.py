"""A transfer counts only if it is complete, and its unit touches only its own files. The tests run the real scripts."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from nornir_stack import Node, Secret, sh
from nornir_stack.tasks.storage.backups.between_hosts import RECEIVE_UNIT, start_receiver, wait_received
from nornir_stack.tasks.storage.backups.transient_unit import RUN_DIRECTORY
from tests.unit.fleets import fleet
from tests.unit.scripted import Reply, reasons
from tests.unit.system.models import run_with_stubs

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core.task import Task

    from nornir_stack import Result
    from tests.unit.scripted import Script, Site

STUBS = {"systemctl": 'test "$1" != is-active', "systemd-run": ""}


@pytest.fixture
def site(scripted: Script) -> Site:
    return scripted(fleet({"backup": ["b1"]}))


def receive(task: Task) -> Result[None]:
    node = Node(task)
    start_receiver(node, "incoming", "tar", address="10.0.0.1", identity=Secret(literal="the key"))
    wait_received(node, "incoming")
    return node.result()


def test_a_unit_replaces_only_its_own_earlier_run(site: Site, tmp_path: Path) -> None:
    """Another unit keeps its files. Only root can read the key, and the cleanup deletes it."""
    assert site.run(receive).ok
    run = tmp_path / RUN_DIRECTORY.lstrip("/")
    for unit in (RECEIVE_UNIT, "other"):
        (run / unit).mkdir(parents=True)
        (run / unit / "complete").touch()
    _, calls = run_with_stubs(site["b1"].commands("listen on port")[0], tmp_path, STUBS, moved=[RUN_DIRECTORY])
    assert calls[:2] == [f"systemctl stop -- {RECEIVE_UNIT}", f"systemctl reset-failed -- {RECEIVE_UNIT}"]
    assert [path.parent.name for path in run.glob("*/complete")] == ["other"]
    assert (run / "tls.pem").stat().st_mode & 0o777 == 0o600
    run_with_stubs(sh((run / RECEIVE_UNIT / "cleanup").read_text()), tmp_path, {})
    assert not (run / "tls.pem").exists()


def test_a_unit_that_fails_ends_the_task(site: Site) -> None:
    """The error has the end of its logs."""
    site["b1"].answer("listen on port", Reply(exit_code=1, err="no space left"))
    assert "no space left" in reasons(site.run(receive))
    assert site.changes == ["b1: listen on port 4569"]


@pytest.mark.parametrize(("socat", "tar", "exit_code"), [("true", "true", 0), ("false", "true", 1), ("true", "false", 1)])
def test_only_a_complete_transfer_passes_the_check(site: Site, tmp_path: Path, socat: str, tar: str, exit_code: int) -> None:
    """Both programs must succeed. A second check fails, because a mark must not count for the next transfer."""
    assert site.run(receive).ok
    (start,) = site["b1"].commands("listen on port")
    script, _, *arguments = start.argv[7:]
    receiver = replace(start, argv=sh(script, str(tmp_path), *arguments).argv)
    run_with_stubs(receiver, tmp_path, {"socat": socat, "tar": f"cat; {tar}"})
    (check,) = site["b1"].commands("check that the transfer is complete")
    assert run_with_stubs(check, tmp_path, STUBS)[0] == exit_code
    assert run_with_stubs(check, tmp_path, STUBS)[0] == 1
