"""Host keys of new VMs in known_hosts."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

from nornir_stack.tasks.keys.known_hosts import _replace_file, generate_host_key, known_hosts_name, with_key

if TYPE_CHECKING:
    from pathlib import Path


def test_new_host_key_replaces_the_old_one() -> None:
    """Shared lines keep their other hosts. Hashed lines and comments stay."""
    lines = ["# ours", "vm1,vm2 ssh-ed25519 OLD", "|1|abc= ssh-rsa X", "@cert-authority *.net ssh-rsa CA"]
    new = with_key(lines, "vm1", "ssh-ed25519 NEW")
    assert new == ["# ours", "vm2 ssh-ed25519 OLD", *lines[2:], "vm1 ssh-ed25519 NEW"]
    assert with_key(new, "vm1", "ssh-ed25519 NEW") == new
    assert (known_hosts_name("vm1", None), known_hosts_name("vm1", 2222)) == ("vm1", "[vm1]:2222")


def test_many_keys_can_be_added_together(tmp_path: Path) -> None:
    """No key is lost. The file keeps its mode and its symbolic link."""
    known = tmp_path / "real"
    known.write_text("other ssh-rsa X\n")
    known.chmod(0o600)
    (tmp_path / "known_hosts").symlink_to(known)
    with ThreadPoolExecutor(8) as pool:
        list(pool.map(lambda i: _replace_file(tmp_path / "known_hosts", f"vm{i}", "ssh-ed25519 K"), range(24)))
    lines = known.read_text().splitlines()
    assert sorted(lines) == sorted(["other ssh-rsa X", *(f"vm{i} ssh-ed25519 K" for i in range(24))])
    assert known.stat().st_mode & 0o777 == 0o600
    assert sorted(each.name for each in tmp_path.iterdir()) == ["known_hosts", "real"]


def test_private_key_is_secret() -> None:
    """The new key has OpenSSH's format, and repr() does not show it."""
    private, public = generate_host_key()
    assert private.reveal().startswith("-----BEGIN OPENSSH PRIVATE KEY-----")
    assert "OPENSSH" not in repr(private)
    assert public.startswith("ssh-ed25519 AAAA")
