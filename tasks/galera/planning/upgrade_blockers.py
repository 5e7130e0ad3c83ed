"""What a newer release of MariaDB changes for a member, and which members can take it.

Measured: Debian's 10.11.19 and 11.8.9 printed their variables (`mariadbd --no-defaults --verbose --help`). 11.8.9 was then started
with each name that only the older release has. The rest is from MariaDB's manual: "Upgrading from MariaDB 10.11 to MariaDB 11.4",
"... 11.4 to 11.8", and for Galera "Upgrading Between Major Versions".
"""

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from functools import cache
from typing import NamedTuple

from nornir_stack import RefusedError, format_size, join_words
from nornir_stack.tasks.galera.member.vendors import PRODUCTS


class Version(NamedTuple):
    """A version of MariaDB. The first two numbers are its release."""

    major: int
    minor: int
    patch: int = 0

    @property
    def release(self) -> tuple[int, int]:
        return self.major, self.minor

    def __str__(self) -> str:
        return f"{self.major}.{self.minor}.{self.patch}"


# Each release with the releases from which an upgrade to it was tested.
UPGRADE_PATHS: Mapping[tuple[int, int], tuple[tuple[int, int], ...]] = {(11, 8): ((10, 11), (11, 4))}

# 11.8 does not start with one of these in its configuration: "unknown variable".
REMOVED_OPTIONS: Mapping[str, str] = {
    "debug_no_thread_alarm": "It had no effect. Remove it",
    "innodb_change_buffer_max_size": "There is no change buffer since 11.0. Remove it",
    "max_tmp_tables": "It had no effect. Remove it",
    "old_alter_table": "Its new name is alter_algorithm",
    "tx_isolation": "Its new name is transaction_isolation",
    "tx_read_only": "Its new name is transaction_read_only",
    "storage_engine": "Its new name is default_storage_engine",
}
# 11.8 starts with these, but ignores them: "was removed. It does nothing now".
IGNORED_OPTIONS: Mapping[str, str] = {
    "date_format": "",
    "datetime_format": "",
    "time_format": "",
    "innodb_change_buffering": "There is no change buffer since 11.0.",
    "wsrep_causal_reads": "Use wsrep_sync_wait = 1 instead.",
    "wsrep_load_data_splitting": "LOAD DATA is now one write set, so a large file can exceed wsrep_max_ws_size.",
    **{
        f"innodb_defragment{rest}": "There is no defragmentation since 11.1."
        for rest in ("", "_fill_factor", "_fill_factor_n_recs", "_frequency", "_n_pages", "_stats_accuracy")
    },
}
SNAPSHOT_ISOLATION = "innodb_snapshot_isolation"  # ON by default since 11.6.2
# Defaults that changed in a way that applications notice: name, old value, new value, effect.
CHANGED_DEFAULTS: Sequence[tuple[str, str, str, str]] = (
    (
        "character_set_server",
        "latin1",
        "utf8mb4",
        "New databases get it, with the collation utf8mb4_uca1400_ai_ci, which does not compare well with older columns",
    ),
)
# Authentication plugins of 11.8. All but the first four are in packages of their own.
AUTH_PLUGINS = frozenset(
    {"", "mysql_native_password", "mysql_old_password", "unix_socket", "ed25519", "pam", "gssapi", "parsec"}
)

# Debian's 11.8 has its messages and character sets in /usr/share/mariadb, and nothing in this folder.
_OLD_SHARE = "/usr/share/mysql"
_SPARE = 1.2
_GALERA_4 = re.compile(r"(26\.)?4\.")  # Debian omits the 26


@dataclass(frozen=True)
class UpgradePreflight:
    """What a member runs and has, as needed for an upgrade. Sizes are in bytes. A version is None if it is unknown."""

    running: Version | None = None
    """The version of the running server."""
    on_disk: Version | None = None
    """The version of the installed program."""
    candidate: Version | None = None
    """The newest version in the package repositories."""
    install: tuple[str, ...] = ()
    """The database packages of this member."""
    removed: tuple[str, ...] = ()
    """Packages that the upgrade would remove without a replacement."""
    held: tuple[str, ...] = ()
    """Packages that are held at their version."""
    options: Mapping[str, str] = field(default_factory=dict)
    """The options of the server."""
    release_options: tuple[str, ...] = ()
    """The options that only the installed release reads, from groups such as `[mariadb-10.11]`."""
    auth_plugins: tuple[str, ...] = ()
    """Authentication plugins that accounts use."""
    tables_without_key: tuple[str, ...] = ()
    replicas: tuple[str, ...] = ()
    """Asynchronous replicas of this member."""
    prepared_xa: int = 0
    change_buffering: str = "none"
    galera_version: str = ""
    tables_outdated: bool = False
    """Whether the system tables need mariadb-upgrade."""
    need_bytes: int = 0
    free_bytes: int | None = None
    has_repository: bool = True
    """False: the declared repository is not configured or not read yet, so `candidate` says nothing."""

    @property
    def newest(self) -> Version | None:
        """The newer of the running and the installed version."""
        return max(filter(None, (self.running, self.on_disk)), default=None)


