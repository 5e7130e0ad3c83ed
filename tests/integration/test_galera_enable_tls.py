"""Encryption between members with certificates of the library: new clusters, running clusters, outsiders and renewals."""

from __future__ import annotations

from datetime import timedelta
from typing import TYPE_CHECKING

import pytest

from nornir_stack import Secret
from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks.galera.enable_tls import enable_tls
from nornir_stack.tasks.galera.replace_ca import replace_ca
from nornir_stack.tasks.keys import certificate_authority as authority
from tests.integration.bank import TABLES
from tests.integration.cluster_lab import DATADIR, DB, inside
from tests.integration.life import Life, refusal, well

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_stack.lab import Lab

OUTSIDER = """
cd "$(mktemp -d)" && chown mysql . && timeout 60 mariadbd --no-defaults --user=mysql --datadir="$PWD" --socket="$PWD/s" \\
    --wsrep-on=ON --binlog-format=ROW --wsrep-provider=/usr/lib/galera/libgalera_smm.so --wsrep-cluster-name=t \\
    --wsrep-cluster-address=gcomm://{other} --wsrep-node-address={own} --wsrep-sst-method=rsync \\
    --wsrep-provider-options='{tls}pc.wait_prim_timeout=PT5S' 2>&1 || true
"""


def options(cluster: Life, name: str) -> dict[str, str]:
    """Return the provider options of a running server."""
    text = inside(cluster.lab, name, "mariadb -N -e 'SELECT @@wsrep_provider_options'")
    return dict(part.strip().partition(" = ")[::2] for part in text.split(";"))


def encrypted(cluster: Life) -> bool:
    """Return whether all members encrypt, and none accepts unencrypted connections."""
    found = [options(cluster, name) for name in cluster.names]
    return all(one.get("socket.ssl") == "YES" and one.get("socket.dynamic", "NO") in {"NO", "false"} for one in found)


def presented(cluster: Life, name: str) -> str:
    """Return the serial number of the certificate that a running server presents to other members."""
    connect = f"openssl s_client -connect {cluster.address(name)}:4567 </dev/null 2>/dev/null"
    return inside(cluster.lab, name, f"{connect} | openssl x509 -noout -serial")


