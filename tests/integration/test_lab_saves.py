"""`lab save` and `lab load`: all files come back, and a save that cannot be loaded leaves the lab as it is."""

import json
import shutil
from dataclasses import replace

import pytest

from nornir_stack import LaterFormatError, UsageError
from nornir_stack.lab import Lab, LabError, saves
from nornir_stack.lab.host_system import run
from nornir_stack.lab.saves import Save, list_saves
from tests.integration.cloud_lab import enter
from tests.integration.test_lab import assert_nothing_left

DISK_MIB = 100 << 10
# An overlay stores a deleted file as a device, and marks a replaced folder with an extended attribute.
CHANGES = """set -e
rm /etc/issue
rm -r /usr/share/common-licenses && mkdir /usr/share/common-licenses
echo saved >/root/note && chown 1234:4321 /root/note && ln /root/note /root/link
fallocate -l 2G /root/reserved && echo written | dd of=/root/reserved bs=1M seek=1000 conv=notrunc
touch /root/grün "/root/$(printf '\\377')"
echo on the disk | dd of="$1" bs=1M seek=50000
"""
READ = """ls /etc/issue /usr/share/common-licenses/* 2>/dev/null; stat -c '%u %g %h' /root/note; cat /root/link
dd if=/root/reserved bs=1M skip=1000 count=1 2>/dev/null | head -n 1; ls /root/grün; ls /root | wc -l
dd if="$1" bs=1M skip=50000 count=1 2>/dev/null | head -n 1
"""
SAVED = "1234 4321 2\nsaved\nwritten\n/root/grün\n5\non the disk\n"


@pytest.fixture(scope="module")
def lab(boot):
    lab = boot("s1", "s2", disk_mib=DISK_MIB)
    folder = Save(lab.spec, "first").folder.parent
    shutil.rmtree(folder, ignore_errors=True)  # left by a run that was killed
    enter(lab, "s1", CHANGES, lab.container("s1").device)
    lab.save("first")
    yield lab
    shutil.rmtree(folder)


@pytest.fixture
def copy(lab):
    save = Save(lab.spec, "copy")
    shutil.copytree(Save(lab.spec, "first").folder, save.folder)
    yield save
    shutil.rmtree(save.folder)


def assert_refused(lab, error, message, call, name):
    """The hosts run on, with what they wrote last."""
    enter(lab, "s2", 'echo "$1" >/root/last', message)
    before = [container.init for container in lab.hosts.values()]
    with pytest.raises(error, match=message):
        call(name)
    assert [container.init for container in lab.hosts.values()] == before
    assert all(status.answers_ssh for status in lab.status())
    assert enter(lab, "s2", "cat /root/last") == f"{message}\n"
    assert list(lab.spec.state.parent.glob(f"{lab.spec.name}*")) == [lab.spec.state]


def edit_manifest(save, change):
    file = save.folder / "manifest.json"
    manifest = json.loads(file.read_text())
    change(manifest)
    file.write_text(json.dumps(manifest))


def test_the_hosts_go_on_after_a_save(lab):
    """Only root can read the save, which has the keys."""
    assert all(status.answers_ssh for status in lab.status())
    assert Save(lab.spec, "first").archive.stat().st_mode & 0o777 == 0o600


def test_a_load_goes_back(lab):
    """Later files are gone. The disk has its old device. Neither its holes nor reserved space take room."""
    device = lab.container("s1").device
    enter(lab, "s1", 'echo later | tee /root/note /etc/issue | dd of="$1" bs=1M seek=50000', device)
    lab.load("first")
    assert enter(lab, "s1", READ, device) == SAVED
    assert int(run("du", "-sxm", str(lab.spec.state)).split()[0]) < 100
    assert Save(lab.spec, "first").read_manifest().size < 100 << 20


