"""What a user's own task can rely on, on two real hosts: links, starts, restarts, pins, keys and locks."""

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from nornir_stack import Chain, ConnectError, LockedError, Node, Stage, bind, checked_by_login, hosts, sh
from nornir_stack.connections import get_shell
from nornir_stack.tasks import system
from tests.integration.conftest import nornir

NAMES = ["node1", "node2"]
KEY = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIJ7Rk3bKZ0qgYkWwC1r3K3x0b8c5m2nq9p0QwErTyUiO"
KEYS = "/root/.ssh/authorized_keys"
# The service copies its file when it starts or reloads, and ends soon after a start with the word `bad`.
SERVICE = r"""
echo first >/etc/shop.conf
cat >/etc/systemd/system/shop.service <<'END'
[Service]
ExecStartPre=/bin/cp /etc/shop.conf /run/shop.loaded
ExecStart=/bin/sh -c 'sleep 0.5; ! grep -q bad /run/shop.loaded && exec sleep infinity'
ExecReload=/bin/cp /etc/shop.conf /run/shop.loaded
[Install]
WantedBy=multi-user.target
END
systemctl daemon-reload; systemctl enable shop; systemctl restart shop
"""
REPOSITORY = r"""
set -e
mkdir -p /srv/widget/build/DEBIAN; cd /srv/widget
for version in 1.0 2.0 3.0; do
    printf 'Package: widget\nVersion: %s\nArchitecture: all\nMaintainer: N <n@example.invalid>\nDescription: x\n' \
        $version >build/DEBIAN/control
    dpkg-deb -b build $version.deb
    { cat build/DEBIAN/control; echo "Filename: ./$version.deb"; echo "Size: $(stat -c %s $version.deb)"
      echo "SHA256: $(sha256sum <$version.deb | cut -d' ' -f1)"; echo; } >>Packages
done
rm -f /etc/apt/sources.list /etc/apt/sources.list.d/*
echo 'deb [trusted=yes] file:/srv/widget ./' >/etc/apt/sources.list.d/widget.list
dpkg -i 1.0.deb
"""


@pytest.fixture(scope="module")
def lab(boot):
    return boot(*NAMES)


@pytest.fixture
def nr(lab):
    with nornir(lab, {"app": NAMES}) as nr:
        yield nr


def on(nr, script, host="node1"):
    return get_shell(nr.inventory.hosts[host], nr.config).run(sh(script), timeout=120).check().text


def run(nr, task, *, where=("node1",), dry_run=False, **arguments):
    return Chain("test", Stage("it", [bind(task, **arguments)], hosts(*where))).run(nr, dry_run=dry_run, wait=0)


def error(report):
    return report.stages[-1].hosts[0].error


def use_node(task, *, call):
    node = Node(task)
    return node.result(call(node))


def test_the_links_of_a_user_do_not_lead_root_to_other_files(nr):
    """A link to the user's own file, and those of the system, still work."""
    on(nr, "useradd -m kim; mkdir /etc/private; echo root >/etc/private/file; chmod 600 /etc/private/file")
    on(nr, "su kim -c 'cd; ln -s /etc/private/file rc; ln -s /etc/private bin; touch own; ln -s own alias'")
    for call in (
        lambda node: node.write_file("/home/kim/rc", "kim", owner="kim"),
        lambda node: node.write_file("/home/kim/bin/new", "kim", owner="kim"),
        lambda node: node.read_file("/home/kim/rc"),
        lambda node: node.make_directory("/home/kim/bin", owner="kim"),
        lambda node: node.make_directory("/home/kim/bin/a/b", owner="kim"),
        lambda node: node.remove_file("/home/kim/bin/file"),
    ):
        assert "a link that the user kim controls" in error(run(nr, use_node, call=call))
    for call in (
        lambda node: node.write_file("/home/kim/alias", "new"),
        lambda node: node.make_directory("/var/run/kim/a", owner="kim", mode="0700"),
        lambda node: (
            node.read_file("/etc/os-release") and node.read_file("/etc/mtab") and node.read_file("/sys/class/net/lo/mtu")
        ),
        lambda node: node.remove_file("/home/kim/rc"),
    ):
        assert run(nr, use_node, call=call).value(use_node, "node1")
    assert on(
        nr, "stat -c '%U %a' /etc/private /etc/private/* /home/kim/own /run/kim/a; cat /etc/private/* /home/kim/own"
    ).split("\n") == [
        "root 755",
        "root 600",
        on(nr, "su kim -c 'cd; touch other; stat -c \"kim %a\" other'"),
        "kim 700",
        "root",
        "new",
    ]


