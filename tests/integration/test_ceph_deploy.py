"""Ceph without OpenStack: one host with an OSD in a file, which fills up and grows, and then two more hosts with disks.

Each test continues where the last one ended. The hosts' page cache survives their power cut.
"""

from __future__ import annotations

import re
import time
from typing import TYPE_CHECKING

import pytest

from nornir_stack import Secret
from nornir_stack.lab.host_system import wait_for
from nornir_stack.lab.spec import CLOUD_PACKAGES, MIRRORED_PACKAGES
from nornir_stack.tasks.keys.master_secret import next_secret
from tests.integration.cloud_lab import enter
from tests.integration.cluster_lab import measured
from tests.integration.pages import run_command, write_inventory

if TYPE_CHECKING:
    from collections.abc import Callable
    from pathlib import Path

    from nornir_stack.lab import Lab

HOSTS = ("c1", "c2", "c3")
SECRET = "the-secret-of-this-ceph-q8Zr1mVx"
FAILED, WARNED = 1, 3  # exit codes
CHECKSUM = "timeout 120 rbd export volumes/data - | sha256sum"
WRITE = "rbd bench volumes/filler --io-type write --io-size 4M --io-threads {threads} --io-total {mib}M"


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    return boot(*HOSTS, disk_mib=20 << 10, offered=(*MIRRORED_PACKAGES, *CLOUD_PACKAGES))


def declaring(lab: Lab, folder: Path) -> Callable[..., Path]:
    """Return a function that writes the inventory, with the settings of each host. It returns the folder for commands."""
    (folder / "secret").write_text(SECRET)

    def write(**settings: str) -> Path:
        write_inventory(folder, lab, "ceph", list(settings))
        file = folder / "inventory/hosts.yaml"
        lines = zip(file.read_text().splitlines(), settings.values(), strict=True)
        file.write_text("".join(f"{line[:-1]}, data: {{ceph: {{{own}}}}}}}\n" for line, own in lines))
        with (folder / "inventory/defaults.yaml").open("a") as defaults:
            defaults.write(f"data:\n  networks: {{data: {{cidr: {lab.spec.network}}}}}\n")
            defaults.write(f"  ceph:\n    secret: !secret file:{folder}/secret\n")
        return folder

    return write


