"""Two VMs with their own kernel, for features that containers lack. The tests build on each other, in this order.

The features are VLANs, bonds, slow connections (netem), AppArmor, disks by iSCSI, and cgroups v2 without v1.
"""

from __future__ import annotations

from contextlib import ExitStack
from typing import TYPE_CHECKING, Any

import pytest

from nornir_stack.chains.chain import Chain
from nornir_stack.commands import command, sh
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.lab.host_system import wait_for
from nornir_stack.node import Node
from nornir_stack.rollback.apply import Rollback, apply_with_rollback
from nornir_stack.selection.selectors import hosts
from nornir_stack.tasks.networking.deploy import deploy
from nornir_stack.tasks.networking.links import links
from nornir_stack.tasks.openstack.cinder.iscsi_initiator import initiator
from nornir_stack.tasks.system.clock import clock
from nornir_stack.tasks.system.disks.data_disk import data_disk
from nornir_stack.tasks.system.disks.swap import swap_file
from nornir_stack.tasks.system.facts import facts
from nornir_stack.tasks.system.systemd.require_mount import require_mount
from nornir_stack.tasks.system.systemd.services import restart_service, service
from tests.integration import usermode
from tests.integration.conftest import nornir
from tests.integration.hypervisors import problem

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from nornir.core import Nornir
    from nornir.core.task import Task

    from nornir_stack.lab import Lab
    from nornir_stack.reports.report import Report
    from nornir_stack.results.task_result import Result

NODES = ("node1", "node2")
DATA = {"node1": "172.16.1.1/24", "node2": "172.16.1.2/24"}
PACKAGES = ("apparmor", "chrony", "fdisk", "ifupdown", "open-iscsi", "tgt")
CONFIRM = 300.0  # seconds
UNDO = 60.0  # timeout of changes that are rolled back
TARGET = "iqn.2026-01.net.example:data"
DISK = f"/dev/disk/by-path/ip-172.16.1.1:3260-iscsi-{TARGET}-lun-1"
# A second run and a rolled-back change must not change this.
STATE = r"""
ip -o -4 address | cut -d: -f2-; ip -4 route show table all; tc qdisc show dev eth0
for d in /sys/class/net/*; do
    echo "$d $(cat "$d/address") $(readlink "$d/master") $(cat "$d/bonding/mode" 2>/dev/null)"
done
cat /proc/net/vlan/config 2>/dev/null
cat /etc/systemd/network/* /etc/network/interfaces /etc/network/interfaces.d/* 2>/dev/null
cat /etc/nornir-stack/* /etc/fstab /etc/hosts 2>/dev/null
systemctl show -p ActiveEnterTimestampMonotonic systemd-networkd networking
"""


# NICs of user-mode Linux have no cable. Each of these two is therefore one end of a pair. The other end is in a switch, in a
# network namespace of the VM. The VM's second NIC connects the switch to the outside.
CARDS = """[Unit]
DefaultDependencies=no
Before=systemd-networkd.service networking.service
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=/bin/sh -e /srv/cards.sh {number}
"""
PLUG = """
ip netns add outside
ip link set eth1 down name wire
ip link set wire netns outside
ip link add eth1 address 52:54:00:78:0$1:01 type veth peer name left netns outside
ip link add eth2 address 52:54:00:78:0$1:02 type veth peer name right netns outside
ip -n outside link add switch type bridge
for each in wire left right; do ip -n outside link set $each master switch up; done
ip -n outside link set switch up
"""
FILES = {
    "etc/systemd/system/cards.service": CARDS,
    "etc/systemd/system/sysinit.target.d/cards.conf": "[Unit]\nWants=cards.service\n",
    "srv/cards.sh": PLUG,
}


@pytest.fixture(scope="module")
def nr(boot: Callable[..., Lab], tmp_path_factory: pytest.TempPathFactory) -> Iterator[Nornir]:
    """Start two VMs, with one NIC for management and two for data."""
    lab = boot("n1")  # the VMs use its bridge and its keys
    folder = tmp_path_factory.mktemp("kernel")
    plan = {"control": {"cidr": str(lab.spec.network)}, "data": {"cidr": "172.16.1.0/24"}}
    with ExitStack() as stack:
        nr = stack.enter_context(nornir(lab, {}, {"defaults": {"networks": plan}}))
        for number, name in enumerate(NODES):
            own = folder / name
            own.mkdir()
            files = {path: text.replace("{number}", str(number)) for path, text in FILES.items()}
            machine = usermode.made(lab, own, name, PACKAGES, number=number, files=files)
            stack.enter_context(usermode.running(lab, machine, memory_mib=512, cards=2))
            usermode.known(nr, lab, machine, ["network"], {})
        stack.callback(nr.close_connections)
        yield nr


