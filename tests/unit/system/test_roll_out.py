"""A rollout ends with a healthy version, the new one or the old one."""

from importlib import import_module

import pytest

from nornir_stack import ConnectionLostError, Node, TimedOutError, bind
from nornir_stack.tasks import system
from scripts.examples import rollout
from tests.unit.fleets import fleet
from tests.unit.scripted import reasons
from tests.unit.system.models import RUNNING, Systemd
from tests.unit.system.test_restart_if_stale import START

OFFERED = "asked shop\nshop:\n  Installed: 1\n  Candidate: 3\nstale no\nsimulation\n"


class Shop:
    """The package on each host, and the version with which its service runs."""

    def __init__(self, site):
        self.site, self.healthy, self.error = site, {"1", "2"}, TimedOutError("not ready")
        self.installed = dict.fromkeys(("web1", "web2"), "1")
        self.running = dict(self.installed)
        self.systemd = {}
        for name in self.installed:
            self.add(site[name])

    def add(self, host):
        self.systemd[host.name] = Systemd(host, shop=RUNNING | {"SubState": "running"})
        host.answer("note the rollout", lambda command: host.files.update({command.argv[4]: command.argv[5]}))
        host.answer("forget the rollout", lambda command: host.files.pop(command.argv[4], None) and None)
        host.answer("and the times of its files", f"{START}\n")
        host.answer("Last-Modified", lambda _: "5\n" if self.running[host.name] == self.installed[host.name] else "20\n")
        host.answer("DEBIAN_FRONTEND", lambda command: self.installed.update({host.name: command.argv[-1].partition("=")[2]}))
        host.answer("read the state of packages", lambda _: f"ii \tshop\t{self.installed[host.name]}\n")
        host.answer("simulate apt-get", OFFERED)
        host.answer("systemctl restart", lambda _: self.running.update({host.name: self.installed[host.name]}))

    def wait_for(self, task, **_):
        node, is_healthy = Node(task), self.running[task.host.name] in self.healthy
        if not (is_healthy or node.dry_run):
            raise self.error
        return node.result(system.Endpoint("the shop", "" if is_healthy else "status 500"))

    def run(self, version, **options):
        return self.site.run(bind(rollout.shop, version=version), **options)


@pytest.fixture
def shop(scripted, monkeypatch):
    shop = Shop(scripted(fleet({"web": ["web1", "web2"]})))
    monkeypatch.setattr(import_module("nornir_stack.tasks.system.roll_out"), "wait_for", shop.wait_for)
    return shop


def test_all_hosts_run_the_new_version(shop):
    """The dry run shows all changes, and a second run has none."""
    plan = shop.run("2", dry_run=True)
    assert len(shop.run("2").changed) == len(plan.changed) > 0
    assert shop.running == {"web1": "2", "web2": "2"}
    assert shop.run("2").changed == ()


def test_the_first_host_goes_back(shop):
    """The second one is not touched."""
    assert "went back to shop 1, because 3 failed" in reasons(shop.run("3"))
    assert shop.running == shop.installed == {"web1": "1", "web2": "1"}
    assert not [change for change in shop.site.changes if change.startswith("web2")]


@pytest.mark.parametrize(("healthy", "last"), [({"1"}, "1"), ({"3"}, "3")])
def test_the_run_after_an_interruption_knows_the_old_version(shop, healthy, last):
    """The new one is installed already."""
    shop.error = ConnectionLostError("lost")
    assert not shop.run("3").ok
    shop.healthy, shop.error = healthy, TimedOutError("not ready")
    shop.run("3")
    assert shop.running == {"web1": last, "web2": last}


def test_a_failed_return_is_reported(shop):
    """The host is not as it was."""
    shop.healthy = set()
    assert "going back to shop 1 failed too" in reasons(shop.run("3"))


def test_the_right_version_must_be_healthy_too(shop):
    """Success is the health, not the number."""
    shop.healthy = set()
    assert "not ready" in reasons(shop.run("1"))
    assert "not ready" in reasons(shop.run("1", dry_run=True))


def test_a_version_that_is_refused_restarts_nothing(shop):
    """The package is held."""
    shop.site["web1"].answer("read the state of packages", "hi \tshop\t1\n")
    assert "is held at 1" in reasons(shop.run("2"))
    assert not shop.site["web1"].commands("systemctl restart")


@pytest.mark.parametrize(
    ("wrong", "reason"),
    [
        ({"package": "other"}, "not installed"),
        ({"version": "2.*"}, "one version"),
        ({"port": None}, "either"),
        ({"min_uptime": -1}, "min_uptime"),
    ],
)
def test_wrong_arguments(shop, wrong, reason):
    """Each is refused before the first change."""
    arguments = {"package": "shop", "version": "2", "unit": "shop", "port": 80} | wrong
    assert reason in shop.site.refusal(bind(system.roll_out, **arguments))


ROLL_OUT = bind(system.roll_out, package="shop", version="2", unit="shop", port=80)


def test_a_version_that_ends_after_its_first_answer_goes_back(shop, monkeypatch):
    """It must stay up after it was healthy."""

    def answer_and_end(task, **options):
        is_new = shop.running["web1"] == "2"
        shop.systemd["web1"].units["shop"]["ActiveState"] = "failed" if is_new else "active"
        return shop.wait_for(task, **options)

    def restart(_):
        shop.running["web1"] = shop.installed["web1"]
        shop.systemd["web1"].units["shop"]["ActiveState"] = "active"

    shop.site["web1"].answer("systemctl restart", restart)
    monkeypatch.setattr(import_module("nornir_stack.tasks.system.roll_out"), "wait_for", answer_and_end)
    assert "went back to shop 1" in reasons(shop.run("2"))


@pytest.mark.parametrize(("running", "state"), [("1", "active"), ("2", "inactive")])
def test_an_old_or_stopped_service_restarts_with_the_installed_version(shop, running, state):
    """The dry run shows it."""
    shop.installed = {"web1": "2", "web2": "2"}
    shop.running = {"web1": running, "web2": "2"}
    shop.systemd["web1"].units["shop"]["ActiveState"] = state
    assert shop.run("2", dry_run=True).changed == shop.run("2").changed == ("run web1: systemctl restart -- shop",)


def test_the_dry_run_shows_a_hold_on_a_later_host(shop):
    """The changes of the first host cannot release it."""
    shop.site["web2"].answer("read the state of packages", "hi \tshop\t1\n")
    report = shop.site.run(ROLL_OUT, dry_run=True)
    assert report.exit_code == 1
    assert "released=shop, then repeat the rollout" in reasons(report)
    assert not report.stages[0].host("web1").is_incomplete


def test_the_report_has_the_versions_but_not_the_note(shop):
    """The note is not the operator's file."""
    report = shop.site.run(ROLL_OUT)
    assert report.value(system.roll_out, "web1") == system.Rollout(before="1", version="2", restarted=True)
    assert "/run/" not in str(report.changed)


def test_a_service_between_two_crashes_is_not_healthy(shop, monkeypatch):
    """The version is installed already, and systemd keeps restarting it."""
    properties = shop.systemd["web1"].units["shop"]
    properties["NRestarts"] = "3"

    def answer_and_end(task, **options):
        properties["ActiveState"] = "failed"
        return shop.wait_for(task, **options)

    monkeypatch.setattr(import_module("nornir_stack.tasks.system.roll_out"), "wait_for", answer_and_end)
    assert "shop is failed" in reasons(shop.run("1"))
