"""`maintenance.backup` on scripted hosts, and its real scripts: which archives are stored and deleted."""

from __future__ import annotations

import hashlib
import io
import random
import tarfile
from typing import TYPE_CHECKING

import pytest

from nornir_stack import Node, Secret
from nornir_stack.reports.report import Interrupted
from nornir_stack.tasks.maintenance.archives.encryption import secret_ids
from nornir_stack.tasks.maintenance.archives.pack_and_send import _PACK, STATE, STORE
from nornir_stack.tasks.maintenance.backup import backup
from nornir_stack.tasks.system.firewalls.open_ports import firewall
from tests.unit.ctrl_c import CtrlC
from tests.unit.fleets import fleet
from tests.unit.maintenance.models import Systemd, operands, run_script, stand_in
from tests.unit.script_shell import Shell
from tests.unit.scripted import Reply, reasons

if TYPE_CHECKING:
    from pathlib import Path

    from nornir_stack.commands import Command
    from tests.unit.scripted import Script

FOLDER = "/var/backups/site"
INCOMING = f"{FOLDER}/.coming"
NOW, TODAY, OLD_DIGEST, NEW_DIGEST = 1_796_000_000, 29, "0123456789ab", "ba9876543210"
SECRET = Secret(literal="the-secret-of-archives-q8Zr1mVx")
CLEAN_UP = "keep: delete unfinished archives"


def archive(host: str, day: int, digest: str = OLD_DIGEST) -> str:
    return f"{FOLDER}/{host}/{host}-202611{day:02}T030000Z-{digest}.tar.gz"


