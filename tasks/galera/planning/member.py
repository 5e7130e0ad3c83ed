"""The observed state of one Galera member. Comparisons between members are in the other modules."""

import re
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import ClassVar

ZERO_UUID = "00000000-0000-0000-0000-000000000000"
# Values of wsrep_local_state. A server outside of a Primary component reports 0, Initialized.
INITIALIZED, JOINING, DONOR, JOINED, SYNCED = range(5)
_CLIENT_PORT, _REPLICATION_PORT = 3306, 4567

_ACTIVE_STATES = frozenset({"active", "activating", "reloading", "deactivating"})
# MariaDB logs `WSREP: Recovered`, and Percona `[WSREP] Recovered`.
_RECOVERED_POSITION = re.compile(r"WSREP[]:] Recovered position:?\s+([0-9a-fA-F-]{36}):(-?\d+)")
# Only transactions that stay prepared: XA transactions of clients, and the server's own without a binary log (sql/handler.cc).
# "prepared transaction(s) in InnoDB" also counts those that the binary log ends moments later, as after every crash under load.
_PREPARED_XA = re.compile(r"Found (\d+) prepared (?:XA transactions|transactions!)")


@dataclass(frozen=True)
class Position:
    """A cluster UUID and the seqno of its last known write set. The seqno -1 is unknown."""

    uuid: str = ZERO_UUID
    seqno: int = -1

    @property
    def is_undefined(self) -> bool:
        """Whether there is no cluster UUID, only zeros."""
        return self.uuid in {"", ZERO_UUID}

    @property
    def is_known(self) -> bool:
        """Whether both the cluster UUID and the seqno are known."""
        return not self.is_undefined and self.seqno >= 0

    def __str__(self) -> str:
        return "no cluster UUID" if self.is_undefined else f"{self.uuid}:{self.seqno}"


UNDEFINED = Position()


@dataclass(frozen=True)
class Grastate:
    """The content of `grastate.dat`. Galera 3 reads a missing or empty file as safe to bootstrap (`galera/src/saved_state.cpp`)."""

    position: Position = UNDEFINED
    safe_to_bootstrap: bool = True
    empty: bool = False
    written: int | None = None
    """Time of the last write, in seconds since 1970."""


@dataclass(frozen=True)
class Gvwstate:
    """The content of `gvwstate.dat`: the last Primary view, which `pc.recovery` restores."""

    size: int
    my_uuid: str = ""
    view: str = ""
    members: tuple[str, ...] = ()

    @property
    def is_broken(self) -> bool:
        """Whether the server refuses to start with this file: "invalid UUID" (galera #354)."""
        return not self.members or self.my_uuid in {"", ZERO_UUID}


@dataclass(frozen=True)
class ServerFiles:
    """Where the options of a server put its files. All commands take their paths from here.

    Attributes:
        tablespace: The first file of InnoDB's system tablespace.
        state_folder: The folder of grastate.dat and gvwstate.dat.
        binlog_prefix: The path of the binary logs without their number.
        binlog_index: The file that lists the binary logs.
        outside: The options that keep data in other folders than the data directory, such as `innodb_data_home_dir=/srv/innodb`.
    """

    tablespace: str = ""
    state_folder: str = ""
    binlog_prefix: str = ""
    binlog_index: str = ""
    outside: tuple[str, ...] = ()

    @property
    def grastate(self) -> str:
        return f"{self.state_folder}/grastate.dat"

    @property
    def gvwstate(self) -> str:
        return f"{self.state_folder}/gvwstate.dat"

    @property
    def binlog_folder(self) -> str:
        return self.binlog_prefix.rpartition("/")[0]


@dataclass(frozen=True)
class BootstrapLeftover:
    """Something that makes the next start of the server bootstrap a second cluster.

    `file` can be deleted and `variable` can be removed from systemd's environment. If both are empty, an operator must edit a
    configuration file.
    """

    problem: str
    file: str = ""
    variable: str = ""

    def __str__(self) -> str:
        return self.problem


