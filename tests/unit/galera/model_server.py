"""A Galera member on a scripted host. It answers the real probes, and changes its state when it gets a command.

A member begins as one line, such as `synced A 9` or `down A 9 last`: its state, the letter of its cluster UUID, and its seqno.

    synced donor joined   in a Primary component                 down      stopped cleanly; `last`: safe_to_bootstrap is 1
    unlisted              Synced, but the others do not list it  crashed   only --wsrep-recover reads its seqno
    split                 Synced in a second Primary component   unsafe    Galera set its state file to zero
    outside               runs, non-Primary                      foreign   has databases, but was never in a cluster
    seeking               looks for a Primary component          empty     has no data
    receiving             receives an SST                        gone      its host does not answer
"""

from __future__ import annotations

import re
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from nornir_stack import DatabaseError, TimedOutError
from nornir_stack.secret import reveal
from nornir_stack.tasks.galera.client_view.heartbeat import USER
from nornir_stack.tasks.galera.health_endpoint import DRAIN_FLAG
from nornir_stack.tasks.galera.member.exclusions import RECORD
from tests.unit.galera.shorthand import uuid
from tests.unit.scripted import Reply

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping

    from nornir_stack import Command
    from nornir_stack.tasks.galera.member.vendors import Product
    from tests.unit.galera.model_cluster import Cluster
    from tests.unit.scripted import Rows, ScriptedHost

DATADIR = "/var/lib/mysql/mysql_data"
GRASTATE, GVWSTATE = f"{DATADIR}/grastate.dat", f"{DATADIR}/gvwstate.dat"
LEFTOVER = "/run/mysqld/wsrep-new-cluster"
VIEW = f"my_uuid: {uuid('D')}\nview_id: 3 x 12\nmember: {uuid('D')} 0\n"
GIB = 1 << 30
_LOCAL_STATES = {"synced": 4, "unlisted": 4, "split": 4, "donor": 2, "joined": 3, "outside": 0}
_STARTING = frozenset({"seeking", "receiving"})


def _rows(pairs: Mapping[str, object]) -> Rows:
    return [{"Variable_name": name, "Value": value} for name, value in pairs.items()]


def _options(text: str) -> dict[str, str]:
    """Read a configuration file, as my_print_defaults does."""
    pairs = re.findall(r"^(\w+) *= *(.*)$", text.partition("[sst]")[0], re.MULTILINE)
    return {name.removeprefix("loose_"): value.strip('"') for name, value in pairs}


def _print_options(options: Mapping[str, str], prefix: str = "") -> str:
    return "".join(f"{prefix}--{name}={value}\n" for name, value in options.items())


def _encryption(options: Mapping[str, str]) -> str:
    provider = options.get("wsrep_provider_options", "")
    if "socket.ssl_cert" not in provider:
        return "plain"
    return "both" if "socket.dynamic" in provider else "tls"


