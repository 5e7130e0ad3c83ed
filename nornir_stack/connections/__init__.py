"""The connections of a host: one of each kind for all threads, and a new one after the old one was lost."""

import socket
import threading
import time
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass, field
from typing import Any, cast

from nornir.core.configuration import Config
from nornir.core.exceptions import ConnectionNotOpen
from nornir.core.inventory import Defaults, Host
from nornir.core.plugins.connections import ConnectionPluginRegister

from nornir_stack.changes.run_state import SLOT
from nornir_stack.changes.unwatched_connections import WatchedConnections, watched
from nornir_stack.commands import command
from nornir_stack.connections.jump_hosts import Jump, find_jump_hosts, jump_hosts_of, learned_keys_file
from nornir_stack.connections.passwords import hide_passwords
from nornir_stack.errors import ConnectError, NornirStackError, TimedOutError, UsageError
from nornir_stack.lock_held_error import LockedError, LockLostError
from nornir_stack.selection.selectors import has_shell
lazy from nornir_stack.connections.shell.connection import ShellConnection

# If it took longer than _SLOW_SECONDS to find out that a host is unreachable, the error is repeated for _REPEAT_SECONDS
# without a new attempt. Otherwise a survey, a lock and a stage would each wait. Callers that pass `connect_timeout` always
# try again.
_SLOW_SECONDS, _REPEAT_SECONDS = 2.0, 5.0
_TRIAL_SECONDS = 20.0
_JUMP = "ssh for other hosts"  # a second connection of the plugin `ssh`
_TRIAL = "ssh to try a login"  # a third one
DEVICE_TRIAL = "netmiko to try a login"
_PLUGINS = {_JUMP: "ssh", _TRIAL: "ssh", DEVICE_TRIAL: "netmiko"}


@dataclass
class _State:
    """What we remember of one kind of connection. It is stored next to the connections, which all copies of a host share."""

    key: str
    connections: dict[str, Any] = field(repr=False)  # of the host. They have this state under `key`
    turn: threading.Lock = field(default_factory=threading.Lock)
    lock: tuple[str, str] = ("", "")  # path and owner of the lock file that a new connection acquires before anyone can use it
    on_lock_lost: Callable[[LockLostError], None] = lambda _: None
    extras: Mapping[str, Any] = field(default_factory=dict)  # with which the connection was opened
    error: ConnectError | None = None
    failed_at: float = 0.0

    def has(self, extras: Mapping[str, Any]) -> bool:
        """Check whether the connection has these extras. Timeouts and functions do not tell what a connection leads to."""
        wanted = {key: value for key, value in extras.items() if key != "connect_timeout" and not callable(value)}
        return all(key in self.extras and self.extras[key] == value for key, value in wanted.items())

    def close(self) -> None:
        """Stay with the host while a run has its lock. Nornir removes and closes all that is stored with a host's connections."""
        if self.lock[0]:
            self.connections[self.key] = self


def get_connection(host: Host, name: str, config: Config, **extras: Any) -> Any:
    """Return a host's connection. Open it if there is none, if the old one was lost, or if it was opened with other extras.

    Args:
        host: The host.
        name: The plugin: `ssh`, `local`, `mysql`, `netmiko`, or any other of Nornir's.
        config: Nornir's configuration.
        extras: Options that override those of the inventory.

    Raises:
        ConnectError: The host is unreachable.
        LockedError: The lock of the old connection is now another run's.
    """
    state = _state(host, name)
    connection = _open_connection(host, name)
    if connection is not None and _is_alive(connection) and state.has(extras):
        return connection
    try:
        return _reopen(host, name, config, extras)
    finally:
        SLOT.get().take()  # only now: other threads may need the connection meanwhile


def _reopen(host: Host, name: str, config: Config, extras: Mapping[str, Any]) -> Any:
    state = _state(host, name)
    with state.turn:
        connection = _open_connection(host, name)
        if connection is not None and _is_alive(connection) and state.has(extras):
            return connection
        if state.error and "connect_timeout" not in extras and time.monotonic() - state.failed_at < _REPEAT_SECONDS:
            raise state.error
        state.error = None
        started = time.monotonic()
        _close(host, name)
        try:
            connection = _connect(host, name, config, extras, state.lock)
        except ConnectError as error:
            state.failed_at = time.monotonic()
            if state.failed_at - started > _SLOW_SECONDS:
                state.error = error
            raise
        except LockLostError as error:
            state.on_lock_lost(error)
            raise
        state.extras = extras
        return connection


