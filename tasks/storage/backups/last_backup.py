"""The record of the last backup of a cloud. `site.backup` writes it on each host, and `maintenance.check_health` reads it."""

from dataclasses import dataclass

from nornir_stack.stored_formats import StoredFormat

LAST_BACKUP = "/var/lib/nornir-stack/last-site-backup"
_FORMAT = StoredFormat("the record of the last backup")
ELSEWHERE, ON_THE_MACHINE = "elsewhere", "on-the-machine"


@dataclass(frozen=True)
class LastBackup:
    """The last complete backup of the cloud. `time` is in seconds since 1970, or 0 if there is none."""

    time: int = 0
    is_elsewhere: bool = False
    store: str = ""
    label: str = ""

    def format_record(self) -> str:
        """Return the content of the record. The time is that of its file."""
        place = ELSEWHERE if self.is_elsewhere else ON_THE_MACHINE
        return _FORMAT.format_text(f"{place} {self.store}\n{self.label}\n")


def parse_record(text: str) -> LastBackup:
    """Parse the content of the record. Release 0.1.0 wrote no label."""
    first, _, label = _FORMAT.parse_text(text, where=LAST_BACKUP).strip().partition("\n")
    place, _, store = first.partition(" ")
    return LastBackup(is_elsewhere=place == ELSEWHERE, store=store, label=label)
