"""Upgrades to a new release: the order of members, the reasons to refuse, and warnings."""

from __future__ import annotations

from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING

import pytest

from nornir_stack.errors import RefusedError
from nornir_stack.reports.survey import Survey
from nornir_stack.tasks.galera.member.disk_space import DiskSpace, join_blockers
from nornir_stack.tasks.galera.planning.recovery import plan_recovery
from nornir_stack.tasks.galera.planning.restart_order import RestartStep
from nornir_stack.tasks.galera.planning.upgrade_blockers import (
    UpgradePreflight,
    Version,
    is_on_release,
    parse_version,
    pending_other_release,
    sst_version_problems,
    upgrade_blockers,
    upgrade_warnings,
)
from nornir_stack.tasks.galera.planning.upgrade_order import (
    UpgradeState,
    before_repositories,
    down_until_upgrade,
    plan_upgrade_order,
)
from nornir_stack.tasks.galera.settings import LIBRARY_TLS
from nornir_stack.tasks.galera.steps.plan_to_stages import PlanContext, build_chain
from nornir_stack.tasks.galera.steps.read_restart_facts import MemberMaintenance, RollingTarget
from nornir_stack.tasks.galera.upgrade import describe_upgrade, without_client_tls
from nornir_stack.tasks.loadbalancer.backend_states import BackendState, HaproxyState
from tests.unit.galera.shorthand import cluster

if TYPE_CHECKING:
    from collections.abc import Mapping

OLD, NEW = Version(10, 11, 19), Version(11, 8, 9)
TO = (11, 8)
ISOLATION = {"innodb_snapshot_isolation": "OFF"}
BEHIND = UpgradePreflight(
    options=ISOLATION,
    running=OLD,
    on_disk=OLD,
    candidate=NEW,
    galera_version="4.23(rXXXX)",
    free_bytes=10**12,
    need_bytes=10**8,
)
DONE = replace(BEHIND, running=NEW, on_disk=NEW)
WELL = {"db1": "synced A 9", "db2": "synced A 9", "db3": "synced A 9"}


def seen(
    fits: Mapping[str, UpgradePreflight], rows: Mapping[str, str] = WELL, *, drained: str = "", writer: str = ""
) -> Survey[UpgradeState]:
    """Return members from their lines. A load balancer sends all writes to `writer`."""
    members = cluster(rows)
    found = {
        name: UpgradeState(RollingTarget(MemberMaintenance(member, drained=name == drained)), fits.get(name, BEHIND), TO)
        for name, member in members.items()
    }
    if writer:
        servers = tuple(BackendState("w", name, "", "UP", "ready", 1, name != writer, "", 0, 0) for name in rows)
        wanted = tuple(("w", name) for name in rows)
        found["lb1"] = UpgradeState(RollingTarget(haproxy=HaproxyState(running=True, backends=servers, declared=wanted)))
    return Survey(found, members.missing, tuple({**dict.fromkeys(members.hosts), **dict.fromkeys(found)}))


def said(fit: UpgradePreflight) -> str:
    return " ".join(upgrade_blockers({"db1": fit}, TO))


@pytest.mark.parametrize(
    ("text", "found"),
    [
        ("10.11.19-MariaDB-0+deb12u1-log", OLD),
        ("1:11.8.9+ds-0+deb13u1", NEW),
        ("11.8", Version(11, 8)),
        ("", None),
        (None, None),
    ],
)
def test_versions(text: str | None, found: Version | None) -> None:
    """Servers, Debian packages and people write versions in different ways."""
    assert parse_version(text) == found


def test_the_writer_comes_last() -> None:
    """All members of the old release are upgraded in the declared order, and the writer last."""
    found = plan_upgrade_order(seen({}, writer="db1"))
    assert [turn.name for turn in found] == ["db2", "db3", "db1"]
    assert found[0] == RestartStep("db2", "db2: upgrade from 10.11.19 to 11.8.9")


