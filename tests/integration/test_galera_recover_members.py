"""Members that fail while clients write: crashes, pauses, interrupted SSTs, and prepared XA transactions."""

from __future__ import annotations

import threading
from contextlib import suppress
from typing import TYPE_CHECKING

import pytest

from nornir_stack.lab.host_system import LabError, wait_for
from nornir_stack.tasks.galera.recover import recover
from tests.integration.cluster_lab import DATADIR, DB, inside, measured, primaries, status
from tests.integration.life import KILL, Life, recovered, refusal, well

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir_stack.lab import Lab
    from nornir_stack.reports.report import Report

_ROW = "UPDATE my_test_db.account SET balance = balance - 1 WHERE id = 1"
# Galera refuses XA START (ERROR 1235), so the server runs without Galera. It is killed after XA PREPARE.
PREPARED = f"""
runuser -u mysql -- mariadbd --wsrep-on=OFF --wsrep-provider=none --skip-networking --pid-file=/tmp/off.pid >/tmp/off.log 2>&1 &
until mariadb -e 'SELECT 1' >/dev/null 2>&1; do sleep 0.1; kill -0 $! || exit 1; done
mariadb -e "XA START 'pay'; {_ROW}; XA END 'pay'; XA PREPARE 'pay'" || exit
pkill -KILL mariadbd
while pidof mariadbd >/dev/null; do sleep 0.1; done
"""

# A slow rsync for donors, so that a test can interrupt an SST. At full speed an SST takes less than a second.
RSYNC = "/usr/bin/rsync"
SLOW = f"""
[ -e {RSYNC}.real ] || mv {RSYNC} {RSYNC}.real
printf '%s\\n' '#!/bin/sh' 'exec {RSYNC}.real --bwlimit=2000 "$@"' >{RSYNC}
chmod 755 {RSYNC}
"""
FAST = f"[ ! -e {RSYNC}.real ] || mv -f {RSYNC}.real {RSYNC}"
# The bytes that the donor sent of InnoDB's tablespace. The first rsync of an SST sends the binary log, the second the tablespace.
SENT = r"sed -n 's/^wchar: //p' /proc/$(pgrep -f 'rsync\.real.*[+] /ibdata')/io 2>/dev/null | grep . || echo 0"
# An interrupted SST may leave its marker file, and a tablespace that InnoDB cannot read. The server's unit then finds no
# position and does not start.
TORN = f"""
touch {DATADIR}/sst_in_progress
head -c 4M /dev/urandom | dd of={DATADIR}/ibdata1 bs=8192 seek=15 conv=notrunc status=none
"""
FILL = f"cat /dev/zero >{DATADIR}/filler; true"
LEFT = "pgrep -l 'rsync|socat|wsrep_sst'; true"
DISK_MIB = 400  # enough for an SST with the rows of earlier tests, until a test fills the disk


