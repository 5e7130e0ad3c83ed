"""Chains on hosts that somebody else set up. Nothing of what a host had may be lost, except what the dry run announced.

`profiles/` has a script for each profile, and the commands (`.keep`) whose output must survive. To add a profile, add both files.
The head of a script names the packages to install, the domains whose chains fit, and the hosts if there are several.
The script runs on each host, as `sh PROFILE ADDRESS/PREFIX GATEWAY NAMES`.
"""

from __future__ import annotations

import time
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.chains.chain import Chain
from nornir_stack.execution.chain_parts import Stage
from nornir_stack.lab import host_system as machine
from nornir_stack.node import Node
from nornir_stack.redaction.masking import MASK
from nornir_stack.reports.report import print_report
from nornir_stack.selection.selectors import hosts
from nornir_stack.tasks.galera.adopt import adopt
from nornir_stack.tasks.galera.deploy import deploy as deploy_cluster
from nornir_stack.tasks.galera.rolling_restart import rolling_restart
from nornir_stack.tasks.loadbalancer.deploy import deploy as deploy_load_balancer
from nornir_stack.tasks.maintenance.limit_logs import limit_logs
from nornir_stack.tasks.networking.deploy import deploy as deploy_network
from nornir_stack.tasks.openstack.config.apply import apply
from nornir_stack.tasks.system.firewalls.open_ports import firewall
from tests.integration.cluster_lab import DB, GALERA
from tests.integration.conftest import nornir

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from nornir.core.task import Task

    from nornir_stack.lab import Lab
    from nornir_stack.reports.report import Report
    from nornir_stack.results.task_result import Result

FOLDER = Path(__file__).parent / "profiles"
# A backend's health endpoint for load balancers
ENDPOINT = r"""
printf '[Socket]\nListenStream=9200\nAccept=yes\n' >/etc/systemd/system/health.socket
printf '[Service]\nExecStart=/bin/printf "HTTP/1.0 200 OK\\\\r\\\\n\\\\r\\\\n"\nStandardInput=socket\nStandardOutput=socket\n' \
    >/etc/systemd/system/health@.service
systemctl start health.socket
"""
GRACE = 30.0  # seconds for two busy cores
# Debian's packages compile Python modules, which takes most of an installation's time.
INSTALL = """
dpkg-divert --quiet --rename --divert /usr/bin/py3compile.real --add /usr/bin/py3compile
ln -s true /usr/bin/py3compile
apt-get update -q
DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends -o Dpkg::Options::=--force-unsafe-io "$@"
"""
# Print each line of the output of each command, after the command.
KEPT = r"""
printf %s "$1" | while IFS= read -r command; do
    sh -c "$command" </dev/null 2>/dev/null | while IFS= read -r output; do printf '%s\t%s\n' "$command" "$output"; done
done
"""
FILES = "find /etc /usr/local /root -type f | sort | xargs -d '\n' cksum"


@dataclass(frozen=True)
class Profile:
    """A profile of one or more hosts: its script, and the commands whose output must survive."""

    name: str
    script: str
    commands: str

    def head(self, word: str) -> list[str]:
        """Return the words of a line such as `# Packages: ufw`."""
        return self.script.partition(f"\n# {word}: ")[2].partition("\n")[0].split()

    @property
    def hosts(self) -> list[str]:
        return self.head("Hosts") or ["host"]

    @property
    def domains(self) -> list[str]:
        return self.head("Domains") or ["networking", "system", "loadbalancer", "maintenance"]

    @property
    def is_cluster(self) -> bool:
        return len(self.hosts) > 1


PROFILES = [Profile(path.stem, path.read_text(), path.with_suffix(".keep").read_text()) for path in sorted(FOLDER.glob("*.sh"))]


@dataclass
class Site:
    """A lab whose hosts get one profile after the other."""

    lab: Lab
    profile: Profile | None = None  # of the saved disk

    def prepare(self, profile: Profile) -> None:
        """Boot hosts with this profile and nothing else. A single host is prepared once: its disk is saved."""
        if profile.is_cluster:
            self.lab.reset(*profile.hosts)
            self._install(profile)
            return
        host = self.lab.container("host")
        disk, saved = host.folder / "upper", host.folder.with_name("saved")
        if self.profile == profile:
            self.lab.kill("host")
            machine.unmount(host.root)
            machine.remove(disk)
            machine.run("cp", "-a", "--reflink=auto", str(saved), str(disk))
        else:
            self.lab.reset("host")
            self._install(profile)
            self.lab.stop("host")
            machine.remove(saved)
            machine.run("cp", "-a", "--reflink=auto", str(disk), str(saved))
            self.profile = profile
        self.start()

    def _install(self, profile: Profile) -> None:
        names = "\n".join(f"{address(self.lab, name)} {name}" for name in profile.hosts)
        for name in profile.hosts:
            if packages := profile.head("Packages"):
                inside(self.lab, name, INSTALL, *packages)
            inside(self.lab, name, profile.script, self.lab.spec.host(name).address, self.lab.spec.gateway, names)

    def start(self) -> None:
        self.lab.start("host")
        self.lab.enter("host", "systemctl", "is-system-running", "--wait")

    def kept(self, profile: Profile) -> list[str]:
        """Return what the hosts have of their profile: lines with host, command and output."""
        looks = {name: inside(self.lab, name, KEPT, profile.commands) for name in profile.hosts}
        return [f"{name}\t{line}" for name, output in looks.items() for line in output.splitlines()]

    def files(self, profile: Profile) -> list[str]:
        return [inside(self.lab, name, FILES) for name in profile.hosts]


