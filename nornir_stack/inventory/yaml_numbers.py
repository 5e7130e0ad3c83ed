"""Let a script write the data of a host as YAML again, with the numbers that keep their spelling."""

from contextlib import suppress
from functools import cache
from importlib import import_module
from typing import Any

from ruamel.yaml.representer import RoundTripRepresenter, SafeRepresenter

from nornir_stack.value_parsers import WrittenFloat, WrittenInt, WrittenNumber


@cache
def register_written_numbers() -> None:
    """Make these numbers known to ruamel.yaml, and to PyYAML if it is installed. Both would refuse them, or write a Python object."""
    representers: list[Any] = [SafeRepresenter, RoundTripRepresenter]
    with suppress(ImportError):
        pyyaml = import_module("yaml.representer")
        representers += [pyyaml.SafeRepresenter, pyyaml.Representer]
    for representer in representers:
        representer.add_representer(WrittenInt, _represent)
        representer.add_representer(WrittenFloat, _represent)


def _represent(dumper: Any, number: WrittenNumber) -> Any:
    kind = "int" if isinstance(number, int) else "float"
    return dumper.represent_scalar(f"tag:yaml.org,2002:{kind}", number.text)
