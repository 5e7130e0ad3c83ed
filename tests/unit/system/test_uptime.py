"""A start succeeds only if the service stays up."""

from itertools import chain, count, repeat

import pytest

from nornir_stack import Node, bind
from nornir_stack.changes.dry_run_gate import ChangeGate
from nornir_stack.tasks.system.systemd import services
from nornir_stack.tasks.system.systemd.services import one_uptime_check, reload_service, restart_service, service
from tests.unit.fleets import fleet
from tests.unit.scripted import reasons

DOWN = "ActiveState=inactive\nSubState=dead"
FAILED = "ActiveState=failed\nSubState=failed\nResult=exit-code"


def up(since=1, sub_state="running"):
    return f"ActiveState=active\nSubState={sub_state}\nActiveEnterTimestampMonotonic={since}\nCanReload=yes"


@pytest.fixture
def site(scripted):
    return scripted(fleet({"web": ["web1"]}))


@pytest.fixture
def waits(monkeypatch):
    """The seconds of each wait that is not zero."""
    seconds = []
    real = ChangeGate.wait

    def wait(gate, wanted, what):
        if wanted:
            seconds.append(round(wanted))
        real(gate, wanted, what)

    monkeypatch.setattr(ChangeGate, "wait", wait)
    return seconds


def show(host, **units):
    """Let each unit have one state after the other. The last one of a list stays."""
    states = {name: chain(given, repeat(given[-1])) if isinstance(given, list) else given for name, given in units.items()}
    host.answer(services._STATE, lambda read: f"Id={read.argv[4]}\nLoadState=loaded\n{next(states[read.argv[4]])}\n")
    host.answer("journal of", "bad option")
    host.answer("/proc/uptime", "5000.0 1.0")


@pytest.mark.parametrize(
    ("task", "before"),
    [
        (bind(service, unit="app", state="started"), DOWN),
        (bind(restart_service, unit="app"), up()),
        (bind(reload_service, unit="app"), up()),
    ],
)
def test_a_service_that_ends_after_its_start_fails(site, task, before):
    """The error has its journal."""
    show(site["web1"], app=[before, up(2), FAILED])
    assert "app is failed after its start" in reasons(site.run(task))
    assert site["web1"].commands("journal of")


def test_a_service_that_systemd_keeps_restarting_fails(site):
    """It runs at each read, but never as the same process."""
    show(site["web1"], app=chain([DOWN], map(up, count(1))))
    assert "app does not stay up for 1 s" in reasons(site.run(bind(service, unit="app", state="started")))


def test_the_time_begins_again_after_a_restart(site, waits):
    """A service may crash once, because something that it needs is not ready."""
    show(site["web1"], app=[DOWN, up(1), up(2)])
    assert site.run(bind(service, unit="app", state="started", min_uptime=5)).ok
    assert waits == [5, 5]


@pytest.mark.parametrize("states", [[up()], [DOWN, up(sub_state="waiting")]], ids=["it ran before", "a timer"])
def test_only_a_new_process_costs_time(site, waits, states):
    """Most calls of a deployment start none."""
    show(site["web1"], app=states)
    assert site.run(bind(service, unit="app", state="started", enabled=True)).ok
    assert waits == []


def test_a_rolling_restart_stops_at_the_first_host(scripted):
    """The other host keeps its service."""
    site = scripted(fleet({"web": ["web1", "web2"]}))
    for name in ("web1", "web2"):
        show(site[name], app=[up(), up(2), FAILED])
    assert not site.run(bind(restart_service, unit="app")).ok
    assert site.changes == ["web1: systemctl restart -- app"]


def start_both(task):
    node = Node(task)
    with one_uptime_check(node):
        for unit in ("api", "worker"):
            node.run_task(service, unit=unit, state="started")
    return node.result()


@pytest.mark.parametrize(("last", "is_ok"), [(up(), True), (FAILED, False)])
def test_services_can_share_one_wait(site, waits, last, is_ok):
    """Each of them is still checked."""
    show(site["web1"], api=[DOWN, up()], worker=[DOWN, up(), last])
    assert (site.run(start_both).ok, waits) == (is_ok, [1])


@pytest.mark.parametrize("function", [service, restart_service, reload_service])
@pytest.mark.parametrize("seconds", [-1, float("nan"), 1e9])
def test_a_wrong_time_is_refused(site, function, seconds):
    """Before the service is touched."""
    assert "min_uptime" in site.refusal(bind(function, unit="app", min_uptime=seconds))
