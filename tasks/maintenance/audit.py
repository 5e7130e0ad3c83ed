"""`maintenance.audit`: test whether the hosts are as closed as SECURITY.md promises."""

from nornir_stack import RefusedError, Run, chain, settings_of, shell_hosts
from nornir_stack.tasks.maintenance.check_health import format_table
from nornir_stack.tasks.maintenance.health.readable_secrets import readable_secrets
from nornir_stack.tasks.maintenance.settings import Care
from nornir_stack.tasks.monitoring.door import monitoring_ports
from nornir_stack.tasks.openstack.door import INSTANCES, audit_cloud
from nornir_stack.tasks.system.door import unchecked_hosts
from nornir_stack.text import advised_chain


@chain("maintenance.audit", hosts=shell_hosts)
def audit(run: Run) -> None:
    """Look for open doors: readable secrets on all hosts, and in a cloud also ports that the wrong clients reach.

    The audit compares the listening ports with the declared ones, connects to them from other hosts, from the network of the instances
    and from this machine, and runs the checklist of the OpenStack Security Guide. Nothing is changed. Exit code 1: a finding is
    severe, or a host did not answer. 3: there are only warnings. 0: no findings.
    """
    secrets = run.read(readable_secrets, shell_hosts - INSTANCES, name="secrets", allow_missing=True)
    findings = [finding for exposed in secrets.values() for finding in exposed]
    findings += unchecked_hosts(secrets.missing)
    summary = [f"Searched {len(secrets)} hosts for readable secrets."]
    summary += audit_cloud(
        run, findings, lambda host: {*settings_of(host, Care).known_ports, *monitoring_ports(run.inventory, host)}
    )

    rows = list(dict.fromkeys(findings))
    if severe := [text for severity, _, _, text in rows if severity == "severe"]:
        lines = format_table(sorted(rows, key=lambda row: row[0] != "severe"))
        remedy = next(filter(None, map(advised_chain, severe)), "")
        raise RefusedError("\n".join([f"The audit has {len(severe)} severe findings.", *lines, *summary]), run=remedy)
    lines = [f"{host}, {subject}: {text}" for _, host, subject, text in rows]
    run.warn(lines)
    run.explain(summary)
    run.conclude("The audit has only warnings." if lines else "The audit found nothing.")
