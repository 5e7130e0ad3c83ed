"""`site.backup` and `site.restore` with a real store. test_site_store.py runs this file, on a private view of this machine.

This machine plays all hosts. Random bytes take the place of the databases, and there is no Ceph.
"""

import json
import os
import re
import shutil
import subprocess
import time
from contextlib import closing
from datetime import UTC, datetime
from importlib import import_module
from pathlib import Path
from types import SimpleNamespace
from uuid import UUID, uuid1

import botocore.session
import pytest

import nornir_stack
from nornir_stack import Chain, Node, RefusedError, Secret, Stage, bind, chain, hosts
from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks import site
from nornir_stack.tasks.galera.backups.bucket import _DELETE, _DOWNLOAD, LIST_BUCKET, LIST_LOCKED, RCLONE, UPLOAD, WRITE_NOTES
from nornir_stack.tasks.galera.backups.catalog import parse_store
from nornir_stack.tasks.galera.backups.encryption import password_lines
from nornir_stack.tasks.galera.backups.integrity import CHECK_IN_BUCKET, remove_damaged
from nornir_stack.tasks.galera.backups.locked_copies import format_notes, parse_locked
from nornir_stack.tasks.galera.comparison.compare import Comparison
from nornir_stack.tasks.galera.door import GALERA_BACKUP_FOLDER
from nornir_stack.tasks.keys.master_secret import RECORD, derive, next_secret
from nornir_stack.tasks.site.backups.catalog import DATABASES, Manifest
from nornir_stack.tasks.site.backups.disks import remove_snapshots, snapshot_disks
from nornir_stack.tasks.site.backups.files import DATABASE_FOLDER, OLD_SYSTEM, fetch_databases, remove_work_folder, save_files
from nornir_stack.tasks.site.backups.keyless import restore_keyless_hosts
from nornir_stack.tasks.site.backups.store import MEASURE_SPACE, SSH_CONFIG
from nornir_stack.tasks.site.backups.store_access import renew_store_access
from nornir_stack.tasks.storage.door import LABEL_TIME, BackupBucket, keep_versions
from nornir_stack.tasks.system.software.packages import packages
from tests.integration import backup_lab
from tests.integration.cloud_lab import well
from tests.unit.cli.clouds import init_cloud
from tests.unit.galera.stored_cluster import LABEL, StoredCluster
from tests.unit.maintenance.models import stand_in
from tests.unit.scripted import reasons
from tests.unit.site.scripted_site import galera_manifest

DAY, FETCHED = 86400, "The test ends after the data."
STORE, KEYS = Path("/var/backups/cloud/shop"), Path("/var/lib/cloud-backup/.ssh/authorized_keys")
S3_URL, S3_KEY = "http://127.0.0.1:8333", 'a "secret" key'
CAN_DELETE = f"The key of {S3_URL}/backups can delete versions"
OWNER = {"name": "owner", "credentials": [{"accessKey": "owner", "secretKey": S3_KEY}], "actions": ["Admin"]}
S3_USERS = {"identities": [OWNER, *backup_lab.S3_USERS["identities"]]}
RIGHTS = ["s3:DeleteObjectVersion", "s3:PutBucketVersioning", "s3:PutLifecycleConfiguration"]
DENIAL = {"Effect": "Deny", "Principal": "*", "Action": RIGHTS, "Resource": ["arn:aws:s3:::backups", "arn:aws:s3:::backups/*"]}
INSTANCES = Path("/var/lib/data/instances")
NODE_FILES = """mkdir -p /etc/nova /var/lib/nova "$1/one"; ln -s "$1" /var/lib/nova/instances; echo by hand >/etc/nova/nova.conf
cd "$1/one"; head -c 17M /dev/urandom >disk; truncate -s 30M disk; chmod 640 disk; ln -s disk link; : >'an empty file'
chown -hR nobody ."""


def shell(script, *values, check=True, **environment):
    command = ["sh", "-ec", script, "sh", *map(str, values)]
    done = subprocess.run(command, env=os.environ | environment, capture_output=True, text=True, input="", check=False)
    assert done.returncode == 0 or not check, done.stderr
    return done


