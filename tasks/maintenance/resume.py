"""`maintenance.resume`: start what `maintenance.patch` or `maintenance.stop_machine` stopped with a machine."""

from collections.abc import Collection
from functools import partial

from nornir_stack import Chain, Check, OpenStackClient, Run, Stage, Survey, bind, chain, hosts, shell_hosts
from nornir_stack.tasks.ceph.door import CEPH, ceph_service_problems, ceph_state, set_noout
from nornir_stack.tasks.galera.door import DB, recover_galera
from nornir_stack.tasks.maintenance.outage.resume_note import Outage, delete_note, read_note
from nornir_stack.tasks.maintenance.patching.pending_updates import PatchState, patch_state
from nornir_stack.tasks.maintenance.patching.upgrade_host import useless_reboot_problems, wait_for_boot
from nornir_stack.tasks.maintenance.power import start_services
from nornir_stack.tasks.maintenance.role_hooks import upkeep_in
from nornir_stack.tasks.maintenance.service_state import service_state
from nornir_stack.tasks.openstack.door import CLOUD, INSTANCES, full_redundancy, instances_run, refill_nodes
from nornir_stack.tasks.system.door import boot_seconds
from nornir_stack.tasks.vm.door import start_vms

_MACHINES = shell_hosts - INSTANCES
_RETURN_SECONDS = 900.0  # for Ceph
_SETTLE_SECONDS = 120.0


@chain("maintenance.resume", hosts=_MACHINES, needs=[OpenStackClient])
def resume(run: Run) -> None:
    """Return a machine to service: start its VMs, services and instances, and check them.

    Run this when a machine has booted after maintenance.stop_machine. maintenance.patch does it by itself, unless its run failed or
    was interrupted. This command installs nothing and reboots nothing.
    """
    notes = run.read(read_note, _MACHINES, name="interrupted reboots", allow_missing=True)
    outages = [outage for outage in notes.values() if outage]
    for outage in outages:
        run.include(end_outage(outage=outage))
    if outages:
        run.conclude(" ".join(f"These run again: {outage}." for outage in outages))
        return
    run.refuse(notes.describe_missing(host, "When it has booted, run maintenance.resume again.") for host in notes.unreachable)
    run.conclude("Nothing is stopped for a reboot.")


def left_out_blockers(run: Run, outage: Outage) -> list[str]:
    """Name the hosts that the outage needs, but on which the run skips all stages."""
    needed = hosts(*outage.hosts) | (hosts(*outage.instance_hosts) & DB)
    if outage.instances or outage.disabled_nodes:
        needed |= CLOUD
    return [f"The run leaves out {host}. Remove its 'skip', or do not use --limit." for host in run.left_out(needed)]


@chain("resume", hosts=hosts())
def end_outage(run: Run, *, outage: Outage) -> None:
    """Start everything in the reverse order of its stop. What systemd and libvirt have started at boot stays as it is."""
    machine, stopped = hosts(outage.machine), hosts(*outage.hosts)
    run.refuse(left_out_blockers(run, outage))
    if outage.vms:
        run.stage("start VMs", [bind(start_vms, vms=outage.vms)], machine)
    if run.dry_run:
        run.warn([f"These would start, and a dry run cannot read them before: {outage}. Run maintenance.resume."])
        run.stage("delete note", [delete_note], machine)
        return
    run.stage("wait for hosts", [wait_for_boot], stopped)
    if (stopped & CEPH).resolve(run.inventory):
        timeout = boot_seconds(run.inventory, outage.hosts, _RETURN_SECONDS)
        run.stage("wait for Ceph", [], machine, after=Check(ceph_state, ceph_service_problems, CEPH, timeout=timeout))
    if outage.ceph_host:
        run.stage("unset noout", [bind(set_noout, wanted=False)], hosts(outage.ceph_host))
    services = run.read(service_state, stopped, name="start").require_all()
    start_services(run, services)
    if outage.in_turn:
        _return_to_service(run, outage.hosts)
    _start_instances(run, outage)

    # The note goes before the last checks. Otherwise one instance that cannot start would block all later patching.
    run.stage("delete note", [delete_note], machine)
    if outage.instances:
        run.stage("check instances", [], CLOUD, after=instances_run(outage.instances, timeout=_SETTLE_SECONDS))
    no_failures = Check(patch_state, partial(unit_problems, known=outage.failed_units), stopped, timeout=_SETTLE_SECONDS)
    run.stage("check services", [wait_for_boot], hosts(outage.machine, *outage.instance_hosts), after=no_failures)
    if outage.in_turn:
        run.stage("wait for redundancy", [], machine, after=full_redundancy(run.inventory))
    states = run.read(patch_state, stopped, name="after the reboot").require_all()
    if outage.boot_id and states[outage.machine].boot_id != outage.boot_id:
        run.refuse(useless_reboot_problems(states))


def _return_to_service(run: Run, stopped: Collection[str]) -> None:
    """Give clients to the database member and to the load balancer again. The machine may not have rebooted."""
    stages: list[Stage] = []
    for upkeep, members in reversed(upkeep_in(run.inventory).values()):
        stages += [stage for name in members if name in stopped for stage in upkeep.rejoin(name)]
    if stages:
        run.include(Chain("return to service", *stages))


def _start_instances(run: Run, outage: Outage) -> None:
    """Wait for the cloud, start the instances, and then a database cluster that consists of them."""
    refill_nodes(run, outage.compute_nodes, enable=outage.disabled_nodes, start=outage.instances)
    if members := (hosts(*outage.instance_hosts) & DB).resolve(run.inventory):
        run.stage("wait for members", [wait_for_boot], hosts(*members))
        run.include(recover_galera())


def unit_problems(survey: Survey[PatchState], *, known: Collection[str]) -> list[str]:
    """List the units that have failed, except the `known` ones (`HOST:UNIT`)."""
    problems = survey.missing_problems()
    for host, state in survey.items():
        failed = [unit for unit in state.failed_units if f"{host}:{unit}" not in known]
        problems += [f"{host}: {unit} failed. Read its log: journalctl -u {unit}." for unit in failed]
    return problems
