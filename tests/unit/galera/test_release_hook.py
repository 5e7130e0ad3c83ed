"""The real apt, in a root folder of its own, does not move the server to the next release unless `galera.upgrade` asks for it."""

import os
import subprocess
from hashlib import sha256

import pytest

from nornir_stack.tasks.galera.setup.repository import RELEASE_CHECK, RELEASE_HOOK
from nornir_stack.tasks.galera.upgrade import upgrade
from tests import ROOT
from tests.unit.galera.test_upgrade_guards import RELEASE, REPOSITORY, offer

INSTALL_STOPPED = (ROOT / "tasks/galera/setup/install_stopped.sh").read_text()
PACKAGE = "Package: mariadb-server\nVersion: {}\nArchitecture: all\nMaintainer: a\nDescription: a\n"


@pytest.fixture
def environment(galera, tmp_path):
    """Give apt the files that `galera.upgrade` has written on a member. Its dpkg and systemctl do nothing."""
    cluster = galera(release={**RELEASE, "repository": REPOSITORY}, server_options={"innodb_snapshot_isolation": "OFF"})
    cluster.when("db2: add repository", lambda: offer(cluster))
    cluster.succeed(upgrade())
    cluster.assert_order("db1: write 53nornir-stack-galera", "db1: add repository")
    for name in (
        "etc/apt.conf.d",
        "etc/preferences.d",
        "lists/partial",
        "cache/archives/partial",
        "log",
        "dpkg",
        "deb/DEBIAN",
        "repo",
    ):
        (tmp_path / name).mkdir(parents=True)
    files = cluster.site["db1"].files
    (tmp_path / "check").write_text(files[RELEASE_CHECK])
    (tmp_path / "etc/apt.conf.d/hook").write_text(files[RELEASE_HOOK].replace(RELEASE_CHECK, str(tmp_path / "check")))
    (tmp_path / "etc/sources.list").write_text(f"deb [trusted=yes] file:{tmp_path}/repo ./\n")
    (tmp_path / "systemctl").symlink_to("/bin/true")
    folders = {
        "Etc": "etc",
        "State": ".",
        "State::lists": "lists",
        "State::status": "dpkg/status",
        "Cache": "cache",
        "Log": "log",
    }
    options = "".join(f'Dir::{key} "{tmp_path / name}";\n' for key, name in folders.items())
    (tmp_path / "apt.conf").write_text(f'{options}Dir::Bin::dpkg "/bin/true";\nAPT::Sandbox::User "root";\n')
    path = f"{tmp_path}:{os.environ['PATH']}"
    return {"PATH": path, "APT_CONFIG": f"{tmp_path}/apt.conf", "DPKG_ADMINDIR": f"{tmp_path}/dpkg"}


@pytest.mark.parametrize(
    ("installed", "offered", "by_library", "is_refused"),
    [
        ("1:10.11.6-1", "1:11.8.2+maria~deb12", False, True),
        ("1:10.11.6-1", "1:11.8.2+maria~deb12", True, False),
        ("1:10.11.6-1", "1:10.11.9-1", False, False),
        ("1:11.8.1-1", "1:11.8.2-1", False, False),
        ("", "1:11.8.2-1", False, False),
    ],
)
def test_only_the_library_changes_the_release(environment, tmp_path, *, installed, offered, by_library, is_refused):
    """Updates within a release and a first installation need no checks."""
    status = f"{PACKAGE.format(installed)}Status: install ok installed\n" if installed else ""
    (tmp_path / "dpkg/status").write_text(status)
    (tmp_path / "deb/DEBIAN/control").write_text(PACKAGE.format(offered))
    (tmp_path / "deb/DEBIAN").chmod(0o755)
    package = tmp_path / "repo/server.deb"
    subprocess.run(["dpkg-deb", "--build", tmp_path / "deb", package], check=True, capture_output=True)
    data = package.read_bytes()
    file = f"Filename: ./server.deb\nSize: {len(data)}\nSHA256: {sha256(data).hexdigest()}\n"
    (tmp_path / "repo/Packages").write_text(PACKAGE.format(offered) + file)
    subprocess.run(["apt-get", "update"], env=environment, check=True, capture_output=True)

    words = ["apt", "-y", "upgrade"] if installed else ["apt", "-y", "install", "mariadb-server"]
    if by_library:
        words = ["sh", "-c", INSTALL_STOPPED, "sh", "mariadb", *words]
    done = subprocess.run(words, env=environment, check=False, capture_output=True, text=True)
    assert "mariadb-server" in done.stdout
    assert (done.returncode != 0, "Run galera.upgrade first" in done.stderr) == (is_refused, is_refused), done.stderr
