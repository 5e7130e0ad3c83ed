"""The cloud of `init --cloud` on scripted hosts, with a store. Galera, Ceph and the deployment have their own tests."""

from __future__ import annotations

import json
from dataclasses import replace
from datetime import datetime
from hashlib import sha256
from typing import TYPE_CHECKING, Any

import nornir_stack
from nornir_stack import Node
from nornir_stack.tasks.openstack.backups import resources
from nornir_stack.tasks.openstack.backups.resources import CloudContents, Resource
from nornir_stack.tasks.site.backups.catalog import Identity, Manifest
from nornir_stack.tasks.site.backups.seals import Place, Seal
from nornir_stack.tasks.site.backups.store import seal_keys
from nornir_stack.tasks.storage.backups.versions import _SURVIVOR
from nornir_stack.tasks.system.software.packages import packages
from tests import ROOT
from tests.unit.cli.clouds import init_cloud
from tests.unit.maintenance.models import stand_in
from tests.unit.scripted import Reply
from tests.unit.site.three_machines import open_cloud

if TYPE_CHECKING:
    from pathlib import Path

    import pytest

    from nornir_stack import Command
    from tests.unit.scripted import Script

OLD = Identity(label="20261101T013000Z", origin="first", timeline="0b7e1d52-b6a0-11f1-9c41-5e0f3a7d2c18")
NEW = replace(OLD, label="20261102T013000Z")
IMAGE = Resource(kind="image", id="i1", name="debian", project="admin", prefix="images/i1")
VOLUME = Resource(kind="volume", id="v1", name="data", project="shop", prefix="volumes/volume-v1")
INSTANCE = Resource(kind="instance", id="s1", name="web", project="main", prefix="vms/s1_disk", host="host1", is_active=True)
DISKS = ("images/i1", "volumes/volume-v1", "vms/s1_disk", "vms/s1_disk.config")
PARTS = ("databases", "system:host1", "system:control1", "files:host1", "files:control1", *(f"disk:{disk}" for disk in DISKS))
MANIFEST = Manifest(
    parts=PARTS,
    database_backup=f"{OLD.label}-full",
    controller="control1",
    compute_ids={"host1": "c1"},
    mounts={},
    instances={"s1": "host1"},
)
ELSEWHERE = Place(public="192.0.2.20", machines=("192.0.2.1", "192.0.2.2"))
READ_HOST, LIST_BACKUPS = "read the state of the host", "list the backups in"
UNREADABLE = f'Ignoring "{"1f" * 32}": failed to load snapshot 1f1f1f1f\n'


def galera_manifest(label: str, **changes: object) -> str:
    """Return the manifest of a backup of Galera, as release 0.1.0 wrote it."""
    sample = ROOT / "tests/cases/galera/stored/0.1.0/20270106T075834Z-full/manifest.json"
    return json.dumps({**json.loads(sample.read_text()), "label": label, **changes})


def snapshots(identity: Identity, *parts: str) -> list[dict[str, Any]]:
    """Return what restic lists for the parts of a backup."""
    summary = {"total_bytes_processed": 1 << 20, "data_added_packed": 1 << 10}
    return [{"id": f"{identity.label}/{part}", "tags": identity.tags(part).split(","), "summary": summary} for part in parts]


def complete(identity: Identity) -> list[dict[str, Any]]:
    return snapshots(identity, *PARTS, "manifest")


def sealed(identity: Identity, key: bytes, *, time: int = 0, place: Place = ELSEWHERE) -> list[dict[str, Any]]:
    """Return the snapshots of a backup with a signed seal. By default, its time is that of its label."""
    parts = [{**part, "id": sha256(part["id"].encode()).hexdigest()} for part in complete(identity)]
    time = time or int(datetime.fromisoformat(identity.label).timestamp())
    tags = Seal(time=time, place=place, snapshots=[part["id"] for part in parts]).sign(identity.tags("seal"), key)
    return [*parts, {"id": f"{identity.label}/seal", "tags": tags.split(",")}]


class SavedCloud:
    """A cloud with an image, a volume and an instance. `node` has the roles of one more host.

    Attributes:
        stored: The snapshots in the store. None: it does not exist.
        disks: Those in Ceph.
    """

    def __init__(
        self,
        scripted: Script,
        monkeypatch: pytest.MonkeyPatch,
        folder: Path,
        *,
        machines: int = 1,
        node: str = "",
        **settings: object,
    ) -> None:
        if machines == 1:
            init_cloud(folder)
        else:
            (folder / "inventory").mkdir()
            open_cloud(folder / "inventory", machines, {"\ndemo: #": "\nshop: #"})
        with (folder / "inventory/hosts.yaml").open("a") as file:
            file.write("vault: {hostname: vault.example.net}\n" if settings.get("host") == "vault" else "")
            file.write(f"node: {{hostname: 192.0.2.77, groups: [{node}]}}\n" if node else "")
        nr = nornir_stack.open(folder / "inventory")
        nr.inventory.hosts["shop"].data["site_backup"] = settings
        self.site = scripted(nr)
        self.seal_key = seal_keys(nr.inventory)[-1]
        self.stored: list[dict[str, Any]] | None = complete(OLD)
        self.disks = list(DISKS)
        self.manifest = MANIFEST
        self.contents = CloudContents(("admin", "main", "shop"), (IMAGE, VOLUME, INSTANCE))
        stand_in(monkeypatch, resources.cloud_contents, lambda task: Node(task).result(self.contents))
        stand_in(monkeypatch, packages, lambda task, **_: Node(task).result({}))
        for name in nr.inventory.hosts:
            host = self.site[name]
            host.answer(READ_HOST, "")
            host.answer("read the host keys", "ssh-ed25519 AAAA\n")
            host.answer("id cloud-backup")
            host.answer("test -w")
            host.answer("list the repositories")
            host.answer("list the bucket", "HTTP/1.1 200 OK\n\n")
            host.answer("read the rules of the bucket", "HTTP/1.1 403 Forbidden\n\n")
            host.answer("read the test object", f"HTTP/1.1 200 OK\nx-amz-version-id: 1\n\n{_SURVIVOR}")
            host.answer("stat -f -c %T", "ext2/ext3\n")
            host.answer(LIST_BACKUPS, lambda _: Reply(exit_code=10) if self.stored is None else json.dumps(self.stored))
            host.answer("read the manifest", lambda _: self.manifest.as_json())
            host.answer("read the description of the databases", lambda _: galera_manifest(self.manifest.database_backup))
            host.answer("read the network driver of the backup", "[ml2]\nmechanism_drivers = ovn\n")
            host.answer("read the part")
            host.answer("list the disks", lambda _: "".join(f"{disk}\n" for disk in self.disks))
            host.answer("rbd list --long", self.describe_pool)
            host.answer("find the snapshots of a backup")
            host.answer("find them in the trash")
            host.answer("rbd du", json.dumps({"images": [{"name": "volume-v1", "used_size": 3 << 30}] * 2}))
            host.answer("measure the space of the store", f"{9 << 30} {2 << 30}\n")

    def describe_pool(self, command: Command) -> str:
        prefix = f"{command.argv[-1]}/"
        return json.dumps(
            [{"image": disk.removeprefix(prefix), "size": 1 << 30} for disk in self.disks if disk.startswith(prefix)]
        )

    def changes(self, *words: str) -> list[str]:
        """Return the changes that have one of these words, in their order."""
        return [change for change in self.site.changes if any(word in change for word in words)]
