"""The lab: hosts start, crash and lose their network. `down` removes everything."""

from __future__ import annotations

import os
import signal
import socket
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import TYPE_CHECKING

import pytest

from nornir_stack.lab import Lab, LabError, LabSpec
from nornir_stack.lab import host_system as machine
from nornir_stack.lab import images as trees
from nornir_stack.lab.host_system import wait_for

if TYPE_CHECKING:
    from collections.abc import Callable


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    return boot("n1", "n2", "n3")


def pings(lab: Lab, one: str, other: str) -> bool:
    address = lab.spec.host(other).address.partition("/")[0]
    return lab.enter(one, "ping", "-c", "1", "-W", "2", address).returncode == 0


def test_nodes_are_whole_systems(lab: Lab) -> None:
    """Each host has its own systemd, name and address, and no failed unit."""
    for name in ("n1", "n2", "n3"):
        assert lab.enter(name, "hostname").stdout.strip() == name
        assert lab.enter(name, "systemctl", "--failed", "--no-legend").stdout == ""
        assert lab.enter(name, "cat", "/proc/1/comm").stdout.strip() == "systemd"


def test_dpkg_syncs_its_files_on_a_host(lab: Lab) -> None:
    """Only the build of the image goes without that."""
    options = lab.enter("n1", "sh", "-c", "cat /etc/dpkg/dpkg.cfg.d/*").stdout
    assert "path-exclude=/usr/share/man/*" in options
    assert "unsafe-io" not in options


