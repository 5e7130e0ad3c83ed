"""The tasks that act on one member read its state again, and refuse what was safe only when the plan was made."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any
from unittest.mock import Mock

import pytest

from nornir_stack import Node, bind, hosts
from nornir_stack.tasks.galera.member import datadir, observe, position, start_and_stop
from nornir_stack.tasks.galera.planning.member import Position
from nornir_stack.tasks.galera.planning.plan import BootstrapTarget
from tests.unit.galera.model_server import DATADIR, GRASTATE, GVWSTATE, VIEW
from tests.unit.galera.shorthand import uuid
from tests.unit.scripted import Reply

if TYPE_CHECKING:
    from tests.unit.galera.model_cluster import NewCluster


A9 = Position(uuid("A"), 9)
BOOTSTRAP = bind(start_and_stop.bootstrap, target=BootstrapTarget("db1", A9))
PROMOTE = bind(start_and_stop.promote, target=BootstrapTarget("db1", A9))
DISCARD = bind(datadir.discard_state, seen=A9, keep=True)
STOP_AND_DISCARD = bind(datadir.stop_and_discard, seen=A9, keep=True)
DB1 = hosts("db1")


@pytest.mark.parametrize(
    ("task", "lines", "reason"),
    [
        (BOOTSTRAP, ("down A 9", "synced A 9"), "the database server of db2 is alive"),
        (BOOTSTRAP, ("down A 9", "seeking A 9"), "the database server of db2 is alive"),
        (BOOTSTRAP, ("outside A 9",), "was down when the plan was made"),
        (bind(start_and_stop.bootstrap, target=BootstrapTarget("db2", A9)), ("down A 9",), "the plan bootstraps db2"),
        (bind(start_and_stop.promote, target=BootstrapTarget("db2", A9)), ("outside A 9",), "the plan bootstraps db2"),
        (PROMOTE, ("down A 9",), "Only a running non-Primary member"),
        (DISCARD, ("synced A 9",), "only be changed while the server is down"),
        (datadir.clear_safe_to_bootstrap, ("synced A 9",), "only be changed while the server is down"),
        (datadir.set_aside_gvwstate, ("synced A 9",), "only be changed while the server is down"),
        (position.recover_position, ("synced A 9",), "needs a stopped server"),
        (STOP_AND_DISCARD, ("synced B 9",), "when the plan was made"),
    ],
)
def test_a_task_refuses_another_state(galera: NewCluster, task: Any, lines: tuple[str, ...], reason: str) -> None:
    """The member is not changed."""
    assert reason in galera(*lines).site.refusal(task, on=DB1)


@pytest.mark.parametrize(
    ("task", "line", "expected"),
    [
        (BOOTSTRAP, "synced A 9", []),
        (PROMOTE, "synced A 9", []),
        (bind(start_and_stop.join, seen=A9), "synced A 9", []),
        (start_and_stop.restart_without_bootstrap, "synced A 9", []),
        (start_and_stop.stop, "down A 9", []),
        (datadir.set_aside_gvwstate, "down A 9", []),
        (position.recover_position, "down A 9", []),
        (bind(datadir.discard_state, seen=Position(), keep=True), "empty", []),
        (STOP_AND_DISCARD, "down A 12", ["db1: archive"]),
        (STOP_AND_DISCARD, "synced A 12", ["db1: stop", "db1: archive"]),
    ],
)
def test_a_task_does_only_what_is_left(galera: NewCluster, task: Any, line: str, expected: list[str]) -> None:
    """An interrupted run, or the member itself, may have done a part already."""
    cluster = galera(line)
    assert cluster.site.run(task, on=DB1).exit_code == 0
    assert cluster.actions == expected
    assert len(cluster.site.changes) == min(len(expected), 1)


@pytest.mark.parametrize(
    ("task", "lines"),
    [
        (BOOTSTRAP, ["down A 9"]),
        (bind(start_and_stop.join, seen=A9), ["down A 9", "synced A 9"]),
        (start_and_stop.wait_until_settled, ["synced A 9"]),
    ],
)
def test_a_hanging_upgrade_of_the_system_tables_is_repeated(galera: NewCluster, task: Any, lines: list[str]) -> None:
    """The task waits for the end of Debian's start script before it begins another upgrade."""
    cluster = galera(*lines)
    host, printed = cluster.site["db1"], cluster["db1"].printed
    printed.append("process 4858 mariadb-upgrade")
    host.answer("wait for mariadb-upgrade", lambda _: "4858 4880" if printed else "")
    host.answer("kill 4858", lambda _: printed.clear())
    host.answer("check the system tables")
    assert cluster.site.run(task, on=DB1).exit_code == 0
    sent = [command.line for command in host.sent if "upgrade" in command.line or command.argv[0] == "kill"]
    wait = "wait for mariadb-upgrade"
    assert sent == [wait, "kill 4858 4880", wait, "mariadb-upgrade --skip-write-binlog"]


