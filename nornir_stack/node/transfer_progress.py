"""Show the progress of a long transfer. A second shell measures it, while the task's own shell runs the transfer."""

import threading
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from contextvars import ContextVar
from typing import TypedDict

from nornir.core.inventory import Host

from nornir_stack.commands import Command
from nornir_stack.connections import get_open_shell
from nornir_stack.errors import NornirStackError
from nornir_stack.node.commands import BaseNode

# Each measurement starts a shell, which sudo logs. A transfer that ends earlier costs nothing.
INTERVAL_SECONDS = 5.0
_MEASURE_SECONDS = 20.0


class TransferProgress(TypedDict):
    """The data of the event `progress`. `total_bytes` is 0 if it is unknown, and so is `bytes_per_second`."""

    done_bytes: int
    total_bytes: int
    bytes_per_second: float


# Of the task that the thread works on. It is not set outside of a stage, or on a worker of Dask.
ON_PROGRESS: ContextVar[Callable[[TransferProgress], None] | None] = ContextVar("on_progress", default=None)


@contextmanager
def show_transfer(node: BaseNode, measure: Command, total: int | Mapping[str, Command] = 0) -> Iterator[None]:
    """Show how far a transfer is, with an estimate of the remaining time. A measurement that fails is left out.

        with show_transfer(node, sh('stat -c %s -- "$1"', target), size):
            node.change("cp", source, target)

    Args:
        node: The host that runs the transfer.
        measure: Prints the bytes that are done, or nothing while no transfer runs. It must not change the host.
        total: The expected bytes, or 0 if they are unknown. Or, for each host that may be the source, a command that prints
            them. These commands run when the transfer has begun, and the largest answer counts.
    """
    listener = ON_PROGRESS.get()
    if listener is None:
        yield
        return
    meter = _Meter(node, measure, total, listener)
    threading.Thread(target=meter.run, name=f"transfer on {node.name}", daemon=True).start()
    try:
        yield
    finally:
        meter.stop()


class Counter:
    """Shows the progress of a transfer whose pieces this machine sends or receives. `first_bytes` were done before."""

    def __init__(self, first_bytes: int, total_bytes: int) -> None:
        self._first_bytes, self._total_bytes = first_bytes, total_bytes
        self._began = self._shown = time.monotonic()

    def count(self, done_bytes: int) -> None:
        """Report the bytes that are done, unless the last report is recent."""
        listener, now = ON_PROGRESS.get(), time.monotonic()
        if listener is None or now - self._shown <= INTERVAL_SECONDS:
            return
        self._shown = now
        rate = (done_bytes - self._first_bytes) / (now - self._began)
        listener(TransferProgress(done_bytes=done_bytes, total_bytes=self._total_bytes, bytes_per_second=rate))


class _Meter:
    """Measures one transfer until `stop`."""

    def __init__(
        self, node: BaseNode, measure: Command, total: int | Mapping[str, Command], listener: Callable[[TransferProgress], None]
    ) -> None:
        self._node = node
        self._measure = measure
        self._total = total
        self._listener = listener
        self._stopped = threading.Event()
        self._reporting = threading.Lock()

    def run(self) -> None:
        first_bytes, first_time = 0, 0.0
        while not self._stopped.wait(INTERVAL_SECONDS):
            done = _read_bytes(self._node.host, self._measure)
            now = time.monotonic()
            if not done:
                continue
            if not first_bytes or done < first_bytes:  # a smaller number is from a transfer that began again
                first_bytes, first_time = done, now
            rate = (done - first_bytes) / (now - first_time) if now > first_time else 0.0
            progress = TransferProgress(done_bytes=done, total_bytes=self._read_total(), bytes_per_second=rate)
            with self._reporting:
                if not self._stopped.is_set():
                    self._listener(progress)

    def stop(self) -> None:
        """Report nothing more. This does not wait for a measurement, because its host may be silent."""
        with self._reporting:
            self._stopped.set()

    def _read_total(self) -> int:
        if not isinstance(self._total, int):
            hosts = self._node.task.nornir.inventory.hosts
            answers = [_read_bytes(hosts[name], command) for name, command in self._total.items()]
            self._total = max(answers, default=0)
        return self._total


def _read_bytes(host: Host, command: Command) -> int:
    """Return the number that a command prints, or 0. Do not open a connection for this."""
    shell = get_open_shell(host)
    if shell is None:
        return 0
    with suppress(NornirStackError, ValueError):
        return int(shell.run_in_second_shell(command, timeout=_MEASURE_SECONDS))
    return 0
