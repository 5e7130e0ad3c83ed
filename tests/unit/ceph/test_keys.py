"""The monitors, the managers and client.admin follow a new secret, and never return to an old one."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

from nornir_stack import Secret, all_hosts, chain, hosts
from nornir_stack.tasks import ceph
from nornir_stack.tasks.ceph.cluster.keys import change_keys, check_key_change
from nornir_stack.tasks.ceph.users.clients import keyring_path
from nornir_stack.tasks.ceph.users.derived_keys import derive_key, format_keyring
from nornir_stack.tasks.keys.master_secret import next_secret
from nornir_stack.tasks.site import change_secret
from tests.unit.ceph.model import CephModel
from tests.unit.scripted import Reply, lose_answer, reasons

if TYPE_CHECKING:
    from pathlib import Path

    from tests.unit.scripted import Script

STARTED = "Tue 2026-11-24 18:20:36 UTC"
CLIENTS = "list the clients of the monitor"
check = chain("check", hosts=all_hosts)(check_key_change)


class KeyedCeph(CephModel):
    """Three deployed hosts whose daemons run with the key that their file had at their start."""

    def __init__(self, scripted: Script) -> None:
        super().__init__(scripted, **{name: {"file_size": "20G"} for name in ("c1", "c2", "c3")})
        self.loaded = {}
        assert self.site.run(ceph.deploy()).ok
        for name in self.hosts:
            host = self.site[name]
            host.files[self.keyring(f"ceph-mon@{name}")] = format_keyring(self.site.nr.inventory, "mon.", {}).reveal()
            for unit in (f"ceph-mon@{name}.service", f"ceph-mgr@{name}.service"):
                self.load(name, unit)
            host.answer("systemctl restart", lambda command, name=name: self.load(name, command.argv[-1]))
            host.answer("and the times of its files", lambda command, name=name: self.times(name, command.argv[4]))
            host.answer("ask the monitor for its version")
        self.site.changes.clear()

    def keyring(self, unit):
        return f"/var/lib/ceph/{unit[5:8]}/ceph-{unit[9:11]}/keyring"

    def load(self, name, unit):
        self.loaded[unit] = self.site[name].files[self.keyring(unit)]

    def times(self, name, unit):
        is_loaded = self.loaded[unit] == self.site[name].files[self.keyring(unit)]
        return f"{STARTED}\n{0 if is_loaded else 2e9}"

    def _read_monitor(self, host):
        """A monitor is in the quorum only if another one has its key."""
        (name,) = (name for name, other in self.hosts.items() if other is host)
        keys = [text.split()[3] for unit, text in self.loaded.items() if "mon@" in unit]
        if keys and keys.count(self.loaded[f"ceph-mon@{name}.service"].split()[3]) == 1:
            return "data"
        return super()._read_monitor(host)

    def set_secret(self, change=next_secret):
        old = self.site.nr.inventory.hosts["c1"].data["ceph"]["secret"]
        new = change(old)
        for host in self.site.nr.inventory.hosts.values():
            host.data["ceph"] = {**host.data["ceph"], "secret": new}
        return old

    def has_current_keys(self):
        inventory = self.site.nr.inventory
        for unit, text in self.loaded.items():
            if derive_key(inventory, "mon." if "mon@" in unit else f"mgr.{unit[9:11]}").reveal() not in text:
                return False
        admin = derive_key(inventory, "client.admin").reveal()
        return all(admin in self.site[name].files[keyring_path("admin")] for name in self.hosts)


@pytest.fixture
def model(scripted: Script) -> KeyedCeph:
    return KeyedCeph(scripted)


def test_a_deployment_replaces_the_keys_of_the_first_secret(model: KeyedCeph) -> None:
    """Release 0.1.0 has left them. The hosts keep the old key of admin until Ceph accepts the new one."""
    model.set_secret()
    assert (model.site.run(ceph.deploy(), dry_run=True).exit_code, model.site.changes) == (3, [])
    assert reasons(model.site.run(ceph.deploy())) == ""
    assert model.has_current_keys()
    before, _, after = "\n".join(model.site.changes).partition("set the key of client.admin")
    assert (before.count("restart -- ceph-mon@"), "admin.keyring" in before, "admin.keyring" in after) == (3, False, True)
    assert model.site.run(ceph.deploy()).changed == ()


@pytest.mark.parametrize("command", [ceph.deploy, change_keys])
@pytest.mark.parametrize(("host", "step"), [("c1", "restart"), ("c2", "restart"), ("c3", "restart"), ("c1", "--name=mon.")])
def test_an_interrupted_change_continues(model: KeyedCeph, command, host: str, step: str) -> None:
    """One monitor may be outside of the quorum then."""
    model.set_secret()
    model.site[host].answer(step, Reply(exit_code=1))
    assert not model.site.run(command()).ok
    model.site[host].answer("--name=mon.")
    model.site[host].answer("restart", lambda restart: model.load(host, restart.argv[-1]))
    assert reasons(model.site.run(command())) == ""
    assert model.has_current_keys()
    assert "c1: set the key of client.admin" in model.site.changes


def test_only_a_change_of_the_secret_replaces_later_keys(model: KeyedCeph) -> None:
    """A deployment cannot tell a newer secret from an old copy, whose keys have leaked."""
    first = model.set_secret()
    assert model.site.run(change_keys()).ok
    model.set_secret(lambda _: first)
    assert "keys of another secret" in model.site.refusal(ceph.deploy())
    model.set_secret()
    assert reasons(model.site.run(change_keys())) == ""
    assert model.has_current_keys()


def test_a_change_begins_only_with_all_monitors(model: KeyedCeph) -> None:
    model.set_secret()
    model.hosts["c2"].units.running_units.remove("ceph-mon@c2.service")
    assert "c2 has data of Ceph, but its monitor is not in the quorum" in model.site.refusal(change_keys())


def test_a_limited_run_changes_no_key(model: KeyedCeph) -> None:
    model.set_secret()
    assert "leaves out c3" in model.site.refusal(ceph.deploy(), limit=hosts("c1", "c2"))
    assert "leaves out c3" in model.site.refusal(check(), limit=hosts("c1", "c2"))


@pytest.mark.parametrize(("command", "step"), [(check, "monitors"), (change_keys, "keys")])
def test_all_hosts_must_answer(model: KeyedCeph, monkeypatch: pytest.MonkeyPatch, command, step: str) -> None:
    model.set_secret()
    silence = lose_answer(monkeypatch, step, "c2")
    assert silence in model.site.refusal(command())


def test_the_others_keep_their_key_if_the_first_monitor_does_not_return(model: KeyedCeph) -> None:
    model.set_secret()
    model.site["c1"].answer("ask the monitor for its version", Reply(exit_code=1))
    assert not model.site.run(change_keys()).ok
    assert {change.partition(":")[0] for change in model.site.changes} == {"c1"}


def test_admin_keeps_its_key_until_the_quorum_is_complete(model: KeyedCeph) -> None:
    model.set_secret()
    model.site["c3"].answer("systemctl restart")  # it keeps the old key
    assert "c3 has data of Ceph, but its monitor is not in the quorum" in reasons(model.site.run(change_keys()))
    assert "admin" not in "\n".join(model.site.changes)


def test_ceph_must_serve_with_its_new_keys(model: KeyedCeph) -> None:
    model.set_secret()
    model.checks["OSD_DOWN"] = "HEALTH_WARN"
    assert "Ceph reports OSD_DOWN" in reasons(model.site.run(change_keys()))


def test_a_host_without_a_monitor_takes_no_part(model: KeyedCeph) -> None:
    """It gets the new keys when it joins."""
    model.set_secret()
    del model.site["c3"].files[model.keyring("ceph-mon@c3")]
    model.site["c3"].answer("read the monitor", "empty")
    assert reasons(model.site.run(change_keys())) == ""
    assert {change.partition(":")[0] for change in model.site.changes} == {"c1", "c2"}


@pytest.fixture
def file(model: KeyedCeph, tmp_path: Path) -> Path:
    """The file of the secret. Ceph has no clients."""
    file = tmp_path / "ceph"
    file.write_text(model.set_secret(lambda _: Secret(f"file:{file}")).reveal())
    for name in model.hosts:
        model.site[name].answer(CLIENTS, "[]")
    return file


def connect(model: KeyedCeph, user: str) -> None:
    session = {"entity_name": user, "open": True, "authenticated": True, "socket_addr": {"addr": "10.0.0.7:0"}}
    model.site["c3"].answer(CLIENTS, json.dumps([session]))


def test_ceph_without_a_cloud_changes_its_secret(model: KeyedCeph, file: Path) -> None:
    """A client with its own user is no obstacle."""
    connect(model, "client.app")
    for _ in range(2):
        old = file.read_text()
        assert (model.site.run(change_secret(), dry_run=True).exit_code, file.read_text()) == (3, old)
        assert model.site.run(change_secret()).exit_code == 0
        assert (file.read_text() != old, model.has_current_keys()) == (True, True)
        assert list(file.parent.glob("ceph?*")) == []
        assert model.site.run(ceph.deploy()).changed == ()


def test_a_connected_admin_keeps_its_key(model: KeyedCeph, file: Path) -> None:
    """A monitor that does not list its clients may have one."""
    old = file.read_text()
    connect(model, "client.admin")
    assert "client.admin is connected from 10.0.0.7" in model.site.refusal(change_secret())
    model.site["c3"].answer(CLIENTS, Reply(exit_code=1, err="no socket"))
    assert "no socket" in model.site.refusal(change_secret())
    assert file.read_text() == old


def test_ceph_without_a_cloud_continues_with_the_same_secret(model: KeyedCeph, file: Path) -> None:
    """The monitor whose restart has failed does not answer."""
    model.site["c2"].answer("restart", Reply(exit_code=1))
    assert not model.site.run(change_secret()).ok
    new = file.read_text()
    model.site["c2"].answer("restart", lambda restart: model.load("c2", restart.argv[-1]))
    model.site["c2"].answer(CLIENTS, Reply(exit_code=1))
    assert "completed an earlier change" in model.site.run(change_secret()).to_json()
    assert (file.read_text(), model.has_current_keys()) == (new, True)


def test_ceph_without_a_cloud_needs_its_secret_and_its_quorum(model: KeyedCeph, file: Path) -> None:
    own = file.read_text()
    file.write_text("the-secret-of-another-ceph-Wc5Hk2Jd9")
    assert "keys of another secret" in model.site.refusal(change_secret())
    file.write_text(own)
    model.hosts["c2"].units.running_units.remove("ceph-mon@c2.service")
    assert "not in the quorum" in model.site.refusal(change_secret())
    model.site.nr.inventory.hosts["c1"].data["token"] = Secret(f"file:{file}")
    assert "token also reads" in model.site.refusal(change_secret())
