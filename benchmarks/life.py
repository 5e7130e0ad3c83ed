"""Compare forming, rolling restart, recovery and backup of a Galera cluster with the same steps by hand and by Ansible.

    sudo .venv/bin/python -m benchmarks.life [ROUNDS]

All run in turn on the same lab hosts: three members behind a load balancer. The scripts and playbooks are in `benchmarks/cluster/`.
The output has the seconds of each run, and then the medians with their ratios. The benchmark installs Ansible below ~/.cache.

Clients write through the load balancer, except while the cluster forms. Their longest gap is the longest time without an acknowledged
commit. The benchmark ends with an error if such a commit is missing afterwards.
"""

import os
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from ipaddress import IPv4Network
from pathlib import Path

from benchmarks.environments import python_of
from nornir_stack.lab import HostSpec, Lab, LabSpec
from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks.galera.backup import backup
from nornir_stack.tasks.galera.deploy import deploy
from nornir_stack.tasks.galera.recover import recover
from nornir_stack.tasks.galera.rolling_restart import rolling_restart
from nornir_stack.tasks.loadbalancer.deploy import deploy as deploy_load_balancer
from tests.integration.cluster_lab import CONFIG, DATADIR, DB, inside
from tests.integration.life import well
from tests.integration.served import Served

STEPS = Path(__file__).with_name("cluster")
NETWORK = IPv4Network("10.77.252.0/24")
OURS, HAND, ANSIBLE = TOOLS = ("nornir_stack", "by hand", "Ansible")
CHAINS = {"form": deploy, "restart": lambda: rolling_restart(only_changed=False), "recover": recover, "backup": backup}
INSTALL_PYTHON = "apt-get update -q && apt-get install -y -q --no-install-recommends python3"  # for Ansible


class Benchmark:
    """The hosts, and the seconds of each round by operation and tool."""

    def __init__(self, lab: Lab, folder: Path) -> None:
        self.lab, self.folder = lab, folder
        self.cluster = Served(lab, folder / "inventory")
        self.cluster.write(galera="      tls: false\n")  # the scripts and playbooks create no certificates
        self.seconds: dict[str, dict[str, list[float]]] = defaultdict(lambda: defaultdict(list))

    def run_round(self, peers: tuple[str, ...], operations: tuple[str, ...]) -> None:
        """Form a cluster and run the operations with each tool. All tools use the configuration that galera.deploy writes."""
        self.form(OURS)
        for name in DB:
            (self.folder / f"{name}.cnf").write_text(inside(self.lab, name, f"cat {CONFIG}"))
        (self.folder / "hosts").write_text("".join(f"{self.cluster.address(name)} {name}\n" for name in DB))
        well(self.cluster.run(deploy_load_balancer()))
        if ANSIBLE in peers:
            self.cluster.everywhere(INSTALL_PYTHON)
        os.sync()  # otherwise the first tool waits for the disk
        for operation in operations:
            for tool in (OURS, *peers):
                self.under_load(operation, tool)
        for tool in peers:
            self.form(tool)

    def form(self, tool: str) -> None:
        self.lab.reset(*DB)
        if tool == ANSIBLE:
            self.cluster.everywhere(INSTALL_PYTHON)
        self.measure("form", tool)
        self.cluster.uuid()

    def under_load(self, operation: str, tool: str) -> None:
        wait_for(lambda: self.cluster.run(CHAINS["restart"](), dry_run=True).exit_code != 1, 120, "all members in service")
        with self.cluster.under_load(f"{operation}, {tool}") as bank:
            if operation == "recover":
                self.cluster.killed()
            self.measure(operation, tool)
        self.seconds[f"{operation}, longest gap"][tool].append(bank.longest_gap)

    def measure(self, operation: str, tool: str) -> None:
        """Run an operation with new connections, and record its time."""
        config = str(self.lab.spec.state / "ssh_config")
        playbook = Path(python_of("ansible")).with_name("ansible-playbook") if tool == ANSIBLE else None
        started = time.monotonic()
        if tool == OURS:
            stages = well(self.cluster.run(CHAINS[operation]())).stages
            print(", ".join(f"{one.name} {one.duration:.1f} s" for one in stages if one.duration >= 1))
        elif tool == HAND:
            run("sh", f"{STEPS}/{operation}.sh", config, str(self.folder), *DB)
        else:
            run(
                str(playbook),
                f"--inventory={','.join(DB)}",
                f"--extra-vars=folder={self.folder} datadir={DATADIR} ansible_python_interpreter=/usr/bin/python3",
                f"{STEPS}/{operation}.yml",
                ANSIBLE_HOME=str(self.folder),
                ANSIBLE_GATHERING="explicit",
                ANSIBLE_PIPELINING="1",
                ANSIBLE_SSH_ARGS=f"-F {config} -o ControlMaster=auto -o ControlPersist=60 -o ControlPath={self.folder}/%n",
            )
        seconds = time.monotonic() - started
        self.seconds[operation][tool].append(seconds)
        print(f"{operation}, {tool}: {seconds:.1f} s at a load average of {os.getloadavg()[0]:.1f}", flush=True)
        for name in DB:
            close = ["ssh", "-O", "exit", "-o", f"ControlPath={self.folder}/%n", "-F", config, name]
            subprocess.run(close, check=False, capture_output=True)

    def print_table(self) -> None:
        print(f"| | {' | '.join(f'{tool}, s' for tool in TOOLS)} | {OURS} / {HAND} | {OURS} / {ANSIBLE} |\n{'| --- ' * 6}|")
        for row, seconds in self.seconds.items():
            ours, hand, ansible = (statistics.median(seconds[tool]) for tool in TOOLS)
            print(f"| {row} | {ours:.1f} | {hand:.1f} | {ansible:.1f} | {ours / hand:.2f} | {ours / ansible:.2f} |")


def run(*argv: str, **environment: str) -> str:
    """Run a program, and return its stdout. Exit with its output if it fails."""
    done = subprocess.run(
        argv, env=os.environ | environment, input="", capture_output=True, text=True, check=False, timeout=3600
    )
    if done.returncode:
        sys.exit(done.stdout + done.stderr)
    return done.stdout


def compare(rounds: int, *, peers: tuple[str, ...], operations: tuple[str, ...]) -> Benchmark:
    """Boot the hosts, run the rounds, and remove the hosts."""
    hosts = tuple(HostSpec(name, f"{NETWORK[11 + i]}/24", image="db") for i, name in enumerate((*DB, "lb1")))
    with tempfile.TemporaryDirectory(dir="/var/tmp") as scratch:
        os.environ["XDG_STATE_HOME"] = scratch
        lab = Lab(LabSpec("life", NETWORK, hosts, Path(scratch) / "lab"), print)
        lab.up()
        try:
            benchmark = Benchmark(lab, Path(scratch))
            for _ in range(rounds):
                benchmark.run_round(peers, operations)
            return benchmark
        finally:
            lab.down()


if __name__ == "__main__":
    count = int(sys.argv[1]) if len(sys.argv) > 1 else 3
    compare(count, peers=(HAND, ANSIBLE), operations=("restart", "recover", "backup")).print_table()
