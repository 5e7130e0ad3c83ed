"""`ceilometer.compact_mongodb` and `ceilometer.prune_mongodb` on scripted hosts: no sample is lost by accident."""

from __future__ import annotations

from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import UsageError, bind, hosts
from nornir_stack.connections.mongodb import get_mongodb
from nornir_stack.execution.executor import selected_hosts
from nornir_stack.tasks.openstack.ceilometer.compact_plan import CompactRecord, format_record
from nornir_stack.tasks.openstack.ceilometer.compact_steps import _COUNT_DUMP, _FIND_SPACE, compact
from nornir_stack.tasks.openstack.ceilometer.mongodb_compact import STOPPED_UNITS, compact_mongodb
from nornir_stack.tasks.openstack.ceilometer.mongodb_prune import mongodb_size, prune_mongodb
from tests.unit.fleets import fleet
from tests.unit.maintenance.models import Systemd, plain_changes, run_script, stand_in
from tests.unit.scripted import Reply, reasons

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_stack.commands import Command
    from nornir_stack.reports.report import Report
    from tests.unit.scripted import Script

COLLECTOR, RECORD = "ceilometer-collector.service", "/srv/dump/compact.json"
DAYS = [datetime(2016, 3, day, tzinfo=UTC) for day in (1, 2, 3, 4)]
SAMPLES = {"meter": DAYS, "resource": DAYS[:2]}
STOPS = [f"ctl2: systemctl stop -- {COLLECTOR}", f"ctl1: systemctl stop -- {COLLECTOR}"]
DUMP = ["ctl1: remove an outdated dump", "ctl1: dump ceilometer to /srv/dump", "ctl1: sync -f /srv/dump"]
DROP, RESTORE = "ctl1: drop ceilometer, which was dumped to /srv/dump", "ctl1: restore ceilometer from /srv/dump"
STARTS = [f"ctl1: systemctl start -- {COLLECTOR}", f"ctl2: systemctl start -- {COLLECTOR}"]


