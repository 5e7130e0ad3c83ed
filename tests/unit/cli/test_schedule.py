"""`nornir-stack schedule`: the files of the jobs, and how they run."""

from __future__ import annotations

import json
import subprocess
from pathlib import Path
from typing import TYPE_CHECKING

import asyncssh
import pytest

from nornir_stack.cli import schedule
from nornir_stack.cli.find_tasks import entries, find
from nornir_stack.cli.main import main
from nornir_stack.cli.options.parser import build
from nornir_stack.cli.run.quiet import Outcome
from nornir_stack.errors import UsageError
from nornir_stack.inventory.schedule_settings import ScheduleData
from nornir_stack.notifications.problems import Problems
from nornir_stack.reports.report import Report
from nornir_stack.results.status import Status
from nornir_stack.scheduler import requirements
from nornir_stack.scheduler.jobs_and_times import JOBS, Job, Step, backup_place_problems, fitting_jobs
from nornir_stack.scheduler.systemd_and_cron import Schedule, crontab_files, plan_files, systemd_files
from nornir_stack.tasks.maintenance.health.checks.units import FAILED_UNITS
from nornir_stack.testing.ssh_server import USER, serving
from tests.unit.fleets import fleet
from tests.unit.script_shell import Shell
from tests.unit.shells import until

if TYPE_CHECKING:
    from argparse import Namespace
    from collections.abc import Callable, Mapping


SITE = Schedule(Path("/srv/cloud/inventory"), "ops", "/opt/nornir-stack/bin/nornir-stack")
LOCAL = "data: {connection: local, schedule: {mail_to: []}}\n"
ODD = Schedule(Path("/srv/my 100% $cloud/inventory"), "ops", "/usr/bin/true")


@pytest.mark.parametrize(
    ("roles", "data", "jobs"),
    [
        ({"web": ["w"]}, {}, "health drift audit updates"),
        ({"db": ["a"]}, {}, "status health backup restore members drift certificates audit updates"),
        ({"db": ["a"]}, {"a": {"galera": {"product": "percona"}}}, "status health members drift certificates audit updates"),
        ({"cloud": ["a"]}, {}, "health endpoints audit updates"),
        ({"rack": ["a"]}, {"a": {"maintenance": {"archive": {"keep": 3}}}}, "health backup audit updates"),
        ({"rack": ["a"]}, {"a": {"maintenance": {"logs": {"journal": "1G"}}}}, "health logs audit updates"),
    ],
)
def test_jobs_fit_the_roles(roles: dict[str, list[str]], data: dict[str, dict[str, object]], jobs: str) -> None:
    """An inventory without a database has no job for databases."""
    assert [job.name for job in fitting_jobs(fleet(roles, data).inventory, ScheduleData())] == jobs.split()


def steps_of(job: str, roles: dict[str, list[str]]) -> list[str]:
    """Return the command lines of a job, for an inventory with these roles."""
    found = next(one for one in fitting_jobs(fleet(roles).inventory, ScheduleData()) if one.name == job)
    return [" ".join([step.command, step.chain, *step.words]) for step in found.steps]


def test_the_health_job_writes_metrics_for_prometheus() -> None:
    """Only an inventory with the role `monitoring` gets this step. The check without a lock stays."""
    check = "check maintenance.check_health"
    write = "run maintenance.check_health textfile=/var/lib/prometheus/node-exporter"
    assert steps_of("health", {"web": ["w"]}) == [check]
    assert steps_of("health", {"web": ["w"], "monitoring": ["m"]}) == [check, write]
    assert steps_of("health", {"db": ["d"]}) == [check]
    assert steps_of("health", {"db": ["d"], "monitoring": ["m"]})[2].startswith("run galera.status textfile=")


def test_the_updates_job_refreshes_the_package_lists() -> None:
    """A dry run alone would report old lists every week, and not see new updates."""
    assert steps_of("updates", {"web": ["w"]}) == ["run maintenance.refresh_lists", "check maintenance.patch"]


