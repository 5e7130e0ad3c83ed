"""galera.recover on real hosts after many kinds of failures. No test loses an acknowledged commit."""

from __future__ import annotations

import itertools
import threading
from typing import TYPE_CHECKING

import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks.galera.member.datadir import SAVED_STATES
from nornir_stack.tasks.galera.planning.member import ZERO_UUID
from nornir_stack.tasks.galera.recover import recover
from tests.integration.cluster_lab import DATADIR, DB, changed_between, inside, measured, primaries
from tests.integration.life import EMPTY_VIEW, FLAG, WIPE, Life, recovered, refusal, well

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir_stack.lab import Lab
    from nornir_stack.reports.report import Report


MARKED = f"sed -i 's/^uuid:.*/uuid:    {ZERO_UUID}/; s/^seqno:.*/seqno:   -1/' {DATADIR}/grastate.dat"
STALE = f"sed -i 's/^seqno:.*/seqno:   1/' {DATADIR}/grastate.dat"
CRASHING = """mkdir -p /run/systemd/system/mariadb.service.d
printf '[Service]\\nExecStart=\\nExecStart=/bin/sh -c "kill -ABRT $$$$"\\n' >/run/systemd/system/mariadb.service.d/zz.conf
systemctl daemon-reload; systemctl start --no-block mariadb"""
CRASHES_NO_LONGER = """rm -r /run/systemd/system/mariadb.service.d; systemctl daemon-reload
systemctl stop mariadb; systemctl reset-failed mariadb || :"""


