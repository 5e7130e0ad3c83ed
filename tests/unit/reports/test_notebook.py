"""A run in a notebook: the run is real, and the kernel is made up, except in the last test."""

from __future__ import annotations

import sys
from types import ModuleType, SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest
from jupyter_client.manager import start_new_kernel

from nornir_stack.lock_held_error import LockedError
from nornir_stack.reports.html import render_fragment
from nornir_stack.reports.notebook import run_in_notebook
from nornir_stack.reports.progress import show_progress
from nornir_stack.reports.report import Interrupted, Report
from nornir_stack.reports.running_report import PartialReport
from nornir_stack.results.events import Event
from nornir_stack.results.status import Status
from tests import ROOT
from tests.unit import made_up
from tests.unit.fleets import fleet
from tests.unit.shells import until

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_stack.results.events import Listener

RUN = Event("run", data={"chain": "made.form", "run": "r1", "dry_run": False, "hosts": ("db1", "db2")})


class Kernel:
    """The parts of IPython that show something in a notebook. `outputs` has all versions of each output."""

    def __init__(self) -> None:
        self.shell = SimpleNamespace(kernel=object(), execution_count=1)
        self.outputs: list[list[dict[str, str]]] = []

    def display(self, data: dict[str, str], *, raw: bool, display_id: bool) -> Any:
        assert (raw, display_id) == (True, True)
        versions = [data]
        self.outputs.append(versions)
        return SimpleNamespace(update=lambda data, **_: versions.append(data))


@pytest.fixture
def kernel(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Kernel:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    kernel = Kernel()
    ipython, display = ModuleType("IPython"), ModuleType("IPython.display")
    vars(ipython)["get_ipython"] = lambda: kernel.shell
    vars(display)["display"] = kernel.display
    monkeypatch.setitem(sys.modules, "IPython", ipython)
    monkeypatch.setitem(sys.modules, "IPython.display", display)
    return kernel


def test_a_run_has_one_output(kernel: Kernel, capfd: pytest.CaptureFixture[str]) -> None:
    """First the output shows the progress, then the report. stderr would be a red box."""
    with show_progress() as listener:
        report = made_up.form().run(fleet({"member": ["db1", "db2"]}), dry_run=True, listeners=[listener])
    (versions,) = kernel.outputs
    assert versions[0]["text/plain"] == "Running."
    assert versions[-1]["text/html"] == render_fragment(report)
    assert capfd.readouterr() == ("", "")


def test_a_cell_does_not_show_a_run_twice(kernel: Kernel) -> None:
    """The report can be the last expression of the cell, and of a later cell."""
    report = made_up.form().run(fleet({"member": ["db1"]}), dry_run=True)
    report._ipython_display_()
    kernel.shell.execution_count += 1
    with pytest.raises(NotImplementedError):  # IPython then uses _repr_html_
        report._ipython_display_()


def test_an_interrupted_run_shows_its_report_without_a_traceback(kernel: Kernel) -> None:
    """The exception still ends the cell, and the cells after it."""
    report = Report("made.form", "r1", interrupted=True)

    def execute(listener: Listener) -> Report:
        listener(RUN)
        listener(Event("interrupt", data={"aborted": False}))
        raise Interrupted(report)

    with pytest.raises(Interrupted) as caught:
        run_in_notebook(execute)
    assert kernel.outputs[0][-1]["text/html"] == render_fragment(report)
    assert caught.value._render_traceback_() == ["The run was interrupted. Its report is `sys.last_value.report`."]


@pytest.mark.parametrize("started", [False, True])
def test_a_run_without_a_report_leaves_only_its_error(kernel: Kernel, started: bool) -> None:
    """An example is a host that another run has locked."""

    def execute(listener: Listener) -> Report:
        if started:
            listener(RUN)
        raise LockedError("db1", "root@here")

    with pytest.raises(LockedError):
        run_in_notebook(execute)
    assert [versions[-1] for versions in kernel.outputs] == [{"text/plain": ""}] * started


def test_a_partial_report_knows_what_hosts_do_now() -> None:
    """After a retry, the last attempt counts."""
    partial = PartialReport()
    end = {"task": "t", "duration": 1.0}
    for event in (
        RUN,
        Event("part", "prepare", data={"kind": "stage", "hosts": ("db1", "db2", "db3")}),
        Event("task", "prepare", "db1", {"task": "t"}),
        Event("task-end", "prepare", "db1", {**end, "status": Status.FAILED, "error": "busy"}),
        Event("task", "prepare", "db1", {"task": "t"}),
        Event("change", "prepare", "db1", {"task": "t", "description": "write /etc/a"}),
        Event("task-end", "prepare", "db1", {**end, "status": Status.CHANGED, "error": ""}),
        Event("task", "prepare", "db2", {"task": "t"}),
        Event("waiting", "prepare", data={"problems": ["db3 is Donor"]}),
    ):
        partial.add(event)
    assert partial.running == {("prepare", ""): "running", ("prepare", "db2"): "running", ("prepare", "db3"): "waiting"}
    assert partial.notice == "Waiting: db3 is Donor"
    report = partial.report()
    assert report.stage("prepare").host("db1").status is Status.CHANGED
    assert report.changed == ("prepare db1: write /etc/a",)
    statuses = {"db1": "changed", "db2": "failed", "db3": "ok"}
    partial.add(Event("part-end", "prepare", data={"status": "failed", "problems": ["db2 failed"], "hosts": statuses}))
    assert partial.running == {}
    assert partial.report().hosts == {host: Status(status) for host, status in statuses.items()}


CELL = """
from nornir_stack import Chain, Node, Stage, all_hosts
from nornir_stack.connections.plugins import register_connections
from nornir_stack.execution import locks
from tests.unit.fleets import fleet

def work(task):
    node = Node(task)
    node.change("sh", "-c", "touch {0}/started; until [ -e {0}/pressed ]; do sleep 0.05; done; touch {0}/finished")
    return node.result()

def pressed(event):
    if event.kind == "interrupt":
        open("{0}/pressed", "w").close()

locks.HOST_LOCK = "{0}/lock"
register_connections()
nr = fleet(dict(db=["one"]), dict(one=dict(connection="local")))
Chain("trial", Stage("first", [work], all_hosts), Stage("second", [work], all_hosts)).run(nr, listeners=[pressed])
"""


@pytest.mark.heavy
def test_the_stop_button_of_a_real_kernel(tmp_path: Path) -> None:
    """One press lets the running step finish, and starts no other. The cell shows the report, and one line instead of a traceback."""
    manager, client = start_new_kernel(cwd=str(ROOT))
    try:
        client.execute(CELL.format(tmp_path))
        until((tmp_path / "started").exists, 60)
        manager.interrupt_kernel()
        messages = [client.get_iopub_msg(timeout=60)]
        while messages[-1]["msg_type"] != "error":
            messages.append(client.get_iopub_msg(timeout=60))
    finally:
        client.stop_channels()
        manager.shutdown_kernel(now=True)
    assert (tmp_path / "finished").exists()
    assert messages[-1]["content"]["traceback"] == ["The run was interrupted. Its report is `sys.last_value.report`."]
    assert "not reached" in [one["content"]["data"] for one in messages if "data" in one["content"]][-1]["text/html"]
