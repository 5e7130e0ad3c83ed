"""`system.packages` removes only the packages that the caller names."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack import Node, bind
from nornir_stack.tasks.system.software import apt
from nornir_stack.tasks.system.software.packages import download_packages, packages
from nornir_stack.tasks.system.software.transaction import PackageTransaction
from tests.unit.fleets import fleet
from tests.unit.scripted import reasons
from tests.unit.system.models import ROCKY_9, Apt, run_with_stubs

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core.task import Task

    from nornir_stack import Command, Result
    from tests.unit.scripted import Script, Site


@pytest.fixture
def site(scripted: Script) -> Site:
    return scripted(fleet({"db": ["db1"]}))


def run_apt(command: Command, folder: Path) -> list[str]:
    """Run the real script. Return the words of its call of apt-get. The file `policy` gets the answer of policy-rc.d."""
    (folder / "usr/sbin").mkdir(parents=True, exist_ok=True)
    stubs = {"apt-get": "usr/sbin/policy-rc.d; echo $? >policy", "dpkg": "", "dpkg-query": "", "systemctl": ""}
    moved = ["/var/lib/nornir-stack", "/usr/sbin/policy-rc.d", "/var/lib/dpkg"]
    exit_code, calls = run_with_stubs(command, folder, stubs, moved=moved)
    assert exit_code == 0
    (call,) = [call for call in calls if call.startswith("apt-get")]
    return call.split()


@pytest.mark.parametrize(
    ("arguments", "simulation", "reason"),
    [
        ({"present": ["mysql"]}, "Remv mariadb [1.0]\nInst mysql (8 Debian)\n", "mariadb would be removed"),
        ({"absent": ["galera"]}, "Remv mariadb [1.0]\nRemv galera [1.0]\n", "mariadb would be removed"),
        ({"absent": ["galera"]}, "Purg mariadb:amd64 [1.0]\n", "mariadb would be removed"),
        (
            {"present": ["backup"], "protected": {"mariadb": "Upgrade first."}},
            "Inst mariadb [1.0] (2.0 Debian)\n",
            "the version of mariadb would change. Upgrade first.",
        ),
        ({"present": ["backup"]}, "The following packages have unmet dependencies:\n backup : Depends: x\n", "cannot meet"),
        ({"absent": ["maria*"]}, "", "is not the name of a package"),
        ({"present": ["mariadb"], "absent": ["mariadb"]}, "", "cannot be both present and absent"),
    ],
)
def test_apt_must_not_do_more_than_requested(site: Site, arguments: dict[str, Any], simulation: str, reason: str) -> None:
    """The simulation comes before every change, also before the release of a held package."""
    model = Apt(site["db1"], "mariadb", "galera")
    model.held.add("galera")
    model.simulation = simulation
    assert reason in site.refusal(bind(packages, **arguments))


def test_an_installation_forbids_removals(site: Site, tmp_path: Path) -> None:
    """The lists can change after the simulation, so apt-get itself gets --no-remove. Configuration files stay."""
    Apt(site["db1"], "mariadb")
    assert site.run(bind(packages, present=["mariadb", "socat"])).ok
    assert site.changes == ["db1: install socat"]
    words = run_apt(site["db1"].commands("apt-get install socat")[0], tmp_path)
    assert words[-4:] == ["--no-install-recommends", "--no-remove", "install", "socat"]
    assert "Dpkg::Options::=--force-confold" in words


def test_a_renamed_library_is_replaced(site, tmp_path):
    """libssl3t64 replaces Debian's libssl3, for example when a storage host gets the backup tool of the next MariaDB."""
    model = Apt(site["db1"], "libssl3")
    model.simulation = "Remv libssl3 [3.0]\nInst libssl3t64 (3.5 Debian)\nInst backup (11.8 Debian)\n"
    assert site.run(bind(packages, present=["backup"])).ok
    assert run_apt(site["db1"].commands("apt-get install backup")[0], tmp_path)[-3:] == ["install", "backup", "libssl3-"]


def test_a_removal_has_exactly_the_named_packages(site: Site, tmp_path: Path) -> None:
    """Only the held package is released first. apt-get neither purges nor removes unused packages."""
    model = Apt(site["db1"], "mariadb", "galera", "socat")
    model.held.update(["galera", "mariadb"])
    model.simulation = "Remv galera [1.0]\nRemv socat [1.0]\n"
    assert site.run(bind(packages, absent=["galera", "socat", "nano"])).ok
    assert site.changes == ["db1: release galera", "db1: remove galera socat"]
    assert (model.installed, model.held) == ({"mariadb"}, {"mariadb"})
    words = run_apt(site["db1"].commands("apt-get install galera-")[0], tmp_path)
    assert words[-3:] == ["install", "galera-", "socat-"]
    assert [word for word in words if word.startswith("--")] == ["--no-install-recommends"]


