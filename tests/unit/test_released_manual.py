"""Programs that follow the manual of the released commit keep working. This needs the history of the repository."""

import inspect
import re
import subprocess

import pytest

import nornir_stack
from nornir_stack import testing
from nornir_stack.cli.find_tasks import find
from nornir_stack.cli.main import main
from nornir_stack.cli.parameters import parameters
from nornir_stack.signatures import signature_of
from tests import ROOT
from tests.integration.released import COMMIT
from tests.unit import test_docs

pytestmark = pytest.mark.campaign


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    folder = tmp_path_factory.mktemp("release")
    export = ["git", "-c", f"safe.directory={ROOT}", "archive", COMMIT, "README.md", "docs", "inventory"]
    subprocess.run(["tar", "-x"], cwd=folder, input=subprocess.check_output(export, cwd=ROOT), check=True)
    return folder


@pytest.fixture
def pages(release, monkeypatch):
    """Let the tests of today's manual read the released one."""
    monkeypatch.setattr(test_docs, "PAGES", sorted(release.rglob("*.md")))
    monkeypatch.setattr(test_docs, "ROOT", release)


def sections(page):
    """Return the text below each heading of the third level."""
    return dict(part.split("\n", 1) for part in re.split(r"^### ", page.read_text(), flags=re.MULTILINE)[1:])


@pytest.mark.usefixtures("pages")
def test_its_python_runs(monkeypatch, tmp_path):
    blocks = [snippet.values[0] for snippet in test_docs.snippets()]
    assert blocks
    for block in blocks:
        test_docs.test_python_snippets_run(block, monkeypatch, tmp_path)


@pytest.mark.usefixtures("pages")
def test_its_command_lines_are_taken():
    test_docs.test_command_lines_are_taken()
    test_docs.test_commands_in_sentences_have_these_parameters()
    test_docs.test_commands_that_are_mentioned_exist()


@pytest.mark.usefixtures("pages")
def test_its_yaml_is_valid(tmp_path):
    test_docs.test_yaml_snippets_match_the_schema(tmp_path)


def test_its_inventories_have_no_errors(release):
    folders = [file.parent for file in (release / "inventory").rglob("hosts.yaml")]
    assert folders
    assert [folder.name for folder in folders if main(["inventory", "check", "-i", str(folder)])] == []


@pytest.mark.parametrize("page", ["chains.md", "tasks.md"])
def test_its_commands_have_their_parameters(release, page):
    """A new parameter needs a default."""
    commands = sections(release / "docs/reference" / page)
    assert commands
    for name, text in commands.items():
        present = parameters(find(name).load())
        assert set(re.findall(r"^- `(\w+)=", text, re.MULTILINE)) <= {one.name for one in present}, name
        required = set(re.findall(r"^- `(\w+)=[^`]*` \(required\)", text, re.MULTILINE))
        assert {one.name for one in present if one.required} <= required, name


def test_its_python_names_exist(release):
    """So do their parameters and methods."""
    names = sections(release / "docs/reference/api.md")
    assert names
    for name, text in names.items():
        value = getattr(nornir_stack if hasattr(nornir_stack, name) else testing, name)
        signatures = [(value, shown) for shown in re.findall(r"```py\n\w+(\(.*?)```", text, re.DOTALL)]
        for member, shown in re.findall(r"^- `(\w+)(\(.*?)`: ", text, re.MULTILINE) if inspect.isclass(value) else ():
            signatures.append((getattr(value, member), shown))
        for function, shown in signatures:
            assert set(re.findall(r"[(,\s*](\w+): ", shown)) <= set(signature_of(function).parameters), function
