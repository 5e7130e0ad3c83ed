"""`show_transfer` measures a command while it runs, through a second real shell."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import Chain, Command, Node, Result, Stage, command, hosts, sh, show_transfer
from nornir_stack.connections.plugins import register_connections
from nornir_stack.node import transfer_progress
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

    from nornir.core.task import Task

    from nornir_stack.results.events import Event

# The transfer continues only when its progress was measured, so no test depends on the speed of the machine.
COPY = 'for size in 100 300; do echo $size >"$1/done"; until grep -qsx $size "$1/reported"; do sleep 0.01; done; done'


@pytest.fixture(autouse=True)
def short_interval(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(transfer_progress, "INTERVAL_SECONDS", 0.01)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    register_connections()


def run_transfer(folder: Path, work: Command, measure: Command, total: int | Mapping[str, Command] = 0) -> list[dict[str, Any]]:
    """Run a transfer on the host `target`, and return its progress. `source` has an open connection, and `other` does not."""
    reported = []

    def connect(task: Task) -> Result[str]:
        node = Node(task)
        return node.result(node.read("true").text)

    def copy(task: Task) -> Result[None]:
        node = Node(task)
        with show_transfer(node, measure, total):
            node.change(work, timeout=30)
        return node.result()

    def listen(event: Event) -> None:
        if event.kind == "progress":
            assert (event.path, event.host) == ("copy", "target")
            reported.append(event.data)
            (folder / "reported").write_text(f"{event.data['done_bytes']}\n")

    names = ["source", "target", "other"]
    nr = fleet({"files": names}, {name: {"connection": "local"} for name in names})
    chain = Chain("trial", Stage("connect", [connect], hosts("source", "target")), Stage("copy", [copy], hosts("target")))
    assert chain.run(nr, listeners=[listen]).ok
    return reported


def test_a_transfer_is_measured_while_it_runs(tmp_path: Path) -> None:
    first, *_, last = run_transfer(tmp_path, sh(COPY, str(tmp_path)), command("cat", f"{tmp_path}/done"), 400)
    assert first == {"done_bytes": 100, "total_bytes": 400, "bytes_per_second": 0}
    assert last["done_bytes"] == 300
    assert last["bytes_per_second"] > 0


def test_the_total_is_from_a_source_that_is_connected(tmp_path: Path) -> None:
    sizes = {"source": command("echo", "500"), "other": command("echo", "900")}
    reported = run_transfer(tmp_path, sh(COPY, str(tmp_path)), command("cat", f"{tmp_path}/done"), sizes)
    assert {progress["total_bytes"] for progress in reported} == {500}


def test_a_failed_measurement_does_not_disturb_the_transfer(tmp_path: Path) -> None:
    wait = sh('until [ "$(cat "$1/calls" | wc -l)" -ge 2 ]; do sleep 0.01; done', str(tmp_path))
    assert run_transfer(tmp_path, wait, sh('echo >>"$1/calls"; echo nonsense; exit 1', str(tmp_path))) == []
