"""The secret of a cloud: how strong it must be, and how it changes."""

from __future__ import annotations

from dataclasses import replace
from importlib import import_module
from typing import TYPE_CHECKING, Any

import pytest

import nornir_stack
from nornir_stack import Chain, Node, Secret, Stage, UsageError, hosts
from nornir_stack.tasks.ceph.users.derived_keys import derive_uuid
from nornir_stack.tasks.keys.master_secret import RECORD, derive, derive_lasting, next_secret
from nornir_stack.tasks.keys.secret_time import SECRET_TIME
from nornir_stack.tasks.openstack.deploy import deploy
from nornir_stack.tasks.openstack.existing.shape import PROXY_CONFIG
from nornir_stack.tasks.openstack.horizon.deploy import OWN_SETTINGS
from nornir_stack.tasks.openstack.security.secret_record import (
    RESTORE_MARKER,
    check_secret,
    record_secret,
    record_secret_time,
    refuse_doubtful_new_secret,
)
from nornir_stack.tasks.openstack.service_setup.inspect_controller import inspect_controller
from nornir_stack.tasks.openstack.swift.proxy import PROXY_CONF
from nornir_stack.tasks.openstack.topology import get_topology
from nornir_stack.tasks.site import change_secret
from tests.unit.cli.clouds import init_cloud
from tests.unit.maintenance.models import note_task
from tests.unit.openstack.test_systems import DEBIAN_12
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from pathlib import Path

    from nornir.core.task import Task

    from tests.unit.scripted import Script, Site

CONTROL = hosts("control1")
IN_QUORUM = 'data\n{"state": "leader", "quorum": [0], "monmap": {"mons": [{"rank": 0, "name": "host1"}]}}'


def _restart(task: Task, *, unit: str) -> Any:
    node = Node(task)
    node.change("true", description=f"restart {unit}")
    return node.result()


def _replace_ca(run: Any) -> None:
    run.stage("CA", [note_task("CA of Galera")], CONTROL)


class Deployment:
    """Takes the place of `openstack.deploy`, and notes the passwords with which it ran."""

    def __init__(self, monkeypatch: pytest.MonkeyPatch) -> None:
        self.passwords: list[str] = []
        self.fails = False
        module = import_module("nornir_stack.tasks.openstack.upkeep.new_secret")
        monkeypatch.setattr(module, "deploy_openstack", self._deploy)
        monkeypatch.setattr(module, "deploy_s3", lambda: Chain("s3", Stage("run", [note_task("S3")], CONTROL)))
        monkeypatch.setattr(module, "configure_proxies", lambda run, task: run.stage("proxy", [task], CONTROL))
        monkeypatch.setattr(module, "restart_unit", _restart)
        ceph = Chain("ceph", Stage("run", [note_task("keys of Ceph")], CONTROL))
        monkeypatch.setattr(import_module(change_secret.__module__), "change_ceph_keys", lambda: ceph)
        for name, step in (("check_galera_authority_change", lambda _: None), ("replace_database_authority", _replace_ca)):
            monkeypatch.setattr(import_module(change_secret.__module__), name, step)

    def _deploy(self, *, horizon: bool) -> Chain:
        dashboard = [note_task("dashboard")] if horizon else []
        return Chain("deploy", Stage("run", [inspect_controller, self._run, *dashboard], CONTROL))

    def _run(self, task: Task) -> Any:
        self.passwords.append(get_topology(task.nornir.inventory).password("messages").reveal())
        assert not self.fails
        return Node(task).result()


@pytest.fixture
def site(scripted: Script, tmp_path: Path) -> Site:
    """Return the cloud of `init --cloud`, whose controller has recorded its secret."""
    init_cloud(tmp_path)
    site = scripted(nornir_stack.open(tmp_path / "inventory"))
    assert site.run(record_secret, on=CONTROL).ok
    site.changes.clear()
    site["control1"].answer("read Keystone's keys", "100\n0 90 staged\n1 90 primary\n")
    site["host1"].answer("read the monitor", IN_QUORUM)
    for name in ("control1", "host1"):
        site[name].answer("look for old passwords")
        site[name].answer("look for old private keys")
    return site