def test_no_release_in_the_inventory() -> None:
    """The error says that the inventory has no release."""
    bare = Survey({name: replace(one, preflight=None, release=None) for name, one in seen({}).items()}, {}, tuple(WELL))
    with pytest.raises(RefusedError, match="The inventory names no release"):
        plan_upgrade_order(bare)


def test_an_interrupted_upgrade_continues() -> None:
    """Upgraded members are skipped. A drained member that is down with the new packages comes first."""
    assert [turn.name for turn in plan_upgrade_order(seen({"db1": DONE, "db2": DONE}))] == ["db3"]
    assert plan_upgrade_order(seen(dict.fromkeys(WELL, DONE))) == ()
    cut = replace(BEHIND, running=None, on_disk=NEW)
    found = plan_upgrade_order(seen({"db2": cut}, {**WELL, "db2": "down A 8"}, drained="db2"))
    assert [turn.name for turn in found] == ["db2", "db1", "db3"]
    assert "still down" in found[0].why
    assert "is installed, but not running" in found[0].why


def test_a_stopped_old_member_comes_first() -> None:
    """Its packages change before it joins, because the old release cannot use the SST of a newer donor."""
    found = plan_upgrade_order(seen({"db1": DONE, "db3": replace(BEHIND, running=None)}, {**WELL, "db3": "empty"}))
    assert [turn.name for turn in found] == ["db3", "db2"]
    assert found[0].why == "db3 is still down and will be finished first: upgrade from 10.11.19 to 11.8.9"


def test_several_stopped_old_members() -> None:
    """No donor could send them an SST. Each one is upgraded before it joins, and the others wait for that."""
    fits = {"db1": DONE, "db2": replace(BEHIND, running=None), "db3": replace(BEHIND, running=None)}
    here = seen(fits, {**WELL, "db2": "down A 8", "db3": "empty"})
    assert [turn.name for turn in plan_upgrade_order(here)] == ["db2", "db3"]
    assert down_until_upgrade(plan_upgrade_order(here), here) == ("db2", "db3")
    cut = seen({**fits, "db3": replace(DONE, running=None)}, {**WELL, "db2": "down A 8", "db3": "down A 9"})
    assert [turn.name for turn in plan_upgrade_order(cut)] == ["db2", "db3"]


@pytest.mark.parametrize(
    ("line", "said"),
    [("down B 8", "another cluster UUID"), ("down A 11", "is ahead of db"), ("never databases=mine", "has databases")],
)
def test_a_stopped_member_with_its_own_data(line: str, said: str) -> None:
    """The upgrade is refused, because the member would join and lose this data."""
    with pytest.raises(RefusedError, match=said):
        plan_upgrade_order(seen({"db1": DONE, "db2": DONE, "db3": replace(BEHIND, running=None)}, {**WELL, "db3": line}))


def test_a_drained_new_member() -> None:
    """A drained member that runs the new release returns to service without a restart."""
    found = plan_upgrade_order(seen(dict.fromkeys(WELL, DONE), drained="db2"))
    assert found == (RestartStep("db2", "db2 is still drained and will return to service", restart=False),)


def test_outdated_system_tables() -> None:
    """A member of the new release is not finished if its mariadb-upgrade was interrupted."""
    due = replace(DONE, tables_outdated=True)
    assert not is_on_release(due, TO)
    assert "the system tables are outdated" in plan_upgrade_order(seen({**dict.fromkeys(WELL, DONE), "db3": due}))[0].why


@pytest.mark.parametrize(
    ("fits", "rows", "part"),
    [
        ({"db2": replace(DONE, on_disk=Version(12, 1, 0))}, WELL, "A downgrade is impossible"),
        ({"db2": replace(BEHIND, running=Version(10, 5, 1), on_disk=Version(10, 5, 1))}, WELL, "10.5.1. An upgrade from there"),
        ({"db2": replace(BEHIND, running=None, on_disk=None)}, WELL, "of unknown version"),
        ({}, {**WELL, "db2": "down A 9", "db3": "down A 9"}, "db3 is down"),
        ({}, {**WELL, "db3": "donor A 9"}, "db3 is a donor"),
        ({}, {**WELL, "db3": "gone"}, "No answer from db3"),
        ({}, {"db1": "synced A 9"}, "no other member would remain in service"),
        ({"db3": replace(BEHIND, prepared_xa=2)}, WELL, "prepared XA transactions: 2"),
    ],
)
def test_refuses_before_the_first_member(fits: Mapping[str, UpgradePreflight], rows: Mapping[str, str], part: str) -> None:
    """A problem of one member stops the upgrade of all members, before the first change."""
    with pytest.raises(RefusedError, match=part.replace("(", "\\(")) as refused:
        plan_upgrade_order(seen(fits, rows))
    assert str(refused.value).startswith("No member was upgraded")


