"""`cinder.diagnose`: find out why Cinder cannot create volumes."""

import re
from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from functools import partial

from nornir.core.task import Task

from nornir_stack import Check, Node, OpenStackClient, Result, Run, Survey, chain, read_script, settings_of, sh
from nornir_stack.tasks.openstack.cinder.volume_node import CinderServices, service_status, volume_service_problems
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD
from nornir_stack.tasks.openstack.settings import CinderSettings
from nornir_stack.tasks.openstack.topology import CONTROLLER, STORAGE

CONF = "/etc/cinder/cinder.conf"
_PROBE = read_script("diagnose.sh")
_LOG_LINES = "5000"  # of each log
# Values of target_helper, and the program that Cinder runs for each (cinder/volume/targets). Some do not need a program.
_TARGET_HELPERS = {
    "tgtadm": "tgtadm",
    "lioadm": "cinder-rtstool",
    "scstadmin": "scstadmin",
    "iscsictl": "iscsictl",
    "ietadm": "ietadm",
    "nvmet": "",
    "spdk-nvmeof": "",
    "fake": "",
}


@dataclass(frozen=True)
class LogSign:
    """A log message that explains a failure.

    Attributes:
        pattern: Python's regular expression for a line of the log.
        cause: What the line means. `{}` is the group of the pattern.
        remedy: What to do.
    """

    pattern: str
    cause: str
    remedy: str


