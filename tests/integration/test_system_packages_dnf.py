"""The package tasks on a host that looks like Rocky Linux 9: a dry run, a run, and a second run of each.

The host has the settings of Rocky. Its dnf 4.14, rpm 4.18, versionlock and dnf-automatic are Debian's builds. rpmbuild builds
and signs its packages on the host, and createrepo_c makes the repository.

It is not Red Hat's distribution: it has no modules, no SELinux, no subscription and no kernel package. dnf-automatic has no
timer. The versionlock plugin is always there. On Rocky it is a package of its own, which the task installs when it needs it.
"""

from __future__ import annotations

import threading
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.reports.report import Report
from nornir_stack.results.status import Status
from nornir_stack.tasks.galera.setup.package_upgrade import CHECK_UPDATE, parse_check_update
from nornir_stack.tasks.maintenance.check_health import check_health, host_health
from nornir_stack.tasks.maintenance.health.checks.packages import PACKAGES
from nornir_stack.tasks.maintenance.patch import patch
from nornir_stack.tasks.system.facts import facts
from nornir_stack.tasks.system.software import dnf
from nornir_stack.tasks.system.software.automatic_updates import DNF_AUTOMATIC_FILE, exclude_from_updates
from nornir_stack.tasks.system.software.package_file import package_file
from nornir_stack.tasks.system.software.packages import packages
from nornir_stack.tasks.system.software.repositories import package_mirror, package_proxy, remove_repository, repository
from nornir_stack.tasks.system.software.transaction import PackageTransaction
from nornir_stack.tasks.system.systemd.services import service, service_status
from tests.integration import rpm_repo, test_system_tasks
from tests.integration.conftest import nornir
from tests.integration.test_system_tasks import error, nornir_beside, on_node, run, status

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir.core import Nornir

    from nornir_stack.lab import Lab

# Read the databases of rpm and dnf through rpm and dnf, because each read changes their files. Ignore the packages of a local
# repository, because dnf stores their checksums in extended attributes.
DRIFT = (
    r"{ find /etc /root /home /var/lib/nornir-stack /var/lib/systemd -xdev ! -path '/var/lib/systemd/[rt]*'"
    r" -printf '%p %l %m %u %s %C@\n'; find /etc -type f -exec cat {} +; } 2>/dev/null | sha256sum;"
    r"rpm -qa --qf '%{NVRA} %{INSTALLTIME}\n' | sort; dnf -q history list 2>/dev/null;"
    r"find /var/cache/dnf /srv -name '*.xml*' -printf '%p %s %T@\n' | sort;"
    r"systemctl list-units --plain --no-legend '*.service' | sort"
)
EMPTY = r"""
rm -f /root/hold-up; pkill -x cat; while pgrep -x 'dnf|rpm' >/dev/null; do sleep 0.1; done
systemctl stop stack-sleeper stack-eager 2>/dev/null
others=$(rpm -qa --qf '%{NAME}\n' | grep -v -x -e rocky-release -e gpg-pubkey)
[ -z "$others" ] || rpm -e --nodeps $others 2>/dev/null
rm -rf /etc/systemd/system/*/stack-* /etc/stack-* /etc/yum.repos.d/extra.repo*
: >/etc/dnf/plugins/versionlock.list
systemctl daemon-reload
"""
SLEEPER = "stack-sleeper"
LIST = "rpm -qa --qf '%{NAME}-%{VERSION}\n' | grep -v -e ^rocky-release -e ^gpg-pubkey | sort"


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    return boot("node1", image="dnf")


