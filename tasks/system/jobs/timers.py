"""Jobs that a timer of systemd starts."""

from dataclasses import dataclass

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, UsageError, continues_dry_run
from nornir_stack.tasks.system.jobs.job import HEADER, check_job
from nornir_stack.tasks.system.people.read_accounts import require_user
from nornir_stack.tasks.system.systemd.services import UnitState, read_unit
from nornir_stack.tasks.system.systemd.unit_files import UNIT_FOLDER, load_unit, remove_unit, run_with_file
from nornir_stack.text import parse_pairs

_SERVICE = """\
{header}
[Unit]
Description=The job {name}

[Service]
Type=oneshot
User={user}
ExecStart=/bin/sh -c "{command}"
"""
_TIMER = """\
{header}
[Unit]
Description=The schedule of the job {name}

[Timer]
OnCalendar={schedule}
AccuracySec=1s
Persistent=true

[Install]
WantedBy=timers.target
"""
_ESCAPES = str.maketrans({"\\": "\\\\", '"': '\\"', "%": "%%", "$": "$$"})  # systemd.service(5), "Command lines"


@dataclass(frozen=True)
class Timer:
    """A timer of systemd. `next_run` is in the time zone of the host."""

    unit: str
    next_run: str


@continues_dry_run
def timer(
    task: Task, *, label: str, command: str = "", schedule: str = "", user: str = "root", present: bool = True
) -> Result[Timer | None]:
    """Run a command regularly, by a timer of systemd. Return the timer, or None after its removal.

    The output is in `journalctl -u LABEL`. Runs do not overlap, and one that was missed while the host was off follows after its boot.

    Args:
        label: The name of the timer and of its service. The task refuses if others have a unit with this name.
        command: One line for the shell.
        schedule: As in systemd.time(7), such as `daily` or `Mon..Fri 03:30`.
        user: Who runs the command.
        present: With no, remove the job. If it runs, it is stopped.
    """
    check_job(task, label=label, command=command, schedule=schedule, user=user, present=present)
    node = Node(task)
    with node.gate.planning():
        timer_state, service_state = read_unit(node, f"{label}.timer"), read_unit(node, f"{label}.service")
        _require_own(node, timer_state)
        _require_own(node, service_state)
        if not present:
            remove_unit(node, timer_state)
            remove_unit(node, service_state)
            return node.result(None)
        next_run = _find_next_run(node, schedule.strip())
        require_user(node, user)
        service_text = _SERVICE.format(header=HEADER, name=label, user=user, command=command.strip().translate(_ESCAPES))
        timer_text = _TIMER.format(header=HEADER, name=label, schedule=schedule.strip())
        path = f"{UNIT_FOLDER}/{label}.timer"
        written = [node.write_file(f"{UNIT_FOLDER}/{label}.service", service_text), node.write_file(path, timer_text)]
        timer_state = load_unit(node, timer_state, has_changed=any(written) or service_state.needs_daemon_reload)
        run_with_file(node, timer_state, path, start=True)
    return node.result(Timer(f"{label}.timer", next_run))


def _require_own(node: Node, state: UnitState) -> None:
    if state.masked:
        raise RefusedError(f"{node.name}: {state.name} is masked. Run system.service unit={state.name} masked=no.")
    text = node.read_file(f"{UNIT_FOLDER}/{state.name}")
    is_foreign = state.exists if text is None else not text.startswith(HEADER)
    if is_foreign:
        raise RefusedError(f"{node.name}: {state.name} exists, and is not a job of system.timer. Choose another label.")


def _find_next_run(node: Node, schedule: str) -> str:
    answer = node.read("env", "LC_ALL=C", "systemd-analyze", "calendar", "--", schedule, exit_codes=(0, 1))
    next_run = parse_pairs(answer.stdout, ":").get("Next elapse", "never")
    if next_run == "never":
        raise UsageError(f"schedule: {schedule!r} is not a time that will come. Write it as `daily` or `Mon..Fri 03:30`.")
    return next_run
