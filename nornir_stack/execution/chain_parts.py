"""The parts of a chain, as values: tasks with their arguments, checks and stages."""

import inspect
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial, wraps
from typing import Any, Concatenate, overload

from nornir.core.task import Task

from nornir_stack.arguments import check_texts
from nornir_stack.changes.turns import Turns
from nornir_stack.connections.client import Client
from nornir_stack.errors import UsageError, as_sentences
from nornir_stack.node import Node
from nornir_stack.redaction.masking import escape_controls
from nornir_stack.reports.survey import Survey
from nornir_stack.results.task_result import Result, function_name
from nornir_stack.selection.selectors import Selector, require_selector
from nornir_stack.signatures import signature_of

type Serial = int | str | Sequence[int | str] | None

# Nornir's `run()` has these parameters, so they never reach a task.
_RESERVED_PARAMETERS = frozenset({"name", "severity_level", "raise_on_error", "on_good", "on_failed"})
_NOT_A_TASK = (
    "this is a chain, not a task. Run it with CHAIN(...).run(nr), or with run.include(CHAIN(...)) in a chain function."
)


@dataclass(frozen=True)
class BoundTask[T = Any]:
    """A task function with its arguments, and a timeout in seconds for each host. The parameter is the type of its result's value."""

    function: Callable[..., Any]
    parameters: Mapping[str, Any] = field(default_factory=dict)
    timeout: float | None = None

    @property
    def name(self) -> str:
        return str(getattr(self.function, "__name__", type(self.function).__name__))

    @property
    def __name__(self) -> str:
        """Explain the mistake if Nornir asks for this."""
        raise AttributeError(f"bind() is for stages and checks. Give Nornir the arguments instead: nr.run({self.name}, ...).")

    def with_timeout(self, timeout: float) -> BoundTask[T]:
        """Return the same task with a timeout in seconds for each host."""
        return replace(self, timeout=timeout)


@overload
def bind[T](function: Callable[..., Result[T]], /, **arguments: Any) -> BoundTask[T]: ...
@overload
def bind(function: Callable[..., object], /, **arguments: Any) -> BoundTask: ...
def bind(function: Callable[..., object], /, **arguments: Any) -> BoundTask:
    """Bind arguments to a task.

    Raises:
        UsageError: The arguments do not fit the function, or text is given for a flag or a list, or is not one of the choices.
    """
    require_task(function)
    if isinstance(function, partial):
        if function.args:
            raise UsageError(f"{function_name(function.func)}: bind its arguments by name.")
        return bind(function.func, **{**function.keywords, **arguments})
    signature = signature_of(function)
    if taken := _RESERVED_PARAMETERS.intersection(signature.parameters):
        raise UsageError(f"{function_name(function)}: Nornir reserves the parameter name '{min(taken)}'. Choose another name.")
    if "dry_run" in arguments:  # the report would count changes that were not made, or a plugin would write in a dry run
        raise UsageError(
            f"{function_name(function)}: a step cannot have its own 'dry_run'."
            " Use CHAIN.run(nr, dry_run=True), or `nornir-stack check`."
        )
    try:
        signature.bind(None, **arguments)
    except TypeError as error:
        raise UsageError(f"{function_name(function)}: {error}") from None
    check_texts(function, arguments)
    return BoundTask(function, arguments)


def require_task(function: Callable[..., object] | ChainData) -> None:
    """Raise UsageError for a chain, a function that creates one, a coroutine or a generator."""
    if isinstance(function, ChainData):
        raise UsageError(f"{function.name}: {_NOT_A_TASK}")
    returned = signature_of(function).return_annotation
    if returned == "Chain" or (isinstance(returned, type) and issubclass(returned, ChainData)):
        raise UsageError(f"{function_name(function)}: {_NOT_A_TASK}")
    if inspect.iscoroutinefunction(function):  # its body would run after the call, without the engine's guards
        raise UsageError(f"{function_name(function)}: a task cannot be 'async def'. Write it with 'def'.")
    if inspect.isgeneratorfunction(function) or inspect.isasyncgenfunction(function):  # likewise
        raise UsageError(f"{function_name(function)}: a task cannot have 'yield'. Return its result.")