@pytest.fixture(scope="module", autouse=True)
def sshd():
    assert os.getpid() == 1, "Run test_site_store.py instead. These tests would change this machine."
    shell("""rm -f /etc/ssh/ssh_host_*; ssh-keygen -q -t ed25519 -N '' -f /etc/ssh/ssh_host_ed25519_key
        /usr/sbin/sshd -f /dev/null -o ListenAddress=127.0.0.1 -o KexAlgorithms=curve25519-sha256""")


class Cloud:
    """A cloud whose backups have the given age. `rows` has the data of each."""

    def __init__(self, folder, monkeypatch):
        init_cloud(folder)
        with (folder / "inventory/hosts.yaml").open("a") as file:
            file.write("vault: {hostname: 127.0.0.1}\n")
        self.folder, self.settings, self.changes = folder, {"host": "vault", "keep_weeks": 0}, {}
        self.master = folder / "secrets/master"
        self.began, self.age, self.rows = time.time(), 0.0, {}
        self.begin_timeline(age=100)
        for task in (save_files, remove_snapshots, snapshot_disks, remove_work_folder, packages):
            stand_in(monkeypatch, task, lambda task, **_: Node(task).result())
        backup, restore = (import_module(f"nornir_stack.tasks.site.{name}") for name in ("backup", "restore"))
        for name in ("check_saved_cloud", "require_space"):
            monkeypatch.setattr(backup, name, lambda *_: None)
        monkeypatch.setattr(backup, "choose_disks", lambda *_, **__: ({}, {}))
        monkeypatch.setattr(backup, "plan_embedded_backup", self.plan_databases)
        monkeypatch.setattr(backup, "time", SimpleNamespace(time=lambda: self.began - self.age * DAY))
        monkeypatch.setattr(restore, "check_site", lambda *_: None)
        monkeypatch.setattr(restore, "_check_hosts", self.fetch)

    def begin_timeline(self, age):
        ticks = uuid1().time - int(age * DAY * 1e7)
        self.timeline = str(UUID(fields=(ticks & 0xFFFFFFFF, ticks >> 32 & 0xFFFF, ticks >> 48, 0, 0, 0), version=1))

    def label(self, age):
        return datetime.fromtimestamp(self.began - age * DAY, UTC).strftime(LABEL_TIME)

    def write_databases(self, age):
        shell('rm -rf "$1"', DATABASE_FOLDER)
        label = self.label(age)
        self.rows[label] = os.urandom(1 << 20)
        folder = Path(DATABASE_FOLDER, "openstack", label)
        folder.mkdir(parents=True, exist_ok=True)
        (folder / "manifest.json").write_text(galera_manifest(label))
        Path(DATABASE_FOLDER, "rows").write_bytes(self.rows[label])

    def plan_databases(self, *_):
        def write(task):
            if not Node(task).dry_run:
                self.write_databases(self.age)

        plan = SimpleNamespace(member="control1", label=self.label(self.age), origin="first")
        steps = Chain("databases", Stage("write", [write], hosts("control1")))
        return SimpleNamespace(plan=plan, timeline=self.timeline, comparison=Comparison(), steps=steps)

    def fetch(self, run, _states, backup, _manifest):
        run.stage("fetch", [bind(fetch_databases, snapshot=backup.parts[DATABASES])], hosts("host1"))
        raise RefusedError(FETCHED)

    def run(self, command, **options):
        with nornir_stack.open(self.folder / "inventory") as nr:
            nr.inventory.hosts["shop"].data["site_backup"] = self.settings
            for name in {"host1", "control1", "vault", "node"} & set(nr.inventory.hosts):
                nr.inventory.hosts[name].data["connection"] = "local"
            for name, address in self.changes.items():
                nr.inventory.hosts[name].hostname = address
            return command.run(nr, **options)

    def back_up(self, age, dry_run=False, **parameters):
        self.age = age
        Path(RECORD).parent.mkdir(exist_ok=True)
        Path(RECORD).touch()
        return self.run(site.backup(**parameters), dry_run=dry_run)

    def restore(self, label=""):
        """Return the label of the data that a restore gets, or else its refusal."""
        shell('rm -rf "$@"', RECORD, GALERA_BACKUP_FOLDER)
        refusal = reasons(self.run(site.restore(backup=label)))
        if FETCHED not in refusal:
            return refusal
        return {rows: label for label, rows in self.rows.items()}[Path(GALERA_BACKUP_FOLDER, "rows").read_bytes()]

    def labels(self):
        return sorted(set(re.findall(r"\d{8}T\d{6}Z", well(self.run(site.list_backups())).to_json())))

    def change_secret(self):
        self.master.write_text(next_secret(Secret(literal=self.master.read_text().strip())).reveal())
        well(self.run(chain("access", hosts=hosts("host1"))(renew_store_access)()))

    def password(self):
        return derive(Secret(literal=self.master.read_text().strip()), "site backup").hex()

    def restic(self, words, *, place="rclone:1", password="", check=True):
        """Run restic with all that root on a host of the cloud has."""
        script = f'restic --no-cache -o "rclone.program=ssh -F {SSH_CONFIG} store" {words}'
        environment = {"AWS_ACCESS_KEY_ID": "owner", "AWS_SECRET_ACCESS_KEY": S3_KEY}
        return shell(script, check=check, RESTIC_REPOSITORY=place, RESTIC_PASSWORD=password or self.password(), **environment)

    def add_unsealed(self, age, *, place="rclone:1", label_age=None):
        """Store a backup as release 0.1.0 did."""
        self.write_databases(age)
        label = self.label(age if label_age is None else label_age)
        manifest = Manifest(database_backup=self.label(age), controller="control1", compute_ids={}, mounts={}, instances={})
        tags = f"--tag label={label},origin=first,timeline={self.timeline},part="
        self.restic(f"backup {tags}databases {DATABASE_FOLDER}", place=place)
        file = self.folder / "manifest.json"
        file.write_text(manifest.as_json())
        self.restic(f"backup {tags}manifest --stdin --stdin-filename manifest.json <{file}", place=place)


