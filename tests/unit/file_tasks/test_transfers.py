"""Uploads, fetches and downloads."""

import hashlib
import random
import shutil
import threading
from contextlib import suppress
from http.server import BaseHTTPRequestHandler, HTTPServer
from pathlib import Path

import pytest
from nornir.core.exceptions import NornirExecutionError

from nornir_stack import Node, Secret
from nornir_stack.connections.shell import session
from nornir_stack.execution.runner import StackRunner
from nornir_stack.node import transfer_progress
from nornir_stack.remote_files.shell import pieces_and_batches
from nornir_stack.remote_files.states import DIFF_BYTES
from nornir_stack.tasks import system
from scripts.examples.logs import log_lines
from tests.unit.file_tasks.conftest import mode_of
from tests.unit.scripted import reasons

PIECE = 1 << 19
LARGE = random.Random(1).randbytes(4 * PIECE + 5)  # noqa: S311
SUM = hashlib.sha256(LARGE).hexdigest()


@pytest.fixture(autouse=True)
def small_pieces(monkeypatch):
    monkeypatch.setattr(pieces_and_batches, "PIECE_BYTES", PIECE)
    monkeypatch.setattr(transfer_progress, "INTERVAL_SECONDS", 0.0001)


def upload_of(host, content):
    (host.source / "file").write_bytes(content)
    return {"source": f"{host.source}/file", "path": f"{host.root}/file"}


def progress(host):
    return [event.data["done_bytes"] for event in host.events if event.kind == "progress"]


@pytest.mark.parametrize("content", [b"", b"text\n", LARGE], ids=["empty", "small", "large"])
def test_an_upload_creates_its_folder_and_has_the_rights_of_the_source(host, content):
    """Others never get the right to write."""
    arguments = upload_of(host, content) | {"path": f"{host.root}/a b/c/file"}
    (host.source / "file").chmod(0o777)
    assert host.change(system.upload, **arguments) is True
    assert (host.root / "a b/c/file").read_bytes() == content
    assert mode_of(host.root / "a b/c/file") == 0o755
    host.change(system.upload, **arguments, mode="0600")
    assert mode_of(host.root / "a b/c/file") == 0o600


def test_a_large_upload_keeps_the_mode_and_a_copy_of_the_old_file(host):
    """No command has more than one piece, and the run shows the progress."""
    (host.root / "file").write_text("theirs")
    (host.root / "file").chmod(0o640)
    assert host.run(system.upload, **upload_of(host, LARGE)).ok
    assert max(len(command.stdin or b"") for command in host.sent) == PIECE
    assert progress(host)[-1] == len(LARGE)
    assert mode_of(host.root / "file") == 0o640
    assert Path(host.changes[0].description.rpartition(" as ")[2]).read_text() == "theirs"


def write(task, *, path, content, **options):
    node = Node(task)
    return node.result(node.write_file(path, content, **options))


def test_write_file_sends_a_large_content_in_pieces(host):
    host.change(write, path=f"{host.root}/file", content=LARGE)
    assert (host.root / "file").read_bytes() == LARGE
    assert host.run(write, path=f"{host.root}/file", content=LARGE[1:], backup=True).ok
    assert max(len(command.stdin or b"") for command in host.sent) == PIECE
    assert Path(host.changes[0].description.rpartition(" as ")[2]).read_bytes() == LARGE


def test_a_large_content_with_an_unrevealed_secret_is_refused(host):
    content = LARGE + f"{Secret(literal='correct-horse-battery')}".encode()
    assert "reveal" in host.refusal(write, path=f"{host.root}/file", content=content)


def test_a_secret_across_two_windows_makes_a_file_private(host):
    secret = Secret(literal="correct-horse-battery").reveal()
    host.change(write, path=f"{host.root}/file", content="." * (DIFF_BYTES - 5) + secret)
    assert mode_of(host.root / "file") == 0o600


def test_the_example_with_logs(host, monkeypatch):
    """A host without the log is not left out in silence."""
    monkeypatch.chdir(host.source)
    nr = host.nr.with_runner(StackRunner())
    with pytest.raises(NornirExecutionError, match="does not exist"):
        list(log_lines(nr, f"{host.root}/log"))
    (host.root / "log").write_bytes(b"up\n\xff\n")
    assert list(log_lines(nr, f"{host.root}/log")) == [{"host": "one", "line": "up"}, {"host": "one", "line": "\ufffd"}]


