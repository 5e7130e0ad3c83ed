"""`swift.storage_node` on scripted hosts: Swift keeps finding its objects."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack import hosts
from nornir_stack.remote_files.ini import get_values
from nornir_stack.tasks.openstack.swift.proxy import PROXY_CONF
from nornir_stack.tasks.openstack.swift.rings import _READ_RINGS, SERVERS
from nornir_stack.tasks.openstack.swift.storage import HASHES, OBJECTS, RSYNCD, storage_node
from tests.unit.maintenance.models import Systemd
from tests.unit.openstack.scripted_cloud import Cloud
from tests.unit.scripted import reasons

if TYPE_CHECKING:
    from tests.unit.scripted import Script, Site

OWN_HASHES = "[swift-hash]\nswift_hash_path_suffix = own\nswift_hash_path_prefix = own\n"
ST1 = hosts("st1")


def storage(scripted: Script, monkeypatch: pytest.MonkeyPatch, *names: str, **swift: object) -> Site:
    site = Cloud(scripted, monkeypatch, {"storage": list(names)}, swift=swift, virtual_ips=True).site
    host = site["st1"]
    host.files |= {f"/etc/swift/{server}-server.conf": "[DEFAULT]\n" for server in SERVERS}
    host.files |= {HASHES: OWN_HASHES, RSYNCD: "[backups]\n", PROXY_CONF: "[pipeline:main]\npipeline = cache proxy-server\n"}
    host.answer(_READ_RINGS)
    host.answer("list Swift's devices", "mounted d1")
    Systemd(host, "memcached.service")
    return site


def test_existing_secrets_and_modules_stay(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """With other hash values Swift would not find its objects. A single device needs no rsync."""
    site = storage(scripted, monkeypatch, "st1")
    assert site.run(storage_node, on=ST1).ok
    assert site["st1"].files[HASHES] == OWN_HASHES
    assert "mount_check = true" in site["st1"].files[OBJECTS]
    assert [change for change in site.changes if "rsync" in change] == []


@pytest.mark.parametrize(("own", "interval"), [("", "1800"), ("[object-auditor]\ninterval = 60\n", "60")])
def test_the_auditor_rests_as_long_as_the_operator_wants(
    scripted: Script, monkeypatch: pytest.MonkeyPatch, own: str, interval: str
) -> None:
    site = storage(scripted, monkeypatch, "st1")
    site["st1"].files[OBJECTS] += own
    assert site.run(storage_node, on=ST1).ok
    assert list(get_values(site["st1"].files[OBJECTS], "object-auditor", "interval")) == [interval]


def test_the_proxy_offers_only_what_works(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """Versions are turned on. The synchronization of containers stays only for an operator who has set up its realms."""
    site = storage(scripted, monkeypatch, "st1")
    files = site["st1"].files
    realms = "/etc/swift/container-sync-realms.conf"
    files[realms] = "# [DEFAULT]\n# [realm1]\n"
    packaged = files[PROXY_CONF] = "[pipeline:main]\npipeline = cache container_sync versioned_writes proxy-server\n"
    assert site.run(storage_node, on=ST1).ok
    assert "allow_object_versioning = true" in files[PROXY_CONF]
    assert "container_sync" not in files[PROXY_CONF]
    files |= {PROXY_CONF: packaged, realms: "[ours]\n"}
    assert site.run(storage_node, on=ST1).ok
    assert "container_sync" in files[PROXY_CONF]


def test_only_an_unset_hash_value_is_set(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """The package's value is public. Two devices need rsync, whose other modules stay."""
    site = storage(scripted, monkeypatch, "st1", devices=["d1", "d2"])
    site["st1"].files[HASHES] = OWN_HASHES.replace("prefix = own", "prefix = changeme")
    assert site.run(storage_node, on=ST1).ok
    assert "suffix = own" in site["st1"].files[HASHES]
    assert "changeme" not in site["st1"].files[HASHES]
    assert site["st1"].files[RSYNCD] == "[backups]\n&include /etc/rsyncd.d\n"


def test_one_of_several_nodes_does_not_create_rings(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """The other nodes may have other rings."""
    assert "other hosts may have one" in storage(scripted, monkeypatch, "st1", "st2").refusal(storage_node, on=ST1)


def test_a_node_without_devices_stays_unchanged(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """It only has volumes or backups."""
    report = storage(scripted, monkeypatch, "st1", devices=[]).run(storage_node, on=ST1)
    assert (report.ok, report.changed) == (True, ())


def test_no_server_starts_without_its_disk_or_its_file(scripted: Script, monkeypatch: pytest.MonkeyPatch) -> None:
    """A plain folder would fill the system disk."""
    site = storage(scripted, monkeypatch, "st1")
    site["st1"].files[OBJECTS] += "mount_check = true\n"
    site["st1"].answer("list Swift's devices", "folder d1")
    assert "/srv/node/d1 is not mounted" in site.refusal(storage_node, on=ST1)
    site["st1"].answer("list Swift's devices", "mounted d1")
    del site["st1"].files[PROXY_CONF]
    assert f"{PROXY_CONF} does not exist" in reasons(site.run(storage_node, on=ST1))
    assert site["st1"].commands("systemctl start") == []
