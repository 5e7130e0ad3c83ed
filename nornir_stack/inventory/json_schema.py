"""Describe the inventory files as a JSON schema, with which editors complete and check them."""

import inspect
import json
import re
from collections.abc import Iterator, Mapping
from functools import cache
from typing import Any, get_type_hints

from docstring_parser import DocstringStyle, parse
from pydantic import BaseModel, ConfigDict, create_model
from pydantic.json_schema import GenerateJsonSchema

from nornir_stack.inventory.common_keys import DefaultsData, GroupData, HostData
from nornir_stack.inventory.connection_options import EXTRAS
from nornir_stack.inventory.hosts_and_groups import ConnectionEntry, DefaultsEntry, Entry
from nornir_stack.inventory.network_settings import Network
from nornir_stack.inventory.roles import EVERYONE, known_roles

SCHEMA_FILE = ".schema.json"  # in the folder of the inventory. The first line of each YAML file names it
_DIALECT = "https://json-schema.org/draft/2020-12/schema"
_REFERENCE = {
    "type": "string",
    "pattern": "^(exact:)?(env|file|cmd):.",
    "patternErrorMessage": "expected !secret env:NAME, !secret file:PATH or !secret cmd:COMMAND",
}
_create_model: Any = create_model  # its types do not allow fields with names from a mapping
_FIELD = re.compile(r"^    (?:# (?P<above>.+)|(?P<name>\w+): .*?(?:  # (?P<right>.+))?)$")


@cache
def schema_text() -> str:
    """Return the content of `SCHEMA_FILE`."""
    return f"{json.dumps(inventory_schema(), indent=1)}\n"


def inventory_schema() -> dict[str, Any]:
    """Return the schema. `$defs` has `hosts`, `groups` and `defaults`, one for each file.

    A file may have a part of the settings, because hosts inherit the rest. So only the items of lists have required keys.
    """
    roles, _ = known_roles()
    settings: dict[str, Any] = {cls.key: cls for classes in roles.values() for cls in classes}
    networks = {"networks": dict[str, Network] | None}
    files = _create_model(
        "Files",
        hosts=(_entry("HostEntry", Entry, _model("HostSettings", HostData, settings)), None),
        groups=(_entry("GroupEntry", Entry, _model("GroupSettings", GroupData, settings)), None),
        defaults=(_entry("Defaults", DefaultsEntry, _model("DefaultSettings", DefaultsData, settings | networks)), None),
    )
    schema = files.model_json_schema(schema_generator=_Generator)
    definitions, entries = schema["$defs"], schema["properties"]
    roots = {
        name: {"type": "object", "additionalProperties": {"anyOf": [entries[name], {"type": "null"}]}}
        for name in ("hosts", "groups")
    }
    roots["defaults"] = entries["defaults"]
    for node in definitions.values():
        node.pop("title", None)
    for name in ("HostSettings", "GroupSettings", "DefaultSettings"):
        definitions[name]["additionalProperties"] = True  # the user's own keys
    definitions["ConnectionEntry"]["additionalProperties"] = False  # the setting of _AnyPlugin also applies inside of it
    names = {"anyOf": [{"enum": sorted({*roles} - {EVERYONE})}, {"type": "string"}]}  # editors offer the roles
    for entry in ("HostEntry", "GroupEntry"):
        definitions[entry]["properties"]["groups"] = {"type": ["array", "null"], "items": names}
    for node in _partial_mappings(roots, definitions):
        node.pop("required", None)
    return {"$schema": _DIALECT, "$defs": {**roots, **definitions}}


class _AnyPlugin(BaseModel):
    """The connection options of plugins that other packages bring."""

    model_config = ConfigDict(extra="allow", arbitrary_types_allowed=True)
    __pydantic_extra__: dict[str, ConnectionEntry | None]


def _entry(name: str, base: type, data: Any) -> Any:
    plugins = {plugin: _model(plugin, ConnectionEntry, {"extras": extras | None}) for plugin, extras in EXTRAS.items()}
    options = _create_model(
        "ConnectionOptions", __base__=_AnyPlugin, **{key: (one | None, None) for key, one in plugins.items()}
    )
    return _model(name, base, {"data": data | None, "connection_options": options | None})


def _model(name: str, base: type, types: Mapping[str, Any]) -> Any:
    """Create a model with the fields of a dataclass, and with `types` in addition or in their place."""
    fields = {**get_type_hints(base, include_extras=True), **types}
    config = ConfigDict(extra="forbid", arbitrary_types_allowed=True)
    return _create_model(name, __config__=config, **{key: (hint, None) for key, hint in fields.items()})


def _partial_mappings(node: Any, definitions: Mapping[str, Any], seen: set[str] | None = None) -> Iterator[dict[str, Any]]:
    """Yield the schemas of all mappings that are merged with those of groups and defaults: all but those in lists."""
    seen = set() if seen is None else seen
    if isinstance(node, list):
        for part in node:
            yield from _partial_mappings(part, definitions, seen)
    elif isinstance(node, dict):
        name = str(node.get("$ref", "")).rpartition("/")[2]
        if name and name not in seen:
            seen.add(name)
            yield from _partial_mappings(definitions[name], definitions, seen)
        if "properties" in node:
            yield node
        for key, part in node.items():
            if key != "items":
                yield from _partial_mappings(part, definitions, seen)


class _Generator(GenerateJsonSchema):
    """Describes each key by the docstring of its class, or by the comment next to it."""

    def is_instance_schema(self, schema: Any) -> dict[str, Any]:  # noqa: ARG002  Secret is the only such class
        return dict(_REFERENCE)

    def encode_default(self, dft: Any) -> Any:
        return str(dft) if isinstance(dft, int) and type(dft) not in {int, bool} else super().encode_default(dft)

    def default_schema(self, schema: Any) -> dict[str, Any]:
        # editors would insert `null`
        return self.generate_inner(schema["schema"]) if schema.get("default", 0) is None else super().default_schema(schema)

    def dict_schema(self, schema: Any) -> dict[str, Any]:
        result = super().dict_schema(schema)
        return (
            {**result, "additionalProperties": False} if "patternProperties" in result else result
        )  # a key that does not match

    def field_title_should_be_set(self, schema: Any) -> bool:  # noqa: ARG002  a title would only repeat the key
        return False

    def dataclass_schema(self, schema: Any) -> dict[str, Any]:
        result = super().dataclass_schema(schema)
        parsed = parse(inspect.getdoc(schema["cls"]) or "", DocstringStyle.GOOGLE)
        result["description"] = parsed.short_description or ""
        texts = _comments(schema["cls"]) | {one.arg_name: one.description or "" for one in parsed.params}
        for name, field in result["properties"].items():
            if texts.get(name):
                field["description"] = " ".join(texts[name].split())
        return result


def _comments(cls: type) -> dict[str, str]:
    """Get the comments of a dataclass: those above a field, or right of it."""
    found, above = {}, list[str]()
    for line in inspect.getsource(cls).splitlines():
        match = _FIELD.match(line)
        if match and match["above"]:
            above.append(match["above"])
            continue
        if match and match["name"]:
            found[match["name"]] = " ".join([*above, *filter(None, [match["right"]])])
        above = []
    return found
