"""Load balancers of Octavia with `balancer_driver: fake`. The API and Neutron's ports are real, the balancing VMs are not."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

from nornir_stack.chains.chain import Chain
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.selection.selectors import role
from nornir_stack.tasks.openstack.neutron.projects_and_quotas import project
from nornir_stack.tasks.openstack.octavia.load_balancers import deploy_load_balancers, load_balancer
from tests.integration.cloud_lab import asked, well

if TYPE_CHECKING:
    from nornir.core import Nornir


CLOUD = role("cloud")
PROJECT = {"cidr": "10.3.0.0/24"}
WANTED: dict[str, Any] = {
    "project": "balanced",
    "vip": "10.3.0.100",
    "floating_ip_network": "beyond",
    "members": {"10.3.0.11": 1, "10.3.0.12": 2},
}


def outside(nr: Nornir) -> None:
    """Create a project with a network. Its router leads to a provider network that no other test uses."""
    well(Chain("trial", Stage("project", [bind(project, project="balanced")], CLOUD)).run(nr))

    def lead(c: Any) -> None:
        network = c.network.create_network(name="beyond", is_router_external=True)
        c.network.create_subnet(network_id=network.id, ip_version=4, cidr="192.0.2.0/24", is_dhcp_enabled=False)
        c.network.update_router(c.network.find_router("balanced"), external_gateway_info={"network_id": network.id})

    asked(nr, lead)


def ids(nr: Nornir) -> dict[str, list[str]]:
    """Return the IDs of all Octavia objects and of the floating IPs."""

    def look(c: Any) -> dict[str, list[str]]:
        api = c.load_balancer
        pools = list(api.pools())
        return {
            "balancers": sorted(each.id for each in api.load_balancers()),
            "listeners": sorted(each.id for each in api.listeners()),
            "pools": sorted(each.id for each in pools),
            "members": sorted(each.id for pool in pools for each in api.members(pool)),
            "monitors": sorted(each.id for each in api.health_monitors()),
            "floating": sorted(each.id for each in beyond(c)),
        }

    found: dict[str, list[str]] = asked(nr, look)
    return found


def beyond(c: Any) -> list[Any]:
    """Return the floating IPs of the provider network."""
    return list(c.network.ips(floating_network_id=c.network.find_network("beyond").id))


def made(nr: Nornir) -> None:
    """The chain creates a load balancer, and a floating IP for its virtual IP. A dry run creates nothing.

    The second run changes nothing and keeps all IDs.
    """
    plan = deploy_load_balancers().run(nr, dry_run=True)
    assert plan.exit_code == 3, plan
    assert not ids(nr)["balancers"]
    now = well(deploy_load_balancers().run(nr)).value(load_balancer, "cloud1")
    assert (now.status, now.vip, now.algorithm) == ("ACTIVE", "10.3.0.100", "ROUND_ROBIN")
    assert {address: weight for address, (_, weight, _) in now.members.items()} == WANTED["members"]
    assert now.floating_ip.startswith("192.0.2.")
    assert asked(nr, lambda c: beyond(c)[0].fixed_ip_address) == "10.3.0.100"
    before = ids(nr)
    assert [len(found) for found in before.values()] == [1, 1, 1, 2, 1, 1]
    assert well(deploy_load_balancers().run(nr)).changed == ()
    assert ids(nr) == before


def corrected(nr: Nornir) -> None:
    """New members and weights in the inventory change the load balancer in place. All other objects keep their IDs."""
    before = ids(nr)
    now = well(deploy_load_balancers().run(nr)).value(load_balancer, "cloud1")
    assert {address: weight for address, (_, weight, _) in now.members.items()} == {"10.3.0.11": 5, "10.3.0.13": 1}
    after = ids(nr)
    assert {key: after[key] for key in after if key != "members"} == {key: before[key] for key in before if key != "members"}
    assert well(deploy_load_balancers().run(nr)).changed == ()