def _connect(host: Host, name: str, config: Config, extras: Mapping[str, Any], lock: tuple[str, str]) -> Any:
    """Open a connection. Unlike `Host.open_connection`, acquire the lock before other threads can see the connection."""
    kind = _PLUGINS.get(name, name)
    plugin = ConnectionPluginRegister.get_plugin(kind)()
    login = login_parameters(host, kind)
    hide_passwords(login)
    if kind == "ssh":
        extras = {**extras, "open_shell": lambda: _open_jump(jump_hosts_of(host, login["hostname"]), login["hostname"], config)}
        extras["learned_keys"] = learned_keys_file(host.defaults)
    plugin.open(**{**login, "extras": {**(login["extras"] or {}), **extras}}, configuration=config)
    try:
        if lock[0]:
            plugin.connection.lock(*lock)
    except BaseException as error:  # also on Ctrl-C: nothing else can close the connection
        plugin.close()
        if isinstance(error, LockedError) and not isinstance(error, LockLostError):
            raise LockedError(error.where, error.holder, host=host.name) from None
        raise
    host.connections[name] = plugin
    return plugin.connection


def try_new_login(host: Host, config: Config, **extras: Any) -> None:
    """Log in by SSH once more, next to the open connection, and run a command. Raise ConnectError if that fails."""
    try:
        if not _connect(host, _TRIAL, config, extras, ("", "")).run(command("true"), timeout=_TRIAL_SECONDS).ok:
            raise ConnectError(f"{host.name}: a new login cannot run commands.")
    except TimedOutError as error:
        raise ConnectError(str(error)) from None
    finally:
        _close(host, _TRIAL)


def open_jump_shell(address: str | None, host: Host, config: Config) -> Jump | None:
    """Return the shell of the jump host for an address, or None if this machine reaches the address without one.

    It is not the shell for the jump host's own tasks. A network change closes that one, and must not cut off the hosts behind it.

    Args:
        address: The address.
        host: Any host of the inventory.
        config: Nornir's configuration.

    Raises:
        ConnectError: The jump host is unreachable.
    """
    return _open_jump(find_jump_hosts(address, host.defaults), address, config)


def _open_jump(jump_hosts: list[Host], address: str | None, config: Config) -> Jump | None:
    if not jump_hosts:
        return None
    if len(jump_hosts) > 1:
        return _AnyJumpHost(jump_hosts, config)
    (jump_host,) = jump_hosts
    try:
        return cast("ShellConnection", get_connection(jump_host, _JUMP, config))
    except ConnectError as error:
        raise type(error)(f"{error} This machine reaches {address} only through {jump_host.name}.", error.reason) from None


@dataclass(frozen=True)
class _AnyJumpHost:
    """The jump hosts of a shared network. One may be dead, or answer without being in that network, as after a new installation."""

    hosts: list[Host]
    config: Config

    def open_socket(self, target: tuple[str, int]) -> socket.socket:
        """Connect through the first host that can. Those that have failed before come last, because they cost a timeout."""
        errors = []
        for host in sorted(self.hosts, key=lambda host: _state(host, _JUMP).failed_at):
            try:
                shell: ShellConnection = get_connection(host, _JUMP, self.config)
            except ConnectError as error:
                errors.append(error)
                continue
            try:
                return shell.open_socket(target)
            except ConnectError as error:
                errors.append(error)
                _state(host, _JUMP).failed_at = time.monotonic()
        causes = " ".join(f"{str(error).removesuffix('.')}." for error in errors)
        names = " or ".join(host.name for host in self.hosts)
        raise ConnectError(f"{causes} This machine reaches {target[0]} only through {names}.", errors[0].reason)


