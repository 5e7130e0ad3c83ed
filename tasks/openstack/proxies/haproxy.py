"""HAProxy in front of the services of a cloud, at its two virtual IPs.

The APIs listen only at the loopback address. HAProxy ends TLS for them at the address of their host. It is a second HAProxy next to that of
`loadbalancer.deploy`, so that a change of the cloud never cuts the sessions of the database.

The controller that has the virtual IPs uses its own services, and those of the others only while a local one is down. So a controller
that takes the addresses serves immediately, and no client notices the loss of another one.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Node, read_script, write_own_file
from nornir_stack.tasks import system
from nornir_stack.tasks.loadbalancer.door import CLOUD_PROXY_PORT, VIRTUAL_IP_UNITS, check_haproxy_config
from nornir_stack.tasks.openstack.existing.shape import PROXY_CONFIG
from nornir_stack.tasks.openstack.proxies.memcached_tls import CLEAR_TEXT_CLIENTS, write_clear_text_clients
from nornir_stack.tasks.openstack.proxies.request_limits import HTTPS_SHARE, OBJECTS_SHARE, queue_values, write_queue_files
from nornir_stack.tasks.openstack.security.install_certificates import PROXY_CERTIFICATE, write_service_certificate
from nornir_stack.tasks.openstack.services.common_options import API_GATEWAY, AUTHORITY, LOOPBACK
from nornir_stack.tasks.openstack.services.nova import METADATA_PORT
from nornir_stack.tasks.openstack.services.swift import OBJECT_STORE
from nornir_stack.tasks.openstack.services.topology_values import (
    CACHE_PROXY_PORT,
    MEMCACHED_PORT,
    PROXIED_HTTPS_PORT,
    RABBITMQ_TLS_PORT,
)
from nornir_stack.tasks.openstack.swift.rings import get_layout
from nornir_stack.tasks.openstack.topology import Topology, address_of, get_topology
from nornir_stack.tasks.system.door import render_own_file, write_drop_in, write_unit_file

PROXY_UNIT = "haproxy-openstack.service"
# Debian's start scripts of all services read this file after they have set DAEMON_ARGS.
START_OPTIONS = "/etc/default/openstack"
_MARK = "# nornir_stack: listen only at this address, because HAProxy has the same ports at the others"
SWIFT_GATEWAY_PORT = 8081  # at the loopback address. There Apache reaches the proxies of Swift
_TEMPLATES = Path(__file__).with_name("templates")
_HTTPS_PORT = 443
_HOLD_PROGRAM = "/usr/local/sbin/haproxy-hold-clients"
_HOLD_SCRIPT = read_script("hold_clients.sh")
_HOLD_DROP_IN = """\
# Written by nornir_stack (openstack.deploy).
[Unit]
After={proxy}

[Service]
ExecStartPost=-+{program} {api} {port}
"""


@dataclass(frozen=True)
class ServiceListener:
    """A port of a virtual IP. `backends` maps hosts to their addresses, where the service has the same port.

    Attributes:
        is_behind_proxy: Each backend is an HAProxy, which ends the TLS handshake unless its service runs.
        has_queues: It is an API at which the clients, but not the services, wait for their turn.
        share: At a public port, how many connections of one client reach Apache at the same time.
    """

    name: str
    address: str
    port: int
    backends: Mapping[str, str]
    is_behind_proxy: bool = False
    has_queues: bool = False
    share: int = 0


def list_api_ports(topology: Topology) -> dict[str, int]:
    """Return the ports of this controller's APIs by name."""
    ports = {service.name: service.catalog_entry.port for service in topology.own_services if service.catalog_entry}
    return {**ports, "metadata": METADATA_PORT} if topology.runs_instances else ports


def list_api_units(topology: Topology) -> dict[str, str]:
    """Return the unit of each API of `list_api_ports`."""
    units = {service.name: service.units[0] for service in topology.own_services}
    return {**units, "metadata": "nova-api-metadata"}


def list_listeners(topology: Topology, swift_proxies: Mapping[str, str]) -> list[ServiceListener]:
    """List the listeners at the virtual IPs, which pass TLS on as it is. The public one has only those of HTTPS."""
    controllers = topology.controllers
    internal, public = topology.virtual_ips.internal_address, topology.virtual_ips.public_address
    listeners = []
    for service in topology.services:
        if entry := service.catalog_entry:
            backends = topology.hosts_of(service)
            listeners.append(
                ServiceListener(service.name, internal, entry.port, backends, is_behind_proxy=True, has_queues=True)
            )
    if topology.runs_instances:
        listeners.append(ServiceListener("metadata", internal, METADATA_PORT, controllers, is_behind_proxy=True))
    listeners.append(ServiceListener("rabbitmq", internal, RABBITMQ_TLS_PORT, controllers))
    listeners.append(ServiceListener("https", public, _HTTPS_PORT, controllers, share=HTTPS_SHARE))
    if swift_proxies:
        listeners.append(ServiceListener("swift", internal, OBJECT_STORE.port, swift_proxies, is_behind_proxy=True))
        listeners.append(ServiceListener("swift-https", public, OBJECT_STORE.https_port, controllers, share=OBJECTS_SHARE))
    return listeners


