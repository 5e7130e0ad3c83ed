"""The properties of a member's state."""

from dataclasses import replace
from typing import Any

import pytest

from nornir_stack.tasks.galera.planning.member import (
    DONOR,
    INITIALIZED,
    JOINED,
    JOINING,
    SYNCED,
    UNDEFINED,
    ZERO_UUID,
    BootstrapLeftover,
    Grastate,
    Gvwstate,
    Member,
    Position,
    ServerFiles,
    Wsrep,
    with_recovered_position,
)
from tests.unit.galera.shorthand import cluster

UUID = "d3124bc8-1605-11e4-aa3d-ab44303c044a"
HERE = Position(UUID, 118)
LIVE = Wsrep(primary=True, state=SYNCED, ready=True, connected=True, position=HERE)
RUNS = Member(unit="active", main_pid=7, pids=(7,), has_data=True, wsrep=LIVE)
DOWN = Member(has_data=True, grastate=Grastate(HERE, safe_to_bootstrap=False))
UP = ("active", "activating", "reloading", "deactivating")


def test_a_member_without_observations() -> None:
    """A member without observations is down and has no data."""
    nobody = Member()
    assert (nobody.main_pid, nobody.masked, nobody.prepared_xa, nobody.in_bootstrap_mode, nobody.provider_plugin) == (
        0,
        *[False] * 4,
    )
    assert (nobody.has_data, nobody.desynced, nobody.installed, nobody.mounted) == (False, False, True, True)
    assert not nobody.sst_marker
    assert (nobody.is_idle_donor, nobody.is_stalled) == (False, False)
    assert not any(
        (nobody.running, nobody.starting, nobody.unresponsive, nobody.standalone, nobody.primary, nobody.non_primary)
    )
    assert not any(
        (
            nobody.in_service,
            nobody.synced,
            nobody.state_unsafe,
            nobody.needs_wsrep_recover,
            nobody.safe_to_bootstrap,
            nobody.all_bootstrap_leftovers,
        )
    )
    assert nobody.max_connections == 0
    assert nobody.position == UNDEFINED == Position(ZERO_UUID, -1)


def test_options_of_a_member() -> None:
    """The options show how the member joins. They can contain passwords, so repr() leaves them out."""
    member = Member(options={"wsrep_sst_method": "mariabackup"})
    assert member.uses_mariabackup
    assert not Member(options={"wsrep_sst_method": "rsync"}).uses_mariabackup
    assert "mariabackup" not in repr(member)


def test_the_folder_of_the_binary_logs() -> None:
    files = ServerFiles(binlog_prefix="/logs/mysql-bin")
    assert files.binlog_folder == "/logs"


def test_the_text_of_a_member_has_no_long_details() -> None:
    assert [name for name in ("files", "sessions", "keyless_tables", "links") if f" {name}=" in repr(Member())] == []


@pytest.mark.parametrize(
    ("line", "row"),
    [
        ("synced A 9", ("Synced", 1, 9, "10.11.6", ("app",))),
        ("donor A 9", ("Donor", 1, 9, "10.11.6", ("app",))),
        ("down A 9", ("down", None, 9, None, ("app",))),
    ],
)
def test_the_row_of_a_member_in_a_table(line: str, row: tuple[object, ...]) -> None:
    member = cluster({"db1": line})["db1"]
    assert tuple(getattr(member, column) for column in member.COLUMNS) == row


@pytest.mark.parametrize(
    ("line", "state"),
    [
        ("crashing A", "crashing"),
        ("starting A", "starting"),
        ("silent A", "no answer"),
        ("standalone", "without Galera"),
        ("outside A 9", "non-Primary"),
    ],
)
def test_the_state_of_a_member_that_does_not_serve(line: str, state: str) -> None:
    assert cluster({"db1": line})["db1"].state == state


def test_the_state_does_not_depend_on_the_servers_comment() -> None:
    assert replace(RUNS, wsrep=replace(LIVE, comment="")).state == "Synced"


def test_missing_wsrep_values() -> None:
    """Missing values have the safest meaning. Galera is on unless the server reports otherwise."""
    wsrep = Wsrep()
    assert (wsrep.on, wsrep.primary, wsrep.ready, wsrep.connected) == (True, False, False, False)
    assert (wsrep.size, wsrep.state, wsrep.conf_id, wsrep.local_index) == (0, INITIALIZED, -1, -1)
    assert wsrep.receive_queue == 0
    assert wsrep.position == UNDEFINED


