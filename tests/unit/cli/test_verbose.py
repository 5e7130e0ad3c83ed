"""`run -vv` and `exec -vv` show each command and its answer."""

from __future__ import annotations

import logging
from typing import TYPE_CHECKING

from nornir.core.task import Task

from nornir_stack.cli.main import main
from nornir_stack.commands import sh
from nornir_stack.connections.command_log import LOGGER, answer_lines
from nornir_stack.node import Node
from nornir_stack.redaction.masking import MASK, remember_secret

if TYPE_CHECKING:
    from pathlib import Path

    import pytest

    from nornir_stack.results.task_result import Result

HERE = "tests.unit.cli.test_verbose"


def write_note(task: Task, *, folder: str) -> Result[str]:
    """Write a note."""
    node = Node(task)
    node.write_file(f"{folder}/{node.name}.conf", "password = s3cret-one\n")
    node.read("cat", f"{folder}/{node.name}.conf", ignore_pending=True, exit_codes=None)
    return node.result(node.read(sh("echo free $1", "correct-horse"), ignore_pending=True).text)


def test_vv_shows_commands_and_answers_without_secrets(place: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """Each line names its host. Known secrets, passwords of configuration files and contents of files are hidden."""
    remember_secret("correct-horse")
    assert main(["run", f"{HERE}:write_note", f"folder={place}", "--limit", "db1", "-vv"]) == 0
    err = capsys.readouterr().err
    for line in (f"db1 $ cat {place}/db1.conf", "db1: exit code 0 after ", f"    password = {MASK}", f"    free {MASK}"):
        assert line in err
    assert f"db1 $ write {place}/db1.conf, if needed" in err
    assert "s3cret-one" not in err
    assert "correct-horse" not in err
    assert not LOGGER.isEnabledFor(logging.DEBUG)


def test_vv_does_not_show_keys(place: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    """Keystone's Fernet keys have no name that marks them. Their command does."""
    (place / "keys").mkdir()
    (place / "keys" / "0").write_text("c3ludGhldGljIGtleSBmb3IgYSB0ZXN0IG9ubHkhISE=")
    (place / "keystone.conf").write_text(f"[fernet_tokens]\nkey_repository = {place}/keys\n")
    monkeypatch.setattr("nornir_stack.tasks.openstack.keystone.fernet_keys.KEYSTONE_CONF", str(place / "keystone.conf"))
    task = "nornir_stack.tasks.openstack.keystone.fernet_keys:read_fernet_keys"
    assert main(["run", task, "--limit", "db1", "-vv"]) == 0
    out, err = capsys.readouterr()
    assert "the output has secrets" in err
    assert "c3ludGhldGlj" not in out + err


def test_v_shows_no_commands(place: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """`-v` adds only the diffs."""
    assert main(["run", f"{HERE}:write_note", f"folder={place}", "--limit", "db1", "-v"]) == 0
    out, err = capsys.readouterr()
    assert "+++ " in out
    assert "db1 $" not in err


def test_exec_vv_shows_the_command_and_its_answer(place: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """They go to stderr, so stdout has the same outputs as without -vv. `-v` alone shows no commands."""
    (place / "a.conf").write_text("password = s3cret-one\n")
    words = ["exec", f"cat {place}/a.conf", "--limit", "db1"]
    assert main([*words, "-v"]) == 0
    plain = capsys.readouterr()
    assert main([*words, "-vv"]) == 0
    out, err = capsys.readouterr()
    assert (out, plain.err) == (plain.out, "")
    for line in (f"cat {place}/a.conf", "db1: exit code 0 after ", f"    password = {MASK}"):
        assert line in err
    assert "s3cret-one" not in out + err


def test_only_harmless_rows_of_a_database_are_logged() -> None:
    """Other rows can have password hashes, so they are counted."""
    status = [{"Variable_name": "wsrep_ready", "Value": "ON"}, {"Variable_name": "wsrep_sst_auth", "Value": "sst:pw"}]
    assert answer_lines(status) == ["wsrep_ready = ON", f"wsrep_sst_auth = {MASK}"]
    assert answer_lines([{"Priv": "hash"}]) == ["1 row"]
    assert answer_lines({"any": "object"}) == ["done"]
