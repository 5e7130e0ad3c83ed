"""`site.backup`: save all that is needed to rebuild the cloud."""

import time
from collections.abc import Mapping
from dataclasses import astuple, replace
from urllib.parse import urlsplit

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import CommandError, Node, RefusedError, Result, Run, StoppedError, Survey, bind, chain, hosts, write_own_file
from nornir_stack.inventory import addresses_of
from nornir_stack.tasks.galera.door import is_copy_bucket, plan_embedded_backup
from nornir_stack.tasks.openstack.door import (
    CONTROLLER,
    check_saved_cloud,
    check_silent_hosts,
    choose_disks,
    cloud_settings,
    compute_ids,
    get_topology,
    missing_data_blockers,
    service_files,
)
from nornir_stack.tasks.site.backups.catalog import MANIFEST, SEAL, Identity, Manifest, StoreContents, describe_backup, locate
from nornir_stack.tasks.site.backups.detect_copy import declared_place, signs_of_a_copy
from nornir_stack.tasks.site.backups.disks import remove_snapshots, save_disks, snapshot_disks
from nornir_stack.tasks.site.backups.expiry import expire_backups
from nornir_stack.tasks.site.backups.files import DATABASE_FOLDER, remove_work_folder, save_databases, save_files
from nornir_stack.tasks.site.backups.host_state import HostState, host_state
from nornir_stack.tasks.site.backups.keyless import save_keyless_hosts
from nornir_stack.tasks.site.backups.seals import Place, Seal
from nornir_stack.tasks.site.backups.space import check_reserve, require_space
from nornir_stack.tasks.site.backups.store import (
    KEYLESS_HOSTS,
    SAVED_HOSTS,
    Store,
    get_store,
    present_repository,
    read_backups,
    read_from,
    require_whole_cloud,
    run_restic,
    seal_keys,
    store_contents,
)
from nornir_stack.tasks.site.backups.store_access import open_store, protect_store
from nornir_stack.tasks.site.list_backups import DAMAGE_REMEDY, FAILED_CHECK, failed_check
from nornir_stack.tasks.site.settings import BackupSettings
from nornir_stack.tasks.storage.door import LAST_BACKUP, LastBackup, keep_versions
from nornir_stack.tasks.vm.door import HYPERVISORS, machine_of
from nornir_stack.text import join_words, require_confirmation

_NETWORK_FILE_SYSTEMS = frozenset({"nfs", "cifs", "smb2"})  # as `stat -f` calls them
_SAVE_MANIFEST = 'printf %s "$2" | restic backup --tag "$1" --stdin --stdin-filename manifest.json'
_SAVE_SEAL = 'echo complete | restic backup --tag "$1" --stdin --stdin-filename seal'
_TAKE_OVER = "This cloud looks like a copy for a test, which must not write to {}. If the original is gone for good, take over its store."


@chain("site.backup", hosts=SAVED_HOSTS | HYPERVISORS)
def backup(run: Run, *, confirm: str = "") -> None:
    """Back up the whole cloud while it runs: databases, keys, configuration, images, objects, volumes and instances.

    The inventory names the store (`site_backup`): a folder, another host, or a bucket. restic encrypts the data with a password that
    is derived from the secret of the cloud, and sends only what the store does not have yet. A disk is saved from a snapshot, so it
    looks as after a power cut. Expired backups are deleted first. One of three machines may be down, unless it has the store.

    Args:
        confirm: The token that a refusal printed. Necessary once if the cloud was restored at other addresses, as a copy for a test is.
    """
    inventory = run.inventory
    get_topology(inventory)  # both raise for a cloud of another shape
    run.refuse(own_bucket_blockers(inventory, get_store(inventory)))
    require_whole_cloud(run, SAVED_HOSTS)
    states = run.read(host_state, SAVED_HOSTS, name="hosts", allow_missing=True)
    store = get_store(inventory, down=states.missing)
    run.refuse(silent_host_blockers(states, inventory, store))
    controllers = [host for host in CONTROLLER.resolve(inventory) if host in states]
    check_saved_cloud(run, hosts(*controllers))
    run.refuse(unready_blockers(states, controllers[0]))
    if states.missing:
        check_silent_hosts(run, states.missing)

    contents = open_store(run, hosts(*states))
    if contents is None:
        run.refuse(vanished_store_blockers(store, states))
        contents = StoreContents(is_begun=False)
    run.refuse(contents.unreadable)  # restic would fail, and the expiry would misjudge their backups
    run.include(_save_cloud(states, store, contents, controller=controllers[0], confirm=confirm))

    # restic does not send data again that its index lists, so damage in the store reaches new backups too.
    run.stage("check", [check_structure], hosts(store.manager))
    if read_from(run, store.manager, failed_check, name="last check"):
        run.refuse([f"The last check of {store} has failed, so this backup may be damaged too. Run site.verify_backups."])
    saved = (read_from(run, store.manager, store_contents, name="result") or StoreContents()).trusted
    is_elsewhere = _is_elsewhere(run, store)
    if not is_elsewhere:
        run.warn([f"{store} is lost with the machine. Set 'host' or 'bucket' under 'site_backup' in the inventory."])
    record = LastBackup(is_elsewhere=is_elsewhere, store=str(store), label=saved[-1].label if saved else "")
    run.stage("record", [bind(record_backup, record=record)], hosts(*states))
    if saved and is_elsewhere:
        run.conclude(f"The cloud is saved in {store} as {describe_backup(saved[-1])}.")
    elif saved:
        run.conclude(f"The cloud has no backup off its machines. {store} has {describe_backup(saved[-1])}.")


