"""The output of a running HAProxy, and the problems that follow from it and from the answers of listeners."""

from dataclasses import replace
from unittest.mock import Mock

import pytest

from nornir_stack.errors import NornirStackError, UsageError
from nornir_stack.reports.survey import Survey
from nornir_stack.secret import Secret
from nornir_stack.tasks.galera import listener_probe
from nornir_stack.tasks.galera.listener_probe import (
    ListenerProbe,
    choose_user,
    host_pattern_matches,
    listener_problems,
    probe_problems,
)
from nornir_stack.tasks.galera.settings import User
from nornir_stack.tasks.loadbalancer.backend_states import BackendState, HaproxyState, backend_problems, parse_backends
from tests import CASES_DIR

FOLDER = CASES_DIR / "loadbalancer"
UP = BackendState(
    "reads",
    "db1",
    "10.0.0.1:3306",
    "UP",
    "ready",
    1,
    backup=False,
    check_result="L7OK 200 Synced",
    sessions=0,
    total_sessions=0,
)
TURNS = ListenerProbe("reads", "balanced", ("db1", "db2"), ("db1", "db2", "db1"))
WRITES = ListenerProbe("writes", "single-writer", ("db1", "db2"), ("db1", "db1"))


@pytest.mark.parametrize(
    ("pattern", "comes"),
    [
        ("%", True),
        ("10.77.0.%", True),
        ("10.77.0._", True),
        ("10.77.%.5", True),
        ("10.77.0.0/255.255.255.0", True),
        ("10.77.0.5", True),
        ("10.77.0.6", False),
        ("10.77.1.%", False),
        ("10_77.0.50", False),
        ("10.77.1.0/255.255.255.0", False),
        ("10.77.0.0/no", False),
        ("localhost", False),
        ("", False),
    ],
)
def test_which_accounts_let_an_address_in(pattern: str, *, comes: bool) -> None:
    """`%` matches any text, `_` matches one character, and a netmask works too."""
    assert host_pattern_matches(pattern, "10.77.0.5") == comes


def test_the_user_of_the_proof() -> None:
    """A named user comes first, then a user without a host restriction, then a user that may log in from this host."""
    word = Secret(literal="w")
    here, everywhere = "10.77.0.5", User(name="app", password=word)
    near, far = User(name="near", host="10.77.0.%", password=word), User(name="far", host="h", password=word)
    assert choose_user(here, [far, near, everywhere]) is everywhere
    assert choose_user(here, [far, near]) is near
    assert choose_user(here, [far, near], "far") is far
    with pytest.raises(UsageError, match=r"no user that may log in from 10\.77\.0\.5"):
        choose_user(here, [far])
    with pytest.raises(UsageError, match="no user 'gone'"):
        choose_user(here, [near], "gone")


def test_show_stat_and_states_are_read() -> None:
    """In this output of HAProxy 2.6, one server is down and drained, and one is not checked yet. Other rows are ignored."""
    assert parse_backends((FOLDER / "show.txt").read_text()) == (
        BackendState(
            "reads",
            "db1",
            "10.77.190.11:3306",
            "DOWN",
            "drain",
            3,
            backup=False,
            check_result="L4CON Connection refused",
            sessions=0,
            total_sessions=0,
        ),
        BackendState(
            "reads",
            "db2",
            "10.77.190.12:3306",
            "UP 1/2",
            "ready",
            3,
            backup=True,
            check_result="INI Initializing",
            sessions=0,
            total_sessions=0,
        ),
    )


def test_nothing_printed_is_no_server() -> None:
    """Empty output has no servers."""
    assert parse_backends("") == ()


@pytest.mark.parametrize(
    ("now", "problem"),
    [
        (HaproxyState(running=False, backends=(), declared=()), "HAProxy does not answer at its statistics socket"),
        (HaproxyState(running=True, backends=(UP,), declared=(("reads", "db1"),)), ""),
        (HaproxyState(running=True, backends=(), declared=(("reads", "db1"),)), "reads: db1 is missing"),
        (
            HaproxyState(
                running=True,
                backends=(replace(UP, status="DOWN", check_result="L7STS 503 drained"),),
                declared=(("reads", "db1"),),
            ),
            "reads: db1 is DOWN: L7STS 503 drained",
        ),
        (
            HaproxyState(
                running=True, backends=(replace(UP, status="UP 1/2", check_result="INI"),), declared=(("reads", "db1"),)
            ),
            "reads: db1 is UP 1/2: INI",
        ),
        (
            HaproxyState(running=True, backends=(replace(UP, status="DRAIN", state="drain"),), declared=(("reads", "db1"),)),
            "reads: db1 was set to drain",
        ),
    ],
)
def test_what_keeps_a_member_from_traffic_is_said(now: HaproxyState, problem: str) -> None:
    """A backend that is not UP, ready and checked is a problem. The text has the reason."""
    found = now.list_problems()
    assert len(found) == bool(problem)
    assert all(problem in text for text in found)


def test_a_balancer_that_was_not_seen_is_a_problem() -> None:
    """A load balancer that does not answer is a problem."""
    assert backend_problems(Survey({}, {"lb1": "unreachable"})) == ["No answer from lb1: unreachable"]
    assert listener_problems(Survey({}, {"lb1": "unreachable"})) == ["No answer from lb1: unreachable"]


@pytest.mark.parametrize(
    ("turns", "problem"),
    [
        (TURNS, ""),
        (WRITES, ""),
        (replace(TURNS, answered=("db1", "db1")), "no answer from db2 in 2 connections"),
        (replace(TURNS, answered=("db1", "db2", "db9")), "unexpected answers from db9"),
        (replace(TURNS, failures=("refused",)), "1 of 4 connections failed: refused"),
        (replace(WRITES, answered=("db1", "db2")), "several members answered instead of one: db1, db2"),
        (replace(WRITES, answered=("db2", "db2")), ""),
    ],
)
def test_the_right_members_answer(turns: ListenerProbe, problem: str) -> None:
    """All members answer through a balanced listener, and exactly one through a single-writer listener."""
    found = probe_problems(turns)
    assert len(found) == bool(problem)
    assert all(problem in text for text in found)


def test_a_failed_connection_fails_the_probe(monkeypatch: pytest.MonkeyPatch) -> None:
    """A member can pass its health check while a firewall blocks its database port. Only the probe finds this.

    Source: https://github.com/sysown/proxysql/issues/4624
    """
    blocked = replace(WRITES, answered=(), failures=("Lost connection to MySQL server during query",))
    monkeypatch.setattr(listener_probe, "_probe", lambda *_: blocked)
    with pytest.raises(NornirStackError, match=r"writes: 1 of 1 connections failed: Lost connection.*database port"):
        listener_probe.probe_listener(Mock(), listener="writes")
