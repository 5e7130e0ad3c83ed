"""Ask a program of Prometheus for its state by HTTP, through the connection of its host."""

import re
from http import HTTPStatus

from nornir_stack import Node, probe_http
from nornir_stack.tasks.monitoring.server.https import read_tls_context
from nornir_stack.tasks.monitoring.server.login import login_header


def read_page(node: Node, port: int, path: str) -> str | None:
    """Return a page of Prometheus on this host, or None if it does not answer."""
    headers, tls = login_header(node), read_tls_context(node)
    scheme = "https" if tls else "http"
    answer = node.gate.read(
        f"GET {scheme}://127.0.0.1:{port}{path}",
        lambda: probe_http(node, ("127.0.0.1", port), path, tls=tls, whole=True, headers=headers),
    )
    return answer.body.decode("utf-8", "replace") if answer.status == HTTPStatus.OK else None


def read_metric(page: str, name: str) -> float | None:
    r"""Return the value of a metric without labels.

    >>> read_metric("# HELP up Up.\nup 1.5e+03\n", "up")
    1500.0
    """
    found = re.search(rf"^{re.escape(name)} (\S+)$", page, re.MULTILINE)
    return float(found[1]) if found else None