def one(nr: Nornir, name: str, function: Callable[..., Any], /, **arguments: Any) -> Report:
    return Chain("one", Stage("one", [bind(function, **arguments)], hosts(name))).run(nr)


def good(report: Report) -> Report:
    assert not report.exit_code, problem(report)
    return report


def twice(nr: Nornir, name: str, function: Callable[..., Any], /, **arguments: Any) -> None:
    """Assert that a first run changes something, and a second run changes nothing."""
    assert good(one(nr, name, function, **arguments)).changed
    assert not good(one(nr, name, function, **arguments)).changed


def said(task: Task, *, script: str) -> Result[str]:
    node = Node(task)
    return node.result(node.read(sh(script, label="a script of the test"), timeout=300).text)


def inside(nr: Nornir, name: str, script: str) -> str:
    """Run a script in a VM, assert that it succeeds, and return its output."""
    return str(good(one(nr, name, said, script=script)).value(said, name))


def state(nr: Nornir) -> list[str]:
    return [inside(nr, name, STATE) for name in NODES]


def bring(nr: Nornir, chain: Chain) -> None:
    """Assert that a dry run changes nothing, a run changes something, and a second run changes nothing."""
    before = state(nr)
    assert chain.run(nr, dry_run=True).exit_code == 3
    assert state(nr) == before
    assert good(chain.run(nr)).changed
    before = state(nr)
    assert not good(chain.run(nr)).changed
    assert state(nr) == before


def linked(*names: str, within: float = CONFIRM) -> Chain:
    return Chain("trial", Stage("links", [bind(links, timeout=within)], hosts(*names)))


def layout(name: str, number: int, mode: str | None = None, **more: Any) -> dict[str, Any]:
    """Return a data VLAN over a bond of both NICs.

    ifupdown is installed too, so the settings name the manager of the links.
    """
    bond = {"kind": "bond", "ports": ["eth1", "eth2"], **({"bond_mode": mode} if mode else {})}
    return {
        "manager": "networkd",
        "links": {
            "bond0": bond,
            "data": {"kind": "vlan", "parent": "bond0", "vlan": number, "addresses": [DATA[name]]},
            **more,
        },
    }


def answered(nr: Nornir, count: int = 3) -> bool:
    """Return whether the second VM answers each ping of the first over the VLAN."""
    return f" {count} received" in inside(nr, "node1", f"ping -c {count} -i 0.3 -W 5 172.16.1.2; :")


def boots(nr: Nornir) -> list[str]:
    return [inside(nr, name, "cat /proc/sys/kernel/random/boot_id") for name in NODES]


def test_facts_of_a_machine_with_cgroups_v2_alone(nr: Nornir) -> None:
    """The memory in the facts is the kernel's, because the root of cgroups v2 has no limit."""
    report = good(one(nr, "node1", facts))
    seen = report.value(facts, "node1")
    assert inside(nr, "node1", "stat -f -c %T /sys/fs/cgroup; ls /sys/fs/cgroup/memory.max 2>/dev/null; :") == "cgroup2fs"
    assert seen.memory == int(inside(nr, "node1", "sed -n 's/^MemTotal: *\\([0-9]*\\) kB/\\1/p' /proc/meminfo")) * 1024
    assert (seen.virtualization, seen.init, seen.selinux) == ("uml", "systemd", "absent")


def test_a_vlan_over_a_bond(nr: Nornir) -> None:
    """VMs in different VLANs cannot reach each other. In the same VLAN they can."""
    nr.inventory.hosts["node1"].data["networking"] = layout("node1", 172)
    nr.inventory.hosts["node2"].data["networking"] = layout("node2", 173)
    bring(nr, deploy(timeout=CONFIRM))
    assert not answered(nr, 1)
    nr.inventory.hosts["node2"].data["networking"] = layout("node2", 172)
    bring(nr, linked("node2"))
    assert "vlan protocol 802.1Q id 172" in inside(nr, "node2", "ip -d link show dev data")
    assert answered(nr)


WRONG = {"eth0": {"addresses": ["192.0.2.7/24"]}}


