"""A scripted cluster with backups: three members, the storage host `store`, and a bucket.

The scripts that delete or rename folders really run, on a copy of the host's files.
"""

from __future__ import annotations

import subprocess
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any

from nornir_stack import DatabaseError, Secret
from nornir_stack.tasks.galera.backups.catalog import Backup, parse_manifest
from nornir_stack.tasks.galera.backups.restore_markers import UNFINISHED_RESTORE
from nornir_stack.tasks.galera.health_endpoint import SCRIPT
from nornir_stack.tasks.storage.backups.versions import _SURVIVOR
from tests.unit.fleets import fleet
from tests.unit.galera.shorthand import uuid
from tests.unit.galera.test_backup import DAY, FULL, NOW, TOLD, listing
from tests.unit.installed_host import InstalledHost
from tests.unit.scripted import Reply

if TYPE_CHECKING:
    from collections.abc import Mapping

    from nornir_stack.commands import Command
    from tests.unit.scripted import Rows, Script, ScriptedHost

MEMBERS = ("db1", "db2", "db3")
HOME = "/var/backups/galera/shop"
DATADIR = "/var/lib/mysql/mysql_data"
STAGING = f"{DATADIR}.restoring"
GRASTATE = f"{DATADIR}/grastate.dat"
MARKER = "/var/lib/nornir-stack/galera-restored.json"
OLD_DATA = f"{DATADIR}.before-now"
NEW = "20261118T110640Z-full"  # the label of a backup at NOW
SERVER = "11.8.3-MariaDB"
OLDEST = replace(FULL, server=SERVER, events=(), finished=NOW - 17 * DAY)
INCREMENT = replace(OLDEST, label="20261102T000000Z-incremental", kind="incremental", base=OLDEST.label)
RECENT = replace(OLDEST, label="20261110T000000Z-full", finished=NOW - 8 * DAY)
BUCKET = {"url": "https://s3.example.org", "name": "backups", "access_key": "key", "secret_key": Secret(literal="s3 secret")}
PASSWORD = Secret(literal="long enough")
BALANCER = {"virtual_address": "10.0.0.100", "listeners": {"sql": {"port": 3306}}}
FAILURE = Reply(exit_code=1, err="No space left on device")
BOOTSTRAP = f"{SCRIPT} galera_new_cluster"  # the end of the command. The probe has the name of the program too
SYNCED, DONOR = 4, 2
_HARMLESS_PROGRAMS = "systemctl() { :; }; sync() { :; }; restorecon() { :; }\n"


def as_pairs(values: Mapping[str, object]) -> Rows:
    return [{"Variable_name": name, "Value": value} for name, value in values.items()]


def unit_arguments(command: Command) -> tuple[str, ...]:
    """Return the arguments of the script in a transient unit."""
    return command.argv[9:]


class Store(InstalledHost):
    """A host that stores backups."""

    def __init__(self, host: ScriptedHost, cluster: Cluster) -> None:
        super().__init__(host)
        self.cluster = cluster
        self.free_mib = 1000
        self.streamed = ""
        self.now = NOW
        host.answer("list the backups in /", self._list_store)
        host.answer("read the position of", TOLD)
        host.answer("read the release of mariadb-backup", SERVER)
        host.answer("check the stored files")
        host.answer("check the files in the bucket")
        host.answer("listen on port", lambda command: host.folders.add(unit_arguments(command)[0]))
        for label in (f"create {HOME}", "remove unfinished backups", "remove .unfinished-", " as complete", "delete 20"):
            host.answer(label, self.run_on_files)
        host.answer("list the backups in the bucket", self._list_bucket)
        host.answer("read the rules of the bucket", "HTTP/1.1 403 Forbidden\n\n")
        host.answer("read the test object", f"HTTP/1.1 200 OK\nx-amz-version-id: 1\n\n{_SURVIVOR}")
        host.answer("rclone purge", self._delete_copies)
        host.answer("rclone copyto", self._upload)

    def add(self, *backups: Backup) -> None:
        for backup in backups:
            self.host.files[f"{HOME}/{backup.label}/manifest.json"] = backup.as_json()

    def list_folder(self, folder: str = HOME) -> list[str]:
        """Return the names in a folder, sorted."""
        paths = [Path(path) for path in (*self.host.files, *self.host.folders) if path.startswith(f"{folder}/")]
        return sorted({path.relative_to(folder).parts[0] for path in paths})

    def run_on_files(self, command: Command) -> Reply:
        """Run a command in a temporary folder that has the files of the host. Each absolute path gets this folder as its root."""
        with TemporaryDirectory() as root:
            for folder in self.host.folders:
                Path(root + folder).mkdir(parents=True, exist_ok=True)
            for name, text in self.host.files.items():
                Path(root + name).parent.mkdir(parents=True, exist_ok=True)
                Path(root + name).write_text(text)
            words = [root + word if word.startswith("/") else word for word in command.argv]
            if words[0] == "sh":
                words[2] = _HARMLESS_PROGRAMS + words[2]
            done = subprocess.run(words, cwd=root, capture_output=True, text=True, check=False)
            paths = {str(path).removeprefix(root): path for path in Path(root).rglob("*")}
            self.host.files = {name: path.read_text() for name, path in paths.items() if path.is_file()}
            self.host.folders = set(paths) - set(self.host.files)
        return Reply(done.stdout, done.returncode, done.stderr)

    def _list_store(self, command: Command) -> str:
        folder = command.argv[4]
        lines = [f"free {self.free_mib} {1 << 20}", f"now {self.now}", self.streamed]
        for name in self.list_folder(folder):
            if name.startswith((".unfinished-", ".deleting-")):
                lines.append(f"unfinished {name}")
            elif manifest := self.host.files.get(f"{folder}/{name}/manifest.json"):
                lines.append(f"manifest {name} " + manifest.replace("\n", ""))
        return "\n".join(lines)

    def _list_bucket(self, _: Command) -> str:
        return listing(*self.cluster.bucket.values())

    def _delete_copies(self, command: Command) -> None:
        for label in command.argv[8:]:
            del self.cluster.bucket[label]

    def _upload(self, command: Command) -> None:
        folder, _, *labels = command.argv[8:]
        for label in labels:
            self.cluster.bucket[label] = parse_manifest(self.host.files[f"{folder}/{label}/manifest.json"], label)


