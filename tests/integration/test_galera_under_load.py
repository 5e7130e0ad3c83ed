"""Operations on a cluster of MariaDB 11.8, while clients write through the load balancer. Each command runs twice."""

from __future__ import annotations

import re
import shutil
import time
from typing import TYPE_CHECKING

import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks.galera import restore_drill
from nornir_stack.tasks.galera.backup import backup
from nornir_stack.tasks.galera.list_backups import list_backups
from nornir_stack.tasks.galera.remove_accounts import remove_accounts
from nornir_stack.tasks.galera.restore import restore
from nornir_stack.tasks.galera.restore_database import restore_database
from nornir_stack.tasks.galera.rolling_restart import rolling_restart
from nornir_stack.tasks.galera.settings import BACKUP_FOLDER
from nornir_stack.tasks.loadbalancer.deploy import deploy
from tests.integration.backup_lab import HOME, STORE, WIPE, Kept, decisions, s3_bucket
from tests.integration.bank import ACCOUNTS, START
from tests.integration.cluster_lab import DATADIR, DB, PASSWORD, inside, measured
from tests.integration.life import recovered, refusal, well
from tests.integration.served import Served, wait_for_transfers

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_stack.lab import Lab


class Site(Served, Kept):
    """A cluster with a load balancer and a storage host."""

    def can_log_in(self, user: str, option: str) -> bool:
        login = (f"--host={self.address('db2')}", f"--user={user}", f"--password={PASSWORD}", option)
        return self.lab.enter(STORE, "mariadb", *login, "-e", "SELECT 1").returncode == 0


