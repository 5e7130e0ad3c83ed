"""The output without -v: short, with the answer first, and without losing a warning or a destructive change."""

from __future__ import annotations

import io
import re
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, ClassVar

import pytest
from rich.console import Console

from nornir_stack import (
    Chain,
    Check,
    ConnectError,
    Node,
    RefusedError,
    Report,
    Result,
    Run,
    Stage,
    Status,
    Survey,
    UsageError,
    all_hosts,
    bind,
    chain,
    hosts,
    print_report,
    role,
)
from nornir_stack.reports.progress import PlainProgress
from nornir_stack.tasks import galera as commands
from tests.unit.fleets import fleet
from tests.unit.galera.conftest import galera  # noqa: F401  a fixture
from tests.unit.scripted import Reply

if TYPE_CHECKING:
    from nornir.core.task import Task

    from tests.unit.galera.model_cluster import NewCluster
    from tests.unit.scripted import Script, Site


def printed(report: Report, **options: Any) -> list[str]:
    stream = io.StringIO()
    print_report(report, Console(file=stream), **options)
    return stream.getvalue().splitlines()


def summary(report: Report) -> list[str]:
    return printed(report, stages=False)


@pytest.fixture
def site(scripted: Script) -> Site:
    return scripted(fleet({"app": ["a1", "a2", "a3"]}))


def write(task: Task, *, path: str, text: str) -> None:
    Node(task).write_file(path, text.replace("NAME", task.host.name))


def send(task: Task, *, line: str) -> None:
    Node(task).change(*line.split())


def nothing(task: Task) -> None:
    del task


# A dry run


def test_a_check_of_12_empty_hosts_is_no_longer_than_that_of_three(galera: NewCluster) -> None:  # noqa: F811
    few = printed(galera(*["empty"] * 3).site.run(commands.deploy(), dry_run=True))
    many = printed(galera(*["empty"] * 12).site.run(commands.deploy(), dry_run=True))
    assert len(many) <= len(few) <= 60
    assert "cluster > join HOST on db2 to db12" in many
    assert "changes pending on 12 hosts" in many[-1]
    assert [line for line in few if "galera.recover" in line] == []


def test_a_plan_has_the_diffs_of_existing_files_and_the_names_of_new_ones(site: Site) -> None:
    for name in ("a1", "a2"):
        site[name].files["/etc/app"] = f"name = {name}\nport = 1\n"
    site["a3"].files["/etc/app"] = "name = a3\nport = 7\n"
    tasks = [bind(write, path="/etc/new", text="hidden\n"), bind(write, path="/etc/app", text="name = NAME\nport = 2\n")]
    lines = [line.strip() for line in printed(site.run(Chain("c", Stage("files", tasks, all_hosts)), dry_run=True))]
    assert [line.partition(",")[0] if line.startswith("write") else line for line in lines[:-2]] == [
        "files on a1, a2, a3",
        "write /etc/new",
        "files on a1, a2",
        "write /etc/app",
        "name = HOST",
        "-port = 1",
        "+port = 2",
        "files on a3",
        "write /etc/app",
        "name = a3",
        "-port = 7",
        "+port = 2",
    ]
    assert lines[-1].startswith("c: 6 changes pending on 3 hosts")


def test_a_long_plan_counts_only_changes_that_are_known_to_add_something(site: Site) -> None:
    tasks = [bind(write, path=f"/etc/new{number}", text="new") for number in range(70)]
    tasks[40:40] = [bind(send, line=line) for line in ("rm file0", "mytool --cleanup")]
    assert printed(site.run(Chain("c", Stage("files", tasks, all_hosts)), dry_run=True))[5:9] == [
        "  write /etc/new4",
        "  rm file0",
        "  mytool --cleanup",
        "  and 65 more changes that create or start something. -v shows them.",
    ]


def test_a_plan_has_each_diff_once(site: Site) -> None:
    """The hosts differ in an unchanged line. A later stage makes the same change on a host of its own."""
    for number in (1, 2, 3):
        site[f"a{number}"].files["/etc/app"] = f"address = 10.0.0.{number}\nport = 1\n"

    def set_port(task: Task) -> None:
        Node(task).edit_lines("/etc/app", lambda lines: [lines[0], "port = 2"])

    lines = printed(site.run(Chain("c", Stage("port", [set_port], all_hosts)), dry_run=True))
    assert [line.strip() for line in lines[2:-2]] == ["...", "-port = 1", "+port = 2"]

    for name in ("a1", "a2"):
        site[name].files["/etc/app"] = f"name = {name}\nport = 1\n"
    stages = Stage("one", [set_port], hosts("a1")), Stage("two", [set_port], hosts("a2"))
    assert printed(site.run(Chain("c", *stages), dry_run=True))[-3].endswith(" (the same diff as above)")


