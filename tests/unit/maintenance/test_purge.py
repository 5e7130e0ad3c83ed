"""`maintenance.purge`: which tables are counted, where the commands run, and the report."""

import pytest

from nornir_stack.errors import RefusedError
from nornir_stack.reports.survey import Survey
from nornir_stack.tasks.openstack.upkeep.purge import (
    PURGES,
    DeletedRows,
    choose_purge_hosts,
    count_query,
    describe_rows,
    purgeable_tables,
)

DAY = "2026-08-30"
ROWS = {"nova": {"nova.instances": 3, "nova.shadow_instances": 5, "nova_cell0.instances": 1}}
CTL = DeletedRows(programs=("nova-manage", "glance-manage"))
DB = DeletedRows(DAY, ROWS, counted=True)


def test_tables_of_nova_need_a_shadow_table() -> None:
    """Nova never purges the other tables, so they are not counted."""
    tables = [("nova", "instances"), ("nova", "shadow_instances"), ("nova", "services"), ("nova_cell0", "instances")]
    assert purgeable_tables(tables, PURGES["nova"]) == [("nova", "instances"), ("nova", "shadow_instances")]
    assert purgeable_tables([("nova", "networks"), ("nova", "shadow_networks")], PURGES["nova"]) == [
        ("nova", "shadow_networks")
    ]


def test_images_of_glance_stay() -> None:
    """Otherwise another image could get the ID of a deleted one (OSSN-0075)."""
    assert purgeable_tables([("glance", "images"), ("glance", "image_tags")], PURGES["glance"]) == [("glance", "image_tags")]


def test_one_statement_counts_all() -> None:
    """The names are quoted, and each count has the index of its table."""
    assert count_query([("nova", "instances"), ("n`x", "t")]) == (
        "SELECT 0 AS i, COUNT(*) AS n FROM `nova`.`instances` WHERE deleted_at < %s"
        " UNION ALL SELECT 1 AS i, COUNT(*) AS n FROM `n``x`.`t` WHERE deleted_at < %s"
    )


def test_purge_runs_where_the_command_is() -> None:
    """The databases may be on other hosts. The report has all tables, the largest first."""
    survey = Survey({"db1": DB, "ctl": CTL})
    assert choose_purge_hosts(survey, list(PURGES)) == {"nova": "ctl"}
    assert choose_purge_hosts(survey, ["glance"]) == {}
    wanted = "nova: 9 rows deleted before 2026-08-30: nova.shadow_instances 5, nova.instances 3, nova_cell0.instances 1"
    assert describe_rows("nova", DB) == wanted


def test_refusals() -> None:
    """No database answers, or no host has the command."""
    with pytest.raises(RefusedError, match="No database server answers: db1: unreachable"):
        choose_purge_hosts(Survey({"ctl": CTL}, {"db1": "unreachable"}), ["nova"])
    with pytest.raises(
        RefusedError, match="nova: 9 deleted rows remain, but no controller that answers has the command nova-manage"
    ):
        choose_purge_hosts(Survey({"db1": DB}), ["nova"])


@pytest.mark.parametrize("service", PURGES)
def test_purge_commands_have_all_values(service: str) -> None:
    """Each command is the service's own program. Its exit code shows whether it must be repeated."""
    for each in PURGES[service].commands:
        words = [word.format(day=DAY, days=90, rows=1000) for word in each.argv]
        assert words[0] == PURGES[service].program
        assert not [word for word in words if "{" in word]
        assert not set(each.exit_codes) & set(each.repeat_codes)
