"""Reading and writing files on a host, with a real `sh` on this machine."""

from __future__ import annotations

import os
import stat
import struct
import subprocess
from pathlib import Path
from typing import TYPE_CHECKING

import pytest
from hypothesis import given
from hypothesis import strategies as st

from nornir_stack.errors import UsageError
from nornir_stack.remote_files.diffs import unified_diff
from nornir_stack.remote_files.shell import file_commands
from nornir_stack.remote_files.states import LINK, FileState, has_other_attributes, with_attributes
from nornir_stack.secret import reveal

if TYPE_CHECKING:
    from nornir_stack.commands import Command


def run(command: Command) -> subprocess.CompletedProcess[bytes]:
    return subprocess.run(command.argv, input=reveal(command.stdin), capture_output=True, check=False)


def read(path: Path) -> FileState:
    now = file_commands.parse_state(run(file_commands.read_command(str(path))).stdout)
    assert now is not None
    return now


def write(path: Path, content: bytes, *, mode: str = "") -> subprocess.CompletedProcess[bytes]:
    now = file_commands.parse_state(run(file_commands.read_command(str(path))).stdout)
    return run(file_commands.write_command(str(path), content, mode=mode, now=now))


def test_look_gives_content_mode_and_owner(tmp_path: Path) -> None:
    """The result has the exact bytes, the mode and the path, also for an unusual name."""
    path = tmp_path / "odd |name"
    path.write_bytes(b"\x00a\r\n|b\xff")
    path.chmod(0o640)
    now = file_commands.parse_state(run(file_commands.read_command(str(path))).stdout)
    assert now is not None
    assert (now.content, now.mode, now.path) == (b"\x00a\r\n|b\xff", "640", str(path))


def test_look_at_nothing_and_at_a_folder(tmp_path: Path) -> None:
    """A missing file gives None. A broken link and a directory have no content."""
    assert file_commands.parse_state(run(file_commands.read_command(str(tmp_path / "absent"))).stdout) is None
    for number, target in enumerate((tmp_path / "absent", tmp_path / "no" / "folder", tmp_path / "link2")):
        (tmp_path / f"link{number}").symlink_to(target)
        link = file_commands.parse_state(run(file_commands.read_command(str(tmp_path / f"link{number}"))).stdout)
        assert link is not None
        assert (link.kind, link.content, link.link) == (LINK, None, True)
    folder = file_commands.parse_state(run(file_commands.read_command(str(tmp_path))).stdout)
    assert folder is not None
    assert (folder.kind, folder.content) == ("directory", None)


def test_write_follows_a_link_and_the_link_stays(tmp_path: Path) -> None:
    """The target of the link gets the new content and keeps its mode."""
    target = tmp_path / "real" / "ml2.ini"
    target.parent.mkdir()
    target.write_text("old")
    target.chmod(0o640)
    link = tmp_path / "plugin.ini"
    link.symlink_to(target)
    assert write(link, b"new").returncode == 0
    assert link.is_symlink()
    assert target.read_bytes() == b"new"
    assert stat.S_IMODE(target.stat().st_mode) == 0o640


def test_new_files_are_0644_and_leave_no_temporary_file(tmp_path: Path) -> None:
    """The mode of a new file is 0644 by default. The temporary file is removed."""
    write(tmp_path / "a", b"x")
    write(tmp_path / "b", b"y", mode="0600")
    assert {path.name: stat.S_IMODE(path.stat().st_mode) for path in tmp_path.iterdir()} == {"a": 0o644, "b": 0o600}


def test_a_copy_has_the_mode_of_the_file_in_a_folder_for_root(tmp_path: Path) -> None:
    """The copy is as private as the file, because it may contain secrets."""
    path = tmp_path / "a"
    path.write_text("old")
    path.chmod(0o640)
    now = read(path)
    assert write(path, b"new").returncode == 0
    copy = Path(now.copy)
    assert (copy.read_text(), stat.S_IMODE(copy.stat().st_mode)) == ("old", 0o640)
    assert {stat.S_IMODE(folder.stat().st_mode) for folder in (copy.parent, copy.parents[1])} == {0o700}


def test_no_copy_means_no_change(tmp_path: Path) -> None:
    """If the copy of the old file fails, for example on a full disk, the file does not change."""
    path = tmp_path / "a"
    path.write_text("precious")
    Path(read(path).store).mkdir(parents=True, exist_ok=True)
    (Path(read(path).store) / "replaced").write_text("not a folder")
    assert write(path, b"new").returncode != 0
    assert path.read_text() == "precious"


@pytest.mark.heavy
def test_full_disk_leaves_the_old_file(tmp_path: Path) -> None:
    """On a full file system the old file stays complete, and the error names the reason."""
    mount = tmp_path / "small"
    mount.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=64k", "tmpfs", mount], check=True)
    try:
        (mount / "a").write_text("precious")
        done = write(mount / "a", b"x" * 200_000)
        assert done.returncode != 0
        assert b"No space left" in done.stderr
        assert [p.name for p in mount.iterdir()] == ["a"]
        assert (mount / "a").read_text() == "precious"
    finally:
        subprocess.run(["umount", mount], check=True)


