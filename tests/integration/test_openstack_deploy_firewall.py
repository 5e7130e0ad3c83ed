"""The firewall of a cloud on hosts with Docker, ufw and firewalld. netcat listens in place of the services."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.lab.spec import MIRRORED_PACKAGES
from nornir_stack.tasks import openstack
from tests.integration.cloud_lab import address, enter, well
from tests.integration.cloud_site import own_cloud
from tests.integration.docker import start_docker
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir.core import Nornir

    from nornir_stack.lab import Lab

ROLES = {"controller": ["c1"], "compute": ["n1", "n2"]}
CLIENTS = ("c1", "n1", "n2", "stranger")
OWN_PORT = 9000  # of a program of the operator
INSTALL = "apt-get -q update && DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends"
LISTEN = 'for port; do systemd-run --quiet nc -dlk "$port"; done'
# Host and port, to the other hosts that may connect.
EXPECTED = {
    ("c1", 5671): {"n1", "n2"},
    ("c1", 443): {"n1", "n2", "stranger"},
    ("c1", 25672): set(),
    ("n1", 5900): {"c1"},
    ("n2", 5900): {"c1"},
    ("n2", 49152): {"n1"},
    **{(host, OWN_PORT): set(CLIENTS) - {host} for host in ("c1", "n1", "n2")},
}


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    """The controller has only Docker's rules. The ufw of n1 allows all of the consoles' ports, and the firewalld of n2 denies them."""
    lab = boot(*CLIENTS, offered=(*MIRRORED_PACKAGES, "ufw"))
    start_docker(lab, "c1")
    enter(lab, "n1", f"{INSTALL} ufw && ufw allow 22,5900,{OWN_PORT}/tcp && ufw --force enable && systemctl enable ufw")
    enter(lab, "n2", f"{INSTALL} firewalld netbase && firewall-offline-cmd --add-port={OWN_PORT}/tcp")
    enter(lab, "n2", "systemctl enable -q --now firewalld; firewall-cmd --state")
    listen(lab)
    return lab


def listen(lab: Lab) -> None:
    for host, port in EXPECTED:
        enter(lab, host, LISTEN, str(port))


def site(lab: Lab) -> Nornir:
    return own_cloud(lab, ROLES, {})


def find_clients(lab: Lab) -> dict[tuple[str, int], set[str]]:
    def connects(client: str, host: str, port: int) -> bool:
        return client != host and lab.enter(client, "nc", "-z", "-w", "2", address(lab, host), str(port)).returncode == 0

    return {target: {client for client in CLIENTS if connects(client, *target)} for target in EXPECTED}


def test_only_the_clients_of_a_port_connect(lab: Lab) -> None:
    """A dry run closes nothing, and a second run changes nothing. The port of the operator stays open."""
    assert well(openstack.deploy_firewall().run(site(lab), dry_run=True)).changed
    assert "stranger" in find_clients(lab)["n1", 5900]
    well(openstack.deploy_firewall().run(site(lab)))
    assert find_clients(lab) == EXPECTED
    assert enter(lab, "stranger", 'nc -w 3 "$1" 8080 </dev/null', address(lab, "c1")).strip() == "from the container"
    assert well(openstack.deploy_firewall().run(site(lab))).changed == ()


def test_the_rules_survive_other_firewalls_and_a_boot(lab: Lab) -> None:
    for verb in ("start", "reload", "restart", "stop"):
        enter(lab, "c1", f"systemctl {verb} nftables")
        assert lab.enter("stranger", "nc", "-z", "-w", "2", address(lab, "c1"), "5671").returncode == 1, verb
    enter(lab, "n1", "ufw reload")
    enter(lab, "n2", "systemctl restart firewalld; firewall-cmd --reload")
    assert find_clients(lab) == EXPECTED
    lab.stop("c1", "n1", "n2")
    lab.start("c1", "n1", "n2")
    enter(lab, "n2", "systemctl is-system-running --wait; true")
    listen(lab)
    assert find_clients(lab) == EXPECTED
    assert well(openstack.deploy_firewall().run(site(lab))).changed == ()


def test_a_member_of_the_database_keeps_its_clients(lab: Lab) -> None:
    """The stranger becomes a member, and has a client outside of the declared network. That client is not cut off in silence."""
    member, outside = address(lab, "stranger"), "192.0.2.7"
    enter(lab, "stranger", f"{LISTEN}; ip route add {outside} via {address(lab, 'c1')}", "3306")
    enter(lab, "c1", f"ip address add {outside}/32 dev lo; systemd-run --quiet --unit=client nc -d -s {outside} {member} 3306")
    wait_for(lambda: outside in enter(lab, "stranger", "ss -Htn"), 10, "the client")
    nr = own_cloud(lab, {**ROLES, "db": ["stranger"]}, {})
    assert f"would deny these clients: {outside} (port 3306)" in reasons(openstack.deploy_firewall().run(nr))

    enter(lab, "c1", "systemctl stop client")
    well(openstack.deploy_firewall().run(nr))
    connects = [
        lab.enter("c1", "nc", "-z", "-w", "2", "-s", source, member, "3306").returncode
        for source in (address(lab, "c1"), outside)
    ]
    assert connects == [0, 1]
