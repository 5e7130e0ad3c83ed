"""The README and docs/: Python snippets run, and commands, links, paths and shown outputs are correct."""

from __future__ import annotations

import json
import re
import shlex
import textwrap
from functools import cache
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
from jsonschema import Draft202012Validator
from nornir.core.plugins.connections import ConnectionPluginRegister

from nornir_stack.cli import find_tasks as catalogue
from nornir_stack.cli.main import main
from nornir_stack.cli.options.parser import build
from nornir_stack.cli.parameters import arguments, parameters
from nornir_stack.inventory.json_schema import inventory_schema
from nornir_stack.inventory.yaml_source import read_source
from nornir_stack.tasks.galera.backups.restorable_times import describe_windows
from tests import ROOT
from tests.integration.shown_output import shown_blocks, unprinted_lines
from tests.unit.inventory.test_json_schema import plain
from tests.unit.shown_commands import join_continued_lines

if TYPE_CHECKING:
    from collections.abc import Iterator


PAGES = sorted([ROOT / "README.md", ROOT / "SECURITY.md", *(ROOT / "docs").rglob("*.md")])
INVENTORY_ERROR = 2
_FENCED = re.compile(r"^```python\n(.*?)^```$", re.MULTILINE | re.DOTALL)
_COMMAND = re.compile(r"^(?: {4})?(nornir-stack [^`\n#>]+)", re.MULTILINE)
_INLINE_COMMAND = re.compile(r"`(nornir-stack (?:run|check) [^`\n]+)`")
_EXAMPLE = re.compile(r"^  nornir-stack ((?:run|check) .+)$", re.MULTILINE)
_MENTION = re.compile(r"`nornir-stack ([a-z]+)[^`]*`")
_HEADING = re.compile(r"^#+ (.+)$", re.MULTILINE)
_LINK = re.compile(r"\]\(([^)#:]*)(?:#([^)]+))?\)")
# The file of the test whose output is shown. tests/integration/shown_output.py compares it.
_RUN = re.compile(r"^<!-- output of ([\w./]+)(?:::\w+)? -->\n```text\n.+?^```$", re.MULTILINE | re.DOTALL)


def yaml_blocks() -> Iterator[tuple[str, str]]:
    for page in PAGES:
        for block in re.findall(r"^```yaml\n(.*?)^```$", page.read_text(), re.MULTILINE | re.DOTALL):
            yield page.name, block


def snippets() -> Iterator[Any]:
    for page in PAGES:
        for number, block in enumerate(_FENCED.findall(page.read_text())):
            yield pytest.param(block, id=f"{page.name}-{number}")


def commands() -> Iterator[tuple[Path, str]]:
    for page in PAGES:
        text = join_continued_lines(page.read_text())
        for whole in _COMMAND.findall(text) + _INLINE_COMMAND.findall(text):
            line = re.split(r" {2,}|;", whole)[0]  # text further to the right is an explanation
            if not re.search(r"[\[|<…]|\.\.\.|[A-Z]{3,}", line):  # a synopsis, not a command line
                yield page, line.strip()


@cache
def anchors(page: Path) -> set[str]:
    """Return the anchors that GitHub gives the headings of a page."""
    prose = re.sub(r"^```.*?^```$", "", page.read_text(), flags=re.MULTILINE | re.DOTALL)
    return {re.sub(r"[^\w\- ]", "", title.lower()).replace(" ", "-") for title in _HEADING.findall(prose)}


