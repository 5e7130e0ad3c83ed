"""DaskRunner with a scheduler and workers in other processes, and hosts behind SSH."""

from __future__ import annotations

import json
import logging
import os
import re
import signal
import subprocess
import sys
import threading
from contextlib import closing
from ipaddress import ip_network
from typing import TYPE_CHECKING, Any

import pytest
from nornir import InitNornir
from nornir.core.inventory import Group
from nornir.core.task import Task

from nornir_stack import Chain, CommandError, Interrupted, Node, Result, Secret, Stage, Status, bind, hosts, sh, survey
from nornir_stack.connections import open_jump_shell
from nornir_stack.connections.shell.connection import ShellConnection
from nornir_stack.execution import locks
from nornir_stack.execution.dask import tokens
from nornir_stack.execution.dask.messages import Parcel
from nornir_stack.inventory import load
from nornir_stack.lab.host_system import wait_for
from nornir_stack.redaction.masking import MASK, contains_secret, redact
from nornir_stack.selection.selectors import all_hosts
from nornir_stack.settings import Route
from nornir_stack.tasks import system
from nornir_stack.testing.ssh_server import USER, serving
from tests import ROOT
from tests.dask_cluster import DaskCluster, create_certificate

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from nornir.core import Nornir

    from nornir_stack.results.events import Event
    from nornir_stack.results.report_data import TaskReport

pytestmark = pytest.mark.heavy
FAR = hosts("far1")
SECONDS = 120
# Marks the start, and runs until the file `go` exists.
BLOCK = 'echo began >>"$1/log"; until [ -e "$1/go" ]; do sleep 0.05; done'


@pytest.fixture(scope="module")
def cluster(tmp_path_factory: pytest.TempPathFactory) -> Iterator[DaskCluster]:
    with closing(DaskCluster(tmp_path_factory.mktemp("dask"), log_level="debug")) as made:
        yield made