@cache
def parse_version(text: str | None) -> Version | None:
    """Parse `10.11.19-MariaDB-log`, `1:11.8.9+ds-0+deb13u1` or `11.8`."""
    found = re.match(r"(?:\d+:)?(\d+)\.(\d+)(?:\.(\d+))?", text or "")
    return Version(int(found[1]), int(found[2]), int(found[3] or 0)) if found else None


def format_release(release: tuple[int, int]) -> str:
    """Return `11.8` for (11, 8)."""
    return f"{release[0]}.{release[1]}"


def is_on_release(member: UpgradePreflight, release: tuple[int, int]) -> bool:
    """Return whether a member runs the release, with its system tables upgraded."""
    versions = [version for version in (member.running, member.on_disk) if version]
    return bool(member.running) and all(one.release == release for one in versions) and not member.tables_outdated


def downgrade_problems(seen: Mapping[str, UpgradePreflight], release: tuple[int, int]) -> list[str]:
    """List the members that have a newer release already. MariaDB cannot be downgraded."""
    return [
        f"{host} has MariaDB {member.newest}, but the inventory names {format_release(release)}. A downgrade is impossible: the"
        " older release cannot read the privilege tables. Set galera.release to the newer release, or restore a backup into a"
        " new cluster."
        for host, member in seen.items()
        if member.newest and member.newest.release > release
    ]


def unsupported_path_problems(seen: Mapping[str, UpgradePreflight], release: tuple[int, int]) -> list[str]:
    """List the members whose release cannot be upgraded to `release` in one step."""
    supported = UPGRADE_PATHS.get(release, ())
    paths = "; ".join(f"{join_words(map(format_release, old))} to {format_release(new)}" for new, old in UPGRADE_PATHS.items())
    return [
        f"{host} has MariaDB {member.newest or 'of unknown version'}. An upgrade from there to {format_release(release)} is not"
        f" supported (supported: {paths})."
        for host, member in seen.items()
        if member.newest is None or member.newest.release not in (*supported, release)
    ]


def upgrade_blockers(seen: Mapping[str, UpgradePreflight], release: tuple[int, int]) -> list[str]:
    """Say why members cannot take the release. All members are checked before the first one is changed."""
    return [
        f"{host}: {problem}"
        for host, member in seen.items()
        if not is_on_release(member, release)
        for problem in (*_package_blockers(member, release), *_option_blockers(member, release), *_data_blockers(member))
    ]


def _package_blockers(member: UpgradePreflight, release: tuple[int, int]) -> list[str]:
    problems = []
    newest = max(filter(None, (member.candidate, member.on_disk)), default=None)
    wanted = format_release(release)
    if member.has_repository and (newest is None or newest.release < release):
        found = f"have only MariaDB {newest}" if newest else "do not have MariaDB"
        problems.append(f"the package repositories {found}, not {wanted}. Declare a repository in galera.release.")
    elif member.has_repository and newest and newest.release > release:
        problems.append(f"the package repositories have MariaDB {newest}, newer than {wanted}. Pin it, or set galera.release.")
    if member.removed:
        problems.append(f"the upgrade would remove packages: {join_words(member.removed)}.")
    if member.held:
        problems.append(f"packages are held at their version: {join_words(member.held)}. Release them first (apt-mark unhold).")
    if member.free_bytes is not None and member.free_bytes < member.need_bytes * _SPARE:
        need, free = (format_size(size, precisely=True) for size in (member.need_bytes * _SPARE, member.free_bytes))
        problems.append(f"the packages need {need} on the system disk, but only {free} are free.")
    if member.galera_version and not _GALERA_4.match(member.galera_version):
        problems.append(f"the Galera library is {member.galera_version}. Only 26.4.x works with both releases.")
    return problems


