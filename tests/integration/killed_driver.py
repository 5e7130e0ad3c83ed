"""Run a chain that kills its own process: `python -m tests.integration.killed_driver INVENTORY CHAIN EVENT`.

The process gets SIGKILL directly after it logged its EVENT-th event. With 0 it runs to the end.
"""

from __future__ import annotations

import itertools
import os
import signal
import sys
from typing import TYPE_CHECKING

from nornir_stack.inventory import load
from nornir_stack.tasks.galera.deploy import deploy
from nornir_stack.tasks.galera.recover import recover
from nornir_stack.tasks.galera.rolling_restart import rolling_restart

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_stack.chains.chain import Chain
    from nornir_stack.results.events import Event

CHAINS: dict[str, Callable[[], Chain]] = {"form": deploy, "recover": recover, "roll": rolling_restart}
LOCK_SECONDS = 300.0  # commands of a killed controller hold the lock while they run


def main(folder: str, chain: str, at: int) -> int:
    numbers = itertools.count(1)

    def killer(_: Event) -> None:
        if next(numbers) == at:
            os.kill(os.getpid(), signal.SIGKILL)

    nr = load(folder).nornir()
    report = CHAINS[chain]().run(nr, wait=LOCK_SECONDS, listeners=[killer])
    nr.close_connections()
    for stage in report.stages:
        print(f"{stage.duration:7.2f} s  {stage.name}  {stage.status}  {' '.join(stage.problems)}")  # noqa: T201  for the test
    print(report.error)  # noqa: T201  for the test
    return report.exit_code


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], sys.argv[2], int(sys.argv[3])))