@pytest.fixture
def master(tmp_path: Path) -> Path:
    return tmp_path / "secrets/master"


def lasting_values(site: Site) -> list[str]:
    inventory = site.nr.inventory
    swift = get_topology(inventory).lasting_password("swift swift_hash_path_suffix")
    return [swift.reveal(), derive_uuid(inventory, "fsid"), derive_uuid(inventory, "libvirt nova")]


@pytest.mark.parametrize(
    "text", ["openstack", "q8Zr1mVx4Tn7Lb0Wc5Hk2Jd", "abcabcabcabcabcabcabcabcabc", "weak+first=q8Zr1mVx4Tn7Lb0Wc5Hk2Jd9"]
)
def test_a_weak_secret_gives_no_key(text: str) -> None:
    for function in (derive, derive_lasting):
        with pytest.raises(UsageError, match="easy to guess"):
            function(Secret(literal=text), "any")


def test_a_weak_secret_is_refused_before_the_first_change(site: Site, master: Path) -> None:
    master.write_text("open-stack")
    assert "easy to guess" in reasons(site.run(deploy()))
    assert site.changes == []


def test_successors_keep_only_the_lasting_values() -> None:
    first = Secret(literal="q8Zr1mVx4Tn7Lb0Wc5Hk2Jd9")
    secrets = [first, next_secret(first), next_secret(next_secret(first))]
    assert len({derive(secret, "one") for secret in secrets}) == 3
    assert len({derive_lasting(secret, "one") for secret in secrets}) == 1


@pytest.mark.parametrize("task", [inspect_controller, check_secret])
def test_another_secret_is_refused(site: Site, master: Path, task: Any) -> None:
    """An old copy would set all passwords back, and a new one would give new storage nodes other hash values."""
    assert site.run(task, on=CONTROL).ok
    master.write_text("q8Zr1mVx4Tn7Lb0Wc5Hk2Jd9")
    assert "has another secret" in site.refusal(task, on=CONTROL)
    del site["control1"].files[RECORD]
    assert site.run(task, on=CONTROL).ok


@pytest.mark.parametrize("evidence", [RECORD, RESTORE_MARKER])
def test_a_doubtful_secret_is_refused_only_for_a_new_cloud(site, master, evidence):
    @nornir_stack.chain("check", hosts=CONTROL)
    def check(run):
        refuse_doubtful_new_secret(run)

    master.write_text("q8Zr1mVx4Tn7Lb0Wc5Hk2Jd9 \n")
    del site["control1"].files[RECORD]
    assert "a space at one end" in site.refusal(check())
    assert "a space at one end" in site.refusal(deploy())
    site["control1"].files[evidence] = "there"
    assert site.run(check()).ok


