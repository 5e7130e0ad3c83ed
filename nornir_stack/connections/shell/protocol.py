"""How a persistent POSIX shell runs commands, and how their output is found in its two streams.

The shell reads scripts from its stdin. It leads a session, or sudo does. A command runs in this session, so everything in it
that is younger than the command can be ended with the command, and what earlier commands left behind keeps running. An own
session for each command (setsid) would cost a third of a short command. Only two kinds of commands have their own session:
those with a long stdin, because helpers of the shell run next to them, and those of a shell with a terminal (sudo's use_pty).

The output ends with a mark. It contains a random number that the command cannot know, and needs no line end before it, so
output is binary-safe. The output begins where the last one ended. The caller therefore leaves a shell if something can still
write into its streams.

A connection can end in the middle of a script. Each script is one `{ ...; }`, which a shell reads completely before it runs any
part. No command starts before its stdin has arrived completely. So no half file is written, and no half dump is loaded. The
exception is a stdin of which any beginning is harmless (`Command.is_piece`), such as a piece of a file.
"""

import re
import secrets
import shlex
from collections.abc import Callable, Sequence

from nornir_stack.commands import read_script

# In bytes. Longer stdin does not pass the shell's parser, which in bash reads byte by byte. It waits in the memory of `tail`
# until it is complete. Shorter stdin is part of the script. This is less than a pipe holds, so a command that reads nothing
# cannot block.
INLINE_STDIN = 16 * 1024
PRELUDE = read_script("prelude.sh")

_NOT_PLAIN = re.compile(rb"[^ -~\n]|\\")
_END = re.compile(rb"(\d+) ([01])\n")


def nonce() -> str:
    """Return 128 random bits in hexadecimal."""
    return secrets.token_hex(16)


def command_script(argv: Sequence[str], stdin: bytes, mark: str, *, is_piece: bool = False) -> bytes:
    """Return the script that runs a command once.

    If `stdin` is longer than INLINE_STDIN, write it as soon as `Reply.began` is true, followed by `Reply.end_of_stdin`.
    """
    words = " ".join(map(shlex.quote, argv)).encode("utf-8", "surrogateescape")
    if len(stdin) > INLINE_STDIN:
        if is_piece:
            return b"{ _run_piece %s %s\n}\n" % (mark.encode(), words)
        return b"{ _run_streamed %s %d %s\n}\n" % (mark.encode(), len(stdin), words)
    call = b"( trap - $_signals; exec $_session %s )" % words
    given = b"printf %%b '%s' | %s" % (_escape(stdin), call) if stdin else call + b" </dev/null"
    return b"{ %s & _wait %s $!\n}\n" % (given, mark.encode())


def shell_script(script: str, mark: str, *args: str) -> bytes:
    """Return the script that runs our own `script` in the persistent shell itself, with `args` as $1, $2, ..."""
    body = f"set -- {shlex.join(args)}\n{script}".encode("utf-8", "surrogateescape")
    return b"{ { %s\n} </dev/null\n_end %s $? 0\n}\n" % (body, mark.encode())


def replace_shell_script(script: str, *args: str) -> bytes:
    """Return the script that runs `script` in the persistent shell itself, with its stdin. `script` ends with `exec`."""
    return f"{{ set -- {shlex.join(args)}\n{script}\n}}\n".encode("utf-8", "surrogateescape")


def _escape(data: bytes) -> bytes:
    """Escape data for `printf %b` in single quotes. Printable ASCII stays, everything else becomes octal."""
    return _NOT_PLAIN.sub(lambda found: b"\\0%03o" % found[0][0], data).replace(b"'", b"'\\''")


class Reply:
    """The output of one command, found in the two streams of a shell in whatever pieces they arrive.

    Args:
        mark: The mark in the command's script.
        streamed: The command has a long stdin, which it waits for. `began` then says when to write it.
        limit: The most bytes to keep. After more, `is_too_long` is true, and only the end of the command is looked for.
        sink: Gets the output as it arrives, with True for stderr. Then nothing is kept.
    """

    def __init__(
        self, mark: str, *, streamed: bool = False, limit: int | None = None, sink: Callable[[bytes, bool], None] | None = None
    ) -> None:
        self.limit = limit
        self._sink = sink
        self.is_too_long = False
        self._begin, self._end = f"{mark}b\n".encode(), f"{mark}e".encode()
        self.end_of_stdin = f"{mark}\n".encode()
        self._buffers = (bytearray(), bytearray())
        self._searched = [0, 0]
        self._ended = [False, False]
        self.began = not streamed
        self.exit_code = 0
        self.has_background_writers = False

    def feed(self, data: bytes, *, stderr: bool) -> bool:
        """Add a piece of stdout or stderr. Return whether both are complete."""
        if not self._ended[stderr]:
            self._buffers[stderr].extend(data)
            if stderr:
                self._seek_end_of_stderr()
            elif self.began or self._seek_begin():
                self._seek_end_of_stdout()
            if self._sink is None:
                self._limit_length()
            elif stderr or self.began:
                self._pass_on(self._sink, stderr=stderr)
        return all(self._ended)

    def _pass_on(self, sink: Callable[[bytes, bool], None], *, stderr: bool) -> None:
        """Pass what cannot be a part of the mark. A mark has no line end within it."""
        buffer = self._buffers[stderr]
        length = len(buffer) if self._ended[stderr] else max(self._searched[stderr], buffer.rfind(b"\n") + 1)
        if length:
            sink(bytes(buffer[:length]), stderr)
            del buffer[:length]
        self._searched[stderr] = 0

    def _limit_length(self) -> None:
        # What follows the searched part of a stream may be its mark.
        lengths = [len(self._buffers[stream]) if self._ended[stream] else self._searched[stream] for stream in (0, 1)]
        self.is_too_long |= self.limit is not None and sum(lengths) > self.limit
        if self.is_too_long:
            for buffer, length in zip(self._buffers, lengths, strict=True):
                del buffer[:length]
            self._searched = [0, 0]

    @property
    def out(self) -> bytes:
        return bytes(self._buffers[0])

    @property
    def err(self) -> bytes:
        return bytes(self._buffers[1])

    def _seek_begin(self) -> bool:
        at = self._buffers[0].find(self._begin)
        if at >= 0:
            self.began = True
            del self._buffers[0][: at + len(self._begin)]
        return self.began

    def _seek_end_of_stdout(self) -> None:
        """Search only what is new, so that the time grows linearly with the output."""
        buffer = self._buffers[0]
        at = buffer.find(self._end, self._searched[0])
        if at < 0:
            self._searched[0] = max(0, len(buffer) - len(self._end))
        elif found := _END.match(buffer, at + len(self._end)):
            self.exit_code, self.has_background_writers = int(found[1]), found[2] == b"1"
            self._cut(0, at)
        else:
            self._searched[0] = at

    def _seek_end_of_stderr(self) -> None:
        at = self._buffers[1].find(self._end, self._searched[1])
        if at >= 0:
            self._cut(1, at)
        else:
            self._searched[1] = max(0, len(self._buffers[1]) - len(self._end))

    def _cut(self, stream: int, at: int) -> None:
        del self._buffers[stream][at:]
        self._ended[stream] = True
