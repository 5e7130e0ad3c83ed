"""Run the steps of `ceilometer.compact_mongodb` on the host that has MongoDB's tools."""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace

from nornir.core.task import Task

from nornir_stack import CommandError, Node, RefusedError, Result, Secret, read_script, sh
from nornir_stack.tasks import system
from nornir_stack.tasks.openstack.ceilometer.compact_plan import (
    RECORD_FILE,
    STEPS,
    CompactRecord,
    CompactState,
    Phase,
    Step,
    check_dump,
    format_record,
    next_step,
    parse_record,
    record_stop,
)
from nornir_stack.tasks.openstack.ceilometer.mongodb_prune import (
    ceilometer_database,
    count_collections,
    mongodb_settings,
    read_unused_share,
)
from nornir_stack.tasks.openstack.ceilometer.settings import MongoSettings
from nornir_stack.tasks.openstack.services.ceilometer import CEILOMETER_CONF
from nornir_stack.tasks.openstack.services.registry import units_reading
from nornir_stack.tasks.system.door import get_family
from nornir_stack.text import format_diff

_TIMEOUT = 12 * 3600.0
_MAX_STEPS = 20  # A run with more steps repeats itself.
_LITTLE_UNUSED = 0.2  # A share of the disk space. MongoDB uses it for new documents.
_FIND_SPACE = read_script("find_dump_space.sh")
_COUNT_DUMP = read_script("count_dump.sh")
_CHECKSUMS = (
    f'cd -- "$1" && find . -type f ! -name {RECORD_FILE} ! -name ".nornir-stack.*" -exec sha256sum -- {{}} + | sort -k 2'
)
# The dump has the indexes of each collection.
_TTL_COLLECTIONS = 'cd -- "$1/$2" && grep -ls expireAfterSeconds -- *.metadata.json | sed "s/\\.metadata\\.json$//"; :'


@dataclass(frozen=True)
class CompactResult:
    """Bytes of the database on the disk. `before` is 0 if an earlier run dropped the database. `dump` is the dump's folder."""

    before: int
    after: int
    counts: Mapping[str, int]
    dump: str


def compact(task: Task, *, drop: bool = False) -> Result[CompactResult]:
    """Dump, verify, drop and restore the database, which frees its unused disk space.

    The dump goes to the folder in `ceilometer: mongodb: dump:` and stays there. After an interruption the next run continues. No
    other host may write to the database meanwhile.

    Args:
        task: Nornir's task.
        drop: Drop and restore the database. Otherwise only make and verify the dump.

    Raises:
        RefusedError: The next step could lose data, or the dump has no space.
    """
    run = _Compaction(task)
    return run.node.result(run.run(drop=drop))


def compact_phase(task: Task) -> Result[Phase]:
    """Read the progress from the record next to the dump."""
    run = _Compaction(task)
    return run.node.result(run.read_record().phase)


def invalidate_dump(task: Task) -> None:
    """Mark the dump of an earlier run as outdated, unless the database was dropped. Other hosts wrote since."""
    run = _Compaction(task)
    record = run.read_record()
    if record.phase:
        run.write_record(record_stop(record, ()))


