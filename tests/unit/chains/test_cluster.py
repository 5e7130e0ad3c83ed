"""Bootstrap and join for any cluster, on hosts whose service is a small model."""

from __future__ import annotations

import json
import subprocess
import sys
from dataclasses import dataclass, field, replace
from functools import partial
from typing import TYPE_CHECKING

import pytest

from nornir_stack import Cluster, MemberState, Node, Result, Survey, UsageError, command, hosts, interrupts_host, role
from nornir_stack.chains.cluster import barrier_problems
from nornir_stack.cli.parameters import arguments
from nornir_stack.execution.runner import StackRunner
from nornir_stack.tasks.maintenance.patch import patch
from tests.unit.fleets import fleet
from tests.unit.maintenance.test_patch_guards import UPGRADE, Updates
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from nornir.core.task import Task

    from nornir_stack import Command
    from tests.unit.scripted import Script, Site

NAMES = ("kv1", "kv2", "kv3")


def observe(task: Task) -> Result[MemberState]:
    node = Node(task)
    return node.result(MemberState(**json.loads(node.read("kv", "status").text)))


def bootstrap(task: Task) -> Result[None]:
    node = Node(task)
    node.change("kv", "bootstrap")
    return node.result()


def join(task: Task, *, seed: str) -> Result[None]:
    node = Node(task)
    node.change("kv", "join", seed)
    return node.result()


def restart(task: Task) -> Result[None]:
    node = Node(task)
    node.change("kv", "restart")
    return node.result()


KV = Cluster("kv", role("kv"), observe=observe, bootstrap=bootstrap, join=join, timeout=100)


@dataclass
class Model:
    """The service. A member that starts is healthy only after it was asked twice.

    Attributes:
        views: Each host with data, and the members that it sees. Members of one cluster share the list.
        broken: Hosts that are not healthy.
        breaking: Hosts that do not become healthy after a start.
        overlaps: Starts while another member was still starting.
    """

    site: Site
    views: dict[str, list[str]] = field(default_factory=dict)
    broken: set[str] = field(default_factory=set)
    breaking: set[str] = field(default_factory=set)
    overlaps: int = 0
    _starting: dict[str, int] = field(default_factory=dict)

    def form(self, *names: str) -> None:
        self.views |= dict.fromkeys(names, list(names))  # noqa: RUF024  members share their view

    def answer(self, host: str, command: Command) -> str:
        verb = command.argv[1]
        if verb == "status":
            self._starting[host] = max(self._starting.get(host, 0) - 1, 0)
            healthy = host in self.views and host not in self.broken and not self._starting[host]
            return json.dumps({"has_data": host in self.views, "healthy": healthy, "members": self.views.get(host, [])})
        self.overlaps += sum(map(bool, self._starting.values()))
        self._starting[host] = 3
        self.broken |= self.breaking & {host}
        if verb == "bootstrap":
            self.form(host)
        elif verb == "join":
            self.views[host] = self.views[command.argv[2]]
            self.views[host].append(host)
        return ""


@pytest.fixture
def kv(scripted: Script) -> Model:
    model = Model(scripted(fleet({"kv": list(NAMES)})))
    for name in NAMES:
        model.site[name].answer("kv ", partial(model.answer, name))
    return model


def test_one_host_bootstraps_and_the_others_join_in_turn(kv: Model) -> None:
    assert kv.site.run(KV.form()).exit_code == 0
    assert kv.site.changes == ["kv1: kv bootstrap", "kv2: kv join kv1", "kv3: kv join kv1"]
    assert kv.overlaps == 0
    again = kv.site.run(KV.form())
    assert (again.exit_code, again.changed) == (0, ())


def test_a_cluster_of_one_must_become_healthy(scripted: Script) -> None:
    """No join follows whose check would notice it."""
    model = Model(scripted(fleet({"kv": ["kv1"]})), breaking={"kv1"})
    model.site["kv1"].answer("kv ", partial(model.answer, "kv1"))
    assert "kv1 is not healthy" in reasons(model.site.run(KV.form()))