@dataclass(eq=False, repr=False)
class Server:
    """One member.

    Attributes:
        phases: The states that the next probes find, one after the other.
        after_start: The `phases` that follow the next start.
        variables: The options with which the server was started.
        overrides: Options in a file that the server reads after ours.
        printed: More lines of the member's probe.
        maintenance: More lines of the probe of a restart.
        recovery: Replaces the answer of `--wsrep-recover`.
        is_filtered: Other members cannot connect to its ports.
        cut_from: The members to which it has no direct connection.
        is_stalled: It does not apply writes.
        has_backup: As a donor, it runs a backup.
    """

    cluster: Cluster
    host: ScriptedHost
    product: Product
    address: str
    state: str = "down"
    letter: str = "0"
    seqno: int = -1
    has_data: bool = False
    databases: tuple[str, ...] = ()
    in_bootstrap_mode: bool = False
    phases: list[str] = field(default_factory=list)
    after_start: list[str] = field(default_factory=list)
    variables: dict[str, str] = field(default_factory=dict)
    overrides: dict[str, str] = field(default_factory=dict)
    printed: list[str] = field(default_factory=list)
    maintenance: list[str] = field(default_factory=list)
    recovery: Reply | None = None
    prepared_xa: int = 0
    version: str = "10.11.6"
    running_version: str = "10.11.6"
    has_old_tables: bool = False
    free_bytes: int = 50 * GIB
    can_start: bool = True
    replicates: bool = True
    is_filtered: bool = False
    cut_from: set[str] = field(default_factory=set)
    is_stalled: bool = False
    has_backup: bool = True
    starts: int = 0

    def begin(self, line: str) -> None:
        """Give the member the state that a line describes, and let its host answer."""
        state, *words = line.split()
        if words:
            self.letter, self.seqno = words[0], int(words[1])
        self.has_data = state not in {"empty", "gone"}
        self.databases = ("shop",) if self.has_data else ()
        self.host.reachable = state != "gone"
        if self.has_data:
            self.host.files[self.product.config] = (
                f"[mysqld]\nwsrep_cluster_name = test\nwsrep_cluster_address = gcomm://10.0.0.1,10.0.0.2,10.0.0.3\n"
                f"wsrep_node_name = {self.name}\nwsrep_node_address = {self.address}\n"
            )
        if state in _LOCAL_STATES or state in _STARTING:
            self.run_as(state)
        elif state == "down":
            self._write_state(self.letter, self.seqno, is_last="last" in words)
        elif state == "crashed":
            self.crash()
        elif state == "unsafe":
            self._write_state("0", -1)
        self._answer_commands()
        self._answer_sql()

    @property
    def name(self) -> str:
        return self.host.name

    @property
    def runs(self) -> bool:
        return self.state != "down"

    @property
    def is_serving(self) -> bool:
        """Whether the health endpoint answers 200."""
        return _LOCAL_STATES.get(self.state) == 4 and DRAIN_FLAG not in self.host.files

    @property
    def next_options(self) -> dict[str, str]:
        return _options(self.host.files.get(self.product.config, "")) | self.overrides

    @property
    def encryption(self) -> str:
        """The connections that the running server accepts: `plain`, `tls` or `both`."""
        return _encryption(self.variables)

    # What happens to a member

    def run_as(self, state: str) -> None:
        self.state, self.variables, self.running_version = state, self.next_options, self.version
        self.starts += 1
        self._write_state(self.letter, -1)

    def crash(self) -> None:
        self.state = "down"
        self._write_state(self.letter, -1)

    def stop(self) -> None:
        if self.runs:
            self._write_state(self.letter, -1 if self.state == "seeking" else self.seqno)
        self.state, self.in_bootstrap_mode = "down", False

    def move_to(self, seqno: int) -> None:
        """Let the data change, as if somebody had used the server."""
        self.seqno = seqno
        self._write_state(self.letter, seqno)

    def leave_bootstrap_file(self) -> None:
        self.host.files[LEFTOVER] = ""

    def _write_state(self, letter: str, seqno: int, *, is_last: bool = False) -> None:
        self.host.files[GRASTATE] = f"uuid: {uuid(letter)}\nseqno: {seqno}\nsafe_to_bootstrap: {is_last:d}\n"

    def _note(self, action: str) -> None:
        self.cluster.note(self.name, action)

    # Commands

    def _answer_commands(self) -> None:
        answer = self.host.answer
        answer("mv -- /", self._rename)
        answer("systemctl stop", self._stop_directly)
        answer("systemctl unset-environment", self._unset_variable)
        answer(f"systemctl is-active -- {self.product.unit}", lambda _: "active" if self.runs else "inactive")
        answer(f"systemctl is-enabled {self.product.unit}", lambda _: "enabled" if self.has_data else "disabled")
        answer("read the member's state", self._probe)
        answer("read the age of the server", self._probe_maintenance)
        answer("read the options of the next start", lambda _: _print_options(self.next_options))
        answer("read the configuration as the server does", lambda sent: _print_options(_options(reveal(sent.stdin).decode())))
        answer("read the clients' connections")
        answer("list the server's connections", self._list_links)
        answer("list the running backups", lambda _: "backup mariadb-backup" * self.has_backup)
        answer("cat /proc/uptime", "1000.00 0.00")
        answer("list the programs on the health ports")
        answer("wait for mariadb-upgrade", lambda _: self.cluster.note_detail(self.name, "wait for mariadb-upgrade"))
        answer("check that the data change", "1")
        answer("journal of ", "[ERROR] Aborting")
        answer(f"size of {DATADIR}", lambda _: f"size {self.has_data << 20}\nversion {self.version}\n")
        answer("save the member's state", lambda _: self.cluster.note_detail(self.name, "save state"))
        answer(f"initialize {DATADIR}", self._initialize)
        answer("remove the rest of an interrupted SST", self._empty)
        answer("delete the old data", self._empty)
        answer("left from an interrupted SST", lambda sent: self._note(f"kill {' '.join(sent.argv[4:])}"))
        answer("set wsrep_cluster_address", self._write_addresses)
        answer("nothing in $data has changed", self._run_while_progressing)

    def _probe(self, sent: Command) -> str:
        self._next_phase()
        active = "activating" if self.state in _STARTING else "active"
        lines = [
            f"Id={self.product.unit}",
            f"ActiveState={active if self.runs else 'inactive'}",
            f"ExecMainStartTimestampMonotonic={self.starts}",
            f"\nId={self.product.bootstrap_unit}\nActiveState=inactive\n",
            "binary /usr/sbin/mariadbd",
            f"program {self.version}{'' if self.product.bootstrap_unit else '-MariaDB'}",
            f"free {self.free_bytes} 1",
            *self.printed,
            *self._list_processes(),
            *(f"database {name}" for name in self.databases),
            *(f"answer {peer}" for peer in sent.argv[8].split() if self.cluster.listens(peer.partition("/")[0])),
        ]
        if self.has_data:
            lines.append("data ibdata1")
        if LEFTOVER in self.host.files:
            lines.append(f"leftover {LEFTOVER}")
        files = {path: self.host.files[path] for path in (GRASTATE, GVWSTATE, RECORD) if path in self.host.files}
        sizes = "".join(f"{len(text)} 1 {path}\n" for path, text in files.items())
        contents = "\n".join(f"==> {path} <==\n{text}" for path, text in files.items())
        options = _print_options(self.next_options, "option ")
        return "\n".join([*lines, f"{options}files\n{sizes}contents\n{contents}\nend of probe\n"])

    def _next_phase(self) -> None:
        if self.phases:
            self.state = self.phases.pop(0)
            if not self.phases:
                self._note(f"is {self.state}")

    def _list_processes(self) -> list[str]:
        if not self.runs:
            return []
        lines = ["process 7 mariadbd", "port 4567"]
        if self.state == "receiving":
            lines.append("process 8 wsrep_sst_rsync")
        if self.in_bootstrap_mode:
            lines.append("argv mariadbd\t--wsrep-new-cluster")
        return lines

    def _list_links(self, _: Command) -> str:
        """Print a connection to each other member and arbitrator. The port 12 is that of db1 towards db2."""
        others = [other for other in self.cluster.primary_members if other is not self]
        linked = [other.name[-1] for other in others if other.name not in self.cut_from and self.name not in other.cut_from]
        linked += ["9"] * self.cluster.arbitrator_votes
        return "".join(f"0 0 here:{self.name[-1]}{other} there:{other}{self.name[-1]}\n" for other in linked)

    def _probe_maintenance(self, _: Command) -> str:
        flag = ["drained"] if DRAIN_FLAG in self.host.files else []
        return "\n".join(["started 100", *flag, *self.maintenance])

    def _run_while_progressing(self, sent: Command) -> Reply | None:
        flag, work = sent.argv[8], sent.argv[11:]
        if work[0] == "sh":
            return self._run_script(sent.line, work[4:])
        if work[0] == "setsid":  # start_with_rsync.sh
            return self._join("start")
        action = " ".join(work).removeprefix("systemctl ").removesuffix(f" {self.product.unit}")
        if work == self.product.bootstrap:
            return self._bootstrap()
        if self.runs and (flag or self.cluster.is_drained(self)):
            action += " while drained"
        if work[1] != "start":
            self.stop()
        if work[1] in {"start", "restart"}:
            return self._join(action)
        self._note(action)
        return None

    def _run_script(self, label: str, arguments: tuple[str, ...]) -> Reply | None:
        if "--wsrep-recover" in label:
            self._note("wsrep-recover")
            found = f"Found {self.prepared_xa} prepared XA transactions\n"
            return self.recovery or Reply(f"{found}WSREP: Recovered position: {uuid(self.letter)}:{self.seqno}")
        path, *units = arguments
        if units == list(self.product.units):
            self._note("stop")
            self.stop()
        if "archive" in label and path == DATADIR:
            self._note("archive")
            self._lose_data()
        elif path == GRASTATE:
            self._note("give up grastate.dat")
            del self.host.files[GRASTATE]
        return None

    def _bootstrap(self) -> Reply | None:
        if "safe_to_bootstrap: 0" in self.host.files.get(GRASTATE, ""):
            return Reply(exit_code=1, err="It may not be safe to bootstrap the cluster from this node.")
        if not self.can_start:
            return Reply(exit_code=1, err="The job failed.")
        if self.letter == "0":
            self.letter, self.seqno = "A", 0
        self.in_bootstrap_mode = True
        self._come_up("bootstrap")
        return None

    def _join(self, action: str) -> Reply | None:
        donors = self.cluster.primary_members
        modes = {_encryption(self.next_options), *(donor.encryption for donor in donors)}
        is_excluded = any(self.address in self.cluster.systems[donor.name].excluded for donor in donors)
        if not self.can_start or not donors or is_excluded or {"plain", "tls"} <= modes:
            self._note(f"{action} fails")
            return Reply(exit_code=1, err="The job failed.")
        donor = donors[0]
        if uuid(donor.letter) not in self.host.files.get(GRASTATE, ""):
            action += " by SST"
            self.prepared_xa = 0
        self.letter, self.seqno, self.databases, self.has_data = donor.letter, donor.seqno, donor.databases, True
        self._come_up(action)
        return None

    def _come_up(self, action: str) -> None:
        self.run_as("synced")
        self.phases, self.after_start = self.after_start, []
        if self.phases:
            self.state = self.phases[0]
        self._note(action)

    def _stop_directly(self, sent: Command) -> None:
        self.stop()
        self._note("kill" if "--signal=KILL" in sent.argv[2] else "stop")

    def _rename(self, sent: Command) -> None:
        source, target = sent.argv[2:]
        self.host.files[target] = self.host.files.pop(source)
        self._note(f"rename to {target.removeprefix(f'{DATADIR}/')}")

    def _unset_variable(self, sent: Command) -> None:
        self.printed = [line for line in self.printed if not line.startswith(f"environment {sent.argv[2]}=")]
        self._note(f"unset {sent.argv[2]}")

    def _initialize(self, _: Command) -> None:
        self.has_data = True
        self._note("initialize")

    def _empty(self, sent: Command) -> None:
        self._lose_data()
        self._note(f"empty {' '.join(sent.argv[4:])}")

    def _lose_data(self) -> None:
        self.has_data, self.databases, self.letter = False, (), "0"
        self.host.files.pop(GRASTATE, None)
        self.host.files.pop(GVWSTATE, None)

    def _write_addresses(self, sent: Command) -> None:
        self.host.files[sent.argv[4]] = reveal(sent.stdin).decode()
        self.cluster.note_detail(self.name, self.next_options["wsrep_cluster_address"])

    # SQL

    def sql(self, text: str, rows: Callable[[], Rows | None]) -> None:
        """Answer statements that contain `text`, while the server runs."""

        def answer(_: str) -> Rows | None:
            if self.state not in _LOCAL_STATES:
                raise DatabaseError("database", 2003, "no server answers")
            return rows()

        self.host.answer_sql(text, answer)

    def _answer_sql(self) -> None:
        for table in (
            "information_schema.",
            "mysql.global_priv",
            "SELECT user, host, privileges",
            ".differences",
            "Max_used_connections",
        ):
            self.sql(table, list)
        self.sql("SET GLOBAL", list)
        self.sql("SET SESSION", list)
        self.sql(
            "SHOW GRANTS", lambda: [{"grants": f"GRANT SELECT, INSERT, UPDATE ON `nornir_stack`.`heartbeat` TO `{USER}`@`%`"}]
        )
        self.sql("AS causal_read", self._read_causally)
        self.sql("SET GLOBAL wsrep_desync = OFF", self._resync)
        self.sql("FROM nornir_stack.heartbeat", lambda: [{"value": "the stored password"}])
        self.sql("FROM mysql.user", lambda: [{"User": "mysql"}])
        self.sql("CONCAT(User, '@', Host) AS", list)
        self.sql("SHOW GLOBAL VARIABLES", self._show_variables)
        self.sql("SHOW GLOBAL STATUS LIKE 'wsrep", self._show_status)
        self.sql("FROM mysql.wsrep_cluster_members", list)
        self.sql("AS encrypts", lambda: [{"encrypts": self.encryption != "plain"}])
        self.sql("XA RECOVER", lambda: [{"data": "'order'"}] * self.prepared_xa)
        self.sql("XA ROLLBACK 'order'", self._roll_back)
        self.sql("pc.bootstrap=YES", self._promote)
        self.sql("INSERT INTO", self._write_row)
        self.sql("SELECT mark", lambda: [{"mark": self.cluster.test_row}] if self.replicates else [])
        self.serve_named_users("")

    def serve_named_users(self, users: str) -> None:
        """Give the server users whose host is a name. `skip_name_resolve` locks them out."""
        row = {"log_bin": "", "datadir": DATADIR, "skip_name_resolve": 0, "max_connections": 100, "replicas": ""}
        self.sql("AS skip_name_resolve", lambda: [{**row, "users": users}])

    def _show_variables(self) -> Rows:
        provider = self.variables.get("wsrep_provider_options", "gcache.size=128M").replace("=", " = ")
        return _rows({**self.variables, "version": self.running_version, "wsrep_provider_options": provider})

    def _show_status(self) -> Rows:
        component = self.cluster.component_of(self)
        addresses = [f"{member.name}:3306" for member in component] + [""] * self.cluster.arbitrator_votes
        is_primary = self.state != "outside"
        return _rows(
            {
                "wsrep_cluster_status": "Primary" if is_primary else "non-Primary",
                "wsrep_cluster_size": len(addresses),
                "wsrep_local_state": _LOCAL_STATES[self.state],
                "wsrep_ready": "ON" if is_primary else "OFF",
                "wsrep_connected": "ON",
                "wsrep_cluster_conf_id": 3,
                "wsrep_cluster_state_uuid": uuid(self.letter),
                "wsrep_last_committed": self.seqno,
                "wsrep_incoming_addresses": ",".join(addresses),
                "wsrep_local_index": addresses.index(f"{self.name}:3306"),
            }
        )

    def _read_causally(self) -> None:
        if self.is_stalled:
            raise TimedOutError("no answer within 5 s")

    def _resync(self) -> None:
        self.state, self.variables["wsrep_desync"] = "synced", "OFF"
        self._note("resync")

    def _roll_back(self) -> None:
        self.prepared_xa -= 1
        self._note("XA ROLLBACK")

    def _promote(self) -> None:
        for member in self.cluster.component_of(self):
            member.state = "synced"
            member.phases = member.after_start
        self._note("promote")

    def _write_row(self) -> None:
        self.cluster.test_row = self.host.statements[-1][1][0]