@pytest.mark.parametrize(
    ("words", "part"),
    [
        ({"candidate": OLD}, "the package repositories have only MariaDB 10.11.19, not 11.8"),
        ({"candidate": Version(12, 1, 2)}, "newer than 11.8"),
        ({"removed": ("mariadb-plugin-spider",)}, "would remove packages: mariadb-plugin-spider"),
        ({"held": ("mariadb-server",)}, "held at their version: mariadb-server"),
        ({"free_bytes": 10**8}, "the packages need 114.4 MiB on the system disk, but only 95.4 MiB are free"),
        ({"galera_version": "25.3.37(r0)"}, "Only 26.4.x"),
        ({"options": {"tx_isolation": "X"}}, "MariaDB 11.8 does not start with the option tx_isolation"),
        ({"options": {"old_alter_table": "COPY"}}, "alter_algorithm"),
        ({"options": {"lc_messages_dir": "/usr/share/mysql"}}, "which 11.8 does not have"),
        ({"release_options": ("port",)}, "11.8 does not read groups such as [mariadb-10.11]. Move port to"),
        ({"auth_plugins": ("sha256_password", "ed25519")}, "authentication plugins sha256_password"),
    ],
)
def test_blockers(words: dict[str, object], part: str) -> None:
    """Everything that would stop a member after the change of its packages is reported before."""
    assert part in said(replace(BEHIND, **words))  # type: ignore[arg-type]


def test_the_certificate_for_clients_of_10_11() -> None:
    """The library writes it for that release alone. Only another file in that group blocks the upgrade."""
    options = {"ssl_ca": "/declared.pem", "ssl_cert": LIBRARY_TLS.cert, "ssl_key": "/own.pem"}
    preflight = replace(BEHIND, options=options, release_options=(*options, "port"))
    assert without_client_tls(preflight, ["ssl-ca"]).release_options == ("ssl_key", "port")


def test_accepted_configurations() -> None:
    """The options of the notebook's my.cnf are accepted, and so is the version of the upstream Galera library."""
    notebook = ("innodb_log_files_in_group", "innodb_locks_unsafe_for_binlog", "innodb_file_per_table", "innodb_flush_method")
    options = dict.fromkeys(notebook, "1") | ISOLATION
    fit = replace(BEHIND, options=options, galera_version="26.4.16(r7dce5149)")
    assert upgrade_blockers({"db1": fit, "db2": replace(DONE, prepared_xa=3)}, TO) == []


def test_before_the_repositories_are_added() -> None:
    """Missing packages are not a problem before the hosts have the repository. Other problems are reported already."""
    first = before_repositories(seen(dict.fromkeys(WELL, replace(BEHIND, candidate=OLD))))
    assert plan_upgrade_order(first)[0].why == "db1: upgrade from 10.11.19 to 11.8"
    with pytest.raises(RefusedError, match="max_tmp_tables"):
        plan_upgrade_order(before_repositories(seen({"db1": replace(BEHIND, candidate=OLD, options={"max_tmp_tables": "3"})})))


