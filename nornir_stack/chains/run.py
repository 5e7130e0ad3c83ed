"""The object through which a chain function reads hosts and runs stages."""

from collections.abc import Callable, Iterable, Sequence
from typing import Any, NamedTuple

from nornir.core.inventory import Inventory

from nornir_stack.chains.chain import Chain
from nornir_stack.errors import RefusedError, StoppedError, UsageError, as_sentences, refuse
from nornir_stack.execution.chain_parts import BoundTask, Check, Serial, Stage, to_bound_task
from nornir_stack.execution.chain_run import Decision, Steps, begin_decision, end_decision, prepare_step, run_step
from nornir_stack.execution.requirements import require_installed
from nornir_stack.execution.run_context import RunContext
from nornir_stack.redaction.masking import redact
from nornir_stack.reports.survey import Survey
from nornir_stack.results.task_result import Result, function_name
from nornir_stack.selection.selectors import Selector, require_selector


class _Silence(NamedTuple):
    """A host that did not answer a read. `is_uncertain` means that the pending changes of a dry run may be the reason."""

    problem: str
    is_uncertain: bool


class Run:
    """The run of a chain function. `read` observes hosts, `refuse` ends the chain, and `stage` changes hosts.

        @chain(hosts=WEB)
        def clear_cache(run: Run) -> None:
            visitors = run.read(count_visitors, WEB)
            run.refuse(visitors.missing_problems())
            run.stage("clear", [delete_cache], WEB, serial=1)

    Each call returns when its step has ended. If a step fails, or after Ctrl-C, it raises StoppedError, and so does every later
    step, even if the function catches the error. Only stages with `always=True` still run, so put them into a `finally` block.

    A dry run calls the function too. Its reads see the hosts without the pending changes. So a refusal after a pending change ends
    the function with the status `unknown`, and the chain that included it continues.
    """

    def __init__(self, engine: RunContext, steps: Steps) -> None:
        self._context = engine
        self._steps = steps
        self._decision: Decision | None = None
        self._has_uncertain_read = False
        self._unanswered: dict[tuple[str, str], _Silence] = {}  # by task and host

    @property
    def inventory(self) -> Inventory:
        """The whole inventory, even if the run is limited to some hosts."""
        return self._context.nr.inventory

    @property
    def dry_run(self) -> bool:
        """Whether this is a dry run. Stages need no test for that, because the engine sends none of their changes."""
        return self._context.state.dry_run

    def read[T](
        self, task: Callable[..., Result[T]] | BoundTask[T], hosts: Selector, *, name: str = "", allow_missing: bool = False
    ) -> Survey[T]:
        """Run a read-only task on hosts, even on those outside of the run's limit.

        Args:
            task: It fails if it tries to change a host.
            hosts: A host that fails or does not answer is in `missing` of the result. The function continues, but the chain fails
                at its end, unless the inventory skips the host or it answers a later read of the same task.
            name: For the report. By default, the name of the task.
            allow_missing: The function decides what a missing answer means, so the chain can succeed without it.
        """
        require_selector("run.read", hosts)
        bound = to_bound_task(task)
        self._end_decision()
        prepare_step(self._context, self._steps, hosts)
        if self._steps.stopped:
            raise StoppedError(self._steps.stopped)
        self._decision = begin_decision(self._context, self._steps.new_path(name or bound.name), hosts)
        self._has_uncertain_read = self._decision.is_uncertain
        survey, self._decision.hosts = self._context.runner.observe(bound, hosts)
        for host in survey:
            self._unanswered.pop((function_name(bound.function), host), None)
        if not allow_missing:
            for host in survey.unreachable:
                silence = _Silence(survey.describe_missing(host), self._has_uncertain_read)
                self._unanswered.setdefault((function_name(bound.function), host), silence)
        return survey

    def refuse(self, blockers: Iterable[str], *, run: str = "") -> None:
        """End the chain if there are blockers. Without any, do nothing.

        Args:
            blockers: Sentences that say what is wrong, and what the operator can do.
            run: The command that solves them, as for RefusedError.
        """
        refuse(blockers, run=run)

    def ask(self, question: str) -> bool:
        """Ask the operator, and return whether the answer is yes. Without a terminal, and in a dry run, it is no.

        So a chain that asks also needs a parameter that gives the answer.
        """
        self._end_decision()
        if self._context.ask is None or self.dry_run or self._context.state.stop.is_set():
            return False
        self._context.emit("question")
        try:
            return self._context.ask(redact(question))
        finally:
            self._context.emit("answer")

    def left_out(self, hosts: Selector) -> list[str]:
        """List those of these hosts that stages do not change, because of the run's limit or `skip` in the inventory."""
        return [name for name in hosts.resolve(self.inventory) if self._context.skip_reason(name)]

    def explain(self, reasons: Sequence[str]) -> None:
        """Add sentences to the report that explain why the chain takes the next steps, or none."""
        self._current_decision().reasons += as_sentences(reasons, "the reasons")

    def warn(self, warnings: Sequence[str]) -> None:
        """Report what an operator should fix, and continue. The run then has exit code 3 if nothing fails."""
        if sentences := as_sentences(warnings, "the warnings"):
            self._current_decision().warnings += sentences

    def conclude(self, answer: str, *, is_outage: bool = False, down: Sequence[str] = ()) -> None:
        """Say in one sentence what the user now has, or what a problem means. It is the first line of the summary and of an alert.

        Call this last, or directly before a refusal. It is ignored in an included chain, while changes of a dry run are pending,
        and if a limit has left out some of the work.

        Args:
            answer: Such as "The cluster has 3 members." or "Database down."
            is_outage: A whole service is down. The schedule then sends no other problems until it is back.
            down: The hosts whose service is down. Other jobs of the schedule then do not report these hosts again.
        """
        if not (self._steps.path or self._context.hosts_to_change or self._context.has_left_out_work):
            self._context.answer = answer
            self._context.is_outage = is_outage
            self._context.down = tuple(down)

    def stage(
        self,
        name: str,
        tasks: Sequence[Callable[..., object] | BoundTask],
        hosts: Selector,
        *,
        serial: Serial = None,
        before: Check[Any] | None = None,
        after: Check[Any] | None = None,
        max_failures: int = 0,
        timeout: float | None = None,
        retries: int = 0,
        always: bool = False,
        background: bool = False,
    ) -> None:
        """Run tasks on hosts. The arguments are those of `Stage`."""
        stage = Stage(
            name,
            tasks,
            hosts,
            serial=serial,
            before=before,
            after=after,
            max_failures=max_failures,
            timeout=timeout,
            retries=retries,
            always=always,
            background=background,
        )
        self.include(stage)

    def include(self, part: Chain | Stage) -> None:
        """Run another chain as a step of this one, or a stage that exists as a value."""
        if isinstance(part, Chain):
            require_installed(part, self.inventory)
        self._end_decision()
        if not run_step(self._context, self._steps, part):
            raise StoppedError(self._steps.stopped)

    def has_included(self, chain: Chain) -> bool:
        """Tell whether a chain of this name has already succeeded in this run, whatever its arguments were."""
        return chain.name in self._context.finished_chains

    def _current_decision(self) -> Decision:
        """Return the decision that follows the last read. After a stage, begin one without hosts."""
        if self._decision is None:
            self._decision = begin_decision(self._context, self._steps.new_path("decision"))
            self._decision.is_uncertain = self._has_uncertain_read
        return self._decision

    def _end_decision(self, error: Exception | None = None) -> None:
        decision, self._decision = self._decision, None
        if decision and not end_decision(self._context, decision, error):
            self._steps.stop(f"{decision.path} failed.")

    def _call(self, function: Callable[[Run], object]) -> None:
        """Call a chain function, and report how it ended."""
        error: Exception | None = None
        try:
            if function(self) is not None:
                raise UsageError("A chain function must not return anything. To run a chain or stage, call run.include().")  # noqa: TRY301
        except SystemExit:
            error = UsageError("A chain function must not call sys.exit(). End it with `return` or run.refuse().")
        except Exception as raised:  # a bug in a function ends the chain, but not the report
            if isinstance(raised, UsageError) and not (self._context.stages or self._decision):
                raise  # wrong arguments, before there is anything to report
            error = _unreported_error(raised)
        if error:
            self._current_decision()
        elif self._unanswered and not self._steps.stopped:
            error = self._refuse_missing_answers()
        self._end_decision(error)

    def _refuse_missing_answers(self) -> RefusedError:
        """Return the error for hosts that the function has passed over. Its conclusion does not cover them."""
        silences = self._unanswered.values()
        self._current_decision().is_uncertain = all(silence.is_uncertain for silence in silences)
        if not (self._steps.path or self._context.is_outage):
            self._context.answer = ""
        return RefusedError("\n".join(dict.fromkeys(silence.problem for silence in silences)))


def _unreported_error(error: BaseException | None) -> Exception | None:
    """Skip StoppedError, whose step has its report. A step in a `finally` block may have raised it during another error."""
    while isinstance(error, StoppedError):
        error = error.__context__
    return error if isinstance(error, Exception) else None
