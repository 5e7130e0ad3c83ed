"""The demo in a VM where systemd is PID 1 and cgroups are v2."""

import subprocess
import sys

from tests import ROOT

_SECONDS = 3 * 3600


def test_the_demo_runs_where_systemd_is_pid_1() -> None:
    """The demo works without a network. A second run changes nothing, and `--down` removes everything."""
    done = subprocess.run(
        [sys.executable, "-m", "scripts.demo_vm"], cwd=ROOT, check=False, capture_output=True, text=True, timeout=_SECONDS
    )
    assert done.returncode == 0, done.stdout[-4000:] + done.stderr[-4000:]
    assert ": systemd cgroup2fs " in done.stdout
