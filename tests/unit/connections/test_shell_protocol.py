"""A connection that ends while a command is sent: the host runs the whole command or nothing."""

from __future__ import annotations

import subprocess
from contextlib import suppress
from typing import TYPE_CHECKING

import pytest

from nornir_stack.commands import Command, command, sh
from nornir_stack.connections.shell.protocol import INLINE_STDIN, PRELUDE, Reply, command_script, nonce, shell_script
from nornir_stack.remote_files.shell import file_commands
from nornir_stack.secret import reveal

if TYPE_CHECKING:
    from pathlib import Path


SHELLS = (["dash"], ["bash", "--posix"])


def sent(shell: list[str], script: bytes, mark: str, stdin: bytes = b"") -> None:
    """Run a shell whose stdin ends after these bytes, as when the connection is lost."""
    with subprocess.Popen(shell, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as process:
        assert process.stdin
        assert process.stdout
        process.stdin.write(PRELUDE.encode() + script)
        process.stdin.flush()
        if stdin:
            assert process.stdout.readline() == f"{mark}b\n".encode()
            process.stdin.write(stdin)
        process.stdin.close()
        process.stdout.read()


@pytest.mark.parametrize("shell", SHELLS, ids=lambda words: words[0])
@pytest.mark.parametrize("stdin", [b"", b"what it reads\n"], ids=["no stdin", "stdin"])
def test_a_truncated_command_does_not_run(shell: list[str], stdin: bytes, tmp_path: Path) -> None:
    """For example, `rm -r /var/lib/x-old` never becomes `rm -r /var/lib/x`."""
    mark = nonce()
    script = command_script(("touch", f"{tmp_path}/a-long-name", f"{tmp_path}/another"), stdin, mark)
    for length in range(script.index(b"touch"), len(script) - 2):
        sent(shell, script[:length], mark)
        assert list(tmp_path.iterdir()) == []
    sent(shell, script, mark)
    assert len(list(tmp_path.iterdir())) == 2


@pytest.mark.parametrize("shell", SHELLS, ids=lambda words: words[0])
def test_a_truncated_script_does_not_run(shell: list[str], tmp_path: Path) -> None:
    """The host does not run even the first line of a truncated script."""
    mark = nonce()
    script = shell_script(f": >{tmp_path}/first\n: >{tmp_path}/second", mark)
    for length in range(len(script) - 2):
        sent(shell, script[:length], mark)
        assert list(tmp_path.iterdir()) == []
    sent(shell, script, mark)
    assert len(list(tmp_path.iterdir())) == 2


DATA = b"a line of a dump\n" * (3 * INLINE_STDIN // 17)


@pytest.mark.parametrize("shell", SHELLS, ids=lambda words: words[0])
@pytest.mark.parametrize("arrived", [1, 17, INLINE_STDIN, len(DATA) - 1, len(DATA)])
def test_a_command_waits_for_its_whole_stdin(shell: list[str], arrived: int, tmp_path: Path) -> None:
    """Otherwise it would take a part for everything."""
    mark, path = nonce(), tmp_path / "loaded"
    script = command_script(sh('cat >"$1"', str(path)).argv, DATA, mark)
    sent(shell, script, mark, DATA[:arrived])
    assert not path.exists()
    sent(shell, script, mark, DATA + Reply(mark).end_of_stdin)
    assert path.read_bytes() == DATA


@pytest.mark.parametrize("size", [100, len(DATA)])
def test_truncated_content_does_not_change_a_file(size: int, tmp_path: Path) -> None:
    """The old file stays, and no partial or temporary file remains."""
    path, mark = tmp_path / "file", nonce()
    path.write_text("precious")
    write = file_commands.write_command(str(path), DATA[:size])
    script = command_script(write.argv, DATA[:size], mark)
    if size > INLINE_STDIN:
        sent(["dash"], script, mark, DATA[: size // 2])
    else:
        sent(["dash"], script[: script.index(b"( trap ")], mark)
    assert [(p.name, p.read_text()) for p in tmp_path.iterdir()] == [("file", "precious")]


@pytest.mark.parametrize("given", [b"", b"only ha"])
def test_content_of_the_wrong_length_does_not_change_a_file(given: bytes, tmp_path: Path) -> None:
    """Something between this machine and the file may lose data."""
    path = tmp_path / "file"
    path.write_text("precious")
    write = file_commands.write_command(str(path), b"only half of this")
    done = subprocess.run(write.argv, input=given, capture_output=True, check=False)
    assert done.returncode != 0
    assert f"{len(given)} of 17 bytes" in done.stderr.decode()
    assert [(p.name, p.read_text()) for p in tmp_path.iterdir()] == [("file", "precious")]


def test_a_command_does_not_show_its_stdin() -> None:
    """Neither messages nor tracebacks contain the content of a written file."""
    write = file_commands.write_command("/etc/app.conf", b"password = tr0ub4dor", mode="0600", owner="root")
    assert write.line == "write /etc/app.conf"
    for wanted in (write, command("cat", stdin="tr0ub4dor"), Command(("cat",), b"tr0ub4dor")):
        assert b"tr0ub4dor" in reveal(wanted.stdin)
        assert "tr0ub4dor" not in repr(wanted) + wanted.line


@pytest.mark.parametrize("shell", SHELLS, ids=lambda words: words[0])
def test_the_beginning_of_a_piece_arrives(shell: list[str], tmp_path: Path) -> None:
    """The next run can continue there."""
    mark, path = nonce(), tmp_path / "part"
    sent(shell, command_script(sh('cat >"$1"', str(path)).argv, DATA, mark, is_piece=True), mark, DATA[:17])
    assert path.read_bytes() == DATA[:17]


@pytest.mark.parametrize("shell", SHELLS, ids=lambda words: words[0])
@pytest.mark.parametrize("reader", ["true", "false", "head -c 5"])
def test_a_piece_never_runs_as_a_script(shell: list[str], reader: str, tmp_path: Path) -> None:
    mark, piece = nonce(), f"\n: >{tmp_path}/ran\n".encode() * 300
    script = command_script(reader.split(), piece, mark, is_piece=True)
    with suppress(BrokenPipeError):
        sent(shell, script, mark, piece + Reply(mark).end_of_stdin)
    assert list(tmp_path.iterdir()) == []
