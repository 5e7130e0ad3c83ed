"""Certificates of the library: which members get one, and when it is renewed."""

from __future__ import annotations

from datetime import timedelta
from typing import TYPE_CHECKING

import pytest

from nornir_stack import Secret
from nornir_stack.tasks.galera.settings import LIBRARY_TLS
from nornir_stack.tasks.galera.setup.certificates import ACCEPT_PLAIN, AUTHORITY, CertificateState, certificates
from nornir_stack.tasks.keys import certificate_authority as authority
from nornir_stack.tasks.keys.certificate_authority import authority_certificate, is_valid, new_authority, sign_certificate
from tests.unit.galera.model_cluster import steps

if TYPE_CHECKING:
    from tests.unit.galera.model_cluster import NewCluster

CA = new_authority()
ENCRYPTED = CertificateState(managed=True, in_use=True, authority=CA)


def test_a_new_cluster_gets_certificates(galera: NewCluster) -> None:
    """All are from one CA."""
    cluster = galera("empty", "empty")
    assert steps(cluster.succeed(certificates())) == ["encryption", "certificates"]
    assert cluster.site["db1"].files[AUTHORITY] == cluster.site["db2"].files[AUTHORITY]


def test_an_unencrypted_cluster_keeps_its_mode(galera: NewCluster) -> None:
    """Its new member gets no certificate. The report names the command that converts the cluster."""
    cluster = galera("synced A 9", "empty")
    (advice,) = cluster.succeed(certificates()).stage("encryption").decided
    assert "galera.enable_tls" in advice
    assert cluster.site.changes == []


@pytest.mark.parametrize("is_converting", [False, True])
def test_a_new_member_of_an_encrypted_cluster(galera: NewCluster, *, is_converting: bool) -> None:
    """It gets a certificate. During galera.enable_tls it first accepts unencrypted members."""
    cluster = galera("synced A 9", "empty")
    cluster.encrypt()
    files = cluster.site["db2"].files
    del files[AUTHORITY], files[LIBRARY_TLS.cert]
    if is_converting:
        cluster.site["db1"].files[ACCEPT_PLAIN] = "."
    assert cluster.succeed(certificates()).stage("encryption").decided == ()
    assert LIBRARY_TLS.cert in files
    assert (ACCEPT_PLAIN in files) is is_converting
    if is_converting:
        cluster.assert_order("db2: write accept-unencrypted", "db2: write member.pem")


def test_no_certificates_with_tls_in_the_inventory(galera: NewCluster) -> None:
    """The operator has chosen."""
    cluster = galera("empty", "empty", tls=False)
    assert cluster.succeed(certificates()).stage("encryption").decided == ()
    assert cluster.site.changes == []


def test_no_second_authority(galera: NewCluster) -> None:
    """While a member does not answer, no CA is created: this member may have one."""
    cluster = galera("empty", "gone")
    cluster.site.run(certificates())
    assert cluster.site.changes == []


def test_a_valid_certificate_is_kept(monkeypatch: pytest.MonkeyPatch) -> None:
    """A certificate is renewed if it expires within 30 days, is for another address, is from another CA, or is not readable."""
    good = sign_certificate(CA, "10.0.0.1")
    assert is_valid(good, CA, "10.0.0.1")
    assert not is_valid(good, CA, "10.0.0.2")
    assert not is_valid(good, new_authority(), "10.0.0.1")
    assert not is_valid(Secret(literal="nothing"), CA, "10.0.0.1")
    monkeypatch.setattr(authority, "VALIDITY", timedelta(days=29))
    assert not is_valid(sign_certificate(CA, "10.0.0.1"), CA, "10.0.0.1")


def test_the_key_of_the_ca_stays_secret() -> None:
    """The certificate that all users of a host may read has no key."""
    assert b"PRIVATE" not in authority_certificate(CA)
    assert "PRIVATE" not in repr(ENCRYPTED)