def test_an_empty_state_file_is_safe_to_bootstrap_for_galera() -> None:
    """`galera/src/saved_state.cpp`: the flag defaults to true."""
    assert (Grastate().safe_to_bootstrap, Grastate().empty, Grastate().position) == (True, False, UNDEFINED)


@pytest.mark.parametrize(
    ("where", "blank", "known"),
    [
        (Position(UUID, 0), False, True),
        (Position(UUID, -1), False, False),
        (Position(ZERO_UUID, 5), True, False),
        (Position("", 5), True, False),
    ],
)
def test_known_positions(where: Position, *, blank: bool, known: bool) -> None:
    """The zero UUID is undefined with any seqno. The seqno 0 is known."""
    assert (where.is_undefined, where.is_known) == (blank, known)
    assert str(where) == ("no cluster UUID" if blank else f"{UUID}:{where.seqno}")


@pytest.mark.parametrize(
    ("view", "broken"),
    [
        (Gvwstate(9, UUID, "", (UUID,)), False),
        (Gvwstate(9, UUID, "", ()), True),
        (Gvwstate(9, "", "", (UUID,)), True),
        (Gvwstate(9, ZERO_UUID, "", (UUID,)), True),
    ],
)
def test_a_broken_gvwstate(view: Gvwstate, *, broken: bool) -> None:
    """The server does not start with a file that lacks its own UUID or the members (Galera #354)."""
    assert view.is_broken == broken


@pytest.mark.parametrize(
    ("incoming", "index", "own"),
    [
        (("a:3306", "b:3306"), 0, "a:3306"),
        (("a:3306", "b:3306"), 1, "b:3306"),
        (("a:3306", "b:3306"), 2, ""),
        (("a:3306", "b:3306"), -1, ""),
        (("AUTO", "b:3306"), 0, ""),
        (("AUTO:3306", "b:3306"), 0, ""),
    ],
)
def test_a_members_own_entry(incoming: tuple[str, ...], index: int, own: str) -> None:
    """`wsrep_local_index` selects the entry. AUTO and a wrong index mean unknown."""
    assert Wsrep(incoming_addresses=incoming, local_index=index, size=len(incoming)).own_address == own


@pytest.mark.parametrize(
    ("incoming", "listed", "arbitrators"),
    [
        (("a:3306", "", "b:3306"), {"a:3306", "b:3306"}, 1),
        (("a:3306", "", ""), {"a:3306"}, 2),
        (("AUTO", "a:3306"), {"a:3306"}, 0),
        (("",), set(), 0),
        (("", "", ""), set(), 0),
        ((), set(), 0),
        (("", "a:3306"), {"a:3306"}, 1),
    ],
)
def test_listed_members(incoming: tuple[str, ...], listed: set[str], arbitrators: int) -> None:
    """An empty entry is an arbitrator, unless all are empty. AUTO is not an address."""
    wsrep = Wsrep(incoming_addresses=incoming, size=len(incoming))
    assert wsrep.listed_addresses == listed
    assert wsrep.arbitrators == arbitrators


@pytest.mark.parametrize(
    "signs", [{"wsrep": Wsrep(on=False)}, {"pids": (7,)}, {"main_pid": 7}, *({"unit": unit} for unit in UP)], ids=str
)
def test_a_running_member(signs: dict[str, object]) -> None:
    """A member runs if it answers SQL, has a process, or has an active unit."""
    assert replace(Member(), **signs).running  # type: ignore[arg-type]
    assert not Member(unit="failed").running