# Messages of Cinder, keystonemiddleware, oslo and puppet-cinder, from Juno to today.
LOG_SIGNS = (
    LogSign(
        r"Identity server rejected authorization",
        f"Keystone refuses Cinder's user, because the password in [keystone_authtoken] of {CONF} is wrong",
        "Run openstack.deploy, or set the same password in both and restart Cinder's API.",
    ),
    LogSign(
        r"Unsupported iscsi helper: ?([^ .]*)",
        "puppet does not support the iSCSI helper {!r}",
        "Use lioadm, or tgtadm if the distribution still has it.",
    ),
    LogSign(
        r"Value for option (?:target|iscsi)_helper .*but found '?([^ ']*)",
        "Cinder does not support the iSCSI helper {!r}",
        f"Set target_helper in {CONF} to tgtadm or lioadm.",
    ),
    LogSign(
        r"Failed to create iscsi target for volume",
        "Cinder created a volume, but the iSCSI target daemon does not export the volume",
        "Make sure that tgt is running, and that its configuration includes /var/lib/cinder/volumes/*.",
    ),
    LogSign(
        r'Volume [Gg]roup "?([^ "]+)"? (?:does not exist|not found)',
        "the volume group {} does not exist",
        "Create the group with storage.volume_group.",
    ),
    LogSign(
        r"ACCESS_REFUSED",
        f"RabbitMQ refuses the login in transport_url of {CONF}",
        "Run openstack.deploy, or set RabbitMQ's password there.",
    ),
    LogSign(
        r"Access denied for user '([^']+)'@",
        f"the database refuses the user {{}} in [database] connection of {CONF}",
        "Run openstack.deploy, or set the database's password there.",
    ),
)
# The first message of a service after its start. Earlier lines may describe problems that no longer exist.
_SERVICE_START = r"Starting cinder-\S+ node|\*\*\* Starting uWSGI"
_TIME = re.compile(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d")


@dataclass(frozen=True)
class Cause:
    """Why Cinder cannot create volumes.

    Attributes:
        text: The cause.
        remedy: What to do.
        path: The file that shows the cause.
        time: When the log last showed the cause. Empty if unknown.
    """

    text: str
    remedy: str
    path: str
    time: str = ""

    def __str__(self) -> str:
        return f"{self.text}. {self.remedy} (Source: {self.path}{f', last at {self.time}' if self.time else ''})"


@dataclass(frozen=True)
class HostDiagnosis:
    """What a host tells about Cinder.

    Attributes:
        has_volume_group: The inventory declares a volume group for Cinder.
        causes: What may keep Cinder from creating volumes.
    """

    has_volume_group: bool
    causes: tuple[Cause, ...]


@chain("cinder.diagnose", hosts=CLOUD, needs=[OpenStackClient])
def diagnose(run: Run) -> None:
    """Find out why Cinder cannot create volumes.

    The chain changes nothing. It asks Cinder for the state of its services. Then it searches the logs and the configuration on
    the hosts for causes.
    """
    # The logs are read after the request to Cinder, because the request itself may log the cause.
    services = run.read(service_status, CLOUD, name="services", allow_missing=True)
    has_no_causes = Check(diagnose_host, partial(volume_problems, services=services), CONTROLLER | STORAGE)
    run.stage("hosts", [], CONTROLLER | STORAGE, after=has_no_causes)


def volume_problems(survey: Survey[HostDiagnosis], *, services: Survey[CinderServices]) -> list[str]:
    """Return the services that are not ready, with the causes from the logs, and errors in the configuration.

    If all services are ready, the logs' causes are not problems: they may be over.
    """
    nodes = [host for host, diagnosis in survey.items() if diagnosis.has_volume_group]
    problems = volume_service_problems(services, nodes=nodes) + survey.missing_problems()
    return problems + [
        f"{host}: {cause}" for host, diagnosis in survey.items() for cause in diagnosis.causes if problems or cause.path == CONF
    ]


def diagnose_host(task: Task) -> Result[HostDiagnosis]:
    """Search a host's logs and configuration for reasons why Cinder cannot create volumes.

    The logs are those of Cinder since its last start, and those of packstack. A host without Cinder has no causes.
    """
    node = Node(task)
    pattern = "|".join([*(f"({sign.pattern})" for sign in LOG_SIGNS), f"({_SERVICE_START})"])
    programs = filter(None, _TARGET_HELPERS.values())
    script = sh(_PROBE, to_grep_pattern(pattern), _LOG_LINES, CONF, *programs, label="search Cinder's logs")
    has_volume_group = task.host.has_parent_group("storage") and settings_of(task.host, CinderSettings).volume_group is not None
    return node.result(HostDiagnosis(has_volume_group, find_causes(node.read(script).stdout)))


def to_grep_pattern(pattern: str) -> str:
    """Convert a regular expression from Python to `grep -E`, which does not have groups without capture."""
    return pattern.replace("(?:", "(").replace(r"\S", "[^ ]").replace(r"\*", "[*]")


def find_causes(output: str) -> tuple[Cause, ...]:
    """Find causes in the output of diagnose.sh. If several logs show the same cause, the last log wins."""
    sections = {name: lines for name, *lines in (part.splitlines() for part in f"\n{output}".split("\n== ")[1:])}
    causes = {
        cause.text: cause for path, lines in sections.items() if path.endswith(".log") for cause in _log_causes(path, lines)
    }
    return (*causes.values(), *_target_helper_causes(dict.fromkeys(sections.get(CONF, ())), sections.get("programs", ())))


def _log_causes(path: str, lines: Sequence[str]) -> Iterator[Cause]:
    start = max((number + 1 for number, line in enumerate(lines) if re.search(_SERVICE_START, line)), default=0)
    for line in lines[start:]:
        for sign in LOG_SIGNS:
            if match := re.search(sign.pattern, line):
                time = _TIME.search(line)
                yield Cause(sign.cause.format(*match.groups()), sign.remedy, path, time[0] if time else "")


def _target_helper_causes(helpers: Iterable[str], programs: Sequence[str]) -> Iterator[Cause]:
    installed = " or ".join(helper for helper, program in _TARGET_HELPERS.items() if program in programs)
    for helper in helpers:
        program = _TARGET_HELPERS.get(helper)
        if program is None:
            remedy = f"Set target_helper to {installed or 'tgtadm or lioadm'}."
            yield Cause(f"Cinder does not support the target_helper {helper!r}", remedy, CONF)
        elif program and program not in programs:
            remedy = f"Install the program, or set target_helper to {installed}." if installed else "Install the program."
            yield Cause(f"the target_helper {helper} needs the program {program}, which is not installed", remedy, CONF)
