"""Whatever happens to a stored file, a restore has all rows or refuses. The files of earlier releases still restore."""

# ruff: noqa: S311, PLR0917  seeded draws, and many fixtures

import os
import random
import re
import shutil

import pytest

from nornir_stack import RefusedError, Survey
from nornir_stack.tasks.galera.backups.encryption import READ_PASSWORD, stream_lines
from nornir_stack.tasks.galera.backups.restore_markers import parse_marker
from nornir_stack.tasks.galera.list_backups import damage_problems
from nornir_stack.text import format_utc
from tests.unit.galera.stored_cluster import BACKUP, LABEL, LAST_POSITION, OLD_STORE, StoredCluster

pytestmark = pytest.mark.heavy
KINDS = (
    *("manifest.json", "files.sha256", "data.tar.zst*", "data/*", "binlogs/*", "tables/*"),
    *("stream/until", "stream/until.db1", "stream/parts/*", "stream/parts.db1/*"),
)
ENCRYPTED_KINDS = ("data.tar.zst*", "binlogs/*", "stream/parts.db1/*")


def overwrite(path, draw):
    data = path.read_bytes()
    start = draw.randrange(len(data) - 8)
    path.write_bytes(data[:start] + b"XXXXXXXX" + data[start + 8 :])


def truncate(path, draw):
    os.truncate(path, draw.randrange(path.stat().st_size - 1))  # the last byte of a text only ends its line


def remove(path, _):
    path.unlink()


@pytest.fixture(scope="module")
def renewed(tmp_path_factory):
    """Return the stores of this release, by their password."""
    stores = {}
    for password in ("", "pass word"):
        cluster = StoredCluster(tmp_path_factory.mktemp("renewed"), password)
        cluster.renew()
        stores[password] = cluster.home
    return stores


def copy_of(renewed, folder, password=""):
    cluster = StoredCluster(folder, password)
    shutil.rmtree(cluster.home)
    shutil.copytree(renewed[password], cluster.home)
    return cluster


def problems_of(cluster, **arguments):
    return damage_problems(Survey({"store": cluster.check_store(**arguments)}))


@pytest.mark.parametrize("password", ["", "pass word"])
def test_an_intact_store(renewed, tmp_path, monkeypatch, password):
    """The member of the backup did not log a table and 15 rows. They come from the logs of the other member."""
    cluster = copy_of(renewed, tmp_path, password)
    answer, progress = cluster.restore(monkeypatch, "latest", "SELECT COUNT(*) FROM shop.notes; SHOW TABLES FROM shop")
    assert (answer.split(), progress.warnings) == (["40", "loaded", "more", "notes"], ())
    assert progress.reached.startswith(f"{BACKUP.uuid}:{LAST_POSITION} of 2027-01-06 07:58:4")
    assert problems_of(cluster) == []


@pytest.mark.parametrize("harm", [overwrite, truncate, remove])
@pytest.mark.parametrize(
    ("password", "kind"), [*(("", kind) for kind in KINDS), *(("pass word", kind) for kind in ENCRYPTED_KINDS)]
)
def test_a_harmed_file(renewed, tmp_path, monkeypatch, seed, password, kind, harm):
    """The list of the backups finds each harm. A restore that succeeds has made up for it with the logs of the other member."""
    cluster = copy_of(renewed, tmp_path, password)
    draw = random.Random(f"{seed} {kind} {harm.__name__}")
    harm(draw.choice(sorted((cluster.home / LABEL).glob(kind))), draw)
    assert problems_of(cluster)
    try:
        rows, _ = cluster.restore(monkeypatch, "latest")
    except RefusedError as error:
        assert re.search("damaged|missing", str(error))  # noqa: PT017  both outcomes are right
    else:
        assert rows == "40"


def test_the_point_that_a_refusal_names_can_be_restored(renewed, tmp_path, monkeypatch):
    """Both members' last parts are gone. The lengths alone tell that, even if the store is too large to read."""
    cluster = copy_of(renewed, tmp_path)
    for parts in (cluster.home / LABEL).glob("stream/parts*"):
        max(parts.iterdir()).unlink()
    assert len(problems_of(cluster, budget=0)) == 3
    with pytest.raises(RefusedError, match=f"do not reach position {LAST_POSITION}") as refused:
        cluster.restore(monkeypatch, "latest")
    (until,) = re.findall(r"can be restored is until=([-0-9a-f:]+)", str(refused.value))
    assert cluster.restore(monkeypatch, until)[0] == "15"


