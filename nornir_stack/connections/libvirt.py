"""The connection `libvirt`: a hypervisor's libvirt, on this machine or through ssh."""

import atexit
import os
import shlex
import threading
from collections.abc import Callable, Mapping
from contextlib import suppress
from functools import cache, partial
from pathlib import Path
from tempfile import mkstemp
from typing import Any, cast
from urllib.parse import quote, urlencode

from nornir.core.configuration import Config
from nornir.core.inventory import Host
lazy import libvirt
lazy from libvirt import virConnect

from nornir_stack.commands import read_script
from nornir_stack.connections import get_connection, login_parameters
from nornir_stack.connections.client import Client
from nornir_stack.connections.jump_hosts import jump_hosts_of, learned_keys_file
from nornir_stack.connections.plugins import Login, Plugin
from nornir_stack.errors import ConnectError, ConnectionLostError, LibvirtError, UsageError
from nornir_stack.paths import state_folder
from nornir_stack.text import url_host

_EXTRA = (
    "Hypervisors need more packages. Run scripts/install libvirt in the checkout. Or install libvirt's library (Debian: libvirt-dev"
    " pkg-config gcc; Red Hat: libvirt-devel gcc), then run pip install 'nornir-stack[libvirt]' in a virtual"
    " environment."
)

_SUDO = read_script("ssh_with_sudo.sh")


def get_libvirt(host: Host, config: Config) -> LibvirtConnection:
    """Return the connection to a hypervisor's libvirt.

    With `connection: local` this is `qemu:///system`. Otherwise qemu+ssh logs in as the host's ssh connection does.
    """
    options = login_parameters(host, "libvirt")["extras"] or {}
    login, is_local = login_parameters(host, "ssh"), host.get("connection") == "local"
    known_hosts = (login.get("extras") or {}).get("known_hosts")
    known_hosts = str(Path(known_hosts).expanduser()) if known_hosts else ""
    learned = learned_keys_file(host.defaults)
    program = "" if is_local else _ssh_program(known_hosts, jump_config(host), str(learned) if learned.is_file() else "")
    uri = options.get("uri") or libvirt_uri(login, local=is_local, program=program)
    return cast("LibvirtConnection", get_connection(host, "libvirt", config, uri=uri))


def libvirt_uri(login: Mapping[str, Any], *, local: bool, program: str = "") -> str:
    """Return libvirt's URI for a host (https://libvirt.org/uri.html).

    qemu+ssh runs the program ssh, with its own known_hosts and ~/.ssh/config. It cannot use a password. qemu+libssh is no
    alternative: with libvirt 9.0 it waits forever for the rest of a long answer.

    Args:
        login: The login parameters of the host's ssh connection.
        local: The hypervisor is this machine.
        program: A program to run instead of ssh.

    Raises:
        UsageError: The host is not this machine, and has no hostname.
    """
    if local:
        return "qemu:///system"
    if not login.get("hostname"):
        raise UsageError("The connection 'libvirt' needs a hostname.")
    extras = login.get("extras") or {}
    query = {"no_tty": "1", **({"command": program} if program else {})}
    if extras.get("client_keys"):
        query["keyfile"] = str(Path(extras["client_keys"][0]).expanduser())
    name = str(login["hostname"])
    user = f"{quote(login['username'], safe='')}@" if login.get("username") else ""
    port = f":{login['port']}" if login.get("port") else ""
    return f"qemu+ssh://{user}{url_host(name)}{port}/system?{urlencode(query, quote_via=quote)}"  # libvirt does not accept + for a space


def jump_config(host: Host) -> str:
    """Return an ssh_config with the jump hosts of a host, or '' if it has none. The user's own values come first, so they win."""
    blocks: list[str] = []
    login = login_parameters(host, "ssh")
    while jump_hosts := jump_hosts_of(host, login["hostname"]):
        host = jump_hosts[0]
        target, login = login["hostname"], login_parameters(host, "ssh")
        extras = login["extras"] or {}
        options = {
            "User": login["username"],
            "Port": login["port"],
            "IdentityFile": next(iter(extras.get("client_keys") or ()), None),
            "UserKnownHostsFile": extras.get("known_hosts"),
            "StrictHostKeyChecking": "yes",
        }
        name = str(login["hostname"])
        blocks += [f"Host {target}", f"  ProxyJump {url_host(name)}", f"Host {name}"]
        blocks += [f'  {key} "{value}"' for key, value in options.items() if value]
    return "\n".join(["Include ~/.ssh/config", *blocks, "Host *", "Include /etc/ssh/ssh_config", ""]) if blocks else ""


@cache
def _ssh_program(known_hosts: str, config: str = "", learned_keys: str = "") -> str:
    """Write a program that runs ssh with our options, because libvirt's URI has no parameters for them. Return its path.

    ssh runs in its own session. Otherwise Ctrl-C in the terminal would end the ssh through which a VM migrates.

    Args:
        known_hosts: The only file with host keys, or '' for the user's own.
        config: The content of its ssh_config, or '' for the user's own.
        learned_keys: A file with host keys that counts in addition to the user's own.
    """
    # ServerAliveInterval notices a lost host. A slow host has a minute to exchange keys.
    options = ["StrictHostKeyChecking=yes", "ConnectTimeout=60", "ServerAliveInterval=15"]
    if known_hosts:
        options += [f"UserKnownHostsFile={shlex.quote(known_hosts)}", "GlobalKnownHostsFile=/dev/null"]
    elif learned_keys:
        options.append(f"GlobalKnownHostsFile=/etc/ssh/ssh_known_hosts {shlex.quote(learned_keys)}")
    arguments = [f"-o {shlex.quote(option)}" for option in options]
    if config:
        arguments.append(f"-F {shlex.quote(_write_temporary('config', config))}")
    return _write_temporary("sh", f'{_SUDO}exec setsid ssh {" ".join(arguments)} "$@"\n')


