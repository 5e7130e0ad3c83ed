"""Reboots of a VM with its own kernel, which is a cluster member: after package updates, and of the whole site."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack.chains.chain import Chain
from nornir_stack.commands import sh
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.execution.host_runner import survey
from nornir_stack.lab.host_system import wait_for
from nornir_stack.node import Node
from nornir_stack.selection.selectors import hosts, shell_hosts
from nornir_stack.tasks.galera.deploy import deploy
from nornir_stack.tasks.galera.member.declared import DB as DB_ROLE
from nornir_stack.tasks.galera.member.observe import member_status
from nornir_stack.tasks.maintenance.patch import patch
from nornir_stack.tasks.maintenance.patching.pending_updates import patch_state
from nornir_stack.tasks.maintenance.power import shutdown, startup
from nornir_stack.tasks.maintenance.service_state import service_state
from tests.integration import security_updates, usermode
from tests.integration.cluster_lab import GALERA
from tests.integration.conftest import nornir
from tests.integration.hypervisors import problem

if TYPE_CHECKING:
    import subprocess
    from collections.abc import Callable, Iterator

    from nornir.core import Nornir
    from nornir.core.task import Task

    from nornir_stack.lab import Lab
    from nornir_stack.results.task_result import Result
    from tests.integration.usermode import Machine

CONTAINERS = ["db1", "db2"]
MEMBERS = [*CONTAINERS, "db3"]
PACKAGES = ("galera-4", "iputils-ping", "iproute2", "mariadb-backup", "mariadb-server", "rsync", "socat", "stunnel4")
# MariaDB reserves 8 TiB of addresses for a buffer pool that may grow. A process in user-mode Linux has half a TiB.
SMALLER = {"etc/mysql/mariadb.conf.d/70-addresses.cnf": "[mysqld]\ninnodb_buffer_pool_size_max = 1G\n"}
OFF_SECONDS, SYNC_SECONDS = 300.0, 300.0


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    return boot(*CONTAINERS, image="db")


@pytest.fixture(scope="module")
def made(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Machine:
    """Create a VM with the Debian of the other members. MariaDB 10.11 cannot rejoin a cluster of 11.8."""
    return usermode.made(lab, tmp_path_factory.mktemp("db3"), "db3", PACKAGES, suite=lab.spec.suite, files=SMALLER)


@pytest.fixture
def machine(lab: Lab, made: Machine) -> Iterator[subprocess.Popen[bytes]]:
    """Boot the VM. It restarts when its system reboots."""
    with usermode.running(lab, made, memory_mib=1536) as process:
        yield process


@pytest.fixture(scope="module")
def nr(lab: Lab, made: Machine) -> Nornir:
    nr = nornir(lab, {"db": CONTAINERS}, {"db": {"galera": GALERA}})
    usermode.known(nr, lab, made, ["db"], {})
    return nr


def on_machine(task: Task, *, script: str, words: tuple[str, ...] = ()) -> Result[str]:
    node = Node(task)
    return node.result(node.read(sh(script, *words), timeout=300).text)


def said(nr: Nornir, script: str, *words: str) -> str:
    """Run a script in the VM, and return its output."""
    report = Chain("one", Stage("one", [bind(on_machine, script=script, words=words)], hosts("db3"))).run(nr)
    assert report.ok, problem(report)
    return report.value(on_machine, "db3").strip()


def test_member_reboots_if_its_packages_need_it(nr: Nornir, machine: subprocess.Popen[bytes]) -> None:
    """The chain drains, stops, upgrades and reboots the member, and waits until it is Synced. The other servers do not restart.

    A second run changes nothing.
    """
    formed = deploy().run(nr)
    assert formed.ok, problem(formed)
    before = survey(nr, patch_state, shell_hosts)
    starts = survey(nr, member_status, DB_ROLE)
    assert not any(one.updates.packages or one.updates.reboot_reason for _, one in before.items()), before
    said(nr, security_updates.MAKE, security_updates.ASKS_FOR_A_BOOT)

    plan = patch().run(nr, dry_run=True)
    assert plan.exit_code == 3, plan
    assert "1 update" in plan.to_json()
    done = patch().run(nr)
    assert done.ok, problem(done)
    now = survey(nr, patch_state, shell_hosts)
    assert [name for name in MEMBERS if now[name].boot_id != before[name].boot_id] == ["db3"]
    assert now["db3"].updates.reboot_reason == ""
    assert machine.poll() is None
    members = survey(nr, member_status, DB_ROLE)
    assert all(members[name].synced for name in MEMBERS)
    assert [members[name].starts for name in CONTAINERS] == [starts[name].starts for name in CONTAINERS]
    again = patch().run(nr)
    assert again.ok, problem(again)
    assert again.changed == ()


def test_shutdown_of_the_site(lab: Lab, nr: Nornir, machine: subprocess.Popen[bytes]) -> None:
    """The chain stops the services, then powers off all hosts. The VM's process ends."""
    wait_for(lambda: survey(nr, member_status, DB_ROLE)["db3"].synced, SYNC_SECONDS, "db3 to be back after a power cut")
    report = shutdown(off=True).run(nr)
    assert report.ok, problem(report)
    wait_for(lambda: machine.poll() is not None, OFF_SECONDS, "the machine to be off")
    wait_for(lambda: not any(one.running for one in lab.status()), OFF_SECONDS, "the containers to be off")


def test_startup_of_the_site(lab: Lab, nr: Nornir, machine: subprocess.Popen[bytes]) -> None:
    """After the hosts are switched on, the chain starts the database from its last member. A second run changes nothing."""
    assert machine.poll() is None
    for name in CONTAINERS:
        lab.start(name)
    for host in nr.inventory.hosts.values():
        host.close_connections()
    up = startup().run(nr)
    assert up.ok, problem(up)
    assert all(one.synced for _, one in survey(nr, member_status, DB_ROLE).items())
    again = startup().run(nr)
    assert again.ok, problem(again)
    assert again.changed == ()
    assert all(not any(one.stopped.values()) for _, one in survey(nr, service_state, shell_hosts).items())