@pytest.mark.parametrize(
    ("script", "reason"),
    [
        ("rm -r stream", f"The binary logs after {LABEL} are missing"),
        (": >followed-by.20270107T000000Z-full", "the backup 20270107T000000Z-full is missing"),
        ("mkdir ../20270107T000000Z-full", "20270107T000000Z-full/manifest.json is missing"),
        ("""sed -i 's/"format": 3/"format": 4/' manifest.json""", "manifest.json: the manifest has format 4"),
        ("sed -i 's/^stream 2/stream 3/' stream/until", "stream/until: the stream has format 3"),
    ],
)
def test_what_may_hide_later_commits(renewed, tmp_path, monkeypatch, script, reason):
    cluster = copy_of(renewed, tmp_path)
    cluster.run(f'cd "$1" && {script}', cluster.home / LABEL).check_returncode()
    with pytest.raises(RefusedError, match=reason):
        cluster.restore(monkeypatch, "latest")


@pytest.mark.parametrize(("until", "rows"), [("", "5"), ("latest", "20"), ("19", "8"), (format_utc(1799222321), "20")])
def test_the_store_of_release_0_1(tmp_path, monkeypatch, until, rows):
    """Its parts have no checksums, and its marks no positions."""
    cluster = StoredCluster(tmp_path)
    answer, progress = cluster.restore(monkeypatch, until)
    assert (answer, progress.warnings, problems_of(cluster)) == (rows, (), [])


def test_the_encrypted_store_of_release_0_1(tmp_path, monkeypatch):
    cluster = StoredCluster(tmp_path, "pass word")
    cluster.encrypt_as_release_0_1()
    assert {path.suffix for path in (cluster.home / LABEL).glob("stream/parts/*")} == {".bin"}
    assert (cluster.restore(monkeypatch, "latest")[0], problems_of(cluster)) == ("20", [])


@pytest.mark.parametrize(("label", "opened"), [(LABEL, {"stream"}), ("20270107T000000Z-full", set())])
def test_what_the_key_of_a_member_opens(renewed, tmp_path, label, opened):
    """Only the logs that the members write with it: no backup, and after the next backup not these logs either."""
    cluster = copy_of(renewed, tmp_path, "pass word")
    script = f'{READ_PASSWORD}use_crypt "$1"; rclone copy --retries 1 crypt: "$2"'
    cluster.run(script, cluster.home / LABEL, tmp_path / "got", lines=stream_lines("pass word", label))
    files = [path for path in (tmp_path / "got").rglob("*") if path.is_file() and path.stat().st_size]
    assert {path.relative_to(tmp_path / "got").parts[0] for path in files} == opened


def test_a_part_that_the_stream_before_has_left(tmp_path, monkeypatch):
    """Release 0.1.0 let that stream write into the new folder for a moment. The backup has the whole log."""
    cluster = StoredCluster(tmp_path)
    log = cluster.home / LABEL / "binlogs/mysql-bin.000003"
    (cluster.home / LABEL / f"stream/parts/{log.name}.000000000385").write_bytes(log.read_bytes()[385:])
    assert cluster.restore(monkeypatch, "latest")[0] == "20"


@pytest.mark.parametrize("attempt", range(6))
def test_damage_in_a_part_of_release_0_1(tmp_path, monkeypatch, seed, attempt):
    """The checksums of the events find it, although the log is marked as in use."""
    cluster = StoredCluster(tmp_path)
    draw = random.Random(f"{seed} {attempt}")
    overwrite(draw.choice(sorted((cluster.home / LABEL).glob("stream/parts/*"))), draw)
    with pytest.raises(RefusedError, match=r"is damaged at byte .* The latest point that can be restored"):
        cluster.restore(monkeypatch, "latest")


def test_the_marker_of_release_0_1():
    marker = parse_marker((OLD_STORE / "galera-restored.json").read_text(), "marker")
    assert (marker.is_for(LABEL, "latest"), marker.former_uuids) == (True, (BACKUP.uuid,))


def test_a_log_that_does_not_continue(tmp_path):
    """After a state transfer, another log can have the same name. The stream ends, and the store keeps what it has."""
    cluster = StoredCluster(tmp_path)
    (data := tmp_path / "data").mkdir()
    (data / "index").write_text("./bin.000014\n")
    (data / "bin.000014").write_text("the first log of this name")
    cluster.stream(data, "bin.000014", "db1", 20)
    before = cluster.read_store().streams
    (data / "bin.000014").write_text("another and longer log of this name")
    assert cluster.stream(data, "bin.000014", "db1", 21).returncode == 3
    (data / "index").write_text("./bin.000020\n")
    assert cluster.stream(data, "bin.000014", "db1", 21).returncode == 3
    assert (cluster.read_store().streams, before[1].position) == (before, 20)
