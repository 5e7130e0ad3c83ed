"""A member whose data have a position, but whose grastate.dat is gone.

Source: the constructor in Galera's galera/src/replicator_smm.cpp uses a recovered position only if the file has the same UUID.
"""

from dataclasses import replace

import pytest

from nornir_stack import Survey
from nornir_stack.tasks.galera.planning.recovery import plan_recovery
from nornir_stack.tasks.galera.steps.plan_to_stages import build_stages
from tests.unit.galera.shorthand import cluster


def members(seqno_of_db1):
    rows = {"db1": f"crashed A recovered=A:{seqno_of_db1}", "db2": "crashed A recovered=A:9", "db3": "crashed A recovered=A:9"}
    seen = cluster(rows)
    return Survey({**seen, "db1": replace(seen["db1"], grastate=None)})


@pytest.mark.parametrize(("seqno", "first", "by_sst"), [(9, "db2", ["db1"]), (10, "db1", ["db2", "db3"])])
def test_it_is_bootstrapped_only_if_it_is_ahead(seqno, first, by_sst):
    """Its bootstrap changes the cluster UUID. Each member that needs an SST for this reason must have the space."""
    seen = members(seqno)
    plan = plan_recovery(seen)
    names = [stage.name for stage in build_stages(plan, seen, ())]
    assert plan.target.host == first
    assert [name for name in names if "disk space" in name] == [f"disk space on {host}" for host in by_sst]
