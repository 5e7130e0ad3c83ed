"""A real MongoDB: its size, deletion of old samples, and compaction while collectors write on two controllers.

Debian has no Ceilometer that still supports MongoDB. Instead, a loop in MongoDB's shell writes samples, under the name of
Ceilometer's unit. It records each sample that the server acknowledged. One test uses the MongoDB driver of Ceilometer's release Pike.
"""

from __future__ import annotations

import json
import shutil
import subprocess
import sys
import threading
from typing import TYPE_CHECKING
from urllib.parse import quote

import pytest

from nornir_stack.chains.chain import Chain
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.lab.host_system import wait_for
from nornir_stack.secret import Secret
from nornir_stack.selection.selectors import hosts
from nornir_stack.tasks.openstack.ceilometer.compact_plan import parse_record
from nornir_stack.tasks.openstack.ceilometer.compact_steps import compact
from nornir_stack.tasks.openstack.ceilometer.mongodb_compact import compact_mongodb
from nornir_stack.tasks.openstack.ceilometer.mongodb_prune import mongodb_size, prune_mongodb
from nornir_stack.tasks.openstack.ceilometer.retention import retention
from tests.integration.conda_forge import install_from_conda_forge
from tests.integration.conftest import nornir

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from nornir_stack.execution.chain_parts import BoundTask
    from nornir_stack.lab import Lab
    from nornir_stack.reports.report import Report

# the last server with the shell in which the collectors are written
PACKAGES = ("mongodb=5.0", "mongo-tools=100")
PROGRAMS = ("mongo", "mongod", "mongodump", "mongorestore", "bsondump")
CONTROLLERS = ("ctl1", "ctl2")
UNIT = "ceilometer-collector.service"
PASSWORD = "it's a \\ secret"
DUMP = "/srv/mongodump"
SERVER = """
[Service]
ExecStart=/opt/mongodb/bin/mongod --auth --bind_ip_all --dbpath /var/lib/mongodb --wiredTigerCacheSizeGB 0.25
LimitMEMLOCK=infinity
"""
COLLECTOR = """
[Unit]
StartLimitIntervalSec=0
[Service]
ExecStart=/opt/mongodb/bin/mongo --quiet --host {server} /opt/collector.js
StandardOutput=append:/var/log/acknowledged
Restart=always
RestartSec=200ms
"""
LOGIN = f"db.getSiblingDB('admin').auth('ceilometer', {json.dumps(PASSWORD)}); db = db.getSiblingDB('ceilometer');\n"
# Deleted documents become unused space at a later checkpoint.
HAS_UNUSED_SPACE = """mongo --quiet admin -u first -p first --eval '
db.adminCommand({fsync: 1});
var stats = db.getSiblingDB("ceilometer").meter.stats();
print(stats.wiredTiger["block-manager"]["file bytes available for reuse"] > stats.storageSize / 4)'"""
WRITE = """
for (;;) {
    var id = ObjectId();
    var done = db.meter.insert({_id: id, timestamp: new Date(), counter_name: 'cpu_util'}, {writeConcern: {w: 1, j: true}});
    if (done.nInserted !== 1) throw done;
    print(id.str);
    sleep(5);
}
"""
SAMPLES = "grep -xE '[0-9a-f]{24}' /var/log/acknowledged"  # without other output of the shell
# The permissions of Ceilometer's own user suffice for all tasks.
FIRST = f"""
db = db.getSiblingDB('admin');
db.createUser({{user: 'first', pwd: 'first', roles: ['root']}});
db.auth('first', 'first');
db.createUser({{user: 'ceilometer', pwd: {json.dumps(PASSWORD)}, roles: [
    {{role: 'readWrite', db: 'ceilometer'}}, {{role: 'dbAdmin', db: 'ceilometer'}}]}});
"""
READY = "until mongo --quiet --eval 'db.runCommand({ping: 1})'; do sleep 0.1; done"
# Four weeks of samples, with the same number each day.
FILL = """
db.dropDatabase();
var day = 86400000, now = Date.now(), text = new Array(500).join('x');
for (var age = 0; age < 28; age++) {
    var some = [];
    for (var i = 0; i < 1000; i++)
        some.push({timestamp: new Date(now - age * day - i), resource_metadata: text + Math.random()});
    db.meter.insert(some);
}
db.meter.createIndex({resource_id: 1, timestamp: -1}, {name: 'meter_idx'});
db.resource.insert({_id: 'an instance', project_id: 'a project'});
"""
# Only the driver of Pike runs on today's Python. It needs these libraries.
DRIVER_NEEDS = ("futurist", "oslo.concurrency", "oslo.log", "pymongo<4", "six", "tenacity")
# What Ceilometer's collector does at its start: read ceilometer.conf, and connect.
CONNECT = """
import sys
from ceilometer import storage
from ceilometer.storage.impl_mongodb import Connection
from oslo_config import cfg
cfg.CONF.register_opts([*storage.OPTS, cfg.IntOpt("max_retries", default=1), cfg.IntOpt("retry_interval", default=1)], "database")
cfg.CONF(["--config-file", sys.argv[1]])
Connection(cfg.CONF, sys.stdin.read())
"""

