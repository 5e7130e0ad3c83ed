"""Scheduled jobs under a real systemd: the timers start them, and a problem is in the journal once."""

from __future__ import annotations

import subprocess
import sysconfig
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from tests import ROOT
from tests.own_python import PYTHON, copy_python

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_stack.lab import Lab

HOST = "ctl"
UNIT = "nornir-stack-site-health"
FILES = "find /etc/systemd/system ! -type d"
# The same interpreter and packages as here. Hosts of the lab have no Python.
_PROGRAM = f"""#!{PYTHON}
import sys
sys.path[:0] = ["/opt/nornir-stack", "/opt/packages"]
from nornir_stack.cli.main import main
sys.exit(main())
"""


def copy(source: str | Path, target: Path, *words: str) -> None:
    """Copy a folder, without the paths that match `words`."""
    target.mkdir(parents=True, exist_ok=True)
    exclude = [f"--exclude={word}" for word in words]
    with subprocess.Popen(["tar", "-C", str(source), *exclude, "-cf", "-", "."], stdout=subprocess.PIPE) as packed:
        subprocess.run(["tar", "-C", str(target), "-xf", "-"], stdin=packed.stdout, check=True)


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    """Boot a host that checks itself, with this library and an inventory."""
    lab = boot(HOST, offered=("libffi8",))
    root = lab.container(HOST).root
    copy_python(root)
    copy(
        sysconfig.get_path("purelib"),
        root / "opt/packages",
        "*.pth",
        "./mypy*",
        "./pandas*",
        "./numpy*",
        "./ruff*",
        "./jupyter*",
        "./boto*",
    )
    assert lab.enter(HOST, "sh", "-c", "apt-get update && apt-get install --yes libffi8").returncode == 0  # for that Python
    copy(ROOT / "nornir_stack", root / "opt/nornir-stack/nornir_stack")
    copy(ROOT / "tasks", root / "opt/nornir-stack/tasks")
    program = root / "usr/local/bin/nornir-stack"
    program.write_text(_PROGRAM)
    program.chmod(0o755)
    inventory = root / "srv/site/inventory"
    inventory.mkdir(parents=True)
    (inventory / "hosts.yaml").write_text(f"{HOST}: {{data: {{connection: local}}}}\n")
    (inventory / "defaults.yaml").write_text("data: {schedule: {mail_to: []}}\n")
    return lab


def run(lab: Lab, script: str) -> str:
    """Run a script on the host as root, in the folder of the site."""
    done = lab.enter(HOST, "sh", "-c", f"cd /srv/site && {script}")
    assert done.returncode == 0, f"{script}\n{done.stdout}{done.stderr}"
    return done.stdout


def journal(lab: Lab) -> list[str]:
    """Return what the job has printed."""
    lines = run(lab, f"journalctl --sync; journalctl -o cat -u {UNIT} SYSLOG_IDENTIFIER=nornir-stack + _COMM=nornir-stack")
    return lines.splitlines()


def test_timers_run_the_jobs(lab: Lab) -> None:
    """A second installation changes nothing. A problem is in the journal once, and also its end. `remove` leaves no file."""
    files = "ls -l --time-style=full-iso /etc/systemd/system /etc/systemd/system/timers.target.wants"
    before = run(lab, FILES)
    assert "would write" in run(lab, "nornir-stack schedule install --dry-run || [ $? = 3 ]")
    assert run(lab, FILES) == before
    assert f"wrote /etc/systemd/system/{UNIT}.timer" in run(lab, "nornir-stack schedule install")
    installed = run(lab, files)
    assert run(lab, "nornir-stack schedule install").startswith("The schedule is up to date.\n")
    assert run(lab, files) == installed
    assert run(lab, "systemd-analyze verify /etc/systemd/system/nornir-stack-* 2>&1") == ""
    assert "next " in run(lab, "nornir-stack schedule show")

    run(lab, "systemctl stop 'nornir-stack-*.timer'")
    run(lab, "systemd-run --unit=broken false; until systemctl is-failed broken; do sleep 0.1; done")
    run(lab, f"mkdir /run/systemd/system/{UNIT}.timer.d")
    run(lab, f"printf '[Timer]\\nOnActiveSec=0\\nRandomizedDelaySec=0\\n' > /run/systemd/system/{UNIT}.timer.d/now.conf")
    run(lab, f"systemctl daemon-reload; systemctl start {UNIT}.timer")
    run(lab, f"until journalctl -u {UNIT} | grep 'problem since'; do sleep 0.1; done")
    run(lab, f"! systemctl start {UNIT} && systemctl is-failed {UNIT}")
    assert sum("problem since" in line for line in journal(lab)) == 1
    assert "broken.service" in "\n".join(journal(lab))
    run(lab, "systemctl reset-failed broken")
    assert UNIT not in run(lab, "nornir-stack check maintenance.check_health; nornir-stack check maintenance.patch; :")
    run(lab, f"systemctl start {UNIT}")
    assert "solved after" in "\n".join(journal(lab))

    run(lab, f"systemd-run --unit=broken --wait false; ! systemctl start {UNIT}")
    run(lab, "nornir-stack schedule remove")
    assert UNIT not in run(lab, "systemctl --failed")
    assert run(lab, FILES) == before
