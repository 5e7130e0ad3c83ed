"""Which members join at the same time, and how they get their data."""

from __future__ import annotations

from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.tasks.galera.member.observe import with_all_addresses
from nornir_stack.tasks.galera.planning.bootstrap import plan_deploy
from nornir_stack.tasks.galera.planning.join_groups import can_join_by_rsync
from nornir_stack.tasks.galera.planning.member import ServerFiles
from nornir_stack.tasks.galera.planning.plan import StartPlan
from nornir_stack.tasks.galera.steps.plan_to_stages import build_stages
from tests.unit.galera.shorthand import cluster

if TYPE_CHECKING:
    from nornir_stack import Stage, Survey
    from nornir_stack.tasks.galera.planning.member import Member

STATES = {"s": "synced A 9", "e": "empty v=10.11.6", "d": "down A 8 v=10.11.6", "n": "empty v=11.8.9"}
MARIABACKUP = {"wsrep_sst_method": "mariabackup"}


def members(letters: str) -> Survey[Member]:
    return cluster({f"db{number}": STATES[letter] for number, letter in enumerate(letters, 1)})


def stages(seen: Survey[Member]) -> dict[str, Stage]:
    plan = plan_deploy(seen)
    assert isinstance(plan, StartPlan)
    return {stage.name: stage for stage in build_stages(plan, seen, ())}


def joins(seen: Survey[Member]) -> str:
    return "; ".join(name.removeprefix("join ") for name in stages(seen) if name.startswith("join "))


@pytest.mark.parametrize(
    ("letters", "groups"),
    [
        ("eee", "db2; db3"),
        ("ssee", "db3; db4"),
        ("eeeee", "db2; db3; db4 and db5"),
        ("ssseeeee", "db4 and db5; db6, db7 and db8"),
        ("ssdee", "db3; db4 and db5"),
        ("sssdd", "db4; db5"),
        ("sssde", "db4; db5"),
        ("sssen", "db4; db5"),
    ],
)
def test_groups(letters: str, groups: str) -> None:
    """Empty members of one version join together if each has a donor, and one more member is Synced."""
    assert joins(members(letters)) == groups


@pytest.mark.parametrize("option", ["pc.weight=3", "gmcast.segment=2"])
def test_weights_and_sites(option: str) -> None:
    """With weights or sites, members join one by one."""
    seen = members("sssee")
    last = replace(seen["db5"], options={"wsrep_provider_options": f"gcache.size=1G; {option}"})
    assert joins(replace(seen, answers={**seen.answers, "db5": last})) == "db4; db5"


def test_checks_around_a_group() -> None:
    """A group does not start if a donor has failed since the plan. Afterwards each of its members must be Synced."""
    found = stages(members("sssee"))
    before, after = found["donors for db4 and db5"].before, found["join db4 and db5"].after
    assert before
    assert after
    assert not before.find_problems(members("sssee"))
    assert before.find_problems(members("ssdee"))
    assert after.find_problems(members("sssse")) == ["db5 is down, not Synced."]
    assert not after.find_problems(members("sssss"))


@pytest.mark.parametrize(
    ("listed", "table", "result"), [("a,c", "abc", "a,b,c"), ("a,c", "ab", "a,c"), ("a,,c", "abc", "a,,c")]
)
def test_a_member_that_joined_during_the_sst(listed: str, table: str, result: str) -> None:
    """The table of members completes a short list if it has the size of the cluster. The empty entry of an arbitrator stays."""
    status = {"wsrep_ready": "ON", "wsrep_cluster_size": "3", "wsrep_incoming_addresses": listed}
    assert with_all_addresses(status, lambda _: {one: one for one in table})["wsrep_incoming_addresses"] == result


@pytest.mark.parametrize(
    ("letters", "last_member", "expected"),
    [
        ("eee", {}, True),
        ("see", {}, False),
        ("dee", {}, False),
        ("eee", {"has_data": True}, False),
        ("eee", {"options": {"wsrep_sst_method": "rsync"}}, False),
        ("eee", {"files": ServerFiles(outside=("innodb_data_home_dir=/srv",))}, False),
        ("eee", {"options": {**MARIABACKUP, "innodb_data_file_path": "system:12M"}}, False),
        ("eee", {"options": {**MARIABACKUP, "ssl_cert": "/c"}}, False),
        ("eee", {"options": {**MARIABACKUP, "ssl_cert": "/c", "wsrep_provider_options": "socket.ssl_cert=/c"}}, True),
    ],
)
def test_rsync_is_only_for_new_clusters(letters: str, last_member: dict[str, Any], expected: bool) -> None:
    """It would block the clients of any other cluster, and some options break it."""
    seen = members(letters)
    answers = {name: replace(member, options=MARIABACKUP) for name, member in seen.items()}
    answers["db3"] = replace(answers["db3"], **last_member)
    assert can_join_by_rsync(replace(seen, answers=answers)) == expected
