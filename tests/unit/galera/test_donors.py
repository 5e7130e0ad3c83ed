"""The members that send state transfers."""

import itertools

import pytest
from nornir.core.inventory import Defaults, Group, Groups, Host, Hosts, Inventory, ParentGroups

from nornir_stack.tasks.galera.planning.donors import preferred_donors
from nornir_stack.tasks.galera.setup.cluster_address import sst_donors

THREE = {"db1": 0, "db2": 0, "db3": 0}
SITES = {"db1": 1, "db2": 1, "db3": 2, "db4": 2, "db5": 1}


@pytest.mark.parametrize(
    ("segments", "name", "donors"),
    [
        (THREE, "db1", ["db3"]),
        (THREE, "db2", ["db3"]),
        (THREE, "db3", ["db2"]),
        ({"db1": 0, "db2": 0}, "db2", []),
        ({"db1": 0}, "db1", []),
        (SITES, "db2", ["db5", "db4", "db3"]),
        (SITES, "db3", ["db4", "db5", "db2"]),
        (SITES, "db1", ["db5", "db4", "db3"]),
    ],
)
def test_preferred_donors(segments: dict[str, int], name: str, donors: list[str]) -> None:
    """All others except the first one are donors. Those of the same segment come first, and in each segment the last ones."""
    assert preferred_donors(name, segments) == donors


def test_the_writer_is_never_the_first_choice() -> None:
    """Whichever members of one segment are up, Galera's first choice for an SST takes no writes if another member can send."""
    members = [f"db{number}" for number in range(1, 6)]
    for name in members:
        listed = preferred_donors(name, dict.fromkeys(members, 0))
        others = [one for one in members if one != name]
        for up in itertools.chain.from_iterable(itertools.combinations(others, count) for count in range(2, 5)):
            assert next(one for one in listed if one in up) != up[0]


def _inventory(listener: dict[str, object]) -> Inventory:
    defaults = Defaults()
    groups = Groups({name: Group(name, defaults=defaults) for name in ("db", "loadbalancer")})
    data = {"galera": {"cluster_name": "t"}}
    hosts = {
        f"db{number}": Host(
            f"db{number}", f"10.0.0.{number}", data=data, groups=ParentGroups([groups["db"]]), defaults=defaults
        )
        for number in (1, 2, 3)
    }
    balancer = {"loadbalancer": {"virtual_address": "10.0.0.9", "listeners": {"sql": {"port": 3306, **listener}}}}
    lb1 = Host("lb1", "10.0.0.8", data=balancer, groups=ParentGroups([groups["loadbalancer"]]), defaults=defaults)
    return Inventory(hosts=Hosts({**hosts, "lb1": lb1}), groups=groups, defaults=defaults)


@pytest.mark.parametrize(
    ("listener", "without", "donors"),
    [
        ({"mode": "single-writer"}, "", "db2,"),
        ({"mode": "single-writer", "weights": {"db1": 0}}, "", "db1,"),
        ({"mode": "balanced", "weights": {"db1": 0}}, "", "db2,"),
        ({"mode": "single-writer"}, "db2", ""),
    ],
)
def test_the_writer_of_the_load_balancer(listener: dict[str, object], without: str, donors: str) -> None:
    """A single-writer listener skips a member with weight 0. The list for db3 ends with a comma, which allows any other member."""
    assert sst_donors(_inventory(listener), "db3", without=without) == donors
