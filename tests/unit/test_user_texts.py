"""A text that a user's task builds with `reveal()` is secret content, and its other files stay as they were."""

import codecs
import gzip
import hashlib
import html
import io
import json
import shlex
from base64 import b32encode, b64encode, encodebytes, urlsafe_b64encode
from urllib.parse import quote, quote_plus

import jinja2
import pytest
from ruamel.yaml import YAML

from nornir_stack import Node, Secret, WriteFile, apply_with_rollback
from nornir_stack.changes.run_state import RunState
from nornir_stack.redaction.masking import MASK, contains_secret, redact
from nornir_stack.redaction.secret_encodings import find_spellings
from nornir_stack.tasks import system

VALUE = 'Salz&Pfeffer\'s <7> "Wal\\nuß" $5 100%'


def dump_yaml(value):
    yaml, text = YAML(), io.StringIO()
    yaml.width, yaml.allow_unicode = 20, False
    yaml.dump({"login": value}, text)
    return text.getvalue()


SPELLINGS = {
    "plain": lambda value: f"db:5432:{value}",
    "json": lambda value: json.dumps({"login": value}),
    "json twice": lambda value: json.dumps(json.dumps(value)),
    "url": lambda value: f"login={quote(value)}",
    "form": quote_plus,
    "url in json": lambda value: json.dumps(quote(value, safe="")),
    "shell": lambda value: f"LOGIN={shlex.quote(value)}",
    "sql": lambda value: value.replace("'", "''"),
    "unit": lambda value: value.replace("%", "%%").replace("$", "$$"),
    "xml": html.escape,
    "bytes": lambda value: repr(value.encode()),
    "yaml": dump_yaml,
    "jinja": lambda value: jinja2.Environment(autoescape=True).from_string("<a>{{ v }}</a>").render(v=value),
    "jinja json": lambda value: jinja2.Template("{{ v | tojson }}").render(v=value),
    "base64": lambda value: b64encode(value.encode()).decode(),
    "basic auth": lambda value: b64encode(f"ann:{value}".encode()).decode(),
    "wrapped base64": lambda value: encodebytes(f"{' ' * 44}{value}!".encode()).decode(),
    "base64 for urls": lambda value: urlsafe_b64encode(value.encode()).decode(),
    "hex": lambda value: value.encode().hex(),
}


def run(nr, work):
    def task(task):
        node = Node(task)
        work(node)
        return node.result()

    result = nr.run(task)["one"]
    assert not result.failed, result.exception
    return result


def mode(path):
    return path.stat().st_mode & 0o777


def added(result):
    return [line[1:] for line in result.diff.splitlines() if line.startswith("+") and not line.startswith("+++")]


@pytest.mark.parametrize("value", [VALUE, "admin", "4711", "!§%&", "pass\nword 🔑"])
@pytest.mark.parametrize("name", SPELLINGS)
def test_a_value_is_found_in_each_spelling(name, value):
    found = find_spellings(["port 80", *SPELLINGS[name](value).splitlines()], [value])
    assert found
    assert 0 not in found


def test_a_weak_value_is_not_found_in_a_longer_word():
    assert not find_spellings(["tag: latest"], ["test"])


@pytest.mark.parametrize("name", ["json", "yaml", "basic auth"])
def test_a_spelling_is_private_and_masked(nr, tmp_path, name):
    def work(node):
        node.write_file(f"{tmp_path}/file", f"port 80\n{SPELLINGS[name](Secret(literal=VALUE).reveal())}\n")

    first, *others = filter(None, added(run(nr, work)))
    assert mode(tmp_path / "file") == 0o600
    assert first == "port 80"
    assert set(others) <= {MASK, f"login: {MASK}", "login:"}
    assert not run(nr, work).changed


@pytest.mark.parametrize(
    "encode", [lambda data: hashlib.sha256(data).hexdigest(), b32encode, gzip.compress], ids=["hash", "base32", "gzip"]
)
def test_a_new_file_with_an_unknown_encoding_is_private(nr, tmp_path, encode):
    run(nr, lambda node: node.write_files({f"{tmp_path}/file": encode(Secret(literal=VALUE).reveal().encode())}))
    assert mode(tmp_path / "file") == 0o600


def test_a_diff_shows_only_words_of_known_origin(nr, tmp_path):
    path = tmp_path / "file"
    path.write_text("written by others\n")
    path.chmod(0o644)

    def work(node):
        word = codecs.encode(Secret(literal=VALUE).reveal(), "rot13")
        node.edit_lines(str(path), lambda lines: [*lines, f"name = {node.name}", f"login = {word}"])

    assert added(run(nr, work)) == ["name = one", f"login = {MASK}"]
    assert mode(path) == 0o644


