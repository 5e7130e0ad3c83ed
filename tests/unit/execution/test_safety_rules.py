"""Rules of the engine that decide whether anything more is sent to a host."""

import pytest

from nornir_stack import Chain, Node, Stage, all_hosts
from nornir_stack.errors import CancelledError, RefusedError, UsageError
from nornir_stack.results import Status
from tests.unit.fleets import fleet
from tests.unit.scripted import Reply


@pytest.fixture
def site(scripted):
    site = scripted(fleet({"web": ["web1", "web2"]}))
    for name in ("web1", "web2"):
        site[name].answer("fail", Reply(exit_code=1))
    return site


@pytest.mark.parametrize(
    ("idempotent", "attempts"),
    [((), 3), ((True, True), 3), ((True, False), 1), ((False, True), 1), ((False, False), 1)],
)
def test_a_task_is_retried_only_if_all_its_changes_were_idempotent(site, idempotent, attempts):
    """A second attempt would repeat the one change that is not, such as an INSERT."""

    def migrate(task):
        node = Node(task)
        for number, is_idempotent in enumerate(idempotent):
            node.change("step", str(number), idempotent=is_idempotent)
        node.read("fail")

    report = site.run(Chain("c", Stage("s", [migrate], all_hosts, retries=2)), limit="web1")
    assert report.stage("s").host("web1").status is Status.FAILED
    assert len(site["web1"].commands("fail")) == attempts
    assert len(site.changes) == attempts * len(idempotent)


@pytest.mark.parametrize("error", [RefusedError, UsageError, CancelledError, None])
def test_a_task_that_has_decided_is_not_retried(site, error):
    """Neither a success nor a refusal is repeated until it turns into something else."""
    calls = []

    def decide(task):
        calls.append(task.host.name)
        if error:
            raise error("No.")

    site.run(Chain("c", Stage("s", [decide], all_hosts, retries=2)), limit="web1")
    assert calls == ["web1"]


def test_a_dry_run_does_not_retry_a_task_whose_outcome_is_unknown(site):
    """Its report would have the pending change once for each attempt."""

    def start(task):
        node = Node(task)
        node.change("start", idempotent=True)
        node.read("fail")

    report = site.run(Chain("c", Stage("s", [start], all_hosts, retries=2)), dry_run=True)
    assert report.stage("s").host("web1").tasks[0].changes == ("start",)