def test_a_member_that_fails_after_the_first_read_stops_a_rolling_operation(kv: Model) -> None:
    def answer_and_fail(command: Command) -> str:
        answer = kv.answer("kv3", command)
        kv.broken.add("kv3")
        return answer

    kv.form(*NAMES)
    kv.site["kv3"].answer("kv ", answer_and_fail)
    assert "kv3 is not healthy" in kv.site.refusal(KV.rolling(restart))


def test_mistakes_in_a_cluster_have_a_clear_error(kv: Model) -> None:
    with pytest.raises(UsageError, match="Cluster 'kv': 'kv' is not a selector"):
        replace(KV, hosts="kv")  # type: ignore[arg-type]
    without_state = replace(KV, observe=lambda task: Node(task).result("healthy"))
    assert "must return node.result(MemberState" in kv.site.refusal(without_state.form())


def test_a_dry_run_shows_all_steps(kv: Model) -> None:
    report = kv.site.run(KV.form(), dry_run=True)
    assert (report.exit_code, len(report.changed), kv.site.changes) == (3, 3, [])


def test_an_empty_first_host_joins_the_existing_members(kv: Model) -> None:
    kv.form("kv2", "kv3")
    assert kv.site.run(KV.form()).exit_code == 0
    assert kv.site.changes == ["kv1: kv join kv2"]


def test_a_host_that_an_interrupted_run_announced_joins(kv: Model) -> None:
    kv.form("kv1", "kv2")
    kv.views["kv1"].append("kv3")
    assert kv.site.run(KV.form()).exit_code == 0
    assert kv.site.changes == ["kv3: kv join kv1"]


def test_no_bootstrap_next_to_existing_data(kv: Model) -> None:
    kv.form("kv3")
    kv.broken.add("kv3")
    assert "kv has data on kv3, but no member is healthy" in kv.site.refusal(KV.form(), limit="kv1")


@pytest.mark.parametrize("is_skipped", [False, True])
def test_no_bootstrap_next_to_a_silent_host(kv: Model, is_skipped: bool) -> None:
    kv.site["kv3"].reachable = False
    kv.site.nr.inventory.hosts["kv3"].data["skip"] = "in repair" if is_skipped else None
    assert "may have data of kv" in kv.site.refusal(KV.form())


@pytest.mark.parametrize("members", [("kv2",), NAMES])
def test_a_refusal_says_why_a_member_is_not_healthy(kv: Model, members: tuple[str, ...]) -> None:
    kv.form(*members)
    kv.site["kv2"].answer("kv ", json.dumps({"has_data": True, "healthy": False, "problem": "the disk is full\n"}))
    for chain in (KV.form(), KV.rolling(restart)):
        assert "kv2 is not healthy: the disk is full." in kv.site.refusal(chain)


def test_no_join_while_a_member_is_down(kv: Model) -> None:
    """One more member would raise the quorum."""
    kv.form("kv1", "kv2")
    kv.broken.add("kv2")
    assert "kv2 is not healthy" in kv.site.refusal(KV.form())


@pytest.mark.parametrize("second", [("kv2",), ("kv2", "kv3")])
def test_two_clusters_are_not_taken_for_one(kv: Model, second: tuple[str, ...]) -> None:
    kv.form("kv1")
    kv.form(*second)
    assert "kv1 sees kv1, but should see" in kv.site.refusal(KV.form())


@pytest.mark.parametrize("host", NAMES)
def test_the_chain_ends_at_a_member_that_does_not_become_healthy(kv: Model, host: str) -> None:
    kv.breaking.add(host)
    assert f"{host} is not healthy" in reasons(kv.site.run(KV.form()))
    assert kv.site.changes[-1].startswith(host)


def test_no_join_if_the_limit_left_out_the_bootstrap(kv: Model) -> None:
    assert "kv1 is not a member yet" in kv.site.refusal(KV.form(), limit="kv2")


def test_a_rolling_operation_waits_for_each_member(kv: Model) -> None:
    kv.form(*NAMES)
    assert kv.site.run(KV.rolling(restart)).exit_code == 0
    assert kv.site.changes == [f"{name}: kv restart" for name in NAMES]
    assert kv.overlaps == 0


