"""A chain: named parts in order, and the method that runs them."""

from collections.abc import Callable, Sequence
from typing import Any

from nornir.core import Nornir

from nornir_stack.connections.client import Client
from nornir_stack.errors import UsageError
from nornir_stack.execution.chain_parts import ChainData, Check, Plan, Stage
from nornir_stack.execution.executor import execute
from nornir_stack.redaction.masking import escape_controls
from nornir_stack.reports.is_notebook import notebook_shell
from nornir_stack.reports.report import Report
from nornir_stack.results.events import Listener
from nornir_stack.selection.selectors import Selector
lazy from nornir_stack.reports.notebook import run_in_notebook


class Chain(ChainData):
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
        super().__init__(escape_controls(name), parts, uninterruptible, tuple(reasons), unfinished, tuple(warnings), set(needs))
        for part in parts:
            _require_part(name, part)
            if isinstance(part, Chain):
                self.needs |= part.needs
        names = [part.name for part in parts]
        if twice := [name_ for name_ in names if names.count(name_) > 1]:
            raise UsageError(f"Chain '{name}' has two parts with the name '{twice[0]}'. Reports need different names.")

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
