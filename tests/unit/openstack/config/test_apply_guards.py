"""`config.apply`, `ceilometer.retention` and `restart_if_stale` on scripted hosts: what they write and restart."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack import Node, bind, hosts
from nornir_stack.tasks.openstack.ceilometer.retention import retention
from nornir_stack.tasks.openstack.config.apply import READ_TIMES, apply, edit_config
from nornir_stack.tasks.system.systemd.restart_if_stale import restart_if_stale
from tests.unit.fleets import fleet
from tests.unit.maintenance.models import Systemd, plain_changes
from tests.unit.scripted import Reply

if TYPE_CHECKING:
    from nornir.core.task import Task

    from nornir_stack import Result
    from tests.unit.scripted import Script, Site

NOVA, LATER, GLANCE = "/etc/nova/nova.conf", "/etc/nova/nova.conf.d/later.conf", "/etc/glance/glance-api.conf"
CEILOMETER = "/etc/ceilometer/ceilometer.conf"
API = "nova-api.service"
TIMES = f"""\
file 100 {NOVA}
file 100 {GLANCE}
file 100 {CEILOMETER}
reads {API} {NOVA}
reads {API} {LATER}
boot 200
Id={API}
ActiveState=active

Id=glance-api.service
ActiveState=active
"""
FIRST, SECOND = ([f"{name}: write {NOVA}", f"{name}: systemctl restart -- {API}"] for name in ("ctl1", "ctl2"))


@pytest.fixture
def site(scripted: Script) -> Site:
    """Return two controllers that run Nova's and Glance's API. Only Nova's file differs from the inventory."""
    settings = {"config": {"files": {NOVA: {"DEFAULT": {"debug": True}}, GLANCE: {"DEFAULT": {"workers": 2}}}}}
    site = scripted(fleet({"controller": ["ctl1", "ctl2"]}, {"ctl1": settings, "ctl2": settings}))
    for name in ("ctl1", "ctl2"):
        site[name].files |= {NOVA: "[DEFAULT]\nhost = own\n", GLANCE: "[DEFAULT]\nworkers = 2\n"}
        Systemd(site[name], API, "glance-api.service")
        site[name].answer(READ_TIMES, TIMES)
    return site


def test_only_readers_of_a_changed_file_restart(site: Site) -> None:
    """One controller follows the other, and other options stay."""
    assert site.run(apply()).ok
    assert plain_changes(site) == [*FIRST, *SECOND]
    assert site["ctl1"].files[NOVA] == "[DEFAULT]\nhost = own\ndebug = true\n"
    assert site.run(apply()).changed == ()


def test_the_operator_can_forbid_restarts(site: Site) -> None:
    """The files change."""
    assert site.run(apply(restart=False)).ok
    assert plain_changes(site) == [FIRST[0], SECOND[0]]


def test_a_failed_restart_spares_the_next_controller(site: Site) -> None:
    """Its file stays too."""
    site["ctl1"].answer("systemctl restart", Reply(exit_code=1))
    site["ctl1"].answer("journal of")
    assert not site.run(apply()).ok
    assert plain_changes(site) == FIRST


@pytest.mark.parametrize(
    ("path", "text", "reason"),
    [
        (GLANCE, None, "does not exist"),
        (GLANCE, "[DEFAULT\n", "the service cannot read"),
        (LATER, "[DEFAULT]\ndebug = false\n", "takes [DEFAULT] debug from there"),
    ],
)
def test_one_refused_file_prevents_all_changes(site: Site, path: str, text: str | None, reason: str) -> None:
    """The service would not start, or would restart in vain."""
    site["ctl1"].files.pop(path, None)
    if text:
        site["ctl1"].files[path] = text
    assert reason in site.refusal(apply())


def set_debug(task: Task) -> Result[bool]:
    node = Node(task)
    return node.result(edit_config(node, NOVA, {"DEFAULT": {"debug": True}}))


def test_other_tasks_do_not_write_an_overridden_value(site: Site) -> None:
    """They edit files with `edit_config`."""
    site["ctl1"].files[LATER] = "[DEFAULT]\ndebug = false\n"
    assert "takes [DEFAULT] debug from there" in site.refusal(set_debug, on=hosts("ctl1"))


@pytest.mark.parametrize(("state", "verbs"), [("current", []), ("stale", ["restart"]), ("stopped", ["start"])])
def test_only_a_stale_unit_restarts(site: Site, state: str, verbs: list[str]) -> None:
    """A stopped unit starts once, even if it ran before its file changed."""
    if state == "stale":
        site["ctl1"].files[NOVA] += "debug = true\n"
    if state == "stopped":
        Systemd(site["ctl1"])
        site["ctl1"].answer("and the times of its files", "Tue 2026-11-24 18:20:36 UTC\n9999999999\n")
    assert site.run(bind(restart_if_stale, unit=API, files=[NOVA]), on=hosts("ctl1")).ok
    assert site.changes == [f"ctl1: systemctl {verb} -- {API}" for verb in verbs]


def test_samples_are_kept_for_the_given_days(site: Site) -> None:
    """MongoDB deletes older ones, and the option is in seconds."""
    site["ctl1"].files[CEILOMETER] = "[database]\n#metering_time_to_live = -1\n"
    assert site.run(bind(retention, days=7), on=hosts("ctl1")).ok
    assert "\nmetering_time_to_live = 604800\n" in site["ctl1"].files[CEILOMETER]


@pytest.mark.parametrize(
    ("text", "days", "reason"),
    [(None, 7, "Install Ceilometer"), ("[database]\n", 7, "stores no samples"), ("#time_to_live = -1\n", 0, "must be above 0")],
)
def test_a_retention_that_cannot_work_is_refused(site: Site, text: str | None, days: int, reason: str) -> None:
    """No service restarts."""
    if text:
        site["ctl1"].files[CEILOMETER] = text
    assert reason in site.refusal(bind(retention, days=days), on=hosts("ctl1"))
