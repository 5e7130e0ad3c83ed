"""FRR as the upstream router, reached by netmiko or by a shell: a static route is added, kept, replaced, removed and rolled back."""

from __future__ import annotations

from ipaddress import IPv4Network
from typing import TYPE_CHECKING, Any
from unittest.mock import Mock

import pytest
from nornir.core.inventory import ConnectionOptions
from nornir_netmiko import netmiko_multiline

from nornir_stack import DeviceClient, Node, RefusedError
from nornir_stack.chains.chain import Chain
from nornir_stack.execution.chain_parts import Stage
from nornir_stack.results.status import Status
from nornir_stack.selection.selectors import role
from nornir_stack.tasks.networking.router import command_line, frr_host
from nornir_stack.tasks.networking.static_routes import static_routes
from tests.integration.conftest import nornir

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir.core.task import Task

    from nornir_stack.lab import Lab
    from nornir_stack.reports.report import Report
    from nornir_stack.results.report_data import TaskReport

# Operators log in to vtysh. staticd and zebra always run.
PREPARE = r"""
set -e
useradd -m -G frrvty -s /usr/bin/vtysh admin
install -d -m 0700 -o admin ~admin/.ssh
install -m 0600 -o admin /root/.ssh/authorized_keys ~admin/.ssh/
ip link set out1 up
ip address add 203.0.113.1/24 dev out1
systemctl enable --now frr
vtysh -c 'configure terminal' -c 'ip route 198.51.100.0/24 203.0.113.77' -c end -c 'write memory'
"""
FRR = "/etc/frr/frr.conf"


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    lab = boot("rt1", image={"rt1": "router"}, nics={"rt1": {"out1": "outside"}})
    done = lab.enter("rt1", "sh", "-c", PREPARE)
    assert done.returncode == 0, done.stderr
    return lab


def inside(lab: Lab, script: str) -> str:
    return lab.enter("rt1", "sh", "-c", script).stdout.strip()


def run(
    lab: Lab,
    mode: str,
    *,
    hop: str = "203.0.113.10",
    dry_run: bool = False,
    task: Any = static_routes,
    cidr: str = "111.0.0.0/28",
    by_shell: bool = False,
) -> tuple[Report, TaskReport]:
    network = {"cidr": cidr, "kind": "public", "gateway": str(IPv4Network(cidr)[1])}
    uplink = {"mode": mode, "interface": "peth0", "bridge": "virbr2", "next_hop": hop}
    data: dict[str, dict[str, Any]] = {
        "defaults": {"networks": {"external": network}},
        "hypervisor": {"uplinks": {"networks": {"external": uplink}}},
        "router": {"router": {"dialect": "frr"}},
    }
    if not by_shell:
        data["router"]["connection"] = "netmiko"
    # the same host also stands for the hypervisor, which this task does not contact
    with nornir(lab, {"router": ["rt1"], "hypervisor": ["rt1"]}, data) as nr:
        host = nr.inventory.hosts["rt1"]
        state = lab.spec.state
        extras = {
            "use_keys": True,
            "key_file": str(state / "id_ed25519"),
            "alt_key_file": str(state / "known_hosts"),
            "allow_agent": False,
        }
        host.connection_options["netmiko"] = ConnectionOptions(None, None, "admin", None, "cisco_ios", extras)
        report = Chain("trial", Stage("route", [task], role("router"))).run(nr, dry_run=dry_run)
    return report, report.stage("route").host("rt1").tasks[0]


def test_a_static_route_is_put_in_read_back_kept_and_removed(lab: Lab) -> None:
    """A static route is added, survives a reboot, gets another next hop, and is removed.

    The route of others stays, and a second run changes nothing.
    """
    plan, told = run(lab, "routed", dry_run=True)
    assert plan.exit_code == 3
    assert "+ip route 111.0.0.0/28 203.0.113.10" in told.diff
    assert "111.0.0.0" not in inside(lab, "ip route; vtysh -c 'show running-config'")

    report, told = run(lab, "routed")
    assert report.ok, told.error
    assert told.value == ("111.0.0.0/28 via 203.0.113.10",)
    assert "111.0.0.0/28" in inside(lab, "ip route show 111.0.0.0/28 via 203.0.113.10")
    again, told = run(lab, "routed")
    assert again.ok, told.error
    assert again.changed == ()

    lab.stop("rt1")
    lab.start("rt1")
    inside(lab, "ip link set out1 up; ip address add 203.0.113.1/24 dev out1")
    again, told = run(lab, "routed")
    assert again.changed == ()
    assert "ip route 111.0.0.0/28 203.0.113.10" in inside(lab, f"cat {FRR}")

    report, told = run(lab, "routed", hop="203.0.113.11")
    assert report.ok, told.error
    assert inside(lab, f"grep 111.0.0.0 {FRR}") == "ip route 111.0.0.0/28 203.0.113.11"

    report, told = run(lab, "proxy_arp")
    assert report.ok, told.error
    assert told.value == ()
    assert inside(lab, f"grep ^ip.route {FRR}") == "ip route 198.51.100.0/24 203.0.113.77"
    assert inside(lab, "ip route show 111.0.0.0/28") == ""


