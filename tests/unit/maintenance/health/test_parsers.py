"""The parsers of the health checks, with the output of real programs."""

from __future__ import annotations

import json
import subprocess
import time
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

import pytest
from cryptography import x509
from cryptography.hazmat.primitives.asymmetric.ec import SECP256R1, generate_private_key
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.serialization import Encoding
from cryptography.x509.oid import NameOID

from nornir_stack.tasks.maintenance.health.checks.backups import BackupFiles, parse_backups
from nornir_stack.tasks.maintenance.health.checks.certificates import Certificate, parse_certificates
from nornir_stack.tasks.maintenance.health.checks.clock import CLOCK, clock_offset
from nornir_stack.tasks.maintenance.health.checks.disks import Disk, parse_disks
from nornir_stack.tasks.maintenance.health.checks.kernel import KERNEL, Kernel, parse_kernel
from nornir_stack.tasks.maintenance.health.checks.keystone_keys import KeyFolder, parse_key_folders
from nornir_stack.tasks.maintenance.health.checks.logs import Log, Logs, parse_logs
from nornir_stack.tasks.maintenance.health.checks.memory import Memory, parse_memory
from nornir_stack.tasks.maintenance.health.checks.namespaces import Namespace, parse_namespaces
from nornir_stack.tasks.maintenance.health.checks.ovs_ports import parse_broken_ports
from nornir_stack.tasks.maintenance.health.checks.packages import PACKAGES, Updates, parse_updates
from nornir_stack.tasks.maintenance.health.checks.rabbitmq import RABBITMQ, Queue, RabbitMq, parse_rabbitmq
from nornir_stack.tasks.maintenance.health.checks.raid import Array, parse_arrays
from nornir_stack.tasks.maintenance.health.checks.smart import Drive, parse_drives
from nornir_stack.tasks.maintenance.health.checks.units import FailedUnit, parse_failed_units
from nornir_stack.tasks.maintenance.health.collect import PRELUDE, parse_readings, parse_sections
from nornir_stack.tasks.system.systemd.stopped_services import is_stopped_service

if TYPE_CHECKING:
    from pathlib import Path

DF = """\
      1B-blocks        Used       Avail    Inodes  IUsed Type     Filesystem     Mounted on
    10000000000  4000000000  5500000000    655360  12345 ext4     /dev/vda1      /
     1000000000           0  1000000000    100000      1 tmpfs    tmpfs          /run
     5000000000  1000000000  4000000000         0      0 btrfs    /dev/vdb       /srv/with space
"""


def test_disks_by_df() -> None:
    """tmpfs is not a disk. Mount points may have spaces. btrfs does not count inodes."""
    root, other = parse_disks(DF)
    assert root == Disk("/", "/dev/vda1", "ext4", 10000000000, 4000000000, 5500000000, 655360, 12345)
    assert (other.mount, other.inodes_percent) == ("/srv/with space", 0.0)
    assert round(root.percent, 1) == 42.1
    assert parse_disks("") == ()


def test_memory_pressure_and_kills() -> None:
    """Sizes in KiB become bytes. Some kernels do not report memory pressure."""
    meminfo = "MemTotal: 1000 kB\nMemFree: 100 kB\nMemAvailable: 300 kB\nSwapTotal: 0 kB\nHugePages_Total:       0\n"
    some = "some avg10=1.00 avg60=2.00 avg300=12.50 total=9\nfull avg10=0.00 avg60=0.00 avg300=0.00 total=0\n"
    assert parse_memory(meminfo, some, "oom_kill 3\n") == Memory(1024000, 307200, 0, 0, 12.5, 3)
    assert parse_memory(meminfo, "", "").pressure is None


FAILED = """\
1000.00
Id=broken.service
ActiveState=failed
SubState=failed
Result=exit-code
NRestarts=0
StateChangeTimestampMonotonic=400000000

Id=loops.service
ActiveState=activating
SubState=auto-restart
Result=exit-code
NRestarts=17
StateChangeTimestampMonotonic=999000000

Id=gone.service
ActiveState=inactive
SubState=dead
Result=success
NRestarts=0
StateChangeTimestampMonotonic=0
"""


def test_failed_units() -> None:
    """systemd counts its times from the boot. The result has Unix times."""
    assert parse_failed_units(FAILED, 5000.0) == (
        FailedUnit("broken.service", "failed", "exit-code", 0, 4400),
        FailedUnit("loops.service", "auto-restart", "exit-code", 17, 4999),
    )
    assert parse_failed_units("1000.00\n", 5000.0) == ()


STOPPED = {
    "Type": "notify",
    "UnitFileState": "enabled",
    "ActiveState": "inactive",
    "ConditionResult": "yes",
    "ConditionTimestampMonotonic": "10",
    "ActiveEnterTimestampMonotonic": "20",
    "ActiveExitTimestampMonotonic": "300",
    "ExecMainExitTimestampMonotonic": "310",
}