def test_missing_folder_is_a_sentence(tmp_path: Path) -> None:
    """The error says that the folder does not exist."""
    done = write(tmp_path / "no" / "such" / "file", b"x")
    assert done.returncode != 0
    assert b"does not exist" in done.stderr


def test_relative_paths_are_refused() -> None:
    """The meaning of a relative path would depend on the current directory of the shell."""
    with pytest.raises(UsageError, match="absolute"):
        file_commands.read_command("etc/passwd")


@given(st.text(), st.text())
def test_a_diff_is_empty_only_for_equal_content(old: str, new: str) -> None:
    """Different contents always have a diff."""
    a, b = old.encode("utf-8", "surrogatepass"), new.encode("utf-8", "surrogatepass")
    assert (unified_diff("/x", a, b) == "") == (a == b)


@pytest.mark.parametrize(
    ("mode", "owner", "differs"),
    [
        ("", "", False),
        ("0644", "root", False),
        ("644", "root:root", False),
        ("0600", "", True),
        ("", "mysql", True),
        ("", "root:adm", True),
    ],
)
def test_attributes(mode: str, owner: str, differs: bool) -> None:
    """Modes are compared as numbers. An empty mode or owner accepts any value."""
    now = FileState("/x", "regular file", "644", "root", "root", 0, b"")
    assert has_other_attributes(now, mode=mode, owner=owner) is differs


def test_new_content_is_never_readable_by_more_than_may_read_the_file(tmp_path: Path) -> None:
    """While a secret replaces public content, the temporary file never has the old, wider mode."""
    path, seen = tmp_path / "app.conf", tmp_path / "seen"
    path.write_text("public")
    path.chmod(0o644)
    for program in ("chown", "chmod", "sync", "mv"):
        spy = tmp_path / "bin" / program
        spy.parent.mkdir(exist_ok=True)
        spy.write_text(f'#!/bin/sh\nstat -c %a {tmp_path}/.nornir-stack.* >>{seen} 2>/dev/null\nexec /bin/{program} "$@"\n')
        spy.chmod(0o755)
    command = file_commands.write_command(str(path), b"secret", mode="0600")
    with_spies = {**os.environ, "PATH": f"{tmp_path}/bin:{os.environ['PATH']}"}
    subprocess.run(command.argv, input=b"secret", check=True, env=with_spies)
    assert set(seen.read_text().split()) == {"600"}
    assert (path.read_text(), stat.S_IMODE(path.stat().st_mode)) == ("secret", 0o600)


@pytest.mark.parametrize("mode", ["", "0640"])
def test_a_file_keeps_its_acl(tmp_path: Path, mode: str) -> None:
    """User 33 can still read the file, and the group still cannot.

    Source: https://github.com/ansible/ansible/pull/82818
    """
    path, name = tmp_path / "app.conf", "system.posix_acl_access"
    path.write_text("old")
    entries = [(1, 6, -1), (2, 4, 33), (4, 0, -1), (16, 4, -1), (32, 0, -1)]  # owner, user 33, group, mask, others
    acl = struct.pack("<I", 2) + b"".join(struct.pack("<HHi", *entry) for entry in entries)
    os.setxattr(path, name, acl)
    assert write(path, b"new", mode=mode).returncode == 0
    assert (path.read_text(), os.getxattr(path, name)) == ("new", acl)


@pytest.mark.heavy
def test_a_mounted_file_is_named(tmp_path: Path) -> None:
    """Containers mount /etc/hosts. A rename cannot replace such a file, and mv only says that it is busy.

    Source: https://github.com/bertvv/ansible-role-hosts/issues/9
    """
    path = tmp_path / "hosts"
    path.write_text("old")
    mounted = ["unshare", "-m", "sh", "-c", 'mount --bind "$0" "$0" && exec "$@"', str(path)]
    done = subprocess.run(
        [*mounted, *file_commands.write_command(str(path), b"new").argv], input=b"new", capture_output=True, check=False
    )
    assert (done.returncode, b"is a mount point" in done.stderr, path.read_text()) == (1, True, "old")


@pytest.mark.heavy
def test_an_immutable_file_is_named(tmp_path: Path) -> None:
    """An operator protected the file. mv only says that the operation is not permitted.

    Source: https://github.com/vmware/open-vm-tools/issues/408
    """
    path = tmp_path / "resolv.conf"
    path.write_text("old")
    subprocess.run(["chattr", "+i", str(path)], check=True)
    try:
        assert b"is immutable" in write(path, b"new").stderr
    finally:
        subprocess.run(["chattr", "-i", str(path)], check=True)


def test_an_owner_can_be_a_number(tmp_path: Path) -> None:
    """Otherwise each run would set the owner again.

    Source: https://github.com/ansible/ansible/issues/63224
    """
    now, ids = read(tmp_path), f"{tmp_path.stat().st_uid}:{tmp_path.stat().st_gid}"
    assert not has_other_attributes(now, mode="", owner=ids)
    assert has_other_attributes(now, mode="", owner="54321")
    assert has_other_attributes(with_attributes(now, mode="", owner="other"), mode="", owner=ids)
