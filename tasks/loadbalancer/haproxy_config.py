"""Render HAProxy's configuration from the inventory. No host is contacted."""

import hashlib
import re
from collections.abc import Mapping
from dataclasses import dataclass, replace
from ipaddress import IPv4Address, IPv6Address
from pathlib import Path
from typing import Any

from nornir.core.inventory import Host, Inventory

from nornir_stack import UsageError, settings_of
from nornir_stack.inventory import service_address
from nornir_stack.tasks.loadbalancer.settings import (
    BACKEND_CHECK,
    CONNECT_TIMEOUT,
    IDLE_TIMEOUT,
    LAN_CHECK,
    MAX_CONNECTIONS,
    METRICS_PORT,
    PEER_PORT,
    Listener,
    LoadBalancer,
    backends_of,
    load_balancers,
)
from nornir_stack.tasks.system.door import metrics_clients, render_own_file
from nornir_stack.text import did_you_mean, format_endpoint
from nornir_stack.value_parsers import MYSQL_PORT, as_address

CONFIG = "/etc/haproxy/haproxy.cfg"
CHROOT = "/var/lib/haproxy"
STATE_FILE = f"{CHROOT}/server-state"
CLOUD_PROXY_PORT = 8079  # at the loopback address. There the HAProxy of a cloud's controller shows that it runs
# The first words and the line that enclose our part of haproxy.cfg. Everything else in the file belongs to others.
_BEGIN = "# Written by nornir_stack (loadbalancer.haproxy) from the inventory."
_END = "# End of the part that nornir_stack wrote."
_OUR_PART = re.compile(rf"^{re.escape(_BEGIN)}.*?(^{re.escape(_END)}\n?|\Z)", re.DOTALL | re.MULTILINE)
_PROXY = re.compile(r"^\s*(frontend|listen|backend)\s", re.MULTILINE)
_GLOBAL = re.compile(r"^\s*global\b", re.MULTILINE)
_TEMPLATES = Path(__file__).with_name("templates")


@dataclass(frozen=True)
class Backend:
    """A server behind a listener.

    Attributes:
        address: Address and port for clients.
        check: Address and port of the health endpoint.
        tracked_listener: The listener whose health check this one uses, or '' if it has its own.
    """

    name: str
    address: str
    check: tuple[str, int]
    weight: int
    backup: bool = False
    tracked_listener: str = ""


def list_backends(balancer: LoadBalancer, listener: Listener, inventory: Inventory) -> tuple[Backend, ...]:
    """Return the backends of a listener, in declared order.

    Raises:
        InventoryError: The settings of a backend are invalid.
    """
    names = backends_of(listener, inventory)
    addresses = {name: service_address(inventory.hosts[name], balancer.network) for name in names}
    writer = listener.mode == "single-writer"
    return tuple(
        Backend(
            name,
            format_endpoint(address, MYSQL_PORT),
            (str(address), listener.check_port),
            listener.weights.get(name, 1),
            backup=writer and position > 0,
        )
        for position, (name, address) in enumerate(addresses.items())
    )


def read_foreign_part(text: str) -> str:
    """Return what others wrote in haproxy.cfg, or '' if HAProxy serves nothing of it, as with the file of a package."""
    foreign = _OUR_PART.sub("", text).strip("\n")
    return f"{foreign}\n" if _PROXY.search(foreign) else ""


def render_config(host: Host, inventory: Inventory, foreign: str = "", before: str = "") -> str:
    """Return the text of haproxy.cfg for a load balancer.

    Args:
        host: The load balancer.
        inventory: Its inventory.
        foreign: What others wrote in the file. It comes first. Our sections then have their own defaults, and change no global
            setting.
        before: The present file. If our part has the global settings, it keeps them until others write a global section.

    Raises:
        UsageError: A listener has no backends, or the inventory has errors.
    """
    mine = settings_of(host, LoadBalancer)
    listeners = [_listener_values(mine, name, listener, inventory) for name, listener in mine.listeners.items()]
    values: dict[str, Any] = {
        "chroot": CHROOT,
        "stats_socket": mine.stats_socket,
        "state_file": STATE_FILE,
        "listeners": _share_checks(listeners),
        "begin": _BEGIN,
        "end": _END,
        "sets_globals": not foreign or (f"\n    chroot {CHROOT}\n" in before and not _GLOBAL.search(foreign)),
        "peer_check": format_endpoint(mine.address, PEER_PORT) if mine.keepalived and mine.address else "",
        "cloud_proxy_port": CLOUD_PROXY_PORT if mine.keepalived and mine.public else 0,
        "lan_max_age": LAN_CHECK["max_age"],
        "backend_check": BACKEND_CHECK,
        "max_connections": MAX_CONNECTIONS,
        "connect_timeout": CONNECT_TIMEOUT,
        "idle_timeout": IDLE_TIMEOUT,
        "metrics_port": METRICS_PORT,
        "metrics_clients": _metrics_clients(inventory, foreign),
        "has_socket": any(line.split()[:3] == ["stats", "socket", mine.stats_socket] for line in foreign.splitlines()),
    }
    content = render_template("haproxy.cfg", {**values, "config_id": "-"})
    ours = render_template("haproxy.cfg", {**values, "config_id": config_id(content)})
    return f"{foreign}\n{ours}" if foreign else ours


