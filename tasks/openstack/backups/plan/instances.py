"""Instances that were created, deleted, moved, resized, rebuilt, started or stopped after the backup."""

from collections.abc import Collection, Mapping

from nornir_stack import join_words
from nornir_stack.tasks.openstack.backups.guests import Guest
from nornir_stack.tasks.openstack.backups.plan.changes import Changes, InstanceChange
from nornir_stack.tasks.openstack.backups.records import Instance, Records
from nornir_stack.tasks.openstack.ceph import pools

_WITH_GUEST = frozenset({"active", "stopped", "paused", "suspended", "rescued", "resized", "error"})


def plan_instances(changes: Changes, records: Records, guests: Mapping[str, Guest]) -> None:
    """Give each guest an instance that describes it."""
    for guest in guests.values():
        instance = records.instances.get(guest.id)
        if instance is None:
            _adopt(changes, records, guest)
        elif instance.task != "deleting" and instance.state != "soft-delete":  # the owner's wish is older than the backup
            _follow(changes, records, instance, guest)


def _adopt(changes: Changes, records: Records, guest: Guest) -> None:
    project = records.owner(guest.project)
    state = "stopped" if guest.state == "off" else guest.state
    image = {**records.images.get(guest.image, {}), **guest.hardware}
    is_taken = guest.number in records.numbers or any(change.number == guest.number for change in changes.instances)
    number = 0 if is_taken else guest.number
    changes.instances.append(InstanceChange(guest=guest, project=project, state=state, image=image, is_new=True, number=number))
    where = f"in the project {records.projects[project]}"
    if project != guest.project:
        where += ", because the backup does not have its own project"
    changes.warnings.append(
        f"The instance {guest.name} ({guest.id}) was created after the backup. It is now {where}. It has lost its floating IP and"
        f" its metadata, and has the default security group. If it is not needed, run `openstack server delete {guest.id}`."
    )
    if guest.is_live and not number:  # a start renames the guest too
        changes.warnings.append(
            f"The instance {guest.name} ({guest.id}) has different names in Nova and libvirt, so a rescue or a resize can fail."
            f" Run `openstack server reboot --hard {guest.id}`, which renames the guest."
        )


def _follow(changes: Changes, records: Records, instance: Instance, guest: Guest) -> None:
    differences = []
    if guest.host != instance.host:
        differences.append(f"the node {guest.host}")
    if guest.flavor != instance.flavor:
        differences.append(f"the flavor {guest.flavor.name}")
    if differences:
        changes.reallocated.append(instance.id)
    state = _choose_state(instance, guest, is_unchanged=not differences)
    if state != instance.state or instance.task:
        differences.append(f"the state {state}")
    image = None
    # An instance that returns from the shelf has the ID of a deleted snapshot in its definition.
    if guest.image != instance.image and guest.image in records.images:
        image = {**records.images[guest.image], **guest.hardware}
        differences.append(f"the image {guest.image}")
    if differences:
        changes.instances.append(InstanceChange(guest=guest, project=instance.project, state=state, image=image))
        changes.notes.append(f"The instance {instance.name} ({instance.id}) now has {join_words(differences)}.")


def _choose_state(instance: Instance, guest: Guest, *, is_unchanged: bool) -> str:
    if instance.state == "resized" and is_unchanged:  # the owner can still confirm it
        return instance.state
    if guest.state != "off":
        return guest.state
    return instance.state if instance.state in {"active", "error"} else "stopped"


def plan_missing_guests(
    changes: Changes, records: Records, guests: Mapping[str, Guest], disks: Collection[str], survivors: Collection[str]
) -> None:
    """Keep off the instances that their surviving node no longer has, or that have lost their root volume."""
    roots = [(device.instance, device.volume) for device in records.block_devices if device.is_root]
    rootless = {instance for instance, volume in roots if (instance, volume) in changes.old_block_devices}
    for instance in records.instances.values():
        if instance.id in guests or instance.task == "deleting":
            continue
        title, delete = f"The instance {instance.name} ({instance.id})", f"`openstack server delete {instance.id}`"
        has_disk = not instance.image or f"{pools.INSTANCES}/{instance.id}_disk" in disks
        is_gone = instance.host in survivors and instance.state in _WITH_GUEST
        if instance.id in rootless or is_gone or (instance.host and not has_disk):
            _keep_volumes(changes, records, instance)
        if instance.id in rootless:
            if instance.state in _WITH_GUEST:
                changes.stopped.append(instance.id)
            changes.warnings.append(
                f"{title} cannot start, because its root volume is lost or attached to another instance. Run {delete}."
            )
        elif is_gone and has_disk:
            changes.stopped.append(instance.id)
            warning = f"{title} was deleted or shelved after the backup. It has been restored, and is stopped."
            if instance.image:
                warning += (
                    " Its root disk is from the backup. If it was shelved, its newer data are in an image that only Ceph has."
                )
            changes.warnings.append(
                f"{warning} Start it with `openstack server start {instance.id}`, or run {delete}, which keeps its volumes."
            )


def _keep_volumes(changes: Changes, records: Records, instance: Instance) -> None:
    """Make it safe to delete an instance. Its volumes may have current data, because it was shelved or its owner has kept them."""
    for device in records.block_devices:
        pair = (device.instance, device.volume)
        if device.instance == instance.id and pair not in changes.old_block_devices:
            changes.kept_volumes.append(pair)
