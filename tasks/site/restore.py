"""`site.restore`: rebuild a lost control VM, or the whole cloud on empty machines."""

from collections.abc import Mapping, Sequence

from nornir.core.task import Task

from nornir_stack import DeviceClient, LibvirtClient, Node, OpenStackClient, Result, Run, bind, chain, hosts
from nornir_stack.tasks.galera.door import RestoreRequest, restore_galera
from nornir_stack.tasks.openstack.door import (
    CLOUD,
    CLOUD_DB,
    COMPUTE,
    CONTROLLER,
    CloudRestore,
    convert_restored_cloud,
    deploy_declared_services,
    finish_restore,
    get_topology,
    remove_old_passwords,
)
from nornir_stack.tasks.site.backups.catalog import (
    DATABASES,
    DISK,
    FILES,
    PACKED,
    Backup,
    Manifest,
    choose_backup,
    describe_backup,
)
from nornir_stack.tasks.site.backups.disks import list_disks, remove_snapshots, restore_disks
from nornir_stack.tasks.site.backups.files import OLD_SYSTEM, check_saved_driver, fetch_databases, restore_files
from nornir_stack.tasks.site.backups.host_state import (
    BEGUN,
    HAS_DATABASES,
    HAS_FILES,
    HostState,
    host_state,
    mark_restore,
    unmark_restore,
)
from nornir_stack.tasks.site.backups.integrity import (
    backup_problems,
    interruption_warnings,
    loss_problems,
    refuse_with_alternative,
)
from nornir_stack.tasks.site.backups.keyless import restore_keyless_hosts, set_archives_aside
from nornir_stack.tasks.site.backups.restore_plan import (
    alive_blockers,
    begun_label,
    host_blockers,
    missing_host_warnings,
    mixed_backup_blockers,
    stopped_warnings,
    with_earlier_systems,
)
from nornir_stack.tasks.site.backups.store import (
    KEYLESS_HOSTS,
    SAVED_HOSTS,
    backup_manifest,
    get_store,
    read_from,
    require_whole_cloud,
)
from nornir_stack.tasks.site.backups.store_access import open_store
from nornir_stack.tasks.site.deploy_cloud import check_site, deploy_databases, deploy_storage
from nornir_stack.tasks.site.list_backups import read_contents
from nornir_stack.tasks.vm.door import HYPERVISORS, VMS, deploy_machines

_CORE = CONTROLLER | CLOUD_DB
_START_SECONDS = 300.0  # Nova starts the instances of a node one after the other
_READ_SECONDS = 60.0


@chain("site.restore", hosts=((HYPERVISORS | SAVED_HOSTS) - VMS) | CLOUD, needs=[DeviceClient, LibvirtClient, OpenStackClient])
def restore(run: Run, *, backup: str = "", confirm: str = "") -> None:
    """Rebuild the cloud from a backup of `site.backup`: a lost control VM, or everything on empty machines.

    The chain needs the inventory, the secret of the cloud and the store. Users, projects, networks, floating IPs, images, volumes
    and instances come back with their IDs, and the instances that ran start again. Guests and disks that have survived keep their
    newer data, and the chain corrects the databases to agree with them. It refuses if the controller or the database still has data.
    It first reads all data that it needs. If some are missing or damaged, it refuses, and names the newest backup that is whole. At
    the end it lists what it could not restore. After a failure, run it again: it continues where it ended. An instance with an error
    gets a hard reboot, even if it had that error before.

    Args:
        backup: The label of a backup, as `site.list_backups` shows it. By default, the newest one.
        confirm: The token that a refusal printed. Necessary if a new disk of Ceph is not empty: all its data are deleted.
    """
    inventory = run.inventory
    store = get_store(inventory)
    require_whole_cloud(run, SAVED_HOSTS | CLOUD)
    # The VMs may not exist yet, so the hosts are checked twice.
    states = run.read(host_state, SAVED_HOSTS, name="hosts", allow_missing=True)
    run.refuse(alive_blockers(states, _CORE.resolve(inventory)))
    untried_kvm = check_site(run, confirm)
    chosen = _choose_whole_backup(run, states, backup or begun_label(states))
    manifest = read_from(run, store.manager, bind(backup_manifest, backup=chosen), name="manifest")
    _check_hosts(run, states, chosen, manifest)
    controller_files = FILES + manifest.controller
    has_files = manifest.controller in states and states[manifest.controller].restore_phase == HAS_DATABASES
    if controller_files in chosen.parts and not has_files:
        saved_driver = bind(check_saved_driver, snapshot=chosen.parts[controller_files])
        run.read(saved_driver, hosts(store.manager), name="network driver").require_all()
    run.explain([f"Restore from {store} the backup {describe_backup(chosen)}."])

    deploy_machines(run, untried_kvm)
    states = run.read(host_state, SAVED_HOSTS, name="hosts").require_all()
    _check_hosts(run, states, chosen, manifest)
    deploy_storage(run, confirm)
    if states[manifest.controller].restore_phase == HAS_DATABASES:  # a service may have run, so the data are never replaced
        deploy_databases(run)
    else:
        _restore_data(run, states, chosen, manifest)
    deploy_declared_services(run)
    _check_resources(run, manifest)
    remove_old_passwords(run, OLD_SYSTEM)
    run.stage("mark as complete", [unmark_restore], SAVED_HOSTS)
    run.conclude(f"The cloud is restored from the backup {chosen.label}. Run site.backup when you have checked it.")


