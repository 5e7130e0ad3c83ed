"""Audit a cloud: its ports, and the checklist of the Security Guide."""

from collections.abc import Callable, Collection, Sequence

from nornir.core.inventory import Host

from nornir_stack import Run, bind, hosts, join_words
from nornir_stack.tasks.openstack.audit import reachable_ports, security_guide
from nornir_stack.tasks.openstack.audit.listeners import find_undeclared, read_listeners
from nornir_stack.tasks.openstack.existing.shape import refuse_other_shape
from nornir_stack.tasks.openstack.firewall.ports import CLOUD_HOSTS
from nornir_stack.tasks.openstack.topology import CONTROLLER, is_own_cloud
from nornir_stack.tasks.system.door import Finding, unchecked_hosts


def audit_cloud(run: Run, findings: list[Finding], known_ports: Callable[[Host], Collection[int]]) -> list[str]:
    """Add the findings about a cloud, and return what was tried. `known_ports` are those of programs outside the cloud."""
    if not CONTROLLER.resolve(run.inventory):
        return []
    if not is_own_cloud(run.inventory):
        return ["The ports and the Security Guide were not checked, because the cloud does not have our virtual IPs."]
    refuse_other_shape(run)  # its ports would differ from the declared ones
    return [_audit_ports(run, findings, known_ports), _audit_settings(run, findings)]


def _audit_ports(run: Run, findings: list[Finding], known_ports: Callable[[Host], Collection[int]]) -> str:
    """Add the findings about ports, and return what was tried."""
    inventory = run.inventory
    listeners = run.read(read_listeners, CLOUD_HOSTS, name="ports", allow_missing=True)
    findings += unchecked_hosts(listeners.missing)
    for name, found in listeners.items():
        known = known_ports(inventory.hosts[name])
        findings += find_undeclared(inventory, name, found, known)

    positions = reachable_ports.plan_positions(inventory, dict(listeners))
    attempts = 0
    for position in positions:
        results = run.read(
            bind(reachable_ports.connect, position=position),
            hosts(position.host),
            name=f"from {position.title}",
            allow_missing=True,
        )
        findings += unchecked_hosts(results.missing)
        for connections in results.values():
            findings += reachable_ports.judge(inventory, position, connections)
            attempts += len(position.targets)
    titles: Sequence[str] = list(dict.fromkeys(position.title for position in positions))
    return f"Tried {attempts} connections from {join_words(titles)}." if titles else "No other host could try the ports."


def _audit_settings(run: Run, findings: list[Finding]) -> str:
    """Add the findings of the Security Guide, and return its score."""
    controllers = run.read(security_guide.run_checklist, CONTROLLER, name="Security Guide", allow_missing=True)
    findings += unchecked_hosts(controllers.missing)
    for name, outcomes in controllers.items():
        findings += security_guide.find_problems(name, outcomes)
        return security_guide.describe_score(outcomes)
    return "The checks of the Security Guide did not run."