def test_a_cloud_of_others_has_no_drift() -> None:
    """`init --from-openstack` declares controllers without settings. openstack.deploy would report them every night."""
    assert steps_of("drift", {"controller": ["c"], "web": ["w"]}) == ["check web.deploy"]


NOT_IN_DRIFT = {
    "nova.deploy_console": "openstack.deploy sets up the same consoles. Other inventories do not declare SPICE.",
    "openstack.deploy_firewall": "It is a part of openstack.deploy.",
    "packstack.deploy": "It compares the answers of packstack's last run, not the hosts.",
    "site.deploy_cloud": "The job has the chains that it consists of.",
    "site.deploy_database": "The job has the chains that it consists of.",
    "swift.deploy_s3": "The inventory does not declare S3. The user and the project are parameters.",
}


def test_the_drift_job_has_each_chain_that_deploys() -> None:
    """A new chain is a step of the job, or an exception with a reason."""
    chains = {entry.name for entry in entries() if entry.kind == "chain" and ".deploy" in entry.name}
    checked = {step.chain for job in JOBS if job.name == "drift" for step in job.steps}
    assert chains - checked == set(NOT_IN_DRIFT)


def test_drift_checks_only_declared_roles() -> None:
    """A cluster without an arbitrator or monitoring gets no alarm about them."""
    assert steps_of("drift", {"db": ["a"]}) == ["check galera.deploy"]
    assert steps_of("drift", {"db": ["a"], "arbitrator": ["b"], "monitoring": ["m"]}) == [
        "check galera.deploy",
        "check galera.deploy_arbitrator",
        "check monitoring.deploy",
    ]


def test_no_restore_is_tested_during_a_backup() -> None:
    """The backup reaches its time limit before the test begins, and the test before the next backup."""

    def times(name: str) -> tuple[int, int]:
        job = next(job for job in JOBS if job.name == name)
        minute, hour = map(int, job.cron.split()[:2])
        start = hour * 3600 + minute * 60
        return start, start + job.delay + job.timeout

    (backup, backup_end), (test, test_end) = times("backup"), times("restore")
    assert backup < backup_end <= test < test_end <= backup + 86400


def test_backups_use_the_settings_of_the_inventory() -> None:
    """The same storage is used for the backup, its check, and the command in the message."""
    settings = ScheduleData(backup_host="store", keep_backups=3)
    jobs = fitting_jobs(fleet({"db": ["a"]}).inventory, settings)
    steps = next(job for job in jobs if job.name == "backup").steps
    assert [step.words for step in steps] == [("storage_host=store", "keep_full=3"), ("max_age=26h", "storage_host=store")]
    assert {step.solution for step in steps} == {"galera.backup storage_host=store keep_full=3"}


@pytest.mark.parametrize("step", [step for job in JOBS for step in job.steps], ids=lambda step: step.chain)
def test_chains_of_jobs_exist(step: Step) -> None:
    """Each step is a command line that `nornir-stack` accepts, and each solution is a chain."""
    assert build().parse_args([step.command, step.chain, *step.words]).name == step.chain
    assert find(step.chain).kind == "chain"
    assert not step.solution or find(step.solution).kind == "chain"


@pytest.mark.parametrize("site", [SITE, ODD], ids=["plain", "odd"])
@pytest.mark.heavy
def test_systemd_accepts_the_units(site: Schedule, tmp_path: Path) -> None:
    """`systemd-analyze verify` and `calendar` find nothing wrong, also with special characters in the path."""
    folder = tmp_path / "units"
    folder.mkdir()
    for name, text in systemd_files(Schedule(site.inventory, "root", "/usr/bin/true"), JOBS).items():
        (folder / name).write_text(text)
    units = sorted(map(str, folder.iterdir()))
    done = subprocess.run(["systemd-analyze", "verify", "--man=no", *units], capture_output=True, text=True, check=False)
    assert [line for line in done.stderr.splitlines() if str(tmp_path) in line or "nornir-stack" in line] == []
    subprocess.run(["systemd-analyze", "calendar", *(job.calendar for job in JOBS)], check=True, capture_output=True)


