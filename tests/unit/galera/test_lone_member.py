"""Only a member that is the whole cluster bootstraps at each start."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack import hosts
from nornir_stack.tasks.galera.member.probe import LONE_BOOTSTRAP, SCRIPT
from nornir_stack.tasks.galera.setup.lone_member import bootstrap_at_each_start
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from tests.unit.scripted import Script


@pytest.mark.parametrize(
    ("roles", "product", "bootstraps"),
    [
        ({"db": ["db1"]}, {}, True),
        ({"db": ["db1", "db2"]}, {}, False),
        ({"db": ["db1"], "arbitrator": ["arb1"]}, {}, False),
        ({"db": ["db1"]}, {"product": "percona", "sst_method": "xtrabackup-v2"}, False),
    ],
)
def test_who_bootstraps(scripted: Script, roles: dict[str, list[str]], product: dict[str, str], bootstraps: bool) -> None:
    site = scripted(fleet(roles, {"db1": {"galera": {"cluster_name": "one", "address": "10.0.0.1", **product}}}))
    assert site.run(bootstrap_at_each_start, on=hosts("db1")).ok
    assert (LONE_BOOTSTRAP in site["db1"].files) is bootstraps
    assert site.run(bootstrap_at_each_start, on=hosts("db1")).changed == ()


def test_the_probe_looks_for_the_file() -> None:
    """With a second vote, the plans remove what the probe finds."""
    assert LONE_BOOTSTRAP in SCRIPT
