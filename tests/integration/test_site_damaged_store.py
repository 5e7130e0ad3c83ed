"""A real store of restic loses each kind of its files in turn. A restore then has the newest data, or refuses before any change.

One host plays all roles. Its backups have a folder of random bytes in place of the databases, and nothing is deployed.
"""

import random
import shutil
from importlib import import_module

import pytest

from nornir_stack import Chain, RefusedError, Run, Stage, bind, chain, hosts
from nornir_stack.tasks import site
from nornir_stack.tasks.galera.settings import BACKUP_FOLDER as GALERA_FOLDER
from nornir_stack.tasks.site.backup import check_structure, create_store, save_manifest
from nornir_stack.tasks.site.backups.catalog import DATABASES, Identity, Manifest
from nornir_stack.tasks.site.backups.files import DATABASE_FOLDER, fetch_databases, save_databases
from nornir_stack.tasks.site.backups.store import get_store, store_contents
from nornir_stack.tasks.site.backups.store_access import open_store
from tests.integration.cloud_lab import enter, well
from tests.integration.cloud_site import SETTINGS, own_cloud
from tests.integration.harm import HARMS, harm_file
from tests.unit.scripted import reasons
from tests.unit.site.scripted_site import ELSEWHERE, galera_manifest

HOST = hosts("c1")
OLD, NEW = "20261101T013000Z", "20261102T013000Z"
FETCHED = "The test ends after the data."
SHARED = ("config", "keys")  # all backups need these files
KINDS = (*SHARED, "index", "data", "tree", DATABASES, "manifest", "seal")  # the last three are snapshots


@chain("new store", hosts=HOST)
def new_store(run: Run) -> None:
    open_store(run, HOST)
    run.stage("create", [create_store], HOST)


def run_task(nr, task):
    return Chain("task", Stage("task", [task], HOST)).run(nr)


class SavedHost:
    """A host with two backups. `files` has the files of each kind that the newer one needs."""

    def __init__(self, lab, folder) -> None:
        roles = {role: ["c1"] for role in ("controller", "compute", "network", "ceph")}
        self.lab, self.copy = lab, folder / "store"
        self.nr = own_cloud(lab, roles, {"defaults": {"ceph": {"secret": SETTINGS["secret"], "file_size": "20G"}}})
        self.store = lab.container("c1").root / get_store(self.nr.inventory).folder[1:]
        well(new_store().run(self.nr))
        self.save(OLD)
        older = set(self.store.rglob("*"))
        self.digest = self.save(NEW)
        shutil.copytree(self.store, self.copy)
        added = sorted(set(self.store.rglob("*")) - older, key=lambda path: path.stat().st_size)
        packs = [path for path in added if path.parent.parent.name == "data"]
        self.files = {
            "config": [self.store / "config"],
            "keys": list(self.store.glob("keys/*")),
            "index": [path for path in added if path.parent.name == "index"],
            "data": packs[-1:],
            "tree": packs[:-1],  # and the content of the manifest and the seal
        }
        newest = well(run_task(self.nr, store_contents)).value(store_contents, "c1").backups[-1]
        self.files |= {part: [self.store / "snapshots" / name] for part, name in newest.parts.items()}

    def save(self, label: str, **changes: object) -> str:
        """Take a backup, and return the digest of its data. `changes` are for the manifest of Galera."""
        identity = Identity(label=label, origin="first", timeline="one")
        manifest = Manifest(database_backup=label, controller="c1", compute_ids={}, mounts={}, instances={})
        digest = enter(self.lab, "c1", 'mkdir -p "$1"; head -c 1M /dev/urandom | tee "$1/rows" | sha256sum', DATABASE_FOLDER)
        write = 'mkdir -p "$1"; printf %s "$2" >"$1/manifest.json"'
        enter(self.lab, "c1", write, f"{DATABASE_FOLDER}/openstack/{label}", galera_manifest(label, **changes))
        well(run_task(self.nr, bind(save_databases, identity=identity)))
        well(run_task(self.nr, bind(save_manifest, identity=identity, manifest=manifest, place=ELSEWHERE)))
        return digest


@pytest.fixture(scope="module")
def saved(boot, tmp_path_factory):
    return SavedHost(boot("c1", offered=("rclone", "restic")), tmp_path_factory.mktemp("saved"))


@pytest.fixture(autouse=True)
def whole_store(saved, monkeypatch):
    """Begin with the whole store. The restore deploys nothing, and ends when it has fetched its data."""

    def fetch(run, _states, backup, _manifest) -> None:
        run.stage("fetch", [bind(fetch_databases, snapshot=backup.parts[DATABASES])], HOST)
        raise RefusedError(FETCHED)

    module = import_module("nornir_stack.tasks.site.restore")
    for name in ("check_site", "deploy_machines", "deploy_storage"):
        monkeypatch.setattr(module, name, lambda *_: None)
    monkeypatch.setattr(module, "_restore_data", fetch)
    shutil.copytree(saved.copy, saved.store, dirs_exist_ok=True)
    enter(saved.lab, "c1", 'rm -rf "$1"; chown -R cloud-backup: /var/backups/cloud', GALERA_FOLDER)


def has_newest_data(saved, report) -> bool:
    return FETCHED in reasons(report) and enter(saved.lab, "c1", f"sha256sum <{GALERA_FOLDER}/rows") == saved.digest


def test_a_whole_store(saved) -> None:
    assert has_newest_data(saved, site.restore().run(saved.nr))
    assert [command().run(saved.nr).exit_code for command in (site.verify_backups, site.list_backups)] == [0, 0]
    well(run_task(saved.nr, check_structure))


def test_a_backup_notices_a_lost_file(saved) -> None:
    """restic would refer to its data again."""
    saved.files["data"][0].unlink()
    assert "may be damaged" in reasons(run_task(saved.nr, check_structure))


@pytest.mark.parametrize("harm", HARMS)
@pytest.mark.parametrize("kind", KINDS)
def test_complete_or_refused(saved, kind, harm, seed) -> None:
    """The refusal names the newest whole backup, if there is one. A backup without its seal is restored only by its label."""
    harm_file(random.Random(f"{seed} {harm}").choice(saved.files[kind]), harm, seed)  # noqa: S311  not a secret
    report = site.restore().run(saved.nr)
    if not has_newest_data(saved, report):
        assert (report.exit_code, report.changed) == (1, ())
        is_shared = kind in SHARED or (kind == "index" and harm != "remove")  # restic reads all files of the index
        assert (f"backup={NEW if kind == 'seal' else OLD}" in reasons(report)) != is_shared, reasons(report)
        assert kind != "seal" or has_newest_data(saved, site.restore(backup=NEW).run(saved.nr))
    assert not site.verify_backups().run(saved.nr).ok


def test_databases_of_a_later_release_are_refused_before_any_change(saved) -> None:
    """This test adds a backup to the store, so it is the last one."""
    saved.save("20261103T013000Z", format=99)
    for report in (site.restore().run(saved.nr), site.verify_backups().run(saved.nr)):
        assert "has format 99" in reasons(report)
        assert f"backup={NEW}" in reasons(report)
    assert enter(saved.lab, "c1", f"ls {GALERA_FOLDER} 2>/dev/null; :") == ""
