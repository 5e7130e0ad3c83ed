"""Find the Primary components of a cluster by comparing memberships. Equal cluster UUIDs alone prove nothing (galera #115)."""

from collections.abc import Mapping, Sequence

from nornir_stack import ConnectReason, Survey, join_words
from nornir_stack.tasks.galera.planning.member import Member, Wsrep

NO_MEMBERS = "The inventory has no host with the role 'db'. Add 'groups: [db]' to each member in hosts.yaml."


def unknown_state_problems(seen: Survey[Member], lost: Sequence[str] = ()) -> list[str]:
    """List the members whose state is not known well enough to change the cluster. Members without an answer share a message."""
    has_primary = any(member.primary for _, member in seen.items())
    absent = [host for host in seen.hosts if host not in seen and host not in lost]
    skipped = [host for host in absent if host in seen.skipped]
    no_key = [host for host in absent if seen.connect_reasons.get(host) is ConnectReason.NO_KEY]
    silent = [host for host in absent if host not in (*skipped, *no_key)]
    problems = [
        _no_key(seen, no_key),
        _no_answer(seen, silent, "Repair the connection" if len(silent) == 1 else "Repair the connections"),
        _no_answer(seen, skipped, "Remove 'skip' from the inventory"),
        *(_unknown_state(host, member, lost=host in lost, has_primary=has_primary) for host, member in seen.items()),
    ]
    return [sentence for sentence in problems if sentence]


def _no_key(seen: Survey[Member], hosts: Sequence[str]) -> str:
    """Describe a mistake on this machine. The members may be healthy, so this never advises `lost=`."""
    return f"This machine has no usable SSH key for {join_words(hosts)}. {_reasons(seen, hosts)}" if hosts else ""


def _no_answer(seen: Survey[Member], hosts: Sequence[str], remedy: str) -> str:
    if not hosts:
        return ""
    if len(hosts) == 1:
        facts = f"No answer from {hosts[0]} ({seen.missing.get(hosts[0], 'unknown reason')}). It could be part of a running cluster."
    else:
        facts = f"No answer from {join_words(hosts)}. {_reasons(seen, hosts)} They could be part of a running cluster."
    if not len(seen) and len(seen.hosts) > 1:  # no member would be left to continue with
        return f"{facts} {remedy}."
    return f"{facts} {remedy}, or declare the {'member' if len(hosts) == 1 else 'members'} lost: lost={','.join(hosts)}."


def _reasons(seen: Survey[Member], hosts: Sequence[str]) -> str:
    """Quote the error of the first host for each kind of failure."""
    found: dict[str, str] = {}
    for host in hosts:
        text, kind = seen.missing.get(host, "unknown reason"), seen.connect_reasons.get(host)
        sentence = f"{host}: {text.removeprefix(f'{host}: ').removesuffix('.')}."
        found.setdefault(text if kind in {None, ConnectReason.OTHER} else str(kind), sentence)
    return " ".join(found.values())


def unresponsive_message(host: str, member: Member) -> str:
    """Describe a running server that could not be asked. This never advises to stop it."""
    if member.is_crowded:
        return f"{host}: {member.sql_error}, even the one for administrators. `ss -tnp` there shows the clients. Restart the busiest one."
    return (
        f"The server on {host} is running, but could not be asked: {member.sql_error or 'it does not answer SQL'}. It could be Primary"
        " and serve clients. Read its error log. Check the login to the database, and that sshd allows forwarding."
    )


def _unknown_state(host: str, member: Member, *, lost: bool, has_primary: bool) -> str:
    problem = ""
    if member.occupants:
        problem = (
            f"{host}: no database server of this host runs, but its ports are in use: {join_words(member.occupants)}. It could be a"
            " cluster in containers. Manage it with the tool that created it, or use other hosts."
        )
    elif lost and member.running:
        problem = f"{host} is declared lost, but its server is running. Remove {host} from 'lost'."
    elif member.crashing:
        loop = f"The server on {host} crashes and restarts in a loop. Read its error log, then stop its unit."
        problem = "" if has_primary else loop  # if a cluster runs, this member is stopped and joins again
    elif member.unresponsive:
        problem = unresponsive_message(host, member)
    elif member.standalone and (member.databases or not member.position.is_undefined):
        problem = (
            f"{host} runs without Galera on its own data (wsrep_on), and does not replicate. Stop its server. If it was a member, only it"
            " has its latest commits: move the files of its data directory away, and run galera.recover."
        )
    elif not member.mounted and not member.running:
        place = f" at {member.data_mount}" if member.data_mount else ""
        problem = (
            f"The data disk of {host} is not mounted{place}. Mount it. If the data are no longer on a disk there, remove the path from"
            " /etc/fstab, from data_mount, and from the unit's 50-nornir-stack-mount.conf."
        )
    elif not member.installed and not member.running:
        problem = f"No database server is installed on {host}. Install it first."
    return problem


def primary_components(seen: Survey[Member]) -> list[list[str]]:
    """List the running Primary components, largest first. More than one is a split brain.

    Two members are in the same component if one of them lists the other. So a member that was read before the other one joined
    does not look like a split.
    """
    primary = {host: member.wsrep for host, member in seen.items() if member.primary and member.wsrep}
    groups: list[list[str]] = []
    for host in primary:
        near = [group for group in groups if any(_in_same_component(primary, host, other) for other in group)]
        merged = [name for group in near for name in group]
        groups = [group for group in groups if group not in near] + [[*merged, host]]
    return sorted(groups, key=len, reverse=True)


def _in_same_component(primary: Mapping[str, Wsrep], first: str, second: str) -> bool:
    one, two = primary[first], primary[second]
    if one.position.uuid != two.position.uuid:
        return False
    if one.own_address and two.own_address:
        return one.own_address in two.listed_addresses or two.own_address in one.listed_addresses
    return max(wsrep.size for wsrep in primary.values()) >= len(primary)


def membership_problems(seen: Survey[Member], host: str, among: Sequence[str]) -> list[str]:
    """Compare the membership that `host` reports with the members `among`, which should be all."""
    wsrep = seen[host].wsrep
    if wsrep is None:
        return []
    expected = len(among) + wsrep.arbitrators
    ignored = sum(name not in seen for name in seen.skipped)  # these may run or not
    if not expected <= wsrep.size <= expected + ignored:
        return [f"{host} reports wsrep_cluster_size {wsrep.size} instead of {expected} (running members and arbitrators)."]
    others = {name: seen[name].wsrep for name in among}
    absent = [
        name
        for name, other in others.items()
        if other and other.own_address and wsrep.own_address and other.own_address not in wsrep.listed_addresses
    ]
    return [f"{host} does not list {join_words(absent)} in wsrep_incoming_addresses."] if absent else []
