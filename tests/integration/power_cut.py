"""Three Galera members in one VM whose power is cut. The test counts acknowledged commits outside of the VM.

The VM is Debian's user-mode Linux, and it is killed. Data that it wrote to its disk survives in the disk's file, because this
machine's page cache survives. Data in the VM's memory is lost: its page cache and the buffers of the servers. So a commit is
lost exactly if nothing made the VM write it. The test does not cover disks that lose data before a flush.
"""

from __future__ import annotations

import os
import re
import signal
import subprocess
import threading
import time
from contextlib import contextmanager
from dataclasses import dataclass, field
from ipaddress import ip_address
from pathlib import Path
from typing import TYPE_CHECKING

from nornir_stack.lab import images as trees
from nornir_stack.settings import Size
from nornir_stack.tasks.galera.member.vendors import PRODUCTS
from nornir_stack.tasks.galera.settings import Galera
from nornir_stack.tasks.galera.setup import my_cnf as mycnf
from tests.integration.usermode import KERNEL, on_one_processor, tree_of
from tests.vm import image

if TYPE_CHECKING:
    from collections.abc import Iterator

PACKAGES = ("galera-4", "mariadb-server", "rsync", "socat")
FREE_MIB = 2048
MEMORY_MIB = 1536  # InnoDB reserves addresses for 8 TiB by default, more than a process has in this VM
LOAD_SECONDS, LOOK_SECONDS = 600.0, 600.0
# One script has both halves. `prepare` runs in the image on this machine. The others run as the first and only process of the
# VM.
SCRIPT = r"""#!/bin/sh
export PATH=/usr/sbin:/usr/bin:/sbin:/bin HOME=/root LC_ALL=C
serve() {  # number, then more words
    n=$1; shift
    exec runuser -u mysql -- mariadbd --datadir=/srv/m$n --socket=/run/mysqld/m$n --pid-file=/run/mysqld/m$n.pid --port=330$n \
        --innodb-buffer-pool-size-max=1G --bind-address=127.0.0.1 --log-error=/srv/m$n/log.err \
        --wsrep-node-name=m$n --wsrep-node-address=127.0.0.1:45${n}7 \
        --wsrep-provider-options="gcache.size=16M;base_port=45${n}7;gmcast.listen_addr=tcp://127.0.0.1:45${n}7" "$@"
}
ask() { n=$1; shift; mariadb -N -u root -S /run/mysqld/m$n "$@" 2>/dev/null; }
until_synced() {
    until [ "$(ask $1 -e "SHOW STATUS LIKE 'wsrep_local_state_comment'" | cut -f2)" = Synced ]; do sleep 0.2; done
}
three() {  # more words for the servers
    serve 1 --wsrep-new-cluster "$@" & until_synced 1
    serve 2 "$@" & until_synced 2
    serve 3 "$@" & until_synced 3
}
begin() {
    mount -t proc proc /proc; mount -t sysfs sysfs /sys; mount -t tmpfs tmpfs /run; mount -t tmpfs tmpfs /tmp; chmod 1777 /tmp
    ip link set lo up
    mkdir -p /run/mysqld; chown mysql: /run/mysqld
}
prepare() {
    mkdir -p /run/mysqld; chown mysql: /run/mysqld; ip link set lo up
    mariadb-install-db --user=mysql --datadir=/srv/m1 --skip-test-db --auth-root-authentication-method=socket >/dev/null || exit
    serve 1 --wsrep-new-cluster & until_synced 1
    ask 1 -e 'CREATE DATABASE d; CREATE TABLE d.t (i INT PRIMARY KEY)' || exit
    mariadb-admin -S /run/mysqld/m1 shutdown; wait
    sed -i 's/^safe_to_bootstrap:.*/safe_to_bootstrap: 1/' /srv/m1/grastate.dat
    mkdir /srv/new; mv /srv/m1 /srv/new/m1; rm -f /srv/new/m1/log.err
}
load() {
    rm -rf /srv/m[123]; for n in 1 2 3; do cp -a /srv/new/m1 /srv/m$n; done; sync
    three --innodb-flush-log-at-trx-commit=$1 --sync-binlog=$2
    echo "says $(ask 1 -e "SELECT CONCAT_WS(' ', @@innodb_flush_log_at_trx_commit, @@sync_binlog, VERSION())")"
    echo "size $(ask 1 -e "SHOW STATUS LIKE 'wsrep_cluster_size'" | cut -f2)"
    i=0
    while :; do i=$((i + 1)); echo "INSERT INTO d.t VALUES ($i); SELECT $i;"; done | ask 1 -n --unbuffered | sed -u 's/^/ack /'
    grep ERROR /srv/m1/log.err
}
look() {
    for n in 1 2 3; do
        runuser -u mysql -- mariadbd --datadir=/srv/m$n --innodb-buffer-pool-size-max=1G --wsrep-recover \
            --log-error=/srv/m$n/rec.log --pid-file=/run/mysqld/rec.pid --skip-networking
        echo "position $n $(sed -n 's/.*Recovered position: *//p' /srv/m$n/rec.log | tail -n 1)"
        serve $n --wsrep-on=OFF --wsrep-provider=none &
        until ask $n -e 'SELECT 1' >/dev/null; do sleep 0.2; done
        echo "rows $n $(ask $n -e 'SELECT COUNT(*), COALESCE(MAX(i), 0) FROM d.t')"
        mariadb-admin -S /run/mysqld/m$n shutdown; wait
    done
    echo "end of look"
}
case $1 in
prepare) prepare;;
*)
    begin
    set -- $(sed -n 's/.*measure=\([^ ]*\).*/\1/p' /proc/cmdline | tr : ' ')
    "$@"
    sync; echo o >/proc/sysrq-trigger; sleep 60
esac
"""