def cable(nr: Nornir, name: str, plug: str, state: str) -> None:
    """Connect the cable of a NIC (`up`), or disconnect it (`down`)."""
    inside(nr, name, f"ip -n outside link set {plug} {state}")


def active(nr: Nornir, name: str, card: str) -> bool:
    return inside(nr, name, "cat /sys/class/net/bond0/bonding/active_slave") == card


def test_a_bond_outlives_the_loss_of_a_link(nr: Nornir) -> None:
    """A bond works while one of its cables is disconnected. A run enables a port that somebody disabled by hand."""
    for network, left in (("left", "eth2"), ("right", "eth1")):
        cable(nr, "node1", network, "down")
        wait_for(lambda left=left: active(nr, "node1", left), 60, f"{left} to take over")  # type: ignore[misc]
        assert answered(nr)
        cable(nr, "node1", network, "up")
        wait_for(lambda: inside(nr, "node1", "cat /sys/class/net/*/bonding_slave/mii_status") == "up\nup", 60, "both ports")
    inside(nr, "node1", "ip link set dev eth1 down")
    wait_for(lambda: active(nr, "node1", "eth2"), 60, "eth2 to take over")
    assert answered(nr)
    report = linked("node1").run(nr, dry_run=True)
    assert report.exit_code == 3
    bring(nr, linked("node1"))
    assert "UP" in inside(nr, "node1", "ip -o link show dev eth1 | grep -o '<.*>'")


def test_what_locks_out_brings_bond_and_vlan_back(nr: Nornir) -> None:
    """A wrong management address is rolled back, together with changes of the VLAN and of the bond's mode."""
    before = state(nr)
    nr.inventory.hosts["node2"].data["networking"] = layout("node2", 174, "balance-rr", **WRONG)
    report = linked("node2", within=UNDO).run(nr)
    assert "the network change was rolled back" in problem(report)
    assert state(nr) == before
    nr.inventory.hosts["node2"].data["networking"] = layout("node2", 172)
    assert answered(nr)


def test_a_bond_of_another_mode(nr: Nornir) -> None:
    """The bond changes to LACP, which the switch does not answer. It uses one link, and the VLAN keeps working."""
    for name in NODES:
        nr.inventory.hosts[name].data["networking"] = layout(name, 172, "802.3ad")
    bring(nr, linked(*NODES))
    for name in NODES:
        assert inside(nr, name, "cat /sys/class/net/bond0/bonding/mode") == "802.3ad 4"
    assert answered(nr)


def delay(task: Task, *, words: str) -> Result[None]:
    """Slow down the management connection, or restore it."""
    node = Node(task)
    node.change("tc", "qdisc", *words.split(), keeps_connection=True)
    return node.result()


def cut(task: Task, *, former: str, within: float) -> Result[None]:
    """Block the management connection with a change that has a rollback."""
    node = Node(task)
    gone = command("tc", "qdisc", "replace", "dev", "eth0", "root", "netem", "loss", "100%")
    apply_with_rollback(node, [gone], rollback=Rollback(restore=[command("tc", "qdisc", *former.split())]), timeout=within)
    return node.result()


def test_a_slow_and_lossy_line(nr: Nornir) -> None:
    """A change is confirmed over a connection with a delay of 300 ms and 5 % packet loss.

    A change that blocks this connection is rolled back, and the error says so.
    """
    slow = "replace dev eth0 root netem delay 300ms 20ms loss 5%"
    good(one(nr, "node1", delay, words=slow))
    wider = {"addresses": [DATA["node1"], "172.16.1.3/24"]}
    nr.inventory.hosts["node1"].data["networking"]["links"]["data"] |= wider
    good(linked("node1").run(nr))
    assert not good(linked("node1").run(nr)).changed
    before = state(nr)
    report = one(nr, "node1", cut, former=slow, within=UNDO)
    assert "the network change was rolled back" in problem(report)
    assert state(nr) == before
    good(one(nr, "node1", delay, words="delete dev eth0 root"))
    assert " 1 received" in inside(nr, "node2", "ping -c 1 -W 5 172.16.1.3")


