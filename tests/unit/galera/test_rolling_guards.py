"""The guards that several commands share: the preflight of certificates, the checks before each step, and the test row."""

from __future__ import annotations

import signal
from typing import TYPE_CHECKING

import pytest

from nornir_stack import Interrupted, Node, hosts, interrupts_host
from nornir_stack.tasks.galera.add_member import add_member
from nornir_stack.tasks.galera.change_address import change_address
from nornir_stack.tasks.galera.deploy import deploy
from nornir_stack.tasks.galera.enable_tls import enable_tls
from nornir_stack.tasks.galera.recover import recover
from nornir_stack.tasks.galera.remove_member import remove_member
from nornir_stack.tasks.galera.rolling_restart import rolling_restart
from nornir_stack.tasks.galera.upgrade import upgrade

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir.core.task import Task

    from nornir_stack import Chain, Result
    from tests.unit.galera.model_cluster import Cluster, NewCluster


COMMANDS: dict[str, Callable[[], Chain]] = {
    "add_member": lambda: add_member(member="db2"),
    "change_address": lambda: change_address(member="db2"),
    "deploy": deploy,
    "enable_tls": enable_tls,
    "recover": recover,
    "remove_member": lambda: remove_member(member="db2", backup_first=False),
    "rolling_restart": lambda: rolling_restart(members=["db2"]),
    "rolling_restart upgrade": lambda: rolling_restart(members=["db2"], upgrade=True),
    "upgrade": lambda: upgrade(backup_first=False),
}
DRAINED_IN_VAIN = ["db2: drain", "db2: undrain"]


def prepare(galera: NewCluster, command: str, second: str = "synced A 9") -> Cluster:
    """Build a cluster of two members, in which the command has work on db2."""
    data = {"db2": {"galera": {"address": "10.0.0.12"}}} if command == "change_address" else {}
    options = {"innodb_snapshot_isolation": "OFF"}
    cluster = galera("synced A 9", second, release={"version": "11.8"}, server_options=options, data=data)
    cluster.systems["db2"].addresses.append("10.0.0.12")
    for name in cluster.servers:
        cluster.systems[name].offered = "11.8.2" if command == "upgrade" else "10.11.9"
    return cluster


@pytest.mark.parametrize("command", ["add_member", "change_address", "deploy", "recover", "rolling_restart", "upgrade"])
def test_members_that_could_not_connect(galera: NewCluster, command: str) -> None:
    """db1 encrypts and db2 does not. The command changes nothing."""
    cluster = prepare(galera, command)
    cluster["db1"].variables["wsrep_provider_options"] = "socket.ssl_cert=/etc/db.pem"
    assert "TLS mismatch" in cluster.refuse(COMMANDS[command]())


@pytest.mark.parametrize(
    ("command", "step", "expected"),
    [
        ("rolling_restart", "db2/drain", []),
        ("rolling_restart", "db2/restart", DRAINED_IN_VAIN),
        ("upgrade", "db2/download packages", []),
        ("upgrade", "db2/upgrade", ["db2: download", *DRAINED_IN_VAIN]),
        (
            "upgrade",
            "db2/upgrade system tables",
            ["db2: download", "db2: drain", "db2: stop while drained", "db2: install 11.8.2", "db2: start", "db2: undrain"],
        ),
        ("remove_member", "db2/drain in load balancers", []),
        ("remove_member", "db2/stop", ["db2: drain"]),
        ("change_address", "db2/drain in load balancers", []),
        ("change_address", "db2/set drain flag", []),
        ("change_address", "db2/restart", DRAINED_IN_VAIN),
    ],
)
def test_another_member_fails_before_a_step(galera: NewCluster, command: str, step: str, expected: list[str]) -> None:
    """The step is left out. Except in a removal, db2 returns to service."""
    cluster = prepare(galera, command)
    sent = []

    def crash() -> None:
        cluster["db1"].crash()
        sent.append(len(cluster.site.changes))

    cluster.when(f"step {step}", crash)
    assert "db1 is down" in cluster.fail(COMMANDS[command]())
    assert cluster.actions == expected
    assert not [change for change in cluster.site.changes[sent[0] :] if "state drain" in change]


@pytest.mark.parametrize("command", ["change_address", "rolling_restart", "rolling_restart upgrade", "upgrade"])
def test_a_member_that_would_bootstrap_at_its_start(galera: NewCluster, command: str) -> None:
    """It is not stopped."""
    cluster = prepare(galera, command)
    cluster["db2"].leave_bootstrap_file()
    assert "db2: the next start would bootstrap a second cluster" in cluster.fail(COMMANDS[command]())
    assert cluster.actions[-2:] == DRAINED_IN_VAIN


@pytest.mark.parametrize(
    ("command", "step"), [("change_address", "restart"), ("remove_member", "stop"), ("rolling_restart", "restart")]
)
def test_an_interruption_does_not_leave_a_member_halfway(galera: NewCluster, command: str, step: str) -> None:
    """After the first Ctrl-C the steps of this member continue."""
    cluster = prepare(galera, command)
    cluster.when(f"step db2/{step}", lambda: signal.raise_signal(signal.SIGINT))
    with pytest.raises(Interrupted):
        cluster.succeed(COMMANDS[command]())
    assert [action for action in cluster.actions if action.endswith("while drained")]


@pytest.mark.parametrize(
    "command", ["add_member", "change_address", "deploy", "enable_tls", "recover", "rolling_restart", "upgrade"]
)
def test_replication_that_does_not_work(galera: NewCluster, command: str) -> None:
    """The command fails at its end, although all members are Synced."""
    cluster = prepare(galera, command, "down A 7" if command in {"add_member", "deploy", "recover"} else "synced A 9")
    cluster["db2"].replicates = False
    assert "Replication does not work" in cluster.fail(COMMANDS[command]())


@pytest.mark.parametrize(("step", "reason"), [("write test row", "No member is Synced"), ("verify", "db1 is down")])
def test_a_cluster_that_fails_at_the_end(galera: NewCluster, step: str, reason: str) -> None:
    """The command does not report success."""
    cluster = galera("down A 9")
    cluster.when(f"step {step}", cluster["db1"].crash)
    assert reason in cluster.fail(recover())


@pytest.mark.parametrize(("line", "exit_code"), [("synced A 9", 0), ("down A 9", 1)])
def test_other_domains_interrupt_a_member_only_in_a_healthy_cluster(galera: NewCluster, line: str, exit_code: int) -> None:
    """The engine asks the guard of the role `db` before a task with `interrupts_host`."""

    @interrupts_host
    def reboot(task: Task) -> Result[None]:
        node = Node(task)
        node.change("true")
        return node.result()

    site = galera("synced A 9", line).site
    assert site.run(reboot, on=hosts("db1")).exit_code == exit_code
    assert bool(site.changes) == (exit_code == 0)
