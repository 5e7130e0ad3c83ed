"""Commands that run a single task, as docs/how-to/disks-and-firewall.md shows them."""

from __future__ import annotations

import os
import subprocess
import sys
from typing import TYPE_CHECKING

import pytest

from tests.integration.cluster_lab import inside
from tests.integration.test_system_firewall import NFT

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_stack.lab import Lab

FAILED, PENDING = 1, 3  # exit codes


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    """One host with a disk that has a file system of others."""
    lab = boot("db1", disk_mib=512)
    inside(lab, "db1", "mkfs.ext4 -qF -L old /dev/loop[0-9]*")
    return lab


@pytest.fixture
def run(lab: Lab, tmp_path: Path) -> Callable[..., int]:
    """Return `nornir-stack run` with an inventory of this host."""
    state, address = lab.spec.state, lab.spec.host("db1").address.partition("/")[0]
    keys = f"{{known_hosts: {state}/known_hosts, client_keys: [{state}/id_ed25519]}}"
    host = f"db1:\n  hostname: {address}\n  username: root\n  connection_options: {{ssh: {{extras: {keys}}}}}\n"
    (tmp_path / "hosts.yaml").write_text(host)

    def run(*words: str) -> int:
        command = [sys.executable, "-m", "nornir_stack.cli.main", "run", *words]
        return subprocess.run(command, env={**os.environ, "NORNIR_STACK_INVENTORY": str(tmp_path)}, check=False).returncode

    return run


def test_a_data_disk_with_a_swap_file(lab: Lab, run: Callable[..., int]) -> None:
    """A disk with a file system is refused, and so is a swap file on the root disk of a container. A second run changes nothing."""
    device = inside(lab, "db1", "ls /dev/loop[0-9]*").strip()
    disk = ("system.data_disk", f"device={device}", "mount=/srv/mysql", "label=mysql")
    swap = ("system.swap_file", "size=64M", "path=/srv/mysql/swapfile")
    assert run(*disk) == FAILED
    inside(lab, "db1", f"wipefs -qa {device}; blkdiscard -f {device}")
    assert [run(*disk), run(*disk)] == [0, 0]
    assert run(*swap, "--dry-run") == PENDING
    try:
        assert [run(*swap), run(*swap)] == [0, 0]
        assert run("system.swap_file", "size=64M", "path=/swapfile") == FAILED
    finally:
        inside(lab, "db1", "swapoff /srv/mysql/swapfile")  # swap in a container belongs to the whole machine


def test_a_firewall(lab: Lab, run: Callable[..., int]) -> None:
    """The dry run shows the rules that open the ports of Galera."""
    inside(lab, "db1", f"cat > /etc/nftables.conf <<'END'\n{NFT}END\nsystemctl enable -q --now nftables")
    sources = "sources=10.0.32.23,10.0.32.24,10.0.32.25"
    assert run("system.firewall", "purpose=galera", "ports=galera", sources, "--dry-run") == PENDING
