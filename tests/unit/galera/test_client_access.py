"""A Synced member can refuse clients. The health endpoint and the checks use the same condition."""

from __future__ import annotations

import os
import stat
import subprocess
from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from nornir_stack.tasks.galera.health_endpoint import HealthAnswer
from nornir_stack.tasks.galera.member.client_access import FULL_DISK_BYTES, blocks_clients, client_blockers, describe_remedy
from nornir_stack.tasks.galera.planning.health import client_problems, deployment_problems, describe_state, health_problems
from nornir_stack.tasks.system.files.templates import render
from tests import ROOT
from tests.unit.connections.test_mysql import Server
from tests.unit.galera.shorthand import cluster

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

TEMPLATE = ROOT / "tasks/galera/templates/galera-health.j2"
SYNCED = "wsrep_cluster_status\tPrimary\nwsrep_local_state\t4\nwsrep_local_state_comment\tSynced\nwsrep_ready\tON\n"


@pytest.fixture(scope="module")
def server(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Server]:
    running = Server(tmp_path_factory.mktemp("mariadb"))
    running.start()
    yield running
    running.stop()


def ask(server: Server, sql: str) -> dict[str, str]:
    words = ["mariadb", "--no-defaults", f"--socket={server.socket}", "--batch", "--skip-column-names", f"--execute={sql}"]
    rows = subprocess.run(words, capture_output=True, check=True, text=True).stdout.splitlines()
    return {name: value for name, _, value in (row.partition("\t") for row in rows)}


@pytest.mark.heavy
def test_the_server_selects_what_stops_clients(server: Server) -> None:
    """The condition selects each variable that stops clients. This server has no network and is not a Galera member."""
    condition = f"SHOW GLOBAL VARIABLES WHERE {blocks_clients()}"
    assert ask(server, condition) == {"skip_networking": "ON", "wsrep_on": "OFF"}
    for change in ("read_only = ON", "wsrep_reject_queries = ALL", "tx_read_only = ON"):
        ask(server, f"SET GLOBAL {change}")
        assert change in client_blockers(ask(server, condition), None, {})
    assert "read_only" not in ask(server, f"SHOW GLOBAL VARIABLES WHERE {blocks_clients(['Read-Only'])}")


def parse_answer(answer):
    _, status, message = answer.decode().splitlines()[0].split(" ", 2)
    return HealthAnswer(int(status), message)


def health_script(folder: Path, client: str, full_disk: int = 0) -> str:
    """Return the script of the health endpoint, with this shell code as the database client."""
    (program := folder / "client").write_text(f"#!/bin/sh\n{client}")
    program.chmod(0o755)
    values = {
        "client": program, "sockets": f"/s {folder}/s /t", "drain_flag": folder / "flag", "blocks_clients": blocks_clients(),
        "datadir": folder, "full_disk": full_disk, "clients": "10.0.0.1 10.0.0.9",
    }  # fmt: skip
    return render("galera-health.j2", TEMPLATE.read_text(), values)


@pytest.mark.parametrize(
    ("refusals", "answer"), [(3, HealthAnswer(200, "Synced")), (99, HealthAnswer(503, "too many connections"))]
)
def test_the_health_endpoint_of_a_full_server(tmp_path: Path, refusals: int, answer: HealthAnswer) -> None:
    """The check waits for the one connection that is reserved for administrators. A warning of the client is not a problem.

    Source: https://github.com/crowbar/crowbar-openstack/pull/1470
    """
    client = f"""echo >>{tmp_path}/calls
[ "$(wc -l <{tmp_path}/calls)" -gt {refusals} ] || {{ echo 'ERROR 1040 (08004): Too many connections' >&2; exit 1; }}
echo 'WARNING: option --ssl-verify-server-cert is disabled' >&2
printf '{SYNCED}'
"""
    words = ["dash", "-c", "sleep() { :; }\n" + health_script(tmp_path, client)]
    done = subprocess.run(words, input=b"GET /\r\n\r\n", env={"REMOTE_ADDR": "10.0.0.9"}, capture_output=True, check=True)
    assert parse_answer(done.stdout) == answer