def interrupts_host[**P, T](function: Callable[Concatenate[Task, P], T]) -> Callable[Concatenate[Task, P], T]:
    """Make a task that can cut off or restart its host wait for its turn (`Node.wait_for_turn`) before it begins.

    Hosts that share a group then run it one after the other, in a chain, under `nr.run` and as a subtask. Before each host, the guards
    of its roles are asked: for example, all other members of its Galera cluster must be Synced. A stage with such a task also runs
    its checks around each turn.
    """

    @wraps(function)
    def in_turn(task: Task, /, *positional: P.args, **named: P.kwargs) -> T:
        Node(task).wait_for_turn()
        turns: Turns | None = getattr(task.nornir.data, "turns", None)
        failed = turns.failed if turns else set()
        failed.add(task.host.name)  # until the function returns
        value = function(task, *positional, **named)
        failed.discard(task.host.name)
        return value

    in_turn.__dict__["interrupts_host"] = True
    return in_turn


def to_bound_task(task: Callable[..., Any] | BoundTask) -> BoundTask:
    """Return a task function, also a `functools.partial`, as a BoundTask. Raise UsageError if an argument is missing."""
    return task if isinstance(task, BoundTask) else bind(task)


@dataclass(frozen=True)
class Check[T]:
    """A condition on several hosts.

    Attributes:
        observe: A task that reads the state of a host.
        find_problems: Returns the problems in the answers, as sentences. Without a problem the check passes.
        hosts: The hosts to read.
        timeout: Seconds during which the check is repeated until it passes. A dry run checks once.
        allow_missing: The check is only about the hosts that answer. Without this, a host that does not answer is a problem if
            `find_problems` would pass even without any answer.
    """

    observe: Callable[..., Result[T]] | BoundTask[T]
    find_problems: Callable[[Survey[T]], Sequence[str]]
    hosts: Selector
    timeout: float = 0.0
    allow_missing: bool = False

    def __post_init__(self) -> None:
        require_selector(f"Check({function_name(to_bound_task(self.observe).function)})", self.hosts)

    def judge(self, survey: Survey[T]) -> tuple[str, ...]:
        """Return the problems in the answers, and those hosts without an answer that `find_problems` overlooks."""
        problems = self._problems_in(survey)
        if problems or self.allow_missing or not survey.unreachable:
            return problems
        no_answers = replace(survey, answers={}, missing=dict.fromkeys(survey.hosts, "no answer"))
        with suppress(Exception):  # a function that cannot do without answers does not pass without them
            if not self._problems_in(no_answers):
                return tuple(survey.unreachable_problems())
        return ()

    def _problems_in(self, survey: Survey[T]) -> tuple[str, ...]:
        function = self.find_problems.func if isinstance(self.find_problems, partial) else self.find_problems
        return as_sentences(self.find_problems(survey), f"the result of {function_name(function)}")