@pytest.fixture
def cloud(tmp_path, monkeypatch):
    shell("rm -rf /var/backups/* /var/lib/* /var/cache/*")
    return Cloud(tmp_path, monkeypatch)


def stored_files():
    return {path: path.read_bytes() for path in STORE.rglob("*") if path.is_file()}


def test_hosts_can_only_add(cloud):
    assert cloud.back_up(2, dry_run=True).exit_code == 3
    assert not STORE.exists()
    report = cloud.back_up(2)
    assert report.exit_code == 0, reasons(report)
    before = stored_files()
    assert "403" in cloud.restic("forget latest", check=False).stderr
    shell('runuser -u cloud-backup -- find "$1" -type f -exec truncate -s 0 {} ";" -delete', STORE, check=False)
    shell('runuser -u cloud-backup -- rm -rf "$1"', STORE, check=False)
    assert shell(f"ssh -F {SSH_CONFIG} store cat /etc/passwd", check=False).stdout == ""
    assert stored_files() == before
    assert well(cloud.run(site.list_backups())).changed == ()


def test_a_backup_stops_at_the_reserve(cloud):
    """600 MiB of new data meet 50 MiB above the reserve. The earlier backup stays whole, and can be restored."""
    shell("mount -t tmpfs -o size=2100M,mode=755 none /var/backups")
    try:
        well(cloud.back_up(2))
        write = f'timeout -s INT 30 restic --no-cache -o "rclone.program=ssh -F {SSH_CONFIG} store" backup --stdin'
        login = {"RESTIC_REPOSITORY": "rclone:1", "RESTIC_PASSWORD": cloud.password()}
        assert "file too large" in shell(f"head -c 600M /dev/urandom | {write}", check=False, **login).stderr
        assert shutil.disk_usage(STORE).free > 1800 << 20
        well(cloud.run(site.verify_backups()))
        assert cloud.restore() == cloud.label(2)
    finally:
        shell("umount --lazy /var/backups")


def test_the_reserve_is_larger_next_to_ceph(cloud):
    measure = MEASURE_SPACE + 'measure_space /var/lib; echo "$reserve"'
    shell("mount -t tmpfs -o size=100G none /var/lib")
    try:
        reserves = [int(shell(script).stdout) for script in (measure, f"mkdir /var/lib/ceph\n{measure}")]
    finally:
        shell("umount /var/lib")
    assert reserves == [2 << 30, 10 << 30]


