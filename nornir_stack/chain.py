"""Chains and their parts: stages, checks and chain functions. They are values; `execution.executor` runs them."""

from __future__ import annotations

import inspect
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, field, replace
from functools import partial, wraps
from typing import TYPE_CHECKING, Any, Concatenate, overload

from nornir_stack.arguments import check_texts, parse_arguments
from nornir_stack.errors import UsageError, as_sentences
from nornir_stack.node import Node
from nornir_stack.redaction import escape_controls
from nornir_stack.results import function_name
from nornir_stack.selection import require_selector
from nornir_stack.signatures import signature_of
lazy from nornir_stack.execution.executor import execute
lazy from nornir_stack.reports.kernel import notebook_shell
lazy from nornir_stack.reports.notebook import run_in_notebook

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from nornir.core import Nornir
    from nornir.core.task import Task

    from nornir_stack.connections.client import Client
    from nornir_stack.execution.events import Listener
    from nornir_stack.execution.run import Run
    from nornir_stack.execution.turns import Turns
    from nornir_stack.results import Report, Result, Survey
    from nornir_stack.selection import Selector

type Serial = int | str | Sequence[int | str] | None

# Nornir's `run()` has these parameters, so they never reach a task.
_RESERVED_PARAMETERS = frozenset({"name", "severity_level", "raise_on_error", "on_good", "on_failed"})
_NOT_A_TASK = (
    "this is a chain, not a task. Run it with CHAIN(...).run(nr), or with run.include(CHAIN(...)) in a chain function."
)
_NAMED = (inspect.Parameter.POSITIONAL_OR_KEYWORD, inspect.Parameter.KEYWORD_ONLY)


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


def require_task(function: Callable[..., object] | Chain) -> None:
    """Raise UsageError for a chain, a function that creates one, a coroutine or a generator."""
    if isinstance(function, Chain):
        raise UsageError(f"{function.name}: {_NOT_A_TASK}")
    if signature_of(function).return_annotation in (Chain, "Chain"):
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
    decide: Callable[[Survey[T]], Chain]
    hosts: Selector

    def __post_init__(self) -> None:
        object.__setattr__(self, "name", escape_controls(self.name))
        require_selector(f"Plan '{self.name}'", self.hosts)
        if isinstance(self.decide, partial):  # chains pass their parameters on in this way
            check_texts(self.decide.func, self.decide.keywords)


class Chain:
    """Named parts in order: stages and chains.

    Args:
        name: For reports.
        parts: Their names must differ.
        uninterruptible: The first Ctrl-C does not stop the chain between its parts.
        reasons: Sentences that explain why these parts were chosen.
        unfinished: What remains to be done if the chain fails or is aborted, such as "db1 is still drained". The report has it
            if the chain has changed something, unless its `always` stages succeeded.
        warnings: What an operator should fix. The run then has exit code 3 if nothing failed.
        needs: The clients that its tasks use and that need an extra of this package, such as `OpenStackClient`. If a package is
            missing, the chain does not begin. The chains among its parts add theirs.
    """

    locks = True  # see `chain`

    def __init__(
        self,
        name: str,
        *parts: Stage | Plan[Any] | Chain,
        uninterruptible: bool = False,
        reasons: Sequence[str] = (),
        unfinished: str = "",
        warnings: Sequence[str] = (),
        needs: Sequence[type[Client[Any]]] = (),
    ) -> None:
        self.name = escape_controls(name)
        self.parts = parts
        self.uninterruptible = uninterruptible
        self.reasons = tuple(reasons)
        self.unfinished = unfinished
        self.warnings = tuple(warnings)
        self.needs: set[type[Client[Any]]] = set(needs)
        for part in parts:
            _require_part(name, part)
            if isinstance(part, Chain):
                self.needs |= part.needs
        names = [part.name for part in parts]
        if twice := [name_ for name_ in names if names.count(name_) > 1]:
            raise UsageError(f"Chain '{name}' has two parts with the name '{twice[0]}'. Reports need different names.")

    @property
    def decides(self) -> bool:
        """Whether some steps are chosen only while the chain runs."""
        return any(isinstance(part, Plan) or (isinstance(part, Chain) and part.decides) for part in self.parts)

    @property
    def __name__(self) -> str:
        """Explain the mistake if Nornir asks for this."""
        raise AttributeError(f"{self.name}: {_NOT_A_TASK}")

    def __repr__(self) -> str:
        return f"Chain({self.name!r}, {', '.join(repr(part.name) for part in self.parts)})"

    def run(
        self,
        nr: Nornir,
        *,
        dry_run: bool = False,
        limit: str | Selector | None = None,
        wait: float = 10.0,
        timeout: float | None = None,
        job: str = "",
        listeners: Sequence[Listener] = (),
        command: str = "",
        ask: Callable[[str], bool] | None = None,
    ) -> Report:
        """Run the chain on an inventory. A notebook shows the progress, and at the end the report.

        Args:
            nr: The inventory. A copy from `nr.filter` works like `limit`.
            dry_run: Read the hosts and report the changes, but do not make them. Nornir's own `dry_run` also counts.
            limit: Change only these hosts, such as `db,lb1`. All hosts are still read.
            wait: Seconds to wait for the lock of another run.
            timeout: End each task on a host after this time in seconds. Shorter limits of the chain stay.
            job: The scheduled job that runs the chain. Each job has its own history.
            listeners: Called for every event of the run.
            command: The command line that runs this again. The report of a failed run shows it.
            ask: Shows a question of the chain (`Run.ask`), and returns whether the operator agrees. By default the answer is no.

        Returns:
            The report, even if hosts failed.

        Raises:
            UsageError: The chain or a selection does not fit the inventory. Nothing was changed.
            LockedError: Another run has a lock. Nothing was changed.
            Interrupted: The run was interrupted. The exception has the report.
        """

        def run(*more: Listener) -> Report:
            everyone = (*listeners, *more)
            return execute(
                self,
                nr,
                dry_run=dry_run,
                limit=limit,
                wait=wait,
                timeout=timeout,
                job=job,
                listeners=everyone,
                command=command,
                ask=ask,
            )

        if not notebook_shell():
            return run()

        return run_in_notebook(run)


