"""Values that settings accept, and the programs that read them from our files. A value must come back as it was written."""

from __future__ import annotations

import re
import subprocess
from typing import TYPE_CHECKING, Any, get_args

from hypothesis import strategies as st
from pydantic import TypeAdapter, ValidationError

if TYPE_CHECKING:
    from hypothesis.strategies import SearchStrategy

_LOOKAHEAD = re.compile(r"\(\?[=!](?:[^()]|\((?:[^()]|\([^()]*\))*\))*\)")


def accepted(kind: Any) -> SearchStrategy[str]:
    """Generate text that a type of the settings accepts, from its pattern. The loader refuses all other text."""
    adapter = TypeAdapter(kind)
    pattern = next(one.pattern for one in reversed(get_args(kind)) if hasattr(one, "pattern") and isinstance(one.pattern, str))

    def is_valid(value: str) -> bool:
        try:
            return bool(adapter.validate_python(value) == value)
        except ValidationError:
            return False

    return st.from_regex(re.compile(_LOOKAHEAD.sub("", pattern), re.ASCII), fullmatch=True).filter(is_valid)


def read(*command: str, stdin: str = "") -> str:
    """Run a program and return its output with its errors. Raises AssertionError if the program fails."""
    done = subprocess.run(command, input=stdin, text=True, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, check=False)
    assert done.returncode == 0, done.stdout
    return done.stdout
