"""The connection `ssh`: one SSH connection with one persistent shell per host."""

import asyncio
import contextlib
import os
import socket
import time
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path
from typing import Any, cast

import asyncssh
from asyncssh.constants import MSG_IGNORE
from nornir.core.configuration import DEFAULT_SSH_CONFIG, Config

from nornir_stack.caching import shared_cache
from nornir_stack.changes.run_state import SLOT
from nornir_stack.connections.event_loop import get_loop, run_in_loop
from nornir_stack.connections.plugins import Login, Plugin
from nornir_stack.connections.shell.connection import ShellConnection
from nornir_stack.connections.shell.session import Sudo
from nornir_stack.connections.ssh_config import accept_openssh_spellings
from nornir_stack.connections.ssh_errors import LoginAttempt, reason_of, to_connection_error
from nornir_stack.errors import ConnectError, ConnectionLostError, UsageError
from nornir_stack.secret import Secret
lazy from nornir_stack.connections.jump_hosts import Jump

CONNECT_SECONDS = 10.0
_SILENT_SECONDS = 0.5  # a host that is up accepts a TCP connection sooner, also from another continent
_CHANNEL_SECONDS = 30.0  # PAM may start a systemd for the user first
_KEEPALIVE_SECONDS, _KEEPALIVE_COUNT = 5.0, 3  # to notice a connection that hangs, and to keep the host's lock
_USER_CONFIG = Path("~/.ssh/config")

# asyncssh loads the user's keys twice for each host, and OpenSSL 3 takes 0.3 s to validate an RSA key. OpenSSH does not validate it.
asyncssh.set_default_skip_rsa_key_validation(True)
accept_openssh_spellings()


class SshPlugin(Plugin[ShellConnection]):
    """Nornir's connection plugin `ssh`. Agents, certificates, ProxyJump and the other options of ~/.ssh/config work."""

    name = "ssh"

    def default_extras(self, configuration: Config | None) -> dict[str, Any]:
        """Use `ssh: config_file` of Nornir's configuration."""
        if configuration is None or configuration.ssh.config_file == DEFAULT_SSH_CONFIG:
            return {}
        return {"config": [str(Path(configuration.ssh.config_file).expanduser())]}

    def connect(
        self,
        login: Login,
        *,
        known_hosts: str | None = None,
        client_keys: Sequence[str] | None = None,
        config: Sequence[str] | None = None,
        sudo: bool | None = None,
        sudo_password: str | Secret | None = None,
        connect_timeout: float | None = None,
        open_shell: Callable[[], Jump | None] | None = None,
        learned_keys: Path | None = None,
        use_agent: bool = True,
    ) -> ShellConnection:
        """Log in, check the host key, and start a shell as root.

        Args:
            login: How to log in.
            known_hosts: The file with the host key. By default, the files of the user and of the system. The host key of a jump
                host is always looked up as ssh_config says.
            client_keys: Files with private keys. By default, those of the user and of the agent.
            config: Files in the format of ssh_config. By default, ~/.ssh/config.
            sudo: Become root by sudo. By default, if the login is not root.
            sudo_password: The password for sudo.
            connect_timeout: The time limit in seconds for the login (default: 10) and for each new channel (default: 30).
            open_shell: Returns the shell of the jump host, or None. ProxyJump and ProxyCommand in ssh_config win, even if they are `none`.
            learned_keys: A further file with host keys. It is not used together with `known_hosts`.
            use_agent: False ignores the agent, also an IdentityAgent of ssh_config.
        """
        if not login.hostname:
            raise UsageError("The connection 'ssh' needs a hostname.")
        timeout = connect_timeout or CONNECT_SECONDS
        has_credentials, near = True, None
        try:
            options = _client_options(
                login, known_hosts=known_hosts, client_keys=client_keys, config=config, use_agent=use_agent
            )
            has_credentials = bool(options.client_keys or options.agent_path or options.password)
            jump = open_shell() if open_shell and not _has_own_proxy(options) else None
            near = jump.open_socket((options.host, options.port)) if jump else None
            started = time.monotonic()
            near = near or _open_tcp(options, timeout)
            # `config` again: a jump host is looked up in these files too
            more = _fast_options(options)
            if known_hosts is None and learned_keys and learned_keys.is_file():
                more["known_hosts"] = _read_known_hosts([*_known_hosts_files(options), str(learned_keys)])
            opening = asyncssh.connect(login.hostname, options.port, options=options, config=config or (), sock=near, **more)
            connection = run_in_loop(asyncio.wait_for(opening, timeout - (time.monotonic() - started)))
        except (OSError, asyncssh.Error, TimeoutError, ValueError) as error:
            if near:
                near.close()
            port = login.port or 22
            attempt = LoginAttempt(login.hostname, port, login.username, known_hosts, timeout, has_credentials, learned_keys)
            raise to_connection_error(error, attempt) from None
        _skip_empty_packets(connection)
        # the socket does not know the address behind a ProxyCommand or ProxyJump
        transport = SshTransport(connection, f"{options.host}:{options.port}", connect_timeout or _CHANNEL_SECONDS)
        become_root = transport.user != "root" if sudo is None else sudo
        return ShellConnection(transport, Sudo(sudo_password) if become_root else None)