def test_a_second_up_changes_nothing(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    """`up` and `start` do nothing if the hosts already run."""
    said: list[str] = []
    monkeypatch.setattr(lab, "on_progress", said.append)
    before = {name: node.init for name, node in lab.hosts.items()}
    assert lab.up() is False
    lab.start("n1")
    assert said == []
    assert {name: node.init for name, node in lab.hosts.items()} == before


def test_asking_for_the_status_does_not_lock_this_machine_out(lab: Lab) -> None:
    assert all(status.answers_ssh for _ in range(30) for status in lab.status())


def test_a_killed_node_comes_back_with_its_files(lab: Lab) -> None:
    """After SIGKILL, `up` starts the host again with all of its files."""
    lab.enter("n1", "sh", "-c", "echo kept > /root/kept; sync")
    lab.kill("n1")
    assert not lab.status()[0].running
    assert lab.up() is True
    assert lab.enter("n1", "cat", "/root/kept").stdout == "kept\n"


def test_a_killed_node_does_not_close_its_connections(lab: Lab) -> None:
    """As after a power cut, its peer gets no packet, and still has the connection."""
    with socket.create_connection((lab.container("n1").address, 22)) as connection:
        assert connection.recv(4096).startswith(b"SSH-")
        lab.kill("n1")
        connection.setblocking(False)
        with pytest.raises(BlockingIOError):
            connection.recv(1)
    lab.start("n1")


def test_reset_gives_a_virgin_node(lab: Lab) -> None:
    """`reset` deletes all files that a host wrote."""
    lab.enter("n2", "touch", "/root/mine")
    lab.reset("n2")
    assert lab.enter("n2", "ls", "/root").stdout == ""


def test_cut_and_heal(lab: Lab) -> None:
    """A disconnected host has no connection to others until it is reconnected."""
    lab.disconnect("n3")
    assert not pings(lab, "n1", "n3")
    assert not lab.status()[2].answers_ssh
    lab.reconnect()
    machine.wait_for(lambda: pings(lab, "n1", "n3"), 10, "the healed node")


def test_partition_lets_groups_not_reach_each_other(lab: Lab) -> None:
    """In a partition of two hosts and one, only the two reach each other. This machine reaches all three."""
    lab.partition(["n1", "n2"], ["n3"])
    try:
        assert pings(lab, "n1", "n2")
        assert not pings(lab, "n1", "n3")
        assert all(status.answers_ssh for status in lab.status())
    finally:
        lab.reconnect()
    machine.wait_for(lambda: pings(lab, "n1", "n3"), 10, "the healed node")


def test_pause_stops_answers_and_resume_brings_them_back(lab: Lab) -> None:
    """A paused host keeps its processes, but does not answer."""
    lab.pause("n1")
    try:
        assert lab.status()[0].running
        assert not lab.status()[0].answers_ssh
    finally:
        lab.resume("n1")
    lab.hosts["n1"].wait_ready()


def test_packages_install_without_any_network(lab: Lab) -> None:
    """apt on a host installs packages from the lab's own mirror."""
    done = lab.enter("n2", "sh", "-c", "apt-get update -q && apt-get install -y -q --no-install-recommends socat")
    assert done.returncode == 0, done.stderr
    assert lab.enter("n2", "socat", "-V").returncode == 0


def test_down_leaves_nothing(boot: Callable[..., Lab]) -> None:
    """`down` removes all processes, mounts, control groups, loop devices, links and files.

    This also works with a killed and a paused host.
    """
    lab = boot("x1", "x2", disk_mib=32)
    lab.kill("x1")
    lab.pause("x2")
    lab.down()
    assert_nothing_left(lab)


def assert_nothing_left(lab: Lab) -> None:
    names = [node.name for node in lab.hosts.values()]
    assert not lab.spec.state.exists()
    assert not any(str(lab.spec.state) in line for line in Path("/proc/self/mounts").read_text().splitlines())
    assert not any(folder.exists() for name in names for folder in machine.cgroup_paths(name))
    links = machine.run("ip", "-o", "link")
    assert lab.spec.bridge not in links
    assert not any(f"vb-{name}" in links for name in names)
    assert str(lab.spec.state) not in machine.run("losetup", "--all")
    assert f"nornir_stack_{lab.spec.name}" not in machine.run("nft", "list", "tables")
    assert not any(name in str(path) for name in names for path in Path("/run/systemd/nspawn").rglob("*"))
    assert str(lab.spec.state) not in machine.run("ps", "-e", "-ww", "-o", "args")


_UP = """
import ipaddress, pathlib, sys
from nornir_stack.lab import Lab, LabSpec, HostSpec
name, network, state, *nodes = sys.argv[1:]
specs = tuple(HostSpec(*node.split("="), disk_mib=32) for node in nodes)
Lab(LabSpec(name, ipaddress.ip_network(network), specs, pathlib.Path(state))).up()
"""


@pytest.mark.parametrize("after", [0.3, 0.6, 0.9, 1.3])
def test_an_up_that_is_killed_halfway(boot: Callable[..., Lab], after: float) -> None:
    """After an `up` was killed, `down` removes everything. A second `up` completes the lab."""
    lab = boot("k1", "k2", disk_mib=32)
    for again in (False, True):
        lab.down()
        words = [sys.executable, "-c", _UP, lab.spec.name, str(lab.spec.network), str(lab.spec.state)]
        with subprocess.Popen([*words, *(f"{node.name}={node.address}" for node in lab.spec.hosts)]) as process:
            try:
                process.wait(after)
            except subprocess.TimeoutExpired:
                process.send_signal(signal.SIGKILL)
        if again:
            lab.up()
            assert all(node.answers_ssh for node in lab.status())
            assert lab.enter("k2", "hostname").stdout == "k2\n"
        lab.down()
        assert_nothing_left(lab)


def test_two_ups_at_once_boot_each_node_once(boot: Callable[..., Lab]) -> None:
    """If two `up` of one lab run at the same time, only one starts the hosts. Both use the same keys."""
    lab = boot("c1", "c2")
    lab.down()
    with ThreadPoolExecutor(2) as pool:
        results = list(pool.map(lambda _: Lab(lab.spec).up(), range(2)))
    assert sorted(results) == [False, True]
    console = subprocess.run([*lab.ssh_command("c1"), "hostname"], check=False, capture_output=True, text=True)
    assert console.stdout == "c1\n", console.stderr
    lab.down()
    assert_nothing_left(lab)


def test_nodes_of_an_earlier_inventory_go_too(boot: Callable[..., Lab]) -> None:
    """`down` also removes hosts that are no longer in the inventory, with their disks."""
    lab = boot("f1", "f2", disk_mib=32)
    fewer = LabSpec(lab.spec.name, lab.spec.network, lab.spec.hosts[:1], lab.spec.state)
    Lab(fewer).down()
    assert_nothing_left(lab)


def test_nodes_belong_to_no_terminal(lab: Lab) -> None:
    """A host keeps running when the terminal closes. Its processes have their own session, and descend from PID 1 alone."""
    supervisor = lab.hosts["n1"].supervisor
    assert os.getsid(supervisor) != os.getsid(0)
    leader = os.getsid(supervisor)
    parent = (Path("/proc") / str(leader) / "stat").read_text().rpartition(")")[2].split()[1]
    assert parent == "1"


def test_a_tree_that_is_in_use_is_not_removed(lab: Lab) -> None:
    """`down --cache` of another lab refuses while hosts run on the cached images."""
    lab.hosts["n1"].wait_ready()
    with pytest.raises(LabError, match="Hosts of a lab use the cached images"):
        trees.clear_cache()


def test_what_is_mounted_in_a_folder_is_never_emptied(tmp_path: Path) -> None:
    """`remove` unmounts file systems below a folder before it deletes the folder. Their files stay.

    The test mounts one twice, below a path with a space.
    """
    precious = tmp_path / "precious"
    precious.mkdir()
    (precious / "file").write_text("kept")
    target = tmp_path / "a tree" / "dev"
    target.mkdir(parents=True)
    for _ in range(2):
        machine.run("mount", "--bind", str(precious), str(target))
    machine.remove(tmp_path / "a tree")
    assert (precious / "file").read_text() == "kept"
    assert not (tmp_path / "a tree").exists()
    assert machine.mounts_below(tmp_path) == []


def test_partitions_of_a_nodes_disk(boot: Callable[..., Lab]) -> None:
    """A host can partition its disk. `down` works although the kernel still has the partition."""
    lab = boot("p1", disk_mib=32)
    device = lab.hosts["p1"].attach_disk()
    assert lab.enter("p1", "sh", "-c", "apt-get update -q && apt-get install -y -q fdisk").returncode == 0
    script = """echo ,,L | sfdisk -q "$1" && partx -a "$1" && cat /sys/block/"${1#/dev/}"/*/dev"""
    done = lab.enter("p1", "sh", "-c", script, "sh", device)
    assert done.returncode == 0, done.stderr
    lab.down()
    assert_nothing_left(lab)
    assert not Path(f"{device}p1").exists()


def test_more_cards_and_another_debian(boot: Callable[..., Lab]) -> None:
    """NICs in one segment reach only each other, even after a reboot. Each host can have another Debian release."""
    lab = boot(
        "a",
        "b",
        suite={"a": "bookworm", "b": "trixie"},
        nics={"a": {"ex1": "outside"}, "b": {"ex1": "outside", "ex2": "inner"}},
    )
    assert [lab.enter(n, "cut", "-d.", "-f1", "/etc/debian_version").stdout.strip() for n in "ab"] == ["12", "13"]
    lab.kill("b")
    lab.start("b")
    taken = next(line.split()[3] for line in machine.run("ip", "-o", "-4", "address").splitlines() if " lo " not in line)
    for name, card, address in (
        ("a", "ex1", "198.51.100.1/24"),
        ("b", "ex1", "198.51.100.2/24"),
        ("b", "ex2", "203.0.113.2/24"),
    ):
        lab.enter(name, "sh", "-c", 'ip address add "$1" dev "$2"; ip link set "$2" up', "sh", address, card)
    wait_for(lambda: lab.enter("a", "ping", "-c", "1", "-W", "2", "198.51.100.2").returncode == 0, 20, "the segment")
    theirs = taken.partition("/")[0]
    lab.enter("a", "ip", "route", "add", f"{theirs}/32", "dev", "ex1")
    assert lab.enter("a", "ping", "-c", "1", "-W", "1", theirs).returncode != 0, "this machine answers in a segment"
    segments = set(lab.spec.segments.values())
    lab.down()
    assert not segments & {path.name for path in Path("/sys/class/net").iterdir()}
