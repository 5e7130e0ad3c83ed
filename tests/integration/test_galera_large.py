"""Backup, SST, restart, restore and upgrade with 5 GB of data, while clients write. Each test continues where the last one ended.

The tests print the figures of docs/explanation/performance.md, and assert none of them. The lab needs 50 GB of disk space.
"""

from __future__ import annotations

import subprocess
import threading
import time
from collections import Counter
from contextlib import contextmanager
from typing import TYPE_CHECKING

import pytest

from nornir_stack.tasks import galera, loadbalancer
from tests.integration.backup_lab import STORE
from tests.integration.cluster_lab import DATADIR, DB, inside, measured
from tests.integration.life import recovered, well
from tests.integration.next_release import repository
from tests.integration.released import Release
from tests.integration.served import wait_for_transfers
from tests.integration.test_galera_under_load import Site

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir_stack.lab import Lab

GB = 10**9
BATCHES, BATCH_ROWS = 96, 50_000
TABLE = "CREATE TABLE large (id INT AUTO_INCREMENT PRIMARY KEY, v VARBINARY(1024))"
PURGE = "SET wsrep_on = OFF; RESET MASTER"  # the binary logs would double the space
# Half of each row can be compressed.
FILL = f"INSERT INTO large (v) SELECT CONCAT(RANDOM_BYTES(512), REPEAT(0, 512)) FROM seq_1_to_{BATCH_ROWS}; {PURGE}"  # noqa: S608
CHECKSUM = "mariadb -N my_test_db -e 'SELECT COUNT(*), BIT_XOR(CRC32(v)) FROM large'"
MEMORY = "awk '/^RssAnon/ { sum += $2 } END { print sum }' /proc/[0-9]*/status 2>/dev/null; :"


@pytest.fixture(scope="module")
def cluster(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Site:
    """Fill one member, which is faster than three. The others get the data by SST."""
    site = Site(boot(*DB, STORE, "lb1", image="db", suite="bookworm"), tmp_path_factory.mktemp("large") / "inventory")
    well(site.form())
    well(site.run(loadbalancer.deploy()))
    site.stopped("db3", "db2")
    inside(site.lab, "db1", f"mariadb my_test_db -e '{TABLE}'")
    for _ in range(BATCHES):
        inside(site.lab, "db1", f"mariadb my_test_db -e '{FILL}'")
    (site.folder / "checksum").write_text(inside(site.lab, "db1", CHECKSUM))
    recovered(site)
    size = int(inside(site.lab, "db1", f"stat -c %s {DATADIR}/my_test_db/large.ibd"))
    assert size > 5 * GB
    measured(f"the table has {size / GB:.1f} GB")
    return site


def read_usage(cluster: Site, host: str) -> tuple[int, int]:
    """Return the bytes that a host uses on its disk, and in memory without the page cache."""
    written = cluster.lab.container(host).folder / "upper"
    disk = subprocess.run(["du", "-sB1", written], capture_output=True, text=True, check=False)
    return int(disk.stdout.split()[0]), 1024 * int(inside(cluster.lab, host, MEMORY) or 0)


@contextmanager
def measuring(cluster: Site, what: str) -> Iterator[None]:
    """Print the time, and the most that each host has used in addition to what it had before."""
    samples = {host: [read_usage(cluster, host)] for host in (*DB, STORE)}
    is_over = threading.Event()

    def sample() -> None:
        while not is_over.wait(2):
            for host, earlier in samples.items():
                earlier.append(read_usage(cluster, host))

    sampler = threading.Thread(target=sample)
    began = time.monotonic()
    sampler.start()
    try:
        yield
    finally:
        seconds = time.monotonic() - began
        is_over.set()
        sampler.join()
    peaks = []
    for host, usage in samples.items():
        disk, memory = (max(values) - values[0] for values in zip(*usage, strict=True))
        peaks.append(f"{host} +{disk / GB:.1f} GB on disk and +{memory / 10**6:.0f} MB of memory")
    measured(f"{what}: {seconds:.0f} s. {', '.join(peaks)}")


def has_all_rows(cluster: Site, member: str) -> bool:
    return inside(cluster.lab, member, CHECKSUM) == (cluster.folder / "checksum").read_text()


def test_a_backup(cluster: Site) -> None:
    with cluster.under_load("backup"), measuring(cluster, "backup"):
        well(cluster.run(galera.backup(storage_host=STORE)))
    measured(f"the backup has {int(str(cluster.manifest(cluster.labels()[-1])['size'])) / GB:.1f} GB")


def test_a_restore(cluster: Site) -> None:
    """The clients write until the members stop, and continue by themselves."""
    restore = galera.restore(until="latest", storage_host=STORE, replace_cluster="t", backup_first=False)
    with cluster.writing() as bank, measuring(cluster, "restore"):
        well(cluster.run(restore))
        wait_for_transfers(bank)
    measured(f"restore: longest gap of a client {bank.longest_gap:.1f} s")
    assert has_all_rows(cluster, "db2")
    cluster.everywhere(f"rm -rf {DATADIR}.*")


def test_an_sst(cluster: Site) -> None:
    with cluster.under_load("SST"):
        cluster.stopped("db3")
        inside(cluster.lab, "db3", f"find {DATADIR} -mindepth 1 -delete")
        with measuring(cluster, "SST"):
            well(cluster.run(galera.recover()))
    assert has_all_rows(cluster, "db3")


def test_a_rolling_restart(cluster: Site) -> None:
    with cluster.under_load("rolling restart"), measuring(cluster, "rolling restart"):
        well(cluster.run(galera.rolling_restart(only_changed=False)))


def test_an_upgrade(cluster: Site) -> None:
    """From MariaDB 10.11 to 11.8, with the backup that the chain takes first."""
    with repository(cluster.lab) as newer:
        cluster.write(galera=newer.yaml("11.8"))
        with cluster.under_load("upgrade"), measuring(cluster, "upgrade"):
            well(cluster.run(galera.upgrade(storage_host=STORE)))
    assert {version[:4] for version in cluster.rows("SELECT VERSION()").values()} == {"11.8"}
    assert has_all_rows(cluster, "db1")


def test_against_the_released_commit(cluster, tmp_path):
    """Each code backs up and restores the same idle cluster, with an empty store. Then both take a backup in the other order."""
    codes = {"present": Release(tmp_path / "present", "HEAD"), "released": Release(tmp_path / "released")}
    seconds = Counter()
    cluster.everywhere("apt-get update && apt-get install --yes rclone")  # otherwise the first code would pay for it

    def run(name, command, folder, *words):
        began = time.monotonic()
        codes[name].run(cluster.folder, command, f"storage_host={STORE}", f"folder=/var/backups/{folder}", *words)
        seconds[command, name] += time.monotonic() - began

    for name in codes:
        run(name, "galera.backup", name)
        run(name, "galera.restore", name, "until=latest", "replace_cluster=t", "backup_first=no")
        assert has_all_rows(cluster, "db2")
        cluster.everywhere(f"rm -rf {DATADIR}.*")
    for name in reversed(codes):
        run(name, "galera.backup", f"{name}-again")
    for command in ("galera.backup", "galera.restore"):
        present, released = seconds[command, "present"], seconds[command, "released"]
        measured(f"{command}: {present:.0f} s, {present / released:.2f} times the {released:.0f} s of the released commit")