def _open_tcp(options: asyncssh.SSHClientConnectionOptions, timeout: float) -> socket.socket | None:
    """Connect to the host, and let another host begin if this one is silent. Return None if asyncssh has to find the way.

    This runs in the thread of the task, where only the kernel decides whether the host is silent. In a busy event loop all hosts would
    look silent, and more logins would make the loop still busier.
    """
    if options.tunnel or options.proxy_command or options.family or _is_read_again(options):
        return None
    connect = partial(socket.create_connection, (options.host, options.port), source_address=options.local_addr)
    if timeout > _SILENT_SECONDS:
        with contextlib.suppress(TimeoutError):
            return connect(_SILENT_SECONDS)
        SLOT.get().leave()
        timeout -= _SILENT_SECONDS
    return connect(timeout)


def _is_read_again(options: asyncssh.SSHClientConnectionOptions) -> bool:
    """Check whether asyncssh reads ssh_config again with the final name of the host, which can have other settings."""
    return bool(options.canonicalize_hostname or options.config.has_match_final())


def _has_own_proxy(options: asyncssh.SSHClientConnectionOptions) -> bool:
    """Check whether ssh_config says how to reach the host. `ProxyJump none` is a value, too."""
    return any(options.config.get(name, "") != "" for name in ("ProxyJump", "ProxyCommand"))


def _client_options(
    login: Login, *, known_hosts: str | None, client_keys: Sequence[str] | None, config: Sequence[str] | None, use_agent: bool
) -> asyncssh.SSHClientConnectionOptions:
    if config is None and _USER_CONFIG.expanduser().is_file():
        config = [str(_USER_CONFIG.expanduser())]
    # asyncssh raises OSError if the file is missing. An empty list of hosts leads to the right error.
    is_missing = known_hosts is not None and not Path(known_hosts).expanduser().exists()
    given: dict[str, Any] = {
        "username": login.username,
        "port": login.port,
        "password": login.password.reveal() if isinstance(login.password, Secret) else login.password,
        "known_hosts": b"" if is_missing else known_hosts,
        "client_keys": client_keys,
        # asyncssh would first offer all keys of the agent, and sshd allows only six attempts (MaxAuthTries).
        "agent_path": "" if client_keys or not use_agent else None,
    }
    create = partial(
        asyncssh.SSHClientConnectionOptions,
        host=login.hostname or "",
        config=config,
        keepalive_interval=0,  # `SshTransport.start` enables it
        utf8_decode_errors="replace",  # sshd sends its banner file as it is
        **{name: value for name, value in given.items() if value is not None},
    )
    try:
        options = create()
    except UnicodeDecodeError:
        raise UsageError(f"{', '.join(config or ())} or a file that it includes is not UTF-8 text. Save it as UTF-8.") from None
    except asyncssh.KeyImportError:
        agent = os.environ.get("SSH_AUTH_SOCK")
        if not (agent and use_agent):
            raise
        options = create(ignore_encrypted=True, agent_path=agent)  # only the agent can use a key with a passphrase
    if options.known_hosts is None:
        raise UsageError(f"{login.hostname}: ssh_config disables the check of the host key. Set the option 'known_hosts'.")
    return options


