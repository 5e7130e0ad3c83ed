"""Write inventory files from plain data."""

import dataclasses
import io
import re
from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Any

from ruamel.yaml import YAML
from ruamel.yaml.comments import CommentedSeq
from ruamel.yaml.nodes import ScalarNode
from ruamel.yaml.representer import RoundTripRepresenter

from nornir_stack.errors import UsageError
from nornir_stack.inventory.json_schema import SCHEMA_FILE
from nornir_stack.secret import Secret
from nornir_stack.text import join_words


@dataclass(frozen=True, kw_only=True)
class InventoryData:
    """The content of an inventory's files, as plain data with `Secret` references.

    Attributes:
        origin: Where the data come from: "Ansible's inventory hosts.ini".
        first_check: A chain for `nornir-stack check` that finds nothing to change, if the data are correct.
        notes: What the operator has to know or to do, as full sentences.
    """

    origin: str
    hosts: Mapping[str, Any]
    groups: Mapping[str, Any]
    defaults: Mapping[str, Any] = field(default_factory=dict)
    first_check: str = "maintenance.check_health"
    notes: tuple[str, ...] = ()

    def files(self) -> dict[str, str]:
        """Return the texts of the files by their names."""
        contents = {"hosts": self.hosts, "groups": self.groups, "defaults": self.defaults}
        return {f"{name}.yaml": self._file(name, data) for name, data in contents.items()}

    def _file(self, name: str, data: Mapping[str, Any]) -> str:
        heading = f"# yaml-language-server: $schema={SCHEMA_FILE}#/$defs/{name}\n# From {self.origin}.\n"
        return "\n".join([heading, *(format_yaml({key: value}) for key, value in data.items())])


def to_host_names(names: Iterable[str]) -> dict[str, str]:
    """Map names to names that hosts can have: underscores and other characters become hyphens.

    Raises:
        UsageError: Two names become equal.
    """
    found = {name: re.sub(r"[^A-Za-z0-9.-]+", "-", name).strip(".-") for name in names}
    for host, count in Counter(found.values()).items():
        if count > 1:
            equal = [name for name, new in found.items() if new == host]
            raise UsageError(f"{join_words(equal)} would both be called '{host}' here. Rename one of them.")
    return found


def to_plain_settings(value: Any) -> Any:
    """Convert settings to plain data, as the inventory has them. Fields with their default values are left out."""
    if dataclasses.is_dataclass(value):
        found = {one.name: getattr(value, one.name) for one in dataclasses.fields(value)}
        return {
            one.name: to_plain_settings(found[one.name])
            for one in dataclasses.fields(value)
            if found[one.name] != _default(one)
        }
    if isinstance(value, Mapping):
        return {key: to_plain_settings(one) for key, one in value.items()}
    if isinstance(value, (list, tuple)):
        return [to_plain_settings(one) for one in value]
    return value if value is None or type(value) in {bool, int, float, str, Secret} else str(value)


def _default(one: dataclasses.Field[Any]) -> Any:
    return one.default_factory() if one.default_factory is not dataclasses.MISSING else one.default


def format_yaml(data: Any) -> str:
    """Format data as YAML. Lists of plain values have one line."""
    yaml = YAML()
    yaml.width = 4096
    yaml.representer.add_representer(Secret, _represent_secret)
    stream = io.StringIO()
    yaml.dump(_with_short_lists(data), stream)
    return stream.getvalue()


def _represent_secret(representer: RoundTripRepresenter, secret: Secret) -> ScalarNode:
    return representer.represent_scalar("!secret", secret.reference)


def _with_short_lists(data: Any) -> Any:
    if isinstance(data, dict):
        return {key: _with_short_lists(value) for key, value in data.items()}
    if not isinstance(data, (list, tuple)):
        return data
    items = CommentedSeq(_with_short_lists(value) for value in data)
    if not any(isinstance(value, (dict, list, tuple)) for value in data):
        items.fa.set_flow_style()
    return items