@dataclass(frozen=True, order=True)
class Exclusion:
    """A member that a recovery gave up at a time. The exclusion ends when the member's old data is set aside."""

    name: str
    address: str
    time: str
    seqno: int = -1
    """Where the other members went on without it. -1: this is not known."""
    has_ended: bool = False


@dataclass(frozen=True)
class Wsrep:
    """What a running server reports (`SHOW GLOBAL STATUS LIKE 'wsrep%'`)."""

    on: bool = True
    """False: the server runs without Galera (`wsrep_on` is off, or there is no provider)."""
    primary: bool = False
    size: int = 0
    state: int = INITIALIZED
    comment: str = ""
    ready: bool = False
    connected: bool = False
    conf_id: int = -1
    position: Position = UNDEFINED
    """`wsrep_cluster_state_uuid` and `wsrep_last_committed`."""
    incoming_addresses: tuple[str, ...] = ()
    """The entries of `wsrep_incoming_addresses`, with ports. An arbitrator (garbd) is an empty entry, or has none: Percona does not
    list it since PXC-3796. All entries are empty if the servers listen only on the loopback address.
    """
    local_index: int = -1
    receive_queue: int = 0
    """Write sets that wait to be applied (`wsrep_local_recv_queue`)."""
    cached_from: int = 0
    """The first write set in the gcache (`wsrep_local_cached_downto`). -1: the gcache is empty. 0: the server does not report it."""
    weight: int = 0
    """The votes of all members and arbitrators in the component (`wsrep_cluster_weight`). 0: the server does not report it."""

    def can_send_ist(self, seqno: int) -> bool:
        """Return whether the gcache still has all write sets after `seqno`, as far as the server reports it.

        Galera does not send the oldest 1/128 of the gcache (`safe_ist_seqno`, gcs/src/gcs_group.cpp).
        """
        if self.cached_from == 0:
            return True
        reserved = (self.position.seqno - self.cached_from) // 128
        return seqno >= self.position.seqno or (self.cached_from != -1 and self.cached_from + reserved <= seqno + 1)

    @property
    def own_address(self) -> str:
        """This member's entry in `incoming_addresses`. Empty if unknown: some MariaDB releases list every member as AUTO."""
        known = 0 <= self.local_index < len(self.incoming_addresses) == self.size
        entry = self.incoming_addresses[self.local_index] if known else ""
        return "" if entry.partition(":")[0] == "AUTO" else entry

    @property
    def listed_addresses(self) -> frozenset[str]:
        return frozenset(entry for entry in self.incoming_addresses if entry and entry.partition(":")[0] != "AUTO")

    @property
    def arbitrators(self) -> int:
        """The number of arbitrators in the cluster: members without a client address."""
        listed = sum(bool(entry) for entry in self.incoming_addresses)
        return max(self.size - listed, 0) if listed else 0


@dataclass(frozen=True)
class Session:
    """A row of the server's process list. `statement` has only its first words, because values may be secrets."""

    id: int
    user: str
    seconds: int
    state: str = ""
    statement: str = ""


