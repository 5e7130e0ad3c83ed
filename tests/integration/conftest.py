"""Lab hosts for tests. A module has its own labs and networks, which are deleted when the module ends."""

from __future__ import annotations

import itertools
import os
import random
import time
from collections import Counter
from ipaddress import ip_network
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any

import pytest
from nornir.core import Nornir
from nornir.core.configuration import Config, LoggingConfig
from nornir.core.inventory import ConnectionOptions, Defaults, Group, Groups, Host, Hosts, Inventory, ParentGroups
from nornir.plugins.runners import ThreadedRunner

from nornir_stack.connections.plugins import register_connections
from nornir_stack.execution.history import list_runs
from nornir_stack.lab import HostSpec, Lab, LabSpec, why_unsupported
from nornir_stack.lab.spec import MIRRORED_PACKAGES
from tests.conftest import SEED
from tests.integration.cluster_lab import MEASURED
from tests.integration.killed import shares
from tests.integration.shown_output import printed_by, shown_blocks, unprinted_lines

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator, Mapping

# The third number of a lab's network. Parallel workers (pytest-xdist) use different numbers.
_FIRST = 200 + 10 * int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
_NUMBERS = range(_FIRST, _FIRST + 10)
_SLOW_SECONDS = 60  # files that take longer are listed at the end
_MADE: list[Nornir] = []  # of one module
_NOT_RUN = "no hosts can be booted on this machine"
_LATE = "no time left (scripts/test --minutes)"
# Files that take several minutes. Workers get them first, so that none of them runs alone at the end. Not all files with
# emulated VMs are among the first ones, because each VM uses a whole processor.
_LONG = (
    "test_vm_deploy_debian",
    "test_openstack_deploy",
    "test_site_deploy_cloud_one_host",
    "test_system_with_own_kernel",
    "test_galera_recover",
    "test_galera_other_releases",
    "test_vm_create_on_lvm",
    "test_hosts_set_up_by_others",
    "test_demo",
    "test_loadbalancer_deploy_pair",
    "test_galera_deploy",
    "test_galera_rolling_restart",
    "test_galera_deploy_killed",
    "test_galera_recover_members",
    "test_galera_upgrade",
    "test_galera_backup",
    "test_galera_rolling_restart_killed",
    "test_ceilometer_compact_mongodb",
    "test_monitoring_deploy",
    "test_galera_enable_tls",
    "test_galera_recover_killed",
    "test_tutorial",
    "test_networking_deploy",
)
# Slow files take turns: a run of all tests has one file of each group, drawn by the seed. With --campaign it has all.
_TURNS = (
    (
        "test_vm_deploy_debian",
        "test_system_with_own_kernel",
        "test_galera_other_releases",
        "test_galera_upgrade",
        "test_galera_recover_members",
        "test_vm_create_on_lvm",
    ),
    (
        "test_loadbalancer_deploy_pair",
        "test_ceilometer_compact_mongodb",
        "test_networking_deploy",
        "test_monitoring_deploy",
        "test_tutorial",
        "test_galera_enable_tls",
        "test_galera_deploy_killed",
        "test_galera_recover_killed",
        "test_galera_rolling_restart_killed",
    ),
    (
        "test_system_packages_dnf",
        "test_swift_fix_endpoint",
        "test_networking_deploy_managers",
        "test_system_firewall",
        "test_lab",
        "test_vm_libvirt",
        "test_vm_deploy",
    ),
    (
        "test_galera_deploy_arbitrator",
        "test_maintenance_shutdown",
        "test_horizon_tune",
        "test_cli_bad_input",
        "test_vm_deploy_uplinks",
    ),
    ("test_galera_adopt", "test_apply_with_rollback", "test_system_data_disk", "test_networking_ovs_bridge"),
)
# A run of all tests has a fifth of the tests of these files, drawn by the seed. None of them needs another one.
_SAMPLED = ("test_galera_deploy", "test_galera_recover", "test_galera_rolling_restart", "test_galera_backup")


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Create one test for each part of a campaign if the test takes a `share`.

    `pytest -n 3 --campaign` runs the parts in parallel.
    """
    if "share" in metafunc.fixturenames:
        metafunc.parametrize("share", shares(campaign=metafunc.config.getoption("campaign")), ids=str)


@pytest.hookimpl(trylast=True)  # after `-k` and `-m`
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Mark all tests below this folder as tests on hosts. Skip them if this machine cannot boot hosts.

    `campaign("why")` marks a test that only runs with --campaign. `campaign` without a reason marks a test that runs a sample
    by default.
    """
    ours = [item for item in items if Path(__file__).parent in item.path.parents]
    items.sort(key=lambda item: _LONG.index(item.path.stem) if item.path.stem in _LONG else len(_LONG))
    reason = why_unsupported() if ours else None
    files = {item.path.stem for item in ours}
    draw = random.Random(config.stash[SEED])  # noqa: S311  a sample
    waiting = {file for group in _TURNS if files.issuperset(group) for file in draw.sample(group, len(group) - 1)}
    sampled = [[item for item in ours if item.path.stem == file] for file in _SAMPLED if files.issuperset(_SAMPLED)]
    waiting_tests = {item for tests in sampled for item in draw.sample(tests, len(tests) * 4 // 5)}
    for item in ours:
        item.add_marker(pytest.mark.hosts)
        if item.path.stem in waiting or item in waiting_tests:
            item.add_marker(pytest.mark.campaign("another slow test has its turn"))
        if reason:
            item.add_marker(pytest.mark.skip(reason=f"{_NOT_RUN}: {reason}"))
        for why in (mark.args[0] for mark in item.iter_markers("campaign") if mark.args):
            if not config.getoption("campaign"):
                item.add_marker(pytest.mark.skip(reason=f"{why}: only with --campaign"))


def pytest_runtest_setup() -> None:
    """Skip the remaining tests when the time is up (`scripts/test --minutes`). A run that is killed reports nothing."""
    end = os.environ.get("NORNIR_STACK_TESTS_END")
    if end and time.time() > float(end):
        pytest.skip(_LATE)


def pytest_sessionfinish(session: pytest.Session) -> None:
    """Fail a run that had no time for all tests."""
    reporter = session.config.pluginmanager.get_plugin("terminalreporter")  # workers have none
    if reporter and any(_LATE in str(report.longrepr) for report in reporter.stats.get("skipped", [])):
        session.exitstatus = pytest.ExitCode.TESTS_FAILED


def pytest_terminal_summary(terminalreporter: pytest.TerminalReporter) -> None:
    """Print the measurements of passed tests, which pytest hides, the slowest files, and in red which tests did not run."""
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
    reasons: dict[str, Counter[str]] = {}
    for report in terminalreporter.stats.get("skipped", []):
        reason = str(report.longrepr[2]).removeprefix("Skipped: ")
        if reason.endswith("only with --campaign"):
            continue  # The user did not ask for these tests. All others should have run.
        reasons.setdefault(reason, Counter())[report.nodeid.partition("::")[0]] += 1
    for reason, files in reasons.items():
        terminalreporter.write_sep("!", f"NOT RUN: {files.total()} tests on real nodes", red=True, bold=True)
        terminalreporter.write_line(reason, red=True, bold=True)
        terminalreporter.write_line(", ".join(f"{path} ({count})" for path, count in files.items()), red=True)


@pytest.fixture(scope="session", autouse=True)
def state_folder() -> Iterator[Path]:
    """Store runs, keys and disks of hosts apart from the user's own.

    Pytest's temporary folders are unsuitable: pytest deletes them with their mounts.
    """
    with TemporaryDirectory(prefix="nornir-stack-tests-", dir="/var/tmp") as folder, pytest.MonkeyPatch.context() as patch:
        patch.setenv("XDG_STATE_HOME", folder)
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


@pytest.fixture(scope="module")
def boot(state_folder: Path) -> Iterator[Callable[..., Lab]]:
    """Return a function that starts a lab: `boot("db1", "db2", image="db", disk_mib=0)`. Delete the labs when the module ends.

    `image` and `suite` apply to all hosts, or map host names to values. `nics` maps a host to its additional NICs, and each NIC
    to its network segment. `offered` lists the packages that hosts can install.
    """
    del state_folder  # must be set before a lab is created
    labs: list[Lab] = []

    def make(
        *names: str,
        image: str | Mapping[str, str] = "base",
        disk_mib: int = 0,
        suite: str | Mapping[str, str] = "",
        nics: Mapping[str, Mapping[str, str]] | None = None,
        offered: tuple[str, ...] = MIRRORED_PACKAGES,
    ) -> Lab:
        number = next(n for n in _NUMBERS if not Path(f"/sys/class/net/ns-t{n}").exists())
        network = ip_network(f"10.77.{number}.0/24")
        images = dict.fromkeys(names, image) if isinstance(image, str) else {**dict.fromkeys(names, "base"), **image}
        suites = dict.fromkeys(names, suite) if isinstance(suite, str) else {**dict.fromkeys(names, ""), **suite}
        cards = {name: tuple((nics or {}).get(name, {}).items()) for name in names}
        nodes = tuple(
            HostSpec(name, f"10.77.{number}.{11 + i}/24", images[name], disk_mib, suites[name], cards[name])
            for i, name in enumerate(names)
        )
        lab = Lab(LabSpec(f"t{number}", network, nodes, mirror=offered))  # type: ignore[arg-type]
        labs.append(lab)
        lab.up()
        return lab

    yield make
    for lab in labs:
        lab.down()


def nornir(lab: Lab, roles: Mapping[str, list[str]], data: Mapping[str, Mapping[str, Any]] | None = None) -> Nornir:
    """Return a Nornir object with a lab's hosts by role. `data` maps roles and host names to data."""
    register_connections()
    extras = {"known_hosts": str(lab.spec.state / "known_hosts"), "client_keys": [str(lab.spec.state / "id_ed25519")]}
    data = data or {}
    defaults = Defaults(data=dict(data.get("defaults", {})))
    groups = Groups({role: Group(role, data=dict(data.get(role, {})), defaults=defaults) for role in roles})
    hosts = Hosts()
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
    nr = Nornir(Inventory(hosts, groups, defaults), config, runner=ThreadedRunner(20))
    _MADE.append(nr)
    return nr
