"""HTTPS on the controller: Apache answers for the dashboard, the public endpoints and the consoles."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import Any

from cryptography import x509
from cryptography.hazmat.primitives.serialization import load_pem_private_key
from nornir.core.inventory import Inventory
from nornir.core.task import Task
lazy from keystoneauth1.exceptions.connection import SSLError

from nornir_stack import BoundTask, Node, RefusedError, Run, Secret, bind, chain, hosts, write_own_file
from nornir_stack.tasks import system
from nornir_stack.tasks.keys.door import certificate_names, read_secret_file, write_host_certificate
from nornir_stack.tasks.openstack.api.lookups import read_cloud
from nornir_stack.tasks.openstack.declared.cloud_host import CLOUD
from nornir_stack.tasks.openstack.horizon.deploy import block_default_site
from nornir_stack.tasks.openstack.keystone.catalog import Catalog, catalog, endpoint
from nornir_stack.tasks.openstack.keystone.register import service_entries
from nornir_stack.tasks.openstack.proxies.haproxy import SWIFT_GATEWAY_PORT
from nornir_stack.tasks.openstack.security.install_certificates import cloud_authority
from nornir_stack.tasks.openstack.services.common_options import API_GATEWAY, AUTHORITY, LOOPBACK
from nornir_stack.tasks.openstack.services.swift import OBJECT_STORE
from nornir_stack.tasks.openstack.services.topology_values import CONSOLE_PATH, CONSOLE_PORT, PROXIED_HTTPS_PORT
from nornir_stack.tasks.openstack.settings import HttpsCertificate
from nornir_stack.tasks.openstack.topology import Topology, get_topology, local_topology
from nornir_stack.tasks.system.door import render_own_file

_LIBRARY_CERTIFICATE = "/etc/nornir-stack/https/server.pem"  # with its key
# The first site in the order of Apache answers for all names that no other site has.
SITE = "/etc/apache2/sites-enabled/000-nornir-stack-https.conf"
_TEMPLATE = Path(__file__).with_name("templates") / "https.conf.j2"
_SERVER_NAME = re.compile(r"^\s*ServerName (\S+)$", re.MULTILINE)
_INTERNAL_NAME = re.compile(r"^# The services know each other as (\S+)$", re.MULTILINE)


@dataclass(frozen=True)
class MovedEndpoint:
    """The public endpoint of a service, with its old and its new URL."""

    service: str
    old: str
    new: str


@dataclass(frozen=True)
class SiteNames:
    """The names in the HTTPS site of an earlier deployment: the one for users, and the one for services."""

    public: str
    internal: str


def read_site_names(node: Node) -> SiteNames | None:
    """Return the names in the site of this controller, or None if it does not have the site."""
    text = node.read_file(SITE)
    if text is None:
        return None
    public, internal = _SERVER_NAME.search(text), _INTERNAL_NAME.search(text)
    return SiteNames(public[1] if public else "", internal[1] if internal else "")


def https_site(task: Task) -> None:
    """Configure HTTPS in the controller's Apache.

    Raises:
        RefusedError: Clients would not accept the declared certificate.
    """
    node = Node(task)
    topology = local_topology(task)
    files = certificate_files(node, topology)
    system.packages(task, present=("apache2",))
    block_default_site(node)
    write_own_file(node, SITE, render_site(task.nornir.inventory, *files, host=node.name))
    node.run_task(system.restart_if_stale, unit="apache2.service", files=[SITE, *dict.fromkeys(files)])


def render_site(inventory: Inventory, certificate: str, key: str, *, host: str = "") -> str:
    """Return Apache's configuration for a controller, by default the first. `certificate` and `key` are paths there."""
    topology = get_topology(inventory).on(host)
    entries = [service.catalog_entry for service in topology.services if service.catalog_entry]
    values = {
        "host": topology.public_host,
        "internal_host": topology.internal_host,
        "listen": f"{topology.address}:",  # HAProxy has these ports at the public virtual IP
        "proxied_port": PROXIED_HTTPS_PORT,
        "certificate": certificate,
        "key": key,
        "services": {entry.https_path: f"http://{API_GATEWAY}:{entry.port}" for entry in entries},
        "console_path": CONSOLE_PATH,
        "console": f"http://{topology.console.address}:{CONSOLE_PORT}" if topology.runs_instances else "",
        "objects": f"http://{LOOPBACK}:{SWIFT_GATEWAY_PORT}" if topology.has_swift else "",
        "objects_port": OBJECT_STORE.https_port,
    }
    return render_own_file(_TEMPLATE, values)


