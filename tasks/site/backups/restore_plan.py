"""Decide whether a restore may run, and what it has left out. No host is contacted."""

from collections.abc import Collection, Iterable, Mapping, Sequence
from dataclasses import replace

from nornir_stack.tasks.site.backups.catalog import PACKED, SYSTEM, Backup, Manifest
from nornir_stack.tasks.site.backups.host_state import HostState
from nornir_stack.text import join_words, shorten_list


def alive_blockers(states: Mapping[str, HostState], core: Collection[str]) -> list[str]:
    """Refuse to overwrite a cloud. `core` has the controller and the members of Galera."""
    alive = [host for host in core if host in states and states[host].has_survived]
    if not alive:
        return []
    blocker = (
        f"The cloud still has its data on {join_words(alive)}, and a restore never overwrites a cloud. To repair it, run"
        f" site.deploy_cloud. To give it up, install {join_words(alive)} again, or delete a VM with vm.delete, and run site.restore again."
    )
    return [blocker]


def begun_label(states: Mapping[str, HostState]) -> str:
    """Return the backup of an interrupted restore, or ''."""
    return next((state.restore_label for state in states.values() if state.restore_label), "")


def mixed_backup_blockers(states: Mapping[str, HostState], label: str) -> list[str]:
    """Refuse to continue a restore with another backup."""
    begun = [host for host, state in states.items() if state.restore_label not in {"", label}]
    if not begun:
        return []
    other = states[begun[0]].restore_label
    return [
        f"A restore of {other} has begun on {join_words(begun)}. Continue with backup={other}, or install these hosts again."
    ]


def host_blockers(states: Mapping[str, HostState], manifest: Manifest, controller: str) -> list[str]:
    """Name the hosts that do not fit the backup."""
    blockers = []
    if manifest.controller != controller:
        blockers.append(f"The controller of the backup is called {manifest.controller}. Use this name in the inventory.")
    for host, state in states.items():
        if state.compute_id and state.compute_id != manifest.compute_ids.get(host, state.compute_id):
            blockers.append(f"{host} is a compute node of another cloud than that of the backup. Install it again.")
        # Otherwise the data would fill the system disk, and be hidden when the disk is mounted.
        unmounted = [path for path in manifest.mounts.get(host, ()) if path not in state.mounts]
        if unmounted and not state.has_survived:
            blockers.append(f"{host}: the backup is from a disk at {join_words(unmounted)}. Mount one there.")
    return blockers


def missing_host_warnings(manifest: Manifest, declared: Collection[str]) -> list[str]:
    """Name the hosts of the backup that the inventory does not have."""
    saved = _system_parts(manifest.parts)
    return [
        f"Not restored: the host {host}, because the inventory does not have it. Its instances stay down, and its objects are missing."
        for host in saved
        if host not in declared
    ]


def stopped_warnings(expected: Collection[str], states: Mapping[str, HostState]) -> list[str]:
    """Name the instances that ran at the time of the backup and do not run now."""
    running = {uuid for state in states.values() for uuid in state.running}
    stopped = [uuid for uuid in expected if uuid not in running]
    if not stopped:
        return []
    return [f"These instances have not started: {shorten_list(stopped)}. Try: openstack server reboot --hard ID"]


def with_earlier_systems(backup: Backup, backups: Sequence[Backup], hosts: Collection[str]) -> Backup:
    """Add the last saved /etc of each host that was down during a backup. `backups` has the oldest one first."""
    parts = dict(backup.parts)
    for earlier in reversed(backups):
        if earlier.origin == backup.origin and earlier.label < backup.label:
            missing = set(hosts) - set(_system_parts(parts))
            parts |= {name: earlier.parts[name] for host, name in _system_parts(earlier.parts).items() if host in missing}
    return replace(backup, parts=parts)


def _system_parts(parts: Iterable[str]) -> dict[str, str]:
    """Return the hosts whose /etc is among these parts, each with the name of its part."""
    return {part.partition(SYSTEM)[2]: part for part in parts if part.startswith((SYSTEM, PACKED + SYSTEM))}
