"""The settings of the backups, and the health check that watches them."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack.cli.main import main
from nornir_stack.inventory import load
from nornir_stack.inventory.schedule_settings import ScheduleData
from nornir_stack.scheduler.jobs_and_times import fitting_jobs
from nornir_stack.tasks.maintenance.health.check_definition import Context, Readings
from nornir_stack.tasks.maintenance.health.checks.cloud_backup import cloud_backup_problems, parse_last_backup
from nornir_stack.tasks.maintenance.health.trends import DAY
from nornir_stack.tasks.maintenance.settings import Care
from nornir_stack.tasks.site.backups.store import get_store
from tests.unit.cli.clouds import init_cloud

if TYPE_CHECKING:
    from pathlib import Path

BUCKET = "{url: 'https://s3.example.org', name: backups, access_key: key, secret_key: !secret 'env:HOME'}"


@pytest.mark.parametrize(
    ("settings", "problem"),
    [
        ("host: hots1", "unknown host 'hots1'. Did you mean 'host1'?"),
        ("host: instance1", "instance1 is a part of the cloud that it would save"),
        (f"host: host1, bucket: {BUCKET}", "the backups have one store"),
    ],
)
def test_a_wrong_store(tmp_path: Path, capsys: pytest.CaptureFixture[str], settings: str, problem: str) -> None:
    init_cloud(tmp_path)
    file = tmp_path / "inventory/hosts.yaml"
    file.write_text(file.read_text().replace("backup: {folder: /var/backups/cloud}", f"backup: {{{settings}}}"))
    assert main(["inventory", "check", "-i", str(file.parent)]) == 2
    assert problem in capsys.readouterr().err


@pytest.mark.parametrize(
    ("output", "problem"),
    [
        ("", ""),
        (f"{9 * DAY:.0f}\nelsewhere vault:/srv\n", ""),
        ("0\n", "The cloud has no backup yet, or none since its restore"),
        (f"{7 * DAY:.0f}\nelsewhere vault:/srv\n", "The last backup of the cloud is 3 days old"),
        (f"{9 * DAY:.0f}\non-the-machine host1:/srv\n", "host1:/srv is lost with the machine"),
    ],
)
def test_the_health_check_wants_a_recent_backup_elsewhere(output: str, problem: str) -> None:
    problems = cloud_backup_problems(parse_last_backup(output), Context(Readings(now=10 * DAY), Care()))
    assert "".join(problem.text for problem in problems).partition(".")[0] == problem


@pytest.mark.parametrize(
    ("place", "store"),
    [
        ("", "host1:/var/backups/cloud/shop"),
        ("/mnt/usb/", "host1:/mnt/usb/shop"),
        ("198.51.100.7:/srv", "host1:/srv/shop"),
        ("198.51.100.20:/srv", "backups:/srv/shop"),
        ("vault.example.net:/srv", "backups:/srv/shop"),
        ("https://0123@s3.example.org/copies", "https://s3.example.org/copies/shop"),
    ],
)
def test_init_schedules_backups(tmp_path: Path, capsys: pytest.CaptureFixture[str], place: str, store: str) -> None:
    """It warns about a place on the machine, and names the secret to keep."""
    init_cloud(tmp_path, "--backups", place)
    printed = capsys.readouterr().out
    loaded = load(tmp_path / "inventory")
    inventory = loaded.nornir().inventory
    assert (str(get_store(inventory)), list(loaded.problems)) == (store, [])
    assert ("lost with the machine" in printed, "secrets/master" in printed) == (store.startswith("host1"), True)
    chains = {step.chain for job in fitting_jobs(inventory, ScheduleData()) for step in job.steps}
    assert {"site.backup", "site.verify_backups"} <= chains


@pytest.mark.parametrize("place", ["backups", "vault:backups", "https://key:hidden@s3.example.org/copies"])
def test_init_refuses_another_place(tmp_path: Path, capsys: pytest.CaptureFixture[str], place: str) -> None:
    with pytest.raises(AssertionError):
        init_cloud(tmp_path / "shop", "--backups", place)
    error = capsys.readouterr().err
    assert ("HOST:/FOLDER" in error, "hidden" in error, (tmp_path / "shop").exists()) == (True, False, False)