@pytest.fixture(scope="module")
def node(lab: Lab) -> Nornir:
    """Return the host, which looks like Rocky. Its packages are built, but it has no repository and no package lists yet."""
    nr = nornir(lab, {"system": ["node1"]}, {"system": {"maintenance": {"lists_days": [100, 100], "disk_used": [99.5, 100]}}})
    on_node(nr, rpm_repo.DISGUISE)
    on_node(nr, f'{rpm_repo.BUILD}\nrpm -i "$folder"/noarch/*.rpm 2>/dev/null', "/root/system", rpm_repo.SYSTEM)
    on_node(nr, rpm_repo.BUILD, rpm_repo.REPOSITORY, *rpm_repo.SPECS)
    on_node(nr, rpm_repo.SIGN, rpm_repo.REPOSITORY)
    on_node(nr, rpm_repo.BUILD, rpm_repo.REPOSITORY, rpm_repo.UNSIGNED)
    on_node(nr, 'printf "%s" "$1" >/root/updateinfo.xml', rpm_repo.ADVISORY)
    on_node(nr, rpm_repo.INDEX, rpm_repo.REPOSITORY, "/root/updateinfo.xml")
    return nr


@pytest.fixture
def bare(node: Nornir) -> Nornir:
    """Remove and unlock all packages of the tests, and configure the repository."""
    on_node(node, EMPTY)
    done = run(node, repository, **stack(node))
    assert done.ok, error(done)
    return node


def stack(nr: Nornir) -> dict[str, Any]:
    """Return the arguments of `repository` for the host's own repository."""
    return {"label": "stack", "uri": f"file://{rpm_repo.REPOSITORY}", "key": on_node(nr, "cat /root/stack.asc")}


def converges(nr: Nornir, function: Callable[..., Any], **arguments: Any) -> Report:
    return test_system_tasks.converges(nr, function, drift=DRIFT, **arguments)


def diff(report: Report) -> list[str]:
    """Return the lines of installed and removed packages."""
    text = report.stages[-1].hosts[0].tasks[0].diff
    return [line for line in text.splitlines() if line[:1] in {"+", "-"} and line[:3] not in {"+++", "---"}]


def installed(nr: Nornir, *names: str) -> None:
    report = run(nr, packages, present=names)
    assert report.ok, error(report)


def test_its_family(node: Nornir) -> None:
    """The task detects the family of the distribution from os-release."""
    seen = run(node, facts).value(facts, "node1")
    assert (seen.os, seen.version, seen.family, seen.init) == ("rocky", "9.4", "redhat", "systemd")


def test_a_repository_with_its_key(node: Nornir) -> None:
    """dnf has the repository with its address, key and priority. After its removal no file remains."""
    on_node(node, EMPTY)
    path = converges(node, repository, preferred=True, **stack(node)).value(repository, "node1")
    assert path == "/etc/yum.repos.d/stack.repo"
    dumped = on_node(node, "dnf -q config-manager --dump stack").splitlines()
    for setting in (
        "baseurl = file:///srv/stack",
        "gpgcheck = 1",
        "priority = 10",
        "gpgkey = file:///etc/pki/rpm-gpg/stack.asc",
    ):
        assert setting in dumped
    converges(node, remove_repository, names=["stack"])
    assert on_node(node, "dnf -q repolist; ls /etc/yum.repos.d /etc/pki/rpm-gpg") == "/etc/pki/rpm-gpg:\n\n/etc/yum.repos.d:"


def test_a_key_goes_with_its_repository(bare: Nornir) -> None:
    """remove_repository also removes the repository's key from rpm, which would accept it for packages of any repository."""
    nr = bare
    installed(nr, "stack-extras")
    assert on_node(nr, "rpm -q gpg-pubkey").startswith("gpg-pubkey-")
    converges(nr, remove_repository, names=["stack"])
    assert on_node(nr, "rpm -q gpg-pubkey; :") == "package gpg-pubkey is not installed"


def test_a_version_and_a_file(bare):
    """A version may leave out its release. Both ways upgrade and downgrade."""
    for version in ("1.0", "2.0-1.el9", "1.0"):
        converges(bare, packages, present=[f"{SLEEPER}={version}"])
        assert on_node(bare, LIST) == f"{SLEEPER}-{version[:3]}"
    assert f"no repository has {SLEEPER}-3.0" in error(run(bare, packages, present=[f"{SLEEPER}=3.0"]))
    for version in ("2.0", "1.0"):
        path = on_node(bare, f"find {rpm_repo.REPOSITORY} -name '{SLEEPER}-{version}-*.rpm'")
        converges(bare, package_file, path=path, no_start=True)
        assert on_node(bare, LIST) == f"{SLEEPER}-{version}"


