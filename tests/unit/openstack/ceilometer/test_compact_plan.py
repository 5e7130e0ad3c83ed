"""Compacting MongoDB loses no data, wherever it is interrupted."""

from contextlib import suppress
from dataclasses import dataclass, field, replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_stack.errors import RefusedError
from nornir_stack.secret import Secret
from nornir_stack.tasks.openstack.ceilometer.compact_plan import (
    CompactRecord,
    CompactState,
    Step,
    check_dump,
    format_record,
    next_step,
    parse_record,
    record_stop,
)
from nornir_stack.tasks.openstack.ceilometer.compact_steps import dump_command, parse_dump_counts, restore_command
from nornir_stack.tasks.openstack.ceilometer.settings import MongoSettings

FULL = {"meter": 900, "resource": 30}
ROOM = 100 << 30


def sight(record: CompactRecord, counts: dict[str, int] | None = None, **more: object) -> CompactState:
    plain = CompactState(FULL if counts is None else counts, 1 << 30, (), ROOM, same_disk=False, record=record, intact=True)
    return replace(plain, **more)  # type: ignore[arg-type]


NEW = CompactRecord("ceilometer")
DONE = CompactRecord("ceilometer", "verified", ("collector",), FULL, {"./ceilometer/meter.bson": "ab"})
FADING = replace(DONE, ttl_collections=("meter",))


@pytest.mark.parametrize(
    ("now", "step"),
    [
        (sight(NEW, running=("collector",)), "stop"),
        (sight(NEW), "stop"),
        (sight(replace(NEW, phase="stopped"), running=("collector",)), "stop"),
        (sight(replace(NEW, phase="stopped")), "dump"),
        (sight(replace(NEW, phase="dumped")), "verify"),
        (sight(DONE), "drop"),
        (sight(DONE, {**FULL, "meter": 901}), "dump"),  # a service wrote after the dump
        (sight(DONE, {**FULL, "event": 1}), "dump"),  # the dump does not have this collection
        (sight(DONE, {**FULL, "meter": 899}), "dump"),  # somebody deleted a document, and it must not return
        (sight(FADING, {**FULL, "meter": 899}), "drop"),  # the server deleted an expired document
        (sight(FADING, {**FULL, "resource": 29}), "dump"),
        (sight(FADING, {"resource": 30}), "dump"),
        (sight(DONE, intact=False), "dump"),
        (sight(DONE, running=("collector",)), "stop"),
        (sight(replace(DONE, phase="dropping")), "drop"),
        (sight(replace(DONE, phase="dropping"), {"meter": 900}), "drop"),
        (sight(replace(DONE, phase="dropping"), {}), "restore"),
        (sight(replace(DONE, phase="restoring"), {"meter": 5}), "restore"),
        (sight(replace(DONE, phase="restoring")), "restore"),  # the documents exist, but indexes may be missing
        (sight(replace(DONE, phase="restored")), "start"),
        (sight(replace(DONE, phase="restored"), {**FULL, "meter": 950}, running=("collector",)), "start"),
        (sight(replace(FADING, phase="restored"), {**FULL, "meter": 5}, running=("collector",)), "start"),
        (sight(replace(DONE, phase="finished"), {**FULL, "meter": 5}, running=("collector",)), "done"),
    ],
)
def test_the_next_step(now: CompactState, step: Step) -> None:
    """The next step follows from the state of the database and the record."""
    assert next_step(now) == step


@pytest.mark.parametrize(
    ("now", "words"),
    [
        (sight(NEW, {}), "empty or does not exist"),
        (sight(NEW, same_disk=True), "on the disk of the data"),
        (sight(NEW, free_space=2 << 30), "needs up to 2.0G, but only 2G are free"),
        (sight(replace(NEW, phase="stopped"), same_disk=True), "on the disk of the data"),
        (sight(replace(DONE, phase="dropping"), {**FULL, "event": 1}), "event: more documents"),
        (sight(replace(DONE, phase="dropping"), {**FULL, "meter": 901}), "meter: more documents"),
        (sight(replace(DONE, phase="restoring"), {}, intact=False), "changed after its verification"),
        (sight(replace(DONE, phase="restored"), {"meter": 900}), "resource: fewer documents"),
        (sight(replace(DONE, phase="restored"), {**FULL, "meter": 5}), "remove the dump and compact.json"),
    ],
)
def test_refused_before_anything_is_done(now: CompactState, words: str) -> None:
    """Missing space, a changed dump and unknown documents are refused before any change."""
    with pytest.raises(RefusedError, match=words):
        next_step(now)


def test_a_dump_that_is_not_whole() -> None:
    """Incomplete collections are named. Additional files, such as system.indexes, are no problem."""
    check_dump(NEW, {**FULL, "system.indexes": 4}, FULL)
    with pytest.raises(RefusedError, match=r"meter: 899 of 900, resource: none of 30"):
        check_dump(NEW, {"meter": 899}, FULL)
    check_dump(FADING, FULL, {**FULL, "meter": 899})
    with pytest.raises(RefusedError, match="meter: 900 of 901"):
        check_dump(FADING, FULL, {**FULL, "meter": 901})