def _write_temporary(suffix: str, content: str) -> str:
    """Write an executable file that is deleted when Python ends. Return its path."""
    folder = state_folder()  # not /tmp: some machines run no programs there, and delete old files
    folder.mkdir(parents=True, exist_ok=True, mode=0o700)
    handle, path = mkstemp(prefix="ssh-", suffix=f".{suffix}", dir=folder)
    with os.fdopen(handle, "w") as file:
        file.write(content)
        os.fchmod(file.fileno(), 0o700)
    atexit.register(partial(Path(path).unlink, missing_ok=True))
    return path


class LibvirtConnection:
    """A hypervisor's libvirt. `read` has a read-only connection, on which libvirt refuses changes. `change` has another one."""

    def __init__(self, uri: str) -> None:
        self.uri = uri
        self._lock = threading.Lock()
        self._links: dict[bool, virConnect] = {}
        self._open(writable=False)

    @property
    def alive(self) -> bool:
        """False if a connection was lost."""
        with suppress(Exception):
            return all(link.isAlive() for link in self._links.values())
        return False

    def read[T](self, function: Callable[[virConnect], T]) -> T:
        """Return what `function` returns. Raise LibvirtError if it tries to change something."""
        return self._call(function, self._open(writable=False))

    def change[T](self, function: Callable[[virConnect], T]) -> T:
        """Return what `function` returns. After ConnectionLostError, libvirt may have made the change."""
        return self._call(function, self._open(writable=True))

    def close(self) -> None:
        """Close all connections."""
        with self._lock:
            for link in self._links.values():
                with suppress(Exception):
                    link.close()
            self._links.clear()

    def _open(self, *, writable: bool) -> virConnect:
        with self._lock:
            if writable not in self._links:
                self._links[writable] = _connect(self.uri, writable=writable)
            return self._links[writable]

    def _call[T](self, function: Callable[[virConnect], T], link: virConnect) -> T:
        try:
            return function(link)
        except libvirt.libvirtError as error:
            if not self.alive:
                raise ConnectionLostError(
                    f"{_shown(self.uri)}: connection lost: {error}. libvirt may have made the change."
                ) from None
            raise LibvirtError(_shown(self.uri), int(error.get_error_code() or 0), str(error)) from None


def _shown(uri: str) -> str:
    """Remove the long options that `libvirt_uri` adds for ssh."""
    return uri.partition("?no_tty=")[0]


def _connect(uri: str, *, writable: bool) -> virConnect:
    try:
        import libvirt  # noqa: PLC0415  an extra
    except ImportError:
        raise UsageError(_EXTRA) from None

    libvirt.registerErrorHandler(lambda *_: None, None)  # libvirt would print each error, which is also raised
    connect = libvirt.open if writable else libvirt.openReadOnly
    try:
        try:
            return connect(uri)
        except libvirt.libvirtError as error:
            # An idle libvirtd ends after two minutes, and resets a connection that arrives at that moment.
            if error.get_error_code() != libvirt.VIR_ERR_SYSTEM_ERROR:
                raise
            return connect(uri)
    except libvirt.libvirtError as error:
        raise ConnectError(f"{_shown(uri)}: {error}. Check that libvirtd runs there and that this login may use it.") from None


class LibvirtPlugin(Plugin[LibvirtConnection]):
    """Nornir's connection plugin `libvirt`.

    The login needs the right to use libvirt: root, sudo without a password, or the group `libvirt`.
    """

    name = "libvirt"

    def connect(self, login: Login, *, uri: str | None = None, socket: str | None = None) -> LibvirtConnection:
        """Connect to libvirt.

        Args:
            login: Not used.
            uri: libvirt's URI. By default, `get_libvirt` makes it from the host's ssh connection.
            socket: The socket of a daemon that does not listen at libvirt's usual path.
        """
        del login
        uri = uri or "qemu:///system"
        if socket:
            uri += ("&" if "?" in uri else "?") + urlencode({"socket": str(socket)}, quote_via=quote)
        return LibvirtConnection(uri)


class LibvirtClient(Client["LibvirtConnection"]):
    """Reads and changes a hypervisor's libvirt. Raises LibvirtError, ConnectError.

        names = LibvirtClient(node).read("the networks", lambda link: [each.name() for each in link.listAllNetworks()])

    libvirt's objects belong to the connection that returned them. Look them up again within the call that changes them.
    """

    modules = ("libvirt",)
    programs = ("ssh",)
    only_for = "hypervisor"
    install_hint = _EXTRA

    def _connect(self, host: Host, config: Config) -> LibvirtConnection:
        return get_libvirt(host, config)

    def read[T](self, description: str, read: Callable[[virConnect], T], *, ignore_pending: bool = False) -> T:
        """Return what `read` returns. Its connection is read-only."""
        return self._read(description, lambda link, _: link.read(read), ignore_pending=ignore_pending)

    def change[T](
        self, description: str, change: Callable[[virConnect], T], *, diff: str = "", idempotent: bool = False
    ) -> T | None:
        """Call `change` and return its result. In a dry run, only record the change and return None."""
        return self._change(description, lambda link, _: link.change(change), diff=diff, idempotent=idempotent)
