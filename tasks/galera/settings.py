"""The inventory key `galera`: settings of the members of a Galera cluster, which are the hosts with the role `db`."""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from pathlib import PurePosixPath
from typing import Annotated, ClassVar, Literal

from nornir.core.inventory import Inventory
from pydantic import AfterValidator

from nornir_stack import Secret, role
from nornir_stack.settings import (
    AbsolutePath,
    Address,
    AddressClaim,
    LargeSize,
    Line,
    NonNegativeInt,
    Off,
    OptionValue,
    PositiveInt,
    SettingsProblem,
    Size,
    Text,
    Url,
    WholeSeconds,
    address_from_hostname,
    matching,
)
from nornir_stack.tasks.galera.member.time_limits import STUCK_SECONDS
from nornir_stack.tasks.galera.member.vendors import VENDORS, Vendor
from nornir_stack.tasks.galera.setup.harmful_options import SHARED_OPTIONS
from nornir_stack.tasks.galera.setup.privileges import exact_grant, raw_targets
from nornir_stack.tasks.galera.setup.provider_options import provider_problems
from nornir_stack.tasks.galera.setup.refused_options import normalize_name, option_problems, option_warnings
from nornir_stack.tasks.storage.door import BackupBucket
from nornir_stack.tasks.system.door import product_notes
from nornir_stack.value_parsers import IPV4

Identifier = Annotated[str, matching(r"[A-Za-z0-9_$]{1,64}", "a plain name: up to 64 letters, digits, _ and $")]
Setting = Annotated[str, matching(r"[A-Za-z0-9_-]+", "the name of a server setting")]
Suite = Annotated[str, matching(r"[\w./+~:-]*", "a suite or component, such as bookworm or main")]
ProviderOption = Annotated[str, matching(r"[a-z_]+(\.[a-z_]+)?", "the name of a provider option, such as pc.weight")]
ProviderValue = Annotated[str, matching(r"[^;=\s]+", "a value without blanks, ; and =")]
_OPTIONS_WITH_YES = (
    "secure_timestamp",
    "slave_run_triggers_for_rbr",
    "updatable_views_with_limit",
)  # mariadbd --verbose --help
_CLUSTER = r"(?=.{1,32}$)[\w.-]+( +[\w.-]+)*"  # Debian's own default is "MariaDB Galera Cluster"
_GRANT = re.compile(
    r"[A-Z][A-Z ,]*(\([\w, ]+\))? ON (\*|[\w$`%]+|`([\w$%-]|\\[_%])+`)\.(\*|[\w$`]+|`[\w$-]+`)( WITH GRANT OPTION)?"
)
_LOG_FILE_SIZE = Size(96 << 20)
_GCACHE_SIZE = Size(128 << 20)
_LONGEST_NAME = 64  # of the column mysql.db.Db, with the backslashes
PARSEC_RELEASE = (11, 6)
BINLOG_PORT = 4570  # at which the backup host receives the binary logs
BACKUP_FOLDER = "/var/backups/galera"  # unless a command or `schedule.backup_folder` names another one


def _switch_on(options: Mapping[str, str | int]) -> Mapping[str, str | int]:
    """Write ON for yes. The server reads yes as OFF, and only warns in its log."""
    converted = dict(options)
    for name, value in options.items():
        if str(value).lower() in {"yes", "y"} and normalize_name(name) not in _OPTIONS_WITH_YES:
            converted[name] = "ON"
    return converted


ServerOptions = Annotated[Mapping[Setting, OptionValue], AfterValidator(_switch_on)]


@dataclass(frozen=True, kw_only=True)
class Tls:
    """Files on the members for the encryption of replication traffic. One CA must sign all certificates.

    The common name of a certificate must be the address of its member. Otherwise an SST by mariabackup fails: "certificate is valid
    but its commonName does not match hostname".
    """

    ca: AbsolutePath
    cert: AbsolutePath
    private_key: AbsolutePath


_MEMBER_FILE = (
    "/etc/nornir-stack/galera/member.pem"  # certificate and key in one file, so that a renewal replaces both together
)
LIBRARY_TLS = Tls(ca="/etc/nornir-stack/galera/ca.pem", cert=_MEMBER_FILE, private_key=_MEMBER_FILE)


@dataclass(frozen=True, kw_only=True)
class Repository:
    """A package repository. `key` is an armoured public key, or the path of a keyring on the hosts."""

    uri: Url
    key: Annotated[
        str, matching(r"/[\w./+:@~-]*|\s*-----BEGIN PGP[\s\S]*", "an armoured public key, or an absolute path on the hosts")
    ]
    suite: Suite = ""  # of apt, such as bookworm. A suite that ends with / has no components
    components: tuple[Suite, ...] = ("main",)


