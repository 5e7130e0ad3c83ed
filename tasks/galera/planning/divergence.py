"""Compare cluster UUIDs, positions and databases: would a member lose data if it joined?"""

from collections.abc import Sequence

from nornir_stack import Survey
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.text import format_utc, join_words

_CHOOSE = "Choose the data to keep: galera.recover keep_data_of=HOST."


def split_brain_message(seen: Survey[Member], groups: Sequence[Sequence[str]]) -> str:
    """Describe several Primary components with their positions."""
    sides = "; ".join(f"{join_words(group)} ({seen[group[0]].position})" for group in groups)
    return f"Split brain. Separate Primary components: {sides}. {_CHOOSE}"


def data_loss_on_join(seen: Survey[Member], group: Sequence[str], lost: Sequence[str] = ()) -> dict[str, str]:
    """Find the members that would lose data if they joined `group`. Map each to a sentence that says what it would lose."""
    newest = max(group, key=lambda host: seen[host].position.seqno)
    ahead = seen[newest].position
    databases = {name for host in group for name in seen[host].databases}
    losses: dict[str, str] = {}
    for host, member in seen.items():
        if host in group or host in lost:
            continue
        here = member.position
        if not here.is_undefined and here.uuid != ahead.uuid:
            losses[host] = f"{host} ({here}) has another cluster UUID than {newest} ({ahead}). Joining would erase its data."
        elif here.is_known and here.seqno > ahead.seqno:
            losses[host] = f"{host} ({here}) is ahead of {newest} ({ahead}). Joining would erase its latest transactions."
        elif here.is_undefined and (own := [name for name in member.databases if name not in databases]):
            losses[host] = f"{host} has databases that {newest} does not have: {join_words(own)}. Joining would erase them."
    return losses


def group_by_cluster_uuid(seen: Survey[Member], hosts: Sequence[str]) -> dict[str, list[str]]:
    """Map each cluster UUID to its members, most advanced first. Members without a UUID are in no group."""
    groups: dict[str, list[str]] = {}
    for host in hosts:
        if not seen[host].position.is_undefined:
            groups.setdefault(seen[host].position.uuid, []).append(host)
    return {uuid: sorted(names, key=lambda host: -seen[host].position.seqno) for uuid, names in groups.items()}


def diverged_message(seen: Survey[Member], groups: dict[str, list[str]]) -> str:
    """Describe members with different cluster UUIDs, with the seqno and the last write of the most advanced in each group."""
    sides = "; ".join(f"{join_words(names)}: {uuid} up to {_format_seqno(seen[names[0]])}" for uuid, names in groups.items())
    return f"The members have different cluster UUIDs ({sides}). Nothing was changed. {_CHOOSE}"


def _format_seqno(member: Member) -> str:
    written = member.grastate.written if member.grastate else None
    when = f", grastate.dat of {format_utc(written, with_seconds=False)} UTC" if written else ""
    return f"{member.position.seqno}{when}"


def no_uuid_message(seen: Survey[Member], owners: Sequence[str]) -> str:
    """Describe a cluster in which `owners` have databases, but no member has a cluster UUID."""
    names = join_words(sorted({name for host in owners for name in seen[host].databases}))
    positions = [f"{host} {found}" for host in owners if (found := seen[host].recovered_position) and found.is_known]
    known = f"Recovered positions: {', '.join(positions)}. " if positions else ""
    return (
        f"No member has a cluster UUID, but there are databases on {join_words(owners)} ({names}). {known}"
        f"Nothing was changed. Restore a backup, or choose the data to keep: galera.recover keep_data_of=HOST."
    )
