"""The state of Cinder's services."""

from __future__ import annotations

from typing import TYPE_CHECKING

from nornir_stack.reports.survey import Survey
from nornir_stack.tasks.openstack.cinder.volume_node import volume_service_problems

if TYPE_CHECKING:
    from nornir_stack.tasks.openstack.cinder.volume_node import CinderServices


def test_services_that_are_not_ready_are_problems() -> None:
    """Missing, stopped and starting services are problems, and so is a missing scheduler."""
    services: CinderServices = (
        ("c1", "cinder-scheduler", "up"),
        ("s1@lvm", "cinder-volume", "up"),
        ("s2@lvm", "cinder-volume", "down"),
        ("s4@lvm", "cinder-volume", "starting"),
    )
    assert volume_service_problems(Survey({"cloud1": services}), nodes=("s1",)) == []
    problems = volume_service_problems(Survey({"cloud1": services[1:]}), nodes=("s1", "s2", "s3", "s4"))
    assert [problem.partition(". ")[0] for problem in problems] == [
        "No cinder-scheduler is running",
        "s2: cinder-volume no longer reports to Cinder",
        "s3: cinder-volume never reported to Cinder",
        "s4: cinder-volume does not report its capacity yet",
    ]