def test_packages_come_and_go(bare: Nornir) -> None:
    """A package is installed with its dependencies, but without recommended packages. Its removal keeps the dependencies."""
    nr = bare
    come = converges(nr, packages, present=["stack-tool"])
    assert diff(come) == ["+stack-sleeper 2.0-1.el9", "+stack-tool 1.0-1.el9"]
    assert come.value(packages, "node1") == {"stack-tool": "1.0-1.el9"}
    assert on_node(nr, "rpm -q gpg-pubkey --qf '%{SUMMARY}\\n'") == "stack test <stack@example.invalid> public key"
    gone = converges(nr, packages, absent=["stack-tool"])
    assert diff(gone) == ["-stack-tool 1.0-1.el9"]
    assert on_node(nr, LIST) == "stack-sleeper-2.0"


def test_a_dry_run_on_lists_that_are_there_says_what_would_come(bare: Nornir) -> None:
    """With current package lists, a dry run shows the same packages that the run then installs."""
    on_node(bare, "dnf -q makecache")
    foreseen = diff(run(bare, packages, dry_run=True, present=["stack-tool"]))
    come = diff(run(bare, packages, present=["stack-tool"]))
    assert foreseen == come == ["+stack-sleeper 2.0-1.el9", "+stack-tool 1.0-1.el9"]


def test_a_given_version(bare: Nornir) -> None:
    """A name with a version installs exactly this version, even if a newer one is installed."""
    nr = bare
    first = converges(nr, packages, present=["stack-sleeper-1.0"])
    assert first.value(packages, "node1") == {"stack-sleeper-1.0": "1.0-1.el9"}
    assert run(nr, packages, present=[SLEEPER]).changed == ()
    up = converges(nr, packages, present=["stack-sleeper-2.0-1.el9"])
    assert diff(up) == ["-stack-sleeper 1.0-1.el9", "+stack-sleeper 2.0-1.el9"]
    down = converges(nr, packages, present=["stack-sleeper-1.0"])
    assert diff(down) == ["+stack-sleeper 1.0-1.el9"]


def test_nothing_goes_that_was_not_named(bare: Nornir) -> None:
    """A package is not removed while others need it. The error names them all. If all are named, all are removed."""
    nr = bare
    installed(nr, "stack-suite")
    for dry_run in (True, False):
        said = error(run(nr, packages, dry_run=dry_run, absent=[SLEEPER]))
        assert "node1: cannot remove stack-sleeper: stack-tool, stack-suite would be removed" in said
    assert on_node(nr, LIST) == "stack-sleeper-2.0\nstack-suite-1.0\nstack-tool-1.0"
    converges(nr, packages, absent=[SLEEPER, "stack-tool", "stack-suite"])
    assert on_node(nr, f"{LIST}; :") == ""


def test_a_successor_takes_its_predecessors_place(bare: Nornir) -> None:
    """The diff shows that a new package removes the one that it obsoletes, also in a dry run."""
    nr = bare
    on_node(nr, "rpm -i /srv/stack/noarch/stack-old-*.rpm")
    assert diff(converges(nr, packages, present=["stack-heir"])) == ["+stack-heir 2.0-1.el9", "-stack-old 1.0-1.el9"]


def test_a_name_that_only_another_package_provides(bare: Nornir) -> None:
    """A name that only another package provides is refused. The error names that package, whether it is installed or not."""
    nr = bare
    for name in ("stack-heir", "stack-heir-2.0-1.el9.noarch"):
        said = error(run(nr, packages, present=["stack-old"]))
        assert f"node1: stack-old is not the name of a package. Another package provides it. Use the name from: {name}." in said
        installed(nr, "stack-heir")
    assert on_node(nr, LIST) == "stack-heir-2.0"


