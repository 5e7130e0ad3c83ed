"""Find what keeps a cluster from committing, or would end it when a member stops. The members are from `inspect_member`."""

import itertools
import re
from collections.abc import Collection

from nornir_stack import Survey, join_words
from nornir_stack.tasks.galera.planning.member import Member, Session

UNDRAIN = "Run galera.drain drained=no --limit db."
_APPLIER = "system user"
_RELAY = "The cluster fails if the host that relays for them stops. Repair the network or the firewall (TCP port 4567)."
# Galera runs these in total order isolation: no member commits until the statement ends (Galera manual, "Schema Upgrades").
_SCHEMA_CHANGE = re.compile(r"(ALTER|CREATE|DROP|RENAME|TRUNCATE|OPTIMIZE|REPAIR|ANALYZE)\b", re.IGNORECASE)
# States of sessions that are victims of a stall.
_WAITS = re.compile(r"waiting for|wsrep|commit|query end|closing tables|starting|acquiring|system lock", re.IGNORECASE)


def stop_risks(members: Survey[Member], leaving: Collection[str] = ()) -> list[str]:
    """Say why a planned stop could end the cluster: it does not commit, or the others do not reach each other without a relay."""
    return stall_problems(members) + link_problems(members, leaving)


def link_problems(members: Survey[Member], leaving: Collection[str] = ()) -> list[str]:
    """List the members and arbitrators without a direct connection. Others then relay for them, and all look healthy (galera #71)."""
    problems = member_link_problems(members, leaving)
    for host, member in members.items():
        other_links = len(member.links) - len(_find_peers(members, host))
        if member.wsrep and member.links and host not in leaving and other_links < member.wsrep.arbitrators:
            problems.append(f"{host} and an arbitrator do not reach each other. {_RELAY}")
    return problems


def member_link_problems(members: Survey[Member], leaving: Collection[str] = ()) -> list[str]:
    """List the pairs of members that do not share a connection.

    A member is not judged if none of its connections has a known other end, because a NAT may change the ports.
    """
    peers = {host: _find_peers(members, host) for host in members}
    judged = [host for host in members if host not in leaving and (peers[host] or _has_only_arbitrators(members[host]))]
    pairs = [(first, second) for first, second in itertools.combinations(judged, 2) if second not in peers[first]]
    return [f"{first} and {second} do not reach each other. {_RELAY}" for first, second in pairs]


def _has_only_arbitrators(member: Member) -> bool:
    return member.wsrep is not None and 0 < len(member.links) <= member.wsrep.arbitrators


def _find_peers(members: Survey[Member], host: str) -> list[str]:
    other_ends = {(remote, local) for local, remote in members[host].links}
    return [name for name, member in members.items() if name != host and other_ends.intersection(member.links)]


def stalled_members(members: Survey[Member]) -> list[str]:
    """List the members that do not apply writes. Flow control soon stops the writes of all others too."""
    return [host for host, member in members.items() if member.is_stalled]


def find_schema_change(members: Survey[Member]) -> tuple[str, Session] | None:
    """Return the member and the session of a client's schema change that blocks the cluster."""
    for host, member in members.items():
        for session in _working_clients(member):
            if _SCHEMA_CHANGE.match(session.statement):
                return host, session
    return None


def list_searching_members(members: Survey[Member]) -> list[str]:
    """List the members that a table without a primary key holds up, if they are several. The eviction of one would not help then."""
    searching = [host for host, member in members.items() if member.keyless_tables]
    return searching if len(searching) > 1 else []


def _working_clients(member: Member) -> list[Session]:
    clients = [session for session in member.sessions if session.user != _APPLIER]
    return [session for session in clients if session.statement and not _WAITS.match(session.state)]


def full_disks(member: Member) -> list[str]:
    """Return a clause for each full disk of a member."""
    return [blocker for blocker in member.client_blockers if blocker.endswith(" is full")]


def stall_problems(members: Survey[Member]) -> list[str]:
    """Name the statement or the members that block writes, with the remedy."""
    if change := find_schema_change(members):
        host, session = change
        text = f"{host}: {_describe_session(session)}. No member commits during a schema change, and KILL does not end it."
        return [f"{text} Wait until it ends."]
    if searching := list_searching_members(members):
        tables = join_words(members[searching[0]].keyless_tables)
        text = f"{join_words(searching)} search the whole table {tables} for each changed row, because it has no primary key."
        return [f"{text} Wait until they have finished, and then add a key. galera.check_schema lists all such tables."]
    return [_describe_stall(host, members[host]) for host in stalled_members(members)]


def _describe_stall(host: str, member: Member) -> str:
    evict = f"run galera.evict member={host}"
    if full := full_disks(member):
        return f"{host} does not apply writes, because {full[0]}. Delete files there, or {evict}."
    waits = [session.state for session in member.sessions if session.state.startswith("Waiting for")]
    text = f"{host} does not apply writes ({waits[0]})." if waits else f"{host} does not apply writes."
    if suspects := _working_clients(member):
        return f"{text} There, {_describe_session(suspects[0])}. If it holds a lock, end it with 'KILL {suspects[0].id}'. Or {evict}."
    return f"{text} An idle session may hold a lock there, or a disk may hang. Repair that, or {evict}."


def _describe_session(session: Session) -> str:
    return f"session {session.id} of {session.user} has run '{session.statement}' for {session.seconds} s"


def eviction_blockers(members: Survey[Member], name: str) -> list[str]:
    """Say why the others would not commit after `name` is gone."""
    if name not in members:
        return [members.describe_missing(name, "If its server still runs, turn off its host.")]
    if find_schema_change(members) or list_searching_members(members):
        return stall_problems(members)
    others = [member for host, member in members.items() if host != name and member.synced and not member.is_stalled]
    if not others:
        return [f"Without {name}, no member would serve clients."]
    if all(member.is_drained for member in others):
        return [f"Without {name}, no member would serve clients, because the others are drained. {UNDRAIN}"]
    problems = link_problems(members, leaving=[name])
    problems += [
        f"{host} is joining, and {name} may be its donor." for host in members if host != name and members[host].starting
    ]
    view = others[0].wsrep
    if view and must_be_killed(members[name]) and name not in list_expelled_members(members):
        votes = view.weight or view.size
        if 2 * (votes - _weight_of(members[name])) <= votes:
            problems.append(f"{name} cannot stop in an orderly way, and the others would lose the quorum after a kill.")
    return problems


def list_expelled_members(members: Survey[Member]) -> list[str]:
    """List the members whose server runs and does not answer, while the Primary component has gone on without it."""
    views = [member.wsrep for member in members.values() if member.primary and member.wsrep]
    if not views or any(view.size - view.arbitrators > len(views) for view in views):
        return []
    return [host for host, member in members.items() if member.unresponsive]


def must_be_killed(member: Member) -> bool:
    """Return whether the server would not finish a normal stop, which waits for its appliers."""
    return member.is_stalled or member.unresponsive


def _weight_of(member: Member) -> int:
    weight = re.search(r"pc\.weight\s*=\s*(\d+)", member.options.get("wsrep_provider_options", ""))
    return int(weight[1]) if weight else 1


def idle_donor_problem(host: str, member: Member) -> str:
    """Say why a member stays in the state of a donor, and how to end this."""
    if member.desynced:
        return f"{host} has wsrep_desync = ON, but no backup runs there. Run galera.recover."
    return (
        f"{host} is desynced, but no backup runs there. A session may hold a read lock (FLUSH TABLES WITH READ LOCK, BACKUP STAGE)."
        f" End that session, or run galera.evict member={host}."
    )
