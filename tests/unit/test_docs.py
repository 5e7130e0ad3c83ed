"""The README and docs/: Python snippets run, and commands, links, paths and shown outputs are correct."""

from __future__ import annotations

import json
import re
import shlex
import textwrap
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
from jsonschema import Draft202012Validator
from ruamel.yaml import YAML

from nornir_stack import Chain, Node, Result, Stage, all_hosts
from nornir_stack.cli import registry as catalogue
from nornir_stack.cli.arguments import arguments
from nornir_stack.cli.main import main
from nornir_stack.cli.parser import build
from nornir_stack.inventory.json_schema import inventory_schema
from nornir_stack.inventory.roles import known_roles
from nornir_stack.inventory.yaml_source import read_source
from nornir_stack.tasks.galera.backups.windows import describe_windows
from tests import CASES_DIR, ROOT
from tests.integration.shown_output import shown_blocks, unprinted_lines
from tests.unit.cli.clouds import init_cloud
from tests.unit.fleets import fleet
from tests.unit.inventory.test_json_schema import plain
from tests.unit.shown_commands import command_lines, join_continued_lines, typed_commands, uses_of, uses_on_hosts

if TYPE_CHECKING:
    from collections.abc import Iterator

    from nornir.core.task import Task


PAGES = sorted([ROOT / "README.md", ROOT / "SECURITY.md", *(ROOT / "docs").rglob("*.md")])
YAML_BLOCKS = [
    (page.name, block)
    for page in PAGES
    for block in re.findall(r"^```yaml\n(.*?)^```$", page.read_text(), re.MULTILINE | re.DOTALL)
]
NOTEBOOK = ROOT / "docs/explanation/cloud-of-2015.md"
INVENTORY_ERROR = 2
WRONG_NETWORKING = """\
net1:
  data:
    networking:
      links:
        br-ex:
          kind: ovs-bridge
          addresses: [111.0.0.2/24]
      routes: [{to: default, via: 192.168.9.1}]
"""
_FENCED = re.compile(r"^```python\n(.*?)^```$", re.MULTILINE | re.DOTALL)
_COMMAND = re.compile(r"^(?: {4})?(nornir-stack [^`\n#>]+)", re.MULTILINE)
_INLINE_COMMAND = re.compile(r"`(nornir-stack (?:run|check) [^`\n]+)`")
_EXAMPLE = re.compile(r"^  nornir-stack ((?:run|check) .+)$", re.MULTILINE)
_MENTION = re.compile(r"`nornir-stack ([a-z]+)[^`]*`")
_HEADING = re.compile(r"^(#+) (.+)$", re.MULTILINE)
_LINK = re.compile(r"\]\(([^)#:]*)(?:#([^)]+))?\)")
_NAME = re.compile(r"`([a-z0-9]+\.[a-z0-9_]+)[ `]")
# The file of the test whose output is shown. tests/integration/shown_output.py compares it.
_RUN = re.compile(r"^<!-- output of ([\w./]+)(?:::\w+)? -->\n```text\n.+?^```$", re.MULTILINE | re.DOTALL)


def snippets() -> Iterator[Any]:
    for page in PAGES:
        for number, block in enumerate(_FENCED.findall(page.read_text())):
            yield pytest.param(block, id=f"{page.name}-{number}")


def commands() -> Iterator[Any]:
    for page in PAGES:
        text = join_continued_lines(page.read_text())
        for whole in _COMMAND.findall(text) + _INLINE_COMMAND.findall(text):
            line = re.split(r" {2,}|;", whole)[0]  # text further to the right is an explanation
            if not re.search(r"[\[|<…]|\.\.\.|[A-Z]{3,}", line):  # a synopsis, not a command line
                yield pytest.param(page, line.strip(), id=f"{page.name}: {line.strip()}")


def sections(page: Path) -> dict[str, str]:
    """Return the text of each section with its subsections, by the anchor that GitHub gives its heading."""
    text = page.read_text()
    prose = re.sub(r"^```.*?^```$", lambda block: re.sub(r"[^\n]", " ", block[0]), text, flags=re.MULTILINE | re.DOTALL)
    found = list(_HEADING.finditer(prose))
    ends = [
        next((later.start() for later in found[number + 1 :] if len(later[1]) <= len(one[1])), len(text))
        for number, one in enumerate(found)
    ]
    anchors = [re.sub(r"[^\w\- ]", "", one[2].lower()).replace(" ", "-") for one in found]
    return {anchor: text[one.start() : end] for anchor, one, end in zip(anchors, found, ends, strict=True)}


def posts() -> Iterator[Any]:
    """Read the first table of docs/explanation/cloud-of-2015.md: the tasks for each post, and the links to their documentation."""
    table = re.search(r"^\| ---.*\n((?:\|.*\n)+)", NOTEBOOK.read_text(), re.MULTILINE)
    assert table
    for row in table[1].splitlines():
        what, here, page = row.strip("| ").split(" | ")
        yield pytest.param(here, _LINK.findall(page), id=what)