def test_a_crontab_line_is_a_command() -> None:
    """The shell gets the words of the command. Cron ends a line at a bare %."""
    (text,) = crontab_files(ODD, JOBS[:1]).values()
    line = text.splitlines()[-1]
    assert line.startswith("*/5 * * * * ops cd '/srv/my 100\\% $cloud' && sleep $(shuf ")
    shell = line.partition(" ops ")[2].rpartition("&& ")[2].replace("\\%", "%").replace("/usr/bin/true", "printf '%s\\n'")
    words = subprocess.run(["sh", "-c", shell], capture_output=True, text=True, check=True).stdout.splitlines()
    assert words == ["schedule", "run", "status", "--inventory", str(ODD.inventory)]


@pytest.mark.parametrize(
    ("change", "written", "foreign"),
    [
        (lambda files: files, [], []),
        (lambda _: {}, ["nornir-stack-cloud-status.service", "nornir-stack-cloud-status.timer"], []),
        (
            lambda files: {name: text.replace("*:0/5", "*:0/9") for name, text in files.items()},
            [],
            ["nornir-stack-cloud-status.timer"],
        ),
        (
            lambda _: {"nornir-stack-cloud-status.timer": "[Timer]\nOnCalendar=daily\n"},
            ["nornir-stack-cloud-status.service"],
            ["nornir-stack-cloud-status.timer"],
        ),
    ],
    ids=["same", "missing", "edited", "of others"],
)
def test_files_of_others_stay(
    change: Callable[[Mapping[str, str]], Mapping[str, str]], written: list[str], foreign: list[str]
) -> None:
    """A file that somebody else wrote or edited is neither replaced nor deleted."""
    wanted = systemd_files(SITE, JOBS[:1])
    found = change(wanted)
    changes = plan_files(SITE, wanted, found)
    assert (list(changes.write), changes.delete, changes.foreign) == (written, [], foreign)
    assert plan_files(SITE, {}, found).delete == [name for name in found if name not in foreign]


def test_two_inventories_with_the_same_name() -> None:
    """The second one does not replace the jobs of the first."""
    other = Schedule(Path("/home/me/cloud"), "me", "nornir-stack")
    assert other.name == SITE.name
    with pytest.raises(UsageError, match="belongs to /srv/cloud/inventory"):
        plan_files(other, systemd_files(other, JOBS), systemd_files(SITE, JOBS))