def test_a_package_that_does_not_exist(bare: Nornir) -> None:
    """The error names the unknown package. The other packages are not installed either."""
    report = run(bare, packages, present=["no-such-thing", "stack-extras"])
    assert status(report) is Status.FAILED
    assert "node1: no repository has no-such-thing" in error(report)
    assert on_node(bare, f"{LIST}; :") == ""


def test_a_package_that_came_to_the_repository_since(bare: Nornir) -> None:
    """The task refreshes the package lists if they do not have a wanted package."""
    nr = bare
    on_node(nr, "dnf -q makecache")
    on_node(nr, rpm_repo.BUILD, rpm_repo.LATER, rpm_repo.spec("stack-late"))
    on_node(nr, rpm_repo.SIGN, rpm_repo.LATER)
    on_node(nr, f"mv {rpm_repo.LATER}/noarch/* {rpm_repo.REPOSITORY}/noarch")
    on_node(nr, rpm_repo.INDEX, rpm_repo.REPOSITORY, "/root/updateinfo.xml")
    converges(nr, packages, present=["stack-late"])


def test_a_package_that_nobody_signed(bare: Nornir) -> None:
    """dnf refuses an unsigned package. The error has dnf's reason."""
    report = run(bare, packages, present=["stack-unsigned"])
    assert status(report) is Status.FAILED
    assert "stack-unsigned-1.0-1.el9.noarch.rpm is not signed" in error(report)
    assert on_node(bare, f"{LIST}; :") == ""


def test_a_version_that_is_held(bare: Nornir) -> None:
    """No upgrade changes a held package. Another version is refused with the reason until the package is released.

    Removing the package removes its version lock.
    """
    nr = bare
    converges(nr, packages, present=["stack-sleeper-1.0"], held=["stack-sleeper-1.0"])
    assert on_node(nr, "dnf -q versionlock list") == "stack-sleeper-0:1.0-1.el9.*"
    on_node(nr, "dnf -y -q upgrade")
    assert on_node(nr, LIST) == "stack-sleeper-1.0"
    said = error(run(nr, packages, present=["stack-sleeper-2.0"]))
    assert "A version lock, an exclude or a module stream blocks stack-sleeper-2.0" in said
    assert run(nr, packages, held=["stack-sleeper-1.0"]).changed == ()
    converges(nr, packages, released=[SLEEPER])
    installed(nr, "stack-sleeper-2.0")
    run(nr, packages, held=[SLEEPER])
    converges(nr, packages, absent=[SLEEPER])
    assert on_node(nr, "dnf -q versionlock list") == ""


def test_its_configuration_is_kept(bare: Nornir) -> None:
    """An upgrade keeps a configuration file that an operator changed, and asks no question."""
    nr = bare
    installed(nr, "stack-sleeper-1.0")
    on_node(nr, "echo mine >/etc/stack-sleeper.conf")
    converges(nr, packages, present=["stack-sleeper-2.0"])
    assert on_node(nr, "cat /etc/stack-sleeper.conf /etc/stack-sleeper.conf.rpmnew") == "mine\nas version 2.0 brings it"


def test_the_life_of_a_service(bare: Nornir) -> None:
    """A newly installed service is neither running nor enabled. The task enables, starts, stops and masks it as on Debian."""
    nr = bare
    installed(nr, SLEEPER)
    seen = run(nr, service_status, unit="stack-sleeper.service").value(service_status, "node1")
    assert (seen.exists, seen.running, seen.enabled, seen.active_since) == (True, False, False, 0)
    up = converges(nr, service, unit="stack-sleeper.service", state="started", enabled=True).value(service, "node1")
    assert (up.running, up.enabled) == (True, True)
    converges(nr, service, unit="stack-sleeper.service", state="stopped", enabled=False)
    converges(nr, service, unit="stack-sleeper.service", masked=True)
    converges(nr, service, unit="stack-sleeper.service", masked=False)


