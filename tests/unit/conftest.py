"""Fixtures for all unit tests. Tests do not share secrets and do not write to this machine's state folder."""

from __future__ import annotations

import re
from contextlib import ExitStack, closing
from tempfile import mkdtemp
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.connections.plugins import register_connections
from tests import ROOT
from tests.unit.dask_in_process import SITE, SharingRunner, cluster_in_process
from tests.unit.fleets import fleet
from tests.unit.scripted import scripting

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from nornir.core import Nornir

    from tests.unit.scripted import Script

USER_SETTINGS = ("XDG_STATE_HOME", "NORNIR_STACK_INVENTORY", "SSH_AUTH_SOCK", "FORCE_COLOR", "NO_COLOR")


@pytest.fixture(autouse=True)
def _secrets_of_its_own(monkeypatch: pytest.MonkeyPatch) -> None:
    """Start each test without revealed secrets. A process redacts all secrets that it has revealed."""
    monkeypatch.setattr("nornir_stack.redaction.masking._revealed", set())
    monkeypatch.setattr("nornir_stack.redaction.masking._parts", set())
    monkeypatch.setattr("nornir_stack.redaction.masking._words", set())
    monkeypatch.setattr("nornir_stack.redaction.reveals._by_host", {})


@pytest.fixture(autouse=True)
def _clusters_of_its_own(monkeypatch: pytest.MonkeyPatch) -> None:
    """Start each test without the clusters that other tests and their modules have created."""
    monkeypatch.setattr("nornir_stack.selection.peers._clusters", {})


@pytest.fixture(autouse=True)
def _own_machine(monkeypatch: pytest.MonkeyPatch, tmp_path_factory: pytest.TempPathFactory) -> None:
    """Give each test its own home, host lock and records of files, and hide the settings of the user who runs it."""
    machines = tmp_path_factory.getbasetemp() / "machines"  # mktemp would list the folders of all earlier tests
    machines.mkdir(exist_ok=True)
    home = mkdtemp(dir=machines)
    monkeypatch.setenv("HOME", home)
    monkeypatch.setattr("nornir_stack.execution.locks.HOST_LOCK", f"{home}/lock")
    monkeypatch.setattr("nornir_stack.remote_files.shell.file_commands.HOST_FOLDER", mkdtemp(dir=machines))
    monkeypatch.setattr("nornir_stack.node.login_checks.UNIT_FOLDER", f"{home}/units")
    monkeypatch.setenv("NORNIR_STACK_LOCKS", f"{home}-locks")
    for name in USER_SETTINGS:
        monkeypatch.delenv(name, raising=False)


@pytest.fixture
def nr(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Nornir]:
    """Open an inventory with one host, `one`, which is this machine."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    register_connections()
    nr = fleet({"db": ["one"]}, {"one": {"connection": "local"}})
    yield nr
    nr.close_connections()


@pytest.fixture
def scripted(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Script]:
    """Return a function that makes the hosts of an inventory answer from a script. See scripted.py."""
    monkeypatch.setenv("XDG_STATE_HOME", str(tmp_path / "state"))
    register_connections()
    with ExitStack() as stack:
        yield lambda nr: stack.enter_context(scripting(nr))


@pytest.fixture(scope="session")
def all_options(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """Write the inventory of `nornir-stack init` with all its options: lines such as `#port: 22` without the #."""
    folder = tmp_path_factory.mktemp("all-options")
    for file in (ROOT / "nornir_stack/cli/init/templates").glob("*.yaml"):
        (folder / file.name).write_text(re.sub(r"^( *)#(?! \S|$)", r"\1", file.read_text(), flags=re.MULTILINE))
    return folder


@pytest.fixture(scope="module")
def dask_settings(tmp_path_factory: pytest.TempPathFactory) -> Iterator[dict[str, Any]]:
    with cluster_in_process(tmp_path_factory.mktemp("dask")) as settings:
        yield settings


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "both_runners" in metafunc.fixturenames and metafunc.config.getoption("campaign"):
        metafunc.parametrize("both_runners", ["threads", pytest.param("dask", marks=pytest.mark.campaign)], indirect=True)


@pytest.fixture
def both_runners(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """With --campaign, run a test twice. The second time, all tasks and locks of chains and surveys pass a Dask worker."""
    if getattr(request, "param", "") != "dask":
        yield
        return
    with closing(SharingRunner(**request.getfixturevalue("dask_settings"))) as runner:
        monkeypatch.setattr("nornir_stack.execution.local_or_worker.THIS_MACHINE", runner)
        monkeypatch.setattr("nornir_stack.execution.dask.runner._site_of", lambda _: SITE)
        monkeypatch.setattr("nornir_stack.execution.dask.find_workers.CONNECT_SECONDS", 120)
        yield
