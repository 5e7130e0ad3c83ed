"""A rollout ends with a healthy version, the new one or the old one."""

from importlib import import_module

import pytest

from nornir_stack import ConnectionLostError, TimedOutError, bind
from nornir_stack.tasks import system
from scripts.examples import rollout
from tests.unit.fleets import fleet
from tests.unit.scripted import reasons
from tests.unit.system.models import RUNNING, Systemd

OFFERED = "asked shop\nshop:\n  Installed: 1\n  Candidate: 3\nstale no\nsimulation\n"


class Shop:
    """The package on each host, and the version with which its service runs."""

    def __init__(self, site):
        self.site, self.healthy, self.error = site, {"1", "2"}, TimedOutError("not ready")
        self.installed = dict.fromkeys(("web1", "web2"), "1")
        self.running = dict(self.installed)
        for name in self.installed:
            self.add(site[name])

    def add(self, host):
        Systemd(host, shop=RUNNING)
        host.answer("DEBIAN_FRONTEND", lambda command: self.installed.update({host.name: command.argv[-1].partition("=")[2]}))
        host.answer("read the state of packages", lambda _: f"ii \tshop\t{self.installed[host.name]}\n")
        host.answer("simulate apt-get", OFFERED)
        host.answer("systemctl restart", lambda _: self.running.update({host.name: self.installed[host.name]}))

    def wait_for(self, task, **_):
        if self.running[task.host.name] not in self.healthy:
            raise self.error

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


def test_a_version_that_is_refused_restarts_nothing(shop):
    """The package is held."""
    shop.site["web1"].answer("read the state of packages", "hi \tshop\t1\n")
    assert "is held at 1" in reasons(shop.run("2"))
    assert not shop.site["web1"].commands("systemctl restart")


@pytest.mark.parametrize(
    ("wrong", "reason"),
    [({"package": "other"}, "not installed"), ({"version": "2.*"}, "one version"), ({"port": None}, "either")],
)
def test_wrong_arguments(shop, wrong, reason):
    """Each is refused before the first change."""
    arguments = {"package": "shop", "version": "2", "unit": "shop", "port": 80} | wrong
    assert reason in shop.site.refusal(bind(system.roll_out, **arguments))