@pytest.fixture
def crontabs(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Let `schedule` write to an empty folder, as on a machine without systemd."""
    folder = tmp_path / "cron.d"
    folder.mkdir()
    monkeypatch.setattr(schedule, "CRONTABS", folder)
    monkeypatch.setattr(schedule, "_BOOTED", tmp_path / "no systemd")
    (tmp_path / "cron").touch(0o755)
    monkeypatch.setattr(schedule, "_CRON_PATH", str(tmp_path))
    (tmp_path / "inventory/defaults.yaml").write_text(LOCAL)
    return folder


def test_install_show_and_remove(crontabs: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """A dry run writes nothing, a second installation changes nothing, and files of others stay."""
    (crontabs / "popularity-contest").write_text("theirs\n")
    assert main(["schedule", "install", "--dry-run"]) == 3
    assert "schedule run health --inventory" in capsys.readouterr().out
    assert len(list(crontabs.iterdir())) == 1
    assert main(["schedule", "install"]) == 0
    (written,) = crontabs.glob("nornir-stack-*")
    before = written.stat().st_mtime_ns
    capsys.readouterr()
    assert main(["schedule", "install"]) == 0
    assert capsys.readouterr().out == "The schedule is up to date.\n"
    assert written.stat().st_mtime_ns == before
    assert main(["schedule", "show"]) == 0
    assert "health        at 20 * * * * " in capsys.readouterr().out
    for _ in range(2):
        assert main(["schedule", "remove"]) == 0
    assert [path.name for path in crontabs.iterdir()] == ["popularity-contest"]


def test_jobs_follow_a_link_to_the_release(crontabs: Path, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """The jobs have the path as given. Another path to the same folder finds them, and does not install them twice.

    Source: https://github.com/groovenauts/capistrano-systemd-multiservice/issues/5
    """
    release, current = tmp_path / "41" / "inventory", tmp_path / "current" / "inventory"
    release.mkdir(parents=True)
    (release / "hosts.yaml").write_text("web1: {hostname: 10.0.0.1}\n")
    (release / "defaults.yaml").write_text(LOCAL)
    current.parent.symlink_to("41")
    for path in (release, current):
        assert main(["schedule", "install", "--inventory", str(path)]) == 0
        (written,) = crontabs.iterdir()
        assert f"--inventory {path}\n" in written.read_text()
    assert main(["schedule", "show", "--inventory", str(release)]) == 0
    assert "not installed" not in capsys.readouterr().out
    assert main(["schedule", "remove", "--inventory", str(release)]) == 0
    assert not list(crontabs.iterdir())


@pytest.mark.usefixtures("crontabs")
@pytest.mark.parametrize("verb", ["install", "show"])
def test_a_folder_that_no_cron_reads(verb: str, tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    (tmp_path / "cron").unlink()
    main(["schedule", verb])
    assert "no job will start" in capsys.readouterr().out


def test_no_job_with_a_secret_of_the_environment(crontabs, tmp_path, monkeypatch, capsys):
    """The operator's shell has the variable, but no job does. Jobs that are installed can still be removed."""
    monkeypatch.setenv("WEB_PASSWORD", "correct horse")
    (tmp_path / "site").mkdir()
    (tmp_path / "site/hosts.yaml").write_text("web1:\n  hostname: 10.0.0.1\n  password: !secret env:WEB_PASSWORD\n")
    assert main(["schedule", "install", "-i", str(tmp_path / "site")]) == 2
    assert "hosts.yaml:3: jobs do not have your environment" in capsys.readouterr().err
    assert not list(crontabs.iterdir())
    assert main(["schedule", "remove", "-i", str(tmp_path / "site")]) == 0


@pytest.mark.parametrize(
    ("settings", "has_programs", "refusal"),
    [
        ("{}", True, "set 'mail_to: []'"),
        ("{ping: {health: !secret 'file:ping'}}", True, "set 'mail_to: []'"),
        ("{mail_to: []}", False, ""),
        ("{mail_to: [ops@example.org]}", True, ""),
        ("{mail_to: [ops@example.org]}", False, "Install a mail server"),
        ("{notify: [!secret 'file:chat']}", True, ""),
        ("{notify: [!secret 'file:chat']}", False, "scripts/install notify"),
    ],
)
def test_messages_need_a_receiver(settings, has_programs, refusal, *, crontabs, monkeypatch, capsys):
    monkeypatch.setattr(requirements, "find_sendmail", lambda: has_programs)
    monkeypatch.setattr(requirements, "find_spec", lambda _: has_programs)
    (crontabs.parent / "inventory/defaults.yaml").write_text(f"data: {{connection: local, schedule: {settings}}}\n")
    assert main(["schedule", "install"]) == (2 if refusal else 0)
    assert refusal in capsys.readouterr().err
    assert any(crontabs.iterdir()) != bool(refusal)


@pytest.mark.parametrize(
    ("for_all", "own", "is_refused"),
    [
        ("{keep: 3}", "{}", True),
        ("{}", "{}", True),
        ("{keep: 3}", "null", False),
        ("{keep: 3}", "{storage_host: web1}", False),
        ("{storage_host: web1}", "{keep: 3}", False),
    ],
)
def test_archives_need_a_place(for_all, own, is_refused, crontabs, capsys):
    """A host keeps its own archives only if the operator names it."""
    folder = crontabs.parent / "inventory"
    (folder / "defaults.yaml").write_text(LOCAL.replace("{", f"{{maintenance: {{archive: {for_all}}}, ", 1))
    (folder / "hosts.yaml").write_text(f"web1: {{data: {{maintenance: {{archive: {own}}}}}}}\n")
    assert main(["schedule", "install"]) == (2 if is_refused else 0)
    assert ("maintenance.archive.storage_host" in capsys.readouterr().err) == is_refused


@pytest.mark.parametrize(
    ("roles", "data", "is_refused"),
    [
        ({}, {}, True),
        ({}, {"maintenance": {"archive": {"secret": "own"}}}, False),
        ({}, {"openstack": {"secret": "without a cloud"}}, True),
        ({"controller": ["web1"]}, {"openstack": {"secret": "of the cloud"}}, False),
    ],
)
def test_archives_that_leave_their_host_need_a_secret(roles, data, is_refused):
    """Otherwise the job would fail in its first night."""
    archive = {"storage_host": "keep", **data.get("maintenance", {}).get("archive", {})}
    inventory = fleet({"web": ["web1", "keep"], **roles}, {"web1": {**data, "maintenance": {"archive": archive}}}).inventory
    problems = schedule._place_problems(inventory, ScheduleData())
    assert any("maintenance.archive.secret" in problem for problem in problems) == is_refused


@pytest.mark.heavy
def test_no_job_whose_login_needs_an_agent(crontabs, tmp_path, monkeypatch, capsys):
    """The operator logs in with a real agent, by the environment or by ssh_config. A key without a passphrase is accepted."""
    (tmp_path / "inventory/defaults.yaml").write_text("data: {schedule: {mail_to: []}}\n")
    agent, locked, config = tmp_path / "agent", tmp_path / "locked", tmp_path / "ssh_config"
    config.write_text(f"IdentityAgent {agent}\nIdentityFile {locked}\n")
    monkeypatch.setenv("SSH_AUTH_SOCK", str(agent))
    monkeypatch.delenv("SUDO_USER", raising=False)

    def install(**extras: object) -> int:
        options = {"ssh": {"extras": server.extras(**extras)}}
        host = {"hostname": "127.0.0.1", "port": server.port, "username": USER, "connection_options": options}
        (tmp_path / "inventory/hosts.yaml").write_text(json.dumps({"web1": host}))
        assert main(["exec", "true"]) == 0
        return main(["schedule", "install"])

    with serving(tmp_path) as server, subprocess.Popen(["ssh-agent", "-D", "-a", agent], stdout=subprocess.PIPE) as process:
        try:
            until(agent.exists)
            asyncssh.read_private_key(server.client_key).write_private_key(locked, "pkcs8-pem", passphrase="long words")
            Path(server.client_key).chmod(0o600)
            subprocess.run(["ssh-add", "-q", server.client_key], check=True)
            for extras in ({"client_keys": [str(locked)]}, {"client_keys": None, "config": [str(config)]}):
                assert install(**extras) == 2
                assert "without an SSH agent, and then the login to web1 fails" in capsys.readouterr().err
            assert not list(crontabs.iterdir())
            assert install() == 0
        finally:
            process.terminate()
    assert main(["schedule", "install"]) == 0
    assert "does not reach web1" in capsys.readouterr().out


def test_no_job_that_does_not_know_the_host_key(crontabs, tmp_path, monkeypatch, capsys):
    """The host answers, so waiting does not help."""
    (tmp_path / "inventory/defaults.yaml").write_text("data: {schedule: {mail_to: []}}\n")
    (tmp_path / "no_hosts").touch()
    monkeypatch.delenv("SUDO_USER", raising=False)
    with serving(tmp_path) as server:
        options = {"ssh": {"extras": server.extras(known_hosts=str(tmp_path / "no_hosts"))}}
        host = {"hostname": "127.0.0.1", "port": server.port, "username": USER, "connection_options": options}
        (tmp_path / "inventory/hosts.yaml").write_text(json.dumps({"web1": host}))
        assert main(["schedule", "install"]) == 2
    assert "the host key is not trusted" in capsys.readouterr().err
    assert not list(crontabs.iterdir())


def test_a_machine_without_cron(crontabs: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """A minimal Debian in a container has neither systemd nor cron. The error names the package."""
    crontabs.rmdir()
    assert main(["schedule", "install"]) == 2
    assert "Install the package cron." in capsys.readouterr().err


@pytest.fixture
def made_up_job(monkeypatch: pytest.MonkeyPatch) -> Callable[..., None]:
    """Replace the job `status` by steps of the tests."""

    def make(*steps: Step, timeout: int = 60) -> None:
        job = Job("status", "made up", steps, "daily", "@daily", 0, timeout)
        monkeypatch.setattr("nornir_stack.scheduler.jobs_and_times.JOBS", (job,))

    return make


FORM = "tests.unit.made_up:form"


def test_a_job_sends_one_message(made_up_job: Callable[..., None], capsys: pytest.CaptureFixture[str]) -> None:
    """It has all steps with a problem. The job fails each time."""
    made_up_job(Step("check", FORM), Step("run", "tests.unit.made_up:broken"))
    assert main(["schedule", "run", "status"]) == 1
    assert capsys.readouterr().out.count("problem since") == 2
    assert main(["schedule", "run", "status"]) == 1
    assert capsys.readouterr() == ("", "")


def test_an_optional_step_is_not_reported(made_up_job: Callable[..., None], capsys: pytest.CaptureFixture[str]) -> None:
    """Its failure is not a problem. Its success does not hide the problem that an earlier step found with the same chain."""
    broken = Step("run", "tests.unit.made_up:broken", optional=True)
    made_up_job(Step("check", FORM), Step("run", FORM, optional=True), broken)
    assert main(["schedule", "run", "status"]) == 0
    out = capsys.readouterr().out
    assert (out.count("problem since"), f"{FORM}: problem since" in out) == (1, True)


def test_an_optional_step_does_not_wait_for_a_backup(made_up_job: Callable[..., None], monkeypatch: pytest.MonkeyPatch) -> None:
    """A backup can hold the lock for hours. The job `health` would reach its time limit."""
    waits: list[float] = []

    def run_once(args: Namespace, *_: object, **__: object) -> Outcome:
        waits.append(args.wait)
        return Outcome(Problems(), 0)

    monkeypatch.setattr(schedule, "run_once", run_once)
    made_up_job(Step("run", FORM), Step("run", FORM, optional=True))
    assert main(["schedule", "run", "status"]) == 0
    assert waits == [1800, 10]


def test_a_job_ends_at_its_time_limit(
    made_up_job: Callable[..., None], capsys: pytest.CaptureFixture[str], tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """A task that hangs is aborted, and later steps do not start. The message says so."""
    monkeypatch.setattr(schedule, "_ABORT_SECONDS", 0.2)
    monkeypatch.setattr("nornir_stack.execution.deadline_runner._GRACE_PERIOD", 0.2)
    made_up_job(Step("run", FORM, (f"until={tmp_path}/never",)), Step("run", "tests.unit.made_up:broken"), timeout=1)
    assert main(["schedule", "run", "status"]) == 1
    (record,) = (tmp_path / "state").rglob("report.json")
    assert Status.CANCELLED in Report.from_json(record.read_text()).hosts.values()
    assert "The job was stopped, because it did not end within 1.0 s." in capsys.readouterr().out


def test_an_inventory_with_errors_is_reported_once(
    made_up_job: Callable[..., None], place: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """The message has the command that lists all errors."""
    made_up_job(Step("check", FORM, ("changes=no",)))
    hosts = place / "inventory" / "hosts.yaml"
    good = hosts.read_text()
    hosts.write_text("db1: {hostnam: x}\n")
    assert main(["schedule", "run", "status"]) == 1
    assert "inventory check --inventory" in capsys.readouterr().out
    assert main(["schedule", "run", "status"]) == 1
    assert capsys.readouterr().out == ""
    hosts.write_text(good)
    assert main(["schedule", "run", "status"]) == 0
    assert "solved after" in capsys.readouterr().out


def test_a_ping_follows_the_message(made_up_job: Callable[..., None], place: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The dead man's switch also warns if messages cannot be delivered. Pending changes do not stop the ping, but each failure does."""
    done: list[str] = []
    monkeypatch.setattr(schedule, "deliver", lambda _, text: done.append(text.partition(": ")[2].partition(" since")[0]))
    monkeypatch.setattr(schedule, "ping", lambda url: done.append(url.reference))
    defaults = "data: {connection: local, schedule: {ping: {status: !secret 'env:PING'}}}\n"
    (place / "inventory" / "defaults.yaml").write_text(defaults)
    made_up_job(Step("check", "tests.unit.made_up:broken"))
    assert [main(["schedule", "run", "status"]) for _ in range(2)] == [1, 1]
    assert done == ["problem"]
    made_up_job(Step("check", FORM))
    assert main(["schedule", "run", "status"]) == 0
    assert done == ["problem", "problem", "env:PING"]
    monkeypatch.setattr(schedule, "alert", lambda *_: 1 / 0)
    assert main(["schedule", "run", "status"]) == 1
    assert done.count("env:PING") == 1


def test_a_warning_about_a_silent_host_fails_the_job(made_up_job, place) -> None:
    """The job does not know the state of that host."""
    made_up_job(Step("check", "tests.unit.made_up:warn_about_silent_hosts"))
    assert main(["schedule", "run", "status"]) == 1


def test_the_failed_unit_of_a_job_is_no_problem_of_its_host(tmp_path) -> None:
    """So it stops no patch. Other units of the library count."""
    rows = ["nornir-stack-resume.service loaded failed failed nornir-stack: start what was stopped"]
    for name, text in systemd_files(SITE, JOBS).items():
        rows.append(f"{name} loaded failed failed {text.partition('Description=')[2].splitlines()[0]}")
    shell = Shell(tmp_path)
    shell.write({"units": "\n".join(rows), "run/systemd/system/booted": ""})
    shell.replace("systemctl", "cat units")
    assert shell.run(shell.move(FAILED_UNITS, "/run/systemd/system") + "failed_units").stdout == "nornir-stack-resume.service\n"


def test_an_outage_has_a_message_at_its_beginning_and_at_its_end(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    """Another job that only repeats it is named at the end. If it still fails afterwards, it has its own message."""
    state = tmp_path / "service"
    status = Step("check", "tests.unit.made_up:status", (f"file={state}",))
    (tmp_path / "backup").write_text("No answer from db1.")
    steps = {"status": status, "backup": Step("run", status.chain, (f"file={tmp_path / 'backup'}",))}
    jobs = tuple(Job(name, "", (step,), "daily", "@daily", 0, 60) for name, step in steps.items())
    monkeypatch.setattr("nornir_stack.scheduler.jobs_and_times.JOBS", jobs)

    def message(job: str, text: str) -> str:
        state.write_text(text)
        assert main(["schedule", "run", job]) == int(job == "backup" or text != "")
        return capsys.readouterr().out

    assert message("status", "degraded without db1").startswith("Service degraded. (")
    assert message("backup", "down without db1").startswith("Service down. (")
    assert message("status", "down without db1 and db2") == ""
    assert message("backup", "down without db1") == ""
    over = message("status", "")
    assert over.startswith("Outage over after ")
    assert f"failed meanwhile, and not repeated yet: {status.chain}" in over
    assert message("status", "") == ""
    assert "No answer from db1." in message("backup", "")


@pytest.mark.parametrize(
    "case",
    [
        ("check", "db1: no answer.", 1),
        ("check", "warning lb1 The disk is 72 % full.", 1),
        ("check", "db1: no answer.\ndb10: full disk.", 2),
        ("run", "db1: no answer.", 2),
        ("check", "Severe problems on db1.\nsevere db1 mariadb.service The unit failed (signal) on Monday.", 1),
        ("check", "Severe problems on db1.\nsevere db1 /var The disk has no space left.", 2),
    ],
    ids=["the same member", "the same sentence", "also another host", "work that was not done", "its unit", "its disk"],
)
def test_a_lost_member_has_one_message(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, capsys: pytest.CaptureFixture[str], case: tuple[str, str, int]
) -> None:
    command, problem, messages = case
    jobs = []
    for name, verb, text in (("status", "check", "degraded without db1\nThe disk is 71 % full."), ("other", command, problem)):
        (tmp_path / name).write_text(text)
        step = Step(verb, "tests.unit.made_up:status", (f"file={tmp_path / name}",))
        jobs.append(Job(name, "", (step,), "daily", "@daily", 0, 60))
    monkeypatch.setattr("nornir_stack.scheduler.jobs_and_times.JOBS", tuple(jobs))
    for job in ("other", "status", "other"):
        main(["schedule", "run", job])
    printed = capsys.readouterr().out
    assert printed.startswith("Service degraded. (")
    assert printed.count("problem since") == messages


@pytest.mark.parametrize("problem", ["severe db1 /var The disk is full.", "severe web1 /var The disk is full."])
def test_an_outage_does_not_hide_its_cause(problem, monkeypatch, tmp_path, capsys):
    jobs = []
    for name, text in (("status", "down without db1"), ("health", f"No answer from db1.\n{problem}")):
        (tmp_path / name).write_text(text)
        step = Step("check", "tests.unit.made_up:status", (f"file={tmp_path / name}",))
        jobs.append(Job(name, "", (step,), "daily", "@daily", 0, 60))
    monkeypatch.setattr("nornir_stack.scheduler.jobs_and_times.JOBS", tuple(jobs))
    for job in ("status", "health", "health"):
        main(["schedule", "run", job])
    assert capsys.readouterr().out.count(problem) == 1


@pytest.mark.parametrize(
    ("data", "backup_host", "is_refused"),
    [
        ({}, None, True),
        ({}, "a", False),
        ({"a": {"galera": {"backup_bucket": {"name": "b"}}}}, None, False),
        ({"a": {"galera": {"product": "percona"}}}, None, False),
        ({"c": {"site_backup": {"folder": "/backups"}}}, None, False),
    ],
)
def test_the_backups_of_a_database_need_a_place(data, backup_host, is_refused):
    inventory = fleet({"db": ["a"], "cloud": ["c"]}, data).inventory
    assert bool(backup_place_problems(inventory, ScheduleData(backup_host=backup_host))) == is_refused


def test_no_schedule_keeps_backups_on_their_members_unasked(crontabs, tmp_path, monkeypatch, capsys):
    """A job that was installed earlier, or by a copy of the crontab, still takes its backup and sends a message."""
    (tmp_path / "site").mkdir()
    (tmp_path / "site/defaults.yaml").write_text("data: {networks: {data: {cidr: 10.0.0.0/24}}}\n")
    (tmp_path / "site/groups.yaml").write_text("db: {data: {galera: {cluster_name: shop}}}\n")
    (tmp_path / "site/hosts.yaml").write_text("db1: {hostname: 10.0.0.1, groups: [db]}\n")
    assert main(["schedule", "install", "-i", str(tmp_path / "site")]) == 2
    assert "schedule.backup_host" in capsys.readouterr().err
    assert not list(crontabs.iterdir())

    ran = []
    monkeypatch.setattr(schedule, "run_once", lambda args, *_, **__: ran.append(args) or Outcome(Problems(), 0))
    assert main(["schedule", "run", "backup", "-i", str(tmp_path / "site")]) == 0
    assert "schedule.backup_host" in capsys.readouterr().out
    assert ran
