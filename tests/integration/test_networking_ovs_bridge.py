"""An Open vSwitch bridge and its mapping on a real host: a dry run, a run, and a second run."""

from __future__ import annotations

from typing import TYPE_CHECKING

import pytest

from nornir_stack import Node, survey
from nornir_stack.chains.chain import Chain
from nornir_stack.execution.chain_parts import Stage, bind
from nornir_stack.results.status import Status
from nornir_stack.selection.selectors import role
from nornir_stack.tasks.networking.devices.ovs_bridge import open_vswitch, ovs_bridge
from nornir_stack.tasks.openstack.neutron.bridge_mappings import AGENT_INI, AGENT_UNIT, bridge_mappings
from nornir_stack.tasks.openstack.neutron.ovn import require_own_chassis
from nornir_stack.tasks.openstack.neutron.provider_networks import L3_INI, L3_UNIT, bridges
from nornir_stack.tasks.openstack.services.old_releases import OVS_PLUGIN_INI
from tests.integration.cloud_lab import enter, well
from tests.integration.cloud_site import PUBLIC, SECOND
from tests.integration.conftest import nornir

if TYPE_CHECKING:
    from collections.abc import Callable

    from nornir.core.task import Task

    from nornir_stack.lab import Lab
    from nornir_stack.reports.report import Report
    from nornir_stack.results.task_result import Result

NETWORK = role("network")
NIC = "nic2"
# A NIC (one end of a veth pair), the device for userspace datapaths, and an agent with its file and unit.
PREPARE = f"""
set -e
mkdir -p /dev/net /etc/neutron/plugins/ml2
[ -e /dev/net/tun ] || mknod /dev/net/tun c 10 200
ip link add {NIC} type veth peer name wire2
ip link set wire2 up
printf '[ovs]\\n# local_ip is the tunnels\\nbridge_mappings = physnet1:br-ex\\n\\n[agent]\\n' > {AGENT_INI}
printf '[Service]\\nExecStart=/bin/sleep infinity\\n' > /etc/systemd/system/{AGENT_UNIT}
systemctl start {AGENT_UNIT}
"""
STATE = f"ovs-vsctl --columns=name,datapath_type list bridge; cat {AGENT_INI}; systemctl show -p MainPID {AGENT_UNIT}"


@pytest.fixture(scope="module")
def lab(boot: Callable[..., Lab]) -> Lab:
    return prepared(boot)


def prepared(boot: Callable[..., Lab]) -> Lab:
    lab = boot("net1")
    done = lab.enter("net1", "sh", "-c", PREPARE)
    assert done.returncode == 0, done.stderr
    return lab


def inside(lab: Lab, script: str) -> str:
    return lab.enter("net1", "sh", "-c", script).stdout.strip()


def run(
    lab: Lab, *, dry_run: bool = False, bridge: str = "br-ex2", port: str = NIC, physical_network: str = "physnet2"
) -> Report:
    tasks = [bind(ovs_bridge, bridge=bridge, ports=[port]), bind(bridge_mappings, mappings={physical_network: bridge})]
    chain = Chain("trial", Stage("install", [open_vswitch], NETWORK), Stage("bridge", tasks, NETWORK))
    with nornir(lab, {"network": ["net1"]}, {"defaults": {"openstack": {"network_driver": "openvswitch"}}}) as nr:
        return chain.run(nr, dry_run=dry_run)


def test_bridge_over_a_nic(boot: Callable[..., Lab]) -> None:
    """The chain installs Open vSwitch, creates the bridge and maps it. A dry run and a second run change nothing."""
    lab = prepared(boot)
    plan = run(lab, dry_run=True)
    assert plan.exit_code == 3, plan
    assert plan.stage("install").host("net1").status is Status.CHANGED
    assert any("openvswitch-switch.service" in effect for effect in plan.changed)
    assert plan.stage("bridge").host("net1").status is Status.UNKNOWN
    assert "physnet2" not in inside(lab, f"cat {AGENT_INI}; ls /usr/bin/ovs-vsctl")
    before = inside(lab, f"systemctl show -p MainPID {AGENT_UNIT}")

    made = run(lab)
    assert made.ok, made
    assert inside(lab, "ovs-vsctl list-ports br-ex2") == NIC
    assert "bridge_mappings = physnet1:br-ex,physnet2:br-ex2" in inside(lab, f"cat {AGENT_INI}")
    assert inside(lab, f"systemctl show -p MainPID {AGENT_UNIT}") != before
    assert made.value(ovs_bridge, "net1").ports == (NIC,)

    state = inside(lab, STATE)
    again = run(lab)
    assert again.ok
    assert again.changed == ()
    assert inside(lab, STATE) == state


def test_dry_run_of_a_second_bridge_shows_it_all(lab: Lab) -> None:
    """A dry run shows the new bridge, its mapping and the restart of the agent, and changes nothing."""
    run(lab)
    inside(lab, "ip link add nic3 type veth peer name wire3")
    state = inside(lab, STATE)
    plan = run(lab, dry_run=True, bridge="br-ex3", port="nic3", physical_network="physnet3")
    made, told = plan.stage("bridge").host("net1").tasks
    assert (made.status, told.status) == (Status.CHANGED, Status.CHANGED)
    assert "+bridge br-ex3 datapath_type=" in made.diff
    assert "+bridge_mappings = physnet1:br-ex,physnet2:br-ex2,physnet3:br-ex3" in told.diff
    assert AGENT_UNIT in told.changes[-1]
    assert inside(lab, STATE) == state


