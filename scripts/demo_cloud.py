"""Boot the lab, deploy a cloud, and wait until its instance answers. See scripts/demo."""

from __future__ import annotations

import hashlib
import secrets
import socket
import sys
from contextlib import suppress
from functools import partial
from pathlib import Path
from typing import TYPE_CHECKING

import nornir_stack
from nornir_stack import Chain, Node, Result, Stage, hosts, read_script, sh
from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks.site import deploy_cloud
from scripts.demo import boot_lab, run_demo, run_lab_command, show_run

if TYPE_CHECKING:
    from nornir.core.task import Task

INVENTORY = "inventory/demo-cloud"
FLOATING_IP, SHELL_PORT = "10.77.32.100", 23
IMAGE = Path("~/.local/state/nornir-stack/lab/stack/image").expanduser()
PASSWORD = Path(
    "~/.local/state/nornir-stack/lab/stack/secrets/shell"
)  # of the instance. Each user of this machine reaches its port
NEXT_STEPS = """
The instance 'hello' runs {system}, and answers at its floating IP. To work with the cloud, stay in this folder:

  . .venv/bin/activate
  cat {password} - | nc {address} {port}  # a shell in the instance
  nornir-stack check ceph.status -i {inventory}
  nornir-stack lab ssh control1 -i {inventory}

The dashboard also answers at https://10.77.32.20/. Its password is in ~/.local/state/nornir-stack/lab/stack/secrets/admin.
To remove the demo: ./scripts/demo --down"""
_BOOT_SECONDS = 600


def prepare_container(task: Task) -> Result[None]:
    """Let this container run instances."""
    node = Node(task)
    if node.file_state("/root/prepared") is None:
        node.change(
            sh(read_script("demo_container.sh")), description="prepare the container for instances", keeps_connection=True
        )
    return node.result()


def create_password() -> str:
    """Write a new password for the shell to a private file, and return its line."""
    line, file = f"{secrets.token_hex()}\n", PASSWORD.expanduser()
    file.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
    file.touch(mode=0o600)
    file.write_text(line)
    return line


def build_image(task: Task) -> Result[None]:
    """Build the image of the instance on this host, and copy it to this machine."""
    node = Node(task)
    if not (IMAGE / "disk").exists():
        digest = hashlib.sha256(create_password().encode()).hexdigest()
        node.change(sh(read_script("demo_image.sh"), digest), description="build a small image", keeps_connection=True)
        IMAGE.mkdir(parents=True, exist_ok=True)
        for name in ("vmlinuz", "initrd", "disk"):
            (IMAGE / name).write_bytes(node.read("cat", f"/root/image/{name}").out)
    return node.result()


def ask_instance(line: str, *, address: str = FLOATING_IP, timeout: float = 10.0) -> str:
    """Run a command line in the instance. Return its output, which is empty if the instance does not answer in time."""
    file = PASSWORD.expanduser()
    password = file.read_text() if file.exists() else ""
    with suppress(OSError), socket.create_connection((address, SHELL_PORT), timeout) as shell, shell.makefile() as output:
        shell.sendall(f"{password}{line}; exit\n".encode())
        return output.read().strip()
    return ""


def main(words: list[str]) -> int:
    """Run the demo and return its exit code."""
    if words == ["--down"]:
        return run_lab_command("down", INVENTORY)
    nr = nornir_stack.open(INVENTORY)
    if exit_code := boot_lab(nr, INVENTORY):
        return exit_code
    with nr:
        report = Chain("lab", Stage("prepare", [prepare_container, build_image], hosts("host1"))).run(nr)
        if not report.ok:
            nornir_stack.print_report(report)
            return report.exit_code
        report = show_run(deploy_cloud(), nr)
    if report.ok:
        ask_system = partial(ask_instance, "uname -sr")
        wait_for(lambda: bool(ask_system()), _BOOT_SECONDS, f"an answer of the instance at {FLOATING_IP}")
        print(
            NEXT_STEPS.format(system=ask_system(), address=FLOATING_IP, port=SHELL_PORT, password=PASSWORD, inventory=INVENTORY)
        )
    return report.exit_code


if __name__ == "__main__":
    sys.exit(run_demo(main))
