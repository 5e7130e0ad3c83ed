"""Which members restart, in which order, and what prevents a restart."""

from __future__ import annotations

import subprocess
from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from nornir_stack.errors import RefusedError
from nornir_stack.execution.chain_parts import Stage
from nornir_stack.reports.survey import Survey
from nornir_stack.tasks.galera.deploy import restart_advice
from nornir_stack.tasks.galera.planning.restart_order import (
    RestartStep,
    current_writers,
    left_drained,
    plan_restart_order,
    rotation_problems,
    stop_blockers,
)
from nornir_stack.tasks.galera.rolling_restart import release_problems, rolling_restart, upgrade_member
from nornir_stack.tasks.galera.setup.package_upgrade import parse_check_update
from nornir_stack.tasks.galera.steps.drain_and_restart import member_chain
from nornir_stack.tasks.galera.steps.read_restart_facts import _PROBE, MemberMaintenance, RollingTarget, parse_maintenance
from nornir_stack.tasks.loadbalancer.backend_states import BackendState, HaproxyState
from tests.unit.galera.model_cluster import steps
from tests.unit.galera.shorthand import cluster

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_stack.tasks.loadbalancer.backend_states import AdminState
    from tests.unit.galera.model_cluster import NewCluster

DB = ("db1", "db2", "db3")
WELL = dict.fromkeys(DB, "synced A 9")


def server(name: str, *, state: AdminState = "ready", status: str = "UP", backup: bool = False) -> BackendState:
    return BackendState("writes", name, "", status, state, 1, backup, "", 0, 0)


def balancer(**states: AdminState) -> RollingTarget:
    """Create a load balancer with a single-writer listener. db1 is the first backend."""
    servers = tuple(
        server(name, state=states.get(name, "ready"), backup=place > 0, status="UP" if name in DB else "DOWN")
        for place, name in enumerate(DB)
    )
    return RollingTarget(haproxy=HaproxyState(running=True, backends=servers, declared=tuple(("writes", name) for name in DB)))


def seen(
    rows: dict[str, str] | None = None, *, lb: RollingTarget | None = None, **more: MemberMaintenance
) -> Survey[RollingTarget]:
    """Create members from their lines. `more` has further facts by member."""
    members = cluster(rows or WELL)
    places = {
        name: RollingTarget(replace(more.get(name, MemberMaintenance(member, started=100, configured=50)), member=member))
        for name, member in members.items()
    }
    if lb:
        places["lb1"] = lb
    return Survey(places, members.missing, (*members.hosts, *(("lb1",) if lb else ())))


def changed(**words: object) -> MemberMaintenance:
    return replace(MemberMaintenance(cluster(WELL)["db1"], started=100, configured=50), **words)  # type: ignore[arg-type]


def names(found: tuple[RestartStep, ...]) -> list[str]:
    return [turn.name for turn in found]


def test_no_restart_is_needed() -> None:
    """Servers that started after the last change of their configuration do not restart."""
    assert plan_restart_order(seen()) == ()


@pytest.mark.parametrize(
    "upkeep",
    [
        changed(configured=101, newest_config="/etc/my.cnf"),
        changed(replaced=True),
        changed(pending=("-mariadb-server 1", "+mariadb-server 2")),
    ],
    ids=["configuration", "program", "packages"],
)
def test_members_that_need_a_restart(upkeep: MemberMaintenance) -> None:
    """A member with a newer configuration, a replaced program or newer packages restarts. The others do not."""
    assert names(plan_restart_order(seen(db2=upkeep))) == ["db2"]


def test_requested_members() -> None:
    """Only named members restart, even if another member needs it. With only_changed=no all members restart."""
    assert names(plan_restart_order(seen(db2=changed(replaced=True)), members=["db3"])) == ["db3"]
    assert names(plan_restart_order(seen(), only_changed=False)) == ["db1", "db2", "db3"]


def test_the_writer_comes_last() -> None:
    """HAProxy sends the writes to the first backend that is up, and this member restarts last."""
    assert current_writers(seen(lb=balancer())) == ["db1"]
    assert names(plan_restart_order(seen(lb=balancer()), only_changed=False)) == ["db2", "db3", "db1"]
    assert current_writers(seen(lb=balancer(db1="drain"))) == ["db2"]


