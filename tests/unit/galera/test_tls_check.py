"""Certificates that prevent a member from joining. The script also reads real certificates that openssl made."""

from __future__ import annotations

import subprocess
from dataclasses import replace
from typing import TYPE_CHECKING

import pytest

from nornir_stack.reports.survey import Survey
from nornir_stack.tasks.galera.check_tls import (
    READ_CERTIFICATE,
    Certificate,
    TlsState,
    expiring_certificates,
    is_encrypted,
    parse_certificate,
    tls_problems,
)

if TYPE_CHECKING:
    from pathlib import Path

NOW, YEAR = 1_800_000_000, 365 * 86400
GOOD = Certificate("10.0.0.1", NOW - YEAR, NOW + YEAR, "AA:AA", matches_key=True)
PLAIN = TlsState("10.0.0.1")
TLS = TlsState("10.0.0.1", "mariabackup", tls=True, now=NOW, certificate=GOOD, authorities=("AA:AA",))


def seen(**members: TlsState) -> Survey[TlsState]:
    return Survey(members, {}, tuple(members))


def other(number: int, **words: object) -> TlsState:
    """Create a healthy member with its own address. `words` change it or its certificate."""
    address = f"10.0.0.{number}"
    mine = {name: value for name, value in words.items() if name in Certificate.__dataclass_fields__}
    rest = {name: value for name, value in words.items() if name not in mine}
    certificate = replace(GOOD, common_name=address, **mine) if "common_name" not in mine else replace(GOOD, **mine)  # type: ignore[arg-type]
    return replace(TLS, address=address, certificate=certificate, **rest)  # type: ignore[arg-type]


def test_compatible_members() -> None:
    """There is no problem if all members have the same CA, or if no member has a certificate."""
    assert tls_problems(seen(db1=TLS, db2=other(2), db3=other(3))) == []
    assert tls_problems(seen(db1=PLAIN, db2=PLAIN)) == []


@pytest.mark.parametrize(
    ("db2", "part"),
    [
        (other(2, absent=("/tls/ca.pem",)), "db2: /tls/ca.pem does not exist"),
        (other(2, unreadable=("/tls/key.pem",)), "the user mysql cannot read /tls/key.pem"),
        (replace(other(2), certificate=None), "openssl cannot read the certificate"),
        (other(2, matches_key=False), "the private key does not belong to the certificate"),
        (other(2, issuer=""), "no CA in the member's CA file signed its certificate"),
        (other(2, begins=NOW + 3 * 86400), "the certificate is valid only in 3 days"),
        (other(2, ends=NOW), "the certificate expired 1 minute ago"),
        (other(2, common_name="db2.example"), "common name is db2.example. It must be the member's address 10.0.0.2"),
        (other(2, common_name=""), "common name is empty"),
        (other(2, issuer="BB:BB", authorities=("BB:BB",)), "db1 and db3 cannot verify its certificate"),
        (replace(PLAIN, address="10.0.0.2"), "encrypted on db1 and db3, but not on db2"),
        (replace(PLAIN, address="10.0.0.2", encrypts_by_itself="pxc_encrypt"), "set galera.server_options.pxc_encrypt to OFF"),
    ],
)
def test_conflicts(db2: TlsState, part: str) -> None:
    """Each problem names the member."""
    assert part in " ".join(tls_problems(seen(db1=TLS, db2=db2, db3=other(3))))


@pytest.mark.parametrize(
    ("encrypted", "tls", "accepts_plain", "part"),
    [
        (True, True, False, ""),
        (False, False, False, ""),
        (True, False, False, "Set galera.tls to the files"),
        (False, True, False, "Run galera.enable_tls"),
        (False, True, True, ""),
    ],
)
def test_a_restart_must_not_change_the_mode(encrypted: bool, tls: bool, accepts_plain: bool, part: str) -> None:
    """A running member whose next start would encrypt, or would not encrypt any more, could not join the others."""
    one = replace(PLAIN, encrypted=encrypted, tls=tls, managed=True, accepts_plain=accepts_plain)
    problems = " ".join(tls_problems(seen(db1=one, db2=one)))
    assert part in problems
    assert bool(part) == bool(problems)


def test_another_common_name_does_not_matter_to_rsync() -> None:
    """Only the socat of mariabackup compares the common name."""
    assert tls_problems(seen(db1=replace(TLS, sst_method="rsync"), db2=other(2, sst_method="rsync", common_name="db2"))) == []


