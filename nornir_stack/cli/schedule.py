"""The command `schedule`: install, show, remove and run the scheduled jobs of an inventory."""

import getpass
import os
import shlex
import shutil
import subprocess
import threading
from argparse import Namespace
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import replace
from functools import partial
from pathlib import Path
from signal import SIGKILL, SIGTERM

from nornir.core.inventory import Inventory

from nornir_stack import exit_codes
from nornir_stack.cli.open_inventory import require_inventory
from nornir_stack.cli.output import print_line
from nornir_stack.cli.run.quiet import Outcome, program_path, run_once
from nornir_stack.errors import UsageError
from nornir_stack.inventory import load
from nornir_stack.inventory.schedule_settings import ScheduleData, schedule_settings
from nornir_stack.inventory.unattended_logins import KEY_ADVICE, ssh_hosts, try_unattended_logins
from nornir_stack.notifications.incident_files import job_lock, open_incidents
from nornir_stack.notifications.mail_and_chat import ping
from nornir_stack.notifications.problems import Problems
from nornir_stack.notifications.when_to_send import add_to_outage, alert, deliver, has_new_problems, only_repeats
from nornir_stack.scheduler.jobs_and_times import Job, Step, backup_place_problems, fitting_jobs
from nornir_stack.scheduler.requirements import (
    archive_place_problems,
    archive_secret_problems,
    receiver_problems,
    secret_problems,
)
from nornir_stack.scheduler.systemd_and_cron import (
    CRONTABS,
    UNITS,
    FileChanges,
    Schedule,
    crontab_files,
    is_own,
    owner,
    plan_files,
    read_files,
    systemd_files,
    unit_name,
)
from nornir_stack.text import did_you_mean, format_duration, shorten_list
lazy from nornir_stack.cli.options.parser import build

_BOOTED = Path("/run/systemd/system")  # sd_booted(3)
_CRON_PATH = "/usr/sbin:/usr/bin:/sbin"
_WAIT_SECONDS = 1800  # for the lock of another run
_ABORT_SECONDS = 60
_KILL_SECONDS = 60
_BACKUP = "backup"
_STATUS = "status"  # the job that finds an outage


def command(args: Namespace) -> int:
    """Run a verb of `schedule`."""
    schedule = schedule_of(Path(args.inventory))
    require_inventory(args.inventory)
    if args.verb == "run":
        return _run(schedule, args)
    if args.verb == "show":
        return _show(schedule)
    if args.verb == "remove":
        return _install(schedule, (), dry_run=args.dry_run)
    inventory = load(schedule.inventory).require().inventory
    settings = schedule_settings(inventory)
    jobs = _jobs(inventory)
    problems = [*secret_problems(inventory), *_place_problems(inventory, settings), *receiver_problems(settings)]
    if problems := problems or _login_problems(schedule, inventory):
        raise UsageError("\n".join([*problems, "No job was installed."]))
    exit_code = _install(schedule, jobs, dry_run=args.dry_run)
    _warn_without_cron(schedule)
    return exit_code


def schedule_of(inventory: Path) -> Schedule:
    """Return how the jobs of an inventory run: with this installation, as the user who called `sudo`."""
    # A link such as `current` stays in the path, so that the jobs follow it.
    path = inventory.resolve() if ".." in inventory.parts else inventory.absolute()
    return Schedule(path, os.environ.get("SUDO_USER") or getpass.getuser(), program_path())


def _uses_timers(schedule: Schedule) -> bool:
    """Check whether systemd starts the jobs. With an installed crontab it does not, or each job would run twice."""
    found = read_files(schedule, CRONTABS)
    return _BOOTED.is_dir() and schedule.crontab not in found and not any(is_own(schedule, text) for text in found.values())


def _warn_without_cron(schedule: Schedule) -> None:
    """Other packages create /etc/cron.d too, so that folder does not prove that a program reads it."""
    if not _uses_timers(schedule) and not any(shutil.which(name, path=_CRON_PATH) for name in ("cron", "crond")):
        print_line("Warning: no job will start, because this machine does not have cron. Install the package cron.")


def _place_problems(inventory: Inventory, settings: ScheduleData) -> list[str]:
    return [
        *backup_place_problems(inventory, settings),
        *archive_place_problems(inventory),
        *archive_secret_problems(inventory),
    ]


def _login_problems(schedule: Schedule, inventory: Inventory) -> list[str]:
    """Log in as the jobs will. A host that is down or not yet created must not leave the others without backups."""
    trial = try_unattended_logins(
        schedule.inventory, ssh_hosts(inventory), user=schedule.user, folder=schedule.inventory.parent
    )
    if trial.unreached:
        print_line(f"Warning: {schedule.user} does not reach {shorten_list(trial.unreached)}, so that login is untested.")
    if not trial.refused:
        return []
    return [f"The jobs run as {schedule.user} without an SSH agent, and then {trial.describe_refusals()}", KEY_ADVICE]


