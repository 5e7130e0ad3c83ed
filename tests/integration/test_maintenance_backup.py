"""Archive the configuration of real hosts: send, verify, confirm and delete."""

from __future__ import annotations

import time
from typing import TYPE_CHECKING

import pytest

from nornir_stack import Chain, Secret, Stage, bind, hosts
from nornir_stack.tasks import maintenance
from nornir_stack.tasks.maintenance.backup import backup
from nornir_stack.tasks.maintenance.check_health import check_health
from tests.integration.cloud_lab import enter, well
from tests.integration.conftest import nornir
from tests.integration.harm import HARMS, harm_file

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir_stack.lab import Lab
    from nornir_stack.reports.report import Report

KEY = "a-fernet-key-of-the-node"
CARE = {
    "disk_used": [99.5, 100],
    "memory_free": [0.2, 0.1],
    "swap_used": [100, 100],
    "memory_pressure": [100, 100],
    "lists_days": [100000, 100000],
    "security_updates": [10000, 10000],
    "archive": {"storage_host": "keep1", "keep": 2, "secret": Secret(literal="the-secret-of-archives-q8Zr1mVx")},
}
# Keystone's keys, Swift's rings, and a fake virsh with one VM.
NODE = r"""
mkdir -p -m 700 /etc/keystone/fernet-keys /etc/swift
printf '%s' "$1" >/etc/keystone/fernet-keys/0
printf ring >/etc/swift/account.ring.gz; printf builder >/etc/swift/account.builder
cat >/usr/bin/virsh <<'X'
#!/bin/sh
case "$*" in
    "-q -c qemu:///system list --all --name") echo ctl;;
    "-q -c qemu:///system dumpxml --inactive --security-info ctl") echo "<domain type='kvm'><name>ctl</name></domain>";;
esac
X
chmod 755 /usr/bin/virsh
"""
SHELF = "cd /var/backups/site && stat -c '%a %U %Y %n' . */ */*.tar.gz; ls -A"


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    made = boot("node1", "node2", "keep1")
    enter(made, "node1", NODE, KEY)
    return made


def run(lab: Lab, *, dry_run: bool = False) -> Report:
    with nornir(lab, {"node": ["node1", "node2", "keep1"]}, {"node": {"maintenance": CARE}}) as nr:
        return backup().run(nr, dry_run=dry_run)


def looked(lab: Lab) -> str:
    with nornir(lab, {"node": ["node1", "node2", "keep1"]}, {"node": {"maintenance": CARE}}) as nr:
        return check_health().run(nr).to_json()


def archives(lab: Lab, node: str = "node1") -> list[str]:
    return enter(lab, "keep1", f"ls -d /var/backups/site/{node}/*.tar.gz || :").split()


def get_back(lab: Lab, path: str) -> str:
    """Copy the newest archive of node1 to that host, and return a file of it."""
    newest = archives(lab)[-1]
    copy = f"/root/{newest.rpartition('/')[2]}"
    (lab.container("node1").root / copy[1:]).write_bytes((lab.container("keep1").root / newest[1:]).read_bytes())
    unpack = bind(maintenance.unpack_archive, archive=copy, path=path, to="/root/back")
    with nornir(lab, {"node": ["node1", "node2", "keep1"]}, {"node": {"maintenance": CARE}}) as nr:
        well(Chain("get back", Stage("unpack", [unpack], hosts("node1"))).run(nr))
    return enter(lab, "node1", 'cat "/root/back/$1" && rm -r /root/back', path)


