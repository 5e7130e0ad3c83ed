"""Wait for a port or a URL."""

import re
import ssl
from dataclasses import dataclass
from urllib.parse import urlsplit, urlunsplit

from nornir.core.task import Task

from nornir_stack import Duration, Node, Result, TimedOutError, UsageError, parses_arguments, probe_http, probe_port
from nornir_stack.text import url_host

_PORTS = range(1, 65536)
_DEFAULT_PORTS = {"http": 80, "https": 443}
_PAUSE_SECONDS = 0.5


@dataclass(frozen=True)
class Endpoint:
    """A port or URL, as a host sees it.

    Attributes:
        problem: Why it is not ready. Only a dry run returns one.
    """

    target: str
    problem: str = ""

    @property
    def is_ready(self) -> bool:
        return not self.problem


@parses_arguments
def wait_for(
    task: Task, *, port: int | None = None, address: str = "localhost", url: str = "", status: int = 200, timeout: Duration = 60
) -> Result[Endpoint]:
    """Wait until a TCP port accepts a connection from the host, or until a URL answers it. Raises TimedOutError with the last answer.

    A dry run asks once, and does not fail. The host needs no program for this.

    Args:
        port: The port.
        address: The name or address that has the port.
        url: Instead of a port. Redirects are not followed. For https, this machine must trust the certificate.
        status: The HTTP status to wait for.
        timeout: Seconds.
    """
    peer = check_endpoint(port=port, address=address, url=url, timeout=timeout)
    node = Node(task)
    target = url or f"{url_host(address)}:{port}"

    def ask() -> Endpoint:
        problem = node.gate.read(f"ask {target}", lambda: _find_problem(node, peer, url, status), ignore_pending=True)
        return Endpoint(target, problem)

    endpoint = node.wait_until(
        f"{target} answers", ask, lambda answer: answer.is_ready, timeout=timeout, pause=_PAUSE_SECONDS, check=False
    )
    if node.dry_run and not endpoint.is_ready:
        node.explain([f"{target} is not ready now. The real run waits up to {timeout:g} s for it."])
    elif not endpoint.is_ready:
        raise TimedOutError(f"{node.name}: {target} is not ready after {timeout:g} s ({endpoint.problem}). Check its service.")
    return node.result(endpoint)


def check_endpoint(*, port: int | None, address: str = "localhost", url: str, timeout: float) -> tuple[str, int]:
    """Return the address and the port for the arguments of `wait_for`. Raise UsageError if they are wrong."""
    if (port is None) == (not url):
        raise UsageError("Set either port or url.")
    if url:
        address, port = _parse_url(url)
    if port is None or port not in _PORTS:
        raise UsageError(f"port: {port!r} is not a number from 1 to {_PORTS[-1]}.")
    if not timeout >= 0:
        raise UsageError(f"timeout: {timeout} is not a number of seconds.")
    return address, port


def _parse_url(url: str) -> tuple[str, int]:
    """Return the address and the port."""
    mistake = UsageError("url: write it as http://localhost:8080/health, in ASCII, and without a space, user or password.")
    try:
        parts = urlsplit(url)
        port = parts.port
    except ValueError:
        raise mistake from None
    if parts.scheme not in _DEFAULT_PORTS or not parts.hostname or "@" in parts.netloc or not re.fullmatch("[!-~]+", url):
        raise mistake
    return parts.hostname, _DEFAULT_PORTS[parts.scheme] if port is None else port


def _find_problem(node: Node, peer: tuple[str, int], url: str, wanted: int) -> str:
    if not url:
        return probe_port(node, peer)
    parts = urlsplit(url)
    path = urlunsplit(("", "", parts.path or "/", parts.query, ""))
    answer = probe_http(node, peer, path, tls=ssl.create_default_context() if parts.scheme == "https" else None)
    if not answer.status:
        return answer.reason
    return "" if answer.status == wanted else f"status {answer.status} instead of {wanted}"
