from __future__ import annotations

import getpass
import subprocess
from importlib import import_module
from typing import TYPE_CHECKING

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_stack.chains.chain import Chain
from nornir_stack.errors import UsageError
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.selection.selectors import all_hosts
from nornir_stack.settings import Line
from nornir_stack.tasks.keys.public_keys import find_public_key
from nornir_stack.tasks.system.people.authorized_keys import _PROBE, active_keys, authorized_keys, key_files, merge_keys
from tests.unit.readers import accepted

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core import Nornir

ONE = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ7Rk3bKZ0qgYkWwC1r3K3x0b8c5m2nq9p0QwErTyUiO"
TWO = (
    "ecdsa-sha2-nistp256 AAAAE2VjZHNhLXNoYTItbmlzdHAyNTYAAAAIbmlzdHAyNTYAAABBBF+lj3c36y9DLiYbsT"
    "3sfVQQTPVhjv/Y6OQmFFUCNSloFr1OkXZPdKcsPEWVcwgBW1u/V5TlzDC3hBF7rCz4oCM="
)


def test_merge_keys() -> None:
    """A key gets the new options and comment, in its old place. A second run changes nothing."""
    lines = ["# mine", f'from="10.0.0.1" {ONE} old', "", f"{TWO} else", f"{ONE} twice"]
    once = merge_keys(lines, [f"{ONE} new"], exclusive=False)
    assert once == ["# mine", f"{ONE} new", "", f"{TWO} else"]
    assert merge_keys(once, [f"{ONE} new"], exclusive=False) == once
    assert merge_keys(lines, [f"{ONE} new"], exclusive=True) == ["# mine", f"{ONE} new", ""]


@pytest.mark.parametrize("key", ["", "hello", "ssh-rsa short", f"{ONE} a\n{TWO} b", "-----BEGIN OPENSSH PRIVATE KEY-----"])
def test_invalid_keys(key: str) -> None:
    """A private key is refused too."""
    with pytest.raises(UsageError, match="is not a public key"):
        merge_keys([], [key], exclusive=False)


@pytest.mark.parametrize(
    ("option", "files"),
    [
        ("", ["/home/ops/.ssh/authorized_keys"]),
        (".ssh/authorized_keys .ssh/authorized_keys2", ["/home/ops/.ssh/authorized_keys", "/home/ops/.ssh/authorized_keys2"]),
        ("/etc/ssh/keys/%u %h/100%%", ["/etc/ssh/keys/ops", "/home/ops/100%"]),
    ],
)
def test_sshd_decides_where_keys_are(option: str, files: list[str]) -> None:
    """Hardened hosts have the keys below /etc. Keys in another file could not log in."""
    assert key_files(option, "ops", "/home/ops") == files


@given(key=st.sampled_from([ONE, TWO]), end=st.integers(20), comment=accepted(Line))
def test_sshd_reads_the_keys_that_are_accepted(
    tmp_path_factory: pytest.TempPathFactory, key: str, end: int, comment: str
) -> None:
    """sshd ignores a key whose end was not copied. With exclusive=yes, nobody could log in."""
    line = f"{key[:end]} {comment}"
    assert (find_public_key(line) is not None) == (end >= len(key))
    path = tmp_path_factory.getbasetemp() / "keys"
    path.write_text(f"{line}\n")
    done = subprocess.run(["ssh-keygen", "-l", "-f", str(path)], capture_output=True, check=False)
    assert (done.returncode == 0) == (find_public_key(line) is not None)


def test_one_key_with_different_options() -> None:
    """Each line allows another login, so both are written.

    Source: https://github.com/ansible/ansible/issues/56894
    """
    keys = [f'from="10.0.0.1" {ONE}', f'from="10.0.0.2",no-pty {ONE}']
    assert merge_keys([], keys, exclusive=False) == keys
    assert merge_keys(keys, [*keys, *keys], exclusive=True) == keys


@pytest.mark.parametrize(("mode", "strict", "refused"), [(0o777, "yes", True), (0o777, "no", False), (0o755, "yes", False)])
def test_a_home_that_sshd_rejects(
    nr: Nornir, tmp_path: Path, monkeypatch: pytest.MonkeyPatch, *, mode: int, strict: str, refused: bool
) -> None:
    """The key could not log in, so the task must not report success.

    Source: https://github.com/truenas/middleware/pull/19652
    """
    home = tmp_path / "home"
    home.mkdir()
    home.chmod(mode)
    stubs = f"getent() {{ echo u:x:1:1::{home}:/bin/sh; }}; sshd() {{ echo strictmodes {strict}; }}\n"
    monkeypatch.setattr(import_module(authorized_keys.__module__), "_PROBE", stubs + _PROBE)
    add = bind(authorized_keys, user=getpass.getuser(), keys=[ONE])
    report = Chain("trial", Stage("keys", [add], all_hosts)).run(nr, dry_run=True)
    assert ("(StrictModes)" in report.stage("keys").host("one").error) == refused


def test_a_key_in_a_comment_cannot_log_in() -> None:
    """The result of the task does not list it.

    Source: https://github.com/proftpd/proftpd/issues/1904
    """
    assert active_keys([f"# {ONE}", "", TWO]) == (TWO,)