def _jobs(inventory: Inventory) -> tuple[Job, ...]:
    """Return the jobs of an inventory.

    Raises:
        UsageError: `schedule.ping` has an unknown job.
    """
    settings = schedule_settings(inventory)
    jobs = fitting_jobs(inventory, settings)
    names = [job.name for job in jobs]
    if unknown := next((name for name in settings.ping if name not in names), ""):
        raise UsageError(f"schedule.ping: the inventory has no job '{unknown}'{did_you_mean(unknown, names)}")
    return jobs


# Install and remove


def _install(schedule: Schedule, jobs: tuple[Job, ...], *, dry_run: bool) -> int:
    """Write the files of these jobs, delete those of all others, and start the new timers."""
    timers = _uses_timers(schedule)
    folder = UNITS if timers else CRONTABS
    if jobs and not dry_run and not folder.is_dir():
        raise UsageError(f"This machine does not run systemd, and {folder} does not exist. Install the package cron.")
    wanted = (systemd_files if timers else crontab_files)(schedule, jobs) if jobs else {}
    found = read_files(schedule, folder)
    changes = plan_files(schedule, wanted, found)
    for name in changes.foreign:
        print_line(f"kept {folder / name}: somebody else wrote or changed it. Delete it, and install it again.")
    if dry_run:
        return _show_changes(folder, changes)
    if not changes.write and not changes.delete:
        print_line("The schedule is up to date." if jobs else f"No jobs of {schedule.inventory} are installed.")
        return 0
    if timers:
        _stop_timers(changes.delete)
    _change_files(folder, changes)
    if timers:
        _start_timers([name for name in changes.write if name.endswith(".timer")], found)
    if jobs:
        print_line(f"{len(jobs)} jobs run as the user {schedule.user}. `nornir-stack schedule show` lists them.")
    return 0


def _change_files(folder: Path, changes: FileChanges) -> None:
    for name in changes.delete:
        (folder / name).unlink()
        print_line(f"deleted {folder / name}")
    for name, text in changes.write.items():
        temporary = folder / f".{name}.new"  # cron and systemd ignore this name
        temporary.write_text(text, encoding="utf-8")
        temporary.chmod(0o644)
        temporary.replace(folder / name)
        print_line(f"wrote {folder / name}")


def _stop_timers(deleted: Sequence[str]) -> None:
    if timers := [name for name in deleted if name.endswith(".timer")]:
        _systemctl("disable", "--now", *timers)
    # A failed unit would outlive its file. As a pattern, its name may also match nothing.
    if services := [f"{name}*" for name in deleted if name.endswith(".service")]:
        _systemctl("reset-failed", *services)


def _start_timers(written: Sequence[str], found: Mapping[str, str]) -> None:
    """Start new timers. A changed timer that an operator has stopped stays stopped."""
    _systemctl("daemon-reload")
    if new := [name for name in written if name not in found]:
        _systemctl("enable", "--now", *new)
    if changed := [name for name in written if name in found]:
        _systemctl("try-restart", *changed)


def _show_changes(folder: Path, changes: FileChanges) -> int:
    for name in changes.delete:
        print_line(f"would delete {folder / name}")
    for name, text in changes.write.items():
        print_line(f"would write {folder / name}\n\n{text}")
    if not changes.write and not changes.delete:
        print_line("There is nothing to change.")
        return 0
    return exit_codes.WARNINGS


def _systemctl(*words: str) -> str:
    done = subprocess.run(["systemctl", *words], capture_output=True, text=True, check=False)
    if done.returncode:
        raise UsageError(f"systemctl {' '.join(words)} failed: {done.stderr.strip()}")
    return done.stdout


# Show


def _show(schedule: Schedule) -> int:
    jobs = _jobs(load(schedule.inventory).require().inventory)
    timers = _uses_timers(schedule)
    installed = read_files(schedule, UNITS if timers else CRONTABS)
    schedule = next(
        (replace(schedule, inventory=Path(owner(text))) for text in installed.values() if is_own(schedule, text)),
        schedule,
    )
    for job in jobs:
        name = f"{unit_name(schedule, job)}.timer" if timers else schedule.crontab
        when = (_next_start(name) if timers else f"at {job.cron}") if name in installed else "not installed"
        print_line(f"{job.name:13} {when:36} {job.summary}")
        for step in job.steps:
            print_line(f"{'':13} {' '.join([step.command, step.chain, *step.words])}")
        for part, incident in open_incidents(_history(schedule, job.name)).items():
            print_line(f"{'':13} problem since {incident.started}: {part}: {incident.lines[0]}")
    if not installed:
        print_line("\nTo install the jobs: sudo nornir-stack schedule install")
    _warn_without_cron(schedule)
    return 0


def _next_start(timer: str) -> str:
    found = _systemctl("show", "-p", "NextElapseUSecRealtime", "--value", timer).strip()
    return f"next {found}" if found else "stopped"


# Run


def _history(schedule: Schedule, job: str) -> str:
    return f"{schedule.name}-{job}"


