"""`nornir-stack init --from-galera`. tests/integration/test_galera_adopt.py has a running cluster."""

from ipaddress import IPv4Interface

from nornir_stack.importers.galera import with_names
from nornir_stack.inventory.writer import InventoryData
from nornir_stack.tasks.galera.setup.discover import ClusterServer


def test_servers_have_their_names_and_roles() -> None:
    """A member that is reached by another address declares the one in the cluster. An arbitrator has no database."""
    found = {
        "server0": ClusterServer("db_1", "shop", IPv4Interface("10.0.0.11/24"), ("10.0.0.12", "10.0.0.9")),
        "server1": ClusterServer("db_2", "shop", IPv4Interface("10.0.0.12/24"), ("10.0.0.11", "10.0.0.9")),
        "server2": ClusterServer("", "", IPv4Interface("10.0.0.9/24"), ("10.0.0.11", "10.0.0.12")),
    }
    logins = {"server0": {"hostname": "db1.lab"}, "server1": {"hostname": "10.0.0.12"}, "server2": {"hostname": "10.0.0.9"}}
    named = with_names(InventoryData(origin="", hosts=logins, groups={}, defaults={"username": "ops"}), found)
    assert named.hosts == {
        "arbitrator2": {"hostname": "10.0.0.9", "groups": ["arbitrator"]},
        "db-1": {"hostname": "db1.lab", "groups": ["db"], "data": {"galera": {"address": "10.0.0.11"}}},
        "db-2": {"hostname": "10.0.0.12", "groups": ["db"]},
    }
    assert named.groups == {"db": {"data": {"galera": {"cluster_name": "shop"}}}, "arbitrator": {}}
    assert named.defaults == {"username": "ops", "data": {"networks": {"data": {"cidr": "10.0.0.0/24"}}}}