@dataclass(frozen=True)
class Stage:
    """Tasks for several hosts. Each host runs them in order at its own pace. The next batch starts when a batch has ended.

    Attributes:
        serial: The size of a batch: a number, a percentage (`"25%"`), or a list of them whose last one repeats. By default all
            hosts are one batch.
        before: A check that must pass before every batch.
        after: A check that must pass after every batch. A dry run leaves it out while changes are pending: their result does not
            exist. A condition for later changes belongs into `before`.
        max_failures: If more hosts fail, the chain ends after the batch. With fewer, the chain continues, but the run fails.
        timeout: Seconds for all tasks of one host, including the wait for its turn to restart a service.
        retries: Further attempts of a failed task. A task is not repeated after a change that is not idempotent.
        always: Run the stage even if an earlier part of its chain failed or was cancelled.
        background: The chain continues while the stage runs. A later part waits for the stage if it reads or changes one of these
            hosts, and before it stops a service anywhere. So does the end of the chain. The stage cannot have checks or stop services.
    """

    name: str
    tasks: Sequence[Callable[..., object] | BoundTask]
    hosts: Selector
    serial: Serial = None
    before: Check[Any] | None = None
    after: Check[Any] | None = None
    max_failures: int = 0
    timeout: float | None = None
    retries: int = 0
    always: bool = False
    background: bool = False

    def __post_init__(self) -> None:
        object.__setattr__(self, "name", escape_controls(self.name))
        require_selector(f"Stage '{self.name}'", self.hosts)  # first, because it also finds hosts and tasks in the wrong order
        if not isinstance(self.tasks, Iterable):
            raise UsageError(f"Stage '{self.name}': the tasks are a list, even if there is only one.")
        _ = self.bound  # wrong arguments are an error before the run
        if self.background and (self.before or self.after or self.always or self.interrupts_hosts):
            raise UsageError(
                f"Stage '{self.name}': a background stage cannot have 'before', 'after', 'always' or a task that interrupts hosts."
            )

    @property
    def bound(self) -> tuple[BoundTask, ...]:
        return tuple(map(to_bound_task, self.tasks))

    @property
    def interrupts_hosts(self) -> bool:
        """Whether a task of this stage is marked with `interrupts_host`."""
        return any(getattr(task.function, "interrupts_host", False) for task in self.bound)


@dataclass(frozen=True)
class Plan[T]:
    """A decision at run time: read the hosts, then choose the next parts. Only the rounds in which Galera starts members use it.

    Attributes:
        observe: A task that reads the state of a host.
        decide: Returns the chain to continue with. An empty chain means that there is nothing to do. It raises RefusedError if an
            operator must decide.
        hosts: The hosts to read.
    """

    name: str
    observe: Callable[..., Result[T]] | BoundTask[T]
    decide: Callable[[Survey[T]], ChainData]
    hosts: Selector

    def __post_init__(self) -> None:
        object.__setattr__(self, "name", escape_controls(self.name))
        require_selector(f"Plan '{self.name}'", self.hosts)
        if isinstance(self.decide, partial):  # chains pass their parameters on in this way
            check_texts(self.decide.func, self.decide.keywords)


@dataclass(eq=False, repr=False)
class ChainData:
    """What the engine needs to know of a chain. `Chain` describes the fields, and adds `run`."""

    name: str
    parts: tuple[Stage | Plan[Any] | ChainData, ...]
    uninterruptible: bool
    reasons: tuple[str, ...]
    unfinished: str
    warnings: tuple[str, ...]
    needs: set[type[Client[Any]]]
    locks: bool = True  # see `chain`

    @property
    def decides(self) -> bool:
        """Whether some steps are chosen only while the chain runs."""
        return any(isinstance(part, Plan) or (isinstance(part, ChainData) and part.decides) for part in self.parts)

    @property
    def __name__(self) -> str:
        """Explain the mistake if Nornir asks for this."""
        raise AttributeError(f"{self.name}: {_NOT_A_TASK}")


def batches(hosts: Sequence[str], serial: Serial) -> list[tuple[str, ...]]:
    """Divide hosts into batches. A percentage is of all hosts, and at least one host. The last size of a list repeats.

    >>> batches(["a", "b", "c", "d"], [1, "50%"])
    [('a',), ('b', 'c'), ('d',)]
    """
    if serial is None:
        serial = [max(1, len(hosts))]
    sizes = [serial] if isinstance(serial, (int, str)) else list(serial)
    if not sizes:
        raise UsageError("serial is an empty list. Give at least one size.")
    counts = [_batch_size(size, len(hosts)) for size in sizes]
    found: list[tuple[str, ...]] = []
    rest = list(hosts)
    while rest:
        count = counts[min(len(found), len(counts) - 1)]
        found.append(tuple(rest[:count]))
        rest = rest[count:]
    return found


def _batch_size(size: object, total: int) -> int:
    if isinstance(size, str) and size.endswith("%") and size[:-1].strip().isdecimal():
        return max(1, total * int(size[:-1]) // 100)
    if isinstance(size, int) and not isinstance(size, bool) and size > 0:
        return size
    raise UsageError(f"serial must be a positive number or a percentage such as '25%', not {size!r}.")
