"""A history of runs, for the tests and the screenshots of pages."""

import time
from dataclasses import replace

from nornir_stack.reports.report import Report
from nornir_stack.results.report_data import HostReport, StageReport, TaskReport
from nornir_stack.results.status import Status, worst_status

_START = time.mktime((2026, 1, 1, 3, 0, 0, 0, 0, -1))  # local time, as in the pages
_DAY = 86_400.0
NO_SPACE = "the error log has 'No space left on device'. Free space in /var/lib/mysql."
_CONFIG = "--- /etc/mysql/my.cnf\n+++ /etc/mysql/my.cnf\n@@ -4,3 +4,25 @@\n [mysqld]\n-max_connections = 200"
_LONG_DIFF = _CONFIG + "\n+max_connections = 500" + "".join(f"\n+# reason {number}" for number in range(20))


def task(name: str, at: float, duration: float, *, error: str = "", change: str = "", diff: str = "") -> TaskReport:
    """Return the report of a task. `at` is in seconds since the epoch."""
    status = Status.FAILED if error else Status.CHANGED if change else Status.OK
    changes = (change,) if change else ()
    return TaskReport(name, status, bool(change), diff, error=error, changes=changes, started=at, duration=duration)


def stage(name: str, tasks: dict[str, TaskReport | str]) -> StageReport:
    """Return the report of a stage. A host with a text instead of a task was not reached, for this reason."""
    hosts = tuple(
        HostReport(host, Status.NOT_REACHED, one) if isinstance(one, str) else HostReport(host, one.status, tasks=(one,))
        for host, one in tasks.items()
    )
    done = [one for one in tasks.values() if isinstance(one, TaskReport)]
    start = min((one.started for one in done), default=0.0)
    length = max((one.started + one.duration for one in done), default=0.0) - start
    return StageReport(name, "stage", worst_status(host.status for host in hosts), hosts, started=start, duration=length)


def rolling_restart(day: int, *, full_disk: bool) -> Report:
    """Return the report of a rolling restart. It fails on db2 if the disk is full."""
    at = _START + day * _DAY
    change = "write /etc/mysql/my.cnf"
    error = NO_SPACE if full_disk else ""
    restart = "systemctl restart mariadb"
    last = "db2 failed." if full_disk else task("restart", at + 18, 5, change=restart)
    stages = (
        stage("packages", {f"db{n}": task("packages", at, 2.0 + n) for n in (1, 2, 3)}),
        stage("configure", {f"db{n}": task("configure", at + 5, 1 + n / 2, change=change, diff=_LONG_DIFF) for n in (1, 2, 3)}),
        stage(
            "restart members",
            {
                "db3": task("restart", at + 8, 5, change=restart),
                "db2": task("restart", at + 13, 5, change=restart, error=error),
                "db1": last,
            },
        ),
        stage("load balancer", {"lb1": "restart members failed." if full_disk else task("undrain", at + 23, 1)}),
    )
    command = "nornir-stack run galera.rolling_restart"
    return Report(
        "galera.rolling_restart", f"2026010{day + 1}-restart", stages=stages, started=at, duration=24, command=command
    )


def nightly_check(day: int, *, lost: str = "") -> Report:
    """Return the report of a dry run. The host `lost` is unreachable."""
    at = _START + day * _DAY + 3600
    tasks = {f"app{n}": task("packages", at, 1) for n in (1, 2, 3)}
    if lost:
        error = f"{lost}: no answer on port 22 in 10 s. Check the host and its network."
        tasks[lost] = replace(tasks[lost], status=Status.UNREACHABLE, error=error)
    return Report("site.check", f"2026010{day + 1}-check-dry", True, (stage("packages", dict(tasks)),), started=at, duration=1)


def history() -> list[Report]:
    """Return all runs, the oldest first. db2 failed twice and works again. app3 is lost since the last two nights."""
    return [
        nightly_check(0),
        rolling_restart(1, full_disk=True),
        nightly_check(1),
        rolling_restart(2, full_disk=True),
        nightly_check(2, lost="app3"),
        rolling_restart(3, full_disk=False),
        nightly_check(3, lost="app3"),
    ]
