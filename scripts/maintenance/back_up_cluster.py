#!/usr/bin/env python3
"""Back up the database cluster, but only if it is healthy. Then check that the backup can be restored.

    back_up_cluster.py [INVENTORY]

It shows how to put chains of the library together. With Percona, remove `galera.test_restore`: it supports only MariaDB.
"""

import sys

import nornir_stack
from nornir_stack import Chain, report_problems
from nornir_stack.tasks import galera


def back_up_cluster() -> Chain:
    """Join three chains. If one fails, the next ones do not start."""
    return Chain("back_up_cluster", galera.status(), galera.backup(keep_full=7), galera.test_restore())


def main(folder: str = "inventory") -> int:
    """Run the chain, and report its problems."""
    with nornir_stack.open(folder) as nr:
        report = back_up_cluster().run(nr, job="back_up_cluster")
        return report_problems(nr, "back_up_cluster", report, commands=[f"nornir-stack report {report.run}"])


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
