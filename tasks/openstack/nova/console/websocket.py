"""Checks what answers behind a WebSocket."""

import ssl
from dataclasses import dataclass
from urllib.parse import urlsplit

from nornir_stack import UsageError

_SECONDS = 10.0
_EXTRA = (
    "WebSockets need more packages. Run scripts/install openstack in the checkout, or in a virtual environment"
    " pip install 'nornir-stack[openstack]'."
)


@dataclass(frozen=True)
class FirstReply:
    """The first message of a server, or the problem why there is none."""

    data: bytes = b""
    problem: str = ""


def probe_websocket(url: str, message: bytes, *, cookie: str = "") -> FirstReply:
    """Open a WebSocket from this machine, send a message, and return the first reply. Do not check the certificate.

    Args:
        url: The URL, with http or https as a browser has it.
        message: The message.
        cookie: The browser's cookie.
    """
    try:
        from websockets.exceptions import InvalidStatus, WebSocketException  # noqa: PLC0415  an extra
        from websockets.sync.client import connect  # noqa: PLC0415
        from websockets.typing import Origin, Subprotocol  # noqa: PLC0415
    except ImportError:
        raise UsageError(_EXTRA) from None
    parts = urlsplit(url)
    if parts.scheme not in {"http", "https"} or not parts.hostname:
        raise UsageError(f"'{url}' is not the URL of a WebSocket. Example: http://10.0.0.11:6082/websockify")
    context = ssl.create_default_context()
    context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    try:
        with connect(
            parts._replace(scheme="wss" if parts.scheme == "https" else "ws").geturl(),
            ssl=context if parts.scheme == "https" else None,
            origin=Origin(f"{parts.scheme}://{parts.netloc}"),
            subprotocols=[Subprotocol("binary")],
            additional_headers={"Cookie": cookie} if cookie else None,
            proxy=None,
            open_timeout=_SECONDS,
            close_timeout=1,
        ) as connection:
            connection.send(message)
            data = connection.recv(timeout=_SECONDS)
            return FirstReply(data if isinstance(data, bytes) else data.encode())
    except InvalidStatus as error:
        return FirstReply(problem=f"{parts.netloc} answers HTTP {error.response.status_code} and does not open a WebSocket")
    except (WebSocketException, OSError) as error:
        return FirstReply(problem=f"{parts.netloc} does not send anything: {str(error) or type(error).__name__}")
