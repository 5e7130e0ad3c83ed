"""The Nornir runner `dask`. InitNornir imports all runners, so this module imports Dask only when a task needs a worker."""

import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import partial
from importlib.util import find_spec
from typing import Any, cast
from uuid import uuid4
from weakref import WeakKeyDictionary

from nornir.core import Nornir
from nornir.core.configuration import Config
from nornir.core.inventory import Host, Hosts, Inventory
from nornir.core.processor import Processors
from nornir.core.task import AggregatedResult, Task

from nornir_stack.changes.deadlines import deadline_of
from nornir_stack.changes.log import Change, change_log_of
from nornir_stack.connections.event_loop import run_in_loop
from nornir_stack.errors import ConnectError, NornirStackError, UsageError, WorkerLostError
from nornir_stack.execution.dask import tokens
from nornir_stack.execution.local_or_worker import Placement
from nornir_stack.execution.runner import StackRunner, is_closing
from nornir_stack.lock_held_error import LockedError
from nornir_stack.selection.selectors import has_shell
lazy from nornir_stack.execution.dask.find_workers import Cluster

_NOT_REPEATED = "It is not repeated, and its last command may still run. Run the command again."
_AFTER_LOSS = {
    tokens.REVOKED: "The task did not begin to change the host. Run the command again.",
    tokens.BEGAN: f"The task began to change the host. {_NOT_REPEATED}",
    "": f"The task may have begun to change the host: no token can be read. {_NOT_REPEATED}",
}


class DaskRunner(Placement):
    """A Nornir runner that runs the tasks of each host with `site:` on a Dask worker of that site.

    Plans, checks, batches, retries and all other hosts stay on this machine. An inventory with `dask:` has this runner.

    Args:
        scheduler: `HOST:PORT` of Dask's scheduler. The connection always uses TLS.
        ca: The file with the certificate of the CA.
        certificate: The file with the certificate of this machine.
        key: The file with its key.
        num_workers: On how many hosts a task runs at the same time, as for Nornir's own runner.
    """

    def __init__(self, scheduler: str, *, ca: str, certificate: str, key: str, num_workers: int = 50) -> None:
        if not find_spec("distributed"):
            raise UsageError(
                "Dask is not installed. Run scripts/install dask, or in your environment: pip install 'nornir-stack[dask]'"
            )
        self._options = scheduler, ca, certificate, key
        self._threads = StackRunner(num_workers)
        self._cluster: Cluster | None = None
        self._turn = threading.Lock()
        self._locks: dict[str, tokens.RunLock] = {}
        self._scopes: WeakKeyDictionary[Nornir, str] = WeakKeyDictionary()

    def run(self, task: Task, hosts: list[Host]) -> AggregatedResult:
        """Run a task for `nr.run`."""
        if is_closing(task):
            self.close()
            return self._threads.run(task, hosts)
        placed = task.copy()
        placed.task = lambda one, /, **arguments: self.call_task(one, task.task, arguments)
        return self._threads.run(placed, hosts)

    def close(self) -> None:
        """Disconnect from Dask. The next task connects again."""
        cluster, self._cluster = self._cluster, None
        if cluster:
            run_in_loop(cluster.close())

    def call_task(self, task: Task, function: Callable[..., object], arguments: Mapping[str, Any]) -> object:
        """Call a task function once, for the engine. Only a read-only task is repeated after the loss of a worker."""
        if not _site_of(task.host):
            return super().call_task(task, function, arguments)
        lock, key = self._locks.get(task.host.name), uuid4().hex
        try:
            return self._send(task, function, arguments, lock, key)
        except WorkerLostError as error:
            if deadline_of(task).read_only:
                deadline_of(task).check(task.name)
                return self._send(task, function, arguments, lock)
            word = self._revoke(task, lock, key)
            if word != tokens.REVOKED:  # this change is not idempotent, so `retries` does not repeat the task
                change_log_of(task).changes.append(Change("unknown changes by a lost Dask worker"))
            raise WorkerLostError(f"{task.host.name}: {error} {_AFTER_LOSS[word]}") from None

    def call[T](
        self, function: Callable[[Host, Config], T], host: Host, config: Config, lock: tokens.RunLock | None = None
    ) -> T:
        if not _site_of(host):
            return super().call(function, host, config)
        task = Task(_call_with_host, Nornir(Inventory(Hosts()), config), False, Processors())
        task.host = host
        return cast("T", self._send(task, _call_with_host, {"function": function}, lock))

    def lock(self, host: Host, config: Config, owner: str) -> str:
        if not (_site_of(host) and has_shell(host)):
            return super().lock(host, config, owner)
        lock = tokens.RunLock(owner, f"nornir-stack-{uuid4().hex}")
        try:
            self.call(partial(tokens.create_folder, folder=lock.folder), host, config, lock)
        except LockedError as locked:
            return locked.holder
        except ConnectError, UsageError:
            pass  # the next call takes the lock first, or reports the error
        self._locks[host.name] = lock
        return ""

    def unlock(self, host: Host, config: Config, owner: str) -> None:
        lock = self._locks.get(host.name)
        if lock is None or lock.owner != owner:
            super().unlock(host, config, owner)
            return
        del self._locks[host.name]
        if self._get_cluster().has_worker(_site_of(host), host.name):  # otherwise the lock ended with the worker
            self.call(partial(tokens.delete_folder_and_unlock, lock=lock), host, config)

    def _send(
        self,
        task: Task,
        function: Callable[..., object],
        arguments: Mapping[str, Any],
        lock: tokens.RunLock | None,
        key: str = "",
    ) -> object:
        cluster = self._get_cluster()
        from nornir_stack.execution.dask.follow_call import follow_call, pack_request  # noqa: PLC0415  needs the extra

        worker = run_in_loop(cluster.get_worker(_site_of(task.host), task.host.name))
        scope = self._scopes.setdefault(task.nornir, uuid4().hex)
        return follow_call(task, worker, key or uuid4().hex, pack_request(task, function, arguments, scope=scope, lock=lock))

    def _revoke(self, task: Task, lock: tokens.RunLock | None, key: str) -> str:
        """Forbid the first change of a lost call, through another worker or from this machine. Return the word of the token."""
        if task.is_dry_run():
            return tokens.REVOKED
        if change_log_of(task).changes:
            return tokens.BEGAN
        if lock is None:  # the first change waits until this machine has logged it. Tasks of plain Nornir may bypass the gate
            return tokens.REVOKED if getattr(task.nornir.data, "run", "") else ""
        claim = partial(tokens.claim_token, folder=lock.folder, key=key, word=tokens.REVOKED)
        with suppress(NornirStackError):
            return self.call(claim, task.host, task.nornir.config)
        return claim(task.host, task.nornir.config)

    def _get_cluster(self) -> Cluster:
        with self._turn:
            from nornir_stack.execution.dask.find_workers import Cluster  # noqa: PLC0415  slow, and needs the extra

            self._cluster = self._cluster or Cluster(*self._options)
            return self._cluster


def _site_of(host: Host) -> str:
    """Return the site of a host, or ''. `connection: local` always means this machine, even if the defaults have a site."""
    return "" if host.get("connection") == "local" else str(host.get("site") or "")


def _call_with_host[T](task: Task, *, function: Callable[[Host, Config], T]) -> T:
    return function(task.host, task.nornir.config)
