"""The steps that each reboot of a machine with VMs or instances has."""

from collections.abc import Collection
from dataclasses import replace

from nornir_stack import Chain, Run, Survey, bind, hosts
from nornir_stack.tasks.ceph.door import CEPH, has_noout, set_noout
from nornir_stack.tasks.maintenance.outage.resume_note import UNIT, Outage, resume_at_boot, write_note
from nornir_stack.tasks.maintenance.patching.pending_updates import PatchState
from nornir_stack.tasks.maintenance.patching.upgrade_host import reboot_after_exit, reboot_host
from nornir_stack.tasks.maintenance.resume import end_outage
from nornir_stack.tasks.vm.door import active_vms, shut_down_vms

BY_HAND = "Run maintenance.shutdown, reboot {}, and run maintenance.startup."


def is_agreed(run: Run, machine: str, effect: str, agreed: Collection[str]) -> bool:
    """Ask whether a machine may reboot with this effect, unless it is one of `agreed`. Warn if it may not."""
    if machine in agreed or run.ask(f"{effect}\nReboot {machine} now?"):
        run.explain([effect])
        return True
    run.warn([f"{effect} To reboot {machine}, run maintenance.patch nodes={machine} reboot=yes."])
    return False


def with_state_before(run: Run, outage: Outage, before: Survey[PatchState]) -> Outage:
    """Add what must be as before when the outage ends: Ceph's flag, and the failed units. Also add the present boot."""
    if ceph_hosts := (hosts(*outage.hosts) & CEPH).resolve(run.inventory):
        flags = run.read(has_noout, hosts(ceph_hosts[0]), name="flags of Ceph", allow_missing=True).require_all()
        if not flags[ceph_hosts[0]]:
            outage = replace(outage, ceph_host=ceph_hosts[0])
    failed_units = []
    for host, state in before.items():
        failed_units += [f"{host}:{unit}" for unit in state.failed_units]
    return replace(outage, failed_units=failed_units, boot_id=before[outage.machine].boot_id)


def read_vms(run: Run, machine: str) -> dict[str, str]:
    """Return the VMs that are on, each with its kind. Raise RefusedError if the machine does not tell."""
    return run.read(active_vms, hosts(machine), name="VMs", allow_missing=True).require_all()[machine]


def run_outage(run: Run, outage: Outage, steps: Chain) -> None:
    """Run steps that stop a machine. The first Ctrl-C does not interrupt them."""
    unfinished = f"Parts of {outage.machine} may be stopped. Run maintenance.resume."
    run.include(Chain(outage.machine, steps, uninterruptible=True, unfinished=unfinished))


def leave_note(run: Run, outage: Outage, *, is_this_machine: bool) -> None:
    """Store on the machine what is about to stop, so that any later run can start it all again."""
    machine = hosts(outage.machine)
    if is_this_machine:
        run.stage("continue at boot", [bind(resume_at_boot, outage=outage)], machine)
    run.stage("write note", [bind(write_note, outage=outage)], machine)


def stop_vms(run: Run, outage: Outage) -> None:
    """Tell Ceph to wait for the machine, and shut down its VMs."""
    if outage.ceph_host:
        run.stage("set noout", [bind(set_noout, wanted=True)], hosts(outage.ceph_host))
    run.stage("stop VMs", [bind(shut_down_vms, vms=outage.vms)], hosts(outage.machine))


def stop_vms_and_reboot(run: Run, outage: Outage, *, is_this_machine: bool) -> None:
    """Shut down the VMs, reboot, and start everything again. This machine does the last step by itself."""
    machine = hosts(outage.machine)
    stop_vms(run, outage)
    if is_this_machine:
        run.stage("reboot", [reboot_after_exit], machine)
        result = f"Read the result with `journalctl -u {UNIT}`. If that run fails, run maintenance.resume."
        run.warn([f"{outage.machine} reboots after this command, and then starts everything again. {result}"])
        return
    run.stage("reboot", [bind(reboot_host, always=True)], machine)
    if not run.dry_run:  # it has stopped nothing
        run.include(end_outage(outage=outage))
