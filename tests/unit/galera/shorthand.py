"""Members and plans in one line each, so that people can read the cases.

A member is a state and its details: `synced A 118`, `down A 118 flag`, `crashed A recovered=A:120`. Words:

    synced donor joined joining   Primary, wsrep_local_state 4, 2, 3, 1       lists=db1,db2  members that it lists (else: all)
    unready                       Primary, Synced, but wsrep_ready OFF        conf=7         wsrep_cluster_conf_id (else 3)
    outside                       runs with Galera, non-Primary               size=4         wsrep_cluster_size (else as listed)
    starting receiving            unit activating; with an SST                v=11.4.2       its version (else 10.11.6)
    silent crashing               active, does not answer SQL; in systemd's   new            started in bootstrap mode
            loop of restarts
    standalone                    runs without Galera                         residue        leftover of a bootstrap
    down                          stopped cleanly, A 118 in grastate.dat      flag           safe_to_bootstrap: 1
    crashed                       grastate.dat has A, -1                      recovered=A:9  output of --wsrep-recover
    unsafe                        grastate.dat has a zero UUID, with data     gvwstate gvbroken  gvwstate.dat, good/empty
    never                         data directory exists, never started        databases=app  users' databases (else app with
    empty                         no data, no state                                          a cluster UUID, none without)
    gone                          unreachable                                 xa=2 flush=0 unmounted uninstalled garbd options
    cached=7                      the first write set in its gcache           upgrading      mariadb-upgrade runs
    written=86400                 when grastate.dat was written               desynced       wsrep_desync = ON, as in a backup
    skipped                       the inventory skips the host                idle           a donor without SST or backup
    stalled full                  does not apply writes; its disk is full     innodb_home=/x innodb_data_home_dir
"""

from __future__ import annotations

from dataclasses import fields, replace
from functools import cache
from typing import TYPE_CHECKING, Any

from nornir_stack.reports.survey import Survey
from nornir_stack.tasks.galera.planning.member import (
    ZERO_UUID,
    BootstrapLeftover,
    Grastate,
    Gvwstate,
    Member,
    Position,
    ServerFiles,
    Wsrep,
)
from nornir_stack.tasks.galera.planning.plan import (
    Blocked,
    Decision,
    Evict,
    NoChange,
    Promote,
    RecoverPositions,
    StartPlan,
    Stop,
    Wait,
)

if TYPE_CHECKING:
    from collections.abc import Mapping

LEFTOVER = BootstrapLeftover("the file /run/mysqld/wsrep-new-cluster exists", file="/run/mysqld/wsrep-new-cluster")
LIVE = {"joining": 1, "donor": 2, "joined": 3, "synced": 4, "unready": 4, "outside": 0}


def uuid(letter: str) -> str:
    return ZERO_UUID if letter == "0" else "-".join(letter.lower() * size for size in (8, 4, 4, 4, 12))


def position(text: str) -> Position:
    letter, _, seqno = text.partition(":")
    return Position(uuid(letter), int(seqno or -1))


def cluster(rows: Mapping[str, str]) -> Survey[Member]:
    """Build a survey from a line per host."""
    primary = tuple(host for host, line in rows.items() if line.split()[0] in LIVE and line.split()[0] != "outside")
    missing = {host: {"gone": "unreachable"}.get(line, line) for host, line in rows.items() if line in {"gone", "skipped"}}
    members = {host: member(host, line, primary) for host, line in rows.items() if host not in missing}
    return Survey(members, missing, tuple(rows), frozenset(host for host, reason in missing.items() if reason == "skipped"))


@cache
def member(host: str, line: str, primary: tuple[str, ...]) -> Member:
    state, *words = line.split()
    letter = next((word for word in words if len(word) == 1 and (word.isupper() or word == "0")), "0")
    numbers = [int(word) for word in words if word.lstrip("-").isdigit() and (word != "0" or words[0] != "0")]
    given = dict(word.split("=", 1) for word in words if "=" in word)
    here = Position(uuid(letter), numbers[0] if numbers else -1)
    listed = tuple(given["lists"].split(",")) if "lists" in given else primary if state != "outside" else (host,)
    base = Member(node_name=host, node_address=f"{host}.net", cluster_address="gcomm://db1,db2,db3")
    made = details(alive(base, state, here, given, listed) if state in LIVE else asleep(base, state, here), words, given)
    if "databases" not in given and not made.position.is_undefined:
        made = replace(made, databases=("app",))
    return made


def alive(base: Member, state: str, here: Position, given: Mapping[str, str], listed: tuple[str, ...]) -> Member:
    host = base.node_name
    incoming = tuple(given["incoming"].split(",")) if "incoming" in given else tuple(f"{name}.net:3306" for name in listed)
    wsrep = Wsrep(
        primary=state != "outside",
        size=int(given.get("size", len(incoming))),
        state=LIVE[state],
        comment=state.capitalize(),
        ready=state in {"synced", "donor"},
        connected=True,
        conf_id=int(given.get("conf", 3)),
        position=here,
        incoming_addresses=incoming,
        local_index=listed.index(host) if host in listed else -1,
        cached_from=int(given.get("cached", 0)),
    )
    return replace(
        base,
        unit="active",
        main_pid=7,
        pids=(7,),
        has_data=True,
        wsrep=wsrep,
        version="10.11.6",
        grastate=Grastate(Position(here.uuid), safe_to_bootstrap=False),
    )


