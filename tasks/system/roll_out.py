"""Change the version of an application, and go back if it is not healthy."""

from nornir.core.task import Task

from nornir_stack import (
    CommandError,
    Duration,
    Node,
    RefusedError,
    Result,
    RolledBackError,
    TimedOutError,
    continues_dry_run,
    interrupts_host,
)
from nornir_stack.tasks.system.facts import get_family
from nornir_stack.tasks.system.packages import MANAGERS, check_request, packages
from nornir_stack.tasks.system.services import restart_unit
from nornir_stack.tasks.system.wait_for import check_endpoint, wait_for

# While a rollout is unfinished, a file with the name of the package has the version to go back to. A boot starts the service anyway.
_UNFINISHED = "/run/nornir-stack-rollouts"
_FAILURES = (CommandError, RefusedError, TimedOutError)


@continues_dry_run
@interrupts_host
def roll_out(
    task: Task, *, package: str, version: str, unit: str, url: str = "", port: int | None = None, timeout: Duration = 60
) -> Result[str]:
    """Give an installed package another version, restart its service, and wait until it is healthy. Return the old version.

    Hosts that share a group do so one after the other. A host that is not healthy goes back to its old version, and the remaining
    hosts stay as they are. After an interruption, the next run restarts and checks the service, and can still go back.

    Args:
        package: The package. Its repository must also have the old version.
        version: The new version.
        unit: The service.
        url: Healthy means that it answers the host with the status 200, as for `system.wait_for`.
        port: Instead of a URL: healthy means that this port is open.
        timeout: Seconds to wait for that.
    """
    check_request([f"{package}={version}"], (), (), ())
    check_endpoint(port=port, url=url, timeout=timeout)
    node = Node(task)
    note = f"{_UNFINISHED}/{package}"
    installed = _read_version(node, package)
    unfinished = node.read_file(note)
    before = unfinished or installed

    def run(wanted: str) -> None:
        packages(task, present=[f"{package}={wanted}"])
        with node.gate.apart():
            restart_unit(task, unit=unit)
        wait_for(task, url=url, port=port, timeout=timeout)

    def finish() -> None:
        with node.gate.apart():
            node.remove_file(note)

    if not unfinished and MANAGERS[get_family(node).manager].is_version(installed, version):
        wait_for(task, url=url, port=port, timeout=timeout)
        return node.result(before)
    node.make_directory(_UNFINISHED)
    node.write_file(note, before)
    try:
        run(version)
    except _FAILURES as error:
        if not unfinished and _read_version(node, package) == before:
            finish()
            raise
        try:
            run(before)
        except _FAILURES as second:
            raise RefusedError(f"{error}\n{node.name}: going back to {package} {before} failed too. {second}") from error
        finish()
        raise RolledBackError(f"{node.name}: went back to {package} {before}, because {version} failed. {error}") from error
    finish()
    return node.result(before)


def _read_version(node: Node, package: str) -> str:
    manager = MANAGERS[get_family(node).manager]
    current = manager.parse_query(node.read(manager.query_command([package]), ignore_pending=True).stdout)
    if package not in current.packages:
        raise RefusedError(f"{node.name}: {package} is not installed. Install its first version with system.packages.")
    return current.packages[package].version
