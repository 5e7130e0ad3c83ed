"""Output of any length goes to a function, in constant memory and without secrets."""

import time
import tracemalloc

import pytest

from nornir_stack import Node, Secret, sh
from nornir_stack.commands import Command, Output
from nornir_stack.connections.shell.protocol import Reply
from nornir_stack.errors import CancelledError, TimedOutError, UsageError
from nornir_stack.node.output_lines import OutputLines
from nornir_stack.redaction.masking import MASK
from tests.unit.shells import KINDS, shell_by


@pytest.fixture(scope="module", params=KINDS)
def shell(request, tmp_path_factory):
    with shell_by(request.param, tmp_path_factory.mktemp("ssh")) as opened:
        yield opened


def test_a_slow_receiver_holds_the_command_back(tmp_path):
    sizes = []

    def receive(data, _):
        if not sizes:
            time.sleep(0.5)
        sizes.append(len(data))

    with shell_by("local", tmp_path) as local:  # the SSH server of the tests has buffers in this process
        tracemalloc.start()
        local.run(Command(("head", "-c", "100000000", "/dev/zero")), receive=receive)
        peak = tracemalloc.get_traced_memory()[1]
        tracemalloc.stop()
    assert sum(sizes) == 100_000_000
    assert peak < 10_000_000


def test_both_streams_arrive_whole_after_a_long_stdin(shell):
    streams = [bytearray(), bytearray()]

    def receive(data, stderr):
        if not any(streams):
            time.sleep(0.2)
        streams[stderr].extend(data)

    command = Command(("sh", "-c", "cat; printf end >&2; exit 3"), stdin=b"line\n" * 2_000_000, max_output=10)
    assert shell.run(command, receive=receive, timeout=60).exit_code == 3
    assert streams == [command.stdin, b"end"]


def test_the_connection_survives_whatever_ends_the_command(shell):
    endless = sh("echo first; sleep 600")
    with pytest.raises(ZeroDivisionError):
        shell.run(Command(("yes",)), receive=lambda *_: 1 / 0)
    with pytest.raises(CancelledError):
        shell.run(endless, receive=lambda *_: shell.interrupt())
    with pytest.raises(UsageError, match="one is running"):
        shell.run(endless, receive=lambda *_: shell.run(sh("true")))
    with pytest.raises(TimedOutError):
        shell.run(Command(("yes",)), receive=lambda *_: time.sleep(0.01), timeout=0.2)
    assert shell.run(sh("echo alive")).text == "alive"


def test_no_part_of_a_mark_is_passed():
    pieces = []
    reply = Reply("mark", sink=lambda data, _: pieces.append(data))
    for byte in b"one\nmar\nlastmarke7 0\n":
        reply.feed(bytes([byte]), stderr=False)
    assert (b"".join(pieces), reply.exit_code) == (b"one\nmar\nlast", 7)


def lines_of(data, size):
    lines = []
    splitter = OutputLines(lines.append)
    for start in range(0, len(data), size):
        splitter.add(data[start : start + size], False)
    splitter.finish(Output(sh("true"), 0, b"", b"", 0.0))
    return lines


def test_lines_have_no_secret_and_no_control_character():
    value = Secret(literal="Walnuß-2031").reveal()
    text = f"a {value}\r\npassword = other\n\x1b[2J\n-----BEGIN PRIVATE KEY-----\nMIIE"
    assert lines_of(text.encode(), 1) == [f"a {MASK}", f"password = {MASK}", "\\x1b[2J", "-----BEGIN PRIVATE KEY-----", MASK]


def test_an_endless_line_is_cut_outside_of_a_secret():
    value = Secret(literal="Walnut-2031").reveal()
    lines = lines_of(value.encode() * 200_000, 100_003)
    assert len(lines) > 1
    assert set("".join(lines)) == {"*"}


def test_a_task_gets_the_lines_and_its_error_has_the_last_ones(nr):
    lines = []
    result = nr.run(lambda task: Node(task).change(sh("seq 1000; exit 1"), on_line=lines.append))["one"]
    assert lines == [str(number) for number in range(1, 1001)]
    assert str(result.exception).endswith("999\n1000")