def test_a_diff_that_lists_all_hosts_is_shown_once(site: Site) -> None:
    """As in /etc/hosts, each host finds its own name among the others. A diff with another line is shown."""
    for name in ("a1", "a2", "a3"):
        site[name].files["/etc/app"] = f"only {name}\n"
    texts = {"a1": "a1\na2\n", "a2": "a1\na2\n", "a3": "a1\nb2\n"}
    stages = [Stage(f"step {name[1]}", [bind(write, path="/etc/app", text=text)], hosts(name)) for name, text in texts.items()]
    changes = [line for line in printed(site.run(Chain("c", *stages), dry_run=True)) if "write /etc/app" in line]
    assert [line.endswith(" (the same diff as above)") for line in changes] == [False, True, False]


def test_removed_lines_and_their_replacement_are_never_folded(site: Site) -> None:
    old, new = ("".join(f"{word}{number}\n" for number in range(30)) for word in ("old", "new"))
    site["a1"].files["/etc/app"] = old
    site["a2"].files["/etc/app"] = "first\n"
    replaced = printed(site.run(bind(write, path="/etc/app", text=new), on=hosts("a1"), dry_run=True))
    assert len([line for line in replaced if line.strip().startswith(("-old", "+new"))]) == 60
    report = site.run(bind(write, path="/etc/app", text=f"first\n{new}"), on=hosts("a2"), dry_run=True)
    assert "      +... 26 more lines" in printed(report)
    assert "      +new17" in printed(report, verbose=True)


# A run


def test_a_run_has_a_line_for_each_stage_that_did_something(site: Site) -> None:
    @chain("inner", hosts=all_hosts)
    def inner(run: Run) -> None:
        run.explain(["a2 is old."])
        run.stage("idle", [nothing], all_hosts)
        run.stage("start", [bind(send, line="start app")], hosts("a2"))

    @chain("idle", hosts=all_hosts)
    def idle(run: Run) -> None:
        run.explain(["All is well."])

    progress = io.StringIO()
    with PlainProgress(progress) as listener:
        report = site.run(
            Chain("c", idle(), inner(), Stage("all", [bind(send, line="sync x")], all_hosts)), listeners=[listener]
        )
    tree = ["inner", "  a2 is old.", "  + start on a2", "+ all on a1, a2, a3"]
    live = [line.partition(" ")[2] for line in progress.getvalue().splitlines()[1:]]
    for lines in (live, printed(report)[:4]):
        assert [re.sub(r"  [\d.]+ s$", "", line).replace("✔", "+") for line in lines] == tree
    assert len(summary(report)) == 1


@pytest.mark.parametrize(
    "line",
    [
        "rm -rf /srv/old",
        "mysql -e DROP TABLE t",
        "wipefs -a /dev/sdb",
        "mkfs.ext4 /dev/sdb",
        "userdel kim",
        "rsync --delete a b",
    ],
)
def test_a_destructive_change_is_in_the_summary(site: Site, line: str) -> None:
    report = site.run(Chain("c", Stage("s", [bind(send, line=line), bind(send, line="touch /etc/rm")], all_hosts)))
    assert summary(report)[1:] == ["Removed or replaced:", f"  a1, a2, a3: {line}"]


def test_replaced_files_share_a_line(site: Site) -> None:
    """A cloud replaces some thirty files of its packages."""
    paths = [f"/etc/app{number}" for number in range(30)]
    site["a1"].files |= dict.fromkeys(paths, "old")
    report = site.run(Chain("c", Stage("files", [bind(write, path=path, text="new") for path in paths], hosts("a1"))))
    assert summary(report)[2:] == [
        f"  a1: replaced {', '.join(paths)}. The old content is in /var/lib/nornir-stack/files/replaced."
    ]