def test_added_snapshots_neither_replace_backups_nor_let_them_expire(cloud):
    well(cloud.back_up(12))
    well(cloud.back_up(3))
    cloud.add_unsealed(2, label_age=3)
    assert cloud.restore() == cloud.label(3)
    cloud.add_unsealed(-400)
    refusal = cloud.restore()
    assert f"{cloud.label(-400)} has no signed seal" in refusal
    assert f"can be restored is {cloud.label(3)}" in refusal

    before = stored_files()
    assert cloud.back_up(1).exit_code == 0
    assert cloud.labels() == [cloud.label(3), cloud.label(1)]
    assert sum(len(data) for path, data in before.items() if not path.exists()) > 2 << 20
    assert cloud.restore(cloud.label(3)) == cloud.label(3)
    well(cloud.run(site.verify_backups()))


def test_clients_can_read_what_root_writes(cloud):
    """An expiry that ends halfway leaves a lock and new files of root."""
    well(cloud.back_up(3))
    for folder in ("locks", "index", "data"):
        (STORE / folder / "new").touch()
        assert (STORE / folder / "new").group() == STORE.group() != "root"


def test_nothing_expires_in_a_repository_with_wrong_data(cloud):
    well(cloud.back_up(12))
    well(cloud.back_up(3))
    pack = max(STORE.glob("data/*/*"), key=lambda path: (path.stat().st_size > 1 << 20, path.stat().st_mtime))
    pack.write_bytes(bytes(99) + pack.read_bytes()[99:])
    assert "Expired backups stay" in cloud.back_up(1).to_json()
    assert cloud.restore(cloud.label(12)) == cloud.label(12)


def test_a_store_of_the_first_release_and_two_new_secrets(cloud):
    STORE.mkdir(parents=True)
    cloud.restic("init", place=str(STORE))
    cloud.add_unsealed(30, place=str(STORE))
    KEYS.parent.mkdir(parents=True)
    KEYS.write_text(f'restrict,command="rclone --config= serve restic --stdio {STORE}" ssh-ed25519 OLD\n')
    passwords = [cloud.password()]
    cloud.change_secret()
    assert "OLD" not in KEYS.read_text()
    assert cloud.restore() == cloud.label(30)
    well(cloud.back_up(29))
    passwords.append(cloud.password())
    second = cloud.master.read_text()
    cloud.change_secret()
    assert "Permission denied" in cloud.restic("snapshots", check=False).stderr
    well(cloud.back_up(28))
    for password in passwords:
        assert "wrong password" in cloud.restic("snapshots", place="rclone:3", password=password, check=False).stderr
    assert [cloud.restore(label) for label in cloud.rows] == list(cloud.rows)
    well(cloud.run(site.verify_backups()))

    third = cloud.master.read_text()
    cloud.master.write_text(second)
    assert "secret-3 has the backups of a later secret" in cloud.restore()
    cloud.master.write_text(third)
    (STORE / "secret-3/config").rename(STORE / "away")
    assert "secret-3 has lost its file 'config'" in cloud.restore()
    (STORE / "away").rename(STORE / "secret-3/config")

    well(cloud.back_up(2))
    well(cloud.back_up(1))
    assert cloud.labels() == [cloud.label(2), cloud.label(1)]
    assert [*STORE.glob("data/*/*"), *STORE.glob("secret-2/data/*/*")] == []


def test_a_copy_writes_nothing_and_a_successor_goes_on(cloud):
    well(cloud.back_up(5))
    cloud.begin_timeline(age=4.5)
    assert cloud.back_up(4).exit_code == 0

    cloud.begin_timeline(age=3.5)
    cloud.changes = {"host1": "192.0.2.9"}
    before = stored_files()
    refusal = reasons(cloud.back_up(3))
    assert "looks like a copy for a test" in refusal
    well(cloud.run(site.verify_backups()))
    assert stored_files() == before
    well(cloud.back_up(3, confirm=refusal.rpartition("confirm=")[2][:8]))
    well(cloud.back_up(2))