class Archives:
    """The host `keep` stores two archives each of itself and of `ctl`. Only `ctl` has changed since."""

    def __init__(self, scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
        settings = {"maintenance": {"archive": {"storage_host": "keep", "keep": 2, "secret": SECRET}}}
        self.site = scripted(fleet({"web": ["ctl", "keep"]}, {"ctl": settings, "keep": settings}))
        self.digests = {"ctl": NEW_DIGEST, "keep": OLD_DIGEST}
        self.mode = "600"
        self.age = 0
        self.files = self.site["keep"].files
        for host in ("ctl", "keep", "retired"):
            self.files |= {archive(host, 2): "", archive(host, 1): ""}
        self.files[f"{FOLDER}/ctl/by-hand.tar.gz"] = ""
        Systemd(self.site["ctl"])
        Systemd(self.site["keep"])
        self.site["ctl"].answer("list the archives", lambda _: self._status("ctl"))
        self.site["keep"].answer("list the archives", lambda _: self._status("keep"))
        self.site["keep"].answer("read the archives", self._inspect)
        self.site["keep"].answer(STORE, self._store)
        self.site["keep"].answer("find the new archives", self._find_missing)
        self.site["keep"].answer("find unfinished archives")
        stand_in(monkeypatch, firewall, lambda task, **_: Node(task).result())

    def deleted(self) -> list[tuple[str, ...]]:
        return [command.argv for command in self.site["keep"].sent if command.argv[0] == "rm"]

    def _status(self, host: str) -> str:
        lines = [f"now {NOW} 202611{TODAY}T030000Z", f"digest {self.digests[host]}  -"]
        paths = [path for path in self.site[host].files if path.endswith(".tar.gz")]
        return "\n".join([*lines, *(f"kept {NOW - self.age} 2000 {self.mode} {path}" for path in paths)])

    def _inspect(self, command: Command) -> str:
        lines = []
        for path in command.argv[4:]:
            secret_id = f":{secret_ids(SECRET)[-1]}" if "/ctl/" in path else ""
            lines.append(self.files[path] or path[-19:-7] + secret_id)
        return "\n".join(lines)

    def _store(self, command: Command) -> None:
        _, name, folder = command.argv[4:]
        self.files[f"{folder}/{name}"] = ""

    def _find_missing(self, command: Command) -> str:
        return "\n".join(path for path in command.argv[4:] if path not in self.files)


@pytest.fixture
def archives(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> Archives:
    return Archives(scripted, monkeypatch)


def test_only_the_oldest_archive_is_deleted(archives: Archives) -> None:
    """It is deleted after the new one is stored. Archives of other hosts and files with other names stay."""
    name = archive("ctl", TODAY, NEW_DIGEST).rpartition("/")[2]
    assert archives.site.run(backup()).ok
    assert archives.site.changes == [
        "ctl: pack /etc, /root/.ssh, /var/spool/cron",
        "ctl: encrypt the archive",
        "keep: create the folder for an archive",
        "keep: listen on port 4569",
        "keep: wait until port 4569 is open",
        f"ctl: send {name} to keep",
        "keep: check that the transfer is complete",
        f"keep: store {name}",
        "keep: delete 1 archives",
    ]
    assert archives.deleted() == [("rm", "-f", "--", archive("ctl", 1))]


def test_no_archive_leaves_its_host_without_a_secret(archives: Archives) -> None:
    archives.site.nr.inventory.hosts["ctl"].data["maintenance"] = {"archive": {"storage_host": "keep"}}
    assert "could read the private keys of ctl," in archives.site.refusal(backup())


@pytest.mark.parametrize("stored", [OLD_DIGEST, f"{OLD_DIGEST}:0011223344556677 format 2"], ids=["plain", "other secret"])
def test_an_unchanged_host_gets_an_archive_with_the_present_secret(archives: Archives, stored: str) -> None:
    archives.digests["ctl"] = OLD_DIGEST
    archives.files[archive("ctl", 2)] = stored
    assert archives.site.run(backup()).ok
    assert "ctl: encrypt the archive" in archives.site.changes


def test_only_the_newest_archive_counts(archives: Archives) -> None:
    """An older archive has the present digest of `ctl`. The transport is prepared before the digests are compared."""
    del archives.files[archive("ctl", 1)]
    archives.files[archive("ctl", 1, NEW_DIGEST)] = ""
    report = archives.site.run(backup())
    transfer = [f"ctl/{name}" for name in ("pack", "receive", "send", "store", "clean up")]
    start = ["list archives", "install socat", "prepare keep", "read archives", "compare archives"]
    assert [stage.name for stage in report.stages] == [*start, *transfer, "delete on keep", "verify"]
    assert report.stage("compare archives").decided == ("Hosts with changes: ctl (1 of 2).",)


def test_host_that_stores_its_own_archives_sends_nothing(archives: Archives) -> None:
    """It needs neither socat nor an open port. Without older archives, nothing is deleted."""
    archives.site.nr.inventory.hosts["ctl"].data["maintenance"] = {"archive": {}}
    report = archives.site.run(backup(), dry_run=True)
    assert [stage.name for stage in report.stages] == [
        "list archives",
        "read archives",
        "compare archives",
        "ctl/pack",
        "ctl/store",
        "verify",
    ]


def test_unreachable_host_fails_the_run(archives: Archives) -> None:
    """The others are archived. A skipped host is no failure."""
    archives.site["ctl"].reachable = False
    archives.digests["keep"] = NEW_DIGEST
    report = archives.site.run(backup())
    assert (report.exit_code, "No answer from ctl: " in reasons(report)) == (1, True)
    assert archive("keep", TODAY, NEW_DIGEST) in archives.files
    archives.site.nr.inventory.hosts["ctl"].data["skip"] = "a new disk"
    assert archives.site.run(backup()).exit_code == 0


def test_a_host_that_cannot_read_its_files_fails_the_run(archives: Archives) -> None:
    """It answers the first question, which needs no files."""
    archives.site["ctl"].answer("var/spool/cron", Reply(exit_code=1, err="tar: etc/shadow: Input/output error"))
    assert "Input/output error" in archives.site.refusal(backup())


def test_a_damaged_archive_does_not_count(archives: Archives) -> None:
    """Its host gets a new one, and the last whole one stays."""
    archives.digests["ctl"] = OLD_DIGEST
    archives.files |= {archive("ctl", 2): "damaged", archive("ctl", 1): NEW_DIGEST}
    report = archives.site.run(backup())
    assert (report.exit_code, f"{archive('ctl', 2)} is damaged" in report.to_json()) == (3, True)
    assert (archive("ctl", TODAY) in archives.files, archives.deleted()) == (True, [])


def test_an_archive_of_a_later_release_is_refused(archives: Archives) -> None:
    archives.files[archive("ctl", 1)] = f"{OLD_DIGEST} format 3"
    assert f"{archive('ctl', 1)}: the archive has format 3" in archives.site.refusal(backup())


@pytest.mark.parametrize(("failing", "exit_code"), [("none", 0), ("list", 1), ("dumpxml", 1), ("pool-list", 0)])
def test_a_silent_libvirt_is_not_an_empty_one(tmp_path: Path, failing: str, exit_code: int) -> None:
    """The host has a VM, and no pool."""
    shell = Shell(tmp_path, "tar", "dpkg-query")
    shell.write({"etc/libvirt/qemu/ctl.xml": ""})
    shell.replace("virsh", f"case $4 in {failing}) exit 1 ;; list) echo ctl ;; esac")
    assert shell.run(shell.move(_PACK, "/etc/libvirt"), "/work", "a.tar.gz", "etc").returncode == exit_code


def test_inventory_without_archives_is_refused(archives: Archives) -> None:
    """A nightly job would succeed without a backup."""
    for host in archives.site.nr.inventory.hosts.values():
        host.data["maintenance"] = {}
    assert "No host has 'maintenance: archive:'" in archives.site.refusal(backup())


def test_scripts_empty_only_their_own_folders(archives: Archives) -> None:
    """Each of these scripts removes the folder in its first argument."""
    archives.digests["keep"] = NEW_DIGEST
    keep = archives.site["keep"]
    keep.answer("find unfinished archives", "left")
    assert archives.site.run(backup()).ok
    assert [command.argv[4] for command in keep.commands(_PACK)] == [STATE]
    assert [command.argv[4] for command in keep.commands(STORE)] == [INCOMING, STATE]
    for label in ("create the folder for an archive", "delete unfinished archives"):
        assert [command.argv[4] for command in keep.commands(label)] == [INCOMING]
    assert not keep.commands("to keep")


def test_unchanged_hosts_keep_their_archives(archives: Archives) -> None:
    """The newest archives are confirmed, once a night."""
    archives.digests["ctl"] = OLD_DIGEST
    assert archives.site.run(backup()).changed == ()
    archives.age = 86400
    assert archives.site.run(backup()).ok
    assert archives.site.changes == ["keep: confirm 2 archives"]
    assert operands(archives.site["keep"].commands("touch --no-create")[0]) == (archive("ctl", 2), archive("keep", 2))


@pytest.mark.parametrize(
    ("step", "exit_code", "reason"),
    [
        ("check that the transfer is complete", 1, "ctl: its new archive is missing on keep"),
        (STORE, 1, "ctl: its new archive is missing on keep"),
        (STORE, 0, "is missing after it was stored"),
    ],
    ids=["incomplete", "damaged", "vanished"],
)
def test_old_archives_stay_without_a_new_one(archives: Archives, step: str, exit_code: int, reason: str) -> None:
    """The run fails."""
    archives.site["keep"].answer(step, Reply(exit_code=exit_code))
    assert reason in reasons(archives.site.run(backup()))
    assert archives.deleted() == []


def test_the_receiver_stops_after_a_failed_transfer(archives: Archives) -> None:
    """It would keep its port open."""
    archives.site["keep"].answer("find unfinished archives", "left")
    archives.site["keep"].answer("check that the transfer is complete", Reply(exit_code=1))
    archives.site["ctl"].answer(" to keep", Reply(exit_code=1))
    assert not archives.site.run(backup()).ok
    assert (archives.site.changes[-1], archives.deleted()) == (CLEAN_UP, [])


def test_the_receiver_stops_after_ctrl_c(archives: Archives) -> None:
    """No archive is deleted."""
    archives.site["keep"].answer("find unfinished archives", "left")
    ctrl_c = CtrlC()
    archives.site["ctl"].answer(" to keep", ctrl_c.press)
    with pytest.raises(Interrupted):
        archives.site.run(backup(), listeners=[ctrl_c.listen])
    assert (archives.site.changes[-1], archives.deleted()) == (CLEAN_UP, [])


def test_each_storage_host_deletes_only_for_its_own_hosts(archives: Archives) -> None:
    """`ctl` stores its archives itself now, so those on `keep` stay. Only a new archive is not confirmed."""
    archives.site.nr.inventory.hosts["ctl"].data["maintenance"] = {"archive": {"keep": 1}}
    archives.digests["keep"], archives.age = NEW_DIGEST, 86400
    archives.site["ctl"].answer(STORE, lambda _: archives.site["ctl"].files.update({archive("ctl", TODAY, NEW_DIGEST): ""}))
    assert archives.site.run(backup()).exit_code == 0
    assert archives.deleted() == [("rm", "-f", "--", archive("keep", 1))]
    assert archives.site["keep"].commands("find the new archives")[0].argv[4:] == (archive("keep", TODAY, NEW_DIGEST),)
    assert archives.site["keep"].commands("touch --no-create") == []


def test_an_archive_that_others_can_read_fails_the_run(archives: Archives) -> None:
    """It has secrets."""
    archives.mode = "644"
    assert "has the mode 644 instead of 600" in reasons(archives.site.run(backup()))


def test_nothing_is_packed_without_the_storage_host(archives: Archives) -> None:
    """The run fails."""
    archives.site["keep"].reachable = False
    assert not archives.site.run(backup()).ok
    assert archives.site.changes == []


@pytest.mark.parametrize("label", ["create the folder for an archive", "delete unfinished archives"])
def test_stored_archives_survive_the_removal_of_unfinished_ones(archives: Archives, tmp_path: Path, label: str) -> None:
    """Both are in one folder."""
    archives.site["keep"].answer("find unfinished archives", "left")
    archives.site.run(backup())
    script = archives.site["keep"].commands(label)[0].argv[2]
    for name in ("site/.coming/unfinished", "site/ctl/stored"):
        (tmp_path / name).parent.mkdir(parents=True)
        (tmp_path / name).touch()
    assert run_script(script, tmp_path / "site/.coming", "unit", folder=tmp_path, systemctl="")[0] == 0
    assert [path.name for path in tmp_path.glob("site/*/*")] == ["stored"]


def packed() -> bytes:
    stream = io.BytesIO()
    with tarfile.open(fileobj=stream, mode="w:gz") as tar:
        for name in "abcd":
            member = tarfile.TarInfo(name)
            member.size = 50_000
            tar.addfile(member, io.BytesIO(random.Random(name).randbytes(member.size)))  # noqa: S311  not a secret
    return stream.getvalue()


@pytest.mark.parametrize(
    ("sent", "received", "error"),
    [
        (slice(None), slice(None), ""),
        (slice(None), slice(-1), "has another SHA-256"),
        (slice(9), slice(9), "tar cannot read"),
        (slice(-9000), slice(-9000), "tar cannot read"),
    ],
)
def test_only_a_verified_archive_is_stored(tmp_path: Path, sent: slice, received: slice, error: str) -> None:
    """Only root can read it. Older archives stay."""
    incoming, shelf, content = tmp_path / "incoming", tmp_path / "site/ctl", packed()
    incoming.mkdir()
    shelf.mkdir(parents=True)
    (shelf / "old.tar.gz").touch(0o600)
    (incoming / "new.tar.gz").write_bytes(content[received])
    (incoming / "new.tar.gz.sha256").write_text(f"{hashlib.sha256(content[sent]).hexdigest()}  new.tar.gz\n")
    exit_code, output = run_script(STORE, incoming, "new.tar.gz", shelf, folder=tmp_path, chown="", sync="")
    assert (bool(exit_code), error in output) == (bool(error), True)
    names = ["old.tar.gz"] if error else ["old.tar.gz", "new.tar.gz"]
    assert {path.name: path.stat().st_mode & 0o777 for path in shelf.iterdir()} == dict.fromkeys(names, 0o600)


@pytest.mark.parametrize(("tar_exit_code", "names"), [(1, ["a.tar.gz", "a.tar.gz.sha256"]), (2, ["a.tar.gz"])])
def test_a_failed_pack_gets_no_checksum(tmp_path: Path, tar_exit_code: int, names: list[str]) -> None:
    """So it is never stored. tar's exit code 1 only means that a file changed meanwhile."""
    work = tmp_path / "work"
    run_script(_PACK, work, "a.tar.gz", "etc", folder=tmp_path, tar=f"exit {tar_exit_code}", virsh="", dpkg_query="")
    assert sorted(path.name for path in work.glob("a.*")) == names
