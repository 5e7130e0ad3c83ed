"""A service runs with its files, whichever run has written them."""

from datetime import UTC, datetime

import pytest

from nornir_stack import Node, bind
from nornir_stack.tasks import system
from nornir_stack.tasks.system.systemd import services
from nornir_stack.tasks.system.systemd.restart_if_stale import _TIMES, started_before_change
from tests.unit.fleets import fleet
from tests.unit.script_shell import Shell
from tests.unit.scripted import Reply

START = "Thu 1970-01-01 00:00:10 UTC"
RUNNING = "Id=app\nLoadState=loaded\nActiveState=active\nSubState=running\nUnitFileState=enabled\nCanReload=yes\n"
RELOAD = ["web1: systemctl reload -- app"]


@pytest.fixture
def site(scripted):
    site = scripted(fleet({"web": ["web1"]}))
    site["web1"].answer(services._STATE, RUNNING)
    return site


def set_times(site, *, written, reloaded=0):
    site["web1"].answer("and the times of its files", f"{START}\n{written}\n")
    site["web1"].answer("read when app was reloaded", f"{reloaded}\n{written}\n")


@pytest.mark.parametrize(
    ("written", "reloaded", "reload", "changes"),
    [
        (5, 0, False, []),
        (5, 0, True, []),
        (20, 0, False, ["web1: systemctl restart -- app"]),
        (20, 30, False, ["web1: systemctl restart -- app"]),
        (20, 0, True, RELOAD),
        (20, 15, True, RELOAD),
        (20, 30, True, []),
    ],
)
def test_the_times_on_the_host_decide(site, written, reloaded, reload, changes):
    """The service started at 10. A reload does not replace a restart."""
    set_times(site, written=written, reloaded=reloaded)
    assert site.run(bind(system.restart_if_stale, unit="app", files=["/etc/app.conf"], reload=reload)).ok
    assert site.changes == changes
    assert bool(site["web1"].commands("note the reload")) == (changes == RELOAD)


def test_a_reload_that_failed_is_not_noted(site):
    """So the next run tries again."""
    set_times(site, written=20)
    site["web1"].answer("systemctl reload", Reply(exit_code=1))
    site["web1"].answer("journal of")
    assert not site.run(bind(system.restart_if_stale, unit="app", files=["/etc/app.conf"], reload=True)).ok
    assert site["web1"].commands("note the reload") == []


@pytest.mark.parametrize("watched", ["/etc/app/main.conf", "/etc/app", "/etc/"])
def test_a_dry_run_shows_the_reload_for_its_own_write(site, watched):
    """The host still has the old times."""

    def configure(task):
        node = Node(task)
        node.write_file("/etc/app/main.conf", "new")
        node.run_task(system.restart_if_stale, unit="app", files=[watched], reload=True)

    set_times(site, written=5, reloaded=30)
    assert "run web1: systemctl reload -- app" in site.run(configure, dry_run=True).changed


def test_a_relative_path_is_refused(site):
    """It would never be found, and so never cause a restart."""
    assert "not an absolute path" in site.refusal(bind(system.restart_if_stale, unit="app", files=["app.conf"]))


@pytest.mark.parametrize(
    ("watched", "change", "is_stale"),
    [
        ("/app", "chmod 600 app/v1/lib/code", False),
        ("/app/v1/lib/code", "chmod 600 app/v1/lib/code", False),
        ("/app/v1", "echo new >app/v1/lib/code", True),
        ("/app/v1", "rm app/v1/lib/code", True),
        ("/app/v1/lib/code", "touch -d @5 new && mv new app/v1/lib/code", True),
        ("/app/current/", "ln -sfn v1 app/current", True),
        ("/app/current/lib/code", "ln -sfn v1 app/current", True),
    ],
)
def test_each_way_to_new_content_counts(tmp_path, watched, change, is_stale):
    """A file deep in a tree, one that a package brings with an old time, and a link that goes back to the former release."""
    shell = Shell(tmp_path, "systemctl")
    shell.write({"app/v1/lib/code": "1", "app/v2/lib/code": "2"})
    shell.run("ln -s v2 app/current; sleep 0.05")
    shell.replace("systemctl", f"echo {datetime.now(UTC):%a %F %T.%f UTC}")
    shell.run(f"sleep 0.05; {change}")
    assert started_before_change(shell.run(_TIMES, "app", watched, "/missing").stdout) == is_stale
