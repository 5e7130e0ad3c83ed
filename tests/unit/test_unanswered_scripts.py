"""A program that fails is not taken for one that has nothing to list."""

import pytest

from nornir_stack import RefusedError
from nornir_stack.tasks.maintenance.health.checks.ovs_ports import OVS_PORTS
from nornir_stack.tasks.maintenance.health.checks.rabbitmq import RABBITMQ
from nornir_stack.tasks.maintenance.health.checks.units import UNITS
from nornir_stack.tasks.maintenance.health.collect import PRELUDE
from nornir_stack.tasks.maintenance.patching.pending_updates import _PROBE, parse_patch_state
from nornir_stack.tasks.maintenance.power import _LIST_VMS
from nornir_stack.tasks.openstack.nova.nodes.compute_node import _OWNERS
from tests import ROOT
from tests.unit.script_shell import Shell


def read(path: str) -> str:
    return (ROOT / "tasks" / path).read_text()


FIREWALL = read("system/firewalls/probe.sh")


@pytest.fixture
def shell(tmp_path):
    shell = Shell(tmp_path, "systemctl", "apt-get", "ip", "pvs", "vgs", "lvs", "dpkg", "ethtool", "nmcli", "modprobe")
    for program in ("nft", "iptables", "iptables-save", "ip6tables-save"):
        shell.replace(program, "")
    shell.write({"run/systemd/system/booted": ""})
    return shell


def run(shell, script):
    return shell.run(script.replace("/run/systemd/system", f"{shell.folder}/run/systemd/system"))


@pytest.mark.parametrize(
    ("program", "script"),
    [
        ("virsh", _LIST_VMS),
        ("virsh", _OWNERS.replace("systemctl", "false")),
        ("pvs", read("storage/lvm_probe.sh")),
        ("lvs", read("storage/lvm_probe.sh")),
        ("dpkg-query", read("system/software/query_dpkg.sh")),
        ("ovs-vsctl", read("networking/state/observe.sh")),
        ("systemctl", _PROBE),
        ("nft", FIREWALL),
        ("iptables-save", FIREWALL),
        ("ip6tables-save", FIREWALL),
    ],
    ids=lambda value: value if " " not in value else "",
)
def test_the_script_fails_with_its_program(shell, program, script) -> None:
    shell.replace(program, "")
    assert run(shell, script).returncode == 0
    shell.replace(program, "exit 2")
    assert run(shell, script).returncode != 0


def test_libvirt_is_asked_again_if_it_was_just_ending(shell) -> None:
    shell.replace("virsh", "[ -e asked ] || { touch asked; exit 1; }; echo control1")
    done = run(shell, _LIST_VMS)
    assert (done.returncode, done.stdout) == (0, "control1\n")


@pytest.mark.parametrize(("program", "check"), [("ovs-vsctl", OVS_PORTS), ("rabbitmqctl", RABBITMQ), ("systemctl", UNITS)])
def test_a_health_check_names_its_silent_program(shell, program, check) -> None:
    shell.replace(program, "exit 1")
    assert f"unanswered {program}" in run(shell, PRELUDE + check.script).stderr


def test_a_broken_dnf_is_not_up_to_date(shell) -> None:
    script = _PROBE.replace("has apt-get", "false")
    shell.replace("dnf", "echo sudo.x86_64 1.9 baseos; exit 100")
    assert parse_patch_state(run(shell, script).stdout).updates.packages == ("sudo 1.9",)
    shell.replace("dnf", "exit 1")
    with pytest.raises(RefusedError, match="cannot list updates"):
        parse_patch_state(run(shell, script).stdout)


def test_a_kernel_without_ipv6_has_no_rules_for_it(shell) -> None:
    shell.replace("iptables-save", "echo ':INPUT DROP'; echo a warning >&2")
    shell.replace("ip6tables-save", "echo 'Cannot initialize: Address family not supported by protocol' >&2; exit 1")
    done = run(shell, FIREWALL)
    assert (done.returncode, done.stdout.partition("@@v4\n")[2]) == (0, ":INPUT DROP\n\n@@v6\n")
