"""The file tasks on real hosts: as a login with sudo behind a jump host, and with real users."""

import hashlib
import random
import subprocess
import tarfile
import tracemalloc
from pathlib import Path
from tempfile import TemporaryDirectory

import pytest
from nornir.core.inventory import ConnectionOptions

from nornir_stack import Chain, Stage, all_hosts, bind, hosts, sh
from nornir_stack.connections import get_shell
from nornir_stack.connections.plugins import register_connections
from nornir_stack.node import transfer_progress
from nornir_stack.tasks import system
from nornir_stack.testing import assert_idempotent
from tests.integration.conftest import nornir
from tests.integration.logins import create_logins
from tests.unit.fleets import fleet
from tests.unit.scripted import reasons


@pytest.fixture(scope="module")
def lab(boot):
    lab = boot("door", "inner")
    create_logins(lab, "inner")
    assert lab.enter("inner", "useradd", "-m", "kim").returncode == 0
    return lab


@pytest.fixture
def nr(lab, tmp_path):
    """Log in to `inner` through `door`, as a user whose sudo has a terminal."""
    door, inner = (lab.spec.host(name).address.partition("/")[0] for name in ("door", "inner"))
    state, config = lab.spec.state, tmp_path / "config"
    config.write_text(
        f"Host {inner}\n  ProxyJump root@{door}\n"
        f"Host *\n  UserKnownHostsFile {state}/known_hosts\n  IdentityFile {state}/id_ed25519\n"
    )
    with nornir(lab, {"app": ["inner"]}) as nr:
        host = nr.inventory.hosts["inner"]
        host.username = "pty"
        host.connection_options["ssh"] = ConnectionOptions(
            extras={**host.connection_options["ssh"].extras, "config": [str(config)]}
        )
        yield nr


def on(nr, script):
    return get_shell(nr.inventory.hosts["inner"], nr.config).run(sh(script), timeout=120).check().text


def run(nr, task, listeners=(), **arguments):
    return Chain("test", Stage("it", [bind(task, **arguments)], all_hosts)).run(nr, listeners=listeners)


def test_a_large_file_goes_there_and_back_after_a_lost_connection(nr, tmp_path, monkeypatch):
    """The memory of this machine never has the whole file."""
    source, size = tmp_path / "bundle", 100 << 20
    source.write_bytes(random.Random(1).randbytes(size))  # noqa: S311
    checksum = hashlib.sha256(source.read_bytes()).hexdigest()
    arguments = {"source": str(source), "path": "/home/kim/bundle", "owner": "kim:kim", "mode": "0640"}
    monkeypatch.setattr(transfer_progress, "INTERVAL_SECONDS", 0.001)
    done = []

    def cut_once(event):
        if event.kind == "progress":
            done.append(event.data["done_bytes"])
            if len(done) == 3:
                get_shell(nr.inventory.hosts["inner"], nr.config).close()

    tracemalloc.start()
    try:
        run(nr, system.upload, [cut_once], **arguments)
        assert run(nr, system.upload, [cut_once], **arguments).ok
        assert run(nr, system.fetch, path="/home/kim/bundle", to=str(tmp_path)).ok
        _, peak = tracemalloc.get_traced_memory()
    finally:
        tracemalloc.stop()
    assert done == sorted(set(done))
    assert peak < size * 0.6
    assert on(nr, "cd /home/kim; stat -c '%U %a' bundle; sha256sum <bundle; find -name '.nornir*'") == f"kim 640\n{checksum}  -"
    assert (tmp_path / "inner/home/kim/bundle").read_bytes() == source.read_bytes()
    assert not run(nr, system.upload, **arguments).changed


def test_a_release(nr, tmp_path):
    """The commands of docs/how-to/files.md, with a web server on the host itself."""
    (tmp_path / "shop-2/logs").mkdir(parents=True)
    (tmp_path / "shop-2/shop.conf.j2").write_text("port {{ port }}\n")
    (tmp_path / "shop-2/now").symlink_to("shop.conf")
    with tarfile.open(tmp_path / "shop.tgz", "w:gz") as archive:
        archive.add(tmp_path / "shop-2", "shop-2")
    checksum = hashlib.sha256((tmp_path / "shop.tgz").read_bytes()).hexdigest()
    assert_idempotent(nr, bind(system.upload, source=f"{tmp_path}/shop.tgz", path="/var/www/html/shop.tgz"))
    assert run(nr, system.packages, present=["curl", "apache2"]).ok
    assert run(nr, system.service, unit="apache2", state="started").ok
    tree = {"source": f"{tmp_path}/shop-2", "path": "/etc/shop", "templates": True, "values": {"port": 80}}
    release = [
        bind(system.download, url="http://127.0.0.1/shop.tgz", path="/opt/shop/2.tgz", sha256=checksum),
        bind(system.unpack, archive="/opt/shop/2.tgz", path="/opt/shop/2", strip=True, owner="kim:kim"),
        bind(system.link, path="/opt/shop/current", target="2"),
        bind(system.tree, **tree, delete=True, exclude=["*.pyc", "/logs"], owner="root:kim"),
        bind(system.line, path="/etc/login.defs", text="UMASK 027", replaces="^#?UMASK"),
        bind(system.block, path="/etc/motd", purpose="shop", text="The shop runs here."),
    ]
    assert_idempotent(nr, Chain("release", Stage("it", release, hosts("inner"))))
    assert (
        on(nr, "cat /etc/shop/now; stat -c %U:%G /etc/shop/* /opt/shop/current/*")
        == "port 80" + "\nroot:kim" * 2 + "\nkim:kim" * 3
    )
    assert_idempotent(nr, bind(system.tree, **tree, owner="kim"))
    assert_idempotent(nr, bind(system.unpack, archive="/opt/shop/2.tgz", path="/opt/shop/2", strip=True, owner="ops"))
    assert on(nr, "find /etc/shop -mindepth 1 ! -user kim; find /opt/shop/2 ! -user ops") == ""


