"""Package updates on real hosts, one at a time. A failure on the first host leaves the second unchanged."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack.tasks.maintenance.patch import patch
from nornir_stack.tasks.maintenance.patching import steps
from tests.integration import security_updates
from tests.integration.conftest import nornir

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir_stack.lab import Lab
    from nornir_stack.reports.report import Report

NODES = ("look1", "look2")
# A service that fails during the upgrade, because an apt hook kills it.
DIES = r"""
printf '[Service]\nExecStart=/bin/sleep infinity\n' >/run/systemd/system/dies.service
systemctl daemon-reload; systemctl start dies
echo 'DPkg::Post-Invoke {"systemctl kill -s ABRT dies";};' >/etc/apt/apt.conf.d/99break
"""
MENDED = (
    "systemctl stop dies sample; rm -f /run/systemd/system/dies.service /etc/apt/apt.conf.d/99break; systemctl reset-failed"
)


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    return boot(*NODES)


@pytest.fixture(autouse=True)
def newer(lab: Lab) -> Iterator[None]:
    """Offer a newer iputils-ping to each test."""
    for name in NODES:
        security_updates.make(lab, name)
    yield
    for name in NODES:
        inside(lab, name, MENDED)
        security_updates.take(lab, name)


def inside(lab: Lab, name: str, script: str) -> str:
    return lab.enter(name, "sh", "-c", script).stdout.strip()


def run(lab: Lab, *, dry_run: bool = False) -> Report:
    with nornir(lab, {"node": list(NODES)}) as nr:
        return patch(reboot=False).run(nr, dry_run=dry_run)


def versions(lab: Lab) -> list[str]:
    return [inside(lab, name, "dpkg-query -W -f '${Version}' iputils-ping") for name in NODES]


def test_one_after_the_other(lab: Lab) -> None:
    """The chain upgrades both hosts. A dry run and a second run change nothing."""
    before = versions(lab)
    plan = run(lab, dry_run=True)
    assert plan.exit_code == 3, plan
    assert f"+iputils-ping {before[0]}.1" in plan.to_json()
    assert versions(lab) == before
    done = run(lab)
    assert done.ok, done
    assert versions(lab) == [f"{version}.1" for version in before]
    again = run(lab)
    assert again.ok, again
    assert again.changed == ()


def test_updates_that_are_left_out_are_named(lab: Lab) -> None:
    """One host has a package on hold, and the other a dead repository. The warnings end with their causes."""
    source = "/etc/apt/sources.list.d/dead.list"
    inside(lab, "look1", "apt-mark hold iputils-ping")
    inside(lab, "look2", f"echo deb http://user:word@127.0.0.1:81/debian security main >{source}")
    inside(lab, "look2", "touch -d yesterday /var/lib/apt/lists/partial")
    report = run(lab)
    inside(lab, "look1", "apt-mark unhold iputils-ping")
    inside(lab, "look2", f"rm {source}")
    held, dead = report.stage("updates").warnings
    assert held.startswith("look1: apt keeps back the updates of iputils-ping.")
    assert dead.startswith("look2: apt could not fetch http://127.0.0.1:81/debian/dists/security/InRelease,")
    assert run(lab).stage("updates").warnings == ()


def test_failed_service_stops_the_chain(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    """If a service fails during an upgrade, the chain stops before the second host. The next run refuses to start."""
    monkeypatch.setattr(steps, "_SETTLE_SECONDS", 2.0)
    before = versions(lab)
    inside(lab, "look1", DIES)
    report = run(lab)
    assert report.exit_code == 1
    assert "look1: dies.service failed" in report.stage("look1/upgrade").problems[0]
    assert versions(lab) == [f"{before[0]}.1", before[1]]
    refused = run(lab)
    assert "Nothing is patched: look1: dies.service failed" in refused.stage("updates").problems[0]


def test_a_service_that_ends_without_a_failure_stops_the_chain(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    """The script of a package may stop a service, and not start it again."""
    monkeypatch.setattr(steps, "_SETTLE_SECONDS", 2.0)
    before = versions(lab)
    inside(lab, "look1", DIES.replace("kill -s ABRT", "stop"))
    assert "look1: dies.service stopped running" in run(lab).stage("look1/upgrade").problems[0]
    assert versions(lab) == [f"{before[0]}.1", before[1]]


# A service has loaded a library, and the update replaces it. It also leaves its version of a changed file aside.
USES_LIBRARY = """cp -L /lib/*/libz.so.1 /usr/lib/libsample.so
systemd-run --quiet --unit sample --setenv LD_PRELOAD=/usr/lib/libsample.so sleep 600
"""
ENABLES_SERVICE = r"""cp --remove-destination -L /lib/*/libz.so.1 /usr/lib/libsample.so
printf '[Service]\nEnvironment=LD_PRELOAD=/usr/lib/libsample.so\nExecStart=sleep infinity\n[Install]\nWantedBy=multi-user.target\n' \
    >/etc/systemd/system/lasting.service
systemctl enable --now lasting
"""
REPLACES_LIBRARY = "cp --remove-destination -L /lib/*/libz.so.1 /usr/lib/libsample.so; touch /etc/sample.conf.dpkg-dist"


def test_a_hypervisor_is_patched_and_says_what_is_left(lab: Lab) -> None:
    """It stays up, although its update leaves old code."""
    inside(lab, "look1", USES_LIBRARY)
    security_updates.make(lab, "look1", REPLACES_LIBRARY)
    before = versions(lab)
    with nornir(lab, {"hypervisor": ["look1"]}) as nr:
        report = patch().run(nr)
    assert versions(lab)[0] == f"{before[0]}.1"
    assert inside(lab, "look1", "systemctl is-active sample") == "active"
    assert report.exit_code == 3
    for text in ("old code runs in sample.service", "/etc/sample.conf.dpkg-dist", "reboot look1"):
        assert text in " ".join(warning for stage in report.stages for warning in stage.warnings)


def test_old_code_is_pending_until_its_service_stops(lab: Lab) -> None:
    """Each run names it, also one that installs nothing."""
    inside(lab, "look1", USES_LIBRARY)
    security_updates.make(lab, "look1", REPLACES_LIBRARY)
    for _ in range(2):
        report = run(lab)
        assert report.exit_code == 3
        assert "look1: old code runs in sample.service." in report.to_json()
    inside(lab, "look1", "systemctl stop sample")
    assert "old code" not in run(lab).to_json()


def test_a_plain_host_reboots_for_old_code(lab: Lab) -> None:
    """Afterwards its service runs again, with the new library."""
    inside(lab, "look2", ENABLES_SERVICE)
    security_updates.make(lab, "look2", "cp --remove-destination -L /lib/*/libz.so.1 /usr/lib/libsample.so")
    with nornir(lab, {"node": ["look2"]}) as nr:
        report = patch().run(nr)
    maps = inside(
        lab, "look2", "grep libsample /proc/$(systemctl show -P MainPID lasting)/maps; systemctl disable --now lasting"
    )
    assert report.exit_code == 0, report
    assert "libsample" in maps
    assert "(deleted)" not in maps
