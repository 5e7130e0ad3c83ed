"""The etcd cluster of docs/write-your-own/cluster.md on real hosts. Each test continues where the last one ended."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack.lab.spec import MIRRORED_PACKAGES
from tests.integration import security_updates
from tests.integration.cloud_lab import enter
from tests.integration.pages import python_blocks, run_command, write_inventory

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_stack.lab import Lab

MEMBERS = ("etcd1", "etcd2", "etcd3")
FORM = "run myetcd:etcd.form"
PATCH = "run maintenance.patch clusters=myetcd:etcd"
FAILED, PENDING = 1, 3  # exit codes


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    return boot(*MEMBERS, offered=(*MIRRORED_PACKAGES, "etcd-server", "etcd-client"))


@pytest.fixture
def folder(lab: Lab, tmp_path: Path) -> Path:
    write_inventory(tmp_path, lab, "etcd", MEMBERS)
    (tmp_path / "myetcd.py").write_text(python_blocks("docs/write-your-own/cluster.md")[0])
    return tmp_path


def on_all(lab: Lab, script: str) -> list[str]:
    return [enter(lab, name, script).strip() for name in MEMBERS]


def process_ids(lab: Lab) -> set[str]:
    return set(on_all(lab, "systemctl show -p InvocationID etcd"))


def assert_one_cluster(lab: Lab, value: str) -> None:
    """All members have the first value, and read a new one."""
    enter(lab, "etcd3", f"etcdctl put last {value}")
    assert on_all(lab, "etcdctl get first --print-value-only") == ["kept"] * 3
    assert on_all(lab, "etcdctl get last --print-value-only") == [value] * 3


def test_no_bootstrap_next_to_a_silent_host(lab: Lab, folder: Path) -> None:
    lab.stop("etcd3")
    try:
        assert "may have data of etcd" in run_command(folder, FORM, FAILED)
    finally:
        lab.start("etcd3")
    assert on_all(lab, "command -v etcd || true") == [""] * 3


def test_the_commands_of_the_page(lab: Lab, folder: Path) -> None:
    run_command(folder, "check myetcd:etcd.form", PENDING)
    assert on_all(lab, "command -v etcd || true") == [""] * 3

    run_command(folder, FORM)
    enter(lab, "etcd1", "etcdctl put first kept")
    assert_one_cluster(lab, "formed")
    started = process_ids(lab)
    assert " 0 changed" in run_command(folder, FORM)

    run_command(folder, "run myetcd:restart")
    assert not process_ids(lab) & started
    assert_one_cluster(lab, "restarted")

    for name in MEMBERS:
        security_updates.make(lab, name, "systemctl restart etcd")
    started = process_ids(lab)
    run_command(folder, PATCH)
    assert not process_ids(lab) & started
    assert_one_cluster(lab, "patched")


def test_nothing_is_interrupted_while_a_member_is_down(lab: Lab, folder: Path) -> None:
    security_updates.make(lab, "etcd1", "systemctl restart etcd")
    enter(lab, "etcd3", "systemctl stop etcd")
    started = process_ids(lab)
    assert "etcd3 is not healthy" in run_command(folder, "run myetcd:restart", FAILED)
    assert "etcd3 is not healthy" in run_command(folder, PATCH, FAILED)
    assert process_ids(lab) == started
    enter(lab, "etcd3", "systemctl start etcd")


def test_an_emptied_first_host_joins_even_after_an_interruption(lab: Lab, folder: Path) -> None:
    """The others still list it. The first attempt ends between the start of the learner and its promotion."""
    enter(lab, "etcd1", "systemctl stop etcd; rm -r /var/lib/etcd/default; systemctl reset-failed")
    code = (folder / "myetcd.py").read_text()
    (folder / "broken.py").write_text(code.replace('request("promote", own_id())', 'node.change("false")'))
    run_command(folder, "run broken:etcd.form", FAILED)
    assert "true" in enter(lab, "etcd2", "etcdctl member list | grep etcd1")

    assert "Joining: etcd1" in run_command(folder, FORM)
    assert_one_cluster(lab, "joined")


def test_no_bootstrap_next_to_stopped_members(lab: Lab, folder: Path) -> None:
    on_all(lab, "systemctl stop etcd")
    enter(lab, "etcd1", "rm -r /var/lib/etcd/default")
    assert "etcd has data on etcd2 and etcd3" in run_command(folder, FORM, FAILED)
    assert enter(lab, "etcd1", "ls /var/lib/etcd") == ""