def test_other_files_of_the_task_stay_readable(nr, tmp_path):
    (tmp_path / "old").write_text("user admin\n")
    (tmp_path / "old").chmod(0o644)

    def work(node):
        Secret(literal="admin").reveal()
        node.write_file(f"{tmp_path}/unit", f"[Service]\nExecStart=/bin/app --name {node.name}\n")
        node.write_file(f"{tmp_path}/answer", node.read("uname", "-s").stdout)
        node.write_file(f"{tmp_path}/old", f"user admin\n{hashlib.sha256().hexdigest()}\n")
        node.run_task(system.template, path=f"{tmp_path}/step", text=hashlib.sha256().hexdigest())

    assert "ExecStart=/bin/app --name one" in added(run(nr, work))
    assert {mode(tmp_path / name) for name in ("unit", "answer", "old", "step")} == {0o644}
    run(nr, lambda node: node.write_file(f"{tmp_path}/later", hashlib.sha256().hexdigest()))
    assert mode(tmp_path / "later") == 0o644


@pytest.mark.parametrize("value", [VALUE, "admin"])
def test_the_script_around_a_task_can_reveal_the_secret(nr, tmp_path, value):
    text = SPELLINGS["shell"](Secret(literal=value).reveal())
    result = nr.run(system.template, path=f"{tmp_path}/file", text="{{ line }}", values={"line": text})["one"]
    assert mode(tmp_path / "file") == 0o600
    assert added(result) == [f"LOGIN={MASK}"]


def test_the_last_net_knows_escaped_forms():
    assert contains_secret(json.dumps(Secret(literal=VALUE).reveal()))


@pytest.mark.parametrize("name", sorted(SPELLINGS.keys() - {"yaml", "wrapped base64"}))
def test_outputs_hide_each_spelling_in_one_line(name):
    spelling = SPELLINGS[name](Secret(literal=VALUE).reveal())
    before, mask, after = redact(spelling).partition(MASK)
    assert mask
    assert len(before + after) <= len('{"login": ""}')


def test_a_large_content_is_private(nr, tmp_path, monkeypatch):
    monkeypatch.setattr("nornir_stack.remote_files.shell.pieces_and_batches.PIECE_BYTES", 40)
    run(nr, lambda node: node.write_file(f"{tmp_path}/file", SPELLINGS["wrapped base64"](Secret(literal=VALUE).reveal())))
    assert mode(tmp_path / "file") == 0o600


def test_a_file_with_a_rollback_is_traced(nr, tmp_path):
    def work(node):
        key = hashlib.sha256(Secret(literal=VALUE).reveal().encode()).hexdigest()
        apply_with_rollback(node, [WriteFile(f"{tmp_path}/file", f"psk {key}\n")])

    nr.data = RunState(dry_run=True)
    assert added(run(nr, work)) == [f"psk {MASK}"]


WRITES = {
    "line": lambda node, path: node.run_task(system.line, path=path, text="c 2", replaces="^c "),
    "block": lambda node, path: node.run_task(system.block, path=path, purpose="p", text="more"),
    "template": lambda node, path: node.run_task(system.template, path=path, text="c 1"),
    "ini": lambda node, path: node.edit_ini(path, "main", {"c": "2"}),
    "moved lines": lambda node, path: node.edit_lines(path, sorted),
    "comments": lambda node, path: node.edit_lines(path, lambda lines: [f"# {line}" for line in lines]),
    "rollback": lambda node, path: apply_with_rollback(node, [WriteFile(path, "c 1\n")]),
}


@pytest.mark.parametrize("name", WRITES)
def test_a_diff_does_not_show_what_a_private_file_had(nr, tmp_path, name):
    """An earlier run wrote these secrets, so this process does not know them."""
    path = tmp_path / "file"
    path.write_text('[main]\nb "Fig93\\u0026lantern"\nFig93 alone\nc 1\na = Fig93\n')
    path.chmod(0o640)
    nr.data = RunState(dry_run=True)
    result = run(nr, lambda node: WRITES[name](node, str(path)))
    assert "@@" in result.diff
    assert "Fig93" not in result.diff


def test_the_mode_of_the_task_wins(nr, tmp_path):
    text = SPELLINGS["base64"](Secret(literal=VALUE).reveal())
    result = run(nr, lambda node: node.write_file(f"{tmp_path}/file", text, mode="0644"))
    assert (mode(tmp_path / "file"), added(result)) == (0o644, [MASK])


def test_a_subtask_does_not_trust_its_arguments(nr, tmp_path):
    def write(task, text):
        Node(task).write_file(f"{tmp_path}/file", text)

    run(nr, lambda node: node.task.run(write, text=hashlib.sha256(Secret(literal=VALUE).reveal().encode()).hexdigest()))
    assert mode(tmp_path / "file") == 0o600