def test_a_load_after_down(lab):
    """SSH works with the keys of the save. A host that the save does not have is new."""
    device, key = lab.container("s1").device, (lab.spec.state / "id_ed25519").read_text()
    lab.down()
    assert_nothing_left(lab)
    third = replace(lab.spec.hosts[0], name="s0", address=f"{lab.spec.network[13]}/24")
    larger = Lab(replace(lab.spec, hosts=(third, *lab.spec.hosts)))
    larger.load("first")
    assert enter(larger, "s1", READ, device) == SAVED
    assert (lab.spec.state / "id_ed25519").read_text() == key
    assert [run(*larger.ssh_command(name), "hostname") for name in ("s0", "s1")] == ["s0\n", "s1\n"]
    lab.load("first")
    assert not larger.container("s0").running


def test_up_resumes_the_hosts_of_a_killed_save(lab):
    lab.pause("s1")
    lab.up()
    assert all(status.answers_ssh for status in lab.status())


def test_a_save_is_never_overwritten(lab):
    assert_refused(lab, UsageError, "exists already", lab.save, "first")


@pytest.mark.parametrize("name", ["../first", ".lock", "a b", ""])
def test_a_name_is_not_a_path(lab, name):
    for call in (lab.save, lab.load):
        assert_refused(lab, UsageError, "Invalid name", call, name)


def test_an_unknown_save(lab):
    assert_refused(lab, UsageError, "does not have a save 'frist'. Saves: first.", lab.load, "frist")


DAMAGE = {
    "cut": lambda data: data[: len(data) // 2],
    "cut at the end": lambda data: data[:-2],
    "empty": lambda _: b"",
    "one bit": lambda data: data[:-200] + bytes([data[-200] ^ 1]) + data[-199:],
    "removed": None,
}


@pytest.mark.parametrize("damage", DAMAGE)
def test_a_damaged_archive(lab, copy, damage):
    content = copy.archive.read_bytes()
    copy.archive.unlink()
    if DAMAGE[damage]:
        copy.archive.write_bytes(DAMAGE[damage](content))
    assert_refused(lab, LabError, "The save 'copy' is damaged", lab.load, "copy")


@pytest.mark.parametrize("text", ["", "{}", '{"size": 1, "ho'])
def test_a_damaged_manifest(lab, copy, text):
    (copy.folder / "manifest.json").write_text(text)
    assert_refused(lab, LabError, "manifest.json is unreadable", lab.load, "copy")


def test_a_later_format(lab, copy):
    edit_manifest(copy, lambda manifest: manifest.update(format=2))
    assert_refused(lab, LaterFormatError, "has format 2", lab.load, "copy")


@pytest.mark.parametrize(
    ("change", "error", "message"),
    [
        ({"address": "192.0.2.1/24"}, UsageError, "Use the inventory that you saved the lab with"),
        ({"packages": "others"}, LabError, "deleted or built again"),
        ({"image": "/nonexistent"}, LabError, "deleted or built again"),
    ],
)
def test_hosts_that_would_not_work(lab, copy, change, error, message):
    edit_manifest(copy, lambda manifest: manifest["hosts"]["s1"].update(change))
    assert_refused(lab, error, message, lab.load, "copy")


def test_another_file_has_the_device_of_a_disk(lab, copy, tmp_path):
    """The host would find another disk under the name in its files."""
    (tmp_path / "other").write_bytes(bytes(1 << 20))
    device = run("losetup", "--find", "--show", str(tmp_path / "other")).strip()
    try:
        edit_manifest(copy, lambda manifest: manifest["hosts"]["s1"].update(device=device))
        assert_refused(lab, LabError, "uses that device now", lab.load, "copy")
    finally:
        run("losetup", "--detach", device)


def test_a_full_disk(lab, monkeypatch):
    usage = shutil.disk_usage(lab.spec.state)
    monkeypatch.setattr(saves.shutil, "disk_usage", lambda _: usage._replace(free=1 << 20))
    assert_refused(lab, LabError, "of free space", lab.save, "second")
    assert_refused(lab, LabError, "of free space", lab.load, "first")
    assert [save.name for save in list_saves(lab.spec)] == ["first"]
