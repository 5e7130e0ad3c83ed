"""The log of all commands that are sent to hosts, with their answers. `nornir-stack run -vv` and `exec -vv` show it.

It is the logger `nornir_stack.commands` at level DEBUG, so programs and notebooks can use it, too.
"""

import logging
from collections.abc import Callable, Iterable

from nornir_stack.commands import Output
from nornir_stack.redaction.masking import redact, redact_lines

LOGGER = logging.getLogger("nornir_stack.commands")
_MAX_LINES = 100  # of one answer. A task may read a whole log file
_VARIABLE = {"Variable_name", "Value"}  # the columns of SHOW STATUS and SHOW VARIABLES


def send_logged[R](host: str, command: str, send: Callable[[], R], describe: Callable[[R], list[str]] | None = None) -> R:
    """Call `send`, which sends a command to a host, and return its answer. Log both without secrets.

    Args:
        host: The name of the host.
        command: The command for people.
        send: Sends it.
        describe: Returns the lines of the log for an answer. By default, `answer_lines`.
    """
    if not LOGGER.isEnabledFor(logging.DEBUG):
        return send()
    _log(f"{host} $", redact_lines(command.strip()))
    try:
        answer = send()
    except Exception as error:
        _log(f"{host}:", [str(error).removeprefix(f"{host}: ")])
        raise
    _log(f"{host}:", (describe or answer_lines)(answer))
    return answer


def answer_lines(answer: object) -> list[str]:
    """Format an answer without secrets.

    The rows of a database can have password hashes in any column. So only status and variables are shown, and other rows are counted.
    """
    if isinstance(answer, Output):
        text = ["the output has secrets"]
        if not answer.command.secret_output:
            text = [*redact_lines(answer.stdout), *redact_lines(answer.stderr)]
        more = [f"... and {len(text) - _MAX_LINES} more lines"] if len(text) > _MAX_LINES else []
        return [f"exit code {answer.exit_code} after {answer.duration:.2f} s", *text[:_MAX_LINES], *more]
    if isinstance(answer, list):
        if answer and all(isinstance(row, dict) and set(row) == _VARIABLE for row in answer):
            return redact_lines("\n".join(f"{row['Variable_name']} = {row['Value']}" for row in answer))
        return [f"{len(answer)} {'row' if len(answer) == 1 else 'rows'}"]
    return ["done"]


def _log(begin: str, lines: Iterable[str]) -> None:
    LOGGER.debug("%s", redact(f"{begin} " + "\n    ".join(lines)))