def describe_instances():
    found = {}
    for path in INSTANCES.rglob("*"):
        state = path.lstat()
        content = (path.read_bytes(), os.listxattr(path)) if path.is_file(follow_symlinks=False) else path.resolve()
        found[path] = (state.st_mode, state.st_uid, content)
    return found


@pytest.mark.parametrize("store", ["host", "bucket", "of 0.1.0"])
def test_the_files_of_a_compute_node_come_back(cloud, monkeypatch, request, store):
    """Its instances are on another disk, behind a link. One has a local disk, which takes several pieces."""
    if store == "bucket":
        cloud.settings = {"bucket": request.getfixturevalue("minio")}
    with (cloud.folder / "inventory/hosts.yaml").open("a") as file:
        file.write("node: {hostname: 192.0.2.77, groups: [compute]}\n")
    shell(NODE_FILES, INSTANCES)
    before = describe_instances()
    if store == "of 0.1.0":
        well(cloud.back_up(3))
        for part, paths in {"system": "/etc", "files": f"/etc/nova /var/lib/nova/instances {INSTANCES}"}.items():
            cloud.restic(f"backup --tag label={cloud.label(2)},origin=first,timeline={cloud.timeline},part={part}:node {paths}")
        cloud.add_unsealed(2)
    else:
        well(cloud.back_up(2))
        well(cloud.run(site.verify_backups()))

    def restore_node(run, _states, backup, _manifest):
        restore_keyless_hosts(run, hosts("node"), backup.parts, manager="host1")
        raise RefusedError(FETCHED)

    monkeypatch.setattr(import_module("nornir_stack.tasks.site.restore"), "_check_hosts", restore_node)
    shell('rm -rf /etc/nova /var/lib/nova "$@"', INSTANCES.parent, RECORD)
    assert FETCHED in reasons(cloud.run(site.restore(backup=cloud.label(2))))
    assert describe_instances() == before
    assert Path("/var/lib/nova/instances").resolve() == INSTANCES
    assert Path("/etc/nova/nova.conf").read_text() == Path(OLD_SYSTEM, "etc/nova/nova.conf").read_text() == "by hand\n"
    assert not Path(OLD_SYSTEM + SSH_CONFIG).exists()
    assert Path(OLD_SYSTEM, "etc/ssh/ssh_host_ed25519_key").exists() == (store == "of 0.1.0")


@pytest.fixture
def bucket(tmp_path):
    (tmp_path / "s3.json").write_text(json.dumps(S3_USERS))
    options = ["-ip=127.0.0.1", "-volume.max=40", "-master.volumeSizeLimitMB=20", "-s3", f"-s3.config={tmp_path}/s3.json"]
    yield from serve_bucket(["weed", "server", f"-dir={tmp_path}", *options])


@pytest.fixture
def minio(tmp_path):
    login = ["MINIO_ROOT_USER=owner", f"MINIO_ROOT_PASSWORD={S3_KEY}", "MINIO_UPDATE=off"]
    yield from serve_bucket(["env", *login, "minio", "server", "--quiet", "--address=127.0.0.1:8333", tmp_path / "minio"])


def serve_bucket(command):
    first_write = "mkdir s3:backups && echo | timeout 20 rclone rcat s3:backups/up"
    with subprocess.Popen(command, stderr=subprocess.DEVNULL) as server:
        try:
            wait_for(lambda: rclone(first_write, check=False).returncode == 0, 120, "S3")
            yield {"url": S3_URL, "name": "backups", "access_key": "owner", "secret_key": Secret(literal=S3_KEY)}
        finally:
            server.kill()


def rclone(words, check=True):
    options = {"TYPE": "s3", "PROVIDER": "Other", "ENDPOINT": S3_URL, "ACCESS_KEY_ID": "owner", "SECRET_ACCESS_KEY": S3_KEY}
    return shell(f"rclone {words}", check=check, **{f"RCLONE_CONFIG_S3_{name}": value for name, value in options.items()})


