"""Each promise of the engine holds on each path: in a chain, under `nr.run`, and as a subtask of either."""

from __future__ import annotations

import os
import signal
import sys
import threading
from contextlib import suppress
from dataclasses import dataclass
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any
from unittest.mock import Mock

import pytest
from nornir import InitNornir
from nornir.core.exceptions import NornirExecutionError, NornirSubTaskError
from nornir.core.filter import F
from nornir.core.task import Result as NornirResult
from nornir.plugins.runners import ThreadedRunner
from nornir_netmiko import netmiko_send_command
from nornir_utils.plugins.tasks.files import write_file

import nornir_stack
from nornir_stack import (
    Chain,
    Check,
    MySqlClient,
    Node,
    RefusedError,
    Result,
    Run,
    Stage,
    Status,
    all_hosts,
    bind,
    chain,
    command,
    interrupts_host,
    only_reads,
    role,
    survey,
)
from nornir_stack.execution.host_tasks import list_results
from nornir_stack.execution.locks import lock_host, unlock_host
from nornir_stack.execution.runner import StackRunner
from nornir_stack.notifications.problems import report_lines
from nornir_stack.reports.headline import headline
from nornir_stack.tasks import galera
from nornir_stack.tasks.system.systemd.services import restart_service, service
from tests.unit.scripted import Reply, reasons
from tests.unit.system.models import RUNNING, Systemd

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir.core import Nornir
    from nornir.core.task import Task

    from nornir_stack import Survey
    from tests.unit.scripted import Script, Site

HOSTS = ("app1", "app2", "app3")
APP = role("app")


@dataclass
class Outcome:
    """What a caller learns from a report, or from the result of `nr.run`."""

    changed: set[str]
    failed: set[str]
    text: str


@dataclass
class Route:
    """One way to run a task."""

    is_chain: bool
    is_subtask: bool

    def run(self, nr: Nornir, function: Callable[..., Any], *, dry_run: bool = False, **arguments: Any) -> Outcome:
        def outer(task: Task) -> None:
            task.run(middle)

        def middle(task: Task) -> None:
            task.run(function, **arguments)

        work = bind(outer) if self.is_subtask else bind(function, **arguments)
        nr.data.dry_run = dry_run
        if self.is_chain:
            report = Chain("test", Stage("run", [work], all_hosts)).run(nr)
            hosts = report.stage("run").hosts
            diffs = [task.diff for host in hosts for task in host.tasks]
            return Outcome(
                changed={host.host for host in hosts if host.changed},
                failed={host.host for host in hosts if host.status.is_failure},
                text="\n".join([reasons(report), *diffs]),
            )
        results = nr.run(work.function, **work.parameters)
        return Outcome(
            changed={host for host, result in results.items() if result.changed},
            failed=set(results.failed_hosts),
            text="\n".join(f"{result}\n{result.diff}" for result in list_results(results.values())),
        )


@pytest.fixture(params=["chain", "nr.run", "task.run in a chain", "task.run under nr.run"])
def route(request: pytest.FixtureRequest) -> Route:
    return Route(is_chain="chain" in request.param, is_subtask="task.run" in request.param)


def write_inventory(folder: Path, group_data: str = "{}") -> Path:
    (folder / "hosts.yaml").write_text("".join(f"{name}: {{hostname: {name}.test, groups: [app]}}\n" for name in HOSTS))
    (folder / "groups.yaml").write_text(f"app: {{data: {group_data}}}\n")
    return folder


def running(site: Site) -> Site:
    for name in HOSTS:
        Systemd(site[name], app=RUNNING)
        site[name].answer("health", "ok")
    return site


@pytest.fixture
def site(scripted: Script, tmp_path: Path) -> Site:
    """Three hosts in a group of the user, whose service `app` runs."""
    return running(scripted(nornir_stack.open(write_inventory(tmp_path))))


def from_nornir(folder: Path, runner: str) -> Nornir:
    files = {"host_file": str(folder / "hosts.yaml"), "group_file": str(folder / "groups.yaml")}
    return InitNornir(inventory={"options": files}, runner={"plugin": runner}, logging={"enabled": False})


def health(task: Task) -> Result[str]:
    node = Node(task)
    return node.result(node.read("health").text)


def health_problems(answers: Survey[str]) -> list[str]:
    return [*answers.missing_problems(), *(f"{host} is {answer}." for host, answer in answers.items() if answer != "ok")]