@pytest.mark.parametrize(
    ("differs", "is_problem"),
    [
        ({}, True),
        ({"ConditionResult": "no", "ConditionTimestampMonotonic": "0", "ExecMainExitTimestampMonotonic": "0"}, True),
        ({"ActiveExitTimestampMonotonic": "90000000", "ExecMainExitTimestampMonotonic": "89000000"}, True),
        ({"ExecMainExitTimestampMonotonic": "299"}, False),
        ({"ActiveState": "active"}, False),
        ({"UnitFileState": "disabled"}, False),
        ({"Type": "oneshot"}, False),
        ({"TriggeredBy": "libvirtd.socket"}, False),
        ({"ConditionResult": "no"}, False),
    ],
    ids=[
        "stopped",
        "never started",
        "shut down by a client",
        "nothing to do",
        "runs",
        "disabled",
        "oneshot",
        "socket",
        "container",
    ],
)
def test_stopped_services(differs: dict[str, str], is_problem: bool) -> None:
    """A service that starts at boot must run, unless it has nothing to do on this host."""
    assert is_stopped_service({**STOPPED, **differs}) == is_problem


APT = """\
refreshed 1700000000
Inst libssl3 [3.0.14-1] (3.0.15-1~deb12u1 Debian-Security:12/stable-security [amd64])
Inst tzdata [1] (2 Debian:12.9/stable [all])
Inst linux-base (4.9 Debian:12.9/stable [all])
Inst curl [7] (8 Ubuntu:24.04/noble-updates, Ubuntu:24.04/noble-security [amd64]) []
"""
DNF = """\
refreshed 1700000000
advisory RLSA-2024:1 Important/Sec. openssl-libs-1:3.0.7-27.el9.x86_64
advisory RLSA-2024:1 Important/Sec. openssl-1:3.0.7-27.el9.x86_64
newer
newer openssl.x86_64                    1:3.0.7-28.el9      baseos
newer tzdata.noarch                     2024b-1.el9         baseos
newer Obsoleting Packages
newer stack-heir.noarch                 2.0-1.el9           stack
newer     stack-old.noarch              1.0-1.el9           @System
"""
SEEN = (("openssl", "openssl-libs"), 2, 1700000000)
BROKEN = "refreshed 5\nE: Unmet dependencies. Try 'apt --fix-broken install'.\nE: Something else.\n"


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        (APT, Updates(("curl", "libssl3"), 2, 1700000000)),
        (DNF, Updates(*SEEN)),
        ("refreshed 0\n", Updates((), 0, 0)),
        (BROKEN, Updates(refreshed=5, problem="Unmet dependencies. Try 'apt --fix-broken install'")),
        (f"{DNF}E: Cache-only enabled but no cache for 'epel'\n", Updates(*SEEN, "Cache-only enabled but no cache for 'epel'")),
        (
            "refreshed 5\nmissing 'http://gone.example/deb/dists/x/InRelease'\n",
            Updates(refreshed=5, missing=("http://gone.example/deb/dists/x",)),
        ),
        ("", None),
    ],
)
def test_security_updates(text: str, expected: Updates | None) -> None:
    """Debian, Ubuntu and Red Hat mark security updates in different ways. An obsolete package does not count.

    A host whose package manager fails does not count as up to date.
    """
    assert parse_updates(text) == expected


def test_the_newest_kernel_of_the_same_flavour() -> None:
    """6.1.0-18 is newer than 6.1.0-9. Kernels of another flavour and rescue images do not count."""
    text = (
        "6.1.0-9-amd64\n/boot/vmlinuz-6.1.0-9-amd64\n/boot/vmlinuz-6.1.0-18-amd64\n/boot/vmlinuz-0-rescue-1\n"
        "/boot/vmlinuz-6.6.0-1-cloud\n"
    )
    assert parse_kernel(text, "libc6\nlibc6\n") == Kernel("6.1.0-9-amd64", "6.1.0-18-amd64", ("libc6",))
    assert parse_kernel("") == Kernel()


def test_reboot_on_red_hat(tmp_path: Path) -> None:
    """rpm lists the packages that were installed since the boot. A container has the boot time of its host, so none count there."""
    now = int(time.time())
    for name, script in (
        ("dnf", "exit 1"),
        ("rpm", f'echo "5 systemd"; echo "package dbus is not installed"; echo "{now + 9} glibc"; exit 1'),
        ("systemd-detect-virt", f"[ -e {tmp_path}/container ]"),
    ):
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    script = f"PATH={tmp_path}:$PATH\n" + PRELUDE + KERNEL.script.replace("/run/reboot-required", f"{tmp_path}/required")

    def packages() -> tuple[str, ...]:
        done = subprocess.run(["sh", "-c", script], capture_output=True, text=True, check=False)
        return KERNEL.parse(parse_sections(done.stdout)).packages

    assert packages() == ("glibc",)
    (tmp_path / "container").touch()
    assert packages() == ()
    (tmp_path / "required").touch()
    assert packages() == ("unknown",)