@dataclass(frozen=True)
class Loss:
    """The result of one power cut. `rows` has the number of rows that each member kept."""

    acknowledged: int
    per_second: float
    rows: tuple[int, ...]
    positions: tuple[str, ...]
    gaps: int
    """Rows that a member lacks although it has later ones."""

    @property
    def lost(self) -> int:
        """Return the number of acknowledged commits that no member has. No recovery can restore them."""
        return max(self.acknowledged - max(self.rows), 0)

    @property
    def lost_by_each(self) -> tuple[int, ...]:
        return tuple(max(self.acknowledged - rows, 0) for rows in self.rows)


@dataclass
class Box:
    """The VM, with its files in `folder`."""

    folder: Path
    disk: Path = field(init=False)

    def __post_init__(self) -> None:
        self.disk = self.folder / "disk.img"
        with image.overlay_mount(tree_of(PACKAGES), self.folder / "overlay") as root:
            (root / "measure").write_text(SCRIPT)
            (root / "measure").chmod(0o755)
            (root / "etc/hosts").write_text("127.0.0.1 localhost\n")  # mariadb-install-db resolves localhost
            config = root / PRODUCTS["mariadb", "debian"].config.lstrip("/")
            config.write_text(configuration())
            trees.run_in_chroot(root, "unshare", "--net", "--pid", "--fork", "--kill-child", "/measure", "prepare")
            image.write_disk(root, self.disk, free_mib=FREE_MIB)

    def cut(self, flush: int, sync: int, commits: int, moment: float) -> Loss:
        """Cut the power `moment` seconds after `commits` acknowledged commits. Boot again, and count what is left.

        `flush` is innodb_flush_log_at_trx_commit, `sync` is sync_binlog.
        """
        console = self.folder / "load"
        with self._on(f"load:{flush}:{sync}", console) as process:
            said_by(process, console, r"(?m)^ack 1\r?$", LOAD_SECONDS)
            began = time.monotonic()
            said_by(process, console, rf"(?m)^ack {commits}\r?$", LOAD_SECONDS)
            rate = commits / (time.monotonic() - began)
            threading.Event().wait(moment)
        said = console.read_text(errors="replace")
        assert f"says {flush} {sync} " in said, said
        assert re.search(r"^size 3\r?$", said, re.MULTILINE), said
        acked = max(int(number) for number in re.findall(r"^ack (\d+)\r?\n", said, re.MULTILINE))
        console = self.folder / "look"
        with self._on("look", console) as process:
            looked = said_by(process, console, "end of look", LOOK_SECONDS)
        rows = [(int(count), int(most)) for count, most in re.findall(r"rows \d (\d+)\s+(\d+)", looked)]
        positions = tuple(re.findall(r"position \d (\S+)", looked))
        return Loss(acked, rate, tuple(count for count, _ in rows), positions, sum(most - count for count, most in rows))

    @contextmanager
    def _on(self, what: str, console: Path) -> Iterator[subprocess.Popen[bytes]]:
        """Boot the VM. At the end, kill all of its processes, which is a power cut."""
        words = (f"mem={MEMORY_MIB}M", f"ubd0={self.disk}", "root=/dev/ubda", "rw", "con=null", "con0=null,fd:1", "panic=-1")
        alone = ("setpriv", "--pdeathsig", "KILL", "unshare", "--fork", "--pid", "--kill-child", "--mount-proc")
        argv = (*alone, *on_one_processor(), KERNEL, *words, "init=/measure", f"measure={what}")
        with (
            console.open("wb") as out,
            subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=out, stderr=out) as process,
        ):
            try:
                yield process
            finally:
                # Kill the first child. `unshare` ends when no child is left.
                for child in Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text().split():
                    os.kill(int(child), signal.SIGKILL)


def said_by(process: subprocess.Popen[bytes], console: Path, pattern: str, seconds: float) -> str:
    """Wait until the console's text matches the pattern, and return the text."""
    end, pause = time.monotonic() + seconds, threading.Event()
    while True:
        text = console.read_text(errors="replace") if console.exists() else ""
        if re.search(pattern, text):
            return text
        assert process.poll() is None, f"the machine ended: {text[-2000:]}"
        assert time.monotonic() < end, f"waited {seconds} s for {pattern}: {text[-2000:]}"
        pause.wait(0.1)


def configuration() -> str:
    """Return the members' configuration file as the library writes it."""
    member = Galera(
        cluster_name="t",
        address=ip_address("127.0.0.1"),
        buffer_pool_size=Size(128 << 20),
        log_file_size=Size(16 << 20),
        sst_method="rsync",  # the VM does not have mariabackup
    )
    ends = [f"127.0.0.1:45{number}7" for number in (1, 2, 3)]
    return mycnf.render_config(member, PRODUCTS["mariadb", "debian"], name="m", members=ends, memory=MEMORY_MIB << 20, cpus=2)