def test_a_drained_member_comes_first() -> None:
    """A drained member comes first. If it is healthy and needs no restart, it only returns to service."""
    down = {**WELL, "db3": "down A 8"}
    rows = {name: f"{line} lists=db1,db2" if name != "db3" else line for name, line in down.items()}
    found = plan_restart_order(seen(rows, db3=changed(drained=True), db2=changed(replaced=True)))
    assert found[0] == RestartStep("db3", "db3 is still drained and down, so it will be started first")
    assert names(found) == ["db3", "db2"]
    (back,) = plan_restart_order(seen(lb=balancer(db2="drain")))
    assert (back.name, back.restart) == ("db2", False)
    (again,) = plan_restart_order(seen(db2=changed(drained=True, replaced=True)))
    assert again.restart


def test_the_chain_of_a_member() -> None:
    """A member is drained before its restart and returned to service in any case. The first Ctrl-C does not interrupt this."""
    unit = member_chain(RestartStep("db2", ""), command="test")
    assert [part.name for part in unit.parts] == ["drain", "restart", "undrain"]
    assert [getattr(part, "always", None) for part in unit.parts] == [False, False, True]
    assert unit.uninterruptible
    upgrading = member_chain(RestartStep("db2", ""), command="test", upgrade=upgrade_member)
    assert [part.name for part in upgrading.parts] == [
        "download packages",
        "drain",
        "upgrade",
        "upgrade system tables",
        "undrain",
    ]


@pytest.mark.parametrize("upgrade", [False, True])
def test_all_members_are_checked_before_each_step(upgrade: bool) -> None:
    """No step begins while another member is down. A stopped member is not returned to service."""
    unit = member_chain(RestartStep("db2", ""), command="test", upgrade=upgrade_member if upgrade else None)
    for part in unit.parts:
        assert isinstance(part, Stage)
        assert part.before
        rows = {**WELL, "db2" if part.always else "db3": "down A 8"}
        assert part.before.find_problems(cluster(rows) if part.always else seen(rows)), part.name


@pytest.mark.parametrize(
    ("place", "said"),
    [
        (seen({**WELL, "db3": "down A 8"}), "db3 is down"),
        (seen({**WELL, "db3": "donor A 9"}), "db3 is a donor"),
        (seen({**WELL, "db3": "joining A 9"}), "db3"),
        (seen({**WELL, "db3": "outside A 9"}), "db3"),
        (seen({**WELL, "db3": "gone"}), "No answer from db3"),
        (seen({**WELL, "db3": "silent A"}), "db3"),
        (seen({"db1": "synced A 9"}), "No other member would remain"),
        (seen(db3=changed(backups=("mariadb-backup",))), "A backup is running on db3"),
        (seen(db1=changed(backups=("mariadb-backup",))), "A backup is running on db1"),
        (seen(lb=balancer(db2="maint")), "db2 was set to maint"),
        (seen(lb=RollingTarget(haproxy=HaproxyState(running=False, backends=(), declared=()))), "HAProxy does not answer"),
    ],
)
def test_refuses_while_a_member_is_unhealthy(place: Survey[RollingTarget], said: str) -> None:
    """The error has one message for each reason not to stop db1."""
    assert said in " ".join(stop_blockers(place, "db1"))
    with pytest.raises(RefusedError, match="No member was restarted"):
        plan_restart_order(place, members=["db1"])


def test_a_member_itself_may_be_down_or_drained() -> None:
    """The state of the member itself does not prevent its restart."""
    rows = {"db1": "down A 8", "db2": "synced A 9 lists=db2,db3", "db3": "synced A 9 lists=db2,db3"}
    assert stop_blockers(seen(rows, lb=balancer(db1="drain")), "db1") == []
    assert left_drained(seen(lb=balancer(db1="drain", db2="maint"))) == ["db1"]


def test_certificates_come_first(galera: NewCluster) -> None:
    """The check of certificates comes before members are drained, and before package lists are fetched."""
    members = galera()
    assert steps(members.succeed(rolling_restart())) == ["certificates", "members"]
    assert steps(members.succeed(rolling_restart(upgrade=True))) == ["certificates", "package lists", "members"]


def test_refusals() -> None:
    """Unknown members and held packages are refused."""
    with pytest.raises(RefusedError, match="Not in the cluster: db9"):
        plan_restart_order(seen(), members=["db9"])
    with pytest.raises(RefusedError, match="held"):
        plan_restart_order(seen(db1=changed(pending=("+mariadb-server 2",), held_back=("mariadb-server",))))