def test_warnings() -> None:
    """Changed defaults, options without effect and tables without a primary key are warnings.

    Each warning appears once for all members.
    """
    fit = replace(BEHIND, options={"wsrep_causal_reads": "1"}, tables_without_key=("shop.log",), replicas=("10.0.0.9",))
    found = upgrade_warnings({"db1": fit, "db2": fit, "db3": DONE}, TO)
    assert [line for line in found if not line.startswith("db1 and db2: ")] == []
    text = " ".join(found)
    for part in (
        "wsrep_causal_reads has no effect",
        "character_set_server changes from latin1 to utf8mb4",
        "shop.log has no primary key",
        "10.0.0.9",
    ):
        assert part in text
    kept = replace(BEHIND, options={"character_set_server": "latin1"})
    assert upgrade_warnings({"db1": kept}, TO) == []


def test_reasons_of_the_chain() -> None:
    """The reasons name each member with its releases."""
    here = seen({"db1": DONE})
    reasons = describe_upgrade(plan_upgrade_order(here), here)
    assert reasons[:2] == ["db2: upgrade from 10.11.19 to 11.8.9.", "db3: upgrade from 10.11.19 to 11.8.9."]


def test_pending_packages_of_another_release() -> None:
    """galera.rolling_restart upgrade=yes stays within a release. This check finds packages of another one."""
    lines = ("-mariadb-server 1:10.11.19", "+mariadb-server 1:11.8.9+ds", "+socat 1.8")
    assert pending_other_release("10.11.19-MariaDB", lines) == "11.8.9"
    assert pending_other_release("11.8.3-MariaDB", lines) == ""
    assert pending_other_release("10.11.19-MariaDB", ("+socat 1.8",)) == ""


def test_a_newer_donor_for_an_older_joiner() -> None:
    """An older joiner cannot use the SST of a newer donor, and the donor is not known before.

    An unknown version is not a problem.
    """
    problems = sst_version_problems("db3", OLD, {"db1": NEW, "db2": OLD})
    assert "db3 (10.11) cannot take an SST from a newer donor (db1: 11.8)" in problems[0]
    assert sst_version_problems("db3", NEW, {"db1": NEW, "db2": OLD}) == []
    assert sst_version_problems("db3", OLD, {"db1": None, "db2": OLD}) == []
    assert sst_version_problems("db3", None, {"db1": NEW}) == []


def recovering(rows: str, *, lost: tuple[str, ...] = (), keep: str | None = None) -> str:
    """Return the members that galera.recover would bootstrap and join, or the reason of its refusal."""
    members = cluster(dict(line.split(": ") for line in rows.split("; ")))
    try:
        chain = build_chain(members, context=PlanContext(partial(plan_recovery, lost=lost, keep=keep), lost))
    except RefusedError as refused:
        return str(refused)
    return ", ".join(part.name for part in chain.parts if part.name.split()[0] in {"bootstrap", "join"})


