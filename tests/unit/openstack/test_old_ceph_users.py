"""After a change of the secret, an old user of Ceph is revoked only when nothing depends on it."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest

import nornir_stack
from nornir_stack import Secret, all_hosts, chain, hosts
from nornir_stack.tasks.ceph.users.clients import keyring_path
from nornir_stack.tasks.keys.master_secret import next_secret
from nornir_stack.tasks.openstack.ceph.user_names import SERVICES_IN_CEPH, current_user, libvirt_secret
from nornir_stack.tasks.openstack.ceph_access import libvirt_keys, move_attachments, old_users
from nornir_stack.tasks.openstack.services import cinder, glance, nova
from nornir_stack.tasks.openstack.topology import get_topology
from tests.unit.cli.clouds import init_cloud
from tests.unit.script_shell import Shell
from tests.unit.scripted import Reply, lose_answer, reasons

if TYPE_CHECKING:
    from pathlib import Path

    from tests.unit.scripted import Script

DISK = "<disk>\n<auth username='{user}'>\n<secret type='ceph' uuid='{secret}'/>\n</auth>\n</disk>\n"
DOMAIN = """<domain><name>instance-1</name><uuid>1234</uuid>
<metadata><n:instance xmlns:n='nova'><n:name>web</n:name></n:instance></metadata><devices>{disks}</devices></domain>"""


class Cloud:
    """The cloud of `init --cloud` after a change. Ceph has the users of both secrets, and two that are not ours."""

    def __init__(self, scripted: Script, folder: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        init_cloud(folder)
        self.master = folder / "secrets/master"
        self.first = self.master.read_text()
        self.master.write_text(next_secret(Secret(literal=self.first.strip())).reveal())
        self.site = scripted(nornir_stack.open(folder / "inventory"))
        self.inventory, self.host = self.site.nr.inventory, self.site["host1"]
        self.new = {service: current_user(self.inventory, service) for service in SERVICES_IN_CEPH}
        self.others = {"admin", "cinder-backup", *self.new.values()}
        self.users = {*SERVICES_IN_CEPH, *self.others}
        self.rows, self.updates = [], []
        self.host.answer("list the users of Ceph", self._list_users)
        self.host.answer("auth rm", lambda command: self.users.remove(command.argv[-1].removeprefix("client.")))
        for label in ("look for keys of Ceph", "compare the key of", "find the definitions", "read the disks"):
            self.host.answer(label)
        self.host.answer("list the clients of the monitor", "[]")
        monkeypatch.setattr(move_attachments, "query_as_service", lambda *_: self.rows)
        monkeypatch.setattr(move_attachments, "change_as_service", self._update)

    def _list_users(self, _):
        return json.dumps({"auth_dump": [{"entity": f"client.{user}", "key": f"the-key-of-{user}"} for user in self.users]})

    def _update(self, _node, _topology, database, _sql, *, values, description):
        self.updates.append((database, *values))
        self.site.changes.append(description)

    def run(self, step, *arguments, **options):
        return self.site.run(chain("step", hosts=all_hosts)(lambda run: step(run, *arguments))(), **options)

    def retire(self, **options):
        report = self.run(old_users.retire_old_users, **options)
        assert reasons(report) == ""
        return report.to_json()

    def start_instance(self, user):
        disk = DISK.format(user=user, secret=libvirt_secret(self.inventory, user))
        self.host.answer("read the disks", "\x1d" + DOMAIN.format(disks=disk))


@pytest.fixture
def cloud(scripted: Script, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Cloud:
    return Cloud(scripted, tmp_path, monkeypatch)


def test_the_services_get_new_users(cloud: Cloud) -> None:
    topology = get_topology(cloud.inventory)
    assert not set(cloud.new.values()) & set(SERVICES_IN_CEPH)
    assert f"'rbd_store_user': '{cloud.new['glance']}'" in str(glance.GLANCE.configuration(topology))
    for service, files in {
        "cinder": cinder.CINDER.configuration(topology),
        "nova": nova.compute_configuration(topology, ""),
    }.items():
        assert f"'rbd_user': '{cloud.new[service]}'" in str(files)
        assert f"'rbd_secret_uuid': '{libvirt_secret(cloud.inventory, cloud.new[service])}'" in str(files)


def test_the_first_secret_needs_no_step(cloud: Cloud) -> None:
    cloud.master.write_text(cloud.first)
    for step in (old_users.retire_old_users, old_users.move_volumes, old_users.require_current_users):
        assert cloud.run(step).stages == ()


def test_unused_users_leave_no_key_behind(cloud: Cloud) -> None:
    """Ceph is last, so that an interrupted run continues. Users of the operator stay."""
    cloud.users.add("nova-0123abcd")
    cloud.host.files |= {keyring_path("nova"): "", f"/etc/libvirt/secrets/{libvirt_secret(cloud.inventory, 'nova')}.xml": ""}
    assert "the-key-of" not in cloud.retire()
    assert cloud.users == cloud.others
    assert cloud.site.changes[0] == "host1: take the key of nova from libvirt"
    assert keyring_path("nova") in cloud.site.changes[1]
    cloud.site.changes.clear()
    cloud.retire()
    assert cloud.site.changes == []
    assert "still accepts" not in cloud.retire(limit=hosts("control1"))


def test_ceph_must_list_its_users(cloud: Cloud, monkeypatch: pytest.MonkeyPatch) -> None:
    silence = lose_answer(monkeypatch, "users of Ceph", "host1")
    assert silence in reasons(cloud.run(old_users.retire_old_users))


def test_an_instance_keeps_its_user(cloud: Cloud) -> None:
    cloud.start_instance("nova")
    assert "client.nova of an earlier secret, because these instances use it: web (1234)" in cloud.retire()
    assert cloud.users == {*cloud.others, "nova"}


def test_a_client_that_libvirt_does_not_know_keeps_its_user(cloud: Cloud) -> None:
    session = {"entity_name": "client.cinder", "open": True, "authenticated": True, "socket_addr": {"addr": "10.0.0.7:0"}}
    failed_login = {**session, "entity_name": "client.nova", "authenticated": False}
    cloud.host.answer("list the clients of the monitor", json.dumps([session, failed_login]))
    assert "connected from 10.0.0.7" in cloud.retire()
    assert cloud.users == {*cloud.others, "cinder"}


@pytest.mark.parametrize("read", ["read the disks", "list the clients of the monitor"])
def test_without_an_answer_all_users_stay(cloud: Cloud, read: str) -> None:
    cloud.host.answer(read, Reply(exit_code=1))
    assert "instances may depend on that" in cloud.run(old_users.retire_old_users).to_json()
    assert set(SERVICES_IN_CEPH) <= cloud.users


def test_a_limited_run_revokes_and_moves_nothing(cloud: Cloud) -> None:
    cloud.rows = [("cinder", libvirt_secret(cloud.inventory, "cinder"))]
    assert "leaves out host1" in cloud.retire(limit=hosts("control1"))
    cloud.run(old_users.move_volumes, limit=hosts("control1"))
    assert cloud.site.changes == []


def test_only_a_whole_run_begins_the_move(cloud: Cloud) -> None:
    """Glance would get a user that Ceph does not have."""
    assert cloud.run(old_users.refuse_partial_move, limit=hosts("control1")).ok
    cloud.users.remove(cloud.new["glance"])
    assert cloud.run(old_users.refuse_partial_move).ok
    assert "Deploy the whole cloud first" in reasons(cloud.run(old_users.refuse_partial_move, limit=hosts("control1")))


def test_volumes_and_definitions_move_before_a_user_is_revoked(cloud: Cloud) -> None:
    """A volume in another Ceph stays, even if its user has the same name. So does one without Ceph."""
    old, new = (libvirt_secret(cloud.inventory, user) for user in ("cinder", cloud.new["cinder"]))
    cloud.rows = [("cinder", old), ("cinder", "another"), (cloud.new["cinder"], new), (None, None)]
    cloud.host.answer("find the definitions with cinder", "/etc/libvirt/qemu/instance-1.xml\n")
    cloud.retire()
    assert cloud.updates == [(database, cloud.new["cinder"], new, old) for database in ("cinder", "nova")]
    assert cloud.site.changes[2] == f"host1: let instance-1 use {cloud.new['cinder']} from its next start"


@pytest.mark.parametrize("is_installed", [False, True])
def test_a_later_node_gets_the_old_keys_too(cloud: Cloud, is_installed: bool) -> None:
    """Otherwise no old instance could migrate to it."""
    cloud.host.answer("look for keys of Ceph", Reply(exit_code=0 if is_installed else 1))
    cloud.host.answer("compare the key of", Reply(exit_code=1))
    assert cloud.run(old_users.share_keys, hosts("host1")).ok
    users = {"nova", "cinder", cloud.new["nova"], cloud.new["cinder"]} if is_installed else set()
    assert set(cloud.site.changes) == {f"host1: give libvirt the key of {user}" for user in users}


def test_a_definition_keeps_the_user_of_another_ceph(tmp_path: Path) -> None:
    shell = Shell(tmp_path)
    other = DISK.format(user="cinder", secret="other")
    shell.write({"old": DISK.format(user="cinder", secret="aaa") * 2 + other})
    shell.replace("virsh", "case $4 in dumpxml) cat old ;; define) cat >new ;; esac")
    assert shell.run(libvirt_keys._REDEFINE, "vm", "cinder", "aaa", "cinder-1", "bbb").returncode == 0
    assert (tmp_path / "new").read_text() == DISK.format(user="cinder-1", secret="bbb") * 2 + other


def test_running_suspended_and_rescued_instances_are_bound(tmp_path: Path) -> None:
    shell = Shell(tmp_path)
    script = shell.move(libvirt_keys._PRINT_BOUND, "/var/lib/nova")
    shell.write({"var/lib/nova/instances/1/unrescue.xml": "rescued"})
    shell.replace("virsh", "case $4 in list) echo vm ;; dumpxml) echo running ;; managedsave-dumpxml) echo suspended ;; esac")
    assert shell.run(script).stdout.split() == ["running", "suspended", "rescued"]
    for failing in ("list --uuid", "dumpxml", "list --all", "managedsave-dumpxml"):
        shell.replace("virsh", f'case "$4 $5" in "{failing}"*) exit 1 ;; esac; echo vm')
        assert shell.run(script).returncode == 1