def _option_blockers(member: UpgradePreflight, release: tuple[int, int]) -> list[str]:
    problems = []
    for name, value in member.options.items():
        if name in REMOVED_OPTIONS:
            problems.append(
                f"MariaDB {format_release(release)} does not start with the option {name}. {REMOVED_OPTIONS[name]}."
            )
        elif value.rstrip("/").startswith(_OLD_SHARE) and name in {"lc_messages_dir", "character_sets_dir"}:
            problems.append(f"the option {name} is {value}, which {format_release(release)} does not have. Remove the option.")
    if SNAPSHOT_ISOLATION not in member.options and member.on_disk and member.on_disk.release != release:
        problems.append(
            f"in MariaDB {format_release(release)}, a write to a row that changed since the transaction's snapshot fails with error 1020."
            f" Add {SNAPSHOT_ISOLATION} to galera.server_options: 'OFF' keeps the old behaviour, and 'ON' needs applications that retry."
            " If galera.deploy has never configured this member, set the option in its own files."
        )
    if member.release_options and member.on_disk and member.on_disk.release != release:
        group = f"[mariadb-{format_release(member.on_disk.release)}]"
        problems.append(
            f"MariaDB {format_release(release)} does not read groups such as {group}. Move {join_words(member.release_options)} to"
            " [mariadb]."
        )
    return problems


def _data_blockers(member: UpgradePreflight) -> list[str]:
    problems = []
    if member.prepared_xa:
        problems.append(f"prepared XA transactions: {member.prepared_xa}. Commit them or roll them back first (XA RECOVER).")
    if unknown := sorted(set(member.auth_plugins) - AUTH_PLUGINS):
        problems.append(
            f"accounts use the authentication plugins {join_words(unknown)}. Check that the new release has them, or these users"
            " cannot log in."
        )
    return problems


def upgrade_warnings(seen: Mapping[str, UpgradePreflight], release: tuple[int, int]) -> list[str]:
    """List what the upgrade changes without preventing it, each warning once with its members."""
    found: dict[str, list[str]] = {}
    for host, member in seen.items():
        if not is_on_release(member, release):
            for text in _warnings(member):
                found.setdefault(text, []).append(host)
    return [f"{join_words(hosts)}: {text}" for text, hosts in found.items()]


def _warnings(member: UpgradePreflight) -> list[str]:
    return [
        *(
            f"{name} has no effect in the new release. {why}".strip()
            for name, why in IGNORED_OPTIONS.items()
            if name in member.options
        ),
        *(
            f"the default of {name} changes from {old} to {new}. {effect}."
            for name, old, new, effect in CHANGED_DEFAULTS
            if name not in member.options
        ),
        *(
            f"{table} has no primary key. DELETE statements on it can fail while members of both releases run."
            for table in member.tables_without_key
        ),
        *(f"{replica} replicates from this member. Upgrade the replica first." for replica in member.replicas),
    ]


def pending_other_release(running: str | None, pending: Sequence[str]) -> str:
    """Return the version of a pending server package if it is another release, else ''.

    Args:
        running: The version of the running server.
        pending: Lines of a package preview, such as `+mariadb-server 1:11.8.9`.
    """
    now = parse_version(running)
    servers = tuple(f"+{product.packages[0]} " for product in PRODUCTS.values())
    found = [parse_version(line.split()[1]) for line in pending if line.startswith(servers)]
    new = found[0] if found else None
    return str(new) if now and new and new.release != now.release else ""


def newer_donors(mine: Version | None, donors: Mapping[str, Version | None]) -> dict[str, Version]:
    """List the possible donors with a newer release. Galera chooses the donor."""
    return {host: one for host, one in donors.items() if mine and one and one.release > mine.release}


def sst_version_problems(
    name: str, mine: Version | None, donors: Mapping[str, Version | None], *, first: str = ""
) -> list[str]:
    """Say why `name` cannot take an SST from a newer donor.

    Measured with an SST by rsync from 11.8.9 to 10.11.19: the server starts, but says "Access denied for user 'root'@'localhost'".
    An IST from a newer member works, but not if the joiner uses mariabackup: 11.8.9 sends mariadb_backup_galera_info, and 10.11.19
    waits for xtrabackup_galera_info.

    Args:
        first: What the operator must do before galera.upgrade, as a sentence.
    """
    newer = newer_donors(mine, donors)
    if not newer or not mine:
        return []
    donor = f"{join_words(newer)}: {format_release(max(newer.values()).release)}"
    why = f"{name} ({format_release(mine.release)}) cannot take an SST from a newer donor ({donor})"
    run = f"{first} Then run galera.upgrade" if first else "Run galera.upgrade"
    return [f"{why}: the releases are incompatible. {run}, which upgrades {name} and lets it join."]


def refuse_upgrade(problems: Sequence[str]) -> None:
    """Raise RefusedError if there are problems."""
    if problems:
        raise RefusedError("No member was upgraded:\n" + "\n".join(problems))