def asleep(base: Member, state: str, here: Position) -> Member:
    crashed = replace(base, has_data=True, grastate=Grastate(Position(here.uuid), safe_to_bootstrap=False))
    states: dict[str, Member] = {
        "down": replace(crashed, grastate=Grastate(here, safe_to_bootstrap=False)),
        "crashed": crashed,
        "unsafe": replace(crashed, grastate=Grastate(safe_to_bootstrap=False)),
        "never": replace(base, has_data=True),
        "empty": base,
        "starting": replace(crashed, unit="activating", main_pid=7, pids=(7,)),
        "receiving": replace(crashed, unit="activating", main_pid=7, pids=(7,), sst_processes=("wsrep_sst_rsync",)),
        "crashing": replace(crashed, unit="activating", sub_state="auto-restart"),
        "silent": replace(crashed, unit="active", main_pid=7, pids=(7,)),
        "standalone": replace(base, unit="active", main_pid=7, pids=(7,), has_data=True, wsrep=Wsrep(on=False)),
    }
    if state == "standalone" and not here.is_undefined:
        return replace(states[state], grastate=Grastate(here))
    return states[state]


def details(made: Member, words: list[str], given: Mapping[str, str]) -> Member:
    if "flag" in words and made.grastate:
        made = replace(made, grastate=replace(made.grastate, safe_to_bootstrap=True))
    if "written" in given and made.grastate:
        made = replace(made, grastate=replace(made.grastate, written=int(given["written"])))
    if "gvwstate" in words:
        made = replace(made, gvwstate=Gvwstate(200, uuid("D"), "3 x 12", (uuid("D"), uuid("E"))))
    if "innodb_home" in given:
        made = replace(made, files=ServerFiles(outside=(f"innodb_data_home_dir={given['innodb_home']}",)))
    blockers = ("the data disk is full",) if "full" in words else ()
    made = replace(made, is_idle_donor="idle" in words, is_stalled="stalled" in words, client_blockers=blockers)
    if "gvbroken" in words:
        made = replace(made, gvwstate=Gvwstate(0))
    if "recovered" in given:
        made = replace(made, recovered_position=position(given["recovered"]))
    if "garbd" in words and made.wsrep:
        made = replace(
            made, wsrep=replace(made.wsrep, incoming_addresses=(*made.wsrep.incoming_addresses, ""), size=made.wsrep.size + 1)
        )
    return replace(
        made,
        in_bootstrap_mode="new" in words,
        bootstrap_leftovers=(LEFTOVER,) if "residue" in words else (),
        version=given.get("v", made.version) or None,
        prepared_xa=int(given.get("xa", 0)),
        flush_log_at_commit=int(given["flush"]) if "flush" in given else None,
        mounted="unmounted" not in words,
        upgrading_tables="upgrading" in words,
        desynced="desynced" in words,
        is_restoring="restoring" in words,
        is_drained="drained" in words,
        installed="uninstalled" not in words,
        provider_plugin="options" in words,
        databases=tuple(name for name in given.get("databases", "").split(",") if name),
    )


def told(decision: Decision) -> str:
    """Format a plan as one line, without its messages."""
    if isinstance(decision, (Blocked, NoChange)):
        return "refuse" if isinstance(decision, Blocked) else "nothing"
    if isinstance(decision, Promote):
        return f"promote {decision.target.host} at {short(decision.target.position)}"
    assert not isinstance(decision, Evict), "only plan_unblocking evicts"
    if not isinstance(decision, StartPlan):
        verb = {Wait: "wait", RecoverPositions: "recover", Stop: "stop"}[type(decision)]
        return " ".join((verb, *decision.members))
    parts = []
    for field, verb in (
        ("clear_leftovers", "clean"),
        ("stop_first", "stop"),
        ("discard", "discard"),
        ("set_aside_gvwstate", "aside"),
        ("clear_safe_to_bootstrap", "unflag"),
        ("target", "bootstrap"),
        ("joiners", "join"),
        ("restart_without_bootstrap", "restart"),
    ):
        value: Any = getattr(decision, field)
        if field == "target" and value:
            parts.append(f"bootstrap {value.host} at {short(value.position)}{' fresh' if value.new_cluster else ''}")
        elif value:
            parts.append(" ".join((verb, *value)))
    return "; ".join(parts)


def short(where: Position) -> str:
    return f"{'0' if where.is_undefined else where.uuid[0].upper()}:{where.seqno}"


def sentences(decision: Decision) -> str:
    """Return all messages of a plan."""
    said: list[str] = []
    for field in fields(decision):
        value = getattr(decision, field.name)
        if field.name == "reason":
            said.append(value)
        elif field.name in {"reasons", "losses", "outcomes"}:
            said.extend(value)
    return " ".join(said)