@pytest.fixture
def guard(monkeypatch: pytest.MonkeyPatch) -> None:
    """Declare a guard for the group, as a package would."""
    point = SimpleNamespace(name="app", load=lambda: lambda _: Check(health, health_problems, APP))
    monkeypatch.setattr("nornir_stack.execution.guards.entry_points", lambda **_: [point])


@interrupts_host
def reboot(task: Task) -> Result[None]:
    node = Node(task)
    node.change("reboot", "SYSTEMCTL_SKIP_SYSV")
    return node.result()


def mark(task: Task) -> None:
    Node(task).write_file("/root/mark", "marked\n")


def changed_hosts(site: Site) -> list[str]:
    return sorted({change.partition(":")[0] for change in site.changes})


INTERRUPTIONS = pytest.mark.parametrize(
    ("task", "arguments"),
    [(reboot, {}), (restart_service, {"unit": "app"}), (service, {"unit": "app", "state": "stopped"})],
    ids=["own task", "restart", "stop"],
)


@INTERRUPTIONS
def test_peers_take_turns(site: Site, route: Route, task: Any, arguments: dict[str, Any]) -> None:
    """The first host fails. Hosts that had run together with it would have been interrupted too."""
    site["app1"].answer("SYSTEMCTL_SKIP_SYSV", Reply(exit_code=1))
    outcome = route.run(site.nr, task, **arguments)
    assert changed_hosts(site) == ["app1"]
    assert outcome.failed == set(HOSTS)


@INTERRUPTIONS
@pytest.mark.usefixtures("guard")
def test_every_peer_has_its_turn(site: Site, route: Route, task: Any, arguments: dict[str, Any]) -> None:
    outcome = route.run(site.nr, task, **arguments)
    assert (outcome.changed, outcome.failed) == (set(HOSTS), set())


@INTERRUPTIONS
@pytest.mark.usefixtures("guard")
def test_guards_see_hosts_that_a_filter_left_out(site: Site, route: Route, task: Any, arguments: dict[str, Any]) -> None:
    site["app3"].answer("health", "down")
    outcome = route.run(site.nr.filter(name="app1"), task, **arguments)
    assert site.changes == []
    assert outcome.failed == {"app1"}
    assert "app3 is down" in outcome.text


def test_a_filter_limits_the_changes(site: Site, route: Route) -> None:
    outcome = route.run(site.nr.filter(~F(name="app2")), mark)
    assert changed_hosts(site) == ["app1", "app3"]
    assert (outcome.changed, outcome.failed) == ({"app1", "app3"}, set())


def test_a_skipped_host_is_left_alone(site: Site, route: Route) -> None:
    site.nr.inventory.hosts["app2"].data["skip"] = "in repair"
    assert route.run(site.nr, mark).failed == set()
    assert site["app2"].sent == []


@pytest.mark.parametrize("dry_run", [False, True])
def test_a_change_counts_even_if_the_task_returns_nothing(site: Site, route: Route, dry_run: bool) -> None:
    outcome = route.run(site.nr, mark, dry_run=dry_run)
    assert (outcome.changed, outcome.failed) == (set(HOSTS), set())
    assert "+marked" in outcome.text
    assert ("/root/mark" in site["app1"].files) != dry_run


def test_a_change_counts_even_if_the_task_fails_later(site: Site, route: Route) -> None:
    def mark_and_fail(task: Task) -> None:
        mark(task)
        raise ValueError("a later step fails")

    outcome = route.run(site.nr, mark_and_fail)
    assert outcome.changed == outcome.failed == set(HOSTS)
    assert "a later step fails" in outcome.text


@pytest.mark.parametrize("dry_run", [False, True])
def test_the_change_of_a_plugin_counts(site: Site, route: Route, tmp_path: Path, dry_run: bool) -> None:
    nr = site.nr.filter(name="app1")
    outcome = route.run(nr, write_file, filename=str(tmp_path / "out"), content="text\n", dry_run=dry_run)
    assert outcome.changed == {"app1"}
    assert "+text" in outcome.text
    assert (tmp_path / "out").exists() != dry_run


def test_a_failed_result_counts_even_if_its_error_is_caught(site: Site, route: Route) -> None:
    """That is Nornir's rule."""

    def rejected(task: Task) -> NornirResult:
        return NornirResult(task.host, "the device says no", failed=True)

    def careless(task: Task) -> None:
        with suppress(NornirSubTaskError):
            task.run(rejected)

    outcome = route.run(site.nr, careless)
    assert outcome.failed == set(HOSTS)
    assert "the device says no" in outcome.text