def _choose_whole_backup(run: Run, states: Mapping[str, HostState], label: str) -> Backup:
    """Return the backup with this label, or the newest one, after all needed data were read. Never take an older one instead."""
    store = get_store(run.inventory)
    contents = read_contents(run, store)
    unneeded = _unneeded_parts(run, states, contents.complete)
    if label not in [backup.label for backup in contents.complete]:
        if problems := loss_problems(store, contents, states):
            refuse_with_alternative(run, store, problems, contents.complete, unneeded=unneeded)
        run.warn(interruption_warnings(contents))
    chosen = choose_backup(contents.backups, label)
    if problems := backup_problems(run, store, chosen, unneeded=unneeded):
        others = [backup for backup in contents.complete if backup != chosen and backup.origin == chosen.origin]
        refuse_with_alternative(run, store, problems, others, unneeded=unneeded)
    completed = with_earlier_systems(chosen, contents.trusted, SAVED_HOSTS.resolve(run.inventory))
    # An earlier /etc is only a help, so its damage does not stop the restore.
    if completed != chosen and not backup_problems(run, store, completed, unneeded={*unneeded, *chosen.parts}):
        return completed
    return chosen


def _unneeded_parts(run: Run, states: Mapping[str, HostState], backups: Sequence[Backup]) -> set[str]:
    """Return the parts that the restore leaves in the store: the disks that Ceph has, or all if the data are in place."""
    controller = states.get(get_topology(run.inventory).controller)
    if controller and controller.restore_phase == HAS_DATABASES:
        return {part for backup in backups for part in backup.parts}
    manager = get_store(run.inventory).manager
    if manager not in states or not (states[manager].is_deployed or states[manager].restore_label):
        return set()
    # If Ceph does not answer, all disks are read.
    disks = run.read(list_disks, hosts(manager), name="disks in Ceph", allow_missing=True).get(manager, ())
    return {DISK + disk for disk in disks}


def _check_hosts(run: Run, states: Mapping[str, HostState], backup: Backup, manifest: Manifest) -> None:
    run.refuse(alive_blockers(states, _CORE.resolve(run.inventory)))
    run.refuse(mixed_backup_blockers(states, backup.label))
    run.refuse(host_blockers(states, manifest, get_topology(run.inventory).controller))


def _restore_data(run: Run, states: Mapping[str, HostState], backup: Backup, manifest: Manifest) -> None:
    """Put disks, files and databases in place, and let them agree with what has survived, before any service starts."""
    inventory = run.inventory
    survivors = [host for host in COMPUTE.resolve(inventory) if states[host].has_survived]
    cloud = CloudRestore.read(run, survivors)
    open_store(run, SAVED_HOSTS)
    empty = [host for host, state in states.items() if not state.has_survived and state.restore_phase in {"", BEGUN}]
    # Before the first disk, so that a later run cannot add the disks of another backup.
    run.stage("mark as begun", [bind(mark_restore, label=backup.label, phase=BEGUN)], hosts(*empty))
    cloud.create_pools(run)
    manager = get_store(inventory).manager
    run.stage("disks", [remove_snapshots, bind(restore_disks, disks=backup.disks)], hosts(manager))
    keyless = KEYLESS_HOSTS.resolve(inventory)
    for host, uuid in manifest.compute_ids.items():
        gets_files = FILES + host in backup.parts or (host in keyless and PACKED + FILES + host in backup.parts)
        if host in empty and not gets_files:  # it was down during the backup, or had fewer roles
            cloud.restore_identity(run, host, uuid)
    set_archives_aside(run, hosts(*empty), backup.parts)
    restore_keyless_hosts(run, hosts(*empty), backup.parts, manager=manager)
    has_files = bind(mark_restore, label=backup.label, phase=HAS_FILES)
    run.stage("mark files", [has_files], hosts(*empty) & KEYLESS_HOSTS)
    run.stage("files", [bind(restore_files, parts=backup.parts), has_files], hosts(*empty) - KEYLESS_HOSTS)
    cloud.reset_clients(run)

    member = CLOUD_DB.resolve(inventory)[0]
    run.stage("fetch databases", [bind(fetch_databases, snapshot=backup.parts[DATABASES])], hosts(member))
    run.include(_restore_databases(manifest.database_backup))
    convert_restored_cloud(run)
    deploy_databases(run)
    controller = next(host for host in CONTROLLER.resolve(inventory) if FILES + host in backup.parts)
    cloud.reconcile(run, controller)
    run.stage("mark databases", [bind(mark_restore, label=backup.label, phase=HAS_DATABASES)], CONTROLLER)


@chain("restore databases", hosts=CLOUD_DB)
def _restore_databases(run: Run, label: str) -> None:
    restore_galera(run, RestoreRequest(backup=label, backup_first=False))


def _check_resources(run: Run, manifest: Manifest) -> None:
    """Compare the restored databases with Ceph and with the compute nodes, and start what Nova could not."""
    run.warn(missing_host_warnings(manifest, SAVED_HOSTS.resolve(run.inventory)))
    expected = finish_restore(run, ceph_host=get_store(run.inventory).manager)
    wait = bind(wait_for_instances, expected=expected).with_timeout(_START_SECONDS + _READ_SECONDS)
    states = run.read(wait, COMPUTE, name="instances", allow_missing=True)
    run.warn(stopped_warnings(expected, states))
    run.explain([f"A host that was empty has its old /etc in {OLD_SYSTEM}, for anything that you had added by hand."])


def wait_for_instances(task: Task, *, expected: Mapping[str, str]) -> Result[HostState]:
    """Wait until those of these instances run that belong to this compute node. Return its state, even if they do not."""
    node = Node(task)
    own = {uuid for uuid, host in expected.items() if host == node.name}
    state = node.wait_until(
        "the instances run",
        lambda: host_state(task).value,
        lambda state: own <= set(state.running),
        timeout=_START_SECONDS,
        pause=3.0,
        check=False,
    )
    return node.result(state)
