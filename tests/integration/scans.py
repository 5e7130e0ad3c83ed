"""A stranger in the network of a lab."""

from __future__ import annotations

import subprocess
from contextlib import contextmanager
from pathlib import Path
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir_stack.lab import Lab

SCANNER = Path(__file__).with_name("syn_scan.py")
_CONNECT = """set -e
ip netns add "$1"
ip link add "$1" type veth peer name eth0 netns "$1"
ip link set "$1" master "$2" up
ip -n "$1" address add "$3/24" dev eth0
ip -n "$1" link set eth0 up
ip -n "$1" route add default via "$4"
"""


@contextmanager
def neighbour(lab: Lab, *, router: str) -> Iterator[Callable[..., str]]:
    """Return a function that runs a program at an unused address of the lab. It sends all its other packets to a host of the lab."""
    name = f"{lab.spec.bridge}-nb"

    def run_there(*words: str) -> str:
        return subprocess.run(["ip", "netns", "exec", name, *words], check=True, stdout=subprocess.PIPE, text=True).stdout

    try:
        subprocess.run(["sh", "-c", _CONNECT, "sh", name, lab.spec.bridge, str(lab.spec.network[250]), router], check=True)
        yield run_there
    finally:
        subprocess.run(["sh", "-c", 'ip link delete "$1"; ip netns delete "$1"', "sh", name], check=False)