def test_a_read_after_a_pending_change_is_not_a_failure(site: Site, route: Route) -> None:
    def start_and_ask(task: Task) -> None:
        Node(task).change("start")
        task.run(health)

    outcome = route.run(site.nr, start_and_ask, dry_run=True)
    assert (outcome.changed, outcome.failed) == (set(HOSTS), set())
    assert site["app1"].sent == []


def by_nornir(task: Task) -> None:
    task.host.get_connection("ssh", task.nornir.config).run(command("health"))


def by_shell(task: Task) -> None:
    Node(task).connection.run(command("health"))


def by_socket(task: Task) -> None:
    Node(task).connection.open_socket("/run/app")


def by_client(task: Task) -> None:
    MySqlClient(Node(task)).connection.change("DROP DATABASE app")


def by_netmiko(task: Task) -> None:
    task.run(netmiko_send_command, command_string="reload")


BYPASSES = pytest.mark.parametrize("task", [by_nornir, by_shell, by_socket, by_client, by_netmiko])


@BYPASSES
def test_a_dry_run_refuses_what_it_cannot_watch(site: Site, route: Route, task: Any) -> None:
    """This also holds for a connection that is open already."""
    survey(site.nr, bind(service, unit="app"), APP)
    outcome = route.run(site.nr, task, dry_run=True)
    assert outcome.failed == set(HOSTS)
    assert "only_reads" in outcome.text
    assert site["app1"].commands("health") == []
    assert site["app1"].statements == []


@BYPASSES
def test_a_survey_refuses_what_it_cannot_watch(site: Site, task: Any) -> None:
    assert "only_reads" in survey(site.nr, task, APP).missing["app1"]


@pytest.mark.parametrize("task", [by_nornir, by_shell])
@pytest.mark.parametrize("dry_run", [False, True])
def test_the_caller_can_allow_a_connection(site: Site, route: Route, task: Any, dry_run: bool) -> None:
    """A real run needs no permission."""
    survey(site.nr, bind(service, unit="app"), APP)
    assert route.run(site.nr, only_reads(task) if dry_run else task, dry_run=dry_run).failed == set()
    assert len(site["app1"].commands("health")) == 1


def test_a_host_of_another_run_is_not_changed(route: Route, tmp_path: Path) -> None:
    (tmp_path / "hosts.yaml").write_text("one: {data: {connection: local}}\n")

    def touch(task: Task) -> None:
        Node(task).change("touch", str(tmp_path / "touched"))

    with nornir_stack.open(tmp_path) as nr:
        with nornir_stack.open(tmp_path) as other, pytest.MonkeyPatch.context() as patch:
            patch.setitem(Chain.run.__kwdefaults__ or {}, "wait", 0.0)
            assert lock_host(other.inventory.hosts["one"], other.config, "a colleague") == ""
            with suppress(nornir_stack.LockedError):
                assert "locked by a colleague" in route.run(nr, touch).text
            assert not (tmp_path / "touched").exists()
            unlock_host(other.inventory.hosts["one"], "a colleague")
        nr.data.reset_failed_hosts()
        for _ in range(2):  # the first run must release its lock
            assert route.run(nr, touch).changed == {"one"}


def test_ctrl_c_lets_the_running_task_end_and_starts_no_other(site: Site, route: Route) -> None:
    def interrupted(task: Task) -> None:
        os.kill(os.getpid(), signal.SIGINT)
        assert threading.Event.wait(task.nornir.data.stop, 30)  # type: ignore[attr-defined]
        mark(task)

    site.nr.config.runner.options["num_workers"] = 1
    site.nr.runner.num_workers = 1  # type: ignore[attr-defined]
    with pytest.raises(KeyboardInterrupt):
        route.run(site.nr, interrupted)
    assert changed_hosts(site) == ["app1"]


def test_the_report_names_the_group_that_made_hosts_wait(site: Site) -> None:
    for task in (bind(restart_service, unit="app"), bind(service, unit="app", state="stopped")):
        decided = site.run(task).stage("run").decided
        assert decided == ("app1, app2 and app3 take turns because they are in the group 'app'.",)


