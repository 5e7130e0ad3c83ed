"""Reboot the compute nodes that an operator has emptied."""

from collections.abc import Sequence

from nornir_stack import Cluster, Run, hosts
from nornir_stack.tasks.maintenance.patching.order_and_blockers import rank
from nornir_stack.tasks.maintenance.patching.pending_updates import patch_state
from nornir_stack.tasks.maintenance.patching.steps import patch_host, patch_member
from nornir_stack.tasks.openstack.door import COMPUTE, read_reboot_blockers, redundant_machines


def reboot_compute_nodes(run: Run, names: Sequence[str], stoppable: Sequence[str], clusters: Sequence[Cluster]) -> list[str]:
    """Reboot the compute nodes that need it, are disabled and have no instances.

    Of the others, return the machines of a redundant cloud, the `stoppable` ones, and the only node of a cloud, which cannot be
    drained. Warn about the rest.
    """
    redundant = redundant_machines(run.inventory)
    in_use = [host for host in names if host in redundant]
    others = [host for host in names if host not in redundant]
    if not others:
        return in_use
    blockers, warnings = read_reboot_blockers(run, others)
    survey = run.read(patch_state, hosts(*others), name="reboots").require_all()
    waiting = {host: state for host, state in survey.items() if state.outage_reason}
    if not waiting:
        return in_use
    run.warn(warnings)

    free = []
    for host, state in waiting.items():
        blocker = blockers[host]
        if not blocker:
            free.append(host)
        elif host in stoppable or COMPUTE.resolve(run.inventory) == (host,):
            in_use.append(host)
        else:
            drain = f"Run nova.drain_node node={host}, maintenance.patch nodes={host} and nova.add_node node={host}."
            stop = f"To stop its instances for the reboot instead, add accept={host}:instances."
            run.warn([f"{host}: reboot required ({state.outage_reason}), but {blocker}. {drain} {stop}"])
    free.sort(key=lambda host: rank(waiting[host]))
    run.explain([f"{host} has no instances and reboots. Run nova.add_node node={host} afterwards." for host in free])
    for host in free:
        patch_member(run, host, patch_host(host, waiting[host], reboot=True), clusters)
    return in_use
