"""Copies of files lose the passwords of earlier secrets, and nothing else. The scripts run on this machine."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

import pytest
from cryptography.hazmat.primitives.serialization import Encoding, NoEncryption, PrivateFormat

import nornir_stack
from nornir_stack import Chain, Secret, Stage, bind, hosts
from nornir_stack.connections.plugins import register_connections
from nornir_stack.tasks.ceph.users.derived_keys import derive_key, derive_user
from nornir_stack.tasks.keys.certificate_authority import derive_authority, new_authority, sign_certificate
from nornir_stack.tasks.keys.derived_ssh_keys import _derive_key
from nornir_stack.tasks.keys.master_secret import next_secret
from nornir_stack.tasks.openstack.services import nova
from nornir_stack.tasks.openstack.services.topology_values import derive_password
from nornir_stack.tasks.openstack.topology import get_topology
from nornir_stack.tasks.openstack.upkeep.old_passwords import MASK, list_old_passwords, mask_old_passwords, remove_private_keys
from tests.unit.cli.clouds import init_cloud
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core import Nornir

FIRST = Secret(literal="the-secret-of-this-cloud-q8Zr1mVx")
TEXT = "connection = mysql://nova:{}@db/nova\npassword = {}\nnow = {}\nby_hand = 0123456789abcdef0123456789abcdef\n"


def test_only_old_passwords_are_removed(tmp_path: Path) -> None:
    """The mode stays, and so does the target of a link. A folder may be missing."""
    second = next_secret(FIRST)
    third = next_secret(second)
    purposes = {"database nova": FIRST, "keystone nova": second, "keystone glance": third}
    passwords = [derive_password(secret, purpose).reveal() for purpose, secret in purposes.items()]
    copy, outside = tmp_path / "copies/etc/a nova.conf", tmp_path / "outside"
    copy.parent.mkdir(parents=True)
    for file in (copy, outside):
        file.write_text(TEXT.format(*passwords))
    copy.chmod(0o640)
    (copy.parent / "link").symlink_to(outside)

    register_connections()
    nr = fleet({"controller": ["c1"]}, {"c1": {"connection": "local", "openstack": {"secret": third}}})
    task = bind(mask_old_passwords, folders=(str(tmp_path / "missing"), str(tmp_path / "copies")))
    work = Chain("test", Stage("run", [task], hosts("c1")))
    assert (work.run(nr, dry_run=True).exit_code, copy.read_text()) == (3, TEXT.format(*passwords))
    report = work.run(nr)
    assert (report.exit_code, [password for password in passwords if password in report.to_json()]) == (0, [])
    assert (copy.read_text(), copy.stat().st_mode & 0o777) == (TEXT.format(MASK, MASK, passwords[2]), 0o640)
    assert (outside.read_text(), (copy.parent / "link").is_symlink()) == (TEXT.format(*passwords), True)
    assert work.run(nr).changed == ()


def cloud_with_ceph(secret: Secret) -> Nornir:
    register_connections()
    ceph = {"secret": secret, "address": "10.0.0.1", "file_size": "100G"}
    return fleet(
        {"controller": ["c1"], "ceph": ["c1"]}, {"c1": {"connection": "local", "openstack": {"secret": secret}, "ceph": ceph}}
    )


def test_old_keys_of_ceph_are_removed(tmp_path: Path) -> None:
    """Each secret has other users for the services."""
    second = next_secret(FIRST)
    lines = []
    for secret in (FIRST, second, next_secret(second)):
        nr = cloud_with_ceph(secret)
        for entity in ("mon.", "mgr.c1", "client.admin", f"client.{derive_user(nr.inventory, 'cinder')}"):
            lines.append(f"\tkey = {derive_key(nr.inventory, entity).reveal()}\n")
    keyring = tmp_path / "keyring"
    keyring.write_text("".join(lines))
    assert Chain("test", Stage("run", [bind(mask_old_passwords, folders=(str(tmp_path),))], hosts("c1"))).run(nr).ok
    assert keyring.read_text() == f"\tkey = {MASK}\n" * 8 + "".join(lines[8:])


def format_ssh_key(secret: Secret) -> str:
    return _derive_key(secret).private_bytes(Encoding.PEM, PrivateFormat.OpenSSH, NoEncryption()).decode()


def test_only_the_private_keys_of_the_library_are_removed(tmp_path: Path) -> None:
    """Keys of others stay, also next to our certificate. So does the key of a CA, which no deployment could bring back."""
    authority = derive_authority(derive_password(FIRST, "https authority"))
    own, other = (sign_certificate(authority, "c1").reveal() for _ in range(2))
    certificate = own[own.index("-----BEGIN CERTIFICATE") :]
    other_key = other[: other.index("-----BEGIN CERTIFICATE")]
    kept = {
        "ca.pem": new_authority().reveal(),
        "mixed.pem": other_key + certificate,
        "two.pem": own + other_key,
        "id_ed25519": format_ssh_key(FIRST),
    }
    removed = {"a host.pem": own, "client_key": format_ssh_key(derive_password(FIRST, "migration client key"))}
    copies = tmp_path / "copies"
    copies.mkdir()
    for name, text in (kept | removed).items():
        (copies / name).touch(0o600)
        (copies / name).write_text(text)

    nr = cloud_with_ceph(next_secret(FIRST))
    task = bind(remove_private_keys, folders=(str(tmp_path / "missing"), str(copies)))
    work = Chain("test", Stage("run", [task], hosts("c1")))
    assert (work.run(nr, dry_run=True).exit_code, (copies / "a host.pem").read_text()) == (3, own)
    assert work.run(nr).ok
    texts = {file.name: file.read_text() for file in copies.iterdir()}
    assert texts == kept | {"a host.pem": f"{MASK}\n{certificate}", "client_key": f"{MASK}\n"}
    assert work.run(nr).changed == ()


def test_all_passwords_of_the_services_are_known(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Only those that never change are left out."""
    init_cloud(tmp_path)
    inventory = nornir_stack.open(tmp_path / "inventory").inventory
    topology = get_topology(inventory)
    files = [service.configuration(topology) for service in topology.services]
    files.append(nova.compute_configuration(topology.for_compute_node("host1"), "10.0.0.1"))
    with monkeypatch.context() as patched:
        patched.setattr(Secret, "__repr__", Secret.reveal)
        written = set(re.findall(r"\b[0-9a-f]{32}\b", repr(files)))
    assert len(written) > 10

    master = tmp_path / "secrets/master"
    master.write_text(next_secret(topology.secret).reveal())
    lasting = {topology.lasting_password(purpose).reveal() for purpose in ("octavia ca", "octavia certificates")}
    assert written - list_old_passwords(inventory) <= lasting