def test_logs_are_read_with_spaces() -> None:
    """Each line has the size, the time of the last change, and the path."""
    assert parse_logs("2048 1700000000.5000 /var/log/a b.log\n") == Logs((Log("/var/log/a b.log", 2048, 1700000000),))


MDSTAT = """\
Personalities : [raid1] [raid6] [raid5]
md1 : active raid1 sdb2[1](F) sda2[0]
      1046528 blocks super 1.2 [2/1] [U_]

md0 : active raid1 sdb1[1] sda1[0]
      1046528 blocks super 1.2 [2/2] [UU]

md2 : active raid5 sdd1[3] sdc1[1] sdb3[0]
      20960256 blocks level 5, 512k chunk, algorithm 2 [3/2] [UU_]
      [==>..................]  recovery = 12.6% (1323936/10480128) finish=2.8min speed=53021K/sec

unused devices: <none>
"""
ZPOOL = "  pool: tank\n state: DEGRADED\nstatus: One or more devices\n"


def test_arrays() -> None:
    """Missing disks, failed disks and a running recovery are reported. ZFS has its own words."""
    assert parse_arrays(MDSTAT, ZPOOL) == (
        Array("md1", "1 of 2 disks, failed: sdb2"),
        Array("md0"),
        Array("md2", "2 of 3 disks, recovery 12.6%"),
        Array("tank", "degraded"),
    )
    assert parse_arrays("Personalities :\nunused devices: <none>\n", "all pools are healthy\n") == ()


ATA = """\
sda
=== START OF READ SMART DATA SECTION ===
SMART overall-health self-assessment test result: PASSED
ID# ATTRIBUTE_NAME          FLAG     VALUE WORST THRESH TYPE      UPDATED  WHEN_FAILED RAW_VALUE
  5 Reallocated_Sector_Ct   0x0033   100   100   010    Pre-fail  Always       -       8
194 Temperature_Celsius     0x0022   064   050   000    Old_age   Always       -       36 (Min/Max 20/50)
197 Current_Pending_Sector  0x0012   100   100   000    Old_age   Always       -       0
"""
NVME = "nvme0n1\nSMART overall-health self-assessment test result: FAILED!\nCritical Warning:    0x04\nPercentage Used:   97%\n"
SCSI = "sdc\nSMART Health Status: OK\n"


def test_drives() -> None:
    """ATA disks report raw sector counts, NVMe disks their wear, and SCSI disks only a status."""
    assert parse_drives("".join(f"\x1d{one}" for one in (ATA, NVME, SCSI, "sdd\nDevice is in STANDBY mode\n"))) == (
        Drive("sda", "", ("8 reallocated sectors",)),
        Drive("nvme0n1", "FAILED!", ("97 % of its life used",)),
        Drive("sdc"),
        Drive("sdd"),
    )


@pytest.mark.parametrize(
    ("output", "has_answered"),
    [
        ("/dev/vda: Unable to detect device type\nPlease specify device type with the -d option.", True),
        ("Smartctl open device: /dev/sda failed: DELL or MegaRaid controller, please try adding '-d megaraid,N'", True),
        ("SMART support is: Unavailable - device lacks SMART capability.", True),
        ("Smartctl open device: /dev/sda failed: Permission denied", False),
        ("Read Device Identity failed: Input/output error", False),
        ("", False),
    ],
)
def test_a_drive_without_a_verdict(output, has_answered) -> None:
    """A disk that cannot be asked is not a healthy one."""
    assert parse_drives(f"\x1dsda\n{output}\n") == (Drive("sda", has_answered=has_answered),)


def pem(name: str, ends: datetime) -> str:
    key = generate_private_key(SECP256R1())
    subject = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, name)])
    made = x509.CertificateBuilder().subject_name(subject).issuer_name(subject).public_key(key.public_key())
    made = made.serial_number(1).not_valid_before(ends - timedelta(days=90)).not_valid_after(ends)
    return made.sign(key, SHA256()).public_bytes(Encoding.PEM).decode()


def test_certificates() -> None:
    """The first certificate of a chain to expire counts. A file with only a key is ignored, but not an invalid certificate."""
    soon, late = datetime(2026, 12, 1, tzinfo=UTC), datetime(2030, 1, 1, tzinfo=UTC)
    text = f"\x1d/a.pem\n{pem('late', late)}{pem('soon', soon)}\x1d/key.pem\n\x1d/bad.pem\n-----BEGIN CERTIFICATE-----\nx\n"
    assert parse_certificates(text) == (
        Certificate("/a.pem", "soon", int(soon.timestamp())),
        Certificate("/bad.pem", problem="not a valid certificate"),
    )


