"""The ML2 configuration of Neutron's server."""

import pytest

from nornir_stack.tasks.openstack.neutron.ml2_config import ml2_changes
from tests.unit.openstack.neutron.examples import PUBLIC, SECOND, neutron_settings

FLAT = neutron_settings(public=PUBLIC).provider_networks.values()
VLAN = neutron_settings(second=SECOND).provider_networks.values()
BOTH = neutron_settings(public=PUBLIC, second=SECOND).provider_networks.values()


def test_existing_networks_stay_allowed() -> None:
    """The first VLAN range also adds the driver `vlan`. Without this driver the server does not start."""
    text = "[ml2]\ntype_drivers = flat,vxlan\n[ml2_type_flat]\nflat_networks = office\n"
    text += "[ml2_type_vlan]\nnetwork_vlan_ranges = office:1:50\n"
    changes = ml2_changes(text, BOTH)
    assert changes == {
        "ml2": {"type_drivers": "flat,vxlan,vlan"},
        "ml2_type_flat": {"flat_networks": "office,physnet1"},
        "ml2_type_vlan": {"network_vlan_ranges": "office:1:50,physnet2:100:100"},
    }
    again = "".join(f"[{section}]\n" + "".join(f"{k} = {v}\n" for k, v in keys.items()) for section, keys in changes.items())
    assert ml2_changes(again, BOTH) == changes


@pytest.mark.parametrize("ranges", ["physnet2", "physnet2:1:4094", "other:1:2,physnet2:100:100"])
def test_an_allowed_vlan_needs_no_new_range(ranges: str) -> None:
    """The whole physical network is allowed, or a range contains the VLAN."""
    text = f"[ml2_type_vlan]\nnetwork_vlan_ranges = {ranges}\n"
    assert ml2_changes(text, VLAN)["ml2_type_vlan"]["network_vlan_ranges"] == ranges


def test_a_star_allows_all_flat_networks() -> None:
    """The star stays as it is."""
    text = "[ml2_type_flat]\nflat_networks = *\n"
    assert ml2_changes(text, FLAT)["ml2_type_flat"] == {"flat_networks": "*"}


def test_neutrons_defaults_stay() -> None:
    """By default Neutron allows all types, and flat networks of any name. Only VLANs need a range."""
    text = "[ml2]\n#type_drivers = local,flat,vlan,gre,vxlan,geneve\n[ml2_type_flat]\n#flat_networks = *\n"
    assert ml2_changes(text, FLAT) == {}
    assert ml2_changes(text, BOTH) == {"ml2_type_vlan": {"network_vlan_ranges": "physnet2:100:100"}}