class Member(Store):
    """A member. Its data is the text of the file ibdata1.

    Attributes:
        state: wsrep_local_state while the server runs.
        uuid: The cluster UUID while the server runs.
        probe_lines: More lines for the probe.
        restore_lines: More lines for restore_observe.sh.
    """

    def __init__(self, host: ScriptedHost, cluster: Cluster) -> None:
        super().__init__(host, cluster)
        self.address = f"10.0.0.{host.name[-1]}"
        self.running = True
        self.state = SYNCED
        self.uuid = uuid("A")
        self.probe_lines: list[str] = []
        self.restore_lines: list[str] = []
        host.files[f"{DATADIR}/ibdata1"] = "present rows"
        self._save_state(-1)
        self._answer_reads()
        self.answer_changes()

    def answer_changes(self) -> None:
        """Let the steps of a restore work, even after a test made one fail."""
        host = self.host
        for label in (f"create {STAGING}", f"delete {STAGING}", f"replace {DATADIR} by", f"rm -rf -- {DATADIR}"):
            host.answer(label, self.run_on_files)
        host.answer(f" in {STAGING}", self._prepare)
        host.answer("and discard its state file", self._discard)
        host.answer("systemctl stop mariadb", lambda _: self.stop())
        host.answer(f"mv -- {GRASTATE}", self.run_on_files)
        host.answer("mariadbd --wsrep-recover", f"WSREP: Recovered position: {uuid('A')}:9")
        host.answer(BOOTSTRAP, self.bootstrap)
        host.answer("systemctl start mariadb", self._join)

    @property
    def data(self) -> str | None:
        return self.host.files.get(f"{DATADIR}/ibdata1")

    def stop(self) -> None:
        self.running = False
        self._save_state(9)

    def erase(self) -> None:
        self.running = False
        del self.host.files[f"{DATADIR}/ibdata1"], self.host.files[GRASTATE]

    def _answer_reads(self) -> None:
        host = self.host
        host.answer("read the age of the server")
        host.answer("read the start time of the server", "boot:7")
        host.answer(f"size of {DATADIR}", "data 1024\nsize 1024\nlogin\nlog 385 mysql-bin.000013")
        host.answer(f"readlink -m -- {DATADIR}", DATADIR)
        host.answer("date -u +", "now")
        host.answer("wait for mariadb-upgrade")
        host.answer("ip -4 rule show")
        host.answer("read the configuration as the server does")
        host.answer("read the options of the next start")
        host.answer("read what an earlier restore left", self._read_markers)
        host.answer("read the member's state", self._probe)
        host.answer_sql("@@log_bin", self._refuse_query)
        host.answer_sql("SHOW GLOBAL STATUS LIKE 'wsrep%'", self._status)
        host.answer_sql("SHOW GLOBAL VARIABLES", as_pairs({"wsrep_cluster_name": "shop", "version": "11.8.3"}))
        host.answer("list the server's connections")
        host.answer("list the running backups", "backup mariadb-backup")
        host.answer_sql("AS causal_read", [])
        host.answer_sql("FROM nornir_stack.heartbeat", [])
        host.answer_sql("FROM nornir_stack.origin", [{"value": uuid("A")}])
        host.answer_sql("FROM mysql.event", [])
        host.answer_sql("WHERE ENGINE NOT IN", [])
        host.answer_sql("XA RECOVER", [])
        host.answer_sql("SELECT TABLE_COMMENT", [])
        host.answer_sql("FROM nornir_stack.accounts", [])
        for comparison in ("CONCAT_WS('.'", "CONCAT(User, '@', Host) AS", "REPLACE(GRANTEE", "AS row_bytes", ".differences"):
            host.answer_sql(comparison, [])
        host.answer_sql("SET SESSION", [])
        host.answer_sql("SELECT mark FROM", self.cluster.read_marks)

    def _refuse_query(self, _: str) -> None:
        raise DatabaseError(self.host.name, 1227, "Access denied")

    def _save_state(self, seqno: int) -> None:
        self.host.files[GRASTATE] = f"uuid: {self.uuid}\nseqno: {seqno}\nsafe_to_bootstrap: 0\n"

    def _probe(self, command: Command) -> str:
        lines = ["Id=mariadb.service", f"ActiveState={'active' if self.running else 'inactive'}", ""]
        lines += ["binary /usr/sbin/mariadbd", "program 11.8.3", f"free {self.free_mib} {1 << 20}", *self.probe_lines]
        if self.running:
            lines.append("process 7 mariadbd")
        if self.data:
            lines += ["data ibdata1", "database shop"]
        if f"{DATADIR}/restore_in_progress" in self.host.files:
            lines.append("restoring yes")
        if UNFINISHED_RESTORE in self.host.files:
            lines.append("unfinished_restore yes")
        addresses = [member.address for member in self.cluster.list_running()]
        lines += [f"answer {peer}" for peer in command.argv[8].split() if peer.partition("/")[0] in addresses]
        lines.append("files")
        if text := self.host.files.get(GRASTATE):
            lines += [f"{len(text)} {NOW} {GRASTATE}", "contents", f"==> {GRASTATE} <==", text]
        return "\n".join([*lines, "", "end of probe", ""])

    def _status(self, _: str) -> Rows:
        addresses = [member.address for member in self.cluster.list_running()]
        status = {
            "cluster_status": "Primary",
            "cluster_size": len(addresses),
            "cluster_conf_id": 3,
            "cluster_state_uuid": self.uuid,
            "local_state": self.state,
            "local_index": addresses.index(self.address),
            "last_committed": 9,
            "ready": "ON",
            "connected": "ON",
            "incoming_addresses": ",".join(f"{address}:3306" for address in addresses),
        }
        return as_pairs({f"wsrep_{name}": value for name, value in status.items()})

    def _read_markers(self, _: Command) -> str:
        lines = list(self.restore_lines)
        for word, path in (("staged", f"{STAGING}/staged.json"), ("placed", MARKER)):
            if path in self.host.files:
                lines.append(f"{word} " + self.host.files[path].replace("\n", ""))
        return "\n".join(lines)

    def _prepare(self, command: Command) -> None:
        folder, _, *labels = unit_arguments(command)
        self.host.files[f"{folder}/data/ibdata1"] = f"rows of {labels[-1]}"

    def _discard(self, _: Command) -> None:
        self.running = False
        del self.host.files[GRASTATE]

    def bootstrap(self, _: Command, seconds: int = 0) -> None:
        """Start a new cluster. If that takes `seconds`, the next backup has another label."""
        self.now += seconds
        self.running = True
        self.uuid = uuid("B")
        self._save_state(-1)

    def _join(self, _: Command) -> None:
        donor = self.cluster.list_running()[0]
        self.host.files[f"{DATADIR}/ibdata1"] = donor.data or ""
        self.running = True
        self.uuid = donor.uuid
        self._save_state(-1)


