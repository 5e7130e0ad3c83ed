"""Scripted hosts show what a task sent, and cannot make a test pass by accident."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack import Chain, Check, MySqlClient, Node, Result, Stage, all_hosts
from nornir_stack.tasks.system.facts import get_family
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from nornir.core.task import Task

    from tests.unit.scripted import Script


def set_zone(task: Task) -> Result[str]:
    node = Node(task)
    if node.read("timedatectl", "show").text != "UTC":
        node.change("timedatectl", "set-timezone", "UTC")
        MySqlClient(node).change("SET GLOBAL time_zone = %s", "UTC")
    node.write_file("/etc/timezone", "UTC\n")
    return node.result(get_family(node).name)


def test_changes_are_listed_in_order(scripted: Script) -> None:
    """A dry run sends nothing. A second run finds the file that the first one wrote."""
    site = scripted(fleet({"db": ["db1"]}))
    site["db1"].answer("timedatectl show", "CET")
    site.run(set_zone, dry_run=True)
    assert site.changes == []
    assert site.run(set_zone).value(set_zone, "db1") == "debian"
    assert site.changes == ["db1: timedatectl set-timezone UTC", "db1: SET GLOBAL time_zone = %s", "db1: write /etc/timezone"]
    site["db1"].answer("timedatectl show", "UTC")
    assert site.run(set_zone).changed == ()


def test_a_read_without_an_answer_is_not_a_refusal(scripted: Script) -> None:
    """Otherwise a test of a guard would pass without reaching the guard."""
    site = scripted(fleet({"db": ["db1"]}))
    with pytest.raises(AssertionError, match="Add an answer"):
        site.refusal(set_zone)


def test_a_check_times_out_without_waiting(scripted: Script) -> None:
    """The check has a timeout of ten minutes."""
    site = scripted(fleet({"db": ["db1"]}))
    never = Check(lambda task: Node(task).result(), lambda _: ["not yet"], all_hosts, timeout=600)
    assert "not yet" in site.refusal(Chain("wait", Stage("zone", [set_zone], all_hosts, before=never)))


def test_an_unreachable_host(scripted: Script) -> None:
    """The host gets no command."""
    site = scripted(fleet({"db": ["db1"]}))
    site["db1"].reachable = False
    assert "no answer" in site.refusal(set_zone)