def test_an_upload_continues(host):
    """The old file stays until the new one is complete."""
    (host.root / "file").write_text("old")
    arguments = upload_of(host, LARGE)
    host.lose_connection_at("send a piece", 4)
    assert not host.run(system.upload, **arguments).ok
    assert (host.root / "file").read_text() == "old"
    assert host.run(system.upload, **arguments).ok
    assert sum(len(command.stdin) for command in host.commands("send a piece")) == len(LARGE) - 2 * PIECE
    assert [(path.name, path.read_bytes()) for path in host.root.iterdir()] == [("file", LARGE)]


def test_a_damaged_part_is_not_installed(host):
    arguments = upload_of(host, LARGE)
    host.lose_connection_at("send a piece", 3)
    host.run(system.upload, **arguments)
    next(host.root.glob("*.part/*.part")).write_bytes(b"damaged")
    assert "was deleted" in reasons(host.run(system.upload, **arguments))
    assert not list(host.root.iterdir())
    host.change(system.upload, **arguments)


@pytest.mark.parametrize("trap", ["link", "open folder"])
def test_a_stage_that_others_control_is_refused(host, trap):
    arguments = upload_of(host, LARGE)
    host.lose_connection_at("send a piece", 2)
    host.run(system.upload, **arguments)
    (stage,) = host.root.iterdir()
    if trap == "link":
        stage.symlink_to(stage.rename(host.root / "elsewhere"))
    else:
        stage.chmod(0o777)
    assert "Remove it." in host.refusal(system.upload, **arguments)


@pytest.mark.parametrize(
    ("wrong", "message"),
    [
        ({"source": "/no/such/file"}, "Cannot read /no/such/file on this machine"),
        ({"source": "/"}, "Copy it with system.tree"),
        ({"source": "/dev/null"}, "not a regular file"),
        ({"path": "relative"}, "must be absolute"),
        ({"path": "/no/such/folder/"}, "Add the name of the file"),
        ({"mode": "u+x"}, "octal number"),
        ({"owner": "a b"}, "USER or USER:GROUP"),
    ],
)
def test_wrong_arguments_of_an_upload(host, wrong, message):
    assert message in host.refusal(system.upload, **upload_of(host, b"x") | wrong)


def fetch_of(host, content):
    (host.root / "log").write_bytes(content)
    return {"path": f"{host.root}/log", "to": str(host.source)}


@pytest.mark.parametrize("content", [b"", b"text\n", LARGE], ids=["empty", "small", "large"])
def test_a_fetched_file_is_private_and_below_the_name_of_its_host(host, content):
    arguments = fetch_of(host, content)
    host.run(system.fetch, dry_run=True, **arguments)
    assert not list(host.source.iterdir())
    fetched = host.change(system.fetch, **arguments)
    assert fetched == system.Fetched(f"{host.source}/one{host.root}/log", len(content), changed=True)
    assert Path(fetched.file).read_bytes() == content
    assert mode_of(Path(fetched.file)) == 0o600


@pytest.mark.parametrize(
    ("later", "pieces"), [(LARGE, 3), (LARGE + b"more", 3), (LARGE[::-1], 5)], ids=["same", "grown", "new"]
)
def test_a_fetch_continues_if_the_beginning_is_the_same(host, later, pieces):
    host.lose_connection_at("read a piece", 3)
    assert not host.run(system.fetch, **fetch_of(host, LARGE)).ok
    assert host.run(system.fetch, **fetch_of(host, later)).ok
    assert len(host.commands("read a piece")) == pieces
    assert Path(host.value.file).read_bytes() == later
    assert progress(host)[-1] == len(later)


@pytest.mark.parametrize(
    ("later", "is_fetched"), [(LARGE + b"more", True), (LARGE[::-1], False), (b"rotated", False)], ids=range(3)
)
def test_a_file_may_grow_during_a_fetch_but_not_change(host, later, is_fetched):
    arguments = fetch_of(host, LARGE)
    host.before_command = lambda _: len(host.commands("read a piece")) == 2 and fetch_of(host, later)
    report = host.run(system.fetch, **arguments)
    copies = [path.read_bytes() for path in host.source.rglob("*") if path.is_file()]
    assert copies == ([LARGE] if is_fetched else [])
    assert ("was rewritten" in reasons(report)) != is_fetched