def test_a_dry_run_does_not_wait_for_an_upgrade(galera: NewCluster) -> None:
    """It has not started the server, so the wait is no step with an unknown result."""
    site = galera("down A 9").site
    report = site.run(BOOTSTRAP, on=DB1, dry_run=True)
    assert "run db1: galera_new_cluster" in report.changed
    assert "mariadb-upgrade" not in report.to_json()


def test_a_member_that_receives_data_is_not_stopped(galera: NewCluster) -> None:
    """It has found the cluster."""
    cluster = galera("receiving A 9")
    assert cluster.site.run(start_and_stop.stop, on=DB1).exit_code == 0
    assert cluster.site.changes == []


def test_a_start_is_awaited_before_a_stop(galera: NewCluster) -> None:
    """A server in a crash loop looks for moments like one that joins."""
    cluster = galera("receiving A 9")
    cluster["db1"].phases = ["receiving", "receiving", "outside"]
    cluster.site.run(start_and_stop.stop, on=DB1)
    assert cluster.actions == ["db1: is outside", "db1: stop"]


def test_a_leftover_in_the_configuration(galera: NewCluster) -> None:
    """An operator must remove it, so the task does not report success."""
    cluster = galera("down A 9")
    cluster["db1"].overrides = {"wsrep_new_cluster": "ON"}
    assert "Remove the option" in cluster.site.refusal(datadir.clear_bootstrap_leftovers, on=DB1)


def test_another_program_on_the_sst_port_is_not_killed(galera: NewCluster) -> None:
    """Only the receivers of an SST are killed."""
    cluster = galera("down A 9", "synced A 9")
    cluster["db1"].printed.append('holder users:(("nginx",pid=41,fd=3))')
    assert "does not belong to Galera" in cluster.site.refusal(bind(start_and_stop.join, seen=A9), on=DB1)


def test_a_joiner_with_data_that_cannot_be_read(galera: NewCluster) -> None:
    """An SST would overwrite data that an operator may still repair."""
    cluster = galera("crashed A 9", "synced A 9")
    cluster["db1"].recovery = Reply("InnoDB: corrupt page", 1)
    report = cluster.site.run(bind(start_and_stop.join, seen=Position(uuid("A"))), on=DB1)
    assert f"move {DATADIR} away" in report.stages[0].hosts[0].error
    assert cluster.actions == ["db1: wsrep-recover"]


def test_the_seqno_is_invalid_before_the_view_is_gone(galera: NewCluster) -> None:
    """Without gvwstate.dat, nothing shows that the seqno is outdated."""
    cluster = galera("down A 9")
    cluster.site["db1"].files[GVWSTATE] = VIEW
    cluster.site.run(datadir.set_aside_gvwstate, on=DB1)
    assert cluster.log == ["db1: write grastate.dat", "db1: rename to gvwstate.dat.set-aside"]
    assert "seqno: -1" in cluster.site["db1"].files[GRASTATE]


def test_a_full_server_is_asked_again_after_a_pause(monkeypatch: pytest.MonkeyPatch) -> None:
    """A health check has the only free connection for a moment. Attempts without a pause would all fail."""
    node = Mock(Node, gate=Mock())
    full = (None, None, observe._CROWDED)
    synced = ({"wsrep_local_state_comment": "Synced"}, {"max_connections": "151"}, "")
    monkeypatch.setattr(observe, "_ask_server", lambda _: synced if node.gate.wait.called else full)
    assert observe._read_wsrep(node) == synced