def test_a_key_that_cannot_delete_versions_gets_no_warning(cloud, bucket):
    own = BackupBucket(**bucket | {"access_key": "backups", "secret_key": Secret(literal=backup_lab.S3_KEY)})

    @chain("versions", hosts=hosts("host1"))
    def check(run, *, has_rclone: bool = False):
        keep_versions(run, "host1", own, prefix="shop/", has_rclone=has_rclone)

    assert "keeps no versions" in cloud.run(check(has_rclone=True)).to_json()
    assert "can delete versions" in cloud.run(check()).to_json()
    owner = botocore.session.Session().create_client(
        "s3", "us-east-1", endpoint_url=S3_URL, aws_access_key_id="owner", aws_secret_access_key=S3_KEY
    )
    with closing(owner):
        (rule,) = owner.get_bucket_lifecycle_configuration(Bucket="backups")["Rules"]
        owner.put_bucket_policy(Bucket="backups", Policy=json.dumps({"Version": "2012-10-17", "Statement": [DENIAL]}))
    assert (rule["Filter"], rule["NoncurrentVersionExpiration"]) == ({"Prefix": "shop/"}, {"NoncurrentDays": 30})
    assert cloud.run(check()).exit_code == 0


def test_a_bucket_keeps_what_a_host_deletes(cloud, bucket):
    cloud.settings = {"bucket": bucket, "keep_weeks": 0}
    warnings = [warning for stage in well(cloud.back_up(20)).stages for warning in stage.warnings]
    assert [warning.partition(",")[0] for warning in warnings] == [CAN_DELETE]
    cloud.change_secret()
    well(cloud.back_up(3))
    assert cloud.restore(cloud.label(20)) == cloud.label(20)
    well(cloud.back_up(2))
    assert cloud.labels() == [cloud.label(3), cloud.label(2)]

    time.sleep(1)
    before = datetime.now(UTC).isoformat()
    time.sleep(1)
    rclone("delete s3:backups/shop/")
    assert "has no backup" in cloud.restore()
    rclone(f"copy --s3-version-at {before} s3:backups/shop/ {STORE}")
    cloud.settings = {"host": "vault"}
    assert cloud.restore() == cloud.label(2)


def test_copies_of_galera_in_a_bucket_with_versions(cloud, minio, tmp_path):
    access = (S3_URL, "us-east-1", "owner", "backups/db.1f")

    def run(script, *values):
        words = ["sh", "-c", RCLONE + script, "sh", *access, *map(str, values)]
        return subprocess.check_output(words, input=f"{password_lines('password')}{S3_KEY}\n", text=True)

    @chain("versions", hosts=hosts("host1"))
    def protect(run):
        keep_versions(run, "host1", BackupBucket(**minio), prefix="db.1f", has_rclone=True)

    report = cloud.run(protect())
    assert [warning.partition(",")[0] for stage in report.stages for warning in stage.warnings] == [CAN_DELETE]
    cluster = StoredCluster(tmp_path / "local")
    shutil.rmtree(cluster.home / LABEL / "stream")
    run(UPLOAD, cluster.home, "", LABEL)
    cluster.stream_to_bucket(access, "password", S3_KEY, tmp_path / "bin")
    listed = parse_store(run(LIST_BUCKET), is_bucket=True)
    assert [backup.label for backup in listed.backups] == [LABEL]
    assert remove_damaged(listed, run(CHECK_IN_BUCKET, 1 << 20, LABEL)) == listed
    run(_DOWNLOAD, tmp_path / "got", f"{LABEL}/stream/parts.db1")
    assert list((tmp_path / "got" / LABEL).glob("stream/parts.db1/*"))
    run(WRITE_NOTES, "owner.1", *format_notes(listed, listed.backups[0].origin, ["a1"]))
    assert [(copy.label, copy.owners) for copy in parse_locked(run(LIST_LOCKED, "db.1f"))] == [(LABEL, ("a1",))]
    run(_DELETE, LABEL)
    assert parse_locked(run(LIST_LOCKED, "db.1f", "gone")) == ()
    listed = parse_store(run(LIST_BUCKET), is_bucket=True)
    assert (listed.backups, list(listed.damaged)) == ((), [])
    assert "data.tar.zst" in rclone("lsf -R --s3-versions s3:backups").stdout