def _require_part(name: str, part: object) -> None:
    if isinstance(part, Check):
        raise UsageError(f"Chain '{name}': a check is not a part by itself. Give it to a stage, as 'before' or 'after'.")
    if not isinstance(part, (Stage, Plan, Chain)):
        raise UsageError(f"Chain '{name}' takes stages and chains, each as one argument, but got a {type(part).__name__}.")


class FunctionChain(Chain):
    """A chain whose steps a function chooses while it runs. `chain` creates it."""

    def __init__(
        self,
        name: str,
        function: Callable[[Run], None],
        hosts: Selector,
        needs: Sequence[type[Client[Any]]] = (),
        *,
        locks: bool = True,
    ) -> None:
        super().__init__(name, needs=needs)
        self.locks = locks
        self.function = function
        self.hosts = hosts

    @property
    def decides(self) -> bool:
        return True

    def __repr__(self) -> str:
        return f"Chain({self.name!r})"


def chain[**P](
    name: str = "", *, hosts: Selector, needs: Sequence[type[Client[Any]]] = (), locks: bool = True
) -> Callable[[Callable[Concatenate[Run, P], None]], Callable[P, Chain]]:
    """Make a chain of a function that reads hosts, refuses and runs stages. Its first parameter is a `Run`.

    Calling the decorated function with the other arguments does nothing yet. It returns a `Chain`.

    Args:
        name: For reports. By default, the name of the function.
        hosts: The hosts that the run locks before the function begins, so that no other run changes what it reads. Stages lock
            further hosts when they begin.
        needs: As for `Chain`. A chain that the function includes is only checked when it begins, unless its clients are here too.
        locks: With False, a run of this chain takes no lock, so it also works during other runs. Use it only for checks.

    Raises:
        UsageError: The arguments of a call do not fit the function.
    """
    require_selector("chain", hosts)

    def decorate(function: Callable[Concatenate[Run, P], None]) -> Callable[P, Chain]:
        if inspect.iscoroutinefunction(function) or inspect.isgeneratorfunction(function):  # a call would not run the body
            raise UsageError(f"{function_name(function)}: a chain function cannot be 'async def' or have 'yield'.")
        _run, *others = signature_of(function).parameters.values()
        if any(parameter.kind not in _NAMED for parameter in others):
            raise UsageError(
                f"{function_name(function)}: each parameter of a chain function needs a name, without '/', '*args' or '**'."
            )
        signature = inspect.Signature(others, return_annotation=Chain)

        @wraps(function)
        def create(*positional: P.args, **named: P.kwargs) -> Chain:
            try:
                given = signature.bind(*positional, **named)
            except TypeError as error:
                raise UsageError(f"{name or function.__name__}: {error}") from None
            arguments = parse_arguments(function, given.arguments)
            return FunctionChain(name or function.__name__, partial(function, **arguments), hosts, needs, locks=locks)

        # help() and the command line show these.
        create.__dict__["__signature__"] = signature
        annotations = {one.name: one.annotation for one in others if one.annotation is not one.empty}
        create.__annotations__ = {**annotations, "return": Chain}
        return create

    return decorate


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
