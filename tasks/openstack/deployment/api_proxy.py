"""HAProxy in front of the services of a cloud, at its two virtual IPs.

It is a second HAProxy next to that of `loadbalancer.deploy`, so that a change of the cloud never cuts the sessions of the database.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from nornir.core.inventory import Inventory
from nornir.core.task import Task

from nornir_stack import Node, Result
from nornir_stack.tasks.loadbalancer.haproxy import check_config
from nornir_stack.tasks.loadbalancer.virtual_ip import PUBLIC_UNIT, UNIT
from nornir_stack.tasks.openstack.services.nova import CONSOLE_PORT, METADATA_PORT
from nornir_stack.tasks.openstack.services.swift import OBJECT_STORE
from nornir_stack.tasks.openstack.swift.rings import get_layout
from nornir_stack.tasks.openstack.topology import MEMCACHED_PORT, RABBITMQ_PORT, Topology, VirtualIps, address_of, get_topology
from nornir_stack.tasks.system.restart_if_stale import restart_if_stale
from nornir_stack.tasks.system.sysctl import sysctl
from nornir_stack.tasks.system.templates import render

PROXY_UNIT = "haproxy-openstack.service"
CONFIG = "/etc/haproxy/openstack.cfg"
# Debian's start scripts of all services read this file after they have set DAEMON_ARGS.
START_OPTIONS = "/etc/default/openstack"
_MARK = "# nornir_stack: listen only at this address, because HAProxy has the same ports on the virtual IP"
_TEMPLATES = Path(__file__).with_name("templates")
_HTTPS_PORT = 443


@dataclass(frozen=True)
class ServiceListener:
    """A port of a virtual IP. `backends` maps hosts to their addresses, where the service has the same port."""

    name: str
    address: str
    port: int
    backends: Mapping[str, str]


def list_listeners(inventory: Inventory, topology: Topology, virtual_ips: VirtualIps) -> list[ServiceListener]:
    """List the listeners of the cloud. The public virtual IP has only those of HTTPS."""
    controllers = {topology.controller: topology.address}
    swift_proxies = {name: address_of(inventory.hosts[name]) for name in get_layout(inventory).nodes}
    ports = {service.name: service.catalog_entry.port for service in topology.services if service.catalog_entry}
    ports |= {"rabbitmq": RABBITMQ_PORT, "memcached": MEMCACHED_PORT}
    if topology.runs_instances:
        ports |= {"console": CONSOLE_PORT, "metadata": METADATA_PORT}

    internal, public = virtual_ips.internal_address, virtual_ips.public_address
    listeners = [ServiceListener(name, internal, port, controllers) for name, port in ports.items()]
    listeners.append(ServiceListener("https", public, _HTTPS_PORT, controllers))
    if swift_proxies:
        listeners.append(ServiceListener("swift", internal, OBJECT_STORE.port, swift_proxies))
        listeners.append(ServiceListener("swift-https", public, OBJECT_STORE.https_port, controllers))
    return listeners


def api_proxy(task: Task) -> Result[None]:
    """Make the services of this controller listen at its own address, and run HAProxy for them at the virtual IPs.

    Raises:
        RefusedError: HAProxy rejects its configuration.
    """
    node, inventory = Node(task), task.nornir.inventory
    topology = get_topology(inventory)
    if topology.virtual_ips is None:
        return node.skipped("the cloud has no virtual IPs")
    text = _render("openstack.cfg", listeners=list_listeners(inventory, topology, topology.virtual_ips))
    check_config(node, text)

    # During a boot, a service may start before its address exists.
    node.run_task(sysctl, values={"net.ipv4.ip_nonlocal_bind": 1}, label="virtual-address")
    node.edit_lines(START_OPTIONS, lambda lines: with_own_address(lines, topology.address), ignore_pending=True)
    unit_file = f"/etc/systemd/system/{PROXY_UNIT}"
    node.write_file(CONFIG, text, ignore_pending=True)
    if node.write_file(unit_file, _render(PROXY_UNIT, config=CONFIG, after=(UNIT, PUBLIC_UNIT)), ignore_pending=True):
        node.change("systemctl", "daemon-reload", idempotent=True)
    node.run_task(restart_if_stale, unit=PROXY_UNIT, files=[CONFIG, unit_file])
    return node.result()


def with_own_address(lines: list[str], address: str) -> list[str]:
    """Return the lines of /etc/default/openstack with one that gives uWSGI's socket an address."""
    own = f"""DAEMON_ARGS=$(echo "$DAEMON_ARGS" | sed 's/-socket :/-socket {address}:/') {_MARK}"""
    return [*(line for line in lines if not line.endswith(_MARK)), own]


def _render(name: str, **values: object) -> str:
    return render(name, (_TEMPLATES / f"{name}.j2").read_text(), values)
