"""The cloud of `scripts/demo --cloud`, in the home directory of a new user."""

from __future__ import annotations

import os
import shutil
import subprocess
import sys
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any

import pytest

import nornir_stack
from nornir_stack.connections.openstack import get_openstack
from nornir_stack.lab import Lab, lab_of_inventory
from scripts.demo_cloud import INVENTORY
from tests import ROOT
from tests.integration.cloud_lab import enter
from tests.integration.pages import run_command

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

PUBLIC_NAME = "demo.internal"


@dataclass(frozen=True)
class Demo:
    """The demo of a user with an empty home directory."""

    home: Path

    @property
    def lab(self) -> Lab:
        return Lab(lab_of_inventory(nornir_stack.open(self.home / INVENTORY).inventory))

    def start(self, *words: str) -> str:
        command = [sys.executable, "-m", "scripts.demo_cloud", *words]
        done = subprocess.run(command, check=False, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        assert done.returncode == 0, done.stdout
        return done.stdout

    def type(self, line: str, exit_code: int = 0) -> str:
        """Run `nornir-stack` with these words."""
        return run_command(self.home, f"{line} -i {INVENTORY}", exit_code)

    def ask(self, request: Callable[[Any], Any]) -> Any:
        """Call the APIs as admin."""
        with nornir_stack.open(self.home / INVENTORY) as nr:
            return get_openstack(nr.inventory.hosts["demo"], nr.config).change(request)


@contextmanager
def new_demo() -> Iterator[Demo]:
    with TemporaryDirectory(prefix="nornir-stack-demo-", dir="/var/tmp") as folder, pytest.MonkeyPatch.context() as patch:
        shutil.copytree(ROOT / INVENTORY, Path(folder, INVENTORY), ignore=shutil.ignore_patterns("access"))
        patch.setenv("HOME", folder)
        patch.setenv("PYTHONPATH", str(ROOT), prepend=os.pathsep)
        patch.delenv("XDG_STATE_HOME")
        patch.chdir(folder)
        demo = Demo(Path(folder))
        try:
            yield demo
        finally:
            demo.start("--down")


def run_openstack(demo: Demo, script: str) -> str:
    """Run a script on a host that resolves the public name. It has the files for users, and `openstack` logs in as admin."""
    folder = demo.home / INVENTORY / "access"
    for file in folder.iterdir():
        enter(demo.lab, "host1", 'mkdir -p "${1%/*}" && echo "$2" >"$1"', str(file), file.read_text())
    password = (demo.lab.spec.state / "secrets/admin").read_text().strip()
    login = f"set -e; export OS_CLIENT_CONFIG_FILE={folder}/clouds.yaml OS_CLOUD=demo; cd /root; "
    return enter(demo.lab, "host1", f'{login} os() {{ openstack --os-password "{password}" "$@"; }}; {script}')


def apis_answer(demo: Demo) -> bool:
    def read_states(cloud: Any) -> set[object]:
        states = {service.state for service in (*cloud.compute.services(), *cloud.block_storage.services())}
        return {*states, *(agent.is_alive for agent in cloud.network.agents()), bool(list(cloud.image.images()))}

    try:
        return bool(demo.ask(read_states) == {"up", True})
    except nornir_stack.NornirStackError:
        return False