def _metrics_clients(inventory: Inventory, foreign: str) -> tuple[str, ...]:
    """Return who may read HAProxy's metrics from our part. If others use the port or show the metrics, our part leaves that to them."""
    is_taken = "prometheus-exporter" in foreign or f":{METRICS_PORT}" in foreign
    return () if is_taken else metrics_clients(inventory)


def find_port_conflicts(mine: LoadBalancer, foreign: str) -> list[str]:
    """Return a problem for each section of others that listens where a listener of the inventory does.

    HAProxy accepts both, and the kernel divides the connections between them.
    """
    problems, section = [], ""
    ports = {listener.port: name for name, listener in mine.listeners.items()}
    for words in (line.split() for line in foreign.splitlines()):
        if words[:1] and words[0] in {"frontend", "listen"}:
            section = " ".join(words[:2])
        for bind in words[1].split(",") if words[:1] == ["bind"] and words[1:] else []:
            address, _, port = bind.rpartition("@")[2].rpartition(":")
            first, _, last = port.partition("-")
            if not (first.isdigit() and _may_be(address.strip("[]"), mine.virtual_address)):
                continue
            problems += [
                f"'{section}' listens on {bind}, and so does the listener '{name}' of the inventory"
                for number, name in ports.items()
                if int(first) <= number <= int(last or first)
            ]
    return problems


def _may_be(text: str, address: IPv4Address | IPv6Address) -> bool:
    """Return whether HAProxy may mean an address by a text: it can be a wildcard, a name or a variable."""
    found = as_address(text)
    return found is None or found.is_unspecified or found == address


def config_id(text: str) -> str:
    """Return a short name that identifies a configuration."""
    return f"nornir-stack-{hashlib.sha256(text.encode()).hexdigest()[:16]}"


def read_config_id(text: str) -> str:
    """Return the name in a configuration that `render_config` made. Others may have a description, too, but ours is last."""
    return next(line.split()[1] for line in reversed(text.splitlines()) if line.startswith("    description "))


def _listener_values(mine: LoadBalancer, name: str, listener: Listener, inventory: Inventory) -> dict[str, Any]:
    backends = list_backends(mine, listener, inventory)
    if not backends:
        hint = did_you_mean(listener.backend_role, set(inventory.groups) - {listener.backend_role})
        raise UsageError(f"listener {name}: no backends: no host has the role {listener.backend_role!r}{hint}")
    # The only member sends the SST when its cluster grows, and clients have no other one.
    allows_donors = listener.allow_donors or (len(backends) == 1 and listener.backend_role == "db")
    return {
        "name": name,
        "bind": format_endpoint(mine.virtual_address, listener.port),
        "writer": listener.mode == "single-writer",
        "balance": listener.balance,
        "check_path": "/donor-ok" if allows_donors else "/",
        "check_port": listener.check_port,
        "servers": backends,
    }


def _share_checks(listeners: list[dict[str, Any]]) -> list[dict[str, Any]]:
    """Check each backend once, even if it is behind several listeners. Each check starts a process on the backend."""
    first: dict[tuple[object, ...], str] = {}
    found = []
    for listener in listeners:
        check = (listener["check_path"], listener["check_port"])
        checked_by = [(server, first.setdefault((*check, server.address), listener["name"])) for server in listener["servers"]]
        servers = [replace(server, tracked_listener="" if by == listener["name"] else by) for server, by in checked_by]
        found.append({**listener, "servers": servers})
    return found


def find_listener(inventory: Inventory, name: str, host: Host) -> tuple[LoadBalancer, Listener, tuple[Backend, ...]]:
    """Find a listener with its backends by its name. A load balancer finds only its own listeners.

    Raises:
        UsageError: No load balancer has a listener with this name.
    """
    balancers = load_balancers(inventory)
    known: list[str] = []
    for balancer in [balancers[host.name]] if host.name in balancers else balancers.values():
        if name in balancer.listeners:
            listener = balancer.listeners[name]
            return balancer, listener, list_backends(balancer, listener, inventory)
        known += balancer.listeners
    raise UsageError(f"unknown listener {name!r}{did_you_mean(name, known)}")


def render_template(name: str, values: Mapping[str, Any]) -> str:
    """Render the template `NAME.j2` of this folder."""
    return render_own_file(_TEMPLATES / f"{name}.j2", values)
