"""A lab with three database hosts and its own inventory folder. Tests read the state of the members without the library."""

from __future__ import annotations

import itertools
import os
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from typing import TYPE_CHECKING

from nornir_stack.inventory import load
from nornir_stack.secret import Secret
from nornir_stack.tasks.galera.deploy import deploy
from tests.integration import logins

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Sequence
    from pathlib import Path

    from nornir_stack.lab import Lab
    from nornir_stack.reports.report import Report

DB = ("db1", "db2", "db3")
# Settings of a small cluster, for tests without an inventory folder.
GALERA = {
    "cluster_name": "t",
    "buffer_pool_size": "128M",
    "log_file_size": "16M",
    "gcache_size": "16M",
    "max_connections": 100,
    "root_password": Secret(literal="not so secret"),
    "databases": ["my_test_db"],
}
CONFIG = "/etc/mysql/mariadb.conf.d/zz-nornir-stack-galera.cnf"
DATADIR = "/var/lib/mysql/mysql_data"
PASSWORD = "it's a \\ secret"
WAIT_SECONDS = 120.0
MEASURED = "measured: "
NO_CLUSTER = ("", "00000000-0000-0000-0000-000000000000")
# TLS would double the processor time of the client, and `Watch` asks each member in each second.
# A client that connects just before a member is Synced can wait for the end of its login forever (MariaDB 11.8.9).
_WSREP = """
timeout 10 mariadb --skip-ssl -N -e "SHOW GLOBAL STATUS WHERE Variable_name LIKE 'wsrep\\_%' OR Variable_name = 'Uptime'" 2>/dev/null
"""
_STATUS = f"systemctl show -p ActiveState --value mariadb{_WSREP}"
# What makes a later start bootstrap a cluster: the traces of MariaDB's own script galera_new_cluster.
_RESIDUE = f"""
systemctl show-environment | grep _WSREP_NEW_CLUSTER=.
ls {DATADIR}/wsrep-new-cluster* /var/lib/mysql/wsrep-new-cluster* /run/mysqld/wsrep-new-cluster* 2>/dev/null
tr '\\0' ' ' <"/proc/$(pidof mariadbd)/cmdline" | grep wsrep.new.cluster
true
"""
# What a host writes although nothing changes it: systemd's journal, login records and the caches of package managers.
WRITTEN = ("/var/log/journal", "/var/log/wtmp", "/var/log/btmp", "/var/log/lastlog", "/var/cache/apt", "/var/lib/apt/lists")
# The content of each file, and the type, mode, owner and target of each path. /proc, /sys, /run and /dev are other file
# systems.
_TREE = """
find "$@" -xdev ! -type f -printf '%p\\t%y %m %U %G %l\\n'
find "$@" -xdev -type f -printf '%p\\t%m %U %G\\n'
find "$@" -xdev -type f -print0 | xargs -0r sha256sum | sed 's/^\\([0-9a-f]*\\)  \\(.*\\)$/content of \\2\\t\\1/'
"""


def tell(text: str) -> None:
    """Print a line in the test's output."""
    sys.stdout.write(f"{text}\n")
    sys.stdout.flush()


def measured(text: str) -> None:
    """Print a measurement. The summary of the whole test run repeats it."""
    tell(f"{MEASURED}{text}")


def inside(lab: Lab, name: str, script: str) -> str:
    """Run a script on a host, without ssh, and return its output."""
    done = lab.enter(name, "sh", "-c", script)
    assert done.returncode == 0, f"{name}: {script}\n{done.stdout}{done.stderr}"
    return done.stdout


def status(lab: Lab, name: str) -> dict[str, str]:
    """Return the server's SHOW GLOBAL STATUS, and the state of its systemd unit as `unit`. A stopped server has only `unit`."""
    if not lab.container(name).init:
        return {"unit": "off"}
    unit, *rows = lab.enter(name, "sh", "-c", _STATUS).stdout.splitlines() or [""]
    return {"unit": unit} | dict(row.split("\t", 1) for row in rows)


def wsrep_status(lab: Lab, name: str) -> dict[str, str]:
    """Return `status` without `unit`. Asking systemd costs as much processor time as asking the server."""
    rows = lab.enter(name, "sh", "-c", _WSREP).stdout.splitlines() if lab.container(name).init else []
    return dict(row.split("\t", 1) for row in rows)