def _fast_options(options: asyncssh.SSHClientConnectionOptions) -> dict[str, Any]:
    """Return options that change nothing but the time that a connection takes."""
    if _is_read_again(options):
        return {}
    found: dict[str, Any] = {}
    if files := _known_hosts_files(options):
        found["known_hosts"] = _read_known_hosts(files)
    if not options.config.get("Ciphers"):
        # asyncssh prefers ChaCha20, and calls OpenSSL five times for each packet. AES-GCM is one call.
        found["encryption_algs"] = "^aes128-gcm@openssh.com,aes256-gcm@openssh.com"
    return found


def _skip_empty_packets(connection: asyncssh.SSHClientConnection) -> None:
    """Do not send an empty packet before each real one, which takes a third of our time in an upload.

    asyncssh has no option for this. The packets protect only ciphers in CBC mode (RFC 4251, 9.3.1), and PuTTY sends them only there.
    """
    send = getattr(connection, "_send_packet", None)
    if send is None or "gcm" not in connection.get_extra_info("send_cipher", ""):
        return

    def send_unless_empty(kind: int, *rest: object, **named: object) -> None:
        if kind != MSG_IGNORE:
            send(kind, *rest, **named)

    vars(connection)["_send_packet"] = send_unless_empty


def _known_hosts_files(options: asyncssh.SSHClientConnectionOptions) -> list[str]:
    """Return the files with host keys that asyncssh would read."""
    known = options.known_hosts
    if not isinstance(known, (str, list)):
        return []
    if known:
        # As in OpenSSH, a file that ssh_config lists need not exist.
        return [known] if isinstance(known, str) else [name for name in known if Path(name).expanduser().exists()]
    file = Path("~/.ssh/known_hosts").expanduser()
    return [str(file)] if os.access(file, os.R_OK) else []


def _read_known_hosts(files: Sequence[str]) -> asyncssh.SSHKnownHosts:
    """Read files with host keys, and again only if they changed. Otherwise each connection would read the keys of all hosts."""
    states = tuple((name, (now := Path(name).expanduser().stat()).st_mtime_ns, now.st_ino, now.st_size) for name in files)
    return _parse_known_hosts(states)


@shared_cache(size=1)
def _parse_known_hosts(states: tuple[tuple[str, int, int, int], ...]) -> asyncssh.SSHKnownHosts:
    """Parse the files. Skip damaged lines, as OpenSSH does: asyncssh would refuse all hosts."""
    known = asyncssh.SSHKnownHosts()
    for name, *_ in states:
        for line in Path(name).expanduser().read_text("utf-8-sig", "replace").splitlines():
            with contextlib.suppress(ValueError):
                known.load(line.encode("ascii", "backslashreplace").decode())  # it refuses a comment with an umlaut
    return known


