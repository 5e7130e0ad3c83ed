"""A Galera cluster of scripted hosts, with a load balancer. The fixture `galera` builds it from a line for each member.

    cluster = galera("synced A 9", "synced A 9", "down A 7")
    cluster.succeed(recover())
    assert cluster.actions == ["db3: start"]

Tasks of other domains (firewall, HAProxy's configuration, links, repositories) and the backup only note that they ran.
"""

from __future__ import annotations

import re
import threading
from dataclasses import dataclass, field
from functools import partial
from importlib import import_module
from typing import TYPE_CHECKING, Any, Protocol, cast

from nornir_stack import Node, Stage, Survey, hosts, settings_of
from nornir_stack.remote_files.shell import file_commands
from nornir_stack.tasks import system
from nornir_stack.tasks.galera.health_endpoint import DRAIN_FLAG
from nornir_stack.tasks.galera.member import exclusions
from nornir_stack.tasks.galera.member.vendors import PRODUCTS
from nornir_stack.tasks.galera.settings import LIBRARY_TLS, Galera
from nornir_stack.tasks.galera.setup.certificates import AUTHORITY
from nornir_stack.tasks.keys.certificate_authority import new_authority, sign_certificate
from nornir_stack.tasks.system.facts import _PROBE as FACTS_PROBE
from tests.unit.fleets import fleet
from tests.unit.galera.model_server import Server
from tests.unit.scripted import Reply, reasons

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence
    from typing import Self

    import pytest
    from nornir.core.task import Task

    from nornir_stack import Chain, Command, Result
    from nornir_stack.reports.report import Report
    from nornir_stack.results.events import Event
    from tests.unit.scripted import Script, ScriptedHost, Site

# In the package, these names are the commands.
add_member = import_module("nornir_stack.tasks.galera.add_member")
change_address = import_module("nornir_stack.tasks.galera.change_address")
health_endpoint = import_module("nornir_stack.tasks.galera.health_endpoint")
remove_member = import_module("nornir_stack.tasks.galera.remove_member")
upgrade = import_module("nornir_stack.tasks.galera.upgrade")

HEALTHY = ("synced A 9",) * 3
_BALANCER = {"virtual_address": "10.0.0.100", "listeners": {"write": {"port": 3306, "mode": "single-writer"}}}
_COLUMNS = "# pxname,svname,addr,status,weight,bck,scur,stot,type"


class NewCluster(Protocol):
    """The fixture `galera`."""

    def __call__(
        self, *lines: str, balancers: int = 1, arbitrators: int = 0, data: Mapping[str, Any] | None = None, **settings: Any
    ) -> Cluster:
        """Build the members db1, db2, ... at 10.0.0.1, 10.0.0.2, ..., and the load balancer lb1. db1 takes the writes.

        Args:
            lines: The state of each member, see model_server.py. By default three members are Synced.
            balancers: The number of the hosts lb1, lb2, ... They share the state of their backends.
            arbitrators: The number of the hosts arb1, arb2, ...
            data: More inventory data of hosts.
            settings: `galera` of all members.
        """