@pytest.mark.parametrize(
    ("rows", "done"),
    [
        # at equal positions the older release is bootstrapped, and old members join before new ones
        ("db1: down A 9 v=11.8.9; db2: down A 9 v=10.11.19; db3: down A 9 v=11.8.9", "bootstrap db2, join db1, join db3"),
        ("db1: down A 9 v=11.8.9; db2: down A 9 v=10.11.19; db3: down A 8 v=10.11.19", "bootstrap db2, join db3, join db1"),
        ("db1: down A 9 v=10.11.19; db2: empty v=11.8.9; db3: down A 9 v=10.11.19", "bootstrap db1, join db3, join db2"),
        ("db1: down A 9 v=10.11.19; db2: empty v=10.11.19; db3: down A 9 v=11.8.9", "bootstrap db1, join db2, join db3"),
        # patch versions of one release are not different releases
        ("db1: down A 9 v=10.11.19; db2: down A 8 v=10.11.6", "bootstrap db1, join db2"),
        # the newer release has more writes
        (
            "db1: down A 10 v=11.8.9; db2: down A 9 v=10.11.19; db3: down A 9 v=11.8.9",
            "without db2: galera.recover lost=db2.",
        ),
        ("db1: down A 10 v=11.8.9; db2: empty v=10.11.19", "without db2: galera.recover lost=db2."),
        (
            "db1: down A 10 v=11.8.9; db2: down A 9 v=10.11.19; db3: down A 8 v=10.11.19",
            "without db2 and db3: galera.recover lost=db2,db3.",
        ),
        # the newer release is bootstrapped, because the older member has to give up its prepared transactions
        ("db1: down A 9 v=11.8.9; db2: down A 9 v=10.11.19 xa=1", "without db2: galera.recover lost=db2."),
        # an older release is bootstrapped; another old member is far behind, and new members may be donors only after it
        ("db1: down A 9 v=10.11.19; db2: down A 9 v=11.8.9; db3: down A 2 v=10.11.19", "bootstrap db1, join db3, join db2"),
        # no member has a cluster UUID
        ("db1: empty v=11.8.9; db2: empty v=10.11.19", "bootstrap db2, join db1"),
        ("db1: crashed A recovered=0:-1 v=11.8.9 databases=; db2: empty v=10.11.19", "without db2: galera.deploy lost=db2."),
        # other members run: they have the missing writes, or the old member takes its SST before a newer donor joins
        ("db1: synced A 10 v=11.8.9; db2: down A 9 v=10.11.19", "join db2"),
        ("db1: synced A 10 v=11.8.9 cached=10; db2: down A 9 v=10.11.19", "join db2"),
        ("db1: synced A 10 v=11.8.9 cached=10; db2: down A 8 v=10.11.19", "incompatible. Run galera.upgrade"),
        ("db1: synced A 10 v=11.8.9 cached=10; db2: synced A 10 v=11.8.9 cached=2; db3: down A 8 v=10.11.19", "join db3"),
        ("db1: synced A 10 v=11.8.9; db2: empty v=10.11.19", "incompatible. Run galera.upgrade, which upgrades db2"),
        ("db1: synced A 10 v=11.8.9; db2: down A 9 v=10.11.19 xa=1", "incompatible. Run galera.upgrade"),
        ("db1: synced A 10; db2: down A 9 v=11.8.9; db3: empty v=10.11.19", "join db3, join db2"),
    ],
)
def test_a_recovery_of_two_releases(rows: str, done: str) -> None:
    """A member of the older release joins only if it certainly does not need an SST from a newer donor.

    Otherwise the message has the next command.
    """
    said = recovering(rows)
    assert said == done if done.startswith(("bootstrap", "join")) else done in said


def test_the_proposed_command_keeps_options() -> None:
    """The proposed command keeps the operator's lost= and keep_data_of=."""
    rows = "db1: down A 10 v=11.8.9; db2: down A 9 v=10.11.19; db3: down A 12 v=11.8.9"
    assert "galera.recover lost=db3,db2." in recovering(rows, lost=("db3",))
    rows = "db1: down A 10 v=11.8.9; db2: down B 9 v=10.11.19"
    assert "galera.recover lost=db2 keep_data_of=db1. Then run galera.upgrade" in recovering(rows, keep="db1")


def test_join_a_member_of_the_older_release() -> None:
    """An empty member is refused, because it cannot use the SST.

    A member that only missed writes can join if a donor still has them.
    """
    rows = cluster({"db1": "synced A 9", "db2": "synced A 9", "db3": "empty"})
    versions = {"db1": NEW, "db2": NEW, "db3": OLD}
    wiped = Survey({name: DiskSpace(member, 0, versions[name]) for name, member in rows.items()}, {}, rows.hosts)
    assert "cannot take an SST from a newer donor" in " ".join(join_blockers(wiped, "db3"))
    rows = cluster({"db1": "synced A 9", "db2": "synced A 9", "db3": "down A 8"})
    behind = Survey({name: DiskSpace(member, 0, versions[name]) for name, member in rows.items()}, {}, rows.hosts)
    assert join_blockers(behind, "db3") == []
    rows = cluster({"db1": "synced A 9 cached=9", "db2": "synced A 9 cached=-1", "db3": "down A 7"})
    gone = Survey({name: DiskSpace(member, 0, versions[name]) for name, member in rows.items()}, {}, rows.hosts)
    assert "cannot take an SST from a newer donor" in " ".join(join_blockers(gone, "db3"))