@pytest.mark.parametrize(
    ("member", "starting"),
    [
        (RUNS, False),
        (replace(RUNS, unit="reloading"), False),
        (replace(RUNS, upgrading_tables=True), True),
        (replace(RUNS, upgrading_tables=True, wsrep=None), False),
        (replace(DOWN, upgrading_tables=True), False),
        (replace(RUNS, sst_processes=("wsrep_sst_rsync",)), False),
        (replace(RUNS, wsrep=replace(LIVE, state=JOINED)), True),
        (replace(RUNS, wsrep=replace(LIVE, state=JOINING)), True),
        (replace(RUNS, wsrep=replace(LIVE, state=DONOR, ready=False)), False),
        (replace(RUNS, wsrep=replace(LIVE, state=JOINING, on=False)), False),
        (replace(RUNS, wsrep=None, unit="activating"), True),
        (replace(RUNS, wsrep=None, unit="reloading"), True),
        (replace(RUNS, wsrep=None, unit="deactivating"), True),
        (replace(RUNS, wsrep=None, sst_processes=("wsrep_sst_rsync",)), True),
        (replace(RUNS, wsrep=None), False),
        (replace(DOWN, sst_processes=("wsrep_sst_rsync",)), False),
        (DOWN, False),
    ],
)
def test_starting(member: Member, *, starting: bool) -> None:
    """The unit, an SST or the wsrep state shows that a member is starting.

    A member in service is starting only while it upgrades its system tables. A stopped member is not starting.
    """
    assert member.starting == starting


@pytest.mark.parametrize(
    ("words", "seeks"),
    [
        ({}, True),
        ({"unit": "active"}, False),  # it hangs
        ({"wsrep": replace(LIVE, primary=False, state=JOINING)}, False),
        ({"sst_processes": ("wsrep_sst_rsync",)}, False),
        ({"ports": (4444,)}, False),
        ({"ports": (3306, 4567)}, False),
    ],
)
def test_seeks_component(words: dict[str, Any], *, seeks: bool) -> None:
    """A starting server looks for a component while it listens for members, but not yet for clients."""
    looking = replace(RUNS, unit="activating", wsrep=None, ports=(4567,))
    assert replace(looking, **words).seeks_component == seeks


def test_unresponsive() -> None:
    """An unresponsive member runs, does not answer SQL, and is not starting."""
    assert replace(RUNS, wsrep=None).unresponsive
    assert not replace(RUNS, wsrep=None, unit="activating").unresponsive
    assert not RUNS.unresponsive
    assert not DOWN.unresponsive


@pytest.mark.parametrize(
    ("wsrep", "primary", "outside", "standalone"),
    [
        (LIVE, True, False, False),
        (replace(LIVE, primary=False), False, True, False),
        (replace(LIVE, primary=False, state=INITIALIZED), False, True, False),
        (replace(LIVE, primary=False, state=JOINING), False, False, False),
        (replace(LIVE, on=False), False, False, True),
        (replace(LIVE, on=False, primary=False, state=INITIALIZED), False, False, True),
        (None, False, False, False),
    ],
)
def test_primary_non_primary_or_standalone(wsrep: Wsrep | None, *, primary: bool, outside: bool, standalone: bool) -> None:
    """The values of the server decide whether a member is Primary, non-Primary, or without Galera."""
    member = replace(RUNS, wsrep=wsrep)
    assert (member.primary, member.non_primary, member.standalone) == (primary, outside, standalone)


@pytest.mark.parametrize(
    ("wsrep", "serves", "synced"),
    [
        (LIVE, True, True),
        (replace(LIVE, state=DONOR), True, False),
        (replace(LIVE, state=JOINED), False, False),
        (replace(LIVE, primary=False), False, False),
        (replace(LIVE, ready=False), False, False),
        (replace(LIVE, connected=False), False, False),
        (replace(LIVE, on=False), False, False),
        (None, False, False),
    ],
)
def test_in_service(wsrep: Wsrep | None, *, serves: bool, synced: bool) -> None:
    """A member in service is Primary, ready, connected, and Synced or a donor. A donor is not Synced."""
    member = replace(RUNS, wsrep=wsrep)
    assert (member.in_service, member.synced) == (serves, synced)


@pytest.mark.parametrize(
    ("member", "suspect"),
    [
        (replace(DOWN, grastate=Grastate()), True),
        (replace(DOWN, grastate=Grastate(empty=True)), False),
        (replace(DOWN, grastate=None), False),
        (replace(DOWN, grastate=Grastate(), has_data=False), False),
        (replace(DOWN, grastate=Grastate(), main_pid=7), False),
        (DOWN, False),
    ],
)
def test_unsafe_state(member: Member, *, suspect: bool) -> None:
    """A grastate.dat without a cluster UUID is unsafe if the member is down and has data."""
    assert member.state_unsafe == suspect


