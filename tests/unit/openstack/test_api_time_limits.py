"""The time limit of a wait includes the time that the cloud's API takes to answer."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.errors import TimedOutError
from nornir_stack.tasks.openstack.nova import create_instances as instances
from nornir_stack.tasks.openstack.nova.instances.instance_plan import InstanceState
from nornir_stack.tasks.openstack.nova.nodes import move_instances as moving
from nornir_stack.tasks.openstack.octavia import load_balancers as load_balancer
from nornir_stack.tasks.openstack.octavia.plan import LoadBalancerState
from tests.unit.waiting import waiting_node

if TYPE_CHECKING:
    from collections.abc import Callable

ANY: Any = None


class Slow:
    """A cloud that takes a minute for each answer. The answer never changes."""

    def __init__(self, answer: object = None) -> None:
        self.answer, self.asked = answer, 0

    def monotonic(self) -> float:
        return self.asked * 60.0

    def read(self, *_: object) -> Any:
        self.asked += 1
        return self.answer


@pytest.mark.parametrize(
    ("answer", "wait", "minutes"),
    [
        (InstanceState("i", "BUILD"), lambda node, cloud: instances._wait_until_settled(node, cloud, "web", ANY), 15),
        (
            LoadBalancerState("b", "PENDING_UPDATE"),
            lambda node, cloud: load_balancer._wait_until_settled(node, cloud, "db", ANY),
            10,
        ),
        (False, lambda node, cloud: moving._wait_until(node, "web", cloud.read), 60),
    ],
)
def test_a_wait_includes_the_time_of_the_answers(
    answer: object, wait: Callable[[Any, Any], object], minutes: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The wait ends after the minutes in its message, although each answer takes a minute."""
    cloud = Slow(answer)
    with pytest.raises(TimedOutError, match=f"{minutes} minutes"):
        wait(waiting_node(monkeypatch, cloud.monotonic), cloud)
    assert cloud.asked == minutes + 1