def certificate_files(node: Node, topology: Topology) -> tuple[str, str]:
    """Return the paths of the certificate and of its key. Create or renew the library's own certificate."""
    names = (topology.public_host, topology.virtual_ips.public_address)
    if isinstance(topology.https, HttpsCertificate):
        require_certificate(node, topology.https, topology.public_host)
        return topology.https.certificate, topology.https.key
    authority = cloud_authority(node.inventory)
    write_host_certificate(
        node, authority, *names, ca=AUTHORITY, path=_LIBRARY_CERTIFICATE, owner="root:root", for_browsers=True
    )
    return _LIBRARY_CERTIFICATE, _LIBRARY_CERTIFICATE


def require_certificate(node: Node, declared: HttpsCertificate, host: str) -> None:
    """Raise RefusedError if clients would not accept the operator's certificate for `host`."""
    text, private = node.read_file(declared.certificate), read_secret_file(node, declared.key)
    if problem := certificate_problem(text, private, host):
        raise RefusedError(f"{node.name}: {declared.certificate} {problem}.")


def certificate_problem(text: str | None, key: Secret | None, host: str) -> str:
    """Return why clients would refuse a certificate for `host`, or why Apache could not use it, or an empty text."""
    if not text or not key:
        return "or its key does not exist"
    try:
        certificate = x509.load_pem_x509_certificate(text.encode())
        private = load_pem_private_key(key.reveal().encode(), None)
    except ValueError, TypeError:  # TypeError: a key with a passphrase, for which Apache would ask at each start
        return "or its key is not a PEM file without a passphrase"
    if private.public_key() != certificate.public_key():
        return "does not belong to the declared key"
    if certificate.not_valid_after_utc < datetime.now(UTC):
        return f"expired on {certificate.not_valid_after_utc:%Y-%m-%d}"
    names = certificate_names(certificate)
    if not {host, f"*.{host.partition('.')[2]}"} & names:
        return f"is for {', '.join(sorted(names))}, not for {host}"
    return ""


def check_client(task: Task) -> None:
    """Check that this machine trusts the certificate of the public endpoints, if it uses them.

    Raises:
        RefusedError: It does not, because of its entry in clouds.yaml.
    """
    node = Node(task)
    topology = get_topology(task.nornir.inventory)
    if problem := read_cloud(node, "the certificate of the public endpoints", partial(_client_problem, topology=topology)):
        raise RefusedError(problem)


def _client_problem(cloud: Any, *, topology: Topology) -> str:
    site = f"https://{topology.public_host}"
    login = cloud.config.config["auth"].get("auth_url", "").startswith(f"{site}/")
    if login or _uses_public_endpoints(cloud):
        try:
            cloud.session.get(f"{site}/identity", authenticated=False, raise_exc=False)
        except SSLError:
            ca = f"{AUTHORITY} on {topology.controller}" if topology.https is True else "the certificate of its CA"
            remedy = f"In clouds.yaml, add `interface: internal` to the cloud, or `cacert: FILE` with a copy of {ca}."
            return f"This machine does not trust the certificate of {site}. {remedy}"
    return ""


def _uses_public_endpoints(cloud: Any) -> bool:
    return str(cloud.config.get_interface() or "public").startswith("public")


def require_internal_client(task: Task) -> None:
    """Check that this machine can use the cloud while its public name changes.

    Raises:
        RefusedError: It uses the public endpoints, whose name and certificate do not change at the same moment.
    """
    node = Node(task)
    if read_cloud(node, "the interface of this client", _uses_public_endpoints):
        raise RefusedError("The public name of the cloud changes. In clouds.yaml, add `interface: internal` to the cloud.")


def renamed_endpoints(inventory: Inventory, old_name: str) -> tuple[MovedEndpoint, ...]:
    """Return the public endpoints with the URLs that they had under an earlier name, and with their new URLs."""
    name = get_topology(inventory).public_host
    return tuple(
        MovedEndpoint(one.name, one.https_url.replace(f"//{name}", f"//{old_name}", 1), one.https_url)
        for one in service_entries(inventory)
        if one.url
    )


@chain("public endpoints", hosts=CLOUD)
def move_public_endpoints(run: Run, *, moved: Sequence[MovedEndpoint]) -> None:
    """Set the public endpoints after the public name changed. URLs that an operator chose stay."""
    catalogs = run.read(catalog, CLOUD)
    run.refuse(catalogs.unreachable_problems())
    for cloud, current in catalogs.items():
        if changes := endpoint_changes(current, moved):
            run.stage("endpoints", changes, hosts(cloud))


def endpoint_changes(current: Catalog, moved: Sequence[MovedEndpoint]) -> list[BoundTask]:
    """List a task for each public endpoint that has an old URL."""
    names = {service.id: service.name for service in current.services}
    new_urls = {(move.service, move.old): move.new for move in moved}
    changes = []
    for entry in current.endpoints:
        service = names.get(entry.service, "")
        url = new_urls.get((service, entry.url))
        if url and entry.interface == "public":
            changes.append(bind(endpoint, service=service, interface="public", url=url, region=entry.region))
    return changes
