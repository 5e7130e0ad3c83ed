"""Tell a cloud that was restored after a loss from a copy for a test, which must not write to the store. No host is contacted."""

from collections.abc import Sequence
from uuid import UUID

from nornir.core.inventory import Inventory

from nornir_stack.tasks.openstack.door import get_topology
from nornir_stack.tasks.site.backups.catalog import Backup
from nornir_stack.tasks.site.backups.seals import Place
from nornir_stack.tasks.site.backups.store import SAVED_HOSTS
from nornir_stack.tasks.vm.door import machine_of
from nornir_stack.text import join_words

_UUID_EPOCH_SECONDS = 12219292800  # from 1582 to 1970. A UUID of version 1 counts from then, in steps of 100 ns (RFC 9562)


def declared_place(inventory: Inventory) -> Place:
    """Return where the cloud of this inventory runs."""
    machines = {machine_of(inventory, host) for host in SAVED_HOSTS.resolve(inventory)}
    addresses = sorted(inventory.hosts[machine].hostname or machine for machine in machines)
    return Place(public=get_topology(inventory).virtual_ips.public_address, machines=tuple(addresses))


def signs_of_a_copy(backups: Sequence[Backup], *, timeline: str, place: Place) -> list[str]:
    """List the signs that the newest sealed backup is from another cloud that may still run. Each restore begins a timeline."""
    sealed = [(backup.seal, backup) for backup in backups if backup.seal]
    if not sealed:
        return []
    seal, newest = max(sealed, key=lambda pair: pair[0].time)
    if newest.timeline == timeline:
        return []
    signs = []
    if not place.overlaps(seal.place):
        machines = join_words(seal.place.machines)
        signs.append(f"The backup {newest.label} is from a cloud at {seal.place.public}, on {machines}.")
    first = min(other.time for other, backup in sealed if backup.timeline == newest.timeline)
    if first < _beginning(timeline) < seal.time:
        signs.append(f"The original has stored the backup {newest.label} after this cloud was restored.")
    return signs


def _beginning(timeline: str) -> float:
    """Return when Galera created this UUID, in seconds since 1970."""
    return UUID(timeline).time / 1e7 - _UUID_EPOCH_SECONDS
