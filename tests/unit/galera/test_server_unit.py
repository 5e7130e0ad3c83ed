"""The scripts that start, stop and archive a member, run in real shells."""

from __future__ import annotations

import os
import signal
import subprocess
from dataclasses import replace
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.tasks.galera.member import server_unit as unit
from nornir_stack.tasks.galera.member.datadir import ARCHIVE_DATADIR, STOP_AND_DISCARD
from nornir_stack.tasks.galera.member.disk_space import _SCRIPT as _DISK_SPACE
from nornir_stack.tasks.galera.member.server_unit import _FINGERPRINT, _RUN_WHILE_PROGRESSING, wait_for_transition
from nornir_stack.tasks.galera.member.start_and_stop import _EMPTY_DATADIR, _KILL_STALE_SST
from nornir_stack.tasks.galera.member.time_limits import STUCK_SECONDS
from nornir_stack.text import parse_pairs
from tests.unit.galera.shorthand import cluster
from tests.unit.shells import runs, until

if TYPE_CHECKING:
    from pathlib import Path


SHELLS = ("dash", "bash")


def words(shell: str, data: Path, work: str, *, flag: str = "", asked: str = "/", stuck: int = 60) -> list[str]:
    return [
        shell,
        "-c",
        _RUN_WHILE_PROGRESSING,
        "sh",
        str(stuck),
        "0",
        str(data),
        _FINGERPRINT,
        flag,
        "0",
        asked,
        "sh",
        "-c",
        work,
    ]


@pytest.mark.parametrize("shell", SHELLS)
@pytest.mark.parametrize("status", [0, 1])
def test_exit_code_and_output(shell: str, status: int, tmp_path: Path) -> None:
    """The exit code and the output of systemctl are passed on."""
    done = subprocess.run(words(shell, tmp_path, f"echo out; echo why >&2; exit {status}"), capture_output=True, check=False)
    assert (done.returncode, done.stdout, done.stderr) == (status, b"out\n", b"why\n")


@pytest.mark.parametrize("shell", SHELLS)
def test_a_start_with_progress(shell: str, tmp_path: Path) -> None:
    """A start may take longer than the limit while its data grows."""
    work = f"for i in 1 2 3 4 5 6; do echo $i >>{tmp_path}/ibdata1; sleep 0.5; done"
    assert subprocess.run(words(shell, tmp_path, work, stuck=2), capture_output=True, check=False).returncode == 0


@pytest.mark.parametrize("shell", SHELLS)
def test_a_start_without_progress(shell: str, tmp_path: Path) -> None:
    """Growing logs and a growing gcache do not count as progress. A server that waits for a donor has them, too."""
    work = f"echo $$ >{tmp_path}.pid; cd {tmp_path}; while sleep 0.1; do echo x | tee -a db1.err >>galera.cache; done"
    done = subprocess.run(words(shell, tmp_path, work, stuck=1), capture_output=True, check=False, timeout=20)
    assert done.returncode == 124
    assert b"has changed for" in done.stderr
    until(lambda: not runs(int((tmp_path.parent / f"{tmp_path.name}.pid").read_text())))


@pytest.mark.parametrize("shell", SHELLS)
@pytest.mark.parametrize("script", [STOP_AND_DISCARD, ARCHIVE_DATADIR], ids=["its history", "all its data"])
def test_the_state_file_is_renamed_first(script: str, shell: str, tmp_path: Path) -> None:
    """The state file is renamed before the stop, because systemd finishes the stop even if the script is interrupted."""
    data, stopping = tmp_path / "data", tmp_path / "stopping"
    data.mkdir()
    (data / "grastate.dat").write_text("A:115")
    (tmp_path / "systemctl").write_text(f"#!/bin/sh\ntouch {stopping}; exec sleep 30\n")
    (tmp_path / "systemctl").chmod(0o755)
    first = data / "grastate.dat" if script == STOP_AND_DISCARD else data
    env = {"PATH": f"{tmp_path}:/usr/bin:/bin"}
    with subprocess.Popen([shell, "-c", script, "sh", str(first), "mariadb"], env=env, start_new_session=True) as running:
        until(stopping.exists)
        os.killpg(running.pid, signal.SIGTERM)
    assert [path.name for path in data.iterdir()] == ["grastate.dat.given-up"]


@pytest.mark.parametrize("shell", SHELLS)
def test_the_archive_is_complete(shell: str, tmp_path: Path) -> None:
    """The archive has the state file with its name, and the new data directory is empty."""
    data = tmp_path / "data"
    data.mkdir()
    (data / "grastate.dat").write_text("A:115")
    (tmp_path / "systemctl").symlink_to("/bin/true")
    env = {"PATH": f"{tmp_path}:/usr/bin:/bin"}
    subprocess.run([shell, "-c", ARCHIVE_DATADIR, "sh", str(data), "mariadb"], env=env, check=True)
    (aside,) = tmp_path.glob("data.given-up-*")
    assert ([path.name for path in aside.iterdir()], list(data.iterdir())) == (["grastate.dat"], [])


@pytest.mark.parametrize("shell", SHELLS)
def test_a_data_directory_that_is_a_link(shell: str, tmp_path: Path) -> None:
    """Archive, size, progress and cleaning use the target of the link, and the link stays."""
    (data := tmp_path / "disk/mysql").mkdir(parents=True)
    (link := tmp_path / "mysql").symlink_to(data)
    (data / "ibdata1").write_bytes(b"x" * (1 << 20))

    def run(script: str) -> str:
        return subprocess.run([shell, "-c", script, "sh", str(link)], capture_output=True, text=True, check=True).stdout

    assert int(parse_pairs(run(_DISK_SPACE))["size"]) >= 1024
    before = run(_FINGERPRINT)
    (data / "orders.ibd").touch()
    assert run(_FINGERPRINT) != before
    run(_EMPTY_DATADIR)
    assert list(data.iterdir()) == []
    run(ARCHIVE_DATADIR)
    assert link.is_symlink()
    assert [path.name.partition("-up-")[0] for path in sorted(data.parent.iterdir())] == ["mysql", "mysql.given"]


