"""Each stored file of release 0.1.0 opens, and the same file of a later format is refused by name.

That release wrote the samples in tests/cases/formats. They never change. A new format adds a folder.
"""

import gzip
import hashlib
import json
import re
import shutil
import subprocess
from types import SimpleNamespace

import pytest

from nornir_stack import InventoryError, LaterFormatError, Report, Secret, UsageError, load, state_folder
from nornir_stack.connections.tempest import parse_identities
from nornir_stack.execution.history import read_events
from nornir_stack.notifications.incident_files import open_incidents
from nornir_stack.remote_files.shell import file_commands
from nornir_stack.scheduler.systemd_and_cron import owner
from nornir_stack.tasks.keys.master_secret import derive_lasting
from nornir_stack.tasks.maintenance.archives.list_and_expire import _INSPECT
from nornir_stack.tasks.maintenance.health.trends import parse_samples
from nornir_stack.tasks.maintenance.outage.resume_note import NOTE_FILE, read_note
from nornir_stack.tasks.maintenance.service_state import parse_stopped_services
from nornir_stack.tasks.networking.links import links
from nornir_stack.tasks.networking.state.applied_state import APPLIED_STATE_FILE, parse_applied_state
from nornir_stack.tasks.openstack.ceilometer.compact_plan import parse_record
from nornir_stack.tasks.openstack.packstack.run import parse_progress
from nornir_stack.tasks.openstack.security.secret_record import require_same_secret
from nornir_stack.tasks.site.backups.catalog import parse_backups, parse_manifest
from nornir_stack.tasks.site.backups.host_state import parse_restore_marker
from nornir_stack.tasks.storage.backups.last_backup import parse_record as parse_last_backup
from nornir_stack.tasks.vm.libvirt_xml.domain import host_key_of
from tests import ROOT
from tests.unit.fleets import fleet
from tests.unit.networking.model import observation
from tests.unit.networking.test_links import ETH0, ETH1, ETH1_CONFIGURED, ETH1_DECLARED, Hosts

SAMPLES = ROOT / "tests/cases/formats/0.1.0"


def stored(path: str, text: str) -> None:
    (state_folder() / path).parent.mkdir(parents=True, exist_ok=True)
    (state_folder() / path).write_text(text)


def job(text):
    stored("jobs/sample.json", text)
    return open_incidents("sample")["cloud galera.backup"].lines


def events(text):
    stored("runs/sample/events.jsonl", text)
    return [event["kind"] for event in read_events("sample")][::6]


def secret_record(text):
    node = SimpleNamespace(name="control1", read_file=lambda *_, **__: text)
    return require_same_secret(node, Secret(literal=(SAMPLES / "master").read_text().strip()))


# The name of a sample, how it is read, and the result.
READERS = {
    "at-rest.json": (parse_stopped_services, {"services": ("nova-api.service",), "web": ("apache2.service",)}),
    "cloud-secret-check": (secret_record, None),
    "compact.json": (lambda text: parse_record(text, "ceilometer").counts, {"meter": 3}),
    "domain.xml": (host_key_of, "ssh-ed25519 AAAA"),
    "events.jsonl": (events, ["run", "run-end"]),
    "history.jsonl": (lambda text: [sample.disks["/"] for sample in parse_samples(text)], [1000, 1001]),
    "identities.json": (lambda text: parse_identities(text, where="sample"), {"p1", "u1"}),
    "job.json": (job, ("db1: the disk is full.",)),
    "last-site-backup": (lambda text: parse_last_backup(text).store, "vault:/var/backups/cloud/shop"),
    "manifest.json": (lambda text: parse_manifest(text).instances, {"s1": "host1"}),
    "master": (lambda text: derive_lasting(Secret(literal=text.strip()), "site backup").hex()[:16], "2a557ca6a18f8743"),
    "network.json": (lambda text: parse_applied_state(text).ethernets, ["eth1"]),
    "packstack-status": (lambda text: parse_progress(re.sub(r"(?m)^(?=.)", "ended ", text)).succeeded_with("1f"), True),
    "site-restore": (parse_restore_marker, ("20261101T013000Z", "files")),
    "snapshots.json": (lambda text: parse_backups(text)[0].parts, {"databases": "0f", "manifest": "1f"}),
    "status.timer": (owner, "/srv/cloud/inventory"),
}


