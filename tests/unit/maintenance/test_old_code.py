"""No patch ends well while a service runs a replaced program or library."""

import os
import subprocess
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from nornir_stack.tasks.maintenance.health.collect import parse_sections
from nornir_stack.tasks.maintenance.patch import patch
from nornir_stack.tasks.maintenance.patching import pending_updates
from tests.unit.maintenance.test_outage import DOWN, UP, Machine, warnings
from tests.unit.maintenance.test_patch_guards import OPENSSL, REBOOT, UPGRADE, on, two_hosts
from tests.unit.scripted import reasons

OLD = {"updates": "", "stale-services": "cron.service"}
LIBRARY = "/usr/lib/libssl.so.3"
PROGRAMS = {
    "apt-get": "echo 'Inst libssl3 [1] (2 Debian:13/stable [amd64])'",
    "dpkg-query": '[ "$1" != -L ] || printf "/usr\\n/lib/libssl.so.3\\n"',
    "systemctl": 'case "$*" in *job.service) echo activating;; esac',
}


@pytest.fixture
def probe(tmp_path):
    """Run the probe on a host with one process. It has started two days ago, a second after the boot."""
    process = tmp_path / "proc/7"
    for folder in (process, tmp_path / "var/log", tmp_path / "programs"):
        folder.mkdir(parents=True)
    (tmp_path / "proc/self").symlink_to("/proc/self")
    (tmp_path / "proc/stat").write_text(f"btime {(datetime.now(UTC) - timedelta(days=2)).timestamp():.0f}\n")
    for name, script in PROGRAMS.items():
        (tmp_path / "programs" / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / "programs" / name).chmod(0o755)

    def run(
        file, cgroup="system.slice/web.service", *, log="", name="web", terminal=0, is_contained=False, mode="r-xp", parent=1
    ):
        fields = Path("/proc/self/stat").read_text().rpartition(") ")[2].split()
        fields[4], fields[19] = str(terminal), "100"
        (process / "status").write_text(f"PPid:\t{parent}\n")
        (process / "stat").write_text(f"7 ({name}) {' '.join(fields)}\n")
        (process / "maps").write_text(f"7f00-7f10 {mode} 00000000 08:01 12   {file}\n")
        (process / "cgroup").write_text(f"0::/{cgroup}\n")
        if not is_contained:
            (process / "ns").symlink_to(f"/proc/{os.getpid()}/ns")
        (tmp_path / "var/log/dpkg.log").write_text(log)
        script = pending_updates._PROBE.replace("/proc/", f"{tmp_path}/proc/").replace("/var/log/", f"{tmp_path}/var/log/")
        environment = {**os.environ, "PATH": f"{tmp_path}/programs:{os.environ['PATH']}"}
        done = subprocess.run(["sh", "-c", script], env=environment, capture_output=True, text=True, check=True)
        return {section: text.split() for section, text in parse_sections(done.stdout).items()}

    return run


@pytest.mark.parametrize(
    ("cgroup", "is_contained", "services"),
    [
        ("system.slice/web.service", False, ["web.service"]),
        ("system.slice/libvirtd.service/helper", False, ["libvirtd.service"]),
        (r"machine.slice/machine-qemu\x2d1\x2dmail.scope/libvirt/emulator", False, ["qemu"]),
        ("lxc.payload.mail/system.slice/web.service", True, []),
        ("user.slice/user-0.slice/user@0.service/init.scope", False, []),
        ("system.slice/job.service", False, []),
    ],
)
def test_only_services_and_vms_count(probe, cgroup, is_contained, services):
    assert probe(f"{LIBRARY} (deleted)", cgroup, is_contained=is_contained)["stale-services"] == services


@pytest.mark.parametrize(("parent", "services"), [(1, ["ssh.service"]), (15, [])])
def test_a_login_is_not_the_service_of_sshd(probe, parent, services):
    """Our own login outlives an update of OpenSSH."""
    assert probe(f"{LIBRARY} (deleted)", "system.slice/ssh.service", parent=parent)["stale-services"] == services


def test_replaced_data_is_not_old_code(probe):
    sections = probe(f"{LIBRARY} (deleted)", mode="r--s")
    assert sections["stale-services"] == sections["users-of-updates"] == []


