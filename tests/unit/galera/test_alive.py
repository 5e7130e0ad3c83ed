"""Servers that are alive although no task can reach them. They prevent a bootstrap."""

from __future__ import annotations

import socket
import subprocess
from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from nornir_stack.errors import RefusedError
from nornir_stack.execution.host_runner import survey
from nornir_stack.reports.survey import Survey
from nornir_stack.results.task_result import Result
from nornir_stack.tasks.galera.deploy import require_possible_start
from nornir_stack.tasks.galera.member.probe import SCRIPT, build_member, parse_probe
from nornir_stack.tasks.galera.planning.alive import alive_problems, later_writes_problems, listed_servers, served_problems
from nornir_stack.tasks.galera.planning.bootstrap import plan_deploy
from nornir_stack.tasks.galera.planning.components import unknown_state_problems
from nornir_stack.tasks.galera.planning.health import primary_exists_problems
from nornir_stack.tasks.galera.planning.plan import Blocked
from nornir_stack.tasks.galera.steps import alive_check
from nornir_stack.tasks.loadbalancer.backend_states import BackendState, HaproxyState
from nornir_stack.tasks.loadbalancer.settings import LOADBALANCER
from tests.unit.fleets import fleet
from tests.unit.galera.shorthand import cluster

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from nornir_stack.tasks.galera.planning.member import Member


def answered(rows: dict[str, str], **answers: tuple[tuple[str, int], ...]) -> Survey[Member]:
    """Return a cluster in which members got answers from servers."""
    seen = cluster(rows)
    return replace(seen, answers={host: replace(member, answers=answers.get(host, ())) for host, member in seen.items()})


