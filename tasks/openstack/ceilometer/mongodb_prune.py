"""The samples of an old Ceilometer in MongoDB: their size and growth, and the removal of old ones."""

from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import Any

from nornir.core.inventory import Host
from nornir.core.task import Task

from nornir_stack import DatabaseError, MongoClient, Node, RefusedError, Result, parses_arguments, settings_of
from nornir_stack.tasks.openstack.ceilometer.settings import CeilometerSettings, MongoSettings
from nornir_stack.text import format_diff, parse_cutoff

# Ceilometer's collections whose documents have a timestamp.
DATED = ("meter", "event", "alarm_history")
_WEEK = 7
_NO_SUCH_COMMAND = 59


@dataclass(frozen=True)
class DatabaseSize:
    """Sizes in bytes.

    Attributes:
        data: Uncompressed documents. A dump needs this space.
        storage: Space of the documents on the disk.
        indexes: Space of the indexes on the disk.
        counts: Collection to its number of documents.
        oldest: Day of the oldest sample.
        per_day: Growth per day, by the last week.
        disk_free: Free space on the server's disk. None: the server does not report it.
    """

    data: int
    storage: int
    indexes: int
    counts: dict[str, int]
    oldest: str = ""
    per_day: int = 0
    disk_free: int | None = None

    @property
    def full_in(self) -> float | None:
        """Days until the disk is full."""
        return round(self.disk_free / self.per_day, 1) if self.per_day and self.disk_free is not None else None


def ceilometer_database(node: Node) -> MongoClient:
    """Return a client for the database in `ceilometer: mongodb`."""
    own = mongodb_settings(node.host)
    options = {"server": own.server, "port": own.port, "username": own.username, "password": own.password}
    return MongoClient(node, own.database, **{name: value for name, value in options.items() if value is not None})


def mongodb_settings(host: Host) -> MongoSettings:
    return settings_of(host, CeilometerSettings).mongodb


def mongodb_size(task: Task) -> Result[DatabaseSize]:
    """Read the size of the samples, their growth, and for how many days the disk has space."""
    node = Node(task)
    return node.result(read_size(ceilometer_database(node), datetime.now(UTC)))


@parses_arguments
def prune_mongodb(task: Task, *, before: str) -> Result[dict[str, int]]:
    """Delete old samples, events and changes of alarms.

    The task deletes one day at a time, the oldest first, so other clients never wait long for a lock. After an interruption, run it
    again. Deleted documents free no disk space: see ceilometer.compact_mongodb.

    Args:
        task: Nornir's task.
        before: Delete what is older than this time in UTC, such as `2016-03-18T19:30:07Z`, or than this age, such as `90d`.

    Returns:
        Collection to its number of deleted documents.
    """
    now = datetime.now(UTC)
    cutoff = parse_cutoff(before, now)
    node = Node(task)
    database = ceilometer_database(node)
    names = _list_collections(database)
    _require_collections(database, names)
    return node.result({name: _prune(database, name, cutoff, dry_run=node.dry_run) for name in DATED if name in names})


def _require_collections(database: MongoClient, names: list[str]) -> None:
    if not names:
        raise RefusedError(f"The database {database.database} is empty or does not exist. Check ceilometer.mongodb.database.")


def read_size(database: MongoClient, now: datetime) -> DatabaseSize:
    """Read the sizes.

    Raises:
        RefusedError: The database is empty.
    """
    names = _list_collections(database)
    _require_collections(database, names)
    stats = database.read({"dbStats": 1})
    counts = {name: count_documents(database, name) for name in names}
    oldest = _read_oldest(database, "meter") if "meter" in counts else None
    per_day = 0
    if counts.get("meter"):
        week = count_documents(database, "meter", {"timestamp": {"$gte": now - timedelta(days=_WEEK)}})
        per_day = int(week / _WEEK * int(stats["storageSize"]) / max(sum(counts.values()), 1))
    return DatabaseSize(
        data=int(stats["dataSize"]),
        storage=int(stats["storageSize"]),
        indexes=int(stats["indexSize"]),
        counts=counts,
        oldest=f"{oldest:%Y-%m-%d}" if oldest else "",
        per_day=per_day,
        disk_free=int(stats["fsTotalSize"] - stats["fsUsedSize"]) if "fsTotalSize" in stats else None,
    )


