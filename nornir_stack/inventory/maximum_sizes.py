"""The limits of an inventory. They are far above real use, and are checked before the work that they bound."""

from dataclasses import dataclass
from graphlib import TopologicalSorter

from nornir.core.inventory import Groups
from ruamel.yaml import YAML
from ruamel.yaml.error import MarkedYAMLError
from ruamel.yaml.events import AliasEvent, CollectionEndEvent, CollectionStartEvent, ScalarEvent

MAX_FILE_BYTES = 32 << 20  # 10,000 hosts with 100 settings each have about 25M
MAX_DEPTH = 64  # of lists and mappings, and of groups
MAX_ALIASED_VALUES = 100_000  # in addition to those below
ALIASED_VALUES_PER_VALUE = 100
MAX_INHERITED_GROUPS = 10_000  # Nornir visits a group once for each way that leads to it
_CHARACTERS_PER_VALUE = 100  # a long text counts as several values


@dataclass
class _Extent:
    """The size of a value after its aliases are replaced."""

    values: int = 1
    depth: int = 0


def check_yaml(yaml: YAML, text: str) -> None:
    """Raise MarkedYAMLError if a text is nested too deeply, or if its aliases repeat too much.

    This reads the events of the parser, because building the nodes of a deep text would crash the process.
    """
    anchors: dict[str, _Extent] = {}
    parents = [_Extent()]
    allowed = MAX_ALIASED_VALUES
    for event in yaml.parse(text):
        if isinstance(event, CollectionEndEvent):
            extent = parents.pop()
        elif isinstance(event, AliasEvent):
            extent = anchors.get(event.anchor, _Extent())
            allowed -= extent.values
        elif isinstance(event, (ScalarEvent, CollectionStartEvent)):
            extent = _Extent(1 + len(getattr(event, "value", "")) // _CHARACTERS_PER_VALUE)
            allowed += ALIASED_VALUES_PER_VALUE
            if event.anchor:
                anchors[event.anchor] = extent
        else:
            continue
        if isinstance(event, CollectionStartEvent):
            parents.append(extent)
        else:
            parents[-1].values += extent.values
            parents[-1].depth = max(parents[-1].depth, extent.depth + 1)
        if len(parents) + extent.depth > MAX_DEPTH + 1:
            problem = f"lists and mappings are nested more than {MAX_DEPTH} levels deep. Look for a missing ] or }}"
            raise LimitError(problem=problem, problem_mark=event.start_mark)
        if allowed < 0:
            problem = f"aliases make the file more than {ALIASED_VALUES_PER_VALUE} times as large. Share the data by a group"
            raise LimitError(problem=problem, problem_mark=event.start_mark)


class LimitError(MarkedYAMLError):
    """A file exceeds a limit."""


def find_overgrown_group(groups: Groups) -> str:
    """Return the name of a group that inherits from too many others, or ''. The groups have no cycle."""
    parents = {name: [parent.name for parent in group.groups] for name, group in groups.items()}
    extents: dict[str, _Extent] = {}
    for name in TopologicalSorter(parents).static_order():
        above = [extents[parent] for parent in parents[name]]
        depth = 1 + max((extent.depth for extent in above), default=0)
        extents[name] = _Extent(1 + sum(extent.values for extent in above), depth)
        if depth > MAX_DEPTH or extents[name].values > MAX_INHERITED_GROUPS:
            return name
    return ""
