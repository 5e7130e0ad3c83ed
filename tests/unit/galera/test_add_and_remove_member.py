"""Members that join and leave: disk space, blockers, backups and the cluster address."""

from __future__ import annotations

import dataclasses
import os
import subprocess
from typing import TYPE_CHECKING

import pytest

from nornir_stack.errors import RefusedError, UsageError
from nornir_stack.reports.survey import Survey
from nornir_stack.tasks.galera.add_member import add_member, has_old_data, replace_member
from nornir_stack.tasks.galera.member.disk_space import DiskSpace, join_blockers, sst_space_problems
from nornir_stack.tasks.galera.planning.bootstrap import plan_deploy
from nornir_stack.tasks.galera.planning.health import removal_problems
from nornir_stack.tasks.galera.planning.plan import StartPlan
from nornir_stack.tasks.galera.remove_member import describe_removal, removal_chain, remove_member, require_removable
from nornir_stack.tasks.galera.setup.cluster_address import WRITE_KEEPING_TIME, with_option
from nornir_stack.tasks.galera.steps.plan_to_stages import build_stages
from tests.unit.galera.model_cluster import steps
from tests.unit.galera.shorthand import cluster
from tests.unit.galera.test_rolling_restart import WELL, balancer, seen

if TYPE_CHECKING:
    from pathlib import Path

    from tests.unit.galera.model_cluster import NewCluster

GIB = 1 << 30


def rooms(rows: dict[str, str], free: int | None = 100 * GIB, sizes: dict[str, int] | None = None) -> Survey[DiskSpace]:
    found = cluster(rows)
    return Survey(
        {
            name: DiskSpace(dataclasses.replace(member, free_bytes=free), (sizes or {}).get(name, GIB))
            for name, member in found.items()
        },
        found.missing,
        found.hosts,
    )


TWO = {"db1": "synced A 9 lists=db1,db2", "db2": "synced A 9 lists=db1,db2", "db3": "empty"}


def test_join_blockers() -> None:
    """A member can join if the other members are healthy. A member that already joined has no blocker."""
    assert join_blockers(rooms(TWO), "db3") == []
    assert join_blockers(rooms(WELL), "db3") == []
    assert "is down" in " ".join(join_blockers(rooms({**TWO, "db2": "down A 9"}), "db3"))
    assert join_blockers(rooms({**TWO, "db3": "gone"}), "db3") == ["No answer from db3: unreachable."]
    assert join_blockers(rooms(TWO), "db9") == ["No answer from db9: it is not a member of the cluster."]


@pytest.mark.parametrize(
    ("free", "own", "enough"), [(12 * GIB, 0, True), (10 * GIB, 0, False), (2 * GIB, 10 * GIB, True), (None, 0, True)]
)
def test_space_for_an_sst(free: int | None, own: int, *, enough: bool) -> None:
    """An SST needs the size of the largest data directory plus 10 %. The joiner's own data counts as free: the SST replaces it."""
    found = join_blockers(rooms(TWO, free, {"db1": 10 * GIB, "db2": GIB, "db3": own}), "db3")
    assert (found == []) is enough
    assert enough or "11.0 GiB" in found[0]


@pytest.mark.parametrize(
    ("host", "free", "said"),
    [
        ("db3", 10 * GIB, ["db3: an SST needs 11.0 GiB, but only 10.0 GiB are available. Delete files or extend the disk."]),
        ("db3", 11 * GIB, []),
        ("db3", None, []),
        ("db9", 0, []),
    ],
)
def test_not_enough_space(host: str, free: int | None, said: list[str]) -> None:
    """The problem has the needed and the available space. Unknown free space is not a problem."""
    assert sst_space_problems(rooms(TWO, free, {"db1": 10 * GIB, "db2": GIB, "db3": 0}), host) == said


@pytest.mark.parametrize(
    ("rows", "copied"),
    [
        ({"db1": "synced A 9", "db2": "unsafe", "db3": "down A 8"}, ["disk space on db2"]),
        ({"db1": "down A 9", "db2": "empty", "db3": "down A 8"}, ["disk space on db2"]),
        ({"db1": "empty", "db2": "empty"}, []),
    ],
)
def test_disk_space_is_checked_before_an_sst(rows: dict[str, str], copied: list[str]) -> None:
    """The plan checks the disk of each member that joins without a cluster UUID. A new cluster has no data to copy."""
    found = cluster(rows)
    decision = plan_deploy(found)
    assert isinstance(decision, StartPlan)
    assert [stage.name for stage in build_stages(decision, found, ()) if stage.name.startswith("disk space")] == copied


