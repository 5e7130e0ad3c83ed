"""A cluster is deployed, restarted, killed, recovered, backed up and restored. Each test continues where the last one ended."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

import pytest

from nornir_stack.tasks.galera.backup import backup
from nornir_stack.tasks.galera.restore import restore
from nornir_stack.tasks.galera.rolling_restart import rolling_restart
from nornir_stack.tasks.galera.rotate_password import rotate_password
from nornir_stack.tasks.loadbalancer.deploy import deploy
from tests import ROOT
from tests.integration.backup_lab import STORE, Kept
from tests.integration.cluster_lab import DB, PASSWORD, inside
from tests.integration.life import recovered, refusal, well
from tests.integration.served import Served, wait_for_transfers
from tests.integration.test_galera_rolling_restart import accepted

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_stack.lab import Lab


class Site(Served, Kept):
    """A cluster with a load balancer and a storage host."""


@pytest.fixture(scope="module")
def site(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Site:
    return Site(boot(*DB, STORE, "lb1", image="db"), tmp_path_factory.mktemp("story") / "inventory")


def test_deploy(site: Site) -> None:
    """Clients commit through the virtual IP, and all members have their rows. A second run changes nothing."""
    well(site.form())
    well(site.run(deploy()))
    assert well(site.form()).changed == ()
    assert well(site.run(deploy())).changed == ()
    with site.under_load("a new cluster"):
        site.uuid()


def test_restart_with_a_new_setting(site: Site) -> None:
    """All members use the setting afterwards, and no acknowledged commit is lost."""
    site.write(galera="      provider_options: {gcs.fc_limit: 64}\n")
    well(site.form())
    with site.under_load("a rolling restart"):
        well(site.run(rolling_restart()))
    assert well(site.run(rolling_restart())).changed == ()
    for options in site.rows("SELECT @@wsrep_provider_options").values():
        assert "gcs.fc_limit = 64" in options.split("; ")


def test_power_cuts(site: Site) -> None:
    """Clients continue without the member that took their writes. Then the others fail too, and the recovery keeps each commit."""
    uuid = site.uuid()
    # Otherwise the members would start at boot, and could form their cluster again without the recovery.
    site.everywhere("SYSTEMCTL_SKIP_SYSV=1 systemctl disable --quiet mariadb")
    with site.writing() as bank:
        wait_for_transfers(bank)
        site.lab.kill("db1")
        wait_for_transfers(bank)
        site.lab.kill("db2", "db3")
        site.lab.start(*DB)
        recovered(site)
        wait_for_transfers(bank)
    site.audited(bank)
    assert site.uuid() == uuid


def test_backup_and_restore(site: Site) -> None:
    """Deleted rows come back on all members, but only after the operator has named the cluster."""
    well(site.run(backup(storage_host=STORE)))
    (label,) = site.labels()
    transfers = site.transfers("db1")
    assert transfers
    inside(site.lab, "db1", 'mariadb -e "DELETE FROM my_test_db.transfer"')
    assert "replace_cluster" in refusal(site.run(restore(backup=label, storage_host=STORE)))
    confirmed = restore(backup=label, storage_host=STORE, replace_cluster="t")
    well(site.run(confirmed))
    assert well(site.run(confirmed)).changed == ()
    site.uuid()
    assert [site.transfers(name) for name in DB] == [transfers] * len(DB)


def test_the_second_of_a_mistake(site: Site) -> None:
    """The guide's search reads all binary logs of a member, although MariaDB keeps an index file next to each."""
    page = (ROOT / "docs/how-to/restore-table.md").read_text()
    (search,) = re.findall(r"^TZ=UTC mariadb-binlog .*?(?=^```)", page, re.MULTILINE | re.DOTALL)
    inside(site.lab, "db1", 'mariadb -e "FLUSH BINARY LOGS; DROP TABLE my_test_db.transfer"')
    assert re.search(r"^#\d{6} +[\d:]+ DROP TABLE .*transfer", inside(site.lab, "db1", search), re.MULTILINE)


def test_a_new_password(site: Site) -> None:
    """A deployment between the two steps keeps both passwords, as docs/how-to/galera.md says. Only the second step removes the old one."""
    address = site.address("db1")
    (site.folder / "password").write_text("rotated")
    well(site.run(rotate_password(user="app")))
    well(site.form())
    assert accepted(address, "rotated")
    assert accepted(address, PASSWORD)
    well(site.run(rotate_password(user="app", drop_old_password=True)))
    assert accepted(address, "rotated")
    assert not accepted(address, PASSWORD)