def _run(schedule: Schedule, args: Namespace) -> int:
    """Run all steps of a job, and report what is new in one message.

    If a step has failed, the exit code is 1 and no ping is sent, even if the problem was reported before.
    """
    history = _history(schedule, args.job)
    loaded = load(schedule.inventory)
    settings = schedule_settings(loaded.inventory)  # usually also known if the inventory has errors
    errors = ("The inventory has errors:", *map(str, loaded.problems)) if loaded.problems else ()
    check = f"{shlex.quote(schedule.program)} inventory check --inventory {shlex.quote(str(schedule.inventory))}"
    found = {"inventory": Problems(errors, (check,))}
    jobs = {job.name: job for job in fitting_jobs(loaded.inventory, settings)}
    if not errors and args.job not in jobs:
        raise UsageError(f"The inventory has no job '{args.job}'. Jobs: {', '.join(jobs)}.")
    with job_lock(history):
        has_failed = True
        if not errors:
            problems, has_failed = _run_steps(schedule, jobs[args.job], history)
            found |= problems
        if not errors and args.job == _BACKUP:  # a copied crontab has not passed `install`
            found["backup_host"] = Problems(tuple(_place_problems(loaded.inventory, settings)))
        parts, send = _named(schedule, found), partial(deliver, settings)
        if not errors and args.job != _STATUS and _STATUS in jobs and has_new_problems(history, parts):
            parts = _without_incident(schedule, jobs[_STATUS], jobs[args.job], parts, send)
        alert(history, parts, send)
        if args.job in settings.ping and not has_failed:
            ping(settings.ping[args.job])
    return 1 if has_failed else 0


def _named(schedule: Schedule, found: Mapping[str, Problems]) -> dict[str, Problems]:
    return {f"{schedule.name} {part}": problems for part, problems in found.items()}


def _without_incident(
    schedule: Schedule, status: Job, job: Job, parts: dict[str, Problems], send: Callable[[str], None]
) -> dict[str, Problems]:
    """Leave out the parts that only repeat an incident of the job `status`, which has the right advice.

    That job may not have noticed the incident yet, so its steps run now.
    """
    history = _history(schedule, status.name)
    status_problems, _ = _run_steps(schedule, status, history)
    found = _named(schedule, status_problems)
    if not any(problems.lines for problems in found.values()):
        return parts
    alert(history, found, send)
    known = open_incidents(_history(schedule, job.name))
    held = [part for part, now in parts.items() if only_repeats(known.get(part), now, found.values())]
    if any(problems.is_outage for problems in found.values()):
        add_to_outage(history, [part.removeprefix(f"{schedule.name} ") for part in held])
    else:
        # While the service works, work that was not done is a separate problem, such as a backup.
        work = {f"{schedule.name} {step.chain}" for step in job.steps if step.command == "run" and not step.optional}
        held = [part for part in held if part not in work]
    return {part: now for part, now in parts.items() if part not in held}


def _run_steps(schedule: Schedule, job: Job, history: str) -> tuple[dict[str, Problems], bool]:
    """Return the problems of each chain, and whether the job has failed."""
    found: dict[str, Problems] = {}
    has_failed = False
    with _time_limit(job.timeout) as expired:
        for step in job.steps:
            try:
                outcome = run_once(_options(schedule, step), history, solution=step.solution)
            except KeyboardInterrupt:  # between two runs
                if not expired.is_set():
                    raise
                outcome = Outcome(Problems(), exit_codes.INTERRUPTED)
            problems = outcome.problems
            if step.optional:
                problems = found.get(step.chain, Problems())  # an earlier step may have checked with the same chain
            elif outcome.has_failed:
                has_failed = True
            if expired.is_set():
                text = f"The job was stopped, because it did not end within {format_duration(job.timeout)}."
                problems = replace(problems, lines=(text, *problems.lines))
            found[step.chain] = problems
            if expired.is_set() or outcome.exit_code == exit_codes.INTERRUPTED:
                return found, True
    return found, has_failed


def _options(schedule: Schedule, step: Step) -> Namespace:
    wait = ["--wait", str(_WAIT_SECONDS)] if step.command == "run" and not step.optional else []
    return build().parse_args([step.command, step.chain, *step.words, "--inventory", str(schedule.inventory), *wait])


@contextmanager
def _time_limit(seconds: float) -> Iterator[threading.Event]:
    """Stop the run at the end of its time as Ctrl-C does, abort its commands a minute later, and then kill this process."""
    ended, expired = threading.Event(), threading.Event()

    def watch() -> None:
        for pause, number in ((seconds, SIGTERM), (_ABORT_SECONDS, SIGTERM), (_KILL_SECONDS, SIGKILL)):
            if ended.wait(pause):
                return
            expired.set()
            os.kill(os.getpid(), number)

    watcher = threading.Thread(target=watch, name="nornir-stack time limit", daemon=True)
    watcher.start()
    try:
        yield expired
    finally:
        ended.set()
        watcher.join()