class _Compaction:
    def __init__(self, task: Task) -> None:
        self.node, self.settings = Node(task), mongodb_settings(task.host)
        self.database = ceilometer_database(self.node)
        self.steps: Mapping[Step, Callable[[CompactState], None]] = {
            "stop": self.stop,
            "dump": self.dump,
            "verify": self.verify,
            "drop": self.drop,
            "restore": self.restore,
            "start": self.start,
        }

    def run(self, *, drop: bool) -> Callable[[], CompactResult]:
        before = self.read_disk_usage()
        for _ in range(_MAX_STEPS):
            state = self.read_state()
            step = next_step(state)
            if step == "drop" and not drop:
                self.finish_without_drop(state)
                break
            if step == "done":
                break
            if self.node.dry_run:
                self.describe_steps(step, drop=drop)
                break
            self.run_step(step, state)
            if step == "start":
                self.write_record(replace(state.record, phase="finished"))
                break
        else:
            raise RefusedError(
                f"{self.settings.database} changes during the dump. Stop the clients on other hosts, and run this again."
            )
        return lambda: CompactResult(before, self.read_disk_usage(), count_collections(self.database), self.settings.dump)

    def run_step(self, step: Step, state: CompactState) -> None:
        try:
            self.steps[step](state)
        except RefusedError, CommandError:
            if step in {"dump", "verify"}:
                # The database was not dropped, so the services can run until the next run makes a new dump. The files stay as
                # they are, since the disk may be full.
                self.write_record(replace(state.record, phase="stopped", counts={}, files={}))
                self.start(state)
            raise

    def read_state(self) -> CompactState:
        node, own, record = self.node, self.settings, self.read_record()
        units = units_reading([CEILOMETER_CONF], get_family(node).name)
        script = sh(_FIND_SPACE, f"{own.dump}/{own.database}", own.data, *units, label="read the disk of the dump")
        found = [line.partition(" ")[::2] for line in node.read(script).lines]
        if record.phase in {"", "stopped"} and ("unknown-data", "") in found:
            raise RefusedError(
                f"{node.name}: MongoDB runs here, but its data is not in {own.data}. Set ceilometer.mongodb.data, so that the"
                " dump does not go to the same disk."
            )
        is_verified = record.phase in {"verified", "dropping", "restoring"}
        return CompactState(
            counts=count_collections(self.database),
            data_size=int(self.database.read({"dbStats": 1})["dataSize"]),
            running=tuple(value for name, value in found if name == "running"),
            free_space=int(dict(found)["free"]),
            same_disk=("same-disk", "") in found,
            record=record,
            intact=self.read_checksums() == dict(record.files) if is_verified else None,
        )

    def read_disk_usage(self) -> int:
        stats = self.database.read({"dbStats": 1})
        return int(stats["storageSize"]) + int(stats["indexSize"])

    def read_checksums(self) -> dict[str, str]:
        """Return the files of the dump with their SHA-256."""
        script = sh(_CHECKSUMS, self.settings.dump, label="checksums of the dump")
        lines = self.node.read(script, exit_codes=None, timeout=_TIMEOUT).lines
        return {path: checksum for checksum, path in (line.split(maxsplit=1) for line in lines)}

    def read_record(self) -> CompactRecord:
        """Read the record. That of a finished run counts only while the database has little unused space."""
        record = parse_record(self.node.read_file(f"{self.settings.dump}/{RECORD_FILE}"), self.settings.database)
        if record.phase == "finished" and read_unused_share(self.database) > _LITTLE_UNUSED:
            return CompactRecord(record.database)
        return record

    def write_record(self, record: CompactRecord) -> None:
        self.node.write_file(f"{self.settings.dump}/{RECORD_FILE}", format_record(record), mode="0600")

    def finish_without_drop(self, state: CompactState) -> None:
        """Restart the stopped services. The dump is verified, and the operator did not ask for the drop."""
        if state.record.phase != "verified":
            raise RefusedError("An earlier run began to drop the database. Run again with drop=yes to restore it.")
        if state.record.services:
            # The services write new documents, which the dump does not have, even if the numbers match by chance.
            self.write_record(replace(state.record, phase="stopped"))
        self.start(state)

    def stop(self, state: CompactState) -> None:
        self.node.make_directory(self.settings.dump, mode="0700")
        self.write_record(record_stop(state.record, state.running))
        for unit in state.running:
            system.service(self.node.task, unit=unit, state="stopped")

    def start(self, state: CompactState) -> None:
        for unit in state.record.services:
            system.service(self.node.task, unit=unit, state="started")

    def dump(self, state: CompactState) -> None:
        node, own = self.node, self.settings
        record = replace(state.record, phase="stopped", counts={}, files={})
        self.write_record(record)
        node.change("rm", "-rf", "--", f"{own.dump}/{own.database}", description="remove an outdated dump")
        description = f"dump {own.database} to {own.dump}"
        node.change(*dump_command(own), stdin=_password(own), timeout=_TIMEOUT, description=description)
        node.change("sync", "-f", own.dump, idempotent=True)
        self.write_record(replace(record, phase="dumped"))

    def verify(self, state: CompactState) -> None:
        node, own = self.node, self.settings
        script = sh(_COUNT_DUMP, own.dump, own.database, label="read the dump back")
        dumped, counts = parse_dump_counts(node.read(script, timeout=_TIMEOUT).stdout), count_collections(self.database)
        ttl = node.read(sh(_TTL_COLLECTIONS, own.dump, own.database, label="find collections with a time to live")).lines
        record = replace(state.record, ttl_collections=tuple(ttl))
        check_dump(record, dumped, counts)
        dumped = {name: dumped[name] for name in counts}
        self.write_record(replace(record, phase="verified", counts=dumped, files=self.read_checksums()))

    def drop(self, state: CompactState) -> None:
        own = self.settings
        self.write_record(replace(state.record, phase="dropping"))
        removed = [f"{name}: {count} documents" for name, count in state.counts.items()]
        description = f"drop {own.database}, which was dumped to {own.dump}"
        self.database.change({"dropDatabase": 1}, description=description, diff=format_diff(own.database, removed=removed))

    def restore(self, state: CompactState) -> None:
        own = self.settings
        self.write_record(replace(state.record, phase="restoring"))
        description = f"restore {own.database} from {own.dump}"
        self.node.change(*restore_command(own), stdin=_password(own), timeout=_TIMEOUT, description=description)
        restored = count_collections(self.database)
        if state.record.mismatches(restored):
            raise RefusedError(
                f"mongorestore succeeded, but the database has {restored} documents instead of {dict(state.record.counts)}. The"
                f" dump is still in {own.dump}."
            )
        self.write_record(replace(state.record, phase="restored"))

    def describe_steps(self, step: Step, *, drop: bool) -> None:
        """Report all remaining steps in a dry run."""
        last = STEPS.index("start" if drop else "verify")
        for one in STEPS[STEPS.index(step) : last + 1]:
            self.node.change("true", description=f"{one} ({self.settings.database}, dump in {self.settings.dump})")


def dump_command(own: MongoSettings) -> tuple[str, ...]:
    """Return the command mongodump(1). It reads a password from stdin."""
    return ("mongodump", *_login_options(own), "--db", own.database, "--out", own.dump)


def restore_command(own: MongoSettings) -> tuple[str, ...]:
    """Return the command mongorestore(1). `--drop` removes each collection that an interrupted restore left."""
    return ("mongorestore", *_login_options(own), "--drop", "--db", own.database, f"{own.dump}/{own.database}")


def _login_options(own: MongoSettings) -> tuple[str, ...]:
    login = ("--username", own.username, "--authenticationDatabase", "admin") if own.username else ()
    return ("--host", own.server or "localhost", "--port", str(own.port), *login)


def _password(own: MongoSettings) -> Secret | None:
    return own.password if own.username else None


def parse_dump_counts(text: str) -> dict[str, int]:
    """Parse the output of count_dump.sh to collections with their number of documents.

    Raises:
        RefusedError: bsondump did not report a number.
    """
    counts = {}
    for line in text.splitlines():
        count, _, file = line.partition(" ")
        if not re.fullmatch(r"\d+", count):
            raise RefusedError(f"bsondump did not report the number of documents in {file}. The dump is not verified.")
        counts[file.removesuffix(".bson")] = int(count)
    return counts
