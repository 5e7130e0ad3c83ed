"""At boot, a compute node waits for the storage hosts of its volumes. The script connects to real sockets."""

from __future__ import annotations

import socket
import subprocess
from typing import TYPE_CHECKING

import pytest

from nornir_stack.tasks.openstack.nova.nodes.wait_for_volumes import _SCRIPT
from tests.unit.script_shell import Shell

if TYPE_CHECKING:
    from pathlib import Path

VOLUME = "iqn.2010-10.org.openstack:volume-1"


def test_it_ends_when_the_storage_host_listens(tmp_path: Path) -> None:
    """The records are as iscsiadm of Debian 13 prints them."""
    shell = Shell(tmp_path)
    with socket.socket() as portal:
        portal.bind(("127.0.0.1", 0))
        shell.replace("iscsiadm", f"echo '127.0.0.1:{portal.getsockname()[1]},4294967295 {VOLUME}'")
        environment = {"PATH": f"{tmp_path}/bin:/usr/bin:/bin", "LOG": f"{tmp_path}/log"}
        with subprocess.Popen(["timeout", "60", "sh", "-c", _SCRIPT], env=environment) as waiting:
            with pytest.raises(subprocess.TimeoutExpired):
                waiting.wait(1)
            portal.listen()
            assert waiting.wait() == 0


@pytest.mark.parametrize("iscsiadm", ["exit 21", "echo '127.0.0.1:1,1 iqn.2020-01.example:other'"])
def test_a_node_without_volumes_does_not_wait(tmp_path: Path, iscsiadm: str) -> None:
    shell = Shell(tmp_path)
    shell.replace("iscsiadm", iscsiadm)
    shell.replace("timeout", "")
    assert (shell.run(_SCRIPT).returncode, shell.calls("timeout")) == (0, [])
