"""Turn the output of a running command into lines without secrets."""

import codecs
from collections import deque
from collections.abc import Callable
from dataclasses import replace

from nornir_stack.commands import Output
from nornir_stack.redaction.masking import LineRedactor, redact

_MAX_LINE = 1 << 20  # characters. A longer line is passed in parts
_HELD_BACK = 1 << 16  # of such a line, because a secret may be incomplete there
_KEPT_LINES, _KEPT_LENGTH = 20, 2000  # of each stream, for errors


class OutputLines:
    """Calls `on_line` for each line of stdout and stderr, in whatever pieces they arrive."""

    def __init__(self, on_line: Callable[[str], object]) -> None:
        self._streams = (_Stream(on_line), _Stream(on_line))

    def add(self, data: bytes, stderr: bool) -> None:
        """Add a piece of a stream."""
        self._streams[stderr].add(data)

    def finish(self, output: Output) -> Output:
        """Pass the last lines, which have no line end. Return the output with the end of each stream."""
        out, err = (stream.finish() for stream in self._streams)
        return replace(output, out=out, err=err)


class _Stream:
    def __init__(self, on_line: Callable[[str], object]) -> None:
        self._on_line = on_line
        self._decoder = codecs.getincrementaldecoder("utf-8")("replace")
        self._redactor = LineRedactor()
        self._rest = ""
        self._last_lines: deque[str] = deque(maxlen=_KEPT_LINES)

    def add(self, data: bytes) -> None:
        *lines, self._rest = (self._rest + self._decoder.decode(data)).split("\n")
        for line in lines:
            self._pass(line)
        if len(self._rest) > _MAX_LINE:
            hidden = redact(self._rest)
            self._rest = hidden[-_HELD_BACK:]
            self._pass(hidden[:-_HELD_BACK])

    def finish(self) -> bytes:
        if rest := self._rest + self._decoder.decode(b"", final=True):
            self._pass(rest)
        return "\n".join(self._last_lines).encode()

    def _pass(self, line: str) -> None:
        shown = self._redactor.redact(redact(line.removesuffix("\r")))
        self._last_lines.append(shown[-_KEPT_LENGTH:])
        self._on_line(shown)