def test_a_bundle_of_old_and_new() -> None:
    """While the CA changes, a CA file with both CAs accepts all members."""
    both = ("AA:AA", "BB:BB")
    members = seen(db1=replace(TLS, authorities=both), db2=other(2, issuer="BB:BB", authorities=both))
    assert tls_problems(members) == []


def test_a_running_cluster_without_tls() -> None:
    """The running state counts, not the inventory. With socket.dynamic both kinds of members can join."""
    runs = replace(TLS, encrypted=False)
    assert "running: db1" in " ".join(tls_problems(seen(db1=runs, db2=other(2))))
    assert tls_problems(seen(db1=replace(runs, dynamic=True), db2=other(2))) == []
    assert tls_problems(seen(db1=replace(TLS, encrypted=True), db2=other(2))) == []


def test_certificates_that_end_soon() -> None:
    """A certificate that expires soon is only a warning."""
    assert expiring_certificates(seen(db1=TLS, db2=other(2, ends=NOW + 3 * 86400))) == [
        "db2: the certificate expires in 3 days. Renew it."
    ]


@pytest.mark.parametrize(
    ("options", "encrypted"),
    [
        ("base_port = 4567; socket.ssl = YES; socket.ssl_cert = /tls/c.pem; ", True),
        ("socket.checksum = 2; socket.ssl_cert = /tls/c.pem; ", True),
        ("socket.ssl = NO; socket.ssl_cert = /tls/c.pem; ", False),
        ("base_port = 4567; socket.checksum = 2; ", False),
        ("socket.ssl = no; socket.ssl_cert = ; ", False),
    ],
)
def test_encryption_of_a_running_server(options: str, *, encrypted: bool) -> None:
    """With a certificate, socket.ssl is on by default."""
    assert is_encrypted(options) is encrypted


def openssl(*words: object) -> str:
    return subprocess.run(["openssl", *map(str, words)], check=True, capture_output=True, text=True).stdout


def authority(folder: Path, name: str) -> None:
    new = ("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-days", "30")
    openssl(*new, "-subj", f"/CN={name}", "-keyout", folder / f"{name}.key", "-out", folder / f"{name}.pem")


def certify(folder: Path, name: str, by: str, subject: str) -> None:
    new = ("req", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes", "-subj", subject)
    openssl(*new, "-keyout", folder / f"{name}.key", "-out", folder / f"{name}.csr")
    sign = ("x509", "-req", "-days", "30", "-CA", folder / f"{by}.pem", "-CAkey", folder / f"{by}.key", "-CAcreateserial")
    openssl(*sign, "-in", folder / f"{name}.csr", "-out", folder / f"{name}.pem")


def test_real_certificates(tmp_path: Path) -> None:
    """The script reads the common name and the dates.

    It finds the CA of the certificate in a bundle, and checks the private key.
    """
    for name in ("one", "two"):
        authority(tmp_path, name)
    certify(tmp_path, "db1", "two", "/O=shop/CN=10.0.0.1")
    bundle = tmp_path / "bundle.pem"
    bundle.write_text("old\n" + (tmp_path / "one.pem").read_text() + "new\n" + (tmp_path / "two.pem").read_text())

    def look(ca: Path, key: str) -> TlsState:
        argv = ["sh", "-c", READ_CERTIFICATE, "sh", str(ca), str(tmp_path / "db1.pem"), str(tmp_path / key)]
        return parse_certificate(
            subprocess.run(argv, check=True, capture_output=True, text=True).stdout, TlsState("10.0.0.1", tls=True)
        )

    found = look(bundle, "db1.key")
    assert found.certificate is not None
    assert (found.certificate.common_name, found.certificate.matches_key, len(found.authorities)) == ("10.0.0.1", True, 2)
    assert found.certificate.issuer == found.authorities[1]
    assert found.certificate.ends - found.certificate.begins == 30 * 86400
    assert tls_problems(seen(db1=replace(found, unreadable=()))) == []
    foreign = look(tmp_path / "one.pem", "two.key")
    assert foreign.certificate is not None
    assert (foreign.certificate.issuer, foreign.certificate.matches_key) == ("", False)
    assert look(tmp_path / "none.pem", "db1.key").absent == (str(tmp_path / "none.pem"),)
