"""`maintenance.audit`: test whether the hosts are as closed as SECURITY.md promises."""

from collections.abc import Mapping, Sequence

from nornir.core.inventory import Inventory

from nornir_stack import RefusedError, Run, bind, chain, hosts, settings_of, shell_hosts
from nornir_stack.settings import raw_settings
from nornir_stack.tasks.maintenance.check_health import format_table
from nornir_stack.tasks.maintenance.health.check import HealthProblem
from nornir_stack.tasks.maintenance.security import guide, reach
from nornir_stack.tasks.maintenance.security.listeners import find_undeclared, read_listeners
from nornir_stack.tasks.maintenance.security.readable_secrets import readable_secrets
from nornir_stack.tasks.maintenance.settings import Care
from nornir_stack.tasks.openstack.cloud import INSTANCES
from nornir_stack.tasks.openstack.firewall.ports import CLOUD_HOSTS
from nornir_stack.tasks.openstack.packstack.settings import PackstackSettings
from nornir_stack.tasks.openstack.topology import CONTROLLER, controller_settings
from nornir_stack.text import advised_chain, join_words

Findings = list[tuple[str, HealthProblem]]  # each with its host


@chain("maintenance.audit", hosts=shell_hosts)
def audit(run: Run) -> None:
    """Look for open doors: readable secrets on all hosts, and in a cloud also ports that the wrong clients reach.

    The audit compares the listening ports with the declared ones, connects to them from other hosts, from the network of the instances
    and from this machine, and runs the checklist of the OpenStack Security Guide. Nothing is changed. Exit code 1: a finding is
    severe, or a host did not answer. 3: there are only warnings. 0: no findings.
    """
    secrets = run.read(readable_secrets, shell_hosts - INSTANCES, name="secrets", allow_missing=True)
    findings: Findings = [(host, problem) for host, problems in secrets.items() for problem in problems]
    findings += _without_answer(secrets.missing)
    summary = [f"Searched {len(secrets)} hosts for readable secrets."]
    if _has_own_cloud(run.inventory):
        summary.append(_audit_ports(run, findings))
        summary.append(_audit_settings(run, findings))

    rows = [(problem.severity, host, problem.subject, problem.text) for host, problem in dict.fromkeys(findings)]
    if severe := [text for severity, _, _, text in rows if severity == "severe"]:
        lines = format_table(sorted(rows, key=lambda row: row[0] != "severe"))
        remedy = next(filter(None, map(advised_chain, severe)), "")
        raise RefusedError("\n".join([f"The audit has {len(severe)} severe findings.", *lines, *summary]), run=remedy)
    lines = [f"{host}, {subject}: {text}" for _, host, subject, text in rows]
    run.warn(lines)
    run.explain(summary)
    run.conclude("The audit has only warnings." if lines else "The audit found nothing.")


def _has_own_cloud(inventory: Inventory) -> bool:
    """Tell whether `openstack.deploy` builds the cloud. The ports of another one are not declared."""
    controllers = [inventory.hosts[name] for name in CONTROLLER.resolve(inventory)]
    return controller_settings(inventory).secret is not None and not any(
        raw_settings(host, PackstackSettings) for host in controllers
    )


def _audit_ports(run: Run, findings: Findings) -> str:
    """Add the findings about ports, and return what was tried."""
    inventory = run.inventory
    listeners = run.read(read_listeners, CLOUD_HOSTS, name="ports", allow_missing=True)
    findings += _without_answer(listeners.missing)
    for name, found in listeners.items():
        known = settings_of(inventory.hosts[name], Care).known_ports
        findings += [(name, problem) for problem in find_undeclared(inventory, name, found, known)]

    positions = reach.plan_positions(inventory, dict(listeners))
    attempts = 0
    for position in positions:
        results = run.read(
            bind(reach.connect, position=position), hosts(position.host), name=f"from {position.title}", allow_missing=True
        )
        findings += _without_answer(results.missing)
        for connections in results.values():
            findings += reach.judge(inventory, position, connections)
            attempts += len(position.targets)
    titles: Sequence[str] = list(dict.fromkeys(position.title for position in positions))
    return f"Tried {attempts} connections from {join_words(titles)}." if titles else "No other host could try the ports."


def _audit_settings(run: Run, findings: Findings) -> str:
    """Add the findings of the Security Guide, and return its score."""
    controllers = run.read(guide.run_checklist, CONTROLLER, name="Security Guide", allow_missing=True)
    findings += _without_answer(controllers.missing)
    for name, outcomes in controllers.items():
        findings += [(name, problem) for problem in guide.find_problems(outcomes)]
        return guide.describe_score(outcomes)
    return "The checks of the Security Guide did not run."


def _without_answer(missing: Mapping[str, str]) -> Findings:
    return [(host, HealthProblem("severe", "host", f"Not checked: {why}")) for host, why in missing.items()]
