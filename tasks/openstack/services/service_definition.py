"""What is known about an OpenStack service: one `Service` in each module of this folder."""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Literal

from nornir_stack.tasks.openstack.services.topology_values import TopologyValues
from nornir_stack.tasks.openstack.settings import Value

Section = Mapping[str, Value]
Files = dict[str, dict[str, Section]]  # path to section to option


# anyone: also users. private: the private networks of the inventory. nodes: network and compute nodes. The others are roles.
Clients = Literal["anyone", "private", "nodes", "controller", "compute", "storage"]


@dataclass(frozen=True)
class Port:
    """Ports of a service, and who may use them. The firewall denies them to all others.

    Attributes:
        name: What listens there, for people.
        numbers: Such as `5000/tcp` or `5900-6299/tcp`.
        on: The role of the hosts that have the ports, or `nodes`, or `any`.
        clients: Who may connect from another host.
        all_addresses: The program listens at all addresses. Otherwise only the addresses of the cloud are closed.
    """

    name: str
    numbers: str
    on: str
    clients: Clients
    all_addresses: bool = False

    @property
    def protocol(self) -> str:
        return self.numbers.partition("/")[2]

    @property
    def range(self) -> range:
        first, _, last = self.numbers.partition("/")[0].partition("-")
        return range(int(first), int(last or first) + 1)


@dataclass(frozen=True)
class RestartRule:
    """Configuration files (shell patterns), and the units that read them at their start, in the order of a restart.

    `a|b` means b, but only on a host where unit a does not run. Some releases run an API as unit a, others in Apache.
    """

    files: tuple[str, ...]
    debian: tuple[str, ...]
    redhat: tuple[str, ...]


@dataclass(frozen=True)
class CatalogEntry:
    """The entry of a service in Keystone's catalog.

    Attributes:
        type: The type of the service.
        url: Its URL in the internal network. `{}` is the name of the internal virtual IP.
        https_port: The port of the public endpoint. At port 443, each service has a path.
    """

    type: str
    url: str
    https_port: int = 443

    @property
    def port(self) -> int:
        return int(self.url.partition("{}:")[2].partition("/")[0])

    @property
    def https_path(self) -> str:
        """The path of the service at port 443, such as `volume` for the type volumev3."""
        return re.sub(r"v\d$", "", self.type)

    def internal_url(self, host: str) -> str:
        """Return the URL of the internal endpoint."""
        return self.url.format(host)

    def https_url(self, host: str) -> str:
        """Return the URL of the public endpoint.

        >>> CatalogEntry("volumev3", "https://{}:8776/v3/%(project_id)s").https_url("cloud.example.net")
        'https://cloud.example.net/volume/v3/%(project_id)s'
        """
        path = self.url.partition("{}:")[2].partition("/")[2]
        base = f"https://{host}/{self.https_path}" if self.https_port == 443 else f"https://{host}:{self.https_port}"  # noqa: PLR2004
        return f"{base}/{path}" if path else base


@dataclass(frozen=True)
class Database:
    """A database, and the folder of its Alembic migrations below Python's packages.

    `filled_last` is a table that has rows when the migration commands have finished. Only some services need it.
    """

    name: str
    migrations: str
    filled_last: str = ""


@dataclass(frozen=True)
class MigrationCommand:
    """A command that migrates databases. It runs as the service's user. With `cell`, it creates that cell of Nova."""

    argv: tuple[str, ...]
    cell: str = ""


@dataclass(frozen=True)
class PurgeCommand:
    """A command that removes deleted rows. It runs as the service's user. `{day}`, `{days}` and `{rows}` are replaced.

    An exit code in `repeat_codes` means that rows are left, and the command runs again.
    """

    argv: tuple[str, ...]
    exit_codes: tuple[int, ...] = (0,)
    repeat_codes: tuple[int, ...] = ()


@dataclass(frozen=True, kw_only=True)
class Purge:
    """Rows that a service only marks as deleted, and the commands that remove them.

    Attributes:
        databases: Regular expression of MariaDB for the names of the databases.
        commands: Commands, in order.
        shadow_prefix: Prefix of the tables to which deleted rows move first. A table without such a twin keeps its rows.
        kept_tables: Tables that the commands leave alone.
    """

    databases: str
    commands: tuple[PurgeCommand, ...]
    shadow_prefix: str = ""
    kept_tables: frozenset[str] = frozenset()

    @property
    def program(self) -> str:
        return self.commands[0].argv[0]


@dataclass(frozen=True, kw_only=True)
class Service:
    """All facts about one OpenStack service.

    `openstack.deploy` installs services from Debian's packages. Restarts, logs and purges also work for services that were
    installed in another way.

    Attributes:
        name: The service's name, which is also its Unix user, its user in Keystone and its folder below /var/log.
        restart_rules: Which units read which files.
        needed: Tells whether `openstack.deploy` installs the service on the controller of a cloud.
        is_redundant: It runs on each controller. Otherwise only on the first, because it has its data in files.
        packages: Packages on the controller.
        units: Units on the controller, without `.service`, in the order in which they start. The API is the first.
        driver_packages: Returns the further packages that the cloud's driver needs.
        driver_units: Returns the units of these packages.
        single_units: Units whose program may run on only one controller at a time. It runs where the internal virtual IP is.
        configuration: Returns the options that the controller's files must have. Other options stay as they are.
        defaults: Options that the files get only if they do not set them yet.
        own_files: Path to content of files that the packages do not have, or that are replaced as a whole.
        uwsgi: The uWSGI file of each API.
        threads: Threads of each uWSGI process.
        min_processes: uWSGI gets at least so many, even if the inventory declares fewer workers.
        catalog_entry: The entry in Keystone's catalog.
        ports: Returns its ports on all hosts, apart from that of `catalog_entry`.
        private_files: Files in /etc/NAME that only the service may read.
        files_owner: Their owner, and that of the folder. Their group is that of the service.
        databases: The service's databases.
        migrations: Commands that bring the databases to the installed release.
        purge: How deleted rows are removed.
        saved_paths: What a backup must save on the hosts of each role. It always saves /etc/NAME of the controller.
        unsaved_paths: Patterns of files below these paths that a restore must not put back, or does not need.
    """

    name: str
    restart_rules: tuple[RestartRule, ...]
    needed: Callable[[TopologyValues], bool] = lambda _: False
    is_redundant: bool = True
    packages: tuple[str, ...] = ()
    units: tuple[str, ...] = ()
    driver_packages: Callable[[TopologyValues], tuple[str, ...]] = lambda _: ()
    driver_units: Callable[[TopologyValues], tuple[str, ...]] = lambda _: ()
    single_units: tuple[str, ...] = ()
    configuration: Callable[[TopologyValues], Files] | None = None
    defaults: Files = field(default_factory=dict)
    own_files: Mapping[str, str] = field(default_factory=dict)
    uwsgi: tuple[str, ...] = ()
    threads: int = 8
    min_processes: int = 1
    catalog_entry: CatalogEntry | None = None
    ports: Callable[[TopologyValues], tuple[Port, ...]] = lambda _: ()
    private_files: tuple[str, ...] = ()
    files_owner: str = "root"
    databases: tuple[Database, ...] = ()
    migrations: tuple[MigrationCommand, ...] = ()
    purge: Purge | None = None
    saved_paths: Mapping[str, tuple[str, ...]] = field(default_factory=dict)
    unsaved_paths: tuple[str, ...] = ()

    @property
    def logs(self) -> str:
        """The shell pattern of the service's log files."""
        return f"/var/log/{self.name}/*.log"
