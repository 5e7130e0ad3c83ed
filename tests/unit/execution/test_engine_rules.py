"""Rules of the engine that every task and script gets for free."""

from __future__ import annotations

import inspect
import itertools
import os
import signal
import threading
from functools import partial
from typing import TYPE_CHECKING, Any

import pytest
from nornir.core.plugins.connections import ConnectionPluginRegister
from nornir.core.task import Task

import nornir_stack
from nornir_stack.chains.chain import Chain
from nornir_stack.changes.run_state import SignalEvent
from nornir_stack.cli.find_tasks import entries
from nornir_stack.connections import get_connection
from nornir_stack.connections.libvirt import LibvirtClient
from nornir_stack.connections.openstack import OpenStackClient
from nornir_stack.connections.plugins import register_connections
from nornir_stack.errors import NornirStackError, UsageError
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.execution.history import read_events
from nornir_stack.execution.host_runner import survey
from nornir_stack.execution.requirements import require_installed
from nornir_stack.node import Node
from nornir_stack.remote_files.lines import edit_lines
from nornir_stack.remote_files.states import DIFF_BYTES
from nornir_stack.reports.report import Interrupted, Report
from nornir_stack.results.status import Status
from nornir_stack.results.task_result import Result
from nornir_stack.secret import Secret
from nornir_stack.selection.selectors import Selector, all_hosts, role
from tests.unit.fleets import fleet
from tests.unit.used_clients import used_clients

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from nornir.core import Nornir
    from nornir.core.inventory import Host

    from nornir_stack.results.events import Event


@pytest.fixture
def nr(both_runners: None, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Nornir]:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    register_connections()
    nr = fleet({"db": ["db1", "db2"]}, {"db1": {"connection": "local"}})
    yield nr
    nr.close_connections()


def look(task: Task) -> Result[str]:
    return Result(task.host, "Synced")


def test_a_misspelled_role_is_an_error(nr: Nornir) -> None:
    """A misspelled role would select no host, and the run would succeed. A role of the library does not need a group."""
    with pytest.raises(UsageError, match=r"Unknown role 'dbs'\. Did you mean 'db'\?"):
        Chain("c", Stage("look", [look], all_hosts - role("dbs"))).run(nr)
    for name in ("loadbalancer", "arbitrator"):
        assert role(name).resolve(nr.inventory) == ()


def test_a_skipped_read_is_not_an_answer(nr: Nornir) -> None:
    """The host is missing, with the reason of the task."""

    def read(task: Task) -> Result[Any]:
        return Node(task).skipped("no database") if task.host.name == "db2" else Node(task).result(None)

    found = survey(nr, read, all_hosts)
    assert (dict(found), found.missing) == ({"db1": None}, {"db2": "no database"})


def test_a_partial_is_a_task(nr: Nornir) -> None:
    """`functools.partial` binds arguments like `bind`. A missing argument is an error before anything runs."""

    def greet(task: Task, *, word: str) -> Result[str]:
        return Result(task.host, word)

    report = Chain("c", Stage("greet", [partial(greet, word="hello")], all_hosts)).run(nr)
    assert report.value(greet, "db1") == "hello"
    assert survey(nr, partial(greet, word="x"), all_hosts)["db2"] == "x"
    with pytest.raises(UsageError, match="word"):
        Stage("greet", [partial(greet)], all_hosts)


def test_ctrl_c_stops_a_survey() -> None:
    """Hosts that wait for their turn are not read later, in the background of a notebook. The exception has the answers."""
    begun: list[str] = []
    release, numbers = threading.Event(), itertools.count(1)

    def slow(task: Task) -> Result[None]:
        begun.append(task.host.name)
        if next(numbers) == 51:  # only one thread gets this number
            os.kill(os.getpid(), signal.SIGINT)
        if task.host.name != "db0":
            release.wait(10)
        return Result(task.host, None)

    with pytest.raises(Interrupted) as caught:
        survey(fleet({"db": [f"db{n}" for n in range(200)]}), slow, all_hosts)
    release.set()
    for thread in threading.enumerate():
        if thread.name.startswith("nornir-stack ") and "run" in thread.name:
            thread.join(10)
    assert len(begun) == 51
    statuses = caught.value.report.hosts
    assert [len(statuses), *(host for host, status in statuses.items() if status is Status.OK)] == [200, "db0"]
    assert caught.value._render_traceback_() == ["The survey was interrupted. Its report is `sys.last_value.report`."]


