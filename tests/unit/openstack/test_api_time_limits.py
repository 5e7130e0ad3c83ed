"""The time limit of a wait includes the time that the cloud's API takes to answer."""

from __future__ import annotations

from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.errors import TimedOutError
from nornir_stack.tasks.openstack.nova import instances
from nornir_stack.tasks.openstack.nova import migrate as moving
from nornir_stack.tasks.openstack.nova.instance_plan import InstanceState
from nornir_stack.tasks.openstack.octavia import load_balancers as load_balancer
from nornir_stack.tasks.openstack.octavia.plan import LoadBalancerState

if TYPE_CHECKING:
    from collections.abc import Callable

NODE: Any = SimpleNamespace(dry_run=False, gate=SimpleNamespace(wait=lambda *_: None))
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
    ("module", "answer", "wait", "minutes"),
    [
        (instances, InstanceState("i", "BUILD"), lambda cloud: instances._wait_until_settled(NODE, cloud, "web", ANY), 15),
        (
            load_balancer,
            LoadBalancerState("b", "PENDING_UPDATE"),
            lambda cloud: load_balancer._wait_until_settled(NODE, cloud, "db", ANY),
            10,
        ),
        (moving, False, lambda cloud: moving._wait_until(NODE, "web", cloud.read), 60),
    ],
)
def test_a_wait_includes_the_time_of_the_answers(
    module: Any, answer: object, wait: Callable[[Any], object], minutes: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The wait ends after the minutes in its message, although each answer takes a minute."""
    cloud = Slow(answer)
    monkeypatch.setattr(module, "time", cloud, raising=False)
    with pytest.raises(TimedOutError, match=f"{minutes} minutes"):
        wait(cloud)
    assert cloud.asked == minutes + 1