def own_bucket_blockers(inventory: Inventory, store: Store) -> list[str]:
    """Refuse a bucket in the cloud's own S3. No restore could read it, and each backup would contain the earlier ones."""
    virtual_ips = get_topology(inventory).virtual_ips
    if store.bucket and urlsplit(store.bucket.url).hostname in {name.lower() for name in astuple(virtual_ips)}:
        return [f"{store} is in the cloud that it would save. Name another place under 'site_backup'."]
    return []


def silent_host_blockers(states: Survey[HostState], inventory: Inventory, store: Store) -> list[str]:
    """Name the hosts without an answer, unless the others have all their data and the store."""
    blockers = missing_data_blockers(inventory, states)
    if blockers or store.host not in states.missing:
        return blockers
    remedy = "Start it, or set another 'host' or a 'bucket' under 'site_backup'."
    return [*states.missing_problems(), f"{store.host} has the store. {remedy}"]


def unready_blockers(states: Mapping[str, HostState], controller: str) -> list[str]:
    """Refuse to save a cloud that is not complete. Its backup would be the newest one."""
    if any(state.restore_label for state in states.values()):
        return ["A restore of this cloud has not ended. Run site.restore to continue it."]
    if not states[controller].is_deployed:
        return [f"{controller} has no cloud. Run site.deploy_cloud, or site.restore if it had one."]
    return []


def vanished_store_blockers(store: Store, states: Mapping[str, HostState]) -> list[str]:
    """Refuse to create a store where one has been. Its disk may not be mounted."""
    witnesses = [host for host, state in states.items() if state.last_store == str(store)]
    if not witnesses:
        return []
    remedy = f"Mount its disk. To begin a new store, delete {LAST_BACKUP} on {join_words(witnesses)}."
    return [f"{store} had backups, but is empty now. {remedy}"]


@chain("save", hosts=SAVED_HOSTS)
def _save_cloud(
    run: Run, states: Survey[HostState], store: Store, contents: StoreContents, *, controller: str, confirm: str
) -> None:
    """Store all parts of a backup, and the manifest last. `controller` is one that runs."""
    manager, running = hosts(store.manager), hosts(*states)
    run.stage("leftovers", [remove_work_folder], running)
    databases = plan_embedded_backup(run, DATABASE_FOLDER)
    plan, comparison = databases.plan, databases.comparison
    identity = Identity(label=plan.label.partition("-")[0], origin=plan.origin, timeline=databases.timeline)
    place = declared_place(run.inventory)
    if signs := signs_of_a_copy(contents.backups, timeline=identity.timeline, place=place):
        require_confirmation(confirm, _TAKE_OVER.format(store), signs)
    _prepare_store(run, store, contents, identity)
    run.stage("old snapshots", [remove_snapshots], manager)
    try:
        run.include(databases.steps)
        # Disks are chosen afterwards, so that the backup has the disk of each resource in its databases.
        projects = cloud_settings(run.inventory, BackupSettings).projects
        instances, disks = choose_disks(run, projects, controller=controller, ceph_host=store.manager)
        require_space(run, store, disks)
        run.stage("snapshots", [bind(snapshot_disks, disks=tuple(disks))], manager)
        run.stage("files", [bind(save_files, identity=identity)], running - KEYLESS_HOSTS)
        save_keyless_hosts(run, running, identity, manager=store.manager)
        run.stage("send databases", [bind(save_databases, identity=identity)], hosts(plan.member))
        run.stage("disks", [bind(save_disks, disks=disks, identity=identity)], manager)
    except StoppedError:
        if store.host:
            run.stage("reserve", [check_reserve], hosts(store.host), always=True)
        raise
    finally:
        run.stage("remove snapshots", [remove_snapshots], manager, always=True)
        run.stage("clean up", [remove_work_folder], running, always=True)
    manifest = build_manifest(run.inventory, states, instances, database_backup=plan.label)
    if states.missing:
        known = read_from(run, controller, compute_ids, name="compute nodes")
        manifest = replace(manifest, compute_ids={**known, **manifest.compute_ids})
    run.stage("manifest", [bind(save_manifest, identity=identity, manifest=manifest, place=place)], manager)
    if store.host:
        run.stage("protect", [protect_store], hosts(store.host))
    run.refuse(comparison.backup_doubts(plan.member))
    run.warn(comparison.describe_differences())


