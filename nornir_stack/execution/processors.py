"""Call the Nornir processors of the user during a run. One that raises is removed, with a warning."""

from collections.abc import Callable, Collection
from typing import Any

from nornir.core.inventory import Host
from nornir.core.processor import Processor, Processors
from nornir.core.task import AggregatedResult, MultiResult, Task


class _IsolatedProcessor:
    """One processor. In plain Nornir its exceptions leave `nr.run`, and the results of all hosts are lost."""

    def __init__(self, processor: Processor, warn: Callable[[str], None]) -> None:
        self._processor: Processor | None = processor
        self._warn = warn

    def _call(self, what: str, *arguments: Any) -> None:
        if self._processor is None:
            return
        try:
            getattr(self._processor, what)(*arguments)
        except Exception as error:  # noqa: BLE001  a bug in a processor is reported, not raised
            name = type(self._processor).__name__
            self._warn(f"The processor {name} was removed, since it failed in {what}: {error!r}")
            self._processor = None

    def task_started(self, task: Task) -> None:
        self._call("task_started", task)

    def task_completed(self, task: Task, result: AggregatedResult) -> None:
        self._call("task_completed", task, result)

    def task_instance_started(self, task: Task, host: Host) -> None:
        self._call("task_instance_started", task, host)

    def task_instance_completed(self, task: Task, host: Host, result: MultiResult) -> None:
        self._call("task_instance_completed", task, host, result)

    def subtask_instance_started(self, task: Task, host: Host) -> None:
        self._call("subtask_instance_started", task, host)

    def subtask_instance_completed(self, task: Task, host: Host, result: MultiResult) -> None:
        self._call("subtask_instance_completed", task, host, result)


def isolate_errors(processors: Processors, warn: Callable[[str], None]) -> Processors:
    """Wrap processors so that none of them can lose a result."""
    return Processors([_IsolatedProcessor(processor, warn) for processor in processors])


class BatchProcessors(Processors):
    """Shows a batch to processors as a task with the name of its stage, on the hosts of the batch.

    A progress bar counts the hosts of the task's inventory, but tasks of a chain have the whole inventory.
    """

    def __init__(self, processors: Processors, stage: str, hosts: Collection[str]) -> None:
        super().__init__(processors)
        self._stage, self._hosts = stage, frozenset(hosts)

    def task_started(self, task: Task) -> None:
        if not self:
            return
        task.name = self._stage  # each host gets a copy of this task
        shown = task.copy()
        shown.nornir = task.nornir.filter(filter_func=lambda host: host.name in self._hosts)
        super().task_started(shown)