def configured(task: Task, *, path: str, extra: str) -> Result[None]:
    """Let chrony read another configuration file. Add `extra` to chrony's AppArmor profile."""
    node = Node(task)
    node.make_directory(path.rpartition("/")[0])
    node.write_file(path, "pool 192.0.2.1\ndriftfile /var/lib/chrony/chrony.drift\n")
    if node.write_file("/etc/default/chrony", f'DAEMON_OPTS="-F 1 -f {path}"\n'):
        node.change("systemctl", "daemon-reload")
    if node.write_file("/etc/apparmor.d/local/usr.sbin.chronyd", extra):
        node.change("apparmor_parser", "-r", "/etc/apparmor.d/usr.sbin.chronyd", timeout=300)
    return node.result()


def test_apparmor_at_work(nr: Nornir) -> None:
    """The tasks work with AppArmor enabled. The error of a blocked service has the service's own message.

    The service starts when its profile allows the file.
    """
    assert inside(nr, "node1", "cat /sys/module/apparmor/parameters/enabled") == "Y"
    twice(nr, "node1", service, unit="chrony", state="started")
    confined = "cat /proc/$(systemctl show -p MainPID --value chrony)/attr/apparmor/current"
    assert inside(nr, "node1", confined) == "/usr/sbin/chronyd (enforce)"
    seen = good(one(nr, "node1", clock)).value(clock, "node1")
    assert (seen.service, seen.is_synchronized) == ("chrony", False)
    twice(nr, "node1", swap_file, size="64M")

    path = "/srv/chrony/chrony.conf"
    twice(nr, "node1", configured, path=path, extra="")
    report = one(nr, "node1", restart_service, unit="chrony")
    assert f"Could not open {path} : Permission denied" in problem(report)
    twice(nr, "node1", configured, path=path, extra="/srv/chrony/** r,\n")
    twice(nr, "node1", service, unit="chrony", state="started")
    assert inside(nr, "node1", confined) == "/usr/sbin/chronyd (enforce)"


SHARE = f"""
set -e
truncate -s 256M /srv/data.img
cat >/etc/tgt/conf.d/data.conf <<END
<target {TARGET}>
    backing-store /srv/data.img
</target>
END
systemctl enable --now tgt
"""
LOGIN = f"""
set -e
iscsiadm -m discovery -t sendtargets -p 172.16.1.1
iscsiadm -m node -T {TARGET} --login
udevadm settle
"""
KEPT = f"iscsiadm -m node -T {TARGET} -o update -n node.startup -v automatic"
# On SIGTERM the server writes a file, as a database does. KillMode=mixed spares the command that writes it. systemd does not
# know when the trap is set, so the server creates a file then.
SERVER = """
set -e
cat >/srv/server.sh <<'END'
trap "cp /proc/sys/kernel/random/boot_id /srv/data/ended; exit" TERM
touch /run/serving
while :; do sleep 1 & wait; done
END
cat >/etc/systemd/system/server.service <<'END'
[Service]
ExecStart=/bin/sh /srv/server.sh
KillMode=mixed
[Install]
WantedBy=multi-user.target
END
systemctl daemon-reload
systemctl enable --now server
until [ -e /run/serving ]; do sleep 0.2; done
"""


def test_a_data_disk_by_iscsi(nr: Nornir) -> None:
    """A disk by iSCSI is refused if the host does not log in to its target at boot.

    Otherwise fstab has it as a network disk, and a server can require its mount.
    """
    inside(nr, "node1", SHARE)
    twice(nr, "node2", initiator)
    inside(nr, "node2", LOGIN)
    words = {"device": DISK, "mount": "/srv/data", "label": "data"}
    assert KEPT in problem(one(nr, "node2", data_disk, **words))
    inside(nr, "node2", KEPT)
    twice(nr, "node2", data_disk, **words)
    assert "/srv/data ext4 defaults,nofail,_netdev 0 2" in inside(nr, "node2", "cat /etc/fstab")
    twice(nr, "node2", require_mount, unit="server", path="/srv/data")
    inside(nr, "node2", SERVER)


NO_DISK = f"""
set -e
if findmnt /srv/data; then
    systemctl disable --now server
    umount /srv/data
    iscsiadm -m node -T {TARGET} --logout
    iscsiadm -m node -T {TARGET} -o delete
    sed -i '\\|/srv/data|d' /etc/fstab
fi
"""
ENDED = "cat /srv/data/ended || journalctl -b -1 -u server -u srv-data.mount -u iscsid -n 40 --no-pager"
REBOOT = "systemd-run --quiet --on-active=1 systemctl reboot"  # after this command's answer