def test_an_upgrade_removes_nothing(tmp_path: Path) -> None:
    """`full-upgrade` would remove packages."""
    assert run_apt(apt.upgrade_command(5), tmp_path)[-2:] == ["--with-new-pkgs", "upgrade"]


def test_no_service_starts_during_an_installation_without_starts(site: Site, tmp_path: Path) -> None:
    """policy-rc.d forbids starts while apt-get runs. Afterwards the host has its own file again."""
    policy = tmp_path / "usr/sbin/policy-rc.d"
    policy.parent.mkdir(parents=True)
    policy.write_text("the file of the host")
    Apt(site["db1"])
    site.run(bind(packages, present=["mariadb"], no_start=True))
    run_apt(site["db1"].commands("apt-get install mariadb")[0], tmp_path)
    assert (tmp_path / "policy").read_text() == "101\n"
    assert policy.read_text() == "the file of the host"


@pytest.mark.parametrize(("installed", "answers"), [("openssh-server", "0 0 101"), ("nano", "101 101 101")])
def test_an_upgraded_sshd_may_restart(tmp_path, installed, answers):
    """The backup tool of the next MariaDB brings a new OpenSSL, and with it a new sshd. Without a restart, nobody could log in."""
    (tmp_path / "usr/sbin").mkdir(parents=True)
    ask = "for unit in ssh ssh.service mariadb; do usr/sbin/policy-rc.d --quiet $unit restart; echo $?; done >policy"
    stubs = {"apt-get": ask, "dpkg": "", "dpkg-query": f"echo 'ii |{installed}|source'", "systemctl": ""}
    command = apt.transaction_command(PackageTransaction(install=("backup",), no_start=True), 5)
    run_with_stubs(command, tmp_path, stubs, moved=["/var/lib/nornir-stack", "/usr/sbin/policy-rc.d", "/var/lib/dpkg"])
    assert (tmp_path / "policy").read_text().split() == answers.split()


def test_packages_in_the_requested_state_are_only_read(site: Site) -> None:
    """The task reads them once. It does not download an installed package either."""

    def download(task: Task) -> Result[None]:
        node = Node(task)
        download_packages(node, ["mariadb"])
        return node.result()

    Apt(site["db1"], "mariadb")
    assert site.run(bind(packages, present=["mariadb"], absent=["nano"], released=["mariadb"])).ok
    assert len(site["db1"].commands("read the state of packages")) == 1
    assert site.run(download).ok
    assert site.changes == []


def test_a_hold_releases_nothing(site: Site) -> None:
    """Other held packages stay held."""
    model = Apt(site["db1"], "mariadb", "galera")
    model.held.add("galera")
    assert site.run(bind(packages, held=["mariadb"])).ok
    assert site.changes == ["db1: hold mariadb"]
    assert model.held == {"mariadb", "galera"}


def test_the_simulation_is_repeated_with_new_lists(site: Site) -> None:
    """Only the new lists show that apt would remove a package. A dry run does not fetch them."""
    Apt(site["db1"], "mariadb")

    def simulate(_: Command) -> str:
        if site.changes:
            return "stale no\nsimulation\nRemv mariadb [1.0]\n"
        return "stale yes\nsimulation\n"

    site["db1"].answer("simulate apt-get install", simulate)
    install = bind(packages, present=["mysql"])
    assert "install mysql" in site.run(install, dry_run=True).stage("run").host("db1").tasks[0].changes
    assert "mariadb would be removed" in reasons(site.run(install))
    assert site.changes == ["db1: fetch the lists of packages"]


def test_an_interrupted_installation_is_finished(site: Site) -> None:
    """apt has nothing to simulate. The task fails if the installation is still unfinished afterwards."""
    site["db1"].answer("read the state of packages", "ii \tmariadb\t1.0\nunfinished\n")
    report = site.run(bind(packages, present=["mariadb"]))
    assert site.changes == ["db1: finish an interrupted installation"]
    assert "reported success, but did not finish" in reasons(report)


def test_dnf_removes_only_the_named_package(site: Site, tmp_path: Path) -> None:
    """The task refuses while another package needs it. Unused dependencies stay."""
    host = site["db1"]
    host.files["/etc/os-release"] = ROCKY_9
    host.answer("read the state of packages", "galera\t1.0\n")
    host.answer("simulate dnf install", "leaves galera 1.0\ngalera is needed by (installed) mariadb-1.0-1.el9\n")
    assert "mariadb would be removed" in site.refusal(bind(packages, absent=["galera"]))
    host.answer("simulate dnf install", "leaves galera 1.0\n")
    site.run(bind(packages, absent=["galera"]))
    _, calls = run_with_stubs(host.commands("dnf install galera")[0], tmp_path, {"dnf": "", "rpm": ""})
    assert calls == ["dnf -y -q --setopt=exit_on_lock=True --setopt=clean_requirements_on_remove=False remove galera"]
