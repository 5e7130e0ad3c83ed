"""Refuse a run within a run. It would know nothing of the outer one: its dry run, its locks, its turns and its report."""

from contextvars import ContextVar

from nornir_stack.errors import UsageError

# True in the thread of a host, and while a chain runs.
IS_IN_RUN: ContextVar[bool] = ContextVar("is_in_run", default=False)
NESTED_RUN = (
    "A run cannot start inside a task or a chain function. In a task, call task.run() or node.run_task(). To work on other hosts,"
    " write a chain function, and call run.read(), run.stage() or run.include()."
)


def require_no_outer_run() -> None:
    """Raise UsageError in a task or a chain function."""
    if IS_IN_RUN.get():
        raise UsageError(NESTED_RUN)
