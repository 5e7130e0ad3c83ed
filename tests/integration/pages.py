"""A reader's folder: an inventory of a lab's hosts, and the Python code of a page."""

from __future__ import annotations

import re
import subprocess
import sys
from typing import TYPE_CHECKING

from tests import ROOT

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from nornir_stack.lab import Lab


def python_blocks(page: str) -> list[str]:
    return re.findall(r"^```python\n(.*?)^```$", (ROOT / page).read_text(), re.MULTILINE | re.DOTALL)


def write_inventory(folder: Path, lab: Lab, group: str, names: Sequence[str]) -> None:
    """Write the folder `inventory`, with these hosts in one group."""
    inventory = folder / "inventory"
    inventory.mkdir(exist_ok=True)
    addresses = {name: lab.spec.host(name).address.partition("/")[0] for name in names}
    hosts = [f"{name}: {{hostname: {address}, groups: [{group}]}}\n" for name, address in addresses.items()]
    keys = f"{{known_hosts: {lab.spec.state}/known_hosts, client_keys: [{lab.spec.state}/id_ed25519]}}"
    (inventory / "hosts.yaml").write_text("".join(hosts))
    (inventory / "groups.yaml").write_text(f"{group}:\n")
    (inventory / "defaults.yaml").write_text(f"username: root\nconnection_options: {{ssh: {{extras: {keys}}}}}\n")


def run_python(folder: Path, *words: str, exit_code: int = 0) -> str:
    """Run Python in a folder, and return its output with single spaces."""
    done = subprocess.run([sys.executable, *words], cwd=folder, check=False, capture_output=True, text=True)
    assert done.returncode == exit_code, done.stdout + done.stderr
    return " ".join((done.stdout + done.stderr).split())


def run_command(folder: Path, line: str, exit_code: int = 0) -> str:
    """Run `nornir-stack` with the words of a line."""
    return run_python(folder, "-m", "nornir_stack.cli.main", *line.split(), exit_code=exit_code)