def primaries(seen: dict[str, dict[str, str]]) -> list[str]:
    return [name for name, said in seen.items() if said.get("wsrep_cluster_status") == "Primary"]


def split(one: dict[str, str], other: dict[str, str]) -> bool:
    """Return whether two Primary components exist: the cluster UUIDs differ, or neither member lists the other.

    Reads at different times do not fake a split.
    """
    if one["wsrep_cluster_state_uuid"] != other["wsrep_cluster_state_uuid"]:
        return True
    listed, others = (set(said["wsrep_incoming_addresses"].split(",")) for said in (one, other))
    return not listed & others


@dataclass
class Cluster:
    """Three declared members on the hosts of `lab`, with the inventory in `folder`. The hosts are prepared or empty.

    The library logs in as `login`: root, or a user of logins.py.
    """

    lab: Lab
    folder: Path
    names: Sequence[str] = DB
    login: str = "root"

    def __post_init__(self) -> None:
        self.write()

    def address(self, name: str) -> str:
        return self.lab.spec.host(name).address.partition("/")[0]

    def write(self, *, galera: str = "", known_hosts: str = "") -> None:
        """Write the inventory.

        `galera` has more lines for the members' settings. `known_hosts` replaces the lab's file.
        """
        self.folder.mkdir(parents=True, exist_ok=True)
        (self.folder / "password").write_text(PASSWORD)
        (self.folder / "hosts.yaml").write_text(
            "".join(f"{name}:\n  hostname: {self.address(name)}\n  groups: [db]\n" for name in self.names)
        )
        users = "".join(
            f"        - name: {name}\n          password: !secret file:{self.folder}/password\n          grants: [{grant}]\n"
            for name, grant in (("app", "ALL ON my_test_db.*"), ("page", "SELECT ON my_test_db.*"))
        )
        sizes = "buffer_pool_size: 128M\n      log_file_size: 16M\n      gcache_size: 16M\n      max_connections: 100\n"
        (self.folder / "groups.yaml").write_text(
            f"db:\n  data:\n    galera:\n      cluster_name: t\n      {sizes}"
            f"      root_password: !secret file:{self.folder}/password\n      databases: [my_test_db]\n      users:\n{users}"
            f"{galera}"
        )
        state = self.lab.spec.state
        (self.folder / "sudo").write_text(logins.PASSWORD)
        sudo = f"      sudo_password: !secret file:{self.folder}/sudo\n" if self.login == "asked" else ""
        (self.folder / "defaults.yaml").write_text(
            f"username: {self.login}\nconnection_options:\n  ssh:\n    extras:\n{sudo}"
            f"      known_hosts: {known_hosts or state / 'known_hosts'}\n      client_keys: [{state}/id_ed25519]\n"
            f"data:\n  networks:\n    data:\n      cidr: {self.lab.spec.network}\n"
        )

    # two ways to run the chain

    def form(self, *, dry_run: bool = False, wait: float = WAIT_SECONDS, missing: Sequence[str] = ()) -> Report:
        """Run galera.deploy in this process, with new connections."""
        if self.login != "root":
            logins.create_logins(self.lab, *(host.name for host in self.lab.spec.hosts))
        nr = load(self.folder).nornir()
        try:
            return deploy(lost=missing).run(nr, dry_run=dry_run, wait=wait)
        finally:
            nr.close_connections()

    def start_cli(self, *words: str, **environment: str) -> subprocess.Popen[str]:
        """Start nornir-stack as a process, with this inventory."""
        env = {**os.environ, "NORNIR_STACK_INVENTORY": str(self.folder), "COLUMNS": "200", **environment}
        argv = [sys.executable, "-m", "nornir_stack.cli.main", *words]
        return subprocess.Popen(argv, env=env, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)

    def cli(self, *words: str, **environment: str) -> Ran:
        process = self.start_cli(*words, **environment)
        out, err = process.communicate(timeout=300)
        return Ran(process.returncode, out, err)

    # reading the members

    def seen(self, read: Callable[[Lab, str], dict[str, str]] = status) -> dict[str, dict[str, str]]:
        with ThreadPoolExecutor(len(self.names)) as pool:
            return dict(zip(self.names, pool.map(lambda name: read(self.lab, name), self.names), strict=True))

    def uuid(self, *, bootstrapped: str = "") -> str:
        """Assert that all members form one complete cluster, and return the cluster's UUID."""
        return self.one_of(*self.names, bootstrapped=bootstrapped)

    def one_of(self, *names: str, bootstrapped: str = "") -> str:
        """Assert that these members form a cluster. Only `bootstrapped` may be in bootstrap mode."""
        seen = {name: said for name, said in self.seen().items() if name in names}
        keys = ("wsrep_cluster_status", "wsrep_local_state_comment", "wsrep_ready", "wsrep_connected", "wsrep_cluster_size")
        states = {name: tuple(said.get(key) for key in keys) for name, said in seen.items()}
        assert states == dict.fromkeys(names, ("Primary", "Synced", "ON", "ON", str(len(names)))), states
        for key in ("wsrep_cluster_state_uuid", "wsrep_cluster_conf_id"):
            assert len({said[key] for said in seen.values()}) == 1, (key, seen)
        addresses = {f"{self.address(name)}:3306" for name in names}
        assert [set(said["wsrep_incoming_addresses"].split(",")) for said in seen.values()] == [addresses] * len(names)
        assert [name for name in names if name != bootstrapped and inside(self.lab, name, _RESIDUE)] == []
        return seen[names[0]]["wsrep_cluster_state_uuid"]

    def rows(self, sql: str) -> dict[str, str]:
        """Return each member's answer to an SQL statement."""
        return {name: inside(self.lab, name, f'mariadb -N -e "{sql}"') for name in self.names}

    def tree(self, *roots: str) -> dict[str, dict[str, str]]:
        """Map each path below `roots` on the hosts' disks to its type, mode, owner and checksum."""

        def one(name: str) -> dict[str, str]:
            printed = self.lab.enter(name, "sh", "-c", _TREE, "sh", *roots).stdout
            return dict(line.split("\t", 1) for line in printed.splitlines() if "\t" in line)

        with ThreadPoolExecutor(len(self.names)) as pool:
            return dict(zip(self.names, pool.map(one, self.names), strict=True))

    def stamps(self, *roots: str) -> dict[str, dict[str, str]]:
        """Map each path below `roots` to the time of its last change. This is much faster than `tree`."""
        find = ("find", *roots, "-xdev", "-printf", r"%p\t%C@\n")
        return {
            name: dict(line.split("\t", 1) for line in self.lab.enter(name, *find).stdout.splitlines() if "\t" in line)
            for name in self.names
        }

    def started(self) -> dict[str, str]:
        """Return the start time and process of each member's server, as systemd reports them."""
        show = "systemctl show -p ActiveEnterTimestampMonotonic -p ExecMainPID -p NRestarts mariadb"
        return {name: inside(self.lab, name, show) for name in self.names}

    @contextmanager
    def watched(self) -> Iterator[Watch]:
        """Search for two Primary components in the background while the context is open."""
        watch = Watch(self)
        watch.thread.start()
        try:
            yield watch
        finally:
            watch.end.set()
            watch.thread.join()