@dataclass(frozen=True, kw_only=True)
class Release:
    """The release of the server. Without `repository` it comes from the repositories that the hosts already have."""

    version: Annotated[str, matching(r"\d+\.\d+", "a release such as '11.8', in quotes")]
    repository: Repository | None = None

    @property
    def numbers(self) -> tuple[int, int]:
        """The release as a pair, such as (11, 8)."""
        major, minor = self.version.split(".")
        return int(major), int(minor)


@dataclass(frozen=True, kw_only=True)
class User:
    """A database user with grants such as `SELECT ON shop.*`. In the name of the database, only `%` is a wildcard."""

    name: Text
    host: Text = "%"
    password: Secret
    grants: tuple[Line, ...] = ()
    # The authentication plugin of MariaDB. None: that of an existing user, else mysql_native_password. parsec needs 11.6
    plugin: Literal["mysql_native_password", "ed25519", "parsec"] | None = None
    # True: the user must log in by TLS. None: a new user must, except on localhost or with `tls: false`
    require_ssl: bool | None = None

    def __post_init__(self) -> None:
        object.__setattr__(self, "host", self.host.lower())  # as the server stores it
        for grant in self.grants:
            if not _GRANT.fullmatch(grant):
                raise ValueError(f"unknown grant {grant!r}. Write it as 'SELECT, INSERT ON shop.*'")
            for target in raw_targets([exact_grant(grant)]):
                if target.endswith(".*") and len(target.removesuffix(".*")) > _LONGEST_NAME:
                    raise ValueError(f"the database of {grant!r} is too long: {_LONGEST_NAME} characters, and '_' counts twice")


@dataclass(frozen=True, kw_only=True)
class Galera:
    """Settings of a member of a Galera cluster. Sizes are written as `512M`."""

    key: ClassVar[str] = "galera"

    cluster_name: Annotated[str, matching(_CLUSTER, "a cluster's name: up to 32 letters, digits, _, ., - and blanks inside")]
    address: Address  # IPv4 address of this member; by default its hostname
    network: Text = "data"
    product: Literal["mariadb", "percona"] = "mariadb"  # percona: Percona XtraDB Cluster 8.4 on Debian, experimental
    release: Release | None = None  # None: the release in the repositories of the hosts
    datadir: AbsolutePath = "/var/lib/mysql/mysql_data"
    data_mount: AbsolutePath | None = None  # a mount point above datadir that the server needs; by default that of its disk
    buffer_pool_size: Literal["auto"] | LargeSize = "auto"  # auto: from the memory of the host
    log_file_size: LargeSize = _LOG_FILE_SIZE
    # 1: each commit is written to disk. 0 and 2 are faster, but a power cut of all members loses the last second of commits.
    innodb_flush_log_at_trx_commit: Literal[0, 1, 2] = 1
    flush_method: Literal["O_DIRECT", "O_DIRECT_NO_FSYNC", "fsync", "O_DSYNC"] = "O_DIRECT"
    applier_threads: Literal["auto"] | PositiveInt = "auto"  # auto: from the number of processors
    max_connections: PositiveInt = 500
    binlog_expire_days: NonNegativeInt = 7
    gcache_size: LargeSize = _GCACHE_SIZE  # the write sets that a member can miss and still join by IST
    sst_method: Literal["rsync", "mariabackup", "xtrabackup-v2"] = "mariabackup"  # needs no password
    join_timeout: WholeSeconds = STUCK_SECONDS  # seconds that a joining member may go without a change in its data folder
    tls: Tls | Off | None = None  # None: certificates of this library. A running cluster keeps its mode
    root_password: Secret | None = None  # None: root can only log in by the socket
    databases: tuple[Identifier, ...] = ()
    users: tuple[User, ...] = ()
    backup_bucket: BackupBucket | None = None  # galera.backup copies each backup to it
    backup_password: Secret | None = None  # encrypts all backups. Without it they are lost
    server_options: ServerOptions = field(default_factory=dict)  # more options for [mysqld]
    provider_options: Mapping[ProviderOption, int | float | ProviderValue] = field(
        default_factory=dict
    )  # more wsrep_provider_options

    def __post_init__(self) -> None:
        if self.address.version != IPV4:
            raise ValueError(f"address {self.address} is an IPv6 address. Members need IPv4 addresses")
        if self.sst_method not in self.vendor.sst_methods:
            methods = " or ".join(self.vendor.sst_methods)
            raise ValueError(f"sst_method {self.sst_method} does not work with product {self.product}. Use {methods}")
        if any(user.plugin not in {None, *self.vendor.accounts.other_plugins} for user in self.users):
            raise ValueError(f"users: 'plugin' is not valid for {self.vendor.name}")
        if self.release and (problem := self.vendor.release_problem(self.release.numbers)):
            raise ValueError(f"release: {problem}")
        if self.data_mount and PurePosixPath(self.data_mount) not in PurePosixPath(self.datadir).parents:
            raise ValueError(f"datadir {self.datadir} must be a folder below data_mount {self.data_mount}")

    from_host = staticmethod(address_from_hostname)

    @property
    def vendor(self) -> Vendor:
        """What differs between the products."""
        return VENDORS[self.product]

    def addresses(self) -> Iterator[AddressClaim]:
        yield AddressClaim("address", self.address, self.network)

    @staticmethod
    def check(mine: Mapping[str, Galera], inventory: Inventory) -> Iterator[SettingsProblem]:
        """Check that members have the same settings, and that the cluster has an odd number of votes."""
        for name, galera in mine.items():
            yield from _option_problems(name, galera)
            yield from _product_problems(name, galera)
        if mine:
            yield from _size_problems(mine, len(role("arbitrator").resolve(inventory)))
            yield from _agreement_problems(mine)