def build_cluster(
    scripted: Script,
    patch: pytest.MonkeyPatch,
    *lines: str,
    balancers: int = 1,
    arbitrators: int = 0,
    data: Mapping[str, Any] | None = None,
    **settings: Any,
) -> Cluster:
    members = {f"db{number}": line for number, line in enumerate(lines or HEALTHY, 1)}
    voters = [f"arb{number}" for number in range(1, arbitrators + 1)]
    proxies = [f"lb{number}" for number in range(1, balancers + 1)]
    nr = fleet({"db": list(members), "loadbalancer": proxies, "arbitrator": voters})
    for number, host in enumerate(nr.inventory.hosts.values(), 1):
        host.hostname = f"10.0.0.{number}"
        host.data.update((data or {}).get(host.name, {}))
        if host.name in members:
            host.data["galera"] = {"cluster_name": "test", **settings, **host.data.get("galera", {})}
        if host.name in proxies:
            host.data["loadbalancer"] = _BALANCER
    cluster = Cluster(scripted(nr))
    for name, host in nr.inventory.hosts.items():
        cluster.systems[name] = System(cluster, cluster.site[name], [str(host.hostname)])
    for name, line in members.items():
        address = cluster.systems[name].addresses[0]
        product = PRODUCTS[settings.get("product", "mariadb"), "debian"]
        cluster.servers[name] = Server(cluster, cluster.site[name], product, address)
        cluster.servers[name].begin(line)
        cluster.systems[name].answer_upgrades(cluster.servers[name])
        cluster.backends[name] = Backend(cluster.servers[name], address)
    for name in proxies:
        cluster.site[name].sockets["/run/haproxy/admin.sock"] = lambda: cast("Any", _StatisticsSocket(cluster))
        cluster.site[name].answer("read the state of the virtual IP", "haproxy\npresent" if name == "lb1" else "haproxy")
    _replace_other_domains(cluster, patch)
    _replace_backup(cluster, patch)
    return cluster


@dataclass
class Backend:
    """A member as HAProxy knows it."""

    server: Server
    address: str
    state: str = "ready"
    is_reachable: bool = True
    late_answers: int = 0  # how often HAProxy still shows it as DOWN, because its checks lag behind the server

    @property
    def is_up(self) -> bool:
        return self.is_reachable and self.server.is_serving and self.address == self.server.variables["wsrep_node_address"]


@dataclass
class Cluster:
    """All hosts. `cluster["db1"]` is a member.

    Attributes:
        actions: In order, what was done to servers and their data, and when a member was drained and undrained.
        log: The actions, and between them the details: files, ports, saved states.
        arbitrator_votes: The number of arbitrators that the members list.
        stale_view: The others that each member lists, whatever their state is.
        lock: For a flag and HAProxy, which change at the same time.
    """

    site: Site
    servers: dict[str, Server] = field(default_factory=dict)
    systems: dict[str, System] = field(default_factory=dict)
    backends: dict[str, Backend] = field(default_factory=dict)
    actions: list[str] = field(default_factory=list)
    log: list[str] = field(default_factory=list)
    arbitrator_votes: int = 0
    stale_view: list[Server] | None = None
    test_row: str = ""
    lock: threading.Lock = field(default_factory=threading.Lock)
    _drained: set[str] = field(default_factory=set)
    _events: dict[str, Callable[[], object]] = field(default_factory=dict)

    def __getitem__(self, name: str) -> Server:
        return self.servers[name]

    def when(self, moment: str, event: Callable[[], object]) -> None:
        """Call `event` once: after an entry of the log (`db2: stop`), or before a step (`step db2/restart`)."""
        self._events[moment] = event

    def succeed(self, chain: Chain) -> Report:
        report = self.site.run(chain, listeners=[self._listen])
        assert report.exit_code == 0, reasons(report)
        assert not self._events, "This moment did not come."
        return report

    def fail(self, chain: Chain) -> str:
        """Run a chain that fails. Return the reasons."""
        report = self.site.run(chain, listeners=[self._listen])
        assert report.exit_code == 1, self.log
        assert not self._events, "This moment did not come."
        return reasons(report)

    def refuse(self, chain: Chain) -> str:
        """Run a chain that fails before its first change. Return the reasons."""
        before = len(self.site.changes)
        text = self.fail(chain)
        assert self.site.changes[before:] == [], self.site.changes
        return text

    def assert_order(self, *entries: str) -> None:
        """Assert that the log has these entries in this order. Others may be between them."""
        rest = iter(self.log)
        missing = [entry for entry in entries if entry not in rest]
        assert not missing, self.log

    def encrypt(self) -> None:
        """Give all members certificates of the library, with which those that run were started."""
        authority = new_authority()
        for server in self.servers.values():
            server.host.files[AUTHORITY] = authority.reveal()
            server.host.files[LIBRARY_TLS.cert] = sign_certificate(authority, server.address).reveal()
            server.variables["wsrep_provider_options"] = f"socket.ssl_cert={LIBRARY_TLS.cert}"

    # For the hosts

    def note(self, host: str, action: str) -> None:
        self.actions.append(f"{host}: {action}")
        self.note_detail(host, action)

    def note_detail(self, host: str, detail: str) -> None:
        self.log.append(f"{host}: {detail}")
        self._events.pop(f"{host}: {detail}", lambda: None)()

    def _listen(self, event: Event) -> None:
        for moment in list(self._events):
            if event.kind == "part" and f"/{event.path}".endswith(f"/{moment.removeprefix('step ')}"):
                self._events.pop(moment)()

    @property
    def primary_members(self) -> list[Server]:
        return [server for server in self.servers.values() if server.state in {"synced", "donor", "joined"}]

    def component_of(self, member: Server) -> list[Server]:
        if self.stale_view is not None:
            return [member, *(server for server in self.stale_view if server is not member)]
        if member.state in {"outside", "split"}:
            return [server for server in self.servers.values() if server.state == member.state or server is member]
        return [member, *(server for server in self.primary_members if server is not member)]

    def listens(self, address: str) -> bool:
        return any(server.runs and not server.is_filtered for server in self.servers.values() if server.address == address)

    def is_drained(self, server: Server) -> bool:
        """Return whether a member has its flag, and is drained in HAProxy."""
        states = {backend.state for backend in self.backends.values() if backend.server is server}
        return DRAIN_FLAG in server.host.files and states == {"drain"}

    def drain(self, name: str) -> None:
        """Leave a member as an interrupted run does."""
        self.site[name].files[DRAIN_FLAG] = ""
        self.backends[name].state = "drain"
        self._drained.add(name)

    def note_draining(self, server: Server) -> None:
        """Note when both the flag and HAProxy begin to keep clients away, and when both have stopped."""
        states = {backend.state for backend in self.backends.values() if backend.server is server}
        is_undrained = DRAIN_FLAG not in server.host.files and states == {"ready"}
        if self.is_drained(server) and server.name not in self._drained:
            self._drained.add(server.name)
            self.note(server.name, "drain")
        elif is_undrained and server.name in self._drained:
            self._drained.remove(server.name)
            self.note(server.name, "undrain")


