"""Decide which members may join at the same time, and how they get their data."""

import re
from collections.abc import Sequence

from nornir_stack import Survey, join_words
from nornir_stack.tasks.galera.planning.member import UNDEFINED, Member
from nornir_stack.tasks.galera.planning.plan import StartPlan
from nornir_stack.tasks.galera.planning.upgrade_blockers import parse_version


def join_groups(plan: StartPlan, seen: Survey[Member]) -> list[tuple[str, ...]]:
    """Split the joiners into groups that start together, in their order.

    A group has fewer members than are Synced before it. So each joiner has a donor (LP 1947485), one member stays free for the writes,
    and the others keep their majority if the whole group fails. Only members without data are grouped: they have nothing to lose, and
    their SST takes longest.
    """
    if not _are_alike(seen):
        return [(name,) for name in plan.joiners]
    empty = {name for name in plan.joiners if seen[name].position == UNDEFINED and not seen[name].databases}
    synced = 1 if plan.target else sum(one.synced for name, one in seen.items() if name not in plan.joiners)
    groups: list[tuple[str, ...]] = []
    for name in plan.joiners:
        if groups and empty.issuperset(larger := (*groups[-1], name)) and len(larger) < synced + sum(map(len, groups[:-1])):
            groups[-1] = larger
        else:
            groups.append((name,))
    return groups


def _are_alike(seen: Survey[Member]) -> bool:
    """Return whether each member has one vote and can be the donor of each other one: one version, no weights, no sites."""
    options = " ".join(one.options.get("wsrep_provider_options", "") for one in seen.values())
    versions = {parse_version(one.version) for one in seen.values()}
    return len(versions) == 1 and not re.search(r"pc\.weight|gmcast\.segment", options)


def can_join_by_rsync(seen: Survey[Member]) -> bool:
    """Return whether rsync may replace mariabackup for the next joins. The script of mariabackup sleeps 10 seconds before each SST.

    rsync blocks the donor, so the cluster must be new: no member runs or has data.
    """
    return all(map(_suits_rsync, seen.values()))


def _suits_rsync(member: Member) -> bool:
    if member.running or member.has_data or not member.uses_mariabackup:
        return False
    if member.files.outside or "innodb_data_file_path" in member.options:  # rsync copies only InnoDB's default paths
        return False
    # If the members have no certificates for each other, wsrep_sst_rsync would use those that are meant for clients.
    encrypts = "socket.ssl_cert" in member.options.get("wsrep_provider_options", "")
    return encrypts or not any(name.startswith("ssl_") for name in member.options)


def donor_problems(seen: Survey[Member], names: Sequence[str]) -> list[str]:
    """Say whether too few members are in service for a group, because one has failed since the plan was made."""
    if sum(one.in_service for one in seen.values()) > len(names):
        return []
    return [f"{join_words(names)} cannot join together, because too few members are in service. Run the command again."]
