"""The logs of all hosts land in a notebook: `pandas.DataFrame(log_lines(nr, "/var/log/dpkg.log"))`."""

from collections.abc import Iterator
from pathlib import Path

from nornir.core import Nornir

from nornir_stack.tasks import system


def log_lines(nr: Nornir, path: str) -> Iterator[dict[str, str]]:
    """Fetch a log from each host, and return its lines with their hosts. A host that fails raises an error."""
    for host in nr.run(system.fetch, path=path, to="logs", raise_on_error=True):
        for line in Path(f"logs/{host}{path}").read_text(errors="replace").splitlines():
            yield {"host": host, "line": line}
