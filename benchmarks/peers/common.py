"""What the peers of fleet.py share. Those of files.py use only JOB. Each peer starts as a program, with a job in JSON as its argument.

A peer passes two functions to `serve`: one runs the command some times on each host, the other copies a file to each host.
A third one collects facts, and returns the kernel release of each host.
"""

from __future__ import annotations

import json
import os
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from itertools import chain
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable

# Attributes: hosts, port, user, key, known_hosts, parallel, folder (the peer may write there), command, answer, and the work:
# `cold` times the command, then `warm` times on the same connections; or the file `source` to the path `target` + host; or `facts`.
JOB = SimpleNamespace(**json.loads(sys.argv[1]))


def serve(run: Callable[[int], Iterable[str]], copy: Callable[[], object], facts: Callable[[], Iterable[str]] = tuple) -> None:
    """Do the job. Print the seconds of the warm commands."""
    if JOB.facts:
        if list(facts()) != [os.uname().release] * len(JOB.hosts):
            sys.exit("wrong facts")
        return
    if JOB.source:
        copy()
        return
    _check(run(JOB.cold), JOB.cold)
    if JOB.warm:
        started = time.perf_counter()
        _check(run(JOB.warm), JOB.warm)
        print(time.perf_counter() - started, flush=True)


def _check(answers: Iterable[str], times: int) -> None:
    right = sum(answer.strip() == JOB.answer for answer in answers)
    if right != times * len(JOB.hosts):
        sys.exit(f"{right} right answers instead of {times * len(JOB.hosts)}")


def serve_in_threads(
    connect: Callable[[str], Any], execute: Callable[[Any], str], upload: Callable[[Any, str], object]
) -> None:
    """Do the job with a library for one connection, in as many threads as the job allows."""
    connections: dict[str, Any] = {}

    def connection(host: str) -> Any:
        if host not in connections:
            connections[host] = connect(host)
        return connections[host]

    with ThreadPoolExecutor(JOB.parallel) as pool:
        serve(
            lambda times: chain(*pool.map(lambda host: [execute(connection(host)) for _ in range(times)], JOB.hosts)),
            lambda: list(pool.map(lambda host: upload(connection(host), JOB.target + host), JOB.hosts)),
        )
