"""Collect errors and warnings of checks with their file and line."""

from collections.abc import Iterator
from dataclasses import dataclass, field

from nornir.core.inventory import Host, Inventory

from nornir_stack.inventory.hosts_and_groups import Sources
from nornir_stack.inventory.yaml_source import Problem, Source
from nornir_stack.settings import join_path
from nornir_stack.validation import DataPath


@dataclass
class ProblemList:
    """The errors and warnings of an inventory. `near_misses` are the warnings about keys that look like ours."""

    sources: Sources
    inventory: Inventory
    problems: list[Problem] = field(default_factory=list)
    warnings: list[Problem] = field(default_factory=list)
    near_misses: list[Problem] = field(default_factory=list)

    def add_near_miss(self, source: Source, path: DataPath, text: str, host: str) -> None:
        """Warn about a key that is probably misspelled."""
        self.add_at(source, path, text, host, warning=True)
        self.near_misses.append(self.warnings[-1])

    def add_at(self, source: Source, path: DataPath, text: str, host: str = "", *, warning: bool = False) -> None:
        """Report a problem at a path of one file. The message begins with the key."""
        where = [step for step in path[1:] if step != "data"] if source is not self.sources.defaults else path[1:]
        key = join_path(*where)
        message = ": ".join(filter(None, (key, text)))
        (self.warnings if warning else self.problems).append(Problem(source.file, source.line(path), message, host, key))

    def add_for(self, host: Host, path: DataPath, text: str, *, warning: bool = False) -> None:
        """Report a problem with a setting of a host, at the file and line that the host inherits it from."""
        source, line = self.place(host, path)
        key = join_path(*path)
        (self.warnings if warning else self.problems).append(Problem(source.file, line, f"{key}: {text}", host.name, key))

    def place(self, host: Host, path: DataPath) -> tuple[Source, int]:
        """Find the file and line of a setting of a host, of its nearest parent, or of the host."""
        for length in range(len(path), 0, -1):
            for source, base in self._layers(host):
                if (*base, *path[:length]) in source.lines:
                    return source, source.lines[(*base, *path[:length])]
        return self.sources.hosts, self.sources.hosts.line((host.name,))

    def is_set(self, host: Host, path: DataPath) -> bool:
        """Tell whether the files have this setting for the host, its groups or the defaults."""
        return any((*base, *path) in source.lines for source, base in self._layers(host))

    def _layers(self, host: Host) -> Iterator[tuple[Source, DataPath]]:
        yield self.sources.hosts, (host.name, "data")
        for group in host.extended_groups():
            yield self.sources.groups, (group.name, "data")
        yield self.sources.defaults, ("data",)
