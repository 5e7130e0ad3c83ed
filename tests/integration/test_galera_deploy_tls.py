"""A cluster with encrypted replication, and SSTs by mariabackup."""

from __future__ import annotations

import subprocess
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.execution.host_runner import survey
from nornir_stack.tasks.galera.deploy import deploy
from nornir_stack.tasks.galera.member.declared import DB
from nornir_stack.tasks.galera.member.observe import member_status
from nornir_stack.tasks.galera.planning.health import deployment_problems
from nornir_stack.tasks.galera.recover import recover
from nornir_stack.tasks.galera.rolling_restart import rolling_restart
from tests.integration.cluster_lab import DATADIR, inside
from tests.integration.conftest import nornir

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_stack.lab import Lab

NAMES = ["tls1", "tls2"]


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Lab:
    lab = boot(*NAMES, image="db")
    folder = tmp_path_factory.mktemp("ca")
    ca = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "30"]
    openssl(*ca, "-subj", "/CN=test ca", "-keyout", folder / "ca.key", "-out", folder / "ca.pem")
    for name in NAMES:
        certify(folder, name, lab.spec.host(name).address.partition("/")[0])
        into = lab.hosts[name].root / "etc/mysql/tls"
        into.mkdir()
        for path in (folder / "ca.pem", folder / f"{name}.pem", folder / f"{name}.key"):
            (into / path.name.replace(name, "node")).write_bytes(path.read_bytes())
        assert lab.enter(name, "chown", "-R", "mysql:mysql", "/etc/mysql/tls").returncode == 0
    return lab


def openssl(*words: object) -> None:
    subprocess.run([str(word) for word in words], check=True, capture_output=True)


def certify(folder: Path, name: str, address: str, *, days: int = 30) -> None:
    """Create a certificate whose common name is the member's address. socat compares the name with the address of the SST."""
    request = ["openssl", "req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes"]
    openssl(*request, "-subj", f"/CN={address}", "-keyout", folder / f"{name}.key", "-out", folder / f"{name}.csr")
    sign = [
        "openssl",
        "x509",
        "-req",
        "-days",
        str(days),
        "-CA",
        folder / "ca.pem",
        "-CAkey",
        folder / "ca.key",
        "-CAcreateserial",
    ]
    openssl(*sign, "-in", folder / f"{name}.csr", "-out", folder / f"{name}.pem")


def settings(lab: Lab) -> dict[str, Any]:
    galera: dict[str, Any] = {
        "cluster_name": "tls",
        "buffer_pool_size": "128M",
        "log_file_size": "48M",
        "gcache_size": "32M",
        "tls": {"ca": "/etc/mysql/tls/ca.pem", "cert": "/etc/mysql/tls/node.pem", "private_key": "/etc/mysql/tls/node.key"},
    }
    return {"db": {"galera": galera}, "defaults": {"networks": {"data": {"cidr": str(lab.spec.network)}}}}


def test_members_with_certificates_form_one_cluster(lab: Lab) -> None:
    """With `tls`, the members replicate through TLS and use mariabackup after the first SST. A second run changes nothing."""
    with nornir(lab, {"db": NAMES}, settings(lab)) as nr:
        report = deploy().run(nr)
        assert report.ok, report.to_json() + "".join(lab.enter(name, "journalctl", "--no-pager").stdout for name in NAMES)
        assert deployment_problems(survey(nr, member_status, DB)) == []
        assert "Using stunnel for SSL encryption" in inside(lab, "tls2", "journalctl --no-pager")

        inside(lab, "tls2", f"systemctl stop mariadb && rm -r {DATADIR}/*")
        assert deploy().run(nr).ok
        log = lab.enter("tls2", "journalctl", "-u", "mariadb", "--no-pager").stdout
        assert "listening at ssl://" in log
        assert "mariabackup SST started on joiner" in log
        assert "transfer-password" not in report.to_json()
        assert deploy().run(nr).changed == ()


def test_certificates_that_shut_a_member_out(lab: Lab, tmp_path: Path) -> None:
    """A certificate of another CA, with a wrong name, or expired: deploy, recover and rolling_restart report it.

    None of them changes anything.
    """
    ca = ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "30"]
    openssl(*ca, "-subj", "/CN=another ca", "-keyout", tmp_path / "ca.key", "-out", tmp_path / "ca.pem")
    certify(tmp_path, "tls2", "10.0.0.1", days=0)
    into = lab.hosts["tls2"].root / "etc/mysql/tls"
    names = {"ca.pem": "ca.pem", "node.pem": "tls2.pem", "node.key": "tls2.key"}
    good = {name: (into / name).read_bytes() for name in names}
    try:
        for name, new in names.items():
            (into / name).write_bytes((tmp_path / new).read_bytes())
        with nornir(lab, {"db": NAMES}, settings(lab)) as nr:
            reports = [chain.run(nr) for chain in (deploy(), recover(), rolling_restart(members=["tls1"]))]
    finally:
        for name, content in good.items():
            (into / name).write_bytes(content)
    for report in reports:
        said = " ".join(problem for stage in report.stages for problem in stage.problems)
        assert report.changed == ()
        assert "tls2: tls1 cannot verify its certificate" in said
        assert "tls2: the certificate expired" in said
        assert "tls2: the certificate's common name is 10.0.0.1. It must be the member's address" in said