@dataclass(frozen=True)
class Ran:
    code: int
    out: str
    err: str

    @property
    def said(self) -> str:
        return self.out + self.err


class Watch:
    """Read all members until `end` is set. `splits` has the states with two Primary components."""

    def __init__(self, cluster: Cluster) -> None:
        self.looks = 0
        self.splits: list[dict[str, dict[str, str]]] = []
        self.end = threading.Event()
        self._cluster = cluster
        self.thread = threading.Thread(target=self._look, daemon=True)

    def _look(self) -> None:
        while not self.end.wait(1):
            seen = self._cluster.seen(wsrep_status)
            self.looks += 1
            whole = [said for said in seen.values() if said.get("wsrep_cluster_status") == "Primary"]
            if any(split(one, other) for one, other in itertools.combinations(whole, 2)):
                self.splits.append(seen)


def changed_between(before: dict[str, dict[str, str]], after: dict[str, dict[str, str]]) -> dict[str, list[str]]:
    """Return the paths that differ between two trees, by host. Ignore what hosts write without a change."""
    differ = {name: {path for path, _ in before[name].items() ^ after[name].items()} for name in before}
    told = {name: sorted(path for path in paths if not _written(path)) for name, paths in differ.items()}
    return {name: paths for name, paths in told.items() if paths}


def _written(path: str) -> bool:
    return path.removeprefix("content of ").startswith(WRITTEN)
