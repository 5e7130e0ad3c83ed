"""Ceph loses a disk and a host, and restarts under a client that writes. Each test continues where the last one ended."""

from __future__ import annotations

import itertools
from contextlib import contextmanager
from typing import TYPE_CHECKING

import pytest

from nornir_stack.lab.host_system import wait_for
from nornir_stack.lab.spec import CLOUD_PACKAGES, MIRRORED_PACKAGES
from tests.integration.cloud_lab import enter
from tests.integration.cluster_lab import measured
from tests.integration.pages import run_command
from tests.integration.test_ceph_deploy import CHECKSUM, FAILED, HOSTS, WARNED, declaring

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator
    from pathlib import Path

    from nornir_stack.lab import Lab

WRITER = """rm -f /root/stop /root/acknowledged
for number in $(seq 100000); do
    [ ! -e /root/stop ] || break
    echo $number | rados -p volumes put $1-$number - && echo $1-$number $(date +%s.%N) >>/root/acknowledged
    sleep 1
done"""
DAEMONS = "pgrep -x 'ceph-(mon|mgr|osd)'"


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    return boot(*HOSTS, disk_mib=20 << 10, offered=(*MIRRORED_PACKAGES, *CLOUD_PACKAGES))


@pytest.fixture(scope="module")
def declare(lab: Lab, tmp_path_factory: pytest.TempPathFactory) -> Callable[..., Path]:
    return declaring(lab, tmp_path_factory.mktemp("ceph"))


def disks(lab: Lab, *names: str) -> dict[str, str]:
    return {name: f"disks: [{lab.container(name).attach_disk()}]" for name in names}


def osd_of(lab: Lab, host: str) -> str:
    return enter(lab, host, "cat /var/lib/ceph/osd/ceph-*/whoami").strip()


@contextmanager
def writing(lab: Lab, host: str, what: str) -> Iterator[None]:
    """Let a client write in this context. Assert that Ceph has each acknowledged object afterwards."""
    enter(lab, host, 'printf %s "$1" >/root/writer; systemd-run --quiet --unit=writer sh /root/writer "$2"', WRITER, what)
    wait_for(lambda: lab.enter(host, "test", "-s", "/root/acknowledged").returncode == 0, 60, "a write")
    yield
    enter(lab, host, "sleep 3; touch /root/stop; while systemctl -q is-active writer; do sleep 1; done")
    times = dict(line.split() for line in enter(lab, host, "cat /root/acknowledged; rm /root/acknowledged").splitlines())
    assert set(times) <= set(enter(lab, host, "rados -p volumes ls").split())
    gap = max(later - earlier for earlier, later in itertools.pairwise(map(float, times.values())))
    measured(f"{what}: {len(times)} writes, at most {gap:.1f} s between two")


def test_the_only_copy_moves_from_a_file_to_a_disk(lab: Lab, declare: Callable[..., Path]) -> None:
    folder = declare(c1="file_size: 20G")
    run_command(folder, "run ceph.deploy")
    run_command(folder, "run ceph.pool pool=volumes")
    enter(lab, "c1", "ceph config set osd osd_recovery_sleep_hdd 0")
    enter(lab, "c1", "head -c 32M /dev/urandom >/root/data && rbd import --no-progress /root/data volumes/data")
    (folder / "checksum").write_text(enter(lab, "c1", "sha256sum </root/data"))
    assert "So it stays" in run_command(folder, "run ceph.replace_disk osd=0")

    declare(**disks(lab, "c1"))
    assert "remove osd.0 from Ceph" in run_command(folder, "check ceph.replace_disk osd=0", WARNED)
    assert enter(lab, "c1", "ceph osd ls") == "0\n"
    with writing(lab, "c1", "replace_disk"):
        assert "osd.0 has left Ceph" in run_command(folder, "run ceph.replace_disk osd=0")
    assert (enter(lab, "c1", "ls /var/lib/ceph/osd"), enter(lab, "c1", CHECKSUM)) == ("ceph-1\n", checksum(folder))
    assert " 0 changed" in run_command(folder, "run ceph.replace_disk osd=0", WARNED)


def checksum(folder: Path) -> str:
    return (folder / "checksum").read_text()


def test_the_only_copy_is_not_given_up(lab: Lab, declare: Callable[..., Path]) -> None:
    folder = declare(**disks(lab, "c1"))
    enter(lab, "c1", "systemctl stop ceph-osd@1")
    assert "may exist only on osd.1" in run_command(folder, "run ceph.replace_disk osd=1", FAILED)
    run_command(declare(**disks(lab, *HOSTS)), "run ceph.deploy")
    assert enter(lab, "c3", CHECKSUM) == checksum(folder)


def test_a_rolling_restart(lab: Lab, declare: Callable[..., Path]) -> None:
    folder = declare(**disks(lab, *HOSTS))
    before = {process for host in HOSTS for process in (f"{host} {pid}" for pid in enter(lab, host, DAEMONS).split())}
    with writing(lab, "c3", "rolling_restart"):
        run_command(folder, "run ceph.rolling_restart")
    assert [pid for host in HOSTS for pid in enter(lab, host, DAEMONS).split() if f"{host} {pid}" in before] == []


def test_a_broken_disk(lab: Lab, declare: Callable[..., Path]) -> None:
    """While a second OSD is down, the command gives up nothing. The new disk has the name of the old one."""
    folder, broken = declare(**disks(lab, *HOSTS)), osd_of(lab, "c2")
    enter(lab, "c2", 'systemctl stop "ceph-osd@$1" && blkdiscard -f "$2"', broken, lab.container("c2").attach_disk())
    assert "ceph.replace_disk" in run_command(folder, "check ceph.status", FAILED)
    assert "osd" in run_command(folder, "run ceph.rolling_restart", FAILED)
    enter(lab, "c3", 'systemctl stop "ceph-osd@$1"', osd_of(lab, "c3"))
    assert f"may exist only on osd.{broken}" in run_command(folder, f"run ceph.replace_disk osd={broken}", FAILED)
    enter(lab, "c3", 'systemctl start "ceph-osd@$1"', osd_of(lab, "c3"))

    with writing(lab, "c3", "broken_disk"):
        assert "with 3 copies" in run_command(folder, f"run ceph.replace_disk osd={broken}")
    assert " 0 changed" in run_command(folder, f"run ceph.replace_disk osd={osd_of(lab, 'c2')}")


def test_the_first_host_is_installed_again(lab: Lab, declare: Callable[..., Path]) -> None:
    """Afterwards the new host and the new disk have all data, without the third host."""
    with writing(lab, "c3", "replace_host"):
        lab.reset("c1")
        folder = declare(**disks(lab, *HOSTS))
        wait_for(lambda: "OSD_DOWN" in enter(lab, "c3", "ceph health detail"), 60, "the loss of the OSD")
        assert "with 3 copies" in run_command(folder, "run ceph.replace_host host=c1")
    assert " 0 changed" in run_command(folder, "run ceph.replace_host host=c1")
    assert "Ceph works" in run_command(folder, "check ceph.status")
    lab.kill("c3")
    assert enter(lab, "c1", CHECKSUM) == checksum(folder)