def of_later_format(name: str) -> str:
    text = (SAMPLES / name).read_text()
    if name == "snapshots.json":
        return text.replace('"part=', '"format=9", "part=')
    if name == "domain.xml":
        return text.replace("<stack:machine ", '<stack:machine format="9" ')
    return '{"format": 9}\n' if ".json" in name else f"format 9\n{text}"


@pytest.mark.parametrize("name", READERS)
def test_a_file_opens(name) -> None:
    read, expected = READERS[name]
    assert read((SAMPLES / name).read_text()) == expected


@pytest.mark.parametrize("name", READERS)
def test_a_later_format_is_refused(name) -> None:
    read, _ = READERS[name]
    with pytest.raises(LaterFormatError, match="reads only up to format"):
        read(of_later_format(name))


def test_a_report() -> None:
    """The version is checked first, because a later report may have other fields."""
    assert Report.from_json((SAMPLES / "report.json").read_text()).stages[0].hosts[0].tasks[0].value == "hello"
    with pytest.raises(UsageError, match="the report has format 9"):
        Report.from_json('{"version": 9}')


def test_an_inventory(tmp_path) -> None:
    shutil.copytree(SAMPLES / "inventory", tmp_path / "inventory")
    load(tmp_path / "inventory").require()
    (tmp_path / "inventory/groups.yaml").write_text(f"# {of_later_format('inventory/groups.yaml')}")
    with pytest.raises(InventoryError, match=r"groups\.yaml: the inventory has format 9"):
        load(tmp_path / "inventory").require()


def test_the_note_of_an_outage(scripted) -> None:
    site = scripted(fleet({"hypervisor": ["host1"]}))
    site["host1"].files[NOTE_FILE] = (SAMPLES / "outage.json").read_text()
    assert site.run(read_note).value(read_note, "host1").instances == {"s1": "web"}
    site["host1"].files[NOTE_FILE] = of_later_format("outage.json")
    assert f"{NOTE_FILE}: the note of an outage has format 9" in site.refusal(read_note)


def test_an_old_record_does_not_touch_the_network(scripted, monkeypatch) -> None:
    site, _ = Hosts(scripted, monkeypatch).create(ETH1_DECLARED, observation(ETH0, ETH1), observation(ETH0, ETH1_CONFIGURED))
    assert site.run(links).changed
    assert json.loads(site["n1"].files[APPLIED_STATE_FILE])["format"] == 1
    site["n1"].files[APPLIED_STATE_FILE] = (SAMPLES / "network.json").read_text()
    assert site.run(links).changed == ()


def test_an_archive() -> None:
    """It has no file with a format."""
    done = subprocess.run(["sh", "-c", _INSPECT, "sh", SAMPLES / "archive.tar.gz"], capture_output=True, text=True, check=True)
    assert done.stdout.split() == [hashlib.sha256(gzip.decompress((SAMPLES / "archive.tar.gz").read_bytes())).hexdigest()]


def test_the_checksum_of_a_written_file(tmp_path, monkeypatch) -> None:
    """The file counts as ours with the old record and with the new one, which sha256sum can read too."""
    path = tmp_path / "sample.conf"
    monkeypatch.setattr(file_commands, "HOST_FOLDER", str(tmp_path))
    monkeypatch.setenv("HOME", str(tmp_path))
    subprocess.run(file_commands.write_command(str(path), b"ours\n").argv, input=b"ours\n", check=True)
    (record,) = tmp_path.rglob("sample.conf.sha256")
    subprocess.run(["sha256sum", "--check", "--strict", "--quiet", record], check=True)

    def is_foreign() -> bool:
        output = subprocess.run(file_commands.read_command(str(path)).argv, capture_output=True, check=True).stdout
        return file_commands.parse_state(output).is_foreign

    assert not is_foreign()
    shutil.copy(SAMPLES / "written.sha256", record)
    assert not is_foreign()
    record.write_text(f"# {of_later_format('written.sha256')}")
    with pytest.raises(LaterFormatError, match=r"sample\.conf: the record of its checksum has format 9"):
        is_foreign()