@pytest.fixture(scope="module")
def declare(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Callable[..., Path]:
    return declaring(lab, tmp_path_factory.mktemp("ceph"))


def has_status(folder: Path, exit_code: int) -> bool:
    try:
        run_command(folder, "check ceph.status", exit_code)
    except AssertionError:
        return False
    return True


def can_write(lab: Lab, host: str, seconds: int) -> bool:
    return lab.enter(host, "timeout", str(seconds), "rados", "-p", "volumes", "put", "probe", "/etc/hostname").returncode == 0


def test_one_host(lab: Lab, declare: Callable[..., Path]) -> None:
    """A dry run installs nothing. After the real one, a client reads what it wrote, and a second run changes nothing."""
    folder = declare(c1="file_size: 20G")
    assert "create an OSD in a file of 20G" in run_command(folder, "check ceph.deploy", WARNED)
    assert enter(lab, "c1", "command -v ceph || true") == ""

    began = time.monotonic()
    printed = run_command(folder, "run ceph.deploy -vv")
    measured(f"ceph.deploy on one host: {time.monotonic() - began:.0f} s")
    assert enter(lab, "c1", "ceph auth get-key client.admin") not in printed
    run_command(folder, "run ceph.pool pool=volumes")
    enter(lab, "c1", "head -c 32M /dev/urandom >/root/data && rbd import --no-progress /root/data volumes/data")
    assert enter(lab, "c1", CHECKSUM) == enter(lab, "c1", "sha256sum </root/data")
    assert " 0 changed" in run_command(folder, "run ceph.deploy")
    assert " 0 changed" in run_command(folder, "run ceph.pool pool=volumes")
    assert "Ceph works" in run_command(folder, "check ceph.status")
    assert enter(lab, "c1", "ceph health") == "HEALTH_OK\n"  # so the manager has its modules


def test_a_stopped_osd_is_an_outage(lab: Lab, declare: Callable[..., Path]) -> None:
    """The monitor alone would need 15 minutes to notice that the only OSD is gone."""
    folder = declare(c1="file_size: 20G")
    enter(lab, "c1", "systemctl kill --signal=KILL ceph-osd@0; systemctl stop ceph-osd@0")
    assert "Storage down" in run_command(folder, "check ceph.status", FAILED)
    assert "osd.0 is stopped" in run_command(folder, "check maintenance.check_health", FAILED)
    run_command(folder, "run ceph.deploy")
    assert can_write(lab, "c1", 60)


def test_it_returns_after_a_power_cut(lab: Lab) -> None:
    lab.kill("c1")
    lab.start("c1")
    assert enter(lab, "c1", CHECKSUM) == enter(lab, "c1", "sha256sum </root/data")


def test_a_warning_comes_before_ceph_stops(lab: Lab, declare: Callable[..., Path]) -> None:
    folder = declare(c1="file_size: 20G")
    enter(lab, "c1", f"rbd create volumes/filler --size 30G && {WRITE.format(threads=8, mib=14600)}")
    wait_for(lambda: has_status(folder, WARNED), 120, "a warning")
    assert "At 85 %, instances that write freeze" in run_command(folder, "schedule run status")
    assert can_write(lab, "c1", 60)


def test_the_advised_command_ends_a_freeze(lab: Lab, declare: Callable[..., Path]) -> None:
    """A client that fills Ceph hangs, and continues afterwards without an error."""
    folder = declare(c1="file_size: 20G")
    # It writes slowly at the end, as a client must that should finish within the reserve.
    enter(
        lab, "c1", "rbd create volumes/more --size 4G && rbd bench volumes/more --io-type write --io-size 4M --io-total 2500M"
    )
    fill = (
        "for i in $(seq 200); do head -c 16M /dev/zero | rados -p volumes put o$i - || exit; [ ! -e /root/stop ] || break; done"
    )
    enter(lab, "c1", 'systemd-run --quiet --unit=fill sh -c "$1"', f"{fill}; touch /root/done".replace("$", "$$"))
    wait_for(lambda: "OSD_FULL" in enter(lab, "c1", "ceph health detail"), 300, "a full Ceph")
    assert not can_write(lab, "c1", 10)
    message = run_command(folder, "schedule run status", exit_code=1)
    assert message.startswith("Storage down: Ceph is full")
    assert "run ceph.unfreeze" in message

    enter(lab, "c1", "touch /root/stop")
    assert "accepts writes again" in run_command(folder, "run ceph.unfreeze", WARNED)
    wait_for(lambda: lab.enter("c1", "test", "-e", "/root/done").returncode == 0, 120, "the end of the frozen client")
    assert "Ceph is not full" in run_command(folder, "run ceph.unfreeze")
    run_command(folder, "run ceph.deploy", WARNED)
    assert can_write(lab, "c1", 60)  # the deployment did not take the reserve back too early


def test_a_larger_file_ends_a_freeze(lab: Lab, declare: Callable[..., Path]) -> None:
    enter(lab, "c1", "ceph osd set-full-ratio 0.85")
    wait_for(lambda: not can_write(lab, "c1", 5), 120, "a full Ceph")
    folder = declare(c1="file_size: 26G")
    run_command(folder, "run ceph.deploy")
    assert can_write(lab, "c1", 120)
    assert enter(lab, "c1", CHECKSUM) == enter(lab, "c1", "sha256sum </root/data")
    enter(lab, "c1", "rbd rm --no-progress volumes/filler && rbd rm --no-progress volumes/more")
    assert " 0 changed" in run_command(folder, "run ceph.deploy")
    assert "cannot shrink" in run_command(declare(c1="file_size: 20G"), "run ceph.deploy", FAILED)


def assert_keys_change(lab: Lab, folder: Path) -> None:
    """The secret has a successor, as release 0.1.0 leaves it. Ceph then refuses the old keys, and the library the old secret."""
    enter(lab, "c1", "cp /var/lib/ceph/mon/ceph-c1/keyring /root/mon. && cp /etc/ceph/*admin.keyring /root/client.admin")
    successor = next_secret(Secret(literal=SECRET)).reveal()
    (folder / "secret").write_text(successor)
    run_command(folder, "run ceph.deploy")
    assert " 0 changed" in run_command(folder, "run ceph.deploy")
    for name in ("mon.", "client.admin"):
        assert "permission denied" in lab.enter("c1", "ceph", f"--name={name}", f"--keyring=/root/{name}", "fsid").stderr
    (folder / "secret").write_text(SECRET)
    assert "keys of another secret" in run_command(folder, "run ceph.deploy", FAILED)
    (folder / "secret").write_text(successor)


def assert_secret_changes(lab: Lab, folder: Path) -> None:
    """A connected client.admin prevents the change. A client with its own user writes afterwards, and the old key is refused."""
    old = (folder / "secret").read_text()
    enter(lab, "c1", "cp /etc/ceph/ceph.client.admin.keyring /root/client.admin")
    enter(lab, "c1", "ceph auth get-or-create client.app mon 'profile rbd' osd 'profile rbd' >/root/client.app")
    enter(lab, "c1", "systemd-run --quiet --unit=watcher ceph --watch")
    sessions = 'ceph daemon "/run/ceph/ceph-mon.$1.asok" sessions'
    wait_for(lambda: any("client.admin" in enter(lab, host, sessions, host) for host in HOSTS), 60, "a client")
    assert "client.admin is connected from" in run_command(folder, "run site.change_secret", FAILED)
    enter(lab, "c1", "systemctl stop watcher")
    wait_for(lambda: all("client.admin" not in enter(lab, host, sessions, host) for host in HOSTS), 60, "the end of the client")
    assert (folder / "secret").read_text() == old

    assert "Ceph has a new secret" in run_command(folder, "run site.change_secret")
    assert "permission denied" in lab.enter("c1", "ceph", "--keyring=/root/client.admin", "fsid").stderr
    enter(lab, "c1", "timeout 120 rados --name=client.app --keyring=/root/client.app -p volumes put probe /etc/hostname")
    assert " 0 changed" in run_command(folder, "run ceph.deploy")


def test_three_hosts_survive_the_first(lab: Lab, declare: Callable[..., Path]) -> None:
    """A disk with a file system is taken only after a confirmation. Then the data get three copies."""
    disks = {name: lab.container(name).attach_disk() for name in HOSTS[1:]}
    folder = declare(c1="file_size: 26G", **{name: f"disks: [{disk}]" for name, disk in disks.items()})
    enter(lab, "c3", 'mkfs.ext4 -q -L precious "$1"', disks["c3"])
    refusal = run_command(folder, "run ceph.deploy", FAILED)
    assert "precious" in refusal
    assert enter(lab, "c2", "command -v ceph || true") == ""

    enter(lab, "c1", "ceph config set osd osd_recovery_sleep_hdd 0")  # Ceph replays each deletion of the last test
    token = re.findall(r"confirm=(\w+)", refusal)[0]
    assert "with 3 copies" in run_command(folder, f"run ceph.deploy confirm={token}")
    assert " 0 changed" in run_command(folder, "run ceph.deploy")
    assert_keys_change(lab, folder)
    assert_secret_changes(lab, folder)
    expected = enter(lab, "c1", "sha256sum </root/data")
    lab.kill("c2", "c1")
    lab.start("c2")  # its disk belongs to root again
    assert enter(lab, "c3", CHECKSUM) == expected
    assert can_write(lab, "c3", 120)
    assert "Storage degraded" in run_command(folder, "check ceph.status", FAILED)
