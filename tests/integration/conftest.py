"""Lab hosts for tests. A module has its own labs and networks, which are deleted when the module ends."""

from __future__ import annotations

import fcntl
import itertools
import os
from collections import Counter
from contextlib import ExitStack, suppress
from ipaddress import ip_network
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any

import pytest
from nornir.core import Nornir
from nornir.core.configuration import Config, LoggingConfig
from nornir.core.inventory import ConnectionOptions, Group, Groups, Host, Hosts, Inventory, ParentGroups

from nornir_stack.connections.jump_hosts import RoutedDefaults
from nornir_stack.connections.plugins import register_connections
from nornir_stack.execution.history import list_runs
from nornir_stack.execution.runner import StackRunner
from nornir_stack.lab import HostSpec, Lab, LabSpec, why_unsupported
from nornir_stack.lab.spec import MIRRORED_PACKAGES
from tests.integration import saved_labs
from tests.integration.cluster_lab import MEASURED
from tests.integration.killed import PARTS, Share
from tests.integration.shown_output import printed_by, shown_blocks, unprinted_lines

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator, Mapping

_NUMBERS = range(200, 250)  # the third number of a lab's network
_RESERVATIONS = Path("/run/lock/nornir-stack-tests")
_SLOW_SECONDS = 60  # files that take longer are listed at the end
_MADE: list[Nornir] = []  # of one module


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Print the measurements of passed tests, which pytest hides, and the slowest files."""
    passed = [(report.nodeid.rpartition("/")[2], report.capstdout) for report in terminalreporter.stats.get("passed", [])]
    figures = [
        f"{test}: {line.removeprefix(MEASURED)}"
        for test, told in passed
        for line in told.splitlines()
        if line.startswith(MEASURED)
    ]
    if figures:
        terminalreporter.write_sep("=", "measured")
        terminalreporter.write_line("\n".join(figures))
    seconds: Counter[str] = Counter()
    for report in itertools.chain(*terminalreporter.stats.values()):
        if isinstance(report, pytest.TestReport):
            seconds[report.location[0]] += round(report.duration)
    if slow := [f"{number / 60:5.1f} min  {path}" for path, number in seconds.most_common() if number > _SLOW_SECONDS]:
        terminalreporter.write_sep("=", "slow files")
        terminalreporter.write_line("\n".join(slow))


@pytest.fixture(scope="session", autouse=True)
def state_folder() -> Iterator[Path]:
    """Store runs, keys and disks of hosts apart from the user's own.

    Pytest's temporary folders are unsuitable: pytest deletes them with their mounts.
    """
    if reason := why_unsupported():
        pytest.fail(reason, pytrace=False)
    with TemporaryDirectory(prefix="nornir-stack-tests-", dir="/var/tmp") as folder, pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_STATE_HOME", folder)
        patch.setenv("NORNIR_STACK_LOCKS", f"{folder}/locks")
        yield Path(folder)


@pytest.fixture(scope="session")
def compared_runs() -> set[str]:
    """The runs whose output was compared with the documentation."""
    return set()


@pytest.fixture(autouse=True)
def shown_output(request: pytest.FixtureRequest, state_folder: Path, compared_runs: set[str]) -> Iterator[None]:
    """Compare the outputs in the documentation with what the test's runs print.

    The runs of a module's fixtures belong to the first test that uses them. If NORNIR_STACK_TEST_OUTPUT names a folder, save the
    output there.
    """
    del state_folder
    yield
    runs = [run for run in list_runs() if run not in compared_runs]
    compared_runs.update(runs)
    blocks, folder = shown_blocks().get(request.node.nodeid.partition("[")[0], []), os.environ.get("NORNIR_STACK_TEST_OUTPUT")
    if blocks or folder:
        printed = printed_by(runs)
        if folder and printed:
            (Path(folder) / f"{request.node.path.stem}.{request.node.name.replace('/', '_')}.txt").write_text(
                printed, encoding="utf-8"
            )
        assert [line for block in blocks for line in unprinted_lines(block, printed)] == []


@pytest.fixture(scope="module", autouse=True)
def ended() -> Iterator[None]:
    """Close the connections that tests left open when their module ends, not when Python collects garbage."""
    yield
    while _MADE:
        for host in _MADE.pop().inventory.hosts.values():
            host.close_connections()


def reserve_number(reservations: ExitStack, numbers: Iterable[int] = _NUMBERS) -> int:
    """Return the number of a free network. Other workers and other runs on this machine do not get it until the stack closes."""
    _RESERVATIONS.mkdir(parents=True, exist_ok=True)
    for number in numbers:
        with ExitStack() as attempt, suppress(BlockingIOError):
            fcntl.flock(attempt.enter_context((_RESERVATIONS / str(number)).open("w")), fcntl.LOCK_EX | fcntl.LOCK_NB)
            if not Path(f"/sys/class/net/ns-t{number}").exists():  # a run that was killed leaves its lab
                reservations.enter_context(attempt.pop_all())
                return number
    pytest.fail("All networks for tests are in use. Remove the bridges ns-t* that earlier runs left.")


@pytest.fixture(params=range(PARTS), ids=lambda part: f"part {part + 1} of {PARTS}")
def share(request: pytest.FixtureRequest, campaign: bool) -> Share:
    return Share(request.param, PARTS, is_sample=not campaign)


@pytest.fixture(scope="module")
def boot(state_folder: Path, pytestconfig: pytest.Config) -> Iterator[Callable[..., Lab]]:
    """Return a function that starts a lab: `boot("db1", "db2", image="db", disk_mib=0)`. Delete the labs when the module ends.

    `image` and `suite` apply to all hosts, or map host names to values. `nics` maps a host to its additional NICs, and each NIC
    to its network segment. `offered` lists the packages that hosts can install. `saved` is a name in `saved_labs.NUMBERS`.
    """
    del state_folder  # must be set before a lab is created
    default_suite = pytestconfig.getoption("suite")
    cleanup = ExitStack()

    def make(
        *names: str,
        image: str | Mapping[str, str] = "base",
        disk_mib: int = 0,
        suite: str | Mapping[str, str] = "",
        nics: Mapping[str, Mapping[str, str]] | None = None,
        offered: tuple[str, ...] = MIRRORED_PACKAGES,
        saved: str = "",
    ) -> Lab:
        number = reserve_number(cleanup, [saved_labs.NUMBERS[saved]] if saved else _NUMBERS)
        network = ip_network(f"10.77.{number}.0/24")
        images = dict.fromkeys(names, image) if isinstance(image, str) else {**dict.fromkeys(names, "base"), **image}
        suites = dict.fromkeys(names, suite) if isinstance(suite, str) else {**dict.fromkeys(names, ""), **suite}
        cards = {name: tuple((nics or {}).get(name, {}).items()) for name in names}
        nodes = tuple(
            HostSpec(name, f"10.77.{number}.{11 + i}/24", images[name], disk_mib, suites[name], cards[name])
            for i, name in enumerate(names)
        )
        lab = Lab(LabSpec(f"t{number}", network, nodes, suite=default_suite, mirror=offered))  # type: ignore[arg-type]
        cleanup.callback(lab.down)
        if saved:
            saved_labs.start(lab)
        else:
            lab.up()
        return lab

    with cleanup:
        yield make


def nornir(lab: Lab, roles: Mapping[str, list[str]], data: Mapping[str, Mapping[str, Any]] | None = None) -> Nornir:
    """Return a Nornir object with a lab's hosts by role. `data` maps roles and host names to data."""
    register_connections()
    extras = {"known_hosts": str(lab.spec.state / "known_hosts"), "client_keys": [str(lab.spec.state / "id_ed25519")]}
    data = data or {}
    defaults = RoutedDefaults(data=dict(data.get("defaults", {})))
    groups = Groups({role: Group(role, data=dict(data.get(role, {})), defaults=defaults) for role in roles})
    hosts = defaults.hosts = Hosts()
    for role, names in roles.items():
        for name in names:
            address = lab.spec.host(name).address.partition("/")[0]
            host = hosts.setdefault(
                name,
                Host(
                    name,
                    hostname=address,
                    username="root",
                    defaults=defaults,
                    groups=ParentGroups(),
                    data=dict(data.get(name, {})),
                    connection_options={"ssh": ConnectionOptions(None, None, None, None, None, extras)},
                ),
            )
            host.groups.append(groups[role])
    config = Config(logging=LoggingConfig(enabled=False))
    nr = Nornir(Inventory(hosts, groups, defaults), config, runner=StackRunner(20))
    _MADE.append(nr)
    return nr
