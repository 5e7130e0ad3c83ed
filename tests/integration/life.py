"""A running cluster for tests of failures. Each test starts with a complete cluster."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from dataclasses import dataclass
from typing import TYPE_CHECKING

import pymysql

from nornir_stack.inventory import load
from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks.galera.recover import recover
from tests.integration.bank import ACCOUNTS, START, TABLES, Bank, audit
from tests.integration.cluster_lab import DATADIR, PASSWORD, WAIT_SECONDS, Cluster, inside

if TYPE_CHECKING:
    from collections.abc import Sequence

    from nornir_stack.chains.chain import Chain
    from nornir_stack.reports.report import Report

WIPE = f"find {DATADIR} -mindepth 1 -delete"
FLAG = f"sed -i 's/^safe_to_bootstrap:.*/safe_to_bootstrap: 1/' {DATADIR}/grastate.dat"
EMPTY_VIEW = f": >{DATADIR}/gvwstate.dat"
KILL = """
systemctl mask --runtime --quiet mariadb
pkill -KILL mariadbd
systemctl stop mariadb
systemctl unmask --runtime --quiet mariadb
"""


@dataclass
class Life(Cluster):
    """A cluster, and the failures that tests cause. Its units are disabled, so that members stay down after a reboot."""

    def run(self, chain: Chain, *, dry_run: bool = False) -> Report:
        nr = load(self.folder).nornir()
        try:
            return chain.run(nr, dry_run=dry_run, wait=WAIT_SECONDS)
        finally:
            nr.close_connections()

    def whole(self) -> None:
        """Make the cluster complete, whatever an earlier test left. No server starts at boot."""
        for name in self.names:
            if self.lab.container(name).init:
                self.lab.resume(name)
        self.lab.reconnect()
        for name in self.names:
            self.lab.start(name)
        report = self.run(recover())
        if not report.ok:
            self.lab.reset(*self.names)
            report = self.form()
        assert report.ok, explained(report)
        self.everywhere("SYSTEMCTL_SKIP_SYSV=1 systemctl disable --quiet --no-reload mariadb")
        inside(self.lab, self.names[0], f'mariadb -e "{TABLES}"')

    def everywhere(self, script: str, names: Sequence[str] = ()) -> None:
        """Run a script on all members in parallel, or only on `names`."""
        with ThreadPoolExecutor(len(self.names)) as pool:
            list(pool.map(lambda name: inside(self.lab, name, script), names or self.names))

    def stopped(self, *names: str) -> None:
        """Stop the servers one after the other. The members that stay lose quorum if two leave at the same time."""
        for name in names:
            inside(self.lab, name, "systemctl stop mariadb")

    def killed(self, *names: str) -> None:
        """Kill the servers with SIGKILL at the same time. They stay down."""
        self.everywhere(KILL, names)

    def bank(self, *doors: tuple[str, int]) -> Bank:
        """Return clients that connect to the members in turn, or to other addresses."""
        return Bank(doors or [(self.address(name), 3306) for name in self.names])

    def audited(self, bank: Bank, names: Sequence[str] = ()) -> None:
        """Assert on each member that no acknowledged transfer is missing and that the sum of all accounts is unchanged."""
        for name in names or self.names:
            where = {"host": self.address(name), "user": "app", "password": PASSWORD, "database": "my_test_db"}
            with closing(pymysql.connect(**where)) as link:  # type: ignore[call-overload]
                transfers, total = audit(link)
            assert bank.acked - transfers == set(), f"{name} lost acknowledged transfers"
            assert total == ACCOUNTS * START

    def says(self, name: str, key: str) -> str | None:
        return self.seen()[name].get(key)

    def until_primary(self, name: str, status: str) -> None:
        wait_for(lambda: self.says(name, "wsrep_cluster_status") == status, 60, f"{name} {status}")


def explained(report: Report) -> str:
    """Return the error and the problems of a failed run."""
    stages = [f"{stage.name}: {stage.status} {'; '.join(stage.problems)}" for stage in report.stages if stage.status.is_failure]
    return "\n".join([report.error, *stages])


def refusal(report: Report) -> str:
    """Assert that a run refused and changed nothing. Return its problems."""
    assert report.exit_code == 1, "it was not refused"
    assert not report.changed
    return " ".join(problem for stage in report.stages for problem in stage.problems)


def well(report: Report) -> Report:
    """Assert that a run succeeded, and return its report."""
    assert report.ok, explained(report)
    return report


def recovered(cluster: Life) -> Report:
    """Recover the cluster and return the report.

    Assert that one complete cluster results, that two Primary components never exist, and that a second run changes nothing.
    """
    with cluster.watched() as watch:
        report = well(cluster.run(recover()))
    assert watch.splits == []
    cluster.uuid()
    assert well(cluster.run(recover())).changed == ()
    return report
