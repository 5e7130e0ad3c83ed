"""Texts for people, and the tokens that confirm a change."""

import pytest

from nornir_stack.errors import RefusedError
from nornir_stack.text import confirmation_token, require_confirmation


def test_token_confirms_only_what_was_shown() -> None:
    """Another question, or one line more or less, gives a different token."""
    question, lines = "This deletes:", ["disk a", "disk b"]
    token = confirmation_token([question, *lines])
    require_confirmation(token, question, lines)
    for changed in (lines[:1], [*lines, "disk c"], []):
        with pytest.raises(RefusedError):
            require_confirmation(token, question, changed)


def test_refusal_shows_everything_and_the_token() -> None:
    """The operator can copy the token from the error."""
    with pytest.raises(RefusedError, match=r"(?s)This deletes:\n  disk a\n.*confirm=[0-9a-f]{8}$"):
        require_confirmation("", "This deletes:", ["disk a"])