pytestmark = pytest.mark.skipif(
    not shutil.which("micromamba"), reason="MongoDB comes from conda-forge, by micromamba, which is not here"
)


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Lab:
    """Start two controllers with MongoDB's programs. The first has the server, and a second disk for dumps."""
    env = install_from_conda_forge(tmp_path_factory.mktemp("mongodb"), *PACKAGES)
    made = boot(*CONTROLLERS)
    address = made.spec.host("ctl1").address.partition("/")[0]
    for name in CONTROLLERS:
        root = made.container(name).root
        (root / "opt/mongodb/bin").mkdir(parents=True)
        for program in PROGRAMS:
            shutil.copy(env / "bin" / program, root / "opt/mongodb/bin")
            (root / "usr/local/bin" / program).symlink_to(f"/opt/mongodb/bin/{program}")
        shutil.copytree(env / "lib", root / "opt/mongodb/lib", symlinks=True, ignore=_not_libraries)
        (root / "opt/first.js").write_text(FIRST)
        (root / "opt/collector.js").write_text(LOGIN + WRITE)
        (root / "etc/systemd/system" / UNIT).write_text(COLLECTOR.format(server=address))
        (root / "etc/systemd/system/mongod.service").write_text(SERVER)
    inside(made, "ctl1", f"mkdir -p /var/lib/mongodb {DUMP}; mount -t tmpfs -o size=3g tmpfs {DUMP}; systemctl start mongod")
    inside(made, "ctl1", f"{READY}; mongo --quiet /opt/first.js")
    return made


def _not_libraries(folder: str, names: list[str]) -> list[str]:
    return [name for name in names if ".so" not in name]


def inside(lab: Lab, name: str, script: str) -> str:
    done = lab.enter(name, "sh", "-c", script)
    assert done.returncode == 0, f"{done.stdout[-2000:]}{done.stderr[-2000:]}"
    return done.stdout.strip()


def shell(lab: Lab, script: str) -> str:
    """Run a script in MongoDB's shell, logged in to Ceilometer's database, and return its output."""
    (lab.container("ctl1").root / "opt/trial.js").write_text(LOGIN + script)
    lines = inside(lab, "ctl1", "mongo --quiet /opt/trial.js").splitlines()
    return "\n".join(line for line in lines if not line.startswith('{"t":'))  # it sometimes logs before it reads --quiet


@pytest.fixture
def filled(lab: Lab) -> Iterator[Lab]:
    """Write four weeks of samples, delete all dumps, and start the collectors on both controllers."""
    for name in CONTROLLERS:
        inside(lab, name, f"systemctl stop {UNIT}; rm -f /var/log/acknowledged /run/nornir-stack-ceilometer-stopped")
    inside(lab, "ctl1", f"rm -rf {DUMP}/*; systemctl start mongod")
    shell(lab, FILL)
    for name in CONTROLLERS:
        inside(lab, name, f"systemctl start {UNIT}; until [ -s /var/log/acknowledged ]; do sleep 0.1; done")
    yield lab
    for name in CONTROLLERS:
        inside(lab, name, f"systemctl stop {UNIT}")


def run(lab: Lab, wanted: Chain | BoundTask, *, dry_run: bool = False, dump: str = DUMP) -> Report:
    mine = {"username": "ceilometer", "password": Secret(literal=PASSWORD), "dump": dump}
    chain = wanted if isinstance(wanted, Chain) else Chain("trial", Stage("it", [wanted], hosts("ctl1")))
    with nornir(lab, {"controller": list(CONTROLLERS)}, {"controller": {"ceilometer": {"mongodb": mine}}}) as nr:
        return chain.run(nr, dry_run=dry_run)


def lost(lab: Lab) -> set[str]:
    """Return the samples that the server acknowledged to a collector but does not have."""
    noted = {line for name in CONTROLLERS for line in inside(lab, name, SAMPLES).splitlines()}
    return noted - set(shell(lab, "db.meter.find({}, {_id: 1}).forEach(function(one) { print(one._id.str); })").splitlines())


def looks(lab: Lab) -> list[str]:
    """Return the indexes, the resources, and the state of each collector."""
    told = shell(lab, "print(tojson(db.meter.getIndexes()), tojson(db.resource.find().toArray()))")
    return [told, *(inside(lab, name, f"systemctl is-active {UNIT}") for name in CONTROLLERS)]