def test_a_limit_is_resolved_once(nr: Nornir) -> None:
    """Otherwise a run on a thousand hosts takes minutes to select them."""
    asked: list[str] = []

    def is_first(host: Host) -> bool:
        asked.append(host.name)
        return host.name == "db1"

    limit = Selector("db1", is_first)
    report = Chain("c", *(Stage(f"s{n}", [look], all_hosts) for n in range(5))).run(nr, limit=limit)
    assert report.stage("s4").host("db2").status is Status.SKIPPED
    assert asked == ["db1", "db2"]


def test_an_open_connection_is_used_only_for_its_own_extras(nr: Nornir, monkeypatch: pytest.MonkeyPatch) -> None:
    """A connection to one server is not returned to a caller who asks for another one."""

    class Plugin:
        def open(self, *_: object, extras: dict[str, str], **__: object) -> None:
            self.connection = type("Server", (), {"name": extras["server"]})()

        def close(self) -> None: ...

    monkeypatch.setitem(ConnectionPluginRegister.available, "made-up", Plugin)
    host = nr.inventory.hosts["db1"]
    first, again, second = (get_connection(host, "made-up", nr.config, server=name) for name in ("one", "one", "two"))
    assert first is again
    assert (first.name, second.name) == ("one", "two")


def test_a_secret_does_not_hide_the_keys_of_a_report(nr: Nornir) -> None:
    """A password can be a word that reports and events use themselves, such as `host` or `changed`."""
    for word in ("host", "status", "stages", "kind"):
        Secret(literal=word).reveal()
    report = Chain("c", Stage("look", [look], all_hosts)).run(nr)
    assert Report.from_json(report.to_json()).hosts == report.hosts
    assert read_events(report.run)[0]["kind"] == "run"


def test_ctrl_c_while_a_listener_has_a_lock(nr: Nornir) -> None:
    """The signal handler does not call listeners: the same thread would wait for its own lock for ever."""
    lock, heard = threading.Lock(), []

    def listener(event: Event) -> None:
        assert lock.acquire(timeout=5)
        heard.append(event.kind)
        if event.kind == "part":
            os.kill(os.getpid(), signal.SIGINT)
        lock.release()

    with pytest.raises(Interrupted) as caught:
        Chain("c", Stage("look", [look], all_hosts)).run(nr, listeners=[listener])
    assert caught.value.report.warnings == ()
    assert "interrupt" in heard


def test_a_signal_handler_can_set_the_event_that_its_thread_waits_for() -> None:
    """The handler may run between two instructions of `wait`, which has the event's lock."""
    event, done = SignalEvent(), threading.Event()

    def handler_within_wait() -> None:
        with event._cond:
            event.set()
        done.set()

    threading.Thread(target=handler_within_wait, daemon=True).start()
    assert done.wait(5)
    assert event.is_set()


def test_the_state_of_a_large_file_is_read_without_its_content(nr: Nornir, tmp_path: Path) -> None:
    """A dump of 600 MB took 17 s and 1.8 GB of memory before it was deleted."""
    path = tmp_path / "dump"

    def replace(task: Task) -> Result[None]:
        node = Node(task)
        state = node.file_state(str(path))
        assert state is not None
        assert (state.size, state.content) == (DIFF_BYTES + 1, None)
        node.write_file(str(path), "new")
        return node.result()

    def remove(task: Task) -> Result[bool]:
        node = Node(task)
        return node.result(node.remove_file(str(path)))

    for task, line in ((replace, f"{DIFF_BYTES + 1} bytes before, 3 after"), (remove, f"-{DIFF_BYTES + 1} bytes")):
        with path.open("wb") as file:
            file.truncate(DIFF_BYTES + 1)
        for dry_run in (True, False):
            report = Chain("c", Stage("s", [task], all_hosts)).run(nr, dry_run=dry_run, limit="db1").stage("s").host("db1")
            assert report.tasks[0].diff.splitlines()[-1] == line, report.error
    assert not path.exists()