def open_galera_ports(task: Task) -> Result[None]:
    """Open the same ports as galera.deploy."""
    firewall(task, purpose="galera", ports=["galera"], sources=["192.0.2.11", "10.9.0.0/16"])
    return Node(task).result()


# The chains of each domain
CHAINS: Mapping[str, Sequence[Callable[[], Chain]]] = {
    "networking": [deploy_network],
    "system": [lambda: Chain("ports", Stage("firewall", [open_galera_ports], hosts("host")))],
    "loadbalancer": [deploy_load_balancer],
    "maintenance": [lambda: limit_logs(percent=100)],
    "config": [apply],
    "galera": [adopt, rolling_restart],
    "galera.deploy": [deploy_cluster],
}
# The error of chains that refuse a profile. The hosts stay unchanged.
REFUSED = {"galera-in-containers": "4567", "kolla-files": "/etc/nova/nova.conf does not exist"}


def address(lab: Lab, name: str) -> str:
    return lab.spec.host(name).address.partition("/")[0]


def inside(lab: Lab, name: str, script: str, *words: str) -> str:
    done = lab.enter(name, "sh", "-c", script, "sh", *words)
    assert done.returncode == 0, f"{script}\n{done.stdout}{done.stderr}"
    return done.stdout


@pytest.fixture(scope="module")
def one_host(boot: Callable[..., Lab]) -> Site:
    """A lab for profiles of one host. Its second host is a backend for load balancers."""
    packages = {package for profile in PROFILES for package in profile.head("Packages")}
    offered = tuple(sorted(packages | {"haproxy", "logrotate"}))
    lab = boot("host", "peer", offered=offered, nics={"host": {"eth2": "inner", "eth3": "office"}})
    inside(lab, "peer", ENDPOINT)
    return Site(lab)


@pytest.fixture(scope="module")
def cluster(boot: Callable[..., Lab]) -> Site:
    """A lab for profiles of a database cluster."""
    return Site(boot(*DB, "db4", image="db"))


def run(lab: Lab, chain: Chain, *, dry_run: bool = False) -> Report:
    virtual = str(lab.spec.network[200])
    data: dict[str, dict[str, Any]] = {
        "defaults": {"networks": {"data": {"cidr": str(lab.spec.network)}}},
        "db": {"galera": {**GALERA, "datadir": "/var/lib/mysql"}},
        "host": {
            "networking": {"links": {"eth2": {"addresses": ["10.8.0.2/24"]}}},
            "system": {"extra_hosts": {virtual: ["service.lab"]}},
            "maintenance": {"logs": {"journal": "64M"}},
            "config": {"files": {"/etc/nova/nova.conf": {"libvirt": {"virt_type": "qemu"}}}},
            "loadbalancer": {
                "virtual_address": virtual,
                "listeners": {"service": {"port": 3306, "backend_role": "backend"}},
            },
        },
    }
    single = {"loadbalancer": ["host"], "backend": ["peer"]}
    with nornir(lab, single if "host" in lab.hosts else {"db": list(DB)}, data) as nr:
        report = chain.run(nr, dry_run=dry_run, limit="host" if "host" in lab.hosts else None)
    print_report(report, verbose=True)
    return report


def lost(before: Sequence[str], now: Sequence[str], plans: Sequence[Report]) -> list[str]:
    """Return the lines that disappeared without an announcement in a dry run.

    A line is announced if one sentence, or one line that a diff removes, has all of its words. The diff of a private file
    shows only the key of a setting.
    """
    stages = [stage for plan in plans for stage in plan.stages]
    sentences = [sentence for stage in stages for sentence in (*stage.decided, *stage.warnings)]
    tasks = [task for stage in stages for host in stage.hosts for task in host.tasks]
    sentences += [line for task in tasks for line in task.diff.splitlines() if line.startswith("-")]
    masked = [sentence for sentence in sentences if sentence.startswith("-") and sentence.endswith(f"={MASK}")]
    keys = tuple(sentence[1:].removesuffix(MASK) for sentence in masked)

    def is_announced(line: str) -> bool:
        text = line.split("\t", 2)[2]
        words = text.split()
        return text.startswith(keys) or any(all(word in sentence for word in words) for sentence in sentences)

    return [line for line in before if line not in now and not is_announced(line)]


PAIRS = [(profile, domain) for profile in PROFILES for domain in profile.domains]


@pytest.mark.parametrize(("profile", "domain"), PAIRS, ids=lambda value: getattr(value, "name", value))
def test_hosts_keep_what_they_had(request: pytest.FixtureRequest, profile: Profile, domain: str) -> None:
    """The hosts keep all that they had, even after a reboot. A dry run and a second run change nothing."""
    site: Site = request.getfixturevalue("cluster" if profile.is_cluster else "one_host")
    site.prepare(profile)
    before = site.kept(profile)
    plans: list[Report] = []

    def check_kept() -> None:
        end = time.monotonic() + GRACE
        while missing := lost(before, site.kept(profile), plans):  # services may still be starting
            assert time.monotonic() < end, "\n".join(missing)

    for chain in CHAINS[domain]:
        files = site.files(profile)
        plans.append(run(site.lab, chain(), dry_run=True))
        assert site.files(profile) == files
        report = run(site.lab, chain())
        if refusal := REFUSED.get(profile.name):
            assert (report.exit_code, report.changed) == (1, ())
            assert refusal in report.to_json()
            check_kept()
            return
        assert report.ok
        check_kept()
        again = run(site.lab, chain())
        assert again.ok
        assert again.changed == ()
    if not profile.is_cluster:  # a cluster would need a bootstrap
        site.lab.stop("host")
        site.start()
    check_kept()
    booted = run(site.lab, CHAINS[domain][-1](), dry_run=True)
    assert booted.changed == ()
