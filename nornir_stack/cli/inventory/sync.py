"""The command `inventory sync`: compare the instances of the cloud with the inventory."""

from collections.abc import Iterator
from typing import Any

from nornir_stack import exit_codes
from nornir_stack.cli.open_inventory import open_inventory
from nornir_stack.cli.output import print_line
lazy from nornir_stack.execution.host_runner import survey
lazy from nornir_stack.inventory.writer import format_yaml
lazy from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD
lazy from nornir_stack.tasks.openstack.nova.instances.declared import declared_instances
lazy from nornir_stack.tasks.openstack.nova.undeclared_instances import CloudInstance, InstanceDrift, compare_instances


def show_drift(folder: str) -> int:
    """Print the instances that are not declared, and those that are missing. Change nothing. The exit code is 3 if there are any.

    Raises:
        UsageError: The inventory does not have exactly one cloud.
        RefusedError: The cloud does not answer.
    """
    with open_inventory(folder) as nr:
        declared = len(declared_instances(nr.inventory))
        found = survey(nr, compare_instances, CLOUD)
    found.require_all()
    lines = [line for drift in found.values() for line in format_drift(drift)]
    print_line("\n".join(lines or [f"The cloud has all declared instances ({declared}), and no others."]))
    return exit_codes.WARNINGS if lines else 0


def format_drift(drift: InstanceDrift) -> Iterator[str]:
    """Describe the differences. Instances that are not declared are shown as entries for hosts.yaml."""
    if drift.missing:
        yield f"Declared, but not in the cloud: {', '.join(drift.missing)}"
        yield "  Create them: nornir-stack run nova.deploy_instances"
    if drift.undeclared:
        yield f"In the cloud, but not declared: {', '.join(each.name for each in drift.undeclared)}"
        yield "  Keep them: add these lines to hosts.yaml"
        if ours := [each.name for each in drift.undeclared if each.is_ours]:
            yield f"  Delete {', '.join(ours)}: nornir-stack run nova.delete_instances"
        yield f"\n{format_yaml({each.name: _entry(each) for each in drift.undeclared}).rstrip()}"


def _entry(instance: CloudInstance) -> dict[str, Any]:
    names = ("project", "image", "flavor", "keypair", "address", "floating_ip")
    found = {name: getattr(instance, name) for name in names if getattr(instance, name)}
    return {"groups": ["instance"], "data": {"instance": found}}