@pytest.fixture(scope="module")
def life(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Life:
    """Return a cluster. The library logs in with sudo and a password, so these tests also cover this login."""
    lab = boot(*DB, image="db", disk_mib=DISK_MIB)
    cluster = Life(lab, tmp_path_factory.mktemp("members") / "inventory", login="asked")
    cluster.write(galera="      sst_method: rsync\n      tls: false\n")  # the tests can slow down rsync
    well(cluster.form())
    return cluster


@pytest.fixture
def cluster(life: Life) -> Iterator[Life]:
    """Return three complete members with the bank's tables."""
    life.whole()
    yield life
    life.lab.reconnect()


@pytest.fixture
def transfer(cluster: Life) -> Iterator[Life]:
    """Return a cluster whose member db3 lost its data. Its SST will be slow."""
    cluster.killed("db3")
    inside(cluster.lab, "db3", f"find {DATADIR} -mindepth 1 -delete")
    wait_for(lambda: cluster.says("db1", "wsrep_cluster_size") == "2", 60, "two members")
    cluster.everywhere(SLOW, ("db1", "db2"))
    yield cluster
    cluster.everywhere(FAST)


def decided(report: Report) -> str:
    return " ".join(sentence for stage in report.stages for sentence in stage.decided)


def free_of_xa(cluster: Life) -> None:
    """Assert that no prepared transaction or lock is left: the changed row can be written, and all members apply the write."""
    assert set(cluster.rows("XA RECOVER").values()) == {""}
    inside(cluster.lab, "db2", "timeout 20 mariadb -e 'UPDATE my_test_db.account SET balance = 55 WHERE id = 1'")
    read = "SET SESSION wsrep_sync_wait = 1; SELECT balance FROM my_test_db.account WHERE id = 1"
    assert set(cluster.rows(f"SET SESSION max_statement_time = 20; {read}").values()) == {"55\n"}


def test_transactions_that_nobody_ended(cluster: Life) -> None:
    """All members crashed, and two have a prepared XA transaction. The recovery reports both and rolls them back."""
    cluster.killed(*DB)
    for name in ("db1", "db3"):
        inside(cluster.lab, name, PREPARED)
    inside(cluster.lab, "db1", f"sed -i 's/^seqno:.*/seqno:   -1/' {DATADIR}/grastate.dat")
    report = recovered(cluster)
    assert "Prepared XA transactions on db1: 1. They will be rolled back" in decided(report)
    assert "Prepared XA transactions on db3: 1. They will be rolled back" in decided(report)
    free_of_xa(cluster)


def test_one_of_them_beside_a_cluster_that_serves(cluster: Life) -> None:
    """A crashed member with a prepared XA transaction gets an SST.

    Otherwise the transaction's locks could stop the whole cluster through flow control.
    """
    cluster.killed("db3")
    inside(cluster.lab, "db3", f"rm -f {DATADIR}/grastate.dat.given-up; {PREPARED}")
    recovered(cluster)
    assert inside(cluster.lab, "db3", f"ls {DATADIR}/grastate.dat.given-up")
    free_of_xa(cluster)


def test_a_crash_right_after_ddl(cluster: Life) -> None:
    """The member does not swap two tables a second time when it joins, because the position is synced with the statement.

    Source: innobase_wsrep_set_checkpoint in MariaDB's storage/innobase/handler/ha_innodb.cc.
    """
    tables = (
        "CREATE DATABASE swap; USE swap; CREATE TABLE a (v INT PRIMARY KEY); CREATE TABLE b LIKE a; INSERT INTO a VALUES (1)"
    )
    inside(cluster.lab, "db3", f'mariadb -e "{tables}; RENAME TABLE a TO c, b TO a, c TO b" || exit\n{KILL}')
    recovered(cluster)
    assert set(cluster.rows("SELECT v FROM swap.b").values()) == {"1\n"}
    inside(cluster.lab, "db1", "mariadb -e 'DROP DATABASE swap'")


def test_one_crashes_while_it_is_written_to(cluster: Life) -> None:
    """The member that all clients use is killed. Clients continue on the next member, and no acknowledged transfer is lost."""
    with cluster.bank() as bank:
        wait_for(lambda: len(bank.acked) > 20, 60, "20 transfers")
        cluster.killed("db1")
        so_far = len(bank.acked)
        wait_for(lambda: len(bank.acked) > so_far + 20, 60, "20 more transfers")
        recovered(cluster)
    cluster.audited(bank)
    measured(f"the writer killed: longest gap of a client {bank.longest_gap:.1f} s")


def test_all_stop_at_once(cluster: Life) -> None:
    """All members are stopped in parallel under load. The recovery loses no acknowledged transfer, whatever flags are left."""
    with cluster.bank() as bank:
        wait_for(lambda: len(bank.acked) > 20, 60, "20 transfers")
        cluster.everywhere("systemctl stop mariadb")
    files = {name: inside(cluster.lab, name, f"cat {DATADIR}/grastate.dat") for name in DB}
    flags = [name for name, text in files.items() if "safe_to_bootstrap: 1" in text]
    measured(f"after a parallel shutdown {', '.join(flags) or 'nobody'} is flagged as safe to bootstrap")
    recovered(cluster)
    cluster.audited(bank)


def test_one_hangs_and_goes_on(cluster: Life) -> None:
    """The cluster expels a paused member. The recovery refuses, because that member may be Primary.

    When the member continues, it rejoins by itself.
    """
    with cluster.bank() as bank:
        wait_for(lambda: len(bank.acked) > 20, 60, "20 transfers")
        paused(cluster, "db1")
        try:
            # db1 cannot be queried: its kernel would accept the connection, but no server would answer
            wait_for(lambda: status(cluster.lab, "db2").get("wsrep_cluster_size") == "2", 60, "db1 expelled")
            so_far = len(bank.acked)
            wait_for(lambda: len(bank.acked) > so_far + 20, 60, "20 more transfers")
            assert "db1" in refusal(cluster.run(recover()))
        finally:
            resumed(cluster, "db1")
        wait_for(lambda: cluster.says("db2", "wsrep_cluster_size") == "3", 60, "db1")  # before, db1 still reports Synced
        wait_for(lambda: cluster.says("db1", "wsrep_local_state_comment") == "Synced", 60, "db1 Synced")
    assert primaries(cluster.seen()) == list(DB)
    assert well(cluster.run(recover())).changed == ()
    cluster.audited(bank)


def paused(cluster: Life, name: str) -> None:
    """Pause the host if this machine can freeze it (cgroup v2), otherwise only its server."""
    try:
        cluster.lab.pause(name)
    except LabError:
        inside(cluster.lab, name, "pkill -STOP mariadbd")


def resumed(cluster: Life, name: str) -> None:
    with suppress(LabError):
        cluster.lab.resume(name)
    inside(cluster.lab, name, "pkill -CONT mariadbd")


class Recovering:
    """A recovery that runs in the background of a test."""

    def __init__(self, cluster: Life) -> None:
        self._reports: list[Report] = []
        self._thread = threading.Thread(target=lambda: self._reports.append(cluster.run(recover())))
        self._thread.start()

    def report(self) -> Report:
        self._thread.join(timeout=300)
        assert self._reports, "the recovery does not end"
        return self._reports[0]


def donor(cluster: Life) -> str:
    """Wait until more than 1 MiB of InnoDB's tablespace was sent to db3. Return the name of the donor."""
    found: list[str] = []

    def look() -> bool:
        found[:] = [name for name in ("db1", "db2") if int(inside(cluster.lab, name, SENT)) > 1 << 20]
        return bool(found)

    wait_for(look, 120, "a donor in a transfer")
    return found[0]


def ends_whole(cluster: Life) -> None:
    """Assert that one more recovery makes one complete cluster, in which all members have the same number of rows."""
    cluster.everywhere(FAST)
    well(cluster.run(recover()))
    cluster.uuid()
    assert len(set(cluster.rows("SELECT COUNT(*) FROM my_test_db.transfer").values())) == 1


def said(report: Report) -> str:
    return " ".join(problem for stage in report.stages for problem in stage.problems)


def test_the_joiner_dies_in_a_transfer(transfer: Life) -> None:
    """A joiner is killed during its SST. It stays stopped, no process of the SST remains, and the others serve clients."""
    with transfer.bank(*[(transfer.address(name), 3306) for name in ("db1", "db2")]) as bank:
        run = Recovering(transfer)
        donor(transfer)
        inside(transfer.lab, "db3", KILL.replace("systemctl mask --runtime --quiet mariadb\n", ""))
        report = run.report()
        so_far = len(bank.acked)
        wait_for(lambda: len(bank.acked) > so_far + 10, 60, "10 more transfers")
    assert report.exit_code == 1, "a recovery whose joiner died ended well"
    assert "db3" in said(report)
    assert primaries(transfer.seen()) == ["db1", "db2"]
    assert transfer.says("db3", "unit") in {"inactive", "failed"}
    assert inside(transfer.lab, "db3", LEFT) == ""
    inside(transfer.lab, "db3", TORN)
    ends_whole(transfer)
    transfer.audited(bank)


def test_the_donor_dies_in_a_transfer(transfer: Life) -> None:
    """The donor's host is killed during an SST. The joiner does not start on the incomplete copy.

    After the donor's host boots, a recovery completes the cluster without data loss.
    """
    with transfer.bank(*[(transfer.address(name), 3306) for name in ("db1", "db2")]) as bank:
        wait_for(lambda: len(bank.acked) > 10, 60, "10 transfers")
        run = Recovering(transfer)
        sender = donor(transfer)
        transfer.lab.kill(sender)
        report = run.report()
    assert report.exit_code == 1, "a recovery whose donor died ended well"
    assert transfer.says("db3", "unit") in {"inactive", "failed"}
    transfer.lab.start(sender)
    ends_whole(transfer)
    transfer.audited(bank)


def test_the_joiners_disk_is_too_small(transfer: Life) -> None:
    """The recovery refuses an SST to a full disk.

    If the disk fills during the SST, the joiner stays stopped and the others serve clients. With enough disk space it joins.
    """
    disk = transfer.lab.container("db3").attach_disk()
    inside(
        transfer.lab,
        "db3",
        f"mkfs.ext4 -q -F {disk} && mount {disk} {DATADIR} && chown mysql: {DATADIR} && rmdir {DATADIR}/lost+found; {FILL}",
    )
    try:
        assert "MariaDB needs 16 MiB to start" in refusal(transfer.run(recover()))
        inside(transfer.lab, "db3", f"rm {DATADIR}/filler")
        run = Recovering(transfer)
        donor(transfer)
        inside(transfer.lab, "db3", FILL)
        report = run.report()
        assert report.exit_code == 1, "a copy on a disk that was full ended well"
        assert "No space left" in said(report), said(report)
        assert primaries(transfer.seen()) == ["db1", "db2"]
        assert transfer.says("db3", "unit") in {"inactive", "failed"}
        assert inside(transfer.lab, "db3", LEFT) == ""
    finally:
        inside(transfer.lab, "db3", f"systemctl stop mariadb; umount {DATADIR}")
    ends_whole(transfer)