def test_a_service_that_does_not_stay_up_stops_the_run_at_the_first_host(nr):
    """The other host keeps its service."""
    for name in NAMES:
        on(nr, f"{SERVICE}\necho bad >/etc/shop.conf", name)
    report = run(nr, system.restart_service, where=NAMES, unit="shop", min_uptime=3)
    assert "shop is failed after its start" in error(report)
    assert [on(nr, "systemctl is-active shop || :", name) for name in NAMES] == ["failed", "active"]


@pytest.mark.parametrize("reload", [False, True])
def test_a_later_run_makes_up_for_a_lost_restart(nr, reload):
    """The first run fails between the write and the restart."""

    def configure(task):
        node = Node(task)
        node.write_file("/etc/shop.conf", "second\n")
        node.read("test", "-e", "/run/ready")
        node.run_task(system.restart_if_stale, unit="shop", files=["/etc/shop.conf"], reload=reload)

    on(nr, f"{SERVICE}\nrm -f /run/ready")
    pid = on(nr, "systemctl show -p MainPID shop")
    assert not run(nr, configure).ok
    assert on(nr, "touch /run/ready; cat /run/shop.loaded") == "first"
    assert run(nr, configure, dry_run=True).changed
    assert run(nr, configure).ok
    assert on(nr, "cat /run/shop.loaded") == "second"
    assert (on(nr, "systemctl show -p MainPID shop") == pid) == reload
    assert run(nr, configure, dry_run=True).exit_code == 0


def test_a_pin_upgrades_and_downgrades(nr):
    """The first pin needs new lists. A version that does not exist changes neither the package nor its pin."""
    on(nr, REPOSITORY)
    pin = {"label": "widget", "packages": ["widget"]}
    for version in ("3.0", "2.0"):
        before = on(nr, "dpkg-query -W widget")
        assert run(nr, system.pin_packages, dry_run=True, to=f"version {version}", **pin).exit_code == 3
        assert on(nr, "dpkg-query -W widget") == before
        report = run(nr, system.pin_packages, to=f"version {version}", **pin)
        assert on(nr, "dpkg-query -W widget") == f"widget\t{version}", error(report)
        assert run(nr, system.pin_packages, dry_run=True, to=f"version {version}", **pin).exit_code == 0
    assert "no repository has widget" in error(run(nr, system.pin_packages, to="version 4.0", **pin))
    assert "Pin: version 2.0" in on(nr, "cat /etc/apt/preferences.d/widget.pref")


def test_keys_that_lock_the_run_out_are_restored(nr):
    """A list with the run's key stays, and its timer ends."""
    own = on(nr, f"cat {KEYS}")
    assert "so it was restored" in error(run(nr, system.authorized_keys, user="root", keys=[KEY], exclusive=True))
    nr.close_connections()
    assert on(nr, f"cat {KEYS}") == own
    assert run(nr, system.authorized_keys, user="root", keys=[KEY]).changed
    assert run(nr, system.authorized_keys, user="root", keys=own.splitlines(), exclusive=True).ok
    assert on(nr, f"sleep 2; cat {KEYS}; find /etc/systemd /var/lib/nornir-stack -name 'nornir-stack-login-*'") == own


@pytest.mark.parametrize("has_power_cut", [False, True])
def test_the_host_restores_its_keys_without_the_run(lab, nr, monkeypatch, has_power_cut):
    """The run loses its connection after the write. A power cut also ends the timer."""
    monkeypatch.setattr("nornir_stack.node.login_checks.UNDO_SECONDS", 600 if has_power_cut else 5)

    def lose_connection(task):
        node = Node(task)
        with checked_by_login(node, KEYS):
            node.write_file(KEYS, f"{KEY}\n")
            task.host.close_connection("ssh")

    def log_in(task):
        node = Node(task)
        node.wait_until("the login works", lambda: can_log_in(node), timeout=60)

    def can_log_in(node):
        try:
            return node.read("true").ok
        except ConnectError:
            return False

    own = on(nr, f"cat {KEYS}")
    assert not run(nr, lose_connection).ok
    if has_power_cut:
        lab.kill("node1")
        lab.start("node1")
    assert run(nr, log_in).ok
    assert on(nr, f"cat {KEYS}") == own


