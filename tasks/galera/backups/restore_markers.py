"""The files on a member that tell how far a restore is."""

from dataclasses import asdict, dataclass

from nornir_stack import RefusedError, Survey
from nornir_stack.stored_formats import StoredFormat
from nornir_stack.tasks.galera.planning.member import Member

PLACED = "/var/lib/nornir-stack/galera-restored.json"
STAGED = "staged.json"
UNFINISHED_RESTORE = "/var/lib/nornir-stack/galera-restoring"
"""An empty file on all members, from their stop until they have the restored data. member/probe.sh looks for it."""
_FORMAT = StoredFormat("the marker of a restore", version=2)  # 1 had no number, and did not tell what was restored


@dataclass(frozen=True)
class RestoreMarker:
    """The state of a restore.

    Attributes:
        until: The target, as a text.
        former_uuids: The cluster UUIDs before the restore.
        old_data: The folder with the member's old data.
        uuid: The UUID of the restored cluster, or '' until the restore is complete.
        seqno: The position of the restored cluster at that moment.
        reached: The position and the time of the last restored transaction.
        log_ends: Where the binary logs of the members ended when they were replayed.
        events: The scheduled events that were enabled in the restored data.
        warnings: About the restored data.
    """

    backup: str
    until: str = ""
    former_uuids: tuple[str, ...] = ()
    old_data: str = ""
    uuid: str = ""
    seqno: int = -1
    reached: str = ""
    log_ends: tuple[str, ...] = ()
    events: tuple[str, ...] = ()
    warnings: tuple[str, ...] = ()

    def as_json(self) -> str:
        """Return the text of the file."""
        return _FORMAT.format_json(asdict(self))

    def is_for(self, backup: str, until: str) -> bool:
        """Return whether the marker is from this restore."""
        return (self.backup, self.until) == (backup, until)


def parse_marker(text: str | None, path: str) -> RestoreMarker | None:
    """Parse the text of a marker. Return None if there is none.

    Raises:
        RefusedError: The marker is damaged.
        LaterFormatError: A later release wrote it.
    """
    if text is None:
        return None
    try:
        data = _FORMAT.parse_json(text, where=path)
        for name in ("former_uuids", "log_ends", "events", "warnings"):
            data[name] = tuple(data.get(name, ()))
        return RestoreMarker(**data)
    except ValueError, TypeError:
        raise RefusedError(f"{path} is damaged. Delete it, and the next restore starts from the beginning.") from None


def unfinished_restore_problems(members: Survey[Member]) -> list[str]:
    """Return a problem if a restore was interrupted after it had begun to stop the members."""
    if not any(member.has_unfinished_restore for member in members.values()):
        return []
    restored = [host for host, member in members.items() if member.is_restoring and member.position.is_undefined]
    state = f"{restored[0]} has the data of an unfinished restore." if restored else "A restore is unfinished."
    give_up = "To give it up, name a member with the data that you want: galera.recover keep_data_of=MEMBER."
    return [f"{state} Run galera.restore again with the same parameters. {give_up}"]


def require_no_unfinished_restore(members: Survey[Member]) -> None:
    """Raise RefusedError if a restore was interrupted."""
    if problems := unfinished_restore_problems(members):
        raise RefusedError(problems[0])
