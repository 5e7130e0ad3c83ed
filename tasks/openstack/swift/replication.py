"""Whether Swift's replicators have made the copies that the rings ask for."""

import json

from nornir_stack import Node, read_script, sh

_READ = read_script("read_replication.sh")
_RELOAD_SECONDS = 15  # a daemon looks for a new ring this often (swift/common/ring/ring.py, DEFAULT_RELOAD_TIME)
_SECONDS_PER_UNIT = {"account": 1, "container": 1, "object": 60}  # of `replication_time`


def is_replicated(node: Node) -> bool:
    """Tell whether the last pass of each replicator has offered all data of this host to the present rings, without a failure."""
    lines = node.read(sh(_READ, label="read the statistics of Swift's replicators")).lines
    return all(is_complete_pass(line) for line in lines)


def is_complete_pass(line: str) -> bool:
    """Judge a line of read_replication.sh. Its JSON is the cache of swift-recon(1)."""
    server, ring_changed, *recon = line.split(maxsplit=2)
    last_pass = json.loads(recon[0]) if recon else {}
    if "replication_last" not in last_pass:
        return False
    began = last_pass["replication_last"] - last_pass["replication_time"] * _SECONDS_PER_UNIT[server]
    return bool(began > int(ring_changed) + _RELOAD_SECONDS and not last_pass["replication_stats"]["failure"])