def test_the_conclusion_is_the_first_line_and_warnings_stay(site: Site) -> None:
    @chain("c", hosts=all_hosts)
    def careful(run: Run) -> None:
        run.warn([f"Disk {number} is old." for number in range(40)])
        run.stage("start", [bind(send, line="start app")], all_hosts)
        run.conclude("The app runs.")

    report = site.run(careful())
    assert summary(report)[0] == "The app runs."
    assert len([line for line in summary(report) if line.startswith("Warning: Disk")]) == 40
    assert printed(Report.from_json(report.to_json())) == printed(report)
    assert site.run(careful(), dry_run=True).answer == ""
    assert site.run(careful(), limit="a1").answer == ""
    assert site.run(Chain("outer", careful())).answer == ""


def test_advice_and_last_words_stay(site: Site) -> None:
    @chain("inner", hosts=all_hosts)
    def inner(run: Run) -> None:
        run.explain(["Nothing to do here.", "The user old is not declared. Run galera.remove_accounts."])

    @chain("c", hosts=all_hosts)
    def outer(run: Run) -> None:
        run.explain(["a1 needs a start."])
        run.include(inner())
        run.stage("start", [bind(send, line="start app")], hosts("a1"))
        run.explain(["It has room for a week."])
        run.conclude("The app runs.")

    assert summary(site.run(outer()))[1:-1] == [
        "  The user old is not declared. Run galera.remove_accounts.",
        "  It has room for a week.",
    ]


def test_a_deployment_ends_with_the_cluster(galera: NewCluster) -> None:  # noqa: F811
    lines = summary(galera(*["empty"] * 3).succeed(commands.deploy()))
    assert lines[0] == "The cluster is complete: 3 of 3 members are Synced."
    assert len(lines) <= 25


def test_a_recovery_without_a_member_says_so(galera: NewCluster) -> None:  # noqa: F811
    report = galera("synced A 9", "synced A 9", "down A 8").site.run(commands.recover(lost=["db3"]))
    assert summary(report)[0] == "The cluster is not complete: 2 of 3 members are Synced."


# A failure


def test_a_failure_has_its_cause_once_then_the_skipped_steps_then_the_command(site: Site) -> None:
    for name in ("a1", "a2"):
        site[name].answer("start app", Reply(err="no space left", exit_code=1))
    later = [Stage(f"later {number}", [nothing], all_hosts) for number in range(11)]
    failing = Chain("c", Chain("inner", Stage("start", [bind(send, line="start app")], all_hosts)), *later)
    report = site.run(failing, command="nornir-stack run c")
    assert printed(report)[1].startswith("  ✘ start on a1, a2  ")
    assert summary(report) == [
        "c failed: a1, a2 in 'inner > start': `start app` ended with exit code 1: no space left",
        "Skipped 11 later steps.",
        "Made 1 change on a3. 2 changes failed on a1, a2.",
        "When this is solved, continue with:",
        "  nornir-stack run c",
    ]


def test_a_check_between_two_batches_fails_its_stage_and_says_where(site: Site) -> None:
    """The stage is not one of the skipped steps."""

    def is_sick(task: Task) -> Result[bool]:
        return Node(task).result(task.host.name == "a2" and "a2: deploy app" in site.changes)

    healthy = Check(is_sick, lambda found: [f"{host} is sick." for host in found if found[host]], all_hosts)
    roll = Stage("roll", [bind(send, line="deploy app")], all_hosts, serial=1, after=healthy)
    report = site.run(Chain("c", roll, Stage("later", [nothing], all_hosts)))
    assert report.stage("roll").status is Status.FAILED
    assert summary(report) == [
        "c failed: a2 is sick.",
        "  'roll' ran on a1, a2, and stopped before a3.",
        "Skipped 1 later step.",
        "Made 2 changes on a1, a2.",
    ]


def test_a_function_that_fails_in_a_nested_chain_says_that_it_stopped(site: Site) -> None:
    @chain("c", hosts=all_hosts)
    def failing(run: Run) -> None:
        run.include(Chain("inner", Stage("start", [bind(send, line="start app")], all_hosts)))
        run.stage("later", [nothing], all_hosts)

    site["a1"].answer("start app", Reply(exit_code=1))
    assert summary(site.run(failing()))[1] == "Skipped any later steps of c."


def test_a_long_error_is_shortened_unless_it_asks_for_a_confirmation(site: Site) -> None:
    def refuse(task: Task, *, end: str) -> None:
        del task
        raise RefusedError("\n".join([*(f"line {number}" for number in range(40)), end]))

    short = summary(site.run(bind(refuse, end="Do this.")))
    assert len(short) <= 25
    assert "  Do this." in short
    assert "  line 5" in summary(site.run(bind(refuse, end="Run it with confirm=abc.")))