def test_an_interrupted_change_continues_with_the_same_secret(
    site: Site, master: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The next change gets another one. Only the owner can read the file, and no copy of the old secret stays."""
    deployment, before = Deployment(monkeypatch), lasting_values(site)
    old = get_topology(site.nr.inventory).password("messages").reveal()
    deployment.fails = True
    assert not site.run(change_secret()).ok
    deployment.fails = False
    report = site.run(change_secret())
    assert "Users must import the new CA" in report.answer
    assert "completed an earlier change" in report.to_json()
    assert "completed an earlier change" not in site.run(change_secret()).to_json()
    first, continued, second = deployment.passwords
    assert (first == continued, len({old, first, second})) == (True, 3)
    assert lasting_values(site) == before
    assert site.changes.count("control1: keys of Ceph") == site.changes.count("control1: CA of Galera") == 3
    assert [file.name for file in master.parent.glob("*master*")] == ["master"]
    assert master.stat().st_mode & 0o777 == 0o600
    assert master.read_text().strip() not in report.to_json()


def test_a_change_removes_the_old_passwords_from_copies(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    Deployment(monkeypatch)
    site["host1"].answer("look for old passwords", get_topology(site.nr.inventory).password("messages").reveal())
    site["host1"].answer("look for old private keys", "/var/backups/before-restore/etc/host.pem\n")
    assert reasons(site.run(change_secret())) == ""
    assert "host1: remove 1 old passwords from /var/lib/nornir-stack/replaced, /var/backups/before-restore" in site.changes
    assert "host1: remove 1 private keys from /var/lib/nornir-stack/replaced, /var/backups/before-restore" in site.changes


def test_the_time_of_a_secret_is_the_end_of_its_change(site: Site, monkeypatch: pytest.MonkeyPatch) -> None:
    """A backup that was taken before has old passwords. A later deployment keeps the time."""
    deployment, controller = Deployment(monkeypatch), site["control1"]

    def time_after(work: Any, now: int) -> str:
        controller.answer("date +", f"{now}.5")
        site.run(work, **({"on": CONTROL} if work is record_secret_time else {}))
        return controller.files[SECRET_TIME].split()[-1]

    assert time_after(record_secret_time, 100) == "100"
    deployment.fails = True
    assert time_after(change_secret(), 200) == "0"
    assert time_after(record_secret_time, 300) == "300"
    deployment.fails = False
    assert time_after(change_secret(), 400) == "400"
    assert time_after(record_secret_time, 500) == "400"


def test_a_cloud_of_an_earlier_release_keeps_its_backups(site: Site) -> None:
    """The time of this deployment would make a restore refuse all of them."""
    del site["control1"].files[SECRET_TIME]
    site["control1"].answer("the time of the cloud's secret", "100")
    assert site.run(record_secret_time, on=CONTROL).ok
    assert site["control1"].files[SECRET_TIME] == "format 1\n100\n"


@pytest.mark.parametrize("is_replaced", [False, True])
def test_a_change_that_ended_before_the_controller_knew(
    site: Site, master: Path, monkeypatch: pytest.MonkeyPatch, is_replaced: bool
) -> None:
    Deployment(monkeypatch)
    old = master.read_text()
    master.with_name("master.before-change").write_text(old)
    if is_replaced:
        master.write_text(next_secret(Secret(f"file:{master}")).reveal())
    assert reasons(site.run(change_secret())) == ""
    assert master.read_text() != old


@pytest.mark.parametrize("parts", [[], ["dashboard", "S3"]])
def test_a_change_ends_all_tokens_and_adds_no_service(site: Site, monkeypatch: pytest.MonkeyPatch, parts: list[str]) -> None:
    Deployment(monkeypatch)
    if parts:
        site["control1"].files |= {OWN_SETTINGS: "", PROXY_CONF: "[filter:s3token]\npassword = old\n"}
    assert reasons(site.run(change_secret())) == ""
    assert [part for part in ("dashboard", "S3") if f"control1: {part}" in site.changes] == parts
    tokens = ["write the keys 0, 2 to /etc/keystone/fernet-keys", "restart memcached"]
    tokens += ["restart swift-proxy.service"] if parts else []
    assert site.changes[-len(tokens) - 1 : -1] == [f"control1: {change}" for change in tokens]


@pytest.mark.parametrize("is_redundant", [False, True])
def test_several_controllers_share_the_new_keys_before_their_caches_restart(
    site: Site, monkeypatch: pytest.MonkeyPatch, is_redundant: bool
) -> None:
    """A controller with the old keys would accept an old token, and put it into the cache again."""
    Deployment(monkeypatch)
    module = import_module("nornir_stack.tasks.openstack.upkeep.new_secret")
    controllers = {"control1": "10.0.0.1", "control2": "10.0.0.2"} if is_redundant else {}
    monkeypatch.setattr(module, "get_topology", lambda inventory: replace(get_topology(inventory), controllers=controllers))
    monkeypatch.setattr(module, "share_newest_keys", lambda run, name: run.stage(name, [note_task("share")], CONTROL))
    assert reasons(site.run(change_secret())) == ""
    steps = ["write the keys 0, 2 to /etc/keystone/fernet-keys", *["share"] * is_redundant, "restart memcached"]
    assert site.changes[-len(steps) - 1 : -1] == [f"control1: {step}" for step in steps]


@pytest.mark.parametrize(
    ("path", "text", "reason"),
    [(PROXY_CONFIG, "no certificate", "without TLS"), ("/etc/os-release", DEBIAN_12, "Debian 13")],
)
def test_a_cloud_that_cannot_be_deployed_keeps_its_secret(site: Site, path: str, text: str, reason: str) -> None:
    site["control1"].files[path] = text
    assert reason in site.refusal(change_secret())


def test_a_dry_run_keeps_the_secret(site: Site, master: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    deployment, before = Deployment(monkeypatch), master.read_text()
    assert site.run(change_secret(), dry_run=True).exit_code == 3
    assert (master.read_text(), deployment.passwords) == (before, [])


@pytest.mark.parametrize("host", ["host1", "control1"])
def test_a_change_needs_all_hosts(site: Site, host: str) -> None:
    site[host].reachable = False
    assert host in site.refusal(change_secret())


@pytest.mark.parametrize("is_continued", [False, True])
def test_a_change_needs_the_present_secret(site: Site, master: Path, is_continued: bool) -> None:
    if is_continued:
        master.with_name("master.before-change").write_text("Zr1mVx4Tn7Lb0Wc5Hk2Jd9q8")
    master.write_text("q8Zr1mVx4Tn7Lb0Wc5Hk2Jd9")
    assert "has another secret" in site.refusal(change_secret())


def test_a_change_begins_only_with_all_monitors(site: Site, master: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """An interrupted one continues, because it may have left a monitor outside of the quorum."""
    Deployment(monkeypatch)
    site["host1"].answer("read the monitor", "data")
    assert "not in the quorum" in site.refusal(change_secret())
    master.with_name("master.before-change").write_text(master.read_text())
    master.write_text(next_secret(Secret(f"file:{master}")).reveal())
    assert reasons(site.run(change_secret())) == ""


def test_ceph_must_not_keep_a_copy_of_the_secret(site: Site, master: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A secret of its own is fine."""
    Deployment(monkeypatch)
    host = site.nr.inventory.hosts["host1"]
    host.data["ceph"] = {**host.data["ceph"], "secret": Secret(literal=master.read_text().strip())}
    assert "Ceph would keep its keys" in site.refusal(change_secret())
    host.data["ceph"] = {**host.data["ceph"], "secret": Secret(literal="q8Zr1mVx4Tn7Lb0Wc5Hk2Jd9")}
    assert reasons(site.run(change_secret())) == ""


def test_a_change_needs_the_api(site: Site) -> None:
    site.nr.inventory.hosts["shop"].data["skip"] = "not now"
    assert "Remove 'skip'" in site.refusal(change_secret())


def test_other_settings_must_not_read_the_file(site: Site, master: Path) -> None:
    """Old backups could not be decrypted any more."""
    site.nr.inventory.defaults.data["galera"]["backup_password"] = Secret(f"file:{master}")
    assert f"galera.backup_password also reads {master}" in site.refusal(change_secret())


@pytest.mark.parametrize("reference", ["env:HOME", "file:/no/such/file", "cmd:/etc/hostname"])
def test_a_secret_outside_of_a_file_cannot_change(site: Site, reference: str) -> None:
    site.nr.inventory.defaults.data["openstack"]["secret"] = Secret(reference)
    with pytest.raises(UsageError, match="is not in a file"):
        site.run(change_secret())
    assert site.changes == []
