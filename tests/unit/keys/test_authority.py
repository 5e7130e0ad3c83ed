"""Certificates that strict clients accept."""

from __future__ import annotations

import ssl
from typing import TYPE_CHECKING

import pytest

from nornir_stack import Secret
from nornir_stack.tasks.keys.certificate_authority import authority_certificate, derive_authority, is_valid, sign_certificate

if TYPE_CHECKING:
    from pathlib import Path

SECRET = Secret(literal="the-clouds-secret")
CA = derive_authority(SECRET)


def handshake(folder: Path, pem: Secret, ca: Secret, name: str) -> None:
    """Connect a client that trusts `ca` to a server with this certificate. Raise ssl.SSLError if the client refuses."""
    (folder / "server.pem").write_text(pem.reveal())
    server_side, client_side = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER), ssl.create_default_context()
    server_side.load_cert_chain(folder / "server.pem")
    client_side.load_verify_locations(cadata=authority_certificate(ca).decode())
    client_side.verify_flags |= ssl.VERIFY_X509_STRICT  # the default since Python 3.13
    there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
    client = client_side.wrap_bio(back, there, server_hostname=name)
    server = server_side.wrap_bio(there, back, server_side=True)
    for _ in range(2):
        for one in (client, server):
            try:
                one.do_handshake()
            except ssl.SSLWantReadError:
                continue


def test_strict_clients_accept_the_certificate(tmp_path: Path) -> None:
    """They accept it for all its names, and not for others. The CA may have been derived again since."""
    pem = sign_certificate(CA, "cloud.example.net", "10.0.0.11", for_browsers=True)
    for name in ("cloud.example.net", "10.0.0.11"):
        handshake(tmp_path, pem, derive_authority(SECRET), name)
    with pytest.raises(ssl.SSLCertVerificationError, match="Hostname mismatch"):
        handshake(tmp_path, pem, CA, "www.example.net")
    with pytest.raises(ssl.SSLCertVerificationError):
        handshake(tmp_path, pem, derive_authority(Secret(literal="another-secret")), "cloud.example.net")


def test_a_new_name_needs_a_new_certificate() -> None:
    """A certificate is current if it has all names of the host."""
    pem = sign_certificate(CA, "cloud.example.net", "10.0.0.11", for_browsers=True)
    assert is_valid(pem, derive_authority(SECRET), "cloud.example.net", "10.0.0.11")
    assert not is_valid(pem, CA, "cloud.example.net", "10.0.0.12")