def read_unused_share(database: MongoClient) -> float:
    """Return which share of the collections' disk space has no documents. It is 1 if the server does not report it (MMAPv1)."""
    stats = [database.read({"collStats": name}) for name in _list_collections(database)]
    if not all("wiredTiger" in each for each in stats):
        return 1.0
    unused = sum(int(each["wiredTiger"]["block-manager"]["file bytes available for reuse"]) for each in stats)
    return unused / max(sum(int(each["storageSize"]) for each in stats), 1)


def count_documents(database: MongoClient, name: str, query: dict[str, Any] | None = None) -> int:
    """Count documents exactly. The server's own estimate is wrong after a crash."""
    pipeline = [{"$match": query or {}}, {"$group": {"_id": None, "n": {"$sum": 1}}}]
    batch = database.read({"aggregate": name, "pipeline": pipeline, "cursor": {}})["cursor"]["firstBatch"]
    return int(batch[0]["n"]) if batch else 0


def count_collections(database: MongoClient) -> dict[str, int]:
    """Return each collection with its number of documents."""
    return {name: count_documents(database, name) for name in _list_collections(database)}


def _list_collections(database: MongoClient) -> list[str]:
    try:
        answer = database.read({"listCollections": 1, "nameOnly": True, "cursor": {"batchSize": 1000}})
        names = [row["name"] for row in answer["cursor"]["firstBatch"]]
    except DatabaseError as error:
        if error.code != _NO_SUCH_COMMAND and "no such cmd" not in str(error):
            raise
        names = _list_collections_of_2_6(database)
    return sorted(name for name in names if not name.startswith("system."))


def _list_collections_of_2_6(database: MongoClient) -> list[str]:
    """List collections of a server before MongoDB 3.0. They are documents with the database's name in front.

    So are indexes, such as `meter.$_id_`.
    """
    pipeline: list[dict[str, Any]] = [{"$match": {}}]
    answer = database.read({"aggregate": "system.namespaces", "pipeline": pipeline, "cursor": {"batchSize": 1000}})
    names = [row["name"].partition(".")[2] for row in answer["cursor"]["firstBatch"]]
    return [name for name in names if "$" not in name]


def _read_oldest(database: MongoClient, name: str) -> datetime | None:
    # The command `find` exists since MongoDB 3.2.
    pipeline = [{"$sort": {"timestamp": 1}}, {"$limit": 1}, {"$project": {"timestamp": 1}}]
    answer = database.read({"aggregate": name, "pipeline": pipeline, "cursor": {}}, ignore_pending=True)
    batch = answer["cursor"]["firstBatch"]
    found = batch[0].get("timestamp") if batch else None
    return found.replace(tzinfo=UTC) if isinstance(found, datetime) else None


def _prune(database: MongoClient, name: str, cutoff: datetime, *, dry_run: bool) -> int:
    """Delete the documents of one day after the other. A dry run reports all days as one change."""
    old = database.read({"count": name, "query": {"timestamp": {"$lt": cutoff}}}, ignore_pending=True)["n"]
    oldest = _read_oldest(database, name) if old else None
    if oldest is None:
        return 0
    deleted, day = 0, oldest
    diff = format_diff(f"{database.database}.{name}", removed=[f"{old} documents older than {cutoff:%Y-%m-%dT%H:%M:%SZ}"])
    while day < cutoff:
        day = cutoff if dry_run else min(day + timedelta(days=1), cutoff)
        answer = database.change(
            {"delete": name, "deletes": [{"q": {"timestamp": {"$lt": day}}, "limit": 0}]},
            description=f"delete documents of {name} older than {day:%Y-%m-%dT%H:%M:%SZ}",
            diff="" if deleted else diff,
            idempotent=True,
        )
        if answer is None:
            return int(old)  # a dry run
        deleted += int(answer.get("n", 0))
    return deleted