class Cluster:
    """The Synced members db1 to db3, and the host `store`.

    Args:
        roles: More hosts by their role.
        data: The inventory data of these hosts.
        settings: For the inventory key `galera`.
    """

    def __init__(
        self,
        scripted: Script,
        roles: Mapping[str, list[str]] | None = None,
        data: Mapping[str, dict[str, Any]] | None = None,
        **settings: Any,
    ) -> None:
        galera = {"cluster_name": "shop", "tls": False, **settings}
        host_data = {name: {"galera": galera} for name in MEMBERS} | dict(data or {})
        nr = fleet({"db": list(MEMBERS), "storage": ["store"], **(roles or {})}, host_data)
        for number, host in enumerate(nr.inventory.hosts.values(), 1):
            host.hostname = f"10.0.0.{number}"
        self.site = scripted(nr)
        self.bucket: dict[str, Backup] = {}
        self.members = {name: Member(self.site[name], self) for name in MEMBERS}
        self.store = Store(self.site["store"], self)

    def __getitem__(self, name: str) -> Member:
        return self.members[name]

    @property
    def data(self) -> list[str | None]:
        return [member.data for member in self.members.values()]

    def list_running(self) -> list[Member]:
        return [member for member in self.members.values() if member.running]

    def read_marks(self, _: str) -> Rows:
        """Return the rows that any member wrote to test the replication."""
        statements = [statement for name in MEMBERS for statement in self.site[name].statements]
        return [{"mark": values[0]} for sql, values in statements if "probe (mark) VALUES" in sql]
