"""Run Tempest on this machine."""

import json
import os
import shutil
import socket
import subprocess
import sys
from collections.abc import Mapping, Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Literal
from urllib.parse import urlsplit

from nornir_stack.connections.client import Client
from nornir_stack.connections.jump_hosts import RoutedDefaults
from nornir_stack.errors import NornirStackError, RefusedError
from nornir_stack.paths import state_folder
from nornir_stack.stored_formats import StoredFormat
lazy from nornir_stack.node import Node
lazy from nornir_stack.secret import Secret

# -I: otherwise Python would import this module instead of the package tempest.
_WORKER = (sys.executable, "-I", str(Path(__file__).with_name("tempest_worker.py")))
_WORKERS = 3  # More help little, because the APIs of a small cloud have few processes.
_STOP_SECONDS = 120.0
_CONNECT_SECONDS = 10.0
_PAUSE = 0.5
_EARLIER = "earlier-identities.json"  # exists from the start of a run until it is cleaned up
_FORMAT = StoredFormat("the list of projects and users", version=2)  # format 1 is a plain list


@dataclass(frozen=True)
class TempestOutcome:
    """The result of one of Tempest's tests. `reason` says why it failed or was skipped."""

    test: str
    status: Literal["passed", "failed", "skipped"]
    reason: str = ""

    @property
    def name(self) -> str:
        """The class and the name of the test."""
        return ".".join(self.test.partition("[")[0].split(".")[-2:])


class TempestClient(Client[None]):
    """Tempest, with a folder for the configuration, the logs and the outcomes of the last run against a cloud."""

    modules = ("tempest",)
    install_hint = (
        "Tempest is not installed. Run scripts/install openstack tempest in the checkout, or in a virtual environment"
        " pip install 'nornir-stack[openstack,tempest]'."
    )

    def __init__(self, node: Node) -> None:
        super().__init__(node)
        self.folder = state_folder() / "verify" / node.name
        defaults = self._host.defaults
        self._names = dict(defaults.names) if isinstance(defaults, RoutedDefaults) else {}

    def require_reachable(self, url: str) -> None:
        """Raise RefusedError if Tempest could not connect to a URL."""
        parts = urlsplit(url)
        target = (self._names.get(parts.hostname or "", parts.hostname), parts.port or socket.getservbyname(parts.scheme))
        try:
            socket.create_connection(target, _CONNECT_SECONDS).close()
        except OSError as error:
            raise RefusedError(
                f"This machine does not reach {url}: {error}. Tempest cannot use a jump host. Run this command where the users of"
                " the cloud are."
            ) from None

    def list_tests(self) -> list[str]:
        """Return the IDs of all tests."""
        done = subprocess.run([*_WORKER, "list"], env=_environment(), capture_output=True, text=True, check=False)
        if done.returncode:
            reason = done.stderr.strip().rpartition("\n")[2]
            raise NornirStackError(f"Tempest cannot load its tests: {reason}. Install it again.")
        return list(json.loads(done.stdout.splitlines()[-1]))

    def configure(self, files: Mapping[str, str], identities: Sequence[str]) -> None:
        """Replace the folder of the last run by one with these files. `identities` are the cloud's projects and users."""
        files = {**files, _EARLIER: _FORMAT.format_json({"identities": list(identities)})}

        def write() -> None:
            try:
                if self.folder.exists():
                    shutil.rmtree(self.folder)
                self.folder.mkdir(mode=0o700, parents=True)
                for name, text in files.items():
                    (self.folder / name).write_text(text)
            except OSError as error:
                raise NornirStackError(f"Cannot write {self.folder} on this machine: {error.strerror}.") from None

        self._gate.change(f"write Tempest's configuration to {self.folder} on this machine", write, idempotent=True)

    def read_earlier_identities(self) -> set[str] | None:
        """Return the IDs of the projects and users before the last run, or None if that run was cleaned up."""
        file = self.folder / _EARLIER
        return parse_identities(file.read_text(), where=str(file)) if file.exists() else None

    def forget_earlier_identities(self) -> None:
        """Note that the last run was cleaned up. Later projects of Tempest belong to the runs of others."""
        file = self.folder / _EARLIER
        if file.exists():
            self._gate.change("note that Tempest has left nothing", file.unlink)

    def run(self, service: str, tests: Sequence[str], password: Secret) -> None:
        """Run tests, and store their outcomes. Raise NornirStackError if Tempest itself fails."""
        description = f"run {len(tests)} tests of {service}"
        self._gate.change(description, lambda: self._run(description, self.folder / service, tests, password))

    def read_outcomes(self, service: str) -> list[TempestOutcome]:
        """Return the outcomes of the last run."""
        outcomes = []
        for file in sorted((self.folder / service).glob("*.jsonl")):
            outcomes += [TempestOutcome(**json.loads(line)) for line in file.read_text().splitlines()]
        return outcomes

    def _run(self, description: str, folder: Path, tests: Sequence[str], password: Secret) -> None:
        plan = folder / "taken" / "plan.json"
        plan.parent.mkdir(parents=True)
        plan.write_text(json.dumps({"tests": list(tests), "names": self._names}))
        # oslo.config reads options from the environment too, so no file has the password. It expands `$`.
        login = {"OS_AUTH__ADMIN_PASSWORD": password.reveal().replace("$", "$$")}
        environment = {**_environment(), "TEMPEST_CONFIG_DIR": str(self.folder), **login}
        with ExitStack() as stack:
            log = stack.enter_context((self.folder / "failures.log").open("a"))
            workers: list[subprocess.Popen[bytes]] = []
            stack.callback(_stop, workers)
            for number in range(_WORKERS):
                argv = [*_WORKER, "run", str(plan), str(folder / f"{number}.jsonl")]
                # In its own session a worker does not get Ctrl-C, which would end it before it has removed its resources.
                worker = subprocess.Popen(
                    argv, env=environment, cwd=folder, stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
                )
                workers.append(worker)
            while any(worker.poll() is None for worker in workers):
                self._gate.check(description)
                self._gate.wait(_PAUSE, description)
        if any(worker.returncode for worker in workers):
            raise NornirStackError(f"Tempest ended with an error. Read {self.folder}/failures.log.")


def _environment() -> dict[str, str]:
    """Return the variables of this process, without those that would override Tempest's configuration."""
    return {name: value for name, value in os.environ.items() if not name.startswith(("OS_", "TEMPEST_"))}


def _stop(workers: Sequence[subprocess.Popen[bytes]]) -> None:
    for worker in workers:
        worker.terminate()
    for worker in workers:
        try:
            worker.wait(_STOP_SECONDS)
        except subprocess.TimeoutExpired:
            worker.kill()
            worker.wait()


def parse_identities(text: str, *, where: str) -> set[str]:
    """Return the IDs in the file that `configure` has written."""
    return set(json.loads(text) if text.startswith("[") else _FORMAT.parse_json(text, where=where)["identities"])
