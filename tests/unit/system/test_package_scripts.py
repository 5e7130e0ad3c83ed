"""The scripts that change packages, with stub programs instead of apt, dpkg, dnf and rpm."""

from __future__ import annotations

import subprocess
from typing import TYPE_CHECKING

import pytest

from nornir_stack import sh
from nornir_stack.tasks.system.software import apt, dnf
from nornir_stack.tasks.system.software.transaction import PackageTransaction, unknown_packages_error
from tests.unit.readers import read

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_stack.commands import Command


# `installed` has a line `NAME SOURCE` for each package. The first call of apt-get or dnf finds a lock.
STUBS = {
    "systemctl": 'if [ "$1" = is-enabled ]; then echo enabled; else echo "systemctl $*" >>"$here/log"; fi',
    "dpkg-query": 'while read -r name source; do echo "ii |$name|$source"; done <"$here/installed"',
    "dpkg": 'if [ "$1" = -L ]; then echo "/lib/systemd/system/$2.service"; fi',
    "apt-get": """
        if [ ! -e "$here/locked" ]; then touch "$here/locked"; echo 'E: Could not get lock /var/lib/dpkg/lock'; exit 100; fi
        "$here/policy-rc.d" 2>/dev/null; echo "apt-get $* (policy $?)" >>"$here/log"
        printf 'server app\\nserver-core app\\nlibx libx\\n' >>"$here/installed"
    """,
    "rpm": """
        case "$*" in
        -qa*) cut -d' ' -f1 "$here/installed" ;;
        -ql*) echo "/usr/lib/systemd/system/$2.service" ;;
        *SOURCERPM*) for name; do sed -n "s/^$name //p" "$here/installed"; done ;;
        esac
    """,
    "dnf": """
        if [ ! -e "$here/locked" ]; then touch "$here/locked"; exit 200; fi
        echo "dnf $*" >>"$here/log"
        case "$*" in *install*) printf 'server app\\nserver-core app\\nlibx libx\\n' >>"$here/installed" ;; esac
    """,
}


@pytest.fixture
def host(tmp_path: Path) -> Path:
    for name, body in STUBS.items():
        (tmp_path / name).write_text(f"#!/bin/sh\nhere={tmp_path}\n{body}\n")
        (tmp_path / name).chmod(0o755)
    (tmp_path / "installed").write_text("bash bash\n")
    (tmp_path / "log").touch()
    return tmp_path


def run(host: Path, command: Command) -> list[str]:
    """Run a command with the files of the host below its directory. Return the log."""
    script = (
        command.argv[2]
        .replace("/var/lib/nornir-stack", f"{host}/state")
        .replace("/usr/sbin/policy-rc.d", f"{host}/policy-rc.d")
    )
    script = script.replace("/var/lib/dpkg", f"{host}/dpkg").replace("/var/lib/apt", str(host))
    script = script.replace("/etc/systemd", f"{host}/etc/systemd")
    environment = {"PATH": f"{host}:/usr/bin:/bin"}
    subprocess.run(["sh", "-c", script, *command.argv[3:]], env=environment, check=True, capture_output=True)
    return (host / "log").read_text().splitlines()


OPTIONS = (
    "-y -q -o Dpkg::Options::=--force-confdef -o Dpkg::Options::=--force-confold -o DPkg::Lock::Timeout=5 -o Acquire::Retries=3"
)


def test_apt_installs_without_starts(host: Path) -> None:
    """No service starts. New services from the same source package are disabled, and the host's policy-rc.d is restored."""
    (host / "policy-rc.d").write_text("#!/bin/sh\nexit 7\n")
    (host / "policy-rc.d").chmod(0o755)
    transaction = PackageTransaction(install=("server",), no_start=True)
    assert run(host, apt.transaction_command(transaction, 5)) == [
        (
            f"apt-get {OPTIONS} -o DPkg::Pre-Install-Pkgs::=/bin/sh {host}/state/no-start/hook"
            " --no-install-recommends --no-remove install server (policy 101)"
        ),
        "systemctl disable server-core.service",
        "systemctl disable server.service",
    ]
    assert (host / "policy-rc.d").read_text() == "#!/bin/sh\nexit 7\n"
    assert not (host / "state").exists()