@pytest.fixture(scope="module")
def life(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Life:
    cluster = Life(boot(*DB, image="db"), tmp_path_factory.mktemp("life") / "inventory")
    well(cluster.form())
    return cluster


@pytest.fixture
def cluster(life: Life) -> Iterator[Life]:
    """Return three complete members with the bank's tables."""
    life.whole()
    yield life
    life.lab.reconnect()


def problems(report: Report) -> str:
    return " ".join(problem for stage in report.stages for problem in stage.problems)


def led(report: Report) -> str:
    """Return the name of the bootstrapped member, or ''."""
    return next((name.rpartition("bootstrap ")[2] for stage in report.stages if "bootstrap " in (name := stage.name)), "")


def test_all_crash_at_once_under_load(cluster: Life) -> None:
    """All hosts are killed while clients write, and the recovery loses no acknowledged transfer.

    A dry run changes nothing and describes how the bootstrap member will be chosen.
    """
    with cluster.bank() as bank:
        wait_for(lambda: len(bank.acked) > 50, 60, "50 transfers")
        cluster.lab.kill(*DB)
    for name in DB:
        cluster.lab.start(name)
    before = cluster.tree("/etc", "/var/lib")
    dry = cluster.run(recover(), dry_run=True)
    assert dry.exit_code == 3
    assert "The member with the highest recovered seqno will be bootstrapped" in " ".join(dry.stage("recover").decided)
    assert changed_between(before, cluster.tree("/etc", "/var/lib")) == {}
    report = recovered(cluster)
    cluster.audited(bank)
    saved = {name: inside(cluster.lab, name, f"cat {SAVED_STATES}/*/grastate.dat") for name in DB}
    assert all("seqno:   -1" in text for text in saved.values())
    measured(f"three crashed members: {report.duration:.1f} s")


def test_servers_that_wait_for_a_lost_member(cluster: Life) -> None:
    """After a power cut the servers start at boot, and wait for a member whose host stays dead. A recovery without it succeeds."""
    for name in DB:
        inside(cluster.lab, name, "SYSTEMCTL_SKIP_SYSV=1 systemctl enable --quiet mariadb")
    cluster.lab.kill(*DB)
    try:
        cluster.lab.start("db1")
        cluster.lab.start("db3")
        assert "declare the member lost: lost=db2" in refusal(cluster.run(recover()))
        well(cluster.run(recover(lost=["db2"])))
        assert primaries(cluster.seen()) == ["db1", "db3"]
        assert well(cluster.run(recover(lost=["db2"]))).changed == ()
    finally:
        cluster.lab.start("db2")
        for name in DB:
            inside(cluster.lab, name, "SYSTEMCTL_SKIP_SYSV=1 systemctl disable --quiet mariadb")


def test_system_tables_are_being_upgraded(cluster: Life) -> None:
    """The recovery waits while a member upgrades its system tables. Another process plays the role of mariadb-upgrade."""
    script = "cp /bin/sleep /run/mariadb-upgrade; systemd-run --quiet --unit=upgrade /run/mariadb-upgrade 6"
    inside(cluster.lab, "db2", script)
    report = well(cluster.run(recover()))
    assert "db2 is upgrading its system tables (mariadb-upgrade)" in " ".join(report.stage("recover").decided)
    assert report.changed == ()
    assert inside(cluster.lab, "db2", "pgrep -x mariadb-upgrade; true") == ""


def test_an_upgrade_that_hangs_at_its_login(cluster: Life) -> None:
    """The recovery ends the upgrade and repeats it. The hang is rare, so a socket that never answers causes it here."""
    script = f"""
        set -e
        rm {DATADIR}/*_upgrade_info
        systemd-run --quiet --unit=silent socat -u UNIX-LISTEN:/run/silent.sock /dev/null
        until [ -S /run/silent.sock ]; do sleep 0.1; done
        systemd-run --quiet --collect mariadb-upgrade --socket=/run/silent.sock
        until pgrep -x mariadb; do sleep 0.1; done
    """
    inside(cluster.lab, "db2", script)
    ended, repeated = well(cluster.run(recover())).changed
    assert "db2: kill " in ended
    assert "db2: mariadb-upgrade" in repeated
    assert inside(cluster.lab, "db2", "pgrep -x 'mariadb|mariadb-upgrade'; true") == ""
    assert inside(cluster.lab, "db2", "mariadb-upgrade --check-if-upgrade-is-needed --silent >/dev/null; echo $?") == "1\n"
    assert well(cluster.run(recover())).changed == ()


@pytest.mark.parametrize("order", list(itertools.permutations(DB)), ids="-".join)
def test_stopped_cleanly_in_every_order(cluster: Life, order: tuple[str, ...]) -> None:
    """Members stop one after the other. The recovery bootstraps the last one, and all members have the last writes."""
    stopped_in(cluster, order)


def stopped_in(cluster: Life, order: tuple[str, ...]) -> None:
    for number, name in enumerate(order, 1):
        row = f"INSERT INTO my_test_db.transfer VALUES ({number})"  # noqa: S608  a number
        inside(cluster.lab, name, f"mariadb -e '{row}'; systemctl stop mariadb")
    assert led(recovered(cluster)) == order[-1]
    assert set(cluster.rows("SELECT COUNT(*) FROM my_test_db.transfer").values()) == {"3\n"}


def test_stale_and_several_flags(cluster: Life) -> None:
    """All members have safe_to_bootstrap: 1, one of them with old data. The recovery bootstraps one with the newest data."""
    inside(cluster.lab, "db1", "systemctl stop mariadb")
    inside(cluster.lab, "db2", "mariadb -e 'INSERT INTO my_test_db.transfer VALUES (1)'")
    cluster.everywhere("systemctl stop mariadb", ("db2", "db3"))
    cluster.everywhere(FLAG)
    assert led(recovered(cluster)) != "db1"
    assert set(cluster.rows("SELECT COUNT(*) FROM my_test_db.transfer").values()) == {"1\n"}


def test_stopped_long_ago_beside_crashed_ones(cluster: Life) -> None:
    """One member was stopped cleanly, and has a seqno and the flag. The others crashed later and have newer data.

    One of them has the seqno -1 (LP 1682153). The other has an old seqno in its file from an earlier partition (galera #499).
    The recovery bootstraps one of these two.
    """
    inside(cluster.lab, "db1", "systemctl stop mariadb")
    inside(cluster.lab, "db2", "mariadb -e 'INSERT INTO my_test_db.transfer VALUES (1)'")
    cluster.killed("db2", "db3")
    inside(cluster.lab, "db1", FLAG)
    inside(cluster.lab, "db3", STALE)
    assert led(recovered(cluster)) != "db1"
    assert set(cluster.rows("SELECT COUNT(*) FROM my_test_db.transfer").values()) == {"1\n"}


def test_wiped_data_and_an_empty_view(cluster: Life) -> None:
    """All members crashed. One lost its data, and one has an empty gvwstate.dat (galera #354). The recovery succeeds."""
    cluster.killed(*DB)
    inside(cluster.lab, "db1", WIPE)
    inside(cluster.lab, "db2", EMPTY_VIEW)
    assert led(recovered(cluster)) in {"db2", "db3"}


def test_databases_without_a_history(cluster: Life) -> None:
    """A member has databases, but grastate.dat is missing. The recovery keeps its data in another folder before the SST."""
    inside(cluster.lab, "db3", f"systemctl stop mariadb; rm {DATADIR}/grastate.dat")
    recovered(cluster)
    assert inside(cluster.lab, "db3", f"ls -d {DATADIR}.given-up-*/my_test_db")


def test_the_most_advanced_is_marked_as_unsafe(cluster: Life) -> None:
    """The member with the newest data crashed during DDL, so Galera set its UUID to zero. The recovery refuses to discard it.

    With `keep_data_of` the recovery bootstraps this member, and no acknowledged transfer is lost.
    """
    with cluster.bank() as bank:
        wait_for(lambda: len(bank.acked) > 20, 60, "20 transfers")
        for name in ("db2", "db3"):  # stop one after the other, so that db1 stays Primary
            inside(cluster.lab, name, "systemctl stop mariadb")
        so_far = len(bank.acked)
        wait_for(lambda: len(bank.acked) > so_far + 20, 60, "20 more transfers")
        cluster.killed("db1")
    inside(cluster.lab, "db1", MARKED)
    dry = cluster.run(recover(), dry_run=True)
    assert "Galera marked the data of db1 as unsafe" in " ".join(dry.stage("recover").decided)
    said = problems(cluster.run(recover()))
    assert "but they reach" in said
    assert "active" not in [seen["unit"] for seen in cluster.seen().values()]
    well(cluster.run(recover(keep_data_of="db1")))
    cluster.audited(bank)


def test_all_are_marked_as_unsafe(cluster: Life) -> None:
    """Galera marked the data of all members as unsafe. The recovery refuses and names each member's position.

    With `keep_data_of` it bootstraps the named member.
    """
    uuid = cluster.uuid()
    inside(cluster.lab, "db2", "mariadb -e 'INSERT INTO my_test_db.transfer VALUES (7)'")
    cluster.everywhere("pkill -STOP mariadbd")
    cluster.killed(*DB)
    cluster.everywhere(MARKED)
    said = problems(cluster.run(recover()))
    assert f"Recovered positions: db1 {uuid}:" in said
    well(cluster.run(recover(keep_data_of="db2")))
    assert set(cluster.rows("SELECT COUNT(*) FROM my_test_db.transfer").values()) == {"1\n"}


def test_what_was_recovered_holds_until_the_server_runs_again(cluster: Life) -> None:
    """The recovery reads a member's position again if its server has run since the last recovery.

    Both runs use the same connections.
    """
    uuid = cluster.uuid()
    cluster.killed(*DB)
    cluster.everywhere(MARKED)
    assert not cluster.run(recover()).ok
    inside(cluster.lab, "db3", f"sed -i 's/^uuid:.*/uuid:    {uuid}/' {DATADIR}/grastate.dat; {FLAG}; galera_new_cluster")
    inside(cluster.lab, "db3", "mariadb -e 'INSERT INTO my_test_db.transfer VALUES (8)'; systemctl stop mariadb")
    assert led(recovered(cluster)) == "db3"
    assert set(cluster.rows("SELECT COUNT(*) FROM my_test_db.transfer").values()) == {"1\n"}


def test_a_server_that_crashes_again_and_again(cluster: Life) -> None:
    """A server crashes, and systemd restarts it in a loop.

    While a cluster runs, the recovery lets the server join once more, then leaves it stopped. Without a running cluster, the
    recovery does not wait for the server, and reports the loop.
    """
    cluster.killed("db2")
    crashing(cluster, "db2")
    assert "mariadb.service" in problems(cluster.run(recover()))
    assert cluster.says("db2", "unit") in {"inactive", "failed"}
    cluster.killed(*DB)
    crashing(cluster, "db2")
    said = problems(cluster.run(recover()))
    inside(cluster.lab, "db2", CRASHES_NO_LONGER)
    assert "db2 crashes and restarts in a loop" in said
    recovered(cluster)


def crashing(cluster: Life, name: str) -> None:
    inside(cluster.lab, name, CRASHING)
    wait_for(lambda: "auto-restart" in inside(cluster.lab, name, "systemctl show -p SubState mariadb"), 60, "the first crash")


def test_survivors_that_are_not_primary(cluster: Life) -> None:
    """Two of three members crash, so the third is non-Primary. The recovery makes it Primary without a restart."""
    cluster.killed("db1", "db2")
    cluster.until_primary("db3", "non-Primary")
    before = cluster.started()["db3"]
    report = recovered(cluster)
    assert any(stage.name.endswith("promote db3") for stage in report.stages)
    assert led(report) == ""
    assert cluster.started()["db3"] == before


def test_a_partition_that_healed(cluster: Life) -> None:
    """In a partition of one member and two, the two stay Primary, and the recovery promotes no other member.

    After the partition the cluster completes itself, and the recovery changes nothing.
    """
    cluster.lab.partition(["db1"], ["db2", "db3"])
    cluster.until_primary("db1", "non-Primary")
    assert cluster.says("db2", "wsrep_cluster_status") == "Primary"
    dry = cluster.run(recover(), dry_run=True)
    assert not any("promote" in stage.name or "bootstrap" in stage.name for stage in dry.stages)
    cluster.lab.reconnect()
    wait_for(lambda: cluster.says("db1", "wsrep_local_state_comment") == "Synced", 60, "db1 back")
    assert well(cluster.run(recover())).changed == ()
    cluster.uuid()


def test_all_cut_from_each_other(cluster: Life) -> None:
    """All members run, but none is Primary after a partition into three. They form one cluster again, with or without help."""
    cluster.lab.partition(["db1"], ["db2"], ["db3"])
    for name in DB:
        cluster.until_primary(name, "non-Primary")
    cluster.lab.reconnect()
    recovered(cluster)


# The first statement is for MariaDB 10.11, the second for 11.8.
PROMOTE = """
mariadb -e "SET GLOBAL wsrep_provider_options = 'pc.bootstrap=YES'" || mariadb -e 'SET GLOBAL wsrep_provider_pc_bootstrap = ON'
"""


def test_a_split_brain_made_by_hand(cluster: Life) -> None:
    """The recovery refuses while two Primary components exist.

    With `keep_data_of` it stops the other side, keeps that data in another folder, and completes the cluster.
    """
    cluster.lab.partition(["db1"], ["db2", "db3"])
    cluster.until_primary("db1", "non-Primary")
    inside(cluster.lab, "db1", PROMOTE)
    cluster.until_primary("db1", "Primary")
    inside(cluster.lab, "db1", "mariadb -e 'INSERT INTO my_test_db.transfer VALUES (1)'")
    inside(cluster.lab, "db2", "mariadb -e 'INSERT INTO my_test_db.transfer VALUES (2)'")
    said = refusal(cluster.run(recover()))
    assert "Split brain" in said
    assert "keep_data_of=" in said
    reports: list[Report] = []
    run = threading.Thread(target=lambda: reports.append(cluster.run(recover(keep_data_of="db2"))))
    run.start()
    wait_for(lambda: cluster.says("db1", "unit") != "active", 60, "db1 is stopped")
    cluster.lab.reconnect()  # reconnect only now: when two Primary components meet, one of them aborts
    run.join(300)
    report = well(reports[0])
    assert "Transactions that db1 committed since the split" in " ".join(report.stage("recover").decided)
    cluster.uuid()
    assert set(cluster.rows("SELECT id FROM my_test_db.transfer").values()) == {"2\n"}
    assert inside(cluster.lab, "db1", f"ls {DATADIR}.given-up-*/ibdata1 {SAVED_STATES}")
    assert well(cluster.run(recover(keep_data_of="db2"))).changed == ()


def test_a_lost_member_that_is_alive(cluster: Life) -> None:
    """Only the SSH server of db2 is down. The other members reach its database, so no member is bootstrapped."""
    cluster.stopped("db1", "db3")
    inside(cluster.lab, "db2", "systemctl stop ssh.socket ssh 2>/dev/null; ! pgrep -x sshd || pkill -x sshd")
    try:
        said = refusal(cluster.run(recover(lost=["db2"])))
        assert "db2 is alive: it answers db1 and db3 on port 3306 and 4567" in said
        assert "db2 is alive" in refusal(cluster.form(missing=["db2"]))
    finally:
        inside(cluster.lab, "db2", "systemctl start ssh")
    assert primaries(cluster.seen()) == ["db2"]


def test_a_server_that_runs_in_a_container(cluster: Life) -> None:
    """A server in its own PID namespace is not a process of the host, but uses its ports. No member is bootstrapped."""
    cluster.everywhere("systemctl stop mariadb")
    contained = "unshare --pid --fork --mount-proc mariadbd --user=mysql --wsrep-new-cluster"
    inside(cluster.lab, "db2", f"sed -i 's/^safe_to.*/safe_to_bootstrap: 1/' {DATADIR}/grastate.dat")
    inside(cluster.lab, "db2", f"systemd-run -q --unit=contained {contained}")
    try:
        wait_for(lambda: cluster.says("db2", "wsrep_cluster_status") == "Primary", 60, "the server in the container")
        assert "db2: no database server of this host runs, but its ports are in use: mariadbd" in refusal(
            cluster.run(recover())
        )
    finally:
        inside(cluster.lab, "db2", "systemctl stop contained")


def test_an_ssh_server_that_forbids_forwarding(cluster: Life) -> None:
    """The library can query the database on db2 without port forwarding, so the other members join it."""
    cluster.stopped("db1", "db3")
    conf = "/etc/ssh/sshd_config.d/zz-test.conf"
    inside(cluster.lab, "db2", f"echo 'DisableForwarding yes' >{conf}; systemctl restart ssh")
    try:
        assert not any("bootstrap" in stage.name for stage in well(cluster.run(recover())).stages)
    finally:
        inside(cluster.lab, "db2", f"rm {conf}; systemctl restart ssh")


def test_a_server_that_cannot_be_asked(cluster: Life) -> None:
    """The database on db2 refuses the login. The recovery refuses with this reason and starts no member."""
    cluster.stopped("db1", "db3")
    login = inside(cluster.lab, "db2", "mariadb -N -e 'SHOW CREATE USER root@localhost'").replace("CREATE", "ALTER", 1).strip()
    alone = "SET SESSION wsrep_on = 0; SET SESSION sql_log_bin = 0"
    inside(cluster.lab, "db2", f"""mariadb -e "{alone}; ALTER USER root@localhost IDENTIFIED BY 'other'" """)
    try:
        said = refusal(cluster.run(recover()))
        assert "The server on db2 is running, but could not be asked" in said
        assert "Access denied" in said
    finally:
        inside(cluster.lab, "db2", f"mariadb -pother <<'END'\n{alone}; {login};\nEND")


def test_a_member_that_hangs(cluster: Life) -> None:
    """A paused server (SIGSTOP) may be Primary. The recovery refuses until the server continues."""
    cluster.killed("db3")
    inside(cluster.lab, "db1", "pkill -STOP mariadbd")
    said = refusal(cluster.run(recover()))
    assert "db1" in said
    inside(cluster.lab, "db1", "pkill -CONT mariadbd")
    recovered(cluster)


def test_a_killed_controller(cluster: Life) -> None:
    """The controller is killed when one member is Primary. The next run completes the cluster without a second bootstrap."""
    cluster.killed(*DB)
    with cluster.watched() as watch:
        process = cluster.start_cli("run", "galera.recover")
        wait_for(lambda: bool(primaries(cluster.seen())), 60, "somebody Primary")
        process.kill()
        process.communicate()
    assert watch.splits == []
    assert led(recovered(cluster)) == ""