_COMMON = ("network", "product", "release", "sst_method", "root_password", "databases", "users", "backup_bucket")


def _option_problems(name: str, galera: Galera) -> Iterator[SettingsProblem]:
    if galera.innodb_flush_log_at_trx_commit != 1:
        text = f"{galera.innodb_flush_log_at_trx_commit}: a power cut of all members loses the last second of commits"
        yield SettingsProblem(name, "innodb_flush_log_at_trx_commit", text, warning=True)
    if galera.tls is False:
        text = "false: members do not encrypt. Who reaches their port 4567 can join and read all data. Use galera.enable_tls."
        yield SettingsProblem(name, "tls", text, warning=True)
    if galera.vendor.caveats:
        yield SettingsProblem(name, "product", " ".join(galera.vendor.caveats), warning=True)
    elif galera.release:
        for text in product_notes(f"MariaDB {galera.release.version}"):
            yield SettingsProblem(name, "release.version", text, warning=True)
    if galera.release and galera.release.numbers < PARSEC_RELEASE and any(user.plugin == "parsec" for user in galera.users):
        yield SettingsProblem(name, "users", "parsec needs MariaDB 11.6. Use ed25519.")
    for option, text in option_problems(galera.server_options).items():
        yield SettingsProblem(name, f"server_options.{option}", text)
    for option, text in provider_problems(galera.provider_options).items():
        yield SettingsProblem(name, f"provider_options.{option}", text)
    for option, text in option_warnings(galera.server_options).items():
        yield SettingsProblem(name, f"server_options.{option}", text, warning=True)


def _product_problems(name: str, galera: Galera) -> Iterator[SettingsProblem]:
    vendor = galera.vendor
    for key in ("backup_bucket", "backup_password"):
        if vendor.is_experimental and getattr(galera, key):
            yield SettingsProblem(
                name, key, f"has no effect, because the library takes no backups of {vendor.name}", warning=True
            )
    options = {option.lower().replace("-", "_"): str(value) for option, value in galera.server_options.items()}
    if vendor.encryption_option and not galera.tls and vendor.encryption_option not in options:
        remedy = f"Declare your certificates in 'tls', or set {vendor.encryption_option} to 'OFF' in server_options"
        text = f"{vendor.name} encrypts by default. {remedy}"
        yield SettingsProblem(name, "product", text, warning=True)
    if (method := options.get("wsrep_sst_method")) and vendor.is_experimental and method not in vendor.sst_methods:
        yield SettingsProblem(name, "server_options", f"wsrep_sst_method {method} does not work with {vendor.name}. Remove it")


def _size_problems(members: Mapping[str, Galera], arbitrators: int) -> Iterator[SettingsProblem]:
    if (len(members) + arbitrators) % 2 == 0:
        last = list(members)[-1]
        cluster = members[last].cluster_name
        more = f" and {arbitrators} arbitrator{'s' * (arbitrators > 1)}" if arbitrators else ""
        text = f"{cluster!r} has {len(members)} members{more}. Use an odd number: after a split into halves neither half is Primary."
        yield SettingsProblem(last, "cluster_name", text, warning=True)


def _option_value(galera: Galera, option: str) -> list[str]:
    return [str(value).lower() for name, value in galera.server_options.items() if normalize_name(name) == option]


def _agreement_problems(members: Mapping[str, Galera]) -> Iterator[SettingsProblem]:
    first, *others = members
    for name in others:
        if members[name].cluster_name != members[first].cluster_name:
            text = f"{first} has {members[first].cluster_name!r}. An inventory can have only one cluster."
            yield SettingsProblem(name, "cluster_name", text)
            continue
        for setting in _COMMON:
            if getattr(members[name], setting) != getattr(members[first], setting):
                yield SettingsProblem(name, setting, f"differs from {first}. All members of a cluster need the same value.")
        for option in SHARED_OPTIONS:
            if _option_value(members[name], option) != _option_value(members[first], option):
                yield SettingsProblem(
                    name, "server_options", f"{option} differs from {first}. All members need the same value."
                )
        if type(members[name].tls) is not type(members[first].tls):
            yield SettingsProblem(
                name, "tls", f"differs from {first}. Either all members encrypt replication traffic, or none."
            )
