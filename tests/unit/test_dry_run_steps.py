"""The tasks of `system` do not end the dry run of a user's task, whatever came before them."""

import pytest

from nornir_stack import Node, bind
from nornir_stack.tasks import system
from nornir_stack.tasks.system.systemd import services
from tests.unit.fleets import fleet
from tests.unit.system.test_people import ACCOUNTS
from tests.unit.system.test_restart_if_stale import RUNNING, START


@pytest.fixture
def site(scripted):
    site = scripted(fleet({"web": ["web1"]}))
    site["web1"].answer("read the users and groups", ACCOUNTS)
    site["web1"].answer(services._STATE, RUNNING)
    site["web1"].answer("and the times of its files", START)
    return site


def plan(site, *steps):
    def all_steps(task):
        for step in steps:
            step.function(task, **step.parameters)

    host = site.run(all_steps, dry_run=True).stages[0].hosts[0]
    assert not host.is_incomplete, host.why_incomplete
    return list(host.tasks[0].changes)


def install(task):
    Node(task).change("install-app")


def test_the_plan_continues_after_a_change_with_an_unknown_outcome(site):
    """A task that has nothing to do now may have something to do then."""
    assert plan(
        site,
        bind(install),
        bind(system.user, user="lee"),
        bind(system.template, path="/etc/app.conf", text="new"),
        bind(system.restart_if_stale, unit="app", files=["/opt/app"]),
        bind(system.user, user="kim", present=False),
    ) == [
        "install-app",
        "create the user lee",
        "write /etc/app.conf",
        "restart_if_stale(unit=app, files=['/opt/app']), if needed",
        "write /etc/nornir-stack-former-users",
        "userdel -- kim",
    ]


def test_a_foreseen_change_leaves_no_doubt(site):
    """The service runs, and a new user does not change that."""
    steps = bind(system.user, user="lee"), bind(system.service, unit="app", state="started")
    assert plan(site, *steps) == ["create the user lee"]