def build_package(host: Path, name: str, source: str) -> None:
    """Build a package with a service. The host has its unit, as if dpkg had unpacked it."""
    for root in (host / "build" / name, host):
        (root / "usr/lib/systemd/system").mkdir(parents=True, exist_ok=True)
        unit = "[Service]\nExecStart=/bin/true\n[Install]\nWantedBy=multi-user.target\n"
        (root / f"usr/lib/systemd/system/{name}.service").write_text(unit)
    control = host / "build" / name / "DEBIAN/control"
    control.parent.mkdir(mode=0o755)
    control.write_text(f"Package: {name}\nSource: {source} (1)\nVersion: 2\nArchitecture: all\nMaintainer: x\nDescription: x\n")
    read("dpkg-deb", "--build", str(host / "build" / name), f"{host}/{name}.deb")


@pytest.mark.heavy
def test_no_new_service_is_enabled_when_the_power_goes_off(host: Path) -> None:
    """The script dies before it can disable a unit. Real systemctl then does what the packages ask of it.

    A dependency and a package that the host had before are enabled as usual. The next installation cleans up.
    """
    sources = {"server": "app", "server-core": "app", "client": "app", "libx": "libx"}
    for name, source in sources.items():
        build_package(host, name, source)
    (host / "installed").write_text("client app\n")
    working = (host / "apt-get").read_text()
    hook = 'for word; do case $word in DPkg::Pre-Install-Pkgs::=*) ls "$here"/*.deb | sh -c "${word#*=}" ;; esac; done'
    (host / "apt-get").write_text(f'#!/bin/sh\nhere={host}\n{hook}\nkill -9 "$(cat "$here/pid")"\n')
    install = apt.transaction_command(PackageTransaction(install=("server",), no_start=True), 5)
    with pytest.raises(subprocess.CalledProcessError, match="SIGKILL"):
        run(host, sh(f"echo $$ >{host}/pid\n{install.argv[2]}", *install.argv[4:]))
    read("systemctl", f"--root={host}", "--preset-mode=enable-only", "preset", *sources)
    enabled = sorted(link.name for link in (host / "etc/systemd/system/multi-user.target.wants").iterdir())
    assert enabled == ["client.service", "libx.service"]

    policy = (host / "policy-rc.d").read_text().replace("$(cat /proc/sys/kernel/random/boot_id)", "the next boot")
    policy = policy.replace("systemctl", f"systemctl --root={host}")
    verdicts = [subprocess.run(["sh", "-c", policy, "sh", name, "start"], check=False).returncode for name in sources]
    assert verdicts == [101, 101, 0, 0]

    (host / "apt-get").write_text(working)
    run(host, install)
    assert not (host / "etc/systemd/system-preset").exists()


def test_apt_removes(host: Path) -> None:
    """A removal allows apt to remove packages. No service is disabled."""
    transaction = PackageTransaction(install=("server",), remove=("bash",))
    assert run(host, apt.transaction_command(transaction, 5)) == [
        f"apt-get {OPTIONS} --no-install-recommends install server bash- (policy 127)"
    ]


def test_apt_upgrades(host: Path) -> None:
    """Upgrades may install new packages."""
    assert run(host, apt.upgrade_command(5)) == [f"apt-get {OPTIONS} --with-new-pkgs upgrade (policy 127)"]


def test_a_lock_that_stays(host: Path) -> None:
    """After the time limit the command fails with the output of the package manager."""
    with pytest.raises(subprocess.CalledProcessError) as error:
        run(host, apt.upgrade_command(0))
    assert error.value.returncode == 100
    assert b"Could not get lock" in error.value.stderr


def test_dnf_installs_without_starts(host: Path) -> None:
    """Packages are removed first. New services from the same source package are disabled."""
    transaction = PackageTransaction(install=("server",), remove=("old",), no_start=True)
    assert run(host, dnf.transaction_command(transaction, 5)) == [
        "dnf -y -q --setopt=exit_on_lock=True --setopt=clean_requirements_on_remove=False remove old",
        "dnf -y -q --setopt=exit_on_lock=True --setopt=install_weak_deps=False install server",
        "systemctl disable server-core.service",
        "systemctl disable server.service",
    ]


