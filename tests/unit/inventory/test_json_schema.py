"""Editors see the same mistakes in the inventory files as `nornir-stack inventory check`."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest
from jsonschema import Draft202012Validator
from ruamel.yaml import YAML

from nornir_stack.inventory import load
from nornir_stack.inventory.json_schema import schema_text
from nornir_stack.inventory.yaml_source import read_source
from nornir_stack.secret import Secret
from tests import CASES_DIR, ROOT
from tests.unit.cli.clouds import ONE_MACHINE, THREE_MACHINES, write_cloud

if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping
    from pathlib import Path

    from nornir_stack.validation import DataPath


FILES = ("hosts", "groups", "defaults")
CASES = {path.stem: YAML(typ="safe").load(path) for path in sorted((CASES_DIR / "inventory").glob("*.yaml"))}
WRONG = "misspelled"


@pytest.fixture(scope="module")
def schema() -> dict[str, Any]:
    found = json.loads(schema_text())
    Draft202012Validator.check_schema(found)
    return found


def plain(value: Any) -> Any:
    """Return data as an editor sees them: a secret is text with a tag."""
    if isinstance(value, Secret):
        return "env:SECRET"
    if isinstance(value, dict):
        return {key: plain(one) for key, one in value.items()}
    return [plain(one) for one in value] if isinstance(value, list) else value


def errors(schema: Mapping[str, Any], file: str, data: Any) -> list[str]:
    root = {**schema, "$ref": f"#/$defs/{file}"}
    return [f"{file}: {error.json_path}: {error.message}" for error in Draft202012Validator(root).iter_errors(plain(data))]


def read(folder: Path) -> dict[str, Any]:
    return {file: read_source(folder / f"{file}.yaml").data for file in FILES if (folder / f"{file}.yaml").exists()}


@pytest.fixture(
    params=["inventory", "inventory/cloud", "inventory/notebook-cloud", "one machine", "three machines", "template"]
)
def example(request: pytest.FixtureRequest, all_options: Path, tmp_path_factory) -> dict[str, Any]:
    """Read an example inventory, or one that `nornir-stack init` writes. The template has all its options."""
    clouds = {"one machine": ONE_MACHINE, "three machines": THREE_MACHINES}
    if request.param in clouds:
        return read(write_cloud(tmp_path_factory.mktemp("cloud"), clouds[request.param]))
    return read(all_options if request.param == "template" else ROOT / request.param)


def test_example_inventories_match_the_schema(schema: dict[str, Any], example: dict[str, Any]) -> None:
    """An editor reports nothing in the example inventories."""
    assert [text for file, data in example.items() for text in errors(schema, file, data)] == []


@pytest.mark.parametrize("name", [name for name, case in CASES.items() if not case.get("problems")])
def test_correct_inventories_match_the_schema(schema: dict[str, Any], name: str, tmp_path: Path) -> None:
    """An editor reports nothing in an inventory that the check accepts."""
    for file in FILES:
        (tmp_path / f"{file}.yaml").write_text(CASES[name].get(file) or CASES["base"][file])
    assert [text for file, data in read(tmp_path).items() for text in errors(schema, file, data)] == []


def mappings(data: Any, path: DataPath = ()) -> Iterator[DataPath]:
    """Yield the path of each mapping in the data."""
    if isinstance(data, dict):
        yield path
    for key, value in data.items() if isinstance(data, dict) else enumerate(data) if isinstance(data, list) else ():
        yield from mappings(value, (*path, key))


_ADDRESSES = {("vm", "networks"), ("public", "static")}  # by any name. The schema accepts each text as an address


def with_wrong_key(data: Any, path: DataPath) -> Any:
    """Return a copy of the data with a wrong key at `path`."""
    if not path:
        return {**data, WRONG: "x"}
    items = data.items() if isinstance(data, dict) else enumerate(data)
    changed = {key: with_wrong_key(value, path[1:]) if key == path[0] else value for key, value in items}
    return changed if isinstance(data, dict) else list(changed.values())


def test_schema_and_check_refuse_the_same_keys(schema: dict[str, Any], example: dict[str, Any], tmp_path: Path) -> None:
    """A wrong key at any place of the example inventories is reported by both, or by neither, such as in `data`."""
    original = {file: plain(data) for file, data in example.items()}

    def problems(file: str, data: Any) -> set[str]:
        (tmp_path / f"{file}.yaml").write_text(json.dumps(data))
        loaded = load(tmp_path)
        return {problem.text for problem in (*loaded.problems, *loaded.warnings)}

    known = [problems(file, data) for file, data in original.items()][-1]  # the secrets, which are plain text in JSON
    differences = []
    for file, data in original.items():
        for path in (each for each in mappings(data) if each[-2:] not in _ADDRESSES):
            changed = with_wrong_key(data, path)
            entry = {path[0]: changed[path[0]]} if path and file != "defaults" else changed  # the schema takes long for all
            if bool(problems(file, changed) - known) != bool(errors(schema, file, entry)):
                differences.append((file, path))
        problems(file, data)
    assert differences == []
