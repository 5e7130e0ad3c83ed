"""`gnocchi.archive_policy` on a scripted cloud. Gnocchi deletes the points that a policy no longer covers."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any
from unittest.mock import Mock

import pytest

from nornir_stack import bind, hosts
from nornir_stack.tasks.openstack.gnocchi.archive_policies import archive_policy
from tests.unit.openstack.scripted_cloud import Cloud

if TYPE_CHECKING:
    from tests.unit.scripted import Script

URL = "/v1/archive_policy"


class Gnocchi:
    """Gnocchi with the policy `low`: a point every five minutes, for a day."""

    def __init__(self, scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
        cloud = Cloud(scripted, monkeypatch)
        cloud.api.session.request = self._request
        self.site = cloud.site
        self.policies: dict[str, Any] = {"low": [{"granularity": "0:05:00", "timespan": "1 day, 0:00:00"}]}
        self.changes: list[tuple[str, str, Any]] = []

    def _request(self, url: str, method: str, json: Any, **_: Any) -> Mock:
        if method != "GET":
            self.changes.append((method, url, json["definition"]))
            self.policies[json.get("name", "low")] = json["definition"]
        rows = [{"name": name, "definition": steps, "aggregation_methods": []} for name, steps in self.policies.items()]
        return Mock(status_code=200, json=lambda: rows)


@pytest.fixture
def gnocchi(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> Gnocchi:
    return Gnocchi(scripted, monkeypatch)


@pytest.mark.parametrize(("label", "method", "url"), [("low", "PATCH", f"{URL}/low"), ("new", "POST", URL)])
def test_only_the_named_policy_changes(gnocchi: Gnocchi, label: str, method: str, url: str) -> None:
    """A second run sends nothing."""
    for _ in range(2):
        assert gnocchi.site.run(bind(archive_policy, label=label, steps=["5m:2d"]), on=hosts("cloud1")).ok
    assert gnocchi.changes == [(method, url, [{"granularity": 300, "timespan": 172800}])]


@pytest.mark.parametrize(
    ("step", "reason"),
    [
        ("1h:1d", "which Gnocchi cannot change"),
        ("5m:0d", "must be a multiple"),
        ("5m:7m", "must be a multiple"),
        ("5m:30", "is not a step"),
        ("0m:1d", "is not a step"),
    ],
)
def test_a_wrong_step_is_refused(gnocchi: Gnocchi, step: str, reason: str) -> None:
    """The policy stays."""
    assert reason in gnocchi.site.refusal(bind(archive_policy, label="low", steps=[step]), on=hosts("cloud1"))


def test_an_unknown_timespan_is_not_overwritten(gnocchi: Gnocchi) -> None:
    """The new one could be shorter."""
    gnocchi.policies["low"][0]["timespan"] = "for ever"
    assert "unknown timespan" in gnocchi.site.refusal(bind(archive_policy, label="low", steps=["5m:1d"]), on=hosts("cloud1"))