class SshTransport:
    """An open SSH connection. `timeout` is for each new channel, in seconds."""

    def __init__(self, connection: asyncssh.SSHClientConnection, name: str, timeout: float) -> None:
        self._connection, self.name, self._timeout = connection, name, timeout
        self.user = str(connection.get_extra_info("username"))

    @property
    def alive(self) -> bool:
        return not self._connection.is_closed()

    def start(self, line: str, received: Callable[[bytes, bool], None], ended: Callable[[], None]) -> SshProcess:
        """Start a shell command line. See `Transport.start`."""

        async def start() -> asyncssh.SSHClientChannel[bytes]:
            channel, _ = await self._connection.create_session(
                lambda: _Session(received, ended), line, encoding=None, request_pty=False
            )
            # Only now: until PAM has opened the user's session, sshd does not answer keepalive messages.
            self._connection.set_keepalive(_KEEPALIVE_SECONDS, _KEEPALIVE_COUNT)
            return channel

        try:
            return SshProcess(run_in_loop(start(), self._timeout))
        except (asyncssh.Error, OSError, TimeoutError) as error:
            kind = ConnectError if self.alive else ConnectionLostError
            raise kind(f"{self.name}: cannot open another channel: {str(error) or 'no answer'}") from None

    def open_socket(self, target: str | tuple[str, int]) -> socket.socket:
        """Connect to a Unix socket (a path) or a TCP port (host, port) from the host."""
        try:
            return run_in_loop(self._open_socket(target), CONNECT_SECONDS)
        except (asyncssh.Error, OSError, TimeoutError) as error:
            address = target if isinstance(target, str) else f"{target[0]}:{target[1]}"
            raise ConnectError(f"{self.name}: no answer at {address}: {str(error) or 'timed out'}", reason_of(error)) from None

    async def _open_socket(self, target: str | tuple[str, int]) -> socket.socket:
        if isinstance(target, str):
            far = await self._connection.open_unix_connection(target)
        else:
            far = await self._connection.open_connection(*target)
        ours, theirs = socket.socketpair()
        try:
            near = await asyncio.open_connection(sock=theirs)
        except BaseException:  # a cancellation too
            for end in (ours, theirs, far[1]):
                end.close()
            raise
        tasks = (_pump(far[0], near[1]), _pump(near[0], far[1]))
        for task in map(asyncio.ensure_future, tasks):
            _pumps.add(task)
            task.add_done_callback(_pumps.discard)
        return ours

    def close(self) -> None:
        get_loop().call_soon_threadsafe(self._connection.close)


_pumps: set[asyncio.Future[None]] = set()  # the event loop has only weak references


async def _pump(source: Any, sink: Any) -> None:
    """Copy data until the source ends. Then close the sink."""
    with contextlib.suppress(OSError, asyncssh.Error):
        while piece := await source.read(1 << 16):
            sink.write(piece)
            await sink.drain()
    sink.close()


class _Session(asyncssh.SSHClientSession[bytes]):
    def __init__(self, received: Callable[[bytes, bool], None], ended: Callable[[], None]) -> None:
        self._received, self._ended = received, ended

    def data_received(self, data: bytes, datatype: int | None) -> None:
        self._received(data, datatype is not None)

    def exit_status_received(self, status: int) -> None:
        del status
        self._ended()

    def exit_signal_received(self, signal: str, core_dumped: bool, msg: str, lang: str) -> None:
        del signal, core_dumped, msg, lang
        self._ended()

    def connection_lost(self, exc: Exception | None) -> None:
        del exc
        self._received(b"", False)
        self._ended()


class SshProcess:
    """A program on the host."""

    def __init__(self, channel: asyncssh.SSHClientChannel[bytes]) -> None:
        self._channel = channel

    def write(self, data: bytes | memoryview) -> None:
        get_loop().call_soon_threadsafe(self._write, data)

    def _write(self, data: bytes | memoryview) -> None:
        with contextlib.suppress(OSError):  # the program has ended, and `ended` was called
            self._channel.write(cast("bytes", data))  # it makes a copy

    def pause(self) -> None:
        self._channel.pause_reading()

    def resume(self) -> None:
        get_loop().call_soon_threadsafe(self._channel.resume_reading)

    def close(self) -> None:
        get_loop().call_soon_threadsafe(self._channel.close)