@pytest.mark.parametrize("host", NAMES)
def test_a_rolling_operation_ends_at_a_member_that_does_not_return(kv: Model, host: str) -> None:
    kv.form(*NAMES)
    kv.breaking.add(host)
    assert kv.site.run(KV.rolling(restart)).exit_code == 1
    assert kv.site.changes[-1] == f"{host}: kv restart"


def test_a_rolling_operation_needs_the_whole_cluster(kv: Model) -> None:
    kv.form("kv1", "kv2")
    report = kv.site.run(KV.rolling(restart), limit="kv1")
    assert report.stage("members").problems == ("kv3 is not a member yet.",)
    assert kv.site.changes == []


def offer_updates(kv: Model) -> None:
    """Give each member an update that restarts its service."""
    for name in NAMES:
        updates = Updates(kv.site[name])
        kv.site[name].answer("apt-get upgrade", partial(upgrade, kv, name, updates))


def upgrade(kv: Model, name: str, updates: Updates, _: Command) -> str:
    updates.sections["updates"] = ""
    return kv.answer(name, command("kv", "restart"))


def test_patch_waits_for_each_member(kv: Model) -> None:
    kv.form(*NAMES)
    offer_updates(kv)
    assert kv.site.run(patch(clusters=[KV])).exit_code == 0
    assert kv.site.changes == [f"{name}: {UPGRADE}" for name in NAMES]
    assert kv.overlaps == 0


def test_a_weakened_cluster_does_not_stop_the_patch_of_other_hosts(scripted: Script) -> None:
    site = scripted(fleet({"kv": ["kv1"], "web": ["web1"]}))
    site["kv1"].answer("kv ", partial(Model(site).answer, "kv1"))
    Updates(site["kv1"])
    Updates(site["web1"])
    assert reasons(site.run(patch(clusters=[KV], nodes=["web1"], reboot=False))) == ""
    assert site.changes == [f"web1: {UPGRADE}"]


def test_patch_leaves_a_weakened_cluster_alone(kv: Model) -> None:
    kv.form(*NAMES)
    offer_updates(kv)
    kv.broken.add("kv3")
    assert "kv3 is not healthy" in kv.site.refusal(patch(clusters=[KV], nodes=["kv1"]))


@pytest.mark.parametrize("host", NAMES)
def test_patch_ends_at_a_member_that_does_not_return(kv: Model, host: str) -> None:
    kv.form(*NAMES)
    offer_updates(kv)
    kv.breaking.add(host)
    assert kv.site.run(patch(clusters=[KV])).exit_code == 1
    assert kv.site.changes[-1] == f"{host}: {UPGRADE}"


def test_a_cluster_on_the_command_line() -> None:
    assert arguments(patch, [f"clusters={__name__}:KV"]) == {"clusters": (KV,)}
    for wrong in ("KV", f"{__name__}:NAMES"):
        with pytest.raises(UsageError, match="MODULE:NAME"):
            arguments(patch, [f"clusters={wrong}"])


def test_mistakes_are_usage_errors(scripted: Script) -> None:
    with pytest.raises(UsageError, match="seed"):
        Cluster("kv", role("kv"), observe=observe, bootstrap=bootstrap, join=restart)
    with pytest.raises(UsageError, match="at least one task"):
        KV.rolling()
    site = scripted(fleet({"kv": [], "web": ["web1"]}))
    for work in (KV.form(), patch(clusters=[KV])):
        with pytest.raises(UsageError, match="does not have a host of 'kv'"):
            site.run(work)


def forget(task: Task, *, member: str) -> Result[None]:
    node = Node(task)
    node.change("forget", member)
    return node.result()


@pytest.mark.parametrize("is_healthy", [True, False])
def test_a_member_that_lost_its_data_is_forgotten_first(kv: Model, is_healthy: bool) -> None:
    """Only a cluster that is otherwise healthy gives it up. A new cluster has nothing to forget."""
    cluster = replace(KV, forget=forget)
    assert kv.site.run(cluster.form()).ok
    assert not kv.site["kv1"].commands("forget")
    del kv.views["kv1"]
    kv.broken = set() if is_healthy else {"kv3"}
    kv.site.changes.clear()
    assert kv.site.run(cluster.form()).ok == is_healthy
    assert kv.site.changes == (["kv2: forget kv1", "kv1: kv join kv2"] if is_healthy else [])


