"""galera.recover after random combinations of failures."""

from __future__ import annotations

import random
from typing import TYPE_CHECKING

from nornir_stack.lab.host_system import wait_for
from tests.integration.cluster_lab import DB, inside, tell
from tests.integration.life import EMPTY_VIEW, FLAG, WIPE, Life, recovered, well

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_stack.lab import Lab

FAULTS = {"stop": "systemctl stop mariadb", "crash": "", "empty view": EMPTY_VIEW, "flag": FLAG, "wipe": WIPE}
CASES = 15


def test_what_comes_together(boot: Callable[..., Lab], tmp_path: Path, seed: int) -> None:
    """Members get random faults: stopped, crashed, flagged, an empty view, or no data. The recovery always makes one cluster.

    At most two members lose their data.
    """
    life = Life(boot(*DB, image="db"), tmp_path / "inventory")
    well(life.form())
    draw = random.Random(seed)  # noqa: S311  a sample
    for _ in range(CASES):
        life.whole()
        drawn = {name: draw.choice(list(FAULTS)) for name in DB}
        if list(drawn.values()).count("wipe") == len(DB):
            continue
        tell(f"{drawn}")
        with life.bank() as bank:
            wait_for(lambda: len(bank.acked) > 10, 60, "10 transfers")
            for name in draw.sample(DB, len(DB)):
                if drawn[name] == "stop":
                    inside(life.lab, name, FAULTS["stop"])
            life.killed(*DB)
        for name, fault in drawn.items():
            inside(life.lab, name, FAULTS[fault] or "true")
        recovered(life)
        if "wipe" not in drawn.values():
            life.audited(bank)