def test_a_missing_file_cannot_be_fetched(host):
    assert "takes no patterns" in host.refusal(system.fetch, path=f"{host.root}/*.log", to=str(host.source))
    assert "does not exist" in host.refusal(system.fetch, path=f"{host.root}/log", to=str(host.source))


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        server = self.server
        asked = int(self.headers.get("Range", "bytes=0-")[6:-1])
        server.offsets.append(asked)
        if "missing" in self.path:
            self.send_error(404)
            return
        start = asked if server.has_ranges else 0
        self.send_response(206 if start else 200)
        if start:
            self.send_header("Content-Range", f"bytes {start}-{len(LARGE) - 1}/{len(LARGE)}")
        self.send_header("Content-Length", str(len(LARGE) - start))
        self.end_headers()
        with suppress(ConnectionError):
            self.wfile.write(LARGE[start : server.end])

    def log_message(self, *_):
        pass


@pytest.fixture(params=["curl", "wget"])
def server(request, tmp_path, monkeypatch):
    """Serve LARGE to a host that has only one of the two programs."""
    monkeypatch.setattr(transfer_progress, "INTERVAL_SECONDS", 60)
    programs = tmp_path / "programs"
    programs.mkdir()
    needed = "sh setsid id cat stat readlink cksum mkdir rm rmdir sha256sum mktemp mv chmod chown cp sync sleep head tail flock ln dd"
    for name in [request.param, *needed.split()]:
        (programs / name).symlink_to(shutil.which(name))
    monkeypatch.setattr(session, "PRELUDE", f"{session.PRELUDE}PATH={programs}\nexport no_proxy=127.0.0.1\n")
    with HTTPServer(("127.0.0.1", 0), Handler) as server:
        server.offsets, server.end, server.has_ranges = [], None, True
        server.url = f"http://127.0.0.1:{server.server_port}/file"
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()


def test_a_download_is_loaded_once(host, server):
    """A token in the URL is in no command line and no report."""
    host.change(system.download, url=f"{server.url}?token=hush", path=f"{host.root}/a/file", sha256=SUM.upper(), mode="0755")
    assert (host.root / "a/file").read_bytes() == LARGE
    assert mode_of(host.root / "a/file") == 0o755
    assert server.offsets == [0]
    host.run(system.download, url=f"{server.url}?token=hush", path=f"{host.root}/other", sha256=SUM)
    assert "hush" not in f"{host.sent} {host.changes}"


@pytest.mark.parametrize("has_ranges", [True, False])
def test_a_download_continues(host, server, has_ranges):
    arguments = {"url": server.url, "path": f"{host.root}/file", "sha256": SUM}
    server.end, server.has_ranges = PIECE, has_ranges
    assert "The next run continues it." in reasons(host.run(system.download, **arguments))
    server.end = None
    host.change(system.download, **arguments)
    assert server.offsets[:2] == [0, PIECE]
    assert (host.root / "file").read_bytes() == LARGE


def test_a_wrong_download_leaves_the_old_file(host, server):
    (host.root / "file").write_text("old")
    path = f"{host.root}/file"
    assert f"checksum {SUM} instead of" in host.refusal(system.download, url=server.url, path=path, sha256="0" * 64)
    assert "exit code" in host.refusal(system.download, url=f"{server.url}/missing", path=path, sha256=SUM)
    assert "64 hexadecimal digits" in host.refusal(system.download, url=server.url, path=path, sha256="abc")
    assert "url: expected" in host.refusal(system.download, url=f'{server.url}"\n', path=path, sha256=SUM)


def test_a_transfer_does_not_leave_a_full_disk(host, server, monkeypatch):
    """A limit for the size of files stands for the disk."""
    monkeypatch.setattr(session, "PRELUDE", f"{session.PRELUDE}trap '' XFSZ; ulimit -f 1024\n")
    assert "File too large" in host.refusal(system.upload, **upload_of(host, LARGE))
    assert "exit code" in host.refusal(system.download, url=server.url, path=f"{host.root}/file", sha256=SUM)
