"""`site.deploy_cloud` tests the networks between three machines before it creates a VM."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

import nornir_stack
from nornir_stack import chain
from nornir_stack.cli.init.cloud_files import create_secrets, render
from nornir_stack.tasks.vm.hypervisor import cloud_machines
from nornir_stack.tasks.vm.settings import HYPERVISORS
from tests.unit.cli.clouds import THREE_MACHINES
from tests.unit.maintenance.models import note_task
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_stack import Run
    from tests.unit.scripted import Script


@chain("connect", hosts=HYPERVISORS)
def connect(run: Run) -> None:
    cloud_machines.connect_machines(run)


@pytest.mark.parametrize(("silent", "reason"), [("", ""), ("172.16.99.3", "host1 does not reach host3 through br-data")])
def test_each_machine_must_answer_the_others(
    tmp_path: Path, scripted: Script, monkeypatch: pytest.MonkeyPatch, *, silent: str, reason: str
) -> None:
    secrets = tmp_path / "secrets"
    files = render(THREE_MACHINES, folder=str(tmp_path), secrets=str(secrets), image="/i", public_key=create_secrets(secrets))
    for name, text in files.items():
        (tmp_path / name).write_text(text)
    monkeypatch.setattr(cloud_machines, "configure_links", note_task("links"))
    site = scripted(nornir_stack.open(tmp_path))
    for name in ("host1", "host2", "host3"):
        site[name].answer("read the network", "")
        site[name].answer(
            "ask who has addresses", lambda command: "\n".join(word for word in command.argv[5:] if word != silent)
        )
    report = site.run(connect())
    assert (report.ok, reason in reasons(report)) == (not reason, True)
    assert site.changes == ["host1: links", "host2: links", "host3: links"]
