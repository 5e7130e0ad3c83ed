"""Chains whose steps a function chooses while it runs."""

import inspect
from collections.abc import Callable, Sequence
from functools import partial, wraps
from typing import Any, Concatenate

from nornir_stack.arguments import parse_arguments
from nornir_stack.chains.chain import Chain
from nornir_stack.chains.run import Run
from nornir_stack.connections.client import Client
from nornir_stack.errors import UsageError
from nornir_stack.execution.chain_run import ChoosesSteps, Steps
from nornir_stack.execution.run_context import RunContext
from nornir_stack.results.task_result import function_name
from nornir_stack.selection.selectors import Selector, require_selector
from nornir_stack.signatures import signature_of

_NAMED = (inspect.Parameter.POSITIONAL_OR_KEYWORD, inspect.Parameter.KEYWORD_ONLY)


class FunctionChain(Chain, ChoosesSteps):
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

    def run_steps(self, context: RunContext, steps: Steps) -> None:
        Run(context, steps)._call(self.function)  # noqa: SLF001  not for the function itself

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