def test_back_in_service() -> None:
    """A member is back in service when every listener has it up and ready."""
    servers = (server("db1"), server("db2", status="DOWN"))
    up = HaproxyState(running=True, backends=servers, declared=(("writes", "db1"), ("writes", "db2")))
    assert rotation_problems(Survey({"lb1": up}), "db1") == []
    assert rotation_problems(Survey({"lb1": up}), "db2")
    assert rotation_problems(Survey({}, {"lb1": "unreachable"}), "db1")


def test_output_of_the_probe() -> None:
    """The probe prints start times, the newest configuration file, flags and backups.

    The list of updates has no obsolete packages.
    """
    text = "started 100\nreplaced /usr/sbin/mariadbd (deleted)\ndrained\nbackup mariadb-backup\n"
    text += "config 90 /etc/a.cnf\nconfig 95 /b c.cnf\n"
    found = parse_maintenance(text, cluster(WELL)["db1"])
    assert (found.started, found.configured, found.newest_config) == (100, 95, "/b c.cnf")
    assert (found.replaced, found.drained, found.backups) == (True, True, ("mariadb-backup",))
    assert parse_maintenance("started 5\n", cluster(WELL)["db1"]).configured == 0
    output = """
MariaDB-server.x86_64   10.11.9-1.el9   mariadb
Obsoleting Packages
MariaDB-server.x86_64   10.11.9-1.el9   mariadb
    mariadb-server.x86_64   10.5.22-1.el9   @System
MariaDB-shared.x86_64   10.11.9-1.el9   mariadb
    mariadb-libs.x86_64   10.5.22-1.el9   @System
"""
    assert parse_check_update(output) == ("+MariaDB-server 10.11.9-1.el9", "+MariaDB-shared 10.11.9-1.el9")


def test_files_that_no_server_reads(tmp_path: Path) -> None:
    """Options of clients and tools need no restart. A section of the server does, for any release."""
    (tmp_path / "conf.d").mkdir()
    (tmp_path / "conf.d/mysqldump.cnf").write_text("[mysqldump]\nquick\n[client-mariadb]\n")
    (tmp_path / "conf.d/server.cnf").write_text("# ours\n [mariadb-10.11]\n")
    done = subprocess.run(["sh", "-c", _PROBE, "sh", "mariadb", "", str(tmp_path)], capture_output=True, text=True, check=True)
    assert parse_maintenance(done.stdout, cluster(WELL)["db1"]).newest_config == f"{tmp_path}/conf.d/server.cnf"
    assert "mysqldump" not in done.stdout


def test_clients_that_a_restart_would_lock_out() -> None:
    """The error names the clients. Other members may still restart."""
    lost = changed(lost_clients=("the replicas on 10.0.0.9 would stop",))
    with pytest.raises(RefusedError, match=r"db2: the replicas on 10\.0\.0\.9 would stop"):
        plan_restart_order(seen(db2=lost), members=("db2",))
    plan_restart_order(seen(db2=lost), members=("db1",))


def test_clients_of_a_drained_member() -> None:
    """A member that only returns to service does not restart, so no client loses it."""
    drained = replace(changed(lost_clients=("the replicas on 10.0.0.9 would stop",)), configured=0, drained=True)
    assert names(plan_restart_order(seen(db2=drained))) == ["db2"]


def test_another_release_is_refused() -> None:
    """galera.upgrade installs a new release of the database, not a rolling restart."""
    newer = changed(pending=("-mariadb-server 1:10.11.6", "+mariadb-server 1:11.8.9+ds"))
    (problem,) = release_problems(seen(db2=newer))
    assert "another release (11.8.9). Run galera.upgrade" in problem


def test_a_deployment_names_the_members_that_need_a_restart() -> None:
    members = {"db1": changed(), "db2": changed(configured=150)}
    assert restart_advice(Survey(members, {}, DB)) == [
        "The new configuration of db2 takes effect at the next start. Run galera.rolling_restart."
    ]
    assert restart_advice(Survey({"db1": changed()}, {}, DB)) == []
    (alone,) = restart_advice(Survey({"db1": changed(configured=150)}, {}, ("db1",)))
    assert alone.endswith("Run system.restart_service unit=mariadb --limit db1.")
