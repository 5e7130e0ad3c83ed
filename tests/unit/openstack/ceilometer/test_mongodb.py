# ruff: noqa: ARG002  the answers of the server all take the command
"""MongoDB's real wire protocol: pymongo connects to a server of mockupdb."""

from __future__ import annotations

import select
import shutil
import stat
import subprocess
import time
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest
from mockupdb import MockupDB
from nornir.core import Nornir
from nornir.core.configuration import Config, LoggingConfig
from nornir.core.inventory import Defaults, Group, Groups, Host, Hosts, Inventory, ParentGroups
from nornir.plugins.runners import SerialRunner

from nornir_stack.chains.chain import Chain
from nornir_stack.connections.mongodb import MongoConnection
from nornir_stack.connections.plugins import register_connections
from nornir_stack.connections.shell import protocol as framing
from nornir_stack.connections.shell import session
from nornir_stack.errors import ConnectError, DatabaseError, RefusedError, TimedOutError
from nornir_stack.execution import locks
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.reports.survey import Survey
from nornir_stack.selection.selectors import all_hosts
from nornir_stack.tasks.openstack.ceilometer.compact_plan import parse_record
from nornir_stack.tasks.openstack.ceilometer.compact_steps import compact
from nornir_stack.tasks.openstack.ceilometer.mongodb_compact import compact_mongodb, writer_problems
from nornir_stack.tasks.openstack.ceilometer.mongodb_prune import mongodb_size, prune_mongodb

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from nornir_stack.execution.chain_parts import BoundTask
    from nornir_stack.reports.report import Report


HELLO = {"ok": 1, "maxWireVersion": 21, "minWireVersion": 0, "isWritablePrimary": True, "maxBsonObjectSize": 1 << 24}

EVER = (datetime(1, 1, 1, tzinfo=UTC), datetime(9999, 1, 1, tzinfo=UTC))


class Server:
    """Collections of documents with timestamps. The server records all commands."""

    def __init__(self) -> None:
        self.data: dict[str, list[datetime]] = {}
        self.said: list[str] = []
        self.is_2_6 = False
        self.unused = 0  # bytes of each collection
        self.mockup = MockupDB(auto_ismaster=HELLO)
        self.mockup.autoresponds(self.answer)
        self.mockup.run()

    def answer(self, request: Any) -> bool:
        command = request.doc
        name = next(iter(command))
        reply = getattr(self, f"on_{name}", None)
        if name == "collMod":
            request.command_err(26, "ns does not exist")
            return True
        if name == "listCollections" and self.is_2_6:
            request.command_err(59, "no such cmd: listCollections")
            return True
        if reply is None:
            return False
        if name not in {"ping", "endSessions"}:
            self.said.append(name)
        request.ok(reply(command))
        return True

    def on_ping(self, command: Any) -> dict[str, Any]:
        return {}

    def on_endSessions(self, command: Any) -> dict[str, Any]:  # noqa: N802  the command's name
        return {}

    def on_listCollections(self, command: Any) -> dict[str, Any]:  # noqa: N802  the command's name
        batch = [{"name": name, "type": "collection"} for name in self.data]
        return {"cursor": {"id": 0, "ns": "ceilometer.$cmd.listCollections", "firstBatch": batch}}

    def on_dbStats(self, command: Any) -> dict[str, Any]:  # noqa: N802  the command's name
        count = sum(map(len, self.data.values()))
        sizes = {"dataSize": count * 1000.0, "storageSize": count * 400.0, "indexSize": count * 100.0}
        return {**sizes, "fsTotalSize": 10_000_000.0, "fsUsedSize": 9_000_000.0}

    def on_collStats(self, command: Any) -> dict[str, Any]:  # noqa: N802  the command's name
        return {"storageSize": 1000, "wiredTiger": {"block-manager": {"file bytes available for reuse": self.unused}}}

    def on_aggregate(self, command: Any) -> dict[str, Any]:
        if "$sort" in command["pipeline"][0]:
            return self._oldest(command["aggregate"])
        if command["aggregate"] == "system.namespaces":
            names = [f"ceilometer.{name}{rest}" for name in self.data for rest in ("", ".$_id_")]
            return {"cursor": {"id": 0, "ns": "ceilometer.system.namespaces", "firstBatch": [{"name": name} for name in names]}}
        found = self._matching(command["aggregate"], command["pipeline"][0]["$match"])
        batch = [{"_id": None, "n": len(found)}] if found else []
        return {"cursor": {"id": 0, "ns": f"ceilometer.{command['aggregate']}", "firstBatch": batch}}

    def on_count(self, command: Any) -> dict[str, Any]:
        return {"n": len(self._matching(command["count"], command["query"]))}

    def _oldest(self, name: str) -> dict[str, Any]:
        first = sorted(self.data[name])[:1]
        batch = [{"timestamp": when.replace(tzinfo=None)} for when in first]
        return {"cursor": {"id": 0, "ns": f"ceilometer.{name}", "firstBatch": batch}}

    def on_delete(self, command: Any) -> dict[str, Any]:
        gone = self._matching(command["delete"], command["deletes"][0]["q"])
        self.data[command["delete"]] = [when for when in self.data[command["delete"]] if when not in gone]
        return {"n": len(gone)}

    def on_dropDatabase(self, command: Any) -> dict[str, Any]:  # noqa: N802  the command's name
        self.data = {}
        return {"dropped": "ceilometer"}

    def _matching(self, name: str, query: Any) -> list[datetime]:
        limits = query.get("timestamp", {})
        least = limits.get("$gte", EVER[0]).replace(tzinfo=UTC)
        most = limits.get("$lt", EVER[1]).replace(tzinfo=UTC)
        return [when for when in self.data[name] if least <= when < most]