@pytest.fixture
def nr(cluster: DaskCluster, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Nornir]:
    """Open an inventory. far1 and far2 are in a site with two workers. The lock of all hosts is `tmp_path/lock`."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setattr("nornir_stack.execution.dask.find_workers.CONNECT_SECONDS", SECONDS)
    cluster.start(far=2)
    far = {"site": "far"}
    data = {"far1": far, "far2": {**far, "vars": {"rack": "rack 2"}}, "near": {}, "me": {**far, "connection": "local"}}
    with serving(tmp_path) as server:
        login = {"hostname": "127.0.0.1", "port": server.port, "username": USER, "extras": server.extras()}
        entries = {name: {"hostname": name, "data": value} for name, value in data.items()}
        (tmp_path / "hosts.yaml").write_text(json.dumps(entries))
        (tmp_path / "defaults.yaml").write_text(
            json.dumps({"connection_options": {"ssh": login}, "data": {"dask": cluster.settings}})
        )
        with load(tmp_path).nornir() as opened:
            assert not survey(opened, bind(move_lock, path=f"{tmp_path}/lock"), hosts("far1", "far2")).missing
            yield opened
            (tmp_path / "go").touch()


def move_lock(task: Task, *, path: str) -> Result[None]:
    locks.HOST_LOCK = path
    return Result(task.host, None)


def process(task: Task) -> Result[int]:
    return Result(task.host, os.getpid())


def fail(task: Task) -> None:
    raise ValueError(task.name)


def block(task: Task, *, folder: Path) -> Result[None]:
    node = Node(task)
    node.change(sh(BLOCK, str(folder)), description="block", idempotent=True)
    node.change("touch", f"{folder}/second")
    return node.result()


def run(nr: Nornir, task: Any, listener: Callable[[Event], None] = lambda _: None, **options: Any) -> TaskReport:
    return Chain("c", Stage("s", [task], FAR, **options)).run(nr, listeners=[listener]).stage("s").host("far1").tasks[0]


def when_blocked(folder: Path, act: Callable[[], object]) -> Callable[[Event], None]:
    """Return a listener that acts while the first command of `block` runs."""

    def listener(event: Event) -> None:
        if event.kind == "change" and event.data["description"] == "block":
            wait_for(lambda: (folder / "log").exists() and bool((folder / "log").read_text()), SECONDS, "the command")
            act()

    return listener


def is_unlocked(folder: Path) -> bool:
    return subprocess.run(["flock", "-n", folder / "lock", "true"], check=False).returncode == 0


def test_the_site_selects_the_workers(nr: Nornir, cluster: DaskCluster) -> None:
    """The hosts of a site share its workers, and stay with them. Other hosts stay here. A site without workers is unreachable."""
    found = survey(nr, process, all_hosts)
    assert {found["far1"], found["far2"]} == {worker.pid for worker in cluster.workers}
    assert found["near"] == found["me"] == os.getpid()
    assert {name: result.result for name, result in nr.run(process).items()} == dict(found)
    nr.inventory.hosts["far1"].data["site"] = "moon"
    report = run(nr, process)
    assert report.status is Status.UNREACHABLE
    assert "--resources site-moon=1" in report.error


def test_other_hosts_travel_only_on_demand(nr: Nornir) -> None:
    """A packed host does not have the data of others. A task that reads the inventory gets its current state."""

    def rack(task: Task) -> Result[str]:
        return Result(task.host, task.nornir.inventory.hosts["far2"]["vars"]["rack"])

    assert b"far2" not in Parcel(nr.inventory.hosts["far1"])._data
    assert survey(nr, rack, FAR)["far1"] == "rack 2"
    nr.inventory.hosts["far2"]["vars"]["rack"] = "rack 3"
    assert survey(nr, rack, FAR)["far1"] == "rack 3"


def test_a_task_of_a_notebook_can_use_a_domain(nr: Nornir) -> None:
    """A worker cannot import such a task, so the task travels with the modules that it names."""

    def name_command(task: Task) -> Result[str]:
        return Node(task).result(system.facts.__name__)

    assert run(nr, name_command).value == "facts"


def test_a_worker_uses_jump_hosts(nr: Nornir) -> None:
    """A host travels with the jump hosts of the inventory. They keep their connections between tasks."""

    def jump(task: Task) -> Result[bool]:
        shell = open_jump_shell("198.51.100.7", task.host, task.nornir.config)
        assert isinstance(shell, ShellConnection)
        was_open = "used" in shell.facts
        shell.facts["used"] = True
        return Result(task.host, was_open)

    vars(nr.inventory.defaults)["routes"] = (Route(ip_network("198.51.100.7/32"), "near"),)
    assert [survey(nr, jump, FAR)["far1"] for _ in range(2)] == [False, True]


def test_the_worker_has_the_lock(nr: Nornir, tmp_path: Path) -> None:
    """The lock has the name of this process and its run, although this process has no connection. The run releases it."""

    def holder(task: Task) -> Result[str]:
        return Result(task.host, Node(task).read(sh('! flock -n "$1" true && cat "$1"', locks.HOST_LOCK)).text)

    assert re.search(rf" pid {os.getpid()} since .* for run .* \(c\)", run(nr, holder).value)
    assert "ssh" not in nr.inventory.hosts["far1"].connections
    assert is_unlocked(tmp_path)


def test_only_the_first_claim_of_a_token_counts(nr: Nornir) -> None:
    """After the end of the run, or a reboot, the host has no tokens and no claim succeeds."""
    where, lock = (nr.inventory.hosts["near"], nr.config), tokens.RunLock("", f"nornir-stack-test-{os.getpid()}")
    tokens.create_folder(*where, folder=lock.folder)
    words = [tokens.claim_token(*where, folder=lock.folder, key="k", word=word) for word in (tokens.REVOKED, tokens.BEGAN)]
    tokens.delete_folder_and_unlock(*where, lock=lock)
    assert words == [tokens.REVOKED] * 2
    assert tokens.claim_token(*where, folder=lock.folder, key="k", word=tokens.BEGAN) == ""


@pytest.mark.usefixtures("nr")
def test_plain_nornir(cluster: DaskCluster, tmp_path: Path) -> None:
    """InitNornir finds the runner. Subtasks and their errors come back with their types."""

    def outer(task: Task) -> None:
        task.run(process)
        task.run(lambda sub: Node(sub).read("false"))

    inventory = {"plugin": "StackInventory", "options": {"path": tmp_path}}
    with InitNornir(
        inventory=inventory, runner={"plugin": "dask", "options": cluster.settings}, logging={"enabled": False}
    ) as plain:
        whole, first, second = plain.filter(name="far1").run(outer)["far1"]
    assert whole.failed
    assert first.result != os.getpid()
    assert first.host is plain.inventory.hosts["far1"]
    assert isinstance(second.exception, CommandError)
    assert second.exception.output.exit_code == 1


def test_what_cannot_travel_fails_its_host(nr: Nornir) -> None:
    """The error names the direction. An error of a task keeps its place in the code."""
    lock = threading.Lock()
    assert "cannot send the task" in run(nr, lambda _: lock).error
    assert "cannot send the result" in run(nr, lambda _: threading.Lock()).error
    assert __file__ in run(nr, fail).error


def test_a_line_of_a_secret_is_hidden_but_may_be_in_a_public_file(nr: Nornir) -> None:
    """As on this machine. The secret of a CA has its public certificate, too."""

    def classify(task: Task, *, texts: list[str]) -> Result[list[tuple[bool, str]]]:
        return Result(task.host, [(contains_secret(text), redact(text)) for text in texts])

    whole = Secret(literal="the private line 1\nthe public line 2").reveal()
    task = bind(classify, texts=[whole, "the public line 2"])
    report = Chain("c", Stage("s", [task], FAR)).run(nr)
    assert report.value(classify, "far1") == [(True, MASK), (False, MASK)]


def test_secrets_reach_no_log(
    nr: Nornir, cluster: DaskCluster, monkeypatch: pytest.MonkeyPatch, caplog: pytest.LogCaptureFixture
) -> None:
    """This machine resolves secrets. They are not in the report, in Dask's logs at level DEBUG, or in the scheduler's whole state."""
    from distributed import Client, Security  # noqa: PLC0415  slow

    def leak(task: Task, *, known: Secret, literal: Secret) -> Result[list[str]]:
        words = [Node(task).change("cat", stdin=secret).text for secret in (known, literal)]
        with pytest.raises(Exception, match="Subtask"):
            task.run(lambda _: int(words[0]))
        task.results[-1].failed = False  # as in Nornir, a failed subtask counts even if its error was caught
        return Result(task.host, words)

    monkeypatch.setenv("ONLY_HERE", "hunter2 one")
    task = bind(leak, known=Secret("env:ONLY_HERE"), literal=Secret(literal="hunter2 two"))
    with caplog.at_level(logging.DEBUG, "nornir_stack.commands"):
        report = Chain("c", Stage("s", [task], FAR)).run(nr)
    assert report.value(leak, "far1") == ["hunter2 one", "hunter2 two"]
    assert "far1 $ cat" in caplog.text
    assert "actor_execute" in cluster.read_logs()
    files = cluster.files
    security = Security(tls_ca_file=files["ca"], tls_client_cert=files["certificate"], tls_client_key=files["key"])
    with Client(f"tls://{cluster.settings['scheduler']}", security=security, timeout=SECONDS, set_as_default=False) as client:
        state = repr(client.sync(client.scheduler.get_cluster_state, exclude=()))
    assert "start_actor" in state
    assert "hunter2" not in report.to_json() + caplog.text + cluster.read_logs() + state


def test_another_certificate_is_refused(nr: Nornir, tmp_path: Path) -> None:
    """The error names the scheduler. An address without TLS is an error of the inventory."""
    file = tmp_path / "defaults.yaml"
    file.write_text(json.dumps({"data": {"dask": {**nr.inventory.defaults.data["dask"], **create_certificate(tmp_path)}}}))
    with load(tmp_path).nornir() as other:
        assert "Cannot connect to the Dask scheduler" in survey(other, process, FAR).missing["far1"]
    file.write_text(file.read_text().replace("127.0.0.1", "tcp://127.0.0.1"))
    assert "a scheduler with TLS" in str(load(tmp_path).problems[0])


def test_progress_arrives_while_the_task_runs(nr: Nornir, tmp_path: Path) -> None:
    """The command ends only after a listener has its event."""
    report = run(nr, bind(block, folder=tmp_path), when_blocked(tmp_path, (tmp_path / "go").touch))
    assert (report.status, report.changes) == (Status.CHANGED, ("block", f"touch {tmp_path}/second"))


def test_a_dry_run_changes_nothing(nr: Nornir, tmp_path: Path) -> None:
    """A later task reads the file that an earlier one would write."""
    path = f"{tmp_path}/new"
    tasks: list[Any] = [lambda task: Node(task).write_file(path, "text"), lambda task: Node(task).read_file(path)]
    write, read = Chain("c", Stage("s", tasks, FAR)).run(nr, dry_run=True).stage("s").host("far1").tasks
    assert (write.status, read.value) == (Status.CHANGED, "text")
    assert not (tmp_path / "new").exists()


def test_this_machine_gives_the_turns(nr: Nornir) -> None:
    """Two members have different workers. After the first one failed, the second one keeps its service."""

    def restart(task: Task) -> Result[None]:
        Node(task).wait_for_turn()
        raise ValueError("it does not start")

    nr.inventory.groups["db"] = members = Group("db")
    for name in ("far1", "far2"):
        nr.inventory.hosts[name].groups.append(members)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr("nornir_stack.execution.stage_checks.guard_checks", lambda *_, **__: [])
        report = Chain("c", Stage("s", [restart], hosts("far1", "far2"))).run(nr)
    assert "far1 failed in its turn" in report.stage("s").host("far2").error


def test_a_timeout_ends_the_command(nr: Nornir, tmp_path: Path) -> None:
    """The task makes no further change."""
    assert run(nr, bind(block, folder=tmp_path).with_timeout(0.5)).status is Status.TIMED_OUT
    assert not (tmp_path / "second").exists()


def test_the_second_ctrl_c_ends_the_command(nr: Nornir, tmp_path: Path) -> None:
    """The host is cancelled, and its lock is released."""
    handled = threading.Semaphore(0)

    def interrupt_twice() -> None:
        for _ in range(2):
            os.kill(os.getpid(), signal.SIGINT)
            handled.acquire(timeout=SECONDS)

    listeners = [
        when_blocked(tmp_path, interrupt_twice),
        lambda event: handled.release() if event.kind == "interrupt" else None,
    ]
    with pytest.raises(Interrupted) as caught:
        Chain("c", Stage("s", [bind(block, folder=tmp_path)], FAR)).run(nr, listeners=listeners)
    assert caught.value.report.hosts == {"far1": Status.CANCELLED}
    assert is_unlocked(tmp_path)
    assert not (tmp_path / "second").exists()


def test_the_token_shows_a_change_that_was_never_reported(nr: Nornir, cluster: DaskCluster, tmp_path: Path) -> None:
    """A worker sends nothing, changes the host and is killed. The task is not repeated, although the stage has retries."""

    def change_silently(task: Task) -> None:
        from nornir_stack.execution.dask import worker  # noqa: PLC0415

        vars(worker).update(_SILENCE_SECONDS=SECONDS)
        vars(worker._current.get()).update(send=lambda *_: None)
        Node(task).change(sh('echo began >>"$1/log"; kill -9 "$2"', str(tmp_path), str(os.getpid())), idempotent=True)

    pid = survey(nr, process, FAR)["far1"]
    report = run(nr, change_silently, retries=2)
    cluster.kill(pid)
    assert (report.status, report.changed, len(report.attempts)) == (Status.UNREACHABLE, True, 1)
    assert "The task began to change the host. It is not repeated" in report.error
    assert (tmp_path / "log").read_text() == "began\n"


def test_a_task_that_did_not_begin_may_be_repeated(nr: Nornir, cluster: DaskCluster, tmp_path: Path) -> None:
    """The worker is killed before the first change. The retry runs on the other worker, with the lock."""
    pid = survey(nr, process, FAR)["far1"]

    def crash_first(task: Task) -> None:
        if os.getpid() == pid:
            os.kill(pid, signal.SIGKILL)
        Node(task).change(sh('! flock -n "$1/lock" true && echo began >>"$1/log"', str(tmp_path)))

    report = run(nr, crash_first, retries=1)
    cluster.kill(pid)
    assert [attempt.status for attempt in report.attempts] == [Status.UNREACHABLE, Status.CHANGED]
    assert "did not begin" in report.attempts[0].error
    assert (tmp_path / "log").read_text() == "began\n"


@pytest.mark.campaign
def test_a_survey_continues_on_another_worker(nr: Nornir, cluster: DaskCluster) -> None:
    """A read-only task is repeated, so a plan does not take a lost worker for a lost host."""
    pid = survey(nr, process, FAR)["far1"]

    def crash_first(task: Task) -> Result[int]:
        if os.getpid() == pid:
            os.kill(pid, signal.SIGKILL)
        return process(task)

    assert survey(nr, crash_first, FAR)["far1"] != pid
    cluster.kill(pid)


@pytest.mark.campaign
@pytest.mark.parametrize("has_begun", [False, True])
def test_a_frozen_worker_changes_nothing_later(
    nr: Nornir, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, has_begun: bool
) -> None:
    """The run ends without the worker. When the worker continues, its next change is refused."""
    monkeypatch.setattr("nornir_stack.execution.dask.find_workers.ANSWER_SECONDS", 15)

    def freeze(task: Task) -> None:
        if has_begun:
            Node(task).change("true")
        signal.pthread_kill(threading.get_ident(), signal.SIGSTOP)
        try:
            Node(task).change("touch", f"{tmp_path}/late")
        finally:
            (tmp_path / "ended").touch()

    pid = survey(nr, process, FAR)["far1"]
    report = run(nr, freeze)
    os.kill(pid, signal.SIGCONT)
    wait_for((tmp_path / "ended").exists, SECONDS, "the end of the task")
    assert (report.status, report.changed) == (Status.UNREACHABLE, has_begun)
    assert not (tmp_path / "late").exists()
    wait_for(lambda: is_unlocked(tmp_path), SECONDS, "the release of the lock")


@pytest.mark.campaign
def test_a_killed_scheduler(nr: Nornir, cluster: DaskCluster, tmp_path: Path) -> None:
    """The run ends with a report. The same Nornir object works again when Dask is back."""
    assert cluster.scheduler
    pid = cluster.scheduler.pid
    report = run(nr, bind(block, folder=tmp_path), when_blocked(tmp_path, lambda: cluster.kill(pid)), retries=1)
    assert (report.status, len(report.attempts)) == (Status.UNREACHABLE, 1)
    (tmp_path / "go").touch()
    wait_for(lambda: is_unlocked(tmp_path), SECONDS, "the release of the lock")
    cluster.start(far=2)
    assert not survey(nr, process, FAR).missing


@pytest.mark.campaign
@pytest.mark.usefixtures("nr")
def test_a_killed_controller_leaves_no_lock(tmp_path: Path) -> None:
    """The command line uses the workers, too. The lock lasts as long as the running command."""
    program = [sys.executable, "-m", "nornir_stack.cli.main"]
    script = "import sys; from tests.unit.execution.test_dask import *; run(load(sys.argv[1]).nornir(), bind(block, folder=sys.argv[1]))"
    with subprocess.Popen([sys.executable, "-c", script, tmp_path], cwd=ROOT) as controller:
        wait_for((tmp_path / "log").exists, SECONDS, "the command")
        controller.kill()
    shown = subprocess.run([*program, "lock", "show", "far1", "-i", tmp_path], capture_output=True, text=True, check=False)
    assert (f"pid {controller.pid} " in shown.stdout, shown.stderr) == (True, "")
    (tmp_path / "go").touch()
    wait_for(lambda: is_unlocked(tmp_path), SECONDS, "the release of the lock")
    assert not (tmp_path / "second").exists()


@pytest.mark.campaign
@pytest.mark.usefixtures("nr")
def test_a_script_need_not_close_its_connections(tmp_path: Path) -> None:
    """It ends without a message of Dask."""
    script = "import nornir_stack as s; nr = s.open('.'); assert not s.survey(nr, lambda task: 1, s.hosts('far1')).missing"
    done = subprocess.run([sys.executable, "-c", script], cwd=tmp_path, capture_output=True, timeout=SECONDS, check=False)
    assert (done.returncode, done.stderr) == (0, b"")


def test_a_run_without_sites_does_not_import_dask(tmp_path: Path) -> None:
    """That also holds if InitNornir has loaded the runner."""
    (tmp_path / "hosts.yaml").write_text("me: {data: {connection: local}}")
    script = """
import sys, nornir_stack as s, nornir_stack.execution.dask.runner
assert s.Chain("c", s.Stage("s", [lambda task: None], s.all_hosts)).run(s.open("."), dry_run=True).ok
assert not {"dask", "distributed", "cloudpickle", "tblib"} & set(sys.modules)
"""
    subprocess.run(
        [sys.executable, "-c", script], cwd=tmp_path, env={**os.environ, "XDG_STATE_HOME": str(tmp_path)}, check=True
    )
