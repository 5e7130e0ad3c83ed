from __future__ import annotations

import subprocess
from dataclasses import replace
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.errors import RefusedError, UsageError
from nornir_stack.settings import Size
from nornir_stack.tasks.system.disks.swap import _CREATE, _PROBE, SwapState, parse_swap, plan_swap, swap_file
from tests.unit.fleets import fleet
from tests.unit.system.cases import cases

if TYPE_CHECKING:
    from pathlib import Path

NO_FILE = SwapState(filesystem="ext4", mount="/", free=10 << 30, room=4 << 30)


@pytest.mark.parametrize("case", cases("swap/plan.yaml"))
def test_plan_swap(case: dict[str, Any]) -> None:
    """The state decides the steps, or an error that names it."""
    state = replace(NO_FILE, **case.get("now", {}))
    if "refused" in case:
        with pytest.raises(RefusedError) as refusal:
            plan_swap(state, Size.parse("1G"), "db1: /swapfile")
        assert case["refused"] in str(refusal.value)
    else:
        assert case["steps"] == plan_swap(state, Size.parse("1G"), "db1: /swapfile")


def test_parse_swap() -> None:
    """Every line of the probe is a field of the state."""
    state = parse_swap(
        "filesystem=ext4\nfree=1000\nmount=/srv\nkind=regular file\nsize=4096\nmode=600 root\nallocated=4096\n"
        "signature=swap\nactive=yes\nused=1024\nroom=112640\n"
    )
    assert state == SwapState(
        filesystem="ext4",
        mount="/srv",
        free=1000,
        kind="regular file",
        size=4096,
        allocated=4096,
        mode="600 root",
        signature="swap",
        active=True,
        used=1024,
        room=112640,
    )


@pytest.mark.parametrize("size", ["1.5M", "100", "0", "1000000", "1X", ""])
def test_invalid_size(size: str) -> None:
    """A size that is not a number of whole megabytes is refused before the host is contacted."""
    failure = fleet({"db": ["db1"]}).run(task=swap_file, size=size)["db1"][0]
    assert isinstance(failure.exception, UsageError)


def probe(path: Path) -> SwapState:
    return parse_swap(subprocess.run(["sh", "-c", _PROBE, "sh", str(path)], capture_output=True, check=True).stdout.decode())


def test_a_broken_link_is_not_replaced(tmp_path: Path) -> None:
    """A symbolic link to a missing file is refused like any other link."""
    path = tmp_path / "swapfile"
    path.symlink_to(tmp_path / "gone")
    with pytest.raises(RefusedError, match="is a symbolic link, not a file"):
        plan_swap(probe(path), Size.parse("1G"), str(path))


def test_the_probe_reads_a_file(tmp_path: Path) -> None:
    """Blocks of stat(1) become bytes, and a directory that does not exist has no file system."""
    path = tmp_path / "swapfile"
    path.write_bytes(b"x" * 4096)
    path.chmod(0o600)
    state = probe(path)
    assert (state.kind, state.size, state.active) == ("regular file", 4096, False)
    assert state.mode.startswith("600 ")
    assert state.allocated >= state.size
    assert state.room > 0
    assert not probe(tmp_path / "gone" / "swapfile").filesystem


@pytest.mark.parametrize(("active", "swaps"), [("", []), ("active", ["swapoff 4", "swapon 1048576"])])
def test_the_old_file_is_active_until_the_new_one_is_complete(tmp_path: Path, active: str, swaps: list[str]) -> None:
    """The last steps are swapoff and swapon."""
    log, path = tmp_path / "log", tmp_path / "swapfile"
    path.write_text("old\n")
    for name in ("mkswap", "swapoff", "swapon"):
        (tmp_path / name).write_text(f'#!/bin/sh\necho "{name} $(stat -c %s "$2")" >>{log}\n')
        (tmp_path / name).chmod(0o755)
    script = f"PATH={tmp_path}:$PATH\n{_CREATE}"
    subprocess.run(["sh", "-c", script, "sh", str(path), str(1 << 20), active], check=True)
    assert log.read_text().splitlines() == ["mkswap 1048576", *swaps]
    assert (path.stat().st_size, path.stat().st_mode & 0o777) == (1 << 20, 0o600)