@pytest.fixture(scope="module")
def life(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Life:
    return Life(boot(*DB, image="db"), tmp_path_factory.mktemp("tls") / "inventory")


@pytest.fixture
def cluster(life: Life) -> Life:
    """Return a complete cluster that encrypts."""
    life.write()
    well(life.form())
    if not encrypted(life):
        well(life.run(enable_tls()))
    return life


def test_a_running_cluster_is_converted(life: Life) -> None:
    """A cluster without encryption keeps its mode in galera.deploy, which fails. galera.enable_tls converts it while clients write.

    No acknowledged transfer is lost. A second run changes nothing.
    """
    life.lab.reset(*DB)
    life.write(galera="      tls: false\n")
    well(life.form())
    life.write()
    report = life.form()
    assert "Run galera.enable_tls" in refusal(report)
    assert report.changed == ()
    inside(life.lab, "db1", f'mariadb -e "{TABLES}"')
    uuid = life.uuid()
    assert life.run(enable_tls(), dry_run=True).exit_code == 3, "a dry run shows the changes"
    with life.bank() as bank, life.watched() as watch:
        wait_for(lambda: len(bank.acked) > 20, 60, "20 transfers")
        report = well(life.run(enable_tls()))
    assert "PRIVATE KEY" not in report.to_json()
    assert watch.splits == []
    assert encrypted(life)
    assert life.uuid() == uuid
    life.audited(bank)
    assert well(life.run(enable_tls())).changed == ()
    assert well(life.form()).changed == ()


def test_rsync_encrypts(life: Life) -> None:
    """An SST by rsync is encrypted by stunnel. A second run changes nothing."""
    life.lab.reset(*DB)
    life.write(galera="      sst_method: rsync\n")
    well(life.form())
    life.uuid()
    assert "Using stunnel for SSL encryption" in inside(life.lab, "db2", "journalctl --no-pager")
    assert well(life.form()).changed == ()


def test_a_new_cluster_encrypts(life: Life) -> None:
    """A new cluster encrypts by default, also its state transfers. Who has no certificate cannot join. A second run changes nothing."""
    life.lab.reset(*DB)
    life.write()
    report = well(life.form())
    assert "PRIVATE KEY" not in report.to_json()
    life.uuid()
    assert encrypted(life)
    assert "Using stunnel for SSL encryption" in inside(life.lab, "db2", "journalctl --no-pager"), "the first SST is by rsync"

    inside(life.lab, "db2", f"systemctl stop mariadb && rm -r {DATADIR}/*")
    well(life.form())
    log = inside(life.lab, "db2", "journalctl -u mariadb --no-pager")
    assert "mariabackup SST started on joiner" in log
    assert "encrypt=3" in log or "Using openssl based encryption" in log, log
    assert well(life.form()).changed == ()
    assert (
        inside(life.lab, "db1", "stat -c '%a %U %G' /etc/nornir-stack/galera/*")
        == "600 root root\n644 root root\n640 root mysql\n"
    )


@pytest.mark.parametrize("files", ["", "/etc/foreign.pem"], ids=["no certificate", "foreign CA"])
def test_an_outsider_cannot_join(cluster: Life, files: str) -> None:
    """The members refuse a server that does not encrypt, and one whose certificate is from another CA."""
    (cluster.lab.hosts["db3"].root / "etc/foreign.pem").write_text(authority.new_authority().reveal())
    tls = "".join(f"socket.ssl_{name}={files};" for name in ("ca", "cert", "key")) if files else ""
    inside(cluster.lab, "db3", "systemctl stop mariadb")
    log = inside(cluster.lab, "db3", OUTSIDER.format(other=cluster.address("db1"), own=cluster.address("db3"), tls=tls))
    assert "failed to reach primary view" in log or "failed to open gcomm backend connection" in log, log
    assert cluster.says("db1", "wsrep_cluster_size") == "2"
    inside(cluster.lab, "db3", "systemctl start mariadb")
    cluster.uuid()


def test_the_ca_is_replaced_while_clients_write(cluster: Life) -> None:
    """Afterwards no member accepts a certificate of the old CA, and an SST works."""
    thief = cluster.lab.hosts["db3"].root / "etc/old-member.pem"
    thief.write_text((cluster.lab.hosts["db3"].root / "etc/nornir-stack/galera/member.pem").read_text())

    def list_refusing() -> list[str]:
        connect = "sleep 2 | openssl s_client -cert /etc/old-member.pem -connect {}:4567 2>&1 | grep -a alert || true"
        return [name for name in DB if inside(cluster.lab, "db3", connect.format(cluster.address(name)))]

    assert list_refusing() == []
    inside(cluster.lab, "db1", f'mariadb -e "{TABLES}"')
    uuid = cluster.uuid()
    with cluster.bank() as bank, cluster.watched() as watch:
        wait_for(lambda: len(bank.acked) > 20, 60, "20 transfers")
        report = well(cluster.run(replace_ca()))
    assert "PRIVATE KEY" not in report.to_json()
    assert (watch.splits, cluster.uuid()) == ([], uuid)
    cluster.audited(bank)
    assert list_refusing() == list(DB)
    assert well(cluster.form()).changed == ()
    inside(cluster.lab, "db2", f"systemctl stop mariadb && rm -r {DATADIR}/*")
    well(cluster.form())


def test_a_certificate_is_renewed_without_restart(cluster: Life, monkeypatch: pytest.MonkeyPatch) -> None:
    """A certificate that expires soon is replaced, and the running server presents the new one."""
    path = cluster.lab.hosts["db2"].root / "etc/nornir-stack/galera/member.pem"
    with monkeypatch.context() as patch:
        patch.setattr(authority, "VALIDITY", timedelta(days=10))
        ca = Secret(literal=path.with_name("ca.key").read_text())
        path.write_text(authority.sign_certificate(ca, cluster.address("db2")).reveal())
    before = cluster.started(), presented(cluster, "db2")
    report = well(cluster.form())
    assert report.changed
    assert all(" db2: " in change for change in report.changed), report.changed
    assert cluster.started() == before[0]
    assert presented(cluster, "db2") != before[1]
    assert presented(cluster, "db2") == inside(
        cluster.lab, "db2", "openssl x509 -noout -serial -in /etc/nornir-stack/galera/member.pem"
    )
    assert well(cluster.form()).changed == ()
    cluster.uuid()
