"""A member can only add to the binary logs on its storage host. The real scripts talk through socat and TLS on loopback."""

import hashlib
import os
import shutil
import socket
import subprocess

import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.tasks.galera.backups.binlog_stream import STORAGE_HOST, listen_address
from nornir_stack.tasks.storage.door import new_tls_identity, tls_client
from tests.unit.galera.stored_cluster import LABEL, StoredCluster, write_programs

pytestmark = pytest.mark.heavy
LOG, FIRST = "bin.000014", "the first log of this name"
SUM = "0" * 64


class Storage:
    """A running receiver, which has the first part and the mark of db1."""

    def __init__(self, folder):
        self.cluster = StoredCluster(folder)
        self.stream = self.cluster.home / LABEL / "stream"
        shutil.rmtree(self.stream)
        self.data = folder / "data"
        self.data.mkdir()
        (self.data / "index").write_text(f"./{LOG}\n")
        with socket.create_server(("127.0.0.1", 0)) as free:
            self.port = free.getsockname()[1]
        (folder / "key").write_text(f"a password\n\n{new_tls_identity().reveal()}")
        self.address = tls_client("127.0.0.1", self.port, f"{folder}/key")
        self.programs = folder / "programs"
        receiver = self.cluster.write_receiver(listen_address("127.0.0.1", self.port, f"{folder}/key"))
        self.server = subprocess.Popen([receiver], env={"PATH": f"{self.programs}:{os.environ['PATH']}"})

    def set_space(self, free, size, free_inodes=1000):
        """Let the receiver see a file system with these MiB, and 1000 inodes."""
        answer = f"{free} {size} {1 << 20} {free_inodes} 1000"
        write_programs(self.programs, {"stat": f'[ "$1" = -f ] || exec {shutil.which("stat")} "$@"; echo {answer}'})

    def is_listening(self):
        with socket.socket() as client:
            return client.connect_ex(("127.0.0.1", self.port)) == 0

    def copy(self, text, position):
        (self.data / LOG).write_text(text)
        return self.cluster.stream(self.data, LOG, "db1", position, self.address)

    def send(self, path, text, address=""):
        return self.cluster.run(f'{STORAGE_HOST}put_mark "$@"', address or self.address, path, text).stdout.strip()

    def read_files(self):
        return {path: path.read_bytes() for path in self.cluster.home.rglob("[!.]*") if path.is_file()}


@pytest.fixture
def storage(tmp_path):
    storage = Storage(tmp_path)
    try:
        wait_for(storage.is_listening, 30, "the receiver")
        storage.copy(FIRST, 20)
        yield storage
    finally:
        storage.server.terminate()
        storage.server.wait()


def mark(time, position, label=LABEL):
    text = f"stream 2 {label} {time} {position} {LOG} 0 0 0"
    return f"{text} {hashlib.sha256(f'{text}\n'.encode()).hexdigest()}"


def test_nothing_stored_changes(storage):
    """Neither a part, nor what a restore reads in its place, nor how far the logs reach, nor a file of the backup."""
    before = storage.read_files()
    (part,) = (storage.stream / "parts.db1").iterdir()
    later = f"{LOG}.000000000026--2_1_0_-1_-1_{SUM}"
    requests = [
        (f"parts.db1/{part.name}", "other", "has"),
        (f"parts.db1/{part.name}.bin", "other", "has"),
        (f"parts.db1/{LOG}.000000000000--1_1_0_-1_-1_{SUM}", "other", "has"),
        (f"parts.db1/bin.000013.000000000000--2_1_0_-1_-1_{SUM}", "other", "has"),
        (f"parts.db1/{LOG}.000000000026", "other", "refused"),
        (f"parts.db1/../../{later}", "other", "refused"),
        (f"parts.db9/{later}", "other", "refused"),
        ("../manifest.json", "{}", "refused"),
        ("until.db1", "", "refused"),
        ("until.db1", mark(1 << 40, 21)[:-64] + SUM, "refused"),
        ("until.db1", mark(1 << 40, 21, "another"), "refused"),
        ("until.db1", mark(1, 21), "stored"),
        ("until.db1", mark(1 << 40, 19), "stored"),
    ]
    for path, text, answer in requests:
        assert storage.send(path, text).startswith(answer), path
    assert storage.read_files() == before


@pytest.mark.parametrize(
    ("space", "other_transfers", "is_stored"),
    [
        ((51, 1000), 0, True),
        ((50, 1000), 0, False),
        ((100, 1000), 2, False),
        ((2049, 1 << 20), 0, True),
        ((2048, 1 << 20), 0, False),
        ((1000, 1000, 49), 0, False),
    ],
)
def test_parts_leave_a_reserve(storage, space, other_transfers, is_stored):
    """A twentieth of the bytes, up to 2 GiB, and of the inodes. A mark still moves."""
    storage.set_space(*space)
    for number in range(other_transfers):
        (storage.stream / f".incoming.{number}").touch()
    path = f"parts.db1/{LOG}.000000000026--2_5_0_-1_-1_{SUM}"
    assert ("stored" if is_stored else "almost full") in storage.send(path, "more")
    assert (storage.stream / path).exists() == is_stored
    assert len(list(storage.stream.glob(".incoming.*"))) == other_transfers
    assert storage.send("until.db1", mark(1 << 40, 21)) == "stored"


def test_the_stream_continues_when_there_is_room_again(storage):
    """Until then the member gets the reason, also for a large part, and the mark claims nothing that is not stored."""
    whole = FIRST + "." * (8 << 20)
    storage.set_space(55, 1000)
    assert "almost full" in storage.copy(whole, 21).stderr
    assert [stream.position for stream in storage.cluster.check_store().streams] == [20]
    storage.set_space(500, 1000)
    storage.copy(whole, 21)
    assert [(stream.position, stream.problem) for stream in storage.cluster.check_store().streams] == [(21, "")]


def test_another_key_is_not_admitted(storage, tmp_path):
    (tmp_path / "other").write_text(new_tls_identity().reveal())
    address = storage.address.replace(f"cert={tmp_path}/key", f"cert={tmp_path}/other")
    assert storage.send("until", mark(1, 1), address) == ""
    assert storage.send("until", mark(1, 1)) == "stored"


def test_a_member_that_lost_its_last_state(storage):
    """After a power cut it repeats parts. The storage host tells it where to go on, also with a part of the largest size."""
    state = (storage.data / "state").read_text()
    storage.copy(f"{FIRST}, more", 21)
    storage.copy(f"{FIRST}, more, and more", 22)
    (storage.data / "state").write_text(state)
    whole = f"{FIRST}, more, and more{'.' * (33 << 20)}"
    for _ in range(2):
        storage.copy(whole, 23)
    assert "".join(part.read_text() for part in sorted((storage.stream / "parts.db1").iterdir())) == whole
    (stream,) = storage.cluster.check_store().streams
    assert (stream.position, stream.parts, stream.problem) == (23, 5, "")
