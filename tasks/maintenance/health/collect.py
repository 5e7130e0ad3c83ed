"""Run all health checks on a host, in one round trip. A monitor of Ceph needs a second one."""

import time
from collections.abc import Collection, Sequence
from dataclasses import replace

from nornir_stack import Node, read_script, sh
from nornir_stack.tasks.maintenance.health.check_definition import Context, HealthProblem, Readings, Sections
from nornir_stack.tasks.maintenance.health.checks import CHECKS
from nornir_stack.tasks.maintenance.health.checks.disks import DISKS
from nornir_stack.tasks.maintenance.health.checks.logs import LOGS
from nornir_stack.tasks.maintenance.health.checks.memory import MEMORY
from nornir_stack.tasks.maintenance.health.trends import Sample
from nornir_stack.tasks.maintenance.settings import Care
from nornir_stack.text import parse_lists

PRELUDE = read_script("prelude.sh")
# The arguments are the name and the argument of each check. A check sees only its own argument, as $1.
_BEFORE_CHECK, _AFTER_CHECK = 'section "$1"; shift\n(\n', "\n)\nshift\n"
_SCRIPT = PRELUDE + "".join(_BEFORE_CHECK + check.script + _AFTER_CHECK for check in CHECKS) + "section end; date +%s.%N\n"
_SECONDS = 240.0


def read_health(node: Node, care: Care) -> Readings:
    """Run the checks. This takes a second, or some seconds where RabbitMQ runs."""
    arguments = [word for check in CHECKS for word in (check.name, check.argument(care))]
    sent = time.time()
    output = node.read(sh(_SCRIPT, *arguments, label="health checks"), timeout=_SECONDS)
    readings = parse_readings(output.stdout, output.stderr, sent=sent, received=time.time())
    sections = parse_sections(output.stdout)
    later = {check.name: check.follow_up(node) for check in CHECKS if check.follow_up and sections[check.name]}
    return replace(readings, values={**readings.values, **later})


def parse_sections(text: str) -> Sections:
    """Split the output of a script that begins with `prelude.sh`."""
    return Sections((part.partition("\n")[0], part.partition("\n")[2]) for part in text.split("\x1e")[1:])


def parse_readings(out: str, err: str, *, sent: float, received: float) -> Readings:
    """Parse the output of all checks. The checks also get the sections `sent` and `received`, times by this machine's clock."""
    sections = parse_sections(out)
    sections |= {"sent": str(sent), "received": str(received)}
    programs = parse_lists(err)
    return Readings(
        now=float(sections["end"]),
        boot_id=sections["boot-id"].strip(),
        machine_id=sections["machine-id"].strip(),
        values={check.name: check.parse(sections) for check in CHECKS},
        timed_out=tuple(programs["timed-out"]),
        unanswered=tuple(programs["unanswered"]),
    )


def make_sample(readings: Readings) -> Sample:
    """Choose the values that the history keeps."""
    logs = readings.get(LOGS)
    return Sample(
        when=readings.now,
        boot_id=readings.boot_id,
        disks={disk.mount: disk.used for disk in readings.get(DISKS)},
        logs={log.path: log.size for log in logs.large},
        logs_size=logs.total_size,
        oom_kills=readings.get(MEMORY).oom_kills,
    )


def find_problems(
    readings: Readings, care: Care, history: Sequence[Sample], *, cluster_units: Collection[str] = ()
) -> tuple[HealthProblem, ...]:
    """List the problems of a host, severe ones first. `Context` describes the arguments."""
    context = Context(readings, care, history, cluster_units)
    found = [problem for check in CHECKS for problem in check.find_problems(readings.get(check), context)]
    found += [HealthProblem("warning", "timeout", f"{program} did not answer in time.") for program in readings.timed_out]
    for program in readings.unanswered:
        found.append(HealthProblem("warning", program, f"{program} gave no answer, so its check is missing."))
    return tuple(sorted(found, key=lambda problem: problem.severity != "severe"))
