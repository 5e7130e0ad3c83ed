"""Hosts that do not answer leave their slots to other hosts, and the limit of working hosts still holds."""

from __future__ import annotations

import socket
import threading
from typing import TYPE_CHECKING, Any

import pytest
from nornir.core.inventory import ConnectionOptions
from nornir.core.task import Task

from nornir_stack.chains.chain import Chain
from nornir_stack.changes.deadlines import Deadline, deadline_of
from nornir_stack.changes.dry_run_gate import ChangeGate
from nornir_stack.changes.run_state import SLOT
from nornir_stack.connections.plugins import register_connections
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.execution.host_runner import survey
from nornir_stack.execution.parallel_limit import Slots
from nornir_stack.node import Node
from nornir_stack.results.status import Status
from nornir_stack.results.task_result import Result
from nornir_stack.selection.selectors import all_hosts
from nornir_stack.testing.ssh_server import USER, serving
from tests.unit.fleets import fleet
from tests.unit.shells import until

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir.core import Nornir


@pytest.fixture(autouse=True)
def slots(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> list[Slots]:
    """Return the slots of all pools, the latest last."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    found: list[Slots] = []

    def create(start_thread: Callable[[], bool]) -> Slots:
        found.append(Slots(start_thread))
        return found[-1]

    monkeypatch.setattr("nornir_stack.execution.deadline_runner.Slots", create)
    return found


def hosts_with(*names: str, workers: int = 1) -> Nornir:
    nr = fleet({"web": list(names)})
    nr.config.runner.options["num_workers"] = workers
    return nr


def test_dead_hosts_do_not_hold_back_others(tmp_path: Path) -> None:
    """One host works at a time, and the last one answers while three before it still wait for their TCP connections."""
    register_connections()
    nr = hosts_with("dead1", "dead2", "dead3", "quick")
    ended: list[str] = []
    # Linux drops new connections while the queue of a socket is full.
    with (
        serving(tmp_path) as server,
        socket.create_server(("127.0.0.1", 0), backlog=0) as silent,
        socket.create_connection(silent.getsockname()),
    ):
        for name, host in nr.inventory.hosts.items():
            host.hostname, host.username = "127.0.0.1", USER
            host.port = server.port if name == "quick" else silent.getsockname()[1]
            host.connection_options["ssh"] = ConnectionOptions(extras=server.extras(connect_timeout=30))

        def ask(task: Task) -> Result[str]:
            try:
                return Result(task.host, Node(task).read("echo", "here").text)
            finally:
                ended.append(task.host.name)
                silent.close()  # the next attempts of the others are refused

        found = survey(nr, ask, all_hosts)
        nr.close_connections()
    assert ended[0] == "quick"
    assert (dict(found), sorted(found.missing)) == ({"quick": "here"}, ["dead1", "dead2", "dead3"])


def test_a_slow_task_holds_only_one_slot() -> None:
    """While one host works, all others pass through the second slot."""
    names = [f"web{number}" for number in range(20)]
    done: list[str] = []

    def work(task: Task) -> Result[None]:
        if task.host.name == "slow":
            until(lambda: len(done) == len(names))
        done.append(task.host.name)
        return Result(task.host, None)

    assert not survey(hosts_with("slow", *names, workers=2), work, all_hosts).missing
    assert done == [*names, "slow"]


def test_a_late_host_waits_for_a_slot(slots: list[Slots]) -> None:
    """It continues after the host that took its slot, and before the hosts that have not begun. The wait moves its deadline."""
    lines: list[str] = []
    deadlines: list[Any] = []
    began = threading.Event()

    def work(task: Task) -> Result[None]:
        if task.host.name == "late":
            deadlines.append(deadline_of(task).deadline)
            SLOT.get().leave()
            assert began.wait(20)
            SLOT.get().take()
            deadlines.append(deadline_of(task).deadline)
        elif task.host.name == "second":
            began.set()
            until(lambda: "late" in slots[-1].waiting)
        lines.append(task.host.name)
        return Result(task.host, None)

    assert Chain("c", Stage("s", [bind(work).with_timeout(60)], all_hosts)).run(hosts_with("late", "second", "third")).ok
    assert lines == ["second", "late", "third"]
    assert deadlines[1] > deadlines[0]


def test_a_changed_host_keeps_its_slot(slots: list[Slots]) -> None:
    """With `--forks 1`, the next host does not begin while a host reboots."""
    threads: set[threading.Thread] = set()

    def reboot(task: Task) -> Result[None]:
        threads.add(threading.current_thread())
        ChangeGate(task).change("reboot", lambda: None)
        SLOT.get().leave()
        assert slots[-1].ask(task.host.name) is None
        return Result(task.host, None)

    assert Chain("c", Stage("s", [reboot], all_hosts)).run(hosts_with("one", "two")).ok
    assert len(threads) == 1


def test_a_late_host_does_not_block_turns(slots: list[Slots]) -> None:
    """The host with the only slot gets its turn to stop a service while the late host waits for that slot."""
    began = threading.Event()

    def work(task: Task) -> Result[None]:
        if task.host.name == "late":
            SLOT.get().leave()
            assert began.wait(20)
            SLOT.get().take()
        else:
            began.set()
            until(lambda: "late" in slots[-1].waiting)
        Node(task).wait_for_turn()
        return Result(task.host, None)

    report = Chain("c", Stage("s", [work], all_hosts, timeout=20)).run(hosts_with("late", "second"))
    assert report.hosts == {"late": Status.OK, "second": Status.OK}


def test_an_abandoned_thread_is_replaced_only_if_it_has_a_slot() -> None:
    """The number of slots stays the same."""
    started: list[None] = []

    def start() -> bool:
        started.append(None)
        return True

    slots = Slots(start)
    slots.leave("silent")
    assert slots.abandon("hanging", has_work=False)  # the silent host may need this slot
    assert len(started) == 2
    assert slots.abandon("silent", has_work=True)
    assert len(started) == 2
    assert slots.ask("silent") is None


def test_a_postponed_deadline() -> None:
    """The time limits of the stage and of the task move together."""
    stage = Deadline(deadline=1.0)
    task = stage.with_timeout(None, None)
    stage.postpone(2.0)
    assert (stage.deadline, task.deadline) == (3.0, 3.0)
