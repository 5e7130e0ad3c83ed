"""`if node.write_file(...): restart` does not lose its restart."""

import pytest

from nornir_stack import Node, RefusedError, Result, bind
from nornir_stack.execution.runner import StackRunner
from tests.unit.fleets import fleet

RESTART = "web1: restart-app"


@pytest.fixture
def site(scripted):
    return scripted(fleet({"web": ["web1"]}))


def configure(task, *, path="/etc/app.conf", fails=""):
    node = Node(task)
    has_changed = node.write_file(path, "new\n")
    assert not node.edit_lines(path, list)
    if fails == "by an error":
        raise RefusedError("not now")
    if fails == "by its result":
        result = Result(task.host, None)
        result.failed = True
        return result
    if has_changed:
        node.change("restart-app")
    return node.result()


@pytest.mark.parametrize("fails", ["by an error", "by its result"])
def test_the_next_run_that_succeeds_restarts_once(site, fails):
    """A dry run shows the restart, and leaves it for the real run."""
    for _ in range(2):
        assert not site.run(bind(configure, fails=fails)).ok
    assert RESTART not in site.changes
    assert "run web1: restart-app" in site.run(configure, dry_run=True).changed
    assert site.run(configure).ok
    assert site.run(configure).changed == ()
    assert site.changes.count(RESTART) == 1


def test_other_work_does_not_settle_the_restart(site):
    """Another task with this file would not restart, and neither would this task with another file."""

    def only_write(task):
        Node(task).write_file("/etc/app.conf", "new\n")

    site.run(bind(configure, fails="by an error"))
    assert site.run(only_write).changed == ()
    assert site.run(bind(configure, path="/etc/other.conf")).ok
    assert "run web1: restart-app" in site.run(configure).changed


def test_nr_run_does_not_lose_it_either(site):
    """The marks are those of a chain."""
    nr = site.nr.with_runner(StackRunner())
    assert nr.run(configure, fails="by an error").failed
    assert not nr.run(configure, on_failed=True).failed
    assert site.changes.count(RESTART) == 1