def test_after_a_boot(nr: Nornir) -> None:
    """After a reboot, both VMs have the declared state from their own files.

    At the shutdown the server stops before its disk is unmounted, and the disk is unmounted before the network stops.
    """
    for name in NODES:
        nr.inventory.hosts[name].data["networking"] = layout(name, 172, "802.3ad")
    good(linked(*NODES).run(nr))
    before = boots(nr)
    boot_anew(nr, "node2")
    assert inside(nr, "node2", ENDED) == before[1]
    assert inside(nr, "node2", "systemctl is-active server") == "active"
    mounted = inside(nr, "node2", "dmesg | grep 'EXT4-fs (sd'")
    assert ("mounted filesystem" in mounted, "recover" in mounted) == (True, False)
    assert not good(one(nr, "node2", data_disk, device=DISK, mount="/srv/data", label="data")).changed
    # Remove the disk first. After a reboot of the target, the initiator sometimes does not reconnect, not even in ten minutes.
    # The cause is unknown.
    inside(nr, "node2", NO_DISK)
    boot_anew(nr, "node1")
    for name in NODES:
        assert not good(linked(name).run(nr)).changed
        assert inside(nr, name, "cat /sys/class/net/bond0/bonding/mode") == "802.3ad 4"
    assert answered(nr)


# Remove the network disk, then all network configuration except the names of the NICs.
NO_MANAGER = f"""{NO_DISK}
systemctl disable systemd-networkd.service systemd-networkd.socket systemd-networkd-wait-online.service networking
rm -rf /etc/systemd/network/*.network /etc/systemd/network/*.netdev /etc/network/interfaces.d/* /etc/nornir-stack
printf 'auto lo\niface lo inet loopback\n' >/etc/network/interfaces
"""
# What an installer leaves behind: the NIC with the management address, configured by this manager only.
INSTALLED = {
    "ifupdown": """
cat >>/etc/network/interfaces <<END

auto eth0
iface eth0 inet static
    address $(ip -o -4 address show dev eth0 | grep -o '[0-9./]*/24')
END
systemctl enable networking
""",
}


@pytest.fixture(scope="module", params=INSTALLED)
def manager(nr: Nornir, request: pytest.FixtureRequest) -> str:
    """Boot the second VM with another manager than networkd. Only the management NIC is configured."""
    inside(nr, "node2", NO_MANAGER + INSTALLED[request.param])
    boot_anew(nr, "node2")
    return str(request.param)


def by(manager: str, number: int, mode: str | None = None, **more: Any) -> dict[str, Any]:
    return {**layout("node2", number, mode, **more), "manager": manager}


def test_a_vlan_over_a_bond_by_another_manager(nr: Nornir, manager: str) -> None:
    """Another manager than networkd creates the VLAN and the bond, and changes their number and mode.

    They work after a reboot.
    """
    for declared, heard in (
        (by(manager, 173), False),
        (by(manager, 172), True),
        (by(manager, 172, "802.3ad"), True),
    ):
        nr.inventory.hosts["node2"].data["networking"] = declared
        bring(nr, linked("node2"))
        assert answered(nr) == heard
    boot_anew(nr, "node2")
    assert not good(linked("node2").run(nr)).changed
    assert inside(nr, "node2", "cat /sys/class/net/bond0/bonding/mode") == "802.3ad 4"
    assert answered(nr)


def test_what_locks_out_by_another_manager_is_undone(nr: Nornir, manager: str) -> None:
    """A wrong management address is rolled back with all other changes, also with another manager than networkd."""
    before = state(nr)
    nr.inventory.hosts["node2"].data["networking"] = by(manager, 174, "balance-rr", **WRONG)
    assert "the network change was rolled back" in problem(linked("node2", within=UNDO).run(nr))
    assert state(nr) == before
    assert answered(nr)


def boot_anew(nr: Nornir, name: str) -> None:
    """Reboot the VM with its own command, and wait until its system has started."""
    before = inside(nr, name, "cat /proc/sys/kernel/random/boot_id")
    inside(nr, name, REBOOT)
    wait_for(lambda: booted(nr, name, before), 600, name)


def booted(nr: Nornir, name: str, before: str) -> bool:
    """Return whether the VM has rebooted and its system has started."""
    nr.close_connections()
    report = one(nr, name, said, script="cat /proc/sys/kernel/random/boot_id; systemctl is-system-running --wait || :")
    return report.exit_code == 0 and str(report.value(said, name)).split()[:1] != [before]