def test_a_tree_gets_its_owner_after_the_user_was_added(nr, tmp_path):
    (tmp_path / "late").mkdir()
    (tmp_path / "late/file").write_text("1")
    arguments = {"source": f"{tmp_path}/late", "path": "/srv/late", "owner": "late"}
    assert "invalid user" in reasons(run(nr, system.tree, **arguments))
    on(nr, "useradd late")
    assert_idempotent(nr, bind(system.tree, **arguments))
    assert on(nr, "find /srv/late -printf '%u '") == "late late"


def test_deletion_leaves_another_file_system(nr, tmp_path):
    (tmp_path / "site").mkdir()
    (tmp_path / "site/index").write_text("1")
    on(nr, "mkdir -p /srv/site/a/disk; mount -t tmpfs none /srv/site/a/disk; touch /srv/site/a/disk/data /srv/site/a/old")
    assert_idempotent(nr, bind(system.tree, source=f"{tmp_path}/site", path="/srv/site", delete=True))
    assert on(nr, "cd /srv/site; find -type f | sort") == "./a/disk/data\n./index"


def test_no_task_follows_the_link_of_a_user(nr, tmp_path):
    (tmp_path / "tree").mkdir()
    (tmp_path / "tree/file").write_bytes(b"x" * (2 << 20))
    on(nr, "mkdir /etc/private; echo root >/etc/private/file; tar -cf /root/a.tar -C /etc private")
    on(nr, "su kim -c 'ln -s /etc/private /home/kim/in'")
    for task, arguments in (
        (system.upload, {"source": f"{tmp_path}/tree/file", "path": "/home/kim/in/file"}),
        (system.fetch, {"path": "/home/kim/in/file", "to": str(tmp_path)}),
        (system.tree, {"source": f"{tmp_path}/tree", "path": "/home/kim/in"}),
        (system.download, {"url": "http://127.0.0.1/a", "path": "/home/kim/in/new", "sha256": "0" * 64}),
        (system.unpack, {"archive": "/root/a.tar", "path": "/home/kim/in/new"}),
        (system.unpack, {"archive": "/home/kim/in/file", "path": "/opt/new"}),
        (system.link, {"path": "/home/kim/in/new", "target": "x"}),
        (system.checkout, {"repository": "/srv/none", "path": "/home/kim/in/new"}),
        (system.line, {"path": "/home/kim/in/file", "text": "kim"}),
    ):
        assert "is a link that the user kim controls" in reasons(run(nr, task, **arguments)), task
    assert on(nr, "ls -A /etc/private; cat /etc/private/file") == "file\nroot"


def test_an_archive_with_a_device_is_refused(nr):
    on(nr, "tar -cf /root/device.tar -C /dev null")
    assert "has device files" in reasons(run(nr, system.unpack, archive="/root/device.tar", path="/opt/device", owner="kim"))
    assert on(nr, "find /opt -name device -o -name '*.part'") == ""


def test_git_runs_as_the_owner_of_the_checkout(tmp_path, monkeypatch):
    """The lab has no git, so this machine is the host. A hook tells who has run it."""
    monkeypatch.setattr("nornir_stack.execution.locks.HOST_LOCK", f"{tmp_path}/lock")
    register_connections()
    with TemporaryDirectory(dir="/var/tmp") as folder, fleet({"app": ["here"]}, {"here": {"connection": "local"}}) as nr:
        Path(folder).chmod(0o755)
        commit = "git -c user.name=N -c user.email=n@example.invalid commit -q --allow-empty -m"
        script = f"git init -q source; cd source; {commit} 1; git tag v1; {commit} 2; chown -R nobody ."
        subprocess.run(["sh", "-ec", script], cwd=folder, check=True)
        arguments = {"repository": f"{folder}/source", "path": f"{folder}/app"}
        assert_idempotent(nr, bind(system.checkout, **arguments, revision="v1", owner="nobody"))
        hook = Path(folder, "app/.git/hooks/post-checkout")
        hook.write_text("#!/bin/sh\nid -un >.git/who\n")
        hook.chmod(0o755)
        assert_idempotent(nr, bind(system.checkout, **arguments))
        assert Path(folder, "app/.git/who").read_text() == "nobody\n"
