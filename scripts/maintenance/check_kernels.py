#!/usr/bin/env python3
"""Report roles whose hosts run different kernels.

    check_kernels.py [INVENTORY]

It shows how to use a task of the library, and the settings of the inventory.
"""

import sys
from collections import defaultdict

import nornir_stack
from nornir_stack import join_words, report_problems, shell_hosts, survey
from nornir_stack.tasks import system


def main(folder: str = "inventory") -> int:
    """Report each difference once."""
    with nornir_stack.open(folder) as nr:
        kernels: dict[str, dict[str, list[str]]] = defaultdict(lambda: defaultdict(list))
        for host, found in survey(nr, system.facts, shell_hosts).items():
            for group in nr.inventory.hosts[host].groups:
                kernels[group.name][found.kernel].append(host)
        problems = [
            f"{role}: {kernel} on {join_words(hosts)}"
            for role, found_kernels in kernels.items()
            for kernel, hosts in found_kernels.items()
            if len(found_kernels) > 1
        ]
        return report_problems(nr, "kernels", problems)


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
