"""`ceph.replace_disk` and `ceph.replace_host`: give up a part of the cluster, and let `ceph.deploy` create its successor."""

from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from nornir.core.task import Task

from nornir_stack import Check, Node, RefusedError, Result, Run, Selector, Survey, bind, chain, format_size, hosts, sh
from nornir_stack.tasks.ceph.cluster.members import Members, cluster_members, loss_blockers
from nornir_stack.tasks.ceph.cluster.monitors import monitor_state
from nornir_stack.tasks.ceph.deploy import check_disks, check_hosts, complete_cluster, require_hosts_admitted
from nornir_stack.tasks.ceph.health.problems import NO_ANSWER
from nornir_stack.tasks.ceph.health.state import cluster_state
from nornir_stack.tasks.ceph.osds.choose_disks import FILE, HostStorage, check_storage, list_disks_to_wipe
from nornir_stack.tasks.ceph.osds.erase import erase_old_disk
from nornir_stack.tasks.ceph.settings import CEPH, COPY_SECONDS, count_copies
from nornir_stack.tasks.ceph.space_limits import BACKFILLFULL
from nornir_stack.tasks.ceph.users.clients import CEPH_COMMAND
from nornir_stack.tasks.ceph.users.derived_keys import derive_uuid

# Without --force, Ceph refuses as long as the lost copies are not replaced. On three hosts, only the successor can do that.
_PURGE = 'ceph --connect-timeout=20 osd down "$1" && ceph --connect-timeout=20 osd purge "$1" --force'
_CONTINUE = "If an interrupted run has removed it, run ceph.deploy, which creates the successor."


@chain("ceph.replace_disk", hosts=CEPH)
def replace_disk(run: Run, *, osd: int, confirm: str = "") -> None:
    """Replace the disk or the file of an OSD by what the inventory declares now.

    A running OSD first moves its data to the new one, so this also works with a single copy. An OSD that is down is given up only if
    the others have all data. The chain ends when all data have their copies again. The disk of a running OSD is then
    overwritten with zeros.

    Args:
        osd: The number of the OSD, as `ceph.status` prints it.
        confirm: The token that the refusal printed. Necessary if the new disk is not empty: all its data are deleted.
    """
    storage = check_hosts(run)
    require_hosts_admitted(run)
    asked, members = _read_members(run)
    owner = next((host for host in storage.values() if host.find(osd)), None)
    known = members.osds.get(osd)
    if known is None and owner is None:
        run.warn([f"Ceph does not have osd.{osd}. {_CONTINUE}"])
    elif known and known.is_up and owner:
        _replace_running_osd(run, osd, owner, storage=storage, members=members, asked=asked, confirm=confirm)
    else:
        run.refuse(loss_blockers(members, [osd]) if known else [])
        remaining = {name: _without(host, osd) for name, host in storage.items()}
        for host in remaining.values():
            check_storage(host, derive_uuid(run.inventory, "fsid"))
        list_disks_to_wipe(remaining, confirm)
        run.explain([f"osd.{osd} is down, and the other OSDs have all data. Ceph gives it up, and copies the data again."])
        # A disk that is down may not take writes, and the new copies must not wait for it. Without `known`, a run was interrupted.
        _remove(run, osd, asked, owner, is_known=known is not None, erase=known is None)
        _deploy_successor(run, confirm)


def _replace_running_osd(
    run: Run, osd: int, owner: HostStorage, *, storage: Survey[HostStorage], members: Members, asked: Selector, confirm: str
) -> None:
    """Create the new OSD first, and remove the old one when it is empty."""
    (old,) = (own for own in owner.osds if own.number == osd)
    if owner.declares(old):  # it may be the successor, because Ceph uses a free number again
        complete_cluster(run, storage, confirm)
        run.conclude(f"osd.{osd} runs on {owner.name}, and the inventory declares its place ({old.place}). So it stays.")
        return
    run.refuse(space_blockers(owner, members))
    run.explain([f"osd.{osd} on {owner.name} moves its data to the other OSDs, and then leaves."])
    complete_cluster(run, storage, confirm)
    if members.osds[osd].weight:
        run.stage("move the data", [bind(empty_osd, osd=osd)], asked)
    is_empty = Check(bind(is_safe_to_destroy, osd=osd), partial(_copy_problems, osd=osd), asked, timeout=COPY_SECONDS)
    run.stage("empty", [], asked, after=is_empty)
    _remove(run, osd, asked, owner, is_known=True, erase=True)
    run.conclude(f"osd.{osd} has left Ceph. Its old place ({old.place} on {owner.name}) is no longer in use.")


@chain("ceph.replace_host", hosts=CEPH)
def replace_host(run: Run, *, host: str, confirm: str = "") -> None:
    """Give up the monitor and the OSDs of a lost host, and create those of its successor.

    Install Debian on the host again, or replace it in the inventory by another one. The chain refuses unless the other hosts have all
    data. It ends when all data have their copies again.

    Args:
        host: The name of the lost host.
        confirm: The token that the refusal printed. Necessary if a new disk is not empty: all its data are deleted.
    """
    storage = check_disks(run, confirm)
    require_hosts_admitted(run)
    asked, members = _read_members(run)
    monitors = run.read(monitor_state, CEPH, name="monitors").require_all()

    present = {osd.number for declared in storage.values() for osd in declared.osds}
    osds = [number for number, osd in members.osds.items() if osd.host in members.crush_names(host) and number not in present]
    has_lost_monitor = host in members.monitors and not (host in monitors and monitors[host].has_data)
    if has_lost_monitor and members.monitors[host]:
        raise RefusedError(f"The monitor of {host} still runs. Turn that host off, and run this command again.")
    run.refuse(loss_blockers(members, osds))
    if host not in storage and host not in members.monitors and not osds:
        run.warn([f"Ceph does not have a host {host}. {_CONTINUE}"])
        return
    if has_lost_monitor or osds:
        run.explain([f"Ceph gives up what {host} had. The other hosts have all data."])
        run.stage("give up", [bind(forget_host, host=host, osds=osds, monitor=has_lost_monitor)], asked)
    _deploy_successor(run, confirm)