@pytest.mark.parametrize("text", ["DenyUsers root", "NoSuchOption yes", "ListenAddress 192.0.2.1"])
def test_settings_of_sshd_that_lock_the_run_out_are_restored(nr, text):
    """sshd refuses the user, rejects the file, or ends."""
    before = on(nr, "cat /etc/ssh/sshd_config")
    assert "so it was restored" in error(run(nr, system.line, path="/etc/ssh/sshd_config", text=text))
    nr.close_connections()
    assert on(nr, "cat /etc/ssh/sshd_config") == before


@pytest.mark.parametrize("path", ["/root", "/root/.ssh"])
def test_a_mode_with_which_sshd_ignores_the_keys_is_restored(nr, path):
    """StrictModes is on by default."""

    def open_folder(task):
        Node(task).make_directory(path, mode="0777")

    before = on(nr, f"stat -c %a {path}")
    assert "so it was restored" in error(run(nr, open_folder))
    nr.close_connections()
    assert on(nr, f"stat -c %a {path}") == before


def test_trees_and_uploads_are_tried_by_a_login_too(nr, tmp_path):
    """A harmless setting stays."""
    folder = "/etc/ssh/sshd_config.d"
    (tmp_path / "a.conf").write_text("MaxAuthTries 9\n")
    (tmp_path / "b.conf").write_text("DenyUsers root\n")
    before = on(nr, f"ls {folder}")
    assert "so it was restored" in error(run(nr, system.tree, source=str(tmp_path), path=folder))
    assert "so it was restored" in error(run(nr, system.upload, source=str(tmp_path / "b.conf"), path=KEYS))
    nr.close_connections()
    assert on(nr, f"ls {folder}") == before
    assert run(nr, system.upload, source=str(tmp_path / "a.conf"), path=f"{folder}/a.conf").ok
    assert on(nr, f"cat {folder}/a.conf") == "MaxAuthTries 9"


def test_a_link_to_other_settings_of_sshd_is_switched_back(nr):
    """Neither of its targets changes."""
    path = "/etc/ssh/sshd_config.d/linked.conf"
    on(nr, f"echo 'MaxSessions 9' >/etc/good; echo 'DenyUsers root' >/etc/bad; ln -s /etc/good {path}")
    assert "so it was restored" in error(run(nr, system.link, path=path, target="/etc/bad"))
    nr.close_connections()
    assert on(nr, f"readlink {path}; cat /etc/good /etc/bad") == "/etc/good\nMaxSessions 9\nDenyUsers root"


def test_a_restart_that_depends_on_a_write_is_not_lost(nr):
    """The first run fails between the two."""

    def configure(task):
        node = Node(task)
        has_changed = node.write_file("/etc/shop.conf", "second\n")
        node.read("test", "-e", "/run/ready")
        if has_changed:
            node.run_task(system.restart_service, unit="shop")

    on(nr, f"{SERVICE}\nrm -f /run/ready")
    assert not run(nr, configure).ok
    on(nr, "touch /run/ready")
    assert run(nr, configure).ok
    assert on(nr, "cat /run/shop.loaded") == "second"
    assert run(nr, configure).changed == ()


def test_only_runs_on_the_same_host_wait_for_each_other(lab, nr):
    """Both hosts are in one group."""
    has_begun, may_end = threading.Event(), threading.Event()

    def stay(_):
        has_begun.set()
        may_end.wait(60)

    with nornir(lab, {"app": NAMES}) as other, ThreadPoolExecutor() as pool:
        running = pool.submit(run, other, use_node, call=stay)
        try:
            assert has_begun.wait(60)
            assert run(nr, use_node, where=["node2"], call=lambda node: node.write_file("/run/note", "x")).ok
            with pytest.raises(LockedError, match="node1 is locked"):
                run(nr, use_node, where=NAMES, call=stay)
        finally:
            may_end.set()
        assert running.result().ok
