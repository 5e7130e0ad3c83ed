"""Plan for members that a recovery gave up.

A bootstrap keeps the cluster UUID, and gives new commits the seqnos that a lost member may have used for others. Galera compares only
UUID and seqno, so it would accept that member with its old rows. The other members therefore exclude it until its data is set aside.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace

from nornir_stack import Survey, join_words
from nornir_stack.tasks.galera.planning.components import primary_components, unknown_state_problems
from nornir_stack.tasks.galera.planning.member import Exclusion, Member, Position
from nornir_stack.tasks.galera.planning.plan import Blocked, Readmit, RecoverPositions


def merge_exclusions(exclusions: Iterable[Exclusion]) -> tuple[Exclusion, ...]:
    """Return each exclusion once. It has ended if any copy says so, because a host may have been off at that time."""
    merged: dict[Exclusion, Exclusion] = {}
    for exclusion in exclusions:
        key = replace(exclusion, has_ended=False)
        if exclusion.has_ended or key not in merged:
            merged[key] = exclusion
    return tuple(sorted(merged.values()))


def known_exclusions(seen: Survey[Member], *, ending: Iterable[str] = ()) -> tuple[Exclusion, ...]:
    """Return the exclusions that any member has recorded. Those of the members `ending` have ended."""
    recorded = [exclusion for member in seen.values() for exclusion in member.exclusions]
    for host in ending:
        recorded += [replace(exclusion, has_ended=True) for exclusion in recorded if _concerns(exclusion, host, seen)]
    return merge_exclusions(recorded)


def given_up_members(seen: Survey[Member], lost: Sequence[str] = ()) -> list[str]:
    """List the given-up members that answer and are not declared lost."""
    in_force = [exclusion for exclusion in known_exclusions(seen) if not exclusion.has_ended]
    return [host for host in seen if host not in lost and any(_concerns(exclusion, host, seen) for exclusion in in_force)]


def _concerns(exclusion: Exclusion, host: str, seen: Survey[Member]) -> bool:
    """Return whether an exclusion is that of a host. A host may have a new name, or the address of a former member."""
    has_address = host in seen and not seen[host].primary and seen[host].node_address == exclusion.address
    return exclusion.name == host or has_address


def given_up_problems(seen: Survey[Member], lost: Sequence[str] = ()) -> list[str]:
    """Name the given-up members that answer again."""
    return [
        f"The cluster was restarted without {host}, so {host} may have other rows. galera.recover gives it a full copy."
        for host in given_up_members(seen, lost)
    ]


def members_to_give_up(seen: Survey[Member], lost: Sequence[str], position: Position) -> tuple[str, ...]:
    """List the lost members that may have commits which a cluster at this position does not have."""
    return tuple(host for host in lost if host not in seen or not _is_contained(seen[host].position, position))


def _is_contained(position: Position, history: Position) -> bool:
    return position.is_known and position.uuid == history.uuid and position.seqno <= history.seqno


def plan_readmission(
    seen: Survey[Member], lost: Sequence[str], keep: str | None = None
) -> Blocked | Readmit | RecoverPositions | None:
    """Plan the return of given-up members. Do this before positions are compared, because their seqnos mean other commits.

    Args:
        keep: The member whose data the operator chose to keep. If it is a given-up one, all others get its data.
    """
    returning = given_up_members(seen, lost)
    if not returning:
        return None
    if unknown := unknown_state_problems(seen, lost):
        return Blocked(" ".join(unknown))
    others = [host for host in seen if host not in lost and host not in returning]
    if keep is not None:
        return _plan_choice(seen, returning, others, keep=keep, lost=lost)
    return _plan_without_choice(seen, returning, others, lost=lost)


def _plan_without_choice(
    seen: Survey[Member], returning: Sequence[str], others: Sequence[str], *, lost: Sequence[str]
) -> Blocked | Readmit | RecoverPositions:
    has_primary = any(seen[host].primary for host in others)
    crashed = tuple(host for host in others if seen[host].needs_wsrep_recover)
    if crashed and not has_primary:
        reason = f"{join_words(crashed)} did not stop cleanly, and may have gone on without {join_words(returning)}."
        return RecoverPositions(crashed, (reason,), ("If so, a given-up member gets a full copy.",))
    if others and not lost and not has_primary and not _has_gone_on(seen, others):
        return Readmit(tuple(returning), (), (f"The cluster has no new commits since it gave up {join_words(returning)}.",))
    discard = _with_data(seen, returning)
    if doubtful := [host for host in discard if not _is_superseded(seen, host, others)]:
        positions = "; ".join(f"{host}: {seen[host].position}" for host in (*doubtful, *others))
        return Blocked(
            f"The cluster was restarted without {join_words(doubtful)}, but the data there may be what you need ({positions})."
            " Nothing was changed. Choose the data to keep: galera.recover keep_data_of=HOST."
        )
    reason = f"The cluster was restarted without {join_words(returning)}. Only a full copy makes the data there equal again."
    return Readmit(tuple(returning), discard, (reason,))


def _plan_choice(
    seen: Survey[Member], returning: Sequence[str], others: Sequence[str], *, keep: str, lost: Sequence[str]
) -> Blocked | Readmit:
    if not seen[keep].has_data:
        return Blocked(f"keep_data_of={keep}: {keep} has no data. Name another member, or omit the option.")
    reason = f"The operator chose to keep the data of {keep}."
    if keep in others:
        return Readmit(tuple(returning), _with_data(seen, returning), (reason,))
    replaced = [host for host in (*others, *returning) if host != keep]
    return Readmit(tuple(returning), _with_data(seen, replaced), (reason,), gives_up=tuple(lost))


def _has_gone_on(seen: Survey[Member], others: Sequence[str]) -> bool:
    """Return whether these members may have commits from after the exclusions. They have none if the bootstrap failed."""
    seqno = min(exclusion.seqno for exclusion in known_exclusions(seen) if not exclusion.has_ended)
    return any(not seen[host].position.is_known or seen[host].position.seqno > seqno for host in others)


def _with_data(seen: Survey[Member], hosts: Sequence[str]) -> tuple[str, ...]:
    return tuple(host for host in hosts if seen[host].has_data)


def _is_superseded(seen: Survey[Member], host: str, others: Sequence[str]) -> bool:
    """Return whether other members have the history that went on without `host`, and `host` has not started its own."""
    for component in primary_components(seen):
        if host in component and not set(component) & set(others):
            return False
    uuids = {seen[other].position.uuid for other in others if not seen[other].position.is_undefined}
    position = seen[host].position
    return bool(uuids) and (position.is_undefined or position.uuid in uuids)
