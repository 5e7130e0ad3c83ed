"""Find servers that are alive, although the members that answered do not show them. Every bootstrap depends on this."""

import re
from collections.abc import Sequence

from nornir_stack import Survey
from nornir_stack.tasks.galera.planning.member import Member
from nornir_stack.text import confirmation_token, join_words

_PORT = re.compile(r":\d+$")


def alive_problems(seen: Survey[Member]) -> list[str]:
    """List the servers that answered another member, and whose state is unknown.

    A server outside of the inventory counts only while no member runs: a running member may be listed by another of its names.
    """
    askers: dict[str, list[str]] = {}
    ports: dict[str, set[int]] = {}
    for host, member in seen.items():
        for name, port in member.answers:
            askers.setdefault(name, []).append(host)
            ports.setdefault(name, set()).add(port)
    nothing_runs = not any(member.running for _, member in seen.items())
    return [
        _describe_answer(
            seen, name, f"answers {join_words(dict.fromkeys(hosts))} on port {join_words(map(str, sorted(ports[name])))}"
        )
        for name, hosts in askers.items()
        if (not seen[name].running if name in seen else name in seen.hosts or nothing_runs)
    ]


def _describe_answer(seen: Survey[Member], name: str, answer: str) -> str:
    if name in seen:
        return f"{name} {answer}, but its own database server is down. It could be a cluster in containers."
    if name in seen.hosts:
        return (
            f"{name} is alive: it {answer}. A bootstrap would create a second cluster. Repair the connection to {name}, and remove it"
            " from 'lost'."
        )
    return (
        f"{name} {answer}. It is in wsrep_cluster_address, but not in the inventory. Add it to the inventory, or remove it from"
        " wsrep_cluster_address."
    )


def listed_servers(seen: Survey[Member]) -> tuple[str, ...]:
    """List all servers in the members' wsrep_cluster_address, without ports."""
    listed = (member.cluster_address.partition("://")[2].partition("?")[0] for _, member in seen.items())
    return tuple(
        dict.fromkeys(_PORT.sub("", one.strip()).strip("[]") for text in listed for one in text.split(",") if one.strip())
    )


def served_problems(seen: Survey[Sequence[str]], *, lost: Sequence[str]) -> list[str]:
    """List the lost members that a load balancer still sends clients to. A load balancer that does not answer proves nothing."""
    return [
        f"{name} is alive: HAProxy on {host} sends clients to it. Repair the connection to {name}, and remove it from 'lost'."
        for name in lost
        for host, served in seen.items()
        if name in served
    ]


def later_writes_problems(seen: Survey[Member], *, lost: Sequence[str], confirm: str) -> list[str]:
    """Say that lost members have later writes than all members that answered, unless `confirm` is the token of that sentence.

    The last member of a cluster saves `safe_to_bootstrap: 1` when it stops. If all others stopped cleanly with 0, a lost member may
    have run longer. Galera counts an arbitrator as a member, so the last server has 0 while one runs (galera/src/replicator_smm.cpp).
    After a crash (seqno -1) the flag proves nothing.
    """
    hidden = join_words([host for host in lost if host not in seen])
    stopped_earlier = all(
        not member.running and member.position.is_known and member.recovered_position is None and not member.safe_to_bootstrap
        for _, member in seen.items()
    )
    if not hidden or not seen or not stopped_earlier:
        return []
    problem = (
        f"{join_words(seen)} stopped cleanly, but none of them was the last member (safe_to_bootstrap: 0), so {hidden} may have run"
        f" longer. Without {hidden}, the latest writes may be lost."
    )
    token = confirmation_token([problem])
    return [] if confirm == token else [f"{problem} To accept this, run galera.recover lost={','.join(lost)} confirm={token}."]