@pytest.fixture
def server(monkeypatch: pytest.MonkeyPatch) -> Iterator[Server]:
    # mockupdb would notice its end only after a second.
    impatient = SimpleNamespace(select=lambda *lists: select.select(*lists[:3], 0.05), error=OSError)
    monkeypatch.setattr("mockupdb.select", impatient)
    one = Server()
    yield one
    one.mockup.stop()


@pytest.fixture
def mongo(server: Server) -> Iterator[MongoConnection]:
    one = MongoConnection("127.0.0.1", server.mockup.port)
    yield one
    one.close()


def fleet(server: Server, dump: Path, *controllers: str) -> Nornir:
    """Return an inventory of this machine with the server on one of its ports, and of further controllers."""
    register_connections()
    mine = {"server": "127.0.0.1", "port": server.mockup.port, "dump": str(dump), "data": "/nowhere"}
    data = {"connection": "local", "ceilometer": {"mongodb": mine}}
    found = Hosts({"here": Host("here", hostname="127.0.0.1", data=data, defaults=Defaults())})
    role = ParentGroups([Group("controller")])
    found |= {name: Host(name, hostname="127.0.0.1", data=data, groups=role, defaults=Defaults()) for name in controllers}
    config = Config(logging=LoggingConfig(enabled=False))
    return Nornir(Inventory(found, Groups(), Defaults()), config, runner=SerialRunner())


def run(server: Server, dump: Path, task: BoundTask, *, dry_run: bool = False) -> Report:
    return ran(fleet(server, dump), Chain("trial", Stage("it", [task], all_hosts)), dry_run=dry_run)


def ran(nr: Nornir, chain: Chain, *, dry_run: bool = False) -> Report:
    try:
        return chain.run(nr, dry_run=dry_run)
    finally:
        nr.close_connections()
        for host in nr.inventory.hosts.values():
            host.close_connections()


@pytest.fixture(autouse=True)
def state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    monkeypatch.setattr(locks, "HOST_LOCK", str(tmp_path / "lock"))  # other tests use this machine as a host too


NOW = datetime.now(UTC).replace(microsecond=0)


def samples(days: int) -> list[datetime]:
    return [NOW - timedelta(days=day, minutes=5) for day in range(days)]


def test_a_read_cannot_change_data(server: Server, mongo: MongoConnection) -> None:
    """A read refuses commands and aggregation stages that change data, before it sends them."""
    for command in (
        {"dropDatabase": 1},
        {"delete": "meter", "deletes": []},
        {"aggregate": "meter", "pipeline": [{"$match": {}}, {"$out": "other"}], "cursor": {}},
        {"eval": "1"},
    ):
        with pytest.raises(RefusedError, match="a read tried to send"):
            mongo.read("ceilometer", command)
    assert server.said == []