@pytest.mark.parametrize("shell", SHELLS)
def test_the_drain_flag_of_a_start(shell: str, tmp_path: Path) -> None:
    """The flag exists while the command runs. A flag that existed before stays."""
    flag = tmp_path / "drained"
    line = words(shell, tmp_path, f"ls {flag}", flag=str(flag))
    assert subprocess.run(line, capture_output=True, check=True).stdout
    assert not flag.exists()
    flag.touch()
    subprocess.run(line, capture_output=True, check=True)
    assert flag.exists()


@pytest.mark.parametrize("shell", SHELLS)
def test_no_drain_flag_without_a_health_endpoint(shell: str, tmp_path: Path) -> None:
    """A new cluster has no health endpoint yet, so the drain flag is not set."""
    flag = tmp_path / "drained"
    line = words(shell, tmp_path, f"ls {flag} || :", flag=str(flag), asked=f"{tmp_path}/galera-health")
    assert subprocess.run(line, capture_output=True, check=True).stdout == b""


@pytest.mark.parametrize("shell", SHELLS)
def test_an_interrupted_start_with_a_drain_flag(shell: str, tmp_path: Path) -> None:
    """An interrupted script removes the drain flag."""
    flag, begun = tmp_path / "drained", tmp_path / "begun"
    work = f"touch '{begun}'; sleep 30"
    with subprocess.Popen(words(shell, tmp_path, work, flag=str(flag)), start_new_session=True) as running:
        until(begun.exists)
        assert flag.exists()
        os.killpg(running.pid, signal.SIGTERM)
        assert running.wait(timeout=10) == 143
    assert not flag.exists()


STEP = STUCK_SECONDS * 0.4


@pytest.mark.parametrize(
    ("line", "marks", "timeout", "looks"),
    [
        ("receiving 0", "abcdefgh", STUCK_SECONDS, 9),
        ("receiving 0", "abbbbbbb", STUCK_SECONDS, 5),
        ("receiving 0", "abbbbbbb", 2 * STUCK_SECONDS, 8),
        ("joined A 1", "", STUCK_SECONDS, 9),
        ("joining A 1", "", STUCK_SECONDS, 9),
        ("joined A 1", "stuck", STUCK_SECONDS, 2),
    ],
    ids=["its data grow", "its data do not change", "a longer join_timeout", "it applies", "joining", "it applies nothing"],
)
def test_waiting_for_a_starting_member(
    line: str, marks: str, timeout: int, looks: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The task waits as long as the data or the position changes. By default it ends after half an hour without a change."""
    (now,) = cluster({"db1": line}).values()
    (well,) = cluster({"db1": "synced A 9"}).values()
    seen: list[int] = []

    def look(_: object) -> Any:
        seen.append(1)
        if len(seen) == 9:
            return well
        position = replace(now.wsrep.position, seqno=1 if marks == "stuck" else len(seen)) if now.wsrep else None
        return replace(now, wsrep=replace(now.wsrep, position=position)) if now.wsrep and position else now

    def read(*_words: object, **_: object) -> Any:
        return SimpleNamespace(text=marks[len(seen) - 1])

    monkeypatch.setattr(unit, "read_member", look)
    monkeypatch.setattr(unit, "get_member_settings", lambda _: (SimpleNamespace(datadir="/d", join_timeout=timeout), None))
    monkeypatch.setattr(unit, "time", SimpleNamespace(monotonic=lambda: STEP * len(seen)))
    node: Any = SimpleNamespace(dry_run=False, read=read, gate=SimpleNamespace(wait=lambda *_: None))
    assert wait_for_transition(node).starting == (looks != 9)
    assert len(seen) == looks


@pytest.mark.parametrize("shell", SHELLS)
def test_only_processes_of_the_database_user_are_killed(shell: str) -> None:
    """A process of another user is not killed. A process that has ended is ignored."""
    with subprocess.Popen(["sleep", "30"]) as other:
        done = subprocess.run([shell, "-c", _KILL_STALE_SST, "sh", str(other.pid)], capture_output=True, text=True, check=False)
        alive = other.poll() is None
        other.kill()
    assert (done.returncode, alive) == (1, True)
    assert "Stop it by hand" in done.stderr
    assert subprocess.run([shell, "-c", _KILL_STALE_SST, "sh", str(other.pid)], check=False).returncode == 0


def test_the_errors_of_a_start_name_a_port_in_use() -> None:
    """Galera only warns if another program has the IST port. Its later error does not name the cause.

    Source: https://github.com/mariadb-corporation/galera/issues/580
    """
    log = [
        "[Note] WSREP: IST receiver addr using ssl://10.0.0.13:4568",
        "[Warning] WSREP: Failed to open IST listener at ssl://10.0.0.13:4568', asio error 'bind: Address already in use",
        "[ERROR] WSREP: Will never receive state. Need to abort.",
    ]
    script = "journalctl() { cat; }\n" + unit._READ_ERRORS
    done = subprocess.run(["sh", "-c", script], input="\n".join(log), capture_output=True, text=True, check=False)
    assert done.stdout.splitlines() == log[1:]
