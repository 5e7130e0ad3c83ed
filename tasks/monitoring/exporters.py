"""Install the exporters, which show metrics of a host and of its MariaDB server to Prometheus."""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path

from nornir.core.inventory import Host
from nornir.core.task import Task

from nornir_stack import MySqlClient, Node, RefusedError, Result, UsageError, settings_of, sh, write_own_file
from nornir_stack.tasks import system
from nornir_stack.tasks.galera.door import Galera
from nornir_stack.tasks.loadbalancer.door import HAPROXY_METRICS_PORT
from nornir_stack.tasks.monitoring.settings import MYSQLD_PORT, NODE_PORT
from nornir_stack.tasks.system.door import (
    check_restart,
    drop_in_path,
    get_family,
    is_stale,
    metrics_clients,
    render_own_file,
    write_drop_in,
)

ACCOUNT = "prometheus"  # The exporter runs as this user of the system, so it logs in by the socket.
LOGIN_FILE = "/etc/mysql/nornir-stack-exporter.cnf"
_TEMPLATES = Path(__file__).with_name("templates")
# Prints a line if another program, or the same one configured by others, has the port.
_FIND_OTHERS = '[ -e "$1" ] || ss -Hltn "sport = :$2"'


@dataclass(frozen=True)
class Program:
    """A program of Prometheus, as Debian packages it. Package and unit have the same name.

    Attributes:
        arguments: Arguments that come before those of /etc/default.
    """

    name: str
    port: int
    arguments: str = ""


NODE_EXPORTER = Program("prometheus-node-exporter", NODE_PORT)
# These collectors need the privileges PROCESS and SLAVE MONITOR. Everything else works without any privilege.
MYSQLD_EXPORTER = Program(
    "prometheus-mysqld-exporter",
    MYSQLD_PORT,
    f"--config.my-cnf={LOGIN_FILE} --no-collect.slave_status"
    " --no-collect.info_schema.innodb_cmp --no-collect.info_schema.innodb_cmpmem",
)


def exporter_ports(host: Host) -> dict[str, int]:
    """Return the port of each exporter that a host has, by the exporter's name."""
    ports = {"node": NODE_PORT}
    if host.has_parent_group("db"):
        ports["mysqld"] = MYSQLD_PORT
    if host.has_parent_group("loadbalancer"):
        ports["haproxy"] = HAPROXY_METRICS_PORT
    return ports


def open_exporter_ports(task: Task) -> Result[None]:
    """Open the ports of the exporters in the firewall, for the monitoring hosts."""
    node = Node(task)
    ports = [f"{port}/tcp" for port in exporter_ports(task.host).values()]
    opened = system.firewall(task, purpose="monitoring", ports=ports, sources=_clients(task))
    return node.skipped(opened.skipped) if opened.skipped else node.result()


def node_exporter(task: Task) -> Result[bool]:
    """Install node_exporter, which shows disks, memory and clock of the host. Return whether this library configures it."""
    return Node(task).result(install_program(task, NODE_EXPORTER, clients=_clients(task)))


def mysqld_exporter(task: Task) -> Result[bool]:
    """Install mysqld_exporter, which shows the state of a MariaDB server. Return whether this library configures it.

    It logs in by the socket and needs the account of `exporter_account`.
    """
    node = Node(task)
    text = render_own_file(_TEMPLATES / "exporter.cnf.j2", {"user": ACCOUNT, "socket": get_family(node).path("mariadb-socket")})
    return node.result(install_program(task, MYSQLD_EXPORTER, clients=_clients(task), files={LOGIN_FILE: text}))


def install_program(task: Task, program: Program, *, clients: tuple[str, ...], files: Mapping[str, str] | None = None) -> bool:
    """Install and start a program of Prometheus. Return False if others run one on its port. That stays as it is.

    Args:
        program: The program.
        clients: The addresses that may connect. () allows all.
        files: Its configuration by path. A change restarts the program.
    """
    node = Node(task)
    unit = f"{program.name}.service"
    drop_in = drop_in_path(unit)
    if is_run_by_others(node, program):
        return False
    if get_family(node).name != "debian":
        raise RefusedError(
            f"{node.name}: only Debian has the package {program.name}. Install the program yourself, on port {program.port}."
        )
    is_running = system.service_status(task, unit=unit).value.running
    written = [write_drop_in(node, unit, render_unit(program, clients=clients))]
    with node.gate.apart():
        system.packages(task, present=[program.name], no_start=True)  # creates the user who reads the files
    for path, text in (files or {}).items():
        written.append(write_own_file(node, path, text, mode="0640", owner="root:prometheus"))
    if is_running and (any(written) or is_stale(node, unit, [drop_in, *(files or ())], ignore_pending=True)):
        node.change("systemctl", "daemon-reload", idempotent=True)
        node.change("systemctl", "try-restart", unit, idempotent=True)
        check_restart(node, unit)
    node.run_task(system.service, unit=unit, state="started", enabled=True)
    return True


def is_run_by_others(node: Node, program: Program) -> bool:
    """Tell whether a program that this library does not configure has the port."""
    drop_in = drop_in_path(f"{program.name}.service")
    return bool(
        node.read(sh(_FIND_OTHERS, drop_in, str(program.port), label=f"look for a program on port {program.port}")).text
    )


def render_unit(program: Program, *, clients: tuple[str, ...]) -> str:
    """Return what the unit of a program gets in addition to Debian's."""
    return render_own_file(_TEMPLATES / "program.conf.j2", {"program": program, "clients": clients})


def exporter_account(task: Task) -> None:
    """Create the database account of mysqld_exporter on a member. It has no password and no privileges.

    Only the user `prometheus` of the host can log in, by the socket. Galera replicates the account.

    Raises:
        RefusedError: Others created the account with another login.
    """
    node = Node(task)
    plugin = settings_of(task.host, Galera).vendor.accounts.socket_plugin
    sql = MySqlClient(node)
    rows = sql.read("SELECT plugin FROM mysql.user WHERE User = %s AND Host = 'localhost'", ACCOUNT)
    if not rows:
        sql.change(f"CREATE USER IF NOT EXISTS {ACCOUNT}@localhost IDENTIFIED WITH {plugin}", idempotent=True)
    elif rows[0]["plugin"] != plugin:
        raise RefusedError(
            f"{node.name}: {ACCOUNT}@localhost exists, and logs in by {rows[0]['plugin'] or 'a password'}. mysqld_exporter needs"
            f" {plugin}. Allow both logins with ALTER USER, or remove the account."
        )


def _clients(task: Task) -> tuple[str, ...]:
    clients = metrics_clients(task.nornir.inventory)
    if not clients:
        raise UsageError(
            "No host with the role 'monitoring' has an address. Add a host to the group 'monitoring', with an address as its hostname."
        )
    return clients
