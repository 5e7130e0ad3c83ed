"""Network namespaces that nothing uses, such as those that Neutron left behind."""

from collections.abc import Iterator
from dataclasses import dataclass

from nornir_stack.tasks.maintenance.health.check_definition import Context, HealthCheck, HealthProblem
from nornir_stack.text import shorten_list


@dataclass(frozen=True)
class Namespace:
    """A network namespace. `links` does not count lo. `broken` is true if only the name is left."""

    name: str
    links: int
    processes: int
    broken: bool = False

    @property
    def is_unused(self) -> bool:
        """True for a namespace without links and processes, and for that of a DHCP server without the server."""
        return self.broken or (not self.processes and (not self.links or self.name.startswith("qdhcp-")))


def parse_namespaces(text: str, processes: str) -> tuple[Namespace, ...]:
    """Parse `FILESYSTEM INODE LINKS NAME`, and the number of processes for each inode."""
    counts = {inode: int(count) for count, inode in (line.split() for line in processes.splitlines())}
    rows = [line.split(" ", 3) for line in text.splitlines()]
    return tuple(
        Namespace(name, int(links or 0), counts.get(inode, 0), broken=kind != "nsfs") for kind, inode, links, name in rows
    )


def namespace_problems(namespaces: tuple[Namespace, ...], _: Context) -> Iterator[HealthProblem]:
    """Report unused namespaces."""
    if unused := [one.name for one in namespaces if one.is_unused]:
        text = f"Unused network namespaces: {shorten_list(unused)}. Run ip netns delete NAME."
        yield HealthProblem("warning", "namespaces", text)


NAMESPACES = HealthCheck(
    name="namespaces",
    script=r"""
[ -d /run/netns ] || exit
for file in /run/netns/*; do
    [ -e "$file" ] || continue
    links=$(limit 5 ip -n "${file##*/}" -o link | grep -cv '^[0-9]*: lo:')
    printf '%s %s %s %s\n' "$(stat -f -c %T -- "$file")" "$(stat -L -c %i -- "$file")" "$links" "${file##*/}"
done
section namespace-processes; stat -L -c %i /proc/[0-9]*/ns/net 2>/dev/null | sort | uniq -c""",
    parse=lambda sections: parse_namespaces(sections["namespaces"], sections["namespace-processes"]),
    find_problems=namespace_problems,
)