@pytest.mark.parametrize("shell", ["dash", "bash"])
@pytest.mark.parametrize(
    ("rows", "full_disk", "answer"),
    [
        ("", 0, HealthAnswer(200, "Synced")),
        ("read_only\tON\n", 0, HealthAnswer(503, "read_only = ON")),
        ("wsrep_on\tOFF\n", 0, HealthAnswer(503, "wsrep_on = OFF")),
        ("", 1 << 62, HealthAnswer(503, "the data disk is full")),
    ],
)
def test_the_health_endpoint(tmp_path: Path, shell: str, rows: str, full_disk: int, answer: HealthAnswer) -> None:
    """Load balancers send no clients to a member that refuses them. The answer has the reason."""
    script = health_script(tmp_path, f"cat <<'END'\n{SYNCED}{rows}END\n", full_disk)

    def ask(client: str) -> HealthAnswer:
        request = b"GET / HTTP/1.0\r\n\r\n"
        done = subprocess.run(
            [shell, "-c", script], input=request, env={"REMOTE_ADDR": client}, capture_output=True, check=True
        )
        assert done.stderr == b""
        return parse_answer(done.stdout)

    assert ask("10.0.0.9") == answer
    assert ask("10.0.0.99") == HealthAnswer(403, "10.0.0.99 is not a load balancer of this cluster")


def test_the_health_endpoint_finds_the_socket(tmp_path: Path) -> None:
    """The check uses the socket that the library uses. Otherwise a member is healthy for `galera.status`, but gets no clients.

    Source: https://github.com/inverse-inc/packetfence/issues/7053
    """
    os.mknod(tmp_path / "s", stat.S_IFSOCK)
    words = ["dash", "-c", health_script(tmp_path, f"[ \"$1\" = --socket={tmp_path}/s ] && printf '{SYNCED}'")]
    done = subprocess.run(words, input=b"GET /\r\n\r\n", env={"REMOTE_ADDR": "10.0.0.9"}, capture_output=True, check=True)
    assert parse_answer(done.stdout) == HealthAnswer(200, "Synced")


def test_a_backup_that_was_killed_leaves_a_desynced_member() -> None:
    """The member stays a donor. The message names the variable."""
    donor = replace(cluster({"db1": "donor A 9"})["db1"], desynced=True)
    assert describe_state("db1", donor) == "db1 is desynced (wsrep_desync = ON)"


def test_a_read_only_member_is_not_healthy() -> None:
    """`galera.status` and the checks after a deployment report it. It does not prevent the restart of another member."""
    seen = cluster({"db1": "synced A 9", "db2": "synced A 9"})
    blocked = replace(seen["db1"], client_blockers=client_blockers({"version": "11", "read_only": "ON"}, FULL_DISK_BYTES, {}))
    seen = replace(seen, answers={**seen, "db1": blocked})
    assert client_problems(seen) == [
        "db1 is in service, but refuses clients or their writes: read_only = ON. Run 'SET GLOBAL read_only = OFF' there."
    ]
    assert deployment_problems(seen) == client_problems(seen)
    assert health_problems(seen) == []


@pytest.mark.parametrize(
    ("blocker", "remedy"),
    [
        ("wsrep_reject_queries = ALL", "Run 'SET GLOBAL wsrep_reject_queries = NONE' there."),
        ("innodb_force_recovery = 1", "Remove innodb_force_recovery from its option files, and run galera.rolling_restart."),
        ("the data disk is full", "Delete files there, or extend the disk."),
    ],
)
def test_each_kind_of_blocker_has_its_remedy(blocker: str, remedy: str) -> None:
    assert describe_remedy(blocker) == remedy