@pytest.mark.parametrize("block", list(snippets()))
def test_python_snippets_run(block: str, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """Each snippet runs without an error. Hosts may be unreachable."""
    monkeypatch.chdir(ROOT)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    monkeypatch.setattr(ConnectionPluginRegister, "available", dict(ConnectionPluginRegister.available))
    exec(compile(block, "snippet", "exec", dont_inherit=True), {"__name__": "snippet"})  # noqa: S102  the point of the test


def test_paths_on_pages_exist() -> None:
    """A file or folder of the checkout that a page names exists. `DOMAIN` stands for any name."""
    for page in (*PAGES, ROOT / "CONTRIBUTING.md"):
        for path in re.findall(r"`((?:nornir_stack|tasks|tests|scripts|inventory|docs|benchmarks)/[\w./-]*)", page.read_text()):
            assert list(ROOT.glob(path.replace("DOMAIN", "*").rstrip("/"))), f"{page.name}: {path}"


def schema_keys(node: dict[str, Any], definitions: dict[str, Any], path: tuple[str, ...] = ()) -> Iterator[tuple[str, ...]]:
    """Yield the path of each key that a part of the JSON schema allows, without the names that users choose."""
    if "$ref" in node:
        node = definitions[node["$ref"].rpartition("/")[2]]
    for key, value in node.get("properties", {}).items():
        yield (*path, key)
        yield from schema_keys(value, definitions, (*path, key))
    parts = [*node.get("anyOf", []), *node.get("patternProperties", {}).values()]
    for part in (*parts, node.get("items"), node.get("additionalProperties")):
        if isinstance(part, dict):
            yield from schema_keys(part, definitions, path)


def test_the_reference_has_every_key_of_the_inventory() -> None:
    """Each key that the schema allows has a row, in the section of the key above it."""
    rows = set()
    for section in re.split(r"^#+ ", (ROOT / "docs/reference/inventory-keys.md").read_text(), flags=re.MULTILINE):
        title = section.partition("\n")[0]
        rows |= {(title, key) for key in re.findall(r"^\| `(\w+)` \|", section, re.MULTILINE)}
        rows.add(("data", title))  # the settings of a role have a section instead of a row
    rows |= {("data", key) for title, key in rows if title.startswith("Only ")}

    definitions = inventory_schema()["$defs"]
    wanted = set()
    for file in ("hosts", "groups", "defaults"):
        for path in schema_keys(definitions[file], definitions):
            match path:
                case [key]:
                    wanted.add(("Hosts, groups and defaults", key))
                case ["connection_options", _]:  # the name of a plugin, which is in the title of its extras
                    pass
                case ["connection_options", _, key]:
                    wanted.add(("connection_options", key))
                case ["data", *parents, key] if parents:
                    wanted.add((".".join(parents), key))
                case [*parents, key]:
                    wanted.add((".".join(parents), key))
    assert ("connection_options.ssh.extras", "sudo_password") in wanted
    assert wanted - rows == set()


def test_command_lines_are_taken() -> None:
    """Each command line is valid, and its chain or task has these parameters. Functions of the reader are on a page nearby."""
    parser = build()
    for page, line in commands():
        print(f"{page.name}: {line}")  # noqa: T201  the last line names the wrong command
        words = shlex.split(line)[1:]
        given = parser.parse_args(words)
        if words[0] not in {"run", "check", "explain"}:
            continue
        function = given.name.partition(":")[2]
        if function:
            definition = f"\n{function.partition('.')[0]} = " if "." in function else f"def {function}("
            assert definition in "".join(text.read_text() for text in page.parent.glob("*.md"))
        elif "clusters=" not in line:  # that parameter imports a module of the reader
            arguments(catalogue.find(given.name).load(), given.words)


def test_commands_in_sentences_have_these_parameters() -> None:
    """A text such as `galera.recover lost=db3` names an existing chain or task, and parameters that it has."""
    for page in PAGES:
        for name, words in re.findall(r"`([a-z0-9]+\.\w+)( \w+=[^`]*)`", page.read_text()):
            known = {one.name for one in parameters(catalogue.find(name).load())}
            assert set(re.findall(r" (\w+)=", words)) <= known, f"{page.name}: {name}{words}"


def test_a_test_compares_each_output() -> None:
    """Each block with an output names the test that prints it."""
    for page in PAGES:
        text = page.read_text()
        assert len(_RUN.findall(text)) == text.count("```text\n"), page.name
    for test in shown_blocks():
        file, _, name = test.partition("::")
        assert f"def {name}(" in (ROOT / file).read_text() or not name, test


def test_yaml_snippets_match_the_schema(tmp_path: Path) -> None:
    """Each key of a snippet is a valid host, group, entry of the defaults, or setting."""
    schema, file = inventory_schema(), tmp_path / "snippet.yaml"
    for name in (
        "HostSettings",
        "GroupSettings",
        "DefaultSettings",
    ):  # a misspelled setting must not pass as the user's own key
        schema["$defs"][name]["additionalProperties"] = False
    hosts, groups, defaults = (
        Draft202012Validator({**schema, "$ref": f"#/$defs/{name}"}) for name in ("hosts", "groups", "defaults")
    )
    wrong = []
    for page, block in yaml_blocks():
        file.write_text(block)
        source = read_source(file)
        wrong += [f"{page}: {problem.text}" for problem in source.problems]
        for key, value in plain(source.data).items():
            host = {"host": {"data": value if key == "data" else {key: value}}}
            is_entry = any(kind.is_valid({key: value}) for kind in (hosts, groups, defaults))
            if not (is_entry or hosts.is_valid(host)):
                wrong.append(f"{page}: {key}")
    assert wrong == []


def test_code_of_the_guides_needs_no_scrolling() -> None:
    """The site has room for 90 characters in a window of 1280 pixels."""
    guides = "".join(page.read_text() for page in PAGES if page.parent.name != "reference")
    blocks = re.findall(r"^```\w+\n(.*?)^```$", guides, re.MULTILINE | re.DOTALL)
    assert [line for block in blocks for line in block.splitlines() if len(line) > 90] == []


def test_examples_of_the_help_can_be_typed() -> None:
    """Each example in `--help` names an existing chain or task with valid parameters."""
    texts = [build().format_help(), *(build().parse_args([word]).parser.format_help() for word in ("run", "check"))]
    lines = {re.split(r" {2,}| \|\| | > ", line)[0] for text in texts for line in _EXAMPLE.findall(text)}
    assert lines
    for line in lines:
        given, between = build().parse_known_args(shlex.split(line))
        if ":" not in given.name:  # a name with a colon is in the reader's own package
            arguments(catalogue.find(given.name).load(), [*given.words, *between])


def test_commands_that_are_mentioned_exist() -> None:
    """Each subcommand that a page mentions exists."""
    known = build().format_help()
    for page in PAGES:
        for word in _MENTION.findall(page.read_text()):
            assert re.search(rf"\b{word}\b", known), f"{page.name}: nornir-stack {word}"


def test_links_lead_somewhere() -> None:
    """Each relative link leads to an existing file, and its anchor to a heading."""
    broken = []
    for page in PAGES:
        for target, anchor in _LINK.findall(page.read_text()):
            file = (page.parent / target).resolve() if target else page
            if not file.exists() or (anchor and anchor not in anchors(file)):
                broken.append(f"{page.name}: {target}#{anchor}")
    assert broken == []


@pytest.mark.parametrize("path", sorted((ROOT / "docs/notebooks").glob("*.ipynb")), ids=lambda path: path.name)
def test_notebooks_have_outputs(path: Path) -> None:
    """No cell failed, and no output has a path or a warning of the machine that executed the notebook."""
    outputs = [output for cell in json.loads(path.read_text())["cells"] for output in cell.get("outputs", [])]
    assert outputs
    assert {output["output_type"] for output in outputs} <= {"display_data", "execute_result"}
    assert re.findall(r"(?<![\w/])/(?:tmp|root|home|work)/[\w./-]+", json.dumps(outputs)) == []


@pytest.mark.parametrize(
    "block", [pytest.param(block, id=page) for page, block in yaml_blocks() if "# hosts.yaml" in block.splitlines()]
)
def test_snippets_with_files_are_inventories(block: str, tmp_path: Path) -> None:
    """A snippet that names its files is complete. The schema alone does not notice an undeclared group."""
    parts = re.split(r"^# (\w+\.yaml)\n", block, flags=re.MULTILINE)
    for name, text in zip(parts[1::2], parts[2::2], strict=True):
        (tmp_path / name).write_text(text)
    assert main(["inventory", "check", "-i", str(tmp_path)]) == 0


def test_the_example_of_links_is_complete(tmp_path: Path) -> None:
    """The schema alone does not notice a patch port without its peer."""
    (links,) = [block for _, block in yaml_blocks() if "kind: ovs-patch" in block]
    (tmp_path / "hosts.yaml").write_text("net1:\n" + textwrap.indent(links, "  "))
    assert main(["inventory", "check", "-i", str(tmp_path)]) == 0


def test_output_of_a_misspelled_key(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """docs/reference/inventory.md shows the error for a typing error in the inventory of the demo."""
    monkeypatch.chdir(tmp_path)
    Path("inventory").mkdir()
    for file in (ROOT / "inventory").glob("*.yaml"):
        Path("inventory", file.name).write_text(file.read_text().replace("buffer_pool", "bufer_pool"))
    assert main(["inventory", "check"]) == INVENTORY_ERROR
    assert unprinted_here("test_output_of_a_misspelled_key", capsys.readouterr().err) == []


def test_output_of_a_gap() -> None:
    """docs/how-to/backup.md shows the sentences for two periods that can be restored."""
    assert unprinted_here("test_output_of_a_gap", "\n".join(describe_windows([(0, 36), (94, 119)]))) == []


def unprinted_here(test: str, printed: str) -> list[str]:
    """Return the lines that a page shows as the output of this test, but that were not printed."""
    (block,) = shown_blocks()[f"tests/unit/test_docs.py::{test}"]
    return unprinted_lines(block, printed)