def test_a_gateway_that_the_router_does_not_reach(lab: Lab) -> None:
    """If the router does not use a new route, the task restores the old one. The saved configuration stays unchanged."""
    assert run(lab, "routed")[0].ok
    looks = f"ip route show 111.0.0.0/28; vtysh -c 'show running-config'; cat {FRR}; stat -c %y {FRR}"
    before = inside(lab, looks)
    assert before.count("ip route 111.0.0.0/28 203.0.113.10") == 2

    report, told = run(lab, "routed", hop="192.0.2.9")
    assert told.status is Status.FAILED
    assert "the route 111.0.0.0/28 via 192.0.2.9 is configured, but not in use" in told.error
    assert "The router has its former routes again, and nothing was saved" in told.error
    assert report.exit_code == 1
    assert inside(lab, looks) == before


def test_the_next_run_saves_the_route_of_a_killed_one(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    """vtysh cannot show what is saved."""
    with monkeypatch.context() as killed:
        killed.setattr(command_line.RouterCli, "_save", Mock(side_effect=RefusedError("killed")))
        assert "killed" in run(lab, "routed", hop="203.0.113.12")[1].error
    assert "203.0.113.12" not in inside(lab, f"cat {FRR}")
    report, told = run(lab, "routed", hop="203.0.113.12")
    assert report.ok, told.error
    assert inside(lab, f"grep -e 111.0.0.0 -e unsaved {FRR}") == "ip route 111.0.0.0/28 203.0.113.12"
    assert run(lab, "routed", hop="203.0.113.12")[0].changed == ()


def test_a_route_that_locks_us_out(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    """The route takes the address of this machine. Without a shell it is refused, and with a shell the host undoes it."""
    monkeypatch.setattr(frr_host, "ROLLBACK_SECONDS", 20)
    ours = f"{lab.spec.network[0]}/30"
    looks = f"ip route show {ours}; vtysh -c 'show running-config'; cat {FRR}"
    before = inside(lab, looks)
    assert "could cut this connection, because this machine has the address" in run(lab, "routed", cidr=ours)[1].error
    assert "the network change was rolled back" in run(lab, "routed", cidr=ours, by_shell=True)[1].error
    assert inside(lab, looks) == before


def test_with_a_shell_a_route_is_saved_or_the_old_one_comes_back(lab: Lab, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(frr_host, "ROLLBACK_SECONDS", 30)
    assert run(lab, "routed", hop="203.0.113.13", by_shell=True, dry_run=True)[0].exit_code == 3
    report, told = run(lab, "routed", hop="203.0.113.13", by_shell=True)
    assert report.ok, told.error
    assert inside(lab, f"grep -e 111.0.0.0 -e unsaved {FRR}") == "ip route 111.0.0.0/28 203.0.113.13"
    assert run(lab, "routed", hop="203.0.113.13", by_shell=True)[0].changed == ()

    looks = f"vtysh -c 'show running-config'; cat {FRR}"
    before = inside(lab, looks)
    assert "the network change was rolled back" in run(lab, "routed", hop="192.0.2.9", by_shell=True)[1].error
    assert inside(lab, looks) == before
    assert "via 203.0.113.13" in inside(lab, "ip route show 111.0.0.0/28")


def test_a_rejected_line_fails_the_run(lab: Lab) -> None:
    def typo(task: Task) -> None:
        DeviceClient(Node(task)).change(["ip rout3 192.0.2.0/26 blackhole", "ip route 192.0.2.128/26 blackhole"])

    report, told = run(lab, "routed", task=typo)
    assert report.exit_code == 1
    assert "the device rejected 'ip rout3" in told.error
    assert "192.0.2.128" not in inside(lab, "vtysh -c 'show running-config'")


def test_a_task_of_nornir_netmiko_changes_nothing_in_a_dry_run(lab: Lab) -> None:
    route = "ip route 192.0.2.64/26 blackhole"

    def add(task: Task) -> None:
        task.run(task=netmiko_multiline, commands=["configure terminal", route, "end"], use_timing=True)

    assert "only_reads" in run(lab, "routed", task=add, dry_run=True)[1].error
    assert route not in inside(lab, "vtysh -c 'show running-config'")
    assert run(lab, "routed", task=add)[0].ok
    assert route in inside(lab, "vtysh -c 'show running-config'")