@pytest.fixture(scope="module")
def cluster(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Site:
    site = Site(boot(*DB, STORE, "lb1", image="db"), tmp_path_factory.mktemp("load") / "inventory")
    well(site.form())
    well(site.run(deploy()))
    assert site.rows("SELECT VERSION()")["db1"].startswith("11.8.")
    return site


def test_accounts(cluster: Site) -> None:
    """Users log in by ed25519 and parsec, and by default only by TLS. A dry run shows their removal, and removes nothing."""
    line = f"        - {{password: !secret file:{cluster.folder}/password, grants: [SELECT ON my_test_db.*], %s}}\n"
    with cluster.under_load("accounts"):
        cluster.write(galera=line % "name: ed, plugin: ed25519, require_ssl: false" + line % "name: par, plugin: parsec")
        well(cluster.form())
        assert well(cluster.form()).changed == ()
        cluster.write()
        shown = cluster.cli("run", "galera.remove_accounts", "--dry-run").said
        assert all(f"drop the user {name}@%" in shown for name in ("ed", "par")), shown
        plugins = cluster.rows("SELECT plugin FROM mysql.user WHERE User IN ('ed', 'par') ORDER BY User")
        assert set(plugins.values()) == {"ed25519\nparsec\n"}
        assert cluster.can_log_in("ed", "--skip-ssl")
        assert cluster.can_log_in("par", "--ssl")
        assert not cluster.can_log_in("par", "--skip-ssl")
        well(cluster.run(remove_accounts(confirm=re.findall(r"confirm=(\w+)", shown)[0])))
        assert well(cluster.run(remove_accounts())).changed == ()
    assert not cluster.can_log_in("ed", "--skip-ssl")


def test_a_grant_leaves_the_inventory(cluster: Site) -> None:
    """The user loses this grant on all members and keeps the other one, but only after the dry run."""
    line = f"        - {{name: less, password: !secret file:{cluster.folder}/password, grants: [%s]}}\n"
    with cluster.under_load("a revoked grant"):
        cluster.write(galera=line % "SELECT ON my_test_db.*, DELETE ON my_test_db.*")
        well(cluster.form())
        cluster.write(galera=line % "SELECT ON my_test_db.*")
        shown = cluster.cli("run", "galera.remove_accounts", "--dry-run").said
        assert all("GRANT SELECT, DELETE ON" in text for text in cluster.rows("SHOW GRANTS FOR less").values())
        measured(re.findall(r"revoke DELETE.*", shown)[0])
        well(cluster.run(remove_accounts(confirm=re.findall(r"confirm=(\w+)", shown)[0])))
        assert well(cluster.run(remove_accounts())).changed == ()
    assert all("GRANT SELECT ON" in text for text in cluster.rows("SHOW GRANTS FOR less").values())
    cluster.write()


def test_a_new_provider_option(cluster: Site) -> None:
    """A rolling restart applies the option to all members. The options of the library stay."""
    with cluster.under_load("a new provider option, by a rolling restart"):
        cluster.write(galera="      provider_options: {gcs.fc_limit: 64}\n")
        well(cluster.form())
        well(cluster.run(rolling_restart()))
        assert well(cluster.run(rolling_restart())).changed == ()
    for options in cluster.rows("SELECT @@wsrep_provider_options").values():
        assert {"gcs.fc_limit = 64", f"gcache.size = {16 << 20}"} <= set(options.split("; "))
    cluster.write()


def test_the_writer_is_not_the_donor(cluster: Site) -> None:
    """db1 takes the writes, so db2 gets the missed writes from db3, and an empty db3 gets all data from db2."""
    with cluster.under_load("an IST and an SST") as bank:
        cluster.stopped("db2")
        wait_for_transfers(bank)
        recovered(cluster)
        cluster.stopped("db3")
        inside(cluster.lab, "db3", f"find {DATADIR} -mindepth 1 -delete")
        recovered(cluster)
    assert (cluster.donor_of("db2"), cluster.donor_of("db3")) == ("db3", "db2")


def test_all_members_crash(cluster: Site) -> None:
    """The recovery keeps each acknowledged commit."""
    with cluster.under_load("recovery of three crashed members"):
        cluster.killed()
        recovered(cluster)


def test_a_backup_on_two_members(cluster: Site) -> None:
    """A second member gets a backup and its increment. galera.status warns without that copy, and has the time for an IST."""
    with cluster.under_load("backup to a folder"):
        assert "The backup is also copied to db2" in cluster.cli("run", "galera.backup", "--dry-run").said
        well(cluster.run(backup()))
        well(cluster.run(backup(incremental=True)))
    assert cluster.labels("db2") == cluster.labels("db3")[-2:]
    well(cluster.run(list_backups(max_age="1h")))
    assert "is only on" not in cluster.cli("run", "galera.status", "flow_control=1", "disk_free=0").said
    inside(cluster.lab, "db2", f"rm -r {BACKUP_FOLDER}")
    status = cluster.cli("run", "galera.status", "flow_control=1", "disk_free=0")
    shown = status.said
    assert status.code == 3, shown
    for sentence in ("The newest backup is only on db3.*", "A member can be away for about .* and catch up by IST"):
        found = re.search(sentence, shown)
        assert found, shown
        measured(found[0])


def test_backup_drill_and_one_table(cluster: Site) -> None:
    """A backup on the storage host passes the drill. One table and one database return under new names, with a consistent sum."""
    with cluster.under_load("backup to a host"):
        well(cluster.run(backup(storage_host=STORE)))
        well(cluster.run(backup(storage_host=STORE, incremental=True)))
    full = cluster.manifest(cluster.labels()[0])
    assert "is only on" not in cluster.cli("run", "galera.status").said
    measured(f"zstd: {full['unpacked_size']} bytes of data need {full['size']} bytes")
    with cluster.under_load("restore drill"):
        for _ in range(2):
            result = well(cluster.run(restore_drill.test_restore(storage_host=STORE))).value(
                restore_drill.compare_tables, "db3"
            )
            assert result is not None
            assert result.checksums == result.tables >= 2
    measured(str(result))
    with cluster.under_load("restore of one table"):
        chain = restore_database(database="my_test_db", table="account", target="rescue", storage_host=STORE)
        well(cluster.run(chain))
        assert well(cluster.run(chain)).changed == ()
    with cluster.under_load("restore of one database"):
        chain = restore_database(database="my_test_db", target="whole", storage_host=STORE)
        well(cluster.run(chain))
        assert well(cluster.run(chain)).changed == ()
    for target in ("rescue", "whole"):
        assert set(cluster.rows(f"SELECT SUM(balance) FROM {target}.account").values()) == {f"{ACCOUNTS * START}\n"}  # noqa: S608


def test_the_drill_in_the_schedule(cluster: Site) -> None:
    """The weekly job restores the backup of the nightly job, and is silent. It reports a damaged backup once."""
    with (cluster.folder / "defaults.yaml").open("a") as defaults:
        defaults.write(f"  schedule: {{backup_host: {STORE}}}\n")
    with cluster.under_load("scheduled backup and drill"):
        assert [cluster.cli("schedule", "run", job).said for job in ("backup", "restore")] == ["", ""]
        inside(cluster.lab, STORE, f"printf x >>{HOME}/{cluster.labels()[-1]}/data.tar.zst")
        shown = cluster.cli("schedule", "run", "restore").said
        assert "data.tar.zst" in shown
        assert cluster.cli("schedule", "run", "restore").said == ""
    measured(" ".join(shown.split()))
    cluster.write()


@pytest.mark.skipif(not shutil.which("micromamba"), reason="the S3 server comes from conda-forge, by micromamba")
def test_backup_to_a_bucket(cluster: Site, tmp_path: Path) -> None:
    """Backups and the binary logs after them reach the bucket. The server stores them encrypted."""
    with s3_bucket(cluster, tmp_path), cluster.under_load("backup to a bucket"):
        well(cluster.run(backup()))
        well(cluster.run(backup(incremental=True)))
        ended = time.time()
        wait_for(lambda: cluster.streamed("db3") > ended, 120, "the binary logs in the bucket")
        listed = decisions(well(cluster.run(list_backups(max_age="1h"))))
        assert all(f"bucket {label}: " in listed for label in cluster.labels("db3")[-2:])
        # The first text begins each file that rclone has encrypted. The second is in each manifest.
        count = "find /srv/s3 -type f -exec cat {} + | grep -a -c %s || true"
        encrypted, plain = (int(inside(cluster.lab, STORE, count % text)) for text in ("RCLONE", "unpacked_size"))
        assert (encrypted > 0, plain) == (True, 0)


def test_encrypted_backups(cluster: Site) -> None:
    """No file on the storage host has readable data. Increments and the drill work, and another password is refused."""
    cluster.everywhere(f"rm -rf {BACKUP_FOLDER}", (*DB, STORE))
    cluster.write(galera=f"      backup_password: !secret file:{cluster.folder}/password\n")
    with cluster.under_load("encrypted backup to a host"):
        well(cluster.run(backup(storage_host=STORE)))
        report = well(cluster.run(backup(storage_host=STORE, incremental=True)))
        for _ in range(2):
            result = well(cluster.run(restore_drill.test_restore(storage_host=STORE))).value(
                restore_drill.compare_tables, "db3"
            )
            assert result is not None
            assert result.checksums == result.tables >= 2
    assert PASSWORD not in report.to_json()
    assert [label.rpartition("-")[2] for label in cluster.labels()] == ["full", "incremental"]
    files = inside(
        cluster.lab,
        STORE,
        f"cd {HOME} && find . -ignore_readdir_race -type f ! -path '*/data/*' ! -name '*.bin' ! -name '.*' -printf '%f\\n'",
    )
    assert {name.partition(".")[0] for name in files.split()} == {"manifest", "files", "unpacked", "until", "followed-by"}
    assert inside(cluster.lab, STORE, f"grep -r -l -a my_test_db {HOME} || true") == ""
    (cluster.folder / "other").write_text("another password")
    cluster.write(galera=f"      backup_password: !secret file:{cluster.folder}/other\n")
    measured(shown := refusal(cluster.run(restore_drill.test_restore(storage_host=STORE))))
    assert "-full is encrypted" in shown
    cluster.write()


def test_all_members_lost(cluster: Site) -> None:
    """All members and their disks are lost. The restore has each commit that was acknowledged before the last copy of the logs.

    The backup and the binary logs are encrypted.
    """
    cluster.write(galera=f"      backup_password: !secret file:{cluster.folder}/password\n")
    with cluster.writing() as bank:
        well(cluster.run(backup(storage_host=STORE)))
        wait_for_transfers(bank)
        copied, now = bank.acked, time.time()
        wait_for(lambda: cluster.streamed("db3") > now, 120, "the binary logs on the storage host")
        lost = time.monotonic()
        cluster.killed()
        cluster.everywhere(f"{WIPE} {BACKUP_FOLDER}")
        listed = well(cluster.run(list_backups(storage_host=STORE))).stage("backups").decided
        measured([line for line in listed if line.startswith("Each time from")][-1])
        before = bank.acked
        well(cluster.run(restore(until="latest", storage_host=STORE)))
        wait_for_transfers(bank)
        # Clients have written since, so the same command would be a new restore.
        assert "add replace_cluster=t" in refusal(cluster.run(restore(until="latest", storage_host=STORE)))
    cluster.uuid()
    for name in DB:
        assert (copied | (bank.acked - before)) - cluster.transfers(name) == set()
    kept = cluster.transfers("db1")
    ages = [lost - when for client in bank.clients for transfer, when in client.acked.items() if transfer not in kept]
    measured(
        f"{len(ages)} of {len(bank.acked)} transfers are lost, the oldest {max(ages, default=0):.1f} s before the kill."
        f" Longest gap of a client {bank.longest_gap:.1f} s"
    )