def _read_members(run: Run) -> tuple[Selector, Members]:
    """Return a host that reaches the monitors, and the members. Refuse if the inventory has too few hosts for the copies."""
    states = run.read(cluster_state, CEPH, name="hosts", allow_missing=True)
    name = next((name for name, state in states.items() if state.health), None)
    if name is None:
        raise RefusedError(NO_ANSWER, run="ceph.deploy")
    if count_copies(run.inventory) < states[name].copies:
        raise RefusedError(f"Ceph keeps {states[name].copies} copies, each on another host. Declare the new host first.")
    members = run.read(cluster_members, hosts(name), name="members").require_all()
    return hosts(name), members[name]


def _deploy_successor(run: Run, confirm: str) -> None:
    if run.dry_run:  # the deployment would still find the old members
        run.explain(["Then ceph.deploy creates the monitors and OSDs that are missing."])
    else:
        complete_cluster(run, check_hosts(run), confirm)


def _remove(run: Run, osd: int, asked: Selector, owner: HostStorage | None, *, is_known: bool, erase: bool) -> None:
    """Remove an OSD. Its files go last, so that they exist as long as Ceph might want them."""
    if owner:
        run.stage("stop", [bind(stop_osd, osd=osd)], hosts(owner.name))
    if is_known:
        run.stage("give up", [bind(purge_osd, osd=osd)], asked)
    if owner:
        old = owner.find(osd)
        if erase and old and old.place != FILE and not owner.declares(old):
            erase_old_disk(run, owner.name, old)
        run.stage("delete", [bind(delete_osd_folder, osd=osd)], hosts(owner.name))


def _without(host: HostStorage, osd: int) -> HostStorage:
    """Return the storage of a host as it will be without an OSD."""
    leaving = host.find(osd)
    if leaving is None:
        return host
    host = replace(host, osds=tuple(other for other in host.osds if other != leaving))
    return replace(host, allocated=0, free=host.free + host.allocated) if leaving.place == FILE else host


def space_blockers(host: HostStorage, members: Members) -> list[str]:
    """Report that the declared places of a host cannot take its data. Ceph would stop moving them halfway."""
    used = sum(members.osds[osd.number].used for osd in host.osds if osd.number in members.osds)
    room = (host.file_size + sum(disk.size for disk in host.disks.values())) * BACKFILLFULL
    if used < room:
        return []
    data, capacity = format_size(used, precisely=True), format_size(room, precisely=True)
    return [f"{host.name} has {data} of data, but its declared disks take only {capacity}. Declare more."]


def empty_osd(task: Task, *, osd: int) -> None:
    """Let Ceph move the data of an OSD to the others. The OSD serves them until then."""
    node = Node(task)
    # Not `osd out`, which can leave data in place for good in a small cluster (Ceph's manual, "Adding/Removing OSDs").
    words = ("osd", "crush", "reweight", f"osd.{osd}", "0")
    node.change(*CEPH_COMMAND, *words, description=f"move the data away from osd.{osd}", idempotent=True)


def is_safe_to_destroy(task: Task, *, osd: int) -> Result[bool]:
    """Ask Ceph whether an OSD has no data that the cluster needs."""
    node = Node(task)
    return node.result(node.read(*CEPH_COMMAND, "osd", "safe-to-destroy", str(osd), exit_codes=None).ok)


def _copy_problems(answers: Survey[bool], *, osd: int) -> list[str]:
    if answers and all(answers.values()):
        return []
    return [*answers.missing_problems(), f"osd.{osd} still has data. `ceph status` on a host of Ceph shows the progress."]


def stop_osd(task: Task, *, osd: int) -> None:
    """Stop an OSD that Ceph does not need, and disable its start at boot."""
    node = Node(task)
    node.change(
        "systemctl", "disable", "--now", "--", f"ceph-osd@{osd}.service", description=f"stop osd.{osd}", idempotent=True
    )


def purge_osd(task: Task, *, osd: int) -> None:
    """Remove a stopped OSD and its key from the cluster."""
    Node(task).change(sh(_PURGE, str(osd)), description=f"remove osd.{osd} from Ceph", idempotent=True)


def delete_osd_folder(task: Task, *, osd: int) -> None:
    """Delete the folder of a removed OSD. It has the file of that OSD, or only a link to its disk."""
    Node(task).change("rm", "-rf", "--one-file-system", "--", f"/var/lib/ceph/osd/ceph-{osd}", idempotent=True)


def forget_host(task: Task, *, host: str, osds: Sequence[int], monitor: bool) -> None:
    """Remove the OSDs of a lost host from the cluster. With `monitor`, also remove its manager and its monitor."""
    node = Node(task)
    for osd in osds:
        purge_osd(task, osd=osd)
    if monitor:
        node.change(*CEPH_COMMAND, "auth", "rm", f"mgr.{host}", description=f"remove the key of mgr.{host}", idempotent=True)
        node.change(*CEPH_COMMAND, "mon", "rm", host, description=f"remove the monitor {host}", idempotent=True)
