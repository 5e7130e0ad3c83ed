"""What a task returns."""

from collections.abc import Callable
from importlib import import_module
from typing import Any

from nornir.core.inventory import Host
from nornir.core.task import Result as NornirResult

from nornir_stack.redaction.masking import redact
from nornir_stack.results.plain_data import safe_repr, to_plain_data


class Result[T](NornirResult):
    """The result of a task on one host: Nornir's Result, with a typed `value`.

    Attributes:
        value: What the task returned. Use it in code.
    """

    value: T

    def __init__(
        self, host: Host, value: T, *, changed: bool = False, diff: str = "", skipped: str = "", unknown: str = ""
    ) -> None:
        super().__init__(host=host, result=value, changed=changed, diff=redact(diff))
        self.skipped = skipped
        self.unknown = unknown
        # `print_result` shows this attribute. Without it, both cases would look like a task that had nothing to change.
        if skipped:
            self.stdout = redact(f"skipped: {skipped}")
        elif unknown:
            self.stdout = redact(f"unknown: {unknown}")

    @property
    def result(self) -> Any:
        """The value as Nornir's tools print it. If its text has a secret or a control character, this is redacted plain data."""
        text = self.value if isinstance(self.value, str) else safe_repr(self.value)
        return self.value if redact(text) == text else to_plain_data(self.value)

    @result.setter
    def result(self, value: T) -> None:
        self.value = value

    def __str__(self) -> str:
        if self.exception:
            return redact(str(self.exception))
        if self.skipped:
            return redact(f"skipped: {self.skipped}")
        return "" if self.value is None else redact(str(self.value))


def function_name(task: Callable[..., Any]) -> str:
    """Return the name of a task function in reports: module and name."""
    return f"{getattr(task, '__module__', '')}.{getattr(task, '__qualname__', repr(task))}"


def is_same_task(recorded: str, wanted: str) -> bool:
    """Compare two results of `function_name`. Since a report was stored, a task of the library may have moved within its domain."""
    if recorded == wanted:
        return True
    old, new = recorded.split("."), wanted.split(".")
    if not wanted.startswith("nornir_stack.tasks.") or old[:3] != new[:3] or old[-1] != new[-1]:
        return False
    try:
        return not hasattr(import_module(recorded.rpartition(".")[0]), old[-1])  # otherwise it is another task of that name
    except ModuleNotFoundError:
        return True
