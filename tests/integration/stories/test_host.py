"""A host gets packages, a firewall, and a network change that is rolled back. Each test continues where the last one ended."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import bind
from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks.system.firewalls.open_ports import firewall
from nornir_stack.tasks.system.software.packages import packages
from nornir_stack.testing import assert_idempotent
from tests.integration.cloud_lab import address, enter
from tests.integration.conftest import nornir
from tests.integration.link_trials import bring, is_undone, reboot

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_stack import Result
    from nornir_stack.lab import Lab

# The rules that the host had before: only SSH is open.
CLOSED = """\
flush ruleset
table inet filter {
    chain input {
        type filter hook input priority filter; policy drop;
        ct state established,related accept
        iif "lo" accept
        tcp dport 22 accept
        reject with icmpx admin-prohibited
    }
}
"""
NETWORK = {"links": {"eth2": {"addresses": ["10.2.0.1/24"]}}}


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    return boot("web1", "friend", "stranger", nics={"web1": {"eth2": "inner"}, "friend": {"eth2": "inner"}})


def can_connect(lab: Lab, client: str, server: str, port: int) -> bool:
    return lab.enter(client, "nc", "-z", "-w", "5", server, str(port)).returncode == 0


def gets_page(lab: Lab, client: str) -> bool:
    return can_connect(lab, client, address(lab, "web1"), 80)


def test_packages(lab: Lab) -> None:
    """The web server answers after its installation."""
    assert not gets_page(lab, "friend")
    assert_idempotent(nornir(lab, {"web": ["web1"]}), bind(packages, present=["apache2"]))
    assert gets_page(lab, "friend")


def test_firewall(lab: Lab) -> None:
    """The port opens only for the declared source."""
    enter(lab, "web1", 'printf %s "$1" >/etc/nftables.conf && systemctl enable --now nftables', CLOSED)
    assert not gets_page(lab, "friend")
    task: Callable[..., Result[Any]] = firewall  # its result has one of two types
    opening = bind(task, purpose="web", ports=["80/tcp"], sources=[address(lab, "friend")])
    assert_idempotent(nornir(lab, {"web": ["web1"]}), opening)
    assert gets_page(lab, "friend")
    assert not gets_page(lab, "stranger")


def test_network_changes(lab: Lab) -> None:
    """A new address works. A wrong management address is rolled back, and the host keeps all that it had."""
    bring(lab, "web1", NETWORK)
    enter(lab, "friend", "ip address add 10.2.0.2/24 dev eth2 && ip link set eth2 up")
    assert can_connect(lab, "friend", "10.2.0.1", 22)
    is_undone(lab, "web1", {"links": {**NETWORK["links"], "host0": {"addresses": ["192.0.2.7/24"]}}})
    assert gets_page(lab, "friend")


def test_reboot(lab: Lab) -> None:
    """The web server, the firewall and the new address come back without a command."""
    reboot(lab, "web1", NETWORK)
    wait_for(lambda: gets_page(lab, "friend"), 60, "the web server")
    assert not gets_page(lab, "stranger")
    wait_for(lambda: can_connect(lab, "friend", "10.2.0.1", 22), 60, "the new address")