def test_many_different_failures_fit(scripted: Script) -> None:
    def fail(task: Task) -> None:
        raise RefusedError(f"the disk of {task.host.name} is full")

    lines = summary(scripted(fleet({"app": [f"a{number}" for number in range(1, 101)]})).run(fail))
    assert len(lines) <= 25
    assert "  Also failed: a5 to a100. -v shows why." in lines


def test_a_host_that_did_not_answer_a_read_is_named(site: Site) -> None:
    def look(task: Task) -> Result[None]:
        if task.host.name == "a2":
            raise RefusedError("it sleeps")
        return Result(task.host, None)

    @chain("c", hosts=all_hosts)
    def tolerant(run: Run) -> None:
        run.read(look, all_hosts, allow_missing=True)

    assert summary(site.run(tolerant()))[1:] == ["Could not read a2: it sleeps"]


def test_hosts_without_an_answer_keep_their_own_causes(scripted: Script) -> None:
    """A host that runs must not look dead, and none gets the address of another one."""

    def look(task: Task) -> Result[None]:
        name = task.host.name
        raise RefusedError("it sleeps") if name == "a1" else ConnectError(f"10.0.0.{name[1]}:22: the port is closed")

    @chain("c", hosts=all_hosts)
    def tolerant(run: Run) -> None:
        run.read(look, all_hosts, allow_missing=True)

    lines = summary(scripted(fleet({"app": ["a1", "a2", "a3"]})).run(tolerant()))
    assert lines[1:] == ["Could not read a1: it sleeps", "No answer from a2, a3: the port is closed"]


# Values


@dataclass
class Disk:
    COLUMNS: ClassVar = ("state", "is_full")

    state: str
    free: int

    @property
    def is_full(self) -> bool:
        return not self.free


def test_a_type_chooses_its_columns(site: Site) -> None:
    report = site.run(lambda task: Result(task.host, Disk("failed" if task.host.name == "a3" else "ok", 0)))
    assert summary(report)[1:] == [
        "          state   is full",
        "  a1, a2  ok      yes",
        "  a3      failed  yes",
        "  -v shows all fields.",
    ]
    page = Survey({"a3": Disk("failed", 0)})._repr_html_()
    assert '<td class="status failed">failed</td>' in page
    assert page.index("All fields") < page.index(">free<")


@pytest.mark.parametrize(
    ("line", "state"), [("synced A 9", "Synced"), ("down A 9", "down"), ("outside A 9", "non-Primary"), ("empty", "down")]
)
def test_the_row_of_a_member(galera: NewCluster, line: str, state: str) -> None:  # noqa: F811
    lines = summary(galera(line).site.run(commands.member_status, on=commands.DB))
    assert lines[1].split() == ["state", "cluster", "size", "seqno", "version", "databases"]
    assert lines[2].split()[:2] == ["db1", state]


def test_a_report_as_a_data_frame(site: Site) -> None:
    report = site.run(Chain("c", Stage("s", [bind(send, line="start app"), nothing], all_hosts)), limit="a1")
    frame = report.to_pandas()
    assert frame[["host", "task", "status", "changes"]].to_numpy().tolist() == [
        ["a1", "send", "changed", 1],
        ["a1", "nothing", "ok", 0],
        ["a2", "", "skipped", 0],
        ["a3", "", "skipped", 0],
    ]


def test_a_role_that_no_host_has(site: Site) -> None:
    """`0 changed` alone would read as if all were as desired."""
    lines = summary(site.run(Chain("c", Stage("s", [nothing], role("web")))))
    assert lines[1:] == ["No host was selected. Check the roles in the inventory."]


def test_hosts_after_a_failed_one_are_named(site: Site) -> None:
    site["a2"].reachable = False
    report = site.run(Chain("c", Stage("roll", [bind(send, line="deploy app")], all_hosts, serial=1)))
    assert "  'roll' stopped before a3." in summary(report)


def test_a_command_with_a_wrong_argument_is_not_repeated(site: Site) -> None:
    def fail(task: Task, *, kind: type[Exception]) -> None:
        del task
        raise kind("No such path.")

    command = "nornir-stack run c path=/x"
    assert summary(site.run(bind(fail, kind=UsageError), command=command))[-1] == "Nothing was changed."
    assert "correct the arguments" in summary(site.run(bind(fail, kind=RefusedError), command=command))[-2]
