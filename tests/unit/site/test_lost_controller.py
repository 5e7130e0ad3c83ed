"""`site.deploy_cloud` does not build an empty cloud on top of one that has lost its controllers."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack import Run, chain, hosts
from nornir_stack.tasks.keys.master_secret import RECORD
from nornir_stack.tasks.openstack.installation.preflight import refuse_lost_controllers
from nornir_stack.tasks.openstack.services.nova import COMPUTE_ID
from tests.unit.scripted import reasons
from tests.unit.site.three_machines import open_cloud

if TYPE_CHECKING:
    from pathlib import Path

    from tests.unit.scripted import Script


@chain("check", hosts=hosts("host1"))
def check(run: Run) -> None:
    refuse_lost_controllers(run)


@pytest.mark.parametrize(
    ("files", "is_refused"),
    [({}, False), ({"host2": COMPUTE_ID}, True), ({"host2": COMPUTE_ID, "control3": RECORD}, False)],
)
def test_a_lost_cloud_is_restored(scripted: Script, tmp_path: Path, files: dict[str, str], is_refused: bool) -> None:
    site = scripted(open_cloud(tmp_path))
    for host, path in files.items():
        site[host].files[path] = "1"
    report = site.run(check())
    assert (report.ok, "but not on host2. Run site.restore." in reasons(report)) == (not is_refused, is_refused)


def test_a_silent_compute_node_may_have_survived(scripted, tmp_path) -> None:
    site = scripted(open_cloud(tmp_path))
    site["host2"].reachable = False
    assert "instances of an earlier cloud" in site.refusal(chain(hosts=hosts("host1"))(refuse_lost_controllers)())