def test_a_dump_before_new_writes_is_outdated() -> None:
    """A dump is outdated once services wrote again. After the drop it is the only copy and stays valid."""
    for phase in ("", "stopped", "dumped", "verified"):
        assert record_stop(replace(DONE, phase=phase), ("api",)) == replace(
            DONE, phase="stopped", services=("collector", "api")
        )
    assert record_stop(replace(DONE, phase="dropping"), ()).phase == "dropping"


def test_parse_dump_counts() -> None:
    """Each file must have a number of documents."""
    assert parse_dump_counts("900 meter.bson\n30 resource.bson\n") == FULL
    with pytest.raises(RefusedError, match="did not report the number"):
        parse_dump_counts(" meter.bson\n")


def test_the_record_is_read_back() -> None:
    """A missing record is a new one. The record of another database is refused."""
    assert parse_record(format_record(FADING), "ceilometer") == FADING
    assert parse_record(None, "x") == CompactRecord("x")
    with pytest.raises(RefusedError, match="a dump of ceilometer"):
        parse_record(format_record(DONE), "other")
    with pytest.raises(RefusedError, match="is damaged"):
        parse_record("{", "x")


def test_command_lines() -> None:
    """The commands follow mongodump(1) and mongorestore(1), and have no password."""
    mine = MongoSettings(server="172.0.0.10", username="ceilometer", password=Secret(literal="hunter22"))
    login = ("--username", "ceilometer", "--authenticationDatabase", "admin")
    where = ("--host", "172.0.0.10", "--port", "27017", *login)
    assert dump_command(mine) == ("mongodump", *where, "--db", "ceilometer", "--out", "/srv/mongodump")
    assert restore_command(mine) == (
        "mongorestore",
        *where,
        "--drop",
        "--db",
        "ceilometer",
        "/srv/mongodump/ceilometer",
    )
    assert dump_command(MongoSettings())[:5] == ("mongodump", "--host", "localhost", "--port", "27017")


class Cut(Exception):  # noqa: N818
    """The controller was interrupted here."""


@dataclass
class World:
    """A server, a dump, a record and services. Each step can be interrupted at any moment, also when it is half done."""

    counts: dict[str, int] = field(default_factory=lambda: dict(FULL))
    dump: dict[str, int] | None = None
    verified: dict[str, int] | None = None
    record: CompactRecord = NEW
    running: set[str] = field(default_factory=lambda: {"collector", "api"})
    fuse: int = 10**6

    def moment(self) -> None:
        self.fuse -= 1
        if self.fuse < 0:
            raise Cut

    def sight(self) -> CompactState:
        intact = self.dump == self.verified
        return CompactState(
            dict(self.counts), 1 << 30, tuple(sorted(self.running)), ROOM, same_disk=False, record=self.record, intact=intact
        )

    def note(self, record: CompactRecord) -> None:
        self.moment()
        self.record = record
        self.moment()

    def act(self, step: Step) -> None:  # noqa: C901  one branch per step
        record = self.record
        if step == "stop":
            self.note(record_stop(record, tuple(sorted(self.running))))
            for unit in sorted(self.running):
                self.moment()
                self.running.remove(unit)
        elif step == "dump":
            self.note(replace(record, phase="stopped", counts={}, files={}))
            self.dump = {}
            for name, count in self.counts.items():
                self.dump[name] = count // 2
                self.moment()
                self.dump[name] = count
            self.note(replace(record, phase="dumped", counts={}, files={}))
        elif step == "verify":
            check_dump(record, self.dump or {}, self.counts)
            self.verified = dict(self.dump or {})
            self.note(replace(record, phase="verified", counts=dict(self.counts)))
        elif step == "drop":
            assert self.dump == self.verified
            assert all(count <= (self.dump or {}).get(name, -1) for name, count in self.counts.items())
            self.note(replace(record, phase="dropping"))
            for name in list(self.counts):
                self.moment()
                del self.counts[name]
            self.moment()
        elif step == "restore":
            self.note(replace(record, phase="restoring"))
            for name, count in (self.dump or {}).items():
                self.counts[name] = count // 2
                self.moment()
                self.counts[name] = count
            self.note(replace(record, phase="restored"))
        else:
            for unit in record.services:
                self.moment()
                self.running.add(unit)
            self.note(replace(record, phase="finished"))

    def run(self) -> None:
        for _ in range(30):
            step = next_step(self.sight())
            if step == "done":
                return
            self.act(step)
        raise AssertionError("it goes round in circles")


@given(fuses=st.lists(st.integers(0, 25), max_size=6), more=st.lists(st.integers(0, 3), max_size=6))
def test_an_interrupted_run_loses_no_data(fuses: list[int], more: list[int]) -> None:
    """At any moment, all documents are in the database or in the verified dump. At the end, they are in the database.

    Then the services run that ran before. Until they are stopped, they may write.
    """
    world = World()
    for i, fuse in enumerate(fuses):
        world.fuse = fuse
        with suppress(Cut):
            world.run()
        if world.running and world.record.phase in {"", "stopped", "dumped", "verified"} and i < len(more):
            world.counts["meter"] = world.counts.get("meter", 0) + more[i]
        safe = world.verified if world.record.phase in {"dropping", "restoring"} else world.counts
        assert safe is not None
        assert all(safe.get(name, 0) >= count for name, count in FULL.items())
    world.fuse = 10**6
    world.run()
    assert all(world.counts[name] >= count for name, count in FULL.items())
    assert world.running == {"collector", "api"}
    assert world.dump is not None
