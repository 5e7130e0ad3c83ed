"""Secrets: references, redaction, and errors that do not show the value."""

from __future__ import annotations

import copy
import json
import logging
import os
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from typing import TYPE_CHECKING

import pytest

from nornir_stack import DeviceClient, MongoClient, MySqlClient, Node
from nornir_stack.commands import CommandError, Output, command
from nornir_stack.errors import RefusedError, SecretError
from nornir_stack.inventory import load
from nornir_stack.redaction.masking import MASK, redact
from nornir_stack.results.task_result import Result
from nornir_stack.secret import Secret, require_no_doubt, reveal
from tests.unit.fleets import fleet

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir.core.task import Task

    from tests.unit.scripted import Script

VALUE = "correct horse battery"
NOT_IN_PATH = "No such file or directory. Use its full path, since cron has a short PATH"


def test_from_environment(monkeypatch: pytest.MonkeyPatch) -> None:
    """The environment variable is read at each use, so a rotated secret is found."""
    monkeypatch.setenv("STACK_SECRET", VALUE)
    secret = Secret("env:STACK_SECRET")
    assert secret.reveal() == VALUE
    monkeypatch.setenv("STACK_SECRET", "rotated since")
    assert secret.reveal() == "rotated since"


def test_from_file(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The secret is the content of the file without its last newline. `~` is the home folder."""
    (tmp_path / "app").write_text(f"{VALUE}\n")
    monkeypatch.setenv("HOME", str(tmp_path))
    assert Secret("file:~/app").reveal() == Secret(f"file:{tmp_path}/app").reveal() == VALUE


def test_from_command() -> None:
    """The secret is the output of the command. The command runs without a shell, so nothing is expanded."""
    assert Secret("cmd:printf '%s\\n' 'correct horse; $HOME'").reveal() == "correct horse; $HOME"


@pytest.mark.parametrize(
    ("reference", "told"),
    [
        ("env:STACK_NOT_SET", "secret env:STACK_NOT_SET: the environment variable is not set"),
        ("file:/nowhere/app", "secret file:/nowhere/app: No such file or directory"),
        ("cmd:false", "secret cmd:false: the command ended with exit code 1. Run it as this user to see its error"),
        (
            "cmd:no-such-program-here",
            f"secret cmd:no-such-program-here: cannot start the program: {NOT_IN_PATH}",
        ),
        ("cmd:echo 'x", "secret cmd:echo 'x: it is not a valid command line, or its output is not UTF-8 text"),
        (
            r"cmd:printf '\377secret'",
            r"secret cmd:printf '\377secret': it is not a valid command line, or its output is not UTF-8 text",
        ),
        ("file:/bin/true", "secret file:/bin/true: it is not the path of a UTF-8 text file. Save the file as UTF-8"),
    ],
)
def test_unresolved(reference: str, told: str) -> None:
    """The error has the reference and the cause, and the file and line if they are known.

    Source: https://github.com/ansible-collections/community.general/issues/6196
    """
    with pytest.raises(SecretError) as caught:
        Secret(reference).reveal()
    assert str(caught.value) == told
    with pytest.raises(SecretError) as caught:
        Secret(reference, where="hosts.yaml:7").reveal()
    assert str(caught.value) == f"hosts.yaml:7: {told}"


def test_a_secret_of_the_inventory_tells_its_line(tmp_path: Path) -> None:
    """The error has the file and line of the reference."""
    (tmp_path / "hosts.yaml").write_text("db1:\n  password: !secret env:STACK_NOT_SET\n")
    password = load(tmp_path).require().inventory.hosts["db1"].password
    with pytest.raises(SecretError, match=r"/hosts\.yaml:2: secret env:STACK_NOT_SET: the environment variable is not set"):
        reveal(password)


def test_what_is_no_reference_is_not_told() -> None:
    """The error does not show the text: it may be the secret itself, without the prefix `env:`."""
    with pytest.raises(SecretError) as caught:
        Secret(VALUE)
    assert "horse" not in str(caught.value)


def test_failing_command_tells_no_output() -> None:
    """The output may contain a part of the secret. So neither the error nor its cause shows it."""
    with pytest.raises(SecretError) as caught:
        Secret(f"cmd:{sys.executable} -c 'import sys; print(\"correct horse\"); sys.exit(1)' x").reveal()
    assert caught.value.__cause__ is None
    assert caught.value.__suppress_context__


def test_too_short_to_mask() -> None:
    """A secret that is too short to be redacted is refused at its first use."""
    with pytest.raises(SecretError, match="shorter than 4 characters"):
        Secret(literal="abc").reveal()


@pytest.mark.parametrize("reference", ["vault:x", "plain", "", "ENV:X", "cmd:", "cmd: ", "env:"])
def test_unknown_kind(reference: str) -> None:
    """An invalid reference is refused before it is used."""
    with pytest.raises(SecretError, match="must be env:NAME"):
        Secret(reference)


def test_either_reference_or_literal() -> None:
    """A secret has either a reference or a literal value, not both."""
    with pytest.raises(SecretError):
        Secret()
    with pytest.raises(SecretError):
        Secret("env:X", literal=VALUE)


def test_never_in_text() -> None:
    """repr(), str() and format() do not show the value, also inside a container. JSON refuses a secret."""
    secret = Secret(literal=VALUE)
    for text in (repr(secret), str(secret), f"{secret}", f"{[secret]}", repr({"password": secret})):
        assert VALUE not in text
    assert repr(Secret("env:X")) == "<unrevealed secret env:X>"
    with pytest.raises(TypeError):
        json.dumps(secret)


def test_not_text() -> None:
    """A secret is not a str, so it cannot get into a command line by accident."""
    secret = Secret(literal=VALUE)
    words = ["mysql", secret]
    with pytest.raises(TypeError):
        "mysql -p" + secret  # type: ignore[operator]
    with pytest.raises(TypeError):
        ",".join(words)  # type: ignore[arg-type]
    with pytest.raises(TypeError):
        subprocess.run(words, check=True)  # type: ignore[arg-type]


def test_same_reference_is_equal() -> None:
    """Secrets with the same reference or literal value are equal, and have the same hash."""
    assert Secret("env:A") == Secret("env:A") != Secret("env:B")
    assert Secret(literal=VALUE) == copy.deepcopy(Secret(literal=VALUE)) != Secret("env:A")
    assert len({Secret("env:A"), Secret("env:A"), Secret("file:A")}) == 2


def test_mask_blots_out_what_was_revealed() -> None:
    """Each revealed secret is redacted. If a secret has several lines, each single line is redacted too."""
    key = "-----BEGIN KEY-----\nMIIEvQIBADANBg\n-----END KEY-----"
    Secret(literal=key).reveal()
    Secret(literal="MIIEvQIBADANBgkqh").reveal()
    assert redact(f"before\n{key}\nafter") == f"before\n{MASK}\nafter"
    assert redact("got MIIEvQIBADANBg here") == f"got {MASK} here"
    assert redact("got MIIEvQIBADANBgkqh here") == f"got {MASK} here"


def test_reveal_of_anything() -> None:
    """Text, bytes, secrets and None become bytes. Bytes that are not UTF-8 stay unchanged."""
    assert reveal(Secret(literal=VALUE)) == VALUE.encode()
    assert (reveal("ä"), reveal(b"\xff"), reveal(None)) == ("ä".encode(), b"\xff", b"")
    assert reveal(os.fsdecode(b"\xff")) == b"\xff"


@pytest.mark.parametrize("stream", ["out", "err"])
def test_a_command_that_prints_a_secret(stream: str) -> None:
    """The error is redacted in str(), repr() and args, even if the output is truncated within the secret."""
    Secret(literal=VALUE).reveal()
    said = {"out": b"", "err": b"", stream: f"{VALUE} is wrong{'.' * (2000 - len(VALUE))}".encode()}
    output = Output(command("mysql", VALUE), 1, duration=0.0, **said)
    failure = CommandError(output)
    for text in (str(failure), repr(failure), str(failure.args), output.summary()):
        assert not [word for word in VALUE.split() if word in text]
    assert getattr(failure.output, stream) == said[stream]
    assert "is wrong" not in repr(output)


def test_every_error_of_ours_is_masked() -> None:
    """The text of any error of this library is redacted."""
    Secret(literal=VALUE).reveal()
    assert str(RefusedError(f"the user said {VALUE}")) == f"the user said {MASK}"


def test_a_result_as_text_is_masked() -> None:
    """nornir_utils prints this text."""
    Secret(literal=VALUE).reveal()
    host = fleet({"db": ["one"]}).inventory.hosts["one"]
    assert str(Result(host, {"password": VALUE})) == f"{{'password': '{MASK}'}}"


def test_what_nornir_logs_of_a_task_that_failed_is_masked(caplog: pytest.LogCaptureFixture) -> None:
    """Nornir's log contains the traceback of the error."""
    Secret(literal=VALUE).reveal()

    def fail(task: Task) -> None:
        raise ValueError(f"{task.host}: {VALUE}")

    with caplog.at_level(logging.ERROR):
        fleet({"db": ["one"]}).run(task=fail)
    assert f"ValueError: one: {MASK}" in caplog.text
    assert VALUE not in caplog.text


def test_a_command_leaves_stdin_to_the_caller() -> None:
    """A command that reads stdin, as ssh does, does not take the remaining lines of a `while read` loop.

    Source: https://github.com/nitefood/asn/issues/97
    """
    code = "from nornir_stack.secret import Secret; Secret('cmd:sh -c \"cat; echo sesame-open\"').reveal(); print(input())"
    done = subprocess.run([sys.executable, "-c", code], input="db2\n", capture_output=True, text=True, check=False)
    assert done.stdout == "db2\n"


def test_a_file_from_windows(tmp_path: Path) -> None:
    """The byte order mark and the CR of an editor are not a part of the secret.

    Source: https://github.com/nforgeio/neonKUBE/issues/189
    """
    (tmp_path / "app").write_bytes(b"\xef\xbb\xbf" + VALUE.encode() + b"\r\n")
    assert Secret(f"file:{tmp_path}/app").reveal() == VALUE


def test_commands_run_one_at_a_time(tmp_path: Path) -> None:
    """A store that fails in parallel calls serves all hosts. Hosts that wait share a call, and a later use has a new call.

    Source: https://github.com/ansible/ansible/issues/23816
    """
    store = f"cmd:sh -c 'cd {tmp_path} && mkdir busy && sleep 0.2 && rmdir busy && echo >> calls && cat $0' "
    for name in ("first", "second"):
        (tmp_path / name).write_text(name)
    names = ["first", "second"] * 4
    with ThreadPoolExecutor(len(names)) as threads:
        assert list(threads.map(lambda name: Secret(store + name).reveal(), names)) == names
    assert len((tmp_path / "calls").read_text()) < len(names)
    (tmp_path / "first").write_text("rotated")
    assert Secret(store + "first").reveal() == "rotated"


@pytest.mark.parametrize(
    "shown",
    ["Zq7%2Fk%20%22%C3%BC%5Cx", "Zq7/k%20%22%C3%BC%5Cx", "Zq7%2Fk+%22%C3%BC%5Cx", r"Zq7/k \"\u00fc\\x", r'Zq7/k "ü\\x'],
)
def test_an_escaped_secret_is_hidden(shown: str) -> None:
    """Programs print a password with special characters as a part of a URL, of JSON or of an error of Python.

    Source: https://github.com/SAP/jenkins-library/pull/2289
    """
    Secret(literal='Zq7/k "ü\\x').reveal()
    assert redact(f"cannot use {shown} here") == f"cannot use {MASK} here"


def test_an_agent_of_a_command_is_not_waited_for(monkeypatch: pytest.MonkeyPatch) -> None:
    """Password stores start an agent at their first call, and some agents keep stderr open.

    Source: https://github.com/direnv/direnv/issues/662
    """
    monkeypatch.setattr("nornir_stack.secret._COMMAND_SECONDS", 20)
    assert Secret("cmd:sh -c 'sleep 30 >/dev/null & echo sesame-open'").reveal() == "sesame-open"


def test_a_pipe_serves_all_hosts() -> None:
    """The shell's `file:<(pass show db)` is a pipe, which is empty at the second read.

    Source: https://github.com/psss/did/issues/238
    """
    reader, writer = os.pipe()
    os.write(writer, f"{VALUE}\n".encode())
    os.close(writer)
    secret = Secret(f"file:/dev/fd/{reader}")
    assert [secret.reveal(), secret.reveal()] == [VALUE, VALUE]
    os.close(reader)


def test_a_pipe_without_a_shell_is_refused() -> None:
    """The program would get `| head -1` as arguments, and its whole output would be the password. In quotes, `|` is a word.

    Source: https://github.com/osa1/tiny/issues/413
    """
    with pytest.raises(SecretError, match="does not run in a shell"):
        Secret("cmd:echo sesame-open | head -1").reveal()
    assert Secret("cmd:echo open '|' shut").reveal() == "open | shut"
    assert Secret("cmd:sh -c 'echo sesame-open | head -1'").reveal() == "sesame-open"


@pytest.mark.parametrize("secret", [Secret(literal=VALUE), Secret("env:TOKEN")])
@pytest.mark.parametrize(
    "send",
    [
        lambda node, secret: node.write_file("/etc/app.conf", f"token {secret}\n"),
        lambda node, secret: node.edit_ini("/etc/app.conf", "app", {"token": str(secret)}),
        lambda node, secret: node.change("app", f"--token={secret}"),
        lambda node, secret: node.change("chpasswd", stdin=f"app:{secret}"),
        lambda node, secret: MySqlClient(node).change(f"SET PASSWORD = PASSWORD('{secret}')"),
        lambda node, secret: MySqlClient(node).change("SET PASSWORD = PASSWORD(%s)", secret),
        lambda node, secret: MongoClient(node, "app").change({"updateUser": "app", "pwd": f"{secret}"}, description="update"),
        lambda node, secret: DeviceClient(node).change([f"enable secret {secret}"], description="set the password"),
    ],
)
def test_a_host_never_gets_the_placeholder(scripted: Script, send: Callable[[Node, Secret], object], secret: Secret) -> None:
    """The run would succeed, and leave a password that anybody can guess. A dry run already says so."""

    def configure(task: Task) -> None:
        send(Node(task), secret)

    site = scripted(fleet({"db": ["db1"]}))
    for dry_run in (True, False):
        assert "Write secret.reveal()" in site.refusal(configure, dry_run=dry_run)


@pytest.mark.parametrize("value", ["sesame ", " sesame", "sesame\r", "ses\u200bame", "sesame\u00a0", "ses\x1bame"])
def test_a_doubtful_secret_keeps_its_bytes_and_can_be_meant(monkeypatch, value):
    monkeypatch.setenv("WORD", value)
    with pytest.raises(SecretError, match="write exact:env:WORD") as refusal:
        require_no_doubt(Secret("env:WORD"))
    assert "ses" not in str(refusal.value)
    require_no_doubt(Secret("exact:env:WORD"))
    assert Secret("exact:env:WORD").reveal() == Secret("env:WORD").reveal() == value
