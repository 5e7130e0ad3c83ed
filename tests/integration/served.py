"""A cluster whose clients write through the load balancer lb1."""

from __future__ import annotations

import re
from contextlib import contextmanager
from typing import TYPE_CHECKING

from nornir_stack.lab.host_system import wait_for
from tests.integration.bank import TABLES
from tests.integration.cluster_lab import inside, measured
from tests.integration.life import Life

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.integration.bank import Bank

_PORT = 3307
FORGET_WRITER = "echo clear table writes | socat - /run/haproxy/admin.sock"  # the first member then takes the writes again


class Served(Life):
    """A cluster and a load balancer with a single-writer listener."""

    def write(self, *, galera: str = "", known_hosts: str = "") -> None:
        super().write(galera=galera, known_hosts=known_hosts)
        with (self.folder / "hosts.yaml").open("a") as hosts:
            hosts.write(f"lb1:\n  hostname: {self.address('lb1')}\n  groups: [loadbalancer]\n")
        with (self.folder / "groups.yaml").open("a") as groups:
            groups.write(
                f"loadbalancer:\n  data:\n    loadbalancer:\n      virtual_address: {self.virtual}\n"
                f"      listeners: {{writes: {{port: {_PORT}, mode: single-writer}}}}\n"
            )

    @property
    def virtual(self) -> str:
        return str(self.lab.spec.network[20])

    def writing(self) -> Bank:
        """Return clients of the load balancer. Reset the tables first, because each bank counts its transfers from zero."""
        inside(self.lab, self.names[0], f'mariadb -e "{TABLES}"')
        return self.bank((self.virtual, _PORT))

    @contextmanager
    def under_load(self, what: str) -> Iterator[Bank]:
        """Let clients write before, in and after the context. Assert that all members have each acknowledged transfer."""
        with self.writing() as bank:
            wait_for_transfers(bank)
            yield bank
            wait_for_transfers(bank)
        self.audited(bank)
        measured(f"{what}: {len(bank.acked)} transfers, none lost, longest gap of a client {bank.longest_gap:.1f} s")

    def donor_of(self, name: str) -> str:
        """Return the member that sent the last state transfer to `name`."""
        log = inside(self.lab, name, "journalctl -o cat -u mariadb")
        return str(re.findall(rf"\({name}\) requested state transfer from '.*?'. Selected \S+ \((\w+)\)", log)[-1])


def wait_for_transfers(bank: Bank) -> None:
    """Wait until each client has ten more acknowledged transfers."""
    before = [(client, len(client.acked)) for client in bank.clients]
    wait_for(lambda: all(len(client.acked) >= count + 10 for client, count in before), 120, "10 transfers of each client")