def test_a_group_can_opt_out(scripted: Script, tmp_path: Path, route: Route) -> None:
    site = running(scripted(from_nornir(write_inventory(tmp_path, "{take_turns: false}"), "stack")))
    site["app1"].answer("SYSTEMCTL_SKIP_SYSV", Reply(exit_code=1))
    assert route.run(site.nr, restart_service, unit="app").failed == {"app1"}
    assert changed_hosts(site) == list(HOSTS)


@pytest.mark.parametrize(
    ("groups", "error"),
    [("app: {data: {take_turns: never}}", "take_turns"), ("app:\ndb: {data: {take_turns: false}}", "always take turns")],
)
def test_a_wrong_opt_out_is_an_error(tmp_path: Path, groups: str, error: str) -> None:
    (write_inventory(tmp_path) / "groups.yaml").write_text(groups)
    with pytest.raises(nornir_stack.InventoryError, match=error):
        nornir_stack.open(tmp_path)


@pytest.mark.usefixtures("guard")
def test_guards_see_the_hosts_of_any_inventory_plugin(scripted: Script, tmp_path: Path, route: Route) -> None:
    site = running(scripted(from_nornir(write_inventory(tmp_path), "stack")))
    site["app3"].answer("health", "down")
    assert "app3 is down" in route.run(site.nr.filter(name="app1"), reboot).text
    assert site.changes == []


@INTERRUPTIONS
def test_nornirs_own_runner_refuses_to_interrupt_peers(site: Site, task: Any, arguments: dict[str, Any]) -> None:
    results = site.nr.filter(name="app1").with_runner(ThreadedRunner()).run(task, **arguments)
    assert "must take turns with app2 and app3" in str(results["app1"].exception)
    assert site.changes == []


def test_nornirs_own_runner_keeps_a_dry_run_dry(site: Site) -> None:
    site.nr.data.dry_run = True
    nr = site.nr.with_runner(ThreadedRunner())
    assert not nr.run(restart_service, unit="app").failed
    assert nr.run(by_shell).failed
    assert site.changes == []
    assert site["app1"].commands("health") == []


def test_a_survey_reads_only_the_hosts_of_a_filter(site: Site) -> None:
    assert survey(site.nr.filter(name="app2"), health, APP).hosts == ("app2",)


def divide(task: Task) -> Result[float]:
    return Node(task).result(1 / 0)


def refuse(_: Task) -> Result[float]:
    raise RefusedError("The service is not installed.")


def later_steps(task: Any) -> dict[str, Stage | Chain]:
    """Return each kind of step in which a task can fail."""

    @chain(hosts=APP)
    def decide(run: Run) -> None:
        run.read(task, APP).require_all()

    return {
        "stage": Stage("later", [task], APP),
        "read of a check": Stage("later", [], APP, before=Check(task, health_problems, APP)),
        "read of a decision": decide(),
    }


@pytest.mark.parametrize("step", later_steps(divide))
@pytest.mark.parametrize(("task", "exit_code"), [(divide, 1), (by_shell, 1), (refuse, 3)])
def test_only_the_librarys_errors_become_unknown(site: Site, step: str, task: Any, exit_code: int) -> None:
    """Otherwise cron would take a bug for drift."""
    work = Chain("test", Stage("mark", [mark], APP), later_steps(task)[step])
    assert site.run(work, dry_run=True).exit_code == exit_code


def test_a_bug_in_a_check_is_not_solved_by_pending_changes(site: Site) -> None:
    broken = Check(health, lambda answers: [answers["app9"]], APP)
    work = Chain("test", Stage("mark", [mark], APP), Stage("later", [], APP, before=broken))
    assert site.run(work, dry_run=True).exit_code == 1


def wait_for_health(task: Task, *, check: bool = True) -> Result[str]:
    node = Node(task)
    answer = node.wait_until("it is well", lambda: node.read("health").text, "ok".__eq__, timeout=600, check=check)
    return node.result(answer)


def test_a_wait_reads_until_the_answer_is_good(site: Site, route: Route) -> None:
    answers = iter(["down", "starting", "ok"])
    site["app1"].answer("health", lambda _: next(answers))
    assert route.run(site.nr, wait_for_health).failed == set()
    assert len(site["app1"].commands("health")) == 3


def test_a_wait_ends(site: Site, route: Route) -> None:
    site["app1"].answer("health", "down")
    assert route.run(site.nr, wait_for_health, check=False).failed == set()
    assert "app1: waited 600 s in vain until it is well." in route.run(site.nr, wait_for_health).text


