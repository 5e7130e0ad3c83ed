"""`maintenance.check_health`: check all hosts, and list their problems. For people, cron and Prometheus."""

from collections.abc import Collection, Iterable, Sequence
from dataclasses import dataclass, replace

from nornir.core.task import Task

from nornir_stack import Node, RefusedError, Result, Run, Survey, bind, chain, hosts, settings_of, shell_hosts
from nornir_stack.tasks.maintenance.archives.list_and_expire import expected_backups
from nornir_stack.tasks.maintenance.health.check_definition import HealthProblem, Readings
from nornir_stack.tasks.maintenance.health.collect import find_problems, make_sample, read_health
from nornir_stack.tasks.maintenance.health.prometheus import format_metrics
from nornir_stack.tasks.maintenance.health.trends import append_sample
from nornir_stack.tasks.maintenance.role_hooks import upkeep_in, upkeep_of
from nornir_stack.tasks.maintenance.settings import Care
from nornir_stack.tasks.system.door import Upkeep, write_textfile
from nornir_stack.text import advised_chain, shorten_list

METRICS_FILE = "maintenance.prom"


@dataclass(frozen=True)
class HostHealth:
    """What the checks read on a host, and the problems that they found, severe ones first."""

    readings: Readings
    problems: tuple[HealthProblem, ...]


@chain("maintenance.check_health", hosts=shell_hosts)
def check_health(run: Run, *, lost: Sequence[str] = (), textfile: str = "") -> None:
    """Check the health of all hosts, and list their problems.

    Nothing is changed. The limits are in the inventory (`maintenance:`). This machine keeps a history of disks and logs, for
    forecasts. Exit code 1: a problem is severe, or a host did not answer. 3: there are only warnings. 0: no problems.

    Args:
        lost: Hosts that are known to be down.
        textfile: The folder of node_exporter's textfile collector on the hosts. Each host gets its metrics in maintenance.prom.
    """
    remaining = shell_hosts - hosts(*lost)
    if textfile:
        remaining.resolve(run.inventory)  # an unknown host in `lost` is a usage error
    try:
        survey = run.read(host_health, shell_hosts, name="hosts", allow_missing=True)
        warnings = summarize(survey, lost=lost, domains=upkeep_in(run.inventory).values())
        run.warn(warnings)
        if warnings:
            run.conclude(f"No severe problem on {shorten_list(list(survey))}, but there are warnings.")
        else:
            run.explain([f"{len(survey)} hosts, no problems."])
    finally:
        if textfile:
            run.stage("metrics", [bind(write_metrics, folder=textfile)], remaining, always=True)


def host_health(task: Task) -> Result[HostHealth]:
    """Check the health of a host, by the limits of the inventory."""
    node = Node(task)
    care = settings_of(task.host, Care)
    domains = upkeep_of(task.host).values()
    certificates = [*care.certificates, *(pattern for upkeep in domains for pattern in upkeep.certificates(task.host))]
    backups = {**care.backups, **expected_backups(task.nornir.inventory, node.name)}
    care = replace(care, backups=backups, certificates=tuple(dict.fromkeys(certificates)))
    readings = read_health(node, care)
    history = append_sample(node.name, readings.machine_id, make_sample(readings))
    cluster_units = [unit for upkeep in domains for unit in upkeep.cluster_units]
    problems = find_problems(readings, care, history, cluster_units=cluster_units)
    return node.result(HostHealth(readings, problems))


def summarize(
    survey: Survey[HostHealth], *, lost: Sequence[str] = (), domains: Iterable[tuple[Upkeep, Collection[str]]] = ()
) -> list[str]:
    """List the warnings of all hosts, as the lines of a table.

    Args:
        domains: What the domains of the inventory tell, each with its hosts.

    Raises:
        RefusedError: A problem is severe. The message has the whole list.
    """
    rows = [("severe", host, "host", f"No answer: {why}") for host, why in survey.unreachable.items() if host not in lost]
    rows += [(one.severity, host, one.subject, one.text) for host, health in survey.items() for one in health.problems]
    lines = format_table(sorted(rows, key=lambda row: row[0] != "severe"))
    if severe := [row for row in rows if row[0] == "severe"]:
        broken = list(dict.fromkeys(host for _, host, _, _ in severe))
        advice = []
        for upkeep, members in domains:
            stopped = [host for _, host, unit, _ in severe if host in members and unit in upkeep.cluster_units]
            advice += upkeep.advise(stopped, [host for host in broken if host in members and host not in survey])
        fine = [host for host in survey if host not in broken]
        first = f"Severe problems on {shorten_list(broken)}.{f' No severe problem on {shorten_list(fine)}.' if fine else ''}"
        remedy = next(filter(None, map(advised_chain, [*advice, *(text for *_, text in severe)])), "")
        raise RefusedError("\n".join([first, *advice, *lines]), run=remedy)
    return [line.removeprefix("warning  ") for line in lines]  # the report calls them warnings


def format_table(rows: Sequence[tuple[str, str, str, str]]) -> list[str]:
    """Align the columns of the rows: severity, host, subject, text."""
    widths = [max((len(row[i]) for row in rows), default=0) for i in range(3)]
    return ["  ".join([*(f"{row[i]:{widths[i]}}" for i in range(3)), row[3]]) for row in rows]


def write_metrics(task: Task, *, folder: str) -> Result[str]:
    """Write the metrics of a host for node_exporter on that host.

    Raises:
        RefusedError: The folder does not exist.
    """
    node = Node(task)
    health = host_health(task).value
    text = format_metrics(health.readings, health.problems, host=node.name)
    write_textfile(node, folder, METRICS_FILE, text)
    return node.result(text)
