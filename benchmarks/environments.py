"""Install a peer of the benchmarks in an environment of its own below ~/.cache."""

import os
import subprocess
import sys
import venv
from pathlib import Path

CACHE = Path(os.environ.get("XDG_CACHE_HOME") or "~/.cache").expanduser() / "nornir-stack-benchmarks"
PEERS = {  # the packages of each program in peers/
    "nornir_stack": "",  # the environment that runs the benchmark
    "asyncssh": "",
    "ssh2": "ssh2-python==1.2.0.post1",
    "paramiko": "paramiko==5.1.0",
    "pssh": "parallel-ssh==2.16.0.post1",
    "netmiko": "nornir==3.7.0 nornir-netmiko==1.0.1 netmiko==4.8.0",
    "pyinfra": "pyinfra==3.10.0",
    "ansible": "ansible-core==2.22.1",
    "mitogen": "ansible-core==2.22.1 mitogen==0.3.54",
    "clustershell": "ClusterShell==1.10.1",
    "openssh": "",
}


def python_of(peer: str) -> str:
    """Return the Python of a peer. Create its environment first."""
    if not PEERS[peer]:
        return sys.executable
    folder = CACHE / PEERS[peer].replace(" ", "_")
    if not (folder / "complete").exists():
        venv.create(folder, with_pip=True, clear=True)
        install = [str(folder / "bin/python"), "-I", "-m", "pip", "install", "--quiet", *PEERS[peer].split()]
        if subprocess.run(install, check=False).returncode:
            sys.exit(f"Cannot install {PEERS[peer]}. Repair what pip reports above, and start the benchmark again.")
        (folder / "complete").touch()
    return str(folder / "bin/python")