@dataclass
class _StatisticsSocket:
    """One connection to HAProxy."""

    cluster: Cluster
    answer: str = ""

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        """Do nothing."""

    def settimeout(self, _: float) -> None:
        """Do nothing."""

    def sendall(self, line: bytes) -> None:
        if change := re.match(r"set server write/(\S+) state (\w+)", line.decode()):
            backend = self.cluster.backends[change[1]]
            with self.cluster.lock:
                backend.state = change[2]
                self.cluster.note_draining(backend.server)
        elif line.startswith(b"show stat"):
            self.answer = self._show()

    def recv(self, _: int) -> bytes:
        answer, self.answer = self.answer, ""
        return answer.encode()

    def _show(self) -> str:
        table, states = [_COLUMNS], ["# be_id be_name srv_name srv_admin_state"]
        for number, (name, backend) in enumerate(self.cluster.backends.items()):
            status = "UP" if backend.is_up and not backend.late_answers else "DOWN"
            backend.late_answers = max(backend.late_answers - 1, 0)
            table.append(f"write,{name},{backend.address}:3306,{status},1,{min(number, 1)},0,0,2")
            states.append(f"1 write {name} {8 if backend.state == 'drain' else 0}")
        return "\n".join([*table, "", *states])


@dataclass
class System:
    """The operating system of a host: addresses, files, units and packages.

    Attributes:
        offered: The version of MariaDB in the repositories, if it is not the installed one.
        removed: A package that an installation would remove.
        missing: Packages that are not installed.
        rules: Routing rules, as `ip rule show` prints them.
    """

    cluster: Cluster
    host: ScriptedHost
    addresses: list[str]
    offered: str = ""
    removed: str = ""
    has_old_lists: bool = False
    missing: set[str] = field(default_factory=set)
    active: set[str] = field(default_factory=set)
    enabled: set[str] = field(default_factory=set)
    openings: dict[str, str] = field(default_factory=dict)
    rules: set[str] = field(default_factory=set)

    def __post_init__(self) -> None:
        answer = self.host.answer
        answer(FACTS_PROBE, self._facts)
        answer(file_commands._WRITE, partial(self._change_file, self.host._write_file, "write"))
        answer(file_commands._REMOVE, partial(self._change_file, self.host._remove_file, "remove"))
        for verb in ("systemctl enable --", "systemctl start --", "systemctl try-restart"):
            answer(verb, self._systemctl)
        for unit in ("mariadb.service", "mysql.service", "garb.service", "galera-health.socket", exclusions.UNIT):
            answer(f"read the state of {unit}", partial(self._show_unit, unit))
        answer("systemctl is-active garb", lambda _: "active" if "garb.service" in self.active else "inactive")
        answer("systemctl show -p User", "nobody")
        answer("apt-get install ", self._install)
        answer("simulate apt-get install", self._simulate)
        answer("read the state of packages", self._query)
        answer("ip -4 rule", self._rule)

    @property
    def excluded(self) -> set[str]:
        """The addresses to which Galera's port is closed."""
        return {rule.split()[4] for rule in self.rules}

    def _rule(self, sent: Command) -> str:
        verb = sent.argv[3]
        if verb != "show":
            rule = f"45: from all to {sent.argv[7]} ipproto tcp {sent.argv[10]} 4567 prohibit"
            (self.rules.add if verb == "add" else self.rules.remove)(rule)
            self.cluster.note_detail(self.host.name, f"{verb} rule for {sent.argv[7]}")
        return "\n".join(self.rules)

    @property
    def _version(self) -> str:
        server = self.cluster.servers.get(self.host.name)
        return server.version if server else "1"

    def _facts(self, sent: Command) -> str:
        lines = "".join(f"2: eth0 inet {address}/24\n" for address in self.addresses)
        return self.host._facts(sent).replace("\x1eaddresses\n", f"\x1eaddresses\n{lines}")

    def _change_file(self, change: Callable[[Command], None], verb: str, sent: Command) -> None:
        with self.cluster.lock:
            change(sent)
            self.cluster.note_detail(self.host.name, f"{verb} {sent.argv[4].rpartition('/')[2]}")
            if sent.argv[4] == DRAIN_FLAG:
                self.cluster.note_draining(self.cluster[self.host.name])

    def _show_unit(self, unit: str, _: Command) -> str:
        is_active = unit in self.active or (unit.startswith("m") and self.cluster[self.host.name].runs)
        state = "active" if is_active else "inactive"
        file_state = "enabled" if unit in self.enabled else "disabled"
        return f"Id={unit}\nLoadState=loaded\nActiveState={state}\nSubState=running\nUnitFileState={file_state}\n"

    def _systemctl(self, sent: Command) -> None:
        verb, unit = sent.line.split()[1], sent.argv[-1]
        if verb == "enable":
            self.enabled.add(unit)
        elif verb == "start":
            self.active.add(unit)
            self.cluster.arbitrator_votes += int(unit == "garb.service")
        self.cluster.note_detail(self.host.name, f"{verb} {unit}")

    def _query(self, sent: Command) -> str:
        return "".join(f"ii \t{name}\t{self._version}\n" for name in sent.argv[4:] if name not in self.missing)

    def _simulate(self, _: Command) -> str:
        lines = ["stale yes" if self.has_old_lists else "stale no", "simulation"]
        if self.offered:
            lines.append(f"Inst mariadb-server [{self._version}] ({self.offered} Debian)")
        if self.removed:
            lines.append(f"Remv {self.removed} [1]")
        return "\n".join(lines)

    def _install(self, sent: Command) -> None:
        self.missing -= set(sent.argv)
        self.cluster.note_detail(self.host.name, "install" if sent.argv[6] == "yes" else "install and start")

    def answer_upgrades(self, server: Server) -> None:
        def install_upgrade(_: Command) -> None:
            server.has_old_tables = server.version[:4] != self.offered[:4]
            server.version, self.offered = self.offered, ""
            self.cluster.note(server.name, f"install {server.version}")

        def upgrade_tables(_: Command) -> None:
            server.has_old_tables = False
            self.cluster.note(server.name, "upgrade tables")

        answer = self.host.answer
        answer("grep -qsF", lambda _: Reply(exit_code=int("/repository" not in self.host.files)))
        answer("list the database packages", "mariadb-server")
        answer("size of the packages", "1000")
        answer("read the server's version", lambda _: f"server {server.version}\n" + "outdated" * server.has_old_tables)
        answer("download the new packages", lambda _: self.cluster.note(server.name, "download"))
        answer("upgrade the database packages", install_upgrade)
        answer("test the configuration with the new server")
        answer("check the system tables", lambda _: Reply(exit_code=int(not server.has_old_tables)))
        answer("mariadb-upgrade --skip-write-binlog", upgrade_tables)


