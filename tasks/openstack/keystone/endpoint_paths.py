"""The paths of endpoints: what identifies a service, and what each type needs."""

import re

from nornir_stack.tasks.openstack.api.http_probe import parse_base_url, parse_path
from nornir_stack.tasks.openstack.keystone.service_address import join_url

ACCOUNT_PATH = "v1/AUTH_%(project_id)s"
# Placeholders that Keystone replaces (keystone/common/utils.py, WHITELISTED_PROPERTIES).
_KNOWN_PLACEHOLDERS = frozenset(
    {
        "tenant_id",
        "project_id",
        "user_id",
        "public_bind_host",
        "admin_bind_host",
        "compute_host",
        "admin_port",
        "public_port",
        "public_endpoint",
    }
)
_PLACEHOLDER = re.compile(r"[%$]\((\w+)\)s?")
_VERSION = re.compile(r"v\d+(\.\d+)?")
NO_ACCOUNT = "its path does not have the account"


def probe_url(type_: str, url: str) -> str:
    """Return the part of an endpoint's URL that shows, without a token, which service is there.

    Several services may share a port, so the path counts. A service lists its versions at the URL above them. Swift has no such
    list, and Ceph's RadosGW serves S3 above the version.

    >>> probe_url("compute", "http://10.0.0.11/compute/v2.1"), probe_url("object-store", "http://10.0.0.11:8080/swift/v1")
    ('http://10.0.0.11:80/compute', 'http://10.0.0.11:8080/swift/v1')
    """
    head, version, _ = split_path(parse_path(url))
    path = f"{head}/{version}" if type_ == "object-store" else head
    return join_url(parse_base_url(url), path.strip("/"))


def split_path(path: str) -> tuple[str, str, str]:
    """Split the path of an endpoint into the part before the version, the version, and the rest with its placeholders."""
    words = path.split("/")
    at = next((i for i, word in enumerate(words) if _VERSION.fullmatch(word) or _PLACEHOLDER.search(word)), len(words))
    end = at + 1 if at < len(words) and _VERSION.fullmatch(words[at]) else at
    return "/".join(words[:at]), "/".join(words[at:end]), "/".join(words[end:])


def check_path(type_: str, interface: str, path: str) -> tuple[str, str]:
    """Return why the path of an endpoint is wrong, or an empty text, and the right path."""
    if type_ == "s3":
        return ("the path of S3 must be empty" if path.strip("/") else "", "")
    unknown = [name for name in _PLACEHOLDER.findall(path) if name not in _KNOWN_PLACEHOLDERS]
    if unknown:
        right = _PLACEHOLDER.sub(lambda match: match[0] if match[1] in _KNOWN_PLACEHOLDERS else "%(project_id)s", path)
        return f"Keystone does not know the placeholder {unknown[0]!r}, and hides the endpoint", right
    if type_ == "object-store" and interface != "admin" and not re.search(r"v1(\.0)?/\S+", path):
        return NO_ACCOUNT, ACCOUNT_PATH
    return "", path
