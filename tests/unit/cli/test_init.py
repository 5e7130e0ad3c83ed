"""`nornir-stack init`: a first inventory, a script, a notebook and a schedule that work."""

from __future__ import annotations

import json
import os
import re
import subprocess
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.cli import schedule
from nornir_stack.cli.main import main
from nornir_stack.inventory import load
from nornir_stack.tasks.galera.backups.encryption import get_password

if TYPE_CHECKING:
    from pathlib import Path


FILES = [
    *(".vscode/settings.json", "cron.d/nornir-stack-my-cloud", "explore.ipynb", "inventory/.schema.json"),
    *("inventory/defaults.yaml", "inventory/groups.yaml", "inventory/hosts.yaml"),
    *("secrets/.gitignore", "secrets/backup-password", "status.py"),
]


@pytest.fixture
def folder(tmp_path: Path, capsys: pytest.CaptureFixture[str]) -> Path:
    """Run `nornir-stack init`, and make all hosts of the new inventory this machine."""
    folder = tmp_path / "my cloud"
    assert main(["init", str(folder)]) == 0
    defaults = folder / "inventory" / "defaults.yaml"
    defaults.write_text(defaults.read_text().replace("\ndata:\n", "\ndata:\n  connection: local\n"))
    return folder


def content(folder: Path) -> dict[str, str]:
    return {str(file.relative_to(folder)): file.read_text() for file in sorted(folder.rglob("*")) if file.is_file()}


def test_the_inventory_has_no_problems(folder: Path) -> None:
    """The first `inventory check` finds nothing."""
    loaded = load(folder / "inventory")
    assert (list(content(folder)), loaded.problems, loaded.warnings) == (FILES, (), ())


def test_backups_have_a_password(folder: Path) -> None:
    """Only its owner can read it."""
    file = folder / "secrets/backup-password"
    assert get_password(load(folder / "inventory").inventory) == file.read_text().strip() != ""
    assert file.stat().st_mode & 0o077 == 0


def test_the_script_runs(folder: Path) -> None:
    """It prints a line for each host, even if it is started in another folder."""
    done = subprocess.run([folder / "status.py"], cwd="/", capture_output=True, text=True, check=True, timeout=60)
    assert [line.partition(":")[0] for line in done.stdout.splitlines()] == ["db1", "db2", "db3", "lb1"]
    assert "no answer" not in done.stdout


def test_the_script_fails_if_a_host_does_not_answer(folder: Path) -> None:
    """Its exit code is that of the command line, so cron and other scripts notice the failure."""
    hosts = folder / "inventory" / "hosts.yaml"
    hosts.write_text(f"{hosts.read_text()}\ngone: {{hostname: 127.0.0.1, port: 1, data: {{connection: ssh}}}}\n")
    done = subprocess.run([folder / "status.py"], cwd="/", capture_output=True, text=True, check=False, timeout=60)
    assert (done.returncode, done.stderr) == (1, "")
    assert "gone: no answer: " in done.stdout


@pytest.mark.heavy  # the health check lets apt simulate an upgrade for each host
def test_the_notebook_runs(folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Each cell runs without an error."""
    monkeypatch.chdir(folder)
    names: dict[str, Any] = {"__name__": "notebook"}
    for cell in json.loads((folder / "explore.ipynb").read_text())["cells"]:
        if cell["cell_type"] == "code":
            exec(compile("".join(cell["source"]), "cell", "exec", dont_inherit=True), names)  # noqa: S102  as Jupyter does
    assert not names["survey"].missing


def test_the_schedule_runs(folder: Path, tmp_path: Path) -> None:
    """The line of the job `status` works with the environment of cron. It reports that the members are unreachable, and only once."""
    # Not this machine: other tests start and stop database servers here, and each of them would be news.
    defaults = folder / "inventory" / "defaults.yaml"
    defaults.write_text(defaults.read_text().replace("  connection: local\n", ""))
    (tmp_path / ".ssh").mkdir()
    (tmp_path / ".ssh/config").write_text("Hostname 127.0.0.1\nPort 1\n")
    (line,) = re.findall(r".* schedule run status .*", (folder / "cron.d/nornir-stack-my-cloud").read_text())
    command = re.sub(r"sleep \$\(.*?\)", "true", line.split(maxsplit=6)[6])
    environment = {"HOME": str(tmp_path), "PATH": os.defpath}
    first, second = (
        subprocess.run(["sh", "-c", command], env=environment, capture_output=True, text=True, check=False) for _ in range(2)
    )
    assert (first.returncode, second.returncode) == (1, 1)
    assert first.stdout.startswith("Database may be down: no member could be read. (my-cloud galera.status: problem since")
    assert "If the network of this computer is down" in first.stdout.splitlines()[1]
    assert (second.stdout, second.stderr) == ("", "")


def test_a_copied_schedule_gets_no_timers(
    folder: Path, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    """With systemd, `schedule install` accepts the file in /etc/cron.d as its own. Timers would run each job twice."""
    monkeypatch.setattr(schedule, "CRONTABS", folder / "cron.d")
    monkeypatch.setattr(schedule, "_BOOTED", folder)
    with (folder / "inventory/defaults.yaml").open("a") as defaults:
        defaults.write("  schedule: {backup_host: db3, mail_to: []}\n")
    assert main(["schedule", "install", "--dry-run", "-i", str(folder / "inventory")]) == 0
    assert capsys.readouterr().out.splitlines().count("There is nothing to change.") == 1


def test_a_second_run_changes_nothing(folder: Path, capsys: pytest.CaptureFixture[str]) -> None:
    """The message names the files that are in the way."""
    (folder / "explore.ipynb").unlink()
    before = content(folder)
    assert main(["init", str(folder)]) == 2
    assert "inventory/hosts.yaml" in capsys.readouterr().err
    assert content(folder) == before


def test_an_outage_is_one_message_of_all_jobs(folder, tmp_path, monkeypatch, capsys):
    """The job `health` is the first that meets the outage. Nothing listens on port 1."""
    defaults = folder / "inventory" / "defaults.yaml"
    defaults.write_text(defaults.read_text().replace("  connection: local\n", "  schedule: {backup_host: lb1}\n"))
    (tmp_path / ".ssh").mkdir()
    (tmp_path / ".ssh/config").write_text("Hostname 127.0.0.1\nPort 1\n")
    monkeypatch.setenv("HOME", str(tmp_path))
    capsys.readouterr()
    messages = []
    for job in ("health", "status", "backup", "drift", "restore", "certificates", "updates", "status"):
        code = main(["schedule", "run", job, "-i", str(folder / "inventory")])
        out, err = capsys.readouterr()
        assert (code, err) == (1, "")
        messages += [out] if out else []
    (message,) = messages
    assert message.startswith("Database may be down")
    assert message.count("What to do:") == 1