def test_errors_of_the_server(server: Server, mongo: MongoConnection) -> None:
    """An error of the server and a missing answer are different errors."""
    with pytest.raises(DatabaseError, match="ns does not exist"):
        mongo.change("ceilometer", {"collMod": "meter"})
    gone = MongoConnection("127.0.0.1", 1, connect_timeout=0.1)
    with pytest.raises(ConnectError, match="does not answer"):
        gone.read("admin", {"ping": 1})
    gone.close()


def test_the_time_limit_of_an_answer(server: Server, mongo: MongoConnection, monkeypatch: pytest.MonkeyPatch) -> None:
    """The time limit of a task also applies to the client. The next command has its own limit."""
    assert mongo.read("admin", {"ping": 1})["ok"] == 1

    def sleep(_: Any) -> dict[str, Any]:
        time.sleep(2)  # longer than the time limit
        return {}

    with monkeypatch.context() as slow:
        slow.setattr(server, "on_ping", sleep)
        for ask in (mongo.read, mongo.change):
            with pytest.raises(TimedOutError, match=r"no answer within 0\.3 s"):
                ask("admin", {"ping": 1}, timeout=0.3)
    assert mongo.read("admin", {"ping": 1}, timeout=10)["ok"] == 1


def test_size_and_growth(server: Server, tmp_path: Path) -> None:
    """The size has bytes, the oldest sample, the growth per day, and the days until the disk is full."""
    server.data = {"meter": samples(70), "resource": samples(30)}
    seen = run(server, tmp_path, bind(mongodb_size)).value(mongodb_size, "here")
    assert (seen.data, seen.storage, seen.counts) == (100_000, 40_000, {"meter": 70, "resource": 30})
    assert seen.oldest == f"{NOW - timedelta(days=69, minutes=5):%Y-%m-%d}"
    assert seen.per_day == 400
    assert seen.full_in == 2500.0
    server.data = {}
    assert "The database ceilometer is empty" in run(server, tmp_path, bind(mongodb_size)).stage("it").host("here").error


def test_collections_of_kilo_s_server(server: Server, tmp_path: Path) -> None:
    """MongoDB 2.6 lists its collections as documents, together with indexes."""
    server.data, server.is_2_6 = {"meter": samples(3), "resource": samples(2)}, True
    assert run(server, tmp_path, bind(mongodb_size)).value(mongodb_size, "here").counts == {"meter": 3, "resource": 2}


def test_prune_by_date(server: Server, tmp_path: Path) -> None:
    """A dry run reports the number of documents. A real run deletes day by day. A second run deletes nothing."""
    server.data = {"meter": samples(10), "event": samples(3), "resource": samples(30)}
    task = bind(prune_mongodb, before="4d")
    plan = run(server, tmp_path, task, dry_run=True)
    assert plan.exit_code == 3
    (told,) = plan.stage("it").host("here").tasks
    end = told.changes[0].rpartition(" ")[2]
    assert told.changes == (f"delete documents of meter older than {end}",)
    assert f"-6 documents older than {end}" in told.diff
    assert "delete" not in server.said

    assert run(server, tmp_path, task).value(prune_mongodb, "here") == {"meter": 6, "event": 0}
    assert (len(server.data["meter"]), len(server.data["resource"])) == (4, 30)
    assert server.said.count("delete") == 6
    assert run(server, tmp_path, task).changed == ()

    before = list(server.said)
    report = run(server, tmp_path, bind(prune_mongodb, before="2016-18-03T19:30:07.805Z"))
    assert "Did you mean 2016-03-18?" in report.stage("it").host("here").error
    assert server.said == before