def _prepare_store(run: Run, store: Store, contents: StoreContents, identity: Identity) -> None:
    """Make room, and begin the repository of a new secret. A full store or the lock of a killed run would stop each backup."""
    if store.bucket:
        has_rclone = is_copy_bucket(run.inventory, store.bucket)
        keep_versions(run, store.manager, store.bucket, prefix=f"{store.name}/", has_rclone=has_rclone)
    run.stage("repository", [unlock_store if contents.is_begun else create_store], hosts(store.manager))
    expire_backups(run, store, origin=identity.origin)


def build_manifest(
    inventory: Inventory, states: Mapping[str, HostState], instances: dict[str, str], *, database_backup: str
) -> Manifest:
    """Describe the hosts as a restore expects them. `save_manifest` adds the parts."""
    mounts = {}
    for host, state in states.items():
        folders = tuple(f"{path}/" for path in service_files(inventory, inventory.hosts[host]).paths)
        mounts[host] = [mount for mount in state.mounts if f"{mount}/".startswith(folders)]
    return Manifest(
        database_backup=database_backup,
        controller=get_topology(inventory).controller,
        compute_ids={host: state.compute_id for host, state in states.items() if state.compute_id},
        mounts=mounts,
        instances=instances,
    )


def _is_elsewhere(run: Run, store: Store) -> bool:
    """Tell whether the store survives the loss of any machine of the cloud."""
    inventory = run.inventory
    machines = {machine_of(inventory, host) for host in SAVED_HOSTS.resolve(inventory)}
    if store.bucket:
        own_names = set()
        for name, host in inventory.hosts.items():
            if machine_of(inventory, name) in machines:
                own_names |= {name, host.hostname, *map(str, addresses_of(host))}
        return urlsplit(store.bucket.url).hostname not in own_names
    if machine_of(inventory, store.host) not in machines:
        return True
    return read_from(run, store.host, store_file_system, name="file system") in _NETWORK_FILE_SYSTEMS


def store_file_system(task: Task) -> Result[str]:
    """Show the type of the file system that has the store."""
    node = Node(task)
    return node.result(node.read("stat", "-f", "-c", "%T", "--", get_store(task.nornir.inventory).folder).text)


def create_store(task: Task) -> None:
    """Create the repository of the present secret."""
    node = Node(task)
    inventory = task.nornir.inventory
    repository = present_repository(inventory)
    run_restic(node, "restic init", description=f"create the store {get_store(inventory).describe(repository)}")
    if not node.dry_run:
        node.remove_file(FAILED_CHECK)  # of the store that was here before


def unlock_store(task: Task) -> None:
    """Remove the lock of a killed run. restic removes only locks whose process has ended."""
    node = Node(task)
    run_restic(node, "restic unlock", description="remove old locks of the store")


def save_manifest(task: Task, *, identity: Identity, manifest: Manifest, place: Place) -> None:
    """Complete a backup with the list of the parts that have arrived, and seal it."""
    node, inventory = Node(task), task.nornir.inventory
    complete = replace(manifest, parts=list(_arrived_parts(node, identity)))
    run_restic(node, _SAVE_MANIFEST, identity.tags(MANIFEST), complete.as_json(), description="save the manifest")
    snapshots = [locate(snapshot)[1] for snapshot in _arrived_parts(node, identity).values()]
    seal = Seal(time=int(time.time()), place=place, snapshots=snapshots)
    run_restic(node, _SAVE_SEAL, seal.sign(identity.tags(SEAL), seal_keys(inventory)[-1]), description="seal the backup")


def _arrived_parts(node: Node, identity: Identity) -> Mapping[str, str]:
    """Return the parts of a backup in the present repository. Raise RefusedError if it has none."""
    contents = read_backups(node) or StoreContents()
    for backup in contents.backups:
        is_same = backup.tags(SEAL) == identity.tags(SEAL)
        if is_same and backup.repository == present_repository(node.inventory):
            return backup.parts
    if node.dry_run:
        return {}
    raise RefusedError(f"{node.name}: the parts of {identity.label} have disappeared from the store. Run site.backup again.")


def check_structure(task: Task) -> None:
    """Let restic check that the store has all files of its backups, with their lengths. This reads no disks and no objects.

    Raises:
        RefusedError: The check has failed.
    """
    node = Node(task)
    try:
        run_restic(node, "restic --no-lock check", description="check the files of the store")
    except CommandError as error:
        raise RefusedError(f"{node.name}: {error}\nThe new backup may be damaged. {DAMAGE_REMEDY}") from None


def record_backup(task: Task, *, record: LastBackup) -> None:
    """Note the last backup, for `maintenance.check_health`, and so that its loss does not go unnoticed."""
    node = Node(task)
    node.make_directory(LAST_BACKUP.rpartition("/")[0])
    write_own_file(node, LAST_BACKUP, record.format_record())
