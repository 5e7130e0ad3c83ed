"""`networking.services` switches services only with a rollback, and keeps one that manages the management address."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack import bind
from nornir_stack.tasks.networking.services import services
from tests.unit.fleets import fleet
from tests.unit.networking.model import NETWORKMANAGER, device, observation
from tests.unit.rollback.model import NetworkChanges
from tests.unit.scripted import Reply
from tests.unit.system.models import MISSING, RUNNING, Systemd

if TYPE_CHECKING:
    from tests.unit.scripted import Script, Site


def create_site(scripted: Script, *names: str, **sections: str) -> Site:
    """Return hosts that run NetworkManager, and do not have firewalld."""
    site = scripted(fleet({"storage": list(names)}))
    for name in names:
        Systemd(site[name], NetworkManager=RUNNING, firewalld=MISSING)
        state = observation(device("eth0", "10.0.0.11/24"), routes=(), **{"units": NETWORKMANAGER, **sections})
        site[name].answer("read the network", state)
    return site


@pytest.mark.parametrize(
    ("sections", "reason"),
    [({}, "no other network manager is running"), ({"units": "active\nactive\n"}, "no file of networkd configures eth0")],
)
def test_the_only_manager_of_the_management_address_stays(scripted: Script, sections: dict[str, str], reason: str) -> None:
    """The address would be lost at the next boot, long after the confirmation."""
    assert reason in create_site(scripted, "n1", **sections).refusal(bind(services, network_manager="off"))


def test_only_a_service_that_differs_is_switched(scripted: Script) -> None:
    """Services without a value stay as they are. A missing service cannot be switched on."""
    site = create_site(scripted, "n1")
    assert site.run(bind(services, firewalld="off")).ok
    assert site.changes == []
    assert "is not installed" in site.refusal(bind(services, firewalld="on"))


def test_the_old_manager_stops_before_the_new_one_starts(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """A manager that stops takes its links down. So the rollback also stops first."""
    site = create_site(scripted, "n1", files="/sbin/ifup", configured_links="ifupdown eth0")
    changes = NetworkChanges(site["n1"], monkeypatch)
    assert site.run(bind(services, networking="on", network_manager="off")).ok
    assert changes.steps == ["systemctl disable --now NetworkManager.service", "systemctl enable --now networking.service"]
    assert changes.restore == [
        "systemctl disable networking.service",
        "systemctl stop networking.service",
        "systemctl enable NetworkManager.service",
        "systemctl start NetworkManager.service",
    ]


def test_hosts_of_one_role_switch_one_after_the_other(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """The second host stays unchanged, because the first host did not confirm its change."""
    site = create_site(scripted, "n1", "n2")
    NetworkChanges(site["n1"], monkeypatch)
    NetworkChanges(site["n2"], monkeypatch)
    site["n1"].answer("check the network change", Reply("rolled-back 0 timer"))
    site.run(bind(services, networking="on"))
    assert [change[:2] for change in site.changes] == ["n1"]