@pytest.mark.parametrize("name", ["edit_lines", "edit_ini"])
def test_nothing_to_remove_creates_no_file(nr: Nornir, tmp_path: Path, name: str) -> None:
    """An edit that only removes lines or keys leaves an absent file absent."""

    def edit(task: Task) -> Result[bool]:
        node, path = Node(task), str(tmp_path / "absent")
        if name == "edit_lines":
            return node.result(node.edit_lines(path, lambda lines: [line for line in lines if line != "old"]))
        return node.result(node.edit_ini(path, "main", {"proxy": None}))

    report = Chain("c", Stage("s", [edit], all_hosts)).run(nr, limit="db1")
    assert (report.exit_code, report.changed, (tmp_path / "absent").exists()) == (0, (), False)


@pytest.mark.parametrize(
    ("before", "after"),
    [
        ("a\x0cb\r\nold\r\n", "a\x0cb\r\n"),
        ("a\u2028b\nold\n", "a\u2028b\n"),
        ("no line end", "no line end"),
        ("old", ""),
        ("", ""),
    ],
)
def test_an_edit_of_lines_keeps_all_others(before: str, after: str) -> None:
    """Only LF and CRLF end a line. A file that needs no change is not touched."""
    assert edit_lines(before, lambda lines: [line for line in lines if line != "old"]) == after


def test_control_characters_of_a_host_do_not_reach_the_terminal(nr: Nornir) -> None:
    """Such characters could clear the screen or hide a line. Reports, events and errors have them escaped."""
    evil = "a\x1b[2Jb\rc\x9b1A\u202ed"

    def answer(task: Task) -> Result[str]:
        return Result(task.host, evil)

    def fail(task: Task) -> Result[str]:
        raise NornirStackError(f"{task.host.name}: {evil}")

    report = Chain("c", Stage(f"join {evil}", [answer], all_hosts), Stage("fail", [bind(fail)], all_hosts)).run(nr)
    shown = r"a\x1b[2Jb\rc\x9b1A\u202ed"
    assert report.value(answer, "db1") == evil
    assert Report.from_json(report.to_json()).value(answer, "db1") == shown
    assert report.stages[0].name == f"join {shown}"
    assert report.stage("fail").host("db1").error == f"db1: {shown}"
    assert str(NornirStackError("a\tb\r\nc")) == "a\tb\r\nc"


def test_each_chain_declares_the_clients_that_its_code_creates() -> None:
    """Placeholders serve as arguments: a chain function does nothing when it is called."""
    checked = set()
    for entry in entries():
        create = entry.load()
        used = {client for client in used_clients(inspect.unwrap(create)) if client.modules}
        if entry.name == "maintenance.patch":
            used.remove(LibvirtClient)  # only VMs with a fixed kernel need it, and their own chain declares it
        if used and entry.kind == "chain":
            required = [one.name for one in inspect.signature(create).parameters.values() if one.default is one.empty]
            assert used <= create(**dict.fromkeys(required, "")).needs, entry.name
            checked.add(entry.name)
    assert checked >= {"openstack.deploy", "vm.deploy", "ceilometer.compact_mongodb", "site.deploy_cloud"}


@pytest.mark.parametrize("missing", ["module", "program"])
def test_a_missing_package_ends_a_run_before_the_first_change(
    nr: Nornir, monkeypatch: pytest.MonkeyPatch, missing: str
) -> None:
    """`openstack.deploy` ran for a minute without openstacksdk, and then failed. Hosts of the inventory decide whether it matters."""
    ran: list[str] = []

    def change(task: Task) -> Result[None]:
        ran.append(task.host.name)
        return Result(task.host, None)

    def register(task: Task) -> Result[Any]:
        return Result(task.host, OpenStackClient(Node(task)).read("x", lambda _: None))

    monkeypatch.setattr(OpenStackClient, f"{missing}s", ("no_such_thing",))
    later = Chain("later", Stage("register", [register], role("db")), needs=[OpenStackClient])
    chain = Chain("c", Stage("change", [change], role("db")), later)
    require_installed(chain, nr.inventory)
    nr.inventory.hosts["db2"].data["connection"] = "openstack"
    with pytest.raises(UsageError, match=r"nornir-stack\[openstack\]" if missing == "module" else "program 'no_such_thing'"):
        chain.run(nr)
    assert ran == []

    @nornir_stack.chain(hosts=role("db"))
    def includes(run: nornir_stack.Run) -> None:
        run.include(chain)

    with pytest.raises(UsageError, match="c cannot run on this machine"):
        includes().run(nr)
    assert ran == []