def test_what_would_cut_the_way_is_refused(lab: Lab) -> None:
    """The task does not move the NIC with the management address to a bridge. The error names a NIC that does not exist."""
    run(lab)
    refused = run(lab, port="host0")
    assert "host0 has" in refused.stage("bridge").host("net1").error
    assert "network device nic9 does not exist" in run(lab, port="nic9").stage("bridge").host("net1").error
    assert inside(lab, "ovs-vsctl list-ports br-ex2") == NIC


def own_chassis(task: Task) -> Result[None]:
    node = Node(task)
    require_own_chassis(node, "10.0.0.1")
    return node.result()


OURS, THEIRS = "/etc/nornir-stack/ovn/host.pem", "/etc/ovn/chassis.pem"


@pytest.mark.parametrize(
    ("remote", "certificate", "refusal"),
    [
        ("", "", ""),
        ("", OURS, ""),  # after an interrupted run
        ("ssl:10.0.0.1:6642", OURS, ""),
        ("tcp:10.0.0.9:6642", "", "belongs to the OVN installation at 'tcp:10.0.0.9:6642'"),
        ("ssl:10.0.0.9:6642", OURS, "belongs to the OVN installation at 'ssl:10.0.0.9:6642'"),
        ("ssl:10.0.0.1:6642", THEIRS, "belongs to the OVN installation"),
        ("", THEIRS, f"shows the certificate '{THEIRS}'"),
    ],
)
def test_a_chassis_of_others_is_refused(lab: Lab, remote: str, certificate: str, refusal: str) -> None:
    """A host of another OVN installation is refused, also while Open vSwitch is stopped. The command in the message releases it."""
    run(lab)
    prepare = """set -e
    ovs-vsctl del-ssl -- remove Open_vSwitch . external_ids ovn-remote
    [ -z "$1" ] || ovs-vsctl set Open_vSwitch . "external_ids:ovn-remote=$1"
    [ -z "$2" ] || ovs-vsctl set-ssl "$2" "$2" "$2"
    systemctl stop openvswitch-switch
    """
    enter(lab, "net1", prepare, remote, certificate)
    with nornir(lab, {"network": ["net1"]}) as nr:
        error = survey(nr, own_chassis, NETWORK).missing.get("net1", "")
        enter(lab, "net1", "systemctl reset-failed && systemctl start openvswitch-switch")
        assert (bool(error), refusal in error) == (bool(refusal), True), error
        if error:
            enter(lab, "net1", error.partition("run on the host: ")[2])
            assert not survey(nr, own_chassis, NETWORK).missing


L3_OLD = r"[DEFAULT]\n# gateway_external_network_id =\n\n# external_network_bridge = br-ex\n\n# metadata_port = 9697\n"
# A network node from 2015, as packstack left it, with the first provider network and both agents.
KILO = f"""
set -e
for n in 1 2; do ip link add "ex$n" type veth peer name "far$n"; ip link set "far$n" up; done
mkdir -p {OVS_PLUGIN_INI.rpartition("/")[0]}
printf '[ovs]\\n# bridge_mappings =\\nbridge_mappings =physnet1:br-ex\\n' >{OVS_PLUGIN_INI}
printf '{L3_OLD}' >{L3_INI}
for unit in {AGENT_UNIT} {L3_UNIT}; do
    printf '[Service]\\nExecStart=/bin/sleep infinity\\n[Install]\\nWantedBy=multi-user.target\\n' >"/etc/systemd/system/$unit"
    systemctl start "$unit"
done
"""
KILO_STATE = f"cat {OVS_PLUGIN_INI} {L3_INI}; systemctl show -p MainPID {AGENT_UNIT} {L3_UNIT}; ls /etc/neutron/plugins"


def test_a_second_external_network_on_kilo(boot: Callable[..., Lab]) -> None:
    """The task finds the files of Kilo and keeps their comments. Both agents restart. A second run changes nothing."""
    lab = boot("old1", image="network")
    enter(lab, "old1", KILO)
    before = enter(lab, "old1", KILO_STATE)
    cloud = {
        "openstack": {"network_driver": "openvswitch"},
        "neutron": {"provider_networks": {"public": PUBLIC, "second": SECOND}},
    }
    chain = Chain("trial", Stage("bridges", [bridges], NETWORK))
    with nornir(lab, {"network": ["old1"], "cloud": ["old1"]}, {"defaults": cloud}) as nr:
        well(chain.run(nr))
        after = enter(lab, "old1", KILO_STATE)
        assert well(chain.run(nr)).changed == ()
    assert enter(lab, "old1", KILO_STATE) == after
    mapped = "# bridge_mappings =\nbridge_mappings = physnet1:br-ex,physnet2:br-ex2\n[DEFAULT]\n"
    free = "# external_network_bridge = br-ex\nexternal_network_bridge =\n\n# metadata_port = 9697\n"
    assert f"{mapped}# gateway_external_network_id =\n\n{free}" in after
    assert not {line for line in before.splitlines() if "MainPID" in line} & set(after.splitlines())
    assert after.endswith("\nopenvswitch\n")  # the task created no file of the current agent