class Mongo:
    """MongoDB and its tools on ctl1. Ceilometer runs on ctl1 and ctl2.

    Attributes:
        data: Each collection with the times of its documents.
        dump: The collections in the dump.
        disk: What the probe of the dump's disk prints.
    """

    def __init__(self, scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
        settings = {"ctl1": {"ceilometer": {"mongodb": {"dump": "/srv/dump"}}}}
        self.site = scripted(fleet({"controller": ["ctl1", "ctl2"]}, settings))
        self.host = self.site["ctl1"]
        self.data = dict(SAMPLES)
        self.dump: dict[str, list[datetime]] = {}
        self.disk = f"free {10 << 30}\n"
        self.systemd = Systemd(self.host, COLLECTOR)
        Systemd(self.site["ctl2"], COLLECTOR)
        self.host.answer(_FIND_SPACE, lambda _: self.disk + "".join(f"running {unit}\n" for unit in self.systemd.running))
        self.host.answer("mongodump", lambda _: self.dump.update(self.data))
        self.host.answer("mongorestore", lambda _: self.data.update(self.dump))
        self.host.answer(_COUNT_DUMP, self._list_dump)
        self.host.answer("checksums of the dump", self._list_dump)
        self.host.answer("find collections with a time to live")
        stand_in(monkeypatch, get_mongodb, lambda *_, **__: self)

    def compact(self, *, drop: bool = True) -> Report:
        self.site.changes.clear()
        return self.site.run(compact_mongodb(node="ctl1", drop=drop))

    @property
    def steps(self) -> list[str]:
        """The changes of the last run, without those of records."""
        records = (RECORD, STOPPED_UNITS, "directory /srv/dump", "mode")
        return [change for change in plain_changes(self.site) if not any(record in change for record in records)]

    def _list_dump(self, _: Command) -> str:
        return "".join(f"{len(times)} {name}.bson\n" for name, times in self.dump.items())

    def read(self, _: str, command: dict[str, Any], **__: Any) -> dict[str, Any]:
        times = self.data.get(command.get("aggregate") or command.get("count") or "", [])
        if "listCollections" in command:
            return {"cursor": {"firstBatch": [{"name": name} for name in self.data]}}
        if "count" in command:
            return {"n": sum(time < command["query"]["timestamp"]["$lt"] for time in times)}
        if "aggregate" in command:
            return {"cursor": {"firstBatch": [{"n": len(times), "timestamp": min(times)}]}}
        unused = {"block-manager": {"file bytes available for reuse": 0}}
        return {"dataSize": 1 << 30, "storageSize": 1000, "indexSize": 100, "wiredTiger": unused}

    def change(self, database: str, command: dict[str, Any], **_: Any) -> dict[str, Any]:
        assert database == "ceilometer"
        if "dropDatabase" in command:
            self.data.clear()
            return {}
        name, limit = command["delete"], command["deletes"][0]["q"]["timestamp"]["$lt"]
        self.data[name] = [time for time in self.data[name] if time >= limit]
        return {"n": 1}


@pytest.fixture
def mongo(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> Mongo:
    return Mongo(scripted, monkeypatch)


def test_the_database_is_dropped_between_dump_and_restore(mongo: Mongo) -> None:
    """No controller writes meanwhile. A second run changes nothing."""
    report = mongo.compact()
    assert report.ok
    assert report.stages[-1].name.endswith("size")
    assert mongo.steps == [*STOPS, *DUMP, DROP, RESTORE, *STARTS]
    assert mongo.data == SAMPLES
    assert mongo.host.commands("rm -rf")[0].argv == ("rm", "-rf", "--", "/srv/dump/ceilometer")
    assert mongo.host.commands("mongorestore")[0].argv[-4:] == ("--drop", "--db", "ceilometer", "/srv/dump/ceilometer")
    again = mongo.compact()
    assert (again.changed, again.stages[-1].name.endswith("size")) == ((), True)


def test_nothing_is_dropped_by_default(mongo: Mongo) -> None:
    """The run only makes the dump."""
    assert mongo.site.run(compact_mongodb(node="ctl1")).ok
    assert mongo.steps == [*STOPS, *DUMP, *STARTS]


@pytest.mark.parametrize("runs_here", [True, False])
def test_an_earlier_dump_is_not_trusted(mongo: Mongo, runs_here: bool) -> None:
    """The services have written since, even if the numbers of documents are equal."""
    if not runs_here:
        mongo.systemd.running.clear()
    mongo.compact(drop=False)
    mongo.systemd.running.clear()
    mongo.data["meter"] = [day + timedelta(days=9) for day in DAYS]
    samples = dict(mongo.data)
    assert mongo.compact().ok
    assert mongo.data == samples


@pytest.mark.parametrize(
    ("disk", "reason"),
    [
        (f"free {2 << 30}\n", "The dump needs up to"),
        (f"free {10 << 30}\nsame-disk\n", "would be on the disk of the data"),
        (f"free {10 << 30}\nunknown-data\n", "its data is not in /var/lib/mongodb"),
    ],
)
def test_the_dump_needs_space_on_another_disk(mongo: Mongo, disk: str, reason: str) -> None:
    """The other controllers start again."""
    mongo.disk = disk
    assert reason in reasons(mongo.compact())
    assert mongo.steps == [STOPS[0], STARTS[1]]


@pytest.mark.parametrize(
    ("answer", "reason"),
    [
        ("3 meter.bson\n2 resource.bson\n", "is not complete (meter: 3 of 4)"),
        ("4 meter.bson\n", "is not complete (resource: none of 2)"),
        (" meter.bson\n", "did not report the number"),
        (Reply(exit_code=1, err="bad object"), "bad object"),
    ],
)
def test_a_bad_dump_prevents_the_drop(mongo: Mongo, answer: str | Reply, reason: str) -> None:
    """All services start again."""
    mongo.host.answer(_COUNT_DUMP, answer)
    assert reason in reasons(mongo.compact())
    assert mongo.steps == [*STOPS, *DUMP, *STARTS]


def test_a_failed_dump_prevents_the_drop(mongo: Mongo) -> None:
    """All services start again."""
    mongo.host.answer("mongodump", Reply(exit_code=1))
    assert not mongo.compact().ok
    assert mongo.steps == [*STOPS, *DUMP[:2], *STARTS]


def test_each_step_is_recorded_before_it_begins(mongo: Mongo) -> None:
    """So the next run knows which services ran, and why the database is empty."""
    mongo.compact()
    changes = plain_changes(mongo.site)
    records = [changes[changes.index(step) - 1] for step in (*STOPS, DROP, RESTORE)]
    assert records == [f"ctl2: write {STOPPED_UNITS}", *[f"ctl1: write {RECORD}"] * 3]


def test_a_controller_that_still_writes_prevents_the_dump(mongo: Mongo) -> None:
    """Its samples would not be in the dump."""
    mongo.site["ctl2"].answer("systemctl stop -- ")
    assert f"ctl2: {COLLECTOR} still running" in reasons(mongo.compact())
    assert mongo.steps == [STOPS[0], STARTS[1]]


def test_a_dump_that_keeps_changing_is_never_used(mongo: Mongo) -> None:
    """The run ends after some attempts."""
    mongo.host.answer("checksums of the dump", lambda _: f"{len(mongo.host.sent)} meter.bson")
    assert "changes during the dump" in reasons(mongo.compact())
    assert DROP not in mongo.steps


@pytest.mark.parametrize("is_partial", [False, True])
def test_services_stay_stopped_until_the_restore_succeeds(mongo: Mongo, is_partial: bool) -> None:
    """The next run restores the same dump, and does not replace it."""
    mongo.host.answer("mongorestore", (lambda _: mongo.data.update(meter=DAYS[:1])) if is_partial else Reply(exit_code=1))
    report = mongo.compact()
    assert not report.ok
    assert "Ceilometer may still be stopped on controllers. Run this chain again." in report.unfinished
    assert mongo.steps == [*STOPS, *DUMP, DROP, RESTORE]
    mongo.host.answer("mongorestore", lambda _: mongo.data.update(mongo.dump))
    assert mongo.compact().ok
    assert (mongo.steps, mongo.data) == ([RESTORE, *STARTS], SAMPLES)


@pytest.mark.parametrize(
    ("phase", "meter", "checksum", "reason"),
    [
        ("dropping", 5, "4", "more documents than in the verified dump"),
        ("restoring", 5, "4", "more documents than in the verified dump"),
        ("dropping", 4, "other", "The dump changed after its verification"),
        ("restored", 3, "4", "fewer documents than in the last dump"),
        ("dropping", 4, "4", "Run again with drop=yes"),
    ],
)
def test_an_interrupted_run_continues_only_without_loss(
    mongo: Mongo, phase: Any, meter: int, checksum: str, reason: str
) -> None:
    """The database or the dump has changed since."""
    mongo.systemd.running.clear()
    mongo.data, mongo.dump = {"meter": DAYS[:1] * meter}, {"meter": DAYS}
    record = CompactRecord("ceilometer", phase, counts={"meter": 4}, files={"meter.bson": checksum})
    mongo.host.files[RECORD] = format_record(record)
    assert reason in mongo.site.refusal(bind(compact, drop="drop=yes" not in reason), on=hosts("ctl1"))


def test_a_restored_database_only_needs_its_services(mongo: Mongo) -> None:
    """The run was interrupted after the restore. Units that run do not stop."""
    mongo.systemd.running.clear()
    mongo.host.files[RECORD] = format_record(CompactRecord("ceilometer", "restored", (COLLECTOR,), {"meter": 4}))
    mongo.site["ctl2"].files[STOPPED_UNITS] = f"{COLLECTOR}\n"
    report = mongo.compact()
    assert (report.ok, report.stages[-1].name.endswith("size")) == (True, True)
    assert mongo.steps == STARTS


def test_a_controller_without_ceilometer_stays_unchanged(mongo: Mongo) -> None:
    """A service that the operator stopped does not start."""
    Systemd(mongo.site["ctl2"])
    assert mongo.compact().ok
    assert [change for change in mongo.site.changes if change.startswith("ctl2")] == []


@pytest.mark.parametrize(
    ("record", "reason"), [("{", "is damaged"), (format_record(CompactRecord("other")), "has a dump of other")]
)
def test_an_unknown_dump_is_not_replaced(mongo: Mongo, record: str, reason: str) -> None:
    """It may be the only copy of a database."""
    mongo.host.files[RECORD] = record
    assert reason in mongo.site.refusal(compact_mongodb(node="ctl1", drop=True))


def test_nothing_stops_without_the_host_of_the_dump(mongo: Mongo) -> None:
    """The state of an earlier run is unknown."""
    mongo.host.reachable = False
    assert "No answer from ctl1" in mongo.site.refusal(compact_mongodb(node="ctl1"))


@pytest.mark.parametrize("task", [bind(compact, drop=True), bind(prune_mongodb, before="90d"), mongodb_size])
def test_an_empty_database_is_refused(mongo: Mongo, task: Any) -> None:
    """An empty dump would replace a good one, or the name of the database is wrong."""
    mongo.data.clear()
    assert "is empty or does not exist" in mongo.site.refusal(task, on=hosts("ctl1"))


def test_only_old_samples_are_pruned(mongo: Mongo) -> None:
    """The limit is exact, and other collections stay. A second run sends nothing."""
    prune = bind(prune_mongodb, before="2016-03-02T12:00:00Z")
    mongo.data["meter"] = [*DAYS, DAYS[1] + timedelta(hours=12)]
    assert mongo.site.run(prune, on=hosts("ctl1")).ok
    assert mongo.data == {"meter": [*DAYS[2:], DAYS[1] + timedelta(hours=12)], "resource": DAYS[:2]}
    again = mongo.site.run(prune, on=hosts("ctl1"))
    assert (again.ok, again.changed) == (True, ())


def test_a_dry_run_counts_the_old_samples(mongo: Mongo) -> None:
    """It deletes nothing."""
    report = mongo.site.run(bind(prune_mongodb, before="2016-03-03T00:00:00Z"), on=hosts("ctl1"), dry_run=True)
    assert (report.value(prune_mongodb, "ctl1"), mongo.data) == ({"meter": 2}, SAMPLES)


@pytest.mark.parametrize(("exit_code", "output"), [(0, "7 meter.bson\n"), (1, "meter.bson: 7 objects found\n")])
def test_a_dump_counts_only_if_bsondump_accepts_it(tmp_path: Path, exit_code: int, output: str) -> None:
    """bsondump also prints a number after an error."""
    (tmp_path / "ceilometer").mkdir()
    (tmp_path / "ceilometer/meter.bson").touch()
    bsondump = f'[ "$1" = --objcheck ] && echo 7 objects found >&2; exit {exit_code}'
    assert run_script(_COUNT_DUMP, tmp_path, "ceilometer", folder=tmp_path, bsondump=bsondump) == (exit_code, output)


def test_the_probe_finds_the_disk_of_the_data_and_the_writers(tmp_path: Path) -> None:
    """The folder of the dump does not exist yet."""
    systemctl = '[ "$4" = runs.service ]'
    units = ("runs.service", "stopped.service")
    _, output = run_script(_FIND_SPACE, tmp_path / "dump/db", tmp_path, *units, folder=tmp_path, systemctl=systemctl)
    assert set(output.splitlines()[1:]) == {"same-disk", "running runs.service"}


def test_the_host_of_the_dump_is_locked_before_its_record_is_read(mongo: Mongo) -> None:
    """The other controllers are locked when their stage begins. Text is not taken for a flag."""
    assert selected_hosts(compact_mongodb(node="ctl2"), mongo.site.nr) == ("ctl2",)
    with pytest.raises(UsageError, match="expected true or false"):
        compact_mongodb(node="ctl1", drop="maybe")  # type: ignore[arg-type]