def test_a_dry_run_does_not_wait(site: Site, route: Route) -> None:
    site["app1"].answer("health", "down")
    assert route.run(site.nr, wait_for_health, dry_run=True).failed == set()
    assert len(site["app1"].commands("health")) == 1


# Runs within runs

NESTED = pytest.mark.parametrize(
    "start",
    [lambda nr: nr.filter(name="app3").run(mark), lambda nr: Chain("inner", Stage("mark", [mark], APP)).run(nr)],
    ids=["nr.run", "chain"],
)


@NESTED
@pytest.mark.parametrize("is_own_nornir", [False, True])
def test_a_task_cannot_start_a_run(site: Site, route: Route, start: Callable[[Nornir], object], is_own_nornir: bool) -> None:
    def delegate(task: Task) -> None:
        start(task.nornir if is_own_nornir else site.nr)

    outcome = route.run(site.nr.filter(name="app1"), delegate)
    assert outcome.failed == {"app1"}
    assert "A run cannot start inside" in outcome.text
    assert site.changes == []


@NESTED
def test_a_chain_function_cannot_leave_its_dry_run(site: Site, start: Callable[[Nornir], object]) -> None:
    @chain(hosts=APP)
    def outer(run: Run) -> None:
        run.read(health, APP)
        start(site.nr)

    report = outer().run(site.nr, dry_run=True)
    assert "A run cannot start inside" in reasons(report)
    assert (report.exit_code, site.changes) == (1, [])
    assert not site.nr.run(health).failed


def test_a_chain_function_that_exits_has_a_report(site: Site) -> None:
    @chain(hosts=APP)
    def leaves(run: Run) -> None:
        run.stage("mark", [mark], APP)
        sys.exit(0)

    report = leaves().run(site.nr)
    assert (report.exit_code, len(report.changed)) == (1, 3)


def test_a_filter_that_leaves_no_host_is_an_error(site: Site) -> None:
    with pytest.raises(nornir_stack.UsageError, match="no host is left"):
        Chain("mark", Stage("mark", [mark], all_hosts)).run(site.nr.filter(name="ap1"))


# Arguments


def refusal_of(attempt: Callable[[], Outcome]) -> str:
    """Return the text of an error, which comes before the run or as a failure of all hosts."""
    try:
        outcome = attempt()
    except nornir_stack.UsageError as error:
        return str(error)
    assert outcome.failed == set(HOSTS)
    return outcome.text


def as_step(task: Task, **arguments: Any) -> None:
    Node(task).run_task(service, **arguments)


@pytest.mark.parametrize("task", [service, as_step])
@pytest.mark.parametrize(
    ("arguments", "text"),
    [({"enabled": "maybe"}, "expected true or false"), ({"state": "restarted"}, "expected 'started' or 'stopped'")],
)
def test_a_misleading_argument_is_refused(site: Site, route: Route, task: Any, arguments: dict[str, Any], text: str) -> None:
    assert text in refusal_of(lambda: route.run(site.nr, task, unit="app", **arguments))
    assert site.changes == []


def test_nr_run_refuses_a_misleading_argument(site: Site) -> None:
    with pytest.raises(nornir_stack.UsageError, match="expected true or false"):
        site.nr.run(service, unit="app", masked="maybe")
    assert site.nr.with_runner(ThreadedRunner()).run(service, unit="app", masked="maybe").failed
    assert site.changes == []


def test_a_dry_run_of_one_call(site: Site) -> None:
    def own(task: Task, *, dry_run: bool = False) -> None:
        task.run(mark)

    assert site.nr.run(restart_service, unit="app", dry_run=True)["app1"].changed
    assert site.nr.run(lambda task: task.run(own, dry_run=True))["app1"].changed
    assert site.nr.run(own, dry_run=True)["app1"].changed
    assert site.nr.run(lambda _, **named: named, dry_run=True)["app1"].result == {"dry_run": True}
    assert site.changes == []
    site.nr.run(own, dry_run=False)
    assert changed_hosts(site) == list(HOSTS)


