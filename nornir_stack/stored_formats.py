"""The versions of files that a later run reads. docs/reference/formats.md lists these files.

    NOTE = StoredFormat("the note of an outage", version=1)
    text = NOTE.format_json({"vms": ["control"]})
    note = NOTE.parse_json(text, where="/var/lib/nornir-stack/outage.json")

Raise the version if an earlier release would misread the file, and keep reading all earlier versions.
"""

import json
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from nornir_stack.errors import LaterFormatError

_KEY = "format"
_FIRST_LINE = re.compile(rf"(?:# )?{_KEY} (\d+)(?:\n|\Z)", re.ASCII)
_UNMARKED = 1  # release 0.1.0 wrote most files without a version


@dataclass(frozen=True)
class StoredFormat:
    """A kind of stored file. JSON has its version in the key `format`, and other text in a first line such as `format 1`.

    Attributes:
        name: What the file is, for messages.
        version: The version that this release writes. It is also the latest one that it reads.
    """

    name: str
    version: int = _UNMARKED

    def check_version(self, version: object, *, where: str) -> None:
        """Check that this release can read a version. `where` is the path of the file, or another name for it.

        Raises:
            LaterFormatError: A later release wrote the file.
            ValueError: The value is not a version, so the file is damaged.
        """
        if type(version) is not int or version < _UNMARKED:
            raise ValueError(f"{version!r} is not the version of a format")
        if version > self.version:
            raise LaterFormatError(
                f"{where}: {self.name} has format {version}, but this release of nornir-stack reads only up to format"
                f" {self.version}. Install the release that wrote it, or a later one."
            )

    def format_json(self, fields: Mapping[str, Any], *, indent: int | None = 1) -> str:
        """Return the fields and the version as JSON, with a line end. Without `indent`, this is one line."""
        return json.dumps({_KEY: self.version, **fields}, indent=indent) + "\n"

    def parse_json(self, text: str, *, where: str) -> dict[str, Any]:
        """Return the fields of a JSON object, without its version.

        Raises:
            LaterFormatError: A later release wrote the file.
            ValueError: The file is damaged.
        """
        fields = json.loads(text)
        if not isinstance(fields, dict):
            raise ValueError("the text is not a JSON object")  # noqa: TRY004  as for any other damage
        self.check_version(fields.pop(_KEY, _UNMARKED), where=where)
        return fields

    def format_text(self, text: str, *, as_comment: bool = False) -> str:
        """Return a text below the line with the version. `as_comment` is for files that other programs read too."""
        return f"{'# ' if as_comment else ''}{_KEY} {self.version}\n{text}"

    def parse_text(self, text: str, *, where: str) -> str:
        """Return a text without the line with its version.

        Raises:
            LaterFormatError: A later release wrote the file.
            ValueError: The line is damaged.
        """
        first_line = _FIRST_LINE.match(text)
        if first_line is None:
            return text
        self.check_version(int(first_line[1]), where=where)
        return text[first_line.end() :]
