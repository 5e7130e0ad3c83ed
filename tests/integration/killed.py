"""Controllers that are killed: runs of a chain as processes. Their event logs show what each run was doing."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import threading
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from collections.abc import Sequence
    from pathlib import Path

    from tests.integration.cluster_lab import Cluster

END_SECONDS = 400.0
THIRDS = ("early", "middle", "late")  # of the events of a long campaign. Each has its own name in tests/proofs.py
SAMPLE = 3  # killed runs of each share, unless pytest has --campaign
PARTS = 2  # of a campaign: as many as labs may run at the same time


@dataclass(frozen=True)
class Share:
    """One part of a campaign's cases. Workers of pytest-xdist run the parts in parallel, each on its own hosts."""

    part: int
    parts: int
    is_sample: bool

    def of(self, cases: Sequence[Any]) -> Sequence[Any]:
        """Return the cases of this part. All parts together have all cases, or a fixed sample from all over the list."""
        if self.is_sample:
            size = SAMPLE * self.parts
            cases = [cases[(2 * number + 1) * len(cases) // (2 * size)] for number in range(size)]
        return cases[self.part :: self.parts]

    def __str__(self) -> str:
        return f"part {self.part + 1} of {self.parts}"


@dataclass
class Controllers:
    """Runs of a chain from `killed_driver.CHAINS` as processes. Each run has its own state folder."""

    cluster: Cluster
    folder: Path
    chain: str
    count: int = field(default=0)

    def start(self, *, at: int = 0) -> subprocess.Popen[str]:
        self.count += 1
        env = {**os.environ, "XDG_STATE_HOME": str(self.folder / str(self.count))}
        argv = [sys.executable, "-m", "tests.integration.killed_driver", str(self.cluster.folder), self.chain, str(at)]
        return subprocess.Popen(argv, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def journal(self) -> list[dict[str, Any]]:
        """Return the events of the last run, without an incomplete last line."""
        files = list((self.folder / str(self.count)).glob("nornir-stack/runs/*/events.jsonl"))
        lines = files[0].read_text().splitlines() if files else []
        return [json.loads(line) for line in lines if line.endswith("}")]

    def killed_at(self, number: int) -> str:
        """Start a run that kills itself at its `number`-th event. Return what it was doing."""
        process = self.start(at=number)
        said, _ = process.communicate(timeout=END_SECONDS)
        assert process.returncode in {-9, 0}, said  # 0: this run had fewer events
        return self._last(f"event {number}")

    def killed_after(self, seconds: float) -> str:
        """Start a run, and kill it so many seconds after its first event. Return what it was doing."""
        process = self.start()
        tick = threading.Event()
        while not self.journal() and process.poll() is None:
            tick.wait(0.02)
        try:
            process.wait(seconds)
        except subprocess.TimeoutExpired:
            process.kill()
        process.communicate(timeout=END_SECONDS)
        return self._last(f"after {seconds:.2f} s")

    def _last(self, when: str) -> str:
        events = self.journal()
        ended = {(event["path"], event["host"]) for event in events if event["kind"] == "task-end"}
        open_ = [event for event in events if event["kind"] == "change" and (event["path"], event["host"]) not in ended]
        last = events[-1] if events else {"kind": "nothing", "path": "", "host": ""}
        inside_ = ", ".join(f"{event['host']}: {event['data']['description']}" for event in open_)
        return f"{when}: {last['kind']} {last['path']} {last['host']}" + (f" (inside {inside_})" if inside_ else "")

    def to_the_end(self) -> str:
        """Complete a run without killing it, and return its output.

        It waits for commands that the previous run left running.
        """
        process = self.start()
        said, _ = process.communicate(timeout=END_SECONDS)
        assert process.returncode == 0, said
        return said


def chosen(events: Sequence[dict[str, Any]], share: Share) -> Sequence[int]:
    """Return the numbers of the events at which the runs of a share are killed."""
    return share.of(range(1, len(events) + 1))


def chosen_in(third: str, events: Sequence[dict[str, Any]], share: Share) -> list[int]:
    """Return those of the chosen events that are in one third of the run."""
    return [number for number in chosen(events, share) if THIRDS[3 * (number - 1) // len(events)] == third]