@pytest.mark.parametrize(
    ("member", "where"),
    [
        (RUNS, HERE),
        (replace(RUNS, wsrep=replace(LIVE, on=False), grastate=Grastate(Position(UUID, 9))), Position(UUID, 9)),
        (DOWN, HERE),
        (replace(DOWN, recovered_position=Position(UUID, 7)), Position(UUID, 7)),
        (replace(DOWN, recovered_position=Position(UUID, 7), has_data=False), UNDEFINED),
        (replace(DOWN, grastate=Grastate(), recovered_position=Position(UUID, 7)), UNDEFINED),
        (replace(DOWN, grastate=None), UNDEFINED),
        (replace(DOWN, has_data=False), UNDEFINED),
        (replace(DOWN, gvwstate=Gvwstate(0)), Position(UUID)),
        (replace(DOWN, gvwstate=Gvwstate(0), recovered_position=Position(UUID, 7)), Position(UUID, 7)),
    ],
)
def test_the_best_known_position(member: Member, where: Position) -> None:
    """The running server comes first, then the recovered position, then the state file.

    A file without data or with unsafe data does not count, nor does the seqno if gvwstate.dat exists.
    """
    assert member.position == where


@pytest.mark.parametrize(
    ("member", "needed"),
    [
        (DOWN, False),
        (replace(DOWN, gvwstate=Gvwstate(0)), True),
        (replace(DOWN, grastate=Grastate(Position(UUID))), True),
        (replace(DOWN, grastate=Grastate(Position(UUID)), has_data=False), False),
        (replace(DOWN, grastate=Grastate(Position(UUID)), main_pid=7), False),
        (replace(DOWN, grastate=Grastate(Position(UUID)), recovered_position=UNDEFINED), False),
        (replace(DOWN, grastate=Grastate()), False),
        (replace(DOWN, grastate=None), False),
        (replace(DOWN, grastate=None, databases=("app",)), True),
        (replace(DOWN, grastate=Grastate(empty=True)), False),
        (replace(DOWN, grastate=Grastate(empty=True), databases=("app",)), True),
        (replace(DOWN, grastate=Grastate(empty=True), databases=("app",), sst_marker=True), False),
    ],
)
def test_needs_wsrep_recover(member: Member, *, needed: bool) -> None:
    """A member needs --wsrep-recover if it is down, has data, and its position is unknown.

    Without a state file it must also have user databases and no interrupted SST.
    """
    assert member.needs_wsrep_recover == needed


@pytest.mark.parametrize(
    ("saved", "flagged"),
    [
        (Grastate(HERE), True),
        (Grastate(HERE, safe_to_bootstrap=False), False),
        (Grastate(Position(UUID, -1)), False),
        (Grastate(), False),
        (None, False),
    ],
)
def test_safe_to_bootstrap(saved: Grastate | None, *, flagged: bool) -> None:
    """`safe_to_bootstrap: 1` only counts together with a known position."""
    assert replace(DOWN, grastate=saved).safe_to_bootstrap == flagged


def test_all_bootstrap_leftovers() -> None:
    """The bootstrap mode of the server comes first, then the other leftovers."""
    left = BootstrapLeftover("the file /x exists", file="/x")
    assert Member(bootstrap_leftovers=(left,)).all_bootstrap_leftovers == (left,)
    both = Member(in_bootstrap_mode=True, bootstrap_leftovers=(left,)).all_bootstrap_leftovers
    assert len(both) == 2
    assert both[1] == left


def test_the_last_position_that_was_printed_counts() -> None:
    """The last printed position counts. Transactions count only if they stay prepared, not if the binary log ends them."""
    log = f"WSREP: Recovered position: {ZERO_UUID}:-1\nFound 2 prepared XA transactions\nFound 3 prepared transactions! It\n"
    found = with_recovered_position(DOWN, log + f"WSREP: Recovered position: {UUID.upper()}:9\n")
    assert (found.recovered_position, found.prepared_xa) == (Position(UUID, 9), 3)
    assert with_recovered_position(replace(DOWN, prepared_xa=4), f"WSREP: Recovered position {UUID}:-1").prepared_xa == 0
    crashed = f"Found 1 prepared transaction(s) in InnoDB\nWSREP: Recovered position: {UUID}:9\n"  # killed under load
    assert with_recovered_position(DOWN, crashed).prepared_xa == 0
    with pytest.raises(ValueError, match="no position"):
        with_recovered_position(DOWN, "nothing of it")


