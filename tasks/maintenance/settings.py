"""Settings of health checks, backups and logs: the key `maintenance` of the inventory."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from typing import Annotated, ClassVar

from nornir.core.inventory import Inventory
from pydantic import AfterValidator, Field

from nornir_stack import Secret
from nornir_stack.settings import (
    AbsolutePath,
    LargeSize,
    PathPattern,
    Port,
    PositiveInt,
    SettingsProblem,
    Size,
    Text,
    join_path,
    matching,
)
from nornir_stack.text import did_you_mean

RotationLabel = Annotated[str, matching(r"[a-z0-9][a-z0-9-]*", "a label: lower-case letters, digits and -")]  # a file name
Amount = Annotated[float, Field(ge=0)]
# The first value gives a warning, the second one a severe problem.
Limits = tuple[Amount, Amount]
ARCHIVE_SECONDS = 3600.0  # to pack, encrypt, verify or unpack one archive
FULL_PERCENT = 90  # from which a disk counts as full
MAX_CLOUD_BACKUP_DAYS = 2  # one night without a backup has its own alert, from the job
MAX_DISK_WEAR = 90  # percent of the life that the maker of an NVMe disk states


def _rising(limits: Limits) -> Limits:
    if limits[0] > limits[1]:
        raise ValueError("The first limit (warning) must not be above the second one (severe).")
    return limits


def _falling(limits: Limits) -> Limits:
    if limits[0] < limits[1]:
        raise ValueError("The first limit (warning) must not be below the second one (severe).")
    return limits


_SOMETHING = Size(1)
_LARGEST = Size(100 << 20)
_JOURNAL = Size(1 << 30)
_LOG_SIZE = (Size(1 << 30), Size(10 << 30))
Most = Annotated[Limits, AfterValidator(_rising)]
Least = Annotated[Limits, AfterValidator(_falling)]


@dataclass(frozen=True, kw_only=True)
class Backup:
    """A backup of another program, which `maintenance.check_health` checks by its files.

    Attributes:
        files: A shell pattern, for example /var/backups/db/*.gz. The size of a folder is that of its content.
        days: The maximum age of the newest file.
        least: The minimum size of the newest file.
    """

    files: PathPattern
    days: Annotated[float, Field(gt=0)] = 1.5
    least: Size = _SOMETHING


@dataclass(frozen=True, kw_only=True)
class Archive:
    """The nightly archive of a host (`maintenance.backup`).

    Attributes:
        paths: Files and folders of the host. /etc includes Keystone's keys, Swift's rings and their builder files.
        storage_host: The host of the inventory that stores the archives. `schedule install` needs it. Without it, each host
            keeps its own.
        secret: Encrypts the archives that go to another host. By default `openstack.secret`. Without it, they are lost.
        folder: The folder on the storage host.
        keep: The number of archives to keep.
        days: `maintenance.check_health` reports a newest archive that is older than this.
    """

    paths: tuple[AbsolutePath, ...] = ("/etc", "/root/.ssh", "/var/spool/cron")
    storage_host: Text | None = None
    secret: Secret | None = None
    folder: AbsolutePath = "/var/backups/site"
    keep: PositiveInt = 14
    days: Annotated[float, Field(gt=0)] = 1.5

    def __post_init__(self) -> None:
        for path in self.paths:
            if f"{self.folder}/".startswith(f"{path.rstrip('/')}/"):
                raise ValueError(f"The folder {self.folder} is in the archived path {path}. Choose a folder outside it.")


@dataclass(frozen=True, kw_only=True)
class Rotation:
    """Logs (shell patterns) that are rotated every hour if they are larger than `largest`. `keep` old logs stay."""

    paths: tuple[PathPattern, ...]
    largest: LargeSize = _LARGEST
    keep: PositiveInt = 5


# For Debian and Red Hat. The roles of the inventory add theirs. virtlogd rotates the console logs of VMs.
_PATHS = (
    "/var/log/mongodb/*.log",
    "/var/log/openvswitch/*.log",
    "/var/log/rabbitmq/*.log",
    "/var/log/apache2/*.log",
    "/var/log/httpd/*log",
    "/var/log/mysql/*.log",
    "/var/log/mariadb/*.log",
    "/var/log/*.log",
    "/var/log/syslog",
    "/var/log/messages",
)


@dataclass(frozen=True, kw_only=True)
class Logs:
    """Limits of logs. The journal uses at most `journal`, and leaves `keep_free` free on its disk."""

    journal: LargeSize = _JOURNAL
    keep_free: LargeSize = _JOURNAL
    rotations: Mapping[RotationLabel, Rotation] = field(default_factory=lambda: {"services": Rotation(paths=_PATHS)})


@dataclass(frozen=True, kw_only=True)
class Care:
    """The key `maintenance`. The limits of `maintenance.check_health` are `[warning, severe]`."""

    key: ClassVar[str] = "maintenance"

    disk_used: Most = (85, 95)  # percent of a file system
    inodes_used: Most = (85, 95)  # percent
    full_in: Least = (14, 3)  # days until a disk is full, by its recorded growth
    log_size: tuple[LargeSize, LargeSize] = _LOG_SIZE  # one file below /var/log
    memory_free: Least = (10, 3)  # percent
    memory_pressure: Most = (10, 40)  # percent of the last five minutes in which a process waited for memory
    swap_used: Most = (50, 90)  # percent
    clock_offset: Most = (0.5, 5)  # seconds, compared with the clock of this machine
    certificates: tuple[PathPattern, ...] = (
        "/etc/haproxy/*.pem",
        "/etc/haproxy/certs/*.pem",
        "/etc/letsencrypt/live/*/fullchain.pem",
        "/etc/mysql/*.pem",
        "/etc/mysql/ssl/*.pem",
        "/etc/my.cnf.d/ssl/*.pem",
        "/etc/octavia/certs/*.pem",
        "/etc/rabbitmq/ssl/*.pem",
        "/etc/keystone/ssl/certs/*.pem",
        "/etc/apache2/ssl/*.pem",
        "/etc/nornir-stack/https/*.pem",
        "/etc/prometheus/nornir-stack/*.pem",
        "/etc/pki/tls/certs/localhost.crt",
        "/etc/pki/CA/cacert.pem",
        "/etc/pki/libvirt/*.pem",
    )  # shell patterns
    certificate_days: Least = (30, 7)  # days until a certificate expires
    fernet_days: Most = (35, 90)  # days since the rotation of Keystone's keys
    lists_days: Most = (7, 30)  # age of the package lists in days
    security_updates: Most = (1, 30)  # packages
    queue_messages: Most = (1000, 20000)  # messages in a queue of RabbitMQ
    known_ports: tuple[Port, ...] = ()  # of your own programs on a host of the cloud. `maintenance.audit` does not report them
    backups: Mapping[Text, Backup] = field(default_factory=dict)
    archive: Archive | None = None
    logs: Logs = field(default_factory=Logs)

    def alert_limits(self) -> dict[str, float]:
        """Return the limits for the alert rules of Prometheus, as ratios, days and seconds."""
        return {
            "disk_warning": self.disk_used[0] / 100,
            "disk_severe": self.disk_used[1] / 100,
            "inodes_used": self.inodes_used[0] / 100,
            "full_in": self.full_in[1],
            "memory_free": self.memory_free[0] / 100,
            "memory_pressure": self.memory_pressure[0] / 100,
            "swap_used": self.swap_used[0] / 100,
            "clock_offset": self.clock_offset[0],
        }

    @staticmethod
    def check(mine: Mapping[str, Care], inventory: Inventory) -> Iterator[SettingsProblem]:
        """Check that all storage hosts are hosts of the inventory."""
        for host, care in mine.items():
            if care.archive and care.archive.storage_host and care.archive.storage_host not in inventory.hosts:
                text = f"Unknown host {care.archive.storage_host!r}{did_you_mean(care.archive.storage_host, inventory.hosts)}"
                yield SettingsProblem(host, join_path("archive", "storage_host"), text)
