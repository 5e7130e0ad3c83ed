"""Software RAID and ZFS pools."""

import re
from collections.abc import Iterator
from dataclasses import dataclass

from nornir_stack.tasks.maintenance.health.check_definition import Context, HealthCheck, HealthProblem

# The container of a firmware RAID is always inactive. The arrays in it have `external:/md127/0` (mdmon(8)).
_CONTAINER = re.compile(r"\bsuper external:(imsm|ddf)\b")


@dataclass(frozen=True)
class Array:
    """An array of disks. `problem` is empty if the array is complete."""

    name: str
    problem: str = ""


def parse_arrays(mdstat: str, zpool: str = "") -> tuple[Array, ...]:
    """Parse /proc/mdstat (md(4)) and `zpool status -x`."""
    blocks = re.split(r"\n(?=md\S+ :)", f"\n{mdstat}")[1:]
    found = [Array(block.split()[0], _md_problem(block)) for block in blocks]
    if zpool.strip() and "all pools are healthy" not in zpool and "no pools available" not in zpool:
        names = re.findall(r"^\s*pool: (\S+)", zpool, re.MULTILINE) or ["zpool"]
        states = re.findall(r"^\s*state: (\S+)", zpool, re.MULTILINE) or ["not healthy"] * len(names)
        found += [Array(name, state.lower()) for name, state in zip(names, states, strict=False)]
    return tuple(found)


def _md_problem(block: str) -> str:
    """Parse `md0 : active raid1 sdb1[1](F) sda1[0]` and the next lines, `1046528 blocks [2/1] [U_]` and a recovery in percent."""
    words = []
    if " inactive " in block.splitlines()[0] and not _CONTAINER.search(block):
        words.append("inactive")
    count = re.search(r"\[(\d+)/(\d+)\]", block)
    if count and count[1] != count[2]:
        words.append(f"{count[2]} of {count[1]} disks")
    if failed := re.findall(r"(\S+)\[\d+\]\(F\)", block):
        words.append(f"failed: {', '.join(failed)}")
    if progress := re.search(r"(recovery|reshape) *= *([0-9.]+%)", block):
        words.append(f"{progress[1]} {progress[2]}")
    return ", ".join(words)


def array_problems(arrays: tuple[Array, ...], _: Context) -> Iterator[HealthProblem]:
    """Report arrays that are not complete."""
    return (
        HealthProblem("severe", f"RAID {one.name}", f"The array is degraded: {one.problem}.") for one in arrays if one.problem
    )


RAID = HealthCheck(
    name="raid",
    script="""\
if [ $container = no ]; then
    cat /proc/mdstat 2>/dev/null
    section zpool; if has zpool; then limit 10 zpool status -x; fi
fi""",
    parse=lambda sections: parse_arrays(sections["raid"], sections["zpool"]),
    find_problems=array_problems,
)
