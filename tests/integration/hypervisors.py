"""Hypervisors for tests: libvirtds of their own, and inventories of them with VMs."""

from __future__ import annotations

import os
import shlex
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

import libvirt
from nornir.core import Nornir
from nornir.core.configuration import Config, LoggingConfig
from nornir.core.inventory import ConnectionOptions, Defaults, Group, Groups, Host, Hosts, Inventory, ParentGroups
from nornir.plugins.runners import ThreadedRunner

from nornir_stack.chains.chain import Chain
from nornir_stack.connections.local import LocalPlugin, LocalTransport
from nornir_stack.connections.plugins import register_connections
from nornir_stack.connections.shell.connection import ShellConnection
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.selection.selectors import hosts
from tests.integration.libvirtd import libvirtd

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping
    from pathlib import Path

    from nornir_stack.connections.local import LocalProcess
    from nornir_stack.reports.report import Report

_UUID = "6f1c2f5e-0000-4000-8000-00000000000"
_ROLES = ("hypervisor", "vm", "storage", "network")
# Parallel workers (pytest-xdist) use different networks and bridges.
_WORKER = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
CONTROL, EXTERNAL, EXTERNAL2, DEFAULT = (f"10.77.{100 + 10 * _WORKER + number}" for number in range(4))
BRIDGE = f"hv{_WORKER}"  # begins the names of bridges
CIDRS = {
    "control": {"cidr": f"{CONTROL}.0/24"},
    "external": {"cidr": f"{EXTERNAL}.0/24", "kind": "public", "bridge": "br-ex"},
    "external2": {"cidr": f"{EXTERNAL2}.0/24", "kind": "public", "bridge": "br-ex2"},
}


class _OwnLocks(LocalTransport):
    """This machine as a host with its own locks, so that tests can lock each hypervisor."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder

    def start(self, line: str, received: Callable[[bytes, bool], None], ended: Callable[[], None]) -> LocalProcess:
        inner = 'mount --bind "$1" /run/lock && exec sh -c "$2"'
        words = ("unshare", "--mount", "--propagation=slave", "sh", "-c", inner, "sh", str(self.folder), line)
        return super().start(f"exec {shlex.join(words)}", received, ended)


@dataclass
class Site:
    """Hypervisors with the sockets of their libvirts, and the settings of their VMs. Tests change these, then open the site."""

    folder: Path
    sockets: Mapping[str, Path]
    hypervisors: dict[str, dict[str, Any]]
    vms: dict[str, dict[str, Any]]
    key: str = ""
    cidrs: Mapping[str, Any] = field(default_factory=lambda: CIDRS)

    def open(self) -> Nornir:
        """Open the site as it is declared now."""
        register_connections()
        defaults = Defaults(data={"networks": dict(self.cidrs)})
        groups = Groups({name: Group(name, defaults=defaults) for name in _ROLES})
        found = Hosts()
        for name, data in self.hypervisors.items():
            locks = self.folder / f"{name}-locks"
            locks.mkdir(exist_ok=True)
            options = {"libvirt": ConnectionOptions(extras={"socket": str(self.sockets[name])})}
            given = {"connection": "local", "hypervisor": data}
            mine = ParentGroups([groups["hypervisor"]])
            where = {"hostname": "127.0.0.1", "groups": mine, "defaults": defaults}
            found[name] = Host(name, data=given, connection_options=options, **where)  # type: ignore[arg-type]
            plugin = found[name].connections["local"] = LocalPlugin()
            plugin.connection = ShellConnection(_OwnLocks(locks), None)
        # an emulated VM answers slowly
        ssh = {"known_hosts": str(self.folder / "known_hosts"), "client_keys": [self.key], "config": [], "connect_timeout": 90}
        for name, data in self.vms.items():
            roles = ParentGroups([groups["vm"], *(groups[role] for role in _ROLES if name.startswith(role))])
            address = str(data["vm"]["networks"]["control"])
            found[name] = Host(
                name,
                hostname=address,
                username="root",
                data=data,
                groups=roles,
                defaults=defaults,
                connection_options={"ssh": ConnectionOptions(extras=ssh)},
            )
        return Nornir(
            Inventory(found, groups, defaults), Config(logging=LoggingConfig(enabled=False)), runner=ThreadedRunner(20)
        )

    def run(self, chain: Chain, **more: Any) -> Report:
        """Run a chain on the site as it is declared now."""
        nr = self.open()
        try:
            return chain.run(nr, **more)
        finally:
            nr.close_connections()

    def task(self, on: str, function: Callable[..., Any], /, **arguments: Any) -> Report:
        """Run one task on one host."""
        return self.run(Chain("one", Stage("one", [bind(function, **arguments)], hosts(on))))

    @contextmanager
    def libvirt(self, name: str) -> Iterator[libvirt.virConnect]:
        """Connect to a hypervisor without the library."""
        link = libvirt.open(f"qemu:///system?socket={self.sockets[name]}")
        try:
            yield link
        finally:
            link.close()

    def told(self, name: str) -> str:
        """Return the XML of all networks, pools and VMs. The text is the same if nothing has changed."""
        with self.libvirt(name) as link:
            found = [each.XMLDesc() for each in (*link.listAllNetworks(), *link.listAllDomains())]
            return "\n".join(
                sorted([*found, *(each.XMLDesc(libvirt.VIR_STORAGE_XML_INACTIVE) for each in link.listAllStoragePools())])
            )


def problem(report: Report) -> str:
    """Return the errors of a report, as the operator sees them."""
    said = [report.error] + [line for stage in report.stages for line in stage.problems]
    return "\n".join([*filter(None, said), *(host.error for stage in report.stages for host in stage.hosts if host.error)])


def token_in(error: str) -> str:
    """Return the token of a refusal."""
    return error.rpartition("confirm=")[2].split()[0]


@contextmanager
def sockets(folder: Path, *names: str) -> Iterator[dict[str, Path]]:
    """Start a libvirtd for each name. At the end, stop their VMs and delete their bridges."""
    with ExitStack() as stack:
        found = {name: stack.enter_context(libvirtd(folder / name, uuid=f"{_UUID}{i}")) for i, name in enumerate(names)}
        try:
            yield found
        finally:
            for socket in found.values():
                _clear(socket)


def _clear(socket: Path) -> None:
    link = libvirt.open(f"qemu:///system?socket={socket}")
    for each in (*link.listAllDomains(), *link.listAllNetworks()):
        if each.isActive():
            each.destroy()
    link.close()