@pytest.fixture
def listener() -> Iterator[int]:
    """Return a port of this machine on which something listens."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        yield server.getsockname()[1]


@pytest.mark.parametrize("shell", ["dash", "bash"])
def test_the_probe_asks_other_servers(listener: int, shell: str) -> None:
    """The probe connects to each port in parallel. Only an accepted connection is an answer."""
    with socket.create_server(("127.0.0.1", 0)) as closed:
        silent = closed.getsockname()[1]
    words = ("/nonexistent", "u", "", "", f"127.0.0.1/{silent} 127.0.0.1/{listener}")
    done = subprocess.run([shell, "-c", SCRIPT, "sh", *words], capture_output=True, check=True)
    assert done.stderr == b""
    assert parse_probe(done.stdout).answers == (("127.0.0.1", listener),)


@pytest.mark.parametrize(
    ("line", "occupants"),
    [
        ('LISTEN 0 80 0.0.0.0:4567 0.0.0.0:* users:(("mariadbd",pid=812,fd=9))', ("mariadbd (PID 812) on port 4567",)),
        ('LISTEN 0 80 10.0.0.1:4567 0.0.0.0:* users:(("mysqld",pid=8,fd=9))', ("mysqld (PID 8) on port 4567",)),
        ('LISTEN 0 80 *:3306 *:* users:(("docker-proxy",pid=8,fd=9))', ("docker-proxy (PID 8) on port 3306",)),
        ('LISTEN 0 80 10.0.0.1:3306 0.0.0.0:* users:(("mysqld",pid=8,fd=9))', ("mysqld (PID 8) on port 3306",)),
        ("LISTEN 0 80 [::]:3306 [::]:*", ("an unknown process on port 3306",)),
        ('LISTEN 0 80 10.0.0.20:3306 0.0.0.0:* users:(("haproxy",pid=8,fd=9))', ()),
        ('LISTEN 0 80 127.0.0.1:3306 0.0.0.0:* users:(("haproxy",pid=8,fd=9))', ()),
    ],
)
def test_a_server_in_a_container_uses_the_ports_of_its_host(line: str, occupants: tuple[str, ...]) -> None:
    """A program on the ports of Galera prevents a bootstrap.

    A load balancer may use port 3306 of the virtual IP or of the loopback address.
    """
    probe = parse_probe(f"occupant {line}\nfiles\n\nend of probe\n".encode())
    found = build_member(probe, None, unit="mariadb", address="10.0.0.1")
    assert found.occupants == occupants
    seen = cluster({"db1": "empty", "db2": "empty"})
    seen = replace(seen, answers={**seen, "db1": replace(seen["db1"], occupants=occupants)})
    assert isinstance(plan_deploy(seen), Blocked) == bool(occupants)


def test_a_foreign_cluster_is_not_prepared_although_a_member_is_silent() -> None:
    """A used port of Galera refuses the plan. Otherwise it would install packages next to a cluster in containers."""
    seen = cluster({"db1": "empty", "db2": "gone"})
    require_possible_start(seen, ())
    occupied = replace(seen["db1"], occupants=("mysqld (PID 8) on port 4567",))
    with pytest.raises(RefusedError, match="cluster in containers"):
        require_possible_start(replace(seen, answers={"db1": occupied}), ())


@pytest.mark.parametrize(
    ("rows", "answer", "said"),
    [
        ({"db1": "down A 9", "db2": "gone"}, ("db2", 3306), "db2 is alive: it answers db1 on port 3306."),
        ({"db1": "outside A 9", "db2": "gone"}, ("db2", 4567), "db2 is alive: it answers db1 on port 4567."),
        ({"db1": "down A 9", "db2": "down A 9"}, ("db2", 3306), "It could be a cluster in containers."),
        ({"db1": "down A 9", "db2": "outside A 9"}, ("db2", 3306), ""),
        ({"db1": "down A 9", "db2": "down A 9"}, ("10.0.0.9", 3306), "10.0.0.9 answers db1 on port 3306."),
        ({"db1": "outside A 9", "db2": "down A 9"}, ("10.0.0.9", 3306), ""),
    ],
)
def test_what_answers_is_alive(rows: dict[str, str], answer: tuple[str, int], said: str) -> None:
    """A server that answers another member prevents the bootstrap, even if the operator declared it lost."""
    seen = answered(rows, db1=(answer,))
    problems = alive_problems(seen)
    assert len(problems) == bool(said)
    assert said in "".join(problems)
    assert set(problems) <= set(primary_exists_problems(seen, lost=["db2"] if rows["db2"] == "gone" else []))


def test_what_haproxy_serves_is_alive() -> None:
    """A load balancer that sends clients to a lost member shows that the member is alive.

    An unreachable load balancer shows nothing.
    """
    seen: Survey[Sequence[str]] = Survey({"lb1": ("db1", "db2")}, {"lb2": "unreachable"})
    assert served_problems(seen, lost=["db3"]) == []
    assert served_problems(seen, lost=["db2"])[0].startswith("db2 is alive: HAProxy on lb1 sends clients to it.")


def test_servers_in_the_cluster_address() -> None:
    """`wsrep_cluster_address` also names servers that are not in the inventory."""
    seen = cluster({"db1": "empty", "db2": "empty"})
    listed = replace(seen["db2"], cluster_address="gcomm://10.0.0.1:4567, [fd00::9]:4567,db4?pc.wait_prim=no")
    assert listed_servers(replace(seen, answers={"db2": listed})) == ("10.0.0.1", "fd00::9", "db4")
    assert listed_servers(replace(seen, answers={"db2": replace(listed, cluster_address="gcomm://")})) == ()


@pytest.mark.parametrize(
    ("rows", "later"),
    [
        ({"db1": "down A 9", "db2": "gone", "db3": "down A 8"}, True),
        ({"db1": "down A 9 flag", "db2": "gone", "db3": "down A 8"}, False),
        ({"db1": "down A 9", "db2": "gone", "db3": "crashed A"}, False),
        ({"db1": "down A 9", "db2": "gone", "db3": "crashed A recovered=A:9"}, False),
        ({"db1": "down A 9", "db2": "gone", "db3": "down A 8 gvwstate"}, False),
        ({"db1": "down A 9", "db2": "down A 12", "db3": "down A 8"}, False),
        ({"db1": "outside A 9", "db2": "gone", "db3": "down A 8"}, False),
        ({"db1": "empty", "db2": "gone", "db3": "empty"}, False),
    ],
)
def test_a_lost_member_ran_longer(rows: dict[str, str], later: bool) -> None:
    """If no other member was the last one, a lost member has later writes. Only a token that belongs to its name accepts this."""
    problems = later_writes_problems(cluster(rows), lost=["db2"], confirm="")
    assert len(problems) == later
    if later:
        assert "so db2 may have run longer" in problems[0]
        token = problems[0].rpartition("confirm=")[2].rstrip(".")
        assert later_writes_problems(cluster(rows), lost=["db2"], confirm=token) == []
        assert later_writes_problems(cluster({**rows, "db4": "gone"}), lost=["db2", "db4"], confirm=token)


def test_a_failed_query_does_not_mean_down() -> None:
    """The message has the reason. It does not advise to stop the server."""
    seen = cluster({"db1": "silent A", "db2": "down A 9"})
    refused = replace(seen["db1"], sql_error="no server answers: open failed: administratively prohibited")
    (problem,) = unknown_state_problems(replace(seen, answers={**seen, "db1": refused}))
    assert "administratively prohibited" in problem
    assert "stop" not in problem.lower()


def test_haproxy_may_have_other_names_for_members(monkeypatch: pytest.MonkeyPatch) -> None:
    """A backend is found by its address. Only a backend with a successful health check counts."""
    up = BackendState(
        "x", "galera2", "10.0.0.2:3306", "UP", "ready", 1, backup=False, check_result="", sessions=0, total_sessions=0
    )
    state = HaproxyState(running=True, backends=(up, replace(up, address="10.0.0.1:3306", status="DOWN")), declared=())
    monkeypatch.setattr(alive_check, "backend_status", lambda task: Result(task.host, state))
    addresses = {f"db{number}": {"galera": {"cluster_name": "t", "address": f"10.0.0.{number}"}} for number in (1, 2)}
    nr = fleet({"db": ["db1", "db2"], "loadbalancer": ["lb1"]}, addresses)
    assert survey(nr, alive_check.served_members, LOADBALANCER)["lb1"] == ("db2",)
