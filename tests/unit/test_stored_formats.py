"""The version of a stored file."""

import pytest

from nornir_stack import LaterFormatError
from nornir_stack.stored_formats import StoredFormat

NOTE, LATER_NOTE = StoredFormat("the note", version=2), StoredFormat("the note", version=3)
REFUSAL = "/srv/note: the note has format 3, but this release of nornir-stack reads only up to format 2"


def test_own_version() -> None:
    """A file opens with the content that it was given."""
    assert NOTE.parse_json(NOTE.format_json({"vms": ["a"]}), where="/srv/note") == {"vms": ["a"]}
    assert NOTE.parse_text(NOTE.format_text("a\nformat 9\n"), where="/srv/note") == "a\nformat 9\n"


def test_no_version() -> None:
    """A file without a version has the first one."""
    assert NOTE.parse_json('{"vms": []}', where="/srv/note") == {"vms": []}
    assert NOTE.parse_text("formatted 9\n", where="/srv/note") == "formatted 9\n"


def test_later_version() -> None:
    """The refusal names the file and both versions. Code that handles damage does not catch it."""
    with pytest.raises(LaterFormatError, match=REFUSAL):
        NOTE.parse_json(LATER_NOTE.format_json({}), where="/srv/note")
    with pytest.raises(LaterFormatError, match=REFUSAL):
        NOTE.parse_text(LATER_NOTE.format_text("").strip(), where="/srv/note")
    assert not issubclass(LaterFormatError, ValueError)


@pytest.mark.parametrize("text", ["", "{", "[]", '{"format": "1"}', '{"format": true}', '{"format": 0}', '{"format": null}'])
def test_damage(text: str) -> None:
    """Damage is not taken for a version."""
    with pytest.raises(ValueError, match=r"Expecting|is not"):
        NOTE.parse_json(text, where="/srv/note")
