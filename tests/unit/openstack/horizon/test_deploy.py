"""The dashboard's settings."""

from types import SimpleNamespace
from typing import Any

from nornir_stack.tasks.openstack.horizon.deploy import dashboard_settings

TOPOLOGY: Any = SimpleNamespace(
    address="10.0.0.11",
    public_host="10.0.0.11",
    service_host="10.0.0.11",
    virtual_ips=None,
    controller="ctl1",
    keystone_url="http://10.0.0.11:5000",
    https=False,
    has_backups=False,
    is_encrypted=False,
)


def test_names_of_users_stay_allowed() -> None:
    """Horizon runs our file after local_settings.py. Django answers HTTP 400 for a host name that is not allowed."""
    settings: dict[str, Any] = {"ALLOWED_HOSTS": ["cloud.example.org"], "HORIZON_CONFIG": {}}
    exec(dashboard_settings(TOPOLOGY), settings)  # noqa: S102  as Horizon does
    assert settings["ALLOWED_HOSTS"] == ["cloud.example.org", "10.0.0.11", "ctl1", "localhost"]
    fresh: dict[str, Any] = {"HORIZON_CONFIG": {}}
    exec(dashboard_settings(TOPOLOGY), fresh)  # noqa: S102
    assert fresh["ALLOWED_HOSTS"] == ["10.0.0.11", "ctl1", "localhost"]
    assert fresh["OPENSTACK_KEYSTONE_URL"] == "http://10.0.0.11:5000/v3"


def test_cookies_need_https_only_if_there_is_https() -> None:
    """Otherwise nobody could log in without HTTPS."""
    for https in (True, False):
        settings: dict[str, Any] = {"HORIZON_CONFIG": {}}
        exec(dashboard_settings(SimpleNamespace(**{**vars(TOPOLOGY), "https": https})), settings)  # type: ignore[arg-type]  # noqa: S102
        assert settings["SESSION_COOKIE_SECURE"] is settings["CSRF_COOKIE_SECURE"] is https