def render_config(inventory: Inventory, host: str) -> str:
    """Return the configuration for a controller, or for another host with a proxy of Swift."""
    topology = get_topology(inventory).on(host)
    swift_proxies = {name: address_of(inventory.hosts[name]) for name in get_layout(inventory).nodes}
    is_controller = host in topology.controllers
    values = {
        "host": host,
        "is_redundant": topology.is_redundant,
        "is_controller": is_controller,
        "listeners": list_listeners(topology, swift_proxies) if is_controller else [],
        "apis": list_api_ports(topology) if is_controller else {},
        "swift_port": OBJECT_STORE.port,
        "has_swift": host in swift_proxies,
        "swift_gateway_port": SWIFT_GATEWAY_PORT,
        "swift_proxies": swift_proxies if is_controller else {},
        "api_gateway": API_GATEWAY,
        "status_port": CLOUD_PROXY_PORT,
        "address": address_of(inventory.hosts[host]),
        "name": topology.internal_host,
        "certificate": PROXY_CERTIFICATE,
        "authority": AUTHORITY,
        "proxied_https_port": PROXIED_HTTPS_PORT,
        "internal_address": topology.virtual_ips.internal_address,
        "memcached_port": MEMCACHED_PORT,
        "cache_proxy_port": CACHE_PROXY_PORT,
        "clear_text_clients": CLEAR_TEXT_CLIENTS,
        **queue_values(topology),
    }
    return render_own_file(_TEMPLATES / "openstack.cfg.j2", values)


def api_proxy(task: Task) -> None:
    """Run HAProxy for the APIs of this host, and on the controller also at the virtual IPs.

    Raises:
        RefusedError: HAProxy rejects its configuration.
    """
    node, inventory = Node(task), task.nornir.inventory
    topology = get_topology(inventory)
    system.packages(task, present=("haproxy", "socat"), no_start=True)
    write_service_certificate(node, PROXY_CERTIFICATE, group="root")
    if node.name in topology.controllers:
        write_queue_files(node)
        write_clear_text_clients(node)
    text = render_config(inventory, node.name)
    if not node.gate.pending:  # HAProxy also reads the certificates
        check_haproxy_config(node, text)

    # During a boot, a service may start before its address exists.
    node.run_task(system.sysctl, values={"net.ipv4.ip_nonlocal_bind": 1}, label="virtual-address")
    if node.name in topology.controllers:
        node.edit_lines(START_OPTIONS, with_loopback_address, ignore_pending=True)
    unit_file = f"/etc/systemd/system/{PROXY_UNIT}"
    write_own_file(node, PROXY_CONFIG, text)
    write_unit_file(
        node, PROXY_UNIT, render_own_file(_TEMPLATES / f"{PROXY_UNIT}.j2", {"config": PROXY_CONFIG, "after": VIRTUAL_IP_UNITS})
    )
    if topology.is_redundant and node.name in topology.controllers:
        _hold_clients_at_each_start(node, topology.on(node.name))
    node.run_task(system.restart_if_stale, unit=PROXY_UNIT, files=[PROXY_CONFIG, unit_file, PROXY_CERTIFICATE])


def _hold_clients_at_each_start(node: Node, topology: Topology) -> None:
    """Keep clients from an API that is still loading, whatever has started it."""
    units = list_api_units(topology)
    write_own_file(node, _HOLD_PROGRAM, f"#!/bin/sh\n{_HOLD_SCRIPT}", mode="0755", owner="root:root")
    for api, port in list_api_ports(topology).items():
        text = _HOLD_DROP_IN.format(proxy=PROXY_UNIT, program=_HOLD_PROGRAM, api=api, port=port)
        write_drop_in(node, f"{units[api]}.service", text, name="nornir-stack-hold")


def with_loopback_address(lines: list[str]) -> list[str]:
    """Return the lines of /etc/default/openstack with one that gives uWSGI's socket an address."""
    own = f"""DAEMON_ARGS=$(echo "$DAEMON_ARGS" | sed 's/-socket :/-socket {LOOPBACK}:/') {_MARK}"""
    return [*(line for line in lines if not line.endswith(_MARK)), own]