def test_a_package_that_enables_its_service_itself(bare: Nornir) -> None:
    """With `no_start`, a service that its package enables is disabled after the installation, even if it is a dependency.

    Without `no_start` it stays enabled.
    """
    nr = bare
    converges(nr, packages, present=["stack-eager-tools"], no_start=True)
    assert on_node(nr, "systemctl is-enabled stack-eager; :") == "disabled"
    assert on_node(nr, "ls /tmp | grep -v ^systemd-private; :") == ""
    on_node(nr, EMPTY)
    installed(nr, "stack-eager-tools")
    assert on_node(nr, "systemctl is-enabled stack-eager") == "enabled"


def test_an_upgrade_without_a_start_leaves_what_runs(bare: Nornir) -> None:
    """The package transaction of a rolling upgrade does not restart a running service, and the service stays enabled."""
    nr = bare
    installed(nr, "stack-sleeper-1.0")
    before = run(nr, service, unit="stack-sleeper.service", state="started", enabled=True).value(service, "node1")
    assert parse_check_update(on_node(nr, CHECK_UPDATE, SLEEPER)) == ("+stack-sleeper 2.0-1.el9",)
    upgrade = dnf.transaction_command(PackageTransaction(install=(SLEEPER,), no_start=True), 60)
    on_node(nr, upgrade.argv[2], *upgrade.argv[4:])
    assert on_node(nr, LIST) == "stack-sleeper-2.0"
    after = run(nr, service_status, unit="stack-sleeper.service").value(service_status, "node1")
    assert (after.pid, after.enabled) == (before.pid, True)


@pytest.mark.parametrize("other", ["rpm -i /srv/stack/noarch/stack-slow-*.rpm", "dnf -y -q install stack-slow"])
def test_a_busy_rpm_is_waited_for(bare: Nornir, other: str) -> None:
    """The task waits while another rpm or dnf changes packages, and then installs its own."""
    nr = bare
    on_node(nr, "mkfifo /root/hold-up; $1 >/root/other.log 2>&1 & exit 0", other)
    on_node(nr, "until pgrep -x cat >/dev/null; do sleep 0.1; done")
    found: list[Report] = []
    waiting = threading.Thread(target=lambda: found.append(run(nr, packages, present=["stack-extras"])))
    waiting.start()
    beside = nornir_beside(nr)
    on_node(beside, "until pgrep -x -f 'sleep 1' >/dev/null; do sleep 0.1; done")
    assert waiting.is_alive()
    assert on_node(beside, "rpm -q stack-extras; :") == "package stack-extras is not installed"
    on_node(beside, "echo on >/root/hold-up; rm /root/hold-up")
    waiting.join(60)
    assert status(found[0]) is Status.CHANGED, error(found[0])
    beside.close_connections()
    assert on_node(nr, LIST) == "stack-extras-1.0\nstack-slow-1.0"


def test_a_lock_that_nobody_gives_back(bare: Nornir) -> None:
    """If another dnf keeps the lock, the transaction ends after its timeout. dnf's message names the process with the lock."""
    nr = bare
    on_node(nr, "mkfifo /root/hold-up; dnf -y -q install stack-slow >/root/other.log 2>&1 & exit 0")
    on_node(nr, "until pgrep -x cat >/dev/null; do sleep 0.1; done")
    late = dnf.transaction_command(PackageTransaction(install=("stack-extras",)), 0)
    said = on_node(nr, f"( {late.argv[2]} ) 2>&1; :", *late.argv[4:])
    assert "RPMDB already locked by" in said


def test_a_repository_that_a_package_brought(bare: Nornir) -> None:
    """Removing a package such as epel-release also removes its repository."""
    nr = bare
    installed(nr, "extra-release")
    assert "extra" in on_node(nr, "dnf -q repolist")
    converges(nr, packages, absent=["extra-release"])
    assert "extra" not in on_node(nr, "dnf -q repolist")