@pytest.fixture
def tools(server: Server, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Create stand-ins for mongodump, mongorestore and bsondump that write their command lines to `calls`."""
    folder, world = tmp_path / "bin", tmp_path / "world"
    folder.mkdir()
    world.mkdir()
    scripts = {
        "mongodump": "out= db=; while [ $# -gt 0 ]; do case $1 in --out) out=$2;; --db) db=$2;; esac; shift; done\n"
        'mkdir -p "$out/$db"; cp "$W"/* "$out/$db/"',
        "mongorestore": 'for last; do :; done; [ -e "$W.broken" ] && exit 1; cp "$last"/* "$W/"; touch "$W.restored"',
        "bsondump": 'for last; do :; done; echo "2016-03-18T19:30:07.000+0000 $(wc -l <"$last") objects found" >&2',
        "systemctl": 'for last; do :; done; if [ -e "$W.$last" ]; then now=active; else now=inactive; fi; case $1 in\n'
        'is-active) if [ "$2" = --quiet ]; then [ $now = active ]; exit; fi; shift 2\n'
        'for each; do if [ -e "$W.$each" ]; then echo active; else echo inactive; fi; done ;;\n'
        'start) touch "$W.$last" ;; stop) rm "$W.$last" ;;\n'
        'show) printf "%s\\n" "Id=$last" LoadState=loaded "ActiveState=$now" SubState=x ;; esac',
    }
    for name, body in scripts.items():
        path = folder / name
        path.write_text(f'#!/bin/sh\nW={world}\necho "{name} $*" >>{tmp_path}/calls\n{body}\n')
        path.chmod(path.stat().st_mode | stat.S_IXUSR)
    # the shell of a connection sets its own PATH
    monkeypatch.setattr(
        session, "PRELUDE", framing.PRELUDE.replace("PATH=/usr/local/sbin", f"PATH={folder}:/usr/local/sbin", 1)
    )
    return world


def follow(server: Server, world: Path, *, fading: bool = False) -> None:
    """Use the server's collections as the files of the stand-ins.

    A listing of the collections writes the files, and reads them after a restore.

    Args:
        fading: `meter` has a time to live, and a document expires after each listing.
    """
    plain = server.on_listCollections

    def listed(command: Any) -> dict[str, Any]:
        restored = world.with_name("world.restored")
        if restored.exists():
            restored.unlink()
            server.data = {path.stem: samples(len(path.read_text().splitlines())) for path in world.glob("*.bson")}
        for path in world.glob("*"):
            path.unlink()
        for name, found in server.data.items():
            (world / f"{name}.bson").write_text("x\n" * len(found))
        if fading and server.data:
            (world / "meter.metadata.json").write_text('{"indexes":[{"name":"meter_ttl","expireAfterSeconds":604800}]}')
            server.data["meter"].pop()
        return plain(command)

    server.on_listCollections = listed  # type: ignore[method-assign]


def test_compaction_frees_space(server: Server, tools: Path, tmp_path: Path) -> None:
    """Without drop=yes the dump is made and verified only. With drop=yes all documents are restored."""
    follow(server, tools)
    server.data = {"meter": samples(9), "resource": samples(2)}
    dump = tmp_path / "dump"
    plan = run(server, dump, bind(compact, drop=True), dry_run=True)
    assert plan.exit_code == 3
    assert [effect.partition(": ")[2].split()[0] for effect in plan.changed] == [
        "stop",
        "dump",
        "verify",
        "drop",
        "restore",
        "start",
    ]
    assert not dump.exists()

    first = run(server, dump, bind(compact))
    assert first.ok, first
    assert "dropDatabase" not in server.said
    assert parse_record((dump / "compact.json").read_text(), "ceilometer").phase == "verified"

    server.data["meter"] += samples(1)  # a new document, so the dump is made again
    done = run(server, dump, bind(compact, drop=True))
    assert done.ok, done
    assert server.said.count("dropDatabase") == 1
    assert done.value(compact, "here").counts == {"meter": 10, "resource": 2}
    assert parse_record((dump / "compact.json").read_text(), "ceilometer").phase == "finished"
    calls = (tmp_path / "calls").read_text().splitlines()
    where = f"--host 127.0.0.1 --port {server.mockup.port}"
    assert [call for call in calls if call.startswith("mongodump")] == [f"mongodump {where} --db ceilometer --out {dump}"] * 2
    assert f"mongorestore {where} --drop --db ceilometer {dump}/ceilometer" in calls

    again = run(server, dump, bind(compact, drop=True))
    assert again.ok, again
    assert again.changed == ()
    assert server.said.count("dropDatabase") == 1

    server.data["meter"] = samples(3)  # a prune, and new unused space
    server.unused = 700
    later = run(server, dump, bind(compact, drop=True))
    assert later.ok, later
    assert server.said.count("dropDatabase") == 2
    assert later.value(compact, "here").counts == {"meter": 3, "resource": 2}


def test_services_that_ran_after_the_dump_have_written(server: Server, tools: Path, tmp_path: Path) -> None:
    """An old dump is outdated even if the number of documents is the same by chance."""
    follow(server, tools)
    server.data = {"meter": samples(9)}
    collector = tools.with_name("world.ceilometer-collector.service")
    collector.touch()
    assert run(server, tmp_path / "dump", bind(compact)).ok
    assert collector.exists()
    collector.unlink()  # the operator stops it by hand
    assert run(server, tmp_path / "dump", bind(compact, drop=True)).ok
    calls = [line.split()[0] for line in (tmp_path / "calls").read_text().splitlines()]
    assert [call for call in calls if call.startswith("mongo")] == ["mongodump", "mongodump", "mongorestore"]
    assert collector.exists()


def test_samples_may_expire_during_the_dump(server: Server, tools: Path, tmp_path: Path) -> None:
    """The server may delete expired documents during the dump."""
    follow(server, tools, fading=True)
    server.data = {"meter": samples(90), "resource": samples(2)}
    done = run(server, tmp_path / "dump", bind(compact, drop=True))
    assert done.ok, done
    assert server.said.count("dropDatabase") == 1
    assert run(server, tmp_path / "dump", bind(compact, drop=True)).changed == ()


def test_services_start_after_a_failed_dump(server: Server, tools: Path, tmp_path: Path) -> None:
    """After a failed dump Ceilometer starts again. The next run stops it again."""
    follow(server, tools)
    server.data = {"meter": samples(9)}
    collector = tools.with_name("world.ceilometer-collector.service")
    collector.touch()
    (tmp_path / "bin" / "mongodump").write_text("#!/bin/sh\necho 'Authentication failed.' >&2\nexit 1\n")
    report = run(server, tmp_path / "dump", bind(compact))
    assert "Authentication failed." in report.stage("it").host("here").error
    assert collector.exists()
    assert parse_record((tmp_path / "dump" / "compact.json").read_text(), "ceilometer").phase == "stopped"


def test_an_unreadable_dump_is_made_again(server: Server, tools: Path, tmp_path: Path) -> None:
    """The next run makes a new dump."""
    follow(server, tools)
    server.data = {"meter": samples(9)}
    program = tmp_path / "bin" / "bsondump"
    good = program.read_text()
    program.write_text("#!/bin/sh\nexit 1\n")
    assert run(server, tmp_path / "dump", bind(compact)).exit_code == 1
    program.write_text(good)
    assert run(server, tmp_path / "dump", bind(compact)).ok
    calls = (tmp_path / "calls").read_text().splitlines()
    assert sum(call.startswith("mongodump") for call in calls) == 2


@pytest.fixture
def mongod(tmp_path: Path) -> Iterator[Path]:
    """Start a process with this name that keeps the lock in its data folder open."""
    data = tmp_path / "moved"
    data.mkdir()
    program = tmp_path / "mongod"
    shutil.copy(shutil.which("sleep") or "", program)
    with (data / "mongod.lock").open("w") as lock, subprocess.Popen([program, "600"], pass_fds=[lock.fileno()]) as process:
        yield data
        process.kill()


def test_a_dump_on_the_disk_of_the_data_is_noticed(server: Server, mongod: Path, tmp_path: Path) -> None:
    """The lock of the running server shows its data folder. Without this folder the run is refused."""
    server.data = {"meter": samples(9)}
    task = bind(compact)
    assert "would be on the disk of the data" in run(server, tmp_path / "dump", task).stage("it").host("here").error
    shutil.rmtree(mongod)
    assert "its data is not in /nowhere" in run(server, tmp_path / "dump", task).stage("it").host("here").error
    assert not (tmp_path / "dump").exists()


def test_a_failed_restore_is_repeated(server: Server, tools: Path, tmp_path: Path) -> None:
    """If the restore fails, the next run restores the same verified dump."""
    follow(server, tools)
    server.data = {"meter": samples(9)}
    dump = tmp_path / "dump"
    broken = tools.with_name("world.broken")
    broken.touch()
    task = bind(compact, drop=True)
    assert run(server, dump, task).exit_code == 1
    assert server.data == {}

    kept = (dump / "ceilometer" / "meter.bson").read_text()
    (dump / "ceilometer" / "meter.bson").write_text("x\n")
    assert "changed after its verification" in run(server, dump, task).stage("it").host("here").error
    (dump / "ceilometer" / "meter.bson").write_text(kept)

    broken.unlink()
    done = run(server, dump, task)
    assert done.ok, done
    assert len(server.data["meter"]) == 9
    assert server.said.count("dropDatabase") == 1


@pytest.fixture
def collector(server: Server, tools: Path, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Let Ceilometer's collector run on the controller ctl2 while this file exists."""
    monkeypatch.setattr("nornir_stack.tasks.openstack.ceilometer.mongodb_compact.STOPPED_UNITS", str(tmp_path / "held"))
    follow(server, tools)
    server.data = {"meter": samples(9)}
    unit = tools.with_name("world.ceilometer-collector.service")
    unit.touch()
    return unit


def acts(tmp_path: Path) -> list[str]:
    """Return the actions so far, in order."""
    calls = [line.split() for line in (tmp_path / "calls").read_text().splitlines()]
    done = [words[1] if words[0] == "systemctl" else words[0] for words in calls]
    return [word for word in done if word in {"stop", "start", "mongodump", "mongorestore"}]


def test_other_controllers_do_not_write_during_the_dump(server: Server, collector: Path, tmp_path: Path) -> None:
    """Their services stop before the dump and start after the restore. A dry run lists this, and a third run changes nothing.

    The services may write between two runs. Then the first dump is outdated, even if the number of samples is the same.
    """
    nr = fleet(server, tmp_path / "dump", "ctl2")
    plan = ran(nr, compact_mongodb(node="here", drop=True), dry_run=True)
    assert plan.exit_code == 3, plan
    assert plan.stages[0].decided == ("Ceilometer is stopped on all controllers during the dump, and started again.",)
    told = [effect for effect in plan.changed if "systemctl" in effect]
    assert told == [f"compaction/{verb} ctl2: systemctl {verb} -- ceilometer-collector.service" for verb in ("stop", "start")]
    assert collector.exists()

    assert ran(nr, compact_mongodb(node="here")).ok
    assert acts(tmp_path) == ["stop", "mongodump", "start"]
    done = ran(nr, compact_mongodb(node="here", drop=True))
    assert done.ok, done
    assert acts(tmp_path)[3:] == ["stop", "mongodump", "mongorestore", "start"]
    assert collector.exists()
    assert ran(nr, compact_mongodb(node="here", drop=True)).changed == ()


def test_services_start_again_after_a_failure(server: Server, collector: Path, tmp_path: Path) -> None:
    """Services start again after a failure, unless the database is dropped and not restored."""
    nr, program = fleet(server, tmp_path / "dump", "ctl2"), tmp_path / "bin" / "mongodump"
    good = program.read_text()
    program.write_text("#!/bin/sh\nexit 1\n")
    assert ran(nr, compact_mongodb(node="here", drop=True)).exit_code == 1
    assert collector.exists()

    program.write_text(good)
    broken = tmp_path / "world.broken"
    broken.touch()
    report = ran(nr, compact_mongodb(node="here", drop=True))
    assert report.stage("compaction/start").problems == ("here: the database is not restored yet",)
    assert "Ceilometer may still be stopped on controllers. Run this chain again." in report.unfinished
    assert not collector.exists()

    broken.unlink()
    assert ran(nr, compact_mongodb(node="here", drop=True)).ok
    assert collector.exists()


def test_one_controller_alone(server: Server, tools: Path, tmp_path: Path) -> None:
    """A single controller has the same steps."""
    follow(server, tools)
    server.data = {"meter": samples(9)}
    nr = fleet(server, tmp_path / "dump")
    assert ran(nr, compact_mongodb(node="here", drop=True)).ok
    assert acts(tmp_path)[-2:] == ["mongodump", "mongorestore"]
    assert ran(nr, compact_mongodb(node="here", drop=True)).changed == ()


def test_an_unreachable_controller_may_write() -> None:
    """An unreachable controller and running services are problems. A skipped host is not."""
    seen = Survey({"a": ("x.service",), "b": ()}, {"c": "no answer", "d": "skipped: new disk"}, skipped=frozenset({"d"}))
    assert writer_problems(seen) == ["c does not answer, and may write: no answer", "a: x.service still running"]