def test_a_dry_subtask_of_a_real_run(site: Site, route: Route, tmp_path: Path) -> None:
    """Nothing below the subtask changes anything, and the task goes on."""
    previews: list[str] = []

    def own(task: Task, dry_run: bool | None = None) -> None:
        task.run(write_file, filename=str(tmp_path / "out"), content="x")
        Node(task).change("start")
        task.run(health)

    def preview_first(task: Task) -> None:
        task.run(own, dry_run=True)
        task.run(restart_service, unit="app", dry_run=True)
        previews.extend(task.run(mark, dry_run=True).diff for _ in range(2))
        by_nornir(task)

    assert route.run(site.nr.filter(name="app1"), preview_first).failed == set()
    assert (site.changes, (tmp_path / "out").exists()) == ([], False)
    assert ["+marked" in diff for diff in previews] == [True, True]
    assert len(site["app1"].commands("health")) == 1


@pytest.mark.parametrize(("dry_run", "changes"), [(False, 0), (True, 3)])
def test_only_the_report_of_a_dry_run_counts_a_dry_subtask(site: Site, dry_run: bool, changes: int) -> None:
    report = site.run(lambda task: task.run(mark, dry_run=True)[0].diff, dry_run=dry_run)
    assert (len(report.changed), report.ok) == (changes, True)


def test_only_the_task_that_takes_dry_run_keeps_its_connections(site: Site, route: Route) -> None:
    def compare(task: Task, dry_run: bool = False) -> None:
        by_nornir(task)

    survey(site.nr, bind(service, unit="app"), APP)
    assert route.run(site.nr, lambda task: task.run(compare, dry_run=True)[0].result).failed == set()
    assert "only_reads" in route.run(site.nr, lambda task: task.run(by_nornir, dry_run=True)).text
    assert len(site["app1"].commands("health")) == 1


def test_the_default_gives_the_type_of_a_parameter_without_an_annotation(site: Site, route: Route) -> None:
    def wipe(task: Task, force=False) -> None:
        if force:
            mark(task)

    assert "expected True or False" in refusal_of(lambda: route.run(site.nr, wipe, force="False"))
    assert site.changes == []


def test_a_limit_without_a_host_of_the_chain_is_an_error(site: Site) -> None:
    work = Chain("mark", Stage("mark", [mark], nornir_stack.hosts("app1", "app2")))
    report = work.run(site.nr.filter(name="app3"))
    assert (report.exit_code, report.error) == (
        1,
        "Nothing was done: the run is limited to app3, but it works on app1 and app2.",
    )


@pytest.mark.parametrize(
    ("mistake", "text"),
    [
        (lambda _: bind(write_file, filename="a", content="", dry_run=False), "cannot have its own 'dry_run'"),
        (lambda nr: nr.run(lambda _: galera.status()).raise_on_error(), "without running it"),
        (lambda _: Check(health, all, APP).judge(nornir_stack.Survey()), "list of sentences as the result of builtins.all"),  # type: ignore[arg-type]
        (lambda nr: nr.run(galera.status), "this is a chain, not a task"),
        (lambda nr: nr.run(galera.status()), "this is a chain, not a task"),
        (lambda _: Stage("status", [galera.status()], APP), "this is a chain, not a task"),  # type: ignore[list-item]
        (lambda nr: nr.run(bind(service, unit="app")), "Give Nornir the arguments"),
        (lambda _: Stage("mark", mark, APP), "the tasks are a list"),  # type: ignore[arg-type]
        (lambda nr: nr.run(lambda task: Node(task).write_file("/a", "", mode=0o644)).raise_on_error(), "mode as text"),  # type: ignore[arg-type]
        (lambda nr: nr.run(lambda task: Node(task).make_directory("/a", mode=0o755)).raise_on_error(), "mode as text"),  # type: ignore[arg-type]
        (lambda nr: nr.run(lambda task: Node(task).write_file("/a", ["x"])).raise_on_error(), "must be text or bytes"),  # type: ignore[arg-type]
    ],
)
def test_an_ordinary_mistake_has_a_clear_error(site: Site, mistake: Callable[[Nornir], object], text: str) -> None:
    with pytest.raises((nornir_stack.UsageError, AttributeError, NornirExecutionError), match=text):
        mistake(site.nr)


def test_the_task_of_a_plugin_as_a_step(site: Site, route: Route, tmp_path: Path) -> None:
    def save(task: Task) -> None:
        Node(task).run_task(write_file, filename=str(tmp_path / task.host.name), content="x")

    assert route.run(site.nr, save).changed == set(HOSTS)
    assert route.run(site.nr, save).changed == set()