def _replace_other_domains(cluster: Cluster, patch: pytest.MonkeyPatch) -> None:
    def change(task: Task, detail: str) -> Result[None]:
        node = Node(task)
        node.gate.change(detail, lambda: cluster.note_detail(node.name, detail))
        return node.result()

    def firewall(task: Task, *, purpose: str, sources: Sequence[str], **_: object) -> Result[None]:
        openings, text = cluster.systems[task.host.name].openings, " ".join(sources)
        if openings.get(purpose) == text:
            return Node(task).result()
        openings[purpose] = text
        return change(task, f"open {purpose} for {text}")

    def haproxy(task: Task) -> Result[None]:
        states = {name: backend.state for name, backend in cluster.backends.items()}
        for name in list(states):
            del cluster.backends[name]
        for name, server in cluster.servers.items():
            address = str(settings_of(task.nornir.inventory.hosts[name], Galera).address)
            cluster.backends[name] = Backend(server, address, states.get(name, "ready"))
        return change(task, "reload")

    def links(task: Task) -> Result[None]:
        return change(task, "add address")

    def add_repository(task: Task, **_: object) -> Result[None]:
        cluster.site[task.host.name].files["/repository"] = ""
        return change(task, "add repository")

    patch.setattr(system, "firewall", firewall)
    patch.setattr(change_address, "configure_haproxy", haproxy)
    patch.setattr(change_address, "apply_links", links)
    patch.setattr(system, "repository", add_repository)


def _replace_backup(cluster: Cluster, patch: pytest.MonkeyPatch) -> None:
    def backup_before_change(*, avoid: Sequence[str] = (), **_: object) -> Stage:
        def take_backup(task: Task) -> Result[None]:
            node = Node(task)
            node.gate.change("backup", lambda: cluster.note(node.name, " without ".join(["backup", *avoid])))
            return node.result()

        return Stage("backup", [take_backup], hosts("lb1"))

    for module in (add_member, remove_member, upgrade):
        patch.setattr(module, "backup_before_change", backup_before_change)
    patch.setattr(upgrade, "read_stores", lambda *_, **__: Survey())


def restarted(*names: str) -> list[str]:
    """Return the actions of a rolling restart of these members."""
    actions = []
    for name in names:
        actions += [f"{name}: drain", f"{name}: restart while drained", f"{name}: undrain"]
    return actions


def steps(report: Report) -> list[str]:
    """Return the names of the outermost steps of a run, in order."""
    names = [stage.name.partition("/")[0] for stage in report.stages]
    return list(dict.fromkeys(names))
