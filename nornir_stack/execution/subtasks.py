"""Make `task.run(TASK, dry_run=True)` a dry run of that subtask and of all below it, as `nr.run(TASK, dry_run=True)` is."""

from collections.abc import Callable
from typing import Any

from nornir.core.inventory import Host
from nornir.core.processor import Processors
from nornir.core.task import MultiResult, Task

from nornir_stack.changes.deadlines import deadline_of
from nornir_stack.changes.log import start_change_log
from nornir_stack.changes.run_state import overlay_of, planned_of
from nornir_stack.changes.unwatched_connections import FORBIDS_CHANGES
from nornir_stack.errors import DryRunUnknownError
from nornir_stack.execution.host_tasks import count_changes, innermost_error, list_results, mark_as_unknown
from nornir_stack.signatures import signature_of


class DrySubtasks(Processors):
    """A processor, because Nornir has no other hook for `task.run`. The base class does nothing for the other events."""

    def subtask_instance_started(self, task: Task, host: Host) -> None:
        del host
        if task.params.get("dry_run"):
            if not task.global_dry_run:
                start_change_log(task)  # the changes are not made, so they are not those of the run
            task.global_dry_run = True
            if not accepts_dry_run(task.task):
                del task.params["dry_run"]
        FORBIDS_CHANGES.set(_forbids_changes(task))

    def subtask_instance_completed(self, task: Task, host: Host, result: MultiResult) -> None:
        del host, result
        parent = task.parent_task or task
        if task.global_dry_run and not parent.global_dry_run:
            _end_preview(task)
        FORBIDS_CHANGES.set(_forbids_changes(parent))


def accepts_dry_run(function: Callable[..., Any]) -> bool:
    """Return whether a task function can take the argument `dry_run`."""
    parameters = signature_of(function).parameters.values()
    return any(one.name == "dry_run" or one.kind is one.VAR_KEYWORD for one in parameters)


def _end_preview(task: Task) -> None:
    """End a dry subtask of a real run. As in Nornir, its results say what would change. The report of a chain leaves them out."""
    cause = innermost_error(task.results[0].exception)
    if isinstance(cause, DryRunUnknownError):
        mark_as_unknown(task, cause)
    count_changes(task, task.results[0])
    for result in list_results(task.results):
        vars(result)["is_preview"] = True
    overlay_of(task).clear()
    planned_of(task).clear()


def _forbids_changes(task: Task) -> bool:
    """In a real run, a task that takes `dry_run=True` itself keeps its connections, as NAPALM needs to compare a configuration."""
    if task.nornir.data.dry_run or deadline_of(task).read_only:
        return True
    return task.global_dry_run and not task.params.get("dry_run")
