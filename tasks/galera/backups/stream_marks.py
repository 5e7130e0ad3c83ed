"""Read how far the members have copied their binary logs to a store. stream_binlogs.sh writes these marks."""

import hashlib
from collections.abc import Iterable
from dataclasses import dataclass

from nornir_stack import LaterFormatError
from nornir_stack.stored_formats import StoredFormat

STREAM_FORMAT = StoredFormat("the stream", version=2)  # 1 had only a time, and its parts had no checksums


@dataclass(frozen=True)
class Stream:
    """The binary logs that one member has copied after a backup.

    Attributes:
        label: The backup.
        member: Its name, or '' for the member of the backup.
        time: All commits before this time are in the store. 0 before the first complete copy.
        position: So are all commits up to this seqno. -1 if it is unknown.
        log: The binary log in which the copy ends, after `offset` bytes.
        parts: The number of its files. They have `size` bytes together.
        problem: Why the stream does not have all that it was given, or ''.
    """

    label: str
    member: str = ""
    time: int = 0
    position: int = -1
    log: str = ""
    offset: int = 0
    parts: int = 0
    size: int = 0
    problem: str = ""

    @property
    def folder(self) -> str:
        """The folder of its parts, relative to that of the cluster."""
        return f"{self.label}/stream/parts.{self.member}" if self.member else f"{self.label}/stream/parts"


def parse_streams(marks: Iterable[str], folders: Iterable[str]) -> tuple[Stream, ...]:
    """Parse lines of print_backups.sh.

    Args:
        marks: The label, the name of a file `until`, and its text.
        folders: The label, and the name of a folder with parts.
    """
    streams = {}
    for line in folders:
        label, name = line.split(" ", 1)
        member = name.partition(".")[2]
        streams[label, member] = Stream(label, member, problem=f"{label}/stream/{name.replace('parts', 'until', 1)} is missing")
    for line in marks:
        label, name, *words = line.split()
        member = name.partition(".")[2]
        path = f"{label}/stream/{name}"
        try:
            streams[label, member] = _parse_mark(path, label, member, words)
        except LaterFormatError as error:
            streams[label, member] = Stream(label, member, problem=str(error).removesuffix("."))
        except ValueError:
            streams[label, member] = Stream(label, member, problem=f"{path} is damaged")
    return tuple(streams[key] for key in sorted(streams))


def _parse_mark(path: str, label: str, member: str, words: list[str]) -> Stream:
    match words:
        case ["stream", version, *_, checksum]:
            STREAM_FORMAT.check_version(int(version), where=path)
            _, _, named, time, position, log, offset, parts, size, _ = words
            text = " ".join(words[:-1]) + "\n"
            if named == label and checksum == hashlib.sha256(text.encode()).hexdigest():
                return Stream(label, member, int(time), int(position), log, int(offset), int(parts), int(size))
        case ["streamed", named, time] | ["standby", named, _, time] if named == label and len(time) == len("1795000000"):
            return Stream(label, member, int(time))
    raise ValueError(path)