def test_a_member_has_left() -> None:
    """A member has left if it is down and the other members list only each other."""
    assert removal_problems(cluster({**TWO, "db3": "down A 9"}), "db3") == []
    assert removal_problems(cluster(WELL), "db3")
    assert removal_problems(cluster({"db1": "synced A 9 lists=db1,db2,db3", "db2": "synced A 9", "db3": "down A 9"}), "db3")


def test_remove_member() -> None:
    """A removal is refused while another member is unhealthy.

    The plan warns if only two votes remain. A load balancer drains the member only if it has this backend.
    """
    assert "has 2 votes" in " ".join(describe_removal(seen(lb=balancer()), "db3"))
    assert "votes" not in " ".join(describe_removal(seen(dict.fromkeys(WELL, "synced A 9 garbd")), "db3"))
    drain = removal_chain(seen(lb=balancer()), "db3").parts[0]
    assert str(getattr(drain, "hosts", "")) == "lb1"
    nowhere = removal_chain(seen(), "db3").parts[0]
    assert str(getattr(nowhere, "hosts", "")) == "no host"
    require_removable(seen(lb=balancer()), "db3")
    with pytest.raises(RefusedError, match="db2"):
        require_removable(seen({**WELL, "db2": "down A 9"}), "db3")
    for nobody in ("db9", "lb1"):
        with pytest.raises(RefusedError, match="is not a member"):
            require_removable(seen(lb=balancer()), nobody)


def test_the_address_in_a_configuration() -> None:
    """Only the line of the option changes. A second run changes nothing."""
    text = "[mysqld]\nwsrep_cluster_address          = gcomm://a,b\nwsrep_cluster_name = t\n"
    once = with_option(text, "wsrep_cluster_address", "gcomm://a,b,c")
    assert once == text.replace("a,b", "a,b,c")
    assert with_option(once, "wsrep_cluster_address", "gcomm://a,b,c") == once


def test_other_members_get_the_address_first(galera: NewCluster) -> None:
    """The other members get the address of a new member, or of a replacement, before it joins."""
    parts = [
        "certificates",
        "preflight",
        "prepare",
        "tls",
        "configure",
        "update other members",
        "open ports for arbitrators",
        "update arbitrators",
        "join",
        "health endpoint",
        "in service",
        "result",
    ]
    members = galera("synced A 9", "empty")
    assert steps(members.succeed(add_member(member="db2"))) == parts
    parts[-3:-3] = ["joined members", "compare"]
    assert steps(members.succeed(replace_member(member="db2", backup_first=False))) == parts
    assert steps(members.succeed(replace_member(member="db2"))) == [*parts[:2], "old data", *parts[2:]]


def test_an_unknown_host_cannot_join(galera: NewCluster) -> None:
    """It is a mistake in the command, so no host is read."""
    members = galera()
    with pytest.raises(UsageError, match="db9"):
        members.site.run(add_member(member="db9"))
    assert members.site["db1"].sent == []


def test_backup_before_a_removal(galera: NewCluster) -> None:
    """A backup comes before the removal of a running member. A second run, with this member down, makes no backup."""
    members = galera()
    removal = ["db3", "update other members", "update arbitrators"]
    assert steps(members.succeed(remove_member(member="db3"))) == ["members", "backup", *removal]
    assert steps(members.succeed(remove_member(member="db3"))) == ["members", *removal]


@pytest.mark.parametrize(
    ("line", "needs_backup"),
    [("down A 8", True), ("crashed A", True), ("empty", False), ("synced A 9", False), ("gone", False)],
)
def test_backup_before_a_replacement(line: str, *, needs_backup: bool) -> None:
    """If the old member is down and has data, a backup comes before the SST that replaces the data."""
    members = cluster({"db1": "synced A 9", "db2": "synced A 9", "db3": line})
    assert has_old_data(members, "db3") is needs_backup


def test_a_configuration_with_a_password_stays_private(tmp_path: Path) -> None:
    """The new file has mode 600 while it is written, and a failed write leaves no file.

    The modification time stays, because a newer file would require a restart.
    """
    config, seen = tmp_path / "galera.cnf", tmp_path / "seen"
    config.write_text("old")
    config.chmod(0o640)
    os.utime(config, (1, 1))
    words = ["sh", "-c", WRITE_KEEPING_TIME, "sh", str(config)]
    for status in (1, 0):
        (tmp_path / "chown").write_text(f'#!/bin/sh\nstat -c %a "$2" >{seen}; exit {status}\n')
        (tmp_path / "chown").chmod(0o755)
        env = {"PATH": f"{tmp_path}:/usr/bin:/bin"}
        assert subprocess.run(words, env=env, input=b"new", check=False).returncode == status
        assert (seen.read_text(), config.read_text(), list(tmp_path.glob("*.new"))) == ("600\n", "old" if status else "new", [])
    assert (config.stat().st_mode & 0o777, config.stat().st_mtime) == (0o640, 1)
