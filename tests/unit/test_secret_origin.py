"""Content is secret because a secret went into it, whatever its length and spelling."""

from dataclasses import dataclass
from functools import partial

import pytest

from nornir_stack import Node, Secret
from nornir_stack.connections.client import Client
from nornir_stack.errors import RefusedError, SecretError
from nornir_stack.redaction.masking import MASK, SecretText, redact
from nornir_stack.remote_files.diffs import redacted_diff
from nornir_stack.remote_files.secret_modes import choose_mode
from nornir_stack.remote_files.states import FileState
from nornir_stack.secret import require_no_placeholder
from nornir_stack.tasks import system
from nornir_stack.tasks.openstack.config.apply import edit_config
from nornir_stack.tasks.system.files.templates import render

KEY = Secret(literal="Salt&Pepper <7> Walnut")


def run(nr, work):
    def task(task):
        node = Node(task)
        work(node)
        return node.result()

    return nr.run(task)["one"]


def write(nr, path, text, key=KEY, **options):
    values = {"key": key, "login": {"key": key}, "unused": Secret("env:NOT_SET")}
    return run(nr, lambda node: node.run_task(system.template, path=str(path), text=text, values=values, **options))


@pytest.mark.parametrize(
    ("text", "written"),
    [
        ("{{ key | e }}", "Salt&amp;Pepper &lt;7&gt; Walnut"),
        ("{{ key.reveal() | e }}", "Salt&amp;Pepper &lt;7&gt; Walnut"),
        ("{{ key | urlencode }}", "Salt%26Pepper%20%3C7%3E%20Walnut"),
        ("{{ key | upper }}", "SALT&PEPPER <7> WALNUT"),
        ("{{ key | reverse }}", "tunlaW >7< reppeP&tlaS"),
        ("{{ 'a:' ~ key }}", "a:Salt&Pepper <7> Walnut"),
        ("{{ login }}", "{'key': 'Salt&Pepper <7> Walnut'}"),
        ("{{ login | tojson }}", '{"key": "Salt\\u0026Pepper \\u003c7\\u003e Walnut"}'),
        ("{{ login.values() | map('lower') | join }}", "salt&pepper <7> walnut"),
        ("{{ key.reveal().split()[2] }}", "Walnut"),
    ],
)
def test_a_template_makes_secret_content(nr, tmp_path, text, written):
    """The value arrives, only the owner can read it, and a second run changes nothing."""
    path = tmp_path / "file"
    result = write(nr, path, f"port 80\nlogin {text}\n")
    assert path.read_text() == f"port 80\nlogin {written}\n"
    assert path.stat().st_mode & 0o777 == 0o600
    assert MASK in result.diff
    assert not [word for word in ("walnut", "tunlaw", "pepper") if word in result.diff.lower()]
    assert not write(nr, path, f"port 80\nlogin {text}\n").changed


@pytest.mark.parametrize("value", ["Quince2031", "admin", "4711"])
def test_a_short_secret_makes_a_file_private(nr, tmp_path, value):
    write(nr, tmp_path / "file", "db:5432:app:{{ key }}\n", Secret(literal=value))
    assert (tmp_path / "file").stat().st_mode & 0o777 == 0o600


def test_the_mode_of_the_task_wins(nr, tmp_path):
    write(nr, tmp_path / "file", "user {{ key }}\n", Secret(literal="admin"), mode="0644")
    assert (tmp_path / "file").stat().st_mode & 0o777 == 0o644


def test_a_file_is_not_taken_from_its_service():
    now = FileState("/etc/app", "regular file", "644", "root", "root", 0, b"")
    with pytest.raises(RefusedError, match="chgrp"):
        choose_mode("/etc/app", render("t", "{{ key | e }}", {"key": KEY}), now, mode="", owner="")


def test_a_secret_that_does_not_reach_the_text_leaves_it_public():
    assert not isinstance(render("t", "{% if key.reveal() %}on{% endif %}", {"key": KEY}), SecretText)


def test_the_diff_hides_context_and_replaced_secrets():
    new = render("t", "<a>{{ key | e }}</a>\nport 81\n", {"key": KEY})
    assert redacted_diff("/x", new.replace("81", "80"), new).endswith(f" <a>{MASK}</a>\n-port 80\n+port 81\n")
    assert redacted_diff("/x", "<b>Older</b>\nport 80\n", new).endswith(f"-{MASK}\n-port 80\n+<a>{MASK}</a>\n+port 81\n")


def test_outputs_hide_the_spelling_of_a_template():
    assert redact(render("t", "a={{ key | reverse }};", {"key": KEY})) == f"a={MASK};"


def test_an_ini_file_with_a_secret_is_private(nr, tmp_path):
    path = tmp_path / "app.ini"
    run(nr, lambda node: node.edit_ini(str(path), "app", {"word": Secret(literal="admin")}))
    assert "word = admin" in path.read_text()
    assert path.stat().st_mode & 0o777 == 0o600


def test_a_declared_option_with_a_secret_makes_its_file_private(nr, tmp_path):
    path = tmp_path / "app.conf"
    path.write_text("[app]\n")
    path.chmod(0o644)
    run(nr, lambda node: edit_config(node, str(path), {"app": {"word": Secret(literal="admin")}}, owner=path.owner()))
    assert "word = admin" in path.read_text()
    assert path.stat().st_mode & 0o777 == 0o640


@pytest.mark.parametrize("text", [str({"key": KEY}), "%3Cunrevealed%20secret%20env%3AX%3E", "&lt;unrevealed secret file:/x"])
def test_a_placeholder_is_found_in_any_spelling(text):
    with pytest.raises(SecretError):
        require_no_placeholder(text)


class Mailbox(Client):
    """A user's own client, without a check of its own."""

    def _connect(self, host, _config):
        return host.data.setdefault("sent", [])


OF_THE_SCRIPT = f"app:{KEY}"


@dataclass
class Login:
    word: bytes


def _send(sent, _, body):
    sent.append(body)


def _captures():
    body = {"users": [f"app:{KEY}"]}
    return lambda sent, _: sent.append(body)


@pytest.mark.parametrize("method", ["_read", "_change"])
@pytest.mark.parametrize(
    "call",
    [
        _captures(),
        lambda sent, _: sent.append(OF_THE_SCRIPT),
        partial(_send, body=Login(f"{KEY}".encode())),
        partial(_send, body=f"{KEY}"),
        lambda sent, _: sent.append(f"app:{KEY}"),
    ],
)
def test_no_client_sends_a_placeholder(nr, method, call):
    result = run(nr, lambda node: getattr(Mailbox(node), method)("send", call))
    assert isinstance(result.exception, SecretError)
    assert not nr.inventory.hosts["one"].data.get("sent")
