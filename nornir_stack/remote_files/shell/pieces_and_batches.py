"""Send many commands for files as one, so that they share their round trips."""

import secrets
import shlex
from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from typing import NamedTuple

from nornir_stack.commands import Command, Output, sh
from nornir_stack.secret import reveal

# What one command sends or receives. Both ends have it in their memory, and a smaller piece would waste more time in round trips.
PIECE_BYTES = 8 << 20
_MAX_ITEMS = 200  # their paths must fit into the 2 MiB that Linux allows for the arguments of a program
# Each argument is a quoted call. `set -e` has no effect in a function on the left of `||`, so the exit code is tested apart.
_RUN_CALLS = """
mark=$1
shift
for call; do
    eval "$call"
    code=$?
    [ "$code" = 0 ] || exit "$code"
    printf %s "$mark"
done
"""


class Step(NamedTuple):
    """A command, and the files that it changes."""

    command: Command
    paths: Sequence[str]


def in_batches[T](items: Iterable[T], size_of: Callable[[T], int]) -> Iterator[list[T]]:
    """Divide items in their order, so that a batch has at most PIECE_BYTES, or only one item."""
    batch: list[T] = []
    total = 0
    for item in items:
        size = size_of(item)
        if batch and (total + size > PIECE_BYTES or len(batch) == _MAX_ITEMS):
            yield batch
            batch, total = [], 0
        batch.append(item)
        total += size
    if batch:
        yield batch


def run_together(commands: Sequence[Command], run: Callable[[Command], Output]) -> list[Output]:
    """Run commands of `sh` in their order, and return their outputs. A command that fails is the last one.

    A command that has stdin must read exactly its bytes, because those of the next command follow.
    """
    if len(commands) == 1:
        return [run(commands[0])]
    mark = secrets.token_hex(16)
    output = run(_combine(commands, mark))
    *complete, rest = output.out.split(mark.encode())
    outputs = [Output(command, 0, out, b"", 0.0) for command, out in zip(commands, complete, strict=False)]
    if not output.ok:
        failed = commands[min(len(complete), len(commands) - 1)]
        outputs.append(replace(output, command=failed, out=rest))
    return outputs


def _combine(commands: Sequence[Command], mark: str) -> Command:
    functions: dict[str, str] = {}
    calls, inputs = [], []
    for command in commands:
        _, _, script, _, *values = command.argv
        name = functions.setdefault(script, f"script{len(functions)}")
        call = shlex.join([name, *values])
        stdin = reveal(command.stdin)
        calls.append(call if stdin else f"{call} </dev/null")
        inputs.append(stdin)
    definitions = "".join(f"{name}() (\n{script}\n)\n" for script, name in functions.items())
    label = f"{commands[0].line}, and {len(commands) - 1} more"
    batch = sh(definitions + _RUN_CALLS, mark, *calls, stdin=b"".join(inputs), label=label, secret_output=True)
    return replace(batch, max_output=None)  # the callers limit what they read
