"""Decide the next step of `ceilometer.compact_mongodb`. No host is contacted here.

MongoDB keeps the disk space of deleted documents. `repairDatabase` needs the same space again, which a full disk does not have. So
the database is dumped, dropped and restored. It is only dropped if a verified dump has exactly its documents. After an
interruption, the next run continues from the state that it finds.
"""

from collections.abc import Mapping
from dataclasses import asdict, dataclass, field, replace
from typing import Literal

from nornir_stack import RefusedError, format_size
from nornir_stack.stored_formats import StoredFormat

type Step = Literal["stop", "dump", "verify", "drop", "restore", "start", "done"]
type Phase = Literal["", "stopped", "dumped", "verified", "dropping", "restoring", "restored", "finished"]
STEPS: tuple[Step, ...] = ("stop", "dump", "verify", "drop", "restore", "start")
RECORD_FILE = "compact.json"
_FORMAT = StoredFormat("the record of a compaction")

_RESERVE = 1 << 30
_DUMP_FACTOR = 1.05  # a dump's BSON files are slightly larger than the server's own size of the data


@dataclass(frozen=True)
class CompactRecord:
    """The progress, in a file next to the dump. It is written before each step whose result cannot be observed later.

    Attributes:
        database: Name of the database.
        phase: The last step that began or ended.
        services: Units that ran before.
        counts: Collection to its number of documents in the verified dump.
        files: File of the dump to its SHA-256.
        ttl_collections: Collections with a time to live. The server itself deletes their documents at any time.
    """

    database: str
    phase: Phase = ""
    services: tuple[str, ...] = ()
    counts: Mapping[str, int] = field(default_factory=dict)
    files: Mapping[str, str] = field(default_factory=dict)
    ttl_collections: tuple[str, ...] = ()

    def matches(self, name: str, count: int | None) -> bool:
        """Return whether a collection with this number of documents (None: no such collection) is the one in the dump."""
        dumped = self.counts.get(name)
        if count is None or dumped is None:
            return False
        return count == dumped or (count < dumped and name in self.ttl_collections)

    def mismatches(self, counts: Mapping[str, int]) -> list[str]:
        """Return the collections that differ from those in the dump."""
        return sorted(name for name in {*self.counts, *counts} if not self.matches(name, counts.get(name)))


@dataclass(frozen=True)
class CompactState:
    """The current state.

    Attributes:
        counts: Collection to its number of documents.
        data_size: Bytes of the documents.
        running: Running units that write to the database.
        free_space: Free bytes for the dump. The space of an earlier dump counts as free.
        same_disk: The dump would be on the disk of the data.
        record: The record next to the dump.
        intact: The files of the dump match the record. None: not checked.
    """

    counts: Mapping[str, int]
    data_size: int
    running: tuple[str, ...]
    free_space: int
    same_disk: bool
    record: CompactRecord
    intact: bool | None = None


def next_step(state: CompactState) -> Step:
    """Return the next step.

    Raises:
        RefusedError: Any step could lose data, or the dump has no space.
    """
    record = state.record
    if record.phase in {"dropping", "restoring", "restored", "finished"}:
        return _next_step_after_drop(state)
    if not state.counts:
        raise RefusedError(
            f"The database {record.database} is empty or does not exist, and it has not been dumped. Nothing was changed."
        )
    if record.phase in {"", "stopped"}:
        check_dump_space(state)
    if state.running or record.phase == "":
        return "stop"
    if record.phase == "stopped":
        return "dump"
    if record.phase == "dumped":
        return "verify"
    # The dump is verified. Documents that came later are not in it.
    if state.intact is False or record.mismatches(state.counts):
        return "dump"
    return "drop"


def _next_step_after_drop(state: CompactState) -> Step:
    record = state.record
    if record.phase == "finished":
        return "done"
    if record.phase == "restored":
        # Services may have run since, so new documents are normal, but missing ones are not.
        _refuse_missing_documents(state)
        return "start"
    if state.running:
        return "stop"
    if state.intact is False:
        raise RefusedError(
            f"The dump changed after its verification, and the database {record.database} may have been dropped. Keep both, and"
            f" compare the files with {RECORD_FILE}."
        )
    _refuse_new_documents(state)
    # If the database is still complete, the drop did not run or its answer was lost. The dump has all documents, so the drop is
    # repeated.
    return "drop" if record.phase == "dropping" and state.counts else "restore"


def _refuse_new_documents(state: CompactState) -> None:
    names = sorted(name for name, count in state.counts.items() if count > state.record.counts.get(name, -1))
    if names:
        raise RefusedError(
            f"{', '.join(names)}: more documents than in the verified dump. Another client wrote to the database. Nothing is"
            " dropped."
        )


def _refuse_missing_documents(state: CompactState) -> None:
    record = state.record
    names = [name for name in record.mismatches(state.counts) if state.counts.get(name, 0) < record.counts.get(name, 0)]
    if names:
        raise RefusedError(
            f"{', '.join(names)}: fewer documents than in the last dump. If samples were deleted since, remove the dump and"
            f" {RECORD_FILE}, and run this again. Otherwise restore the database from the dump by hand."
        )


def record_stop(record: CompactRecord, running: tuple[str, ...]) -> CompactRecord:
    """Return the record before these services stop. They wrote until now, so an earlier dump is outdated."""
    dropped = record.phase in {"dropping", "restoring", "restored"}
    services = tuple(dict.fromkeys((*record.services, *running)))
    return replace(record, services=services, phase=record.phase if dropped else "stopped")


def check_dump_space(state: CompactState) -> None:
    """Raise RefusedError if the dump does not fit, or would be on the disk of the data."""
    needed = int(state.data_size * _DUMP_FACTOR) + _RESERVE
    if state.same_disk:
        raise RefusedError(
            "The dump would be on the disk of the data. Set ceilometer.mongodb.dump to a folder on another disk."
        )
    if state.free_space < needed:
        raise RefusedError(
            f"The dump needs up to {format_size(needed)}, but only {format_size(state.free_space)} are free there."
            " Set ceilometer.mongodb.dump to a folder on another disk."
        )


def check_dump(record: CompactRecord, dumped: Mapping[str, int], counts: Mapping[str, int]) -> None:
    """Raise RefusedError if the dump does not have all documents of the database."""
    dump = replace(record, counts=dumped)
    missing = sorted(name for name, count in counts.items() if not dump.matches(name, count))
    if missing:
        listed = ", ".join(f"{name}: {dumped.get(name, 'none')} of {counts[name]}" for name in missing)
        raise RefusedError(f"The dump of {record.database} is not complete ({listed}). Nothing is dropped. Run this again.")


def format_record(record: CompactRecord) -> str:
    return _FORMAT.format_json(asdict(record))


def parse_record(text: str | None, database: str) -> CompactRecord:
    """Parse the record, or return a new one if the file does not exist.

    Raises:
        RefusedError: The file is damaged, or belongs to another database.
    """
    if not text:
        return CompactRecord(database)
    try:
        data = _FORMAT.parse_json(text, where=RECORD_FILE)
        record = CompactRecord(
            **{**data, "services": tuple(data["services"]), "ttl_collections": tuple(data["ttl_collections"])}
        )
    except ValueError, TypeError, KeyError:
        raise RefusedError(
            f"{RECORD_FILE} next to the dump is damaged. If you do not need the dump, remove the file."
        ) from None
    if record.database != database:
        raise RefusedError(f"The folder has a dump of {record.database}. Set ceilometer.mongodb.dump to another folder.")
    return record
