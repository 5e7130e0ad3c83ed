"""Ask the operator in the terminal, for `--ask` and for the questions of chains."""

import select
import signal
import sys
from collections.abc import Callable

from nornir_stack.changes.log import Change
from nornir_stack.execution.consent import Answer

_YES = frozenset({"y", "yes"})


def has_terminal() -> bool:
    return all(stream and stream.isatty() for stream in (sys.stdin, sys.stderr))


def agrees(question: str) -> bool:
    """Ask on the terminal. Ctrl-C ends the wait, and then has its usual effect."""
    handler = signal.signal(signal.SIGINT, signal.default_int_handler)  # that of a run would continue to wait
    try:
        return _read_answer(f"{question} Type 'yes': ") in _YES
    except KeyboardInterrupt:
        signal.signal(signal.SIGINT, handler)
        signal.raise_signal(signal.SIGINT)
        return False
    finally:
        signal.signal(signal.SIGINT, handler)


def ask_again(host: str, change: Change, is_interrupted: Callable[[], bool]) -> Answer:
    """Ask about a change that the dry run could not see."""
    lines = [f"The dry run did not show this change on {host}:", f"  {change.description}"]
    lines += [f"      {line}" for line in change.diff.splitlines()]
    lines.append("Type 'yes' to make it, or 'all' to make all further changes without a question: ")
    word = _read_answer("\n".join(lines), is_interrupted)
    if word == "all":
        return Answer.ALL
    return Answer.YES if word in _YES else Answer.NO


def _read_answer(prompt: str, is_interrupted: Callable[[], bool] = lambda: False) -> str:
    sys.stderr.write(f"\n{prompt}")
    sys.stderr.flush()
    while not select.select([sys.stdin], [], [], 0.1)[0]:  # a blocking read would miss a signal that came just before it
        if is_interrupted():
            return ""
    return sys.stdin.readline().strip().lower()
