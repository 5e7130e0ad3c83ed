"""Turns the errors of an SSH login into ours, which say what to do."""

import asyncio
import errno
import os
import socket
from dataclasses import dataclass
from pathlib import Path

import asyncssh

from nornir_stack.connections.socket_errors import ERRNO_REASONS, reason_of_socket_error
from nornir_stack.errors import AuthenticationError, ConnectError, ConnectReason, HostKeyError


@dataclass(frozen=True)
class LoginAttempt:
    """A login that failed.

    Attributes:
        known_hosts: None if the user's own file was used.
        has_credentials: False if this machine has neither a key nor a password to offer.
        learned_keys: The file with the keys of the inventory's VMs and instances.
    """

    host: str
    port: int
    user: str | None
    known_hosts: str | None
    timeout: float
    has_credentials: bool = True
    learned_keys: Path | None = None


def reason_of(error: BaseException) -> ConnectReason:
    """Return the reason for an exception of a connection attempt."""
    if isinstance(error, asyncssh.ChannelOpenError):
        if error.code == asyncssh.OPEN_ADMINISTRATIVELY_PROHIBITED:
            return ConnectReason.FORBIDDEN
        # sshd sends the errno only as text, in the words of strerror(3)
        for code, reason in ERRNO_REASONS.items():
            if os.strerror(code) in error.reason:
                return reason
    return reason_of_socket_error(error)


def to_connection_error(error: Exception, attempt: LoginAttempt) -> ConnectError:
    """Return our error for one of asyncssh or the operating system."""
    where = f"{attempt.host}:{attempt.port}"
    if isinstance(error, asyncssh.HostKeyNotVerifiable):
        return HostKeyError(f"{where}: {_explain_host_key(error, attempt)}")
    if isinstance(error, asyncssh.PermissionDenied) and not attempt.has_credentials:
        text = "this machine has no SSH key to log in with. Create one with ssh-keygen and copy it with ssh-copy-id, or set 'client_keys'."
        text += " A key with a passphrase works only after ssh-add."
        return AuthenticationError(f"{where}: {text}", ConnectReason.NO_KEY)
    if isinstance(error, asyncssh.PermissionDenied):
        user = f" of '{attempt.user}'" if attempt.user else ""
        return AuthenticationError(
            f"{where}: the login{user} was refused ({error.reason}). Check the user name, the key and the password."
        )
    if isinstance(error, asyncssh.KeyImportError):
        return AuthenticationError(f"{where}: cannot read a private key: {error}", ConnectReason.NO_KEY)
    if isinstance(error, (FileNotFoundError, PermissionError)) and error.filename:
        text = f"cannot read the private key {error.filename} on this machine: {error.strerror}. {_key_remedy(error)}"
        return AuthenticationError(f"{where}: {text}", ConnectReason.NO_KEY)
    return ConnectError(f"{where}: {explain_network(error, attempt.timeout)}", reason_of(error))


def _key_remedy(error: OSError) -> str:
    if isinstance(error, FileNotFoundError) and Path(error.filename).match("nornir-stack/lab/*/*"):
        return "This key belongs to a lab. Start the lab: nornir-stack lab up"
    return "Correct 'client_keys'."


def explain_network(error: Exception, timeout: float) -> str:
    """Say why no TCP connection to an SSH server came about within `timeout` seconds, and what to check."""
    if isinstance(error, (asyncio.TimeoutError, TimeoutError)):
        return f"no answer within {timeout:g} s. Check that the host is up and that its address is right."
    if isinstance(error, OSError) and error.errno == errno.EHOSTUNREACH:  # in the same network, a host that is down
        return "not reachable. Check that the host is up and that its address is right."
    if isinstance(error, OSError) and error.errno == errno.ENETUNREACH:
        return "this machine has no route to it, so the host may be up. Check the network of this machine first."
    if isinstance(error, socket.gaierror):
        return f"unknown host name ({error.strerror}). Set 'hostname' in the inventory."
    if isinstance(error, ConnectionRefusedError):
        return "the port is closed. Check that sshd is running and that the port is right."
    return str(error) or type(error).__name__


def _explain_host_key(error: asyncssh.HostKeyNotVerifiable, attempt: LoginAttempt) -> str:
    checked = error.reason.rpartition("for host ")[2]
    if " " not in checked and checked != attempt.host:
        return (
            f"the host key of the jump host {checked} is not trusted. Compare its fingerprint, and add the key to the"
            " UserKnownHostsFile of ssh_config (~/.ssh/known_hosts)."
        )
    path, host, port = Path(attempt.known_hosts or "~/.ssh/known_hosts").expanduser(), attempt.host, attempt.port
    name = host if port == 22 else f"[{host}]:{port}"  # noqa: PLR2004  known_hosts omits this port
    if not attempt.known_hosts and attempt.learned_keys and _lines_of_host(attempt.learned_keys, host, port):
        path = attempt.learned_keys
    lines = _lines_of_host(path, host, port)
    if lines:
        return (
            f"the host key differs from the one in {path} line {lines[0]}. If the host was reinstalled, remove the old key"
            f" with: ssh-keygen -R '{name}' -f {path}"
        )
    return (
        f"the host key is not trusted, because {path} does not contain this host ({error.reason}). Compare its fingerprint"
        f" on the host's console, and add the key with: ssh-keyscan -p {port} {host} >> {path}"
    )


def _lines_of_host(path: Path, host: str, port: int) -> list[int]:
    """Return the numbers of the lines in a known_hosts file that have a key of the host, also under a hashed name."""
    try:
        lines = path.read_text("utf-8", "replace").splitlines()
    except OSError:
        return []
    found = []
    for number, line in enumerate(lines, 1):
        try:
            keys, *_ = asyncssh.match_known_hosts(asyncssh.import_known_hosts(line), host, "", port)
        except ValueError, asyncssh.Error:
            continue
        if keys:
            found.append(number)
    return found