def test_rabbitmq() -> None:
    """Alarms, partitions, missing nodes and the longest queues are reported. No answer is a problem."""
    status = {
        "alarms": [{"node": "rabbit@c1", "resource": "disk", "type": "resource_limit"}],
        "disk_nodes": ["rabbit@c1", "rabbit@c2"],
        "ram_nodes": [],
        "running_nodes": ["rabbit@c1"],
        "partitions": {"rabbit@c1": ["rabbit@c2"]},
    }
    vhosts = [[{"name": "q", "messages": 5, "consumers": 1}], [{"name": "notifications.info", "messages": 90, "consumers": 0}]]
    assert parse_rabbitmq(json.dumps(status), "\n".join(map(json.dumps, vhosts))) == RabbitMq(
        "",
        ("disk on rabbit@c1",),
        ("rabbit@c1 has no connection to rabbit@c2",),
        ("rabbit@c2",),
        (Queue("notifications.info", 90, 0), Queue("q", 5, 1)),
    )
    found = parse_rabbitmq("active\n", "")
    assert found
    assert found.problem
    assert parse_rabbitmq("", "") is None


def test_keys_of_keystone() -> None:
    """The newest key has the time of the last rotation. A key that other users can read is exposed."""
    text = "600 100 /etc/keystone/fernet-keys/0\n600 50 /etc/keystone/fernet-keys/1\n640 9 /etc/keystone/credential-keys/0\n"
    assert parse_key_folders(text) == (
        KeyFolder("/etc/keystone/fernet-keys", 2, 100, exposed=False),
        KeyFolder("/etc/keystone/credential-keys", 1, 9, exposed=True),
    )


def test_backups() -> None:
    """A backup is a file, or a folder with the size of its content. It can also be missing."""
    text = "\x1ddb\n3\n1700 regular file|500 /b/a b.gz\n\x1drings\n1\n1800 directory|4096 /r/1\n9000\n\x1dnone\n0\n\n"
    assert parse_backups(text) == (
        BackupFiles("db", 1700, 500, 3, "/b/a b.gz"),
        BackupFiles("rings", 1800, 9000, 1, "/r/1"),
        BackupFiles("none"),
    )


def test_namespaces_and_ports() -> None:
    """Processes belong to the namespace with their inode number. A name that is a plain file is broken."""
    text = "nsfs 4026532 2 qrouter-1\nnsfs 4026533 0 qdhcp-1\ntmpfs 77 0 old\n"
    assert parse_namespaces(text, "   100 4026531\n     3 4026532\n") == (
        Namespace("qrouter-1", 2, 3),
        Namespace("qdhcp-1", 0, 0),
        Namespace("old", 0, 0, broken=True),
    )
    assert parse_broken_ports('tap1,"could not open network device tap1 (No such device)"\n') == ("tap1",)


def test_the_clock_by_one_round_trip() -> None:
    """The run time of the script does not add to the uncertainty of the offset."""
    assert clock_offset(100.0, 103.0, 105.2, 107.8) == (5.0, 0.2)
    assert clock_offset(100.0, 100.2, 100.1, 100.1) == (0.0, 0.1)


def test_a_host_without_services() -> None:
    """Checks without output have an empty result. Programs that did not answer in time are listed."""
    output = "\x1ebegin\n100.0\n\x1eclock\nservice host\n\x1eend\n100.5\n"
    found = parse_readings(output, "timed-out df\n", sent=100.0, received=100.5)
    assert (found.now, found.timed_out) == (100.5, ("df",))
    assert (found.get(RABBITMQ), found.get(PACKAGES), found.get(CLOCK).synchronized) == (None, None, True)


FIRMWARE_RAID = """\
md126 : active raid1 sda[1] sdb[0]
      927881216 blocks super external:/md127/0 [2/1] [U_]

md127 : inactive sdb[1](S) sda[0](S)
      10402 blocks super external:imsm

md125 : inactive sdc[0]
      927881216 blocks super external:/md124/0
"""


@pytest.mark.parametrize("kind", ["imsm", "ddf"])
def test_the_container_of_a_firmware_raid_is_always_inactive(kind: str) -> None:
    """The arrays in it still count.

    Source: https://github.com/glensc/nagios-plugin-check_raid/issues/34
    """
    arrays = parse_arrays(FIRMWARE_RAID.replace("imsm", kind))
    assert arrays == (Array("md126", "1 of 2 disks"), Array("md127"), Array("md125", "inactive"))
