"""Settings of configuration files: the key `config` of any host."""

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import ClassVar

from nornir_stack.settings import AbsolutePath, Text
from nornir_stack.tasks.openstack.settings import Value

Sections = Mapping[Text, Mapping[Text, Value]]


@dataclass(frozen=True, kw_only=True)
class ConfigSettings:
    """File to section to option to value. Other options in the files stay as they are."""

    key: ClassVar[str] = "config"

    files: Mapping[AbsolutePath, Sections] = field(default_factory=dict)
