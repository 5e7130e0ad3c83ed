"""Images that have a source, with a real HTTP server."""

from __future__ import annotations

from copy import deepcopy
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Thread
from typing import TYPE_CHECKING

import pytest

from nornir_stack import Chain, Stage, bind, role
from nornir_stack.tasks.openstack.nova.instances.images_flavors_keypairs import download_image
from tests.unit.openstack.nova.test_instance_hosts import HOSTS, inventory

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from nornir.core import Nornir

DOWNLOAD = Chain("download", Stage("download", [bind(download_image, image="debian")], role("cloud")))


class Mirror(BaseHTTPRequestHandler):
    def do_GET(self) -> None:
        self.send_response(404 if self.path == "/missing" else 200)
        self.send_header("Content-Length", "10" if self.path == "/cut" else "4")
        self.end_headers()
        self.wfile.write(b"disk")


@pytest.fixture(scope="module")
def mirror() -> Iterator[str]:
    with ThreadingHTTPServer(("127.0.0.1", 0), Mirror) as server:
        Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def declare(folder: Path, source: str, **more: str) -> Nornir:
    hosts = deepcopy(HOSTS)
    hosts["cloud1"]["data"]["nova"]["images"] = {"debian": {"file": f"{folder}/images/debian", "source": source, **more}}
    return inventory(folder, hosts).nornir()


def test_a_missing_file_is_downloaded_once(tmp_path: Path, mirror: str) -> None:
    """A dry run downloads nothing."""
    nr, file = declare(tmp_path, f"{mirror}/debian"), tmp_path / "images/debian"
    assert (DOWNLOAD.run(nr, dry_run=True).exit_code, file.parent.exists()) == (3, False)
    assert (len(DOWNLOAD.run(nr).changed), file.read_text()) == (1, "disk")
    assert DOWNLOAD.run(nr).changed == ()


@pytest.mark.parametrize(("path", "problem"), [("missing", "HTTP Error 404"), ("cut", "6 bytes are missing")])
def test_a_failed_download_leaves_no_file(tmp_path: Path, mirror: str, path: str, problem: str) -> None:
    """The next run would upload half an image."""
    error = DOWNLOAD.run(declare(tmp_path, f"{mirror}/{path}")).stage("download").host("cloud1").error
    assert (problem in error, "copy the image to" in error) == (True, True)
    assert not list((tmp_path / "images").iterdir())


def test_a_download_with_another_checksum_is_deleted(tmp_path: Path, mirror: str) -> None:
    """A proxy may answer with its own page."""
    report = DOWNLOAD.run(declare(tmp_path, f"{mirror}/debian", sha256="a" * 64))
    assert "but the inventory declares aaa" in report.stage("download").host("cloud1").error
    assert not list((tmp_path / "images").iterdir())