def test_a_mirror(bare: Nornir) -> None:
    """The task replaces the repository's address and disables its metalink. dnf then installs packages from the mirror."""
    nr = bare
    there = ("https://dl.example.invalid/$releasever/stack", "metalink=https://mirrors.example.invalid/stack")
    on_node(nr, 'sed -i "s#^baseurl=.*#\\#baseurl=$1\\n$2#" /etc/yum.repos.d/stack.repo', *there)
    on_node(nr, "mkdir -p /srv/mirror-9; ln -sfn /srv/stack /srv/mirror-9/stack")
    converges(nr, package_mirror, replace={"https://dl.example.invalid/$releasever": "file:///srv/mirror-$releasever"})
    installed(nr, "stack-extras")
    run(nr, repository, **stack(nr))


def test_a_proxy(bare: Nornir) -> None:
    """dnf uses the declared proxy. Without a declared proxy, the file has its old content again."""
    nr = bare
    before = on_node(nr, "cat /etc/dnf/dnf.conf")
    converges(nr, package_proxy, uri="http://proxy.example.invalid:3128")
    assert "proxy = http://proxy.example.invalid:3128" in on_node(nr, "dnf -q config-manager --dump").splitlines()
    converges(nr, package_proxy)
    assert on_node(nr, "cat /etc/dnf/dnf.conf") == before


def test_hands_off(bare: Nornir) -> None:
    """dnf-automatic does not upgrade packages of a cluster, or packages that an operator excluded. It upgrades all others."""
    nr = bare
    installed(nr, "stack-sleeper-1.0", "galera-4-1.0")
    on_node(
        nr,
        "rpm -i /srv/stack/noarch/stack-old-*.rpm; sed -i 's/^\\[base\\]/&\\nexclude = kernel* stack-heir/' $1",
        DNF_AUTOMATIC_FILE,
    )
    assert converges(nr, exclude_from_updates).value(exclude_from_updates, "node1") == (DNF_AUTOMATIC_FILE,)
    # the function that /usr/bin/dnf-automatic calls
    on_node(nr, "cd /; python3 -c 'import sys, dnf.automatic.main as it; sys.exit(it.main([\"--installupdates\"]))'")
    assert on_node(nr, LIST) == "galera-4-1.0\nstack-old-1.0\nstack-sleeper-2.0"


def test_what_the_survey_reads_of_updates(bare: Nornir) -> None:
    """The health check finds security updates by the repository's advisories, other updates, and the time of the last refresh.

    A package that replaces another one counts once.
    """
    nr = bare
    installed(nr, "stack-sleeper-1.0", "galera-4-1.0")
    on_node(nr, "rpm -i /srv/stack/noarch/stack-old-*.rpm")
    on_node(nr, "find /var/cache/dnf -name '*.xml*' -exec touch -d @1000000000 {} +; dnf -q makecache; date +%s >/root/now")
    found = check_health().run(nr).value(host_health, "node1").readings.get(PACKAGES)
    assert found is not None
    assert (found.security, found.others) == ((SLEEPER,), 2)
    assert abs(found.refreshed - int(on_node(nr, "cat /root/now"))) < 60
    installed(nr, "stack-sleeper-2.0", "galera-4-2.0", "stack-heir")
    clean = check_health().run(nr).value(host_health, "node1").readings.get(PACKAGES)
    assert clean is not None
    assert (clean.security, clean.others) == ((), 0)


def test_patch(bare: Nornir) -> None:
    """maintenance.patch upgrades packages, also on a host whose dnf has no package lists yet. A dry run names the packages."""
    nr = bare
    installed(nr, "stack-sleeper-1.0")
    on_node(nr, "dnf -q clean all")
    first = patch(reboot=False).run(nr, dry_run=True)
    assert first.exit_code == 3, first
    on_node(nr, "dnf -q makecache")
    plan = patch(reboot=False).run(nr, dry_run=True)
    assert "+stack-sleeper 2.0-1.el9" in plan.to_json()
    assert on_node(nr, LIST) == "stack-sleeper-1.0"
    on_node(nr, "dnf -q clean all")
    done = patch(reboot=False).run(nr)
    assert done.ok, done
    assert on_node(nr, LIST) == "stack-sleeper-2.0"
    assert patch(reboot=False).run(nr).changed == ()
