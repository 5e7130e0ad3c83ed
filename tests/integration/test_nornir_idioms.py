"""Nornir's everyday idioms on real hosts, as docs/how-to/coming-from-nornir.md shows them."""

from __future__ import annotations

from itertools import pairwise
from typing import TYPE_CHECKING

import pytest

from tests.integration.cloud_lab import enter
from tests.integration.pages import python_blocks, run_command, run_python, write_inventory

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_stack.lab import Lab

HOSTS = ("app1", "app2", "app3")
FAILED, PENDING = 1, 3  # exit codes
# The unit takes the place of the page's cron. It notes when its start begins and ends.
SLOW_UNIT = r"""
cat >/etc/systemd/system/cron.service <<'END'
[Service]
ExecStartPre=/bin/sh -c "date +%%s%%N >/run/slow-start; sleep 2; date +%%s%%N >>/run/slow-start"
ExecStart=/bin/sleep infinity
END
systemctl daemon-reload; systemctl restart cron; rm /run/slow-start
"""
GROUPED = """
from nornir_stack import Node

def mark(task):
    node = Node(task)
    node.write_file("/root/mark", "x")
    return node.result()

def outer(task):
    task.run(task=mark)

def then_fail(task):
    task.run(task=mark)
    raise ValueError("a later step fails")
"""
RUN_AND_FILTER, SUBTASKS, *_ = python_blocks("docs/how-to/coming-from-nornir.md")


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    lab = boot(*HOSTS)
    for name in HOSTS:
        enter(lab, name, SLOW_UNIT)
    return lab


@pytest.fixture
def folder(lab: Lab, tmp_path: Path) -> Path:
    write_inventory(tmp_path, lab, "app", HOSTS)
    return tmp_path


def test_peers_restart_one_after_the_other(lab: Lab, folder: Path) -> None:
    run_python(folder, "-c", RUN_AND_FILTER.replace('"db"', '"app"'))
    starts = sorted(enter(lab, name, "cat /run/slow-start").split() for name in HOSTS)
    for (_, ended), (began, _) in pairwise(starts):
        assert int(ended) < int(began)


def test_a_dry_run_with_subtasks_and_a_plugin(lab: Lab, folder: Path) -> None:
    assert "+Welcome to app2." in run_python(folder, "-c", SUBTASKS)
    assert "Welcome" not in enter(lab, "app2", "cat /etc/motd || true")
    real = SUBTASKS.replace("dry_run = True", "dry_run = False")
    assert "changed : True" in run_python(folder, "-c", real)
    assert enter(lab, "app2", "cat /etc/motd").strip() == "Welcome to app2."
    assert "changed : True" not in run_python(folder, "-c", real)


def test_the_changes_of_subtasks_are_in_the_report(lab: Lab, folder: Path) -> None:
    (folder / "grouped.py").write_text(GROUPED)
    run_command(folder, "check grouped:outer --limit app1", PENDING)
    assert " 1 changed" in run_command(folder, "run grouped:outer --limit app1")
    enter(lab, "app1", "rm /root/mark")
    assert "Made 1 change on app1" in run_command(folder, "run grouped:then_fail --limit app1", FAILED)


def test_the_chain_function_of_the_page(lab: Lab, folder: Path) -> None:
    code = next(block for block in python_blocks("docs/write-your-own/chain.md") if "@chain" in block)
    (folder / "mychains.py").write_text(code.replace('"web"', '"app"'))
    line = "run mychains:start_stopped unit=cron"
    enter(lab, "app2", "systemctl stop cron")
    run_command(folder, line)
    enter(lab, "app2", "systemctl is-active cron")
    assert " 0 changed" in run_command(folder, line)
    for name in HOSTS:
        enter(lab, name, "systemctl stop cron")
    assert "runs nowhere" in run_command(folder, line, FAILED)