def acquire_lock(host: Host, config: Config, path: str, owner: str) -> None:
    """Acquire a lock file on a host for the run `owner`. Raise LockedError if another run has it.

    If the host is unreachable, do not fail: the next connection acquires the lock before anyone can use it.
    """
    name = _shell_name(host)
    state = _state(host, name)
    try:
        get_shell(host, config).lock(path, owner)
    except LockedError:
        raise
    except Exception:  # noqa: BLE001  the next use of the connection raises it again
        with state.turn:
            _close(host, name)
    state.lock = path, owner


def watch_lock(host: Host, on_lost: Callable[[LockLostError], None]) -> None:
    """Call a function if a new connection finds that the lock of the host has expired, and that another run has had it."""
    _state(host, _shell_name(host)).on_lock_lost = on_lost


def release_lock(host: Host, path: str, owner: str) -> None:
    """Release a lock file, if `owner` has it. If that fails, close the connection, which releases the lock too."""
    name = _shell_name(host)
    state = _state(host, name)
    with state.turn:
        if state.lock != (path, owner):
            return
        state.lock = "", ""
        connection = _open_connection(host, name)
        if connection is not None:
            try:
                connection.unlock(path)
            except BaseException as error:  # also on Ctrl-C
                connection.close()
                if not isinstance(error, NornirStackError):
                    raise


def get_shell(host: Host, config: Config) -> ShellConnection:
    """Return the host's shell. Raise UsageError if the host has none."""
    if not has_shell(host):
        raise UsageError(
            f"{host.name}: cannot run commands, because the inventory says 'connection: {host.get('connection')}'."
        )
    return cast("ShellConnection", get_connection(host, _shell_name(host), config))


def get_open_shell(host: Host) -> ShellConnection | None:
    """Return the host's shell if one was opened, even if it was lost since."""
    return cast("ShellConnection | None", _open_connection(host, _shell_name(host))) if has_shell(host) else None


def interrupt_command(host: Host) -> None:
    """End the command that runs on the host, if any. Return without waiting."""
    if shell := get_open_shell(host):
        shell.interrupt()


def login_parameters(host: Host, name: str) -> dict[str, Any]:
    """Return the arguments with which a plugin opens its connection.

    The host's own connection options come first, then those of its groups, the defaults, and the host's attributes. Nornir's
    own lookup writes inherited values into the host, so it would not notice a changed password. The `extras` merge key by key,
    and None removes an inherited key.
    """
    owners: list[Host | Defaults] = [host, *host.extended_groups(), host.defaults]
    options = [owner.connection_options.get(name) for owner in owners]
    found: dict[str, Any] = {}
    for key in ("hostname", "port", "username", "password", "platform"):
        values = [getattr(option, key) for option in options if option is not None]
        found[key] = next((value for value in values if value is not None), getattr(host, key, None))
    extras = {key: value for option in reversed(options) if option for key, value in (option.extras or {}).items()}
    return {**found, "extras": {key: value for key, value in extras.items() if value is not None}}


def watch_connections(host: Host) -> None:
    """Let a host refuse its connections to tasks that bypass the gate in a dry run or survey. See `watching`."""
    if isinstance(host.connections, WatchedConnections):
        return
    connections = WatchedConnections(host.connections)
    connections.host = host.name
    for state in connections.values():
        if isinstance(state, _State):
            state.connections = connections
    host.connections = connections


def _state(host: Host, name: str) -> _State:
    key = f"{name} state"
    return cast("_State", host.connections.setdefault(key, cast("Any", _State(key, host.connections))))


def _shell_name(host: Host) -> str:
    return "local" if host.get("connection") == "local" else "ssh"


def _open_connection(host: Host, name: str) -> Any:
    """Return the connection if one was opened, even if it was lost since."""
    with watched():  # the callers pass the gate, or send nothing
        plugin = host.connections.get(name)
    return None if plugin is None else plugin.connection


def _close(host: Host, name: str) -> None:
    """Close the connection if one was opened. This is also allowed in a dry run."""
    with watched(), suppress(ConnectionNotOpen):
        host.close_connection(name)


def _is_alive(connection: Any) -> bool:
    if hasattr(connection, "is_alive"):  # netmiko's
        return bool(connection.is_alive())
    return bool(getattr(connection, "alive", True))