@pytest.mark.parametrize(
    ("cached", "last", "seqno", "keeps"),
    [
        (0, 1380, 1, True),  # not reported
        (-1, 9, 9, True),
        (-1, 9, 8, False),
        (9, 9, 9, True),
        (9, 9, 8, True),
        (9, 9, 7, False),
        (100, 1380, 109, True),
        (100, 1380, 108, False),
    ],
)
def test_can_send_ist(cached: int, last: int, seqno: int, *, keeps: bool) -> None:
    """A member can send the write sets in its gcache, except for the oldest 1/128."""
    assert Wsrep(position=Position("u", last), cached_from=cached).can_send_ist(seqno) is keeps


@pytest.mark.parametrize(
    ("unit", "sub_state", "crashing"),
    [
        ("activating", "auto-restart", True),
        ("activating", "start", False),
        ("active", "auto-restart", False),
        ("inactive", "dead", False),
    ],
)
def test_a_unit_in_a_restart_loop(unit: str, sub_state: str, *, crashing: bool) -> None:
    """A unit in auto-restart counts as running, but not as starting."""
    member = Member(unit=unit, sub_state=sub_state)
    assert member.crashing == crashing
    assert member.starting == (unit == "activating" and not crashing)
    assert member.running == (unit != "inactive")


@pytest.mark.parametrize(
    ("words", "unasked"),
    [
        ({}, True),
        ({"sst_marker": True}, False),
        ({"databases": ()}, False),
        ({"recovered_position": UNDEFINED}, False),
        ({"has_data": False}, False),
    ],
    ids=["a crash during DDL", "a cut transfer", "no databases", "asked", "no data"],
)
def test_needs_position_check(words: dict[str, Any], *, unasked: bool) -> None:
    """User databases with a zero UUID need the check. The rest of an interrupted SST does not."""
    marked = Member(has_data=True, databases=("app",), grastate=Grastate(safe_to_bootstrap=False))
    assert replace(marked, **words).needs_position_check == unasked


@pytest.mark.parametrize(
    ("words", "unplaced"),
    [
        ({"grastate": None}, True),
        ({"grastate": None, "recovered_position": UNDEFINED}, True),
        ({"grastate": None, "recovered_position": HERE}, False),
        ({"grastate": None, "databases": ()}, False),
        ({"grastate": None, "sst_marker": True}, False),
        ({"grastate": Grastate(Position(UUID))}, False),
        ({}, False),
        ({"recovered_position": UNDEFINED}, True),
        ({"recovered_position": HERE}, False),
    ],
    ids=["in none", "asked", "found", "no databases", "a cut transfer", "crashed", "marked", "unreadable", "marked and found"],
)
def test_unknown_origin(words: dict[str, Any], *, unplaced: bool) -> None:
    """The origin of databases is unknown if the server was never in a cluster, or if its unsafe data cannot be read."""
    marked = Member(has_data=True, databases=("app",), grastate=Grastate(safe_to_bootstrap=False))
    assert replace(marked, **words).unknown_origin == unplaced


@pytest.mark.parametrize(
    ("words", "half"),
    [
        ({}, True),
        ({"sst_marker": False}, False),
        ({"sst_marker": False, "databases": ()}, True),
        ({"sst_marker": False, "databases": (), "grastate": None}, False),
        ({"sst_marker": False, "databases": (), "grastate": Grastate()}, False),
        ({"grastate": Grastate(Position(UUID))}, False),
        ({"recovered_position": HERE}, False),
        ({"has_data": False}, False),
        ({"unit": "active"}, False),
    ],
    ids=["marked", "databases", "no databases", "new", "unsafe", "in a history", "found", "no data", "runs"],
)
def test_partial_sst(words: dict[str, Any], *, half: bool) -> None:
    """The marker shows an interrupted SST. An empty state file without user databases also shows it."""
    cut = Member(has_data=True, databases=("app",), grastate=Grastate(empty=True), sst_marker=True)
    assert replace(cut, **words).is_partial_sst == half


def test_a_drain_flag_does_not_make_another_state() -> None:
    """A member is neither drained nor restoring, unless the probe says so."""
    assert (Member().is_drained, Member().is_restoring) == (False, False)
    assert Member(is_drained=True) == Member()
