"""`monitoring.deploy`: exporters on all hosts, and Prometheus with alert rules."""

from nornir_stack import Check, Run, chain, shell_hosts
from nornir_stack.tasks.galera.door import DB, first_synced, member_status
from nornir_stack.tasks.loadbalancer.door import deploy_loadbalancer, require_vrrp_secrets
from nornir_stack.tasks.monitoring.alertmanager import alertmanager, check_receivers
from nornir_stack.tasks.monitoring.exporters import exporter_account, mysqld_exporter, node_exporter, open_exporter_ports
from nornir_stack.tasks.monitoring.prometheus import prometheus, target_problems, target_status
from nornir_stack.tasks.monitoring.settings import MONITORING

_SCRAPE_SECONDS = 150.0  # Prometheus reads new targets within a minute, and asks each once a minute by default.


@chain("monitoring.deploy", hosts=shell_hosts)
def deploy(run: Run) -> None:
    """Monitor all hosts with Prometheus, and send alerts.

    Hosts get node_exporter, and members of the Galera cluster also mysqld_exporter. HAProxy has its own exporter. Exporters answer
    only the hosts with the role `monitoring`. These get Prometheus with alert rules, and Alertmanager. Both ask for a login.
    What others set up stays.
    """
    require_vrrp_secrets(run.inventory)
    run.stage("receivers", [check_receivers], MONITORING)
    run.stage("exporters", [open_exporter_ports, node_exporter], shell_hosts)
    run.include(_create_account())
    run.stage("MariaDB exporter", [mysqld_exporter], DB)
    run.include(deploy_loadbalancer())
    targets_answer = Check(target_status, target_problems, MONITORING, timeout=_SCRAPE_SECONDS)
    run.stage("Prometheus", [prometheus, alertmanager], MONITORING, after=targets_answer)


@chain("database account", hosts=DB)
def _create_account(run: Run) -> None:
    """Create the exporter's account on one Synced member. Without a cluster, there is nothing to do."""
    members = run.read(member_status, DB, name="members", allow_missing=True)
    if members.hosts:
        run.stage("write", [exporter_account], first_synced(members))
