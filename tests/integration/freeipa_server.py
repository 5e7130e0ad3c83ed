"""A FreeIPA server for a lab, built from Debian's source package. It has the real directory, permissions and password policy.

Debian does not have Dogtag, so the server has no CA of its own, and its certificate is from openssl.
"""

from __future__ import annotations

import shutil
import sys
from pathlib import Path
from typing import TYPE_CHECKING

from nornir_stack.lab import debian_files, images
from nornir_stack.lab.host_system import run
from tests.integration.cloud_lab import address, enter

if TYPE_CHECKING:
    import pytest

    from nornir_stack.lab import Lab

NAME, SUFFIX = "ipa.example.test", "dc=example,dc=test"
PASSWORD = "a-word-of-the-directory"
SCRIPTS = Path(__file__).parent / "freeipa"
_DOGTAG = "dogtag-pki==11.2.1"


def build_image() -> Path:
    """Return the image with the server's programs. The first call compiles them, which takes some minutes."""
    base = images.build_base_image("trixie", print)
    script = (SCRIPTS / "build.sh").read_text()
    with images.cached_build("freeipa", base.name, script, _DOGTAG) as (image, new):
        if new is not None:
            run("cp", "-a", "--reflink=auto", str(base), str(new))
            _compile(new, script)
    return image


def _compile(tree: Path, script: str) -> None:
    sources = debian_files.apt_sources("trixie", f"{images.MIRROR_URL}/debian")
    sources += [line.replace("deb ", "deb-src ", 1) for line in sources]
    (tree / "etc/apt/sources.list").write_text("\n".join(sources) + "\n")
    shutil.copy("/etc/resolv.conf", tree / "etc/resolv.conf")
    policy = tree / "usr/sbin/policy-rc.d"
    policy.write_text(images.POLICY)
    policy.chmod(0o755)
    run(sys.executable, "-m", "pip", "download", "--quiet", "--no-deps", "--dest", str(tree / "root"), _DOGTAG)
    (wheel,) = (tree / "root").glob("*.whl")
    images.run_in_chroot(tree, "apt-get", "update", "-q")
    images.run_in_chroot(tree, "sh", "-c", script, "sh", f"/root/{wheel.name}")


def offer_image(monkeypatch: pytest.MonkeyPatch) -> None:
    """Let the next lab boot hosts with the image `freeipa`."""
    image = build_image()

    def find_image(name: str, suite: str, packages: tuple[str, ...], on_progress: images.OnProgress) -> Path:
        return image if name == "freeipa" else images.build_image(name, suite, packages, on_progress)

    monkeypatch.setattr("nornir_stack.lab.lab.build_image", find_image)


def install(lab: Lab, host: str) -> str:
    """Install the server, and add its users. Return the certificate of its CA."""
    enter(lab, host, (SCRIPTS / "install.sh").read_text(), address(lab, host), PASSWORD)
    enter(lab, host, (SCRIPTS / "fill.sh").read_text(), PASSWORD)
    return enter(lab, host, "cat /root/tls/ca.pem")
