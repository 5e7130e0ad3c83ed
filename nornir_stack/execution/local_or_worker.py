"""Where the tasks of a host run, and with them its connections and its lock."""

from collections.abc import Callable, Mapping
from contextlib import suppress
from typing import Any

from nornir.core import Nornir
from nornir.core.configuration import Config
from nornir.core.exceptions import PluginNotRegistered
from nornir.core.inventory import Host
from nornir.core.task import Task

from nornir_stack.execution import locks
from nornir_stack.node import unfinished_writes


class Placement:
    """This machine. `DaskRunner` is the subclass for other machines."""

    def call_task(self, task: Task, function: Callable[..., object], arguments: Mapping[str, Any]) -> object:
        """Call a task function once."""
        return unfinished_writes.call_task(task, function, arguments)

    def call[T](self, function: Callable[[Host, Config], T], host: Host, config: Config) -> T:
        """Call a function that needs the connections of a host."""
        return function(host, config)

    def lock(self, host: Host, config: Config, owner: str) -> str:
        """Lock a host, as `locks.lock_host` describes."""
        return locks.lock_host(host, config, owner)

    def unlock(self, host: Host, config: Config, owner: str) -> None:
        """Release the lock of a host, if `owner` has it."""
        del config
        locks.unlock_host(host, owner)


THIS_MACHINE = Placement()


def placement_of(nr: Nornir) -> Placement:
    """Return the runner of a Nornir object if it places tasks, and otherwise this machine."""
    with suppress(PluginNotRegistered):  # chains do not need a runner
        if isinstance(nr.runner, Placement):
            return nr.runner
    return THIS_MACHINE
