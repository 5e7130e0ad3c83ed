"""Stop the changes of a run whose locks may have expired.

A host refuses the shell of such a run by itself. APIs, routers and the other hosts know nothing of that, so the run has to ask.
"""

import threading
import time
from collections.abc import Iterable

from nornir.core.configuration import Config
from nornir.core.inventory import Host

from nornir_stack.connections import get_open_shell, get_shell, watch_lock
from nornir_stack.connections.shell.locks import EXPIRY_SECONDS
from nornir_stack.errors import ConnectError, TimedOutError
from nornir_stack.lock_held_error import LockedError, LockLostError
from nornir_stack.selection.selectors import has_shell

_TICK_SECONDS = 5.0
_MAX_STANDSTILL_SECONDS = EXPIRY_SECONDS - 60  # the run gives up before its hosts do
_HOSTS_TO_ASK = 3  # each dead one costs a timeout
_CLOCK = getattr(time, "CLOCK_BOOTTIME", time.CLOCK_MONOTONIC)  # it continues while this machine sleeps


class LockFence:
    """Watches over the locks that one run has on other machines."""

    def __init__(self) -> None:
        self._hosts: dict[str, Host] = {}  # whose lock a connection of this process has had
        self._mutex = threading.Lock()
        self._closed = threading.Event()
        self._ticker: threading.Thread | None = None
        self._ticked_at = 0.0
        self._standstill = 0.0  # the longest
        self._refusal: LockedError | None = None

    def add(self, hosts: Iterable[Host]) -> None:
        """Note that the run has locked these hosts."""
        remote = [host for host in hosts if has_shell(host) and host.get("connection") != "local"]
        for host in remote:
            watch_lock(host, self._refuse)
        with self._mutex:
            self._hosts |= {host.name: host for host in remote if get_open_shell(host)}
            if remote and self._ticker is None:
                self._ticked_at = time.clock_gettime(_CLOCK)
                self._ticker = threading.Thread(target=self._tick_until_closed, name="nornir-stack fence", daemon=True)
                self._ticker.start()

    def check(self, config: Config) -> None:
        """Raise LockedError if the run may not change anything. This sends nothing while one of its connections lives."""
        if self._ticker is None:
            return
        self._tick()
        if self._standstill > _MAX_STANDSTILL_SECONDS:
            raise LockLostError(f"It stood still for {self._standstill:.0f} s, as on a machine that sleeps")
        if self._refusal:
            raise self._refusal
        for host in self._list_hosts_to_ask():
            try:
                get_shell(host, config)  # a new connection acquires the lock first
            except ConnectError, TimedOutError:  # it may be booting
                continue
            except LockedError as refusal:
                self._refuse(refusal)
                raise
            return

    def close(self) -> None:
        """Stop watching."""
        self._closed.set()
        if self._ticker is not None:
            self._ticker.join()

    def _refuse(self, refusal: LockedError) -> None:
        self._refusal = refusal

    def _list_hosts_to_ask(self) -> list[Host]:
        """List some hosts if all connections were lost, as when the network of this machine was away.

        After a failed attempt to connect again, a host has no shell at all.
        """
        with self._mutex:
            hosts = list(self._hosts.values())
        if any(shell and shell.alive for shell in map(get_open_shell, hosts)):
            return []
        return hosts[:_HOSTS_TO_ASK]

    def _tick_until_closed(self) -> None:
        while not self._closed.wait(_TICK_SECONDS):
            self._tick()

    def _tick(self) -> None:
        with self._mutex:
            now = time.clock_gettime(_CLOCK)
            self._standstill = max(self._standstill, now - self._ticked_at)
            self._ticked_at = now