@pytest.mark.parametrize(
    ("file", "line", "days", "services"),
    [
        ("/usr/bin/python3.13", "{:%F %T} upgrade python3-oslo.db:all 1 2", -1, ["web.service"]),
        ("/usr/lib/libpython3.13.so.1.0", "{:%F %T} upgrade libpython3.13-stdlib:amd64 1 2", -1, ["web.service"]),
        ("/usr/bin/python3.9", "{:%FT%T%z} SUBDEBUG Upgraded: python3-six-1.noarch", -1, ["web.service"]),
        ("/usr/bin/python3.13", "{:%F %T} upgrade python3-oslo.db:all 1 2", -3, []),
        ("/usr/bin/python3.13", "{:%F %T} upgrade python3-oslo.db:all 1 2", 1, []),  # in another time zone
        ("/usr/bin/python3.13", "{:%F %T} install python3-oslo.db:all <none> 2", -1, []),
        (LIBRARY, "{:%F %T} upgrade python3-oslo.db:all 1 2", -1, []),
    ],
)
def test_python_is_old_after_an_update_of_its_modules(probe, file, line, days, services):
    log = line.format(datetime.now().astimezone() + timedelta(days=days))
    assert probe(file, log=f"{log}\n")["stale-services"] == services


@pytest.mark.parametrize(("file", "users"), [(LIBRARY, ["web.service"]), ("/usr/lib/libz.so.1", [])])
def test_the_files_of_an_update_tell_who_uses_it(probe, file, users):
    assert probe(file)["users-of-updates"] == users


@pytest.mark.parametrize(
    ("name", "terminal", "cgroup", "occupants"),
    [
        ("tmux: a) b", 34816, "user.slice/user-0.slice/session-4.scope", ["sessions"]),
        ("sh", 0, "user.slice/user-0.slice/session-4.scope", []),
        ("agetty", 1025, "system.slice/system-getty.slice/getty@tty1.service", []),
        ("qemu-system-x86", 0, "machine.slice", ["VMs"]),
        ("qemu-ga", 0, "system.slice/qemu-guest-agent.service", []),
    ],
)
def test_terminals_and_vms_occupy_a_host(probe, name, terminal, cgroup, occupants):
    assert probe(LIBRARY, cgroup, name=name, terminal=terminal)["occupants"] == occupants


def web_with_old_code(scripted):
    site, first, _ = two_hosts(scripted)
    first.after_upgrade = OLD
    site["web1"].answer("systemctl reboot", lambda _: first.sections.update({"boot-id": "2", "stale-services": ""}))
    return site, first


def test_old_code_stays_pending_until_the_reboot(scripted):
    site, _ = web_with_old_code(scripted)
    for _ in range(2):
        report = site.run(patch(nodes=["web1"], reboot=False))
        assert (report.exit_code, "web1: old code runs in cron.service." in warnings(report)) == (3, True)
    assert site.run(patch(nodes=["web1"])).exit_code == 0
    assert site.changes == on("web1", UPGRADE, REBOOT)


def test_the_same_run_replaces_old_code(scripted):
    site, _ = web_with_old_code(scripted)
    assert site.run(patch(nodes=["web1"])).exit_code == 0
    assert site.changes == on("web1", UPGRADE, REBOOT)


def test_old_code_after_the_reboot_is_a_failure(scripted):
    site, first, _ = two_hosts(scripted)
    first.after_upgrade = OLD
    assert "still needs a reboot: old code runs in cron.service" in reasons(site.run(patch()))


@pytest.mark.parametrize("occupant", ["sessions", "VMs"])
def test_old_code_ends_no_session_and_no_vm(scripted, occupant):
    site, first = web_with_old_code(scripted)
    first.sections["occupants"] = occupant
    for _ in range(2):
        report = site.run(patch(nodes=["web1"]))
        assert report.exit_code == 3
        assert f"old code stays in cron.service, because a reboot would end its {occupant}" in warnings(report)
    assert site.changes == on("web1", UPGRADE)


def test_a_machine_with_instances_asks_first(scripted, monkeypatch):
    """The dry run knows it before the update."""
    machine = Machine(scripted, monkeypatch)
    sections = machine.updates["hv1"].sections
    sections |= {"updates": OPENSSL, "reboot-packages": "", "occupants": "VMs", "users-of-updates": "qemu"}
    plan = machine.site.run(patch(), dry_run=True)
    assert "(the updates replace code of qemu). That interrupts" in warnings(plan)

    sections |= {"updates": "", "users-of-updates": "", "stale-services": "qemu"}
    assert (machine.site.run(patch()).exit_code, machine.steps) == (3, [])
    machine.site.run(patch(reboot=True))
    assert machine.steps == DOWN + UP