@dataclass(frozen=True)
class Member:
    """Everything that was read from one member. `None` means unknown."""

    COLUMNS: ClassVar = ("state", "cluster_size", "seqno", "version", "databases")

    unit: str = "inactive"
    """systemd's ActiveState. Empty on a host without systemd."""
    sub_state: str = "dead"
    masked: bool = False
    main_pid: int = 0
    starts: tuple[str, ...] = ()
    """When each of its units was last started, in microseconds since the host's boot, as systemd prints it."""
    pids: tuple[int, ...] = ()
    """Server processes of this host, without those of containers on it."""
    ports: tuple[int, ...] = ()
    """Ports with a listener: 3306 (SQL), 4444 (SST), 4567 (group communication) and 4568 (IST)."""
    sst_listeners: tuple[tuple[int, str], ...] = ()
    """PID and name of each process that listens on the SST port 4444. (0, ""): a process that cannot be identified."""
    occupants: tuple[str, ...] = ()
    """Other programs on the ports 3306 and 4567, while no server of this host runs: for example, a server in a container."""
    answers: tuple[tuple[str, int], ...] = ()
    """Other members, or addresses, with the port on which they answered this host. Only if the caller asked for it."""
    wsrep: Wsrep | None = None
    """None: no server answered SQL."""
    sql_error: str = ""
    """Why a running server could not be asked by SQL."""
    is_crowded: bool = False
    """The reason is that even the connection for administrators is in use."""
    node_name: str = ""
    node_address: str = ""
    cluster_name: str = ""
    cluster_address: str = ""
    """`wsrep_cluster_address` in the configuration."""
    options: Mapping[str, str] = field(default_factory=dict, repr=False)
    """All options of the server's next start, as its files and its systemd unit set them."""
    files: ServerFiles = field(default=ServerFiles(), repr=False)
    grastate: Grastate | None = None
    gvwstate: Gvwstate | None = None
    recovered_position: Position | None = None
    """The output of `--wsrep-recover` in this run."""
    prepared_xa: int = 0
    """The number of prepared XA transactions that `--wsrep-recover` found."""
    has_data: bool = False
    """Whether the server has InnoDB's system tablespace."""
    databases: tuple[str, ...] = ()
    """Databases that users created."""
    in_bootstrap_mode: bool = False
    """Whether the running server was started with `--wsrep-new-cluster`, or by the bootstrap unit."""
    bootstrap_leftovers: tuple[BootstrapLeftover, ...] = ()
    client_blockers: tuple[str, ...] = ()
    """What stops clients or their writes, although the member is in service, such as `read_only = ON`."""
    is_drained: bool = field(default=False, compare=False)
    """Whether its drain flag is set, so that load balancers send it no clients."""
    exclusions: tuple[Exclusion, ...] = field(default=(), repr=False)
    """What its host has recorded about given-up members."""
    is_restoring: bool = False
    """Whether the data directory is from a restore that is not complete."""
    has_unfinished_restore: bool = False
    """Whether a restore has begun to stop the members, and has not yet given all of them the restored data."""
    desynced: bool = False
    """Whether `wsrep_desync` is ON: a backup runs, or was killed. The member is then in the state of a donor."""
    is_idle_donor: bool = False
    """Whether the member is in the state of a donor, although no SST and no backup runs. This state does not end by itself."""
    is_stalled: bool = False
    """Whether the server has stopped to apply writes. Only `inspect_member` reads this field and the next three."""
    sessions: tuple[Session, ...] = field(default=(), repr=False)
    """The busy sessions of a stalled server, the oldest first."""
    keyless_tables: tuple[str, ...] = field(default=(), repr=False)
    """The tables without a primary key in which a stalled server searches rows, as `database.table`."""
    links: tuple[tuple[int, int], ...] = field(default=(), repr=False)
    """The local and the remote port of the server's TCP connections, without those of its clients. Connections with different hosts
    can have the same ports.
    """
    max_connections: int = 0
    """0: no server answered."""
    flush_log_at_commit: int | None = None
    version: str | None = None
    """The version of the running server, else of the installed program."""
    provider: str | None = None
    """The version of the Galera library (`wsrep_provider_version`)."""
    provider_plugin: bool = False
    """Whether provider options are variables of their own (`wsrep_provider_pc_bootstrap`): MariaDB's wsrep-provider plugin."""
    installed: bool = True
    data_mount: str = ""
    """The mount point of the data disk. Empty: the data are on the root file system."""
    mounted: bool = True
    """False: the data disk is not mounted, so the data are unknown."""
    free_bytes: int | None = None
    """Free space on the file system of the data directory."""
    sst_processes: tuple[str, ...] = ()
    """Names of running state transfer scripts (`wsrep_sst_...`)."""
    ran_without_galera: bool = False
    """Whether the server started after Galera last saved its state. Such a server can have left prepared XA transactions."""
    sst_marker: bool = False
    """Whether the file `sst_in_progress` exists: an SST is running, or was interrupted."""
    upgrading_tables: bool = False
    """Whether mariadb-upgrade is changing the system tables of this member, which serves clients meanwhile.

    Debian's /etc/mysql/debian-start runs it in the background at every start. After an SST it does real work, because
    mysql_upgrade_info is not copied. Measured (11.8.9): its ALTER TABLE mysql.db and a GRANT that another member replicates can
    then wait for each other forever, and block every later write of the cluster on this member.
    """

    @property
    def running(self) -> bool:
        """Whether there is any sign of a running server. If in doubt, it runs."""
        return bool(self.wsrep or self.pids or self.main_pid or self.unit in _ACTIVE_STATES)

    @property
    def starting(self) -> bool:
        """Whether the member is starting, stopping, joining or upgrading its tables. Leave it alone meanwhile (LP 2161773)."""
        if self.in_service or not self.running:
            return self.in_service and self.upgrading_tables
        if self.crashing:
            return False
        if self.unit in {"activating", "reloading", "deactivating"} or self.sst_processes:
            return True
        return self.wsrep is not None and self.wsrep.on and self.wsrep.state in {JOINING, JOINED}

    @property
    def seeks_component(self) -> bool:
        """Whether the server starts and looks for a Primary component. It opens port 3306 only after it has found one.

        After a crash it waits for all members of its last view, without a time limit, even if one of them never returns.
        """
        return (
            self.starting
            and self.wsrep is None
            and not self.sst_processes
            and _REPLICATION_PORT in self.ports
            and _CLIENT_PORT not in self.ports
        )

    @property
    def crashing(self) -> bool:
        """Whether systemd is about to restart the server after a failure. Restart=on-abnormal has no limit."""
        return self.unit == "activating" and self.sub_state == "auto-restart"

    @property
    def unresponsive(self) -> bool:
        """Whether the server runs, is not starting, and does not answer SQL. It hangs, or the login is wrong. It may be Primary."""
        return self.running and self.wsrep is None and not self.starting

    @property
    def standalone(self) -> bool:
        """Whether the server runs without Galera."""
        return self.wsrep is not None and not self.wsrep.on

    @property
    def primary(self) -> bool:
        """Whether the member is in a Primary component."""
        return self.wsrep is not None and self.wsrep.on and self.wsrep.primary

    @property
    def non_primary(self) -> bool:
        """Whether the server runs with Galera and has settled outside of a Primary component."""
        return self.wsrep is not None and self.wsrep.on and not self.wsrep.primary and not self.starting

    @property
    def in_service(self) -> bool:
        """Whether the member is Primary, ready and connected, and Synced or a donor."""
        wsrep = self.wsrep
        return wsrep is not None and self.primary and wsrep.state in {DONOR, SYNCED} and wsrep.ready and wsrep.connected

    @property
    def synced(self) -> bool:
        """Whether the member is in service and Synced."""
        return self.in_service and self.wsrep is not None and self.wsrep.state == SYNCED

    @property
    def state_unsafe(self) -> bool:
        """Whether Galera set the state file to zero although there are data.

        The reasons are an inconsistency, an interrupted SST, or a crash during DDL.
        """
        saved = self.grastate
        return not self.running and self.has_data and saved is not None and not saved.empty and saved.position.is_undefined

    @property
    def position(self) -> Position:
        """The best known position: from the running server, else from `--wsrep-recover`, else from the state file.

        A state file without data does not count, nor do data that Galera marked as unsafe. Every clean stop deletes gvwstate.dat
        (`gcomm::PC::close`). So if that file exists, the seqno in grastate.dat is from an earlier partition (galera #499) and
        does not count.
        """
        if self.wsrep is not None and self.wsrep.on:
            return self.wsrep.position
        if not self.has_data or self.state_unsafe:
            return UNDEFINED
        if self.recovered_position is not None:
            return self.recovered_position
        saved = self.grastate.position if self.grastate else UNDEFINED
        return replace(saved, seqno=-1) if self.gvwstate else saved

    @property
    def needs_wsrep_recover(self) -> bool:
        """Whether the member is down and only `--wsrep-recover` can read its position.

        Without a state file this is only true if there are user databases and no interrupted SST. Galera leaves an empty state file
        when its first SST is interrupted, and InnoDB cannot read such data.
        """
        if self.running or not self.has_data or self.recovered_position is not None or self.state_unsafe:
            return False
        if self.grastate is None or self.grastate.empty:
            return bool(self.databases) and not self.sst_marker
        return not self.position.is_known

    @property
    def needs_position_check(self) -> bool:
        """Whether Galera marked user databases as unsafe, and `--wsrep-recover` has not run yet.

        A crash during DDL sets the state file to zero, but the data are intact. Data of an interrupted SST do not count.
        """
        return self.state_unsafe and self.recovered_position is None and bool(self.databases) and not self.sst_marker

    @property
    def unknown_origin(self) -> bool:
        """Whether there are user databases of which no other member may have a copy.

        The server was never in a cluster, or Galera marked its data as unsafe and `--wsrep-recover` could not read them. Data of an
        interrupted SST do not count.
        """
        if not self.databases or self.sst_marker or not self.position.is_undefined:
            return False
        return not self.state_unsafe or self.is_unreadable

    @property
    def is_unreadable(self) -> bool:
        """Whether Galera marked the data as unsafe, and `--wsrep-recover` found no position in them.

        A failed SST can leave such data without a marker, because its script removes `sst_in_progress` on any exit.
        """
        return self.state_unsafe and self.recovered_position is not None and not self.recovered_position.is_known

    @property
    def lacks_state_file(self) -> bool:
        """Whether only the data have a position. Galera accepts it only if grastate.dat has its UUID (replicator_smm.cpp).

        So the member joins by SST. Its bootstrap gives the cluster a new UUID, and all others need an SST.
        """
        return not self.running and self.position.is_known and (self.grastate is None or self.grastate.empty)

    @property
    def is_partial_sst(self) -> bool:
        """Whether the data are only the rest of an interrupted SST.

        InnoDB may not be able to read them. Then `galera_recovery`, which the unit runs first, aborts the start (measured).
        """
        if self.running or not self.has_data or not self.position.is_undefined:
            return False
        return self.sst_marker or (self.grastate is not None and self.grastate.empty and not self.databases)

    @property
    def stale_sst_listeners(self) -> tuple[tuple[int, str], ...]:
        """The processes that an interrupted SST left on the SST port, as in `sst_listeners`."""
        return () if self.running else self.sst_listeners

    @property
    def uses_mariabackup(self) -> bool:
        """Whether the member joins by mariabackup, also for an IST."""
        return self.options.get("wsrep_sst_method") == "mariabackup"

    @property
    def safe_to_bootstrap(self) -> bool:
        """Whether grastate.dat has `safe_to_bootstrap: 1` together with a known position. Without one it means nothing."""
        return bool(self.grastate and self.grastate.safe_to_bootstrap and self.grastate.position.is_known)

    @property
    def all_bootstrap_leftovers(self) -> tuple[BootstrapLeftover, ...]:
        """The leftovers of a bootstrap, and the mode of the running server."""
        mode = BootstrapLeftover("the running server was started with --wsrep-new-cluster")
        return (mode, *self.bootstrap_leftovers) if self.in_bootstrap_mode else self.bootstrap_leftovers

    @property
    def state(self) -> str:
        """The state in a word or two, for tables."""
        if self.wsrep is None:
            if self.crashing:
                return "crashing"
            if self.starting:
                return "starting"
            return "no answer" if self.running else "down"
        if self.standalone:
            return "without Galera"
        if not self.primary:
            return "non-Primary"
        return "Synced" if self.synced else self.wsrep.comment

    @property
    def cluster_size(self) -> int | None:
        """The number of members that the running server lists."""
        return self.wsrep.size if self.wsrep else None

    @property
    def seqno(self) -> int:
        """The number of the last transaction. -1: it is not known."""
        return self.position.seqno


def with_recovered_position(member: Member, output: str) -> Member:
    """Add the position from the output of `mariadbd --wsrep-recover`. The last position in the output counts.

    Raises:
        ValueError: The output has no position. It then says why.
    """
    found = _RECOVERED_POSITION.findall(output)
    if not found:
        raise ValueError("--wsrep-recover printed no position")
    uuid, seqno = found[-1]
    prepared = _PREPARED_XA.findall(output)
    return replace(
        member,
        recovered_position=Position(uuid.lower(), int(seqno)),
        prepared_xa=int(prepared[-1]) if prepared else 0,
    )
