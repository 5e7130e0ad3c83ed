"""The locks on the operator's machine hold for all its users."""

import os
import stat

import pytest

from nornir_stack import LockedError, NornirStackError
from nornir_stack.execution.locks import inventory_lock
from tests.unit.fleets import fleet


@pytest.fixture
def inventory(tmp_path):
    return fleet({"db": [str(tmp_path)]}).inventory  # the name gives each test its own lock


def lock(inventory, who="kim"):
    return inventory_lock(inventory, who, 0, lambda: False)


def test_a_user_with_another_home_finds_the_lock(inventory, tmp_path, monkeypatch):
    monkeypatch.delenv("NORNIR_STACK_LOCKS")
    opened = []
    monkeypatch.setattr(os, "open", lambda path, *words, real=os.open: opened.append(path) or real(path, *words))
    with lock(inventory, "lee"):
        for name in ("HOME", "XDG_STATE_HOME", "TMPDIR"):
            monkeypatch.setenv(name, str(tmp_path))
        with pytest.raises(LockedError, match="lee"), lock(inventory):
            pass
    mode = stat.S_IMODE(opened[0].stat().st_mode)
    opened[0].unlink()
    assert mode == 0o666


@pytest.mark.parametrize("plant", [os.symlink, os.link, lambda _, path: os.mkfifo(path)], ids=["link", "hard link", "pipe"])
def test_a_run_writes_to_no_other_file(inventory, tmp_path, monkeypatch, plant):
    """Each user can put something at the path of a lock."""
    monkeypatch.setenv("NORNIR_STACK_LOCKS", str(tmp_path / "locks"))
    with lock(inventory):
        (path,) = (tmp_path / "locks").iterdir()
    path.unlink()
    (tmp_path / "precious").write_text("kept")
    plant(tmp_path / "precious", path)
    with pytest.raises(NornirStackError, match="Remove that file"), lock(inventory):
        pass
    assert (tmp_path / "precious").read_text() == "kept"
