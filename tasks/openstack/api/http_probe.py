"""Find out which service answers at a URL, with HTTP requests through a host's connection. The host needs no HTTP client."""

import json
import ssl
from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any
from urllib.parse import urlsplit

from nornir_stack import Node, UsageError, probe_http
from nornir_stack.text import url_host

_PORTS = {"http": 80, "https": 443}
_MULTIPLE_CHOICES = 300


@dataclass(frozen=True)
class BaseUrl:
    """Scheme, host and port of a URL."""

    scheme: str
    host: str
    port: int

    def __str__(self) -> str:
        return f"{self.scheme}://{url_host(self.host)}:{self.port}"


@dataclass(frozen=True)
class ProbeResult:
    """The answer to a request.

    Attributes:
        kind: The type of the OpenStack service that answered. Empty for other servers.
        status: The HTTP status. 0: no answer.
        why: The reason for a missing answer.
    """

    kind: str = ""
    status: int = 0
    why: str = ""


def parse_base_url(url: str) -> BaseUrl:
    """Return scheme, host and port of an endpoint's URL. Its path may contain `%(tenant_id)s`.

    Raises:
        UsageError: The text is not a URL.
    """
    parts = urlsplit(url)
    try:
        port = parts.port
    except ValueError:
        port = None
    if parts.scheme not in _PORTS or not parts.hostname:
        raise UsageError(f"{url!r} is not the URL of a service. Example: http://10.0.0.11:8080/v1")
    return BaseUrl(parts.scheme, parts.hostname, port or _PORTS[parts.scheme])


def parse_path(url: str) -> str:
    """Return the part of a URL after host and port, without the first slash."""
    return url.partition("://")[2].partition("/")[2]


def probe_service(node: Node, url: str) -> ProbeResult:
    """Request a URL with its path from a host, to find out which service is there."""
    return http_get(node, parse_base_url(url), f"/{parse_path(url)}")


def http_get(node: Node, base: BaseUrl, path: str = "/") -> ProbeResult:
    """Request a page from a host. Certificates are not verified, because the answer itself identifies the service.

    Raises:
        ConnectError: The host itself is unreachable.
        TimedOutError: The task has no time left.
    """
    tls = None
    if base.scheme == "https":
        tls = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        tls.check_hostname, tls.verify_mode = False, ssl.CERT_NONE
    request = partial(probe_http, node, (base.host, base.port), path, tls=tls, accept="application/json")
    answer = node.gate.read(f"GET {base}{path}", request)
    if not answer.status:
        return ProbeResult(why=answer.reason)
    return ProbeResult(identify_service(answer.status, answer.headers, answer.body), answer.status)


def identify_service(status: int, headers: Mapping[str, str], body: bytes) -> str:
    """Return the type of the OpenStack service that gave this answer to `GET /` or `GET /v3`, or an empty text.

    Each service lists its API versions in its own form. Swift instead numbers all requests (`X-Trans-Id`), and so does Ceph's
    RadosGW, which answers as S3 outside of its path for Swift (dump_trans_id in Ceph's rgw_rest.cc).
    """
    if headers.get("x-trans-id", "").startswith("tx"):
        return "object-store"
    if "x-amz-request-id" in headers:
        return "s3"
    try:
        answer: Any = json.loads(body)
    except ValueError:
        return ""
    if not isinstance(answer, dict):
        return ""
    versions = answer.get("versions", [answer["version"]] if "version" in answer else None)
    if isinstance(versions, dict):
        versions = versions.get("values")
    if not isinstance(versions, list) or not all(isinstance(each, dict) for each in versions) or not versions:
        return ""
    return _identify_versions(status, answer, versions)


def _identify_versions(status: int, answer: dict[str, Any], versions: list[dict[str, Any]]) -> str:
    media = str([each.get("media-types") for each in versions])
    ids = {str(each.get("id")) for each in versions}
    links = str([each.get("links") for each in versions])
    signs = (
        ("identity", "openstack.identity" in media),
        ("volume", "openstack.volume" in media),
        ("metric", "build" in answer and ids == {"v1.0"}),
        ("placement", ids == {"v1.0"} and "max_version" in versions[0]),
        ("compute", "v2.1" in ids and any("min_version" in each for each in versions)),
        ("network", ids == {"v2.0"}),
        ("image", status == _MULTIPLE_CHOICES and "v2.0" in ids and "/v2/" in links),
        ("load-balancer", "v2.0" in ids and all("updated" in each for each in versions)),
        ("orchestration", ids == {"v1.0"} and "/v1/" in links),
    )
    return next((kind for kind, found in signs if found), "")