def test_old_samples_are_deleted(filled: Lab) -> None:
    """`mongodb_size` reports the size and growth of the samples. `prune_mongodb` deletes old ones.

    A dry run and a second run delete nothing.
    """
    seen = run(filled, bind(mongodb_size)).value(mongodb_size, "ctl1")
    assert seen.counts["meter"] >= 28_000
    assert seen.counts["resource"] == 1
    assert seen.data > seen.storage > 0
    assert seen.full_in
    task = bind(prune_mongodb, before="7d")
    assert run(filled, task, dry_run=True).exit_code == 3
    done = run(filled, task)
    assert done.ok, done
    assert done.value(prune_mongodb, "ctl1") == {"meter": 21_000}
    assert run(filled, task).changed == ()
    assert lost(filled) == set()


def test_compaction_while_collectors_write(filled: Lab) -> None:
    """Without `drop` the chain only dumps the database.

    With it, the chain drops and restores the database, which then takes less than half the space.

    No acknowledged sample is lost, and a second run changes nothing.
    """
    assert run(filled, bind(prune_mongodb, before="7d")).ok
    before = looks(filled)
    dumped = run(filled, compact_mongodb(node="ctl1"))
    assert dumped.ok, dumped
    assert looks(filled) == before
    done = run(filled, compact_mongodb(node="ctl1", drop=True))
    assert done.ok, done
    value = done.value(compact, "ctl1")
    assert value.after < value.before / 2
    assert looks(filled) == before
    assert lost(filled) == set()
    assert run(filled, compact_mongodb(node="ctl1", drop=True)).changed == ()
    assert run(filled, bind(prune_mongodb, before="2d")).ok
    wait_for(lambda: "true" in inside(filled, "ctl1", HAS_UNUSED_SPACE), 120, "checkpoints after which the space is unused")
    again = run(filled, compact_mongodb(node="ctl1", drop=True))
    assert again.value(compact, "ctl1").after < value.after


def test_a_dump_on_the_disk_of_the_data_is_refused(filled: Lab) -> None:
    """The chain finds the disk through the lock file of the running server. The collectors continue to write."""
    before = looks(filled)
    report = run(filled, compact_mongodb(node="ctl1", drop=True), dump="/srv/dump")
    assert "The dump would be on the disk of the data" in repr(report)
    assert looks(filled) == before


@pytest.mark.parametrize(
    ("program", "victim"),
    [("mongodump", "mongodump"), ("bsondump", "mongod"), ("mongorestore", "mongorestore"), ("mongorestore", "mongod")],
)
def test_a_program_is_killed(filled: Lab, program: str, victim: str) -> None:
    """If a program or the server is killed, the next run continues the work. No acknowledged sample is lost."""
    before = looks(filled)
    kill = f"until pidof {program}; do :; done; pkill -9 -x {victim}"
    killer = threading.Thread(target=inside, args=(filled, "ctl1", kill))
    killer.start()
    cut = run(filled, compact_mongodb(node="ctl1", drop=True))
    killer.join()
    assert cut.exit_code == 1, cut
    inside(filled, "ctl1", f"systemctl start mongod; {READY}")
    done = run(filled, compact_mongodb(node="ctl1", drop=True))
    assert done.ok, done
    assert parse_record(inside(filled, "ctl1", f"cat {DUMP}/compact.json"), "ceilometer").phase == "finished"
    assert looks(filled) == before
    assert lost(filled) == set()


def test_retention_with_ceilometers_own_driver(filled: Lab, tmp_path: Path) -> None:
    """Ceilometer reads the age that `retention` wrote. Then MongoDB deletes the older samples by itself."""
    pip = (sys.executable, "-m", "pip", "--python", f"{tmp_path}/bin/python", "install", "-q")
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", str(tmp_path)], check=True)
    subprocess.run([*pip, *DRIVER_NEEDS], check=True)
    subprocess.run([*pip, "--no-deps", "ceilometer==9.0.7"], check=True)
    path = "etc/ceilometer/ceilometer.conf"
    inside(filled, "ctl1", f"mkdir -p /etc/ceilometer; printf '[database]\\n#metering_time_to_live = -1\\n' >/{path}")
    assert run(filled, bind(retention, days=7)).changed
    assert run(filled, bind(retention, days=7)).changed == ()
    server = filled.spec.host("ctl1").address.partition("/")[0]
    url = f"mongodb://ceilometer:{quote(PASSWORD)}@{server}/ceilometer"
    user = f"db.getSiblingDB('ceilometer').createUser({{user: 'ceilometer', pwd: {json.dumps(PASSWORD)}, roles: ['dbOwner']}})"
    (filled.container("ctl1").root / "opt/user.js").write_text(
        f"{user}; db.adminCommand({{setParameter: 1, ttlMonitorSleepSecs: 1}})"
    )
    inside(filled, "ctl1", "mongo --quiet admin -u first -p first /opt/user.js")
    connect = (f"{tmp_path}/bin/python", "-c", CONNECT, str(filled.container("ctl1").root / path))
    subprocess.run(connect, input=url, text=True, check=True)
    old = "print(db.meter.count({resource_metadata: {$exists: true}}))"
    wait_for(lambda: shell(filled, old) == "7000", 120, "the deletion of old samples")
    assert lost(filled) == set()
