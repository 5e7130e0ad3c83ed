"""`maintenance.stop_machine`: switch off one of three machines, while the cloud goes on."""

from nornir_stack import OpenStackClient, Run, Survey, UsageError, chain, hosts, shell_hosts
from nornir_stack.tasks.maintenance.outage.reboot_in_turn import describe_interruption, leave_service, plan_turn
from nornir_stack.tasks.maintenance.outage.resume_note import Outage, read_note
from nornir_stack.tasks.maintenance.outage.steps import leave_note, run_outage, stop_vms
from nornir_stack.tasks.maintenance.patching.pending_updates import PatchState, patch_state
from nornir_stack.tasks.maintenance.power import power_off
from nornir_stack.tasks.openstack.door import CLOUD_HOSTS, full_redundancy, redundant_machines, require_machine


@chain("maintenance.stop_machine", hosts=CLOUD_HOSTS, needs=[OpenStackClient])
def stop_machine(run: Run, *, machine: str, interrupt: bool = False) -> None:
    """Switch off one of three machines for a repair. The cloud goes on working meanwhile.

    The chain waits until the other two could do without the machine. Its instances migrate, its control VM leaves the clusters, and
    Ceph waits for its disks instead of giving them up. When you have switched the machine on again, run maintenance.resume.

    Args:
        machine: The name of the machine.
        interrupt: Agree that other VMs on the machine stop with it, and so do its instances if they cannot migrate.
    """
    inventory = run.inventory
    if not redundant_machines(inventory):
        raise UsageError(
            "This cloud does not have three machines, so no other one would take its work. Run maintenance.shutdown."
        )
    require_machine(inventory, machine, for_vm="It stops with that machine, so name the machine.")
    before = _read_hosts(run, machine)
    run.stage("redundancy", [], hosts(machine), before=full_redundancy(inventory))

    outage, obstacles = plan_turn(run, machine, before, clusters=())
    effect = describe_interruption(outage, obstacles, CLOUD_HOSTS.resolve(inventory))
    if effect and not interrupt:
        run.refuse([f"{effect} To agree, add interrupt=yes."])
    run.explain([effect or f"The other machines take the work of {machine}."])
    steps = _switch_off(outage=outage, migrates=not obstacles)
    run_outage(run, outage, steps)
    run.conclude(f"{machine} is switching off. When it has booted again, run maintenance.resume.")


def _read_hosts(run: Run, machine: str) -> Survey[PatchState]:
    """Return the state of all hosts. Refuse if one is off or out of service already, or if the command would end with the machine."""
    notes = run.read(read_note, CLOUD_HOSTS, name="hosts")
    run.refuse(notes.describe_missing(host, "A machine stops only while all of them run.") for host in notes.missing)
    # A new note would not have what the first run has disabled, and so that would never return.
    resting = [host for host, outage in notes.items() if outage]
    run.refuse([f"{host} is still out of service. Run maintenance.resume first." for host in resting], run="maintenance.resume")

    before = run.read(patch_state, shell_hosts, name="services", allow_missing=True)
    run.refuse(before.describe_missing(host) for host in before.missing if host in notes)
    if before[machine].is_this_machine:
        run.refuse([f"This command runs on {machine}, and would end with it. Run it on another computer."])
    return before


@chain("stop", hosts=hosts())
def _switch_off(run: Run, *, outage: Outage, migrates: bool) -> None:
    """Leave service, and switch the machine off."""
    leave_note(run, outage, is_this_machine=False)
    leave_service(run, outage, migrates=migrates)
    stop_vms(run, outage)
    run.stage("power off", [power_off], hosts(outage.machine))
