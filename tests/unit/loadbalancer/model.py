"""A model of a load balancer for scripted hosts: HAProxy with its statistics socket, keepalived, and the virtual IP."""

from __future__ import annotations

import hashlib
import re
from typing import TYPE_CHECKING, Any, cast

from nornir_stack.errors import ConnectError, ConnectReason
from nornir_stack.secret import Secret
from nornir_stack.tasks.loadbalancer import haproxy_config, keepalived_config
from tests.unit.fleets import fleet
from tests.unit.system.models import Apt, Systemd

if TYPE_CHECKING:
    import socket
    from collections.abc import Callable

    from nornir_stack.commands import Command
    from tests.unit.scripted import Script, ScriptedHost, Site

VIRTUAL_IP = "10.0.0.20"
BACKEND = "10.0.0.11"
LISTENERS = {"reads": {"port": 3306}, "writes": {"port": 3307, "mode": "single-writer"}}
_STAT = "# pxname,svname,addr,status,weight,bck,scur,stot,type,check_status\n"
_STATES = "1\n# be_id be_name srv_id srv_name srv_addr srv_admin_state srv_port\n"


class _Socket:
    """A connection that answers each line with a function."""

    def __init__(self, answer: Callable[[str], str]) -> None:
        self._answer = answer
        self._prompt = ""
        self._waiting = b""

    def sendall(self, data: bytes) -> None:
        line = data.decode().strip()
        if line == "prompt":
            self._prompt = "\n> "
        self._waiting = (self._answer(line) + self._prompt).encode()

    def recv(self, _: int) -> bytes:
        data, self._waiting = self._waiting, b""
        return data

    def __enter__(self) -> Any:
        return self

    def close(self, *_: object) -> None:
        """Do nothing."""

    __exit__ = settimeout = close


class Balancer:
    """A Debian host that has the packages of a load balancer. Each listener has the backend db1.

    Attributes:
        has_address: Whether the host has the virtual IP.
        backend_status: What HAProxy's health checks found.
        admin_state: `srv_admin_state` of db1.
        orders: The lines that HAProxy got to change something.
        loaded_states: The content of the state file at each reload.
    """

    def __init__(self, host: ScriptedHost) -> None:
        self.host = host
        self.systemd = Systemd(host)
        self.has_address = False
        self.backend_status = "UP"
        self.admin_state = 0
        self.orders: list[str] = []
        self.loaded_states: list[str] = []
        self._info = self._keepalived_checksum = ""
        Apt(host, "haproxy", "keepalived", "socat")
        host.sockets["/run/haproxy/admin.sock"] = self._connect
        host.sockets[BACKEND, 9200] = lambda: cast("socket.socket", _Socket(str))
        host.answer("haproxy -c")
        host.answer("systemctl reload -- haproxy", self._reload)
        host.answer('cat >"$1.new"', lambda command: host.files.update({command.argv[4]: str(command.stdin)}))
        host.answer("find the host with", self._probe)
        host.answer("read the state of the virtual IP", self._status)
        host.answer("read the firewall")
        host.answer("read kernel settings", "value net/ipv4/ip_nonlocal_bind 1")
        host.answer("systemctl try-reload-or-restart keepalived", lambda _: self.load_keepalived())

    def load_keepalived(self) -> None:
        """Let keepalived load its present file."""
        self._keepalived_checksum = hashlib.sha256(self.host.files[keepalived_config.CONFIG].encode()).hexdigest()

    def _load_haproxy(self) -> None:
        (description,) = re.findall(r"description (\S+)", self.host.files[haproxy_config.CONFIG])
        self._info = f"Pid: {len(self.loaded_states)}\ndescription: {description}\n"

    def _reload(self, _: Command) -> None:
        self.loaded_states.append(self.host.files[haproxy_config.STATE_FILE])
        self._load_haproxy()

    def _connect(self) -> socket.socket:
        if not self.systemd.is_running("haproxy"):
            raise ConnectError("no socket", ConnectReason.CLOSED)
        if not self._info:
            self._load_haproxy()
        return cast("socket.socket", _Socket(self.answer))

    def answer(self, line: str) -> str:
        """Answer a line at the statistics socket."""
        if line.startswith(("set server", "shutdown")):
            self.orders.append(line)
        stat = "".join(f"{name},db1,{BACKEND}:3306,{self.backend_status},1,0,0,0,2,L7OK\n" for name in LISTENERS)
        states = "".join(f"1 {name} 1 db1 {BACKEND} {self.admin_state} 3306\n" for name in LISTENERS)
        answers = {
            "show info": self._info,
            "show servers state": _STATES + states,
            "show stat; show servers state": f"{_STAT}{stat}\n{_STATES}{states}",
            "show sess": "0x1: proto=tcpv4 be=reads srv=db1\n0x2: proto=tcpv4 be=writes srv=db1\n",
        }
        return answers.get(line, "")

    def _probe(self, _: Command) -> str:
        lines = ["interface eth0", "arp_ignore 0"]
        if self._keepalived_checksum:
            lines.append(f"loaded {self._keepalived_checksum}")
        if self.has_address:
            lines.append("present")
        return "\n".join(lines)

    def _status(self, _: Command) -> str:
        lines = [unit for unit in ("keepalived", "haproxy") if self.systemd.is_running(unit)]
        if self.has_address:
            lines.append("present")
        return "\n".join(lines)


def declare(site: Site, **settings: Any) -> None:
    """Change the settings of all load balancers."""
    for host in site.nr.inventory.children_of_group("loadbalancer"):
        host.data["loadbalancer"] = {**host.data.get("loadbalancer", {}), **settings}


def vrrp(router: int = 51, **more: Any) -> dict[str, Any]:
    """Return the settings of keepalived."""
    return {"virtual_router_id": router, "secret": Secret(literal="vr-rp.02"), **more}


def create_site(scripted: Script, *names: str, **settings: Any) -> tuple[Site, list[Balancer]]:
    """Return db1 and new load balancers."""
    nr = fleet({"db": ["db1"], "loadbalancer": list(names)}, {"db1": {"galera": {"cluster_name": "main"}}})
    for number, host in enumerate(nr.inventory.hosts.values(), 11):
        host.hostname = f"10.0.0.{number}"
    site = scripted(nr)
    declare(site, **{"virtual_address": VIRTUAL_IP, "listeners": LISTENERS, **settings})
    return site, [Balancer(site[name]) for name in names]