def test_dnf_holds(host: Path) -> None:
    """The first packages are locked, the others unlocked."""
    (host / "locked").touch()
    assert run(host, dnf.hold_command(["a"], ["b"], 5)) == [
        "dnf versionlock --help",
        "dnf -y -q --setopt=exit_on_lock=True versionlock add a",
        "dnf -y -q --setopt=exit_on_lock=True versionlock delete b",
    ]


@pytest.fixture
def refresh(tmp_path: Path) -> Callable[..., subprocess.CompletedProcess[str]]:
    """Fetch lists with the real apt, which has all its files below tmp_path. One repository there has a package."""
    for folder in ("good", "etc/sources.list.d", "lists/partial", "cache"):
        (tmp_path / folder).mkdir(parents=True)
    (tmp_path / "good/Packages").write_text("Package: wanted\nVersion: 1\nArchitecture: all\nFilename: ./w.deb\nSize: 1\n")
    (tmp_path / "status").touch()
    options = {"Dir::Etc": tmp_path / "etc", "Dir::State::lists": tmp_path / "lists", "Dir::Cache": tmp_path / "cache"}
    options["Dir::State::status"] = tmp_path / "status"
    config = tmp_path / "apt.conf"
    others = {"APT::Sandbox::User": "root", "Acquire::Retries::Delay": "false"}
    config.write_text("".join(f'{key} "{value}";\n' for key, value in (options | others).items()))

    def run_refresh(*sources: str, required: tuple[str, ...] = ()) -> subprocess.CompletedProcess[str]:
        (tmp_path / "etc/sources.list").write_text("".join(f"deb {source}\n" for source in sources))
        argv = apt.refresh_command(*required, seconds=5).argv
        script = argv[2].replace("/var/lib/apt/lists", str(tmp_path / "lists"))
        environment = {"PATH": "/usr/bin:/bin", "APT_CONFIG": str(config)}
        return subprocess.run(["sh", "-c", script, *argv[3:]], env=environment, check=False, capture_output=True, text=True)

    return run_refresh


def test_dead_repository_does_not_stop_the_others(
    tmp_path: Path, refresh: Callable[..., subprocess.CompletedProcess[str]]
) -> None:
    """apt-get update fails, but apt can install packages of the other repositories."""
    good, gone, dead = f"[trusted=yes] file:{tmp_path}/good ./", "file:/gone ./", "http://127.0.0.1:9/old bookworm main"
    assert refresh(good, gone, dead).returncode == 0
    found = subprocess.run(
        ["apt-cache", "policy", "wanted"],
        env={"APT_CONFIG": f"{tmp_path}/apt.conf", "PATH": "/usr/bin"},
        capture_output=True,
        check=True,
    )
    assert b"Candidate: 1" in found.stdout
    assert refresh(good, dead, required=("http://127.0.0.1:9/old/",)).returncode == 100
    assert refresh(good, gone, required=("file:/gone",)).returncode == 100
    failed = refresh(gone)
    assert (failed.returncode, "file:/gone" in failed.stderr) == (100, True)
    assert refresh(good, "a line that apt cannot read").returncode == 100


def test_a_virtual_package_names_its_providers(
    tmp_path: Path, refresh: Callable[..., subprocess.CompletedProcess[str]]
) -> None:
    """The name is right and the repository is there, so the error must give another remedy.

    Source: https://github.com/pyinfra-dev/pyinfra/issues/1026
    """
    with (tmp_path / "good/Packages").open("a") as packages:
        packages.write("Provides: virtual\n")
    assert refresh(f"[trusted=yes] file:{tmp_path}/good ./").returncode == 0
    simulate = apt.simulation_command(PackageTransaction(install=("virtual",)))
    assert simulate
    found = apt.parse_simulation(read("env", f"APT_CONFIG={tmp_path}/apt.conf", *simulate.argv))
    assert str(unknown_packages_error(found.unknown, "db1", providers=found.providers)).endswith("its provider: wanted.")
