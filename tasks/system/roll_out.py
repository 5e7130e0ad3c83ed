"""Change the version of an application, and go back if it is not healthy."""

from dataclasses import dataclass

from nornir.core.task import Task

from nornir_stack import (
    Command,
    CommandError,
    Duration,
    Node,
    RefusedError,
    Result,
    RolledBackError,
    TimedOutError,
    continues_dry_run,
    interrupts_host,
    observe,
    sh,
)
from nornir_stack.tasks.system.software.packages import check_request, get_package_manager, packages
from nornir_stack.tasks.system.software.transaction import PackageState
from nornir_stack.tasks.system.systemd.restart_if_stale import read_times, started_before_change
from nornir_stack.tasks.system.systemd.services import SETTLE_SECONDS, check_min_uptime, read_unit, restart_unit, wait_for_start
from nornir_stack.tasks.system.wait_for import Endpoint, check_endpoint, wait_for

# While a rollout is unfinished, a file with the name of the package has the version to go back to. A boot starts the service anyway.
_UNFINISHED = "/run/nornir-stack-rollouts"
_FAILURES = (CommandError, RefusedError, TimedOutError)


@dataclass(frozen=True, kw_only=True)
class Rollout:
    """The version of a package before a rollout, and after it. `restarted` says whether its service had to restart."""

    before: str
    version: str
    restarted: bool


@continues_dry_run
@interrupts_host
def roll_out(
    task: Task,
    *,
    package: str,
    version: str,
    unit: str,
    url: str = "",
    port: int | None = None,
    timeout: Duration = 60,
    min_uptime: Duration = 10,
) -> Result[Rollout]:
    """Give an installed package another version, restart its service, and wait until it is healthy.

    Hosts that share a group do so one after the other. A host that is not healthy goes back to its old version, and the remaining
    hosts stay as they are. After an interruption, the next run restarts and checks the service, and can still go back.
    If the version is installed already, the service restarts only if it is stopped, or has started before the installation.

    Args:
        package: The package. Its repository must also have the old version.
        version: The new version.
        unit: The service.
        url: Healthy means that it answers the host with the status 200, as for `system.wait_for`.
        port: Instead of a URL: healthy means that this port is open.
        timeout: Seconds to wait for that.
        min_uptime: Seconds for which the service must then stay up. Afterwards it must still be healthy.
    """
    check_request([f"{package}={version}"], (), (), ())
    check_endpoint(port=port, url=url, timeout=timeout)
    check_min_uptime(min_uptime)
    node = Node(task)
    service = _Service(node, unit=unit, url=url, port=port, timeout=timeout, min_uptime=min_uptime)
    current = _read_package(node, package)
    installed = current.packages[package].version
    unfinished = node.read_file(f"{_UNFINISHED}/{package}")
    before = unfinished or installed
    has_version = get_package_manager(node).is_version(installed, version)
    if has_version and not unfinished:
        service.ensure_current(package)
        return node.result(Rollout(before=before, version=version, restarted=bool(node.gate.changes)))
    if package in current.held and not has_version:
        raise RefusedError(
            f"{node.name}: {package} is held at {installed}. Run system.packages released={package}, then repeat the rollout."
        )

    _change_version(node, service, package, version=version, before=before, is_resumed=bool(unfinished))
    return node.result(Rollout(before=before, version=version, restarted=True))


def _change_version(node: Node, service: _Service, package: str, *, version: str, before: str, is_resumed: bool) -> None:
    """Install a version, and go back to `before` unless the service is healthy with it."""
    note = f"{_UNFINISHED}/{package}"

    def run(wanted: str) -> None:
        packages(node.task, present=[f"{package}={wanted}"])
        service.restart()

    def begin() -> None:
        if not is_resumed:
            _keep_note(node, sh('mkdir -p -- "${1%/*}" && printf %s "$2" >"$1"', note, before, label="note the rollout"))

    def finish() -> None:
        _keep_note(node, sh('rm -f -- "$1"', note, label="forget the rollout"))

    try:
        with node.gate.before_first_change(begin):
            run(version)
    except _FAILURES as error:
        if node.dry_run:
            raise
        if not is_resumed and _read_package(node, package).packages[package].version == before:
            finish()
            raise
        try:
            run(before)
        except _FAILURES as second:
            raise RefusedError(f"{error}\n{node.name}: going back to {package} {before} failed too. {second}") from error
        finish()
        raise RolledBackError(f"{node.name}: went back to {package} {before}, because {version} failed. {error}") from error
    finish()


@dataclass(frozen=True)
class _Service:
    """The service of a rollout, and what makes it healthy."""

    node: Node
    unit: str
    url: str
    port: int | None
    timeout: float
    min_uptime: float

    def ensure_current(self, package: str) -> None:
        """Require a healthy service that runs with the installed files of a package. Restart it if it is stopped or older."""
        node = self.node
        state = read_unit(node, self.unit, seconds=SETTLE_SECONDS)
        installed_at = node.read(get_package_manager(node).install_time_command(package)).stdout
        if not state.running or started_before_change(read_times(node, self.unit, ()) + installed_at):
            self.restart()
            return
        endpoint = self._wait()
        may_be_repaired = node.gate.follows_unknown_change or node.would_change("/")
        if not (endpoint.is_ready or may_be_repaired):  # only in a dry run
            raise RefusedError(f"{node.name}: {endpoint.target} is not ready ({endpoint.problem}). Check {self.unit}.")
        if state.restarts:  # it may be up only between two crashes
            self._require_lasting_health()

    def restart(self) -> None:
        """Restart the service, and require that it becomes healthy and stays so."""
        with self.node.gate.apart():
            restart_unit(self.node.task, unit=self.unit)
        self._wait()
        self._require_lasting_health()

    def _require_lasting_health(self) -> None:
        if not self.node.dry_run:
            wait_for_start(self.node, self.unit, self.min_uptime)
            self._wait()

    def _wait(self) -> Endpoint:
        return wait_for(self.node.task, url=self.url, port=self.port, timeout=self.timeout).value


def _keep_note(node: Node, command: Command) -> None:
    """Write or remove the note. It is not a change that a plan or a report shows."""
    if not node.dry_run:
        node.connection.run(command, timeout=SETTLE_SECONDS).check()


def _read_package(node: Node, package: str) -> PackageState:
    manager = get_package_manager(node)
    current = manager.parse_query(observe(node, manager.query_command([package])).stdout)
    if package not in current.packages:
        raise RefusedError(f"{node.name}: {package} is not installed. Install its first version with system.packages.")
    return current