def test_two_members_that_lost_their_data_join_again(scripted: Script) -> None:
    """The others list both, until they are told to forget them."""
    names = [f"kv{number}" for number in range(1, 6)]
    model = Model(scripted(fleet({"kv": names})))
    for name in names:
        model.site[name].answer("kv ", partial(model.answer, name))
    model.site["kv1"].answer("forget", lambda command: model.views["kv1"].remove(command.argv[1]))
    model.form(*names)
    del model.views["kv3"], model.views["kv4"]
    assert model.site.run(replace(KV, forget=forget).form()).ok
    assert model.site.changes == ["kv1: forget kv3", "kv1: forget kv4", "kv3: kv join kv1", "kv4: kv join kv1"]


def test_a_healthy_member_counts_even_if_it_reports_no_data():
    """Such as a service that keeps all in memory. A bootstrap would start a second cluster."""
    assert MemberState(has_data=False, healthy=True).has_started


def test_a_host_without_an_answer_is_not_called_empty():
    states = Survey({}, {"kv1": "lost"}, ("kv1",))
    assert barrier_problems(states, required=["kv1"]) == ["No answer from kv1: lost"]


RESTART = interrupts_host(restart)


def test_a_cluster_guards_its_hosts_in_every_call(kv: Model) -> None:
    """The first call leaves a member unhealthy, and no later call takes another one."""
    replace(KV)
    kv.form(*NAMES)
    kv.breaking.add("kv1")
    assert kv.site.run(RESTART, on=hosts("kv1")).ok
    assert "kv1 is not healthy" in kv.site.refusal(RESTART, on=hosts("kv2"))
    only_last = kv.site.nr.with_runner(StackRunner()).run(lambda task: task.host.name == "kv3" and RESTART(task), name="last")
    assert "kv1 is not healthy" in str(only_last["kv3"].exception)
    assert kv.site.changes == ["kv1: kv restart"]


def test_the_hosts_of_a_cluster_take_turns_without_a_group(scripted: Script) -> None:
    """Each waits until the one before is healthy again."""
    kv = Model(scripted(fleet({f"rack-{name}": [name] for name in NAMES})))
    for name in NAMES:
        kv.site[name].answer("kv ", partial(kv.answer, name))
    kv.form(*NAMES)
    replace(KV, hosts=hosts(*NAMES))
    report = kv.site.run(RESTART)
    assert (report.ok, len(kv.site.changes), kv.overlaps) == (True, 3, 0)
    assert report.stage("run").decided == ("kv1, kv2 and kv3 take turns because they are in the cluster 'kv'.",)


def test_a_host_that_does_not_serve_may_be_interrupted(kv: Model) -> None:
    """Otherwise no task could prepare a new cluster, or repair a member. But a repair that fails stops the run."""
    replace(KV)
    assert kv.site.run(RESTART).ok
    kv.form(*NAMES)
    kv.broken |= {"kv1", "kv2"}
    kv.site.changes.clear()
    assert not kv.site.run(RESTART).ok
    assert kv.site.changes == ["kv1: kv restart"]


def test_a_member_without_an_answer_is_not_interrupted(kv: Model) -> None:
    """It may be serving."""
    replace(KV)
    kv.form(*NAMES)
    kv.site["kv1"].answer("kv status", "no JSON")
    assert "kv1" in kv.site.refusal(RESTART, on=hosts("kv1"))


def test_a_cluster_can_leave_its_hosts_unguarded(kv: Model) -> None:
    """The newest cluster of a name counts."""
    replace(replace(KV), guards_hosts=False)
    kv.form(*NAMES)
    kv.broken.add("kv1")
    assert kv.site.run(RESTART, on=hosts("kv2")).ok


def test_no_import_of_the_library_adds_a_guard() -> None:
    """Otherwise the checks of a command would depend on which other domains the program has used."""
    script = "import nornir_stack.tasks.site.deploy_cloud, nornir_stack.tasks.ceph.deploy\n"
    script += "from nornir_stack.selection.peers import _clusters; assert not _clusters"
    subprocess.run([sys.executable, "-c", script], check=True)
