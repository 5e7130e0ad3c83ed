"""Lines, blocks, and templates that include others."""

import pytest

from nornir_stack import Node
from nornir_stack.tasks import system
from tests.unit.file_tasks.conftest import make_tree

BEGIN, END = "# BEGIN nornir-stack: shop\n", "# END nornir-stack: shop\n"


@pytest.mark.parametrize(
    ("task", "arguments", "before", "after"),
    [
        (system.line, {"text": "a.*"}, None, "a.*\n"),
        (system.line, {"text": "a.*"}, "abc", "abc\na.*\n"),
        (system.line, {"text": "b"}, "a\r\n", "a\r\nb\r\n"),
        (system.line, {"text": r"Port \1", "replaces": "^#?Port "}, "#Port 22\nx\nPort 23\n", "Port \\1\nx\n"),
        (system.line, {"text": "new", "replaces": "^old"}, "a\n", "a\nnew\n"),
        (system.line, {"text": "a", "present": False}, "a\nab\na\n", "ab\n"),
        (system.line, {"replaces": "^a", "present": False}, "ab\n\nb\n", "\nb\n"),
        (system.block, {"purpose": "shop", "text": "1\n2\n"}, "a\n", f"a\n{BEGIN}1\n2\n{END}"),
        (system.block, {"purpose": "shop", "text": "2"}, f"a\n{BEGIN}1\n{END}z\n", f"a\n{BEGIN}2\n{END}z\n"),
        (system.block, {"purpose": "shop", "present": False}, f"a\n{BEGIN}1\n{END}z\n", "a\nz\n"),
        (system.block, {"purpose": "shop", "text": "1", "comment": ";"}, None, f"{BEGIN}1\n{END}".replace("#", ";")),
    ],
)
def test_an_edit_keeps_the_rest(host, task, arguments, before, after):
    path = host.root / "file"
    if before is not None:
        path.write_bytes(before.encode())
    assert host.change(task, path=str(path), **arguments) is True
    assert path.read_bytes() == after.encode()


def test_nothing_to_edit(host):
    """A line that is there twice stays so, and a removal creates no file."""
    make_tree(host.root, {"file": "}\n}\n"})
    assert not host.run(system.line, path=f"{host.root}/file", text="}").changed
    assert not host.run(system.line, path=f"{host.root}/missing", text="}", present=False).changed


@pytest.mark.parametrize(
    ("task", "arguments", "before", "message"),
    [
        (system.line, {"text": "a\nb"}, "", "system.block"),
        (system.line, {}, "", "text is empty"),
        (system.line, {"text": "a", "replaces": "("}, "", "not a regular expression"),
        (system.line, {"text": "a", "replaces": "port|"}, "x\n", "every line"),
        (system.block, {"purpose": "shop"}, "", "text is empty"),
        (system.block, {"purpose": "a\nb", "text": "1"}, "", "in one line"),
        (system.block, {"purpose": "shop", "text": END}, "", "has a mark"),
        (system.block, {"purpose": "shop", "text": "1"}, f"{BEGIN}theirs\n", "Repair the marks"),
        (system.block, {"purpose": "shop", "text": "1"}, f"{END}theirs\n{BEGIN}", "Repair the marks"),
    ],
)
def test_a_wrong_edit_is_refused(host, task, arguments, before, message):
    make_tree(host.root, {"file": before})
    assert message in host.refusal(task, path=f"{host.root}/file", **arguments)


def test_a_template_includes_the_files_next_to_it(host, monkeypatch):
    """One that is given as text has those of the current folder."""
    make_tree(host.source, {"page.j2": 'top\n{% include "footer.j2" %}', "footer.j2": "{{ host.name }}\n"})
    page = host.root / "page"
    host.change(system.template, path=str(page), source=f"{host.source}/page.j2")
    assert page.read_text() == "top\none\n"
    monkeypatch.chdir(host.source)
    host.change(system.template, path=str(page), text='{% include "footer.j2" %}')
    assert page.read_text() == "one\n"


@pytest.mark.parametrize(
    ("footer", "message"),
    [
        ("\n{{ port }}", "footer.j2:2: 'port' is undefined"),
        ("\n{% if %}", "footer.j2:2: Expected an expression"),
        ('{% include "other.j2" %}', "footer.j2:1: cannot find the template 'other.j2'. Name a file below"),
        ('{% include "footer.j2" %}', "itself without an end"),
    ],
)
def test_an_error_names_the_included_file(host, footer, message):
    make_tree(host.source, {"page.j2": '{% include "footer.j2" %}', "footer.j2": footer})
    assert message in host.refusal(system.template, path=f"{host.root}/page", source=f"{host.source}/page.j2")


def test_a_dry_run_does_not_guess_the_lines_of_a_package(host):
    """The file that an earlier step would bring may have the line already."""
    path = str(host.root / "app.conf")

    def install_and_edit(task):
        Node(task).change("touch", path, description="install the application")
        return system.line(task, path=path, text="port = 80")

    host.run(install_and_edit, dry_run=True)
    assert [change.description for change in host.changes] == ["install the application", f"edit {path}, if needed"]