def test_two_nights(lab: Lab) -> None:
    """Only a changed host gets a new archive. The oldest is deleted, old ones are reported, and files can be restored."""
    plan = run(lab, dry_run=True)
    assert plan.exit_code == 3
    assert archives(lab) == []
    assert "No file matches /var/backups/site/node1/*.tar.gz" in looked(lab)
    report = well(run(lab))
    assert KEY not in report.to_json()
    assert (len(archives(lab)), len(archives(lab, "keep1"))) == (1, 1)
    before = enter(lab, "keep1", SHELF)
    modes = {line.split()[3]: line.split()[:2] for line in before.splitlines() if " root " in line}
    assert {tuple(mode) for name, mode in modes.items() if name.endswith(".tar.gz")} == {("600", "root")}
    assert modes["node1/"] == modes["."] == ["700", "root"]
    assert ".coming" not in before
    again = well(run(lab))
    assert (again.changed, again.exit_code) == ((), 0)
    assert enter(lab, "keep1", SHELF) == before
    assert "backup of node1" not in looked(lab)
    for number in range(2):
        enter(lab, "node1", 'echo "$1" >/etc/changed', str(number))
        well(run(lab))
    assert len(archives(lab)) == 2
    assert len(archives(lab, "keep1")) == 1
    enter(lab, "keep1", "touch -d '4 days ago' /var/backups/site/node1/*")
    assert "is 4 days old" in looked(lab)
    confirmed = well(run(lab))
    assert [text for text in confirmed.changed if "confirm" in text]
    assert len(archives(lab)) == 2
    assert "is 4 days old" not in looked(lab)
    assert enter(lab, "keep1", 'tar -tzf "$1"', archives(lab)[-1]).split() == ["extra/format", "extra/key", "encrypted"]
    assert "etc/passwd" in enter(lab, "keep1", 'tar -tzf "$1"', archives(lab, "keep1")[-1]).split()
    assert get_back(lab, "etc/keystone/fernet-keys/0") == KEY
    domain = get_back(lab, "extra/libvirt/vm-ctl.xml")
    assert domain == "<domain type='kvm'><name>ctl</name></domain>\n"
    for node in ("node1", "keep1"):
        assert lab.enter(node, "sh", "-c", "ls /run/nornir-stack-look* /var/lib/nornir-stack/archive").stdout == ""


def test_full_disk_does_not_stop_other_hosts(lab: Lab) -> None:
    """The run fails and names the host. Its old archives stay, and the other hosts get new ones."""
    before = archives(lab)
    for node in ("node1", "node2"):
        enter(lab, node, "echo more >/etc/changed")
    enter(lab, "node1", "mkdir -p /var/lib/nornir-stack; mount -t tmpfs -o size=4K none /var/lib/nornir-stack")
    report = run(lab)
    enter(lab, "node1", "umount /var/lib/nornir-stack")
    assert report.exit_code == 1
    assert "node1: its new archive is missing on keep1" in report.to_json()
    assert "node2: its new archive is missing" not in report.to_json()
    assert (archives(lab), len(archives(lab, "node2"))) == (before, 2)
    well(run(lab))


def test_storage_host_cannot_write(lab: Lab) -> None:
    """The run fails, and no unfinished archive remains. The next run succeeds."""
    enter(lab, "keep1", "mount -t tmpfs -o ro none /var/backups/site/node1")
    enter(lab, "node1", "echo again >/etc/changed")
    report = run(lab)
    enter(lab, "keep1", "umount /var/backups/site/node1")
    assert report.exit_code == 1
    assert "node1: its new archive is missing on keep1" in report.to_json()
    assert lab.enter("keep1", "test", "-e", "/var/backups/site/.coming").returncode == 1
    well(run(lab))


def test_archives_in_one_second(lab: Lab) -> None:
    """The clock of the host stands still, and the last content is that of the first archive."""
    frozen = f'#!/bin/sh\ncase $2 in +now*) set -- -d @{int(time.time())} "$@" ;; esac\nexec /usr/bin/date "$@"\n'
    enter(lab, "node1", 'printf %s "$1" >/usr/local/bin/date; chmod +x /usr/local/bin/date', frozen)
    for content in ("first", "second", "first"):
        enter(lab, "node1", 'echo "$1" >/etc/changed; touch -d @0 /etc/changed', content)
        well(run(lab))
        assert get_back(lab, "etc/changed") == f"{content}\n"
    enter(lab, "node1", "rm /usr/local/bin/date")


@pytest.mark.parametrize("harm", HARMS)
def test_a_harmed_archive_is_replaced(lab: Lab, harm: str, seed: int) -> None:
    """After the run, the newest archive has the content of the host. A damaged one is named."""
    enter(lab, "node1", 'echo "$1" >/etc/changed', harm)
    well(run(lab))
    newest = archives(lab)[-1]
    harm_file(lab.container("keep1").root / newest[1:], harm, seed)
    report = well(run(lab))
    assert get_back(lab, "etc/changed") == f"{harm}\n"
    if harm != "remove":
        assert (report.exit_code, f"{newest} is damaged" in report.to_json()) == (3, True)
        enter(lab, "keep1", 'rm "$1"', newest)
    assert run(lab).exit_code == 0
