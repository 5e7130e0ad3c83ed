"""Two runs wait for each other only if their hosts depend on each other."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from nornir_stack import Chain, Cluster, LockedError, Node, Stage, chain, hosts, interrupts_host
from nornir_stack.execution import locks
from nornir_stack.execution.runner import StackRunner
from tests.unit.fleets import fleet
from tests.unit.scripted import reasons

GROUPS = {
    "app": ["a1", "a2"],
    "cache": ["c1"],
    "db": ["db1"],
    "loadbalancer": ["lb1"],
    "hypervisor": ["hv1"],
    "api": ["api1", "api2"],
}


@pytest.fixture
def owners(monkeypatch):
    """Give the scripted hosts locks. Return the owner of each host that is locked."""
    owners, connect = {}, locks.lock_host

    def lock(host, config, who):
        connect(host, config, who)
        owner = owners.setdefault(host.name, who)
        return "" if owner == who else owner

    def unlock(host, who):
        if owners.get(host.name) == who:
            del owners[host.name]

    monkeypatch.setattr(locks, "lock_host", lock)
    monkeypatch.setattr(locks, "unlock_host", unlock)
    return owners


@pytest.fixture
def site(scripted, owners):
    return scripted(fleet(GROUPS, {name: {"connection": "none"} for name in GROUPS["api"]}))


def change(task):
    return Node(task).result()


def join(task, *, seed):
    raise AssertionError(seed)


restart = interrupts_host(change)


@contextmanager
def other_run(site, task, host):
    """Let another run do a task, and then stay until the block ends."""
    has_begun, may_end = threading.Event(), threading.Event()

    @chain(hosts=hosts(host))
    def stay(run):
        run.stage("first", [task], hosts(host))
        has_begun.set()
        may_end.wait(60)

    with ThreadPoolExecutor() as pool:
        running = pool.submit(stay().run, site.nr)
        try:
            assert has_begun.wait(60)
            yield
        finally:
            may_end.set()
        assert running.result().ok


@pytest.mark.parametrize(
    ("first", "second"),
    [
        ((change, "a1"), (change, "a2")),
        ((change, "db1"), (restart, "a1")),
        ((restart, "a1"), (change, "a2")),
        ((restart, "a1"), (restart, "c1")),
    ],
)
def test_runs_on_independent_hosts_do_not_wait(site, first, second):
    """Hosts of one group are independent until both are interrupted."""
    with other_run(site, *first):
        assert site.run(second[0], on=hosts(second[1]), wait=0).ok


@pytest.mark.parametrize(("first", "second"), [("db1", "lb1"), ("hv1", "db1"), ("api1", "api2")])
def test_the_parts_of_a_site_have_one_lock(site, first, second):
    """It ends with the run."""
    with other_run(site, change, first), pytest.raises(LockedError, match="This inventory is locked"):
        site.run(change, on=hosts(second), wait=0)
    assert site.run(change, on=hosts(second), wait=0).ok


def test_a_cluster_has_one_lock(site):
    """Its hosts need no common group."""
    Cluster("kv", hosts("a1", "c1"), observe=change, bootstrap=change, join=join)
    with other_run(site, change, "a1"), pytest.raises(LockedError, match="'kv' is locked"):
        site.run(change, on=hosts("c1"), wait=0)


@pytest.mark.parametrize(("first", "second"), [("db1", "lb1"), ("api1", "api2"), ("a1", "c1")])
def test_runs_on_two_machines_meet_on_the_hosts(site, tmp_path, monkeypatch, first, second):
    """One of the hosts is dead."""
    Cluster("kv", hosts("a1", "c1"), observe=change, bootstrap=change, join=join)
    site["hv1"].reachable = False
    with other_run(site, change, first):
        monkeypatch.setenv("NORNIR_STACK_LOCKS", str(tmp_path / "other machine"))
        with pytest.raises(LockedError, match=r"is locked by .*\(stay\)"):
            site.run(change, on=hosts(second), wait=0)
    assert site.run(change, on=hosts(second), wait=0).ok


@pytest.mark.parametrize(("host", "locked"), [("a1", {"a1"}), ("db5", {"db1", "db3", "db4", "db5"})])
def test_a_run_locks_few_other_hosts(scripted, owners, host, locked):
    """A plain host costs no other login. A VM may not exist yet, and a skipped host is never contacted."""
    groups = {"app": ["a1", "a2"], "db": [f"db{number}" for number in range(7)], "vm": ["db0"]}
    with other_run(scripted(fleet(groups, {"db2": {"skip": "repair"}})), change, host):
        assert set(owners) == locked
    assert not owners


def test_nr_run_locks_the_site_before_a_turn(site, owners):
    def restart_hypervisor(task):
        return restart(task) if task.host.name == "hv1" else None

    owners["lb1"] = "a colleague"
    results = site.nr.with_runner(StackRunner()).run(restart_hypervisor, raise_on_error=False)
    assert "lb1 is locked by a colleague" in str(results["hv1"].exception)


@pytest.mark.parametrize(("group", "host"), [("", "db1"), ("app", "a1")])
def test_a_local_user_cannot_keep_runs_away(site, group, host):
    """Only a run has the lock of a host too."""
    with locks.inventory_lock(site.nr.inventory, "a stranger", 0, lambda: False, group=group):
        assert site.run(restart if group else change, on=hosts(host), wait=0).ok


def test_a_silent_host_may_be_rebooting_for_the_other_run(site):
    site["a2"].reachable = False
    with locks.inventory_lock(site.nr.inventory, "a colleague", 0, lambda: False, group="app"):
        assert "locked by a colleague" in reasons(site.run(restart, on=hosts("a1"), wait=0))


def test_a_login_without_root_respects_the_lock_of_a_colleague(site, monkeypatch):
    """Each of them has other lock files on the hosts."""
    monkeypatch.setattr("tests.unit.scripted._Shell.root", False)
    with (
        locks.inventory_lock(site.nr.inventory, "a colleague", 0, lambda: False),
        pytest.raises(LockedError, match="colleague"),
    ):
        site.run(change, on=hosts("db1"), wait=0)


def test_a_waiting_run_stays_away_from_a_host_that_has_rebooted(site, owners, monkeypatch):
    """The other run is about to lock db1 again. In the end, the waiting run has all its hosts."""
    owners["lb1"] = "a colleague"
    attempts, lock = [], locks.lock_host

    def count(host, config, who):
        attempts.append(host.name)
        if host.name == "lb1" and attempts.count("lb1") == 4:
            assert attempts.count("db1") == 1
            del owners["lb1"]
        return lock(host, config, who)

    def list_locked(task):
        return Node(task).result(set(owners))

    monkeypatch.setattr(locks, "lock_host", count)
    assert site.run(list_locked, on=hosts("db1"), wait=3600).value(list_locked, "db1") >= {"db1", "lb1"}


def test_two_runs_do_not_interrupt_one_group(site):
    """Each would count on the host of the other."""
    with other_run(site, restart, "a1"):
        assert "The group 'app' is locked" in reasons(site.run(restart, on=hosts("a2"), wait=0))
        assert "The group 'app' is locked" in reasons(site.run(restart, on=hosts("hv1"), wait=0))
    assert site.run(restart, on=hosts("a2"), wait=0).ok


@pytest.mark.parametrize("background", [False, True])
def test_a_stage_locks_the_site_when_it_gets_there(site, background):
    """A chain function can go beyond the hosts that it has declared."""

    @chain(hosts=hosts("a1"))
    def further(run):
        run.stage("database", [change], hosts("db1"), background=background)

    with other_run(site, change, "lb1"):
        assert "This inventory is locked" in reasons(site.run(further(), wait=0))
    assert [site.run(further(), wait=0).ok for _ in range(2)] == [True, True]


def test_a_run_keeps_no_host_while_it_waits_for_another(site, monkeypatch):
    """Otherwise two runs that each got one host would wait until both fail."""
    events, answers = [], iter(["bob"])

    def lock(host, *_):
        events.append(f"lock {host.name}")
        return next(answers, "") if host.name == "a2" else ""

    monkeypatch.setattr("nornir_stack.execution.locks.lock_host", lock)
    monkeypatch.setattr("nornir_stack.execution.locks.unlock_host", lambda host, _: events.append(f"unlock {host.name}"))
    assert Chain("both", Stage("change", [change], hosts("a1", "a2"))).run(site.nr, wait=600).ok
    assert [event for event in events if "a1" in event] == ["lock a1", "unlock a1", "lock a1", "unlock a1"]
