from __future__ import annotations

import subprocess
from typing import TYPE_CHECKING

import pytest
from hypothesis import given

from nornir_stack.chains.chain import Chain
from nornir_stack.errors import RefusedError, UsageError
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.selection.selectors import all_hosts
from nornir_stack.settings import Line
from nornir_stack.tasks.system.sysctl import (
    _WRITE,
    as_printed,
    check_settings,
    join_blanks,
    parse_sysctl,
    render_sysctl,
    sysctl,
    sysctl_path,
)
from tests.unit.readers import accepted, read

if TYPE_CHECKING:
    from nornir.core import Nornir


@pytest.mark.parametrize(
    ("key", "path"),
    [
        ("net.ipv4.ip_forward", "net/ipv4/ip_forward"),
        ("net/ipv4/conf/eth0.1/forwarding", "net/ipv4/conf/eth0.1/forwarding"),
        ("net.ipv4.conf.eth0/1.forwarding", "net/ipv4/conf/eth0.1/forwarding"),
    ],
)
def test_sysctl_path(key: str, path: str) -> None:
    """As in sysctl(8), the first separator decides the meaning of dots and slashes."""
    assert sysctl_path(key) == path


@pytest.mark.parametrize("key", ["ip_forward", "../etc/passwd", "net..x", "/net/ipv4", "net.ipv4.a b"])
def test_invalid_settings(key: str) -> None:
    """A setting is always a file below /proc/sys."""
    with pytest.raises(UsageError, match="is not a kernel setting"):
        sysctl_path(key)


def test_a_setting_must_survive_a_reboot() -> None:
    """The error names the file that overrides a setting. Files that are read before ours do not matter."""
    text = (
        "value net/ipv4/ip_forward 0\nvalue net/ipv4/tcp_rmem 4096  131072  6291456\n"
        "file /etc/sysctl.d/10-x.conf:net.ipv4.tcp_rmem=1 2 3\n"
        "file /etc/sysctl.conf:net.ipv4.ip_forward = 0\n"
    )
    now, later = parse_sysctl(text, "/etc/sysctl.d/90-nornir-stack-x.conf")
    assert now == {"net/ipv4/ip_forward": "0", "net/ipv4/tcp_rmem": "4096 131072 6291456"}
    assert later == {"net/ipv4/ip_forward": ("/etc/sysctl.conf", "0")}
    check_settings({"net/ipv4/ip_forward": "0", "net/ipv4/tcp_rmem": "1 2 3"}, now, later, "db1")
    with pytest.raises(RefusedError, match=r"/etc/sysctl.conf sets net/ipv4/ip_forward to 0 at boot"):
        check_settings({"net/ipv4/ip_forward": "1"}, now, later, "db1")
    with pytest.raises(RefusedError, match="has no setting net/x/y"):
        check_settings({"net/x/y": "1"}, now, later, "db1")


def test_a_hidden_file_overrides_nothing() -> None:
    """A link to /dev/null in /etc hides the file of a package. ufw loads its own file after all others."""
    text = (
        "file /etc/sysctl.d/99-vendor.conf:\nfile /usr/lib/sysctl.d/99-vendor.conf:\n"
        "file /usr/lib/sysctl.d/99-vendor.conf:vm.swappiness = 60\n"
        "file /etc/ufw/sysctl.conf:\nfile /etc/ufw/sysctl.conf:net/ipv4/conf/all/accept_redirects=0\n"
    )
    overrides = parse_sysctl(text, "/etc/sysctl.d/90-nornir-stack-x.conf")[1]
    assert overrides == {"net/ipv4/conf/all/accept_redirects": ("/etc/ufw/sysctl.conf", "0")}


@given(value=accepted(Line))
def test_procps_reads_the_values(tmp_path_factory: pytest.TempPathFactory, value: str) -> None:
    """Such as a pipe with arguments in kernel.core_pattern. `--dry-run` only prints."""
    path = tmp_path_factory.getbasetemp() / "sysctl.conf"
    path.write_text(render_sysctl({"kernel/core_pattern": join_blanks(value)}))
    assert read("sysctl", "--dry-run", f"--load={path}") == f"kernel.core_pattern = {join_blanks(value)}\n"


@pytest.mark.parametrize(
    ("path", "written", "printed"),
    [
        ("net/ipv4/ip_local_reserved_ports", "35357,35358,11211", "11211,35357-35358"),
        ("net/ipv4/ip_local_reserved_ports", "10-10,1-5,3-7", "1-7,10"),
        ("net/ipv4/tcp_fastopen", "0x403", "1027"),
        ("net/core/flow_limit_cpu_bitmap", "10,00000001", "10,00000001"),
    ],
)
def test_the_kernel_prints_a_value_in_its_own_form(path: str, written: str, printed: str) -> None:
    """The kernel accepted such a value, although it reads back differently.

    Source: https://github.com/bloomberg/chef-bcpc/pull/865
    """
    assert as_printed(path, written) == printed


def test_the_kernel_gets_a_value_before_the_file(nr: Nornir) -> None:
    """If the kernel rejects the value, no file stays that makes systemd-sysctl fail at each boot.

    Source: https://github.com/Security-Onion-Solutions/securityonion/issues/3308
    """
    task = bind(sysctl, values={"net.ipv4.ip_local_reserved_ports": '"55000"'}, label="trial")
    report = Chain("trial", Stage("set", [task], all_hosts)).run(nr, dry_run=True)
    assert [change.partition(": ")[2].split()[0] for change in report.changed][:2] == ["set", "write"]


def test_a_read_only_setting_is_named() -> None:
    """Another value would not help. No user can write this setting.

    Source: https://github.com/StreisandEffect/streisand/issues/269
    """
    done = subprocess.run(["sh", "-c", _WRITE, "sh", "kernel/ostype", "x"], capture_output=True, text=True, check=False)
    assert (done.returncode, done.stderr.partition(". ")[0]) == (1, "kernel/ostype is read-only")
