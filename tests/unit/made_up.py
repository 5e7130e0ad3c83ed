"""Chains and tasks for tests of the engine. They do not change a host."""

from __future__ import annotations

import time
from pathlib import Path
from typing import TYPE_CHECKING

from nornir.core.task import Task

from nornir_stack import Run, chain
from nornir_stack.chains.chain import Chain
from nornir_stack.changes.dry_run_gate import ChangeGate
from nornir_stack.errors import ConnectError, RefusedError
from nornir_stack.execution.chain_parts import Check, Plan, Stage, bind
from nornir_stack.results.task_result import Result
from nornir_stack.secret import Secret
from nornir_stack.selection.selectors import all_hosts, hosts, role

if TYPE_CHECKING:
    from collections.abc import Sequence

    from nornir_stack.reports.survey import Survey

MEMBERS = role("member")
DIFF = "--- /etc/a.conf\n+++ /etc/a.conf\n@@ -1 +1 @@\n-a = 1\n+a = 2\n"


def touch(task: Task, *, bad: str = "", until: str = "", size: int = 1) -> Result[dict[str, object]]:
    """Write /etc/a.conf.

    `bad` is the host that refuses. The task waits for the file `until`. Before that, it creates UNTIL.HOST.
    """
    gate = ChangeGate(task)
    gate.change("write /etc/a.conf", lambda: _wait_for(until, task.host.name), diff=DIFF)
    if task.host.name == bad:
        raise RefusedError(f"{bad} holds the data of another cluster: name it as lost")
    return Result(task.host, {"size": size, "state": "Synced"}, changed=True)


def look(task: Task) -> Result[str]:
    """Look."""
    return Result(task.host, "Synced")


def babble(task: Task) -> Result[str]:
    """Return text that is neither ASCII nor valid UTF-8."""
    return Result(task.host, "na\u00efve caf\udce9")


def login(task: Task, *, password: Secret) -> Result[str]:
    """Log in."""
    return Result(task.host, f"as {password.reveal()}")


def faulty(task: Task) -> Result[str]:
    """Raise ZeroDivisionError."""
    raise ZeroDivisionError(task.host.name)


def form(*, bad: str = "", until: str = "", missing: Sequence[str] = (), changes: bool = True) -> Chain:
    """Form it.

    The most advanced member goes first.
    """

    def decide(seen: Survey[str]) -> Chain:
        joins = [Stage(f"join {host}", [bind(touch, until=until)], hosts(host)) for host in seen if host not in missing]
        return Chain("elect", *joins[: None if changes else 0], reasons=["db1 is the most advanced"])

    return Chain(
        "made.form",
        Stage("prepare", [look, bind(touch, bad=bad, until=until)] if changes else [look], MEMBERS),
        Plan("elect", look, decide, MEMBERS),
        Stage("verify", [look], all_hosts, after=Check(look, lambda _: [], all_hosts)),
    )


def broken() -> Chain:
    """Raise ZeroDivisionError."""
    return Chain(str(1 / 0))


def no_chain() -> str:
    """Return a text instead of a chain."""
    return "no chain"


def _wait_for(path: str, host: str) -> None:
    if path:
        Path(f"{path}.{host}").touch()
    end = time.monotonic() + 20
    while path and not Path(path).exists() and time.monotonic() < end:
        time.sleep(0.01)


@chain("made.status", hosts=MEMBERS)
def status(run: Run, *, file: str) -> None:
    """Refuse with the text of a file, unless it is empty. A text that begins with `down` is an outage."""
    if text := Path(file).read_text("utf-8"):
        run.conclude(f"Service {text.split()[0]}.", is_outage=text.startswith("down"), down=text.split()[2:3])
        run.refuse([text])


@chain("warn about silent hosts", hosts=all_hosts)
def warn_about_silent_hosts(run: Run) -> None:
    """Read hosts that do not answer, and only warn."""

    def no_answer(task: Task) -> Result[None]:
        raise ConnectError(f"{task.host.name}: no answer")

    run.warn(run.read(no_answer, all_hosts).missing_problems())