# Failures that are easily lost


def test_a_caught_failure_of_a_restart_ends_the_turns(site: Site, route: Route) -> None:
    def tolerant(task: Task) -> None:
        with suppress(nornir_stack.CommandError):
            Node(task).run_task(restart_service, unit="app")

    site["app1"].answer("SYSTEMCTL_SKIP_SYSV", Reply(exit_code=1))
    outcome = route.run(site.nr, tolerant)
    assert changed_hosts(site) == ["app1"]
    assert outcome.failed == {"app2", "app3"}


def unwell(answers: Survey[str]) -> list[str]:
    return [f"{host} is {answer}." for host, answer in answers.items() if answer != "ok"]


@pytest.mark.parametrize(
    ("check", "passes"),
    [
        (Check(health, unwell, APP), False),
        (Check(health, unwell, APP, allow_missing=True), True),
        (Check(health, lambda answers: [] if len(answers) > 1 else ["No quorum."], APP), True),
        (Check(health, lambda answers: [] if answers["app1"] == "ok" else ["app1 is down."], APP), True),
    ],
    ids=["overlooks it", "allows it", "counts the answers", "needs another host"],
)
def test_a_check_does_not_overlook_a_host_without_an_answer(site: Site, check: Check[str], passes: bool) -> None:
    site["app3"].answer("health", Reply(exit_code=1))
    report = Chain("test", Stage("mark", [mark], APP, before=check)).run(site.nr.filter(name="app1"))
    assert (report.ok, bool(site.changes)) == (passes, passes)
    assert passes or report.stage("mark").problems[0].startswith("app3: ")


def test_a_generator_without_blockers_does_not_refuse(site: Site) -> None:
    @chain(hosts=APP)
    def careful(run: Run) -> None:
        run.refuse(host for host, answer in run.read(health, APP).items() if answer != "ok")

    assert careful().run(site.nr).exit_code == 0


def test_a_change_counts_even_if_the_task_exits(site: Site, route: Route) -> None:
    def mark_and_exit(task: Task) -> None:
        mark(task)
        sys.exit("fatal")

    outcome = route.run(site.nr, mark_and_exit)
    assert outcome.changed == outcome.failed == set(HOSTS)


def test_a_change_counts_even_if_a_processor_fails(site: Site) -> None:
    processor = Mock(task_instance_completed=Mock(side_effect=KeyError("audit")))
    result = site.nr.with_processors([processor]).run(mark)["app1"]
    assert (result.changed, result.failed, str(result[0].name)) == (True, True, "mark")


def test_print_shows_the_summary_of_a_report(site: Site) -> None:
    assert "3 changed on 3 hosts" in str(site.run(mark))


@pytest.mark.parametrize("read", [lambda _: {"a": 1}["b"], mark], ids=["KeyError", "a change"])
def test_a_bug_in_a_read_fails_the_run(site: Site, read: Any) -> None:
    @chain(hosts=APP)
    def careless(run: Run) -> None:
        run.read(read, APP, name="look")

    report = careless().run(site.nr, dry_run=True)
    assert (report.exit_code, set(report.failed_hosts)) == (1, set(HOSTS))
    error = str(report.failed_hosts["app1"].exception)
    assert error in headline(report)
    assert f"app1: {error}" in report_lines(report)


@pytest.mark.parametrize("fails", [False, True])
def test_a_processor_sees_the_changes(site: Site, route: Route, fails: bool) -> None:
    def work(task: Task) -> None:
        mark(task)
        if fails:
            raise ValueError

    processor = Mock()
    route.run(site.nr.with_processors([processor]), work)
    seen = [call.args[2] for call in processor.task_instance_completed.call_args_list]
    assert [results.changed for results in seen] == [True] * 3


def test_an_interrupted_nr_run_keeps_its_results(site: Site) -> None:
    def press_ctrl_c(task: Task) -> None:
        mark(task)
        os.kill(os.getpid(), signal.SIGINT)
        assert threading.Event.wait(task.nornir.data.stop, 60)  # type: ignore[attr-defined]

    with pytest.raises(nornir_stack.Interrupted) as raised:
        site.nr.with_runner(StackRunner(num_workers=1)).run(press_ctrl_c)
    assert raised.value.report.hosts == {"app1": Status.CHANGED, "app2": Status.CANCELLED, "app3": Status.CANCELLED}