@pytest.mark.parametrize("block", list(snippets()))
def test_python_snippets_run(block: str, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """Each snippet runs without an error. Hosts may be unreachable."""
    monkeypatch.chdir(ROOT)
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path))
    exec(compile(block, "snippet", "exec", dont_inherit=True), {"__name__": "snippet"})  # noqa: S102  the point of the test


def test_functions_that_enforce_a_rule_exist() -> None:
    """docs/explanation/safety.md names existing functions in existing files."""
    named = re.findall(r"`([\w/]+\.py): (\w+)`", (ROOT / "docs/explanation/safety.md").read_text())
    assert named
    assert [(path, name) for path, name in named if f"def {name}(" not in (ROOT / path).read_text()] == []


def test_each_promise_of_security_has_a_test() -> None:
    rows = re.findall(r"^\|.*", sections(ROOT / "SECURITY.md")["what-the-library-promises"], re.MULTILINE)[2:]
    named = [re.findall(r"`(test_\w+)`", row) for row in rows]
    tests = "".join(path.read_text() for path in (ROOT / "tests").rglob("test_*.py"))
    assert named
    assert all(named)
    assert [name for names in named for name in names if f"def {name}(" not in tests] == []


def test_paths_on_pages_exist() -> None:
    """A file or folder of the checkout that a page names exists. `DOMAIN` stands for any name."""
    for page in PAGES:
        for path in re.findall(r"`((?:nornir_stack|tasks|tests|scripts|inventory|docs|benchmarks)/[\w./-]*)", page.read_text()):
            assert list(ROOT.glob(path.replace("DOMAIN", "*").rstrip("/"))), f"{page.name}: {path}"


def test_table_of_roles() -> None:
    """docs/reference/inventory.md lists the settings of each role."""
    rows = re.findall(
        r"^\| (all hosts|`.+`) \| (`.+`) \|$", sections(ROOT / "docs/reference/inventory.md")["roles"], re.MULTILINE
    )
    listed = {role: set(re.findall(r"\w+", keys)) for names, keys in rows for role in names.strip("`").split("`, `")}
    known = {role: {cls.key for cls in classes} for role, classes in known_roles()[0].items()}
    assert listed == {"all hosts": known.pop("everyone"), **known}


@pytest.mark.parametrize(("page", "line"), list(commands()))
def test_command_lines_are_taken(page: Path, line: str) -> None:
    """The command line is valid, its chain or task exists, and has these parameters. Functions of the reader are on the same page."""
    words = shlex.split(line)[1:]
    given = build().parse_args(words)
    if words[0] in {"run", "check", "explain"}:
        module, _, function = given.name.partition(":")
        if function:
            definition = f"\n{function.partition('.')[0]} = " if "." in function else f"def {function}("
            assert definition in "".join(text.read_text() for text in page.parent.glob("*.md")), module
        elif "clusters=" not in line:  # that parameter imports a module of the reader
            arguments(catalogue.find(given.name).load(), given.words)


def test_a_test_runs_each_command() -> None:
    """Each shown command is in a tutorial or in typed.txt, or tests on hosts run its chain or task with each of its parameters.

    tests/cases/docs/commands.yaml has the remaining commands, and no others.
    """
    listed = YAML(typ="safe", pure=True).load(CASES_DIR / "docs/commands.yaml")
    for test in listed["run_by"]:
        file, _, name = test.partition("::")
        assert re.search(rf"\b{name}\b", (ROOT / file).read_text()), test
    beginnings = tuple(line for part in listed.values() for lines in part.values() for line in lines)
    tutorials = "".join(page.read_text() for page in (ROOT / "docs/tutorial").glob("*.md"))
    typed = {*dict(typed_commands()), *command_lines(tutorials)}
    used = uses_on_hosts()
    shown = {line for page in PAGES if page.name != "api.md" for line in command_lines(page.read_text())}  # api.md has Python
    rest = sorted(line for line in shown - typed if not uses_of(line) or uses_of(line) - used)
    assert [line for line in rest if not line.startswith(beginnings)] == [], "Add these commands to a test, or to typed.txt."
    assert [one for one in beginnings if not any(line.startswith(one) for line in rest)] == []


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
    for page, block in YAML_BLOCKS:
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
    """Each relative link leads to an existing file."""
    for page in PAGES:
        for target in re.findall(r"\]\(([^)#:]+)\)", page.read_text()):
            assert (page.parent / target).exists(), f"{page.name}: {target}"


def test_anchors_lead_to_a_heading() -> None:
    """Each link to a section has the anchor of an existing heading."""
    for page in PAGES:
        for target, anchor in _LINK.findall(page.read_text()):
            if anchor:
                assert anchor in sections(page.parent / target if target else page), f"{page.name}: {target}#{anchor}"


@pytest.mark.parametrize(("here", "links"), list(posts()))
def test_a_post_of_the_notebook_has_a_task_and_a_real_run(here: str, links: list[tuple[str, str]]) -> None:
    """The named tasks exist. The linked sections exist, and at least one shows the output of an existing test."""
    names = _NAME.findall(here)
    assert names, here
    for name in names:
        assert callable(catalogue.find(name).load())
    found = [sections(NOTEBOOK.parent / page)[anchor] for page, anchor in links]
    runs = [file for section in found for file in _RUN.findall(section)]
    assert runs, links
    for file in runs:
        assert (ROOT / file).is_file(), file


