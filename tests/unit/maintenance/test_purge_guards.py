"""`maintenance.purge` on scripted hosts: which commands delete which rows."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import UsageError, bind, hosts
from nornir_stack.tasks.maintenance.purge import purge
from nornir_stack.tasks.openstack.upkeep.purge import run_purge
from tests.unit.fleets import fleet
from tests.unit.scripted import Reply, _Database

if TYPE_CHECKING:
    from tests.unit.scripted import Script, Site

ARCHIVE = "ctl: runuser -u nova -- nova-manage db archive_deleted_rows --all-cells --before=2026-08-30 --max_rows=50"
NOVA = "ctl: runuser -u nova -- nova-manage db purge --all-cells --before=2026-08-30"
CINDER = "ctl: runuser -u cinder -- cinder-manage db purge 30"
GLANCE = "ctl: runuser -u glance -- glance-manage db purge --age_in_days=30 --max_rows=50"
HEAT = "ctl: runuser -u heat -- heat-manage purge_deleted -g days 30"


@pytest.fixture
def site(scripted: Script) -> Site:
    """Return a cloud in which each service has old rows, even after a purge."""
    site = scripted(fleet({"controller": ["ctl"], "db": ["db1"]}))
    site["ctl"].answer("find the purge commands", lambda command: "\n".join(command.argv[4:]))
    site["db1"].answer("find the purge commands")
    site["db1"].answer_sql("UTC_TIMESTAMP() - INTERVAL %s DAY", [{"day": "2026-08-30"}])
    site["db1"].answer_sql("information_schema", [{"a": "service", "b": "shadow_rows"}])
    site["db1"].answer_sql("WHERE deleted_at < %s", [{"i": 0, "n": 7}])
    return site


def test_only_old_rows_are_purged(site: Site) -> None:
    """Every command has the age. The run warns about the rows that remain."""
    assert site.run(purge(days=30, rows=50)).exit_code == 3
    assert sorted(site.changes) == sorted([ARCHIVE, NOVA, CINDER, GLANCE, HEAT])


def test_the_day_is_that_of_the_age(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """The database computes the day for Nova from the operator's number of days."""
    real_read, values = _Database.read, []

    def read(self: Any, sql: str, *arguments: Any, **options: Any) -> Any:
        if "INTERVAL" in sql:
            values.append(arguments)
        return real_read(self, sql, *arguments, **options)

    monkeypatch.setattr(_Database, "read", read)
    site.run(purge(days=30))
    assert values == [((30,),)] * 2


def test_batches_are_limited(site: Site) -> None:
    """Nova's exit code 1 means that more rows remain. Other services stay untouched."""
    site["ctl"].answer("archive_deleted_rows", Reply(exit_code=1))
    report = site.run(purge(days=30, services=["nova"], rows=50, batches=3))
    assert site.changes == [ARCHIVE] * 3 + [NOVA]
    rows = "nova: 7 rows deleted before 2026-08-30: service.shadow_rows 7"
    assert report.stage("count").decided == (rows,)
    assert report.stage("count again").warnings == (f"Rows remain. {rows}",)


def test_no_command_runs_without_old_rows(site: Site) -> None:
    """The run succeeds."""
    site["db1"].answer_sql("WHERE deleted_at < %s", [{"i": 0, "n": 0}])
    report = site.run(purge())
    assert report.exit_code == 0
    assert report.stage("count").decided == ("There are no deleted rows from before 2026-08-30.",)
    assert site.changes == []


def test_a_purge_needs_its_command_and_its_database(site: Site) -> None:
    """One missing command stops the purge of all services."""
    site["ctl"].answer("find the purge commands", "nova-manage")
    assert "no controller that answers has the command" in site.refusal(purge())
    site["db1"].reachable = False
    assert "No database server answers" in site.refusal(purge())


@pytest.mark.parametrize(
    ("options", "reason"),
    [
        ({"days": 0}, "must be at least 1"),
        ({"days": -1}, "must be at least 1"),
        ({"rows": 0}, "must be at least 1"),
        ({"batches": 0}, "must be at least 1"),
        ({"services": ["nvoa"]}, "Did you mean 'nova'"),
    ],
)
def test_invalid_options(site: Site, options: dict[str, Any], reason: str) -> None:
    """An age of 0 days would purge rows that services still read."""
    with pytest.raises(UsageError, match=reason):
        site.run(purge(**options))
    assert site.changes == []


def test_the_task_alone_refuses_an_unknown_service(site: Site) -> None:
    """The name is also that of the user who runs the command."""
    task = bind(run_purge, service="root", day="2026-08-30", days=30, rows=1, batches=1)
    assert "unknown service 'root'" in site.refusal(task, on=hosts("ctl"))
