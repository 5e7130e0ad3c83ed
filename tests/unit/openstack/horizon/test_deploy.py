"""The dashboard's settings."""

from typing import Any

from nornir_stack.tasks.openstack.horizon.deploy import dashboard_settings
from nornir_stack.tasks.openstack.topology import get_topology
from tests.unit.openstack.test_topology import inventory

TOPOLOGY = get_topology(inventory())
NAMES = ["cloud.example.net", "10.0.0.11", "c1", "localhost", "10.0.1.100"]


def test_names_of_users_stay_allowed() -> None:
    """Horizon runs our file after local_settings.py. Django answers HTTP 400 for a host name that is not allowed."""
    settings: dict[str, Any] = {"ALLOWED_HOSTS": ["cloud.example.org"], "HORIZON_CONFIG": {}}
    exec(dashboard_settings(TOPOLOGY), settings)  # noqa: S102  as Horizon does
    assert settings["ALLOWED_HOSTS"] == ["cloud.example.org", *NAMES]
    fresh: dict[str, Any] = {"HORIZON_CONFIG": {}}
    exec(dashboard_settings(TOPOLOGY), fresh)  # noqa: S102
    assert fresh["ALLOWED_HOSTS"] == NAMES
    assert fresh["OPENSTACK_KEYSTONE_URL"] == "https://services.test:5000/v3"
    assert fresh["SESSION_COOKIE_SECURE"] is fresh["CSRF_COOKIE_SECURE"] is True