def test_pages_of_the_notebook_show_real_runs() -> None:
    """Each page that the table links to shows the output of a test."""
    pages = {page for post in posts() for page, _ in post.values[1]}
    assert [page for page in sorted(pages) if not _RUN.search((NOTEBOOK.parent / page).read_text())] == []


@pytest.mark.parametrize("path", sorted((ROOT / "docs/notebooks").glob("*.ipynb")), ids=lambda path: path.name)
def test_notebooks_have_outputs(path: Path) -> None:
    """No cell failed, and no output has a path or a warning of the machine that executed the notebook."""
    outputs = [output for cell in json.loads(path.read_text())["cells"] for output in cell.get("outputs", [])]
    assert outputs
    assert {output["output_type"] for output in outputs} <= {"display_data", "execute_result"}
    assert re.findall(r"(?<![\w/])/(?:tmp|root|home|work)/[\w./-]+", json.dumps(outputs)) == []


@pytest.mark.parametrize(
    "block", [pytest.param(block, id=page) for page, block in YAML_BLOCKS if "# hosts.yaml" in block.splitlines()]
)
def test_snippets_with_files_are_inventories(block: str, tmp_path: Path) -> None:
    """A snippet that names its files is complete. The schema alone does not notice an undeclared group."""
    parts = re.split(r"^# (\w+\.yaml)\n", block, flags=re.MULTILINE)
    for name, text in zip(parts[1::2], parts[2::2], strict=True):
        (tmp_path / name).write_text(text)
    assert main(["inventory", "check", "-i", str(tmp_path)]) == 0


def test_the_example_of_links_is_complete(tmp_path: Path) -> None:
    """The schema alone does not notice a patch port without its peer."""
    (links,) = [block for _, block in YAML_BLOCKS if "kind: ovs-patch" in block]
    (tmp_path / "hosts.yaml").write_text("net1:\n" + textwrap.indent(links, "  "))
    assert main(["inventory", "check", "-i", str(tmp_path)]) == 0


def test_output_of_an_address_plan(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """docs/how-to/address-plan.md shows the output of the command for the plan on the same page."""
    plan = re.search(r"(?<=```yaml\n)data:\n(?: .*\n)+", (ROOT / "docs/how-to/address-plan.md").read_text(), re.MULTILINE)
    assert plan
    (tmp_path / "defaults.yaml").write_text(plan[0])
    (tmp_path / "hosts.yaml").write_text("ctrl: {}\n")
    (tmp_path / "groups.yaml").write_text("{}\n")
    assert main(["inventory", "show", "--network", "-i", str(tmp_path)]) == 0
    assert unprinted_here("test_output_of_an_address_plan", capsys.readouterr().out) == []


def test_output_of_a_wrong_inventory(
    tmp_path: Path, capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    """docs/how-to/links-and-uplinks.md shows the errors for a wrong netmask and a gateway that no route reaches."""
    monkeypatch.chdir(tmp_path)
    Path("inventory").mkdir()
    Path("inventory/defaults.yaml").write_text("data: {networks: {external: {cidr: 111.0.0.0/29, kind: public}}}\n")
    Path("inventory/hosts.yaml").write_text(WRONG_NETWORKING)
    assert main(["inventory", "check"]) == INVENTORY_ERROR
    assert unprinted_here("test_output_of_a_wrong_inventory", capsys.readouterr().err) == []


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


def test_output_of_a_jump_host(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """docs/how-to/vms.md shows how the hosts of a cloud on one machine are reached."""
    init_cloud(tmp_path, "--memory", "64")
    assert main(["inventory", "show", "-i", str(tmp_path / "inventory")]) == 0
    assert unprinted_here("test_output_of_a_jump_host", capsys.readouterr().out) == []


def test_output_of_a_refused_command() -> None:
    """docs/explanation/rollback.md shows the error for a network change without a rollback."""

    def link_up(task: Task) -> Result[None]:
        node = Node(task)
        node.change("ip", "link", "set", "host0", "up")
        return node.result()

    report = Chain("up", Stage("up", [link_up], all_hosts)).run(fleet({"network": ["n1"]}), dry_run=True)
    assert unprinted_here("test_output_of_a_refused_command", report.stage("up").host("n1").error) == []


def test_output_of_a_gap() -> None:
    """docs/how-to/backup.md shows the sentences for two periods that can be restored."""
    assert unprinted_here("test_output_of_a_gap", "\n".join(describe_windows([(0, 36), (94, 119)]))) == []


def unprinted_here(test: str, printed: str) -> list[str]:
    """Return the lines that a page shows as the output of this test, but that were not printed."""
    (block,) = shown_blocks()[f"tests/unit/test_docs.py::{test}"]
    return unprinted_lines(block, printed)
